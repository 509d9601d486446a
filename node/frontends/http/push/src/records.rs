//! Reads the body of a request with spans or lines.

use std::time::Instant;

use axum::body::Bytes;
use axum::extract::Request;
use quorate_api::{ApiError, Caller};
use quorate_http_server::app::{App, tenant};
use quorate_http_server::body;
use quorate_intake::records;
use quorate_runtime::Encoding;

/// Reads the body of a request. `described` holds the format and the encoding from the headers. If `described` is an
/// error, the body is discarded and the error is returned.
pub(super) async fn read<F>(
    app: &App,
    described: Result<(F, Option<Encoding>), ApiError>,
    request: Request,
) -> Result<(F, records::Request, Bytes), ApiError> {
    let (head, body) = request.into_parts();
    let checked =
        described.and_then(|described| Ok((described, tenant(&head.extensions)?, app.backend.apis()?)));
    let ((format, encoding), tenant, apis) = match checked {
        Ok(checked) => checked,
        Err(error) => {
            body::refuse(&head.headers, body).await;
            return Err(error);
        }
    };
    let budget = app.metrics.span_bytes_in_flight();
    let (body, charge) = body::read_charged(&head.headers, body, app.limits.write_body, budget).await?;
    let max_decompressed_bytes = apis.write.decode_limits(&tenant).max_decompressed_bytes;
    // The deadline starts after the body is read, as for samples, so that a slow uplink doesn't use up the write's
    // timeout.
    let deadline = Instant::now() + app.limits.write_timeout;
    let request = records::Request {
        caller: Caller { tenant, deadline },
        charge,
        encoding,
        max_decompressed_bytes,
    };
    Ok((format, request, body))
}
