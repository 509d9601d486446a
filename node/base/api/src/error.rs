//! The error that all interfaces share.

use std::fmt::Display;

use quorate_proto::ErrorCode;
use quorate_runtime::{QueueError, UnpackError};
use tonic::Status;

/// A refusal or failure, with a code from the error table that all protocols share.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {message}", code.name())]
pub struct ApiError {
    /// The error code, which determines the status, the `errorType` and the retry behaviour.
    pub code: ErrorCode,
    /// The message for the caller. It says what was expected or what is missing.
    pub message: String,
    /// How long to wait before a retry. If this is `None` and the code is retryable, frontends advise one second.
    pub retry_after_ms: Option<u64>,
}

impl ApiError {
    /// An error without advice on when to retry.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> ApiError {
        ApiError {
            code,
            message: message.into(),
            retry_after_ms: None,
        }
    }

    /// Creates the error for a request that couldn't reach a majority of a group's replicas. The message is `why`,
    /// which says what has failed, followed by advice.
    pub fn no_quorum(why: impl Display) -> ApiError {
        let message = format!("{why}; `quorate cluster status` shows which nodes are down or behind");
        ApiError::new(ErrorCode::NoQuorum, message)
    }

    /// Replaces the message with one that suits a read that failed because a group has no quorum. The new message names
    /// the kind of data, `what`, such as "samples", because the group's number would mean nothing to a client.
    pub fn without_majority(self, what: &str) -> ApiError {
        let message = format!(
            "no majority of the nodes that store these {what} responds; `quorate cluster status` shows which are down, \
             and a local read (`--read local`, or `read=local` over HTTP) needs no majority"
        );
        ApiError { message, ..self }
    }

    /// Returns this error with the advice to retry after `ms` milliseconds.
    pub fn retry_after(self, ms: u64) -> ApiError {
        ApiError {
            retry_after_ms: Some(ms),
            ..self
        }
    }
}

impl From<UnpackError> for ApiError {
    fn from(error: UnpackError) -> ApiError {
        let code = match error {
            UnpackError::Invalid(..) => ErrorCode::BadData,
            UnpackError::TooLarge(_) => ErrorCode::TooLarge,
        };
        ApiError::new(code, error.to_string())
    }
}

impl From<QueueError> for ApiError {
    fn from(error: QueueError) -> ApiError {
        ApiError::new(ErrorCode::Overloaded, error.to_string())
    }
}

/// Converts the error to a status that carries its code and the advice on when to retry.
impl From<ApiError> for Status {
    fn from(error: ApiError) -> Status {
        quorate_proto::status_with_wait(error.code, error.message, error.retry_after_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_without_a_quorum_names_its_data_and_the_local_read_level() {
        let error = ApiError::no_quorum("shard 7 is down").without_majority("spans");

        assert_eq!(
            error.to_string(),
            "no_quorum: no majority of the nodes that store these spans responds; `quorate cluster status` shows which \
             are down, and a local read (`--read local`, or `read=local` over HTTP) needs no majority"
        );
    }
}
