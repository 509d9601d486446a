//! Three nodes with the chart's default monitors, permissions and rules, and a receiver that records the notifications.
//!
//! The durations of the rules are a tenth of the real ones, and the monitors use neither TLS nor a token.

use std::fs;

use quorate_mocks::{MockServer, Response};
use serde_json::{Value, json};

use crate::chart::control_plane::NAMESPACE;
use crate::chart::programs::{command, run};
use crate::chart::release::CHART;
use crate::chart::sandbox::{list, text};
use crate::support::Cluster;
use crate::support::commands::output;

/// The rules run this many times as fast as they do in a real cluster.
const SPEED: u64 = 10;
/// The rule files that are left out, because their alerts would depend on the test's machine or fire at all times.
const LEFT_OUT: [&str; 2] = ["quorate.yml", "watchdog.yml"];
/// An application's monitor, which selects the pods that have a port named `web`.
const APPLICATIONS: &str = "
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: applications, namespace: shop}
spec: {selector: {}, podMetricsEndpoints: [{port: web}]}
";

pub(super) struct Release {
    pub cluster: Cluster,
    receiver: MockServer,
}

fn render(template: &str) -> String {
    output(command(&format!("helm template quorate --show-only templates/{template}")).arg(CHART))
}

impl Release {
    pub(super) fn start() -> Release {
        write_kubeconfig();
        write_monitors();
        let settings = [
            ("QUORATE_OWN_METRICS_INTERVAL", "1500ms"),
            ("QUORATE_OPERATOR_SCRAPE_INTERVAL", "3s"),
            ("QUORATE_OPERATOR_NAMESPACES", "*=default"),
            ("QUORATE_OPERATOR_STORE_EVENTS", "true"),
            ("QUORATE_OPERATOR_OBJECTS_FILE", "monitors.yaml"),
            ("QUORATE_OPERATOR_KUBECONFIG_FILE", "account.json"),
        ];
        let cluster = Cluster::start_with("cluster".as_ref(), 3, &settings);
        let receiver = MockServer::start(|_| Response::ok());
        // Without grouping, each alert is a notification.
        let route =
            json!({"receiver": "pager", "group_by": ["..."], "group_wait": "0s", "group_interval": "1s"});
        let receivers = json!([{"name": "pager", "webhook_configs": [{"url": receiver.url("/")}]}]);
        let config = json!({"route": route, "receivers": receivers});
        fs::write("alertmanager.yml", config.to_string()).unwrap();
        cluster.run("alerts config apply alertmanager.yml");
        for name in rule_files() {
            let rules = fs::read_to_string(format!("{CHART}/../../rules/{name}")).unwrap();
            fs::write(&name, faster(&rules)).unwrap();
            cluster.run(&format!("rules apply {name}"));
        }
        Release { cluster, receiver }
    }

    /// Returns the status, the name and the summary of each alert that was notified so far, sorted.
    pub(super) fn notifications(&self) -> Vec<String> {
        let mut all = Vec::new();
        for request in self.receiver.requests() {
            let body: Value = serde_json::from_slice(&request.body).unwrap();
            for alert in list(&body["alerts"]) {
                let status = text(&alert["status"]);
                let name = text(&alert["labels"]["alertname"]);
                all.push(format!(
                    "{status} {name}: {}",
                    text(&alert["annotations"]["summary"])
                ));
            }
        }
        all.sort();
        all
    }
}

/// Writes a kubeconfig that gives the nodes a token of the chart's service account.
fn write_kubeconfig() {
    fs::write("rbac.yaml", render("rbac.yaml")).unwrap();
    run("kubectl apply --filename rbac.yaml");
    let token = run(&format!("kubectl create token quorate --namespace {NAMESPACE}"));
    let mut kubeconfig: Value = serde_json::from_slice(&fs::read("kubeconfig").unwrap()).unwrap();
    kubeconfig["users"][0]["user"]["token"] = token.trim().into();
    fs::write("account.json", kubeconfig.to_string()).unwrap();
}

fn write_monitors() {
    let rendered = render("statefulset.yaml");
    let mut objects = rendered.split("\n---");
    let stateful_set = objects.find(|object| object.contains("\nkind: StatefulSet"));
    let stateful_set: Value = serde_saphyr::from_str(stateful_set.unwrap()).unwrap();
    let monitors = text(&stateful_set["spec"]["template"]["metadata"]["annotations"]["quorate/objects"]);
    let without_files = monitors.lines().filter(|line| !line.contains("/var/run/secrets"));
    let plain = Vec::from_iter(without_files)
        .join("\n")
        .replace("scheme: https", "scheme: http");
    fs::write("monitors.yaml", plain + APPLICATIONS).unwrap();
}

/// Returns the names of the standard rule files that the chart's last hook applies, except for `LEFT_OUT`.
fn rule_files() -> Vec<String> {
    let hooks = render("hooks.yaml");
    let paths = hooks.split("/examples/rules/").skip(1);
    let names = paths.map(|rest| rest.split('"').next().unwrap().to_owned());
    names.filter(|name| !LEFT_OUT.contains(&name.as_str())).collect()
}

/// Divides the durations of a rule file by [`SPEED`].
fn faster(rules: &str) -> String {
    let mut text = rules.to_owned();
    for start in ["for: ", " interval: ", " offset ", "["] {
        let mut parts = text.split(start);
        let first = parts.next().unwrap().to_owned();
        text = parts.fold(first, |done, part| done + start + &with_shorter_start(part));
    }
    text
}

/// If a text begins with a duration, shortens that duration.
fn with_shorter_start(text: &str) -> String {
    let rest = text.trim_start_matches(|character: char| character.is_ascii_digit());
    let unit_ms = match rest.chars().next() {
        Some('s') => 1_000,
        Some('m') => 60_000,
        Some('h') => 3_600_000,
        Some('d') => 86_400_000,
        _ => return text.to_owned(),
    };
    match text[..text.len() - rest.len()].parse::<u64>() {
        Ok(number) => format!("{}ms{}", number * unit_ms / SPEED, &rest[1..]),
        Err(_) => text.to_owned(),
    }
}
