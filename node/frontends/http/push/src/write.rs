//! What all HTTP write protocols share: reading the body, passing it to the crate `quorate_intake`, and plain-text
//! responses.

use std::time::Instant;

use axum::extract::Request;
use http::request::Parts;
use quorate_api::{ApiError, Caller, Charge, WriteReport};
use quorate_fault::mutant;
use quorate_http_server::app::{App, tenant};
use quorate_http_server::{body, long_uri};
use quorate_ingest::push::Decoded;
use quorate_ingest::{Batch, DecodeLimits};
use quorate_intake::Options;
use quorate_proto::ErrorCode;

/// Decodes the body of a request with samples.
pub(super) trait Decoder {
    /// Returns the name of the decoder's protocol in metrics.
    fn protocol(&self) -> &'static str;

    /// Whether clients resend after a failure. If they don't, the node itself retries until the write's deadline.
    fn sender_resends(&self) -> bool {
        true
    }

    /// Decodes the body, which is still compressed, into a batch. Any additional memory that decoding takes is added to
    /// `charge`. Returns a summary that counts the skipped values, or `None` if the protocol never skips any.
    fn decode(
        &mut self,
        body: &[u8],
        limits: &DecodeLimits,
        batch: &mut Batch,
        charge: &mut Charge,
    ) -> Result<Option<Decoded>, ApiError>;
}

/// Stores the samples of a request. The caller chooses `decoder` by the request's headers. `Ok` means that every sample
/// is resolved: stored, already present or permanently refused. If a retry could still change the outcome, the result
/// is an `Err` with a retryable code, and resending is harmless.
pub(super) async fn receive(
    app: &App,
    decoder: Result<impl Decoder, ApiError>,
    request: Request,
) -> Result<WriteReport, ApiError> {
    let (parts, body) = request.into_parts();
    // The headers are checked before the body is read. Otherwise a message of another protocol would be refused as
    // malformed, and the sender would drop it.
    let checked = decoder.and_then(|decoder| {
        let tenant = tenant(&parts.extensions)?;
        let backfill = switch(&parts, "backfill")?.unwrap_or(false);
        Ok((decoder, tenant, backfill, app.backend.apis()?.write.clone()))
    });
    let (mut decoder, tenant, backfill, api) = match checked {
        Ok(checked) => checked,
        Err(error) => {
            body::refuse(&parts.headers, body).await;
            return Err(error);
        }
    };
    let (body, charge) = body::read_charged(
        &parts.headers,
        body,
        app.limits.write_body,
        app.metrics.bytes_in_flight(),
    )
    .await?;
    // The deadline starts after the body is read. Otherwise a slow uplink would use up the write's timeout, and its
    // samples would never get through.
    let deadline = Instant::now() + app.limits.write_timeout;
    let caller = Caller { tenant, deadline };
    let request = quorate_intake::Request {
        protocol: decoder.protocol(),
        caller: &caller,
        charge,
        options: Options {
            encoded_bytes: body.len(),
            backfill,
            pace: parts.extensions.get().copied().unwrap_or_default(),
            retry_until: (!decoder.sender_resends()).then_some(deadline),
            ..Options::default()
        },
    };
    let received = quorate_intake::receive(&*api, &app.metrics, request, move |limits, batch, charge| {
        decoder.decode(&body, limits, batch, charge)
    });
    // A response has only one status. If a retry may still store some part of the request, the status must be
    // retryable, even if other samples were refused for good.
    let outcome = in_time(app, deadline, received).await?.outcome;
    let refused = !outcome.report.rejections.is_empty();
    match outcome.failure {
        Some(_) if refused && mutant!("drop_400_for_retryable") => Ok(outcome.report),
        Some(failure) => Err(failure),
        None => Ok(outcome.report),
    }
}

/// Fails a write that has not ended by its deadline.
pub(super) async fn in_time<T>(
    app: &App,
    deadline: Instant,
    write: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, ApiError> {
    tokio::time::timeout_at(deadline.into(), write)
        .await
        .map_err(|_| {
            let what = format!(
                "the write took more than {} ms",
                app.limits.write_timeout.as_millis()
            );
            ApiError::new(ErrorCode::Timeout, what)
        })?
}

/// Returns the value of a boolean parameter of the URL, or `None` if it is missing.
pub(super) fn switch(head: &Parts, name: &str) -> Result<Option<bool>, ApiError> {
    let given = form_urlencoded::parse(long_uri::query(head)).find(|(given, _)| given == name);
    let parsed = given.map(|(_, value)| {
        value.to_ascii_lowercase().parse().map_err(|_| {
            let what = format!("expected {name}=true or false, found `{value:.100}`");
            ApiError::new(ErrorCode::BadData, what)
        })
    });
    parsed.transpose()
}
