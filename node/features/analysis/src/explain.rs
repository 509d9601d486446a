//! Says why the values of an expression are usual or unusual.

use std::sync::Arc;

use quorate_analysis_api::explain::{ExplainParams, Explanations};
use quorate_analysis_api::explanation;
use quorate_api::{ApiError, Caller, InstantParams, QueryApi, parsing};
use quorate_context::Context;
use quorate_proto::ErrorCode;
use quorate_query::Value;

/// Explains values. An explanation counts as one query, and is subject to the caller's limits.
pub struct Explainer {
    query: Arc<dyn QueryApi>,
}

impl Explainer {
    /// An explainer over the node's read path.
    pub fn new(context: &Context) -> Explainer {
        Explainer {
            query: context.query.clone(),
        }
    }

    /// Returns, for each series of an expression, its anomaly score and a sentence that explains the score.
    pub async fn explain(&self, caller: Caller, params: ExplainParams) -> Result<Explanations, ApiError> {
        let ExplainParams {
            query,
            time_ms,
            limit,
            read,
        } = params;
        let instant = InstantParams {
            query: parsing::parse(&caller.tenant, parsing::is_quick(&query), move || {
                explanation::query(&query)
            })
            .await?,
            time_ms,
            lookback_ms: None,
            read,
        };
        let response = self.query.instant(caller, instant).await?;
        // Use a blocking thread, because sorting many series takes too long for an async worker.
        let explain = move || {
            let _memory = response.memory;
            let Value::Vector(samples) = response.value else {
                return Err(ApiError::new(
                    ErrorCode::Internal,
                    "the query returned no instant vector",
                ));
            };
            let samples = samples
                .into_iter()
                .map(|one| (one.labels, one.histogram.is_none().then_some(one.value)));
            Ok(explanation::explanations(
                samples,
                response.warnings.into_iter().chain(response.infos),
                limit,
            ))
        };
        let explained = tokio::task::spawn_blocking(explain).await;
        explained.map_err(|_| ApiError::new(ErrorCode::ShuttingDown, "the node is stopping"))?
    }
}
