//! The metrics that nodes store of themselves.

use crate::support::{Cluster, float_series, get, now_ms, remote_write, wait_until};

/// The alert about a shortage of memory reads the nodes' own metrics, so these must be stored even during a shortage.
/// The test covers both paths: each node stores some of its metrics as a leader, and forwards the rest to the other
/// node, which is short of memory too.
#[test]
fn nodes_that_are_short_of_memory_store_their_own_metrics_and_nothing_else() {
    let settings = [
        ("QUORATE_OWN_METRICS_INTERVAL", "1s"),
        ("QUORATE_MEMORY_BUDGET_BYTES", "16MiB"),
        ("QUORATE_ALERTING_RULE_FILES", ""),
    ];
    let cluster = Cluster::temporary(2, &settings);
    let query = "count(quorate_memory_shedding == 1 and quorate_disk_headroom_bytes > 0) == 2";
    wait_until("the metrics of both nodes", || {
        let (_, answer) = get(cluster.http(0), "/api/v1/query", &[("query", query)]);
        answer.contains("\"value\"")
    });
    for node in 0..2 {
        let labels = [("__name__", "quorate_memory_shedding"), ("job", "quorate")];
        let (status, text) = remote_write(cluster.http(node), vec![float_series(&labels, [(now_ms(), 1.0)])]);
        assert!(
            status == 503 && text.contains("memory.budget_bytes"),
            "{status} {text}"
        );
    }
}
