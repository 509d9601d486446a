//! The relabelings of a job. First come rules with the same result as those that the Prometheus operator generates, and
//! then the monitor's own rules.
//!
//! The operator also generates rules for the label selector and for sharding. Here the selector is applied before a
//! target gets labels, and the nodes divide the targets among themselves.

use quorate_scrape_discovery::kubernetes::{Resource, sanitized};
use serde_json::{Value, json};

use crate::object::Name;
use crate::spec::{Fields, Keys};

/// What a monitor says about the labels of all its targets.
pub(super) struct TargetLabels {
    role: Resource,
    monitor: Name,
    job_label: Option<String>,
    of_service: Vec<String>,
    of_pod: Vec<String>,
}

/// The port that an endpoint selects.
struct Port {
    /// The label that has to match.
    source: &'static str,
    value: String,
    /// Whether the value becomes the label `endpoint`.
    names_endpoint: bool,
}

impl TargetLabels {
    pub(super) fn read(spec: &mut Fields<'_>, role: Resource, monitor: &Name) -> TargetLabels {
        TargetLabels {
            role,
            monitor: monitor.clone(),
            job_label: spec.text("jobLabel"),
            of_service: match role {
                Resource::Pod => Vec::new(),
                _ => spec.texts("targetLabels"),
            },
            of_pod: spec.texts("podTargetLabels"),
        }
    }

    /// Returns the generated `relabel_configs`, which come before the rules that are written in the endpoint.
    pub(super) fn relabelings(&self, endpoint: &mut Fields<'_>) -> Vec<Value> {
        let port = self.port(endpoint);
        let keep_port = port
            .as_ref()
            .map(|port| json!({"action": "keep", "source_labels": [meta(port.source)], "regex": port.value}));
        let drop_ended = (endpoint.flag("filterRunning") != Some(false)).then(
            || json!({"action": "drop", "source_labels": [meta("pod_phase")], "regex": "(Failed|Succeeded)"}),
        );
        let mut rules = Vec::from_iter(keep_port.into_iter().chain(drop_ended));
        if self.role != Resource::Pod {
            let prefix = if self.role == Resource::Endpoints {
                "endpoint"
            } else {
                "endpointslice"
            };
            let sources = ["kind", "name"].map(|part| meta(&format!("{prefix}_address_target_{part}")));
            // The Prometheus operator has a similar rule for the label `pod`. That rule is left out here, because the
            // operator's next rule for `pod` always overwrites its result.
            rules.push(json!({"source_labels": sources, "regex": "Node;(.*)", "target_label": "node"}));
            rules.push(copy("service_name", "service"));
        }
        rules.extend([
            copy("namespace", "namespace"),
            copy("pod_name", "pod"),
            copy("pod_container_name", "container"),
        ]);
        for (kind, labels) in [("service", &self.of_service), ("pod", &self.of_pod)] {
            rules.extend(
                labels
                    .iter()
                    .map(|label| copy_label(kind, label, &sanitized(label))),
            );
        }
        let (default_job, kind) = match self.role {
            Resource::Pod => (
                json!({"target_label": "job", "replacement": self.monitor.to_string()}),
                "pod",
            ),
            _ => (copy("service_name", "job"), "service"),
        };
        rules.push(default_job);
        rules.extend(self.job_label.iter().map(|label| copy_label(kind, label, "job")));
        if let Some(port) = port.filter(|port| port.names_endpoint) {
            rules.push(json!({"target_label": "endpoint", "replacement": port.value}));
        }
        rules
    }

    fn port(&self, endpoint: &mut Fields<'_>) -> Option<Port> {
        const NAME: &str = "pod_container_port_name";
        const NUMBER: &str = "pod_container_port_number";
        let named = match self.role {
            Resource::Pod => NAME,
            Resource::Endpoints => "endpoint_port_name",
            _ => "endpointslice_port_name",
        };
        let mut ports = Vec::new();
        ports.extend(endpoint.text("port").map(|name| ("port", named, name)));
        if self.role == Resource::Pod {
            let number = endpoint.take("portNumber").filter(|number| *number != 0);
            ports.extend(number.map(|number| ("portNumber", NUMBER, number.to_string())));
        }
        ports.extend(
            endpoint
                .take("targetPort")
                .filter(|port| *port != 0)
                .map(|port| match port {
                    Value::String(name) => ("targetPort", NAME, name),
                    number => ("targetPort", NUMBER, number.to_string()),
                }),
        );
        let mut ports = ports.into_iter();
        let (key, source, value) = ports.next()?;
        for (other, ..) in ports {
            endpoint.warn(other, &format!("it has no effect beside `{key}`"));
        }
        Some(Port {
            source,
            value,
            names_endpoint: key != "portNumber",
        })
    }
}

/// The fields of a rule, and Prometheus's names for them.
pub(super) const OF_RULE: [(&str, &str); 5] = [
    ("action", "action"),
    ("sourceLabels", "source_labels"),
    ("targetLabel", "target_label"),
    ("regex", "regex"),
    ("modulus", "modulus"),
];

/// Returns the monitor's rules under a key, each with its path, and with Prometheus's names for their fields.
pub(super) fn own_relabelings(endpoint: &mut Fields<'_>, key: &str) -> Vec<(String, Value)> {
    let rules = endpoint.sections(key).into_iter().map(|mut fields| {
        let mut rule = Keys::new();
        fields.rename(&OF_RULE, &mut rule);
        // For these two keys, an empty text is kept, because it differs from the default.
        for key in ["separator", "replacement"] {
            rule.extend(fields.take_exactly(key).map(|value| (key.to_owned(), value)));
        }
        let path = fields.path.clone();
        fields.finish();
        (path, Value::Object(rule))
    });
    rules.collect()
}

pub(super) fn meta(name: &str) -> String {
    format!("__meta_kubernetes_{name}")
}

pub(super) fn copy(source: &str, target: &str) -> Value {
    json!({"source_labels": [meta(source)], "target_label": target})
}

/// Returns a rule that copies a label of a pod or a service, if the object has that label.
fn copy_label(kind: &str, label: &str, target: &str) -> Value {
    let source = meta(&format!("{kind}_label_{}", sanitized(label)));
    json!({"source_labels": [source], "regex": "(.+)", "target_label": target})
}
