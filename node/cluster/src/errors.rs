//! Converts the errors of Raft groups to the errors that clients see.

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_raft_log::ProposeError;

/// Converts the error of a proposal to the error that clients see. None of these errors is the client's fault.
pub fn propose_error(error: &ProposeError) -> ApiError {
    let code = match error {
        ProposeError::NotLeader { .. } => ErrorCode::NotLeader,
        ProposeError::Overloaded { .. } => ErrorCode::Overloaded,
        ProposeError::NoQuorum(_) | ProposeError::QuorumLost(_) => return ApiError::no_quorum(error),
        ProposeError::Stalled => ErrorCode::DiskStalled,
        // This shouldn't happen, because batches are closed far below the size limit.
        ProposeError::TooLarge { .. } => ErrorCode::Internal,
        ProposeError::OutcomeUnknown(_) | ProposeError::Stopped(_) => ErrorCode::NoLeader,
    };
    ApiError::new(code, error.to_string())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_proposal_without_a_quorum_gets_advice() {
        let waited = Duration::from_secs(2);
        for cause in [ProposeError::NoQuorum(waited), ProposeError::QuorumLost(waited)] {
            let error = propose_error(&cause);

            assert_eq!(error.code, ErrorCode::NoQuorum);
            assert_eq!(
                error.message,
                format!("{cause}; `quorate cluster status` shows which nodes are down or behind")
            );
        }
    }
}
