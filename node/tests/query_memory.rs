//! Queries share a part of the memory budget, and writes go on beside them.

use crate::support::{Cluster, exposed_metric, float_series, get, now_ms, remote_write, wait_until};

const SERIES: usize = 600;
const STEPS: i64 = 10_000;

fn write(address: &str, name: &str, pods: usize, timestamp: i64) -> (u16, String) {
    let one = |pod: usize| {
        float_series(
            &[("__name__", name), ("pod", &pod.to_string())],
            [(timestamp, 1.0)],
        )
    };
    remote_write(address, (0..pods).map(one).collect())
}

#[test]
#[ignore = "long: make test-long"]
fn large_queries_take_turns_and_give_their_memory_back() {
    let cluster = Cluster::temporary(1, &[("QUORATE_MEMORY_BUDGET_BYTES", "240MiB")]);
    let address = cluster.http(0);
    let first_s = now_ms() / 1000 - STEPS;
    assert_eq!(write(address, "load", SERIES, first_s * 1000).0, 204);
    let limit = exposed_metric(address, "quorate_limit{limit=\"read_memory_bytes_per_query\"}");
    assert_eq!(limit, f64::from(80 << 20));
    let start = first_s.to_string();
    let end = (first_s + STEPS).to_string();
    // Each series has one sample, which is visible at all steps.
    let ask = |query: &str| {
        let range = [
            ("start", &*start),
            ("end", &end),
            ("step", "1"),
            ("lookback_delta", "1d"),
        ];
        get(
            address,
            "/api/v1/query_range",
            &[&range[..], &[("query", query), ("nocache", "1")]].concat(),
        )
    };
    let before = exposed_metric(address, "process_resident_memory_bytes");

    let (status, text) = ask("count(avg by (pod) (load))");
    assert!(
        status == 422 && text.contains("read.max_memory_bytes_per_query"),
        "{status} {text}"
    );
    // Each of these queries takes 50 MiB.
    std::thread::scope(|scope| {
        let queries = [(); 6].map(|()| scope.spawn(|| ask("count(max by (pod) (load))")));
        while !queries.iter().all(|query| query.is_finished()) {
            let (status, text) = write(address, "heartbeat", 1, now_ms());
            assert_eq!(status, 204, "{text}");
        }
        for (status, text) in queries.map(|query| query.join().unwrap()) {
            assert!(
                status == 200 && text.contains(&format!("\"{SERIES}\"")),
                "{status} {text:.300}"
            );
        }
    });
    wait_until("the memory of the queries to be returned", || {
        exposed_metric(address, "process_resident_memory_bytes") < before + 40e6
    });
}
