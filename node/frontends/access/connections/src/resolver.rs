//! Resolves the names of peers in the background, independently of connection attempts, and caches their last known
//! addresses (AVL-5).
//!
//! A connection attempt may time out before a look-up finishes, and nodes have to reach each other while the name
//! server is down.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

/// If a name has known addresses, a caller waits only this long for a newer answer, counted from the start of the
/// look-up.
const FRESH_WITHIN: Duration = Duration::from_millis(250);
/// The minimum time between the start of a failed look-up and its retry.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// The maximum number of names that are cached. Beyond that, the name whose last look-up is the oldest is evicted.
const MAX_NAMES: usize = 4_096;

/// The answers for one name.
#[derive(Debug, Default)]
struct Answers {
    /// The addresses from the last look-up that found any.
    addresses: Vec<SocketAddr>,
    /// Why the last look-up has failed, if it has.
    error: Option<String>,
    is_looking_up: bool,
}

#[derive(Debug)]
struct Name {
    answers: Arc<watch::Sender<Answers>>,
    look_up_began: Instant,
}

/// A cache of the addresses of names. At most one look-up per name runs at a time, and it continues after its callers
/// have given up.
#[derive(Debug, Default)]
pub(crate) struct Resolver {
    names: Mutex<HashMap<String, Name>>,
}

impl Resolver {
    /// Returns the addresses of `name`, which has the form `host:port`. If `look_up` fails or is too slow, the last
    /// known addresses are returned. If none are known, this waits for `look_up`.
    pub(crate) async fn resolve<F>(
        &self,
        name: &str,
        look_up: impl FnOnce(String) -> F,
    ) -> io::Result<Vec<SocketAddr>>
    where
        F: Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    {
        if let Ok(address) = name.parse() {
            return Ok(vec![address]);
        }
        let (mut answers, began) = self.begin_look_up(name, look_up);
        let is_known = !answers.borrow().addresses.is_empty();
        let has_ended = async {
            // The look-up task holds a sender, so this wait fails only if the runtime has ended that task.
            let _ended = answers.wait_for(|answers| !answers.is_looking_up).await;
        };
        if is_known {
            let _late = tokio::time::timeout_at(began + FRESH_WITHIN, has_ended).await;
        } else {
            has_ended.await;
        }
        let Answers { addresses, error, .. } = &*answers.borrow();
        if addresses.is_empty() {
            let why = error.as_deref().unwrap_or("the look-up was cancelled");
            return Err(io::Error::other(format!("can't resolve {name}: {why}")));
        }
        Ok(addresses.clone())
    }

    /// Starts a look-up unless one is under way or has just failed. Returns a receiver for the answer, and the time at
    /// which the look-up began.
    fn begin_look_up<F>(
        &self,
        name: &str,
        look_up: impl FnOnce(String) -> F,
    ) -> (watch::Receiver<Answers>, Instant)
    where
        F: Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    {
        let mut names = self.names.lock();
        if names.len() >= MAX_NAMES && !names.contains_key(name) {
            let oldest = names.iter().min_by_key(|(_, known)| known.look_up_began);
            let oldest = oldest.map(|(name, _)| name.clone()).unwrap_or_default();
            names.remove(&oldest);
        }
        let known = names.entry(name.to_owned()).or_insert_with(|| Name {
            answers: Arc::default(),
            look_up_began: Instant::now(),
        });
        // Check the reference count too, because a cancelled look-up task leaves `is_looking_up` set. A task that is
        // still alive holds a second reference.
        let is_under_way = known.answers.borrow().is_looking_up && Arc::strong_count(&known.answers) > 1;
        let has_just_failed =
            known.answers.borrow().error.is_some() && known.look_up_began.elapsed() < RETRY_AFTER;
        if !is_under_way && !has_just_failed {
            known.look_up_began = Instant::now();
            known.answers.send_modify(|answers| answers.is_looking_up = true);
            let found = look_up(name.to_owned());
            tokio::spawn(store(name.to_owned(), found, known.answers.clone()));
        }
        (known.answers.subscribe(), known.look_up_began)
    }
}

async fn store(
    name: String,
    found: impl Future<Output = io::Result<Vec<SocketAddr>>>,
    answers: Arc<watch::Sender<Answers>>,
) {
    let found = match found.await {
        Ok(addresses) if addresses.is_empty() => Err("it has no address".to_owned()),
        found => found.map_err(|error| error.to_string()),
    };
    answers.send_modify(|answers| {
        answers.is_looking_up = false;
        match found {
            Ok(addresses) => {
                let is_known = |address| answers.addresses.contains(address);
                if !answers.addresses.is_empty() && !addresses.iter().any(is_known) {
                    tracing::info!(name, ?addresses, "the name of a peer has a new address");
                }
                answers.addresses = addresses;
                answers.error = None;
            }
            Err(error) => {
                if answers.error.is_none() {
                    let last_addresses = &answers.addresses;
                    tracing::warn!(
                        name,
                        error,
                        ?last_addresses,
                        "the name of a peer can't be resolved"
                    );
                }
                answers.error = Some(error);
            }
        }
    });
}

/// Asks the system's resolver.
pub(crate) async fn look_up(name: String) -> io::Result<Vec<SocketAddr>> {
    Ok(tokio::net::lookup_host(name).await?.collect())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    const NAME: &str = "peer:7401";
    const SECOND: Duration = Duration::from_secs(1);

    /// Resolves a name with a fake name server, which answers after `delay` with an address whose last byte is `host`,
    /// or fails if `host` is `None`. Returns the last byte of the resolved address, and the time taken.
    async fn resolve(
        resolver: &Resolver,
        name: &str,
        delay: Duration,
        host: Option<u8>,
    ) -> (Result<u8, String>, Duration) {
        let look_up = |_| async move {
            tokio::time::sleep(delay).await;
            let host = host.ok_or_else(|| io::Error::other("no name server responds"))?;
            Ok(vec![SocketAddr::from(([192, 0, 2, host], 7401))])
        };
        let began = Instant::now();
        let host = match resolver.resolve(name, look_up).await.as_deref() {
            Ok([SocketAddr::V4(address)]) => Ok(address.ip().octets()[3]),
            Ok(addresses) => panic!("{addresses:?}"),
            Err(error) => Err(error.to_string()),
        };
        (host, began.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_answer_is_used_at_once_and_the_last_one_outlasts_the_name_server() {
        let resolver = Resolver::default();
        let error = "can't resolve peer:7401: no name server responds".to_owned();
        for (answer, used) in [
            (None, Err(error)),
            (Some(1), Ok(1)),
            (Some(2), Ok(2)),
            (None, Ok(2)),
        ] {
            assert_eq!(resolve(&resolver, NAME, Duration::ZERO, answer).await.0, used);
            tokio::time::advance(RETRY_AFTER).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_name_that_is_missing_is_not_asked_for_by_every_dial() {
        let resolver = Resolver::default();
        assert!(resolve(&resolver, NAME, Duration::ZERO, None).await.0.is_err());
        assert!(resolve(&resolver, NAME, Duration::ZERO, Some(1)).await.0.is_err());
        tokio::time::advance(RETRY_AFTER).await;
        assert_eq!(resolve(&resolver, NAME, Duration::ZERO, Some(1)).await.0, Ok(1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_answer_serves_the_dials_after_the_one_that_gave_up() {
        let resolver = Resolver::default();
        let first = tokio::time::timeout(SECOND, resolve(&resolver, NAME, 5 * SECOND, Some(1))).await;
        assert!(first.is_err());
        assert_eq!(
            resolve(&resolver, NAME, 5 * SECOND, Some(9)).await,
            (Ok(1), 4 * SECOND)
        );
        assert_eq!(
            resolve(&resolver, NAME, 5 * SECOND, Some(2)).await,
            (Ok(1), FRESH_WITHIN)
        );
        assert_eq!(
            resolve(&resolver, NAME, 5 * SECOND, Some(9)).await,
            (Ok(1), Duration::ZERO)
        );
        tokio::time::sleep(5 * SECOND).await;
        assert_eq!(
            resolve(&resolver, NAME, 5 * SECOND, Some(3)).await,
            (Ok(2), FRESH_WITHIN)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_name_server_that_hangs_gets_one_look_up_for_a_name_and_none_for_an_address() {
        let resolver = Resolver::default();
        let look_ups = AtomicU32::new(0);
        let hang = |_| {
            look_ups.fetch_add(1, Ordering::Relaxed);
            std::future::pending()
        };
        for _ in 0..100 {
            assert!(
                tokio::time::timeout(SECOND, resolver.resolve(NAME, hang))
                    .await
                    .is_err()
            );
        }
        assert!(resolver.resolve("[::1]:7401", hang).await.is_ok());
        assert_eq!(look_ups.into_inner(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn beyond_the_limit_the_name_that_was_asked_for_longest_ago_is_forgotten() {
        let resolver = Resolver::default();
        let tick = Duration::from_millis(1);
        for number in (0..MAX_NAMES).chain([0, MAX_NAMES]) {
            assert_eq!(
                resolve(&resolver, &format!("peer-{number}:1"), tick, Some(1))
                    .await
                    .0,
                Ok(1)
            );
        }
        assert_eq!(resolve(&resolver, "peer-0:1", tick, None).await.0, Ok(1));
        assert!(resolve(&resolver, "peer-1:1", tick, None).await.0.is_err());
        assert_eq!(resolver.names.lock().len(), MAX_NAMES);
    }
}
