//! What changed with an alert: in the command, in the API and in a notification.

use serde_json::Value;

use crate::alerts::{Hook, apply};
use crate::support::{Cluster, assert_contains, data, float_series, get, now_ms, store, wait_for};

const RULES: &str = "groups:\n- name: shop\n  interval: 1s\n  rules:\n  - alert: SlowCheckout\n    \
                     expr: latency_seconds{job=\"checkout\"} > 1\n    annotations: {diagnosis: auto}\n";
const CULPRIT: &str = "rate(lock_wait_seconds_total{instance=\"1\",job=\"db\"}[38s])";

/// Writes half an hour of 21 targets. In the last three minutes, the database waits for locks and the checkout is slow.
fn write_incident(cluster: &Cluster) {
    let end_ms = now_ms();
    let target = |name: &str, job: &str, value: &dyn Fn(i64) -> f64| {
        let samples = (-108..=12).map(|nth| (end_ms + (nth - 12) * 15_000, value(nth)));
        float_series(&[("__name__", name), ("instance", "1"), ("job", job)], samples)
    };
    let noise = |nth: i64, seed: i64| ((nth + 200).pow(2) * (31 + seed) % 101) as f64 / 1e3;
    let mut all = vec![
        target("latency_seconds", "checkout", &|nth| {
            noise(nth, 0) + if nth > 0 { 2.0 } else { 0.2 }
        }),
        target("lock_wait_seconds_total", "db", &|nth| {
            (200 + nth + 60 * nth.max(0)) as f64
        }),
    ];
    all.extend((1..20).map(|seed| {
        target("latency_seconds", &format!("other{seed}"), &|nth| {
            0.2 + noise(nth, seed)
        })
    }));
    store(cluster.http(0), all);
}

#[test]
fn the_command_and_the_notification_name_what_changed_with_an_alert() {
    let tmp = tempfile::tempdir().unwrap();
    let hook = Hook::start();
    let cluster = Cluster::start(tmp.path(), 3);
    write_incident(&cluster);
    let config = format!(
        "route: {{receiver: hook, group_wait: 0s}}\nreceivers:\n- name: hook\n  webhook_configs: [{{url: 'http://{}/'}}]\n",
        hook.address
    );
    apply(
        &cluster,
        tmp.path(),
        "alertmanager.yml",
        &config,
        "alerts config apply",
    );
    apply(&cluster, tmp.path(), "shop.yml", RULES, "rules apply");

    let message = wait_for("the notification", || {
        hook.received.lock().unwrap().first().cloned()
    });
    let text = message["commonAnnotations"]["diagnosis"]
        .as_str()
        .unwrap_or_else(|| panic!("{message}"));
    assert!(
        text.contains(&format!(".\nChanged with it:\n1. {CULPRIT}: ")),
        "{text}"
    );

    let table = cluster.run("diagnose SlowCheckout");
    assert_contains!(table, "changed with it", "lock_wait");
    let json = cluster.run("diagnose SlowCheckout --json");
    assert_eq!(
        serde_json::from_str::<Value>(&json).unwrap()["changes"][0]["query"],
        CULPRIT
    );

    assert!(!table.contains("Unsure"), "{table}");
    let calm = cluster.run(r#"diagnose --query latency_seconds{job="other1"} --at now-3m"#);
    assert_contains!(calm, "Unsure: the subject didn't change clearly", "lock_wait");

    let path = "/api/v1/analysis/diagnose";
    let time = (now_ms() / 1_000 - 180).to_string();
    let narrowed = data(
        cluster.http(2),
        path,
        &[("time", &time), ("before", "20m"), ("match[]", "{job=\"db\"}")],
    );
    assert_eq!(
        (&narrowed["compared"], &narrowed["changes"][0]["query"]),
        (&1.into(), &CULPRIT.into()),
        "{narrowed}"
    );
    assert_eq!(get(cluster.http(1), path, &[("alert", "Unknown")]).0, 404);
    assert_eq!(
        get(
            cluster.http(1),
            path,
            &[("alert", "SlowCheckout"), ("time", &time)]
        )
        .0,
        400
    );

    let of_other_tenant = cluster.run("diagnose --at now --tenant other --json");
    assert_eq!(
        serde_json::from_str::<Value>(&of_other_tenant).unwrap()["compared"],
        0
    );
    cluster.stop();
}
