//! The manifests of kube-prometheus, which are not in this repository.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::api_server::ApiServer;
use crate::node::{Node, await_eq};
use crate::objects::{node, pod, service};

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

/// Adds the objects that a ServiceMonitor selects to the server. Returns the labels that the Prometheus operator gives
/// to the target of each endpoint.
fn add_target(server: &ApiServer, monitor: &Value) -> Vec<BTreeMap<String, String>> {
    let name = monitor["metadata"]["name"].as_str().unwrap();
    let spec = &monitor["spec"];
    let namespace = spec["namespaceSelector"]["matchNames"][0]
        .as_str()
        .unwrap_or("monitoring");
    let selected = &spec["selector"]["matchLabels"];
    let endpoints = list(&spec["endpoints"]);
    let mut ports: Vec<&str> = endpoints.iter().map(|it| it["port"].as_str().unwrap()).collect();
    ports.dedup();
    if name != "kubelet" {
        let pod = pod(&format!("{namespace}/{name}-0"), &json!({}), "192.0.2.1");
        service(&format!("{namespace}/{name}"), selected, &ports, &[&pod])
            .iter()
            .for_each(|it| server.put(it));
        server.put(&pod);
    }
    let job = spec["jobLabel"]
        .as_str()
        .and_then(|label| selected[label].as_str())
        .unwrap_or(name);
    let expected = endpoints.iter().map(|endpoint| {
        let port = endpoint["port"].as_str().unwrap();
        let pod = format!("{name}-0");
        let address = format!(
            "192.0.2.1:{}",
            80 + ports.iter().position(|it| *it == port).unwrap()
        );
        let mut labels = BTreeMap::from([
            ("job", job),
            ("namespace", namespace),
            ("service", name),
            ("endpoint", port),
        ]);
        labels.extend([("instance", &*address), ("pod", &*pod), ("container", "main")]);
        // These three monitors have relabelings of their own.
        match (name, port) {
            ("kubelet", _) => {
                labels.retain(|name, _| !["pod", "container"].contains(name));
                let path = endpoint["path"].as_str().unwrap_or("/metrics");
                labels.extend([
                    ("instance", "192.0.2.100:10250"),
                    ("node", "n1"),
                    ("metrics_path", path),
                ]);
            }
            ("node-exporter", _) => labels.extend([("instance", "n1")]),
            ("kube-state-metrics", "https-main") => {
                labels.retain(|name, _| ["job", "instance", "container"].contains(name))
            }
            _ => {}
        }
        labels
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect()
    });
    expected.collect()
}

#[test]
#[ignore = "QUORATE_KUBE_PROMETHEUS_DIR names a folder with the ServiceMonitors and PrometheusRules of kube-prometheus"]
fn manual_all_objects_of_kube_prometheus_are_taken() {
    let server = ApiServer::start();
    let folder = std::env::var("QUORATE_KUBE_PROMETHEUS_DIR").unwrap();
    let mut jobs = BTreeMap::new();
    let mut rules = 0;
    server.put(&node("n1", "192.0.2.100", "True"));
    for path in std::fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_file())
    {
        let text = std::fs::read_to_string(path).unwrap();
        let object: Value = quorate_yaml::deserialize(&text, "a manifest").unwrap().unwrap();
        if object["kind"] == "ServiceMonitor" {
            let name = object["metadata"]["name"].as_str().unwrap();
            let expected = add_target(&server, &object).into_iter().enumerate();
            jobs.extend(
                expected.map(|(at, labels)| (format!("serviceMonitor/monitoring/{name}/{at}"), vec![labels])),
            );
        } else if object["kind"] == "PrometheusRule" {
            rules += list(&object["spec"]["groups"])
                .iter()
                .map(|group| list(&group["rules"]).len())
                .sum::<usize>();
        }
        server.put(&object);
    }
    assert!(!jobs.is_empty() && rules > 0);
    let node = Node::start(&server, &[("monitoring", "default")], |_| {});
    node.lead();
    for (job, expected) in &jobs {
        let labels = || {
            node.targets("default", job)
                .into_iter()
                .map(|it| BTreeMap::from_iter(it.labels))
        };
        await_eq(|| labels().collect::<Vec<_>>(), expected.clone());
    }
    await_eq(
        || {
            node.rules
                .0
                .lock()
                .values()
                .flatten()
                .map(|group| group.rules.len())
                .sum::<usize>()
        },
        rules,
    );
    assert_eq!(node.problems("default"), [""; 0]);
    println!("{} jobs and {rules} rules", jobs.len());
}
