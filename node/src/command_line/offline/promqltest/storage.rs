//! The storage for a test script: shards in a temporary database. Entries are applied directly, without a Raft log.

use std::sync::Arc;

use anyhow::Context as _;
use quorate_cluster::Db;
use quorate_proto::with_causes;
use quorate_query::part::{PartAnswer, PartRequest};
use quorate_query::promqltest::{ScriptError, TestStorage};
use quorate_query::source::{SampleColumns, SelectRequest, SeriesCursor, Source, SourceError};
use quorate_read::{LocalCursor, evaluate_part, read_by_message};
use quorate_series::Labels;
use quorate_storage::{
    Limits, LogPosition, PartBuilder, PendingFlush, SelectLimits, Shard, Store, StoreOptions,
    encode_limits_entry, encode_write_entry, hidden_start_labels, labels_for_placement,
};
use tempfile::TempDir;
use xxhash_rust::xxh3::xxh3_64;

/// The tenant of the series.
const TENANT: &str = "test";

/// Limits under which no sample is too old or too new, and there are never too many series.
const LIMITS: Limits = Limits {
    ooo_window_ms: u64::MAX,
    retention_ms: u64::MAX,
    max_ahead_ms: u64::MAX,
    max_series_per_shard: u64::MAX,
    max_exemplars_per_shard: 0,
    max_metadata_per_shard: 0,
    quota_epoch: 0,
    active_series: false,
};

/// How the series of a script are distributed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spread {
    /// The number of shards that the series are spread over.
    pub(super) shards: u32,
    /// The number of simulated nodes that the shards are spread over. Queries go to the first node, and data from the
    /// others arrives as messages.
    pub(super) nodes: u32,
    /// Whether parts of queries are evaluated on the nodes that hold the shards, so that their samples aren't sent.
    pub(super) push_down: bool,
}

/// The shards that a script loads its samples into. The first half of the samples that a script adds to a series is
/// flushed, and the rest stays in memory. So queries read both kinds of samples, and cross the boundary between them.
pub(super) struct ScriptStorage {
    spread: Spread,
    /// The id of the current replicas. Each `clear` switches to new ones.
    replica: u64,
    shards: Vec<Arc<Shard>>,
    next_index: u64,
    store: Arc<Store>,
    db: Arc<Db>,
    /// The database's directory. It is the last field so that it is dropped last.
    _dir: TempDir,
}

impl ScriptStorage {
    /// Creates empty shards.
    pub(super) fn open(spread: Spread) -> anyhow::Result<ScriptStorage> {
        let dir = tempfile::tempdir().context("can't create a temporary directory")?;
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db = Db::open_cf_descriptors(&options, dir.path().join("db"), Store::column_families())
            .context("can't create a database")?;
        let db = Arc::new(db);
        let store = Store::open(db.clone(), &dir.path().join("scratch"), StoreOptions::default())?;
        let mut storage = ScriptStorage {
            spread,
            replica: 0,
            shards: Vec::new(),
            next_index: 1,
            store,
            db,
            _dir: dir,
        };
        storage.begin()?;
        Ok(storage)
    }

    /// Switches to new, empty replicas.
    fn begin(&mut self) -> anyhow::Result<()> {
        self.replica += 1;
        self.shards = (0..self.spread.shards)
            .map(|shard| self.store.open_shard(shard, self.replica))
            .collect::<Result<_, _>>()?;
        let entry = encode_limits_entry(0, &LIMITS);
        let position = self.next_position();
        for shard in &self.shards {
            shard.apply(position, &entry)?;
        }
        Ok(())
    }

    /// Whether a shard is on the node that receives the queries.
    fn is_here(&self, shard: usize) -> bool {
        shard.is_multiple_of(self.spread.nodes as usize)
    }

    fn next_position(&mut self) -> LogPosition {
        let index = self.next_index;
        self.next_index += 1;
        LogPosition { term: 1, index }
    }

    fn shard_of(&self, labels: &Labels) -> usize {
        // The remainder is below the number of shards, so it fits into a `usize`.
        (xxh3_64(&labels_for_placement(labels.as_bytes())) % self.shards.len() as u64) as usize
    }

    /// Applies some samples of each series, in one entry for each shard. `part_of` gets the number of a series'
    /// samples, and returns the range to apply.
    fn apply(
        &mut self,
        series: &[(Labels, SampleColumns)],
        part_of: impl Fn(usize) -> std::ops::Range<usize>,
    ) -> anyhow::Result<()> {
        let mut parts: Vec<PartBuilder> = (0..self.shards.len())
            .map(|_| PartBuilder::new(TENANT, 1))
            .collect();
        for (labels, columns) in series {
            let part = &mut parts[self.shard_of(labels)];
            let picked = part_of(columns.len());
            if picked.is_empty() {
                continue;
            }
            let ordinal = part.series(labels.as_bytes());
            let start = picked.start;
            let mut histograms = columns
                .histograms
                .iter()
                .skip_while(|(at, _)| *at < start)
                .peekable();
            for at in picked {
                match histograms.next_if(|(index, _)| *index == at) {
                    Some((_, histogram)) => part.histogram(ordinal, columns.timestamps[at], histogram),
                    None => part.sample(ordinal, columns.timestamps[at], columns.values[at]),
                }
            }
        }
        let position = self.next_position();
        for (shard, part) in self.shards.iter().zip(parts) {
            if part.is_empty() {
                continue;
            }
            let outcome = shard.apply(position, &encode_write_entry(0, &[part.finish()]))?;
            for part in &outcome.parts {
                if let Some(rejection) = part.rejections.first() {
                    anyhow::bail!("a sample was refused: {}", rejection.first);
                }
            }
        }
        Ok(())
    }

    fn flush(&self) -> anyhow::Result<()> {
        for shard in &self.shards {
            if let Some(pending) = shard.begin_flush()? {
                self.write_rows(&pending)?;
                shard.commit_flush(pending)?;
            }
        }
        Ok(())
    }

    /// Writes the rows of a flush to the database. On a real node, the log writer does this.
    fn write_rows(&self, pending: &PendingFlush) -> anyhow::Result<()> {
        for row in &pending.rows {
            let family = self.db.cf_handle(row.cf).context("a column family is missing")?;
            match &row.value {
                Some(value) => self.db.put_cf(&family, &row.key, value)?,
                None => self.db.delete_cf(&family, &row.key)?,
            }
        }
        Ok(())
    }
}

fn script_error(error: anyhow::Error) -> ScriptError {
    ScriptError::new(with_causes(error.as_ref()))
}

impl TestStorage for ScriptStorage {
    fn clear(&mut self) -> Result<(), ScriptError> {
        self.begin().map_err(script_error)
    }

    fn append(&mut self, series: &[(Labels, SampleColumns)]) -> Result<(), ScriptError> {
        let companions = series.iter().filter(|(_, samples)| !samples.starts.is_empty());
        let companions =
            companions.map(|(labels, samples)| (hidden_start_labels(labels), starts_of(samples)));
        let series: Vec<_> = series.iter().cloned().chain(companions).collect();
        let series = &series;
        self.apply(series, |samples| 0..samples / 2)
            .and_then(|()| self.flush())
            .and_then(|()| self.apply(series, |samples| samples / 2..samples))
            .map_err(script_error)
    }

    fn source(&self) -> &dyn Source {
        self
    }
}

/// Returns the samples of the hidden series that holds the start timestamps of `samples`.
fn starts_of(samples: &SampleColumns) -> SampleColumns {
    let mut companion = SampleColumns::new();
    for (t, start_ms) in samples.timestamps.iter().zip(&samples.starts) {
        if *start_ms != 0 {
            companion.push(*t, *start_ms as f64);
        }
    }
    companion
}

/// The series of one shard.
struct OneShard<'s>(&'s Shard);

impl Source for OneShard<'_> {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let limits = SelectLimits::default();
        let needs = request.hints.needs;
        let start_ms = request.start_ms;
        let end_ms = request.end_ms;
        let mut selected = self
            .0
            .select_needed(TENANT, request.matchers, (start_ms, end_ms), needs, &limits)
            .map_err(SourceError::new)?;
        if needs.labels.is_none() {
            selected.sort_by(|a, b| a.labels.cmp(&b.labels));
        }
        let cursor = |series| Box::new(LocalCursor::new(series)) as Box<dyn SeriesCursor>;
        Ok(selected.into_iter().map(cursor).collect())
    }
}

impl Source for ScriptStorage {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let mut all: Vec<Box<dyn SeriesCursor>> = Vec::new();
        for (number, shard) in self.shards.iter().enumerate() {
            let selected = OneShard(shard).select(request)?;
            if self.is_here(number) {
                all.extend(selected)
            } else {
                all.extend(read_by_message(selected)?)
            }
        }
        if request.hints.needs.labels.is_none() {
            all.sort_by(|a, b| a.labels().cmp(b.labels()));
        }
        Ok(all)
    }

    fn evaluates_parts(&self) -> bool {
        self.spread.push_down
    }

    fn evaluate(&self, request: &PartRequest<'_>) -> Result<Option<Vec<PartAnswer>>, SourceError> {
        let answer = |(number, shard): (usize, &Arc<Shard>)| {
            let source = OneShard(shard);
            evaluate_part(request, &source, !self.is_here(number)).transpose()
        };
        // Give up at the first shard that can't evaluate the part on its own.
        let answers = self.shards.iter().enumerate().map(answer);
        let mut all = Vec::new();
        for answer in answers {
            match answer {
                Some(answer) => all.push(answer?),
                None => return Ok(None),
            }
        }
        Ok(Some(all))
    }
}
