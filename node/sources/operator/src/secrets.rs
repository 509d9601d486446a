//! The Secrets and ConfigMaps that objects name. Each is polled by its name, because a watch would need the permission
//! to list all Secrets, and would receive them all.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use quorate_scrape_discovery::kubernetes::ApiError;
use quorate_scrape_discovery::{DiscoveryHealth, ProviderHealth};
use serde_json::Value;
use tokio::sync::{Semaphore, mpsc};
use tokio_util::task::AbortOnDropHandle;

use crate::connection::{Connection, RETRY, RequestError};
use crate::object::Name;
use crate::report::Report;

/// The maximum number of concurrent reads for one tenant.
const MAX_READS: usize = 8;
/// The longest name that Kubernetes allows.
const MAX_NAME_BYTES: usize = 253;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SourceKind {
    Secret,
    ConfigMap,
}

/// A Secret or a ConfigMap.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Source {
    kind: SourceKind,
    name: Name,
}

impl Source {
    /// Returns `None` if no object can have this name. The name becomes part of a URL, where `../` would leave the
    /// namespace.
    pub(crate) fn new(kind: SourceKind, namespace: &str, name: &str) -> Option<Source> {
        let is_name = name.len() <= MAX_NAME_BYTES
            && name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte));
        is_name.then(|| Source {
            kind,
            name: Name::new(namespace, name),
        })
    }

    async fn read(&self, connection: &Connection) -> Result<Data, RequestError> {
        let plural = format!("{:?}s", self.kind).to_lowercase();
        let path = format!(
            "/api/v1/namespaces/{}/{plural}/{}",
            self.name.namespace, self.name.name
        );
        let object = connection.api().await?.get(&path, connection.max_bytes).await?;
        let decode = |value: &Value| match self.kind {
            SourceKind::Secret => String::from_utf8(BASE64.decode(value.as_str()?).ok()?).ok(),
            SourceKind::ConfigMap => value.as_str().map(str::to_owned),
        };
        let entries = object["data"].as_object().into_iter().flatten();
        Ok(Data(
            entries
                .filter_map(|(key, value)| Some((key.clone(), decode(value)?)))
                .collect(),
        ))
    }
}

impl fmt::Display for Source {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:?} {}", self.kind, self.name)
    }
}

/// The entries of a source that hold text. The type has no `Debug`, so that it can't be logged.
#[derive(PartialEq)]
pub(crate) struct Data(BTreeMap<String, String>);

/// The outcome of one read.
pub(crate) type Fetched = (Source, Result<Data, RequestError>);

/// Whether the API server has returned the source, or responded that it is missing or forbidden. Other nodes, and a
/// retry, would get the same response.
fn is_definite(read: &Result<Data, RequestError>) -> bool {
    matches!(
        read,
        Ok(_) | Err(RequestError::Api(ApiError::NotFound | ApiError::Forbidden))
    )
}

struct Entry {
    data: Option<Data>,
    /// Why the last read failed, worded to follow the name of the source.
    error: Option<String>,
    /// Whether the last read had a [definite](is_definite) outcome.
    is_definite: bool,
    /// Registers the source with the node's discovery health as a provider that hasn't been read yet. This is `Some`
    /// until the first definite outcome, because the monitors that name the source have no jobs until then.
    unread: Option<ProviderHealth>,
    _task: AbortOnDropHandle<()>,
}

pub(crate) struct Secrets {
    connection: Arc<Connection>,
    interval: Duration,
    /// The permits for reads, by tenant, so that no tenant waits for the reads of another.
    reads: BTreeMap<String, Arc<Semaphore>>,
    fetched: mpsc::Sender<Fetched>,
    entries: BTreeMap<Source, Entry>,
    changes: BTreeSet<Source>,
    health: DiscoveryHealth,
}

impl Secrets {
    /// Creates the set of sources. The caller must pass everything that arrives on the channel `fetched` to
    /// [`Secrets::apply`].
    pub(crate) fn new(
        connection: Arc<Connection>,
        interval: Duration,
        fetched: mpsc::Sender<Fetched>,
        health: DiscoveryHealth,
    ) -> Secrets {
        Secrets {
            connection,
            interval,
            reads: BTreeMap::new(),
            fetched,
            entries: BTreeMap::new(),
            changes: BTreeSet::new(),
            health,
        }
    }

    /// Polls these sources of each tenant, and forgets all other sources.
    pub(crate) fn follow(&mut self, by_tenant: &BTreeMap<&str, BTreeSet<&Source>>) {
        let all: BTreeSet<&Source> = by_tenant.values().flatten().copied().collect();
        self.entries.retain(|source, _| all.contains(source));
        for (&tenant, sources) in by_tenant {
            let reads = self.reads.entry(tenant.to_owned());
            let reads = reads
                .or_insert_with(|| Arc::new(Semaphore::new(MAX_READS)))
                .clone();
            for &source in sources {
                if !self.entries.contains_key(source) {
                    let entry = Entry {
                        data: None,
                        error: None,
                        is_definite: false,
                        unread: Some(self.health.add_provider()),
                        _task: self.spawn(source.clone(), reads.clone()),
                    };
                    self.entries.insert(source.clone(), entry);
                }
            }
        }
    }

    fn spawn(&self, source: Source, reads: Arc<Semaphore>) -> AbortOnDropHandle<()> {
        let connection = self.connection.clone();
        let fetched = self.fetched.clone();
        let interval = self.interval;
        AbortOnDropHandle::new(tokio::spawn(async move {
            loop {
                let permit = reads.acquire().await;
                let read = source.read(&connection).await;
                drop(permit);
                let pause = if is_definite(&read) {
                    interval
                } else {
                    interval.min(RETRY)
                };
                // This can't fail, because the receiver lives longer than this task.
                let _ = fetched.send((source.clone(), read)).await;
                tokio::time::sleep(pause).await;
            }
        }))
    }

    pub(crate) fn apply(&mut self, (source, read): Fetched) {
        let Some(entry) = self.entries.get_mut(&source) else {
            return;
        };
        let error = read.as_ref().err().map(|error| match error {
            RequestError::Api(ApiError::NotFound) => "doesn't exist".to_owned(),
            RequestError::Api(ApiError::Forbidden) => {
                "can't be read: the account needs `get` for it; with the chart, add its namespace to monitors.secretNamespaces".to_owned()
            }
            error => format!("can't be read: {error}"),
        });
        let mut has_changed = entry.error != error;
        entry.error = error;
        entry.is_definite = is_definite(&read);
        entry.unread.take_if(|_| entry.is_definite);
        // The data changes only after a successful read or a 404. After any other failure, the last data stays in use.
        if matches!(read, Ok(_) | Err(RequestError::Api(ApiError::NotFound))) {
            let data = read.ok();
            has_changed |= entry.data != data;
            entry.data = data;
        }
        if has_changed {
            self.changes.insert(source);
        }
    }

    /// The sources that have changed since the last call.
    pub(crate) fn take_changes(&mut self) -> BTreeSet<Source> {
        std::mem::take(&mut self.changes)
    }

    /// Whether the keys of a source are known.
    pub(crate) fn has_data(&self, source: &Source) -> bool {
        self.entries.get(source).is_some_and(|entry| entry.data.is_some())
    }

    /// Returns the value of a key, or why there is none. Returns `None` if the source isn't polled. Also returns `None`
    /// if the source has no data yet, either because its first read hasn't finished or because its last read failed
    /// temporarily.
    pub(crate) fn get(&self, source: &Source, key: &str) -> Option<Result<&str, String>> {
        let entry = self.entries.get(source)?;
        Some(match &entry.data {
            Some(data) => data
                .0
                .get(key)
                .map(String::as_str)
                .ok_or_else(|| format!("{source} has no text under the key {key:?}")),
            None if !entry.is_definite => return None,
            None => Err(format!("{source} {}", entry.error.as_ref()?)),
        })
    }

    /// Reports the reads that fail, except for the failures that are already shown as errors of the monitors.
    pub(crate) fn report(&self, report: &mut Report<'_>) {
        for (source, entry) in &self.entries {
            let what = match (&entry.data, &entry.error) {
                (Some(_), Some(error)) => format!("keeps the last values of {source}, which {error}"),
                (None, Some(error)) if !entry.is_definite => format!("waits for {source}, which {error}"),
                _ => continue,
            };
            report.failure(&source.name.namespace, &what);
        }
    }
}
