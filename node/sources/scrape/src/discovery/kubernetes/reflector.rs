//! A reflector: it lists the objects of one kind in one namespace, and then watches them to keep its copy current.
//!
//! A watch is asked to end after a few seconds, and the next one goes on where it ended. Prometheus collects changes
//! for as long.

use std::collections::BTreeMap;
use std::time::Duration;

use super::api::{Api, ApiError, Collection, Selector};
use super::objects::{Objects, Resource, entry};

const WATCH_FOR: Duration = Duration::from_secs(5);
/// Most paths that a warning names for one cause.
const PATHS_NAMED: usize = 30;

/// The cached objects of one API path.
pub(super) struct Reflector {
    resource: Resource,
    /// The namespace, or empty for the whole cluster.
    namespace: String,
    selector: Selector,
    /// `None` until they were listed or forbidden.
    objects: Option<Objects>,
    /// The resource version at which a watch resumes, or `None` if the objects have to be listed.
    pub version: Option<String>,
    /// Why the last list failed.
    problem: Option<ApiError>,
}

/// The objects that targets of `role` can be made of.
///
/// A namespace waits until what its labels come from has answered once: else a passing failure would give its targets
/// other labels here than on other nodes. What is forbidden is so for every node, and counts as empty.
pub(super) fn usable(reflectors: &[Reflector], role: Resource) -> Objects {
    let missing: Vec<&str> = reflectors
        .iter()
        .filter(|reflector| reflector.objects.is_none())
        .map(|reflector| reflector.namespace.as_str())
        .collect();
    let waits =
        |reflector: &Reflector| missing.contains(&"") || missing.contains(&reflector.namespace.as_str());
    let usable = reflectors
        .iter()
        .filter(|reflector| reflector.resource != role || !waits(reflector));
    usable
        .filter_map(|reflector| reflector.objects.clone())
        .flatten()
        .collect()
}

/// One message with each distinct error and the paths that have it.
pub(super) fn problems(reflectors: &[Reflector]) -> Option<String> {
    let mut paths = BTreeMap::<String, Vec<String>>::new();
    for reflector in reflectors {
        if let Some(why) = &reflector.problem {
            paths.entry(why.to_string()).or_default().push(reflector.path());
        }
    }
    let messages = paths.into_iter().map(|(why, mut paths)| {
        if paths.len() > PATHS_NAMED {
            let more = paths.split_off(PATHS_NAMED).len();
            paths.push(format!("and {more} more"));
        }
        format!("{}: {why}", paths.join(", "))
    });
    messages.reduce(|all, next| format!("{all}; {next}"))
}

impl Reflector {
    pub(super) fn new(resource: Resource, namespace: &str, selector: Selector) -> Reflector {
        Reflector {
            resource,
            namespace: namespace.to_owned(),
            selector,
            objects: None,
            version: None,
            problem: None,
        }
    }

    fn path(&self) -> String {
        self.resource.path(&self.namespace)
    }

    /// Watches or lists once, and returns whether the objects have changed.
    pub(super) async fn refresh(&mut self, api: &Api, max_bytes: usize) -> bool {
        // The error of a watch is dropped, because the list that follows either recovers or reports its own error.
        if let Some(version) = self.version.take()
            && let Ok(has_changed) = self.watch(api, version, max_bytes).await
        {
            return has_changed;
        }
        let was_missing = self.objects.is_none();
        self.problem = self.list(api, max_bytes).await.err();
        self.problem.is_none() || (was_missing && self.objects.is_some())
    }

    async fn list(&mut self, api: &Api, max_bytes: usize) -> Result<(), ApiError> {
        let resource = self.resource;
        let listed = api
            .list(&self.collection(max_bytes), move |object| entry(resource, object))
            .await;
        if matches!(listed, Err(ApiError::Forbidden)) {
            self.objects.get_or_insert_default();
        }
        let (objects, version) = listed?;
        (self.objects, self.version) = (Some(objects.into_iter().collect()), Some(version));
        Ok(())
    }

    async fn watch(&mut self, api: &Api, version: String, max_bytes: usize) -> Result<bool, ApiError> {
        let mut watch = api.watch(&self.collection(max_bytes), version, WATCH_FOR).await?;
        let (resource, objects, mut has_changed) =
            (self.resource, self.objects.get_or_insert_default(), false);
        while let Some(events) = watch.events(move |object| entry(resource, object)).await? {
            for event in events {
                let (key, object) = event.object;
                match event.is_deleted {
                    true => objects.remove(&key),
                    false => objects.insert(key, object),
                };
                has_changed = true;
            }
        }
        self.version = Some(watch.version);
        Ok(has_changed)
    }

    fn collection(&self, max_bytes: usize) -> Collection {
        Collection {
            path: self.path(),
            selector: self.selector.clone(),
            max_bytes,
        }
    }
}
