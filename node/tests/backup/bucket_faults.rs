//! Buckets that throttle, are unavailable, or are immutable.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use quorate_test_support::process::KillOnDrop;

use super::mock_bucket::{MockBucket, Refusal, Request};
use super::{samples, write};
use crate::support::assert_contains;

/// Returns a rule that refuses all requests for some time. The outage begins at the first write of a key with this
/// prefix.
fn outage(prefix: &'static str, length: Duration) -> impl FnMut(&Request<'_>) -> Refusal {
    let mut began = None;
    move |request| {
        if request.method == "PUT" && request.key.starts_with(prefix) {
            began.get_or_insert_with(Instant::now);
        }
        began
            .filter(|began| began.elapsed() < length)
            .map(|_| (503, "SlowDown"))
    }
}

#[test]
fn a_bucket_that_throttles_and_allows_one_write_a_second_works() {
    let (bucket, store) = MockBucket::start();
    let mut changed: HashMap<String, Instant> = HashMap::new();
    bucket.set_rule(move |request| {
        let last = changed.get(request.key);
        if request.method != "GET" {
            if last.is_some_and(|last| last.elapsed() < Duration::from_secs(1)) {
                return Some((429, "SlowDown"));
            }
            changed.insert(request.key.to_owned(), Instant::now());
        }
        None
    });
    let nodes = store.nodes(&[]).bootstrapped(1, 1);
    nodes.run("backup create");
    // The backup that precedes a change doesn't wait for an outage to end. So it succeeds only if its individual
    // requests are retried.
    bucket.set_rule(outage("backups/", Duration::from_secs(2)));
    nodes.run("cluster limits set retention=1d --yes");
    assert_eq!(store.backups(&nodes).len(), 2);
}

#[test]
#[ignore = "long: make test-long"]
fn an_immutable_bucket_is_backed_up_to_restored_from_and_taken_over() {
    let (bucket, store) = MockBucket::start();
    bucket.set_rule(|request| {
        (request.exists && request.method != "GET").then_some((403, "RetentionPolicyNotMet"))
    });
    let former = store.nodes(&[]).bootstrapped(1, 1);
    let flag = store.flag();
    write(&former, 1, "api", 10);
    former.run("backup create");
    let first = store.newest(&former);
    former.run("backup create");
    let said = former.run(&format!("backup delete {first} --yes {flag}"));
    assert_contains!(said, "is immutable for now");

    let nodes = store.restore(&store.newest(&former), 1);
    assert_eq!(samples(&nodes, 1, "api"), 10.0);
    nodes.run("cluster resume");
    nodes.run("backup create --take-over");
    nodes.run("backup create");
    assert!(!nodes.run("backup status").contains("Warning"));
    former.assert_refused("backup create", "belongs to cluster");
    nodes.run(&format!("backup verify --read {flag}"));
}

#[test]
#[ignore = "long: make test-long"]
fn a_bucket_that_refuses_conditional_writes_is_refused_for_that() {
    let (bucket, store) = MockBucket::start();
    bucket.set_rule(|request| request.is_conditional.then_some((501, "NotImplemented")));
    let nodes = store.nodes(&[]).bootstrapped(1, 1);
    nodes.assert_refused("backup create", "conditional writes");
}

#[test]
#[ignore = "long: make test-long"]
fn a_backup_outlasts_an_outage_of_two_minutes_and_uploads_no_shard_again() {
    let (bucket, store) = MockBucket::start();
    let nodes = store.nodes(&[]).bootstrapped(3, 3);
    nodes.await_voters(&[1, 2, 3]);
    // Make several backups, each of which flushes. Replicas that have flushed only once have identical objects, so a
    // second upload by another replica wouldn't show in the bucket's size.
    for job in ["a", "b", "c"] {
        write(&nodes, 1, job, 2_000);
        nodes.run("backup create");
    }
    let whole = bucket.bytes();
    write(&nodes, 1, "later", 1);
    bucket.set_rule(outage("objects/1/", Duration::from_secs(120)));
    let mut create = nodes.command("backup create");
    let mut create = KillOnDrop(create.stderr(std::process::Stdio::piped()).spawn().unwrap());
    let said = std::io::read_to_string(create.0.stderr.take().unwrap()).unwrap();
    assert!(
        create.0.wait().unwrap().success() && !said.contains("stood in"),
        "{said}"
    );
    assert!(
        bucket.bytes() - whole < whole / 10,
        "{} after {whole}",
        bucket.bytes()
    );
}
