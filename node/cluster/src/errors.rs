//! Errors of Raft groups, for clients.

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_raft_log::ProposeError;

/// Maps what the Raft group says to what clients see. None of it is the client's fault.
pub fn propose_error(error: &ProposeError) -> ApiError {
    let code = match error {
        ProposeError::NotLeader { .. } => ErrorCode::NotLeader,
        ProposeError::Overloaded { .. } => ErrorCode::Overloaded,
        ProposeError::NoQuorum(_) | ProposeError::QuorumLost(_) => ErrorCode::NoQuorum,
        ProposeError::Stalled => ErrorCode::DiskStalled,
        // Too large can't be: entries close far below the limit.
        ProposeError::TooLarge { .. } => ErrorCode::Internal,
        ProposeError::OutcomeUnknown(_) | ProposeError::Stopped(_) => ErrorCode::NoLeader,
    };
    ApiError::new(code, error.to_string())
}
