//! A model test: two replicas flush, compact, restart and install snapshots at random, while backups move their spans
//! to the archive. Reads of the replicas must return the same results as reads of a plain list of spans.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use proptest::prelude::{ProptestConfig, any, proptest};
use quorate_archive::{Archivable, Prepared};
use quorate_attribute::{RecordField, Value, ValueRef, Window, find};
use quorate_memory_archive::MemoryArchive;
use quorate_records::{Arrival, Checkpoint, Command, Extension, Options, PartOutcome, Store, encode_entry};
use quorate_span::{Field, Filter, Scope, Span, Status, TraceId};
use quorate_span_store::{Arrivals, SPANS, SpanProjection, Spans, TraceLimits, stored_filter};

use crate::random::{Random, TRACES, trace_id};
use crate::replica::{Replica, at, part, reader, scrub, small};

const TENANTS: [&str; 2] = ["a", "b"];
const MAX_FINGERPRINTS: usize = 6;
const MINUTE_MS: i64 = 60_000;

struct Stored {
    tenant: &'static str,
    index: u64,
    time_ms: i64,
    span: Span,
}

#[derive(Default)]
struct Model {
    log: Vec<(Bytes, Vec<PartOutcome>)>,
    now_ms: i64,
    checkpoint: Checkpoint,
    spans: Vec<Stored>,
    sent: Vec<(&'static str, Vec<Span>)>,
    /// The tenant, the bytes and the time of each part whose fingerprint is remembered. The bytes are `None` if a
    /// deletion has cleared the fingerprint.
    remembered: Vec<(&'static str, Option<Bytes>, i64)>,
    has_archive: bool,
    /// The cutoff of the running backup: spans before this time are due for the archive.
    before_ms: Option<i64>,
    /// The drafts that each backup has prepared, oldest backup first.
    prepared: Vec<Vec<Prepared>>,
}

impl Model {
    fn commit(&mut self, entry: Bytes, replicas: &[Replica]) {
        self.log.push((entry, Vec::new()));
        replicas.iter().for_each(|replica| self.replay(&replica.store));
    }

    fn open(&mut self, before_ms: Option<i64>, replicas: &[Replica]) {
        self.before_ms = before_ms;
        if let Some(entry) = replicas[0].store.opening_entry(self.now_ms, before_ms) {
            self.commit(entry, replicas);
        }
    }

    fn prepare(&mut self, archive: &MemoryArchive, replicas: &[Replica]) {
        replicas.iter().for_each(Replica::flush);
        let prepared = archive.prepare_all(&*replicas[0].store, self.before_ms);
        for Prepared { draft, .. } in prepared.iter().filter(|one| one.draft.digest.is_some()) {
            assert_eq!(
                Some(replicas[1].store.digest(draft, &|| false).unwrap()),
                draft.digest
            );
        }
        self.prepared.extend((!prepared.is_empty()).then_some(prepared));
    }

    fn list(&mut self, prepared: &[Prepared], replicas: &[Replica]) {
        self.commit(
            replicas[0].store.listing_entry(self.now_ms, prepared).unwrap(),
            replicas,
        );
    }

    /// Takes one step of a backup. The backup may stop after any step. An entry that lists drafts may be late, or may
    /// omit some of them.
    fn back_up(&mut self, step: u64, archive: &MemoryArchive, replicas: &[Replica], random: &mut Random) {
        match step % 3 {
            _ if random.below(8) == 0 => {}
            0 => {
                let before_ms = self.now_ms + random.pick(&[1, 1, 0, -30]) * MINUTE_MS;
                self.open((random.below(6) > 0).then_some(before_ms), replicas);
            }
            1 => self.prepare(archive, replicas),
            _ if self.prepared.is_empty() => {}
            _ => {
                let skipped = random.pick(&[0, 0, 0, 0, 1]).min(self.prepared.len() - 1);
                let mut prepared = self.prepared[self.prepared.len() - 1 - skipped].clone();
                prepared.retain(|_| random.below(8) > 0);
                self.list(&prepared, replicas);
            }
        }
    }

    fn append(&mut self, random: &mut Random) {
        let index = self.log.len() as u64 + 1;
        let tenant = random.pick(&TENANTS);
        let time_ms = self.now_ms + random.pick(&[-5, 0, 1, 1, 1, 20, 600]) * MINUTE_MS;
        self.now_ms = self.now_ms.max(time_ms);
        self.remembered
            .retain(|(.., then_ms)| self.now_ms - then_ms <= 60 * MINUTE_MS);
        let mut outcomes = Vec::new();
        let command = match random.below(14) {
            0 => {
                let tenant = random.pick(&[None, Some(tenant)]);
                let through_index = random.below(index + 2);
                self.spans.retain(|old| {
                    old.index > through_index || tenant.is_some_and(|tenant| tenant != old.tenant)
                });
                let tenant = tenant.map(String::from);
                Command::Watermark {
                    tenant,
                    through_index,
                }
            }
            1 | 2 => {
                let filter = random.filter(0);
                let window = random.window();
                let is_deleted = |span: &Span| window.contains(span.start_ns) && filter.matches(span);
                self.spans
                    .retain(|old| old.tenant != tenant || !is_deleted(&old.span));
                self.remembered
                    .iter_mut()
                    .filter(|old| old.0 == tenant)
                    .for_each(|old| old.1 = None);
                let tenant = tenant.into();
                Command::Delete {
                    tenant,
                    filter: stored_filter(&filter),
                    window,
                }
            }
            3 => {
                let pending = random.pick(&[None, Some((index, -1))]);
                // A former leader's checkpoint changes nothing.
                let is_stale = self.checkpoint.index > 0 && random.pick(&[false, false, true]);
                let checkpoint = Checkpoint {
                    index: if is_stale {
                        self.checkpoint.index - 1
                    } else {
                        index
                    },
                    time_ms,
                    pending,
                    extension: random.pick(&[false, true]).then_some(Extension {
                        delayed_after_index: index / 3,
                        delayed_through_index: index / 2,
                        revision: u64::MAX,
                        level_8_after_index: index.is_multiple_of(2).then_some(index / 4),
                    }),
                };
                if !is_stale {
                    self.checkpoint = checkpoint;
                }
                Command::Checkpoint(checkpoint)
            }
            _ => Command::Write(random.some(3, |random| self.write(random, index, &mut outcomes))),
        };
        self.log.push((encode_entry(&SPANS, time_ms, &command), outcomes));
    }

    fn write(&mut self, random: &mut Random, index: u64, outcomes: &mut Vec<PartOutcome>) -> Bytes {
        let (tenant, mut spans): (_, Vec<Span>) = match random.below(4) {
            0 if !self.sent.is_empty() => random.pick(&self.sent[self.sent.len().saturating_sub(8)..]),
            1 if !self.sent.is_empty() => {
                let (tenant, spans) = random.pick(&self.sent);
                let copy = |random: &mut Random| {
                    let old = random.pick(&spans);
                    let new = random.span();
                    Span {
                        trace_id: old.trace_id,
                        span_id: old.span_id,
                        kind: old.kind,
                        start_ns: old.start_ns,
                        duration_ns: random.pick(&[old.duration_ns, new.duration_ns]),
                        ..new
                    }
                };
                (tenant, (0..4).map(|_| copy(random)).collect())
            }
            _ => (
                random.pick(&TENANTS),
                (0..=random.below(7)).map(|_| random.span()).collect(),
            ),
        };
        if self.has_archive {
            // Keep all start times close together, because a trace is looked up in the archive only near its local
            // spans.
            spans.iter_mut().for_each(|span| span.start_ns %= 12);
        }
        let bytes = part(tenant, &spans);
        let time_ms = self.now_ms;
        if self.remembered.iter().any(|old| old.1.as_ref() == Some(&bytes)) {
            outcomes.push(PartOutcome::Repeated);
            return bytes;
        }
        outcomes.push(PartOutcome::Stored);
        self.remembered.push((tenant, Some(bytes.clone()), time_ms));
        self.remembered
            .drain(..self.remembered.len().saturating_sub(MAX_FINGERPRINTS));
        self.spans.extend(spans.iter().cloned().map(|span| Stored {
            tenant,
            index,
            time_ms,
            span,
        }));
        self.sent.push((tenant, spans));
        bytes
    }

    fn replay(&self, store: &Store) {
        let applied = store.applied().map_or(0, |position| position.index);
        for ((entry, outcomes), index) in self.log.iter().zip(1..).skip(applied as usize) {
            assert_eq!(store.apply(at(index), entry).unwrap(), *outcomes, "entry {index}");
        }
    }

    fn of(&self, tenant: &str, id: TraceId) -> impl Iterator<Item = &Stored> {
        self.spans
            .iter()
            .filter(move |stored| stored.tenant == tenant && stored.span.trace_id == id)
    }

    fn matching(&self, tenant: &str, filter: &Filter, window: Window) -> Vec<&Span> {
        let spans = self
            .spans
            .iter()
            .filter(|stored| stored.tenant == tenant)
            .map(|stored| &stored.span);
        spans
            .filter(|span| window.contains(span.start_ns) && filter.matches(span))
            .collect()
    }

    fn check_traces(&self, store: &Store, random: &mut Random) {
        let tenant = random.pick(&TENANTS);
        let id = random.trace_id();
        let limit = random.pick(&[0, 2, 1_000]);
        let key = |span: &Span| (span.start_ns, span.span_id, span.kind);
        let mut all: Vec<&Span> = self.of(tenant, id).map(|stored| &stored.span).collect();
        all.sort_by_key(|span| (key(span), Reverse(span.duration_ns)));
        let mut expected = Vec::new();
        let mut omitted = 0;
        for (index, mut copies) in all
            .chunk_by(|one, next| key(one) == key(next))
            .map(<[_]>::to_vec)
            .enumerate()
        {
            omitted += copies.len() as u64;
            copies.retain(|span| index < limit || span.status == Status::Error);
            omitted -= copies.len() as u64;
            expected.extend(copies.first().copied().cloned());
        }
        assert_eq!(
            reader(store, tenant).trace(id, limit, usize::MAX).unwrap(),
            (expected, omitted)
        );
    }

    fn check_search(&self, store: &Store, random: &mut Random) {
        let tenant = random.pick(&TENANTS);
        let filter = random.filter(0);
        let window = random.window();
        let mut expected: Vec<_> = self
            .matching(tenant, &filter, window)
            .iter()
            .map(|span| (span.start_ns, span.trace_id))
            .collect();
        expected.sort_unstable_by(|one, next| next.cmp(one));
        let mut seen = BTreeSet::new();
        expected.retain(|(_, id)| seen.insert(*id));
        let found: Vec<_> = reader(store, tenant)
            .candidates(&filter, window)
            .map(Result::unwrap)
            .collect();
        assert_eq!(found, expected, "{filter:?} in {window:?}");
    }

    fn check_scan(&self, store: &Store, random: &mut Random) {
        let tenant = random.pick(&TENANTS);
        let filter = random.filter(0);
        let window = random.window();
        let filter = random.pick(&[filter, Filter::EVERY_RECORD]);
        let fields = random.some(3, Random::field);
        let mut spans = self.matching(tenant, &Filter::EVERY_RECORD, window);
        let key = |span: &Span| (span.trace_id, span.span_id, span.start_ns, span.kind);
        spans.sort_by_key(|span| (key(span), Reverse(span.duration_ns)));
        spans.dedup_by_key(|span| key(span));
        let expected = spans.iter().filter(|span| filter.matches(span)).map(|span| {
            let values = Vec::from_iter(fields.iter().map(|field| first_value(field, span)));
            format!(
                "{:?} {} {} {values:?}",
                (span.trace_id, span.span_id),
                span.start_ns,
                span.duration_ns
            )
        });
        let mut expected = Vec::from_iter(expected);
        let mut found = Vec::new();
        let scanned = reader(store, tenant).scan(&filter, window, &fields, &mut |batch| {
            for (row, (start_ns, duration_ns)) in batch.starts_ns.iter().zip(batch.durations_ns).enumerate() {
                let values = Vec::from_iter(
                    batch
                        .columns
                        .iter()
                        .map(|column| &column.values[column.codes[row] as usize]),
                );
                found.push(format!(
                    "{:?} {start_ns} {duration_ns} {values:?}",
                    (batch.ids)(row)?
                ));
            }
            Ok(())
        });
        scanned.unwrap();
        found.sort();
        expected.sort();
        assert_eq!(found, expected, "{fields:?} by {filter:?} in {window:?}");
    }

    /// Checks reads of many traces. The store has so few blocks that a read searches all local ones, even those outside
    /// of its window. So the results can be compared with the whole traces.
    fn check_many_traces(&self, store: &Store, random: &mut Random) {
        let tenant = random.pick(&TENANTS);
        let around = random.window();
        let filters = random.some(2, |random| random.filter(0));
        // With an archive, use the widest window, because archived blocks outside of the window are not searched.
        let around = if self.has_archive { Window::ALL } else { around };
        let ids = Vec::from_iter((0..=TRACES).filter(|_| random.below(3) > 0).map(trace_id));
        let limits = TraceLimits {
            max_spans: random.pick(&[2, 1_000]),
            max_bytes: random.pick(&[8_000, usize::MAX]),
            only: random.pick(&[None, Some(&["k"][..])]),
        };
        let reader = reader(store, tenant);
        let mut found = vec![(Vec::new(), 0); ids.len()];
        let visited = reader.traces(&ids, around, limits, &mut |index, spans, omitted| {
            assert!(found[index].0.is_empty() && !spans.is_empty());
            found[index] = (spans.to_vec(), omitted);
            Ok(())
        });
        visited.unwrap();
        let outlines = reader.outlines(&ids, around, &filters, true).unwrap();
        for (index, id) in ids.iter().enumerate() {
            let alone = reader.trace_with(*id, limits.max_spans, limits.max_bytes, limits.only);
            assert_eq!(found[index], alone.unwrap());
            let spans = || self.of(tenant, *id).map(|stored| &stored.span);
            let times = spans()
                .map(|span| span.start_ns)
                .min()
                .zip(spans().map(Span::end_ns).max());
            assert_eq!(
                outlines.times[index].map(|times| (times.start_ns, times.end_ns)),
                times
            );
            let counts = filters
                .iter()
                .map(|filter| spans().filter(|span| filter.matches(span)).count() as u32);
            assert_eq!(
                outlines.counts[index * filters.len()..][..filters.len()],
                Vec::from_iter(counts)
            );
            let children = |parent: &Span| {
                spans()
                    .filter(|span| span.parent_id == Some(parent.span_id))
                    .count()
            };
            assert!(spans().all(|span| children(span) <= outlines.max_children[index] as usize));
        }
    }

    fn check_listings(&self, store: &Store, random: &mut Random) {
        let tenant = random.pick(&TENANTS);
        let filter = random.filter(0);
        let window = random.window();
        let reader = reader(store, tenant);
        let mut keys = Vec::new();
        for span in self.matching(tenant, &filter, window) {
            for scope in Scope::ALL {
                scope.any_list(span, |list| {
                    keys.extend(list.iter().map(|attribute| (scope, attribute.key.clone())));
                    false
                });
            }
        }
        let spans = self.matching(tenant, &filter, window);
        keys.retain(|(scope, key)| {
            let field = Field::Attribute(*scope, key.clone());
            spans.iter().any(|span| !values_of(&field, span).is_empty())
        });
        assert_lists(reader.keys(&filter, window, 1_000).unwrap(), keys);
        let any_fields = (vec![random.field(), random.field()], filter);
        for (fields, filter) in [any_fields, (vec![Field::Service], Filter::EVERY_RECORD)] {
            let spans = self.matching(tenant, &filter, window);
            let values = spans
                .iter()
                .flat_map(|span| fields.iter().flat_map(|field| values_of(field, span)));
            assert_lists(
                reader.values(&fields, &filter, window, 1_000).unwrap(),
                values.collect(),
            );
        }
        let service = random.pick(&["a", "unknown_service"]);
        let spans = self.matching(tenant, &Filter::equal(Field::Service, service), window);
        let operations = spans.iter().map(|span| (span.name.clone(), span.kind));
        assert_lists(
            reader.operations(service, window, 1_000).unwrap(),
            operations.collect(),
        );
    }

    fn check_arrivals(&self, store: &Store, random: &mut Random) {
        let after = random.below(self.log.len() as u64 + 1);
        let through = after + random.below(6);
        let lookback_ms = random.pick(&[0, 2, 700]) * MINUTE_MS;
        let mut expected = Vec::new();
        for (tenant, id) in TENANTS
            .iter()
            .flat_map(|tenant| (0..TRACES).map(move |id| (*tenant, trace_id(id))))
        {
            let Some(first) = self
                .of(tenant, id)
                .find(|stored| (after + 1..=through).contains(&stored.index))
            else {
                continue;
            };
            let is_wanted =
                |stored: &&Stored| stored.index <= through && stored.time_ms >= first.time_ms - lookback_ms;
            let mut spans: Vec<_> = self
                .of(tenant, id)
                .filter(is_wanted)
                .map(|old| {
                    (
                        Arrival {
                            index: old.index,
                            time_ms: old.time_ms,
                        },
                        old.span.clone(),
                    )
                })
                .collect();
            spans.sort_by_key(|(arrival, span)| (span.span_id, span.kind, arrival.index, span.start_ns));
            spans.dedup_by_key(|(_, span)| (span.span_id, span.kind));
            expected.push((tenant.to_owned(), spans));
        }
        expected.sort_by_key(|(tenant, spans)| (tenant.clone(), spans[0].1.trace_id));
        let mut visited = Vec::new();
        let mut visit =
            |tenant: &str, spans: &[(Arrival, Span)]| visited.push((tenant.to_owned(), spans.to_vec()));
        Spans::of(store)
            .visit_arrivals(
                &Arrivals::new(after, through, lookback_ms),
                &|_| SpanProjection::Everything,
                &mut visit,
            )
            .unwrap();
        assert_eq!(visited, expected);
        let before_ms = self.now_ms - lookback_ms;
        let late_ms = if self.has_archive { 61 } else { 1 } * MINUTE_MS;
        let watermark = store.watermark_for_age(None, before_ms).unwrap_or(0);
        assert!(
            self.spans
                .iter()
                .all(|stored| stored.index > watermark || stored.time_ms < before_ms)
        );
        assert!(
            self.spans
                .iter()
                .all(|stored| stored.index <= watermark || stored.time_ms >= before_ms - late_ms)
        );
    }
}

fn values_of(field: &Field, span: &Span) -> Vec<Value> {
    let mut values = Vec::new();
    field.any_value(span, |value| {
        values.extend(match value {
            ValueRef::Text(text) => Some(text.into()),
            ValueRef::Bool(value) => Some(value.into()),
            ValueRef::Int(value) => Some(value.into()),
            ValueRef::Float(value) => Some(Value::Float(value)),
            ValueRef::Other => None,
        });
        false
    });
    values
}

fn first_value(field: &Field, span: &Span) -> Option<Value> {
    let Field::Attribute(scope, key) = field else {
        return values_of(field, span).into_iter().next();
    };
    let mut first = None;
    scope.any_list(span, |list| {
        first = find(list, key).cloned();
        first.is_some()
    });
    first
}

fn assert_lists<T: Debug>((found, is_partial): (Vec<T>, bool), expected: Vec<T>) {
    let mut found: Vec<String> = found.iter().map(|one| format!("{one:?}")).collect();
    found.sort();
    let expected: BTreeSet<String> = expected.iter().map(|one| format!("{one:?}")).collect();
    assert_eq!((found, is_partial), (Vec::from_iter(expected), false));
}

fn run(seed: u64, has_archive: bool) {
    let mut random = Random::new(seed);
    let archive = MemoryArchive::new(1);
    let mut model = Model {
        has_archive,
        ..Model::default()
    };
    let min_archived_bytes = random.pick(&[0, 6_000, 1 << 20]);
    let options = |row_group_records, max_block_bytes| Options {
        row_group_records,
        max_block_bytes,
        max_fingerprints: MAX_FINGERPRINTS,
        min_archived_bytes,
        archive: archive.clone(),
        ..small()
    };
    let mut replicas = vec![
        Replica::new(options(5, 1 << 20)),
        Replica::new(options(40, 12_000)),
    ];
    let mut checksums = BTreeMap::new();
    for step in 0..40 {
        model.append(&mut random);
        replicas.iter().for_each(|replica| model.replay(&replica.store));
        if has_archive {
            model.back_up(step, &archive, &replicas, &mut random);
            assert_eq!(replicas[0].store.items(), replicas[1].store.items());
        }
        let reads = archive.reads.load(Relaxed);
        let mut replica = replicas.swap_remove(random.below(2) as usize);
        match random.below(12) {
            0..=4 => replica.flush(),
            5..=7 => _ = replica.store.compact(&|| false).unwrap(),
            8 => replica.settle(),
            9 => replica = replica.reopen(),
            10 => replicas[0]
                .store
                .snapshot()
                .into_iter()
                .for_each(|snapshot| replica.install(snapshot)),
            _ => {}
        }
        // After a restart or an install, this compares the durable state with the checksum that was seen earlier at the
        // same log position.
        for store in [&replica.store, &replicas[0].store] {
            let checksum = store.checksum().unwrap();
            assert_eq!(*checksums.entry(checksum.position).or_insert(checksum), checksum);
        }
        let store = &*replica.store;
        model.replay(store);
        assert_eq!(
            archive.reads.load(Relaxed),
            reads,
            "only reads and backups use the archive"
        );
        assert_eq!(
            (store.checkpoint(), store.now_ms()),
            (model.checkpoint, model.now_ms)
        );
        for _ in 0..3 {
            model.check_traces(store, &mut random);
            model.check_search(store, &mut random);
            model.check_scan(store, &mut random);
        }
        model.check_many_traces(store, &mut random);
        model.check_listings(store, &mut random);
        model.check_arrivals(store, &mut random);
        replicas.push(replica);
    }
    if has_archive {
        model.open(Some(i64::MAX), &replicas);
        model.prepared.clear();
        model.prepare(&archive, &replicas);
        let prepared = model.prepared.concat();
        model.list(&prepared, &replicas);
    }
    assert_eq!(archive.unannounced_frames.load(Relaxed), 0);
    for replica in replicas {
        replica.settle();
        scrub(&replica.store).unwrap();
        model.check_scan(&replica.store, &mut random);
        assert!(!has_archive || replica.store.stats().blocks == 0);
        assert_eq!(replica.store.pending_deletions(), 0);
        assert_eq!(replica.files("QRGN").len() as u64, replica.store.stats().blocks);
    }
}

/// With this seed, the last spans of an archived block arrive hours after its other spans, and are then erased.
#[test]
fn erased_spans_do_not_delay_the_expiry_of_their_archived_block() {
    run(14_420_265_036_129_870_784, true);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, max_shrink_iters: 0, ..ProptestConfig::default() })]

    #[test]
    fn replicas_answer_as_a_list_of_spans_does(seed in any::<u64>()) {
        run(seed, false);
    }

    #[test]
    fn replicas_with_an_archive_answer_as_a_list_of_spans_does(seed in any::<u64>()) {
        run(seed, true);
    }
}
