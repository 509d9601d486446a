//! Decides in which order and at what rate a tenant's notifications are attempted. Each integration has its own queue.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use quorate_backoff::Backoff;
use quorate_notifier::Outcome;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_util::sync::CancellationToken;

/// The maximum number of concurrent attempts to one integration.
const MAX_OF_QUEUE: usize = 64;
/// The maximum number of concurrent attempts of a tenant. An integration may always run one attempt, even beyond this
/// limit.
const MAX_OF_TENANT: usize = 256;
/// The number of consecutive failures after which an integration counts as down. It then gets only one attempt at a
/// time, with pauses in between.
const DOWN_AFTER: u32 = 64;
const DOWN_PAUSE_MS: i64 = 100;
/// The backoff between two attempts of one notification.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));

/// A receiver, and the position of an integration in it.
pub(super) type IntegrationId = (Arc<str>, u32);

/// A notification that waits for an attempt.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QueuedNotification {
    pub(super) id: String,
    pub(super) integration_id: IntegrationId,
    /// The `alertname` of the notification's first alert, or of its group if the alerts aren't in memory.
    pub(super) topic: String,
    /// How many attempts have been made.
    pub(super) attempts: u32,
}

/// The result of an attempt, for the tenant's worker.
pub(super) struct AttemptResult {
    pub(super) ticket: QueuedNotification,
    /// The outcome, or `None` if nothing was sent because the leadership wasn't confirmed or the attempt was cancelled.
    pub(super) outcome: Option<Outcome>,
    /// Signalled when the outcome has been committed.
    pub(super) noted: oneshot::Sender<()>,
}

/// A limit on how many attempts may use the CPU at a time. Templates can be costly, and must not starve other tenants.
struct Threads<const COUNT: usize>(Arc<Semaphore>);

impl<const COUNT: usize> Default for Threads<COUNT> {
    fn default() -> Self {
        Threads(Arc::new(Semaphore::new(COUNT)))
    }
}

#[derive(Default)]
struct Queue {
    /// The waiting notifications, keyed by their `topic`. Topics are served round-robin, so that one alert doesn't wait
    /// behind a storm of another alert.
    by_topic: BTreeMap<String, VecDeque<QueuedNotification>>,
    last_topic: String,
    running: usize,
    failures: u32,
    paused_until_ms: i64,
    thread: Threads<1>,
}

impl Queue {
    fn has_room(&self, running_of_tenant: usize) -> bool {
        let is_free =
            self.failures < DOWN_AFTER && self.running < MAX_OF_QUEUE && running_of_tenant < MAX_OF_TENANT;
        !self.by_topic.is_empty() && (self.running == 0 || is_free)
    }

    fn pop(&mut self) -> Option<QueuedNotification> {
        use std::ops::Bound::{Excluded, Unbounded};
        let after = self
            .by_topic
            .range::<str, _>((Excluded(self.last_topic.as_str()), Unbounded));
        self.last_topic = after.chain(&self.by_topic).next()?.0.clone();
        let tickets = self.by_topic.get_mut(&self.last_topic)?;
        let ticket = tickets.pop_front();
        if tickets.is_empty() {
            self.by_topic.remove(&self.last_topic);
        }
        ticket
    }
}

pub(super) struct Outbox {
    /// The ids of notifications that the previous leader may still be sending.
    pub(super) held: Vec<String>,
    pub(super) results: mpsc::UnboundedReceiver<AttemptResult>,
    pub(super) reporter: mpsc::UnboundedSender<AttemptResult>,
    /// The cancellation token of each claimed attempt, keyed by the id of its notification. An attempt is *claimed*
    /// once its notification is marked as being sent. A cancelled attempt doesn't begin to send.
    pub(super) claimed: HashMap<String, CancellationToken>,
    /// Cancelled when the worker ends.
    ended: CancellationToken,
    queues: HashMap<IntegrationId, Queue>,
    /// The notifications that wait for a retry, sorted by the time of their next attempt.
    later: BTreeSet<(i64, QueuedNotification)>,
    running: usize,
    threads: Threads<2>,
}

impl Drop for Outbox {
    fn drop(&mut self) {
        self.ended.cancel();
    }
}

impl Outbox {
    pub(super) fn new(held: Vec<String>) -> Outbox {
        let (reporter, results) = mpsc::unbounded_channel();
        Outbox {
            held,
            results,
            reporter,
            claimed: HashMap::new(),
            ended: CancellationToken::new(),
            queues: HashMap::new(),
            later: BTreeSet::new(),
            running: 0,
            threads: Threads::default(),
        }
    }

    pub(super) fn push(&mut self, ticket: QueuedNotification) {
        let queue = self.queues.entry(ticket.integration_id.clone()).or_default();
        queue
            .by_topic
            .entry(ticket.topic.clone())
            .or_default()
            .push_back(ticket);
    }

    /// Queues a notification for a retry, after a wait that doubles with each attempt.
    pub(super) fn push_later(&mut self, ticket: QueuedNotification, now_ms: i64) {
        // There is no jitter, so that a simulated run repeats exactly. The queues limit how many attempts coincide.
        let wait_ms = BACKOFF.ceiling(ticket.attempts).as_millis() as i64;
        self.later.insert((now_ms + wait_ms, ticket));
    }

    /// Registers a claimed attempt, and returns the token that cancels it.
    ///
    /// An escalation is cancelled when the worker ends, because an acknowledgement that the next leader receives
    /// couldn't stop it. Other attempts continue, because with `on_doubt: drop` the next leader would not repeat them.
    pub(super) fn token(&mut self, id: &str, is_escalation: bool) -> CancellationToken {
        let token = if is_escalation {
            self.ended.child_token()
        } else {
            CancellationToken::new()
        };
        self.claimed.insert(id.to_owned(), token.clone());
        token
    }

    /// Cancels the claimed attempts that have become unnecessary, unless they have already begun to send (ALR-7).
    pub(super) fn cancel(&self, is_needless: impl Fn(&String) -> bool) {
        for (_, attempt) in self.claimed.iter().filter(|(id, _)| is_needless(id)) {
            attempt.cancel();
        }
    }

    /// Drops all waiting notifications and the recorded state of all receivers. It is called after the configuration
    /// has changed.
    pub(super) fn clear(&mut self) {
        self.later.clear();
        self.queues.retain(|_, queue| {
            *queue = Queue {
                running: queue.running,
                ..Queue::default()
            };
            queue.running > 0
        });
    }

    /// Offers each due notification to `begin`, which returns whether it starts an attempt. `begin` also gets the CPU
    /// permits of the integration and of the tenant.
    pub(super) fn take_due(
        &mut self,
        now_ms: i64,
        mut begin: impl FnMut(QueuedNotification, [Arc<Semaphore>; 2]) -> bool,
    ) {
        while self.later.first().is_some_and(|(at_ms, _)| *at_ms <= now_ms)
            && let Some((_, ticket)) = self.later.pop_first()
        {
            self.push(ticket);
        }
        for queue in self
            .queues
            .values_mut()
            .filter(|queue| queue.paused_until_ms <= now_ms)
        {
            while queue.has_room(self.running)
                && let Some(ticket) = queue.pop()
            {
                if begin(ticket, [queue.thread.0.clone(), self.threads.0.clone()]) {
                    queue.running += 1;
                    self.running += 1;
                }
            }
        }
    }

    /// Records the end of an attempt. `is_up` says whether the integration works. No further attempt is made to the
    /// integration before `pause_until_ms`.
    pub(super) fn ended(
        &mut self,
        integration_id: &IntegrationId,
        is_up: bool,
        pause_until_ms: i64,
        now_ms: i64,
    ) {
        self.running -= 1;
        let Some(queue) = self.queues.get_mut(integration_id) else {
            return;
        };
        queue.running -= 1;
        queue.failures = if is_up {
            0
        } else {
            queue.failures.saturating_add(1)
        };
        let pause_ms = if queue.failures < DOWN_AFTER {
            0
        } else {
            DOWN_PAUSE_MS
        };
        queue.paused_until_ms = queue.paused_until_ms.max(pause_until_ms).max(now_ms + pause_ms);
    }

    /// Whether an attempt is running, or begins after the next commit.
    pub(super) fn is_sending(&self) -> bool {
        self.running > 0
    }

    /// Returns when the next attempt is due, in Unix milliseconds. When a running attempt ends, another may become due
    /// before that time.
    pub(super) fn next_ms(&self) -> Option<i64> {
        let queues = self.queues.values().filter(|queue| queue.has_room(self.running));
        let later = self.later.first().map(|(at_ms, _)| *at_ms);
        queues.map(|queue| queue.paused_until_ms).chain(later).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push(outbox: &mut Outbox, receiver: &str, topic: &str, count: usize) {
        for number in 0..count {
            outbox.push(QueuedNotification {
                id: number.to_string(),
                integration_id: (receiver.into(), 0),
                topic: topic.to_owned(),
                attempts: 0,
            });
        }
    }

    fn due(outbox: &mut Outbox, now_ms: i64) -> Vec<QueuedNotification> {
        let mut tickets = Vec::new();
        outbox.take_due(now_ms, |ticket, _| {
            tickets.push(ticket);
            true
        });
        tickets
    }

    #[test]
    fn neither_hanging_receivers_nor_a_storm_hold_up_another_alert() {
        let mut outbox = Outbox::new(Vec::new());
        for receiver in ["a", "b", "c", "d"] {
            push(&mut outbox, receiver, "Storm", 1_000);
        }
        assert_eq!(due(&mut outbox, 0).len(), MAX_OF_TENANT);
        assert_eq!(outbox.next_ms(), None);
        push(&mut outbox, "e", "Storm", 5);
        assert_eq!(due(&mut outbox, 0).len(), 1);
        push(&mut outbox, "a", "Urgent", 1);
        (0..2).for_each(|_| outbox.ended(&("a".into(), 0), true, 0, 0));
        outbox.ended(&("e".into(), 0), true, 1, 0);
        assert!(due(&mut outbox, 0).iter().any(|ticket| ticket.topic == "Urgent"));
    }

    #[test]
    fn the_end_of_a_worker_cancels_only_its_escalations() {
        let mut outbox = Outbox::new(Vec::new());
        let tokens = [outbox.token("a", true), outbox.token("b", false)];
        assert!(!tokens[0].is_cancelled());
        drop(outbox);
        assert_eq!(tokens.map(|token| token.is_cancelled()), [true, false]);
    }

    #[test]
    fn a_receiver_that_is_down_is_tried_slowly_until_it_answers() {
        let mut outbox = Outbox::new(Vec::new());
        let integration_id = ("a".into(), 0);
        push(&mut outbox, "a", "Storm", 1_000);
        for _ in due(&mut outbox, 0) {
            outbox.ended(&integration_id, false, 0, 0);
        }
        assert_eq!(outbox.next_ms(), Some(DOWN_PAUSE_MS));
        assert_eq!(due(&mut outbox, DOWN_PAUSE_MS).len(), 1);
        outbox.ended(&integration_id, true, 0, DOWN_PAUSE_MS);
        assert_eq!(due(&mut outbox, DOWN_PAUSE_MS).len(), MAX_OF_QUEUE);
    }
}
