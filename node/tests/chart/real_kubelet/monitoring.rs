//! Tests what an installation with the default values observes of its Kubernetes cluster.

use std::time::{Duration, Instant};

use anyhow::ensure;
use quorate_test_support::wait;
use serde_json::{Value, json};

use super::{Installed, ROOT, exec, service_url};
use crate::chart::programs::{command, run};
use crate::chart::release::CHART;
use crate::chart::sandbox::list;
use crate::support::say;

const POLL: Duration = Duration::from_secs(2);
/// The time after a crash within which all of its symptoms must be observed.
const WITHIN: Duration = Duration::from_secs(300);
/// A script that fails at each start once `/state/broken` exists.
const WORKER: &str =
    "while [ ! -e /state/broken ]; do echo working; sleep 1; done; echo 'fatal: broken' >&2; exit 1";

/// Runs a script in the pods of the Deployment `shop/cart`.
fn deploy(script: &str, replicas: u64, more: &Value) {
    let mut container = json!({
        "name": "web", "image": "localhost/busybox:1", "command": ["sh", "-c", script],
        "volumeMounts": [{"name": "state", "mountPath": "/state"}],
    });
    container
        .as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    let labels = json!({"app.kubernetes.io/name": "cart"});
    let pod = json!({
        "metadata": {"labels": labels},
        "spec": {"containers": [container], "volumes": [{"name": "state", "emptyDir": {}}]},
    });
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"namespace": "shop", "name": "cart"},
        "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": pod},
    });
    std::fs::write("cart.json", deployment.to_string()).unwrap();
    run("kubectl create namespace shop");
    run("kubectl apply --filename cart.json");
    run("kubectl --namespace shop rollout status deployment/cart --timeout 10m");
}

#[test]
#[ignore = "another test starts it"]
fn child_sees_a_crashing_pod() {
    let quorate = Installed::new(CHART, "");
    let resources = json!({"requests": {"cpu": "10m"}, "limits": {"cpu": "200m", "memory": "32Mi"}});
    let probe = json!({"exec": {"command": ["true"]}});
    deploy(
        WORKER,
        2,
        &json!({"resources": resources, "readinessProbe": probe}),
    );
    let pod = run("kubectl --namespace shop get pods --output jsonpath={.items[0].metadata.name}");
    run(&format!(
        "kubectl --namespace shop exec {pod} -- touch /state/broken"
    ));
    let crashed = Instant::now();
    let see = |what: &str, check: &dyn Fn() -> anyhow::Result<()>| {
        wait::until_every(POLL, what, WITHIN.saturating_sub(crashed.elapsed()), check).unwrap();
        say(format_args!("{:.0?} after the crash: {what}", crashed.elapsed()));
    };
    let is = |query: &str, expected: f64| {
        let value = quorate.value(query)?;
        ensure!(value == expected, "{query} is {value}");
        Ok(())
    };
    let has_line = |query: &str| {
        let data = quorate.get("/loki/api/v1/query_range", &[("query", query)])?;
        ensure!(!list(&data["result"]).is_empty(), "{query} finds nothing");
        Ok(())
    };
    see("its last line", &|| {
        has_line(&format!(
            r#"{{namespace="shop", pod="{pod}", container="web", stream="stderr", node="node-1", workload="cart",
                workload_kind="Deployment", label_app_kubernetes_io_name="cart"}} |= "fatal: broken""#
        ))
    });
    see("its event", &|| {
        has_line(&format!(
            r#"{{job="kubernetes-events", namespace="shop"}} | name="{pod}" | reason="BackOff""#
        ))
    });
    see("its metrics", &|| {
        is(
            r#"max(container_spec_memory_limit_bytes{namespace="shop", container="web"})"#,
            f64::from(32 << 20),
        )?;
        is(
            &format!(r#"group(container_memory_working_set_bytes{{pod="{pod}", node="node-1"}})"#),
            1.0,
        )
    });
    see("all targets", &|| {
        is(r#"sum(up{job="kubelet"})"#, 3.0)?;
        is(r#"sum(up{job=~"apiserver|coredns|node-exporter"})"#, 3.0)?;
        is(
            r#"group(node_filesystem_readonly{mountpoint="/", node="node-1"} == 0)"#,
            1.0,
        )?;
        is("min(up)", 1.0)
    });
    see("its alert", &|| {
        is(
            &format!(
                r#"ALERTS{{alertname="KubernetesContainerCrashLooping", alertstate="firing", pod="{pod}"}}"#
            ),
            1.0,
        )
    });
    see("all panels", &|| {
        let url = service_url().replace(".svc", ".svc.cluster.local");
        let mut panels = command(&format!(
            "node {ROOT}/ui/tests/long/kubernetes_panels.mjs {url} ca.crt"
        ));
        let done = panels.args([&quorate.token, "shop", "cart"]).output()?;
        ensure!(
            done.status.success(),
            "{}",
            String::from_utf8_lossy(&[done.stdout, done.stderr].concat())
        );
        Ok(())
    });
    let listed = quorate.get("/api/v1/rules", &[]).unwrap();
    let rules = list(&listed["groups"])
        .iter()
        .flat_map(|group| list(&group["rules"]));
    assert_eq!(
        Vec::from_iter(rules.filter(|rule| rule["health"] == "err")),
        [&Value::Null; 0]
    );
    is(
        "sum(quorate_operator_failures) + sum(quorate_declared_credential_errors)",
        0.0,
    )
    .unwrap();
    say(exec("alerts list"));
}

/// Measures the agent's CPU and memory, by querying the metrics that the cluster has stored about the agent's
/// containers.
#[test]
#[ignore = "another test starts it"]
fn child_measures_the_agent() {
    const LINE: &str = "level=info msg=served method=GET path=/api/cart/$RANDOM status=200 bytes=$RANDOM trace=$RANDOM$RANDOM";
    let quorate = Installed::new(CHART, "--set replicas=1");
    deploy(
        &format!("while :; do for n in 1 2 3 4 5; do echo {LINE}; done; sleep 1; done"),
        100,
        &json!({}),
    );
    let started = crate::support::now_ms() / 1_000;
    let of_agent = r#"{pod=~"quorate-agent-.*", container!=""}"#;
    let oldest = format!("min(timestamp(container_cpu_usage_seconds_total{of_agent} offset 2m)) > {started}");
    wait::until_every(POLL, "two minutes of samples", WITHIN, || quorate.value(&oldest)).unwrap();
    let lines = quorate.get(
        "/loki/api/v1/query",
        &[("query", r#"sum(rate({workload="cart"}[90s] offset 20s))"#)],
    );
    let value = |query: String| quorate.value(&query).unwrap();
    say(format_args!(
        "{} lines a second: {:.2} % of a core, and a working set of at most {:.0} MiB",
        lines.unwrap()["result"][0]["value"][1],
        value(format!(
            "100 * sum(rate(container_cpu_usage_seconds_total{of_agent}[2m]))"
        )),
        value(format!(
            "sum(max_over_time(container_memory_working_set_bytes{of_agent}[1h])) / 2^20"
        )),
    ));
}
