//! Sends text messages through Alibaba Cloud.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use quorate_http_config::HttpConfig;
use serde_json::Value as Json;

use super::keys::Secret;
use super::signature::{hex, sha256_hex, sign};
use super::{Globals, Keys, Method, Receiver, Request, Sending, Verdict};
use crate::notify::render::{Limit, Text};
use crate::text::escape_path;

/// The limit for each template parameter. It is the service's limit for a whole message.
const PARAMETER: Limit = Limit::Chars(500);

pub(super) struct AliyunSms {
    http: Arc<HttpConfig>,
    api_url: String,
    access_key_id: String,
    access_key_secret: Secret,
    to: Text,
    sign_name: String,
    template_code: String,
    template_parameters: BTreeMap<String, Text>,
    drops_on_doubt: bool,
}

impl Receiver for AliyunSms {
    const KIND: &'static str = "aliyun_sms";
    const SEND_RESOLVED: bool = false;
    const SECRET_KEYS: &'static [&'static str] = &["access_key_secret"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let secret = keys.secret("access_key_secret");
        AliyunSms {
            http: keys.http_config(globals),
            api_url: keys
                .url("api_url")
                .unwrap_or_else(|| "https://dysmsapi.aliyuncs.com/".to_owned()),
            access_key_id: keys.required_string("access_key_id"),
            access_key_secret: keys.require(secret, "access_key_secret", ""),
            to: keys.required_template("to"),
            sign_name: keys.required_string("sign_name"),
            template_code: keys.required_string("template_code"),
            template_parameters: keys.template_map("template_parameters"),
            drops_on_doubt: keys.drops_on_doubt(),
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let secret = sending.secret(&self.access_key_secret).await?;
        let parameters = self.template_parameters.iter();
        let parameters: Json = parameters
            .map(|(name, text)| (name, sending.render.cut(text, PARAMETER)))
            .collect();
        // The parameters are sorted by name, as the signature requires.
        let query = format!(
            "PhoneNumbers={}&SignName={}&TemplateCode={}&TemplateParam={}",
            escape_path(&sending.required(&self.to)?),
            escape_path(&self.sign_name),
            escape_path(&self.template_code),
            escape_path(&parameters.to_string()),
        );
        // Each attempt has its own nonce, because the service refuses a nonce that it has seen in the last 15 minutes.
        let nonce = format!("{}-{}", sending.notification.id, sending.now_ms);
        let request = self.signed(&query, &secret, nonce, sending.now_ms);
        let response = sending.request(&self.http, request).await?;
        match response.json()["Code"].as_str() {
            Some(code) if code.starts_with("Throttling") || code == "isp.SYSTEM_ERROR" => {
                Err(response.later(sending.now_ms))
            }
            None | Some("OK") => response.accepted(sending.now_ms).map(drop),
            Some(_) => Err(response.accepted(sending.now_ms)?.never()),
        }
    }

    fn drops_on_doubt(&self) -> bool {
        self.drops_on_doubt
    }
}

impl AliyunSms {
    /// The request, signed by `ACS3-HMAC-SHA256`.
    fn signed(&self, query: &str, secret: &str, nonce: String, now_ms: i64) -> Request {
        let server = self.api_url.trim_end_matches('/');
        let host = server.split_once("://").map_or(server, |(_, host)| host);
        let date = Timestamp::from_millisecond(now_ms).unwrap_or_default();
        let empty_body = sha256_hex(b"");
        // The headers are signed in the order of their names.
        let headers = [
            ("host", host.to_owned()),
            ("x-acs-action", "SendSms".to_owned()),
            ("x-acs-content-sha256", empty_body.clone()),
            ("x-acs-date", date.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()),
            ("x-acs-signature-nonce", nonce),
            ("x-acs-version", "2017-05-25".to_owned()),
        ];
        let lines = headers
            .each_ref()
            .map(|(name, value)| format!("{name}:{value}\n"))
            .concat();
        let names = headers.each_ref().map(|(name, _)| *name).join(";");
        let canonical = format!("POST\n/\n{query}\n{lines}\n{names}\n{empty_body}");
        let to_sign = format!("ACS3-HMAC-SHA256\n{}", sha256_hex(canonical.as_bytes()));
        let signature = hex(sign(secret.as_bytes(), to_sign.as_bytes()).as_ref());
        let key_id = &self.access_key_id;
        let login =
            format!("ACS3-HMAC-SHA256 Credential={key_id},SignedHeaders={names},Signature={signature}");
        let request = Request::new(Method::Post, format!("{server}/?{query}")).header("Authorization", login);
        // The first header, `host`, is skipped, because the HTTP client adds it.
        headers
            .into_iter()
            .skip(1)
            .fold(request, |request, (name, value)| request.header(name, value))
    }
}
