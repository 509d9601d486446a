//! Converts matchers to and from the messages between nodes.

use quorate_proto::ErrorCode;
use quorate_proto::internal::MatcherProto;
use quorate_series::{MatchOp, Matcher};

use crate::ApiError;

/// Converts a matcher to its protobuf message.
pub fn matcher_to_proto(matcher: &Matcher) -> MatcherProto {
    let op = match matcher.op() {
        MatchOp::Eq => 0,
        MatchOp::Ne => 1,
        MatchOp::Re => 2,
        MatchOp::Nre => 3,
    };
    MatcherProto {
        op,
        name: matcher.name().to_string(),
        value: matcher.value().to_string(),
    }
}

/// The inverse of [`matcher_to_proto`].
pub fn matcher_from_proto(matcher: &MatcherProto) -> Result<Matcher, ApiError> {
    let op = match matcher.op {
        0 => MatchOp::Eq,
        1 => MatchOp::Ne,
        2 => MatchOp::Re,
        3 => MatchOp::Nre,
        other => {
            return Err(ApiError::new(
                ErrorCode::BadData,
                format!("matcher operator {other}"),
            ));
        }
    };
    Matcher::new(op, &matcher.name, &matcher.value)
        .map_err(|e| ApiError::new(ErrorCode::BadData, e.to_string()))
}
