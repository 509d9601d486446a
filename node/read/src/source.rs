//! Gives the query engine the shards as one source.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_api::{ApiError, ParsedQuery};
use quorate_cluster::View;
use quorate_query::part::{PartAnswer, PartRequest, PartSpec};
use quorate_query::source::{Reservation, SelectRequest, SeriesCursor, Source, SourceError, cursors_bytes};
use quorate_query::value::Abort;
use quorate_series::Matcher;
use quorate_storage::Changed;
use tokio::runtime::Handle;

use super::activity::aborted;
use super::cache::{Changing, Places};
use super::memory::{Lease, Purpose};
use super::parts::Part;
use super::pinning::shards_of;
use super::reader::Reader;
use super::session::{Session, ShardQuery};

/// How often a query that waits for other nodes asks whether to stop.
const ABORT_CHECKS: Duration = Duration::from_millis(50);

/// All shards of the cluster, read for one query. Its calls block, so it is used on a thread of its own.
pub(super) struct ClusterSource {
    /// Reads shards.
    pub reader: Arc<Reader>,
    /// The query's reads.
    pub session: Arc<Session>,
    /// Ring and placement when the query began.
    pub view: Arc<View>,
    /// The query's memory.
    pub memory: Arc<Lease>,
    /// Runs what has to be awaited.
    pub runtime: Handle,
    /// The query, if parts of it may be evaluated where the shards are.
    pub query: Option<Arc<ParsedQuery>>,
}

impl ClusterSource {
    /// The shards that may hold series of a selector, without those that are known to be missing.
    pub(super) fn shards_of(&self, matchers: &[Matcher]) -> Vec<u32> {
        let session = &self.session;
        let mut shards = shards_of(&self.view.ring, session.shards(), &session.tenant, matchers);
        shards.retain(|shard| !session.is_missing(*shard));
        shards
    }

    /// The series that a selector finds in one shard.
    pub(super) fn select_in(
        &self,
        shard: u32,
        request: &SelectRequest<'_>,
    ) -> Result<Vec<Box<dyn SeriesCursor>>, ApiError> {
        let query = ShardQuery {
            shard,
            matchers: request.matchers,
            start_ms: request.start_ms,
            end_ms: request.end_ms,
            needs: request.hints.needs,
            samples: true,
        };
        let read = self.runtime.block_on(self.reader.read(&self.session, query));
        self.session.or_missing(shard, read)
    }
}

impl Changing for ClusterSource {
    fn places(&self) -> Places {
        let is_here = |shard: &u32| self.reader.reads_here(&self.view, *shard);
        let shards = self.session.shards().iter().copied();
        Places {
            ring_epoch: self.view.ring.epoch(),
            // Floating-point sums depend on the order of addition, and so on where they are computed.
            apart: match self.evaluates_parts() {
                true => shards.filter(|shard| !is_here(shard)).collect(),
                false => Vec::new(),
            },
        }
    }

    fn read_at(&self) -> Option<Vec<(u32, u64)>> {
        let applied = self.session.applied();
        let all = applied.keys().eq(self.session.shards());
        all.then(|| applied.into_iter().collect())
    }

    fn changed_since(&self, entries: &[(u32, u64)], window_ms: (i64, i64)) -> Option<Vec<Changed>> {
        let ask = |since: &(u32, u64)| self.reader.changed_since(&self.session, *since, window_ms);
        // A replica's error is ignored here, because the query meets it when it reads.
        self.runtime.block_on(try_join_all(entries.iter().map(ask))).ok()
    }
}

impl Source for ClusterSource {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let (mut all, mut bytes) = (Vec::new(), 0);
        for shard in self.shards_of(request.matchers) {
            let selected = self.select_in(shard, request).map_err(SourceError::new)?;
            // The engine accounts for them too, but only when all shards have been read.
            bytes += cursors_bytes(&selected) as u64;
            self.memory.reserve(bytes)?;
            all.extend(selected);
        }
        if request.hints.needs.labels.is_none() {
            all.sort_by(|a, b| a.labels().cmp(b.labels()));
        }
        Ok(all)
    }

    fn reservation(&self) -> Option<Arc<dyn Reservation>> {
        Some(self.memory.clone())
    }

    fn evaluates_parts(&self) -> bool {
        self.query.is_some() && self.reader.pushes_down(&self.view, self.session.shards())
    }

    fn evaluate(&self, request: &PartRequest<'_>) -> Result<Option<Vec<PartAnswer>>, SourceError> {
        let (session, Some(query)) = (&self.session, &self.query) else {
            return Ok(None);
        };
        let shards = self.shards_of(request.matchers);
        if !self.reader.pushes_down(&self.view, &shards) {
            return Ok(None);
        }
        let evaluated = evaluate_in_shards(&self.reader, session, &shards, query, request.spec);
        let evaluated = self.runtime.block_on(unless_aborted(request.abort, evaluated));
        evaluated.map_err(SourceError::new)
    }
}

/// Waits for what other nodes work on, and stops it when the query is to stop.
async fn unless_aborted<T>(
    abort: &(dyn Fn() -> Option<Abort> + Sync),
    work: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, ApiError> {
    let mut work = std::pin::pin!(work);
    loop {
        match tokio::time::timeout(ABORT_CHECKS, &mut work).await {
            Ok(done) => return done,
            Err(_) => match abort() {
                Some(abort) => return Err(aborted(abort, "expression evaluation")),
                None => continue,
            },
        }
    }
}

/// The most shards that one query reads concurrently.
const SHARDS_AT_A_TIME: usize = 16;

/// The result of a part over a shard. Empty if the shard is missing.
struct Evaluated(Option<PartAnswer>);

impl Default for Evaluated {
    fn default() -> Self {
        Evaluated(Some(PartAnswer::default()))
    }
}

/// Has a part evaluated for each shard; answers come in the order of `shards`. `None` if some shard's series have to be
/// read instead.
async fn evaluate_in_shards(
    reader: &Reader,
    session: &Session,
    shards: &[u32],
    query: &Arc<ParsedQuery>,
    spec: PartSpec,
) -> Result<Option<Vec<PartAnswer>>, ApiError> {
    let memory = reader.memory().lease(Purpose::Received, session.deadline);
    let part = Arc::new(Part::new(query.clone(), spec, memory));
    let ask = async |shard: &u32| {
        let answered = reader.evaluate_part(session, *shard, &part).await;
        session.or_missing(*shard, answered.map(Evaluated))
    };
    let asked = shards.iter().map(ask);
    let mut answers = stream::iter(asked).buffered(SHARDS_AT_A_TIME);
    let mut all = Vec::with_capacity(shards.len());
    while let Some(answer) = answers.try_next().await? {
        match answer {
            Evaluated(Some(answer)) => all.push(answer),
            Evaluated(None) => return Ok(None),
        }
    }
    Ok(Some(all))
}
