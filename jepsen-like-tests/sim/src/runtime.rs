//! The simulated runtime. Every task is owned by a [`Life`], which is one run of one node's process.
//!
//! [`NodeRuntime`] wraps [`SimRuntime`]. A task belongs to the life that was being polled when the task was spawned.
//! That allows a process to be killed between any two polls of its tasks: all its futures are dropped together, and
//! none of its code runs again.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_raft_log::AsyncRuntime;
use quorate_virtual_time::{
    Elapsed, SimInstant, SimJoinError, SimJoinHandle, SimRuntime, SimSleep, SimTimeout,
};

/// Why a process has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Death {
    /// The process got SIGKILL. What it wrote to files is kept.
    Killed,
    /// The power was cut. What the process didn't sync may be lost.
    PowerCut,
    /// The process ended itself, because a write or sync of its log failed.
    Aborted(String),
    /// One of the process's tasks panicked.
    Panicked(String),
    /// The process was asked to stop, and did.
    Stopped,
}

/// Ends the life whose task is running, as `std::process::abort` would.
pub fn abort(reason: &str) {
    die(Death::Aborted(reason.to_owned()));
}

/// Ends the life whose task is running, in the middle of a poll and without running the panic hook.
pub fn die(death: Death) {
    if !std::thread::panicking() {
        resume_unwind(Box::new(death));
    }
}

/// A callback that runs when a life ends, before any of the life's futures is dropped. Its return value is dropped
/// after those futures.
type OnDeath = Box<dyn FnOnce(Death) -> Box<dyn Any + Send> + Send>;

/// One run of one node's process.
pub struct Life {
    state: Mutex<LifeState>,
}

#[derive(Default)]
struct LifeState {
    dead: bool,
    polls: u64,
    kill_at: Option<(u64, Death)>,
    paused: bool,
    /// Wakers of tasks that would have been polled during the pause.
    held: Vec<Waker>,
    tasks: BTreeMap<u64, Arc<dyn Discard>>,
    on_death: Option<OnDeath>,
}

/// A task that can be dropped from outside.
trait Discard: Send + Sync {
    fn discard(&self);
}

impl Life {
    /// Creates a life that calls `on_death` when it ends.
    pub fn new(on_death: impl FnOnce(Death) -> Box<dyn Any + Send> + Send + 'static) -> Arc<Self> {
        let state = LifeState {
            on_death: Some(Box::new(on_death)),
            ..LifeState::default()
        };
        let life = Arc::new(Self {
            state: Mutex::new(state),
        });
        SCHEDULE.with_borrow_mut(|schedule| schedule.all.push(Arc::downgrade(&life)));
        life
    }

    /// The life whose task runs now.
    pub fn current() -> Option<Arc<Self>> {
        SCHEDULE.with_borrow(|schedule| schedule.lives.last().cloned())
    }

    /// Starts a task of this life.
    pub fn spawn<T: Send + 'static>(
        self: &Arc<Self>,
        future: impl Future<Output = T> + Send + 'static,
    ) -> NodeJoinHandle<T> {
        let _entered = Enter::new(self.clone());
        NodeRuntime::spawn(future)
    }

    /// Whether the life has ended.
    pub fn is_dead(&self) -> bool {
        self.state.lock().dead
    }

    /// Returns how often the life's tasks were polled.
    pub fn polls(&self) -> u64 {
        self.state.lock().polls
    }

    /// Ends the life once it has been polled another `polls` times, just before its next poll.
    pub fn kill_after(&self, polls: u64, death: Death) {
        let mut state = self.state.lock();
        state.kill_at = Some((state.polls + polls, death));
    }

    /// Cancels [`kill_after`](Self::kill_after).
    pub fn spare(&self) {
        self.state.lock().kill_at = None;
    }

    /// Stops polling the life's tasks until [`resume`](Self::resume), like SIGSTOP.
    pub fn pause(&self) {
        self.state.lock().paused = true;
    }

    /// Resumes polling after [`pause`](Self::pause).
    pub fn resume(&self) {
        let held = {
            let mut state = self.state.lock();
            state.paused = false;
            std::mem::take(&mut state.held)
        };
        for waker in held {
            waker.wake();
        }
    }

    /// Ends the life now. Its futures are dropped before this returns. Don't call this from one of the life's own
    /// tasks, which use [`abort`] instead.
    pub fn kill(&self, death: Death) {
        let on_death = {
            let mut state = self.state.lock();
            if std::mem::replace(&mut state.dead, true) {
                return;
            }
            state.on_death.take()
        };
        let remains = on_death.map(|call| call(death));
        loop {
            // Dropping a task may spawn another task. Because the life is dead, that task is dropped at once and not
            // added to the list.
            let tasks = std::mem::take(&mut self.state.lock().tasks);
            if tasks.is_empty() {
                break;
            }
            for task in tasks.into_values() {
                task.discard();
            }
        }
        drop(remains);
    }

    /// Counts a poll. Returns the cause of death if the life has to end before this poll.
    fn begin_poll(&self) -> Option<Death> {
        let mut state = self.state.lock();
        if state.dead {
            return None;
        }
        state.polls += 1;
        match &state.kill_at {
            Some((at, _)) if state.polls > *at => state.kill_at.take().map(|(_, death)| death),
            _ => None,
        }
    }

    /// If the life is paused, stores the waker until it resumes, and returns `true`.
    fn hold(&self, waker: &Waker) -> bool {
        let mut state = self.state.lock();
        let hold = state.paused && !state.dead;
        if hold {
            state.held.push(waker.clone());
        }
        hold
    }
}

thread_local! {
    static SCHEDULE: RefCell<Schedule> = RefCell::default();
}

/// The lives of the simulation that runs on this thread.
#[derive(Default)]
struct Schedule {
    /// The lives being polled or dropped, innermost last.
    lives: Vec<Arc<Life>>,
    next_task: u64,
    /// Every life of the run. They are tracked so that no life outlives the run.
    all: Vec<Weak<Life>>,
}

/// A guard that marks a life as the running one.
struct Enter;

impl Enter {
    fn new(life: Arc<Life>) -> Self {
        SCHEDULE.with_borrow_mut(|schedule| schedule.lives.push(life));
        Self
    }
}

impl Drop for Enter {
    fn drop(&mut self) {
        // The life is dropped after the borrow has ended, because its destructor may use the schedule.
        let life = SCHEDULE.with_borrow_mut(|schedule| schedule.lives.pop());
        drop(life);
    }
}

type BoxedFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

struct Cell<T> {
    id: u64,
    life: Arc<Life>,
    /// The task's future. `None` while it is being polled, and once it is done or dropped.
    future: Mutex<Option<BoxedFuture<T>>>,
    /// The waker of the last poll.
    waker: Mutex<Option<Waker>>,
}

impl<T: Send> Discard for Cell<T> {
    fn discard(&self) {
        let future = self.future.lock().take();
        let _entered = Enter::new(self.life.clone());
        // Catch a panic in a destructor, so that the life's other tasks are still dropped.
        let _ = catch_unwind(AssertUnwindSafe(|| drop(future)));
        if let Some(waker) = self.waker.lock().take() {
            waker.wake();
        }
    }
}

/// A task as the executor sees it. Its output is `None` if its future was dropped.
struct Task<T>(Arc<Cell<T>>);

impl<T: Send> Future for Task<T> {
    type Output = Option<T>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        let cell = self.0.clone();
        *cell.waker.lock() = Some(context.waker().clone());
        if cell.life.hold(context.waker()) {
            return Poll::Pending;
        }
        if let Some(death) = cell.life.begin_poll() {
            cell.life.kill(death);
        }
        let Some(mut future) = cell.future.lock().take() else {
            return Poll::Ready(None);
        };
        let _entered = Enter::new(cell.life.clone());
        let polled = catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(context)));
        match polled {
            Ok(Poll::Pending) if !cell.life.is_dead() => {
                *cell.future.lock() = Some(future);
                Poll::Pending
            }
            Ok(Poll::Pending) => Poll::Ready(None),
            Ok(Poll::Ready(output)) => {
                cell.life.state.lock().tasks.remove(&cell.id);
                Poll::Ready(Some(output))
            }
            Err(payload) => {
                cell.life.kill(death_by_panic(payload));
                let _ = catch_unwind(AssertUnwindSafe(|| drop(future)));
                Poll::Ready(None)
            }
        }
    }
}

fn death_by_panic(payload: Box<dyn Any + Send>) -> Death {
    let payload = match payload.downcast::<Death>() {
        Ok(death) => return *death,
        Err(payload) => payload,
    };
    Death::Panicked(match payload.downcast_ref::<String>() {
        Some(text) => text.clone(),
        None => (*payload.downcast_ref::<&str>().unwrap_or(&"no message")).to_owned(),
    })
}

/// Resolves to a task's output, or to an error if the task was dropped.
pub struct NodeJoinHandle<T>(SimJoinHandle<Option<T>>);

impl<T> Future for NodeJoinHandle<T> {
    type Output = Result<T, SimJoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0)
            .poll(context)
            .map(|joined| joined.and_then(|output| output.ok_or(SimJoinError::Cancelled)))
    }
}

/// The runtime of simulated nodes and of the world around them.
#[derive(Debug)]
pub struct NodeRuntime(SimRuntime);

impl NodeRuntime {
    /// Runs a simulation on this thread: `world` is the first task, in a life that nobody kills. Every task
    /// is dropped before this returns.
    pub fn simulate<T: Send + 'static>(
        seed: u64,
        record: bool,
        world: impl Future<Output = T> + Send + 'static,
    ) -> (Result<T, Death>, Vec<String>) {
        SCHEDULE.set(Schedule::default());
        let death: Arc<Mutex<Option<Death>>> = Arc::default();
        let noted = death.clone();
        let life = Life::new(move |death| {
            *noted.lock() = Some(death);
            Box::new(())
        });
        let mut runtime = SimRuntime::with_seed(seed);
        runtime.record_trace(record);
        let output = runtime.block_on(async {
            let output = life.spawn(world).await;
            let all = SCHEDULE.with_borrow_mut(|schedule| std::mem::take(&mut schedule.all));
            for life in all.iter().filter_map(Weak::upgrade) {
                life.kill(Death::Stopped);
            }
            output
        });
        let trace = runtime.take_trace();
        drop(runtime);
        let output = output.map_err(|_| death.lock().take().unwrap_or(Death::Stopped));
        (output, trace)
    }

    /// Virtual time since the start of the run.
    pub fn now() -> Duration {
        SimInstant::try_now().map_or(Duration::ZERO, SimInstant::elapsed_since_start)
    }
}

impl AsyncRuntime for NodeRuntime {
    type JoinError = SimJoinError;
    type JoinHandle<T: Send + 'static> = NodeJoinHandle<T>;
    type Sleep = SimSleep;
    type Instant = SimInstant;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R> + Send> = SimTimeout<T>;
    type ThreadLocalRng = <SimRuntime as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <SimRuntime as AsyncRuntime>::Mpsc;
    type Watch = <SimRuntime as AsyncRuntime>::Watch;
    type Oneshot = <SimRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: Send + 'static> = <SimRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> NodeJoinHandle<T::Output>
    where
        T: Future + Send + 'static,
        T::Output: Send + 'static,
    {
        let (life, id) = SCHEDULE.with_borrow_mut(|schedule| {
            schedule.next_task += 1;
            (schedule.lives.last().cloned(), schedule.next_task)
        });
        let life = life.unwrap_or_else(|| panic!("a task was spawned outside every life"));
        let cell = Arc::new(Cell {
            id,
            life: life.clone(),
            future: Mutex::new(None),
            waker: Mutex::new(None),
        });
        let mut state = life.state.lock();
        if state.dead {
            drop(state);
            drop(future);
        } else {
            *cell.future.lock() = Some(Box::pin(future));
            state.tasks.insert(id, cell.clone());
        }
        NodeJoinHandle(SimRuntime::spawn(Task(cell)))
    }

    fn sleep(duration: Duration) -> SimSleep {
        SimRuntime::sleep(duration)
    }

    fn sleep_until(deadline: SimInstant) -> SimSleep {
        SimRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + Send>(duration: Duration, future: F) -> SimTimeout<F> {
        SimRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + Send>(deadline: SimInstant, future: F) -> SimTimeout<F> {
        SimRuntime::timeout_at(deadline, future)
    }

    fn is_panic(error: &SimJoinError) -> bool {
        SimRuntime::is_panic(error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        SimRuntime::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(SimRuntime::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}
