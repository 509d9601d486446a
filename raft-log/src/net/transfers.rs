//! The state that the large snapshots of all groups of a node share: a rate limit, the admission of incoming snapshots,
//! and counters.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::{AsyncRuntime, Instant};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::bucket::TokenBucket;
use crate::position::{GroupId, LogKey};

/// The maximum number of large snapshots that a node receives at once. One more is admitted if its receiver is a voter,
/// so that restoring a group's majority doesn't have to wait for moves. Together these snapshots use less than a
/// connection's flow-control window, so they never block a small snapshot.
const MAX_INSTALLS: usize = 2;
/// A refusal that repeats is logged this often.
pub(super) const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A function that returns how many bytes of disk space a snapshot of a group may take, or `None` while that is
/// unknown.
pub(crate) type FreeSpace = Box<dyn Fn(GroupId) -> Option<u64> + Send + Sync>;

/// Why a node doesn't accept a snapshot now. The leader offers it again. Variants are sent by position, so new ones
/// must be appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("the node is receiving other snapshots; this one follows them")]
    Busy,
    #[error(
        "the snapshot needs {needed_bytes} more bytes, and the node has room for {free_bytes}; free disk space or \
         memory there, or add a node"
    )]
    NoSpace { needed_bytes: u64, free_bytes: u64 },
}

/// Counters of the large snapshots that a node has sent and received since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TransferStats {
    /// The bytes that the node has sent.
    pub sent_bytes: u64,
    /// The bytes that the node didn't send, because the receiver had kept them from an earlier attempt.
    pub skipped_bytes: u64,
    /// The bytes that the node has received.
    pub received_bytes: u64,
    /// The attempts that the node refused because it was receiving other snapshots.
    pub deferred: u64,
    /// The attempts that the node refused or broke off for lack of disk space.
    pub refused: u64,
}

/// The reservation for one incoming snapshot.
struct Incoming<I> {
    /// The disk space that the snapshot has yet to take.
    needed_bytes: u64,
    /// When the reservation of an accepted offer expires. `None` after the snapshot has begun to arrive.
    expires: Option<I>,
}

/// The large snapshots of one node.
pub(crate) struct Transfers<R: AsyncRuntime> {
    pub(crate) bucket: Arc<TokenBucket<R>>,
    pub(crate) free_space: OnceLock<FreeSpace>,
    pub(super) sent_bytes: AtomicU64,
    pub(super) skipped_bytes: AtomicU64,
    received_bytes: AtomicU64,
    deferred: AtomicU64,
    refused: AtomicU64,
    incoming: Mutex<BTreeMap<LogKey, Incoming<R::Instant>>>,
    warned: Mutex<Option<R::Instant>>,
}

impl<R: AsyncRuntime> Transfers<R> {
    pub(crate) fn new() -> Self {
        Self {
            bucket: Arc::new(TokenBucket::new(0)),
            free_space: OnceLock::new(),
            sent_bytes: AtomicU64::new(0),
            skipped_bytes: AtomicU64::new(0),
            received_bytes: AtomicU64::new(0),
            deferred: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            incoming: Mutex::default(),
            warned: Mutex::default(),
        }
    }

    pub(crate) fn stats(&self) -> TransferStats {
        TransferStats {
            sent_bytes: self.sent_bytes.load(Relaxed),
            skipped_bytes: self.skipped_bytes.load(Relaxed),
            received_bytes: self.received_bytes.load(Relaxed),
            deferred: self.deferred.load(Relaxed),
            refused: self.refused.load(Relaxed),
        }
    }

    /// Reserves a slot and disk space for a snapshot that begins within `begin_timeout`.
    pub(super) fn reserve(
        &self,
        log: LogKey,
        needed_bytes: u64,
        is_voter: bool,
        begin_timeout: Duration,
    ) -> Result<(), Refusal> {
        let now = R::Instant::now();
        let mut incoming = self.incoming.lock();
        incoming.retain(|key, transfer| {
            transfer
                .expires
                .is_none_or(|expires| now < expires && *key != log)
        });
        if incoming.contains_key(&log) || incoming.len() >= MAX_INSTALLS + usize::from(is_voter) {
            self.deferred.fetch_add(1, Relaxed);
            return Err(Refusal::Busy);
        }
        if let Some(free_bytes) = self.free_bytes(log) {
            let take = |free: u64, transfer: &Incoming<_>| free.saturating_sub(transfer.needed_bytes);
            let free_bytes = incoming.values().fold(free_bytes, take);
            if needed_bytes > free_bytes {
                return Err(self.no_space(log, needed_bytes, free_bytes));
            }
        }
        let expires = Some(now + begin_timeout);
        incoming.insert(
            log,
            Incoming {
                needed_bytes,
                expires,
            },
        );
        Ok(())
    }

    /// Admits a snapshot that has begun to arrive. If it has no reservation, because an older version sends it without
    /// an offer, a slot is reserved now. No disk space is reserved then, because the size is unknown.
    pub(super) fn admit(&self, log: LogKey) -> Result<Admitted<'_, R>, Refusal> {
        let was_offered = self.claim(log);
        if !was_offered {
            self.reserve(log, 0, true, WARNING_INTERVAL)?;
            self.claim(log);
        }
        Ok(Admitted {
            transfers: self,
            log,
            was_offered,
        })
    }

    /// Keeps the reservation of `log` from expiring. Returns false if there is no reservation, or if it was already
    /// claimed.
    fn claim(&self, log: LogKey) -> bool {
        let mut incoming = self.incoming.lock();
        incoming
            .get_mut(&log)
            .and_then(|transfer| transfer.expires.take())
            .is_some()
    }

    fn free_bytes(&self, log: LogKey) -> Option<u64> {
        self.free_space.get().and_then(|free_space| free_space(log.group))
    }

    fn no_space(&self, log: LogKey, needed_bytes: u64, free_bytes: u64) -> Refusal {
        let refusal = Refusal::NoSpace {
            needed_bytes,
            free_bytes,
        };
        self.refused.fetch_add(1, Relaxed);
        let mut warned = self.warned.lock();
        if warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *warned = Some(R::Instant::now());
            tracing::warn!(replica = %log, reason = %refusal, "refused a snapshot");
        }
        refusal
    }
}

/// A large snapshot that is arriving. Dropping it frees its slot.
pub(super) struct Admitted<'a, R: AsyncRuntime> {
    transfers: &'a Transfers<R>,
    log: LogKey,
    was_offered: bool,
}

impl<R: AsyncRuntime> Admitted<'_, R> {
    /// Waits until the rate limit allows a chunk to be written. Fails if the disk has filled up since the snapshot was
    /// admitted.
    pub(super) async fn receive(&self, bytes: u64) -> Result<(), Refusal> {
        let transfers = self.transfers;
        transfers.received_bytes.fetch_add(bytes, Relaxed);
        let needed_bytes = transfers
            .incoming
            .lock()
            .get_mut(&self.log)
            .map_or(0, |transfer| {
                transfer.needed_bytes = transfer.needed_bytes.saturating_sub(bytes);
                transfer.needed_bytes
            });
        if transfers.free_bytes(self.log) == Some(0) {
            return Err(transfers.no_space(self.log, needed_bytes + bytes, 0));
        }
        // Throttle only senders that made an offer. An older version would mistake the pauses for a broken transfer,
        // and begin again.
        if self.was_offered && bytes > 0 {
            transfers.bucket.take(bytes).await;
        }
        Ok(())
    }
}

impl<R: AsyncRuntime> Drop for Admitted<'_, R> {
    fn drop(&mut self) {
        self.transfers.incoming.lock().remove(&self.log);
    }
}

#[cfg(test)]
mod tests {
    use quorate_virtual_time::SimRuntime;

    use super::*;

    const BEGIN_TIMEOUT: Duration = Duration::from_secs(10);

    fn log(group: u32) -> LogKey {
        LogKey { group, replica: 7 }
    }

    #[test]
    fn two_snapshots_are_admitted_and_one_more_for_a_voter() {
        SimRuntime::new(1).block_on(async {
            let transfers = Transfers::<SimRuntime>::new();
            let offer = |group, is_voter| transfers.reserve(log(group), 0, is_voter, BEGIN_TIMEOUT);
            assert_eq!([offer(1, false), offer(2, false), offer(2, false)], [Ok(()); 3]);
            let arriving = transfers.admit(log(1)).unwrap();
            assert_eq!([offer(1, true), offer(3, false)], [Err(Refusal::Busy); 2]);
            assert_eq!([offer(3, true), offer(4, true)], [Ok(()), Err(Refusal::Busy)]);
            assert_eq!(transfers.admit(log(4)).err(), Some(Refusal::Busy));
            // The reservation of an offer expires, but that of a snapshot which is already arriving doesn't.
            SimRuntime::sleep(BEGIN_TIMEOUT).await;
            assert_eq!([offer(4, false), offer(5, false)], [Ok(()), Err(Refusal::Busy)]);
            drop(arriving);
            assert_eq!((offer(5, false), transfers.stats().deferred), (Ok(()), 5));
        });
    }

    #[test]
    fn the_space_that_other_snapshots_still_need_is_not_free() {
        SimRuntime::new(1).block_on(async {
            let transfers = Transfers::<SimRuntime>::new();
            let free = Arc::new(AtomicU64::new(100));
            let disk = free.clone();
            assert!(
                transfers
                    .free_space
                    .set(Box::new(move |_| Some(disk.load(Relaxed))))
                    .is_ok()
            );
            let offer = |group, bytes| transfers.reserve(log(group), bytes, false, BEGIN_TIMEOUT);
            let no_space = |needed_bytes, free_bytes| {
                Err(Refusal::NoSpace {
                    needed_bytes,
                    free_bytes,
                })
            };
            assert_eq!([offer(1, 70), offer(2, 40)], [Ok(()), no_space(40, 30)]);
            let arriving = transfers.admit(log(1)).unwrap();
            arriving.receive(50).await.unwrap();
            free.store(60, Relaxed);
            assert_eq!(offer(2, 40), Ok(()));
            free.store(0, Relaxed);
            assert_eq!(arriving.receive(5).await, no_space(20, 0));
        });
    }
}
