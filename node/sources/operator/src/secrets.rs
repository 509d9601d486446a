//! The Secrets and ConfigMaps that monitors name. Each is read by its name at an interval: a watch would need the right
//! to list all Secrets, and would receive them all.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use quorate_scrape::kubernetes::ApiError;
use serde_json::Value;
use tokio::sync::{Semaphore, mpsc};
use tokio_util::task::AbortOnDropHandle;

use crate::connection::{Connection, RETRY, RequestError};
use crate::object::Name;
use crate::report::Report;

/// The most reads at a time.
const MAX_READS: usize = 8;
/// Kubernetes's own bound.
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
    /// `None` if no object can have this name. The name becomes part of a URL, where `../` would leave the namespace.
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

/// The keys that hold text. It has no `Debug`, so that it can't be logged.
#[derive(PartialEq)]
pub(crate) struct Data(BTreeMap<String, String>);

/// The outcome of one read.
pub(crate) type Fetched = (Source, Result<Data, RequestError>);

struct Entry {
    data: Option<Data>,
    /// Why the last read failed. It follows the name of the source.
    error: Option<String>,
    _task: AbortOnDropHandle<()>,
}

pub(crate) struct Secrets {
    connection: Arc<Connection>,
    interval: Duration,
    reads: Arc<Semaphore>,
    fetched: mpsc::Sender<Fetched>,
    entries: BTreeMap<Source, Entry>,
    changes: BTreeSet<Source>,
}

impl Secrets {
    /// The caller passes what it receives from `fetched` to [`Secrets::apply`].
    pub(crate) fn new(
        connection: Arc<Connection>,
        interval: Duration,
        fetched: mpsc::Sender<Fetched>,
    ) -> Secrets {
        Secrets {
            connection,
            interval,
            reads: Arc::new(Semaphore::new(MAX_READS)),
            fetched,
            entries: BTreeMap::new(),
            changes: BTreeSet::new(),
        }
    }

    /// Follows these, and forgets the others.
    pub(crate) fn follow(&mut self, sources: &BTreeSet<&Source>) {
        self.entries.retain(|source, _| sources.contains(source));
        for &source in sources {
            if !self.entries.contains_key(source) {
                let entry = Entry {
                    data: None,
                    error: None,
                    _task: self.spawn(source.clone()),
                };
                self.entries.insert(source.clone(), entry);
            }
        }
    }

    fn spawn(&self, source: Source) -> AbortOnDropHandle<()> {
        let (connection, reads) = (self.connection.clone(), self.reads.clone());
        let (fetched, interval) = (self.fetched.clone(), self.interval);
        AbortOnDropHandle::new(tokio::spawn(async move {
            loop {
                let permit = reads.acquire().await;
                let read = source.read(&connection).await;
                drop(permit);
                let pause = if read.is_ok() {
                    interval
                } else {
                    interval.min(RETRY)
                };
                // The receiver lives longer than this task.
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
                "can't be read: the account needs `get` for it".to_owned()
            }
            error => format!("can't be read: {error}"),
        });
        let mut has_changed = entry.error != error;
        entry.error = error;
        // After any other failure, the last data stays in use.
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

    /// The value of a key, or why there is none. `None`: the source hasn't been read yet.
    pub(crate) fn get(&self, source: &Source, key: &str) -> Option<Result<&str, String>> {
        let entry = self.entries.get(source)?;
        Some(match &entry.data {
            Some(data) => data
                .0
                .get(key)
                .map(String::as_str)
                .ok_or_else(|| format!("{source} has no text under the key {key:?}")),
            None => Err(format!("{source} {}", entry.error.as_ref()?)),
        })
    }

    /// Reports the sources whose data may be out of date. Those without data are errors of their monitors.
    pub(crate) fn report(&self, report: &mut Report<'_>) {
        for (source, entry) in &self.entries {
            if let (Some(_), Some(error)) = (&entry.data, &entry.error) {
                report.failure(
                    &source.name.namespace,
                    &format!("keeps the last values of {source}, which {error}"),
                );
            }
        }
    }
}
