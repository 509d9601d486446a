//! The answering side: a part evaluated over the series of one replica.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quorate_api::{ApiError, ShardRead, parsing};
use quorate_proto::internal::{EvaluatePartRequest, EvaluatePartResponse};
use quorate_proto::{ErrorCode, status};
use quorate_query::part::{PartAnswer, PartEnd, PartSeries, PartSpec};
use quorate_query::source::{SelectRequest, SeriesCursor, Source, SourceError};
use quorate_query::value::{Abort, EvalError};
use quorate_query::{Features, eval_part};
use quorate_replica::ShardReplica;
use quorate_storage::SelectLimits;
use tokio::sync::mpsc;
use tonic::Status;

use super::message::{self, Writer};
use super::{ParsedQuery, Part, VERSION};
use crate::activity::until;
use crate::ask::level_asked;
use crate::freshness::Freshness;
use crate::local::{self, Selection};
use crate::queries::eval_error;
use crate::reader::Reader;
use crate::session::{Level, Session};
use crate::source::LocalCursor;

/// The series of one replica that is fresh enough.
pub(crate) struct ReplicaSource {
    pub(crate) replica: Arc<ShardReplica>,
    pub(crate) freshness: Arc<Freshness>,
    pub(crate) level: Level,
    /// This node.
    pub(crate) node: u64,
    pub(crate) tenant: Arc<str>,
    pub(crate) limits: SelectLimits,
    /// What was read, once something was.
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
        *self.read.lock() = Some(read);
        if request.hints.needs.labels.is_none() {
            series.sort_by(|a, b| a.labels.cmp(&b.labels));
        }
        let cursor = |series| Box::new(LocalCursor::new(series)) as Box<dyn SeriesCursor>;
        Ok(series.into_iter().map(cursor).collect())
    }
}

/// Evaluates a part over one replica. `None` if it can't answer alone.
fn answer(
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
    // A part that looks at no time at all selects nothing.
    Ok(read.map(|read| (end, read)))
}

/// Evaluates a part over a replica of this node. `None` if its series have to be read.
pub(crate) async fn here(
    session: &Session,
    source: ReplicaSource,
    part: &Arc<Part>,
) -> Result<Option<PartAnswer>, ApiError> {
    let part = part.clone();
    let answered = until(session.deadline, move |abort| {
        let mut series = Vec::new();
        let mut room = part.room();
        let mut keep = |one: PartSeries| {
            let numbers = one.steps.len() * one.columns.len().max(1);
            room.take(numbers as u64)
                .map_err(|error| EvalError::Source(SourceError::new(error)))?;
            series.push(one);
            Ok(())
        };
        let answered = answer(&source, &part.query, &part.spec, abort, &mut keep)?;
        if answered.is_some() {
            room.keep();
        }
        Ok(answered.map(|(end, read)| (PartAnswer { series, end }, read)))
    });
    Ok(answered.await?.map(|(answer, read)| {
        session.note(read);
        answer
    }))
}

/// Answers a peer that asks for a part, in messages of bounded size.
pub fn serve_part(
    reader: Arc<Reader>,
    request: EvaluatePartRequest,
    out: mpsc::Sender<Result<EvaluatePartResponse, Status>>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        if let Err(e) = serve(reader, request, &out).await {
            // The asker may have gone.
            let _ = out.send(Err(status(e.code, e.message))).await;
        }
    })
}

async fn serve(
    reader: Arc<Reader>,
    mut request: EvaluatePartRequest,
    out: &mpsc::Sender<Result<EvaluatePartResponse, Status>>,
) -> Result<(), ApiError> {
    let deadline = Instant::now() + Duration::from_millis(request.timeout_ms.into());
    let names: Vec<&str> = request.features.iter().map(String::as_str).collect();
    let (true, Ok(features)) = (request.version == VERSION, Features::from_names(&names)) else {
        let _ = out.send(Ok(gather())).await;
        return Ok(());
    };
    let spec = message::spec(&request, features);
    let turn = reader.turn_of_a_part(deadline).await?;
    let text = std::mem::take(&mut request.query);
    let query = parsing::parse(parsing::is_quick(&text), move || {
        ParsedQuery::parse(text, features).map_err(|e| ApiError::new(ErrorCode::BadData, e.to_string()))
    })
    .await?;
    let level = level_asked(request.max_staleness_ms, request.min_applied);
    let tenant = request.tenant.as_str().into();
    let source = reader
        .replica_source(request.shard, tenant, level, request.min_applied, deadline)
        .await?;
    let out = out.clone();
    let work = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        let abort = || match () {
            () if out.is_closed() => Some(Abort::Canceled),
            () if Instant::now() >= deadline => Some(Abort::Timeout),
            () => None,
        };
        let mut writer = Writer::default();
        let mut send = |series| match writer.push(series) {
            None => Ok(()),
            // Its asker may have gone.
            Some(full) => out
                .blocking_send(Ok(full))
                .map_err(|_| EvalError::Aborted(Abort::Canceled)),
        };
        let last = match answer(&source, &query, &spec, &abort, &mut send)? {
            None => gather(),
            Some((end, read)) => EvaluatePartResponse {
                applied_before: read.applied_before,
                applied_after: read.applied_after,
                staleness_ms: read.staleness_ms,
                ..writer.end(end)
            },
        };
        // An asker that has gone needs no answer.
        let _ = out.blocking_send(Ok(last));
        Ok(())
    });
    work.await
        .map_err(|_| ApiError::new(ErrorCode::ShuttingDown, "the node is stopping"))?
}

/// Says that the series have to be read.
fn gather() -> EvaluatePartResponse {
    EvaluatePartResponse {
        last: true,
        gather: true,
        ..EvaluatePartResponse::default()
    }
}
