//! Limits of series and the retention, as an operator changes and watches them on real nodes.

use std::io::Write as _;
use std::ops::Range;
use std::process::{Command, Output, Stdio};

use crate::support::{
    Cluster, assert_contains, data, exposed_metric, float_series, is_missing, now_ms, own_metric, quorate,
    remote_write, tsdb_admin, wait_for, wait_until,
};

const ADMIN: [(&str, &str); 1] = [("QUORATE_ENABLE_ADMIN_API", "true")];
const DAY_MS: i64 = 86_400_000;

fn set(cluster: &Cluster, arguments: &str) -> Output {
    let mut command = quorate();
    command.args(["cluster", "limits", "set", "--endpoint", cluster.grpc(0)]);
    let output = command.args(arguments.split(' ')).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    output
}

/// Writes a series for each number, spread over `targets` targets. All series of one target are on one shard.
fn write(
    cluster: &Cluster,
    node: usize,
    name: &str,
    numbers: Range<u32>,
    targets: u32,
    at_ms: i64,
) -> (u16, String) {
    let one = |number: u32| {
        let target = format!("{name}-{}", number % targets);
        let number = number.to_string();
        let labels = [
            ("__name__", name),
            ("instance", &target),
            ("job", "j"),
            ("n", &number),
        ];
        float_series(&labels, [(at_ms, 0.0)])
    };
    remote_write(cluster.http(node), numbers.map(one).collect())
}

fn count(cluster: &Cluster) -> usize {
    let found = data(cluster.http(0), "/api/v1/series", &[("match[]", "{job=\"j\"}")]);
    found.as_array().unwrap().len()
}

fn delete(cluster: &Cluster, selector: &str) {
    assert_eq!(
        tsdb_admin(cluster.http(0), "delete_series", &[("match[]", selector)]).0,
        204
    );
}

#[test]
fn what_a_deletion_frees_is_used_at_once_on_any_shard() {
    let cluster = &Cluster::temporary(3, &ADMIN);
    let at_ms = now_ms();
    set(cluster, "max_series=1000 --for default");
    let (status, text) = write(cluster, 0, "mistake", 0..1_200, 1, at_ms);
    assert_eq!((status, count(cluster)), (400, 1_000), "{text}");
    assert_contains!(text, "max_series=1000 active series");

    delete(cluster, "mistake");
    let (status, text) = write(cluster, 1, "load", 0..900, 90, at_ms);
    assert_eq!(status, 204, "{text}");
    // All shards compete for the rest of the quota, through all nodes at once.
    std::thread::scope(|scope| {
        for (node, first) in [(0, 0), (1, 1_000), (2, 2_000)] {
            scope.spawn(move || {
                let answer = || write(cluster, node, "more", first..first + 200, 50, at_ms);
                let status = wait_for("an answer that stands", || {
                    Some(answer().0).filter(|status| *status != 503)
                });
                assert_eq!(status, 400);
            });
        }
    });
    assert!((990..=1_000).contains(&count(cluster)), "{}", count(cluster));

    // A lowered limit is enforced, although the shards held more quota before.
    set(cluster, "max_series=300 --for default");
    delete(cluster, "load");
    wait_until("the refusal", || {
        write(cluster, 2, "load", 0..900, 90, at_ms + 1).0 == 400
    });
    assert!((297..=300).contains(&count(cluster)), "{}", count(cluster));
}

#[test]
fn a_tenant_gets_all_of_its_limit_and_its_refusals_cost_no_further_entries() {
    let cluster = &Cluster::temporary(1, &[]);
    let at_ms = now_ms();
    set(cluster, "max_series=4000 --for default");
    // First every shard takes a chunk of quota for a few series. Then one shard needs all the remaining quota.
    assert_eq!(write(cluster, 0, "few", 0..40, 40, at_ms).0, 204);
    assert_eq!(write(cluster, 0, "many", 0..4_000, 1, at_ms).0, 400);
    assert_eq!(
        own_metric(
            cluster.http(0),
            "quorate_tenant_active_series{tenant=\"default\"}"
        ),
        4_000.0
    );
    assert_eq!(
        own_metric(cluster.http(0), "quorate_tenant_max_series{tenant=\"default\"}"),
        4_000.0
    );
    assert_eq!(
        own_metric(cluster.http(0), "quorate_group_active_series"),
        4_000.0
    );

    let entries = || own_metric(cluster.http(0), "quorate_group_last_log_index");
    let before = entries();
    for number in 0..50 {
        assert_eq!(write(cluster, 0, "late", number..number + 1, 50, at_ms).0, 400);
    }
    // Each write adds one entry, and the rules group adds some entries of its own.
    assert!(entries() - before < 75.0, "{before} entries, then {}", entries());
}

/// Each change of `max_series` voids all quotas. If a command waited for the shards to report their quotas to the meta
/// group, concurrent commands would void each other's reports, and have to repeat them.
#[test]
fn concurrent_changes_of_limits_cost_the_meta_group_one_entry_each() {
    const OPERATORS: u32 = 16;
    const CHANGES_EACH: u32 = 4;
    let cluster = &Cluster::temporary(3, &[]);
    let entries = || exposed_metric(cluster.http(0), "quorate_group_last_log_index{group=\"0\"}");
    let before = entries();
    std::thread::scope(|scope| {
        for operator in 0..OPERATORS {
            scope.spawn(move || {
                for limit in 1..=CHANGES_EACH {
                    set(cluster, &format!("max_series={limit} --for team-{operator}"));
                }
            });
        }
    });
    let added = entries() - before;
    // The bound leaves room for the entries of a new cluster's background work.
    assert!(added < f64::from(2 * OPERATORS * CHANGES_EACH), "{added} entries");

    // The last limit is in force, although no shard has reported its quota yet.
    set(cluster, "max_series=10 --for default");
    let (status, text) = write(cluster, 1, "load", 0..40, 1, now_ms());
    assert_eq!((status, count(cluster)), (400, 10), "{text}");
}

#[test]
fn a_raised_retention_is_in_force_on_every_shard_and_in_kept_answers() {
    let cluster = &Cluster::temporary(3, &[]);
    let old_ms = now_ms() - 40 * DAY_MS;
    set(cluster, "retention=90d");
    let (status, text) = write(cluster, 1, "old", 0..80, 80, old_ms);
    assert_eq!(status, 204, "{text}");
    let time = (old_ms / 1_000 + 1).to_string();
    let range = [
        ("query", "count(old)"),
        ("start", &time),
        ("end", &time),
        ("step", "60"),
    ];
    let counted =
        || data(cluster.http(2), "/api/v1/query_range", &range)["result"][0]["values"][0][1].clone();
    for (shorter, undone) in [("9d", "90d"), ("9d --for default", "default --tenant default")] {
        set(cluster, &format!("retention={shorter}"));
        assert!(counted().is_null(), "{shorter}");
        set(cluster, &format!("retention={undone}"));
        assert_eq!(counted(), "80", "{undone}");
    }
}

#[test]
fn a_deletion_takes_samples_that_only_the_retention_hides() {
    let cluster = &Cluster::temporary(1, &ADMIN);
    let old_ms = now_ms() - 40 * DAY_MS;
    set(cluster, "retention=90d");
    for name in ["kept", "deleted"] {
        assert_eq!(write(cluster, 0, name, 0..1, 1, old_ms).0, 204);
    }
    set(cluster, "retention=9d");
    cluster.run("tsdb delete --yes --match deleted");
    set(cluster, "retention=90d");
    let time = (old_ms / 1_000 + 1).to_string();
    let query = [("query", "{__name__=~'kept|deleted'}"), ("time", &time)];
    let found = data(cluster.http(0), "/api/v1/query", &query)["result"].take();
    let names = found
        .as_array()
        .unwrap()
        .iter()
        .map(|series| &series["metric"]["__name__"]);
    assert_eq!(Vec::from_iter(names), ["kept"]);
}

#[test]
fn a_shorter_retention_is_explained_confirmed_and_reported() {
    let dir = tempfile::tempdir().unwrap();
    let configured = [("QUORATE_LIMITS_RETENTION", "15d")];
    let cluster = Cluster::start_with(dir.path(), 1, &configured);
    let said = |arguments| String::from_utf8(set(&cluster, arguments).stderr).unwrap();
    let in_force = || data(cluster.http(0), "/api/v1/status/runtimeinfo", &[])["storageRetention"].take();
    assert_eq!(said("retention=20d"), "");
    assert_eq!(write(&cluster, 0, "old", 0..7, 7, now_ms() - 12 * DAY_MS).0, 204);
    let text = said("retention=10d");
    for part in [
        "from 20d to 10d",
        "has 7 series",
        "within an hour: quorate cluster limits set retention=20d",
    ] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
    assert_eq!(in_force(), "10d");
    assert_eq!(
        data(cluster.http(0), "/api/v1/status/flags", &[])["limits-retention"],
        "10d"
    );
    assert!(said("retention=30d --for default").contains("keeps samples for 10d, not 30d"));
    assert_eq!(in_force(), "10d");

    if !is_missing("the question at a terminal", &["script"]) {
        for (flag, typed, expected) in [("", "\n", "10d"), ("", "y\n", "9d"), ("--yes", "", "8d")] {
            let days = if flag.is_empty() { 9 } else { 8 };
            let line = format!("\"$PROGRAM\" cluster limits set retention={days}d {flag}");
            let mut child = Command::new("script")
                .args(["-qec", &line, "/dev/null"])
                .env("PROGRAM", quorate().get_program())
                .env("QUORATE_ENDPOINT", cluster.grpc(0))
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            child.stdin.as_mut().unwrap().write_all(typed.as_bytes()).unwrap();
            let shown = String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap();
            assert_eq!(shown.contains("[y/N]"), flag.is_empty(), "{shown}");
            assert_eq!(in_force(), expected, "{shown}");
        }
    }
    cluster.stop();

    let cluster = Cluster::start_with(dir.path(), 1, &configured);
    wait_until("the warning of the unused key", || {
        let log = std::fs::read_to_string(dir.path().join("node-1/log")).unwrap();
        log.contains("limits.retention is 15d, but the cluster has")
    });
    cluster.stop();
}
