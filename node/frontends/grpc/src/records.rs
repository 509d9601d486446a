//! The checks that the services for traces and for logs share.

use prost::Message;
use quorate_api::ApiError;
use quorate_attribute::Window;
use quorate_proto::ErrorCode;
use tonic::{Response, Status};

/// The maximum size of a response. It is half of what Quorate's client library accepts by default.
pub(super) const MAX_RESPONSE_BYTES: usize = 32 << 20;

pub(super) fn bad_data(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::BadData, message.into())
}

pub(super) fn window(start_ns: Option<u64>, end_ns: Option<u64>) -> Result<Window, ApiError> {
    let start_ns = start_ns.unwrap_or(0);
    let end_ns = end_ns.unwrap_or(u64::MAX);
    if start_ns <= end_ns {
        Ok(Window { start_ns, end_ns })
    } else {
        Err(bad_data("the start is after the end"))
    }
}

pub(super) fn bounded<M: Message>(response: M, parts: &str) -> Result<Response<M>, Status> {
    if response.encoded_len() > MAX_RESPONSE_BYTES {
        let message = format!(
            "the result exceeds {} MiB; ask for fewer {parts}",
            MAX_RESPONSE_BYTES >> 20
        );
        return Err(ApiError::new(ErrorCode::QueryLimit, message).into());
    }
    Ok(Response::new(response))
}
