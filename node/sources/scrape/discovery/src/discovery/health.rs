//! Tracks which providers of service discovery fail on this node. A *provider* is anything that must be read to find
//! targets, such as a discovery source or a Kubernetes watch. A node with more failures than another gives up its
//! targets (SCR-3).

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_fault::mutant;
use quorate_proto::UNREAD_SOURCE_WEIGHT;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// A provider that has been read before counts as failing only after it has failed for this long, so that a short
/// failure moves no target.
const STALE_AFTER: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Failure {
    /// No read has succeeded since the provider was started.
    Unread,
    /// The reads fail, and the provider counts as stale from this time on.
    StaleAt(Instant),
}

#[derive(Default)]
struct Failures {
    last_id: u64,
    by_provider: BTreeMap<u64, Failure>,
}

/// The counts of a node's providers whose targets are missing or out of date.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FailingProviders {
    /// The number of providers that have not been read since they were started.
    pub unread: u32,
    /// The number of providers that have been failing for several seconds, and keep their last targets.
    pub stale: u32,
}

impl FailingProviders {
    /// Returns the score by which nodes are compared, where higher is worse. An unread provider weighs more than a
    /// stale one, so a node that restarts during an outage counts as worse than the other nodes.
    pub fn weight(self) -> u32 {
        if mutant!("unread_discovery_weighs_nothing") {
            return self.stale;
        }
        self.unread
            .saturating_mul(UNREAD_SOURCE_WEIGHT)
            .saturating_add(self.stale)
    }
}

/// The state of all providers of a node. Clones share it.
#[derive(Clone, Default)]
pub struct DiscoveryHealth(watch::Sender<Failures>);

impl DiscoveryHealth {
    /// Adds a provider. It counts as unread until its first success, or until it is dropped.
    pub fn add_provider(&self) -> ProviderHealth {
        let mut id = 0;
        self.0.send_modify(|failures| {
            failures.last_id += 1;
            id = failures.last_id;
            failures.by_provider.insert(id, Failure::Unread);
        });
        ProviderHealth {
            all: self.clone(),
            id,
            is_read: false,
            stale_at: None,
            recovered_at: None,
        }
    }

    /// The providers that fail now.
    pub fn failing(&self) -> FailingProviders {
        self.count().0
    }

    /// Waits until [`failing`](Self::failing) differs from `seen`.
    pub async fn changed(&self, seen: FailingProviders) {
        let mut changes = self.0.subscribe();
        loop {
            match self.count() {
                (failing, _) if failing != seen => return,
                (_, Some(next_stale_at)) => _ = timeout_at(next_stale_at, changes.changed()).await,
                (_, None) => _ = changes.changed().await,
            }
        }
    }

    /// Counts the failing providers, and returns when the next provider becomes stale.
    fn count(&self) -> (FailingProviders, Option<Instant>) {
        let mut failing = FailingProviders::default();
        let mut next = None::<Instant>;
        let now = Instant::now();
        for failure in self.0.borrow().by_provider.values() {
            match *failure {
                Failure::Unread => failing.unread += 1,
                Failure::StaleAt(at) if at <= now => failing.stale += 1,
                Failure::StaleAt(at) => next = Some(next.map_or(at, |next| next.min(at))),
            }
        }
        (failing, next)
    }

    fn set(&self, id: u64, failure: Option<Failure>) {
        self.0.send_if_modified(|failures| match failure {
            Some(failure) => failures.by_provider.insert(id, failure) != Some(failure),
            None => failures.by_provider.remove(&id).is_some(),
        });
    }
}

/// The entry of one provider in a [`DiscoveryHealth`].
pub struct ProviderHealth {
    all: DiscoveryHealth,
    id: u64,
    is_read: bool,
    /// The time at which the provider becomes stale if its latest run of failures continues.
    stale_at: Option<Instant>,
    /// When the latest run of failures ended.
    recovered_at: Option<Instant>,
}

impl ProviderHealth {
    /// Whether any read has succeeded.
    pub fn is_read(&self) -> bool {
        self.is_read
    }

    /// Records a successful read, after which the provider's targets are up to date.
    pub fn note_success(&mut self) {
        self.is_read = true;
        self.recovered_at.get_or_insert_with(Instant::now);
        self.all.set(self.id, None);
    }

    /// Notes a failed read.
    pub fn note_failure(&mut self) {
        // A provider that fails again soon after a success hasn't recovered, so it keeps its `stale_at`. Consider a
        // server on which lists succeed and watches fail. Without this rule, every attempt would move the leadership of
        // shards, and with it their targets, to another node.
        if self
            .recovered_at
            .take()
            .is_some_and(|at| at.elapsed() >= STALE_AFTER)
        {
            self.stale_at = None;
        }
        let stale_at = *self.stale_at.get_or_insert_with(|| Instant::now() + STALE_AFTER);
        if self.is_read {
            self.all.set(self.id, Some(Failure::StaleAt(stale_at)));
        }
    }
}

impl Drop for ProviderHealth {
    fn drop(&mut self) {
        self.all.set(self.id, None);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    fn counts(health: &DiscoveryHealth) -> (u32, u32) {
        (health.failing().unread, health.failing().stale)
    }

    #[tokio::test(start_paused = true)]
    async fn a_provider_fails_until_it_is_read_and_after_failures_that_last() {
        let health = DiscoveryHealth::default();
        let mut provider = health.add_provider();
        assert_eq!(counts(&health), (1, 0));
        provider.note_failure();
        assert_eq!(counts(&health), (1, 0));
        provider.note_success();
        sleep(STALE_AFTER).await;

        let began = Instant::now();
        provider.note_failure();
        assert_eq!(counts(&health), (0, 0));
        health.changed(FailingProviders::default()).await;
        assert_eq!((counts(&health), began.elapsed()), ((0, 1), STALE_AFTER));

        provider.note_success();
        assert_eq!(counts(&health), (0, 0));
        provider.note_failure();
        assert_eq!(counts(&health), (0, 1), "a relapse counts at once");
        drop(provider);
        assert_eq!(counts(&health), (0, 0));
    }
}
