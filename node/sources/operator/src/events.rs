//! Stores the events of Kubernetes as log lines while this node leads the rules group.
//!
//! A line depends only on its event, except that a time too far ahead of this node's clock is replaced. Only missing
//! lines are stored. So a new leader can list all events that Kubernetes still has, and will store just the events that
//! the old leader didn't store.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::{SignedDuration, Timestamp};
use quorate_api::Caller;
use quorate_backoff::Backoff;
use quorate_config::Config;
use quorate_ingest::lines::DecodedLines;
use quorate_line::{DETECTED_LEVEL, Line, LineStream, SERVICE_NAME};
use quorate_proto::{DEFAULT_TENANT, ErrorCode};
use quorate_records_api::LineApi;
use quorate_scrape_discovery::kubernetes::Update;
use quorate_sorting::Order as _;
use serde_json::Value;
use tokio::sync::{mpsc, watch};
use xxhash_rust::xxh3::xxh3_64;

use crate::connection::{Connection, RETRY};
use crate::leadership::Leadership;
use crate::object::{collection_path, text};
use crate::report::Report;

const JOB: &str = "kubernetes-events";
/// How long events are collected before they are written. Each write is costly, because it also reads the stored lines.
const PAUSE: Duration = Duration::from_secs(1);
const BACKOFF: Backoff = Backoff::new(PAUSE, RETRY);
/// The capacity of the queue of updates. While it is full, the watches pause.
const MAX_UPDATES: usize = 1_024;
const LINES_PER_WRITE: usize = 500;
/// The size limits for an event's texts. Anybody who may create events controls these texts.
const MAX_MESSAGE_BYTES: usize = 8 << 10;
const MAX_VALUE_BYTES: usize = 253;
/// The time that an event reports may be at most `MAX_AHEAD` in the future, and at most `MAX_BEFORE` before the event's
/// creation. Otherwise the creation time is used.
const MAX_AHEAD: SignedDuration = SignedDuration::from_mins(10);
const MAX_BEFORE: SignedDuration = SignedDuration::from_hours(24);
/// Events within one second are ordered by their resource versions: the version, modulo this number, is added to the
/// second as nanoseconds. The order is wrong only if that remainder wraps around during the second.
const ORDERED_VERSIONS: u64 = 100_000_000;

/// The current problems with watching and storing events.
#[derive(Default, PartialEq)]
pub(crate) struct Problems {
    /// The errors of watches, by path.
    watches: BTreeMap<String, String>,
    write: Option<(ErrorCode, String)>,
}

impl Problems {
    pub(crate) fn report(&self, report: &mut Report<'_>) {
        for (path, why) in &self.watches {
            report.failure_of_tenant(DEFAULT_TENANT, &format!("can't watch {path}: {why}"));
        }
        match &self.write {
            // This error lasts only while the cluster is being upgraded, so it doesn't count as a failure.
            Some((ErrorCode::Disabled, why)) => report.problem_of_tenant(
                DEFAULT_TENANT,
                format!("the events of Kubernetes are not stored: {why}"),
            ),
            Some((_, why)) => report.failure_of_tenant(DEFAULT_TENANT, &format!("can't store events: {why}")),
            None => {}
        }
    }
}

pub(crate) struct Events {
    pub config: Arc<Config>,
    pub connection: Arc<Connection>,
    pub lines: Arc<dyn LineApi>,
    pub problems: watch::Sender<Problems>,
}

impl Events {
    /// Stores events whenever this node leads the rules group. Returns at once if `operator.store_events` is off, and
    /// otherwise never.
    pub(crate) async fn run(self, mut leadership: Leadership) {
        if !self.config.operator.store_events {
            return;
        }
        loop {
            leadership.during_next_term(self.follow()).await;
            self.problems.send_replace(Problems::default());
        }
    }

    async fn follow(&self) {
        let (sender, mut updates) = mpsc::channel(MAX_UPDATES);
        let mut namespaces = self.config.operator.watched_namespaces.0.clone();
        if namespaces.is_empty() {
            namespaces.push(String::new());
        }
        let _watches = Vec::from_iter(namespaces.iter().map(|namespace| {
            let path = collection_path("/api/v1", namespace, "events");
            let collection = self.connection.collection(path.clone(), "");
            self.connection
                .follow((path, collection), sender.clone(), |event| line_of(&event))
        }));
        let mut received = Vec::new();
        while updates.recv_many(&mut received, MAX_UPDATES).await > 0 {
            let mut lines = Vec::new();
            for (path, update) in received.drain(..) {
                match update {
                    Update::Listed(all) => lines.extend(all),
                    Update::Changed(events) => lines.extend(
                        events
                            .into_iter()
                            .filter(|event| !event.is_deleted)
                            .map(|event| event.object),
                    ),
                    Update::Watching => {
                        _ = self
                            .problems
                            .send_if_modified(|all| all.watches.remove(&path).is_some())
                    }
                    Update::Failed(error) => self
                        .problems
                        .send_modify(|all| drop(all.watches.insert(path, error.to_string()))),
                }
            }
            // Remove duplicates. The same event may come from both a list and a watch, and equal lines in one request
            // would both be stored.
            lines.order_by(|one, other| (one.time_ns, &one.text).cmp(&(other.time_ns, &other.text)));
            lines.dedup();
            for some in lines.chunks(LINES_PER_WRITE) {
                self.store(some).await;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Stores lines. The write is retried until it succeeds or fails permanently, because the events during an outage
    /// are the ones that people look for afterwards.
    async fn store(&self, lines: &[Line]) {
        let request = DecodedLines {
            lines: lines.to_vec(),
            only_missing: true,
            memory_bytes: lines.iter().map(Line::memory_bytes).sum(),
            ..DecodedLines::default()
        };
        let mut retries = BACKOFF.retries();
        loop {
            let caller = Caller {
                tenant: DEFAULT_TENANT.into(),
                deadline: Instant::now() + self.config.write.request_timeout,
            };
            let error = self
                .lines
                .store("kubernetes_events", &caller, &request)
                .await
                .err();
            let problem = error.map(|error| (error.code, error.message));
            let is_over = problem
                .as_ref()
                .is_none_or(|(code, _)| !code.retryable() && *code != ErrorCode::Disabled);
            if self.problems.borrow().write != problem {
                self.problems.send_modify(|all| all.write = problem);
            }
            if is_over {
                return;
            }
            tokio::time::sleep(retries.next_pause()).await;
        }
    }
}

fn cut(text: &str, max_bytes: usize) -> &str {
    &text[..text.floor_char_boundary(max_bytes)]
}

fn line_of(event: &Value) -> Line {
    let first = |pointers: &[&str]| {
        let mut values = pointers
            .iter()
            .filter_map(|pointer| event.pointer(pointer)?.as_str());
        cut(
            values.find(|value| !value.is_empty()).unwrap_or_default(),
            MAX_VALUE_BYTES,
        )
    };
    let pairs = |all: &[(&str, &str)]| {
        let given = all.iter().filter(|(_, value)| !value.is_empty());
        given
            .map(|(name, value)| ((*name).into(), (*value).into()))
            .collect()
    };
    let [kind, namespace, name] =
        ["kind", "namespace", "name"].map(|key| first(&[&format!("/involvedObject/{key}")]));
    let severity = first(&["/type"]);
    let reason = first(&["/reason"]);
    let level = if severity == "Warning" { "warn" } else { "info" };
    let labels = [
        ("job", JOB),
        (SERVICE_NAME, JOB),
        ("namespace", namespace),
        ("kind", kind),
        ("type", severity),
    ];
    let count = event["series"]["count"].as_u64().or(event["count"].as_u64());
    // The field path looks like `spec.containers{NAME}`.
    let container = first(&["/involvedObject/fieldPath"]).split(['{', '}']).nth(1);
    let metadata = [
        ("name", name),
        ("reason", reason),
        ("count", &count.unwrap_or(1).max(1).to_string()),
        ("source", first(&["/source/component", "/reportingComponent"])),
        ("node", first(&["/source/host"])),
        ("container", container.unwrap_or_default()),
        ("level", level),
        (DETECTED_LEVEL, level),
    ];
    let separator = if namespace.is_empty() { "" } else { "/" };
    let message = cut(text(&event["message"]).trim_end(), MAX_MESSAGE_BYTES);
    Line {
        stream: Arc::new(LineStream::new(pairs(&labels), Vec::new())),
        time_ns: time_ns(event),
        text: format!("{kind} {namespace}{separator}{name}: {reason}: {message}"),
        metadata: pairs(&metadata),
    }
}

/// Returns when an event last occurred, in Unix nanoseconds.
fn time_ns(event: &Value) -> u64 {
    let time = |pointer: &str| event.pointer(pointer)?.as_str()?.parse::<Timestamp>().ok();
    let now = Timestamp::now();
    let created = time("/metadata/creationTimestamp").unwrap_or(now);
    let own = [
        "/series/lastObservedTime",
        "/lastTimestamp",
        "/eventTime",
        "/firstTimestamp",
    ];
    let own = own.into_iter().find_map(time);
    let own =
        own.filter(|own| own.duration_since(now) <= MAX_AHEAD && created.duration_since(*own) <= MAX_BEFORE);
    let second = u64::try_from(own.unwrap_or(created).as_second()).unwrap_or_default();
    second * 1_000_000_000 + order_in_second(event)
}

/// Returns the nanoseconds that order an event within its second. Most events have times in whole seconds, so the order
/// comes from the event's resource version. This also gives two events with the same text different times, so that the
/// second isn't dropped as a duplicate.
fn order_in_second(event: &Value) -> u64 {
    let metadata = &event["metadata"];
    let version = text(&metadata["resourceVersion"]).parse::<u64>();
    let number = version.unwrap_or_else(|_| xxh3_64(text(&metadata["uid"]).as_bytes()));
    number % ORDERED_VERSIONS
}
