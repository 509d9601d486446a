//! Amazon's Simple Notification Service.

mod credentials;
mod query_api;

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_aws::{Call, endpoint};
use quorate_http_config::HttpConfig;

use self::credentials::SigV4;
use super::keys::is_http_url;
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::render::{Limit, Text};

/// The size limit for a message together with its attributes.
const MAX_MESSAGE_BYTES: usize = 256 << 10;
const MAX_SMS_BYTES: usize = 1_600;
/// SNS refuses a subject of 100 characters or more.
const SUBJECT: Limit = Limit::Chars(99);
/// The attribute that marks a message that was cut.
const TRUNCATED: (&str, &str) = ("truncated", "true");
const ATTRIBUTE_TYPE: &str = "String";
/// The keys that say where a message goes, each with the name of its request parameter.
const DESTINATIONS: [(&str, &str); 3] = [
    ("topic_arn", "TopicArn"),
    ("target_arn", "TargetArn"),
    ("phone_number", "PhoneNumber"),
];

pub(super) struct Sns {
    http: Arc<HttpConfig>,
    api_url: Text,
    sigv4: SigV4,
    /// The request parameter that names the destination, and its value.
    destination: (&'static str, Text),
    subject: Text,
    message: Text,
    attributes: Vec<(Text, Text)>,
}

impl Receiver for Sns {
    const KIND: &'static str = "sns";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &["secret_key"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let given = DESTINATIONS.iter().filter_map(|(key, parameter)| {
            Some((
                *parameter,
                keys.optional_template(key).filter(|text| !text.is_empty())?,
            ))
        });
        let mut destinations: Vec<_> = given.collect();
        if destinations.len() != 1 {
            keys.error("give exactly one of topic_arn, target_arn and phone_number");
        }
        keys.unused("use_aws_http_client", "`http_config` always counts");
        let mut attributes = Vec::new();
        for (name, value) in keys.template_map("attributes") {
            match Text::parse("attributes", &name) {
                Ok(name) => attributes.push((name, value)),
                Err(error) => keys.error(error),
            }
        }
        let sigv4 = keys.section("sigv4", SigV4::read).unwrap_or_default();
        if let Some(why) = sigv4.why_missing() {
            keys.warn(format!("nothing is delivered: {why}"));
        }
        Sns {
            http: keys.http_config(globals),
            api_url: keys.template("api_url", ""),
            sigv4,
            destination: destinations.pop().unwrap_or_default(),
            subject: keys.template("subject", r#"{{ template "sns.default.subject" . }}"#),
            message: keys.template("message", r#"{{ template "sns.default.message" . }}"#),
            attributes,
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let destination = sending.required(&self.destination.1)?;
        let region = self.sigv4.region(&destination)?;
        let url = match sending.render.exactly(&self.api_url) {
            Ok(url) if url.is_empty() => endpoint("sns", &region),
            Ok(url) if is_http_url(&url) && !url.contains(['?', '#', '@']) => url,
            Ok(_) => {
                return Err(Verdict::Never(
                    "`api_url` takes http:// or https://, a host and a path".to_owned(),
                ));
            }
            Err(error) => return Err(Verdict::Never(format!("`api_url` can't be rendered: {error}"))),
        };
        let parameters = self.parameters(sending, destination);
        let credentials = self.sigv4.credentials(sending, &self.http, &region).await?;
        let call = Call {
            service: "sns",
            region: &region,
            url: &url,
            parameters,
        };
        query_api::send(&call, sending, &self.http, &credentials)
            .await
            .map(drop)
    }
}

impl Sns {
    fn parameters(&self, sending: &mut Sending<'_>, destination: String) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        let mut set = |name: &str, value: &str| all.insert(name.to_owned(), value.to_owned());
        set("Action", "Publish");
        set("Version", "2010-03-31");
        set(self.destination.0, &destination);
        if self.destination.0 == "TopicArn" && destination.ends_with(".fifo") {
            set("MessageGroupId", &sending.group_hash());
            set("MessageDeduplicationId", &sending.group_hash());
        }
        // The subject and the attributes are sanitised, because SNS refuses the whole message if the subject has a line
        // break, or if the subject or an attribute is empty.
        let subject = sending
            .render
            .cut(&self.subject, SUBJECT)
            .replace(char::is_control, " ");
        if !subject.trim().is_empty() {
            set("Subject", &subject);
        }
        let attributes = self
            .attributes
            .iter()
            .map(|(name, value)| (sending.render.value(name), sending.render.value(value)));
        let mut attributes: BTreeMap<_, _> = attributes
            .filter(|(name, value)| !name.is_empty() && !value.is_empty())
            .collect();
        let sizes = attributes
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .chain([TRUNCATED]);
        let attribute_bytes: usize = sizes
            .map(|(name, value)| name.len() + ATTRIBUTE_TYPE.len() + value.len())
            .sum();
        let max_bytes = match self.destination.0 {
            "PhoneNumber" => MAX_SMS_BYTES,
            _ => MAX_MESSAGE_BYTES.saturating_sub(attribute_bytes),
        };
        let mut message = sending.render.text(&self.message);
        if message.len() > max_bytes {
            message.truncate(message.floor_char_boundary(max_bytes));
            attributes.insert(TRUNCATED.0.to_owned(), TRUNCATED.1.to_owned());
            sending
                .render
                .warn(format!("`message` was cut to {max_bytes} bytes"));
        }
        set("Message", &message);
        for (number, (name, value)) in (1..).zip(&attributes) {
            let entry = format!("MessageAttributes.entry.{number}");
            set(&format!("{entry}.Name"), name);
            set(&format!("{entry}.Value.DataType"), ATTRIBUTE_TYPE);
            set(&format!("{entry}.Value.StringValue"), value);
        }
        all
    }
}
