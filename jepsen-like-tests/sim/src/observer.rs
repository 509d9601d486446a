//! Checks invariants at each apply, write, vote, acknowledgement and read.

use std::collections::BTreeMap;

use quorate_raft_log::{DeviceOp, LogDevice, LogKey, LogPosition, RecoveredLog, ReplicaId};
use quorate_storage::ApplyOutcome;
use xxhash_rust::xxh3::xxh3_64;

use crate::content::{Content, Order};
use crate::extras::Extras;
use crate::model::{Expected, Model, Samples};
use crate::network::Address;
use crate::records::model::RecordModel;
use crate::replication::Replication;
use crate::series::{SUMS, Series};
use crate::value::Value;
pub use crate::violation::Violation;
use crate::votes::vote_message;

/// The content of an entry, reduced to what the observer needs to tell entries apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A command with this digest.
    Command(u64),
    /// A blank entry.
    Blank,
    /// A membership with this digest.
    Membership(u64),
}

/// An entry that some replica applied.
struct Applied {
    term: u64,
    kind: Kind,
    by: Address,
    outcome: Vec<Expected>,
    /// How many series each tenant has after this entry.
    registered: Vec<u64>,
}

/// What clients have sent for one series and timestamp.
#[derive(Default)]
struct Sent {
    /// Values that some request carried.
    tried: Vec<Value>,
    /// The value that was last acknowledged as stored or as a duplicate, and the log index of that write.
    acked: Option<(Value, u64)>,
}

/// The record of everything that happened in a run, against which the invariants are checked.
#[derive(Default)]
pub struct Observer {
    violation: Option<Violation>,
    /// The content of each proposed command, keyed by the command's digest.
    commands: BTreeMap<u64, Content>,
    /// The applied entries, by log index. Index 0 is the first membership.
    applied: Vec<Applied>,
    /// What the shard must hold.
    pub model: Model,
    /// What a group of records must hold.
    pub records: RecordModel,
    /// The index that each node's state machine has reached in its current process.
    last: BTreeMap<Address, Option<u64>>,
    /// The logical checksums by log index, each with the node that reported it first.
    checksums: BTreeMap<u64, (u64, Address)>,
    leaders: BTreeMap<u64, ReplicaId>,
    votes: BTreeMap<(ReplicaId, u64), ReplicaId>,
    entries: BTreeMap<(u64, u64), u64>,
    sent: BTreeMap<(Series, i64), Sent>,
    /// Nodes that are installing a snapshot, and the last committed entry that each has truncated meanwhile.
    installing: BTreeMap<Address, Option<u64>>,
    replication: Replication,
    /// The highest index that was acknowledged.
    floor: Option<u64>,
    /// The highest index that the response to a read has reflected.
    shown: Option<u64>,
    /// The number of samples in the requests that were acknowledged as completely stored.
    pub acked_samples: u64,
    /// Acknowledged requests.
    pub acked_requests: u64,
    /// Reads that were compared.
    pub reads: u64,
    /// How many of the `reads` were linearizable.
    pub linearizable: u64,
    /// The number of checksums that were compared with another replica's and matched.
    pub compared: u64,
}

impl Observer {
    /// Records a broken rule. Only the first one is kept.
    pub fn violate(&mut self, checker: &'static str, detail: String) {
        self.violation.get_or_insert(Violation { checker, detail });
    }

    /// The first broken rule.
    pub fn violation(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }

    /// Records a change of the voters or of their logs, and checks that a majority of the voters still has all
    /// acknowledged entries.
    pub fn replicated(&mut self, change: impl FnOnce(&mut Replication)) {
        change(&mut self.replication);
        if let Some(detail) = self.replication.shortfall() {
            self.violate("under_replicated", detail);
        }
    }

    /// Records a command that may be proposed from now on.
    pub fn proposing(&mut self, command: &[u8], content: Content) {
        self.commands.insert(xxh3_64(command), content);
    }

    /// Records samples that a client is about to send.
    pub fn sending(&mut self, samples: impl IntoIterator<Item = (Series, i64, Value)>) {
        for (series, t, value) in samples {
            let sent = self.sent.entry((series, t)).or_default();
            if !sent.tried.contains(&value) {
                sent.tried.push(value);
            }
        }
    }

    /// Records that a replica's state machine is at `index`, when its process starts or after a snapshot. Reports a
    /// violation if no replica has applied that index.
    pub fn stands(&mut self, node: Address, index: Option<u64>) {
        self.last.insert(node, index);
        if let Some(index) = index
            && index >= self.applied.len() as u64
        {
            let detail = format!("node {node} stands at index {index}, which nobody has applied");
            self.violate("invented", detail);
        }
    }

    /// Checks an entry that a replica has applied against the other replicas and the model.
    pub fn applied(&mut self, node: Address, at: LogPosition, kind: Kind, outcome: &ApplyOutcome) {
        let next = self.last.get(&node).copied().flatten().map_or(0, |last| last + 1);
        if at.index != next {
            let detail = format!("node {node} applied {at}, {next} was next");
            return self.violate("applied_order", detail);
        }
        self.last.insert(node, Some(at.index));
        let got: Vec<Expected> = outcome.parts.iter().map(Expected::from).collect();
        if let Some(entry) = self.applied.get(at.index as usize) {
            let term = entry.term;
            let by = entry.by;
            if term != at.term {
                let detail = format!(
                    "index {}: node {by} applied it in term {term}, node {node} in term {}",
                    at.index, at.term
                );
                self.violate("two_terms", detail);
            } else if entry.kind != kind {
                let detail = format!("nodes {by} and {node} applied different entries at {at}");
                self.violate("diverged", detail);
            } else if entry.outcome != got {
                let detail = format!(
                    "node {node} decided {got:?} at {at}, node {by} {:?}",
                    entry.outcome
                );
                self.violate("diverged", detail);
            }
            return;
        }
        let outcome = match kind {
            Kind::Command(digest) => match self.commands.get(&digest) {
                Some(Content {
                    now_ms,
                    order: Order::Records(order),
                }) => {
                    self.records.apply(at.index, *now_ms, order);
                    Vec::new()
                }
                Some(content) => self.model.apply(at.index, content),
                None => {
                    let detail = format!("node {node} applied a command at {at} that nobody proposed");
                    return self.violate("invented", detail);
                }
            },
            Kind::Blank | Kind::Membership(_) => Vec::new(),
        };
        if outcome != got {
            let detail = format!("node {node} decided {got:?} at {at}, the rules say {outcome:?}");
            self.violate("wrong_outcome", detail);
        }
        self.applied.push(Applied {
            term: at.term,
            kind,
            by: node,
            outcome,
            registered: self.model.registered(),
        });
    }

    /// Checks how many series of each tenant a replica has after `index`.
    pub fn registered(&mut self, node: Address, index: u64, got: &[u64]) {
        let Some(entry) = self.applied.get(index as usize) else {
            return;
        };
        if entry.registered != got {
            let expected = &entry.registered;
            let more = expected.iter().zip(got).any(|(expected, got)| got > expected);
            let checker = if more { "over_limit" } else { "diverged" };
            let detail = format!("node {node} has {got:?} series after index {index}, not {expected:?}");
            self.violate(checker, detail);
        }
    }

    /// Compares a replica's logical checksum at `index` with the first one that was reported for that index.
    pub fn checksum(&mut self, node: Address, index: u64, checksum: u64) {
        match self.checksums.get(&index) {
            None => {
                self.checksums.insert(index, (checksum, node));
            }
            Some((first, by)) if *first != checksum => {
                let detail = format!("nodes {by} and {node} differ after index {index}");
                self.violate("diverged", detail);
            }
            Some(_) => self.compared += 1,
        }
    }

    /// Checks a replica's response to a request for its vote. It may vote for only one candidate in a term.
    pub fn vote_response(&mut self, voter: ReplicaId, request: &[u8], response: &[u8]) {
        let (Some((term, candidate, _)), Some((granted_term, granted_to, granted))) =
            (vote_message(request), vote_message(response))
        else {
            return self.violate("harness", "a vote's message has another form than known".into());
        };
        if !granted || (granted_term, granted_to) != (term, candidate) {
            return;
        }
        let first = *self.votes.entry((voter, term)).or_insert(candidate);
        if first != candidate {
            let detail = format!("replica {voter} voted for {first} and for {candidate} in term {term}");
            self.violate("voted_twice", detail);
        }
    }

    /// Checks the log that a replica has recovered after a restart. The log must still have the last vote that the
    /// replica has granted to a peer, or a vote of a later term.
    pub fn recovered(&mut self, node: Address, replica: ReplicaId, log: &RecoveredLog) {
        let given = self.votes.range((replica, 0)..=(replica, u64::MAX)).next_back();
        let Some(((_, term), candidate)) = given else {
            return;
        };
        // A committed vote may name another candidate: a replica follows the term's winner even if it voted for someone
        // else.
        let kept = log.vote.is_some_and(|vote| {
            let same = vote.voted_for == *candidate || vote.committed;
            vote.term > *term || (vote.term == *term && same)
        });
        if !kept {
            let detail = format!(
                "replica {replica} gave its vote of term {term} to {candidate}; node {node} has {:?} after a restart",
                log.vote
            );
            self.violate("vote_lost", detail);
        }
    }

    /// Checks the operations that are about to be written to a replica's log.
    pub fn writing(&mut self, node: Address, device: &dyn LogDevice, ops: &[DeviceOp], durable: Option<u64>) {
        for op in ops {
            match op {
                DeviceOp::Append(_, records) => {
                    for record in records {
                        let at = (record.position.index, record.position.term);
                        let digest = xxh3_64(&record.payload);
                        if *self.entries.entry(at).or_insert(digest) != digest {
                            let detail =
                                format!("node {node} has another entry at {} than others", record.position);
                            self.violate("log_matching", detail);
                        }
                    }
                }
                DeviceOp::Vote(_, vote) if vote.committed => {
                    let leader = *self.leaders.entry(vote.term).or_insert(vote.voted_for);
                    if leader != vote.voted_for {
                        let detail = format!(
                            "replicas {leader} and {} both lead in term {}",
                            vote.voted_for, vote.term
                        );
                        self.violate("two_leaders", detail);
                    }
                }
                DeviceOp::Truncate(log, from) => self.truncating(node, device, *log, *from, durable),
                DeviceOp::Purge(log, _, upto) if durable.is_none_or(|durable| durable < upto.index) => {
                    let detail = format!("{log} is purged up to {upto}, but durable up to {durable:?}");
                    self.violate("purged_too_far", detail);
                }
                _ => {}
            }
        }
        self.replicated(|copies| ops.iter().for_each(|op| copies.writing(op)));
    }

    /// Records that a node begins to install a snapshot.
    pub fn begins_install(&mut self, node: Address) {
        self.installing.insert(node, None);
    }

    /// Checks that a node's snapshot, which is now durable and ends at `index`, covers the committed entries that were
    /// truncated for it.
    pub fn installed(&mut self, node: Address, index: u64) {
        if let Some(Some(cut)) = self.installing.get(&node)
            && *cut > index
        {
            let detail =
                format!("node {node} cut off the committed entry {cut} for a snapshot up to {index}");
            self.violate("truncated_committed", detail);
        }
    }

    /// Records that a node has finished or abandoned the installation of a snapshot.
    pub fn ends_install(&mut self, node: Address) {
        self.installing.remove(&node);
    }

    /// Checks a truncation of a replica's log.
    ///
    /// An entry that some replica applied is committed, so no replica may truncate it, unless a snapshot covers it.
    ///
    /// There is one exception. If a snapshot's last entry conflicts with the log, openraft drops all entries that it
    /// doesn't know to be committed while it installs the snapshot. That is safe even if the installation is
    /// interrupted, because the majority that committed the snapshot's last entry doesn't include this replica, and has
    /// all earlier entries. Such a truncation is only recorded here, and `installed` checks it.
    fn truncating(
        &mut self,
        node: Address,
        device: &dyn LogDevice,
        log: LogKey,
        from: u64,
        durable: Option<u64>,
    ) {
        let Ok(records) = device.read(log, from..self.applied.len() as u64, usize::MAX) else {
            return;
        };
        for record in records {
            let at = record.position;
            let covered = durable.is_some_and(|durable| at.index <= durable);
            let applied = self.applied.get(at.index as usize);
            if !covered && applied.is_some_and(|applied| applied.term == at.term) {
                if let Some(cut) = self.installing.get_mut(&node) {
                    *cut = (*cut).max(Some(at.index));
                    continue;
                }
                let detail = format!("node {node} cuts off the committed entry {at}");
                return self.violate("truncated_committed", detail);
            }
        }
    }

    /// Returns the highest index that was acknowledged, and the highest index that was read. A linearizable read that
    /// begins now must be served at or above both.
    pub fn floor(&self) -> (Option<u64>, Option<u64>) {
        (self.floor, self.shown)
    }

    /// Records that a client has received a response that reflects all entries up to `index`.
    pub fn showed(&mut self, index: Option<u64>) {
        self.shown = self.shown.max(index);
    }

    /// Records that a command was acknowledged at a position, with the `samples` that it carried.
    pub fn acknowledged(
        &mut self,
        at: LogPosition,
        command: &[u8],
        outcome: &[Expected],
        samples: impl IntoIterator<Item = (Series, i64, Value)>,
    ) {
        self.acked_requests += 1;
        let Some(entry) = self.applied.get(at.index as usize) else {
            let detail = format!("{at} was acknowledged before anybody applied it");
            return self.violate("lost", detail);
        };
        if entry.term != at.term || entry.kind != Kind::Command(xxh3_64(command)) {
            let detail = format!(
                "{at} was acknowledged, but another entry is there, of term {}",
                entry.term
            );
            return self.violate("lost", detail);
        }
        if entry.outcome != outcome {
            let detail = format!(
                "the reply to {at} was {outcome:?}, applied was {:?}",
                entry.outcome
            );
            return self.violate("wrong_outcome", detail);
        }
        self.floor = self.floor.max(Some(at.index));
        self.replicated(|copies| copies.acknowledged(at));
        // If only some samples were stored, the outcome doesn't say which. So only completely stored requests are
        // tracked.
        if outcome.iter().all(Expected::is_stored) {
            for (series, t, value) in samples {
                self.acked_samples += 1;
                let sent = self.sent.entry((series, t)).or_default();
                let (other, before) = *sent.acked.get_or_insert((value, at.index));
                let first = before.min(at.index);
                let last = before.max(at.index);
                if other != value && !self.model.deleted_between(series, t, first, last) {
                    let detail =
                        format!("series {series} at {t}: {other:x?} and {value:x?} were both acknowledged");
                    return self.violate("repeated", detail);
                }
                if before < at.index {
                    sent.acked = Some((value, at.index));
                }
            }
        }
    }

    /// Compares the response of a replica that has applied up to `index` with the expected samples.
    pub fn read(&mut self, what: &str, index: Option<u64>, got: &Samples, expected: &Samples) {
        self.reads += 1;
        if got == expected {
            return;
        }
        let first = expected
            .keys()
            .chain(got.keys())
            .find(|s| got.get(s) != expected.get(s));
        let checker = match self.classify_difference(index, got, expected) {
            "invented" | "altered" if first.is_some_and(|series| SUMS.contains(series)) => "wrong_sum",
            checker => checker,
        };
        let detail = match first {
            Some(series) => format!(
                "{what} after index {index:?}: series {series} is {:?}, expected {:?}",
                brief(got.get(series)),
                brief(expected.get(series))
            ),
            None => what.to_owned(),
        };
        self.violate(checker, detail);
    }

    /// Compares the exemplars and metadata of a replica that has applied up to `index` with the model.
    pub fn read_extras(&mut self, what: &str, index: Option<u64>, got: &Extras) {
        let expected = self.model.extras(index);
        if *got != expected {
            let detail = format!("{what} after index {index:?}: {got:?}, expected {expected:?}");
            self.violate("extras", detail);
        }
    }

    fn classify_difference(&self, index: Option<u64>, got: &Samples, expected: &Samples) -> &'static str {
        for (series, samples) in got {
            let there: BTreeMap<i64, Value> = expected.get(series).into_iter().flatten().copied().collect();
            for (at, (t, value)) in samples.iter().enumerate() {
                if at > 0 && samples[at - 1].0 >= *t {
                    return "repeated";
                }
                match there.get(t) {
                    None => return self.model.why_not(index, *series, *t, *value),
                    Some(expected) if expected != value => return "altered",
                    Some(_) => {}
                }
            }
        }
        "lost"
    }

    /// Checks a full scan. It must contain every acknowledged sample, unless the sample was deleted since or is older
    /// than `cut_ms`. Each sample in the scan must have been sent by a client, except the samples of sums, which the
    /// shard computes from deltas.
    pub fn scanned(&mut self, what: &str, all: &Samples) {
        for ((series, t), sent) in &self.sent {
            let Some((acked, at)) = sent.acked.filter(|_| *t >= self.model.cut_ms(*series)) else {
                continue;
            };
            if self.model.deleted_between(*series, *t, at, u64::MAX) {
                continue;
            }
            let found = all
                .get(series)
                .and_then(|samples| samples.iter().find(|(at, _)| at == t));
            let (checker, detail) = match found {
                None => (
                    "lost",
                    format!("{what}: series {series} at {t} was acknowledged and is gone"),
                ),
                Some((_, value)) if *value != acked => (
                    "altered",
                    format!("{what}: series {series} at {t} is {value:x?}, acknowledged was {acked:x?}"),
                ),
                Some(_) => continue,
            };
            return self.violate(checker, detail);
        }
        for (series, samples) in all.range(..SUMS.start).chain(all.range(SUMS.end..)) {
            for (t, value) in samples {
                let tried = self
                    .sent
                    .get(&(*series, *t))
                    .is_some_and(|s| s.tried.contains(value));
                if !tried {
                    let detail = format!("{what}: series {series} at {t} is {value:x?}, which nobody sent");
                    return self.violate("invented", detail);
                }
            }
        }
    }

    /// How many entries were applied.
    pub fn applied_len(&self) -> u64 {
        self.applied.len() as u64
    }
}

fn brief(samples: Option<&Vec<(i64, Value)>>) -> String {
    match samples {
        None => "absent".into(),
        Some(samples) if samples.len() > 6 => {
            format!(
                "{} samples from {:?} to {:?}",
                samples.len(),
                samples[0],
                samples[samples.len() - 1]
            )
        }
        Some(samples) => format!("{samples:?}"),
    }
}
