//! Builds the Service of the kubelets. Kubelets aren't pods, so the Prometheus operator creates a Service with the
//! addresses of all Nodes. Quorate builds the same Service, but only in memory.

use std::collections::BTreeMap;

use quorate_scrape_discovery::kubernetes::Resource;
use serde_json::{Value, json};

use crate::condition::status_condition;
use crate::object::{Kind, Name, Object, ObjectLabels, items, text};

const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "prometheus-operator");
const APP: (&str, &str) = ("k8s-app", "kubelet");
const PORTS: [(&str, u16); 3] = [
    ("https-metrics", 10250),
    ("http-metrics", 10255),
    ("cadvisor", 4194),
];

/// Whether the in-memory `service` replaces this object of the API server. It does if the object has the same name, or
/// was written by the Prometheus operator. The Prometheus operator leaves its Service behind when it is uninstalled,
/// and each kubelet would otherwise be scraped twice.
pub(crate) fn is_replaced(service: &Name, kind: Kind, name: &Name, object: &Object) -> bool {
    let has = |(key, value): (&str, &str)| object.labels.get(key).is_some_and(|own| own == value);
    matches!(
        kind,
        Kind::Core(Resource::Service | Resource::Endpoints | Resource::EndpointSlice)
    ) && (name == service || object.service.as_ref() == Some(service) || (has(MANAGED_BY) && has(APP)))
}

/// The labels of the Service.
pub(crate) fn labels() -> ObjectLabels {
    let labels = [APP, MANAGED_BY, ("app.kubernetes.io/name", APP.1)];
    labels
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into()
}

/// The Service, its Endpoints and its EndpointSlice, which all have the name `service`.
pub(crate) fn objects<'a>(service: &Name, nodes: impl Iterator<Item = &'a Object>) -> [(Kind, Object); 3] {
    // A Node that was replaced may still be listed with the address of its successor. If two Nodes have the same
    // address, prefer the Node whose kubelet still reports.
    let mut by_address = BTreeMap::new();
    for node in nodes.map(Object::value) {
        if let Some(address) = address(&node)
            && (!by_address.contains_key(address) || reports(&node))
        {
            by_address.insert(address.to_owned(), text(&node["metadata"]["name"]).to_owned());
        }
    }
    let mut addresses = Vec::new();
    let mut endpoints = Vec::new();
    for (ip, node) in &by_address {
        let target = json!({"kind": "Node", "name": node});
        addresses.push(json!({"ip": ip, "nodeName": node, "targetRef": target}));
        endpoints.push(
            json!({"addresses": [ip], "conditions": {"ready": true}, "nodeName": node, "targetRef": target}),
        );
    }
    let ports = PORTS.map(|(name, port)| json!({"name": name, "port": port, "protocol": "TCP"}));
    let metadata = json!({"namespace": service.namespace, "name": service.name, "labels": labels()});
    let mut slice = json!({"metadata": metadata, "endpoints": endpoints, "ports": ports});
    slice["metadata"]["labels"]["kubernetes.io/service-name"] = json!(service.name);
    [
        (Resource::Service, json!({"metadata": metadata})),
        (
            Resource::Endpoints,
            json!({"metadata": metadata, "subsets": [{"addresses": addresses, "ports": ports}]}),
        ),
        (Resource::EndpointSlice, slice),
    ]
    .map(|(resource, value)| (Kind::Core(resource), Object::new(Kind::Core(resource), value).1))
}

fn address(node: &Value) -> Option<&str> {
    let addresses = items(&node["status"]["addresses"]);
    let of = |kind: &str| addresses.iter().find(|address| address["type"] == kind);
    of("InternalIP").or_else(|| of("ExternalIP"))?["address"].as_str()
}

/// Whether the node's kubelet still reports its condition.
fn reports(node: &Value) -> bool {
    status_condition(node, "Ready").is_some_and(|ready| ready["status"] != "Unknown")
}
