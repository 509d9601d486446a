//! Objects of Kubernetes for the tests. Their addresses are never called.

use serde_json::{Value, json};

/// Builds an object. `name` is `NAMESPACE/NAME`.
pub(crate) fn object(kind: &str, name: &str, labels: &Value, mut rest: Value) -> Value {
    let (namespace, name) = name.split_once('/').unwrap();
    rest["kind"] = kind.into();
    rest["metadata"] = json!({"namespace": namespace, "name": name, "labels": labels});
    rest
}

pub(crate) fn custom(kind: &str, name: &str, spec: Value) -> Value {
    object(kind, name, &json!({}), json!({"spec": spec}))
}

/// A running pod on the node `n1`. Its container `main` has the ports `web` and `admin`.
pub(crate) fn pod(name: &str, labels: &Value, ip: &str) -> Value {
    let ports = json!([{"name": "web", "containerPort": 80}, {"name": "admin", "containerPort": 81}]);
    let spec = json!({"nodeName": "n1", "containers": [{"name": "main", "image": "i", "ports": ports}]});
    object(
        "Pod",
        name,
        labels,
        json!({"spec": spec, "status": {"podIP": ip, "phase": "Running"}}),
    )
}

pub(crate) fn node(name: &str, ip: &str, ready: &str) -> Value {
    let status = json!({"addresses": [{"type": "InternalIP", "address": ip}], "conditions": [{"type": "Ready", "status": ready}]});
    object(
        "Node",
        &format!("/{name}"),
        &json!({"zone": "z1"}),
        json!({"status": status}),
    )
}

/// Returns a Service with its Endpoints and its EndpointSlice. The ports have the names in `ports`, and are numbered
/// from 80.
pub(crate) fn service(name: &str, labels: &Value, ports: &[&str], pods: &[&Value]) -> [Value; 3] {
    let ports: Vec<Value> = (80..)
        .zip(ports)
        .map(|(port, name)| json!({"name": name, "port": port}))
        .collect();
    let mut addresses = Vec::new();
    let mut endpoints = Vec::new();
    for pod in pods {
        let metadata = &pod["metadata"];
        let ip = &pod["status"]["podIP"];
        let target = json!({"kind": "Pod", "namespace": metadata["namespace"], "name": metadata["name"]});
        addresses.push(json!({"ip": ip, "nodeName": "n1", "targetRef": target}));
        endpoints.push(json!({"addresses": [ip], "nodeName": "n1", "targetRef": target}));
    }
    let of_slice = json!({"kubernetes.io/service-name": name.split_once('/').unwrap().1});
    [
        object("Service", name, labels, json!({})),
        object(
            "Endpoints",
            name,
            &json!({}),
            json!({"subsets": [{"addresses": addresses, "ports": ports}]}),
        ),
        object(
            "EndpointSlice",
            &format!("{name}-1"),
            &of_slice,
            json!({"endpoints": endpoints, "ports": ports}),
        ),
    ]
}

/// Returns a PodMonitor for the port `web` of all pods. `endpoint` and `spec` hold its other fields.
pub(crate) fn pod_monitor(name: &str, mut endpoint: Value, mut spec: Value) -> Value {
    endpoint["port"] = "web".into();
    spec["podMetricsEndpoints"] = json!([endpoint]);
    custom("PodMonitor", name, spec)
}

/// A Secret with one key.
pub(crate) fn secret(name: &str, key: &str, value: &str) -> Value {
    use base64::Engine as _;

    let value = base64::engine::general_purpose::STANDARD.encode(value);
    object("Secret", name, &json!({}), json!({"data": {key: value}}))
}
