//! An API server in memory, with `get`, `list` in pages, `watch`, `create`, and patches of a status.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::{Condvar, Mutex};
use quorate_mocks::{MockServer, Request, Response};
use serde_json::{Value, json};

/// An object's plural (the name of its kind in URLs, such as `pods`), its namespace and its name.
type Key = (String, String, String);

#[derive(Default)]
struct State {
    objects: BTreeMap<Key, Arc<str>>,
    /// All events, with `true` for a deletion. A resource version is a count of these events.
    events: Vec<(Key, bool, Arc<str>)>,
    /// For each plural, the HTTP status with which all its requests fail.
    failures: BTreeMap<String, u16>,
    /// The code of the error event with which all watches of a plural end.
    errors: BTreeMap<String, u16>,
    /// The stalled paths. A watch of such a path gets no events, and a `get` below it gets no answer.
    stalled: Vec<String>,
    /// The path of each list request so far.
    lists: Vec<String>,
    /// The path of each open watch.
    watches: Vec<String>,
    /// The header `Retry-After` of failures.
    retry_after_s: Option<u64>,
    /// The plurals whose watches end at once, each with the body that is sent before the end.
    short_watches: BTreeMap<String, String>,
    /// The time, plural and resource version of each request for a watch.
    watch_requests: Vec<(Instant, String, usize)>,
}

impl State {
    fn is_stalled(&self, path: &str) -> bool {
        self.stalled.iter().any(|stalled| path.starts_with(stalled))
    }
}

type Shared = Arc<(Mutex<State>, Condvar)>;

#[derive(Clone)]
pub(crate) struct ApiServer {
    pub server: MockServer,
    shared: Shared,
}

impl ApiServer {
    pub(crate) fn start() -> ApiServer {
        let shared = Shared::default();
        let served = shared.clone();
        let server = MockServer::start(move |request| respond(&served, request));
        ApiServer { server, shared }
    }

    pub(crate) fn put(&self, object: &Value) {
        self.change(object, false);
    }

    pub(crate) fn delete(&self, object: &Value) {
        self.change(object, true);
    }

    /// The objects of a plural.
    pub(crate) fn all(&self, plural: &str) -> Vec<Value> {
        let state = self.shared.0.lock();
        let own = state.objects.iter().filter(|(key, _)| key.0 == plural);
        own.map(|(_, object)| serde_json::from_str(object).unwrap())
            .collect()
    }

    fn change(&self, object: &Value, is_deleted: bool) {
        change(&self.shared, object, is_deleted);
    }

    /// Ends the watches of a plural, and answers its further requests with this status. The status 200 restores normal
    /// answers.
    pub(crate) fn answer(&self, plural: &str, status: u16) {
        let failures = &mut self.shared.0.lock().failures;
        match status {
            200 => failures.remove(plural),
            _ => failures.insert(plural.to_owned(), status),
        };
        self.shared.1.notify_all();
    }

    pub(crate) fn set_retry_after(&self, seconds: u64) {
        self.shared.0.lock().retry_after_s = Some(seconds);
    }

    /// Makes new watches of a plural get this body, and then end.
    pub(crate) fn shorten_watches(&self, plural: &str, body: &str) {
        self.shared
            .0
            .lock()
            .short_watches
            .insert(plural.to_owned(), body.to_owned());
    }

    /// The time and the resource version of each request for a watch.
    pub(crate) fn watch_requests(&self, plural: &str) -> Vec<(Instant, usize)> {
        let state = self.shared.0.lock();
        let own = state.watch_requests.iter().filter(|request| request.1 == plural);
        own.map(|(time, _, version)| (*time, *version)).collect()
    }

    /// From now on, ends all watches of a plural with an error event.
    pub(crate) fn end_watches(&self, plural: &str, code: u16) {
        self.shared.0.lock().errors.insert(plural.to_owned(), code);
        self.shared.1.notify_all();
    }

    /// Stalls a path: its watches get no more events, and a `get` below it gets no answer. Lists are still answered.
    pub(crate) fn stall(&self, path: &str) {
        self.shared.0.lock().stalled.push(path.to_owned());
    }

    pub(crate) fn resume(&self) {
        self.shared.0.lock().stalled.clear();
        self.shared.1.notify_all();
    }

    pub(crate) fn lists(&self) -> Vec<String> {
        self.shared.0.lock().lists.clone()
    }

    /// The paths of the open watches, sorted.
    pub(crate) fn watches(&self) -> Vec<String> {
        let mut paths = self.shared.0.lock().watches.clone();
        paths.sort();
        paths
    }

    pub(crate) fn requests(&self) -> usize {
        self.server.requests().len()
    }
}

fn change(shared: &Shared, object: &Value, is_deleted: bool) {
    let text = |pointer| {
        object
            .pointer(pointer)
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned()
    };
    let plural = match text("/kind").to_lowercase() {
        kind if kind == "ingress" => "ingresses".to_owned(),
        kind => format!("{}s", kind.trim_end_matches('s')),
    };
    let key = (plural, text("/metadata/namespace"), text("/metadata/name"));
    let mut state = shared.0.lock();
    let mut object = object.clone();
    object["metadata"]["resourceVersion"] = (state.events.len() + 1).to_string().into();
    let json: Arc<str> = object.to_string().into();
    if is_deleted {
        state.objects.remove(&key)
    } else {
        state.objects.insert(key.clone(), json.clone())
    };
    state.events.push((key, is_deleted, json));
    shared.1.notify_all();
}

/// Creates an Event, or replaces the status of an object that exists.
fn write(shared: &Shared, request: &Request, (plural, namespace, name): (&str, &str, &str)) -> Response {
    let mut sent: Value = serde_json::from_slice(&request.body).unwrap();
    let name = sent["metadata"]["name"].as_str().unwrap_or(name);
    let stored = shared
        .0
        .lock()
        .objects
        .get(&(plural.into(), namespace.into(), name.into()))
        .cloned();
    match stored.map(|stored| serde_json::from_str::<Value>(&stored).unwrap()) {
        None if plural == "events" => sent["kind"] = "Event".into(),
        Some(mut stored) if stored["metadata"]["resourceVersion"] == sent["metadata"]["resourceVersion"] => {
            stored["status"] = sent["status"].take();
            sent = stored;
        }
        _ => return Response::new(409, ""),
    }
    change(shared, &sent, false);
    Response::new(200, "{}")
}

fn is_within(key: &Key, plural: &str, namespace: &str) -> bool {
    key.0 == plural && (namespace.is_empty() || key.1 == namespace)
}

fn respond(shared: &Shared, request: &Request) -> Response {
    let path = request.path();
    let query = BTreeMap::from_iter(request.query().split('&').filter_map(|pair| pair.split_once('=')));
    let number = |name| query.get(name).map_or(0, |text| text.parse::<usize>().unwrap());
    let parts = path.split('/').skip_while(|part| !part.starts_with("v1")).skip(1);
    let (plural, namespace, name) = match Vec::from_iter(parts)[..] {
        [plural] => (plural, "", ""),
        ["namespaces", namespace, plural] => (plural, namespace, ""),
        ["namespaces", namespace, plural, name] | ["namespaces", namespace, plural, name, "status"] => {
            (plural, namespace, name)
        }
        _ => return Response::hang_up(),
    };
    let mut state = shared.0.lock();
    let version = number("resourceVersion");
    if query.contains_key("watch") {
        state
            .watch_requests
            .push((Instant::now(), plural.to_owned(), version));
    }
    if let Some(status) = state.failures.get(plural) {
        let failure = Response::new(*status, "");
        return match state.retry_after_s {
            Some(seconds) => failure.header("retry-after", &seconds.to_string()),
            None => failure,
        };
    }
    if request.method() != "GET" {
        drop(state);
        return write(shared, request, (plural, namespace, name));
    }
    if !name.is_empty() {
        shared.1.wait_while(&mut state, |state| state.is_stalled(path));
        return match state.objects.get(&(plural.into(), namespace.into(), name.into())) {
            Some(object) => Response::new(200, object.to_string()),
            None => Response::new(404, ""),
        };
    }
    if !query.contains_key("watch") {
        let skip = number("continue");
        let limit = number("limit");
        let all = state
            .objects
            .iter()
            .filter(|(key, _)| is_within(key, plural, namespace));
        let page: Vec<&str> = all.skip(skip).take(limit).map(|(_, object)| &**object).collect();
        let next = if page.len() == limit {
            (skip + limit).to_string()
        } else {
            String::new()
        };
        let metadata = json!({"resourceVersion": state.events.len().to_string(), "continue": next});
        let body = format!("{{\"metadata\":{metadata},\"items\":[{}]}}", page.join(","));
        state.lists.extend((skip == 0).then(|| path.to_owned()));
        return Response::new(200, body);
    }
    if let Some(body) = state.short_watches.get(plural) {
        return Response::new(200, body.clone());
    }
    let shared = shared.clone();
    let [path, plural, namespace] = [path, plural, namespace].map(str::to_owned);
    Response::stream(move |body| watch(&shared, [&path, &plural, &namespace], version, body))
}

/// Writes the events after version `seen`, until the client hangs up or a test ends the watch.
fn watch(shared: &Shared, [path, plural, namespace]: [&str; 3], mut seen: usize, body: &mut dyn Write) {
    let mut state = shared.0.lock();
    let mut is_open = true;
    state.watches.push(path.to_owned());
    while is_open && !state.failures.contains_key(plural) {
        if let Some(code) = state.errors.get(plural) {
            let _ = writeln!(body, "{}", json!({"type": "ERROR", "object": {"code": code}}));
            break;
        }
        for (_, is_deleted, object) in state.events[seen..]
            .iter()
            .filter(|(key, ..)| is_within(key, plural, namespace))
        {
            // `writeln!` writes an event in several pieces, so the client has to join them.
            let kind = if *is_deleted { "DELETED" } else { "MODIFIED" };
            is_open &= writeln!(body, "{{\"type\":\"{kind}\",\"object\":{object}}}").is_ok();
        }
        seen = state.events.len();
        shared.1.wait(&mut state);
        shared.1.wait_while(&mut state, |state| state.is_stalled(path));
    }
    let at = state.watches.iter().position(|open| open == path).unwrap();
    state.watches.remove(at);
}
