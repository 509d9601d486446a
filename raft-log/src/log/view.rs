//! What one replica's log looks like to readers, including what the writer has not written yet.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::device::{LogDevice, RecoveredLog, StoredVote};
use super::record::{EntryKind, Record};
use crate::position::{LogKey, LogPosition};

/// The replica's log as it will be once the writer has caught up. The newest entries are kept in memory: all entries
/// that aren't written yet, and a bounded amount of written entries that will be read again.
pub(crate) struct LogView {
    pub(crate) log: LogKey,
    device: Arc<dyn LogDevice>,
    tail_bytes: usize,
    state: Mutex<State>,
    /// Notified whenever an append has been written.
    on_written: Notify,
}

struct State {
    vote: Option<StoredVote>,
    committed: Option<LogPosition>,
    purged: Option<LogPosition>,
    /// The index of the oldest entry, or of the next one if the log is empty.
    first: u64,
    /// The newest entry, or `purged` if there is none.
    last: Option<LogPosition>,
    /// The newest entries, which are consecutive and end at `last`. Each is paired with the sequence number of the
    /// append that added it.
    tail: VecDeque<(Record, u64)>,
    tail_bytes: usize,
    /// Entries below this index are not expected to be read again.
    wanted_from: u64,
    /// The index of the newest membership that was appended since the log was opened. If that entry is truncated, this
    /// becomes `u64::MAX`, which means that the newest membership is unknown.
    members: Option<u64>,
    /// The sequence number of the newest append.
    appended: u64,
    /// The sequence number of the newest append that has been written to the device.
    written: u64,
}

/// Where a read finds its entries.
enum EntrySource {
    Memory(Vec<Record>),
    Device(Range<u64>),
}

impl LogView {
    pub(crate) fn new(
        log: LogKey,
        device: Arc<dyn LogDevice>,
        tail_bytes: usize,
        from: RecoveredLog,
    ) -> Self {
        let RecoveredLog {
            vote,
            committed,
            purged,
            first,
            last,
        } = from;
        let first = first.unwrap_or_else(|| purged.map_or(0, |purged| purged.index + 1));
        let state = State {
            vote,
            committed,
            purged,
            first,
            last: last.max(purged),
            tail: VecDeque::new(),
            tail_bytes: 0,
            wanted_from: 0,
            members: None,
            appended: 0,
            written: 0,
        };
        Self {
            log,
            device,
            tail_bytes,
            state: Mutex::new(state),
            on_written: Notify::new(),
        }
    }

    pub(crate) fn vote(&self) -> Option<StoredVote> {
        self.state.lock().vote
    }

    pub(crate) fn set_vote(&self, vote: StoredVote) {
        self.state.lock().vote = Some(vote);
    }

    pub(crate) fn committed(&self) -> Option<LogPosition> {
        self.state.lock().committed
    }

    pub(crate) fn set_committed(&self, committed: Option<LogPosition>) {
        self.state.lock().committed = committed;
    }

    /// Returns the last purged position, and the position of the last entry. Without entries, both are the last purged
    /// position.
    pub(crate) fn bounds(&self) -> (Option<LogPosition>, Option<LogPosition>) {
        let state = self.state.lock();
        (state.purged, state.last)
    }

    /// Indexes of the existing entries in `range`.
    pub(crate) fn existing(&self, range: &Range<u64>) -> Range<u64> {
        let state = self.state.lock();
        let end = state.last.map_or(state.first, |last| last.index + 1);
        range.start.max(state.first)..range.end.min(end)
    }

    /// Returns whether the membership at `index` is known to still be the newest one.
    pub(crate) fn has_no_members_after(&self, index: Option<u64>) -> bool {
        self.state.lock().members <= index
    }

    /// Makes `records` readable, and returns the number of this append. Fails if the records would leave a gap in the
    /// log.
    pub(crate) fn append(&self, records: &[Record]) -> io::Result<u64> {
        let mut state = self.state.lock();
        for record in records {
            match state.last {
                Some(last) if record.position.index != last.index + 1 => {
                    return Err(io::Error::new(
                        io::ErrorKind::InvalidInput,
                        format!("{}: entry {} cannot follow {last}", self.log, record.position),
                    ));
                }
                Some(_) => {}
                // An empty log starts at its first entry's index. In Raft that is 0, but openraft's test suite uses
                // other indexes.
                None => state.first = record.position.index,
            }
            state.last = Some(record.position);
            if record.kind == EntryKind::Membership {
                state.members = Some(record.position.index);
            }
            state.tail_bytes += record.cost();
            let number = state.appended + 1;
            state.tail.push_back((record.clone(), number));
        }
        state.appended += 1;
        Ok(state.appended)
    }

    /// Records that the device has everything up to this append, so that those entries may leave memory.
    pub(crate) fn written(&self, append: u64) {
        let mut state = self.state.lock();
        state.written = state.written.max(append);
        self.evict(&mut state);
        drop(state);
        self.on_written.notify_waiters();
    }

    /// Waits until the device has all entries that were appended before this call.
    pub(crate) async fn until_written(&self) {
        let appended = self.state.lock().appended;
        loop {
            let next_write = self.on_written.notified();
            if self.state.lock().written >= appended {
                return;
            }
            next_write.await;
        }
    }

    /// Lets the entries up to `index` leave memory once they are written. They can still be read, from the device.
    pub(crate) fn release(&self, index: u64) {
        let mut state = self.state.lock();
        state.wanted_from = state.wanted_from.max(index.saturating_add(1));
        self.evict(&mut state);
    }

    /// Returns whether this replica's last vote was for itself, which means that it is or was a candidate or the leader
    /// in that term.
    pub(crate) fn has_voted_for_itself(&self) -> bool {
        self.vote().is_some_and(|vote| vote.voted_for == self.log.replica)
    }

    /// Drops written entries from memory if they have been released, or while the tail exceeds `tail_bytes`.
    fn evict(&self, state: &mut State) {
        while let Some((record, number)) = state.tail.front()
            && *number <= state.written
            && (state.tail_bytes > self.tail_bytes || record.position.index < state.wanted_from)
        {
            state.tail_bytes -= record.cost();
            state.tail.pop_front();
        }
    }

    /// Forgets the entries after `last`, if there are any. Returns the index that follows `last`, or 0 if `last` is
    /// `None`.
    pub(crate) fn truncate(&self, last: Option<LogPosition>) -> u64 {
        let mut state = self.state.lock();
        let from = last.map_or(0, |last| last.index + 1);
        if state.last.is_none_or(|newest| newest.index < from) {
            return from;
        }
        while state
            .tail
            .back()
            .is_some_and(|(record, _)| record.position.index >= from)
        {
            if let Some((record, _)) = state.tail.pop_back() {
                state.tail_bytes -= record.cost();
            }
        }
        state.last = last.max(state.purged);
        if state.members.is_some_and(|members| members >= from) {
            state.members = Some(u64::MAX);
        }
        from
    }

    /// Forgets entries up to `upto`; returns the indexes that were not purged before.
    pub(crate) fn purge(&self, upto: LogPosition) -> Range<u64> {
        let mut state = self.state.lock();
        let from = state.first;
        while state
            .tail
            .front()
            .is_some_and(|(record, _)| record.position.index <= upto.index)
        {
            if let Some((record, _)) = state.tail.pop_front() {
                state.tail_bytes -= record.cost();
            }
        }
        state.purged = state.purged.max(Some(upto));
        state.first = upto.index + 1;
        if state.last.is_none_or(|last| last.index <= upto.index) {
            state.last = Some(upto);
            // The purge reaches the end of the log, so no entry in memory is needed any more.
            state.tail.clear();
            state.tail_bytes = 0;
        }
        from..(upto.index + 1).max(from)
    }

    /// Returns existing entries from `range.start` on, up to `max_bytes` but at least one if any exists. The result may
    /// be shorter than both limits allow, because a read from the device stops where the entries in memory begin.
    pub(crate) async fn read(
        self: &Arc<Self>,
        range: Range<u64>,
        max_bytes: usize,
    ) -> io::Result<Vec<Record>> {
        match self.find(range, max_bytes) {
            EntrySource::Memory(records) => Ok(records),
            EntrySource::Device(range) => {
                let view = self.clone();
                crate::offload::run_blocking(move || view.device.read(view.log, range, max_bytes)).await?
            }
        }
    }

    fn find(&self, range: Range<u64>, max_bytes: usize) -> EntrySource {
        let state = self.state.lock();
        let end = state
            .last
            .map_or(state.first, |last| last.index + 1)
            .min(range.end);
        let start = range.start.max(state.first);
        if start >= end {
            return EntrySource::Memory(Vec::new());
        }
        let in_memory = state
            .tail
            .front()
            .map_or(u64::MAX, |(record, _)| record.position.index);
        if start < in_memory {
            return EntrySource::Device(start..end.min(in_memory));
        }
        let mut bytes = 0;
        let mut records = Vec::new();
        // The tail has no holes, so an entry's offset follows from its index.
        for (record, _) in state
            .tail
            .range((start - in_memory) as usize..(end - in_memory) as usize)
        {
            bytes += record.cost();
            if bytes > max_bytes && !records.is_empty() {
                break;
            }
            records.push(record.clone());
        }
        EntrySource::Memory(records)
    }
}
