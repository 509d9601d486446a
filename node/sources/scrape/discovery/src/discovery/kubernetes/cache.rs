//! The objects that the reflectors of one `kubernetes_sd_configs` entry have found.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::api::{Api, ApiError, Collection, Selector};
use super::objects::{Entry, Objects, Resource, entry};
use super::reflector::{Reflector, Update};
use crate::discovery::health::ProviderHealth;

/// The maximum number of updates that wait to be applied. When the queue is full, the watches block.
const MAX_UPDATES: usize = 256;
/// The maximum number of paths that a warning names for one cause.
const PATHS_NAMED: usize = 30;

/// The cached objects of one API path.
pub(super) struct Cache {
    resource: Resource,
    /// The namespace, or empty for the whole cluster.
    namespace: String,
    selector: Selector,
    /// The objects, or `None` until a list has succeeded or was forbidden. A forbidden list counts as empty.
    objects: Option<Objects>,
    /// Why the last request failed.
    problem: Option<ApiError>,
    health: ProviderHealth,
}

/// The reflectors that fill some caches from one API server. They end when this value is dropped.
pub(super) struct Reflectors {
    updates: mpsc::Receiver<(usize, Update<Entry, ApiError>)>,
    _tasks: Vec<AbortOnDropHandle<()>>,
}

impl Reflectors {
    pub(super) fn start(caches: &[Cache], api: &Arc<Api>, max_bytes: usize) -> Reflectors {
        let (sender, updates) = mpsc::channel(MAX_UPDATES);
        let tasks = caches.iter().enumerate().map(|(key, cache)| {
            let reflector = Reflector {
                key,
                collection: Collection {
                    path: cache.path(),
                    selector: cache.selector.clone(),
                    max_bytes,
                },
                updates: sender.clone(),
            };
            let api = api.clone();
            let resource = cache.resource;
            let run = reflector.run(
                move || ready(Ok(api.clone())),
                move |object| entry(resource, object),
            );
            AbortOnDropHandle::new(tokio::spawn(run))
        });
        Reflectors {
            updates,
            _tasks: tasks.collect(),
        }
    }

    /// Waits for an update, and returns it with the position of its cache.
    pub(super) async fn next(&mut self) -> (usize, Update<Entry, ApiError>) {
        match self.updates.recv().await {
            Some(update) => update,
            None => std::future::pending().await,
        }
    }
}

/// Returns the cached objects from which the targets of `role` are built.
///
/// The objects of kind `role` in a namespace are left out until all caches that provide labels for their targets have
/// been listed. Otherwise a temporary failure would give these targets different labels here than on other nodes. A
/// forbidden list counts as empty, because it is forbidden for every node.
pub(super) fn usable(caches: &[Cache], role: Resource) -> Objects {
    let missing: Vec<&str> = caches
        .iter()
        .filter(|cache| cache.objects.is_none())
        .map(|cache| cache.namespace.as_str())
        .collect();
    let waits = |cache: &Cache| missing.contains(&"") || missing.contains(&cache.namespace.as_str());
    let usable = caches
        .iter()
        .filter(|cache| cache.resource != role || !waits(cache));
    usable
        .filter_map(|cache| cache.objects.clone())
        .flatten()
        .collect()
}

/// Returns one message that lists each distinct error with the paths that fail with it, or `None` if nothing fails.
pub(super) fn problems(caches: &[Cache]) -> Option<String> {
    let mut paths = BTreeMap::<String, Vec<String>>::new();
    for cache in caches {
        if let Some(why) = &cache.problem {
            paths.entry(why.to_string()).or_default().push(cache.path());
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

impl Cache {
    pub(super) fn new(
        resource: Resource,
        namespace: &str,
        selector: Selector,
        health: ProviderHealth,
    ) -> Cache {
        Cache {
            resource,
            namespace: namespace.to_owned(),
            selector,
            objects: None,
            problem: None,
            health,
        }
    }

    fn path(&self) -> String {
        self.resource.path(&self.namespace)
    }

    /// Whether the cache's first list has neither succeeded nor failed.
    pub(super) fn is_pending(&self) -> bool {
        self.objects.is_none() && self.problem.is_none()
    }

    /// Applies an update, and returns whether the objects have changed.
    pub(super) fn apply(&mut self, update: Update<Entry, ApiError>) -> bool {
        match update {
            Update::Listed(objects) => {
                self.objects = Some(objects.into_iter().collect());
                self.health.note_success();
                true
            }
            Update::Watching => {
                self.problem = None;
                self.health.note_success();
                false
            }
            Update::Changed(events) => {
                let objects = self.objects.get_or_insert_default();
                for event in events {
                    let (key, object) = event.object;
                    if event.is_deleted {
                        objects.remove(&key);
                    } else {
                        objects.insert(key, object);
                    }
                }
                true
            }
            Update::Failed(error) => {
                let is_now_empty = self.objects.is_none() && matches!(error, ApiError::Forbidden);
                if is_now_empty {
                    self.objects = Some(Objects::new());
                }
                self.problem = Some(error);
                self.health.note_failure();
                is_now_empty
            }
        }
    }
}
