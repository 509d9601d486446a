//! Turns an API call into a signed HTTP request.

use std::collections::BTreeMap;

use aws_lc_rs::{digest, hmac};
use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::credentials::Credentials;

/// The characters that Signature Version 4 escapes in a canonical path.
const ESCAPED_IN_PATH: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

/// A call of one action of an AWS service.
pub struct Call<'a> {
    /// The service, such as `ec2`.
    pub service: &'static str,
    /// The region, such as `eu-west-1`.
    pub region: &'a str,
    /// The endpoint, without a query string.
    pub url: &'a str,
    /// The parameters, including `Action` and `Version`.
    pub parameters: BTreeMap<String, String>,
}

/// A POST request.
pub struct HttpRequest {
    /// The URL in the form that was signed.
    pub url: String,
    /// All headers except `Host`.
    pub headers: Vec<(&'static str, String)>,
    /// The URL-encoded form with the call's parameters.
    pub body: String,
}

/// Returns the endpoint of a service in a region.
pub fn endpoint(service: &str, region: &str) -> String {
    let country = if region.starts_with("cn-") { ".cn" } else { "" };
    format!("https://{service}.{region}.amazonaws.com{country}/")
}

/// Whether the text is safe to use as the region in a host name.
pub fn is_region(text: &str) -> bool {
    !text.is_empty()
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

impl<'a> Call<'a> {
    /// Returns the call that asks STS at `url` for the credentials of a role. They are valid for 15 minutes.
    pub fn assume_role(url: &'a str, region: &'a str, role_arn: &str, external_id: Option<&str>) -> Call<'a> {
        let parameters = [
            ("Action", "AssumeRole"),
            ("Version", "2011-06-15"),
            ("RoleArn", role_arn),
            ("RoleSessionName", "quorate"),
            ("DurationSeconds", "900"),
        ];
        let parameters = parameters
            .into_iter()
            .chain(external_id.map(|id| ("ExternalId", id)));
        Call {
            service: "sts",
            region,
            url,
            parameters: parameters
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
        }
    }

    /// Like `assume_role`, but with the token of an identity provider. This call needs no signature.
    pub fn assume_role_with_token(url: &'a str, region: &'a str, role_arn: &str, token: &str) -> Call<'a> {
        let mut call = Call::assume_role(url, region, role_arn, None);
        call.parameters
            .insert("Action".into(), "AssumeRoleWithWebIdentity".into());
        call.parameters.insert("WebIdentityToken".into(), token.into());
        call
    }

    /// The request without a signature.
    pub fn unsigned(&self) -> HttpRequest {
        let (scheme, host, path) = self.url_parts();
        let mut form = form_urlencoded::Serializer::new(String::new());
        HttpRequest {
            url: format!("{scheme}://{host}{path}"),
            headers: vec![("Content-Type", "application/x-www-form-urlencoded".into())],
            body: form.extend_pairs(&self.parameters).finish(),
        }
    }

    /// Returns the signed request. `now_ms` is the time of the signature, in Unix milliseconds.
    pub fn signed(&self, credentials: &Credentials, now_ms: i64) -> HttpRequest {
        let mut request = self.unsigned();
        let (_, host, path) = self.url_parts();
        let now = Timestamp::from_millisecond(now_ms).unwrap_or_default();
        let time = now.strftime("%Y%m%dT%H%M%SZ").to_string();
        request.headers.push(("X-Amz-Date", time.clone()));
        if let Some(token) = &credentials.session_token {
            request.headers.push(("X-Amz-Security-Token", token.clone()));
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
        let path = utf8_percent_encode(&path, ESCAPED_IN_PATH);
        let hash = |text: &str| hex(digest::digest(&digest::SHA256, text.as_bytes()).as_ref());
        let canonical = format!("POST\n{path}\n\n{lines}\n{names}\n{}", hash(&request.body));

        let scope = format!(
            "{}/{}/{}/aws4_request",
            now.strftime("%Y%m%d"),
            self.region,
            self.service
        );
        let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", hash(&canonical));
        let first_key = format!("AWS4{}", credentials.secret_key).into_bytes();
        let signature = scope
            .split('/')
            .chain([text.as_str()])
            .fold(first_key, |key, part| {
                let key = hmac::Key::new(hmac::HMAC_SHA256, &key);
                hmac::sign(&key, part.as_bytes()).as_ref().to_vec()
            });
        let access_key = &credentials.access_key;
        let signature = hex(&signature);
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={access_key}/{scope}, SignedHeaders={names}, Signature={signature}"
        );
        request.headers.push(("Authorization", authorization));
        request
    }

    /// Returns the scheme, the host and the path in the form that is sent and signed. The path always ends with `/`.
    fn url_parts(&self) -> (&str, String, String) {
        let (scheme, rest) = self.url.split_once("://").unwrap_or_default();
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        // The `Host` header omits the scheme's default port.
        let host = host
            .strip_suffix(if scheme == "https" { ":443" } else { ":80" })
            .unwrap_or(host);
        let segments = path.split('/').filter(|segment| !segment.is_empty());
        let path = segments.flat_map(|segment| ["/", segment]).chain(["/"]);
        (scheme, host.to_ascii_lowercase(), path.collect())
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// This is the case `post-x-www-form-urlencoded` from AWS's test suite for Signature Version 4.
    #[test]
    fn the_signature_is_that_of_aws() {
        let call = Call {
            service: "service",
            region: "us-east-1",
            url: "https://Example.amazonaws.com:443",
            parameters: [("Param1".into(), "value1".into())].into(),
        };
        let credentials = Credentials {
            access_key: "AKIDEXAMPLE".into(),
            secret_key: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY".into(),
            session_token: None,
        };
        let request = call.signed(&credentials, 1_440_938_160_000);
        assert_eq!(request.url, "https://example.amazonaws.com/");
        assert_eq!(
            request.headers.last().unwrap().1,
            "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/service/aws4_request, \
             SignedHeaders=content-type;host;x-amz-date, \
             Signature=ff11897932ad3f4e8b18135d722051e5ac45fc38421b1da7b9d196a0fe09473a"
        );
    }
}
