//! A fake node behind the traits of the APIs, for the tests of the frontends, the sources and the server.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]
#![allow(
    missing_docs,
    reason = "the fields are named after what they record or return"
)]

pub mod lines;
pub mod stored_lines;
pub mod traces;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use parking_lot::Mutex;
use quorate_api::*;
use quorate_backend::Apis;
use quorate_dashboards_api::{
    Annotation, AnnotationChange, AnnotationFilter, DashboardApi, Report, Saved, Summary,
};
use quorate_ingest::{Batch, DecodeLimits, Pace};
use quorate_promql::value::Value;
use quorate_proto::{ErrorCode, v1};
use quorate_ruler_api::{EvaluationSettings, RulerApi, RulerRequest, RulerResponse};
use quorate_series::{Exemplar, Labels, Metadata, MetricType, SampleColumns, SeriesExemplars};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// The time of the fake's newest samples.
pub const NOW_MS: i64 = 1_700_000_000_123;

/// A write: the protocol, the tenant, and the samples of all series.
pub type Written = (&'static str, String, Vec<(i64, f64)>);

/// Computes the outcome of a write.
pub type OnWrite = Box<dyn Fn(&Caller, &Batch) -> WriteOutcome + Send + Sync>;

/// Records its requests, and returns the responses that a test has set.
#[derive(Default)]
pub struct Fake {
    pub batches: BatchPool,
    pub decode_limits: Option<DecodeLimits>,
    pub warnings: Vec<String>,
    pub writes: Mutex<Vec<Written>>,
    pub paces: Mutex<Vec<Pace>>,
    pub write_outcome: Mutex<WriteOutcome>,
    /// If this is set, it is used instead of `write_outcome`.
    pub on_write: Option<OnWrite>,
    pub traces: Arc<traces::FakeTraces>,
    pub asked: Mutex<Vec<String>>,
    pub query_outcome: Mutex<Option<Result<Value, ApiError>>>,
    /// While this is set, queries and writes wait until it is cancelled.
    pub hold: Mutex<Option<CancellationToken>>,
    /// Responses for the ruler to give. Each replaces the default, empty response of the same variant.
    pub watch_answers: Mutex<Vec<RulerResponse>>,
    pub pending: Mutex<Vec<String>>,
    /// If this is set, all requests fail with this error.
    pub failure: Mutex<Option<ApiError>>,
    /// If this is set, `raw_stream` takes it and returns an endless stream. The sender is dropped together with that
    /// stream, so that a test can see when this happens.
    pub streaming: Mutex<Option<oneshot::Sender<()>>>,
}

fn report() -> ReadReport {
    let shard = ShardRead {
        shard: 1,
        node: 2,
        applied_before: 7,
        applied_after: 9,
        staleness_ms: Some(0),
    };
    ReadReport {
        level: ReadLevel::Linearizable,
        shards: vec![shard],
    }
}

/// Returns a series with one value, followed by a stale marker.
fn series(job: &str) -> RawSeries {
    let mut samples = SampleColumns::new();
    samples.push(NOW_MS - 1_000, 1.5);
    samples.push(NOW_MS, f64::from_bits(0x7ff0_0000_0000_0002));
    RawSeries {
        labels: Labels::from_pairs([("__name__", "up"), ("job", job)]).unwrap(),
        samples,
    }
}

impl Fake {
    pub fn apis(self: &Arc<Self>) -> Apis {
        let fake = self.clone();
        Apis {
            write: self.clone(),
            pushgateway: self.clone(),
            query: self.clone(),
            admin: self.clone(),
            cluster: self.clone(),
            membership: self.clone(),
            backups: Arc::new(NoBackups),
            recovery: Arc::new(NoBackups),
            access: self.clone(),
            cleaning: self.clone(),
            scrape: Arc::new(NoScraping),
            traces: self.traces.clone(),
            lines: Arc::new(quorate_records_api::NoLines),
            analysis: Arc::new(quorate_analysis_api::NoAnalysis),
            dashboards: Arc::new(EmptyDashboard),
            ruler: self.clone(),
            pending: Arc::new(move || fake.pending.lock().clone()),
        }
    }

    async fn held(&self) {
        let hold = self.hold.lock().clone();
        if let Some(hold) = hold {
            hold.cancelled().await;
        }
    }

    async fn value(&self, request: String) -> Result<QueryResponse<Value>, ApiError> {
        self.held().await;
        let outcome = self.query_outcome.lock().clone();
        let value = outcome.unwrap_or(Ok(Value::Scalar {
            timestamp_ms: 1_500,
            value: 1e-7,
        }))?;
        self.answer(request, value).await
    }

    fn ask<T>(&self, request: String, value: T) -> Result<T, ApiError> {
        self.asked.lock().push(request);
        match &*self.failure.lock() {
            Some(error) => Err(error.clone()),
            None => Ok(value),
        }
    }

    fn answer<T: Send + 'static>(
        &self,
        request: String,
        value: T,
    ) -> BoxFuture<'_, Result<QueryResponse<T>, ApiError>> {
        let answer = self.ask(request, value).map(|value| QueryResponse {
            value,
            warnings: self.warnings.clone(),
            infos: vec![],
            report: report(),
            memory: quorate_api::Reserved::default(),
            cost: QueryCost {
                samples: 12,
                ..QueryCost::default()
            },
        });
        Box::pin(std::future::ready(answer))
    }

    fn done<T: Send + 'static>(&self, request: String, value: T) -> BoxFuture<'_, Result<T, ApiError>> {
        Box::pin(std::future::ready(self.ask(request, value)))
    }
}

impl WriteApi for Fake {
    fn batch(&self) -> Result<LentBatch, ApiError> {
        Ok(self.batches.lend())
    }
    fn decode_limits(&self, _: &str) -> DecodeLimits {
        self.decode_limits.clone().unwrap_or(DecodeLimits::DEFAULT)
    }
    fn store<'a>(
        &'a self,
        protocol: &'static str,
        caller: &'a Caller,
        batch: &'a Batch,
    ) -> BoxFuture<'a, WriteOutcome> {
        Box::pin(async move {
            self.held().await;
            let samples = batch.timestamps().iter().zip(batch.values());
            let samples = samples.map(|(t, v)| (*t, *v)).collect();
            let write = (protocol, caller.tenant.to_string(), samples);
            self.writes.lock().push(write);
            self.paces.lock().push(batch.pace());
            match &self.on_write {
                Some(on_write) => on_write(caller, batch),
                None => self.write_outcome.lock().clone(),
            }
        })
    }
}

impl AdminApi for Fake {
    fn check(&self) -> Result<(), ApiError> {
        Ok(())
    }
    fn delete_series(&self, caller: Caller, params: DeleteParams) -> BoxFuture<'_, Result<(), ApiError>> {
        self.done(format!("{} {params:?}", caller.tenant), ())
    }
    fn clean_tombstones(&self, caller: Caller) -> BoxFuture<'_, Result<Vec<String>, ApiError>> {
        self.done(format!("{} clean", caller.tenant), Vec::new())
    }
}

impl ClusterApi for Fake {
    fn node(&self) -> u64 {
        3
    }
    fn status(&self) -> Result<ClusterStatus, ApiError> {
        let group = GroupStatus {
            group: 1,
            leader_node: Some(2),
            ..GroupStatus::default()
        };
        let status = ClusterStatus {
            cluster_id: "c".into(),
            ring_epoch: 4,
            nodes: vec![],
            groups: vec![group],
            format_level: 1,
            highest_format_level: 2,
        };
        self.ask("status".into(), status)
    }
    fn overview(&self) -> BoxFuture<'_, Result<Arc<Overview>, ApiError>> {
        Box::pin(async { Err(ApiError::new(ErrorCode::NotFound, "the fake has none")) })
    }
    fn health(&self) -> BoxFuture<'_, Result<v1::ClusterHealth, ApiError>> {
        let health = v1::ClusterHealth {
            node: 3,
            ..v1::ClusterHealth::default()
        };
        self.done("health".into(), health)
    }
    fn check_stop(
        &self,
        nodes: std::collections::BTreeSet<u64>,
    ) -> BoxFuture<'_, Result<v1::CheckStopResponse, ApiError>> {
        self.done(format!("check_stop {nodes:?}"), v1::CheckStopResponse::default())
    }
    fn checksums(&self, groups: Vec<u32>) -> BoxFuture<'_, Result<Vec<GroupChecksum>, ApiError>> {
        self.done(format!("checksums {groups:?}"), vec![])
    }
    fn head_stats(&self, tenant: Arc<str>, limit: usize) -> BoxFuture<'_, Result<HeadStats, ApiError>> {
        self.done(format!("head_stats {tenant} {limit}"), HeadStats::default())
    }
    fn cardinality(&self, tenant: Arc<str>, limit: usize) -> BoxFuture<'_, Result<Cardinality, ApiError>> {
        self.done(format!("cardinality {tenant} {limit}"), Cardinality::default())
    }
    fn transfer_leader(&self, group: u32, to_node: u64) -> BoxFuture<'_, Result<(), ApiError>> {
        self.done(format!("transfer_leader {group} {to_node}"), ())
    }
    fn limits(&self, tenant: Option<&str>) -> Result<LimitsInForce, ApiError> {
        let limit = LimitValue {
            limit: &LIMITS[1],
            value: 5,
            own: tenant.is_some(),
        };
        let limits = LimitsInForce {
            limits: vec![limit],
            tenants: vec!["t".into()],
        };
        self.ask(format!("limits {tenant:?}"), limits)
    }
    fn set_limits(&self, changes: LimitChanges, _: Change) -> BoxFuture<'_, Result<LimitsInForce, ApiError>> {
        self.asked.lock().push(format!("{changes:?}"));
        Box::pin(std::future::ready(self.limits(changes.tenant.as_deref())))
    }
    fn finalize(&self) -> BoxFuture<'_, Result<u32, ApiError>> {
        self.done("finalize".into(), 2)
    }
}

impl AccessApi for Fake {
    fn open_session(&self, _: Session, _: [u8; 32], _: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(std::future::ready(Ok(())))
    }
    fn sessions(&self) -> Result<Vec<Session>, ApiError> {
        Ok(Vec::new())
    }
    fn end_sessions(&self, which: Sessions, _: Change) -> BoxFuture<'_, Result<usize, ApiError>> {
        self.asked.lock().push(format!("end {which:?}"));
        Box::pin(std::future::ready(Ok(1)))
    }
    fn create_token(&self, new: NewToken, _: Change) -> BoxFuture<'_, Result<(Token, String), ApiError>> {
        let token = Token {
            id: "id".into(),
            name: new.name,
            scopes: new.scopes,
            created_ms: 1,
            expires_ms: 2,
        };
        Box::pin(std::future::ready(Ok((token, "qrt_id_secret".into()))))
    }
    fn tokens(&self) -> Result<Vec<Token>, ApiError> {
        Ok(Vec::new())
    }
    fn add_user(&self, _: NewUser, _: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(std::future::ready(Ok(())))
    }
    fn users(&self) -> Result<Vec<User>, ApiError> {
        Ok(Vec::new())
    }
    fn remove_user(&self, _: String, _: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(std::future::ready(Ok(())))
    }
    fn record(&self, by: &Grant, what: String) -> BoxFuture<'_, Result<(), ApiError>> {
        self.asked.lock().push(format!("{}: {what}", by.who));
        Box::pin(std::future::ready(Ok(())))
    }
    fn refusals(&self) -> BoxFuture<'_, Vec<RefusedBy>> {
        Box::pin(async { Vec::new() })
    }
    fn changes(&self) -> Result<Vec<Change>, ApiError> {
        Ok(Vec::new())
    }
    fn revoke_token(&self, id: String, _: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        self.asked.lock().push(format!("revoke {id}"));
        Box::pin(std::future::ready(Ok(())))
    }
}

impl QueryApi for Fake {
    fn instant(
        &self,
        caller: Caller,
        params: InstantParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Value>, ApiError>> {
        Box::pin(self.value(format!("{} {params:?}", caller.tenant)))
    }
    fn range(
        &self,
        caller: Caller,
        params: RangeParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Value>, ApiError>> {
        Box::pin(self.value(format!("{} {params:?}", caller.tenant)))
    }
    fn raw(
        &self,
        _: Caller,
        params: RawParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<RawSeries>>, ApiError>> {
        let request = format!("{:?} {} {}", params.matchers, params.start_ms, params.end_ms);
        let mut present = series("b");
        present.samples.timestamps.pop();
        present.samples.values.pop();
        self.answer(request, vec![series("a"), present])
    }
    /// Returns two parts. If `streaming` is set, returns an endless stream instead, so that a test can see when it is
    /// dropped.
    fn raw_stream(&self, _: Caller, params: RawParams) -> BoxStream<'static, Result<RawPart, ApiError>> {
        let request = format!("{:?} {} {}", params.matchers, params.start_ms, params.end_ms);
        let part = |job: &str, report| RawPart {
            series: vec![series(job)],
            report,
        };
        if let Err(error) = self.ask(request, ()) {
            return stream::iter([Ok(part("a", None)), Err(error)]).boxed();
        }
        match self.streaming.lock().take() {
            Some(held) => stream::repeat_with(move || {
                let _held = &held;
                Ok(part("a", None))
            })
            .boxed(),
            None => stream::iter([Ok(part("a", None)), Ok(part("b", Some(report())))]).boxed(),
        }
    }
    fn exemplars(
        &self,
        caller: Caller,
        params: ExemplarParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<SeriesExemplars>>, ApiError>> {
        let request = format!("{} {params:?}", caller.tenant);
        let exemplar = |timestamp_ms, value, trace: &str| Exemplar {
            timestamp_ms,
            value,
            labels: Labels::from_pairs([("trace_id", trace)]).unwrap(),
        };
        let found = SeriesExemplars {
            labels: Labels::from_pairs([("__name__", "up"), ("job", "a")]).unwrap(),
            exemplars: vec![
                exemplar(NOW_MS, 0.25, "x\"y"),
                exemplar(NOW_MS + 877, f64::INFINITY, "z"),
            ],
        };
        self.answer(request, vec![found])
    }
    fn metadata(
        &self,
        caller: Caller,
        params: MetadataParams,
    ) -> BoxFuture<'_, Result<QueryResponse<BTreeMap<String, Metadata>>, ApiError>> {
        let request = format!("{} {params:?}", caller.tenant);
        let family = |name: &str, kind, help: &str| {
            let help = help.to_owned();
            let unit = "s".to_owned();
            (name.to_owned(), Metadata { kind, help, unit })
        };
        let found = [
            family("a", MetricType::Counter, "Says \"a\"."),
            family("b", MetricType::GaugeHistogram, ""),
        ];
        let first = found.into_iter().take(params.max_results.unwrap_or(usize::MAX));
        self.answer(request, first.collect())
    }
    fn series(
        &self,
        _: Caller,
        params: MetaParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<Labels>>, ApiError>> {
        let found = ["a", "b", "c"].map(|job| series(job).labels);
        self.answer(format!("{params:?}"), found.into())
    }
    fn label_names(
        &self,
        _: Caller,
        params: MetaParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<String>>, ApiError>> {
        self.answer(format!("{params:?}"), vec!["__name__".into(), "job".into()])
    }
    fn label_values(
        &self,
        _: Caller,
        name: String,
        params: MetaParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<String>>, ApiError>> {
        self.answer(format!("{name} {params:?}"), vec![name])
    }
}

impl MembershipApi for Fake {
    fn status(&self) -> BoxFuture<'_, Result<v1::MembershipStatus, ApiError>> {
        let reason = v1::replica_move::Reason::Repair.into();
        let status = v1::MembershipStatus {
            members: vec![v1::Member {
                state: v1::member::State::Active.into(),
                healing: Some(v1::Healing {
                    state: v1::healing::State::Rebuilding.into(),
                    message: "its replicas are being rebuilt".into(),
                }),
                ..Default::default()
            }],
            groups: vec![Default::default()],
            moves: vec![v1::ReplicaMove {
                reason,
                step: v1::replica_move::Step::Copying.into(),
                ..Default::default()
            }],
            leader_moves: vec![Default::default()],
            scrubs: vec![Default::default()],
            blocked: vec![v1::BlockedMove {
                reason,
                ..Default::default()
            }],
            ..Default::default()
        };
        self.done("membership".into(), status)
    }

    fn is_changing(&self) -> bool {
        true
    }

    fn endpoints(&self) -> Result<Vec<v1::NodeEndpoint>, ApiError> {
        self.ask("endpoints".into(), Vec::new())
    }

    fn plan(&self, change: v1::PlanMovesRequest) -> BoxFuture<'_, Result<v1::MembershipStatus, ApiError>> {
        self.done(format!("{change:?}"), Default::default())
    }

    fn change(&self, _: MembershipChange, record: Change) -> BoxFuture<'_, Result<u64, ApiError>> {
        self.done(record.what, 1)
    }
}

impl CleaningApi for Fake {
    fn apply(&self, _: String, _: String, _: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async { Ok(()) })
    }

    fn describe(&self, _: &str) -> Result<v1::GetCleaningResponse, ApiError> {
        Ok(Default::default())
    }
}

impl PushgatewayApi for Fake {
    fn change<'a>(
        &'a self,
        _: &'a Caller,
        key: GroupingKey,
        _: Option<GroupPush<'a>>,
    ) -> BoxFuture<'a, Result<WriteReport, ApiError>> {
        self.asked.lock().push(format!("{key:?}"));
        let outcome = self.write_outcome.lock().clone();
        Box::pin(async { outcome.failure.map_or(Ok(outcome.report), Err) })
    }

    fn groups<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<Vec<PushedGroup>, ApiError>> {
        Box::pin(async { Ok(Vec::new()) })
    }
}

/// A fake that responds with one dashboard without panels, whatever it is asked.
struct EmptyDashboard;

impl DashboardApi for EmptyDashboard {
    fn list<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<Vec<Summary>, ApiError>> {
        Box::pin(async { Ok(vec![Summary::default()]) })
    }

    fn get<'a>(&'a self, _: &'a str, _: &'a str) -> BoxFuture<'a, Result<(Summary, String), ApiError>> {
        Box::pin(async { Ok((Summary::default(), "{}".to_owned())) })
    }

    fn versions<'a>(&'a self, tenant: &'a str, _: &'a str) -> BoxFuture<'a, Result<Vec<Summary>, ApiError>> {
        self.list(tenant)
    }

    fn version<'a>(
        &'a self,
        tenant: &'a str,
        uid: &'a str,
        _: u64,
    ) -> BoxFuture<'a, Result<(Summary, String), ApiError>> {
        self.get(tenant, uid)
    }

    fn annotations<'a>(
        &'a self,
        _: &'a str,
        _: AnnotationFilter,
    ) -> BoxFuture<'a, Result<Vec<Annotation>, ApiError>> {
        Box::pin(async { Ok(vec![Annotation::default()]) })
    }

    fn annotate<'a>(&'a self, _: &'a Grant, _: AnnotationChange) -> BoxFuture<'a, Result<u64, ApiError>> {
        Box::pin(async { Ok(1) })
    }

    fn check<'a>(&'a self, _: &'a str, _: &'a str) -> BoxFuture<'a, Result<Report, ApiError>> {
        Box::pin(std::future::ready(Ok(Report {
            uid: String::new(),
            title: String::new(),
            panels: 0,
            shown: 0,
            problems: Vec::new(),
            warnings: Vec::new(),
            classic: None,
        })))
    }

    fn save<'a>(
        &'a self,
        by: &'a Grant,
        json: &'a str,
        _: Option<u64>,
    ) -> BoxFuture<'a, Result<Saved, ApiError>> {
        Box::pin(async {
            Ok(Saved {
                summary: Summary::default(),
                report: self.check(&by.tenant, json).await?,
                is_changed: false,
            })
        })
    }

    fn delete<'a>(&'a self, _: &'a Grant, _: &'a str, _: Option<u64>) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async { Ok(()) })
    }
}

impl RulerApi for Fake {
    fn evaluation_settings(&self, _: &str, _: &quorate_alerting::rules::RuleGroup) -> EvaluationSettings {
        EvaluationSettings {
            interval_ms: 60_000,
            ..EvaluationSettings::default()
        }
    }

    fn ask(&self, tenant: Arc<str>, request: RulerRequest) -> BoxFuture<'_, Result<RulerResponse, ApiError>> {
        use RulerRequest::{Alerts, Config, Events, RuleGroups, Rules, Silences};
        let answer = match &request {
            Rules | RuleGroups => RulerResponse::Rules(Vec::new()),
            Alerts => RulerResponse::Alerts(Vec::new()),
            Silences => RulerResponse::Silences(BTreeMap::new()),
            Events => RulerResponse::Events(Vec::new()),
            Config | RulerRequest::ConfigWithRevision => RulerResponse::Config(None),
            RulerRequest::Health => RulerResponse::Health(None),
            RulerRequest::Counts => RulerResponse::Counts(Default::default()),
            RulerRequest::OnCall => RulerResponse::OnCall(Default::default()),
            RulerRequest::Calendar(_) => RulerResponse::Calendar(None),
            RulerRequest::Acknowledge(_) | RulerRequest::AcknowledgeFor(..) => RulerResponse::Acknowledged {
                matched: 1,
                changed: 1,
            },
            _ => RulerResponse::Done,
        };
        let given = self.watch_answers.lock();
        let same_kind =
            |given: &&RulerResponse| std::mem::discriminant(*given) == std::mem::discriminant(&answer);
        let answer = match given.iter().find(same_kind).cloned().unwrap_or(answer) {
            RulerResponse::Config(source) if request != Config => {
                RulerResponse::ConfigWithRevision(source, None)
            }
            answer => answer,
        };
        self.asked.lock().push(format!("{tenant}: {request:?}"));
        Box::pin(std::future::ready(Ok(answer)))
    }
}
