//! Sends a call to AWS, and judges its answer.

use quorate_aws::{Call, Credentials, element};
use quorate_http_config::HttpConfig;

use crate::notify::exchange::Answer;
use crate::notify::receivers::{Method, Request, Sending, Verdict};

/// The body of the answer, if the call has succeeded.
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
    let answer = sending.request(http, request).await?;
    let Some(code) = element(&answer.body, "Code").filter(|_| answer.status >= 300) else {
        return answer.accepted(sending.now_ms).map(|answer| answer.body);
    };
    let message = element(&answer.body, "Message").unwrap_or_default();
    let answer = Answer {
        body: format!("{code} from {}: {message}", call.service.to_uppercase()),
        ..answer
    };
    // AWS reports its rate limits with status 400.
    if code.contains("Throttl") {
        return Err(answer.later(sending.now_ms));
    }
    answer.accepted(sending.now_ms).map(|answer| answer.body)
}
