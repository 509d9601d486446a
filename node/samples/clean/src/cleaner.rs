//! Keeps the parsed cleaning file of each tenant, and applies it to the requests that frontends pass to the write path.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use hashbrown::HashMap;
use parking_lot::RwLock;
use prometheus_client::registry::Registry;
use quorate_api::{
    ApiError, BytesInFlight, Caller, Change, CleaningApi, INPUTS_SUFFIX, LentBatch, MAX_TENANT_BYTES,
    WriteApi, WriteOutcome,
};
use quorate_ingest::lines::DecodedLines;
use quorate_ingest::{Batch, DecodeLimits};
use quorate_proto::ErrorCode;
use quorate_proto::v1::{ElectedReplica, GetCleaningResponse};
use quorate_runtime::{off_worker, off_worker_at_low_priority};
use quorate_series::show_time_ms;
use tokio::sync::Semaphore;
use tokio::task::{AbortHandle, JoinSet};

use crate::aggregation::{Aggregator, inputs_tenant};
use crate::backend::{Backend, CleaningOptions, Key, Node, Put};
use crate::cache::Cache;
use crate::deduplication::Elections;
use crate::documents::{self, Election, File, Progress};
use crate::file::Cleaning;
use crate::lines::Cleaned;
use crate::request::Request;

const MAX_DIAGNOSTICS: usize = 20;
/// The maximum number of tenants that a node aggregates for at once.
const MAX_CONCURRENT_AGGREGATIONS: usize = 2;
/// A request whose lines take at least this much memory is cleaned off the async worker, because cleaning it would
/// delay writes of samples.
const LONG_REQUEST_BYTES: usize = 16 << 10;

/// Cleaning on one node.
pub struct Cleaner {
    pub(crate) node: Node,
    tenants: RwLock<HashMap<Arc<str>, Arc<Tenant>>>,
    cache: Cache,
    held: BytesInFlight,
    aggregating: Semaphore,
}

/// A tenant's file, parsed and ready for use.
struct Tenant {
    revision: u64,
    applied_ms: i64,
    cleaning: Cleaning,
    elections: Elections,
}

impl Cleaner {
    /// Creates a cleaner that passes samples on to `write`.
    pub fn new(backend: Arc<dyn Backend>, write: Arc<dyn WriteApi>, options: CleaningOptions) -> Cleaner {
        Cleaner {
            node: Node {
                backend,
                write,
                options,
                metrics: Default::default(),
            },
            tenants: RwLock::default(),
            cache: Cache::new(),
            held: BytesInFlight::new(options.max_held_bytes),
            aggregating: Semaphore::new(MAX_CONCURRENT_AGGREGATIONS),
        }
    }

    /// Registers the metrics of cleaning.
    pub fn register(&self, registry: &mut Registry) {
        self.node.metrics.register(registry);
    }

    /// Runs a task for each tenant that aggregates, and replaces it when the tenant's file changes. It returns only if such a
    /// task panics.
    pub fn run(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let backend = &self.node.backend;
            let mut tasks = JoinSet::new();
            let mut by_revision = HashMap::<u64, AbortHandle>::new();
            loop {
                let revision = backend.revision();
                let mut outdated = std::mem::take(&mut by_revision);
                for name in backend.tenants() {
                    // An unusable file is skipped silently here, because the response to each write of its tenant
                    // reports the error.
                    let Ok(Some(tenant)) = self.tenant(&name) else {
                        continue;
                    };
                    let revision = tenant.revision;
                    let task = outdated.remove(&tenant.revision);
                    by_revision.insert(
                        revision,
                        task.unwrap_or_else(|| tasks.spawn(self.clone().aggregate(name, tenant))),
                    );
                }
                if !outdated.is_empty() {
                    outdated.values().for_each(AbortHandle::abort);
                    self.tenants
                        .write()
                        .retain(|_, tenant| by_revision.contains_key(&tenant.revision));
                    if by_revision.is_empty() {
                        off_worker(true, || self.cache.clear(&self.node));
                    }
                }
                tokio::select! {
                    () = backend.changed(revision) => {}
                    Some(ended) = tasks.join_next() => if ended.is_err_and(|error| error.is_panic()) { return },
                }
            }
        })
    }

    /// Applies the tenant's rules for lines to a request, and returns what remains. Returns `None` if the tenant has no
    /// such rules.
    pub fn clean_lines(
        &self,
        tenant: &Arc<str>,
        sent: &DecodedLines,
        deadline: std::time::Instant,
    ) -> Result<Option<DecodedLines>, ApiError> {
        let tenant = self.tenant(tenant)?;
        let Some(rules) = tenant.as_ref().and_then(|tenant| tenant.cleaning.lines.as_ref()) else {
            return Ok(None);
        };
        let is_long = sent.memory_bytes >= LONG_REQUEST_BYTES;
        let cleaned = off_worker_at_low_priority(is_long, || rules.apply(sent, Some(deadline)));
        let Cleaned { request, redacted } = cleaned.ok_or_else(|| {
            let what =
                "the tenant's cleaning rules took too long; send fewer lines at once, or simplify the rules";
            ApiError::new(ErrorCode::Timeout, what)
        })?;
        let metrics = &self.node.metrics;
        metrics
            .dropped_lines
            .inc_by((sent.lines.len() - request.lines.len()) as u64);
        metrics.redacted_lines.inc_by(redacted);
        Ok(Some(request))
    }

    async fn aggregate(self: Arc<Self>, name: Arc<str>, tenant: Arc<Tenant>) {
        if let Some(aggregation) = &tenant.cleaning.aggregation {
            let aggregator = Aggregator {
                node: &self.node,
                tenant: &name,
                aggregation,
                applied_ms: tenant.applied_ms,
                permits: &self.aggregating,
            };
            aggregator.run().await;
        }
    }

    fn tenant(&self, name: &Arc<str>) -> Result<Option<Arc<Tenant>>, ApiError> {
        let Some((revision, bytes)) = self.node.backend.document(name, Key::File)? else {
            return Ok(None);
        };
        if let Some(known) = self
            .tenants
            .read()
            .get(name)
            .filter(|known| known.revision >= revision)
        {
            return Ok(Some(known.clone()));
        }
        let File { applied_ms, yaml } = documents::decode(&bytes)?;
        let unusable = |why| {
            ApiError::new(
                ErrorCode::Internal,
                format!("this node can't use the cleaning of tenant {name}: {why}"),
            )
        };
        let tenant = Arc::new(Tenant {
            revision,
            applied_ms,
            cleaning: read(&yaml).map_err(unusable)?,
            elections: Elections::default(),
        });
        self.tenants.write().insert(name.clone(), tenant.clone());
        Ok(Some(tenant))
    }
}

fn read(yaml: &str) -> Result<Cleaning, String> {
    off_worker(true, || Cleaning::read(yaml)).map_err(|diagnostics| {
        Vec::from_iter(diagnostics.iter().take(MAX_DIAGNOSTICS).map(ToString::to_string)).join("\n")
    })
}

impl WriteApi for Cleaner {
    fn batch(&self) -> Result<LentBatch, ApiError> {
        self.node.write.batch()
    }

    fn decode_limits(&self, tenant: &str) -> DecodeLimits {
        self.node.write.decode_limits(tenant)
    }

    fn store<'a>(
        &'a self,
        protocol: &'static str,
        caller: &'a Caller,
        batch: &'a Batch,
    ) -> BoxFuture<'a, WriteOutcome> {
        let node = &self.node;
        let tenant = self.tenant(&caller.tenant);
        let tenant = tenant.map(|found| found.filter(|tenant| tenant.cleaning.changes_samples()));
        let Some(tenant) = tenant.transpose() else {
            return node.write.store(protocol, caller, batch);
        };
        let stored = async move {
            let tenant = tenant?;
            let cleaning = &tenant.cleaning;
            let actions = self.cache.actions(node, tenant.revision, cleaning, batch);
            let request = Request {
                node,
                cleaning,
                protocol,
                caller,
                batch,
                actions,
            };
            request.store(&tenant.elections, &self.held).await
        };
        Box::pin(async {
            stored.await.unwrap_or_else(|error| WriteOutcome {
                failure: Some(error),
                ..WriteOutcome::default()
            })
        })
    }
}

impl CleaningApi for Cleaner {
    fn apply(&self, tenant: String, yaml: String, record: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            let backend = &*self.node.backend;
            let bad = |why| ApiError::new(ErrorCode::BadData, why);
            let cleaning = if yaml.is_empty() {
                Cleaning::default()
            } else {
                read(&yaml).map_err(bad)?
            };
            if !backend.reads_all_yaml()
                && let Some(line) = quorate_yaml::line_beyond_defaults(&yaml)
            {
                let what = format!(
                    "the form of the YAML at line {line} needs the newest formats; run `quorate cluster finalize` first"
                );
                return Err(ApiError::new(ErrorCode::Disabled, what));
            }
            if cleaning.lines.is_some() && !backend.knows_lines() {
                let what = "`lines` needs the newest formats; run `quorate cluster finalize` first";
                return Err(ApiError::new(ErrorCode::Disabled, what));
            }
            if let Some(aggregation) = &cleaning.aggregation {
                let longest = MAX_TENANT_BYTES - INPUTS_SUFFIX.len();
                if tenant.len() > longest {
                    return Err(bad(format!(
                        "aggregation needs a tenant whose name has at most {longest} bytes"
                    )));
                }
                backend
                    .set_retention(
                        inputs_tenant(&tenant),
                        aggregation.input_retention_ms.unsigned_abs(),
                    )
                    .await?;
            }
            // Applying the same file again keeps its `applied_ms`, and so changes nothing.
            let (old, _) = documents::get::<File>(backend, &tenant, Key::File)?;
            let file = old.filter(|old| old.yaml == yaml).unwrap_or(File {
                applied_ms: backend.now_ms(),
                yaml,
            });
            let body = (!file.yaml.is_empty()).then(|| documents::encode(&file));
            backend
                .put(
                    &tenant,
                    Key::File,
                    Put {
                        body,
                        expected: None,
                        record: Some(record),
                    },
                )
                .await?;
            if cleaning.aggregation.is_none() {
                backend.put(&tenant, Key::Progress, Put::default()).await?;
            }
            if cleaning.deduplication.is_none() {
                for pair in backend.ha_pairs(&tenant) {
                    backend.put(&tenant, Key::Election(&pair), Put::default()).await?;
                }
            }
            Ok(())
        })
    }

    fn describe(&self, tenant: &str) -> Result<GetCleaningResponse, ApiError> {
        let backend = &*self.node.backend;
        let mut out = GetCleaningResponse::default();
        let (Some(File { applied_ms, yaml }), _) = documents::get(backend, tenant, Key::File)? else {
            return Ok(out);
        };
        out.yaml = yaml;
        for pair in backend.ha_pairs(tenant) {
            let (election, _) = documents::get::<Election>(backend, tenant, Key::Election(&pair))?;
            out.elected.extend(election.map(|one| ElectedReplica {
                pair: pair.to_string(),
                replica: one.replica,
                elected_ms: one.elected_ms,
                renewed_ms: one.renewed_ms,
            }));
        }
        if let (Some(progress), _) = documents::get::<Progress>(backend, tenant, Key::Progress)? {
            out.aggregated_until_ms = Some(progress.done_ms);
            if let Some((end_ms, why)) = progress.problem.filter(|(end_ms, _)| *end_ms >= applied_ms) {
                out.aggregation_problem = format!("at {}, {why}", show_time_ms(end_ms));
            }
        }
        Ok(out)
    }
}
