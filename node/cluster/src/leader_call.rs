//! Sends requests to a group's leader. For all callers, this module decides which nodes are asked, which errors are
//! retried, and when.
//!
//! Callers differ only in their [`Directory`]. A broken link needs no handling here, because the connection to its peer
//! goes through a [relay](crate::link_monitor).

use std::collections::VecDeque;
use std::time::Duration;

use quorate_api::ApiError;
use quorate_backoff::Backoff;
use quorate_proto::ErrorCode;
use tokio::time::Instant;

/// The backoff between two attempts. It has no jitter, which keeps simulations repeatable. Jitter isn't needed, because
/// a new leader gets only the requests that it would have received anyway.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(100));
/// How long a request is retried while the leader refuses writes. Such a leader hands its leadership over within this
/// time.
const HANDED_OVER_WITHIN: Duration = Duration::from_secs(3);
/// The maximum number of redirects that one attempt follows, because they may lead in a circle during an election.
const MAX_REDIRECTS: u32 = 4;

/// Why a node couldn't serve a request, and which node may be able to.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{error}")]
pub struct CallError {
    /// The error. With [`ErrorCode::NotLeader`], other nodes are tried.
    pub error: ApiError,
    /// The leader's node, if it is known and is not the node that responds.
    pub leader: Option<u64>,
}

impl From<ApiError> for CallError {
    fn from(error: ApiError) -> CallError {
        CallError { error, leader: None }
    }
}

impl CallError {
    /// Builds the error from a peer's response. `code` is the name of an error code, and an unknown name counts as
    /// `Internal`.
    pub fn from_peer(code: &str, message: String, leader: Option<u64>) -> CallError {
        let error = ApiError::new(ErrorCode::from_name(code).unwrap_or(ErrorCode::Internal), message);
        CallError { error, leader }
    }
}

/// What a node knows of the leader of one group.
pub(crate) trait Directory: Sync {
    /// Returns the nodes to ask in an attempt, the likeliest leader first. Fails if there is no node to ask. Attempts
    /// count from 0.
    fn candidates(&self, attempt: u32) -> Result<Vec<u64>, ApiError>;

    /// Returns an error if the request should give up after this attempt, even though the attempt's own error is
    /// retryable.
    fn hopeless(&self, _attempt: u32) -> Option<ApiError> {
        None
    }

    /// Whether the next candidate should be asked after a node has failed with `code`.
    fn passes_on(&self, code: ErrorCode) -> bool {
        // `NoQuorum` is included, because a leader that is cut off doesn't know yet that it has been replaced.
        is_transient(code, Duration::ZERO) || code == ErrorCode::NoQuorum
    }
}

/// Sends a request to the leader of a group, and retries through changes of leadership. The request may be carried out
/// more than once. At least one node is asked, and after the deadline the last error is returned.
pub(crate) async fn call_leader<T, F: Future<Output = Result<T, CallError>>>(
    directory: &impl Directory,
    deadline: Instant,
    ask: impl Fn(u64) -> F,
) -> Result<T, ApiError> {
    let attempt = |attempt| call_in_turn(directory, attempt, deadline, &ask);
    retry(deadline, attempt, |attempt, _| directory.hopeless(attempt)).await
}

/// Asks each candidate once. A node that a response names as the leader is asked next.
async fn call_in_turn<T, F: Future<Output = Result<T, CallError>>>(
    directory: &impl Directory,
    attempt: u32,
    deadline: Instant,
    ask: &impl Fn(u64) -> F,
) -> Result<T, ApiError> {
    let mut nodes = VecDeque::from(directory.candidates(attempt)?);
    let mut redirects = 0;
    // The first candidate, and a node that a response names, are assumed to be the leader. The other candidates are
    // guesses, so after any retryable error from one of them the next candidate is asked.
    let mut last = None;
    let mut is_guess = false;
    while let Some(node) = nodes.pop_front() {
        let CallError { error, leader } = match ask(node).await {
            Ok(response) => return Ok(response),
            Err(failure) => failure,
        };
        let passes_on = directory.passes_on(error.code) || (is_guess && error.code.retryable());
        if !passes_on || Instant::now() >= deadline {
            return Err(error);
        }
        is_guess = true;
        if let Some(leader) = leader.filter(|leader| *leader != node && redirects < MAX_REDIRECTS) {
            redirects += 1;
            is_guess = false;
            nodes.retain(|other| *other != leader);
            nodes.push_front(leader);
        }
        last = Some(error);
    }
    Err(last.unwrap_or_else(|| ApiError::new(ErrorCode::NoLeader, "no other node is known")))
}

/// Repeats `attempt` while its errors are transient, until the deadline. `hopeless` is called with the number and the
/// error of each attempt that would be retried. If it returns an error, the retries end with that error.
pub(crate) async fn retry<T, F: Future<Output = Result<T, ApiError>>>(
    deadline: Instant,
    attempt: impl Fn(u32) -> F,
    hopeless: impl Fn(u32, &ApiError) -> Option<ApiError>,
) -> Result<T, ApiError> {
    let started = Instant::now();
    let mut number = 0;
    loop {
        let error = match attempt(number).await {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let pause = PAUSES.ceiling(number + 1);
        if Instant::now() + pause >= deadline || !is_transient(error.code, started.elapsed()) {
            return Err(error);
        }
        if let Some(error) = hopeless(number, &error) {
            return Err(error);
        }
        tokio::time::sleep(pause).await;
        number += 1;
    }
}

/// Whether an error is worth a retry after `elapsed`. Leadership moves within a second or so, also when a node hands it
/// over because it may not lead. Overload isn't retried, because retries would only make it worse.
fn is_transient(code: ErrorCode, elapsed: Duration) -> bool {
    use ErrorCode::{
        ClockSkew, DiskReserve, DiskStalled, NoLeader, NotLeader, ShuttingDown, Starting, Timeout,
    };
    match code {
        NoLeader | NotLeader | Starting | Timeout => true,
        ShuttingDown | DiskReserve | DiskStalled | ClockSkew => elapsed < HANDED_OVER_WITHIN,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use parking_lot::Mutex;

    use super::*;

    struct Fixed(Vec<u64>);

    impl Directory for Fixed {
        fn candidates(&self, _: u32) -> Result<Vec<u64>, ApiError> {
            Ok(self.0.clone())
        }
    }

    /// Calls `call_leader` with the candidates 1, 2 and 3 and the timeout `within`. Returns which node was asked at
    /// which millisecond, and the outcome.
    async fn call(
        within: Duration,
        respond: impl Fn(u64) -> Result<(), (ErrorCode, Option<u64>)>,
    ) -> (Vec<(u64, u128)>, Result<(), ErrorCode>) {
        let started = Instant::now();
        let asked = Mutex::new(Vec::new());
        let ask = |node| {
            asked.lock().push((node, started.elapsed().as_millis()));
            ready(
                respond(node)
                    .map_err(|(code, leader)| CallError::from_peer(code.name(), String::new(), leader)),
            )
        };
        let outcome = call_leader(&Fixed(vec![1, 2, 3]), started + within, ask).await;
        (asked.into_inner(), outcome.map_err(|error| error.code))
    }

    const MINUTE: Duration = Duration::from_secs(60);

    #[tokio::test(start_paused = true)]
    async fn a_redirect_is_followed_at_once_and_a_stale_leader_is_passed_over() {
        let redirected = call(MINUTE, |node| match node {
            1 => Err((ErrorCode::NotLeader, Some(3))),
            3 => Err((ErrorCode::NoQuorum, None)),
            _ => Ok(()),
        });
        assert_eq!(redirected.await, (vec![(1, 0), (3, 0), (2, 0)], Ok(())));
    }

    #[tokio::test(start_paused = true)]
    async fn redirects_in_a_circle_end() {
        let (asked, outcome) = call(Duration::from_millis(1), |node| {
            Err((ErrorCode::NotLeader, Some(node % 2 + 1)))
        })
        .await;
        let nodes: Vec<u64> = asked.iter().map(|(node, _)| *node).collect();
        assert_eq!(
            (nodes, outcome),
            (vec![1, 2, 1, 2, 1, 3], Err(ErrorCode::NotLeader))
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_holder_that_fails_is_passed_over_unless_it_is_named_as_the_leader() {
        let outcome = |named| {
            call(MINUTE, move |node| match node {
                1 => Err((ErrorCode::NotLeader, named)),
                2 => Err((ErrorCode::Overloaded, None)),
                _ => Ok(()),
            })
        };
        assert_eq!(outcome(None).await.1, Ok(()));
        assert_eq!(outcome(Some(2)).await.1, Err(ErrorCode::Overloaded));
    }

    #[tokio::test(start_paused = true)]
    async fn no_node_is_asked_after_the_deadline() {
        let late = call(Duration::ZERO, |_| Err((ErrorCode::Timeout, None))).await;
        assert_eq!(late, (vec![(1, 0)], Err(ErrorCode::Timeout)));
    }

    #[tokio::test(start_paused = true)]
    async fn attempts_back_off_until_the_deadline() {
        let (asked, outcome) = call(Duration::from_millis(500), |_| Err((ErrorCode::NoLeader, None))).await;
        let attempts: Vec<u128> = asked
            .iter()
            .filter(|(node, _)| *node == 1)
            .map(|(_, at)| *at)
            .collect();
        assert_eq!(
            (attempts, outcome),
            (vec![0, 10, 30, 70, 150, 250, 350, 450], Err(ErrorCode::NoLeader))
        );
    }

    #[tokio::test(start_paused = true)]
    async fn only_what_passes_is_retried() {
        let overloaded = call(MINUTE, |_| Err((ErrorCode::Overloaded, None))).await;
        assert_eq!(overloaded, (vec![(1, 0)], Err(ErrorCode::Overloaded)));
        let (asked, outcome) = call(MINUTE, |_| Err((ErrorCode::DiskStalled, None))).await;
        assert_eq!(
            (asked.last(), outcome),
            (Some(&(3, 3_050)), Err(ErrorCode::DiskStalled))
        );
    }
}
