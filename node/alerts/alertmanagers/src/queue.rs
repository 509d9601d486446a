//! The alerts that wait for one Alertmanager.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use quorate_series::Labels;

use crate::alert::Alert;

/// Prometheus's `--alertmanager.notification-batch-size`.
pub(crate) const MAX_BATCH_ALERTS: usize = 256;
/// Once a batch has reached this size, no more alerts are added to it. The size is well below 1 MiB, because proxies
/// often refuse larger bodies.
const BATCH_BYTES: usize = 512 << 10;
/// The maximum size of the alerts in a queue. Much of that memory is shared with the rules and with other queues.
pub(crate) const MAX_BYTES: usize = 512 << 20;

/// A queue of alerts, the oldest first. A newer state of an alert replaces the older one. So the queue of an
/// Alertmanager that is down doesn't keep growing, and the Alertmanager later gets only current states.
pub(crate) struct Queue {
    order: VecDeque<Labels>,
    alerts: HashMap<Labels, Arc<Alert>>,
    bytes: usize,
    max_alerts: usize,
    /// How often the queue was cleared.
    epoch: u64,
}

/// The alerts of one request.
pub(crate) struct Batch {
    pub alerts: Vec<Arc<Alert>>,
    /// How many alerts were left out because they had expired.
    pub expired: u64,
    epoch: u64,
}

impl Queue {
    pub(crate) fn new(max_alerts: usize) -> Queue {
        Queue {
            order: VecDeque::new(),
            alerts: HashMap::new(),
            bytes: 0,
            max_alerts,
            epoch: 0,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.order.len()
    }

    /// Queues an alert. Returns how many old alerts were dropped to make room.
    pub(crate) fn push(&mut self, alert: Arc<Alert>) -> u64 {
        self.bytes += alert.bytes();
        match self.alerts.entry(alert.labels.clone()) {
            Entry::Occupied(mut older) => self.bytes -= older.insert(alert).bytes(),
            Entry::Vacant(vacant) => self.order.push_back(vacant.insert(alert).labels.clone()),
        }
        let mut dropped = 0;
        while (self.len() > self.max_alerts || self.bytes > MAX_BYTES) && self.pop().is_some() {
            dropped += 1;
        }
        dropped
    }

    pub(crate) fn take_batch(&mut self, now_ms: i64) -> Batch {
        let mut alerts = Vec::new();
        let mut expired = 0;
        let mut bytes = 0;
        while alerts.len() < MAX_BATCH_ALERTS
            && bytes < BATCH_BYTES
            && let Some(alert) = self.pop()
        {
            if alert.has_expired(now_ms) {
                expired += 1;
            } else {
                bytes += alert.bytes();
                alerts.push(alert);
            }
        }
        if self.order.is_empty() {
            // Releases the memory that a burst of alerts took.
            self.order.shrink_to(MAX_BATCH_ALERTS);
            self.alerts.shrink_to(MAX_BATCH_ALERTS);
        }
        Batch {
            alerts,
            expired,
            epoch: self.epoch,
        }
    }

    /// Queues a failed batch again. It goes behind all other alerts, in case the batch itself caused the failure. An
    /// alert is skipped if a newer state of it is queued, and the whole batch is skipped if the queue was cleared
    /// meanwhile. Returns how many alerts were dropped to make room.
    pub(crate) fn put_back(&mut self, batch: Batch) -> u64 {
        let mut dropped = 0;
        for alert in batch.alerts {
            if batch.epoch == self.epoch && !self.alerts.contains_key(&alert.labels) {
                dropped += self.push(alert);
            }
        }
        dropped
    }

    /// Forgets all alerts, including those of a batch that is being sent.
    pub(crate) fn clear(&mut self) {
        *self = Queue {
            epoch: self.epoch + 1,
            ..Queue::new(self.max_alerts)
        };
    }

    fn pop(&mut self) -> Option<Arc<Alert>> {
        let alert = self.alerts.remove(&self.order.pop_front()?)?;
        self.bytes -= alert.bytes();
        Some(alert)
    }
}
