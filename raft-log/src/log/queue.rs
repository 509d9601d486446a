//! The queue of operations that wait for the log writer.
//!
//! An operation that must become durable wakes the writer. An operation that only has to be written in order, like a
//! commit index, waits for the next durable one, because a separate write would waste a system call and two context
//! switches.
//!
//! A sync takes longer the more bytes it covers, so a batch takes only a few entries of the low lane. Later operations
//! overtake the remaining low-lane entries, until those entries have waited for `low_deadline`. The operations of one
//! log keep their order, and a rider (`DeviceOp::Rider`) never overtakes another operation (RFT-18).

use std::collections::VecDeque;
use std::time::Duration;

use openraft::AsyncRuntime;
use parking_lot::{Condvar, Mutex};
use quorate_lanes::Lane;
use tokio::sync::Notify;

use super::request::Request;
use crate::config::LogOptions;
use crate::position::LogKey;

/// An operation that needs no sync waits to be written together with one that does. This is the approximate limit of
/// that wait.
const MAX_DELAY: Duration = Duration::from_secs(1);

/// How long a writer that was idle waits for more entries before it writes. The nodes' periodic work is aligned in
/// time, so entries from this node and from its peers tend to arrive together. This halves the number of syncs.
const GATHER: Duration = Duration::from_millis(1);

pub(super) struct Queue {
    options: LogOptions,
    state: Mutex<State>,
    /// Wakes a writer that is a thread.
    thread: Condvar,
    /// Wakes a writer that is a task.
    task: Notify,
}

#[derive(Default)]
struct State {
    /// The queued operations, each with the value of `busy` at its arrival.
    waiting: VecDeque<(Request, Duration)>,
    /// The total time spent writing batches. `low_deadline` is measured by this time instead of by a clock. That is
    /// accurate enough, because an append waits for long only while the writer is busy.
    busy: Duration,
    /// The number of queued operations that need a sync.
    urgent: usize,
    closed: bool,
}

/// The result of polling the queue.
enum Look {
    Batch(Vec<Request>),
    /// No queued operation has to be written yet.
    NothingUrgent,
    Closed,
}

impl Queue {
    pub(super) fn new(options: &LogOptions) -> Queue {
        Queue {
            options: options.clone(),
            state: Mutex::default(),
            thread: Condvar::new(),
            task: Notify::new(),
        }
    }

    /// Notes how long the last batch took.
    pub(super) fn wrote(&self, took: Duration) {
        self.state.lock().busy += took;
    }

    /// Adds an operation. Returns false if the writer has ended.
    pub(super) fn push(&self, request: Request) -> bool {
        let mut state = self.state.lock();
        if state.closed {
            return false;
        }
        // Only the first urgent operation has to wake the writer.
        let wakes = request.sync && state.urgent == 0;
        state.urgent += usize::from(request.sync);
        let came = state.busy;
        state.waiting.push_back((request, came));
        drop(state);
        if wakes {
            self.thread.notify_one();
            self.task.notify_one();
        }
        true
    }

    /// Closes the queue, so that new operations are refused. The writer still gets the operations that are already
    /// queued.
    pub(super) fn close(&self) {
        self.state.lock().closed = true;
        self.thread.notify_one();
        self.task.notify_one();
    }

    /// Closes the queue and drops the queued operations, because nobody will write them.
    pub(super) fn abandon(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        state.urgent = 0;
        let waiting = std::mem::take(&mut state.waiting);
        // Unlock first, because dropping an operation wakes the task that waits for it, and that task must not find the
        // queue locked.
        drop(state);
        drop(waiting);
    }

    /// Blocks the thread until the next batch is due, and returns it. Returns `None` when the queue is closed and
    /// empty.
    pub(super) fn next_blocking(&self) -> Option<Vec<Request>> {
        let mut state = self.state.lock();
        let mut may_wait = true;
        loop {
            match state.look(&self.options, may_wait) {
                Look::Batch(batch) => return Some(batch),
                Look::Closed => return None,
                Look::NothingUrgent => may_wait = !self.thread.wait_for(&mut state, MAX_DELAY).timed_out(),
            }
            if state.urgent > 0 {
                self.thread.wait_for(&mut state, GATHER);
            }
        }
    }

    /// Like [`next_blocking`](Self::next_blocking), for a task.
    pub(super) async fn next<R: AsyncRuntime>(&self) -> Option<Vec<Request>> {
        let mut may_wait = true;
        loop {
            let look = self.state.lock().look(&self.options, may_wait);
            match look {
                Look::Batch(batch) => return Some(batch),
                Look::Closed => return None,
                Look::NothingUrgent => may_wait = R::timeout(MAX_DELAY, self.task.notified()).await.is_ok(),
            }
        }
    }
}

impl State {
    fn look(&mut self, options: &LogOptions, may_wait: bool) -> Look {
        if self.waiting.is_empty() && self.closed {
            return Look::Closed;
        }
        let due = self.urgent > 0 || self.closed || !may_wait;
        if self.waiting.is_empty() || !due {
            return Look::NothingUrgent;
        }
        Look::Batch(self.take_batch(options))
    }

    /// Takes the next batch from the queue. The batch has at least one operation, unless the queue is empty.
    fn take_batch(&mut self, options: &LogOptions) -> Vec<Request> {
        let is_high_append = |request: &Request| request.lane == Lane::High && request.bytes > 0;
        let high_waits = self.waiting.iter().any(|(request, _)| is_high_append(request));
        let mut batch = Vec::with_capacity(self.waiting.len());
        let mut high_bytes = 0;
        let mut low_bytes = 0;
        let mut overtaken = VecDeque::new();
        let mut overtaken_logs = Vec::<LogKey>::new();
        while high_bytes < options.max_batch_bytes
            && let Some((request, came)) = self.waiting.pop_front()
        {
            let log = request.op.log();
            let is_in_order = log.map_or(overtaken.is_empty(), |log| !overtaken_logs.contains(&log));
            let is_in_order = is_in_order || quorate_fault::mutant!("log_overtakes_itself");
            let fits = match request.lane {
                Lane::High => true,
                Lane::Low if self.busy - came >= options.low_deadline => low_bytes < options.max_batch_bytes,
                // Once an append has been left behind, take no later low-lane append. Otherwise small appends could
                // keep a large one waiting until its deadline.
                Lane::Low if !overtaken.is_empty() => false,
                Lane::Low if low_bytes == 0 && !high_waits => true,
                Lane::Low => low_bytes + request.bytes <= options.low_batch_bytes,
            };
            if is_in_order && fits {
                match request.lane {
                    Lane::High => high_bytes += request.bytes,
                    Lane::Low => low_bytes += request.bytes,
                }
                self.urgent -= usize::from(request.sync);
                batch.push(request);
            } else {
                overtaken_logs.extend(log.filter(|_| is_in_order));
                overtaken.push_back((request, came));
            }
        }
        while let Some(waiting) = overtaken.pop_back() {
            self.waiting.push_front(waiting);
        }
        batch
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;

    use super::*;
    use crate::TokioRuntime;
    use crate::log::DeviceOp;

    const DEADLINE: Duration = Duration::from_millis(50);

    fn queue() -> Queue {
        Queue::new(&LogOptions {
            max_batch_bytes: 1_000,
            low_batch_bytes: 100,
            low_deadline: DEADLINE,
            ..LogOptions::default()
        })
    }

    /// Queues an operation. Group 1 is in the high lane, and later groups in the low lane. Group 0 stands for a rider,
    /// and an operation of 0 bytes for a vote.
    fn push(queue: &Queue, group: u32, bytes: usize) {
        let op = match group {
            0 => DeviceOp::Rider(Vec::new()),
            _ => DeviceOp::Committed(LogKey { group, replica: 1 }, None),
        };
        let lane = if group > 1 && bytes > 0 {
            Lane::Low
        } else {
            Lane::High
        };
        assert!(queue.push(Request {
            lane,
            ..Request::new(op, true, bytes)
        }));
    }

    /// The groups and bytes of the next batch.
    fn take(queue: &Queue) -> Vec<(u32, usize)> {
        let describe = |request: &Request| (request.op.log().map_or(0, |log| log.group), request.bytes);
        queue.next_blocking().unwrap().iter().map(describe).collect()
    }

    fn batches(requests: &[(u32, usize)]) -> Vec<Vec<(u32, usize)>> {
        let queue = queue();
        requests
            .iter()
            .for_each(|(group, bytes)| push(&queue, *group, *bytes));
        std::iter::from_fn(|| {
            let is_empty = queue.state.lock().waiting.is_empty();
            (!is_empty).then(|| take(&queue))
        })
        .collect()
    }

    #[test]
    fn the_high_lane_overtakes_all_but_a_few_bytes_of_the_low_one() {
        assert_eq!(
            batches(&[(2, 60), (3, 40), (2, 1), (3, 500), (2, 500), (1, 10)]),
            [
                vec![(2, 60), (3, 40), (1, 10)],
                vec![(2, 1)],
                vec![(3, 500)],
                vec![(2, 500)]
            ]
        );
        assert_eq!(batches(&[(2, 101), (1, 10)]), [[(1, 10)], [(2, 101)]]);
    }

    #[test]
    fn a_vote_waits_only_for_its_own_log_and_a_rider_for_all() {
        assert_eq!(
            batches(&[(2, 500), (2, 0), (3, 0), (0, 0), (1, 10)]),
            [vec![(3, 0), (1, 10)], vec![(2, 500), (2, 0), (0, 0)]]
        );
    }

    #[test]
    fn at_its_deadline_the_low_lane_gets_a_full_batch_beside_the_high_one() {
        let queue = queue();
        (0..3).for_each(|_| push(&queue, 2, 500));
        for _ in 0..2 {
            push(&queue, 1, 10);
            assert_eq!(take(&queue), [(1, 10)]);
            queue.wrote(DEADLINE / 2);
        }
        push(&queue, 1, 10);
        assert_eq!(take(&queue), [(2, 500), (2, 500), (1, 10)]);
    }

    proptest! {
        /// RFT-18
        #[test]
        fn each_log_keeps_its_order_and_nothing_starves(
            steps in prop::collection::vec((0..5u32, prop_oneof![Just(0), 1..700usize], prop::option::of(0..40u64)), 1..60),
        ) {
            let queue = queue();
            let mut waiting = Vec::new();
            let mut steps = steps.into_iter();
            let mut now = Duration::ZERO;
            loop {
                let took_ms = match steps.next() {
                    Some((group, bytes, took_ms)) => {
                        let bytes = if group == 0 { 0 } else { bytes };
                        push(&queue, group, bytes);
                        waiting.push(((group, bytes), now));
                        took_ms
                    }
                    None if waiting.is_empty() => break,
                    None => Some(0),
                };
                let Some(took) = took_ms.map(Duration::from_millis) else { continue };
                let batch = take(&queue);
                let (oldest, came) = waiting[0];
                prop_assert!(!batch.is_empty());
                prop_assert!(now - came < DEADLINE || batch[0] == oldest);
                for taken in batch {
                    let is_next = |((group, _), _): &((u32, usize), Duration)| taken.0 == 0 || *group == taken.0;
                    prop_assert_eq!(waiting.remove(waiting.iter().position(is_next).unwrap()).0, taken);
                }
                queue.wrote(took);
                now += took;
            }
            prop_assert_eq!(queue.state.lock().urgent, 0);
        }
    }

    fn request(sync: bool, bytes: usize) -> Request {
        let log = LogKey { group: 1, replica: 1 };
        Request::new(DeviceOp::Committed(log, None), sync, bytes)
    }

    #[tokio::test]
    async fn what_can_wait_goes_with_what_cannot() {
        let queue = Arc::new(queue());
        assert!(queue.push(request(false, 0)) && queue.push(request(false, 0)));
        let taking = queue.clone();
        let taken = tokio::spawn(async move { taking.next::<TokioRuntime>().await });
        assert!(queue.push(request(true, 10)));
        assert_eq!(taken.await.unwrap().map(|batch| batch.len()), Some(3));
    }

    #[test]
    fn a_batch_ends_at_its_size_and_a_closed_queue_is_emptied() {
        let queue = queue();
        for _ in 0..5 {
            assert!(queue.push(request(true, 400)));
        }
        assert!(queue.push(request(false, 0)));
        queue.close();
        assert!(!queue.push(request(true, 1)), "nothing is taken any more");
        let mut sizes = Vec::new();
        while let Some(batch) = queue.next_blocking() {
            sizes.push(batch.len());
        }
        assert_eq!(sizes, [3, 3]);
    }

    #[test]
    fn what_can_wait_does_not_wait_for_ever() {
        let queue = queue();
        assert!(queue.push(request(false, 0)));
        assert_eq!(queue.next_blocking().map(|batch| batch.len()), Some(1));
    }
}
