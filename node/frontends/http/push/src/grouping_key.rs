//! The labels in a path of the Pushgateway's API: `/metrics/job/JOB/NAME/VALUE…`.

use axum::extract::{FromRequestParts as _, Path};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::request::Parts;
use quorate_api::{ApiError, GroupingKey};
use quorate_proto::ErrorCode;

/// The grouping key in the path of a request.
pub(super) async fn key_in_path(head: &mut Parts) -> Result<GroupingKey, ApiError> {
    let rest = Path::<String>::from_request_parts(head, &())
        .await
        .map_err(|_| invalid("the path is not UTF-8"))?;
    let mut parts = head.uri.path().split('/').skip_while(|part| *part != "metrics");
    parse(&format!("{}/{}", parts.nth(1).unwrap_or_default(), rest.0))
}

/// Parses `job/JOB/NAME/VALUE…`.
fn parse(path: &str) -> Result<GroupingKey, ApiError> {
    let mut key = GroupingKey::new();
    let mut parts = path.split('/');
    while let Some(name) = parts.next() {
        let Some(value) = parts.next() else {
            return Err(invalid(format!(
                "the path has no value for `{name:.100}`; write one that is empty or has a slash as NAME@base64/VALUE"
            )));
        };
        let (name, value) = match name.strip_suffix("@base64") {
            None => (name, value.to_owned()),
            Some(name) => {
                let bytes = URL_SAFE_NO_PAD.decode(value.trim_end_matches('=')).ok();
                let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
                let unreadable = || invalid(format!("the value of `{name:.100}` is not UTF-8 in base64url"));
                (name, text.ok_or_else(unreadable)?)
            }
        };
        if name.is_empty() || name.starts_with("__") {
            return Err(invalid(format!(
                "a label in the path can't be named `{name:.100}`"
            )));
        }
        if name == "job" && value.is_empty() {
            return Err(invalid("the job needs a name"));
        }
        // As in the Pushgateway, the first value wins for a repeated `job`, and the last value wins for any other
        // repeated label.
        if name != "job" || key.is_empty() {
            key.insert(name.into(), value);
        }
    }
    Ok(key)
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::BadData, message)
}
