//! Parses queries and selectors without blocking other tasks.

use quorate_proto::ErrorCode;
use quorate_query::{Features, parse_selectors, parse_with};
use quorate_series::Matcher;

use crate::ApiError;

/// Shorter texts without regular expressions are parsed in microseconds.
const QUICK_BYTES: usize = 4 << 10;

/// Whether parsing a text is fast enough for an async worker.
pub fn is_quick(text: &str) -> bool {
    text.len() <= QUICK_BYTES && !text.contains('~')
}

/// Parses at once if that is quick, else on a blocking thread: compiling regular expressions can take a second.
pub async fn parse<T: Send + 'static>(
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

/// Reads a query of which only the selectors matter: the matchers of each.
pub async fn parse_for_selectors(query: String, features: Features) -> Result<Vec<Vec<Matcher>>, ApiError> {
    parse(is_quick(&query), move || {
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
pub async fn parse_matches(matches: Vec<String>) -> Result<Vec<Vec<Matcher>>, ApiError> {
    let bytes: usize = matches.iter().map(String::len).sum();
    let quick = bytes <= QUICK_BYTES && matches.iter().all(|text| is_quick(text));
    parse(quick, move || {
        parse_selectors(&matches).map_err(|e| ApiError::new(ErrorCode::BadData, e.to_string()))
    })
    .await
}
