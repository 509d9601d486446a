//! Applying log entries. Every decision depends on the entries alone; whether a sample lies in memory
//! or in RocksDB only changes where it is looked up.

mod archive;
mod deltas;
mod ended;
mod exemplars_and_metadata;
mod plain;
mod register;

use std::sync::Arc;

use bytes::Bytes;
use quorate_fault::mutant;
use quorate_series::{show_duration_ms, show_time_ms};
use roaring::RoaringBitmap;

use crate::disk::lookups::{LookupCache, LookupSource};
use crate::disk::tombstones::Tombstones;
use crate::entry::{self, Command, HistogramRow, PartOutcome, PartView, RejectReason, SeriesRef, Value};
use crate::error::StorageError;
use crate::head::arena::Arena;
use crate::head::histogram_chunk;
use crate::head::histogram_head::encoded;
use crate::head::series::SeriesTable;
use crate::head::{Head, find_in};
use crate::index::activity::Activity;
use crate::shard::changes::Changes;
use crate::shard::{Frozen, LogPosition, Shard, State};
pub(crate) use ended::PredecessorCache;
use plain::{append_plain, bits_of, is_newly_active};
use register::Registration;

/// The approximate memory of one sample in a head.
const SAMPLE_BYTES: u64 = 4;
/// The approximate memory of a late sample in its tree.
const LATE_BYTES: u64 = 32;
/// The approximate memory of a histogram besides its encoded bytes.
const HISTOGRAM_BYTES: u64 = 64;

/// What an entry did, part by part.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApplyOutcome {
    /// The outcome of each part, in the order of the entry's parts. Empty for entries without parts.
    pub parts: Vec<PartOutcome>,
}

impl Shard {
    /// Applies one entry. Entries come in log order, each once.
    ///
    /// An error means failing I/O, damaged data, or an entry that is unreadable or out of order. It never means a
    /// rejected sample. After an error the shard refuses all further work.
    pub fn apply(&self, position: LogPosition, entry: &[u8]) -> Result<ApplyOutcome, StorageError> {
        self.check_poison()?;
        let mut state = self.state.write();
        let result = self.check_order(&state, position).and_then(|()| {
            let parts = self.apply_entry(&mut state, position, entry)?;
            state.applied = Some(position);
            Ok(ApplyOutcome { parts })
        });
        drop(state);
        self.or_poison(result)
    }

    /// Applies an entry without content.
    pub fn apply_blank(&self, position: LogPosition) -> Result<(), StorageError> {
        self.apply_silent(position, |_| {})
    }

    /// Applies a change of the Raft group's membership. The shard only stores the bytes for the Raft log, and doesn't
    /// interpret them.
    pub fn apply_membership(&self, position: LogPosition, membership: Bytes) -> Result<(), StorageError> {
        self.apply_silent(position, |state| state.membership = Some(membership))
    }

    fn apply_silent(
        &self,
        position: LogPosition,
        change: impl FnOnce(&mut State),
    ) -> Result<(), StorageError> {
        self.check_poison()?;
        let mut state = self.state.write();
        let result = self.check_order(&state, position).map(|()| {
            change(&mut state);
            state.applied = Some(position);
        });
        drop(state);
        self.or_poison(result)
    }

    fn check_order(&self, state: &State, position: LogPosition) -> Result<(), StorageError> {
        match state.applied {
            Some(applied) if position.index <= applied.index => Err(StorageError::misuse(
                self.key.shard,
                format!(
                    "entry {} was applied after entry {}",
                    position.index, applied.index
                ),
            )),
            _ => Ok(()),
        }
    }

    fn apply_entry(
        &self,
        state: &mut State,
        position: LogPosition,
        bytes: &[u8],
    ) -> Result<Vec<PartOutcome>, StorageError> {
        let shard = self.key.shard;
        let unreadable = |cause| StorageError::Entry {
            shard,
            index: position.index,
            cause,
        };
        let entry = entry::decode(bytes).map_err(unreadable)?;
        let now_ms = if mutant!("apply_local_clock") {
            quorate_fault::local_now_ms()
        } else {
            entry.now_ms
        };
        state.changes.begin(position.index);
        if matches!(entry.command, Command::Time(_)) {
            // Make sure that the clock has a removal time before it advances. Otherwise the first `Time` entry would
            // move the watermark according to the leader's clock in the entry's header.
            state.clock.allow_removal(i64::MIN);
        }
        if state.clock.is_set_back_by(now_ms) {
            self.set_time_back(state, now_ms)?;
        }
        state.clock.advance(now_ms);
        self.apply_watermark(state)?;
        let parts = match entry.command {
            Command::Limits(limits) => return self.apply_limits(state, limits).map(|()| Vec::new()),
            Command::Quota(tenant, quota) => {
                let epoch = state.clock.limits().quota_epoch;
                let registered = state.counted_series(tenant);
                state.quotas.set(tenant, quota, epoch, registered);
                return Ok(Vec::new());
            }
            Command::QuotaReturn(tenant, of_epoch) => {
                let epoch = state.clock.limits().quota_epoch;
                let active = state.counted_series(tenant);
                state.quotas.give_back(tenant, of_epoch, epoch, active);
                return Ok(Vec::new());
            }
            Command::Retentions(wanted) => return self.apply_retentions(state, wanted).map(|()| Vec::new()),
            Command::Time(removal_ms) => {
                state.clock.allow_removal(removal_ms);
                return self.apply_watermark(state).map(|()| Vec::new());
            }
            Command::Delete(deletion) => {
                state.changes.mark_all(&deletion.tenant);
                self.apply_deletion(state, &deletion)?;
                return Ok(Vec::new());
            }
            Command::OpenArchive(before_ms) => {
                state.open_archive(before_ms);
                return Ok(Vec::new());
            }
            Command::ListArchived(listings) => {
                return self.apply_listings(state, &listings).map(|()| Vec::new());
            }
            Command::DiscardArchived {
                items,
                forgets_newest,
            } => {
                if forgets_newest {
                    state.forget_newest_in(&items);
                }
                state.discard_archived(&items);
                return Ok(Vec::new());
            }
            Command::Write(parts) => parts,
        };
        let mut outcomes = Vec::with_capacity(parts.len());
        for bytes in parts {
            let part = PartView::decode(bytes, &mut state.columns).map_err(unreadable)?;
            state.note_backfill(&part);
            let mut outcome = PartOutcome::default();
            let registration = Registration::of(state, &part, &mut outcome).map_err(unreadable)?;
            state.columns.name_by_ids(&outcome.new_ids);
            outcomes.push(self.apply_part(state, &registration, outcome)?);
        }
        Ok(outcomes)
    }

    /// Stores or rejects the samples of a part whose series are registered.
    fn apply_part(
        &self,
        state: &mut State,
        registration: &Registration<'_>,
        mut outcome: PartOutcome,
    ) -> Result<PartOutcome, StorageError> {
        let part = registration.part;
        state.changes.begin_part(part.tenant, part.backfill);
        let tenant = state.table.tenant(part.tenant);
        let mut run = PartRun {
            rules: Rules::new(state, part),
            frozen: state.frozen.as_deref(),
            lookups: &mut state.lookups,
            source: LookupSource {
                db: &self.db,
                key: self.key,
                flushed: &state.flushed,
                ended: None,
            },
            predecessors: &mut state.predecessors,
            deleted: &state.deleted,
            tombstones: &state.tombstones,
            vacant: &mut state.vacant,
            with_histograms: &mut state.with_histograms,
            late: 0,
            histogram_bytes: 0,
        };
        let columns = &state.columns;
        let mut at = 0;
        while at < columns.refs.len() {
            if let (Some(tenant), SeriesRef::Id(_)) = (tenant, SeriesRef::of(columns.refs[at])) {
                let stored = append_plain(
                    &mut state.table,
                    &mut state.changes,
                    run.rules,
                    tenant,
                    columns,
                    at,
                );
                outcome.stored += stored as u64;
                at += stored;
            }
            let Some(reference) = columns.refs.get(at) else {
                break;
            };
            let timestamp_ms = columns.timestamps[at];
            let bits = bits_of(columns.values[at]);
            at += 1;
            let Some(id) = registration.id_of(*reference, &mut outcome) else {
                continue;
            };
            let sample = (timestamp_ms, Value::Float(bits));
            if !run.is_undecided(
                (&mut state.table, &state.activity),
                (tenant, id),
                sample,
                &mut outcome,
            )? {
                continue;
            }
            let Some((head, arena)) = state.table.head_mut(id) else {
                continue;
            };
            let verdict = if run.rules.in_order(timestamp_ms, head.newest_ms) {
                let newly_active = is_newly_active(timestamp_ms, head.newest_ms);
                head.append(arena, timestamp_ms, bits);
                if !newly_active {
                    outcome.stored += 1;
                    state.changes.mark(timestamp_ms);
                    continue;
                }
                Verdict::Stored
            } else {
                run.decide((&mut *head, arena), id, timestamp_ms, Value::Float(bits))?
            };
            let seen = Seen {
                id,
                timestamp_ms,
                newest_ms: head.newest_ms,
            };
            let registry = (&mut state.table, &mut state.activity, &mut state.changes);
            run.rules.note(verdict, &seen, registry, &mut outcome);
        }
        // Floats come first: if a series has both floats and histograms in one part, the floats count as sent earlier.
        let floats = outcome.stored + outcome.duplicates;
        let registry = (&mut state.table, &mut state.activity, &mut state.changes);
        run.histograms(registration, tenant, registry, &mut outcome)?;
        outcome.histograms = outcome.stored + outcome.duplicates - floats;
        let registry = (&mut state.table, &mut state.activity, &mut state.changes);
        let sums = run.deltas(registration, tenant, registry, &mut outcome)?;
        let late_bytes = run.late * LATE_BYTES + run.histogram_bytes;
        let accepted_times = run.rules.watermark_ms..=run.rules.ahead_ms;
        exemplars_and_metadata::apply(state, part, &accepted_times, &mut outcome);
        state.head_samples += outcome.stored + sums;
        state.head_bytes += (outcome.stored + sums) * SAMPLE_BYTES + late_bytes;
        outcome.unknown_ids.sort_unstable();
        outcome.unknown_ids.dedup();
        Ok(outcome)
    }
}

/// The bounds in force for one part.
#[derive(Clone, Copy, Debug)]
struct Rules {
    /// Samples before this time are refused.
    watermark_ms: i64,
    /// Whether samples before `watermark_ms` are refused because their days are closed for the archive, and not because
    /// they have expired.
    is_closed: bool,
    ahead_ms: i64,
    ooo_window_ms: u64,
    /// An upper bound on the timestamps of the tenant's ended series.
    ended_ms: i64,
    /// The log's time.
    now_ms: i64,
}

impl Rules {
    fn new(state: &State, part: &PartView<'_>) -> Self {
        let limits = state.clock.limits();
        let accepted_ms = state.accepted_ms(part.tenant);
        let closed_ms = state.archived.closed_ms;
        let is_closed = closed_ms > accepted_ms && !archive::passes_closed_days(part);
        Self {
            watermark_ms: if is_closed { closed_ms } else { accepted_ms },
            is_closed,
            ahead_ms: state.clock.now_ms.saturating_add_unsigned(limits.max_ahead_ms),
            ooo_window_ms: if part.backfill {
                u64::MAX
            } else {
                limits.ooo_window_ms
            },
            ended_ms: state.ended_ms(part.tenant),
            now_ms: state.clock.now_ms,
        }
    }

    /// Whether a sample is later than the series' newest, within retention, and not too far in the future.
    #[inline]
    fn in_order(&self, timestamp_ms: i64, newest_ms: i64) -> bool {
        timestamp_ms > newest_ms && timestamp_ms >= self.watermark_ms && timestamp_ms <= self.ahead_ms
    }

    /// Records the verdict on a sample in `outcome`, and updates the series' bookkeeping if it was stored.
    fn note(
        &self,
        verdict: Verdict,
        sample: &Seen,
        (table, activity, changes): (&mut SeriesTable, &mut Activity, &mut Changes),
        outcome: &mut PartOutcome,
    ) {
        match verdict {
            Verdict::Stored => {
                outcome.stored += 1;
                table.note_oldest(sample.id, sample.timestamp_ms);
                activity.mark(sample.id, sample.timestamp_ms);
                if !(mutant!("late_sample_unmarked") && sample.timestamp_ms < sample.newest_ms) {
                    changes.mark(sample.timestamp_ms);
                }
            }
            Verdict::Duplicate => outcome.duplicates += 1,
            Verdict::Rejected(reason) => outcome.reject(reason, || {
                self.describe(reason, table, sample.id, sample.timestamp_ms, sample.newest_ms)
            }),
        }
    }

    fn describe(
        &self,
        reason: RejectReason,
        table: &SeriesTable,
        id: u64,
        timestamp_ms: i64,
        newest_ms: i64,
    ) -> String {
        let labels = table.labels(id).unwrap_or_default();
        let bound = match reason {
            RejectReason::TooOld if self.is_closed => format!(
                "in archived time, which ends at {}; add older samples with `quorate import`",
                show_time_ms(self.watermark_ms)
            ),
            RejectReason::TooOld => {
                format!(
                    "older than the retention, which begins at {}",
                    show_time_ms(self.watermark_ms)
                )
            }
            RejectReason::OutOfOrder => format!(
                "older than the series' newest sample at {} by more than the out-of-order window of {}",
                show_time_ms(newest_ms),
                show_duration_ms(self.ooo_window_ms)
            ),
            RejectReason::TooFarAhead => {
                format!(
                    "later than the latest time accepted, {}",
                    show_time_ms(self.ahead_ms)
                )
            }
            RejectReason::DuplicateTimestamp => "another value is stored at this timestamp".to_owned(),
            RejectReason::SeriesLimit | RejectReason::TenantSeriesLimit => {
                "there is no room for another series".to_owned()
            }
        };
        format!("{labels} at {}: {bound}", show_time_ms(timestamp_ms))
    }
}

/// A sample that has been stored or rejected. `newest_ms` is the time of its series' newest sample after that decision.
struct Seen {
    id: u64,
    timestamp_ms: i64,
    newest_ms: i64,
}

enum Verdict {
    Stored,
    Duplicate,
    Rejected(RejectReason),
}

/// The state that is needed to store or reject the samples of one part.
struct PartRun<'a> {
    rules: Rules,
    frozen: Option<&'a Frozen>,
    lookups: &'a mut LookupCache,
    source: LookupSource<'a>,
    predecessors: &'a mut PredecessorCache,
    deleted: &'a RoaringBitmap,
    tombstones: &'a Tombstones,
    vacant: &'a mut RoaringBitmap,
    with_histograms: &'a mut RoaringBitmap,
    late: u64,
    histogram_bytes: u64,
}

/// Whether a sample with this time can be written by its series' id. If not, the id is recorded in `outcome` as
/// unknown, so that the sender retries with labels. That happens if the tenant has no series with this id, if the
/// series has ended, or if it is inactive and first has to be admitted under the limits.
fn takes_by_id(
    (table, activity): (&mut SeriesTable, &Activity),
    (tenant, id): (Option<u32>, u64),
    timestamp_ms: i64,
    outcome: &mut PartOutcome,
) -> bool {
    // The cast is lossless, because ids fit in 32 bits (see `SERIES_MAX`).
    let has_room = || !activity.is_current(timestamp_ms) || activity.active().contains(id as u32);
    let takes = table.head_of(tenant, id).is_some() && has_room();
    if !takes {
        outcome.unknown_ids.push(id);
    }
    takes
}

impl PartRun<'_> {
    /// Whether a sample still has to be compared with the series' stored samples. If not, `outcome` has the decision.
    #[inline]
    fn is_undecided(
        &mut self,
        (table, activity): (&mut SeriesTable, &Activity),
        (tenant, id): (Option<u32>, u64),
        (timestamp_ms, value): (i64, Value<'_>),
        outcome: &mut PartOutcome,
    ) -> Result<bool, StorageError> {
        if !takes_by_id((table, activity), (tenant, id), timestamp_ms, outcome) {
            return Ok(false);
        }
        match self.compare_with_ended(table, id, timestamp_ms, value)? {
            None => return Ok(true),
            Some(true) => outcome.duplicates += 1,
            Some(false) => {
                let reason = RejectReason::DuplicateTimestamp;
                outcome.reject(reason, || {
                    self.rules.describe(reason, table, id, timestamp_ms, timestamp_ms)
                });
            }
        }
        Ok(false)
    }

    /// Stores or rejects the native histograms of a part.
    fn histograms(
        &mut self,
        registration: &Registration<'_>,
        tenant: Option<u32>,
        (table, activity, changes): (&mut SeriesTable, &mut Activity, &mut Changes),
        outcome: &mut PartOutcome,
    ) -> Result<(), StorageError> {
        for row in &registration.part.histograms {
            let Some(id) = registration.id_of(row.series, outcome) else {
                continue;
            };
            let sample = (row.timestamp_ms, Value::Histogram(row.encoded));
            if !self.is_undecided((table, activity), (tenant, id), sample, outcome)? {
                continue;
            }
            let Some((head, arena)) = table.head_mut(id) else {
                continue;
            };
            let verdict = self.histogram((&mut *head, arena), id, row)?;
            let seen = Seen {
                id,
                timestamp_ms: row.timestamp_ms,
                newest_ms: head.newest_ms,
            };
            let registry = (&mut *table, &mut *activity, &mut *changes);
            self.rules.note(verdict, &seen, registry, outcome);
        }
        Ok(())
    }

    /// Returns the verdict on a native histogram, and stores it if it is accepted.
    fn histogram(
        &mut self,
        (head, arena): (&mut Head, &mut Arena),
        id: u64,
        row: &HistogramRow<'_>,
    ) -> Result<Verdict, StorageError> {
        let verdict = if self.rules.in_order(row.timestamp_ms, head.newest_ms) {
            head.append_histogram(arena, row.timestamp_ms, row.encoded)
                .map_err(StorageError::chunk(self.source.key.shard, id))?;
            Verdict::Stored
        } else {
            self.decide((head, arena), id, row.timestamp_ms, Value::Histogram(row.encoded))?
        };
        if matches!(verdict, Verdict::Stored) {
            self.histogram_bytes += row.encoded.len() as u64 + HISTOGRAM_BYTES;
            // The cast is lossless, because ids fit in 32 bits (see `SERIES_MAX`).
            self.with_histograms.insert(id as u32);
        }
        Ok(verdict)
    }

    /// Returns the verdict on a sample that [`Rules::in_order`] does not accept, and stores it if it is accepted as a
    /// late one.
    fn decide(
        &mut self,
        (head, arena): (&mut Head, &Arena),
        id: u64,
        timestamp_ms: i64,
        value: Value<'_>,
    ) -> Result<Verdict, StorageError> {
        if timestamp_ms < self.rules.watermark_ms || timestamp_ms == i64::MIN {
            // Reject the sample even if it is a resend. Samples before the watermark are gone, so a duplicate can't be
            // detected there.
            return Ok(Verdict::Rejected(RejectReason::TooOld));
        }
        if timestamp_ms > head.newest_ms {
            return Ok(Verdict::Rejected(RejectReason::TooFarAhead));
        }
        if timestamp_ms < head.newest_ms {
            return self.decide_late((head, arena), id, timestamp_ms, value);
        }
        match value {
            Value::Float(bits) if self.newest_is_known(id) => Ok(same_timestamp(head.newest_bits == bits)),
            _ => self.decide_newest((head, arena), id, timestamp_ms, value),
        }
    }

    /// Whether the newest sample of a series is the float whose bits the head holds.
    fn newest_is_known(&self, id: u64) -> bool {
        // The cast is lossless, because ids fit in 32 bits (see `SERIES_MAX`).
        let id = id as u32;
        let doubtful = |set: &RoaringBitmap| !set.is_empty() && set.contains(id);
        !doubtful(self.vacant) && !doubtful(self.with_histograms)
    }

    /// Handles a sample at the newest time of its series when the head's bits can't decide: the stored sample may have
    /// been deleted, or one of the two may be a histogram.
    fn decide_newest(
        &mut self,
        (head, arena): (&mut Head, &Arena),
        id: u64,
        timestamp_ms: i64,
        value: Value<'_>,
    ) -> Result<Verdict, StorageError> {
        let verdict = self.decide_late((&mut *head, arena), id, timestamp_ms, value)?;
        if matches!(verdict, Verdict::Stored) {
            head.newest_bits = match value {
                Value::Float(bits) => bits,
                Value::Histogram(_) => 0,
            };
            self.vacant.remove(id as u32);
        }
        Ok(verdict)
    }

    /// Decides a sample that is not later than the series' newest. Duplicates are checked first, so that a resend is
    /// always harmless.
    fn decide_late(
        &mut self,
        (head, arena): (&mut Head, &Arena),
        id: u64,
        timestamp_ms: i64,
        value: Value<'_>,
    ) -> Result<Verdict, StorageError> {
        if let Some(same) = self.lookup((head, arena), id, timestamp_ms, value)? {
            return Ok(same_timestamp(same));
        }
        if timestamp_ms < head.newest_ms.saturating_sub_unsigned(self.rules.ooo_window_ms) {
            return Ok(Verdict::Rejected(RejectReason::OutOfOrder));
        }
        if timestamp_ms > self.rules.ahead_ms {
            return Ok(Verdict::Rejected(RejectReason::TooFarAhead));
        }
        match value {
            Value::Float(bits) => head.insert_late(timestamp_ms, bits),
            Value::Histogram(encoded) => head.insert_late_histogram(timestamp_ms, encoded),
        }
        self.late += 1;
        Ok(Verdict::Stored)
    }

    /// Returns whether the sample that is stored at a timestamp equals `value`, or `None` if there is none.
    fn lookup(
        &mut self,
        (head, arena): (&Head, &Arena),
        id: u64,
        timestamp_ms: i64,
        value: Value<'_>,
    ) -> Result<Option<bool>, StorageError> {
        if let Some(stored) = self.lookup_float((head, arena), id, timestamp_ms)? {
            return Ok(Some(matches!(value, Value::Float(bits) if bits == stored)));
        }
        // The cast is lossless, because ids fit in 32 bits (see `SERIES_MAX`).
        if self.with_histograms.is_empty() || !self.with_histograms.contains(id as u32) {
            return Ok(None);
        }
        let stored = self.lookup_histogram(head, id, timestamp_ms)?;
        Ok(stored.map(|stored| matches!(value, Value::Histogram(encoded) if *encoded == *stored)))
    }

    fn lookup_float(
        &mut self,
        (head, arena): (&Head, &Arena),
        id: u64,
        timestamp_ms: i64,
    ) -> Result<Option<u64>, StorageError> {
        let shard = self.source.key.shard;
        if let Some(bits) = head
            .lookup(arena, timestamp_ms)
            .map_err(StorageError::chunk(shard, id))?
        {
            return Ok(Some(bits));
        }
        let frozen = self.frozen.map_or(&[][..], |frozen| frozen.chunks_of(id));
        if let Some(bits) = find_in(frozen, timestamp_ms).map_err(StorageError::chunk(shard, id))? {
            return Ok(Some(bits));
        }
        let mask = self.tombstones.within(id, timestamp_ms, timestamp_ms);
        self.lookups.float(self.source, &mask, id, timestamp_ms)
    }

    fn lookup_histogram(
        &mut self,
        head: &Head,
        id: u64,
        timestamp_ms: i64,
    ) -> Result<Option<Arc<[u8]>>, StorageError> {
        let shard = self.source.key.shard;
        let damaged = || StorageError::chunk(shard, id);
        if let Some(histograms) = head.histograms()
            && let Some(stored) = histograms.lookup(timestamp_ms).map_err(damaged())?
        {
            return Ok(Some(stored));
        }
        let frozen = self.frozen.map_or(&[][..], |frozen| frozen.histograms_of(id));
        if let Some(stored) = histogram_chunk::find_in(frozen, timestamp_ms).map_err(damaged())? {
            return Ok(Some(encoded(&stored)));
        }
        let mask = self.tombstones.within(id, timestamp_ms, timestamp_ms);
        let stored = self.lookups.histogram(self.source, &mask, id, timestamp_ms)?;
        Ok(stored.map(|histogram| encoded(&histogram)))
    }
}

fn same_timestamp(same: bool) -> Verdict {
    if same {
        Verdict::Duplicate
    } else {
        Verdict::Rejected(RejectReason::DuplicateTimestamp)
    }
}
