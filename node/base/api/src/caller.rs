//! The tenant and the deadline of a request.

use std::sync::Arc;
use std::time::Instant;

use quorate_proto::ErrorCode;

use crate::ApiError;

/// The tenant and the deadline of a request.
#[derive(Debug, Clone)]
pub struct Caller {
    /// The tenant from `X-Scope-OrgID`, checked by [`check_tenant`].
    pub tenant: Arc<str>,
    /// The time at which the frontend gives up and drops the request's future. The frontend also drops the future when
    /// the client disconnects, so work on other threads has to watch for the drop.
    pub deadline: Instant,
}

/// The target of the `tracing` spans that a node can store as traces of its own requests.
pub const OWN_SPANS: &str = "own_spans";

/// The internal tenant in which nodes record which metrics the other tenants read. No client can use this name.
pub const USAGE_TENANT: &str = "/usage";

/// Longest tenant name in bytes.
pub const MAX_TENANT_BYTES: usize = 128;

/// Checks a tenant name. It must have 1 to 128 bytes of letters, digits and `!-_.*'()`, as in other multi-tenant
/// Prometheus backends, and must be neither `.` nor `..`.
pub fn check_tenant(name: &str) -> Result<(), ApiError> {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"!-_.*'()".contains(&byte);
    let ok = !name.is_empty()
        && name.len() <= MAX_TENANT_BYTES
        && name.bytes().all(allowed)
        && !matches!(name, "." | "..");
    if ok {
        Ok(())
    } else {
        Err(ApiError::new(
            ErrorCode::BadData,
            "the tenant (X-Scope-OrgID) has to be 1 to 128 letters, digits and !-_.*'()",
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenants() {
        for name in ["default", "team-1", "a", &"x".repeat(128)] {
            assert!(check_tenant(name).is_ok(), "{name}");
        }
        for name in ["", ".", "..", "a/b", "a b", "ä", "a|b", &"x".repeat(129)] {
            assert!(check_tenant(name).is_err(), "{name}");
        }
    }
}
