//! A reflector: it lists the objects of one kind in one namespace, and then watches them to keep its copy current.
//!
//! A watch is asked to end after a few seconds, and the next one goes on where it ended. So each is a plain request
//! with a bounded answer. Prometheus collects changes for as long.

use std::collections::BTreeMap;

use bytes::Bytes;
use http::{Method, StatusCode};
use serde_json::Value;

use super::objects::{Objects, Resource, entry};
use crate::discovery::discoverer::TIMEOUT;
use crate::discovery::json::JsonError;
use crate::discovery::meta::text;
use crate::http_client::{HttpClient, HttpError, blocking, with_query};

const VERSION: &str = "/metadata/resourceVersion";
const WATCH_SECONDS: &str = "5";
const OBJECTS_PER_PAGE: &str = "500";
/// Most paths that a warning names for one cause.
const PATHS_NAMED: usize = 30;

/// The parameters of a request that select objects.
pub(super) type Selector = Vec<(&'static str, String)>;

/// Why a list or a watch failed.
#[derive(Debug, thiserror::Error)]
enum ReflectorError {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error(
        "{}; the account needs `list` and `watch` there",
        HttpError::Status(StatusCode::FORBIDDEN)
    )]
    Forbidden,
    #[error(transparent)]
    Json(#[from] JsonError),
    #[error("the answer is no list of objects")]
    NoList,
    #[error("the watch has expired")]
    Expired,
}

/// The API server, and the client for it.
pub(super) struct Api {
    pub url: String,
    pub client: HttpClient,
}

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
    problem: Option<ReflectorError>,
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

    async fn list(&mut self, api: &Api, max_bytes: usize) -> Result<(), ReflectorError> {
        let (mut objects, mut next) = (Objects::new(), String::new());
        loop {
            let url = self.url(api, &[("limit", OBJECTS_PER_PAGE), ("continue", &next)]);
            let (get, headers) = ((Method::GET, Bytes::new()), [("accept", "application/json")]);
            let answer = api.client.send(get, &url, &headers, TIMEOUT, max_bytes).await?;

            match answer.status {
                StatusCode::OK => {}
                StatusCode::FORBIDDEN => {
                    self.objects.get_or_insert_default();
                    return Err(ReflectorError::Forbidden);
                }
                status => return Err(HttpError::Status(status).into()),
            }
            let page = blocking(move || serde_json::from_slice::<Value>(&answer.body)).await;
            let mut page = page.map_err(JsonError::from)?;
            let items = page.get_mut("items").ok_or(ReflectorError::NoList)?;
            let items = items.as_array_mut().into_iter().flatten();
            objects.extend(items.map(|item| entry(self.resource, item.take())));
            next = text(&page, "/metadata/continue").into();
            if next.is_empty() {
                (self.objects, self.version) = (Some(objects), Some(text(&page, VERSION).into()));
                return Ok(());
            }
        }
    }

    async fn watch(
        &mut self,
        api: &Api,
        mut version: String,
        max_bytes: usize,
    ) -> Result<bool, ReflectorError> {
        let parameters = [
            ("watch", "true"),
            ("allowWatchBookmarks", "true"),
            ("timeoutSeconds", WATCH_SECONDS),
            ("resourceVersion", &version),
        ];
        let url = self.url(api, &parameters);
        let answer = api.client.get(&url, &[], TIMEOUT, max_bytes).await?;
        let events = blocking(move || {
            serde_json::Deserializer::from_slice(&answer.body)
                .into_iter()
                .collect::<Result<Vec<Value>, _>>()
        });
        let (objects, mut has_changed) = (self.objects.get_or_insert_default(), false);
        for mut event in events.await.map_err(JsonError::from)? {
            let (key, object) = entry(
                self.resource,
                event.get_mut("object").map(Value::take).unwrap_or_default(),
            );
            version = text(&object, VERSION).into();
            match event["type"].as_str() {
                Some("BOOKMARK") => continue,
                Some("ADDED" | "MODIFIED") => objects.insert(key, object),
                Some("DELETED") => objects.remove(&key),
                _ => return Err(ReflectorError::Expired),
            };
            has_changed = true;
        }
        self.version = Some(version);
        Ok(has_changed)
    }

    fn url(&self, api: &Api, parameters: &[(&str, &str)]) -> String {
        let selector = self.selector.iter().map(|(name, value)| (*name, &**value));
        let all = selector.chain(parameters.iter().copied());
        with_query(
            &format!("{}{}", api.url, self.path()),
            all.filter(|(_, value)| !value.is_empty()),
        )
    }
}
