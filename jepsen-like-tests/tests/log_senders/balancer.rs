//! A load balancer for one sender. It forwards the nodes' responses, and makes sure that its sender encounters each
//! fault.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Result, ensure};
use parking_lot::Mutex;
use quorate_jepsen_like_tests::http::{self, Http};
use quorate_mocks::{Request, Response};

use super::LIMIT;
use super::lines::numbers_in;

/// The request headers that are not forwarded. They apply to a single connection, or would make the node compress its
/// response.
const OWN_HEADERS: &[&str] = &[
    "accept-encoding",
    "connection",
    "content-length",
    "expect",
    "host",
    "transfer-encoding",
];
const RESPONSE_HEADERS: &[&str] = &["content-type", "retry-after", "warning", "x-elastic-product"];

/// The faults that hit the writes to the first node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// The node stores a request, but the connection closes before the response, as if the node had been killed at that
    /// moment.
    LostResponse,
    /// The node is dead, so the connection closes.
    Killed,
    /// The node responds with 503.
    Unavailable,
}

#[derive(Default)]
struct State {
    fault: Option<Fault>,
    /// The number of writes that still have to hit the fault. When it is 0, the second node gets the requests.
    failures_due: usize,
    /// Whether a write has succeeded since the last one that hit the fault.
    has_recovered: bool,
    /// The numbers of the lines in acknowledged requests. Compressed requests aren't included.
    acknowledged: BTreeSet<usize>,
    /// The unexpected responses that the sender got. Any entry fails the test.
    refusals: Vec<String>,
}

pub(super) struct Balancer {
    /// The balancer's address, as `host:port`.
    pub(super) address: String,
    state: Arc<Mutex<State>>,
}

impl Balancer {
    pub(super) fn start(nodes: [String; 2]) -> Balancer {
        let state = Arc::<Mutex<State>>::default();
        let shared = state.clone();
        let address = quorate_mocks::listen(move |incoming| match incoming.blocking_read() {
            Some(request) => pass_on(&request, &nodes, &shared),
            None => Response::hang_up(),
        });
        Balancer {
            address: address.to_string(),
            state,
        }
    }

    pub(super) fn expect(&self, fault: Fault) {
        let mut state = self.state.lock();
        // A 503 is returned twice. Some senders retry once by default, so a single 503 wouldn't reveal that a sender's
        // example configuration lacks the setting for retries.
        let failures = if fault == Fault::Unavailable { 2 } else { 1 };
        state.fault = Some(fault);
        state.failures_due = failures;
        state.has_recovered = false;
    }

    /// Returns an error unless the sender has hit the expected fault, if any, and has written successfully since.
    pub(super) fn check_recovered(&self) -> Result<()> {
        let state = self.state.lock();
        ensure!(state.failures_due == 0, "it has not met the fault");
        ensure!(state.has_recovered, "no write has succeeded");
        Ok(())
    }

    pub(super) fn check_no_refusal(&self) -> Result<()> {
        let refusals = &self.state.lock().refusals;
        ensure!(refusals.is_empty(), "a node has refused {refusals:#?}");
        Ok(())
    }

    pub(super) fn acknowledged(&self) -> BTreeSet<usize> {
        self.state.lock().acknowledged.clone()
    }
}

fn pass_on(request: &Request, nodes: &[String; 2], state: &Mutex<State>) -> Response {
    let avoids_first = {
        let state = state.lock();
        state.fault.is_some() && state.failures_due == 0
    };
    let response = send(request, &nodes[usize::from(avoids_first)]).ok();
    let is_write = !request.body.is_empty();
    let mut state = state.lock();
    let met = match response.as_ref().map(|response| response.status) {
        // When the node responds to rsyslog with a 503, the response arrives broken. So a broken response counts as the
        // expected 503.
        None if state.fault == Some(Fault::Unavailable) => state.fault,
        None => Some(Fault::Killed),
        Some(503) => Some(Fault::Unavailable),
        Some(200..300) => Some(Fault::LostResponse),
        Some(status) => {
            let text = response.as_ref().map(http::Response::text);
            state
                .refusals
                .push(format!("{}: {status} {text:?}", request.head()));
            None
        }
    };
    if is_write && state.failures_due > 0 && met == state.fault {
        state.failures_due -= 1;
        if met == Some(Fault::LostResponse) {
            return Response::hang_up();
        }
    }
    let Some(response) = response else {
        return Response::hang_up();
    };
    if is_write && response.status < 300 {
        state.has_recovered = state.failures_due == 0;
        let body = String::from_utf8_lossy(&request.body);
        state.acknowledged.extend(numbers_in(&body));
    }
    let headers = RESPONSE_HEADERS.iter();
    let headers = headers.filter_map(|name| Some((*name, response.header(name)?)));
    let passed = Response::new(response.status, response.body.clone());
    headers.fold(passed, |passed, (name, value)| passed.header(name, value))
}

fn send(request: &Request, node: &str) -> Result<http::Response> {
    let head = request.head();
    let headers = head.lines().skip(1).filter_map(|line| line.split_once(": "));
    let headers = Vec::from_iter(headers.filter(|(name, _)| !OWN_HEADERS.contains(name)));
    let target = format!("{}?{}", request.path(), request.query());
    // Use a new connection each time, because a connection from before a kill would fail after the restart.
    Http::new(node, LIMIT).send(
        request.method(),
        target.trim_end_matches('?'),
        &headers,
        &request.body,
    )
}
