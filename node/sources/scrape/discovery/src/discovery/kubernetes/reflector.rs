//! The loop that lists and then watches a collection of Kubernetes objects. It backs off and resumes as the reflector
//! of client-go does, because otherwise every node would request full lists from an API server that is overloaded.

use std::sync::Arc;
use std::time::Duration;

use quorate_backoff::{Backoff, Retries};
use quorate_fault::mutant;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use super::api::{Api, ApiError, Collection, Event};

/// How long each watch lasts. A connection that has died without an error is noticed when its watch doesn't end.
const WATCH_FOR: Duration = Duration::from_secs(30);
/// The pauses after failures. The first is 0.8 to 1.6 s, as in client-go.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(1_600), Duration::from_secs(30));
/// The longest `Retry-After` that is honoured.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(300);
/// A watch that ends within this time without any event counts as failed. This is also the minimum time between the
/// starts of two watches.
const MIN_WATCH: Duration = Duration::from_secs(1);
/// After this number of short watches in a row, the objects are listed again, because a proxy may be blocking all
/// watches.
const MAX_SHORT_WATCHES: u32 = 3;
/// The maximum number of times that a watch is resumed after a server error with a `Retry-After`. After that, the
/// objects are listed again, because some of these errors, such as "Too large resource version", may persist until
/// there is a new list.
const MAX_RETRIES_AFTER: u32 = 10;
/// A watch that has lasted this long resets the back-off, however it ends.
const STABLE: Duration = Duration::from_secs(10);

/// What a reflector has learned.
pub enum Update<T, E> {
    /// The complete list of the collection's objects.
    Listed(Vec<T>),
    /// A watch has begun where the list or the last watch ended, so the objects are current.
    Watching,
    /// A watch has reported changes of objects.
    Changed(Vec<Event<T>>),
    /// A request has failed, and is repeated after a pause.
    Failed(E),
}

/// Follows the objects of one collection.
pub struct Reflector<K, T, E> {
    /// A key that is sent with each update, so that reflectors can share a channel.
    pub key: K,
    /// The objects to follow.
    pub collection: Collection,
    /// The channel that gets the updates. The reflector waits while it is full.
    pub updates: mpsc::Sender<(K, Update<T, E>)>,
}

/// The state that one attempt passes on to the next.
#[derive(Default)]
struct Progress {
    /// The server and the resource version at which a watch continues. A version is valid only on the server that it
    /// came from.
    position: Option<(Arc<Api>, String)>,
    /// When the attempt's watch was requested, if the server accepted it.
    watching_since: Option<Instant>,
    /// Whether the attempt's watch had an event or a bookmark.
    has_events: bool,
    short_watches: u32,
}

impl<K: Clone, T: Send + 'static, E: From<ApiError>> Reflector<K, T, E> {
    /// Follows the collection, and never returns. `connect` gives the server for each attempt, and `convert` runs on a
    /// blocking thread.
    pub async fn run<F: Future<Output = Result<Arc<Api>, E>>>(
        self,
        connect: impl Fn() -> F,
        convert: impl Fn(Value) -> T + Copy + Send + 'static,
    ) {
        let mut progress = Progress::default();
        let mut retries = BACKOFF.retries();
        loop {
            let api = match connect().await {
                Ok(api) => api,
                Err(error) => {
                    self.send(Update::Failed(error)).await;
                    sleep(retries.next_pause()).await;
                    continue;
                }
            };
            progress.position.take_if(|(known, _)| !Arc::ptr_eq(known, &api));
            let began = Instant::now();
            let is_resumed = progress.position.is_some();
            let result = self.watch(&api, &mut progress, convert).await;
            let lasted = progress.watching_since.take().map(|since| since.elapsed());
            let has_worked = std::mem::take(&mut progress.has_events) || lasted >= Some(MIN_WATCH);
            if lasted >= Some(STABLE) || (has_worked && result.is_ok()) {
                retries.reset();
                progress.short_watches = 0;
            }
            match result {
                Ok(()) if has_worked => sleep_until(began + MIN_WATCH).await,
                Ok(()) => {
                    progress.short_watches += 1;
                    if progress.short_watches == MAX_SHORT_WATCHES {
                        progress.position = None;
                        progress.short_watches = 0;
                    }
                    sleep(retries.next_pause()).await;
                }
                Err(error) => {
                    let retry_after = error.retry_after().map(|pause| pause.min(MAX_RETRY_AFTER));
                    let may_resume = error.is_transient()
                        || (retry_after.is_some() && retries.failures() < MAX_RETRIES_AFTER);
                    if !may_resume || mutant!("list_after_every_watch_error") {
                        progress.position = None;
                    }
                    // Resource versions expire now and then. An expiry counts as a problem only if listing again
                    // doesn't help.
                    let is_usual =
                        matches!(error, ApiError::Expired) && (is_resumed || retries.failures() == 0);
                    let pause = pause_after(&error, is_resumed, &mut retries);
                    if !is_usual {
                        self.send(Update::Failed(error.into())).await;
                    }
                    sleep(pause.max(retry_after.unwrap_or_default())).await;
                }
            }
        }
    }

    /// Runs one watch to its end. If `progress` has no position to resume at, the objects are listed first.
    async fn watch(
        &self,
        api: &Arc<Api>,
        progress: &mut Progress,
        convert: impl Fn(Value) -> T + Copy + Send + 'static,
    ) -> Result<(), ApiError> {
        let version = match &progress.position {
            Some((_, version)) => version.clone(),
            None => {
                let (objects, version) = api.list(&self.collection, convert).await?;
                self.send(Update::Listed(objects)).await;
                progress.position = Some((api.clone(), version.clone()));
                version
            }
        };
        // Time the watch from its request, because some proxies hold the response's head back until the first event.
        let requested = Instant::now();
        let mut watch = api.watch(&self.collection, version.clone(), WATCH_FOR).await?;
        progress.watching_since = Some(requested);
        self.send(Update::Watching).await;
        while let Some(events) = watch.events(convert).await? {
            progress.position = Some((api.clone(), watch.version.clone()));
            progress.has_events |= !events.is_empty() || watch.version != version;
            if !events.is_empty() {
                self.send(Update::Changed(events)).await;
            }
        }
        Ok(())
    }

    async fn send(&self, update: Update<T, E>) {
        // A failure to send is ignored, because whoever drops the receiver also ends this task.
        let _ = self.updates.send((self.key.clone(), update)).await;
    }
}

/// Returns the pause after an error.
///
/// An API server that has restarted accepts a resumed watch, and then reports that the watch's resource version has
/// expired. By then the outage is over and the objects count as current. So the new list gets only the initial pause,
/// and not the back-off that has built up during the outage.
fn pause_after(error: &ApiError, is_resumed: bool, retries: &mut Retries) -> Duration {
    let pause = retries.next_pause();
    if is_resumed && matches!(error, ApiError::Expired) {
        return BACKOFF.retries().next_pause();
    }
    pause
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_after_a_restart_of_the_server_waits_only_for_the_first_pause() {
        let mut retries = BACKOFF.retries();
        (0..10).for_each(|_| _ = retries.next_pause());
        assert!(pause_after(&ApiError::Expired, true, &mut retries) <= BACKOFF.ceiling(1));
        assert!(pause_after(&ApiError::Expired, false, &mut retries) > BACKOFF.ceiling(3));
    }
}
