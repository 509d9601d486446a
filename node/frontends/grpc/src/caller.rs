//! The tenant and the deadline of a call, from its metadata.

use std::time::{Duration, Instant};

use quorate_api::{ApiError, Caller, Grant};
use quorate_proto::ErrorCode;
use tonic::Request;

/// Returns the tenant that the call was admitted for, and the call's deadline. The timeout is the smaller of the
/// client's timeout and `max_timeout`.
pub(super) fn caller<T>(request: &Request<T>, max_timeout: Duration) -> Result<Caller, ApiError> {
    let grant = grant(request)?;
    let wanted = request
        .metadata()
        .get("grpc-timeout")
        .and_then(|v| timeout(v.to_str().ok()?));
    let max_timeout = wanted.map_or(max_timeout, |wanted| wanted.min(max_timeout));
    Ok(Caller {
        tenant: grant.tenant.clone(),
        deadline: Instant::now() + max_timeout,
    })
}

/// The identity that access control has admitted.
pub(super) fn grant<T>(request: &Request<T>) -> Result<&Grant, ApiError> {
    admitted(request)
}

/// Returns the extension of type `A` that access control has added to the call.
pub(super) fn admitted<A: Send + Sync + 'static, T>(request: &Request<T>) -> Result<&A, ApiError> {
    let unasked = || ApiError::new(ErrorCode::Internal, "the call passed no access control");
    request.extensions().get::<A>().ok_or_else(unasked)
}

/// Whether the metadata entry `key` is `true`. Fails if it is neither `true` nor `false`.
pub(super) fn flag<T>(request: &Request<T>, key: &str) -> Result<bool, ApiError> {
    let Some(value) = request.metadata().get(key) else {
        return Ok(false);
    };
    let text = String::from_utf8_lossy(value.as_bytes());
    text.to_ascii_lowercase().parse().map_err(|_| {
        let what = format!("expected {key}: true or false, found `{text:.100}`");
        ApiError::new(ErrorCode::BadData, what)
    })
}

/// Parses the value of a `grpc-timeout` header, which is up to eight digits and a unit.
fn timeout(value: &str) -> Option<Duration> {
    let (digits, unit) = value.split_at_checked(value.len().checked_sub(1)?)?;
    if digits.is_empty() || digits.len() > 8 || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let count: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(count * 3_600)),
        "M" => Some(Duration::from_secs(count * 60)),
        "S" => Some(Duration::from_secs(count)),
        "m" => Some(Duration::from_millis(count)),
        "u" => Some(Duration::from_micros(count)),
        "n" => Some(Duration::from_nanos(count)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_read_as_clients_write_them() {
        assert_eq!(timeout("1500m"), Some(Duration::from_millis(1_500)));
        assert_eq!(
            timeout("99999999H"),
            Some(Duration::from_secs(99_999_999 * 3_600))
        );
        for bad in ["", "m", "12", "-1S", "123456789S", "1x", "1ä", "+1S"] {
            assert_eq!(timeout(bad), None, "{bad}");
        }
    }

    #[test]
    fn the_smaller_time_counts() {
        let mut request = Request::new(());
        request.extensions_mut().insert(Grant {
            is_admin: false,
            reads_all: false,
            who: "anybody".into(),
            from: None,
            tenant: "default".into(),
        });
        request.metadata_mut().insert(
            "grpc-timeout",
            tonic::metadata::AsciiMetadataValue::from_static("20S"),
        );
        let left = |max_timeout| {
            let caller = caller(&request, Duration::from_secs(max_timeout)).unwrap();
            caller
                .deadline
                .saturating_duration_since(Instant::now())
                .as_secs()
        };
        assert!((18..=20).contains(&left(100)));
        assert!(left(10) <= 10);
    }
}
