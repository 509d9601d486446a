//! Tests the intake against a fake write path that fails a given number of times.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_config::Config;
use quorate_fakes::Fake;
use quorate_proto::ErrorCode;

use super::*;

const BODY_BYTES: u64 = 10;

struct Node {
    metrics: Arc<Metrics>,
    fake: Fake,
    /// The bytes in flight during each attempt to store.
    attempts: Arc<Mutex<Vec<u64>>>,
}

impl Node {
    fn failing(failures: usize) -> Node {
        let mut node = Node {
            metrics: Metrics::new(&Config::default()),
            fake: Fake::default(),
            attempts: Arc::default(),
        };
        let metrics = node.metrics.clone();
        let attempts = node.attempts.clone();
        node.fake.on_write = Some(Box::new(move |_, _| {
            let mut attempts = attempts.lock();
            attempts.push(metrics.bytes_in_flight().used());
            let failure = ApiError::new(ErrorCode::NoLeader, "no leader").retry_after(1);
            WriteOutcome {
                failure: (attempts.len() <= failures).then_some(failure),
                ..WriteOutcome::default()
            }
        }));
        node
    }

    /// Receives `series` series and three skipped values. Returns the code of the failure, if there is one.
    async fn receive(&self, options: Options, series: usize) -> Option<ErrorCode> {
        let caller = Caller {
            tenant: "a".into(),
            deadline: Instant::now() + Duration::from_secs(60),
        };
        let charge = self.metrics.bytes_in_flight().charge(BODY_BYTES).unwrap();
        let request = Request {
            protocol: "test",
            caller: &caller,
            charge,
            options,
        };
        let received = receive(&self.fake, &self.metrics, request, |limits, batch, _| {
            for _ in 0..series {
                batch.push_series([("__name__", "up")], [(1, 1.0)], limits)?;
            }
            Ok(Some(Decoded {
                skipped: 3,
                ..Decoded::default()
            }))
        });
        let failure = received
            .await
            .map_or_else(Some, |received| received.outcome.failure);
        assert_eq!(self.metrics.bytes_in_flight().used(), 0);
        failure.map(|failure| failure.code)
    }

    fn skipped(&self) -> Option<String> {
        let text = self.metrics.render_text().unwrap();
        let prefix = "quorate_skipped_values_total{protocol=\"test\"} ";
        text.lines()
            .find_map(|line| Some(line.strip_prefix(prefix)?.to_owned()))
    }
}

#[tokio::test]
async fn the_batch_is_charged_while_it_is_stored() {
    let node = Node::failing(0);
    assert_eq!(node.receive(Options::default(), 1).await, None);
    let covered = Options {
        charge_covers_batch: true,
        ..Options::default()
    };
    assert_eq!(node.receive(covered, 1).await, None);
    let attempts = node.attempts.lock();
    assert!(attempts[0] > BODY_BYTES);
    assert_eq!(attempts[1], BODY_BYTES);
}

#[tokio::test]
async fn skipped_values_of_a_resent_request_count_once() {
    let node = Node::failing(1);
    assert_eq!(
        node.receive(Options::default(), 1).await,
        Some(ErrorCode::NoLeader)
    );
    assert_eq!(node.receive(Options::default(), 1).await, None);
    assert_eq!(node.skipped().as_deref(), Some("3"));
}

#[tokio::test]
async fn the_node_retries_until_the_given_time() {
    let until = |timeout| Options {
        retry_until: Some(Instant::now() + timeout),
        ..Options::default()
    };
    let node = Node::failing(3);
    assert_eq!(
        node.receive(until(Duration::ZERO), 1).await,
        Some(ErrorCode::NoLeader)
    );
    assert_eq!(node.receive(until(Duration::from_secs(60)), 1).await, None);
    assert_eq!(node.attempts.lock().len(), 4);
}

#[tokio::test]
async fn an_empty_batch_succeeds_only_if_the_protocol_needs_that() {
    let node = Node::failing(usize::MAX);
    let options = Options {
        empty_batch_succeeds: true,
        ..Options::default()
    };
    assert_eq!(node.receive(options, 0).await, None);
    assert_eq!(node.receive(options, 1).await, Some(ErrorCode::NoLeader));
    assert_eq!(
        node.receive(Options::default(), 0).await,
        Some(ErrorCode::NoLeader)
    );
}
