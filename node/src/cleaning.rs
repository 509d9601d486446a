//! The cluster as the cleaner sees it: documents of the meta group, and linearizable reads.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use quorate_admin::Audit;
use quorate_api::{ApiError, Caller, Change, QueryApi, RawParams, RawPart};
use quorate_clean::{Document, Ground, Key, Put};
use quorate_cluster::meta::{Command, DocumentBody, DocumentChange, DocumentKind, DocumentOutcome, Reply};
use quorate_cluster::{CurrentView, Leaders, MetaReplica, Peers, level};
use quorate_proto::ErrorCode;
use quorate_runtime::{Clock as _, SystemClock};

/// How long this node may take to hear of a change of the meta group.
const LEARNED_WITHIN: Duration = Duration::from_secs(2);

pub(crate) struct CleaningGround {
    pub view: Arc<CurrentView>,
    pub peers: Arc<Peers>,
    pub meta: MetaReplica,
    pub leaders: Arc<Leaders>,
    pub audit: Audit,
    pub query: Arc<dyn QueryApi>,
}

fn place(key: Key<'_>) -> (DocumentKind, &str) {
    match key {
        Key::File => (DocumentKind::WriteRules, "file"),
        Key::Progress => (DocumentKind::WriteRules, "progress"),
        Key::Election(pair) => (DocumentKind::ElectedReplica, pair),
    }
}

impl CleaningGround {
    async fn command(&self, mut command: Command, record: Option<Change>) -> Result<Reply, ApiError> {
        if self.view.known()?.level < level::DOCUMENTS {
            let what = "cleaning needs the newest formats; run `quorate cluster finalize` first";
            return Err(ApiError::new(ErrorCode::Disabled, what));
        }
        if let Some(record) = record {
            command = self.audit.recorded(record, command).await?;
        }
        match self.meta.command(&self.peers, &command).await? {
            Reply::Refused(why) | Reply::Document(DocumentOutcome::Full(why)) => {
                Err(ApiError::new(ErrorCode::TooLarge, why))
            }
            reply => Ok(reply),
        }
    }
}

impl Ground for CleaningGround {
    fn now_ms(&self) -> i64 {
        SystemClock.now_ms()
    }

    fn reads_all_yaml(&self) -> bool {
        self.view
            .get()
            .is_some_and(|view| view.level >= level::NEWER_FILES)
    }

    fn revision(&self) -> u64 {
        self.view.get().map_or(0, |view| view.documents.revision())
    }

    fn changed(&self, since: u64) -> BoxFuture<'_, ()> {
        self.view
            .until(move |view| view.documents.revision() > since)
            .map(drop)
            .boxed()
    }

    fn tenants(&self) -> Vec<Arc<str>> {
        let Some(view) = self.view.get() else {
            return Vec::new();
        };
        view.documents
            .of_kind(DocumentKind::WriteRules)
            .map(|(tenant, _)| tenant.clone())
            .collect()
    }

    fn pairs(&self, tenant: &str) -> Vec<Arc<str>> {
        let Some(view) = self.view.get() else {
            return Vec::new();
        };
        let elections = view.documents.of_tenant(DocumentKind::ElectedReplica, tenant);
        elections
            .into_iter()
            .flat_map(|by_name| by_name.keys().cloned())
            .collect()
    }

    fn document(&self, tenant: &str, key: Key<'_>) -> Result<Option<Document>, ApiError> {
        let ((kind, name), view) = (place(key), self.view.known()?);
        Ok(view
            .documents
            .get(kind, tenant, name)
            .map(|found| (found.revision, found.body.0.clone())))
    }

    fn put<'a>(&'a self, tenant: &'a str, key: Key<'a>, put: Put) -> BoxFuture<'a, Result<bool, ApiError>> {
        Box::pin(async move {
            let (kind, name) = place(key);
            let change = DocumentChange {
                kind,
                tenant: tenant.into(),
                name: name.into(),
                body: put.body.map(DocumentBody),
                expected: put.expected,
            };
            let (is_stored, revision) = match self.command(Command::SetDocument(change), put.record).await? {
                Reply::Document(DocumentOutcome::Stored(revision)) => (true, revision),
                Reply::Document(DocumentOutcome::Conflict(Some(other))) => (false, other.revision),
                _ => (false, 0),
            };
            self.view
                .learn(LEARNED_WITHIN, |view| view.documents.revision() >= revision)
                .await;
            Ok(is_stored)
        })
    }

    fn set_retention(&self, tenant: String, retention_ms: u64) -> BoxFuture<'_, Result<(), ApiError>> {
        let command = Command::SetLimits {
            tenant: Some(tenant),
            changes: vec![("retention".into(), Some(retention_ms))],
        };
        Box::pin(async move { self.command(command, None).await.map(drop) })
    }

    fn aggregates(&self, tenant: &str) -> bool {
        let shard = self
            .view
            .get()
            .map(|view| view.ring.shard_of_family(tenant, "aggregation"));
        shard.is_some_and(|shard| self.leaders.led_here(shard).is_some())
    }

    fn read(&self, caller: Caller, params: RawParams) -> BoxStream<'static, Result<RawPart, ApiError>> {
        self.query.raw_stream(caller, params)
    }
}
