//! The serving side: a part evaluated over the series of one replica.

use std::sync::Arc;

use parking_lot::Mutex;
use quorate_api::{ApiError, ShardRead};
use quorate_query::eval_part;
use quorate_query::part::{PartAnswer, PartEnd, PartSeries, PartSpec};
use quorate_query::source::{Reservation, SelectRequest, SeriesCursor, Source, SourceError};
use quorate_query::value::{Abort, EvalError};
use quorate_replica::ShardReplica;
use quorate_runtime::Permit;
use quorate_storage::SelectLimits;

use super::{ParsedQuery, PushDown};
use crate::activity::{eval_error, until};
use crate::freshness::Freshness;
use crate::local::{self, LocalCursor, Selection};
use crate::memory::Lease;
use crate::session::{Level, Session};

/// The series of one replica that is fresh enough.
pub(crate) struct ReplicaSource {
    pub(crate) replica: Arc<ShardReplica>,
    pub(crate) freshness: Arc<Freshness>,
    pub(crate) level: Level,
    /// The id of this node.
    pub(crate) node: u64,
    pub(crate) tenant: Arc<str>,
    pub(crate) limits: SelectLimits,
    pub(crate) memory: Arc<Lease>,
    /// The report of what was read, or `None` before the first read.
    pub(crate) read: Mutex<Option<ShardRead>>,
}

impl Source for ReplicaSource {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let selection = Selection {
            tenant: &self.tenant,
            matchers: request.matchers,
            start_ms: request.start_ms,
            end_ms: request.end_ms,
            needs: request.hints.needs,
            limits: &self.limits,
        };
        let (mut series, read) =
            local::select(&self.replica, &self.freshness, self.level, self.node, selection)
                .map_err(SourceError::new)?;
        // A join selects several times, so the reports of all reads are merged.
        self.read.lock().get_or_insert(read).include(read);
        if request.hints.needs.labels.is_none() {
            series.sort_by(|a, b| a.labels.cmp(&b.labels));
        }
        let cursor = |series| Box::new(LocalCursor::new(series)) as Box<dyn SeriesCursor>;
        Ok(series.into_iter().map(cursor).collect())
    }

    fn reservation(&self) -> Option<Arc<dyn Reservation>> {
        Some(self.memory.clone())
    }
}

/// Evaluates a part over one replica. Returns `None` if the series have to be read instead.
pub(crate) fn evaluate(
    source: &ReplicaSource,
    query: &ParsedQuery,
    spec: &PartSpec,
    abort: &(dyn Fn() -> Option<Abort> + Sync),
    emit: &mut dyn FnMut(PartSeries) -> Result<(), EvalError>,
) -> Result<Option<(PartEnd, ShardRead)>, ApiError> {
    let Some(end) = eval_part(&query.expr, spec, source, abort, emit).map_err(eval_error)? else {
        return Ok(None);
    };
    let read = *source.read.lock();
    // There is no report if the part's time range is empty, because such a part selects nothing.
    Ok(read.map(|read| (end, read)))
}

/// Evaluates a part over a replica of this node. Returns `None` if the series have to be read instead.
pub(crate) async fn here(
    session: &Session,
    source: ReplicaSource,
    part: &Arc<PushDown>,
    permit: Permit,
) -> Result<Option<PartAnswer>, ApiError> {
    let part = part.clone();
    let _waiting = source.memory.cancel_on_drop();
    let answered = until(session.deadline, move |abort| {
        let _permit = permit;
        let mut series = Vec::new();
        let mut room = part.room();
        let mut keep = |one: PartSeries| {
            let numbers = one.steps.len() * one.columns.len().max(1);
            room.take(numbers as u64)
                .map_err(|error| EvalError::Source(SourceError::new(error)))?;
            series.push(one);
            Ok(())
        };
        let answered = evaluate(&source, &part.query, &part.spec, abort, &mut keep)?;
        if answered.is_some() {
            room.keep();
        }
        Ok(answered.map(|(end, read)| (PartAnswer { series, end }, read)))
    });
    Ok(answered.await?.map(|(response, read)| {
        session.note(read);
        response
    }))
}
