//! The threads that talk to the store.
//!
//! Hashing, compressing and encrypting an object takes tens of milliseconds. On the node's own runtime, that would hold
//! up writes and heartbeats.

use std::sync::OnceLock;

use quorate_backup_store::StoreError;
use quorate_runtime::lower_priority;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio_util::task::AbortOnDropHandle;

const WORKERS: usize = 2;
/// The size of the blocking thread pool. It also bounds the threads that a hanging file system can tie up.
const MAX_BLOCKING_THREADS: usize = 16;

/// Returns the runtime for backups. It is started at its first use and never dropped, so a shutdown doesn't wait for a
/// store that hangs.
pub(crate) fn runtime() -> Result<&'static Handle, StoreError> {
    static RUNTIME: OnceLock<std::io::Result<Runtime>> = OnceLock::new();
    handle(&RUNTIME, |threads| {
        threads
            .max_blocking_threads(MAX_BLOCKING_THREADS)
            .thread_name("backup")
            .on_thread_start(lower_priority)
    })
}

/// Like `runtime`, but for reads of the archive. Queries wait for these reads, so the threads have normal priority, and
/// no backup holds them up.
pub(crate) fn reads() -> Result<&'static Handle, StoreError> {
    static RUNTIME: OnceLock<std::io::Result<Runtime>> = OnceLock::new();
    handle(&RUNTIME, |threads| {
        threads
            .max_blocking_threads(MAX_BLOCKING_THREADS)
            .thread_name("archive")
    })
}

fn handle(
    runtime: &'static OnceLock<std::io::Result<Runtime>>,
    threads: fn(&mut Builder) -> &mut Builder,
) -> Result<&'static Handle, StoreError> {
    let runtime = runtime.get_or_init(|| {
        threads(Builder::new_multi_thread().worker_threads(WORKERS))
            .enable_all()
            .build()
    });
    let failed = |error| {
        StoreError::Config(format!(
            "can't start the threads for the store: {error}; restart the node"
        ))
    };
    runtime.as_ref().map(Runtime::handle).map_err(failed)
}

/// Runs `work` on the runtime for backups. Dropping the future stops the work.
pub(crate) async fn run<T, E>(work: impl Future<Output = Result<T, E>> + Send + 'static) -> Result<T, E>
where
    T: Send + 'static,
    E: From<StoreError> + Send + 'static,
{
    AbortOnDropHandle::new(runtime()?.spawn(work))
        .await
        .map_err(StoreError::from)?
}
