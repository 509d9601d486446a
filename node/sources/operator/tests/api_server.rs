//! An API server in memory, with `get`, `list` in pages, and `watch`.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Instant;

use parking_lot::{Condvar, Mutex};
use serde_json::{Value, json};

/// Plural, namespace and name.
type Key = (String, String, String);

#[derive(Default)]
struct State {
    objects: BTreeMap<Key, Arc<str>>,
    /// A version is the number of events. A deletion has `true`.
    events: Vec<(Key, bool, Arc<str>)>,
    /// The status of all requests for a plural, in place of 200.
    failures: BTreeMap<String, u16>,
    /// The code of the error event with which all watches of a plural end.
    errors: BTreeMap<String, u16>,
    /// The paths whose watches get no events, and below which a `get` gets no answer.
    stalled: Vec<String>,
    /// The path of each list.
    lists: Vec<String>,
    /// The path of each open watch.
    watches: Vec<String>,
    requests: usize,
    /// The header `Retry-After` of failures.
    retry_after_s: Option<u64>,
    /// The plurals whose watches end at once, after this body.
    short_watches: BTreeMap<String, String>,
    /// The time, plural and resource version of each request for a watch.
    watch_requests: Vec<(Instant, String, usize)>,
}

#[derive(Clone)]
pub(crate) struct ApiServer {
    pub address: String,
    shared: Arc<(Mutex<State>, Condvar)>,
}

impl ApiServer {
    pub(crate) fn start() -> ApiServer {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = ApiServer {
            address: listener.local_addr().unwrap().to_string(),
            shared: Arc::default(),
        };
        let own = server.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let own = own.clone();
                std::thread::spawn(move || own.serve(&stream));
            }
        });
        server
    }

    pub(crate) fn put(&self, object: &Value) {
        self.change(object, false);
    }

    pub(crate) fn delete(&self, object: &Value) {
        self.change(object, true);
    }

    fn change(&self, object: &Value, is_deleted: bool) {
        let text = |pointer| {
            object
                .pointer(pointer)
                .and_then(Value::as_str)
                .unwrap_or_default()
                .to_owned()
        };
        let plural = format!("{}s", text("/kind").to_lowercase().trim_end_matches('s'));
        let key = (plural, text("/metadata/namespace"), text("/metadata/name"));
        let (mut state, mut object) = (self.shared.0.lock(), object.clone());
        object["metadata"]["resourceVersion"] = (state.events.len() + 1).to_string().into();
        let json: Arc<str> = object.to_string().into();
        match is_deleted {
            true => state.objects.remove(&key),
            false => state.objects.insert(key.clone(), json.clone()),
        };
        state.events.push((key, is_deleted, json));
        self.shared.1.notify_all();
    }

    /// Ends the watches of a plural, and answers its requests with this status. 200 ends the failure.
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

    /// New watches of a plural get this body, and end.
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

    /// Lets the watches of a path, and each `get` below it, fall silent. Lists are still answered.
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
        self.shared.0.lock().requests
    }

    fn serve(&self, mut stream: &TcpStream) -> Option<()> {
        let lines = BufReader::new(stream).lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let url = head.first()?.split(' ').nth(1)?;
        let (path, query) = url.split_once('?').unwrap_or((url, ""));
        let query: BTreeMap<&str, &str> = query.split('&').filter_map(|pair| pair.split_once('=')).collect();
        let number = |name| query.get(name).map_or(0, |text| text.parse::<usize>().unwrap());
        let (plural, namespace, name) = match path.split_once("/v1/")?.1.split('/').collect::<Vec<_>>()[..] {
            [plural] => (plural, "", ""),
            ["namespaces", namespace, plural] => (plural, namespace, ""),
            ["namespaces", namespace, plural, name] => (plural, namespace, name),
            _ => return None,
        };
        let is_meant = |key: &Key| key.0 == plural && (namespace.is_empty() || key.1 == namespace);
        let mut state = self.shared.0.lock();
        let header = state
            .retry_after_s
            .map_or(String::new(), |seconds| format!("retry-after: {seconds}\r\n"));
        let mut respond = |status: u16, body: &str| {
            write!(
                stream,
                "HTTP/1.1 {status} \r\n{header}connection: close\r\n\r\n{body}"
            )
            .ok()
        };
        if query.contains_key("watch") {
            let request = (Instant::now(), plural.to_owned(), number("resourceVersion"));
            state.watch_requests.push(request);
        }
        state.requests += 1;
        if let Some(status) = state.failures.get(plural) {
            return respond(*status, "");
        }
        let is_stalled = |state: &mut State| state.stalled.iter().any(|it| path.starts_with(it));
        if !name.is_empty() {
            self.shared.1.wait_while(&mut state, is_stalled);
            return match state.objects.get(&(plural.into(), namespace.into(), name.into())) {
                Some(object) => respond(200, object),
                None => respond(404, ""),
            };
        }
        if !query.contains_key("watch") {
            let (skip, limit) = (number("continue"), number("limit"));
            let all = state.objects.iter().filter(|(key, _)| is_meant(key));
            let page: Vec<&str> = all.skip(skip).take(limit).map(|(_, object)| &**object).collect();
            let next = if page.len() == limit {
                (skip + limit).to_string()
            } else {
                String::new()
            };
            let metadata = json!({"resourceVersion": state.events.len().to_string(), "continue": next});
            let body = format!("{{\"metadata\":{metadata},\"items\":[{}]}}", page.join(","));
            state.lists.extend((skip == 0).then(|| path.to_owned()));
            drop(state);
            return respond(200, &body);
        }
        if let Some(body) = state.short_watches.get(plural) {
            return respond(200, body);
        }
        respond(200, "")?;
        state.watches.push(path.to_owned());
        let (mut seen, mut is_open) = (number("resourceVersion"), true);
        while is_open && !state.failures.contains_key(plural) {
            if let Some(code) = state.errors.get(plural) {
                let _ = writeln!(stream, "{}", json!({"type": "ERROR", "object": {"code": code}}));
                break;
            }
            for (_, is_deleted, object) in state.events[seen..].iter().filter(|(key, ..)| is_meant(key)) {
                // An event arrives in several pieces.
                let kind = if *is_deleted { "DELETED" } else { "MODIFIED" };
                is_open &= writeln!(stream, "{{\"type\":\"{kind}\",\"object\":{object}}}").is_ok();
            }
            seen = state.events.len();
            self.shared.1.wait(&mut state);
            self.shared.1.wait_while(&mut state, is_stalled);
        }
        let at = state.watches.iter().position(|open| open == path)?;
        state.watches.remove(at);
        Some(())
    }
}
