//! Runs cleaning on a node of the cluster. This is a crate of its own because the command line imports `quorate-clean` to
//! check files, and must not link the cluster.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use quorate_api::{ApiError, Caller, RawParams, RawPart};
use quorate_clean::{Backend, Cleaner, CleaningOptions, Document, Key, Put};
use quorate_cluster::meta::{DocumentBody, DocumentChange, DocumentKind, DocumentOutcome};
use quorate_cluster::{WorkKey, level};
use quorate_context::Context;
use quorate_proto::ErrorCode;

/// Starts aggregation, and returns the cleaner, which passes the cleaned samples on to `context.write`.
pub fn start(context: &Context) -> Arc<Cleaner> {
    let config = &context.config.write;
    let options = CleaningOptions {
        cache_bytes: config.cleaning_cache_bytes.bytes(),
        max_window_bytes: config.max_aggregation_bytes.bytes(),
        // The requests of an HA standby are held until the elected replica has sent its samples. They may use only a
        // part of the memory for writes, so that the elected replica's requests still fit.
        max_held_bytes: config.max_bytes_in_flight.0 / 4,
    };
    let backend = Arc::new(ClusterBackend(context.clone()));
    let cleaner = Arc::new(Cleaner::new(backend, context.write.clone(), options));
    context.metrics.register(|registry| cleaner.register(registry));
    context.tasks.essential("aggregation", cleaner.clone().run());
    cleaner
}

struct ClusterBackend(Context);

fn kind_and_name(key: Key<'_>) -> (DocumentKind, &str) {
    match key {
        Key::File => (DocumentKind::WriteRules, "file"),
        Key::Progress => (DocumentKind::WriteRules, "progress"),
        Key::Election(pair) => (DocumentKind::ElectedReplica, pair),
    }
}

fn aggregation_key(tenant: &str) -> WorkKey<'_> {
    WorkKey::Named {
        tenant,
        name: "aggregation",
    }
}

impl ClusterBackend {
    fn require_level(&self) -> Result<(), ApiError> {
        self.0.documents.require_level(level::DOCUMENTS, "cleaning")
    }
}

impl Backend for ClusterBackend {
    fn now_ms(&self) -> i64 {
        self.0.clock.now_ms()
    }

    fn is_clock_trusted(&self) -> bool {
        self.0.clock.is_trusted()
    }

    fn reads_all_yaml(&self) -> bool {
        self.0.documents.supports(level::NEWER_FILES)
    }

    fn knows_lines(&self) -> bool {
        self.0.documents.supports(level::LINES)
    }

    fn revision(&self) -> u64 {
        self.0.documents.local().revision()
    }

    fn changed(&self, since: u64) -> BoxFuture<'_, ()> {
        self.0.documents.changed_after(since).boxed()
    }

    fn tenants(&self) -> Vec<Arc<str>> {
        let documents = self.0.documents.local();
        let files = documents.of_kind(DocumentKind::WriteRules);
        files.map(|(tenant, _)| tenant.clone()).collect()
    }

    fn ha_pairs(&self, tenant: &str) -> Vec<Arc<str>> {
        let documents = self.0.documents.local();
        let elections = documents.of_tenant(DocumentKind::ElectedReplica, tenant);
        elections
            .into_iter()
            .flat_map(|by_name| by_name.keys().cloned())
            .collect()
    }

    fn document(&self, tenant: &str, key: Key<'_>) -> Result<Option<Document>, ApiError> {
        let (kind, name) = kind_and_name(key);
        let found = self.0.documents.get(kind, tenant, name)?;
        Ok(found.map(|found| (found.revision, found.body.0)))
    }

    fn put<'a>(&'a self, tenant: &'a str, key: Key<'a>, put: Put) -> BoxFuture<'a, Result<bool, ApiError>> {
        Box::pin(async move {
            self.require_level()?;
            let documents = &self.0.documents;
            let (kind, name) = kind_and_name(key);
            let change = DocumentChange {
                kind,
                tenant: tenant.into(),
                name: name.into(),
                body: put.body.map(DocumentBody),
                expected: put.expected,
            };
            let (is_stored, revision) = match documents.compare_and_set(change, put.record).await? {
                DocumentOutcome::Stored(revision) => (true, revision),
                DocumentOutcome::Conflict(other) => (false, other.map_or(0, |other| other.revision)),
                DocumentOutcome::Full(why) => return Err(ApiError::new(ErrorCode::TooLarge, why)),
            };
            documents.catch_up(revision).await;
            Ok(is_stored)
        })
    }

    fn set_retention(&self, tenant: String, retention_ms: u64) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            self.require_level()?;
            self.0.documents.set_retention(tenant, retention_ms).await
        })
    }

    fn owns_aggregation(&self, tenant: &str) -> bool {
        self.0.ownership.owns(aggregation_key(tenant))
    }

    fn aggregation_acquired<'a>(&'a self, tenant: &'a str) -> BoxFuture<'a, ()> {
        self.0
            .ownership
            .acquired(aggregation_key(tenant))
            .map(drop)
            .boxed()
    }

    fn read(&self, caller: Caller, params: RawParams) -> BoxStream<'static, Result<RawPart, ApiError>> {
        self.0.query.raw_stream(caller, params)
    }
}
