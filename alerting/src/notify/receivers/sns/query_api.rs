//! Sends a call to AWS, and interprets its response.

use quorate_aws::{Call, Credentials, element};
use quorate_http_config::HttpConfig;

use crate::notify::exchange::ServiceResponse;
use crate::notify::receivers::{Method, Request, Sending, Verdict};

/// Sends a call, and returns the body of the response if the call succeeds.
pub(super) async fn send(
    call: &Call<'_>,
    sending: &mut Sending<'_>,
    http: &HttpConfig,
    credentials: &Credentials,
) -> Result<String, Verdict> {
    sending.hide(&credentials.secret_key);
    sending.hide(credentials.session_token.as_deref().unwrap_or_default());
    let post = call.signed(credentials, sending.now_ms);
    let request = Request {
        method: Method::Post,
        url: post.url,
        headers: post
            .headers
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect(),
        body: post.body.into_bytes(),
    };
    let response = sending.request(http, request).await?;
    let Some(code) = element(&response.body, "Code").filter(|_| response.status >= 300) else {
        return response.accepted(sending.now_ms).map(|response| response.body);
    };
    let message = element(&response.body, "Message").unwrap_or_default();
    let response = ServiceResponse {
        body: format!("{code} from {}: {message}", call.service.to_uppercase()),
        ..response
    };
    // AWS reports rate limiting with status 400, so the error code decides whether to retry.
    if code.contains("Throttl") {
        return Err(response.later(sending.now_ms));
    }
    response.accepted(sending.now_ms).map(|response| response.body)
}
