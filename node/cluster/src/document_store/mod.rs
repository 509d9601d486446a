//! Small replicated state for features: documents in the meta group, with compare-and-set and subscriptions
//! (`docs/internals/adr/0025-two-services-for-features.md`).

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_api::{ApiError, Change};
use quorate_proto::ErrorCode;

use crate::audit::Audit;
use crate::level;
use crate::meta::{
    Command, Document, DocumentChange, DocumentKind, DocumentOutcome, Documents, Reply, ScrapeText,
    ScrapeTexts, UNFINISHED,
};
use crate::meta_replica::MetaReplica;
use crate::peers::Peers;
use crate::view::{CurrentView, View};

/// The timeout of each of the two steps of a linearizable read.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a caller waits for this node to apply a change that is committed.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads, changes and watches documents from any node.
///
/// [`latest`](Self::latest) is linearizable. All other reads are local: they send no message, and may be out of date. A
/// change with an expected revision is safe after either kind of read.
#[derive(Clone)]
pub struct DocumentStore {
    view: Arc<CurrentView>,
    peers: Arc<Peers>,
    meta: MetaReplica,
}

impl DocumentStore {
    /// Creates a store over this node's replica of the meta group. `view` has to follow that replica.
    pub fn new(view: Arc<CurrentView>, peers: Arc<Peers>, meta: MetaReplica) -> DocumentStore {
        DocumentStore { view, peers, meta }
    }

    /// Whether the cluster has reached a [format level](crate::level).
    pub fn supports(&self, level: u32) -> bool {
        self.view.get().is_some_and(|view| view.level >= level)
    }

    /// Fails, with advice for the user of `feature`, until the cluster has reached a [format level](crate::level).
    pub fn require_level(&self, level: u32, feature: &str) -> Result<(), ApiError> {
        if self.view.known()?.level >= level {
            return Ok(());
        }
        let what = format!("{feature} needs the newest formats; run `quorate cluster finalize` first");
        Err(ApiError::new(ErrorCode::Disabled, what))
    }

    /// Returns the number of active series that all shards together have room for, divided by the number of nodes.
    pub fn series_per_node(&self) -> Result<u64, ApiError> {
        let view = self.view.known()?;
        let all = view
            .limits
            .max_series_per_shard
            .saturating_mul(view.shards().count() as u64);
        Ok(all / view.nodes.len().max(1) as u64)
    }

    /// Returns the clock that decides what may be removed when the wall clock shows `wall_ms`.
    pub fn removal_clock(&self, wall_ms: i64) -> crate::removal::RemovalClock {
        self.view.removal_clock(wall_ms)
    }

    /// Reads one document locally. Fails while the cluster is forming.
    pub fn get(&self, kind: DocumentKind, tenant: &str, name: &str) -> Result<Option<Document>, ApiError> {
        Ok(self.view.known()?.documents.get(kind, tenant, name).cloned())
    }

    /// Reads all documents locally. There are none while the cluster is forming.
    pub fn local(&self) -> Arc<Documents> {
        self.view
            .get()
            .map(|view| view.documents.clone())
            .unwrap_or_default()
    }

    /// Reads all documents, with every change that was committed before this call.
    pub fn latest(&self) -> BoxFuture<'_, Result<Arc<Documents>, ApiError>> {
        Box::pin(async {
            self.meta.catch_up(READ_TIMEOUT).await?;
            let cluster = self.meta.machine.state().cluster;
            Ok(cluster.map(|cluster| cluster.documents).unwrap_or_default())
        })
    }

    /// Stores or removes a document, if it has the revision that the change expects. Pass a `record` for the audit log
    /// if a user asked for the change. The call may be retried after any error.
    pub fn compare_and_set(
        &self,
        change: DocumentChange,
        record: Option<Change>,
    ) -> BoxFuture<'_, Result<DocumentOutcome, ApiError>> {
        Box::pin(async {
            let command = Command::SetDocument(change);
            match self.propose(level::DOCUMENTS, command, record).await? {
                Reply::Document(outcome) => Ok(outcome),
                other => Err(ApiError::new(
                    ErrorCode::Internal,
                    format!("the meta group answered {other:?} to a document"),
                )),
            }
        })
    }

    /// Waits until local reads show the change with this revision, for two seconds at most. A timeout isn't an error,
    /// because the change is committed either way.
    pub async fn catch_up(&self, revision: u64) {
        let is_applied = |view: &View| view.documents.revision() >= revision;
        self.view.learn(APPLY_TIMEOUT, is_applied).await;
    }

    /// Waits until local reads show a revision later than `revision`, for any document.
    pub async fn changed_after(&self, revision: u64) {
        self.view.until(|view| view.documents.revision() > revision).await;
    }

    /// Subscribes to the documents of one kind.
    pub fn subscribe(&self, kind: DocumentKind) -> DocumentSubscription {
        DocumentSubscription {
            view: self.view.clone(),
            kind,
            seen: None,
        }
    }

    /// Proposes a command that needs the format level `level`. Fails if the cluster hasn't reached that level.
    async fn propose(&self, level: u32, command: Command, record: Option<Change>) -> Result<Reply, ApiError> {
        if self.view.known()?.level < level {
            return Err(ApiError::new(ErrorCode::Starting, UNFINISHED));
        }
        let command = match record {
            Some(record) => self.audit().recorded(record, command).await?,
            None => command,
        };
        self.meta.command(&self.peers, &command).await
    }

    fn audit(&self) -> Audit {
        Audit {
            peers: self.peers.clone(),
            view: self.view.clone(),
            meta: self.meta.clone(),
        }
    }
}

/// Access to the parts of a tenant's state that were introduced before documents existed. These parts have their own
/// commands and fields in the meta group, and no revisions.
impl DocumentStore {
    /// Reads the scrape configurations of all tenants locally. As long as this returns the same `Arc`, no configuration
    /// has changed.
    pub fn scrape_configs(&self) -> Result<Arc<ScrapeTexts>, ApiError> {
        Ok(self.view.known()?.scraping.clone())
    }

    /// Waits until [`scrape_configs`](Self::scrape_configs) returns something other than `seen`.
    pub async fn scrape_configs_changed(&self, seen: &Arc<ScrapeTexts>) {
        self.view.until(|view| !Arc::ptr_eq(&view.scraping, seen)).await;
    }

    /// Replaces a tenant's scrape configuration, and waits for local reads as [`catch_up`](Self::catch_up) does. An empty
    /// text removes the configuration.
    pub async fn set_scrape_config(
        &self,
        tenant: &str,
        text: ScrapeText,
        record: Change,
    ) -> Result<(), ApiError> {
        let command = Command::SetScraping {
            tenant: tenant.into(),
            text: text.clone(),
        };
        if let Reply::Refused(why) = self.propose(level::SCRAPES, command, Some(record)).await? {
            return Err(ApiError::new(ErrorCode::BadData, why));
        }
        let stored = Some(&text).filter(|text| !text.0.is_empty());
        self.view
            .learn(APPLY_TIMEOUT, |view| view.scraping.get(tenant) == stored)
            .await;
        Ok(())
    }

    /// Sets the retention of an internal tenant, in which a feature stores its own data.
    pub async fn set_retention(&self, tenant: String, retention_ms: u64) -> Result<(), ApiError> {
        let command = Command::SetLimits {
            tenant: Some(tenant),
            changes: vec![("retention".into(), Some(retention_ms))],
        };
        match self.propose(level::FIRST, command, None).await? {
            Reply::Refused(why) => Err(ApiError::new(ErrorCode::TooLarge, why)),
            _ => Ok(()),
        }
    }
}

/// Follows the documents of one kind. It reports states, not single changes: a slow subscriber skips some states, but
/// always gets the latest.
pub struct DocumentSubscription {
    view: Arc<CurrentView>,
    kind: DocumentKind,
    seen: Option<Arc<Documents>>,
}

impl DocumentSubscription {
    /// Waits until a document of the subscribed kind differs from what the last call returned, and returns all
    /// documents. The first call waits only for the cluster to form. Cancelling the call loses no change.
    pub async fn changed(&mut self) -> Arc<Documents> {
        let seen = self.seen.as_ref();
        let kind = self.kind;
        let view = self
            .view
            .until(|view| seen.is_none_or(|seen| !seen.shares_kind_with(&view.documents, kind)))
            .await;
        self.seen.insert(view.documents.clone()).clone()
    }
}
