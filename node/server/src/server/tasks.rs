//! Runs the named background tasks. The node notices if a task ends too early. If a shutdown hangs, the log names the
//! tasks that are still running.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;

use anyhow::anyhow;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quorate_proto::with_causes;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::exit::removal;

/// Whether a task may end while the node is running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The node can't run without the task. If it ends before the shutdown, the node stops.
    Essential,
    /// The task may end when its work is done. Only an error is a failure.
    Passing,
}

/// Runs `work` until it ends or `stop` is cancelled.
pub async fn until(stop: CancellationToken, work: impl Future<Output = ()>) -> anyhow::Result<()> {
    tokio::select! {
        () = stop.cancelled() => {}
        () = work => {}
    }
    Ok(())
}

/// The registry of tasks. Clones share it.
#[derive(Clone, Default)]
pub struct Tasks {
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    stop: CancellationToken,
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    next_id: u64,
    running: BTreeMap<u64, String>,
    failure: Option<Arc<anyhow::Error>>,
}

impl Tasks {
    /// Creates an empty registry.
    pub fn new() -> Tasks {
        Tasks::default()
    }

    /// Spawns a task. `make` creates the task's future, and gets the token that cancels the task. After the
    /// cancellation, an error of the task is only logged.
    pub fn spawn<F>(&self, name: impl Into<String>, kind: Kind, make: impl FnOnce(CancellationToken) -> F)
    where
        F: Future<Output = anyhow::Result<()>> + Send + 'static,
    {
        let work = make(self.shared.stop.clone());
        self.spawn_boxed(name.into(), kind, Box::pin(work));
    }

    /// Spawns a boxed task. The runtime's code for a task is compiled once for each type of future. Boxing gives all
    /// tasks the same type, so that code is compiled only once.
    fn spawn_boxed(&self, name: String, kind: Kind, work: BoxFuture<'static, anyhow::Result<()>>) {
        let mut task = Task {
            shared: self.shared.clone(),
            kind,
            id: 0,
            outcome: None,
        };
        {
            let mut state = self.shared.state.lock();
            state.next_id += 1;
            task.id = state.next_id;
            state.running.insert(task.id, name);
        }
        tokio::spawn(async move {
            let outcome = work.await;
            task.ended(outcome);
        });
    }

    /// Spawns `work` as an [essential](Kind::Essential) task that is dropped when the node stops.
    pub fn essential(&self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.spawn(name, Kind::Essential, move |stop| until(stop, work));
    }

    /// Cancels every task.
    pub fn stop(&self) {
        self.shared.stop.cancel();
    }

    /// Returns the token that [`Tasks::stop`] cancels.
    pub fn stopping(&self) -> &CancellationToken {
        &self.shared.stop
    }

    /// The names of running tasks.
    pub fn running(&self) -> Vec<String> {
        self.shared.state.lock().running.values().cloned().collect()
    }

    /// Waits until no task runs.
    pub async fn finished(&self) {
        self.when(|state| state.running.is_empty().then_some(())).await;
    }

    /// Waits for the first failure.
    pub async fn failure(&self) -> Arc<anyhow::Error> {
        self.when(|state| state.failure.clone()).await
    }

    async fn when<T>(&self, ask: impl Fn(&State) -> Option<T>) -> T {
        loop {
            let changed = self.shared.changed.notified();
            if let Some(response) = ask(&self.shared.state.lock()) {
                return response;
            }
            changed.await;
        }
    }
}

/// A guard for a running task. Dropping it records the end of the task, however that came about.
struct Task {
    shared: Arc<Shared>,
    kind: Kind,
    id: u64,
    /// `None` if the task panicked or its runtime is gone.
    outcome: Option<anyhow::Result<()>>,
}

impl Task {
    fn ended(mut self, outcome: anyhow::Result<()>) {
        self.outcome = Some(outcome);
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        let mut state = self.shared.state.lock();
        let name = state.running.remove(&self.id).unwrap_or_default();
        let stopping = self.shared.stop.is_cancelled();
        let failure = match self.outcome.take() {
            None if stopping && !std::thread::panicking() => None,
            None => Some(anyhow!("task {name} was cut off")),
            Some(Err(error)) => Some(error.context(format!("task {name} failed"))),
            Some(Ok(())) if self.kind == Kind::Essential && !stopping => {
                Some(anyhow!("task {name} ended unexpectedly"))
            }
            Some(Ok(())) => None,
        };
        if let Some(error) = failure {
            let failure = with_causes(error.as_ref());
            if stopping {
                tracing::warn!(failure, "while stopping")
            } else if removal(&error).is_none() {
                tracing::error!(failure)
            }
            state.failure.get_or_insert(Arc::new(error));
        }
        drop(state);
        self.shared.changed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn stopped_tasks_end_quietly() {
        let tasks = Tasks::new();
        for name in ["a", "b"] {
            tasks.spawn(name, Kind::Essential, async |stop: CancellationToken| {
                stop.cancelled().await;
                Ok(())
            });
        }
        assert_eq!(tasks.running(), ["a", "b"]);
        tasks.stop();
        tasks.finished().await;
        assert!(tasks.shared.state.lock().failure.is_none());
    }

    #[tokio::test]
    async fn early_ends_and_errors_are_failures() {
        let tasks = Tasks::new();
        tasks.spawn("short", Kind::Passing, async |_| Ok(()));
        tasks.finished().await;
        assert!(tasks.shared.state.lock().failure.is_none());
        tasks.spawn("ticker", Kind::Essential, async |_| Ok(()));
        assert_eq!(
            format!("{:#}", tasks.failure().await),
            "task ticker ended unexpectedly"
        );
        let tasks = Tasks::new();
        tasks.spawn("disk", Kind::Passing, async |_| Err(anyhow::anyhow!("no space")));
        assert_eq!(
            format!("{:#}", tasks.failure().await),
            "task disk failed: no space"
        );
        let tasks = Tasks::new();
        tasks.spawn("bug", Kind::Passing, async |_| panic!("a bug"));
        assert_eq!(format!("{:#}", tasks.failure().await), "task bug was cut off");
    }
}
