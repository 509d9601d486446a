//! Calls of AWS's query APIs: a form, signed by Signature Version 4, that is answered in XML.

use std::collections::BTreeMap;

use jiff::Timestamp;
use quorate_http_config::HttpConfig;

use crate::notify::receivers::signature::{hex, sha256_hex, sign};
use crate::notify::receivers::{Answer, Request, Sending, Verdict};
use crate::text::escape_path;

pub(super) struct Credentials {
    pub(super) access_key: String,
    pub(super) secret_key: String,
    /// Temporary credentials have one.
    pub(super) session_token: Option<String>,
}

pub(super) struct Call<'a> {
    pub(super) service: &'static str,
    pub(super) region: &'a str,
    /// It has no query.
    pub(super) url: &'a str,
    pub(super) parameters: BTreeMap<String, String>,
}

/// Where a service is in a region.
pub(super) fn endpoint(service: &str, region: &str) -> String {
    let country = if region.starts_with("cn-") { ".cn" } else { "" };
    format!("https://{service}.{region}.amazonaws.com{country}/")
}

impl Call<'_> {
    /// The body of the answer, if the call has succeeded.
    pub(super) async fn send(
        &self,
        sending: &mut Sending<'_>,
        http: &HttpConfig,
        credentials: &Credentials,
    ) -> Result<String, Verdict> {
        sending.hide(&credentials.secret_key);
        sending.hide(credentials.session_token.as_deref().unwrap_or_default());
        let answer = sending
            .ask(http, self.signed(credentials, sending.now_ms))
            .await?;
        let Some(code) = element(&answer.body, "Code").filter(|_| answer.status >= 300) else {
            return answer.accepted(sending.now_ms).map(|answer| answer.body);
        };
        let message = element(&answer.body, "Message").unwrap_or_default();
        let answer = Answer {
            body: format!("{code} from {}: {message}", self.service.to_uppercase()),
            ..answer
        };
        // AWS reports its rate limits with status 400.
        if code.contains("Throttl") {
            return Err(answer.later(sending.now_ms));
        }
        answer.accepted(sending.now_ms).map(|answer| answer.body)
    }

    fn signed(&self, credentials: &Credentials, now_ms: i64) -> Request {
        let (scheme, rest) = self.url.split_once("://").unwrap_or_default();
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        // The header Host is sent without the scheme's own port.
        let host = host
            .strip_suffix(if scheme == "https" { ":443" } else { ":80" })
            .unwrap_or(host)
            .to_ascii_lowercase();
        let segments = path.split('/').filter(|segment| !segment.is_empty());
        let path: String = segments.flat_map(|segment| ["/", segment]).chain(["/"]).collect();
        let form: Vec<_> = self
            .parameters
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        let mut request = Request::form(format!("{scheme}://{host}{path}"), &form);

        let now = Timestamp::from_millisecond(now_ms).unwrap_or_default();
        let time = now.strftime("%Y%m%dT%H%M%SZ").to_string();
        request = request.header("X-Amz-Date", &time);
        if let Some(token) = &credentials.session_token {
            request = request.header("X-Amz-Security-Token", token);
        }
        let headers = request
            .headers
            .iter()
            .map(|(name, value)| (name.to_ascii_lowercase(), value.as_str()));
        let headers: BTreeMap<_, _> = headers.chain([("host".to_owned(), host.as_str())]).collect();
        let names = headers.keys().map(String::as_str).collect::<Vec<_>>().join(";");
        let lines: String = headers
            .iter()
            .map(|(name, value)| format!("{name}:{value}\n"))
            .collect();
        let path = path.split('/').map(escape_path).collect::<Vec<_>>().join("/");
        let canonical = format!("POST\n{path}\n\n{lines}\n{names}\n{}", sha256_hex(&request.body));

        let scope = format!(
            "{}/{}/{}/aws4_request",
            now.strftime("%Y%m%d"),
            self.region,
            self.service
        );
        let text = format!(
            "AWS4-HMAC-SHA256\n{time}\n{scope}\n{}",
            sha256_hex(canonical.as_bytes())
        );
        let first_key = format!("AWS4{}", credentials.secret_key).into_bytes();
        let key = scope.split('/').fold(first_key, |key, part| {
            sign(&key, part.as_bytes()).as_ref().to_vec()
        });
        let signature = hex(sign(&key, text.as_bytes()).as_ref());
        let access_key = &credentials.access_key;
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={access_key}/{scope}, SignedHeaders={names}, Signature={signature}"
        );
        request.header("Authorization", authorization)
    }
}

/// The text of the first element of this name. In these answers, such elements have no attributes and no children.
pub(super) fn element(xml: &str, name: &str) -> Option<String> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    let (text, _) = rest.split_once('<')?;
    let entities = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&apos;", "'"),
        ("&amp;", "&"),
    ];
    Some(
        entities
            .iter()
            .fold(text.trim().to_owned(), |text, (entity, plain)| {
                text.replace(entity, plain)
            }),
    )
}
