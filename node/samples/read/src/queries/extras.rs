//! Exemplars and metadata of all shards, wherever their replicas are.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_api::{
    ApiError, Caller, ExemplarParams, MetadataParams, QueryCost, QueryResponse, ReadOptions, Reserved,
};
use quorate_series::{Metadata, SeriesExemplars};
use quorate_sorting::Order as _;
use tokio::runtime::Handle;

use super::Queries;
use crate::activity::{aborted, run_blocking};
use crate::extras::{ExtrasQuery, ShardExtras};
use crate::rounds::read_shards;
use crate::session::Session;
use crate::shard_pruning::shards_of;
use crate::tier::Tier;

/// Returns the exemplars of the series that match at least one set of matchers. They are grouped by series, and the
/// series are sorted by labels.
pub(super) async fn exemplars(
    queries: &Queries,
    caller: Caller,
    params: ExemplarParams,
) -> Result<QueryResponse<Vec<SeriesExemplars>>, ApiError> {
    let view = queries.reader().view()?;
    let all: Vec<u32> = view.shards().collect();
    let mut touched = BTreeSet::new();
    for matchers in &params.matchers {
        touched.extend(shards_of(&view.ring, &all, &caller.tenant, matchers));
    }
    let query = ExtrasQuery::Exemplars {
        matcher_sets: params.matchers,
        start_ms: params.start_ms,
        end_ms: params.end_ms,
    };
    let shards = touched.into_iter().collect();
    let mut response = read(queries, caller, params.read, shards, query).await?;
    let mut series = std::mem::take(&mut response.value.exemplars);
    series.order_by(|a, b| a.labels.cmp(&b.labels));
    Ok(of(response, series))
}

/// The metadata of metrics, by family name.
pub(super) async fn metadata(
    queries: &Queries,
    caller: Caller,
    params: MetadataParams,
) -> Result<QueryResponse<BTreeMap<String, Metadata>>, ApiError> {
    let view = queries.reader().view()?;
    let shards = match &params.family {
        Some(family) => vec![view.ring.shard_of_family(&caller.tenant, family)],
        None => view.shards().collect(),
    };
    let family = params.family;
    let limit = params.max_results.unwrap_or(usize::MAX);
    let query = ExtrasQuery::Metadata { family, limit };
    let mut response = read(queries, caller, params.read, shards, query).await?;
    let families = std::mem::take(&mut response.value.metadata);
    Ok(of(response, families.into_iter().take(limit).collect()))
}

fn of<T>(response: QueryResponse<ShardExtras>, value: T) -> QueryResponse<T> {
    let QueryResponse {
        value: _,
        warnings,
        infos,
        report,
        cost,
        memory,
    } = response;
    QueryResponse {
        value,
        warnings,
        infos,
        report,
        cost,
        memory,
    }
}

/// Reads exemplars or metadata from the shards, at the read level of the request.
async fn read(
    queries: &Queries,
    caller: Caller,
    options: ReadOptions,
    shards: Vec<u32>,
    query: ExtrasQuery,
) -> Result<QueryResponse<ShardExtras>, ApiError> {
    let deadline = queries.deadline(&caller);
    let mut permit = queries.permit(&caller.tenant, Tier::Local, deadline).await?;
    let level = queries.level(options);
    let session = Session::begin(
        queries.reader().indexes(),
        queries.reader().received_bytes(),
        caller.tenant,
        level,
        options.partial_response,
        shards,
        deadline,
    )
    .await
    .map_err(|e| permit.failed(e))?;
    let session = Arc::new(session);
    let reader = queries.reader().clone();
    let runtime = Handle::current();
    run_blocking(permit, deadline, move |abort| {
        let mut all = ShardExtras::default();
        let read = |shard| reader.read_extras(&session, shard, &query);
        // The closure reports a size of 0 for each result. All results are kept anyway, so reading many shards
        // concurrently takes no extra memory.
        for found in read_shards(
            (&runtime, 1),
            (reader.memory(), &session),
            session.shards().to_vec(),
            |_| 0,
            read,
        ) {
            if let Some(abort) = abort() {
                return Err(aborted(abort, "reading exemplars or metadata"));
            }
            let mut found = found?;
            all.exemplars.append(&mut found.exemplars);
            all.metadata.append(&mut found.metadata);
        }
        Ok(QueryResponse {
            value: all,
            warnings: session.warnings(),
            infos: Vec::new(),
            report: session.report(),
            cost: QueryCost::default(),
            memory: Reserved::default(),
        })
    })
    .await
}
