//! Decides which faults may overlap. Each fault *claims*, or locks, the resources that it breaks, and waits while
//! another fault holds one of them.
//!
//! A fault gets all its claims at once. Conflicting requests are granted in the order of their arrival, so that a fault
//! that needs every process (a power cut of all nodes) is not starved by many faults that need one process each.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A resource that only one fault at a time may break.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Claim {
    /// The process of a node, which is killed, stopped or paused.
    Process(u64),
    /// The permit to stop a process. Only one fault holds it at a time, so that a majority keeps running.
    Majority,
    /// The permit to destroy the data of a node. Only one fault holds it at a time, because otherwise a majority could
    /// lose committed entries.
    Data,
    /// The wall clock of some node.
    Clocks,
    /// The cuts of links between nodes and clients.
    Cuts,
    /// The delay, loss, duplication and reordering of packets.
    Wire,
    /// The bandwidth limits of nodes.
    Rate,
    /// Which connections are reset.
    Resets,
    /// Which ports are closed.
    Firewall,
    /// The disk of a node.
    Disk(u64),
    /// The leadership of shards, moved on purpose.
    Leadership,
    /// How the store treats requests.
    Store,
}

/// The table of all claims.
#[derive(Debug, Default)]
pub struct Claims {
    table: Mutex<Table>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Table {
    next: u64,
    /// The requests that are waiting or granted, in the order of their arrival.
    entries: Vec<Entry>,
}

#[derive(Debug)]
struct Entry {
    ticket: u64,
    wanted: Vec<Claim>,
    granted: bool,
}

/// Claims that are held until this is dropped.
#[derive(Debug)]
pub struct Held<'a> {
    claims: &'a Claims,
    ticket: u64,
}

impl Claims {
    /// Waits at most for `limit` until all of `wanted` are free, and takes them. Returns `None` on a timeout.
    pub fn take(&self, wanted: Vec<Claim>, limit: Duration) -> Option<Held<'_>> {
        let deadline = Instant::now() + limit;
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        let ticket = table.next;
        table.next += 1;
        table.entries.push(Entry {
            ticket,
            wanted,
            granted: false,
        });
        loop {
            if table.grant(ticket) {
                return Some(Held { claims: self, ticket });
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                table.entries.retain(|entry| entry.ticket != ticket);
                self.changed.notify_all();
                return None;
            }
            table = self
                .changed
                .wait_timeout(table, left)
                .unwrap_or_else(PoisonError::into_inner)
                .0;
        }
    }
}

impl Table {
    /// Grants the request with this ticket, unless another request holds one of its claims, or an earlier request waits
    /// for one. Returns whether it was granted.
    fn grant(&mut self, ticket: u64) -> bool {
        let Some(at) = self.entries.iter().position(|entry| entry.ticket == ticket) else {
            return false;
        };
        let mine = &self.entries[at];
        let others = &self.entries;
        let blocked = others
            .iter()
            .filter(|other| other.granted || other.ticket < ticket)
            .filter(|other| other.ticket != ticket)
            .any(|other| other.wanted.iter().any(|claim| mine.wanted.contains(claim)));
        if !blocked {
            self.entries[at].granted = true;
        }
        !blocked
    }
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        let mut table = self.claims.table.lock().unwrap_or_else(PoisonError::into_inner);
        table.entries.retain(|entry| entry.ticket != self.ticket);
        self.claims.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::ZERO;

    #[test]
    fn what_is_held_is_not_given_again() {
        let claims = Claims::default();
        let first = claims
            .take(vec![Claim::Process(1), Claim::Majority], NOW)
            .unwrap();
        assert!(claims.take(vec![Claim::Process(1)], NOW).is_none());
        assert!(
            claims
                .take(vec![Claim::Process(2), Claim::Majority], NOW)
                .is_none()
        );
        assert!(claims.take(vec![Claim::Process(2), Claim::Cuts], NOW).is_some());
        drop(first);
        assert!(claims.take(vec![Claim::Process(1)], NOW).is_some());
    }

    #[test]
    fn whoever_needs_all_is_not_starved() {
        let claims = Claims::default();
        let one = claims.take(vec![Claim::Process(1)], NOW).unwrap();
        std::thread::scope(|scope| {
            let all = vec![Claim::Process(1), Claim::Process(2)];
            let waiting = scope.spawn(|| claims.take(all, Duration::from_secs(30)).is_some());
            let queued = || claims.table.lock().unwrap().entries.len();
            while queued() < 2 {
                std::thread::yield_now();
            }
            // Node 2 is free, but can't be claimed, because the earlier request is waiting for it.
            assert!(claims.take(vec![Claim::Process(2)], NOW).is_none());
            drop(one);
            assert!(waiting.join().unwrap());
        });
        assert!(claims.take(vec![Claim::Process(2)], NOW).is_some());
    }
}
