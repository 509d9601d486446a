//! Converts between error codes and gRPC statuses.

use tonic::Status;
use tonic::metadata::AsciiMetadataValue;

use crate::{ERROR_CODE_HEADER, ErrorCode, RETRY_AFTER_MS_HEADER};

/// How long clients should wait before they retry a request that was refused for a transient reason, unless a better
/// time is known.
pub const RETRY_AFTER_MS: u64 = 500;

/// Builds a status that has `code` in its metadata.
pub fn status(code: ErrorCode, message: impl Into<String>) -> Status {
    status_with_wait(code, message, None)
}

/// Like `status`, but a retryable error tells the client to wait for `retry_after_ms`, if that is given.
pub fn status_with_wait(code: ErrorCode, message: impl Into<String>, retry_after_ms: Option<u64>) -> Status {
    let mut status = Status::new(code.grpc(), message);
    let metadata = status.metadata_mut();
    metadata.insert(ERROR_CODE_HEADER, AsciiMetadataValue::from_static(code.name()));
    if code.retryable() {
        let wait_ms = retry_after_ms.unwrap_or(RETRY_AFTER_MS);
        metadata.insert(RETRY_AFTER_MS_HEADER, AsciiMetadataValue::from(wait_ms));
    }
    status
}

/// Returns the code of a status made by [`status`]. Any other status, such as a transport failure, maps to `Timeout` if
/// a deadline has passed or the call was cancelled, and otherwise to `NoLeader`.
pub fn code_of(status: &Status) -> ErrorCode {
    let named = status
        .metadata()
        .get(ERROR_CODE_HEADER)
        .and_then(|v| v.to_str().ok());
    named
        .and_then(ErrorCode::from_name)
        .unwrap_or(match status.code() {
            // tonic's server responds with `Cancelled` when the request's `grpc-timeout` has expired.
            tonic::Code::DeadlineExceeded | tonic::Code::Cancelled => ErrorCode::Timeout,
            _ => ErrorCode::NoLeader,
        })
}
