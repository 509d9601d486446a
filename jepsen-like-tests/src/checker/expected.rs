//! The model of which samples a read must see, and which it may see. It is derived from the responses that clients got,
//! and from log indexes.

use std::collections::{BTreeMap, HashMap};

use super::freshness::{Drifts, promised_us};
use super::placement::Placement;
use crate::history::{BatchOutcome, Commit, Level, Outcomes, Query, Read, ShardRead, State, WriterOutcomes};
use crate::values::{Batch, Kind, SeriesId};

/// Prometheus's stale marker, which PromQL never returns.
pub(super) const STALE_BITS: u64 = 0x7ff0_0000_0000_0002;

/// A sample that a read may see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) timestamp_ms: i64,
    pub(super) bits: u64,
    /// The reason why the read must see the sample, or `None` if the sample is optional.
    pub(super) must: Option<Why>,
}

/// Why a read has to see a sample.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Why {
    /// The sample was committed at or below the log index at which the read was made.
    Prefix,
    /// The read level guarantees that the sample is visible.
    Level,
}

/// The samples that reads have returned before their batch was acknowledged, and the returned samples of writers that
/// overwrite. Maps each series and timestamp to the sample's bits and the earliest time at which it was returned.
pub(super) type Seen = HashMap<(SeriesId, i64), (u64, u64)>;

/// Everything that the checker knows apart from the read that it checks.
#[derive(Debug)]
pub(super) struct Model<'a> {
    pub(super) outcomes: &'a Outcomes,
    pub(super) placement: &'a Placement,
    pub(super) drifts: &'a Drifts,
    pub(super) seen: Seen,
    labels: HashMap<SeriesId, Vec<(&'static str, String)>>,
}

impl<'a> Model<'a> {
    pub(super) fn new(outcomes: &'a Outcomes, placement: &'a Placement, drifts: &'a Drifts) -> Model<'a> {
        Model {
            outcomes,
            placement,
            drifts,
            seen: Seen::new(),
            labels: HashMap::new(),
        }
    }

    /// Whether a query selects a series.
    pub(super) fn takes(&mut self, query: &Query, series: SeriesId) -> bool {
        let labels = self.labels.entry(series).or_insert_with(|| series.labels());
        query.matchers.iter().all(|matcher| {
            let labels = labels.iter().map(|(name, value)| (*name, value.as_str()));
            matcher.takes(labels)
        })
    }

    /// The samples in a window that a read may have seen, by series, each in the order of time.
    pub(super) fn candidates(
        &mut self,
        read: &Read,
        ended_us: u64,
        (after_ms, until_ms): (i64, i64),
    ) -> BTreeMap<SeriesId, Vec<Candidate>> {
        let mut candidates = BTreeMap::new();
        let outcomes = self.outcomes;
        for (writer, known) in outcomes
            .writers()
            .filter(|(writer, _)| may_take(&read.query, *writer))
        {
            let may_exist = |known: &&BatchOutcome| known.state != State::Refused && known.sent_us < ended_us;
            let batches: Vec<&BatchOutcome> = known.between(after_ms, until_ms).filter(may_exist).collect();
            for number in numbers(known, &batches) {
                let series = SeriesId { writer, number };
                if !self.takes(&read.query, series) {
                    continue;
                }
                let view = self.view(read, series);
                let of_series: Vec<Candidate> = batches
                    .iter()
                    .filter_map(|known| {
                        let bits = known.batch.bits_of(number)?;
                        if view.hides(known) {
                            return None;
                        }
                        let timestamp_ms = known.batch.timestamp_ms;
                        let must = view
                            .why(known)
                            .or_else(|| self.was_seen(read, series, timestamp_ms, bits));
                        Some(Candidate {
                            timestamp_ms,
                            bits,
                            must,
                        })
                    })
                    .collect();
                if !of_series.is_empty() {
                    candidates.insert(series, of_series);
                }
            }
        }
        candidates
    }

    /// Returns `Why::Level` if the read is linearizable and an earlier read has returned the sample, so that this one
    /// has to return it too.
    fn was_seen(&self, read: &Read, series: SeriesId, timestamp_ms: i64, bits: u64) -> Option<Why> {
        let (seen_bits, seen_us) = self.seen.get(&(series, timestamp_ms))?;
        let is_due = read.level == Level::Linearizable && *seen_us < read.began_us && *seen_bits == bits;
        is_due.then_some(Why::Level)
    }

    pub(super) fn view<'r>(&self, read: &'r Read, series: SeriesId) -> View<'r> {
        let own = self.placement.shard_of(series);
        let own = own.filter(|own| read.shards.iter().any(|shard| shard.shard == *own));
        let mut view = View {
            shards: &read.shards,
            own,
            promised_us: None,
        };
        // A replica makes no promise about its staleness if its node's clock was drifting when the read began.
        let drifts = |shard: &ShardRead| self.drifts.touch(shard.node, read.began_us, read.began_us);
        view.promised_us = match read.level {
            Level::Linearizable => Some(read.began_us),
            _ if view.replicas().any(drifts) => None,
            _ => view
                .replicas()
                .map(|shard| promised_us(read, shard))
                .min()
                .flatten(),
        };
        view
    }
}

/// What a read has to show of one series.
#[derive(Debug)]
pub(super) struct View<'r> {
    /// Every replica that was read.
    shards: &'r [ShardRead],
    /// The series' shard, if it is known and was read.
    own: Option<u32>,
    /// The read must see everything that was acknowledged before this time. `None` means that the read gives no such
    /// guarantee.
    promised_us: Option<u64>,
}

impl View<'_> {
    /// Returns the replicas that were read and may hold the series.
    fn replicas(&self) -> impl Iterator<Item = &ShardRead> {
        let may_have = |shard: &&ShardRead| self.own.is_none_or(|own| own == shard.shard);
        self.shards.iter().filter(may_have)
    }

    /// Returns why the read must see the batch's samples of the series, or `None` if it needn't.
    fn why(&self, known: &BatchOutcome) -> Option<Why> {
        let acked_us = known.acked_us?;
        if self.all_were(known, |commit, read| commit.all_at <= read.before) {
            return Some(Why::Prefix);
        }
        let is_promised = self.promised_us.is_some_and(|promised_us| acked_us < promised_us);
        is_promised.then_some(Why::Level)
    }

    /// Whether the batch's samples of the series were committed after the log index of the read, so that the read must
    /// not see them.
    pub(super) fn hides(&self, known: &BatchOutcome) -> bool {
        self.all_were(known, |commit, read| commit.none_before > read.after)
    }

    /// Whether `holds` is true for every commit that may contain the series, paired with each replica of the commit's
    /// shard that was read. Returns `false` if there is no such commit, or if a commit's shard wasn't read.
    fn all_were(&self, known: &BatchOutcome, holds: impl Fn(&Commit, &ShardRead) -> bool) -> bool {
        let may_have = |commit: &&Commit| self.own.is_none_or(|own| own == commit.shard);
        let mut commits = known.commits.iter().filter(may_have).peekable();
        commits.peek().is_some()
            && commits.all(|commit| {
                let of_shard = |read: &&ShardRead| read.shard == commit.shard;
                let mut reads = self.shards.iter().filter(of_shard).peekable();
                reads.peek().is_some() && reads.all(|read| holds(commit, read))
            })
    }
}

/// Whether a query may select a series of `writer`, judging by the labels that all series of that writer share.
fn may_take(query: &Query, writer: u32) -> bool {
    let instance = format!("writer-{writer}");
    let of_writer = [("instance", instance.as_str()), ("job", Kind::of(writer).job())];
    query
        .matchers
        .iter()
        .filter(|matcher| of_writer.iter().any(|(label, _)| matcher.label == *label))
        .all(|matcher| matcher.takes(of_writer))
}

/// The numbers of all series of these batches.
fn numbers(known: &WriterOutcomes, batches: &[&BatchOutcome]) -> Vec<u32> {
    let range = |batch: Batch| batch.first_series()..batch.first_series().saturating_add(batch.series);
    let is_churn = known
        .batches()
        .first()
        .is_some_and(|known| Kind::of(known.batch.writer) == Kind::Churn);
    if !is_churn {
        let end = batches.iter().map(|known| known.batch.series).max();
        return (0..end.unwrap_or(0)).collect();
    }
    let mut numbers: Vec<u32> = batches.iter().flat_map(|known| range(known.batch)).collect();
    numbers.sort_unstable();
    numbers.dedup();
    numbers
}
