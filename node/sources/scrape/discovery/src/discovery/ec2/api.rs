//! Sends calls to AWS.

use std::time::{SystemTime, UNIX_EPOCH};

use http::{Method, StatusCode};
use quorate_aws::{Call, Credentials, element};
use quorate_yaml::Fields;

use super::error::Ec2Error;
use crate::discovery::discoverer::TIMEOUT;
use crate::http_client::HttpClient;

/// The maximum length of an error code. All of AWS's codes are shorter.
const MAX_CODE_BYTES: usize = 64;

/// Reads the URL of a service from `key`. `scheme` is used if the value has no scheme.
pub(super) fn read_url(fields: &mut Fields<'_>, key: &str, scheme: &str) -> Option<String> {
    let url = fields.read(key, |text| {
        let (scheme, address) = text.split_once("://").unwrap_or((scheme, text));
        if !matches!(scheme, "http" | "https") || address.contains(['?', '#', '@']) {
            return Err("expected http:// or https://, a host and perhaps a path");
        }
        Ok((!address.is_empty()).then(|| format!("{scheme}://{}", address.trim_end_matches('/'))))
    });
    url.flatten()
}

/// Sends a call, and returns the response if it succeeds. An error shows only AWS's code, because AWS's message may
/// quote the request.
pub(super) async fn send(
    client: &HttpClient,
    call: &Call<'_>,
    credentials: Option<&Credentials>,
    max_bytes: usize,
) -> Result<String, Ec2Error> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let post = match credentials {
        Some(credentials) => call.signed(credentials, i64::try_from(now.as_millis()).unwrap_or_default()),
        None => call.unsigned(),
    };
    let action = || call.parameters.get("Action").cloned().unwrap_or_default();
    let headers: Vec<_> = post
        .headers
        .iter()
        .map(|(name, value)| (*name, &**value))
        .collect();
    let response = client.send(
        (Method::POST, post.body.into()),
        &post.url,
        &headers,
        TIMEOUT,
        max_bytes,
    );
    let response = response.await.map_err(|source| Ec2Error::Call {
        action: action(),
        source,
    })?;
    let body = String::from_utf8_lossy(&response.body);
    if response.status == StatusCode::OK {
        return Ok(body.into_owned());
    }
    let is_code = |code: &String| {
        code.len() <= MAX_CODE_BYTES
            && code
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'.')
    };
    let code = element(&body, "Code").filter(is_code);
    Err(Ec2Error::Refused {
        action: action(),
        status: response.status,
        code,
    })
}
