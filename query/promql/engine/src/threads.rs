//! The threads of a query.

use std::thread;

/// Calls `work` for each item on a thread of its own, and blocks until all have ended. This thread takes the first
/// item, and those for which no other can be started.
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
