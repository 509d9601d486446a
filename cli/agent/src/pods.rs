//! The labels that the log lines of the pods on a Kubernetes Node get from their pods.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_scrape_discovery::kubernetes::{
    Api, ApiError, Collection, MAX_OBJECT_BYTES, Reflector, Resource, Update, sanitized, text,
};
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};

/// How long the agent waits for the first list of pods before it starts reading logs anyway. Lines are more important
/// than their labels.
const FIRST_LIST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a deleted pod is remembered. The file of a short-lived pod may be found only after the pod is deleted.
const KEEP_DELETED: Duration = Duration::from_secs(300);
/// Pod labels that are left out, because controllers add them and nobody searches by them.
const INTERNAL: [&str; 5] = [
    "pod-template-hash",
    "pod-template-generation",
    "controller-revision-hash",
    "controller-uid",
    "batch.kubernetes.io/controller-uid",
];
/// The number of digits at the end of a Job's name if a CronJob created it. They are the minutes since 1970.
const MINUTE_DIGITS: usize = 8;

/// The namespace and name of a pod. The uid can't serve as the key, because the uid in the name of a static pod's log
/// directory differs from the uid of its API object.
type Name = (String, String);
/// The labels of a pod, with the most important ones first.
type Labels = Vec<(String, String)>;

/// The pods of one Node.
#[derive(Debug, Default)]
pub struct Pods(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// The labels of each pod, and the time of its deletion if it was deleted.
    pods: HashMap<Name, (Labels, Option<Instant>)>,
    /// A counter that grows whenever a pod appears or gets new labels.
    version: u64,
}

impl Pods {
    /// Watches the pods of a Node for as long as the runtime runs. Returns once the first listing has succeeded, failed
    /// or timed out.
    pub async fn follow(api: Api, node: &str) -> Arc<Pods> {
        let (sender, mut updates) = mpsc::channel(16);
        let reflector = Reflector::<_, _, ApiError> {
            key: (),
            collection: Collection {
                path: Resource::Pod.path(""),
                selector: vec![("fieldSelector", format!("spec.nodeName={node}"))],
                max_bytes: MAX_OBJECT_BYTES,
            },
            updates: sender,
        };
        let api = Arc::new(api);
        tokio::spawn(reflector.run(move || std::future::ready(Ok(api.clone())), |pod| read(&pod)));
        let pods = Arc::<Pods>::default();
        let (responded, first_response) = oneshot::channel::<()>();
        let followed = pods.clone();
        tokio::spawn(async move {
            let mut responded = Some(responded);
            let mut is_failing = false;
            while let Some(((), update)) = updates.recv().await {
                match &update {
                    Update::Failed(error) if !std::mem::replace(&mut is_failing, true) => {
                        tracing::warn!(%error, "can't watch the Node's pods, so the lines of new ones lack their labels");
                    }
                    Update::Watching if std::mem::take(&mut is_failing) => {
                        tracing::info!("the Node's pods are watched again")
                    }
                    _ => {}
                }
                followed.apply(update, Instant::now());
                drop(responded.take());
            }
        });
        let _in_time = tokio::time::timeout(FIRST_LIST_TIMEOUT, first_response).await;
        pods
    }

    pub(crate) fn apply(&self, update: Update<(Name, Labels), ApiError>, now: Instant) {
        let known = &mut *self.0.lock();
        let changed: Vec<_> = match update {
            Update::Listed(all) => {
                for (_, deleted) in known.pods.values_mut() {
                    deleted.get_or_insert(now);
                }
                all.into_iter().map(|pod| (pod, None)).collect()
            }
            Update::Changed(events) => {
                let events = events.into_iter();
                events
                    .map(|event| (event.object, event.is_deleted.then_some(now)))
                    .collect()
            }
            Update::Watching | Update::Failed(_) => Vec::new(),
        };
        for ((name, labels), deleted) in changed {
            known.version += u64::from(known.pods.get(&name).is_none_or(|(old, _)| *old != labels));
            known.pods.insert(name, (labels, deleted));
        }
        known
            .pods
            .retain(|_, (_, deleted)| deleted.is_none_or(|time| now < time + KEEP_DELETED));
    }

    /// Returns a number that changes whenever [`Pods::labels`] may return something new.
    pub(crate) fn version(&self) -> u64 {
        self.0.lock().version
    }

    /// Returns the labels of the pod that a stream's `namespace` and `pod` labels name, if that pod is known.
    pub(crate) fn labels(&self, of_stream: &BTreeMap<String, String>) -> Option<Labels> {
        let name = (of_stream.get("namespace")?.clone(), of_stream.get("pod")?.clone());
        Some(self.0.lock().pods.get(&name)?.0.clone())
    }
}

pub(crate) fn read(pod: &Value) -> (Name, Labels) {
    let metadata = &pod["metadata"];
    let (kind, workload) = workload(metadata);
    let mut labels = vec![
        ("workload".into(), workload.into()),
        ("workload_kind".into(), kind.into()),
    ];
    let own = metadata["labels"].as_object().into_iter().flatten();
    let own = own.filter(|(name, _)| !INTERNAL.contains(&name.as_str()));
    labels.extend(own.map(|(name, value)| (format!("label_{}", sanitized(name)), text(value).to_owned())));
    (
        (
            text(&metadata["namespace"]).into(),
            text(&metadata["name"]).into(),
        ),
        labels,
    )
}

/// Returns the kind and name of the workload that a user created, such as a Deployment. The owners of ReplicaSets and
/// Jobs are inferred from their names, so only pods have to be read.
fn workload(metadata: &Value) -> (&str, &str) {
    let mut owners = metadata["ownerReferences"].as_array().into_iter().flatten();
    let Some(owner) = owners.find(|owner| owner["controller"] == true && owner["kind"] != "Node") else {
        return ("Pod", text(&metadata["name"]));
    };
    let kind = text(&owner["kind"]);
    let name = text(&owner["name"]);
    let is_minute =
        |suffix: &str| suffix.len() == MINUTE_DIGITS && suffix.bytes().all(|byte| byte.is_ascii_digit());
    match (kind, name.rsplit_once('-')) {
        ("ReplicaSet", Some((stem, hash))) if metadata["labels"]["pod-template-hash"] == hash => {
            ("Deployment", stem)
        }
        ("Job", Some((stem, suffix))) if is_minute(suffix) => ("CronJob", stem),
        _ => (kind, name),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_workload_is_what_a_user_has_created() {
        for (kind, name, expected) in [
            ("ReplicaSet", "cart-api-5d9", ("Deployment", "cart-api")),
            ("ReplicaSet", "cart-api", ("ReplicaSet", "cart-api")),
            ("StatefulSet", "db-1", ("StatefulSet", "db-1")),
            ("Job", "report-29123456", ("CronJob", "report")),
            ("Job", "migrate-2", ("Job", "migrate-2")),
            ("Node", "n1", ("Pod", "p")),
        ] {
            let owners = json!([{"kind": "Other"}, {"kind": kind, "name": name, "controller": true}]);
            let metadata =
                json!({"name": "p", "labels": {"pod-template-hash": "5d9"}, "ownerReferences": owners});
            assert_eq!(workload(&metadata), expected);
        }
    }

    #[test]
    fn a_pod_that_a_list_lacks_is_known_for_five_minutes() {
        let pods = Pods::default();
        let now = Instant::now();
        let pod = json!({"metadata": {"namespace": "shop", "name": "p"}});
        let stream = [("namespace".into(), "shop".into()), ("pod".into(), "p".into())].into();
        for all in [vec![read(&pod)], vec![read(&pod)], Vec::new()] {
            pods.apply(Update::Listed(all), now);
            assert_eq!((pods.labels(&stream).is_some(), pods.version()), (true, 1));
        }
        pods.apply(Update::Watching, now + KEEP_DELETED);
        assert_eq!(pods.labels(&stream), None);
    }
}
