//! Waiting for a condition.

use std::time::Duration;

/// The timeout of waits, long enough for a loaded machine. A wait normally ends with its condition, so only a failing
/// test reaches this timeout.
pub const LIMIT: Duration = Duration::from_secs(60);

/// Waits until `condition` holds, and panics with `what` after [`LIMIT`].
pub async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let holds = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let in_time = tokio::time::timeout(LIMIT, holds).await;
    assert!(in_time.is_ok(), "not within {LIMIT:?}: {what}");
}
