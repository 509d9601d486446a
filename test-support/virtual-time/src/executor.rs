//! Decides which task runs next, and when the clock advances.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};

use crate::instant::SimInstant;

/// The number of polls at one instant of virtual time after which the tasks are assumed to be in an endless loop.
const MAX_POLLS_AT_ONE_INSTANT: u64 = 10_000_000;

type TaskId = u64;

/// The id of the future that `block_on` was called with.
const MAIN_TASK: TaskId = 0;

/// A timer's deadline, and a number that tells it apart from other timers with that deadline.
pub(crate) type TimerKey = (SimInstant, u64);

thread_local! {
    static CURRENT: RefCell<Option<Arc<Executor>>> = const { RefCell::new(None) };
}

/// The tasks, timers and random numbers of one runtime.
pub(crate) struct Executor {
    /// No future or waker may be polled, woken or dropped under this lock, because each can call the executor.
    state: Mutex<State>,
}

struct State {
    now: SimInstant,
    polls_since_now: u64,
    random: SmallRng,
    /// The last number that was given to a task or a timer.
    last_id: u64,
    /// The unfinished tasks, apart from the main task and the one that is being polled.
    tasks: BTreeMap<TaskId, Task>,
    /// The tasks that have been woken since the last poll began. This is a set because tokio's channels wake their
    /// receivers in an order that differs from run to run.
    woken: BTreeSet<TaskId>,
    runnable: VecDeque<TaskId>,
    timers: BTreeMap<TimerKey, Waker>,
    /// The record of every poll and random number, or `None` if recording is off.
    trace: Option<Vec<String>>,
}

struct Task {
    future: BoxFuture<'static, ()>,
    waker: Waker,
}

impl State {
    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn record(&mut self, event: std::fmt::Arguments<'_>) {
        if let Some(trace) = &mut self.trace {
            trace.push(format!("{:?} {event}", self.now));
        }
    }

    /// Queues the woken tasks in a random order, and returns the first task of the queue.
    fn next_runnable(&mut self) -> Option<TaskId> {
        let mut woken = Vec::from_iter(std::mem::take(&mut self.woken));
        woken.retain(|id| !self.runnable.contains(id));
        woken.shuffle(&mut self.random);
        self.runnable.extend(woken);

        let id = self.runnable.pop_front()?;
        self.record(format_args!("poll {id}"));
        self.polls_since_now += 1;
        assert!(
            self.polls_since_now <= MAX_POLLS_AT_ONE_INSTANT,
            "tasks keep waking each other at {:?}, so the time can't advance",
            self.now
        );
        Some(id)
    }

    /// Advances the clock to the earliest deadline, and returns the wakers of all timers with that deadline.
    fn advance_clock(&mut self) -> Vec<Waker> {
        let Some(&(deadline, _)) = self.timers.keys().next() else {
            panic!("deadlock at {:?}: no task can run, and no timer is set", self.now);
        };
        self.now = deadline;
        self.polls_since_now = 0;
        let due = self.timers.extract_if(..=(deadline, u64::MAX), |_, _| true);
        due.map(|(_, waker)| waker).collect()
    }
}

impl Executor {
    pub(crate) fn new(seed: u64) -> Arc<Self> {
        let state = State {
            now: SimInstant::START,
            polls_since_now: 0,
            random: SmallRng::seed_from_u64(seed),
            last_id: MAIN_TASK,
            tasks: BTreeMap::new(),
            woken: BTreeSet::new(),
            runnable: VecDeque::new(),
            timers: BTreeMap::new(),
            trace: None,
        };
        Arc::new(Self {
            state: Mutex::new(state),
        })
    }

    /// Returns the executor that runs on this thread, if there is one.
    pub(crate) fn try_current() -> Option<Arc<Self>> {
        CURRENT.with_borrow(Option::clone)
    }

    /// Returns the executor that runs on this thread. Panics if there is none.
    pub(crate) fn current() -> Arc<Self> {
        Self::try_current().unwrap_or_else(|| panic!("virtual time exists only within `block_on`"))
    }

    pub(crate) fn now(&self) -> SimInstant {
        self.state.lock().now
    }

    /// Returns a new random number generator, whose seed is drawn from the executor's generator.
    pub(crate) fn fork_random(&self) -> SmallRng {
        let mut state = self.state.lock();
        let seed = state.random.next_u64();
        state.record(format_args!("random {seed}"));
        SmallRng::seed_from_u64(seed)
    }

    pub(crate) fn record_trace(&self, is_on: bool) {
        self.state.lock().trace = is_on.then(Vec::new);
    }

    pub(crate) fn take_trace(&self) -> Vec<String> {
        let mut state = self.state.lock();
        state.trace.as_mut().map(std::mem::take).unwrap_or_default()
    }

    pub(crate) fn new_timer_key(&self, deadline: SimInstant) -> TimerKey {
        (deadline, self.state.lock().next_id())
    }

    /// Sets a timer, or replaces its waker.
    pub(crate) fn set_timer(&self, key: TimerKey, waker: Waker) {
        let replaced = self.state.lock().timers.insert(key, waker);
        drop(replaced);
    }

    pub(crate) fn cancel_timer(&self, key: TimerKey) {
        let removed = self.state.lock().timers.remove(&key);
        drop(removed);
    }

    pub(crate) fn spawn(self: &Arc<Self>, future: BoxFuture<'static, ()>) {
        let mut state = self.state.lock();
        let id = state.next_id();
        let waker = self.waker_of(id);
        state.tasks.insert(id, Task { future, waker });
        state.woken.insert(id);
    }

    /// Runs all tasks until `main` has finished.
    pub(crate) fn block_on<T>(self: &Arc<Self>, main: impl Future<Output = T>) -> T {
        let _entered = Entered::new(self.clone());
        let mut main = pin!(main);
        let main_waker = self.waker_of(MAIN_TASK);
        main_waker.wake_by_ref();
        loop {
            let next = self.state.lock().next_runnable();
            match next {
                Some(MAIN_TASK) => {
                    if let Poll::Ready(output) = main.as_mut().poll(&mut Context::from_waker(&main_waker)) {
                        return output;
                    }
                }
                Some(id) => self.poll_task(id),
                None => {
                    let due = self.state.lock().advance_clock();
                    due.into_iter().for_each(Waker::wake);
                }
            }
        }
    }

    /// Drops all tasks, including those that are spawned by their destructors.
    pub(crate) fn drop_tasks(self: &Arc<Self>) {
        let _entered = Entered::new(self.clone());
        loop {
            let tasks = std::mem::take(&mut self.state.lock().tasks);
            if tasks.is_empty() {
                return;
            }
        }
    }

    fn poll_task(&self, id: TaskId) {
        // Ignore an unknown id, because a task may be woken after it has finished.
        let Some(mut task) = self.state.lock().tasks.remove(&id) else {
            return;
        };
        let polled = task.future.as_mut().poll(&mut Context::from_waker(&task.waker));
        if polled.is_pending() {
            self.state.lock().tasks.insert(id, task);
        }
    }

    fn waker_of(self: &Arc<Self>, id: TaskId) -> Waker {
        let executor = Arc::downgrade(self);
        Waker::from(Arc::new(TaskWaker { executor, id }))
    }
}

struct TaskWaker {
    executor: Weak<Executor>,
    id: TaskId,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        if let Some(executor) = self.executor.upgrade() {
            executor.state.lock().woken.insert(self.id);
        }
    }
}

/// A guard that makes an executor the current one of this thread.
struct Entered {
    previous: Option<Arc<Executor>>,
}

impl Entered {
    fn new(executor: Arc<Executor>) -> Self {
        Self {
            previous: CURRENT.replace(Some(executor)),
        }
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.previous.take());
    }
}
