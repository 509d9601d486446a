//! Repeats a check until it passes.

use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_millis(500);

/// Repeats `check` until it succeeds. If `check` still fails after the timeout `limit`, returns the last error.
pub(crate) async fn until<T, E>(limit: Duration, check: impl AsyncFnMut() -> Result<T, E>) -> Result<T, E> {
    until_steady(Duration::ZERO, limit, check).await
}

/// Like [`until`], but returns a value only when every call of `check` has succeeded for the duration `steady_for`.
pub(crate) async fn until_steady<T, E>(
    steady_for: Duration,
    limit: Duration,
    mut check: impl AsyncFnMut() -> Result<T, E>,
) -> Result<T, E> {
    let began = Instant::now();
    let mut passing_since = None;
    loop {
        match check().await {
            Ok(value) if passing_since.get_or_insert_with(Instant::now).elapsed() >= steady_for => {
                return Ok(value);
            }
            Ok(_) => {}
            Err(error) if began.elapsed() >= limit => return Err(error),
            Err(_) => passing_since = None,
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_check_that_passes_only_for_a_moment_is_not_steady() {
        for (outcomes, limit, passes) in [
            (&[true, true][..], Duration::ZERO, true),
            (&[true, false], Duration::ZERO, false),
            (&[true, false, true, true], Duration::MAX, true),
        ] {
            let mut left = outcomes.iter();
            let check = async || left.next().unwrap().then_some(()).ok_or("not ready");
            let outcome = until_steady(INTERVAL, limit, check).await;
            assert_eq!((outcome.is_ok(), left.len()), (passes, 0), "{outcomes:?}");
        }
    }
}
