//! The kinds of objects that targets are made of.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use crate::discovery::meta::text;
use crate::http_client::escape_path;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Resource {
    Node,
    Pod,
    Service,
    Endpoints,
    EndpointSlice,
    Ingress,
    Namespace,
}

impl Resource {
    /// The API path for a namespace, or for all namespaces if it is empty.
    pub(super) fn path(self, namespace: &str) -> String {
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

/// By resource, namespace and name.
pub(super) type Objects = BTreeMap<(Resource, String, String), Arc<Value>>;

/// An object with its key, and without its largest parts, which no label is made of.
pub(super) fn entry(resource: Resource, mut object: Value) -> ((Resource, String, String), Arc<Value>) {
    for unused in [
        "/metadata/managedFields",
        "/spec/volumes",
        "/spec/affinity",
        "/spec/tolerations",
        "/status/images",
    ] {
        object.pointer_mut(unused).map(Value::take);
    }
    for list in [
        "/spec/containers",
        "/spec/initContainers",
        "/status/containerStatuses",
        "/status/initContainerStatuses",
    ] {
        let containers = object
            .pointer_mut(list)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten();
        for container in containers.filter_map(Value::as_object_mut) {
            container.retain(|key, _| ["name", "image", "ports", "containerID"].contains(&key.as_str()));
        }
    }
    let key = (
        resource,
        text(&object, "/metadata/namespace").into(),
        text(&object, "/metadata/name").into(),
    );
    (key, Arc::new(object))
}
