//! Errors of Raft groups, for clients.

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_raft_log::ProposeError;

/// Converts the error of a proposal to the error that clients see. None of these errors is the client's fault.
pub fn propose_error(error: &ProposeError) -> ApiError {
    let code = match error {
        ProposeError::NotLeader { .. } => ErrorCode::NotLeader,
        ProposeError::Overloaded { .. } => ErrorCode::Overloaded,
        ProposeError::NoQuorum(_) | ProposeError::QuorumLost(_) => ErrorCode::NoQuorum,
        ProposeError::Stalled => ErrorCode::DiskStalled,
        // This shouldn't happen, because batches are closed far below the size limit.
        ProposeError::TooLarge { .. } => ErrorCode::Internal,
        ProposeError::OutcomeUnknown(_) | ProposeError::Stopped(_) => ErrorCode::NoLeader,
    };
    ApiError::new(code, error.to_string())
}
