//! Mail.

use std::collections::BTreeMap;

use quorate_http_config::TlsConfig;

use super::keys::Secret;
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::render::{Limit, Text};

/// Each part of a mail. Servers commonly take 10 MB, after encoding.
const PART: Limit = Limit::Bytes(2 << 20);

/// A mail and how it is sent.
#[derive(Clone, PartialEq, Eq)]
pub struct Mail {
    /// `host:port` of the server that takes it.
    pub smarthost: String,
    /// What this side calls itself.
    pub hello: String,
    /// Sender.
    pub from: String,
    /// Recipients, with commas between them.
    pub to: String,
    /// More headers, `Subject` among them.
    pub headers: BTreeMap<String, String>,
    /// The plain text; empty if there is none.
    pub text: String,
    /// The same as HTML; empty if there is none.
    pub html: String,
    /// Always the same for one notification, so that a repeated mail is known as such.
    pub message_id: String,
    /// User and password, if the server wants them.
    pub login: Option<(String, String)>,
    /// Whether the connection is encrypted from its first byte.
    pub implicit_tls: bool,
    /// Whether it must be encrypted before anything is told.
    pub require_tls: bool,
    /// Certificates and such, in Prometheus's words.
    pub tls_config: TlsConfig,
}

pub(super) struct Email {
    to: Text,
    from: Text,
    hello: String,
    smarthost: String,
    login: Option<(String, Secret)>,
    require_tls: bool,
    implicit_tls: bool,
    tls_config: TlsConfig,
    headers: BTreeMap<String, Text>,
    html: Text,
    text: Text,
}

impl Receiver for Email {
    const KIND: &'static str = "email";
    const SEND_RESOLVED: bool = false;

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let from = keys.optional_template("from").or(globals.smtp_from.clone());
        let smarthost = keys.string("smarthost").or(globals.smtp_smarthost.clone());
        let port = smarthost
            .as_ref()
            .map(|host| host.rsplit_once(':').map(|(_, port)| port.parse::<u16>()));
        if matches!(port, Some(None | Some(Err(_)))) {
            keys.mistake("smarthost takes host:port");
        }
        let smarthost = keys.need(smarthost, "smarthost", "smtp_smarthost");
        let user = keys
            .string("auth_username")
            .or(globals.smtp_auth_username.clone());
        let password = keys
            .secret("auth_password")
            .or(globals.smtp_auth_password.clone());
        for name in ["auth_secret", "auth_secret_file", "auth_identity", "threading"] {
            keys.unused(name, "it is not supported");
        }
        let headers = keys.template_map("headers").into_iter();
        let mut headers: BTreeMap<_, _> = headers.map(|(name, text)| (canonical(&name), text)).collect();
        let subject = || Text::built_in("subject", r#"{{ template "email.default.subject" . }}"#);
        headers.entry("Subject".to_owned()).or_insert_with(subject);
        let implicit_tls = keys
            .flag("force_implicit_tls")
            .or(globals.smtp_force_implicit_tls);
        let tls_config = keys.tls_config("tls_config");
        Email {
            to: keys.needed_template("to"),
            from: keys.need(from, "from", "smtp_from"),
            hello: keys
                .string("hello")
                .or(globals.smtp_hello.clone())
                .unwrap_or("localhost".to_owned()),
            login: user.map(|user| (user, password.unwrap_or_default())),
            require_tls: keys
                .flag("require_tls")
                .or(globals.smtp_require_tls)
                .unwrap_or(true),
            implicit_tls: implicit_tls.unwrap_or(smarthost.ends_with(":465")),
            tls_config: tls_config
                .unwrap_or_else(|| keys.inherit("smtp_tls_config", &globals.smtp_tls_config)),
            html: keys.template("html", r#"{{ template "email.default.html" . }}"#),
            text: keys.template("text", ""),
            smarthost,
            headers,
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let login = match &self.login {
            Some((user, password)) => Some((user.clone(), sending.secret(password).await?)),
            None => None,
        };
        let from = sending.required(&self.from)?;
        let domain = from.rsplit_once('@').map_or("quorate", |(_, domain)| domain);
        let headers = self.headers.iter();
        let mail = Mail {
            headers: headers
                .map(|(name, text)| (name.clone(), sending.render.text(text)))
                .collect(),
            message_id: format!("<{}@{}>", sending.notification.id, domain.trim_end_matches('>')),
            smarthost: self.smarthost.clone(),
            hello: self.hello.clone(),
            to: sending.required(&self.to)?,
            text: sending.render.fit(&self.text, PART),
            html: sending.render.fit_html(&self.html, PART),
            implicit_tls: self.implicit_tls,
            require_tls: self.require_tls,
            tls_config: self.tls_config.clone(),
            from,
            login,
        };
        match sending.transport.mail(mail).await {
            Verdict::Delivered => Ok(()),
            refusal => Err(refusal),
        }
    }
}

/// `subject` and `SUBJECT` are one header.
fn canonical(name: &str) -> String {
    let words = name.split('-').map(|word| {
        let mut letters = word.chars();
        let first = letters.next().map(|first| first.to_ascii_uppercase());
        first
            .into_iter()
            .chain(letters.map(|c| c.to_ascii_lowercase()))
            .collect::<String>()
    });
    words.collect::<Vec<_>>().join("-")
}
