//! The kinds of Kubernetes objects from which targets are discovered.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use crate::discovery::meta::{items, text};
use crate::http_client::escape_path;

/// The JSON pointer to the label in which an EndpointSlice names its Service.
pub(super) const SERVICE_OF_SLICE: &str = "/metadata/labels/kubernetes.io~1service-name";

/// A kind of object from which targets are discovered, or from which they take labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[expect(missing_docs, reason = "they are the names of Kubernetes")]
pub enum Resource {
    Node,
    Pod,
    Service,
    Endpoints,
    EndpointSlice,
    Ingress,
    Namespace,
}

impl Resource {
    /// Returns the API path of this kind's objects in a namespace, or in all namespaces if `namespace` is empty. The
    /// namespace is ignored for nodes and namespaces.
    pub fn path(self, namespace: &str) -> String {
        let (group, plural) = match self {
            Resource::Node => return "/api/v1/nodes".into(),
            Resource::Namespace => return "/api/v1/namespaces".into(),
            Resource::Pod => ("api", "pods"),
            Resource::Service => ("api", "services"),
            Resource::Endpoints => ("api", "endpoints"),
            Resource::EndpointSlice => ("apis/discovery.k8s.io", "endpointslices"),
            Resource::Ingress => ("apis/networking.k8s.io", "ingresses"),
        };
        match namespace {
            "" => format!("/{group}/v1/{plural}"),
            _ => format!("/{group}/v1/namespaces/{}/{plural}", escape_path(namespace)),
        }
    }
}

/// Objects by resource, namespace and name.
pub type Objects = BTreeMap<(Resource, String, String), Arc<Value>>;

/// A [trimmed](trim) object with its key.
pub(super) type Entry = ((Resource, String, String), Arc<Value>);

pub(super) fn entry(resource: Resource, mut object: Value) -> Entry {
    trim(resource, &mut object);
    let key = (
        resource,
        text(&object, "/metadata/namespace").into(),
        text(&object, "/metadata/name").into(),
    );
    (key, Arc::new(object))
}

/// Removes the fields from which no target label is derived. These fields make up most of a pod or a node, and account
/// for most of its changes.
pub fn trim(resource: Resource, object: &mut Value) {
    const CONTAINER: &[&str] = &["name", "image", "ports", "containerID"];
    let mut keep = |pointer: &str, keys: &[&str]| {
        let parts = match object.pointer_mut(pointer) {
            Some(Value::Array(items)) => items.as_mut_slice(),
            Some(single) => std::slice::from_mut(single),
            None => return,
        };
        for part in parts.iter_mut().filter_map(Value::as_object_mut) {
            part.retain(|key, _| keys.contains(&key.as_str()));
        }
    };
    // `kind` and `apiVersion` are dropped, because a list omits them and a watch doesn't. An object must look the same
    // in both.
    keep(
        "",
        &[
            "metadata",
            "spec",
            "status",
            "subsets",
            "addressType",
            "endpoints",
            "ports",
        ],
    );
    keep(
        "/metadata",
        &[
            "name",
            "namespace",
            "uid",
            "labels",
            "annotations",
            "ownerReferences",
        ],
    );
    keep("/status/conditions", &["type", "status"]);
    match resource {
        Resource::Pod => {
            keep("/spec", &["nodeName", "containers", "initContainers"]);
            keep(
                "/status",
                &[
                    "podIP",
                    "hostIP",
                    "phase",
                    "conditions",
                    "containerStatuses",
                    "initContainerStatuses",
                ],
            );
            for list in [
                "/spec/containers",
                "/spec/initContainers",
                "/status/containerStatuses",
                "/status/initContainerStatuses",
            ] {
                keep(list, CONTAINER);
            }
        }
        Resource::Node => keep("/status", &["conditions", "addresses", "daemonEndpoints"]),
        _ => {}
    }
}

/// Returns the keys of the objects from which this object's targets take labels: its service, its pods, and their
/// nodes. Pods of other namespaces are left out, because anybody who may write Endpoints could otherwise read their
/// labels.
pub fn related(resource: Resource, object: &Value) -> BTreeSet<(Resource, String, String)> {
    let namespace = text(object, "/metadata/namespace");
    let mut keys = BTreeSet::new();
    let mut add = |resource, name: &str| {
        let namespace = if resource == Resource::Node {
            ""
        } else {
            &*namespace
        };
        if !name.is_empty() {
            keys.insert((resource, namespace.to_owned(), name.to_owned()));
        }
    };
    match resource {
        Resource::Pod => add(Resource::Node, &text(object, "/spec/nodeName")),
        Resource::Endpoints => add(Resource::Service, &text(object, "/metadata/name")),
        Resource::EndpointSlice => add(Resource::Service, &text(object, SERVICE_OF_SLICE)),
        _ => {}
    }
    let addresses = items(object, "/subsets").iter().flat_map(|subset| {
        items(subset, "/addresses")
            .iter()
            .chain(items(subset, "/notReadyAddresses"))
    });
    for endpoint in addresses.chain(items(object, "/endpoints")) {
        add(Resource::Node, &text(endpoint, "/nodeName"));
        match &*text(endpoint, "/targetRef/kind") {
            "Node" => add(Resource::Node, &text(endpoint, "/targetRef/name")),
            "Pod" if text(endpoint, "/targetRef/namespace") == namespace => {
                add(Resource::Pod, &text(endpoint, "/targetRef/name"))
            }
            _ => {}
        }
    }
    keys
}
