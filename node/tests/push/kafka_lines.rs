//! Nodes read log lines that librdkafka has written to its mock brokers.

use serde_json::json;

use super::script::Script;
use crate::support::nodes::Nodes;
use crate::support::{now_ms, own_series, wait_for};

/// Checks KFK-4.
#[test]
#[ignore = "long: make test-long"]
fn every_line_is_stored_once_when_its_reader_is_killed() {
    const ROUND: usize = 100;
    let Some((mut brokers, addresses)) = Script::start("brokers.py", &["", ""]) else {
        return;
    };
    let settings = [
        format!("--kafka-brokers={addresses}"),
        "--kafka-topics=remote=json_logs[message=msg&labels=host,app&extra_label=env=prod]".to_owned(),
        // With this commit interval, the next reader reads all stored messages again, in different batches.
        "--kafka-commit-interval=1h".to_owned(),
    ];
    let mut nodes = Nodes::new(&settings).bootstrapped(3, 3);
    // All messages are equal, and so are their times.
    let message = (
        now_ms() - 1_000,
        br#"{"msg": "paid", "host": "a", "app": "shop"}"#.to_vec(),
    );
    let mut running = vec![1, 2, 3];
    for round in 1..=3 {
        brokers.ask(&json!(["send", "remote", 0, vec![&message; ROUND]]));
        let search = format!(
            r#"logs search {{kafka_topic="remote",env="prod",service_name="shop"}} --raw --limit {}"#,
            9 * ROUND
        );
        let reader = wait_for("a reader at the end of the partition", || {
            let has_all = nodes.try_run(&search).stdout.lines().count() >= round * ROUND;
            let is_at_end = |id: &u64| own_series(nodes.http(*id), "quorate_kafka_lag_messages") == [0.0];
            running.iter().copied().find(|id| has_all && is_at_end(id))
        });
        assert_eq!(nodes.run(&search), "paid\n".repeat(round * ROUND));
        nodes.kill(reader);
        match round {
            1 => running.retain(|id| *id != reader),
            2 => nodes.restart(reader),
            _ => {}
        }
    }
}
