//! A hook that runs before each sync of a file. The simulation, which runs on one thread, uses it to learn what is
//! durable, and to crash a node in the middle of a storage operation.

use std::cell::RefCell;
use std::path::Path;

type Watcher = Box<dyn Fn(&Path)>;

thread_local! {
    static WATCHER: RefCell<Option<Watcher>> = const { RefCell::new(None) };
}

/// Makes [`before_sync`] call `watcher` on this thread. It replaces any earlier watcher.
pub fn watch_syncs(watcher: impl Fn(&Path) + 'static) {
    WATCHER.set(Some(Box::new(watcher)));
}

/// Notifies this thread's watcher, if there is one, that a file or directory is about to be synced.
pub fn before_sync(path: &Path) {
    WATCHER.with_borrow(|watcher| watcher.iter().for_each(|watcher| watcher(path)));
}
