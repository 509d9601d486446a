//! Stores which metrics this node's queries have read. These *reads* are stored as series of a hidden tenant.
//!
//! After it has stored the reads, the observer also stores the time since which it has missed no read. That time is
//! reset whenever reads may have been lost: after a crash, when a node leaves, and when there is no room to track
//! another tenant. An orderly stop loses nothing, because the next start resumes from a file.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_api::{ApiError, Caller, USAGE_TENANT, hold};
use quorate_cluster::{Binding, framed, level};
use quorate_context::Context;
use quorate_proto::ErrorCode;
use quorate_read::{Read, Usage};
use serde::{Deserialize, Serialize};

use super::run::NAME;

/// The metric whose value is the time of a read, with the labels `node`, `tenant`, `kind` and `text`.
pub(super) const LAST_READ: &str = "usage_last_read";
/// A metric with the label `node`. The value of a sample is a time. The sample says that the node has stored every read
/// from that time until the sample's timestamp.
pub(super) const OBSERVED_SINCE: &str = "usage_observed_since";
/// How long to wait for a new read before storing the reads anyway.
pub(super) const INTERVAL: Duration = Duration::from_secs(10 * 60);
/// How long to wait before storing a new read, so that it is stored together with the reads that follow it.
const GATHER: Duration = Duration::from_secs(2);
const RETRY: Duration = Duration::from_secs(10);
/// The delay before refused samples are retried. It is long, because a refusal means that a shard is full, and a shard
/// stays full for a long time.
const RETRY_REFUSED: Duration = Duration::from_secs(5 * 60);
/// The reads of all nodes may use at most `1 / SHARE_OF_SERIES` of the series that the shards have room for.
const SHARE_OF_SERIES: u64 = 20;
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
const SERIES_PER_WRITE: usize = 1_000;

const FILE: &str = "USAGE";
const MAGIC: &[u8; 4] = b"QUSE";
const VERSION: u8 = 1;

/// The labels `kind` and `text` of a read.
fn as_labels(read: &Read) -> (&'static str, &str) {
    match read {
        Read::Metric(name) => ("metric", name),
        Read::Selector(text) => ("selector", text),
        Read::Everything => ("everything", ""),
        Read::Unknown => ("unknown", ""),
    }
}

pub(super) fn from_labels(kind: &str, text: &str) -> Read {
    match kind {
        "metric" => Read::Metric(text.to_owned()),
        "selector" => Read::Selector(text.to_owned()),
        "everything" => Read::Everything,
        _ => Read::Unknown,
    }
}

/// The time since which no read was missed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Coverage {
    since_ms: i64,
    /// The nodes of the cluster when reads were last stored.
    members: BTreeSet<u64>,
}

impl Coverage {
    /// Advances `since_ms` past every possible loss of reads, and returns it. Reads may be lost when a node leaves the
    /// cluster, and when `Usage` has no room to track another tenant. `overflow_ms` is the last time at which it had no
    /// room.
    fn update(&mut self, members: BTreeSet<u64>, overflow_ms: Option<i64>, now_ms: i64) -> i64 {
        if !self.members.is_subset(&members) {
            self.since_ms = self.since_ms.max(now_ms);
        }
        self.members = members;
        self.since_ms = self.since_ms.max(overflow_ms.unwrap_or(i64::MIN));
        self.since_ms
    }
}

/// The state that a node saves at shutdown for its next start.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Saved {
    coverage: Coverage,
    /// The tenant, kind, text and time of each read that is not stored yet.
    reads: Vec<(String, String, String, i64)>,
}

pub(super) struct Observer {
    context: Context,
    usage: Arc<Usage>,
    binding: Arc<Binding>,
    coverage: Mutex<Coverage>,
    /// The timestamp of the last write. Each write holds the lock, so that its samples come after those of the previous
    /// write.
    written_ms: tokio::sync::Mutex<i64>,
}

/// Saves the observer's state when its task ends. By then the node has stopped accepting requests.
struct SaveAtStop(Arc<Observer>);

impl Drop for SaveAtStop {
    fn drop(&mut self) {
        self.0.save();
    }
}

impl Observer {
    pub(super) fn start(context: &Context, usage: Arc<Usage>, binding: Arc<Binding>) -> Arc<Observer> {
        let mut coverage = Coverage {
            since_ms: context.clock.now_ms(),
            members: BTreeSet::new(),
        };
        match take_saved(&binding) {
            Ok(None) => {}
            Ok(Some(saved)) => {
                coverage = saved.coverage;
                for (tenant, kind, text, time_ms) in saved.reads {
                    usage.note(&tenant.into(), vec![from_labels(&kind, &text)], time_ms);
                }
            }
            Err(error) => tracing::warn!(file = FILE, error, "the observation of reads begins anew"),
        }
        let observer = Arc::new(Observer {
            context: context.clone(),
            usage,
            binding,
            coverage: Mutex::new(coverage),
            written_ms: tokio::sync::Mutex::new(0),
        });
        if !context.config.own_metrics_interval.is_zero() {
            context.tasks.essential("usage", Box::pin(observer.clone().run()));
        }
        observer
    }

    async fn run(self: Arc<Self>) {
        let _saving = SaveAtStop(self.clone());
        loop {
            tokio::time::sleep(GATHER).await;
            match self.store(Instant::now() + WRITE_TIMEOUT).await {
                Ok(()) => _ = tokio::time::timeout(INTERVAL, self.usage.has_new()).await,
                Err(error) => {
                    tracing::debug!(%error, "the reads were not stored");
                    let is_refused = error.code == ErrorCode::BadData;
                    tokio::time::sleep(if is_refused { RETRY_REFUSED } else { RETRY }).await;
                }
            }
        }
    }

    fn check(&self) -> Result<(), ApiError> {
        if self.context.config.own_metrics_interval.is_zero() {
            let what =
                "this node doesn't store which metrics are read, because its own_metrics_interval is 0";
            return Err(ApiError::new(ErrorCode::Disabled, what));
        }
        self.context
            .documents
            .require_level(level::USAGE, "observing reads")
    }

    /// Stores every read until now.
    pub(super) async fn store(&self, deadline: Instant) -> Result<(), ApiError> {
        // The series capacity of all shards counts, because the series that hold the reads have no `job` or `instance`,
        // and so are spread evenly over the shards.
        let room = self.context.documents.series_per_node()? / SHARE_OF_SERIES;
        self.usage
            .limit_entries(usize::try_from(room).unwrap_or(usize::MAX));
        self.check()?;
        let lock = tokio::time::timeout_at(deadline.into(), self.written_ms.lock()).await;
        let mut written_ms =
            lock.map_err(|_| ApiError::new(ErrorCode::Timeout, "storing the reads timed out"))?;
        let now_ms = self.context.clock.now_ms().max(*written_ms + 1);
        *written_ms = now_ms;
        let caller = Caller {
            tenant: USAGE_TENANT.into(),
            deadline,
        };
        let node = self.context.peers.own().to_string();
        self.usage.expire(now_ms);
        let longest = self
            .context
            .write
            .decode_limits(USAGE_TENANT)
            .max_label_value_bytes;
        let reads = self.usage.unstored(longest);
        for some in reads.chunks(SERIES_PER_WRITE) {
            let mut series = Vec::new();
            for last in some {
                let (kind, text) = as_labels(&last.read);
                let labels = vec![
                    (NAME, LAST_READ),
                    ("kind", kind),
                    ("node", &*node),
                    ("tenant", &*last.tenant),
                    ("text", text),
                ];
                series.push((labels, last.time_ms));
            }
            hold(deadline, || self.write(&caller, &series, now_ms)).await?;
            self.usage.mark_stored(some);
        }
        let members = self.context.peers.nodes().iter().map(|node| node.id).collect();
        let since_ms = self
            .coverage
            .lock()
            .update(members, self.usage.overflow_ms(), now_ms);
        let series = [(vec![(NAME, OBSERVED_SINCE), ("node", &*node)], since_ms)];
        hold(deadline, || self.write(&caller, &series, now_ms)).await
    }

    /// Stores one sample of each series, and fails unless all are stored.
    async fn write(
        &self,
        caller: &Caller,
        series: &[(Vec<(&str, &str)>, i64)],
        now_ms: i64,
    ) -> Result<(), ApiError> {
        let write = &self.context.write;
        let mut batch = write.batch()?;
        let limits = write.decode_limits(USAGE_TENANT);
        for (labels, value) in series {
            batch.push_series(labels.iter().copied(), [(now_ms, *value as f64)], &limits)?;
        }
        let outcome = write.store("own_metrics", caller, &batch).await;
        // The details of the error are left out, because they would name the metrics of other tenants.
        if let Some(error) = outcome.failure {
            let what = format!("the reads can't be stored ({:?})", error.code);
            return Err(ApiError::new(error.code, what));
        }
        outcome.report.rejections.first().map_or(Ok(()), |refused| {
            let what = format!("the reads can't be stored ({})", refused.reason);
            Err(ApiError::new(ErrorCode::BadData, what))
        })
    }

    fn save(&self) {
        if self.check().is_err() {
            return;
        }
        let mut coverage = self.coverage.lock().clone();
        coverage.since_ms = coverage
            .since_ms
            .max(self.usage.overflow_ms().unwrap_or(i64::MIN));
        let reads = self.usage.unstored(usize::MAX).into_iter().map(|last| {
            let (kind, text) = as_labels(&last.read);
            (
                last.tenant.to_string(),
                kind.to_owned(),
                text.to_owned(),
                last.time_ms,
            )
        });
        let saved = Saved {
            coverage,
            reads: reads.collect(),
        };
        if let Err(error) = self
            .binding
            .dir()
            .replace(FILE, framed::encode(MAGIC, VERSION, &saved))
        {
            tracing::warn!(file = FILE, %error, "the observation of reads will begin anew");
        }
    }
}

/// Reads the file and removes it, so that a start after a crash finds none.
fn take_saved(binding: &Binding) -> Result<Option<Saved>, String> {
    let dir = binding.dir();
    let Some(bytes) = dir.read(FILE).map_err(|error| error.to_string())? else {
        return Ok(None);
    };
    dir.remove(FILE).map_err(|error| error.to_string())?;
    framed::decode(MAGIC, VERSION, &bytes).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_observation_begins_anew_when_a_node_leaves_or_a_tenant_has_no_room() {
        let mut coverage = Coverage {
            since_ms: 1,
            members: BTreeSet::new(),
        };
        assert_eq!(coverage.update([1, 2].into(), None, 10), 1);
        assert_eq!(coverage.update([1, 2, 3].into(), None, 20), 1);
        assert_eq!(coverage.update([1, 3].into(), None, 30), 30);
        assert_eq!(coverage.update([1, 3].into(), Some(35), 40), 35);
        assert_eq!(coverage.update([1, 3].into(), None, 50), 35);
    }

    #[test]
    fn the_file_has_golden_bytes_and_no_damage_goes_unnoticed() {
        let saved = Saved {
            coverage: Coverage {
                since_ms: 1,
                members: [3].into(),
            },
            reads: vec![("t".into(), "metric".into(), "up".into(), 2)],
        };
        let bytes = framed::encode(MAGIC, VERSION, &saved).unwrap();
        assert_eq!(bytes[..5], *b"QUSE\x01");
        assert_eq!(bytes[9..], *b"\x02\x01\x03\x01\x01t\x06metric\x02up\x04");
        assert_eq!(framed::decode(MAGIC, VERSION, &bytes), Ok(saved));
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert!(framed::decode::<Saved>(MAGIC, VERSION, &damaged).is_err(), "{at}");
        }
    }
}
