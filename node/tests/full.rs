//! Full disks, and tenants that store the maximum of everything. Tests with real small disks are in the mix `full` of
//! the fault tests.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;

use quorate_proto::v1::SearchAlertsRequest;
use quorate_proto::v1::alerts_client::AlertsClient;
use quorate_test_support::process::status_bytes;
use quorate_test_support::runbook;
use serde_json::{Value, json};

use crate::support::commands::output;
use crate::support::nodes::Nodes;
use crate::support::{
    Cluster, JSON, assert_contains, binary, exposed_metric, float_series, get, get_with, instant_value,
    now_ms, own_metric, post, remote_write, say, store, wait_until,
};

const MIB: usize = 1 << 20;
const YAML: (&str, &str) = ("content-type", "application/yaml");
const ALERTS_PATH: &str = "/alertmanager/api/v2/alerts";
const FAR_FUTURE: &str = "2200-01-01T00:00:00Z";

#[test]
fn a_cluster_with_full_disks_says_why_it_refuses_writes_and_still_deletes() {
    let mut nodes = Nodes::new(&["--enable-admin-api".to_owned()]).bootstrapped(3, 3);
    let series = || {
        let of_instance = |number: u32| {
            float_series(
                &[("__name__", "x"), ("instance", &number.to_string())],
                [(now_ms(), 1.0)],
            )
        };
        Vec::from_iter((0..60).map(of_instance))
    };
    store(nodes.http(1), series());
    for id in [2, 3] {
        nodes.stop(id);
        // No disk has this much free space, so the node considers its disk full.
        nodes.add_flag(id, "--disk-reserve-bytes=1000000GiB".to_owned());
        nodes.start_again(id);
    }
    for id in 1..=3 {
        let names_both = |text: &str| {
            [2, 3]
                .iter()
                .all(|full| text.contains(&format!("node {full} has less free disk space")))
        };
        wait_until("the refusal", || {
            nodes
                .readiness(id)
                .is_some_and(|(is_ready, why)| !is_ready && names_both(&why))
        });
        wait_until("the rest to be ready", || {
            get(nodes.http(id), "/-/ready", &[("exclude", "quorum")]).0 == 200
        });
    }
    let (status, text) = remote_write(nodes.http(1), series());
    assert_eq!(status, 503);
    assert_contains!(text, "disk_reserve_bytes", "delete data");
    let health = nodes.try_run("cluster status --check");
    assert!(!health.is_success);
    assert_contains!(health.stdout, "Node 2 rejects writes", "Node 3 rejects writes");

    nodes.run("cluster limits set retention=1d --yes");
    nodes.run("tsdb delete --match x --yes");
    assert_eq!(instant_value(nodes.http(3), "count(x)"), None);
}

/// A tenant of a cluster of one node.
struct Tenant<'a> {
    address: &'a str,
    name: String,
}

impl Tenant<'_> {
    fn post(&self, path: &str, content_type: (&str, &str), body: String) -> (u16, String) {
        post(
            self.address,
            path,
            &[content_type, ("x-scope-orgid", &self.name)],
            body,
        )
    }

    fn get(&self, path: &str) -> String {
        let (status, text) = get_with(self.address, path, ("x-scope-orgid", &self.name));
        assert_eq!(status, 200, "{text}");
        text
    }

    /// Posts items of decreasing size until even the smallest is refused. `body` builds an item from a new number and a
    /// size in bytes.
    fn fill(&self, path: &str, content_type: (&str, &str), body: impl Fn(usize, usize) -> String) {
        let mut number = 0;
        let mut bytes = MIB / 2;
        while bytes >= 1_000 {
            number += 1;
            let (status, text) = self.post(path, content_type, body(number, bytes));
            if status >= 300 {
                assert_contains!(text, "memory.budget_bytes");
                bytes /= 8;
            }
        }
    }

    fn add_silence(&self, number: usize, bytes: usize) -> (u16, String) {
        self.post("/alertmanager/api/v2/silences", JSON, silence(number, bytes))
    }

    fn store_the_most_of_everything(&self) {
        let receivers = (0..20).map(|number| json!({"name": number.to_string()}));
        let routes = (0..20)
            .map(|number| json!({"receiver": number.to_string(), "continue": true, "group_by": ["..."]}));
        let config = json!({"route": {"receiver": "0", "routes": Vec::from_iter(routes)}, "receivers": Vec::from_iter(receivers)});
        let (status, text) = self.post(
            "/alertmanager/api/v1/alerts",
            YAML,
            json!({"alertmanager_config": config.to_string()}).to_string(),
        );
        assert_eq!(status, 201, "{text}");
        self.fill("/config/v1/rules/generated", YAML, |number, bytes| {
            let rule =
                json!({"alert": "A", "expr": "absent_metric > 0", "annotations": {"text": random_text(500)}});
            json!({"name": number.to_string(), "interval": "1m", "rules": vec![rule; bytes / 600]})
                .to_string()
        });
        self.fill("/alertmanager/api/v2/silences", JSON, silence);
        self.fill("/alertmanager/api/v2/alerts", JSON, |number, bytes| {
            let alert = |index: usize| {
                let labels = json!({"alertname": "Posted", "id": format!("{number}-{index}"), "text": random_text(900)});
                json!({"labels": labels, "endsAt": FAR_FUTURE})
            };
            Value::from_iter((0..bytes / 1_000).map(alert)).to_string()
        });
        // Old annotations and old versions of dashboards are evicted to make room. So annotations are never refused,
        // and only dashboards are.
        for _ in 0..20 {
            self.post(
                "/api/annotations",
                JSON,
                json!({"text": random_text(60_000)}).to_string(),
            );
        }
        let mut bytes = MIB;
        for number in 0..200 {
            // Each dashboard is saved twice, so that it has a version.
            let uid = if number < 2 {
                "generated".to_owned()
            } else {
                format!("d{}", number / 2)
            };
            let dashboard =
                json!({"uid": uid, "title": uid, "description": random_text(bytes), "panels": []});
            let (status, text) = self.post("/api/v1/dashboards", JSON, dashboard.to_string());
            if status >= 300 {
                assert_eq!(status, 413, "{text}");
                bytes /= 8;
            }
            if bytes < 1_000 {
                break;
            }
        }
    }
}

fn random_text(bytes: usize) -> String {
    (0..bytes.div_ceil(32))
        .map(|_| format!("{:032x}", rand::random::<u128>()))
        .collect()
}

fn silence(number: usize, bytes: usize) -> String {
    let matchers = json!([{"name": "host", "value": number.to_string(), "isRegex": false}]);
    let starts_at = "2000-01-01T00:00:00Z";
    let comment = random_text(bytes);
    json!({"matchers": matchers, "startsAt": starts_at, "endsAt": FAR_FUTURE, "createdBy": "bot", "comment": comment}).to_string()
}

fn start(budget: &str) -> Cluster {
    let cluster = Cluster::temporary(
        1,
        &[
            ("QUORATE_MEMORY_BUDGET_BYTES", budget),
            ("QUORATE_ALERTING_RULE_FILES", ""),
        ],
    );
    wait_until("the rules group", || {
        own_metric(cluster.http(0), "quorate_rules_evaluating") == 1.0
    });
    cluster
}

fn tenant<'a>(cluster: &'a Cluster, name: &str) -> Tenant<'a> {
    Tenant {
        address: cluster.http(0),
        name: name.to_owned(),
    }
}

/// Asserts that the tenant's writes, queries, rules, alerts and silences work.
fn assert_served(tenant: &Tenant<'_>) {
    let (status, text) = tenant.post(
        "/api/v1/import/prometheus",
        ("content-type", "text/plain"),
        "up 0\n".to_owned(),
    );
    assert_eq!(status, 204, "{text}");
    assert_contains!(tenant.get("/api/v1/query?query=up"), "\"0\"");
    let group = "{name: g, interval: 1s, rules: [{alert: Down, expr: up == 0}]}";
    assert_eq!(tenant.post("/config/v1/rules/own", YAML, group.to_owned()).0, 202);
    wait_until("the alert", || {
        tenant.get("/alertmanager/api/v2/alerts").contains("Down")
    });
    assert_eq!(tenant.add_silence(0, 100).0, 200);
}

fn held_bytes(cluster: &Cluster, pool: &str, tenant: &str) -> f64 {
    own_metric(
        cluster.http(0),
        &format!("quorate_tenant_memory_bytes{{pool=\"{pool}\",tenant=\"{tenant}\"}}"),
    )
}

/// Returns a value from the node's `/proc/PID/status`, in MiB.
fn memory_mib(cluster: &Cluster, key: &str) -> usize {
    (status_bytes(cluster.nodes()[0].pid, key).unwrap() >> 20) as usize
}

/// Asserts that the peak memory is within the budget. The pages of the binary are subtracted, because a test build is
/// large. That leaves some slack, which is needed: like queries, responses with long lists may use memory on top of the
/// budget.
#[track_caller]
fn assert_peak_within(cluster: &Cluster, budget_mib: usize) {
    let peak_mib = memory_mib(cluster, "VmHWM") - memory_mib(cluster, "RssFile");
    assert!(peak_mib < budget_mib, "{peak_mib} MiB");
}

/// Sends all requests before it reads any response. Returns the connections, each with its status.
fn send_at_once(tenant: &Tenant<'_>, requests: &[String]) -> Vec<(u16, TcpStream)> {
    let send = |request: &String| {
        let mut stream = TcpStream::connect(tenant.address).unwrap();
        let headers = format!("host: {}\r\nx-scope-orgid: {}", tenant.address, tenant.name);
        write!(stream, "{request} HTTP/1.1\r\n{headers}\r\n\r\n").unwrap();
        stream
    };
    let with_status = |mut stream: TcpStream| {
        let mut start = [0; "HTTP/1.1 200".len()];
        stream.read_exact(&mut start).unwrap();
        (String::from_utf8_lossy(&start[9..]).parse().unwrap(), stream)
    };
    let streams = Vec::from_iter(requests.iter().map(send));
    streams.into_iter().map(with_status).collect()
}

/// Posts enough alerts for the response that lists them to have about 6 MB.
fn post_many_alerts(tenant: &Tenant<'_>) {
    for batch in 0..16 {
        let alert = |index: usize| {
            let labels = json!({"alertname": "Posted", "id": format!("{batch}-{index}")});
            json!({"labels": labels, "annotations": {"text": random_text(300)}, "endsAt": FAR_FUTURE})
        };
        let alerts = Value::from_iter((0..500).map(alert));
        let (status, text) = tenant.post(ALERTS_PATH, JSON, alerts.to_string());
        assert_eq!(status, 200, "{text}");
    }
}

#[test]
fn grpc_streams_of_alerts_that_nobody_reads_are_bounded() {
    let cluster = start("256MiB");
    post_many_alerts(&tenant(&cluster, "default"));
    let open_streams = async {
        let address = format!("http://{}", cluster.grpc(0));
        let mut client = AlertsClient::connect(address).await.unwrap();
        let mut unread = Vec::new();
        for _ in 0..32 {
            match client.search_alerts(SearchAlertsRequest::default()).await {
                Ok(stream) => unread.push(stream),
                Err(refusal) => return (unread.len(), refusal),
            }
        }
        panic!("no stream was refused");
    };
    let (streams, refusal) = tokio::runtime::Runtime::new().unwrap().block_on(open_streams);
    assert!(streams > 1);
    assert_contains!(refusal.message(), "memory.budget_bytes");
}

#[test]
fn many_large_lists_that_nobody_reads_stay_within_the_budget() {
    let cluster = start("256MiB");
    let greedy = tenant(&cluster, "team-a");
    post_many_alerts(&greedy);
    let unread = send_at_once(&greedy, &vec![format!("GET {ALERTS_PATH}"); 64]);
    let statuses = BTreeSet::from_iter(unread.iter().map(|(status, _)| *status));
    assert_eq!(statuses, [200, 503].into());
    let list = || get_with(greedy.address, ALERTS_PATH, ("x-scope-orgid", &greedy.name));
    assert_contains!(list().1, "memory.budget_bytes");
    assert_served(&tenant(&cluster, "team-b"));
    drop(unread);
    wait_until("room for a list", || list().0 == 200);
    assert_peak_within(&cluster, 256);
}

#[test]
fn the_lists_of_one_tenant_stop_no_writes_of_another() {
    let cluster = start("256MiB");
    let greedy = tenant(&cluster, "team-a");
    post_many_alerts(&greedy);
    let lists = vec![format!("GET {ALERTS_PATH}/groups"); 8];
    let quiet = tenant(&cluster, "team-b");
    std::thread::scope(|scope| {
        let lister = scope.spawn(|| (0..10).for_each(|_| drop(send_at_once(&greedy, &lists))));
        while !lister.is_finished() {
            let plain = ("content-type", "text/plain");
            let (status, text) = quiet.post("/api/v1/import/prometheus", plain, "up 1\n".to_owned());
            assert_ne!(status, 503, "{text}");
        }
    });
}

#[test]
fn many_deletions_of_rules_at_once_stay_within_the_budget() {
    let cluster = start("256MiB");
    let greedy = tenant(&cluster, "team-a");
    let paths = Vec::from_iter((0..50).map(|number| format!("/config/v1/rules/n{number}")));
    let rule = json!({"alert": "A", "expr": "absent_metric > 0", "annotations": {"text": random_text(200)}});
    let group = json!({"name": "g", "interval": "1h", "rules": vec![rule; 100]});
    for path in &paths {
        let (status, text) = greedy.post(path, YAML, group.to_string());
        assert_eq!(status, 202, "{text}");
    }
    let deletions = Vec::from_iter(paths.iter().map(|path| format!("DELETE {path}")));
    for (status, _) in send_at_once(&greedy, &deletions) {
        assert_eq!(status, 202);
    }
    assert_eq!(greedy.get("/config/v1/rules"), "{}\n");
    assert_peak_within(&cluster, 256);
}

#[test]
fn a_tenant_that_stores_the_most_is_named_and_the_runbook_frees_its_memory() {
    let cluster = start("256MiB");
    let greedy = tenant(&cluster, "team-a");
    greedy.store_the_most_of_everything();
    assert_served(&tenant(&cluster, "team-b"));
    wait_until("the tenant in the status", || {
        cluster
            .run("cluster status")
            .contains("of the 8.0 MiB for silences")
    });
    assert_contains!(
        cluster.run("cluster status"),
        "The most is held by team-a (4.0 MiB, may hold 4.0 MiB)"
    );
    let dashboard_bytes = held_bytes(&cluster, "dashboards", "team-a");

    let silences: Vec<Value> = serde_json::from_str(&greedy.get("/alertmanager/api/v2/silences")).unwrap();
    let ids = Vec::from_iter(silences.iter().map(|silence| silence["id"].as_str().unwrap()));
    let page = include_str!("../../docs/operate/runbooks/QuorateTenantMemoryFull.md")
        .replace("ID ID", &ids.join(" "));
    for heading in ["Diagnosis", "Remedy"] {
        for line in runbook::commands(&page, heading).unwrap() {
            let script = line.replacen("quorate", "\"$0\"", 1);
            let mut shell = Command::new("sh");
            output(
                shell
                    .args(["-c", &script])
                    .arg(binary())
                    .env("QUORATE_ENDPOINT", cluster.grpc(0)),
            );
        }
    }
    assert_eq!(held_bytes(&cluster, "rules", "team-a"), 0.0);
    assert!(held_bytes(&cluster, "silences", "team-a") <= (8 * MIB / 64) as f64);
    assert!(held_bytes(&cluster, "dashboards", "team-a") < dashboard_bytes - MIB as f64 / 2.0);
}

#[test]
#[ignore = "long: make test-long"]
fn twenty_tenants_that_store_the_most_of_everything_stay_within_the_budget() {
    let cluster = start("512MiB");
    for number in 0..20 {
        tenant(&cluster, &format!("greedy-{number}")).store_the_most_of_everything();
    }
    // Wait for evaluations, because they take further memory: each rule group is planned at its first evaluation, and
    // each alert is added to its notification groups.
    let evaluations = || exposed_metric(cluster.http(0), "quorate_rule_evaluations_total");
    let before = evaluations();
    wait_until("an evaluation of all rules", || evaluations() > before + 10_000.0);
    assert_served(&tenant(&cluster, "quiet"));
    let peak_mib = memory_mib(&cluster, "VmHWM");
    say(format_args!(
        "20 tenants took a node with a budget of 512 MiB to {peak_mib} MiB"
    ));
    assert!(peak_mib < 512);
    assert_eq!(exposed_metric(cluster.http(0), "quorate_memory_tight"), 0.0);
}
