//! Parses queries and selectors without blocking other tasks.

use std::sync::LazyLock;

use quorate_promql::{Features, parse_selectors, parse_with};
use quorate_proto::ErrorCode;
use quorate_runtime::{Bound, FairQueue, QueueOptions, Reserve};
use quorate_series::Matcher;

use crate::ApiError;

/// The maximum length of a text that is parsed directly on an async worker. Such a text takes microseconds to parse,
/// unless it has regular expressions.
const QUICK_BYTES: usize = 4 << 10;

/// The queue for texts that are parsed on blocking threads. Without it, a flood of such texts would take all blocking
/// threads, which queries and writes need too. Like the threads, the queue is shared by the whole process.
pub static QUEUE: LazyLock<FairQueue> = LazyLock::new(|| {
    FairQueue::new(QueueOptions {
        max_running: Bound::fixed(32),
        max_running_per_tenant: Bound::fixed(8),
        max_waiting_per_tenant: Bound::fixed(1_024),
        reserve: Reserve::Permits(4),
        ..QueueOptions::new("parsing", "requests with regular expressions or long texts")
    })
});

/// Whether parsing a text is fast enough for an async worker.
pub fn is_quick(text: &str) -> bool {
    text.len() <= QUICK_BYTES && !text.contains('~')
}

/// Parses on the current thread if that is quick, and otherwise on a blocking thread, because compiling regular
/// expressions can take a second.
pub async fn parse<T: Send + 'static>(
    tenant: &str,
    is_quick: bool,
    parse: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    if is_quick {
        return parse();
    }
    let permit = QUEUE.acquire(tenant, None).await?;
    parse_admitted(false, move || {
        let _permit = permit;
        parse()
    })
    .await
}

/// Like [`parse`], for a caller that holds a permit of another queue already.
pub async fn parse_admitted<T: Send + 'static>(
    is_quick: bool,
    parse: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    if is_quick {
        return parse();
    }
    tokio::task::spawn_blocking(parse)
        .await
        .map_err(|_| ApiError::new(ErrorCode::ShuttingDown, "the node is stopping"))?
}

/// Parses a query, and returns only the matchers of each of its selectors.
pub async fn parse_for_selectors(
    tenant: &str,
    query: String,
    features: Features,
) -> Result<Vec<Vec<Matcher>>, ApiError> {
    parse(tenant, is_quick(&query), move || {
        let expr = parse_with(&query, features);
        let expr = expr.map_err(|e| ApiError::new(ErrorCode::BadData, e.to_string()))?;
        Ok(expr
            .selectors()
            .map(|selector| selector.matchers.clone())
            .collect())
    })
    .await
}

/// Reads the selectors of a request.
pub async fn parse_matches(tenant: &str, matches: Vec<String>) -> Result<Vec<Vec<Matcher>>, ApiError> {
    let bytes: usize = matches.iter().map(String::len).sum();
    let quick = bytes <= QUICK_BYTES && matches.iter().all(|text| is_quick(text));
    parse(tenant, quick, move || {
        parse_selectors(&matches).map_err(|e| ApiError::new(ErrorCode::BadData, e.to_string()))
    })
    .await
}
