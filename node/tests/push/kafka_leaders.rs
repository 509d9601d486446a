//! Tests in which Kafka's leaders change, Kafka's logs lose messages, or a node can't reach Kafka.

use std::path::Path;

use super::kafka_brokers::{Brokers, Protocol, TOPIC};
use super::value;
use crate::support::nodes::Nodes;
use crate::support::{Cluster, assert_contains, get, own_metric, wait_for, wait_until};

/// Starts one node, which knows only the first broker and begins to read at the end of the partition.
fn start(dir: &Path, brokers: &Brokers) -> Cluster {
    let settings = [
        ("QUORATE_KAFKA_BROKERS", &*brokers.address(0)),
        ("QUORATE_KAFKA_TOPICS", &format!("{TOPIC}=text")),
        ("QUORATE_KAFKA_START", "latest"),
        ("QUORATE_KAFKA_COMMIT_INTERVAL", "1s"),
    ];
    Cluster::start_with(dir, 1, &settings)
}

fn await_offset(cluster: &Cluster, offset: usize) {
    wait_until(&format!("the stored offset {offset}"), || {
        own_metric(cluster.http(0), "quorate_kafka_committed_offset") == offset as f64
    });
}

fn await_count(cluster: &Cluster, name: &str, count: f64) {
    assert_eq!(value(cluster.http(0), &format!("count({name})"), count), count);
}

/// A node that has skipped 20 messages, and read the next 10.
fn start_reading(dir: &Path, brokers: &Brokers) -> Cluster {
    brokers.get(0).append("skipped", 0..20);
    let cluster = start(dir, brokers);
    await_offset(&cluster, 20);
    brokers.get(0).append("first", 0..10);
    await_offset(&cluster, 30);
    cluster
}

/// Returns the numbers of consumed messages, of truncations, and of other resets of the offset.
fn counters(cluster: &Cluster) -> [f64; 3] {
    ["messages", "log_truncations", "offset_resets"]
        .map(|name| own_metric(cluster.http(0), &format!("quorate_kafka_{name}_total")))
}

/// Checks KFK-2.
#[test]
fn a_reader_leaves_a_former_leader_that_still_responds() {
    let dir = tempfile::tempdir().unwrap();
    let brokers = Brokers::start(2, Protocol::TopicIds);
    let cluster = start_reading(dir.path(), &brokers);
    let replicated = brokers.get(0).log[..27].to_vec();
    {
        let mut new = brokers.get(1);
        new.leader = 1;
        new.epoch = 1;
        new.log = replicated;
        new.append("second", 0..8);
    }
    await_count(&cluster, "second", 8.0);
    await_offset(&cluster, 35);
    assert_eq!(counters(&cluster), [18.0, 1.0, 0.0]);
    assert_eq!(brokers.get(1).last_fetch, Some((1, 35)));
}

/// Checks KFK-2.
#[test]
#[ignore = "long: make test-long"]
fn a_log_that_lost_its_tail_is_not_read_again() {
    for protocol in [Protocol::NoEpochs, Protocol::Epochs, Protocol::TopicIds] {
        let dir = tempfile::tempdir().unwrap();
        let brokers = Brokers::start(1, protocol);
        let cluster = start_reading(dir.path(), &brokers);
        brokers.get(0).log.truncate(28);
        await_offset(&cluster, 28);
        brokers.get(0).append("second", 0..5);
        await_offset(&cluster, 33);
        assert_eq!(counters(&cluster), [15.0, 1.0, 0.0], "{protocol:?}");
        let log = std::fs::read_to_string(dir.path().join("node-1/log")).unwrap();
        assert_contains!(log, "reading continues at offset 28, not 30");
    }
}

/// Checks KFK-2.
#[test]
#[ignore = "long: make test-long"]
fn a_tail_that_was_replaced_during_a_restart_is_read() {
    for protocol in [Protocol::Epochs, Protocol::TopicIds] {
        let dir = tempfile::tempdir().unwrap();
        let brokers = Brokers::start(1, protocol);
        start_reading(dir.path(), &brokers).stop();
        {
            let mut broker = brokers.get(0);
            broker.log.truncate(23);
            broker.epoch = 1;
            broker.append("second", 0..12);
        }
        let cluster = start(dir.path(), &brokers);
        await_offset(&cluster, 35);
        assert_eq!(counters(&cluster), [12.0, 1.0, 0.0], "{protocol:?}");
        await_count(&cluster, "second", 12.0);
    }
}

/// The stored offset has no epoch, like an offset that release 0.6.0 stored. So the node can't find out where the logs
/// diverge.
#[test]
#[ignore = "long: make test-long"]
fn an_offset_without_an_epoch_skips_nothing_of_a_shorter_log() {
    let dir = tempfile::tempdir().unwrap();
    start_reading(dir.path(), &Brokers::start(1, Protocol::NoEpochs)).stop();
    let brokers = Brokers::start(1, Protocol::Epochs);
    brokers.get(0).append("second", 0..25);
    let cluster = start(dir.path(), &brokers);
    await_count(&cluster, "second", 25.0);
    await_offset(&cluster, 25);
}

#[test]
#[ignore = "long: make test-long"]
fn a_reader_that_is_fenced_goes_on_although_the_metadata_is_behind() {
    let dir = tempfile::tempdir().unwrap();
    let brokers = Brokers::start(1, Protocol::Epochs);
    let cluster = start_reading(dir.path(), &brokers);
    {
        let mut broker = brokers.get(0);
        broker.epoch = 1;
        broker.reported_epoch = Some(0);
        broker.log.truncate(29);
        broker.append("second", 0..4);
    }
    await_offset(&cluster, 33);
    assert_eq!(counters(&cluster), [14.0, 1.0, 0.0]);
    // The stored epoch is now higher than the epoch in the metadata. After a restart, the node must not mistake that
    // for a recreated topic.
    cluster.stop();
    brokers.get(0).append("third", 0..2);
    let cluster = start(dir.path(), &brokers);
    await_offset(&cluster, 35);
    assert_eq!(counters(&cluster), [2.0, 0.0, 0.0]);
}

#[test]
#[ignore = "long: make test-long"]
fn a_recreated_topic_is_read_from_its_beginning() {
    // Without topic ids, the only sign of a recreated topic is a leader epoch that has gone back.
    for (protocol, first_epoch) in [(Protocol::Epochs, 3), (Protocol::TopicIds, 0)] {
        let dir = tempfile::tempdir().unwrap();
        let brokers = Brokers::start(1, protocol);
        brokers.get(0).epoch = first_epoch;
        let cluster = start_reading(dir.path(), &brokers);
        {
            let mut broker = brokers.get(0);
            broker.topic_id = 1;
            broker.epoch = 0;
            broker.log = Vec::new();
            broker.append("second", 0..40);
        }
        await_count(&cluster, "second", 40.0);
        assert_eq!(counters(&cluster)[1..], [0.0, 1.0], "{protocol:?}");
    }
}

/// Checks KFK-3.
#[test]
#[ignore = "long: make test-long"]
fn a_node_that_cannot_reach_kafka_gives_its_partition_up() {
    // Each node bootstraps from a broker of its own, and all read from the first.
    let brokers = Brokers::start(4, Protocol::TopicIds);
    let mut nodes = Nodes::new(&[format!("--kafka-topics={TOPIC}=text")]);
    nodes.start_initial_members(3, 3, |id| {
        vec![format!("--kafka-brokers={}", brokers.address(id as usize))]
    });
    nodes.await_all_ready();
    brokers.get(0).append("first", 0..1);
    let await_reader = |nodes: &Nodes, offset: f64, wanted: &[u64]| {
        wait_for(&format!("one of {wanted:?} at offset {offset}"), || {
            let offset_of = |id: u64| own_metric(nodes.http(id), "quorate_kafka_committed_offset");
            wanted.iter().copied().find(|id| offset_of(*id) == offset)
        })
    };
    let reader = await_reader(&nodes, 1.0, &[1, 2, 3]);

    brokers.get(reader as usize).is_down = true;
    nodes.stop(reader);
    nodes.restart(reader);
    // Check that the other nodes keep reading. If the leadership were going to return to the restarted node, it would
    // do so within these messages.
    let others = Vec::from_iter((1..=3).filter(|id| *id != reader));
    for n in 1..5 {
        brokers.get(0).append("first", n..n + 1);
        await_reader(&nodes, f64::from(n + 1), &others);
    }

    brokers.get(reader as usize).is_down = false;
    await_reader(&nodes, 5.0, &[reader]);
}

fn await_failing_source(cluster: &Cluster, is_failing: bool) {
    wait_until(&format!("a status that names Kafka: {is_failing}"), || {
        let (_, status) = get(cluster.http(0), "/api/v1/status/cluster", &[]);
        status.contains("fails to read some discovery or Kafka source") == is_failing
    });
}

/// The node never learns of a partition, so it makes no fetch that could be refused. The failure must be noticed
/// anyway.
#[test]
fn a_topic_that_may_not_be_described_counts_as_a_failing_source() {
    let dir = tempfile::tempdir().unwrap();
    let brokers = Brokers::start(1, Protocol::TopicIds);
    brokers.get(0).denies_all = true;
    let cluster = start(dir.path(), &brokers);
    await_failing_source(&cluster, true);
    brokers.get(0).denies_all = false;
    await_failing_source(&cluster, false);
}

/// Checks KFK-3.
#[test]
#[ignore = "long: make test-long"]
fn a_topic_that_may_be_described_but_not_read_counts_as_a_failing_source() {
    let dir = tempfile::tempdir().unwrap();
    let brokers = Brokers::start(1, Protocol::TopicIds);
    let cluster = start_reading(dir.path(), &brokers);
    for is_denied in [true, false] {
        brokers.get(0).denies_reads = is_denied;
        await_failing_source(&cluster, is_denied);
    }
    brokers.get(0).append("second", 0..5);
    await_count(&cluster, "second", 5.0);
}
