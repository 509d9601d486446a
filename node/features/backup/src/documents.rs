//! The documents about backups and restores in the meta group. The fields are stored by position.

use std::collections::{BTreeMap, VecDeque};

use quorate_api::{ApiError, Change};
use quorate_backup_store::{BackupId, Reason};
use quorate_cluster::meta::{DocumentBody, DocumentChange, DocumentKind, DocumentOutcome, Documents};
use quorate_cluster::{DocumentStore, QUIET_DOCUMENT, framed};
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const MAGIC: &[u8; 4] = b"QBAK";
const VERSION: u8 = 1;
/// The maximum number of requests that wait at a time.
const MAX_REQUESTS: usize = 64;
/// The number of outcomes that are kept for waiting clients.
const MAX_OUTCOMES: usize = 16;
/// The maximum number of warnings that are kept for an outcome. This limit and `MAX_TEXT_CHARS` keep the queue within
/// the size limit of a document.
const MAX_WARNINGS: usize = 5;
const MAX_TEXT_CHARS: usize = 1_000;
/// The maximum number of held backups whose ids are stored in the document `Held`. `quorate backup list` shows the
/// others.
const MAX_HELD: usize = 100;

/// A document of the kind [`DocumentKind::Backups`].
pub(crate) trait Document: Serialize + DeserializeOwned {
    const NAME: &'static str;

    fn read(documents: &Documents) -> Result<Option<Self>, ApiError> {
        let found = documents.get(DocumentKind::Backups, "", Self::NAME);
        let decoded = found.map(|document| framed::decode(MAGIC, VERSION, &document.body.0));
        decoded.transpose().map_err(|why| {
            let what = format!(
                "the document `{}` of backups can't be read by this version: {why}",
                Self::NAME
            );
            ApiError::new(ErrorCode::Internal, what)
        })
    }

    /// Returns the change that stores `value`, or that removes the document if `value` is `None`.
    fn change(value: Option<&Self>) -> DocumentChange {
        // Encoding can't fail, because the value has only numbers, strings and lists.
        let body = |value| DocumentBody(framed::encode(MAGIC, VERSION, value).unwrap_or_default().into());
        DocumentChange {
            kind: DocumentKind::Backups,
            tenant: String::new(),
            name: Self::NAME.into(),
            body: value.map(body),
            expected: None,
        }
    }
}

/// Truncates a text to the length that a document allows.
pub(crate) fn shortened(text: &str) -> String {
    text.chars().take(MAX_TEXT_CHARS).collect()
}

/// A request for a backup that a client is waiting for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) number: u64,
    /// The URL of the store.
    pub(crate) store: String,
    pub(crate) reason: Reason,
    pub(crate) take_over: bool,
    pub(crate) repair: bool,
}

/// The outcome of an attempt to make a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub(crate) store: String,
    pub(crate) started_ms: i64,
    pub(crate) finished_ms: i64,
    pub(crate) result: Result<BackupId, String>,
    pub(crate) bytes: u64,
    pub(crate) uploaded_bytes: u64,
    pub(crate) warnings: Vec<String>,
}

impl Outcome {
    pub(crate) fn warn(&mut self, warning: &str) {
        tracing::warn!(store = self.store, "{warning}");
        if self.warnings.len() < MAX_WARNINGS {
            self.warnings.push(shortened(warning));
        }
    }
}

/// The waiting requests, and the outcomes of the last attempts. The next leader continues from this document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Queue {
    pub(crate) requests: Vec<Request>,
    /// The latest outcomes, each with the numbers of the requests that it served.
    pub(crate) outcomes: VecDeque<(Vec<u64>, Outcome)>,
    /// The newest backup in the cluster's own store.
    pub(crate) newest: Option<Outcome>,
    /// A failed attempt that came after the newest backup.
    pub(crate) failed: Option<Outcome>,
    /// The time up to which rechecks are done. All objects in the cluster's own store that were due for a recheck
    /// before this time have been read back.
    pub(crate) rechecked_ms: Option<i64>,
}

impl Document for Queue {
    const NAME: &'static str = "queue";
}

impl Queue {
    pub(crate) fn outcome(&self, request: u64) -> Option<&Outcome> {
        let found = self
            .outcomes
            .iter()
            .find(|(requests, _)| requests.contains(&request));
        found.map(|(_, outcome)| outcome)
    }

    pub(crate) fn is_waiting(&self, request: u64) -> bool {
        self.requests.iter().any(|waiting| waiting.number == request)
    }

    /// Adds a request, unless it is already known.
    pub(crate) fn add(&mut self, request: &Request) -> Result<(), ApiError> {
        if self.is_waiting(request.number) || self.outcome(request.number).is_some() {
            return Ok(());
        }
        if self.requests.len() >= MAX_REQUESTS {
            let what = format!("{MAX_REQUESTS} requests wait for a backup already, which is the most; retry");
            return Err(ApiError::new(ErrorCode::Overloaded, what));
        }
        self.requests.push(request.clone());
        Ok(())
    }

    /// Returns the outcome of a request, and forgets the request's number.
    pub(crate) fn take_outcome(&mut self, request: u64) -> Option<Outcome> {
        let outcome = self.outcome(request).cloned();
        for (requests, _) in &mut self.outcomes {
            requests.retain(|number| *number != request);
        }
        outcome
    }

    /// Records the outcome of an attempt. The call may be repeated safely.
    pub(crate) fn finish(&mut self, requests: &[u64], outcome: &Outcome, is_own_store: bool) {
        if requests.iter().any(|request| self.is_waiting(*request)) {
            self.requests
                .retain(|waiting| !requests.contains(&waiting.number));
            self.outcomes.push_front((requests.to_vec(), outcome.clone()));
            self.outcomes.truncate(MAX_OUTCOMES);
        }
        match outcome.result {
            _ if !is_own_store => {}
            Ok(_) => (self.newest, self.failed) = (Some(outcome.clone()), None),
            Err(_) => self.failed = Some(outcome.clone()),
        }
    }

    /// Changes the stored queue. `change` is called again if another node has changed the queue concurrently.
    pub(crate) async fn update<T>(
        documents: &DocumentStore,
        record: Option<Change>,
        change: impl Fn(&mut Queue) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        update(documents, record, |queue: &mut Option<Queue>| {
            change(queue.get_or_insert_default())
        })
        .await
    }
}

/// Changes a document. `change` is called again if another node has changed the document concurrently.
pub(crate) async fn update<D: Document, T>(
    documents: &DocumentStore,
    record: Option<Change>,
    change: impl Fn(&mut Option<D>) -> Result<T, ApiError>,
) -> Result<T, ApiError> {
    loop {
        let latest = documents.latest().await?;
        let stored = latest.get(DocumentKind::Backups, "", D::NAME);
        let mut value = D::read(&latest)?;
        let result = change(&mut value)?;
        let next = DocumentChange {
            expected: Some(stored.map_or(0, |stored| stored.revision)),
            ..D::change(value.as_ref())
        };
        match documents.compare_and_set(next, record.clone()).await? {
            DocumentOutcome::Stored(revision) => {
                documents.catch_up(revision).await;
                return Ok(result);
            }
            DocumentOutcome::Conflict(_) => {}
            DocumentOutcome::Full(why) => return Err(ApiError::new(ErrorCode::Overloaded, why)),
        }
    }
}

/// The progress of the running backup. It has no groups until the store is open.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) started_ms: i64,
    pub(crate) groups: u32,
    pub(crate) finished_groups: u32,
    pub(crate) uploaded_bytes: u64,
    pub(crate) share: f64,
}

impl Document for Progress {
    const NAME: &'static str = "progress";
}

/// Records that the cluster has made backups on this schedule, and that nobody has disabled them since.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Schedule {
    pub(crate) interval_ms: i64,
}

impl Document for Schedule {
    const NAME: &'static str = "schedule";
}

/// The last backup of each former history in the cluster's own store, if that backup is held. The oldest comes first.
/// A history ends when the next backup doesn't continue it, as after a restore or a recovery.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Held {
    pub(crate) backups: Vec<BackupId>,
}

impl Document for Held {
    const NAME: &'static str = "held";
}

impl Held {
    pub(crate) fn newest_of(mut backups: Vec<BackupId>) -> Held {
        backups.drain(..backups.len().saturating_sub(MAX_HELD));
        Held { backups }
    }
}

/// Marks a *quiet* cluster, which is one that was restored and hasn't been resumed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Quiet {
    pub(crate) backup: BackupId,
    /// Until this time, the backup's samples that are older than the retention are hidden but not deleted. `None` if
    /// there are no such samples.
    pub(crate) hidden_until_ms: Option<i64>,
}

impl Document for Quiet {
    const NAME: &'static str = QUIET_DOCUMENT;
}

/// The sources (*seeds*) from which the initial members of groups get their first state, after a restore or a recovery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Seeds {
    /// The cluster id and origin that a node must have to open the seeded groups. An origin from a later recovery also
    /// qualifies.
    #[serde(rename = "founding")]
    pub(crate) instance: String,
    /// Whether the backups are in `store.url`, which is the case after a recovery with `store.url`. It is false after a
    /// restore, whose backups are in `restore_from`, and after a recovery without `store.url`.
    pub(crate) is_in_own_store: bool,
    /// Until this time, samples that pass their retention are hidden but not deleted.
    pub(crate) held_until_ms: i64,
    /// The backup that seeds each group, or `None` for a group that begins empty.
    pub(crate) groups: BTreeMap<GroupId, Option<BackupId>>,
}

impl Document for Seeds {
    const NAME: &'static str = "seeds";
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Compares bytes with a golden file, which is written only if it is missing and `QUORATE_WRITE_GOLDEN` is set.
    pub(crate) fn check_golden(name: &str, bytes: &[u8]) {
        let file = format!("{}/tests/golden/{name}.bin", env!("CARGO_MANIFEST_DIR"));
        if !std::fs::exists(&file).unwrap() && std::env::var_os("QUORATE_WRITE_GOLDEN").is_some() {
            std::fs::write(&file, bytes).unwrap();
        }
        assert_eq!(std::fs::read(file).unwrap(), bytes, "{name}");
    }

    fn request(number: u64, text: &str) -> Request {
        Request {
            number,
            store: "s".repeat(text.chars().count()),
            reason: Reason::Before(shortened(text)),
            take_over: true,
            repair: false,
        }
    }

    pub(crate) fn outcome(result: Result<BackupId, String>) -> Outcome {
        Outcome {
            store: "/backups".into(),
            started_ms: 1,
            finished_ms: 2,
            result,
            bytes: 3,
            uploaded_bytes: 4,
            warnings: vec!["w".into()],
        }
    }

    pub(crate) fn check<T: Document + PartialEq + std::fmt::Debug>(value: T) {
        let mut documents = Documents::default();
        let change = T::change(Some(&value));
        check_golden(&format!("{}_v1", T::NAME), &change.body.as_ref().unwrap().0);
        documents.change(change);
        assert_eq!(T::read(&documents), Ok(Some(value)));
    }

    #[test]
    fn the_documents_have_their_golden_bytes() {
        let mut queue = Queue {
            requests: vec![request(1, "a"), request(2, "b")],
            rechecked_ms: Some(6),
            ..Queue::default()
        };
        queue.finish(&[1], &outcome(Ok(BackupId(5))), true);
        queue.finish(&[], &outcome(Err("e".into())), true);
        assert!(queue.outcome(1).is_some() && !queue.is_waiting(1) && queue.is_waiting(2));
        check(queue);
        check(Progress {
            started_ms: 1,
            groups: 2,
            finished_groups: 3,
            uploaded_bytes: 4,
            share: 0.5,
        });
        check(Schedule { interval_ms: 1 });
        check(Held::newest_of(vec![BackupId(1), BackupId(2)]));
        check(Quiet {
            backup: BackupId(1),
            hidden_until_ms: Some(2),
        });
        check(Seeds {
            instance: "c/1".into(),
            is_in_own_store: true,
            held_until_ms: 1,
            groups: BTreeMap::from([(1, Some(BackupId(2))), (3, None)]),
        });
    }

    /// If the queue didn't fit, the outcome of a request couldn't be stored, and the request would be carried out again
    /// and again.
    #[test]
    fn the_fullest_queue_fits_into_a_document() {
        let text = "\u{10ffff}".repeat(1_024);
        let mut longest = outcome(Err(shortened(&text)));
        longest.store = "s".repeat(1_024);
        (0..100).for_each(|_| longest.warn(&text));
        let mut queue = Queue::default();
        for _ in 0..100 {
            queue.requests = (0..MAX_REQUESTS as u64)
                .map(|at| request(u64::MAX - at, &text))
                .collect();
            let numbers: Vec<u64> = queue.requests.iter().map(|request| request.number).collect();
            let mut finished = queue.clone();
            finished.finish(&numbers, &longest, true);
            queue.outcomes = finished.outcomes;
        }
        queue.newest = Some(longest.clone());
        queue.failed = Some(longest);
        assert_eq!(Queue::change(Some(&queue)).check_size(), Ok(()));
    }
}
