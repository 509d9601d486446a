//! The errors of calls, and which of them can be retried.

use quorate_proto::{ERROR_CODE_HEADER, ErrorCode, RETRY_AFTER_MS_HEADER, append_causes, v1};
use std::sync::Arc;
use std::time::Duration;
use tonic::{Code, Status};

/// Why a call failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ClientError {
    /// An endpoint can't be parsed.
    #[error("invalid endpoint {endpoint:?}: {reason}")]
    InvalidEndpoint {
        /// The endpoint as it was given.
        endpoint: String,
        /// What is wrong with the endpoint.
        reason: String,
    },
    /// The builder was given no endpoint.
    #[error("no endpoint is configured")]
    NoEndpoints,
    /// The tenant can't be sent: it must be 1 to 128 visible ASCII characters.
    #[error("invalid tenant {0:?}")]
    InvalidTenant(String),
    /// The token contains characters that are not allowed in a header.
    #[error("the token contains invalid characters")]
    InvalidToken,
    /// A certificate or a token file can't be used.
    #[error("{0}")]
    InvalidCredentials(String),
    /// The cluster responded with an error.
    #[error("{endpoint}: {}: {message}", code.name())]
    Server {
        /// The node that responded.
        endpoint: Arc<str>,
        /// The error code.
        code: ErrorCode,
        /// A human-readable message.
        message: String,
        /// How long the node asks the client to wait before a retry.
        retry_after: Option<Duration>,
    },
    /// The endpoint was unreachable, the connection broke, or the attempt timed out.
    #[error("{endpoint}: {message}")]
    Transport {
        /// The node that was asked.
        endpoint: Arc<str>,
        /// A human-readable message.
        message: String,
    },
    /// The endpoint responded with something that is not in Quorate's protocol.
    #[error("{endpoint}: unexpected answer: {message}")]
    Protocol {
        /// The endpoint that responded.
        endpoint: Arc<str>,
        /// A human-readable message.
        message: String,
    },
    /// The call's deadline passed, usually after several attempts.
    #[error("no success within {timeout:?} and {attempts} attempt(s){}", Self::after(last.as_deref()))]
    DeadlineExceeded {
        /// The timeout of the whole call.
        timeout: Duration,
        /// The number of attempts.
        attempts: u32,
        /// The last error that a node responded with. If no node responded, it is the error of the last finished
        /// attempt.
        last: Option<Box<ClientError>>,
    },
    /// The write stream ended before this message was acknowledged.
    #[error("the write stream is closed")]
    StreamClosed,
}

impl ClientError {
    /// The cluster's error code, if it gave one.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            ClientError::Server { code, .. } => Some(*code),
            ClientError::DeadlineExceeded { last, .. } => last.as_ref().and_then(|last| last.code()),
            _ => None,
        }
    }

    /// Whether the same call can succeed later without a change to it.
    pub fn is_retryable(&self) -> bool {
        match self {
            ClientError::Server { code, .. } => code.retryable(),
            ClientError::Transport { .. } | ClientError::DeadlineExceeded { .. } => true,
            _ => false,
        }
    }

    /// Whether the node doesn't have the method, because it runs an older version.
    pub fn is_unknown_method(&self) -> bool {
        let unimplemented = Self::status_prefix(Code::Unimplemented);
        matches!(self, ClientError::Protocol { message, .. } if message.starts_with(&unimplemented))
    }

    fn status_prefix(code: Code) -> String {
        format!("gRPC status {code:?}: ")
    }

    /// Chooses which of two errors of one call to report. An error that a node responded with, such as a full disk, is
    /// preferred to an attempt that got no response. In all other cases, the later error is reported.
    pub(crate) fn most_informative(earlier: Option<ClientError>, later: ClientError) -> ClientError {
        match earlier {
            Some(earlier) if earlier.code().is_some() && later.code().is_none() => earlier,
            _ => later,
        }
    }

    /// How long the cluster asks to wait before a retry.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        match self {
            ClientError::Server { retry_after, .. } => *retry_after,
            _ => None,
        }
    }

    /// Whether the endpoint itself is at fault, so that another endpoint can be tried at once. A shard without a
    /// leader, for example, is not the endpoint's fault.
    pub(crate) fn blames_endpoint(&self) -> bool {
        match self {
            ClientError::Transport { .. } | ClientError::Protocol { .. } => true,
            ClientError::Server { code, .. } => matches!(
                code,
                ErrorCode::Overloaded
                    | ErrorCode::Starting
                    | ErrorCode::ShuttingDown
                    | ErrorCode::ClockSkew
                    | ErrorCode::DiskReserve
                    | ErrorCode::TooStale
                    | ErrorCode::NoQuorum
                    | ErrorCode::Timeout
                    | ErrorCode::Internal
            ),
            _ => false,
        }
    }

    /// Converts a gRPC status. The metadata key `quorate-error` determines the error. A status without that key was
    /// made by a proxy, by the client's own gRPC library, or by a server that is not Quorate.
    pub(crate) fn from_status(endpoint: &Arc<str>, status: &Status) -> Self {
        let endpoint = endpoint.clone();
        let metadata = |key: &str| status.metadata().get(key).and_then(|value| value.to_str().ok());
        if let Some(code) = metadata(ERROR_CODE_HEADER).and_then(ErrorCode::from_name) {
            let wait = metadata(RETRY_AFTER_MS_HEADER).and_then(|value| value.parse().ok());
            let retry_after = wait.map(Duration::from_millis);
            return ClientError::Server {
                endpoint,
                code,
                message: status.message().to_owned(),
                retry_after,
            };
        }
        let is_transport = match status.code() {
            // tonic's server returns `Cancelled` when the request's `grpc-timeout` has expired.
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled => true,
            // tonic uses these codes for a connection that closes during a stream. Such a status may have no source
            // error, so its message is checked too.
            Code::Unknown | Code::Internal => {
                std::error::Error::source(status).is_some() || is_broken_connection(status.message())
            }
            _ => false,
        };
        if is_transport {
            let message = describe(status);
            return ClientError::Transport { endpoint, message };
        }
        let message = Self::status_prefix(status.code()) + status.message();
        ClientError::Protocol { endpoint, message }
    }

    /// Reads the error inside a write response.
    pub(crate) fn from_response(endpoint: &Arc<str>, error: v1::Error) -> Self {
        let endpoint = endpoint.clone();
        let retry_after = (error.retry_after_ms > 0).then(|| Duration::from_millis(error.retry_after_ms));
        match ErrorCode::from_name(&error.code) {
            Some(code) => ClientError::Server {
                endpoint,
                code,
                message: error.message,
                retry_after,
            },
            // A newer server has sent a code that we don't know, but its flag says whether to retry.
            None if error.retryable => {
                let message = format!("{}: {}", error.code, error.message);
                ClientError::Server {
                    endpoint,
                    code: ErrorCode::Internal,
                    message,
                    retry_after,
                }
            }
            None => {
                let message = format!("unknown error {:?}: {}", error.code, error.message);
                ClientError::Protocol { endpoint, message }
            }
        }
    }

    fn after(last: Option<&ClientError>) -> String {
        last.map(|last| format!("; the last failed with: {last}"))
            .unwrap_or_default()
    }
}

fn is_broken_connection(message: &str) -> bool {
    ["h2 protocol error", "transport error", "connection"]
        .iter()
        .any(|part| message.contains(part))
}

/// Describes a status with its chain of causes, because tonic's own message is often just "transport error".
fn describe(status: &Status) -> String {
    append_causes(status.message().to_owned(), status)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::metadata::{MetadataMap, MetadataValue};

    fn endpoint() -> Arc<str> {
        Arc::from("127.0.0.1:1")
    }

    fn with_code(code: ErrorCode, retry_after_ms: Option<u64>) -> Status {
        let mut metadata = MetadataMap::new();
        metadata.insert(ERROR_CODE_HEADER, MetadataValue::from_static(code.name()));
        if let Some(ms) = retry_after_ms {
            metadata.insert(RETRY_AFTER_MS_HEADER, ms.to_string().parse().unwrap());
        }
        Status::with_metadata(code.grpc(), "why", metadata)
    }

    #[test]
    fn every_code_survives_a_status_and_keeps_its_retryability() {
        for code in ErrorCode::ALL {
            let error = ClientError::from_status(&endpoint(), &with_code(*code, Some(250)));
            assert_eq!(error.code(), Some(*code));
            assert_eq!(error.is_retryable(), code.retryable(), "{code:?}");
            assert_eq!(error.retry_after(), Some(Duration::from_millis(250)));
        }
    }

    #[test]
    fn a_status_without_the_table_is_transport_or_protocol() {
        let unavailable = ClientError::from_status(&endpoint(), &Status::unavailable("connection refused"));
        assert!(unavailable.is_retryable() && unavailable.blames_endpoint());
        let late = ClientError::from_status(&endpoint(), &Status::cancelled("Timeout expired"));
        assert!(late.is_retryable() && late.blames_endpoint());
        let unimplemented = ClientError::from_status(&endpoint(), &Status::unimplemented("no such method"));
        assert!(!unimplemented.is_retryable());
        assert!(unimplemented.is_unknown_method() && !unavailable.is_unknown_method());
        assert!(matches!(unimplemented, ClientError::Protocol { .. }));
    }

    #[test]
    fn an_unknown_code_in_a_response_follows_its_flag() {
        let error = |retryable| v1::Error {
            code: "from_the_future".into(),
            retryable,
            ..Default::default()
        };
        assert!(ClientError::from_response(&endpoint(), error(true)).is_retryable());
        assert!(!ClientError::from_response(&endpoint(), error(false)).is_retryable());
    }
}
