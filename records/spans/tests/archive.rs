//! Tests how spans are archived, read from the archive, and erased there.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use quorate_archive::{
    Archivable, Archive, ArchiveError, Directory, Frame, ItemRef, Prepared, pieces, push_row,
};
use quorate_attribute::{Attribute, Value, Window};
use quorate_golden as golden;
use quorate_memory_archive::MemoryArchive;
use quorate_records::{Command, Need, Options, Store, StoreError, describe_entry, encode_entry};
use quorate_span::{Field, Filter, Span, SpanId, TraceId};
use quorate_span_store::{Arrivals, Reader, SPANS, SpanProjection, Spans};

use crate::random::Random;
use crate::replica::{Replica, TENANT, at, chunks, part, reader, scrub, small, span};

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
const HOUR_NS: u64 = 3_600_000_000_000;
/// A cutoff so late that all spans are due for the archive.
const LATER: Option<i64> = Some(i64::MAX);

/// Counts the sequential round trips to the object store that a read would wait for.
#[derive(Debug)]
struct Rounds(Arc<MemoryArchive>, AtomicU64);

impl Archive for Rounds {
    fn directories(&self, items: &[ItemRef]) -> Result<Vec<Arc<Directory>>, ArchiveError> {
        self.0.directories(items)
    }

    fn frame(&self, item: &ItemRef, frame: usize) -> Result<Frame, ArchiveError> {
        self.0.frame(item, frame)
    }

    fn prefetch(&self, frames: &[(ItemRef, usize)]) -> Result<bool, ArchiveError> {
        let before = self.0.fetched_bytes.load(Relaxed);
        let taken = self.0.prefetch(frames);
        self.1
            .fetch_add((self.0.fetched_bytes.load(Relaxed) > before).into(), Relaxed);
        taken
    }
}

/// Two replicas that apply the same log. The first replica prepares the items of the archive.
struct Group {
    replicas: [Replica; 2],
    archive: Arc<MemoryArchive>,
    rounds: Arc<Rounds>,
}

impl Group {
    /// Returns a group that doesn't merge small blocks for the archive.
    fn new() -> Group {
        Group::with(Options {
            min_archived_bytes: 0,
            ..small()
        })
    }

    fn with(options: Options) -> Group {
        let archive = MemoryArchive::new(64 << 10);
        let rounds = Arc::new(Rounds(archive.clone(), AtomicU64::new(0)));
        let options = Options {
            archive: rounds.clone(),
            ..options
        };
        Group {
            replicas: [(); 2].map(|()| Replica::new(options.clone())),
            archive,
            rounds,
        }
    }

    fn store(&self) -> &Store {
        &self.replicas[0].store
    }

    fn commit(&self, entry: &[u8]) {
        for Replica { store, .. } in &self.replicas {
            let index = store.applied().map_or(1, |position| position.index + 1);
            store.apply(at(index), entry).unwrap();
        }
    }

    /// Writes the spans to the group, and flushes the first replica, so that it has them in a block.
    fn write_at(&self, now_ms: i64, spans: &[Span]) {
        self.commit(&encode_entry(
            &SPANS,
            now_ms,
            &Command::Write(vec![part(TENANT, spans)]),
        ));
        self.replicas[0].flush();
    }

    fn write(&self, trace: u128) {
        self.write_at(1_000, &[span(trace, 1)]);
    }

    fn delete(&self, trace: u128) {
        let filter = Filter::equal(Field::TraceId, TraceId(trace).to_string().as_str());
        self.replicas
            .iter()
            .for_each(|replica| replica.delete(filter.clone()));
    }

    fn prepare(&self, before_ms: Option<i64>) -> Vec<Prepared> {
        if let Some(entry) = self.store().opening_entry(1_000, before_ms) {
            self.commit(&entry);
        }
        self.replicas[0].flush();
        self.archive.prepare_all(self.store(), before_ms)
    }

    fn list(&self, prepared: &[Prepared]) {
        self.commit(&self.store().listing_entry(1_000, prepared).unwrap());
    }

    fn back_up(&self, before_ms: Option<i64>) {
        let prepared = self.prepare(before_ms);
        if !prepared.is_empty() {
            self.list(&prepared);
        }
        self.settle();
    }

    fn settle(&self) {
        self.replicas.iter().for_each(Replica::settle);
    }

    #[track_caller]
    fn assert_traces(&self, expected: &[u128]) {
        for replica in &self.replicas {
            let mut found = replica.find(&Filter::EVERY_RECORD);
            found.sort_unstable();
            assert_eq!(found, expected);
        }
    }

    /// Returns the number of round trips and of bytes that a read needs with a cold cache. Asserts that the read
    /// prefetches every frame that it uses.
    fn cost(&self, read: impl FnOnce(&Reader)) -> (u64, u64) {
        self.archive.clear_cache();
        let counters = [
            &self.rounds.1,
            &self.archive.fetched_bytes,
            &self.archive.unannounced_frames,
        ];
        counters.iter().for_each(|counter| counter.store(0, Relaxed));
        read(&reader(self.store(), TENANT));
        let [rounds, bytes, unannounced] = counters.map(|counter| counter.load(Relaxed));
        assert_eq!(unannounced, 0);
        (rounds, bytes)
    }
}

fn starting(start_ns: u64, span: Span) -> Span {
    Span { start_ns, ..span }
}

fn scanned(reader: &Reader, window: Window) -> usize {
    let mut count = 0;
    let visited = reader.scan(&Filter::EVERY_RECORD, window, &[], &mut |batch| {
        count += batch.starts_ns.len();
        Ok(())
    });
    visited.map(|()| count).unwrap()
}

/// Returns spans with `bytes` of incompressible data, each in a trace of its own.
fn noise(traces: std::ops::Range<u128>, start_ns: u64, bytes: usize) -> Vec<Span> {
    let mut random = Random::new(traces.start as u64);
    Vec::from_iter(traces.map(|trace| {
        let noise = (0..bytes / 8).flat_map(|_| random.below(u64::MAX).to_le_bytes());
        Span {
            attributes: vec![Attribute::new("noise", Value::Bytes(noise.collect()))],
            ..starting(start_ns, span(trace, 1))
        }
    }))
}

#[test]
fn an_item_has_the_rows_of_a_backup_and_snapshots_carry_only_its_reference() {
    let group = Group::new();
    let spans = noise(1..41, 1, 64 << 10);
    group.write_at(1_000, &spans);
    let mut of_backup = Vec::new();
    let mut of_item = Vec::new();
    let chunks = chunks(&mut group.store().snapshot().unwrap());
    // The last two chunks hold the fingerprints and the manifest.
    for chunk in &chunks[..chunks.len() - 2] {
        pieces(chunk).for_each(|row| push_row(&mut of_backup, row));
    }
    group.back_up(LATER);
    let item = group.store().items()[0].0;
    for frame in 0..group.archive.directories(&[item]).unwrap()[0].frames() {
        of_item.extend_from_slice(&group.archive.frame(&item, frame).unwrap().0);
    }
    assert!(of_item == of_backup);

    group.archive.is_away.store(true, Relaxed);
    let snapshot = group.store().snapshot().unwrap();
    assert_eq!(ItemRef::decode_all(&snapshot.references), Some(vec![item]));
    assert!(snapshot.disk_bytes() < 100);
    group.replicas[1].install(snapshot);
    let Group {
        replicas, archive, ..
    } = group;
    let replicas = replicas.map(Replica::reopen);
    for replica in &replicas {
        replica.settle();
        scrub(&replica.store).unwrap();
        assert_eq!(
            replica.store.checksum().unwrap(),
            replicas[0].store.checksum().unwrap()
        );
        assert!(replica.files("QRGN").is_empty());
    }
    archive.is_away.store(false, Relaxed);
    // Some of the pages that hold these spans cross a boundary between chunks.
    for span in spans {
        assert!(replicas[1].trace(span.trace_id.0) == [span]);
    }
}

#[test]
fn a_replica_that_has_flushed_otherwise_shows_each_span_once_and_drops_its_copy() {
    let group = Group::new();
    group.write_at(1_000, &[span(1, 1)]);
    group.write_at(2_000, &[span(2, 2)]);
    let prepared = group.prepare(Some(1_500));
    let other = &group.replicas[1];
    other.flush();
    let [Prepared { draft, .. }] = &prepared[..] else {
        panic!("{prepared:?}");
    };
    assert_eq!(Some(other.store.digest(draft, &|| false).unwrap()), draft.digest);
    assert_eq!(group.store().usage(Some(1_500)).overdue_ms, 500);
    group.list(&prepared);
    // The count of omitted spans includes copies.
    assert_eq!(
        reader(&other.store, TENANT).trace(TraceId(1), 0, 0).unwrap(),
        (vec![], 1)
    );
    assert!(other.store.awaits_flush());
    group.settle();
    group.assert_traces(&[1, 2]);
    let usage = other.store.usage(Some(1_500));
    assert_eq!(
        (other.store.stats().records, usage.items, usage.overdue_ms),
        (1, 1, 0)
    );
    assert_eq!(other.store.archived_until_ms(), Some(1));
}

#[test]
fn a_digest_differs_for_other_spans_and_its_basis_for_a_later_deletion() {
    let group = Group::new();
    group.replicas[0].write(&[span(1, 1)]);
    group.replicas[1].write(&[span(1, 2)]);
    let draft = group.prepare(LATER).remove(0).draft;
    let digest = || {
        group.replicas[1].settle();
        group.replicas[1].store.digest(&draft, &|| false).unwrap()
    };
    let own = draft.digest.unwrap();
    let other = digest();
    assert!(own.basis == other.basis && own.sum != other.sum);
    group.delete(1);
    assert_ne!(digest().basis, own.basis);
}

#[test]
fn drafts_after_one_that_was_left_out_hide_nothing() {
    let group = Group::new();
    (1..=3).for_each(|trace| group.write(trace));
    let mut prepared = group.prepare(LATER);
    prepared.remove(1);
    group.list(&prepared);
    group.settle();
    group.assert_traces(&[1, 2, 3]);
    assert_eq!(group.store().items().len(), 1);
    // A backup may list its items in several entries, and may repeat an entry.
    let prepared = group.prepare(LATER);
    [0, 0, 1]
        .into_iter()
        .for_each(|at| group.list(&prepared[at..=at]));
    group.settle();
    group.assert_traces(&[1, 2, 3]);
    assert_eq!(
        (group.store().items().len(), group.store().stats().blocks),
        (3, 0)
    );
}

#[test]
fn a_draft_from_before_the_last_opening_entry_is_ignored() {
    let group = Group::new();
    group.write_at(1_000, &[span(1, 1), span(2, 2)]);
    let late = group.prepare(LATER);
    group.delete(1);
    let current = group.prepare(LATER);
    group.settle();
    group.list(&late);
    group.assert_traces(&[2]);
    group.list(&current);
    group.assert_traces(&[2]);
    assert_eq!(group.store().items().len(), 1);
}

#[test]
fn a_deletion_while_an_item_is_prepared_hides_its_spans() {
    let group = Group::new();
    group.write_at(1_000, &[span(1, 1), span(2, 2)]);
    let prepared = group.prepare(LATER);
    group.delete(1);
    group.settle();
    group.list(&prepared);
    group.assert_traces(&[2]);
}

#[test]
fn a_deletion_waits_only_a_day_for_a_backup_that_never_ends() {
    let group = Group::new();
    group.write(1);
    group.prepare(LATER);
    group.delete(1);
    group.settle();
    assert_eq!(group.store().unerased_deletions(TENANT), 1);
    group.write_at(1_001 + DAY_MS, &[span(2, 2)]);
    assert_eq!(group.store().unerased_deletions(TENANT), 0);
}

#[test]
fn a_deletion_is_pending_until_a_backup_has_rewritten_only_the_items_with_its_spans() {
    let group = Group::new();
    for first in [1, 3, 5] {
        group.write_at(1_000, &[span(first, 1), span(first + 1, 2)]);
    }
    group.back_up(LATER);
    let before = group.store().items();
    [3, 5, 6].into_iter().for_each(|trace| group.delete(trace));
    group.settle();
    group.assert_traces(&[1, 2, 4]);
    let pending = |store: &Store| {
        let of_archive = store.usage(None).pending_deletions as usize;
        [
            store.pending_deletions(),
            store.unerased_deletions(TENANT),
            of_archive,
        ]
    };
    assert_eq!(pending(group.store()), [3; 3]);
    group.back_up(None);
    group.assert_traces(&[1, 2, 4]);
    for Replica { store, .. } in &group.replicas {
        let after = store.items();
        let omitted = Spans::of(store).visit_tenant(TENANT, 0, &mut |_| true);
        assert!(after.len() == 2 && after[0] == before[0] && after[1] != before[1]);
        assert_eq!((pending(store), omitted.unwrap().hidden), ([0; 3], 0));
    }
    assert!(group.replicas[0].files("QRGN").is_empty());
}

#[test]
fn a_tenants_expired_spans_stay_hidden_and_leave_by_a_rewrite_and_an_expired_item_is_unlisted() {
    let group = Group::new();
    let parts = [TENANT, "b"].map(|tenant| part(tenant, &[span(1, 1)]));
    group.commit(&encode_entry(&SPANS, 1_000, &Command::Write(parts.into())));
    group.back_up(LATER);
    let before = group.store().items();
    let tenant = Some(TENANT);
    let watermark = Command::Watermark {
        tenant: tenant.map(String::from),
        through_index: group.store().watermark_for_age(tenant, 1_001).unwrap(),
    };
    // This backup has nothing to archive, and only marks the previous backup as finished.
    group.back_up(None);
    group.commit(&encode_entry(&SPANS, 1_000, &watermark));
    group.settle();
    group.assert_traces(&[]);
    group.back_up(None);
    group.assert_traces(&[]);
    assert!(group.store().items() != before && group.store().tenants() == ["b"]);
    group.replicas[0].expire(group.store().watermark_for_age(None, 1_001).unwrap());
    assert_eq!(
        (group.store().items(), group.store().archived_until_ms()),
        (vec![], None)
    );
}

#[test]
fn the_disk_limit_deletes_local_spans_and_no_archived_one() {
    let group = Group::new();
    group.write(1);
    assert!(!group.store().uses_archive());
    group.back_up(LATER);
    (2..=4).for_each(|trace| group.write(trace));
    let prepared = group.prepare(LATER);
    let store = group.store();
    let relief = store.disk_usage(store.stats().disk_bytes - 1).relief;
    assert!(relief.refused.is_empty() && matches!(relief.commands[..], [Command::Evict(_)]));
    group.commit(&encode_entry(&SPANS, 1_000, &relief.commands[0]));
    group.assert_traces(&[1, 3, 4]);
    // The drafts that were prepared before the eviction can still be listed, but the evicted spans stay hidden.
    group.list(&prepared);
    group.settle();
    group.assert_traces(&[1, 3, 4]);
    assert_eq!(store.items().len(), 3);
}

#[test]
fn a_failed_read_of_the_archive_gives_its_reason_and_is_no_damage() {
    let group = Group::new();
    (1..=2).for_each(|trace| group.write(trace));
    group.back_up(LATER);
    let store = group.store();
    let errors = || {
        let reader = reader(store, TENANT);
        let services = reader.values(&[Field::Service], &Filter::EVERY_RECORD, Window::ALL, 9);
        [
            reader.trace(TraceId(1), 9, usize::MAX).unwrap_err(),
            reader
                .candidates(&Filter::EVERY_RECORD, Window::ALL)
                .next()
                .unwrap()
                .unwrap_err(),
            services.unwrap_err(),
        ]
    };
    group.archive.is_away.store(true, Relaxed);
    for error in errors() {
        assert_eq!(error.to_string(), "the archive can't be read: the store is away");
    }
    group.archive.is_away.store(false, Relaxed);
    let lost = store.items()[0].0;
    group.archive.lose(&lost);
    for error in errors() {
        assert!(
            matches!(error, StoreError::Archive(ArchiveError::Lost(_))),
            "{error}"
        );
    }
    assert!(store.damage().is_none());
    // Despite the lost item, backups still rewrite the other items and archive later spans.
    group.delete(2);
    group.write(3);
    group.back_up(LATER);
    assert_eq!((store.items().len(), store.pending_deletions()), (2, 1));
    group.commit(&store.discarding_entry(1_000, &[lost], true));
    group.assert_traces(&[3]);
    assert_eq!(store.pending_deletions(), 0);
}

#[test]
fn reads_of_local_times_make_no_request() {
    let group = Group::new();
    let now_ns = 48 * HOUR_NS;
    // The second span comes from a clock that is years ahead.
    group.write_at(1_000, &[span(1, 1), starting(100_000 * HOUR_NS, span(2, 1))]);
    group.back_up(LATER);
    let recent = [starting(now_ns, span(3, 1))];
    group.write_at(2 * DAY_MS, &recent);
    group.archive.reads.store(0, Relaxed);
    let start_ns = now_ns - HOUR_NS;
    let end_ns = now_ns + HOUR_NS;
    let window = Window { start_ns, end_ns };
    let reader = reader(group.store(), TENANT);
    assert_eq!(reader.trace(TraceId(3), 9, usize::MAX).unwrap().0, recent);
    assert_eq!(
        reader
            .candidates(&Filter::EVERY_RECORD, window)
            .map(Result::unwrap)
            .count(),
        1
    );
    assert!(reader.outlines(&[TraceId(3)], window, &[], false).unwrap().times[0].is_some());
    assert_eq!(scanned(&reader, window), 1);
    let services = reader.values(&[Field::Service], &Filter::EVERY_RECORD, window, 9);
    assert_eq!(services.unwrap().0, ["shop".into()]);
    reader.keys(&Filter::EVERY_RECORD, window, 9).unwrap();
    let spans = Spans::of(group.store());
    let last = group.store().last_arrival();
    assert!(spans.missing(TENANT, &recent).unwrap().is_empty());
    let counted = spans.visit_arrivals(
        &Arrivals::new(last - 1, last, 60_000),
        &|_| SpanProjection::Everything,
        &mut |_, _| (),
    );
    counted.unwrap();
    assert_eq!(group.archive.reads.load(Relaxed), 0);
    assert_eq!(
        spans.missing(TENANT, &[span(1, 1), span(1, 2)]).unwrap(),
        [&span(1, 2)]
    );
    group.assert_traces(&[1, 2, 3]);
}

#[test]
fn a_trace_that_lacks_a_parent_is_whole_or_says_that_it_may_not_be() {
    let group = Group::new();
    group.write(1);
    group.back_up(LATER);
    let consumer = Span {
        parent_id: Some(SpanId(1)),
        ..starting(48 * HOUR_NS, span(1, 2))
    };
    group.write_at(2 * DAY_MS, std::slice::from_ref(&consumer));
    assert_eq!(group.replicas[0].trace(1), [span(1, 1), consumer.clone()]);
    group.archive.is_away.store(true, Relaxed);
    let refusing = group.store().reader(TENANT, Arc::new(|| false));
    let refusing = Reader::new(refusing.admitting(|need| need == Need::Required));
    assert_eq!(refusing.trace(TraceId(1), 9, usize::MAX).unwrap().0, [consumer]);
    assert!(refusing.has_skipped_archive());
    // An export fails, because it has no way to report that the archive was skipped.
    assert!(refusing.trace_page(TraceId(1), None, 9, usize::MAX).is_err());
}

#[test]
fn a_trace_with_all_its_parents_says_that_the_archive_was_not_searched_and_an_export_searches_it() {
    let group = Group::new();
    group.write(1);
    let before = reader(group.store(), TENANT);
    before.trace(TraceId(1), 9, usize::MAX).unwrap();
    assert!(!before.has_skipped_archive());
    group.back_up(LATER);
    let second_root = Span {
        parent_id: None,
        ..starting(48 * HOUR_NS, span(1, 2))
    };
    group.write_at(2 * DAY_MS, std::slice::from_ref(&second_root));
    let reader = reader(group.store(), TENANT);
    let (local, _) = reader.trace(TraceId(1), 9, usize::MAX).unwrap();
    assert_eq!(local, std::slice::from_ref(&second_root));
    assert!(reader.has_skipped_archive());
    let (exported, _) = reader.trace_page(TraceId(1), None, 9, usize::MAX).unwrap();
    assert_eq!(exported, [span(1, 1), second_root]);
}

#[test]
fn reads_of_thirty_archived_days_request_all_blocks_together() {
    let group = Group::new();
    for day in 0..30 {
        let first = 1 + 100 * day as u128;
        group.write_at(
            day * DAY_MS,
            &noise(first..first + 64, 24 * HOUR_NS * day as u64, 16 << 10),
        );
    }
    group.back_up(LATER);
    assert_eq!(group.store().items().len(), 30);
    let (rounds, bytes) = group.cost(|reader| {
        assert_eq!(reader.trace(TraceId(1_203), 9, usize::MAX).unwrap().0.len(), 1);
    });
    let archived_bytes = group.store().usage(None).archived_bytes;
    assert!(
        rounds <= 6 && 50 * bytes <= archived_bytes,
        "{rounds} rounds, {bytes} bytes"
    );
    let (rounds, _) = group.cost(|reader| assert_eq!(scanned(reader, Window::ALL), 30 * 64));
    assert!(rounds <= 7, "{rounds} rounds of a scan");
    let (rounds, _) = group.cost(|reader| {
        let filter = Filter::EVERY_RECORD;
        let found = reader.candidates(&filter, Window::ALL);
        assert_eq!(found.map(Result::unwrap).count(), 30 * 64);
    });
    assert!(rounds <= 9, "{rounds} rounds of a search");
    let (rounds, _) = group.cost(|reader| {
        let services = reader.values(&[Field::Service], &Filter::EVERY_RECORD, Window::ALL, 9);
        assert_eq!(services.unwrap().0, ["shop".into()]);
    });
    assert_eq!(rounds, 1);
    let manifest = std::fs::read(&group.replicas[0].files("QRMF")[0]).unwrap();
    assert!(manifest.len() < 30 * 200, "{}", manifest.len());
}

#[test]
fn hourly_backups_of_a_quiet_group_leave_about_one_item_for_each_day() {
    let group = Group::with(Options::default());
    for hour in 0..80 {
        group.write_at(hour * HOUR_MS, &[span(1 + hour as u128, 1)]);
        group.back_up(LATER);
    }
    assert!(group.store().items().len() <= 8, "{:?}", group.store().items());
    group.assert_traces(&Vec::from_iter(1..=80));
    // Although items were merged, retention is still accurate to an hour.
    group.replicas[0].expire(group.store().watermark_for_age(None, 10 * HOUR_MS).unwrap());
    assert!((70..=71).contains(&group.replicas[0].find(&Filter::EVERY_RECORD).len()));
}

#[test]
fn formats_of_the_archive_are_those_of_the_golden_files_and_no_damage_fails_apply() {
    let group = Group::new();
    group.write_at(1_000, &[span(1, 1), span(2, 2)]);
    group.write(3);
    assert_eq!(group.store().opening_entry(1_000, None), None);
    let store = group.store();
    let opening = group.store().opening_entry(1_000, LATER).unwrap();
    let added = group.prepare(LATER);
    group.list(&added);
    group.delete(1);
    group.settle();
    golden::check(
        "manifest-archive",
        &std::fs::read(&group.replicas[0].files("QRMF")[0]).unwrap(),
    );
    let rewritten = group.prepare(None);
    let entries = [
        ("open", opening.clone()),
        ("list", store.listing_entry(1_000, &added).unwrap()),
        ("relist", store.listing_entry(1_000, &rewritten).unwrap()),
        (
            "discard",
            store.discarding_entry(1_000, &[store.items()[0].0], true),
        ),
        ("evict", encode_entry(&SPANS, 1_000, &Command::Evict(7))),
    ];
    for (name, entry) in entries {
        golden::check(&format!("entry-{name}"), &entry);
        assert!(describe_entry(&SPANS, &entry).is_some());
        // The test repairs the checksum, so that the damage reaches the decoders.
        for offset in 0..entry.len() - 4 {
            let mut damaged = entry[..entry.len() - 4].to_vec();
            damaged[offset] ^= 0x41;
            damaged.extend(crc32c::crc32c(&damaged).to_le_bytes());
            group.commit(&damaged);
        }
    }
    group.settle();
    let mut unreadable = added;
    unreadable[0].draft.description.pop();
    assert!(store.listing_entry(1_000, &unreadable).is_err());
}

/// Checks FUL-3.
#[test]
fn the_disk_limit_refuses_a_large_tenant_whose_blocks_have_a_small_one_too() {
    let group = Group::new();
    group.write(1);
    group.back_up(LATER);
    let flood = Vec::from_iter((100..400).map(|trace| span(trace, 1)));
    let mut parts = vec![part("flood", &flood), part(TENANT, &flood[..30])];
    // Add many tiny tenants, so that `TENANT` uses more than an equal share of the disk, although it uses little.
    parts.extend((0..18).map(|tiny| part(&tiny.to_string(), &flood[..1])));
    group.commit(&encode_entry(&SPANS, 1_000, &Command::Write(parts)));
    group.settle();
    let relief = group
        .store()
        .disk_usage(group.store().stats().disk_bytes / 4 * 3)
        .relief;
    assert!(relief.commands.is_empty());
    assert_eq!(Vec::from_iter(relief.refused), ["flood"]);
}
