//! A node's life from outside: it listens before it is ready and stops in order on SIGTERM. One test
//! only, because signals and the panic hook are the process's.

#![expect(clippy::unwrap_used, reason = "helpers of a test fail it")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, StreamExt as _};
use quorate_api::*;
use quorate_config::{Config, Loaded};
use quorate_ingest::{Batch, DecodeLimits};
use quorate_node::server::{Core, Kind, Start, run};
use quorate_proto::ErrorCode;
use quorate_query::value::Value;
use quorate_series::{Labels, Metadata, SeriesExemplars};
use tokio::sync::mpsc::UnboundedSender;
use tokio_util::sync::CancellationToken;

/// A core that stores nothing and tells of its phases.
struct Hollow {
    phases: UnboundedSender<&'static str>,
}

fn absent<T>() -> Result<T, ApiError> {
    Err(ApiError::new(ErrorCode::NoLeader, "there is nothing here"))
}

fn nothing<T: Send + 'static>() -> BoxFuture<'static, Result<T, ApiError>> {
    Box::pin(async { absent() })
}

impl WriteApi for Hollow {
    fn batch(&self) -> Result<LentBatch, ApiError> {
        absent()
    }
    fn decode_limits(&self, _: &str) -> DecodeLimits {
        DecodeLimits::DEFAULT
    }
    fn store<'a>(&'a self, _: &'static str, _: &'a Caller, _: &'a Batch) -> BoxFuture<'a, WriteOutcome> {
        Box::pin(async { WriteOutcome::default() })
    }
}

impl AdminApi for Hollow {
    fn check(&self) -> Result<(), ApiError> {
        Ok(())
    }
    fn delete_series(&self, _: Caller, _: DeleteParams) -> BoxFuture<'_, Result<(), ApiError>> {
        nothing()
    }
}

impl QueryApi for Hollow {
    fn instant(&self, _: Caller, _: InstantParams) -> BoxFuture<'_, Result<Answer<Value>, ApiError>> {
        nothing()
    }
    fn range(&self, _: Caller, _: RangeParams) -> BoxFuture<'_, Result<Answer<Value>, ApiError>> {
        nothing()
    }
    fn raw(&self, _: Caller, _: RawParams) -> BoxFuture<'_, Result<Answer<Vec<RawSeries>>, ApiError>> {
        nothing()
    }
    fn raw_stream(&self, _: Caller, _: RawParams) -> BoxStream<'static, Result<RawPart, ApiError>> {
        futures_util::stream::empty().boxed()
    }
    fn exemplars(
        &self,
        _: Caller,
        _: ExemplarParams,
    ) -> BoxFuture<'_, Result<Answer<Vec<SeriesExemplars>>, ApiError>> {
        nothing()
    }
    fn metadata(
        &self,
        _: Caller,
        _: MetadataParams,
    ) -> BoxFuture<'_, Result<Answer<BTreeMap<String, Metadata>>, ApiError>> {
        nothing()
    }
    fn series(&self, _: Caller, _: MetaParams) -> BoxFuture<'_, Result<Answer<Vec<Labels>>, ApiError>> {
        nothing()
    }
    fn label_names(&self, _: Caller, _: MetaParams) -> BoxFuture<'_, Result<Answer<Vec<String>>, ApiError>> {
        nothing()
    }
    fn label_values(
        &self,
        _: Caller,
        _: String,
        _: MetaParams,
    ) -> BoxFuture<'_, Result<Answer<Vec<String>>, ApiError>> {
        nothing()
    }
}

impl ClusterApi for Hollow {
    fn node(&self) -> u64 {
        1
    }
    fn status(&self) -> Result<ClusterStatus, ApiError> {
        absent()
    }
    fn overview(&self) -> BoxFuture<'_, Result<Arc<Overview>, ApiError>> {
        nothing()
    }
    fn checksums(&self, _: Vec<u32>) -> BoxFuture<'_, Result<Vec<GroupChecksum>, ApiError>> {
        nothing()
    }
    fn head_stats(&self, _: Arc<str>, _: usize) -> BoxFuture<'_, Result<HeadStats, ApiError>> {
        nothing()
    }
    fn cardinality(&self, _: Arc<str>, _: usize) -> BoxFuture<'_, Result<Cardinality, ApiError>> {
        nothing()
    }
    fn transfer_leader(&self, _: u32, _: u64) -> BoxFuture<'_, Result<(), ApiError>> {
        nothing()
    }
    fn limits(&self, _: Option<&str>) -> Result<LimitsInForce, ApiError> {
        absent()
    }
    fn set_limits(&self, _: LimitChanges, _: Change) -> BoxFuture<'_, Result<LimitsInForce, ApiError>> {
        nothing()
    }
    fn finalize(&self) -> BoxFuture<'_, Result<u32, ApiError>> {
        nothing()
    }
}

impl AccessApi for Hollow {
    fn create_token(&self, _: NewToken, _: Change) -> BoxFuture<'_, Result<(Token, String), ApiError>> {
        unreachable!("nobody asks")
    }
    fn tokens(&self) -> Result<Vec<Token>, ApiError> {
        unreachable!("nobody asks")
    }
    fn add_user(&self, _: NewUser, _: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        unreachable!("nobody asks")
    }
    fn users(&self) -> Result<Vec<User>, ApiError> {
        unreachable!("nobody asks")
    }
    fn remove_user(&self, _: String, _: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        unreachable!("nobody asks")
    }
    fn record(&self, _: &Grant, _: String) -> BoxFuture<'_, Result<(), ApiError>> {
        unreachable!("nobody asks")
    }
    fn refusals(&self) -> BoxFuture<'_, Vec<quorate_api::RefusedBy>> {
        Box::pin(async { Vec::new() })
    }
    fn changes(&self) -> Result<Vec<Change>, ApiError> {
        unreachable!("nobody asks")
    }
    fn revoke_token(&self, _: String, _: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        unreachable!("nobody asks")
    }
}

impl quorate_api::CleaningApi for Hollow {
    fn apply(&self, _: String, _: String, _: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async { Ok(()) })
    }

    fn describe(&self, _: &str) -> Result<quorate_proto::v1::GetCleaningResponse, ApiError> {
        Ok(Default::default())
    }
}

impl quorate_api::PushgatewayApi for Hollow {
    fn change<'a>(
        &'a self,
        _: &'a Caller,
        _: quorate_api::GroupingKey,
        _: Option<quorate_api::GroupPush<'a>>,
    ) -> BoxFuture<'a, Result<quorate_api::WriteReport, ApiError>> {
        Box::pin(async { Ok(Default::default()) })
    }

    fn groups<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<Vec<quorate_api::PushedGroup>, ApiError>> {
        Box::pin(async { Ok(Vec::new()) })
    }
}

impl quorate_api::ScrapeApi for Hollow {
    fn apply(&self, _: String, _: String, _: Change) -> BoxFuture<'_, Result<Vec<String>, ApiError>> {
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

impl WatchApi for Hollow {
    fn ask(&self, _: Arc<str>, _: WatchRequest) -> BoxFuture<'_, Result<WatchAnswer, ApiError>> {
        unreachable!("nobody asks")
    }
}

impl Core for Hollow {
    fn apis(&self) -> Apis {
        let own = Arc::new(Hollow {
            phases: self.phases.clone(),
        });
        Apis {
            write: own.clone(),
            pushgateway: own.clone(),
            query: own.clone(),
            admin: own.clone(),
            pending: Arc::new(Vec::new),
            cluster: own.clone(),
            access: own.clone(),
            cleaning: own.clone(),
            scrape: own.clone(),
            watch: own,
        }
    }
    fn stop_taking(&self) -> BoxFuture<'_, ()> {
        self.phases.send("stop_taking").unwrap();
        Box::pin(async {})
    }
    fn hand_over(&self) -> BoxFuture<'_, ()> {
        self.phases.send("hand_over").unwrap();
        Box::pin(async {})
    }
    fn flush(&self) -> BoxFuture<'_, Result<(), String>> {
        self.phases.send("flush").unwrap();
        Box::pin(async { Ok(()) })
    }
    fn close(&self) -> BoxFuture<'_, Result<(), String>> {
        self.phases.send("close").unwrap();
        Box::pin(async { Ok(()) })
    }
    fn still_pending(&self) -> Vec<String> {
        Vec::new()
    }
}

fn loaded(http_listen: std::net::SocketAddr) -> Loaded {
    let grpc_listen = "127.0.0.1:0".parse().unwrap();
    let config = Config {
        node_id: 1,
        replication_factor: 1,
        http_listen,
        grpc_listen,
        ..Config::default()
    };
    Loaded {
        config,
        origins: Default::default(),
        warnings: Vec::new(),
    }
}

async fn status(url: String) -> (u16, String) {
    let call = move || {
        let agent: ureq::Agent = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .timeout_global(Some(Duration::from_secs(20)))
            .build()
            .into();
        let mut response = agent.get(url).call().unwrap();
        (
            response.status().as_u16(),
            response.body_mut().read_to_string().unwrap(),
        )
    };
    tokio::task::spawn_blocking(call).await.unwrap()
}

#[tokio::test]
async fn listens_at_once_and_stops_in_order() {
    let (phases, mut seen) = tokio::sync::mpsc::unbounded_channel();
    let (address, listening) = tokio::sync::oneshot::channel();
    let go_on = CancellationToken::new();
    let server = tokio::spawn({
        let go_on = go_on.clone();
        run(
            loaded("127.0.0.1:0".parse().unwrap()),
            async move |start: Start| {
                address.send(start.http_address).unwrap();
                start
                    .tasks
                    .spawn("ticker", Kind::Essential, async |stop: CancellationToken| {
                        stop.cancelled().await;
                        Ok(())
                    });
                go_on.cancelled().await;
                Ok(Arc::new(Hollow { phases }) as Arc<dyn Core>)
            },
        )
    });
    let address = listening.await.unwrap();
    let url = |path: &str| format!("http://{address}{path}");

    assert_eq!(status(url("/-/healthy")).await.0, 200);
    let (code, text) = status(url("/-/ready")).await;
    assert_eq!((code, text.as_str()), (503, "quorate is not ready:\nstarting\n"));
    assert_eq!(status(url("/api/v1/query?query=1")).await.0, 503);

    go_on.cancel();
    while status(url("/-/ready")).await.0 != 200 {
        tokio::task::yield_now().await;
    }
    assert!(
        status(url("/api/v1/query?query=1"))
            .await
            .1
            .contains("there is nothing here")
    );

    rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::TERM).unwrap();
    let ended = tokio::time::timeout(Duration::from_secs(30), server)
        .await
        .unwrap();
    ended.unwrap().unwrap();
    let mut order = Vec::new();
    while let Some(phase) = seen.recv().await {
        order.push(phase);
    }
    assert_eq!(order, ["stop_taking", "hand_over", "flush", "close"]);

    // A query may outlive all that, and finds no runtime any more. The process ends in order all the same.
    let late = std::thread::spawn(|| panic!("there is no reactor running"));
    assert!(late.join().is_err());
}
