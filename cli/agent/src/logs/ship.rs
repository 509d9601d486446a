//! Sends the buffered requests so that each line is stored exactly once.
//!
//! There are two ways to avoid duplicates. A node recognizes a repeated request by its fingerprint, even while the
//! first copy is still being replicated, but it forgets fingerprints after a while. Alternatively, the parameter
//! `only_missing` makes a node store only the lines that it lacks. This check has no time limit, but it misses a copy
//! of the request that is still on its way to the leader.
//!
//! So a request that may have been stored is first retried unchanged. When the node may have forgotten the fingerprint,
//! the agent waits for earlier copies to arrive, and then retries with `only_missing`.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quorate_fault::mutant;
use tokio::task::block_in_place;

use super::batch::Batch;
use super::queue::Queue;
use super::stats::Stats;
use crate::send::{Attempt, Sender};

/// How long the agent relies on a node remembering a fingerprint. A node keeps a fingerprint for an hour, or for less
/// time if the group stores many requests.
const FINGERPRINT: Duration = Duration::from_secs(60);
/// How long to wait for a request whose outcome is unknown to reach the leader.
const SETTLE: Duration = Duration::from_secs(2);
/// The interval at which a buffer that seems empty is checked again.
const RECHECK: Duration = Duration::from_secs(10);

pub(super) struct Shipper {
    sender: Sender,
    stats: Arc<Stats>,
    /// Whether it is certain that no earlier request is still in flight. Requests with `only_missing` don't count.
    is_settled: bool,
}

impl Shipper {
    pub(super) fn new(sender: Sender, stats: Arc<Stats>) -> Shipper {
        Shipper {
            sender,
            stats,
            is_settled: false,
        }
    }

    pub(super) async fn keep_sending(mut self, queue: Arc<Queue>) {
        loop {
            while let Some(request) = block_in_place(|| queue.oldest()) {
                self.deliver(request.body, request.written_earlier).await;
                block_in_place(|| queue.remove(request.number));
            }
            // The wait has a timeout, because `oldest` also finds nothing while the process is out of file descriptors.
            let _has_more = tokio::time::timeout(RECHECK, queue.committed.notified()).await;
        }
    }

    /// Sends a request, and returns once each of its lines is stored or has been reported as refused. `first_sent` is
    /// the earliest time at which the request may already have been sent.
    async fn deliver(&mut self, body: Vec<u8>, first_sent: Option<SystemTime>) {
        let mut parts = vec![(body, first_sent)];
        while let Some((body, first_sent)) = parts.pop() {
            let Attempt::Rejected { is_too_large, error } = self.send(&body, first_sent).await else {
                continue;
            };
            let [mut first, mut second] = Batch::halves(&body);
            if is_too_large && second.lines > 0 {
                // Both halves are sent with `only_missing`, because their fingerprints wouldn't prevent duplicates if
                // the agent crashed between the two halves.
                let long_ago = Some(SystemTime::UNIX_EPOCH);
                parts.extend([(second.compressed(), long_ago), (first.compressed(), long_ago)]);
            } else {
                let lines = first.lines + second.lines;
                self.stats.refused_lines.add(lines);
                tracing::error!(
                    lines,
                    error,
                    "lines were dropped, because the cluster refuses them"
                );
            }
        }
    }

    /// Retries until the request is accepted or rejected.
    async fn send(&mut self, body: &[u8], mut first_sent: Option<SystemTime>) -> Attempt {
        let mut only_missing = false;
        loop {
            let is_old = |time: SystemTime| !time.elapsed().is_ok_and(|age| age < FINGERPRINT);
            only_missing |= first_sent.is_some_and(is_old) && !mutant!("agent_resend_doubled");
            if only_missing && !std::mem::replace(&mut self.is_settled, true) {
                tokio::time::sleep(SETTLE).await;
            }
            first_sent.get_or_insert_with(SystemTime::now);
            let query = only_missing.then_some("only_missing=true");
            match self.sender.attempt(body, query).await {
                Attempt::Failed => self.is_settled &= only_missing,
                outcome => return outcome,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;
    use quorate_mocks::{MockServer, Response};
    use quorate_outgoing::{Client, HttpConfig};

    use super::*;
    use crate::logs::clock::Clock;
    use crate::logs::preview::decoded;
    use crate::send::RemoteWrite;

    type Stored = Vec<(String, bool)>;

    /// Delivers lines to a mock node. `status` chooses the response, based on the texts of a request and its
    /// `only_missing` flag.
    async fn deliver(
        texts: &[&str],
        first_sent: Option<SystemTime>,
        status: impl Fn(&str, bool) -> u16 + Send + Sync + 'static,
    ) -> (Stored, u64) {
        let stored = Arc::new(Mutex::new(Stored::new()));
        let in_node = stored.clone();
        let node = MockServer::start(move |request| {
            assert_eq!(request.path(), "/loki/api/v1/push");
            let lines = decoded(&snap::raw::Decoder::new().decompress_vec(&request.body).unwrap());
            let texts = String::from_iter(lines.iter().map(|line| &*line.text));
            let only_missing = request.query() == "only_missing=true";
            let status = if texts.is_empty() {
                200
            } else {
                status(&texts, only_missing)
            };
            if status == 200 && !texts.is_empty() {
                in_node.lock().push((texts, only_missing));
            }
            Response::new(status, "why").header("content-type", "text/plain")
        });
        let remote = RemoteWrite {
            client: Client::new(&HttpConfig::default(), "".as_ref()).unwrap(),
            urls: vec![node.url("/api/v1/write"); 2],
            tenant: None,
        };
        let mut batch = Batch::default();
        let mut clock = Clock::default();
        for text in texts {
            batch.push("{}", &mut clock, 1, text.as_bytes(), &[]);
        }
        let mut shipper = Shipper::new(Sender::of_lines(remote).unwrap(), Arc::default());
        shipper.is_settled = true;
        shipper.deliver(batch.compressed(), first_sent).await;
        let stored = stored.lock().clone();
        (stored, shipper.stats.refused_lines.get())
    }

    #[tokio::test]
    async fn a_request_that_may_be_stored_and_forgotten_asks_for_its_missing_lines() {
        let now = SystemTime::now();
        for (first_sent, asks) in [(None, false), (Some(now), false), (Some(now - FINGERPRINT), true)] {
            let outcome = deliver(&["a"], first_sent, |_, _| 200).await;
            assert_eq!(outcome, (vec![("a".into(), asks)], 0));
        }
    }

    #[tokio::test]
    async fn a_large_request_is_divided_and_refused_lines_are_counted() {
        let texts = ["a", "b", "c", "large", "d"];
        let (stored, refused) =
            deliver(&texts, None, |texts, _| if texts.len() > 2 { 413 } else { 200 }).await;
        let stored = String::from_iter(stored.iter().map(|(texts, _)| &**texts));
        assert_eq!((&*stored, refused), ("abcd", 1));
        assert_eq!(deliver(&texts, None, |_, _| 400).await, (Vec::new(), 5));
    }
}
