//! Scrapes, deltas, notifications and the query cache continue without a gap or a repeat while their groups move.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::alerts::Hook;
use crate::scraping::serve;
use crate::support::nodes::Nodes;
use crate::support::{
    JSON, assert_contains, data, float_series, now_ms, own_metric, store, wait_for, wait_until,
};

const NODES: u64 = 4;
/// The number of instances. It is large enough for every shard to get some.
const INSTANCES: usize = 16;
/// The interval is long because a scrape is missed while there is no leader. A move changes the leader twice, which
/// takes seconds on a busy machine.
const SCRAPE_INTERVAL_S: u64 = 6;
const STEP_MS: i64 = 15_000;
/// The pause after each round, which leaves the CPU to the nodes.
const PAUSE: Duration = Duration::from_millis(200);
const MOVES_LIMIT: Duration = Duration::from_secs(240);

/// A workload that runs in rounds. Each round uses different nodes from the round before.
struct Work<'a> {
    nodes: &'a Nodes,
    /// The start time, which is a multiple of the step.
    start_ms: i64,
    rounds: u64,
}

impl Work<'_> {
    fn node(&self, offset: u64) -> &str {
        self.nodes.http((self.rounds + offset) % NODES + 1)
    }

    fn post(&self, offset: u64, path: &str, body: &Value) {
        let (status, text) = crate::support::post(self.node(offset), path, &[JSON], body.to_string());
        assert_eq!(status, 200, "{path}: {text}");
    }

    /// Adds 1 to the sum of each instance.
    fn send_deltas(&self, round: u64) {
        let time_ns = (self.start_ms as u64 + round) * 1_000_000;
        let resource = |instance: usize| {
            let attributes =
                json!([{"key": "service.instance.id", "value": {"stringValue": instance.to_string()}}]);
            let points = json!([{"timeUnixNano": time_ns, "asInt": 1}]);
            let sum = json!({"aggregationTemporality": 1, "isMonotonic": true, "dataPoints": points});
            json!({"resource": {"attributes": attributes}, "scopeMetrics": [{"metrics": [{"name": "orders", "sum": sum}]}]})
        };
        let resources: Vec<Value> = (0..INSTANCES).map(resource).collect();
        self.post(0, "/v1/metrics", &json!({"resourceMetrics": resources}));
    }

    /// Writes a new series into the range of steps that the nodes have cached. A query on another node must count the
    /// series at once.
    fn write_late_and_query(&self) {
        let sample = (self.start_ms - 60 * STEP_MS, 1.0);
        let labels = [("__name__", "late"), ("instance", &self.rounds.to_string())];
        store(self.node(0), vec![float_series(&labels, [sample])]);
        let [start, end] = [self.start_ms - 240 * STEP_MS, self.start_ms].map(|ms| (ms / 1_000).to_string());
        let parameters = [
            ("query", "count(late)"),
            ("start", &start),
            ("end", &end),
            ("step", "15"),
        ];
        // Query twice, because the second result may come entirely from the cache.
        for _ in 0..2 {
            let found = data(self.node(1), "/api/v1/query_range", &parameters);
            let counts = found["result"][0]["values"].as_array().unwrap();
            assert!(
                counts.iter().all(|point| point[1] == *self.rounds.to_string()),
                "round {}: {found}",
                self.rounds
            );
        }
    }

    fn round(&mut self) {
        self.rounds += 1;
        self.send_deltas(self.rounds);
        // The first delta is sent again. It must be recognized as a duplicate even by replicas that got it only through
        // a move.
        self.send_deltas(1);
        self.write_late_and_query();
        let alert =
            json!([{"labels": {"alertname": self.rounds.to_string()}, "endsAt": "2999-01-01T00:00:00Z"}]);
        self.post(2, "/alertmanager/api/v2/alerts", &alert);
        std::thread::sleep(PAUSE);
    }

    /// Runs rounds until `node` is in `state` and no replica is moving.
    fn until_at_rest(&mut self, node: u64, state: &str) {
        let began = Instant::now();
        loop {
            self.round();
            let status = data(self.nodes.http(node), "/api/v1/status/membership", &[]);
            if status["members"][node as usize - 1]["state"] == state && status["moves"] == json!([]) {
                return;
            }
            assert!(began.elapsed() < MOVES_LIMIT, "{status}");
        }
    }

    fn query(&self, query: &str) -> Vec<Value> {
        let mut found = data(self.node(0), "/api/v1/query", &[("query", query)]);
        serde_json::from_value(found["result"].take()).unwrap()
    }

    /// Waits until each target has been scraped after the start of this call.
    fn await_scrapes(&self) {
        let query = format!("timestamp(answer) > {}", now_ms() / 1_000);
        wait_until("a scrape of each target", || {
            self.query(&query).len() == INSTANCES
        });
    }
}

fn configure(nodes: &Nodes, hook: &Hook) {
    let target = serve(|_, _| (200, "text/plain", "answer 42\n".into()));
    let instance = |number: usize| json!({"targets": [target], "labels": {"instance": number.to_string()}});
    let job = json!({
        "job_name": "job",
        "scrape_interval": format!("{SCRAPE_INTERVAL_S}s"),
        "static_configs": (0..INSTANCES).map(instance).collect::<Vec<_>>(),
    });
    nodes.apply("scrape apply", &json!({"scrape_configs": [job]}).to_string());
    let alerting = json!({
        "route": {"receiver": "hook", "group_by": ["alertname"], "group_wait": "0s"},
        "receivers": [{"name": "hook", "webhook_configs": [{"url": format!("http://{}/", hook.address)}]}],
    });
    nodes.apply("alerts config apply", &alerting.to_string());
}

fn leader_of_rules(nodes: &Nodes) -> u64 {
    wait_for("a leader of the rules group", || {
        let membership = nodes.membership();
        let mut groups = membership["groups"].as_array().unwrap().iter();
        groups.find(|group| group["group"] == 0x1_0000)?["leaderNode"].as_u64()
    })
}

/// Checks SCR-1, STO-21 and MOV-4.
#[test]
#[ignore = "long: make test-long"]
fn scrapes_deltas_notifications_and_cached_queries_outlast_moves() {
    let mut nodes = Nodes::bootstrap(3);
    let hook = Hook::start();
    nodes.await_voters(&[1, 2, 3]);
    nodes.run("cluster set rebalance=false");
    nodes.join(NODES);
    configure(&nodes, &hook);
    let mut work = Work {
        nodes: &nodes,
        start_ms: now_ms() / STEP_MS * STEP_MS,
        rounds: 0,
    };
    work.await_scrapes();
    (0..NODES).for_each(|_| work.round());

    // The second drain brings all groups back to a node that has erased them.
    for _ in 0..2 {
        let leader = leader_of_rules(&nodes);
        nodes.run(&format!("cluster drain {leader} --no-wait"));
        work.until_at_rest(leader, "drained");
        let said = nodes.try_run(&format!("cluster undrain {leader}")).stderr;
        assert_contains!(said, "rebalance is off");
    }
    (0..NODES).for_each(|_| work.round());
    work.await_scrapes();

    let sums = work.query(&format!("last_over_time(orders_total[1h]) == {}", work.rounds));
    assert_eq!(sums.len(), INSTANCES, "{:?}", work.query("orders_total"));
    for target in work.query("answer[1h]") {
        let samples = target["values"].as_array().unwrap().iter();
        let times: Vec<f64> = samples.map(|sample| sample[0].as_f64().unwrap()).collect();
        let is_next = |pair: &[f64]| (pair[1] - pair[0] - SCRAPE_INTERVAL_S as f64).abs() < 0.001;
        assert!(times.windows(2).all(is_next), "{target}");
    }
    wait_until("all notifications", || {
        hook.received().len() as u64 >= work.rounds
    });
    let mut received: Vec<u64> = hook
        .received()
        .iter()
        .map(|(_, _, name)| name.parse().unwrap())
        .collect();
    received.sort_unstable();
    assert_eq!(received, Vec::from_iter(1..=work.rounds));
    assert!(own_metric(nodes.http(NODES), "quorate_query_cache_hits_total") > 0.0);
    assert_eq!(nodes.logged_errors(), [""; 0]);
}
