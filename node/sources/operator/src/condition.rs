//! Extracts from a Node, a pod or a PersistentVolumeClaim the state that the standard alerts need.

use quorate_scrape_discovery::kubernetes::{Resource, items, text};
use serde_json::Value;

/// An autoscaler, a cloud provider or an administrator puts one of these taints on a Node that is being taken away.
const REMOVAL_TAINTS: [&str; 6] = [
    "ToBeDeletedByClusterAutoscaler",
    "aws-node-termination-handler/spot-itn",
    "cloud.google.com/impending-node-termination",
    "karpenter.sh/disrupted",
    "karpenter.sh/disruption",
    "node.kubernetes.io/out-of-service",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Condition {
    Ordinary,
    /// A Node that is not ready.
    NotReady(Intent),
    /// A pod that a drain leaves on its Node: a pod of a DaemonSet, a static pod, or a pod that has ended.
    StaysInDrain,
    /// A pod that its ReplicaSet or Job replaces without waiting for its Node.
    Replaceable,
    /// A pod for which the scheduler finds no Node.
    NotScheduled,
    /// A PersistentVolumeClaim that no pod can write to.
    ReadOnly,
}

/// What the operators of the Kubernetes cluster intend to do with a Node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Intent {
    Keep,
    Cordon,
    Remove,
}

impl Condition {
    pub(crate) fn of(resource: Resource, object: &Value) -> Condition {
        match resource {
            Resource::Node => of_node(object),
            Resource::Pod => of_pod(object),
            _ => Condition::Ordinary,
        }
    }

    pub(crate) fn of_claim(claim: &Value) -> Condition {
        match items(&claim["spec"]["accessModes"]) {
            [mode] if mode == "ReadOnlyMany" => Condition::ReadOnly,
            _ => Condition::Ordinary,
        }
    }
}

fn of_node(node: &Value) -> Condition {
    if status_condition(node, "Ready").is_some_and(|ready| ready["status"] == "True") {
        return Condition::Ordinary;
    }
    let mut taints = items(&node["spec"]["taints"]).iter();
    let is_being_removed = taints.any(|taint| REMOVAL_TAINTS.contains(&text(&taint["key"])));
    Condition::NotReady(if is_being_removed || is_being_deleted(node) {
        Intent::Remove
    } else if node["spec"]["unschedulable"] == true {
        Intent::Cordon
    } else {
        Intent::Keep
    })
}

fn of_pod(pod: &Value) -> Condition {
    // A pod with a scheduling gate doesn't count as refused, because it waits on purpose, as in the queue of a batch
    // system.
    let is_refused =
        |scheduled: &Value| scheduled["status"] == "False" && scheduled["reason"] != "SchedulingGated";
    let is_waiting = pod["status"]["phase"] == "Pending" && !is_being_deleted(pod);
    if is_waiting && status_condition(pod, "PodScheduled").is_some_and(is_refused) {
        return Condition::NotScheduled;
    }
    let owners = items(&pod["metadata"]["ownerReferences"]);
    let belongs_to = |kinds: [&str; 2]| owners.iter().any(|owner| kinds.contains(&text(&owner["kind"])));
    let has_ended = matches!(text(&pod["status"]["phase"]), "Succeeded" | "Failed");
    if belongs_to(["DaemonSet", "Node"]) || has_ended {
        Condition::StaysInDrain
    } else if belongs_to(["ReplicaSet", "Job"]) {
        Condition::Replaceable
    } else {
        Condition::Ordinary
    }
}

/// The entry of this type in an object's `status.conditions`.
pub(crate) fn status_condition<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    let mut conditions = items(&object["status"]["conditions"]).iter();
    conditions.find(|condition| condition["type"] == kind)
}

fn is_being_deleted(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}
