//! Days move to the archive, are read from there, and are rewritten (ARC-1 to ARC-4).

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use quorate_archive::Prepared;
use quorate_memory_archive::MemoryArchive;
use quorate_series::{Histogram, Labels, MatchOp, Matcher, SampleColumns};
use quorate_storage::{
    Deletion, Limits, PartBuilder, PartOutcome, RejectReason, SelectLimits, Shard, StorageError,
    encode_deletion_entry, encode_limits_entry, encode_retentions_entry, encode_time_entry,
    encode_write_entry,
};

use crate::support::{BASE_MS, Disk, Replica, labels};

pub(crate) const TENANT: &str = "acme";
pub(crate) const HOUR: i64 = 3_600_000;
pub(crate) const DAY: i64 = 24 * HOUR;
pub(crate) const START: i64 = BASE_MS / DAY * DAY;
/// The series with this number has native histograms.
const OF_HISTOGRAMS: usize = 2;

pub(crate) type Content = Vec<(Labels, Vec<(i64, u64)>)>;

/// Replicas of one shard with one archive.
pub(crate) struct Group {
    pub(crate) archive: Arc<MemoryArchive>,
    pub(crate) replicas: Vec<Replica>,
    pub(crate) now_ms: i64,
}

impl Group {
    /// Creates a group whose time begins at noon of the sixth day, and that keeps samples for 20 days.
    pub(crate) fn new(replicas: usize) -> Group {
        let archive = MemoryArchive::new(1);
        let replicas = (0..replicas)
            .map(|_| Replica::on(Disk::beside(&archive)))
            .collect();
        let mut group = Group {
            archive,
            replicas,
            now_ms: START + 5 * DAY + 12 * HOUR,
        };
        let limits = Limits {
            retention_ms: 20 * DAY as u64,
            active_series: true,
            ..Limits::default()
        };
        group.append(encode_limits_entry(group.now_ms, &limits));
        group.pass(0);
        group
    }

    pub(crate) fn append(&mut self, entry: Bytes) -> Vec<PartOutcome> {
        let outcomes = Vec::from_iter(
            self.replicas
                .iter_mut()
                .map(|replica| replica.append(entry.clone())),
        );
        assert!(
            outcomes.iter().all(|outcome| *outcome == outcomes[0]),
            "{outcomes:?}"
        );
        outcomes[0].parts.clone()
    }

    pub(crate) fn pass(&mut self, time_ms: i64) {
        self.now_ms += time_ms;
        self.append(encode_time_entry(self.now_ms, self.now_ms));
    }

    fn part(series: usize, hours: Range<i64>, value: f64) -> PartBuilder {
        let mut part = PartBuilder::new(TENANT, 1);
        let ordinal = part.series(labels(series).as_bytes());
        for t in hours.map(|hour| START + hour * HOUR) {
            match series {
                OF_HISTOGRAMS => part.histogram(
                    ordinal,
                    t,
                    &Histogram {
                        sum: value,
                        ..Histogram::default()
                    },
                ),
                _ => part.sample(ordinal, t, value),
            }
        }
        part
    }

    /// Gives a series a sample for each of these hours.
    pub(crate) fn import(&mut self, series: usize, hours: Range<i64>, value: f64) -> PartOutcome {
        let mut part = Group::part(series, hours, value);
        part.backfill();
        self.append(encode_write_entry(self.now_ms, &[part.finish()]))
            .remove(0)
    }

    pub(crate) fn write(&mut self, series: usize, hours: Range<i64>, value: f64) -> PartOutcome {
        let part = Group::part(series, hours, value).finish();
        self.append(encode_write_entry(self.now_ms, &[part])).remove(0)
    }

    pub(crate) fn delete(&mut self, series: usize, hours: Range<i64>) {
        let deletion = Deletion {
            tenant: TENANT.into(),
            matcher_sets: vec![vec![
                Matcher::new(MatchOp::Eq, "s", &format!("v{series}")).unwrap(),
            ]],
            start_ms: START + hours.start * HOUR,
            end_ms: START + hours.end * HOUR - 1,
        };
        self.append(encode_deletion_entry(self.now_ms, &deletion));
    }

    pub(crate) fn shard(&self, replica: usize) -> &Arc<Shard> {
        &self.replicas[replica].node.shard
    }

    fn before_ms(&self) -> Option<i64> {
        Some(self.now_ms - 2 * DAY)
    }

    pub(crate) fn open(&mut self) {
        let entry = self
            .shard(0)
            .archivable()
            .opening_entry(self.now_ms, self.before_ms());
        self.append(entry.unwrap());
    }

    pub(crate) fn prepare(&self, replica: usize) -> Vec<Prepared> {
        self.replicas[replica].node.flush();
        self.archive
            .prepare_all(&*self.shard(replica).archivable(), self.before_ms())
    }

    pub(crate) fn list(&mut self, items: &[Prepared]) {
        let entry = self.shard(0).archivable().listing_entry(self.now_ms, items);
        self.append(entry.unwrap());
    }

    /// Does all steps by which a backup archives days, and returns the number of items that were prepared.
    pub(crate) fn back_up(&mut self) -> usize {
        self.open();
        let items = self.prepare(0);
        self.list(&items);
        self.replicas[0].node.flush();
        items.len()
    }

    pub(crate) fn try_read(
        &self,
        replica: usize,
        (start_ms, end_ms): (i64, i64),
    ) -> Result<Content, StorageError> {
        let all = [Matcher::new(MatchOp::Ne, "__name__", "").unwrap()];
        let selected =
            self.shard(replica)
                .select(TENANT, &all, start_ms, end_ms, &SelectLimits::default())?;
        let mut content = Content::new();
        let mut columns = SampleColumns::new();
        for series in selected {
            series.samples(&mut columns)?;
            let value =
                |at: usize, float: f64| columns.histogram(at).map_or(float, |histogram| histogram.sum);
            let samples = columns
                .iter()
                .enumerate()
                .map(|(at, (t, float))| (t, value(at, float).to_bits()));
            content.extend((!columns.is_empty()).then(|| (series.labels.clone(), samples.collect())));
        }
        Ok(content)
    }

    pub(crate) fn read(&self) -> Content {
        self.try_read(0, (i64::MIN, i64::MAX)).unwrap()
    }

    fn samples(&self) -> usize {
        self.read().iter().map(|(_, samples)| samples.len()).sum()
    }
}

/// Returns a group with three series over five days. Three of the days are due for the archive.
fn five_days(replicas: usize) -> Group {
    let mut group = Group::new(replicas);
    for series in 0..3 {
        group.import(series, 0..120, 1.0);
    }
    group
}

#[test]
fn archived_days_leave_the_disk_and_read_as_before() {
    let mut group = five_days(1);
    let before = group.read();
    assert_eq!(group.back_up(), 3);
    let stats = group.shard(0).stats();
    assert_eq!(
        (stats.archived_days, stats.flushed_samples, stats.tombstones),
        (3, 3 * 48, 0)
    );
    assert_eq!(group.shard(0).archived_until_ms(), Some(START + 3 * DAY));
    assert_eq!(group.read(), before);
    assert_eq!(group.back_up(), 0);
    let stored = quorate_storage::inspect::replicas(&group.replicas[0].node.db).unwrap();
    assert_eq!(stored[0].archived_days(), 3);

    // A restart, a move and a read of local days all make no request to the object store.
    let reads = group.archive.reads.load(Relaxed);
    group.replicas[0].crash();
    group.replicas[0].move_to_another_disk();
    assert_eq!(group.try_read(0, (START + 3 * DAY, i64::MAX)).unwrap().len(), 3);
    group.shard(0).checksum().unwrap();
    assert_eq!(group.archive.reads.load(Relaxed), reads);
    assert_eq!(group.read(), before);
}

#[test]
fn a_failed_read_of_the_archive_fails_the_selection() {
    let mut group = five_days(1);
    group.back_up();
    group.archive.is_away.store(true, Relaxed);
    let error = group.try_read(0, (i64::MIN, i64::MAX)).unwrap_err().to_string();
    assert_eq!(
        error,
        "shard 1: the archived samples of 2023-11-14 to 2023-11-16 can't be read: the store is away"
    );
    assert!(group.shard(0).damage().is_none());

    group.archive.is_away.store(false, Relaxed);
    let (lost, name) = group.shard(0).archivable().items().remove(1);
    group.archive.lose(&lost);
    assert!(
        group
            .try_read(0, (START + DAY, START + DAY))
            .unwrap_err()
            .to_string()
            .contains(&name)
    );
    group.append(
        group
            .shard(0)
            .archivable()
            .discarding_entry(group.now_ms, &[lost], true),
    );
    assert_eq!(group.samples(), 3 * 96);
}

#[test]
fn a_day_that_was_given_up_can_be_written_again_up_to_the_newest_sample_of_a_series() {
    let mut group = five_days(2);
    let ended = 3;
    group.import(ended, 0..48, 1.0);
    let before = group.read();
    group.back_up();
    let (lost, _) = group.shard(0).archivable().items().remove(1);
    let discarding = group
        .shard(0)
        .archivable()
        .discarding_entry(group.now_ms, &[lost], true);
    group.append(discarding);
    group.replicas[1].crash();
    for series in 0..=ended {
        group.import(series, 24..48, 1.0);
    }
    assert_eq!(group.read(), before);
}

#[test]
fn a_selection_requests_only_its_own_frames_and_all_of_them_together() {
    let mut group = Group::new(1);
    let mut part = PartBuilder::new(TENANT, 1);
    for series in 0..6_000 {
        let labels = Labels::from_pairs([
            ("__name__", &*format!("m{}", series % 20)),
            ("s", &format!("v{series}")),
        ]);
        let ordinal = part.series(labels.unwrap().as_bytes());
        (0..3).for_each(|day| part.sample(ordinal, START + day * DAY + HOUR, f64::from(series)));
    }
    group.append(encode_write_entry(group.now_ms, &[part.finish()]));
    group.pass(6 * HOUR);
    let before = group.read();
    group.back_up();
    for metric in 0..20 {
        group.archive.clear_cache();
        group.archive.fetched_bytes.store(0, Relaxed);
        let one = [Matcher::new(MatchOp::Eq, "__name__", &format!("m{metric}")).unwrap()];
        let selected = group
            .shard(0)
            .select(TENANT, &one, i64::MIN, i64::MAX, &SelectLimits::default());
        let mut columns = SampleColumns::new();
        for series in selected.unwrap() {
            series.samples(&mut columns).unwrap();
            assert_eq!(columns.len(), 3);
        }
        let all_bytes = group.shard(0).archivable().usage(None).archived_bytes;
        assert!(group.archive.fetched_bytes.load(Relaxed) < all_bytes / 5);
    }
    assert_eq!(group.read(), before);
    assert_eq!(group.archive.unannounced_frames.load(Relaxed), 0);
}

#[test]
fn a_day_that_got_backfill_since_it_was_prepared_is_not_listed() {
    let mut group = five_days(1);
    group.open();
    let items = group.prepare(0);
    assert_eq!(group.import(7, 30..31, 2.0).stored, 1);
    let overdue_ms = |group: &Group| group.shard(0).archivable().usage(group.before_ms()).overdue_ms as i64;
    assert_eq!(overdue_ms(&group), 60 * HOUR + 1);
    group.list(&items);
    assert_eq!(overdue_ms(&group), 0);
    assert_eq!((group.shard(0).stats().archived_days, group.samples()), (2, 361));
    assert_eq!((group.back_up(), group.samples()), (1, 361));
}

#[test]
fn a_listing_from_before_the_last_opening_is_void() {
    let mut group = five_days(1);
    group.open();
    let items = group.prepare(0);
    group.delete(0, 0..120);
    group.open();
    group.list(&items);
    assert_eq!((group.shard(0).stats().archived_days, group.samples()), (0, 240));
}

#[test]
fn closed_days_take_only_backfill_and_an_archived_sample_never_changes() {
    let mut group = five_days(1);
    group.back_up();
    let refused = group.write(7, 30..31, 2.0).rejections.remove(0);
    assert_eq!(refused.reason, RejectReason::TooOld);
    assert!(
        refused
            .first
            .ends_with("ends at 2023-11-17T00:00:00Z; add older samples with `quorate import`")
    );
    let before = group.read();
    for _ in 0..2 {
        for series in 0..3 {
            assert_eq!(group.import(series, 20..30, 2.0).stored, 10);
        }
        assert_eq!(group.read(), before);
        assert_eq!((group.back_up(), group.read()), (2, before.clone()));
        // The series end, and are registered again under other ids.
        group.now_ms += 5 * HOUR;
        group.pass(0);
    }
}

#[test]
fn apply_finds_the_same_whether_or_not_a_replica_has_flushed_a_listed_day() {
    let mut group = five_days(2);
    group.back_up();
    // The second replica hasn't flushed, so it had all samples in memory when the days were listed. In the writes
    // below, `append` asserts that both replicas have the same outcomes.
    assert_eq!(group.try_read(1, (i64::MIN, i64::MAX)).unwrap(), group.read());
    group.import(0, 20..30, 2.0);
    group.import(OF_HISTOGRAMS, 20..30, 2.0);
    assert_eq!(
        group.shard(0).checksum().unwrap(),
        group.shard(1).checksum().unwrap()
    );
}

#[test]
fn a_listed_day_stays_hidden_while_a_flush_drops_its_blocks() {
    let mut group = five_days(2);
    group.replicas[1].node.flush();
    group.back_up();
    group.delete(0, 0..10);
    let pending = group.shard(1).begin_flush().unwrap().unwrap();
    assert_eq!(group.try_read(1, (i64::MIN, i64::MAX)).unwrap(), group.read());
    // `append` compares the outcomes of both replicas.
    for series in 0..3 {
        assert_eq!(group.import(series, 0..10, 1.0).stored, 10);
        assert_eq!(group.import(series, 20..30, 2.0).stored, 10);
    }
    group.replicas[1].node.commit(pending);
    assert_eq!(group.shard(1).stats().tombstones, 0);
    assert_eq!(
        group.shard(0).checksum().unwrap(),
        group.shard(1).checksum().unwrap()
    );
}

#[test]
fn a_deletion_during_a_rewrite_still_hides_its_samples() {
    let mut group = five_days(1);
    group.back_up();
    group.delete(0, 0..10);
    group.open();
    let items = group.prepare(0);
    group.delete(1, 0..10);
    group.list(&items);
    assert_eq!((items.len(), group.samples()), (1, 340));
    let pending = |group: &Group| group.shard(0).archivable().usage(None).pending_deletions;
    assert_eq!((pending(&group), group.back_up()), (1, 1));
    assert_eq!((pending(&group), group.back_up(), group.samples()), (0, 0, 340));
    assert_eq!(group.shard(0).snapshot().unwrap().summary().samples, 340);
}

#[test]
fn an_earlier_deletion_does_not_hide_what_is_imported_and_archived_later() {
    let mut group = five_days(1);
    group.back_up();
    group.delete(0, 0..10);
    group.import(0, 0..10, 2.0);
    let before = group.read();
    assert_eq!((group.back_up(), group.samples(), group.read()), (1, 360, before));
}

#[test]
fn expired_samples_leave_the_archive() {
    let mut group = five_days(1);
    group.back_up();
    let retentions = [(TENANT.to_owned(), 4 * DAY as u64)].into();
    group.append(encode_retentions_entry(group.now_ms, &retentions));
    group.pass(2 * HOUR);
    assert_eq!((group.back_up(), group.back_up()), (1, 0));
    // The remaining expired samples are only in the archive. `expired_before` must report them, so that
    // `clean_tombstones` deletes them.
    let cut_ms = group
        .shard(0)
        .expired_before(TENANT, 4 * DAY as u64, group.now_ms);
    assert_eq!(cut_ms, Some(group.now_ms - 4 * DAY));
    assert_eq!(group.shard(0).stats().archived_days, 2);
    group.pass(17 * DAY);
    assert_eq!(group.shard(0).stats().archived_days, 1);
}

#[test]
fn replicas_agree_on_a_digest_unless_their_samples_differ() {
    let mut group = Group::new(2);
    for hours in [0..30, 30..120] {
        (0..3).for_each(|series| drop(group.import(series, hours.clone(), 1.0)));
        group.replicas[1].node.flush();
    }
    group.delete(1, 0..10);
    let mut other = five_days(1);
    other.import(7, 30..31, 1.0);
    for group in [&mut group, &mut other] {
        group.open();
        group.replicas.iter().for_each(|replica| replica.node.flush());
    }
    let agrees = |shard: &Arc<Shard>, item: &Prepared| {
        shard.archivable().digest(&item.draft, &|| false).unwrap().sum == item.draft.digest.unwrap().sum
    };
    let items = group.prepare(0);
    assert!(items.iter().all(|item| agrees(group.shard(1), item)));
    assert_eq!(
        Vec::from_iter(items.iter().map(|item| agrees(other.shard(0), item))),
        [false, false, true]
    );
}

#[test]
fn a_deletion_that_is_not_flushed_is_not_taken_for_different_data() {
    let mut group = five_days(2);
    let retentions = [(TENANT.to_owned(), 4 * DAY as u64)].into();
    group.append(encode_retentions_entry(group.now_ms, &retentions));
    group.pass(2 * HOUR);
    group.open();
    group.replicas.iter().for_each(|replica| replica.node.flush());
    let items = group.prepare(0);
    assert_eq!(items.len(), 3);
    // The deletion removes the series from memory. The shard then no longer knows that the series' flushed samples have
    // expired for their tenant.
    group.delete(0, 0..200);
    for Prepared { draft, .. } in &items {
        let own = draft.digest.unwrap();
        let other = group.shard(1).archivable().digest(draft, &|| false).unwrap();
        assert!(own == other || own.basis != other.basis, "{}", draft.name);
    }
}

#[test]
fn a_clock_that_was_ahead_closes_no_current_day() {
    let mut group = five_days(1);
    group.pass(10 * DAY);
    group.back_up();
    group.pass(-10 * DAY);
    assert_eq!(group.write(7, 132..133, 1.0).stored, 1);
    assert_eq!(group.samples(), 361);
}
