//! A made-up node behind the traits.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, StreamExt as _};
use parking_lot::Mutex;
use quorate_api::*;
use quorate_ingest::{Batch, DecodeLimits};
use quorate_proto::ErrorCode;
use quorate_query::value::Value;
use quorate_series::{Exemplar, Labels, Metadata, MetricType, SampleColumns, SeriesExemplars};
use tokio_util::sync::CancellationToken;

use super::NOW_MS;

/// A write: the protocol, the tenant, and the samples of all series.
pub(super) type Written = (&'static str, String, Vec<(i64, f64)>);

/// Remembers what it was asked and answers what it was told to.
#[derive(Default)]
pub(super) struct Fake {
    pub(super) batches: BatchPool,
    pub(super) writes: Mutex<Vec<Written>>,
    pub(super) asked: Mutex<Vec<String>>,
    pub(super) write_outcome: Mutex<WriteOutcome>,
    pub(super) query_outcome: Mutex<Option<Result<Value, ApiError>>>,
    /// Queries and writes wait for it when it is set.
    pub(super) hold: Mutex<Option<CancellationToken>>,
    pub(super) pending: Mutex<Vec<String>>,
}

impl Fake {
    async fn held(&self) {
        let hold = self.hold.lock().clone();
        if let Some(hold) = hold {
            hold.cancelled().await;
        }
    }

    fn asked<T>(&self, question: String, value: T) -> Result<Answer<T>, ApiError> {
        self.asked.lock().push(question);
        let shard = ShardRead {
            shard: 1,
            node: 2,
            applied_before: 7,
            applied_after: 9,
            staleness_ms: Some(0),
        };
        let report = ReadReport {
            level: ReadLevel::Linearizable,
            shards: vec![shard],
        };
        Ok(Answer {
            value,
            warnings: vec![],
            infos: vec![],
            report,
            cost: QueryCost {
                samples: 12,
                ..QueryCost::default()
            },
        })
    }

    async fn value(&self, question: String) -> Result<Answer<Value>, ApiError> {
        self.held().await;
        let outcome = self.query_outcome.lock().clone();
        let value = outcome.unwrap_or(Ok(Value::Scalar {
            timestamp_ms: 1_500,
            value: 1e-7,
        }))?;
        self.asked(question, value)
    }
}

impl WriteApi for Fake {
    fn batch(&self) -> Result<LentBatch, ApiError> {
        Ok(self.batches.lend())
    }
    fn decode_limits(&self, _: &str) -> DecodeLimits {
        DecodeLimits::DEFAULT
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
            self.write_outcome.lock().clone()
        })
    }
}

impl AdminApi for Fake {
    fn check(&self) -> Result<(), ApiError> {
        Ok(())
    }
    fn delete_series(&self, caller: Caller, params: DeleteParams) -> BoxFuture<'_, Result<(), ApiError>> {
        self.asked.lock().push(format!("{} {params:?}", caller.tenant));
        Box::pin(std::future::ready(Ok(())))
    }
}

impl ClusterApi for Fake {
    fn node(&self) -> u64 {
        1
    }
    fn status(&self) -> Result<ClusterStatus, ApiError> {
        absent()
    }
    fn overview(&self) -> BoxFuture<'_, Result<Arc<Overview>, ApiError>> {
        Box::pin(async { absent() })
    }
    fn checksums(&self, _: Vec<u32>) -> BoxFuture<'_, Result<Vec<GroupChecksum>, ApiError>> {
        Box::pin(async { absent() })
    }
    fn head_stats(&self, _: Arc<str>, _: usize) -> BoxFuture<'_, Result<HeadStats, ApiError>> {
        Box::pin(async { Ok(HeadStats::default()) })
    }
    fn cardinality(&self, _: Arc<str>, _: usize) -> BoxFuture<'_, Result<Cardinality, ApiError>> {
        Box::pin(async { absent() })
    }
    fn transfer_leader(&self, _: u32, _: u64) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async { absent() })
    }
    fn limits(&self, _: Option<&str>) -> Result<LimitsInForce, ApiError> {
        absent()
    }
    fn set_limits(&self, _: LimitChanges, _: Change) -> BoxFuture<'_, Result<LimitsInForce, ApiError>> {
        Box::pin(async { absent() })
    }
    fn finalize(&self) -> BoxFuture<'_, Result<u32, ApiError>> {
        Box::pin(async { absent() })
    }
}

/// What this frontend doesn't ask for yet.
fn absent<T>() -> Result<T, ApiError> {
    Err(ApiError::new(ErrorCode::NotFound, "the fake has none"))
}

impl AccessApi for Fake {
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
    fn refusals(&self) -> BoxFuture<'_, Vec<quorate_api::RefusedBy>> {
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
    ) -> BoxFuture<'_, Result<Answer<Value>, ApiError>> {
        Box::pin(self.value(format!("{} {params:?}", caller.tenant)))
    }
    fn range(&self, caller: Caller, params: RangeParams) -> BoxFuture<'_, Result<Answer<Value>, ApiError>> {
        Box::pin(self.value(format!("{} {params:?}", caller.tenant)))
    }
    fn raw(&self, _: Caller, params: RawParams) -> BoxFuture<'_, Result<Answer<Vec<RawSeries>>, ApiError>> {
        Box::pin(async move {
            let question = format!("{:?} {} {}", params.matchers, params.start_ms, params.end_ms);
            let mut samples = SampleColumns::new();
            samples.push(NOW_MS - 1_000, 1.5);
            samples.push(NOW_MS, f64::from_bits(0x7ff0_0000_0000_0002));
            let series = |job: &str, samples: &SampleColumns| RawSeries {
                labels: Labels::from_pairs([("__name__", "up"), ("job", job)]).unwrap(),
                samples: samples.clone(),
            };
            let gone = series("a", &samples);
            samples.timestamps.pop();
            samples.values.pop();
            self.asked(question, vec![gone, series("b", &samples)])
        })
    }
    fn raw_stream(&self, _: Caller, _: RawParams) -> BoxStream<'static, Result<RawPart, ApiError>> {
        futures_util::stream::empty().boxed()
    }
    fn exemplars(
        &self,
        caller: Caller,
        params: ExemplarParams,
    ) -> BoxFuture<'_, Result<Answer<Vec<SeriesExemplars>>, ApiError>> {
        let question = format!("{} {params:?}", caller.tenant);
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
        Box::pin(async move { self.asked(question, vec![found]) })
    }
    fn metadata(
        &self,
        caller: Caller,
        params: MetadataParams,
    ) -> BoxFuture<'_, Result<Answer<BTreeMap<String, Metadata>>, ApiError>> {
        let question = format!("{} {params:?}", caller.tenant);
        let family = |name: &str, kind, help: &str| {
            let (help, unit) = (help.to_owned(), "s".to_owned());
            (name.to_owned(), Metadata { kind, help, unit })
        };
        let found = [
            family("a", MetricType::Counter, "Says \"a\"."),
            family("b", MetricType::GaugeHistogram, ""),
        ];
        Box::pin(async move { self.asked(question, found.into()) })
    }
    fn series(&self, _: Caller, params: MetaParams) -> BoxFuture<'_, Result<Answer<Vec<Labels>>, ApiError>> {
        let series =
            ["a", "b", "c"].map(|job| Labels::from_pairs([("__name__", "up"), ("job", job)]).unwrap());
        Box::pin(async move { self.asked(format!("{params:?}"), series.to_vec()) })
    }
    fn label_names(
        &self,
        _: Caller,
        params: MetaParams,
    ) -> BoxFuture<'_, Result<Answer<Vec<String>>, ApiError>> {
        Box::pin(async move { self.asked(format!("{params:?}"), vec!["__name__".into(), "job".into()]) })
    }
    fn label_values(
        &self,
        _: Caller,
        name: String,
        params: MetaParams,
    ) -> BoxFuture<'_, Result<Answer<Vec<String>>, ApiError>> {
        Box::pin(async move { self.asked(format!("{name} {params:?}"), vec![name]) })
    }
}

impl quorate_api::CleaningApi for Fake {
    fn apply(&self, _: String, _: String, _: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async { Ok(()) })
    }

    fn describe(&self, _: &str) -> Result<quorate_proto::v1::GetCleaningResponse, ApiError> {
        Ok(Default::default())
    }
}

impl quorate_api::PushgatewayApi for Fake {
    fn change<'a>(
        &'a self,
        _: &'a Caller,
        key: quorate_api::GroupingKey,
        _: Option<quorate_api::GroupPush<'a>>,
    ) -> BoxFuture<'a, Result<quorate_api::WriteReport, ApiError>> {
        self.asked.lock().push(format!("{key:?}"));
        let outcome = self.write_outcome.lock().clone();
        Box::pin(async { outcome.failure.map_or(Ok(outcome.report), Err) })
    }

    fn groups<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<Vec<quorate_api::PushedGroup>, ApiError>> {
        Box::pin(async { Ok(Vec::new()) })
    }
}

impl quorate_api::ScrapeApi for Fake {
    fn apply(
        &self,
        _: String,
        _: String,
        _: quorate_api::Change,
    ) -> BoxFuture<'_, Result<Vec<String>, ApiError>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn config(&self, _: &str) -> Result<String, ApiError> {
        Ok(String::new())
    }

    fn jobs(&self, _: &str) -> Vec<String> {
        Vec::new()
    }

    fn targets<'a>(&'a self, _: &'a str) -> BoxFuture<'a, quorate_proto::v1::ListTargetsResponse> {
        Box::pin(async { Default::default() })
    }
}

impl WatchApi for Fake {
    fn ask(&self, tenant: Arc<str>, request: WatchRequest) -> BoxFuture<'_, Result<WatchAnswer, ApiError>> {
        use WatchRequest::{Alerts, Config, Events, Rules, Silences};
        let answer = match &request {
            Rules => WatchAnswer::Rules(Vec::new()),
            Alerts => WatchAnswer::Alerts(Vec::new()),
            Silences => WatchAnswer::Silences(BTreeMap::new()),
            Events => WatchAnswer::Events(Vec::new()),
            Config => WatchAnswer::Config(None),
            _ => WatchAnswer::Done,
        };
        self.asked.lock().push(format!("{tenant}: {request:?}"));
        Box::pin(std::future::ready(Ok(answer)))
    }
}
