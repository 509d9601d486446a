//! The threads of a query.

use std::thread;

/// Calls `work` for each item on a separate thread, and blocks until all calls have ended. The calling thread handles
/// the first item, and any item for which no thread can be started.
pub fn each_on_a_thread<T: Send>(items: &mut [T], work: impl Fn(&mut T) + Sync) {
    let Some((own, others)) = items.split_first_mut() else {
        return;
    };
    let work = &work;
    let started = thread::scope(|scope| {
        let threads = others.iter_mut().map_while(|item| {
            let builder = thread::Builder::new().name("query".to_owned());
            builder.spawn_scoped(scope, move || work(item)).ok()
        });
        let started = threads.count();
        work(own);
        started
    });
    others[started..].iter_mut().for_each(work);
}
