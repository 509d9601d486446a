//! A seeded simulation of a span group: three stores follow one log at their own pace, through flushes, compactions,
//! watermarks, crashes, interrupted snapshots and damage. Raft itself is tested in `jepsen-like-tests/sim`, which
//! doesn't damage files.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_records::{Checksum, Command, Store, encode_entry};
use quorate_span::{Span, TraceId};
use quorate_span_store::SPANS;

use crate::random::Random;
use crate::replica::{Replica, TENANT, at, chunks, part, reader, scrub, small, span};

const SEEDS: u64 = 12;
const STEPS: usize = 250;
const TRACES: u64 = 6;

/// A store, and the part of the log that its node still has.
struct Member {
    replica: Replica,
    /// The entries up to this index are purged.
    purged: u64,
}

impl Member {
    fn new() -> Member {
        let replica = Replica::new(small());
        Member { replica, purged: 0 }
    }

    fn applied(&self) -> u64 {
        self.replica.store.applied().map_or(0, |position| position.index)
    }
}

/// A committed entry, and the spans that are visible after it is applied. Each span comes with the index of the entry
/// that stored it.
struct Entry {
    bytes: Bytes,
    visible: Vec<(u64, Span)>,
}

struct Group {
    seed: u64,
    random: Random,
    members: Vec<Member>,
    log: Vec<Entry>,
    requests: Vec<Vec<Span>>,
    /// For each log index, the checksum of the first replica that was checked at that index.
    checksums: BTreeMap<u64, Checksum>,
    /// The names of the rare events that have occurred in this run.
    seen: BTreeSet<&'static str>,
}

impl Group {
    /// Commits a new request, a repeated request or a watermark. All entries lie within the hour for which the store
    /// remembers fingerprints.
    fn commit(&mut self) {
        let random = &mut self.random;
        let index = self.log.len() as u64 + 1;
        let mut visible = self.log.last().map_or(Vec::new(), |last| last.visible.clone());
        let command = match random.below(10) {
            0 => {
                let through_index = random.below(index);
                visible.retain(|(stored_at, _)| *stored_at > through_index);
                Command::Watermark {
                    tenant: None,
                    through_index,
                }
            }
            1 | 2 if !self.requests.is_empty() => {
                Command::Write(vec![part(TENANT, &random.pick(&self.requests))])
            }
            _ => {
                let ids = index * 10..=index * 10 + random.below(5);
                let spans = Vec::from_iter(ids.map(|id| span(u128::from(1 + random.below(TRACES)), id)));
                visible.extend(spans.iter().map(|span| (index, span.clone())));
                let command = Command::Write(vec![part(TENANT, &spans)]);
                self.requests.push(spans);
                command
            }
        };
        let bytes = encode_entry(&SPANS, index.cast_signed() * 1_000, &command);
        self.log.push(Entry { bytes, visible });
    }

    /// Sends `member` the log up to `index`. If `leader` has purged entries that the member needs, it first sends a
    /// snapshot, which may be interrupted.
    fn replicate(&mut self, leader: usize, member: &mut Member, index: u64) {
        let leader = &self.members[leader];
        let store = &member.replica.store;
        if member.applied() < leader.purged {
            let mut snapshot = leader.replica.store.snapshot().unwrap();
            snapshot.resume(&store.staged().1);
            self.seen
                .extend((snapshot.skipped_bytes() > 0).then_some("a resumed snapshot"));
            let chunks = chunks(&mut snapshot);
            let mut install = store.begin_install().unwrap();
            let arriving = chunks
                .len()
                .min(self.random.below(2 * chunks.len() as u64) as usize);
            chunks[..arriving]
                .iter()
                .for_each(|chunk| install.write(chunk).unwrap());
            if arriving < chunks.len() {
                return;
            }
            install.finish(snapshot.position, snapshot.membership).unwrap();
            member.purged = member.applied();
            self.seen.insert("an installed snapshot");
        }
        self.apply(member, index);
    }

    fn apply(&self, member: &Member, through: u64) {
        assert!(
            member.applied() >= member.purged,
            "seed {}: entries are lost",
            self.seed
        );
        for index in member.applied() + 1..=through {
            let entry = &self.log[index as usize - 1].bytes;
            member.replica.store.apply(at(index), entry).unwrap();
        }
    }

    /// Restarts a member, which loses what isn't flushed and applies its own log again.
    fn crash(&self, member: Member) -> Member {
        let applied = member.applied();
        let replica = member.replica.reopen();
        let member = Member { replica, ..member };
        self.check(&member);
        self.apply(&member, applied);
        member
    }

    /// Flips a bit in one of the member's files, and checks that a scrub detects it. Returns an empty member to replace
    /// it, as a repair does.
    fn rot(&mut self, member: Member) -> Member {
        let store = &member.replica.store;
        let path = self.random.pick(&store.files());
        let mut bytes = std::fs::read(&path).unwrap();
        let at = self.random.below(bytes.len() as u64) as usize;
        bytes[at] ^= 1 << self.random.below(8);
        std::fs::write(&path, bytes).unwrap();
        assert!(scrub(store).unwrap_err().is_damage(), "seed {}", self.seed);
        if let Ok(mut snapshot) = store.snapshot() {
            assert!(snapshot.next_chunk().is_err(), "seed {}", self.seed);
            self.seen.insert("a repair");
        }
        Member::new()
    }

    /// Checks that the replica has every span that should be visible at its applied index, exactly once. Reads hide
    /// copies, so a copy would show only in the checksum's count of records.
    fn check(&self, member: &Member) -> Checksum {
        let store: &Store = &member.replica.store;
        let index = member.applied();
        let visible = self.log[..index as usize]
            .last()
            .map_or(&[][..], |entry| &entry.visible);
        let checksum = store.checksum().unwrap();
        assert_eq!(
            checksum.records,
            visible.len() as u64,
            "seed {}, index {index}",
            self.seed
        );
        for id in (1..=TRACES).map(|id| TraceId(id.into())) {
            let (found, _) = reader(store, TENANT).trace(id, usize::MAX, usize::MAX).unwrap();
            let expected = visible
                .iter()
                .map(|(_, span)| span)
                .filter(|span| span.trace_id == id);
            assert!(
                found.iter().eq(expected),
                "seed {}, index {index}: {found:?}",
                self.seed
            );
        }
        checksum
    }

    fn compare(&mut self, member: &Member) {
        let checksum = self.check(member);
        let first = self.checksums.entry(member.applied()).or_insert(checksum);
        assert_eq!(*first, checksum, "seed {}", self.seed);
    }

    fn step(&mut self) {
        let mut member = self.members.swap_remove(self.random.below(3) as usize);
        match self.random.below(40) {
            0..=13 => self.commit(),
            14..=25 => {
                let leader = self.random.below(2) as usize;
                let lag = self.random.below(3);
                self.replicate(leader, &mut member, (self.log.len() as u64).saturating_sub(lag));
            }
            26..=31 => {
                member.replica.flush();
                let durable = member.replica.store.durable().0;
                member.purged = durable.map_or(0, |position| position.index);
            }
            32..=35 => {
                let has_compacted = member.replica.store.compact(&|| false).unwrap();
                self.seen.extend(has_compacted.then_some("a compaction"));
            }
            36..=38 => member = self.crash(member),
            _ => member = self.rot(member),
        }
        self.compare(&member);
        self.members.push(member);
    }
}

/// Checks TRC-1, TRC-2, TRC-3 and SCB-1.
#[test]
fn three_replicas_keep_each_acknowledged_span_once() {
    let mut seen = BTreeSet::new();
    for seed in 0..SEEDS {
        let mut group = Group {
            seed,
            random: Random::new(seed),
            members: vec![Member::new(), Member::new(), Member::new()],
            log: Vec::new(),
            requests: Vec::new(),
            checksums: BTreeMap::new(),
            seen,
        };
        (0..STEPS).for_each(|_| group.step());
        for _ in 0..3 {
            let mut member = group.members.remove(0);
            let last = group.log.len() as u64;
            while member.applied() < last {
                group.replicate(0, &mut member, last);
            }
            member.replica.settle();
            let member = group.crash(member);
            group.compare(&member);
            scrub(&member.replica.store).unwrap();
            group.members.push(member);
        }
        seen = group.seen;
    }
    assert_eq!(seen.len(), 4, "only these have happened: {seen:?}");
}
