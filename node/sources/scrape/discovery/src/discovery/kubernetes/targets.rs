//! The targets of each role, with the labels that Prometheus gives them.

use std::collections::BTreeMap;

use quorate_series::Labels;
use serde_json::Value;

use super::objects::{Objects, Resource, SERVICE_OF_SLICE};
use crate::discovery::meta::{Meta, items, text};

/// The types of a Node's addresses, in order of preference.
const NODE_ADDRESSES: [&str; 6] = [
    "InternalIP",
    "InternalDNS",
    "ExternalIP",
    "ExternalDNS",
    "LegacyHostIP",
    "Hostname",
];

/// Returns the targets of the objects of a role, with labels from the other objects.
///
/// `selects_nodes` says that a selector has chosen the nodes, so that pods on other nodes aren't targets.
pub fn targets_of(role: Resource, objects: &Objects, selects_nodes: bool) -> Vec<Labels> {
    let mut targets = Vec::new();
    for ((_, namespace, _), object) in objects.iter().filter(|(key, _)| key.0 == role) {
        let mut meta = Meta::new("__meta_kubernetes_");
        let mut builder = TargetBuilder {
            objects,
            namespace,
            targets: &mut targets,
            served: BTreeMap::new(),
        };
        meta.set("namespace", namespace);
        if let Some(namespace) = builder.find(Resource::Namespace, "", namespace) {
            add_labels(&mut meta, "namespace", namespace);
        }
        match role {
            Resource::Node => builder.node(meta, object),
            Resource::Pod
                if selects_nodes
                    && builder
                        .find(Resource::Node, "", &text(object, "/spec/nodeName"))
                        .is_none() => {}
            Resource::Pod => builder.pod(meta, object),
            Resource::Service => builder.service(meta, object),
            Resource::Endpoints => builder.endpoints(meta, object),
            Resource::EndpointSlice => builder.slice(meta, object),
            Resource::Ingress => builder.ingress(meta, object),
            Resource::Namespace => {}
        }
    }
    targets
}

/// Makes the targets of one object.
struct TargetBuilder<'a> {
    objects: &'a Objects,
    namespace: &'a str,
    targets: &'a mut Vec<Labels>,
    /// The pods that the object's endpoints refer to, keyed by name. Each comes with the ports for which a target was
    /// already added.
    served: BTreeMap<String, (&'a Value, Vec<Value>)>,
}

impl<'a> TargetBuilder<'a> {
    fn find(&self, resource: Resource, namespace: &str, name: &str) -> Option<&'a Value> {
        self.objects
            .get(&(resource, namespace.into(), name.into()))
            .map(|object| &**object)
    }

    fn node(&mut self, mut meta: Meta, node: &Value) {
        add_object(&mut meta, "node", node);
        meta.copy(node, &[("node_provider_id", "/spec/providerID")]);
        meta.labels.set("instance", &text(node, "/metadata/name"));
        for condition in items(node, "/status/conditions") {
            let name = format!("node_condition_{}", text(condition, "/type").to_lowercase());
            meta.set(&name, &text(condition, "/status").to_lowercase());
        }
        let addresses = items(node, "/status/addresses");
        // Go backwards, so that the first address of each type is set last and wins.
        for address in addresses.iter().rev() {
            meta.set(
                &format!("node_address_{}", text(address, "/type")),
                &text(address, "/address"),
            );
        }
        let best = NODE_ADDRESSES
            .iter()
            .find_map(|kind| addresses.iter().find(|address| address["type"] == *kind));
        let port = text(node, "/status/daemonEndpoints/kubeletEndpoint/Port");
        self.targets
            .extend(best.map(|best| meta.at(&text(best, "/address"), &port)));
    }

    fn pod(&mut self, mut meta: Meta, pod: &Value) {
        let ip = text(pod, "/status/podIP");
        if ip.is_empty() {
            return;
        }
        add_pod(&mut meta, pod);
        self.add_node(&mut meta, &text(pod, "/spec/nodeName"));
        for port in ports(pod) {
            let mut meta = meta.clone();
            port.add_to(&mut meta);
            let statuses = items(
                pod,
                if port.is_init {
                    "/status/initContainerStatuses"
                } else {
                    "/status/containerStatuses"
                },
            );
            if let Some(status) = statuses
                .iter()
                .find(|status| status["name"] == port.container["name"])
            {
                meta.copy(status, &[("pod_container_id", "/containerID")]);
            }
            self.targets.push(meta.at(&ip, &text(port.number(), "")));
        }
    }

    fn service(&mut self, mut meta: Meta, service: &Value) {
        add_object(&mut meta, "service", service);
        meta.copy(
            service,
            &[
                ("service_type", "/spec/type"),
                ("service_cluster_ip", "/spec/clusterIP"),
                ("service_external_name", "/spec/externalName"),
                ("service_loadbalancer_ip", "/spec/loadBalancerIP"),
            ],
        );
        let host = format!("{}.{}.svc", text(service, "/metadata/name"), self.namespace);
        for port in items(service, "/spec/ports") {
            meta.copy(
                port,
                &[
                    ("service_port_name", "/name"),
                    ("service_port_number", "/port"),
                    ("service_port_protocol", "/protocol"),
                ],
            );
            self.targets.push(meta.clone().at(&host, &text(port, "/port")));
        }
    }

    fn endpoints(&mut self, mut group: Meta, endpoints: &Value) {
        add_object(&mut group, "endpoints", endpoints);
        self.add_service(&mut group, &text(endpoints, "/metadata/name"));
        for subset in items(endpoints, "/subsets") {
            let ready = items(subset, "/addresses")
                .iter()
                .map(|address| (address, "true"));
            let others = items(subset, "/notReadyAddresses")
                .iter()
                .map(|address| (address, "false"));
            for (address, is_ready) in ready.chain(others) {
                let mut meta = group.clone();
                meta.set("endpoint_ready", is_ready);
                meta.copy(
                    address,
                    &[
                        ("endpoint_hostname", "/hostname"),
                        ("endpoint_node_name", "/nodeName"),
                        ("endpoint_address_target_kind", "/targetRef/kind"),
                        ("endpoint_address_target_name", "/targetRef/name"),
                    ],
                );
                for port in items(subset, "/ports") {
                    meta.copy(
                        port,
                        &[
                            ("endpoint_port_name", "/name"),
                            ("endpoint_port_protocol", "/protocol"),
                        ],
                    );
                    self.endpoint(meta.clone(), address, &text(address, "/ip"), &port["port"]);
                }
            }
        }
        self.other_ports(&group);
    }

    fn slice(&mut self, mut group: Meta, slice: &Value) {
        let service = self.find(Resource::Service, self.namespace, &text(slice, SERVICE_OF_SLICE));
        if service.is_some_and(|service| is_of_second_family(slice, service)) {
            return;
        }
        add_object(&mut group, "endpointslice", slice);
        group.copy(slice, &[("endpointslice_address_type", "/addressType")]);
        self.add_service(&mut group, &text(slice, SERVICE_OF_SLICE));
        for endpoint in items(slice, "/endpoints") {
            let mut meta = group.clone();
            meta.copy(
                endpoint,
                &[
                    ("endpointslice_endpoint_hostname", "/hostname"),
                    ("endpointslice_endpoint_node_name", "/nodeName"),
                    ("endpointslice_endpoint_zone", "/zone"),
                    ("endpointslice_address_target_kind", "/targetRef/kind"),
                    ("endpointslice_address_target_name", "/targetRef/name"),
                ],
            );
            meta.copy_all("endpointslice_endpoint_conditions", &endpoint["conditions"]);
            add_mapping(
                &mut meta,
                "endpointslice_endpoint_topology",
                "_present",
                &endpoint["deprecatedTopology"],
            );
            for port in items(slice, "/ports") {
                meta.copy(
                    port,
                    &[
                        ("endpointslice_port", "/port"),
                        ("endpointslice_port_name", "/name"),
                        ("endpointslice_port_protocol", "/protocol"),
                        ("endpointslice_port_app_protocol", "/appProtocol"),
                    ],
                );
                for address in items(endpoint, "/addresses") {
                    self.endpoint(meta.clone(), endpoint, &text(address, ""), &port["port"]);
                }
            }
        }
        self.other_ports(&group);
    }

    /// Adds a target with the labels of the node and the pod behind it.
    fn endpoint(&mut self, mut meta: Meta, endpoint: &Value, host: &str, number: &Value) {
        let kind = text(endpoint, "/targetRef/kind");
        let name = text(endpoint, "/targetRef/name");
        self.add_node(
            &mut meta,
            &text(
                endpoint,
                if kind == "Node" {
                    "/targetRef/name"
                } else {
                    "/nodeName"
                },
            ),
        );
        if kind == "Pod"
            && let Some(pod) = self.find(Resource::Pod, &text(endpoint, "/targetRef/namespace"), &name)
        {
            add_pod(&mut meta, pod);
            if let Some(port) = ports(pod).iter().find(|port| port.number() == number) {
                port.add_to(&mut meta);
            }
            self.served
                .entry(name.into())
                .or_insert((pod, Vec::new()))
                .1
                .push(number.clone());
        }
        self.targets.push(meta.at(host, &text(number, "")));
    }

    /// Adds the remaining ports of the pods behind endpoints, which are targets even if the service doesn't name them.
    fn other_ports(&mut self, group: &Meta) {
        for (pod, served) in self.served.values() {
            let ip = text(pod, "/status/podIP");
            for port in ports(pod) {
                if !ip.is_empty() && !port.number().is_null() && !served.contains(port.number()) {
                    let mut meta = group.clone();
                    add_pod(&mut meta, pod);
                    port.add_to(&mut meta);
                    self.targets.push(meta.at(&ip, &text(port.number(), "")));
                }
            }
        }
    }

    fn ingress(&mut self, mut meta: Meta, ingress: &Value) {
        add_object(&mut meta, "ingress", ingress);
        meta.copy(ingress, &[("ingress_class_name", "/spec/ingressClassName")]);
        for rule in items(ingress, "/spec/rules") {
            let host = text(rule, "/host");
            let wildcard = format!("*.{}", host.split_once('.').unwrap_or_default().1);
            let mut encrypted = items(ingress, "/spec/tls")
                .iter()
                .flat_map(|tls| items(tls, "/hosts"));
            let has_tls = encrypted.any(|name| *name == *host || *name == wildcard);
            meta.set("ingress_scheme", if has_tls { "https" } else { "http" });
            meta.set("ingress_host", &host);
            for path in at_least_one(items(rule, "/http/paths")) {
                meta.set(
                    "ingress_path",
                    path["path"]
                        .as_str()
                        .filter(|path| !path.is_empty())
                        .unwrap_or("/"),
                );
                self.targets.push(meta.clone().at(&host, ""));
            }
        }
    }

    /// Adds the labels of a node. Nodes are known only with `attach_metadata`.
    fn add_node(&self, meta: &mut Meta, name: &str) {
        if let Some(node) = self.find(Resource::Node, "", name) {
            add_object(meta, "node", node);
        }
    }

    fn add_service(&self, meta: &mut Meta, name: &str) {
        if let Some(service) = self.find(Resource::Service, self.namespace, name) {
            add_object(meta, "service", service);
        }
    }
}

/// Whether a slice belongs to the second address family of a dual-stack service. Such a service lists each pod once per
/// family, and only the slices of the first family become targets.
fn is_of_second_family(slice: &Value, service: &Value) -> bool {
    let is_dual_stack = text(service, "/spec/ipFamilyPolicy").ends_with("DualStack");
    let first_family = text(service, "/spec/ipFamilies/0");
    is_dual_stack && !first_family.is_empty() && text(slice, "/addressType") != first_family
}

/// A port of a container. `port` is null if the container has no ports.
struct Port<'a> {
    container: &'a Value,
    is_init: bool,
    port: &'a Value,
}

impl Port<'_> {
    fn number(&self) -> &Value {
        &self.port["containerPort"]
    }

    fn add_to(&self, meta: &mut Meta) {
        meta.set("pod_container_init", &self.is_init.to_string());
        meta.copy(
            self.container,
            &[("pod_container_name", "/name"), ("pod_container_image", "/image")],
        );
        meta.copy(
            self.port,
            &[
                ("pod_container_port_name", "/name"),
                ("pod_container_port_number", "/containerPort"),
                ("pod_container_port_protocol", "/protocol"),
            ],
        );
    }
}

fn ports(pod: &Value) -> Vec<Port<'_>> {
    let mut ports = Vec::new();
    for (list, is_init) in [("/spec/containers", false), ("/spec/initContainers", true)] {
        for container in items(pod, list) {
            ports.extend(at_least_one(items(container, "/ports")).iter().map(|port| Port {
                container,
                is_init,
                port,
            }));
        }
    }
    ports
}

fn at_least_one(items: &[Value]) -> &[Value] {
    if items.is_empty() { &[Value::Null] } else { items }
}

fn add_pod(meta: &mut Meta, pod: &Value) {
    add_object(meta, "pod", pod);
    meta.copy(
        pod,
        &[
            ("pod_ip", "/status/podIP"),
            ("pod_host_ip", "/status/hostIP"),
            ("pod_phase", "/status/phase"),
            ("pod_node_name", "/spec/nodeName"),
            ("pod_uid", "/metadata/uid"),
        ],
    );
    let ready = items(pod, "/status/conditions")
        .iter()
        .find(|condition| condition["type"] == "Ready");
    meta.set(
        "pod_ready",
        &ready.map_or("unknown".into(), |ready| text(ready, "/status").to_lowercase()),
    );
    if let Some(owner) = items(pod, "/metadata/ownerReferences")
        .iter()
        .find(|owner| owner["controller"] == true)
    {
        meta.copy(
            owner,
            &[("pod_controller_kind", "/kind"), ("pod_controller_name", "/name")],
        );
    }
}

fn add_object(meta: &mut Meta, kind: &str, object: &Value) {
    meta.set(&format!("{kind}_name"), &text(object, "/metadata/name"));
    add_labels(meta, kind, object);
}

fn add_labels(meta: &mut Meta, kind: &str, object: &Value) {
    add_mapping(
        meta,
        &format!("{kind}_label"),
        "present",
        &object["metadata"]["labels"],
    );
    add_mapping(
        meta,
        &format!("{kind}_annotation"),
        "present",
        &object["metadata"]["annotations"],
    );
}

/// Adds two labels for each entry of a mapping. One label has the entry's value, which may be empty, and the other says
/// that the entry is present.
fn add_mapping(meta: &mut Meta, prefix: &str, present: &str, mapping: &Value) {
    meta.copy_all(prefix, mapping);
    for (name, _) in mapping.as_object().into_iter().flatten() {
        meta.set(&format!("{prefix}{present}_{name}"), "true");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_of_a_dual_stack_service_is_one_target() {
        let addresses_with = |policy: &str, families: &[&str]| {
            let key = |resource, name: &str| (resource, "shop".to_owned(), name.to_owned());
            let service = json!({"spec": {"ipFamilyPolicy": policy, "ipFamilies": families}});
            let mut objects = Objects::default();
            objects.insert(key(Resource::Service, "web"), service.into());
            for (family, address) in [("IPv4", "10.0.0.1"), ("IPv6", "fd00::1")] {
                let slice = json!({
                    "metadata": {"labels": {"kubernetes.io/service-name": "web"}},
                    "addressType": family,
                    "endpoints": [{"addresses": [address]}],
                    "ports": [{"port": 80}],
                });
                objects.insert(key(Resource::EndpointSlice, family), slice.into());
            }
            let targets = targets_of(Resource::EndpointSlice, &objects, false);
            Vec::from_iter(
                targets
                    .iter()
                    .map(|target| target.get("__address__").unwrap().to_owned()),
            )
        };
        assert_eq!(
            addresses_with("PreferDualStack", &["IPv4", "IPv6"]),
            ["10.0.0.1:80"]
        );
        assert_eq!(
            addresses_with("RequireDualStack", &["IPv6", "IPv4"]),
            ["[fd00::1]:80"]
        );
        assert_eq!(addresses_with("SingleStack", &["IPv4"]).len(), 2);
    }
}
