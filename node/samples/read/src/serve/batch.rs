//! A batch of another node's rules, evaluated over a replica.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::{ApiError, ParsedQuery};
use quorate_proto::internal::{EvaluateBatchRequest, EvaluateBatchResponse, EvaluatePartRequest};

use crate::batch::{self, BatchPart, BatchRead};
use crate::parts::message;
use crate::reader::Reader;
use crate::replica_request::level_asked;

/// Responds to a peer that asks for the parts of many rules.
pub async fn serve_batch(
    reader: &Reader,
    request: EvaluateBatchRequest,
) -> Result<EvaluateBatchResponse, ApiError> {
    let read = BatchRead {
        shard: request.shard,
        tenant: request.tenant.into(),
        level: level_asked(request.max_staleness_ms, request.min_applied),
        min_applied: request.min_applied,
        oldest_ms: request.oldest_ms,
        max_bytes: request.max_bytes,
        timeout: Duration::from_millis(request.timeout_ms.into()),
    };
    let mut last_query = None;
    let parts = request.parts.into_iter();
    let parts = parts.map(move |part| parse(part, &mut last_query));
    let results = batch::evaluate(reader, read, parts).await?;
    Ok(EvaluateBatchResponse { results })
}

/// Returns the part that a request asks for, or `None` if this node doesn't understand it. The parts of a rule are
/// adjacent in a batch, so `last_query` caches the query that was parsed last.
fn parse(request: EvaluatePartRequest, last_query: &mut Option<Arc<ParsedQuery>>) -> Option<BatchPart> {
    let features = message::known_features(&request)?;
    let spec = message::spec(&request, features);
    let query = match last_query.take() {
        Some(query) if query.text == request.query && query.features == features => query,
        _ => Arc::new(ParsedQuery::parse(request.query, features).ok()?),
    };
    *last_query = Some(query.clone());
    Some(BatchPart {
        query,
        spec,
        version: request.version,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::tests::part;

    #[test]
    fn a_query_is_parsed_once_and_an_unknown_part_is_left_out() {
        let request = |text: &str| {
            let part = part(text);
            message::request(&part.query, &part.spec, part.version)
        };
        let mut last_query = None;
        let mut query_of = |request| parse(request, &mut last_query).map(|part| part.query);
        let first = query_of(request("a")).unwrap();
        assert!(Arc::ptr_eq(&first, &query_of(request("a")).unwrap()));
        assert_eq!(query_of(request("b")).unwrap().text, "b");
        let newer = EvaluatePartRequest {
            version: u32::MAX,
            ..request("b")
        };
        assert!(query_of(newer).is_none());
    }
}
