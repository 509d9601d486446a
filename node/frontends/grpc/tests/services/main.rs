//! Tests the services as clients see them: over real sockets, with a fake node behind them.

#![expect(clippy::unwrap_used, reason = "helpers of a test fail it")]

mod access;
mod otlp;
mod traces;

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream;
use quorate_access::{AccessControl, NewSecret, Tls};
use quorate_api::{ApiError, BytesInFlight, Receipt, Refused, Token, WriteOutcome, WriteReport};
use quorate_config::Config;
use quorate_grpc::{Admission, Frontend, PublicGate};
use quorate_ingest::DecodeLimits;
use quorate_metrics::Metrics;
use quorate_promql::Features;
use quorate_proto::v1::cluster_client::ClusterClient;
use quorate_proto::v1::query_client::QueryClient;
use quorate_proto::v1::write_client::WriteClient;
use quorate_proto::v1::{self, instant_response};
use quorate_proto::{ErrorCode, RETRY_AFTER_MS, RETRY_AFTER_MS_HEADER, TENANT_HEADER, code_of};
use quorate_runtime::SystemClock;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::transport::{Channel, Endpoint, Server};
use tonic::{Code, Request, Status};

use quorate_fakes::{Fake, NOW_MS};

/// The timeout after which a test fails.
const TIMEOUT: Duration = Duration::from_secs(20);

struct Served {
    fake: Arc<Fake>,
    frontend: Frontend,
    access: Arc<AccessControl>,
    channel: Channel,
}

impl Served {
    /// A node that is still starting.
    async fn starting() -> Served {
        let frontend = Frontend {
            gate: PublicGate::default(),
            apis: Arc::default(),
            bytes_in_flight: BytesInFlight::new(1_000),
            metrics: Metrics::new(&Config::default()),
            write_timeout: TIMEOUT,
            naming: Arc::default(),
            features: Features::NONE,
            admits_everybody: false,
            clock: Arc::new(SystemClock),
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let config = Config::default();
        let access = AccessControl::new(
            &config,
            &Tls::none(),
            Arc::new(SystemClock),
            &Metrics::new(&config),
        );
        let server = Server::builder()
            .layer(Admission(access.clone()))
            .add_service(frontend.write(4 << 20))
            .add_service(frontend.otlp())
            .add_service(frontend.otlp_traces())
            .add_service(frontend.otlp_logs())
            .add_service(frontend.query())
            .add_service(frontend.cluster())
            .add_service(frontend.traces())
            .serve_with_incoming(TcpListenerStream::new(listener));
        tokio::spawn(server);
        let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
        Served {
            fake: Arc::new(Fake {
                decode_limits: Some(DecodeLimits {
                    max_series_per_request: 2,
                    ..DecodeLimits::DEFAULT
                }),
                warnings: vec!["look out".into()],
                ..Fake::default()
            }),
            frontend,
            access,
            channel: endpoint.connect().await.unwrap(),
        }
    }

    async fn up() -> Served {
        let served = Served::starting().await;
        assert!(served.frontend.apis.set(served.fake.apis()).is_ok());
        served
    }

    fn write(&self) -> WriteClient<Channel> {
        WriteClient::new(self.channel.clone())
    }

    fn query(&self) -> QueryClient<Channel> {
        QueryClient::new(self.channel.clone())
    }

    fn cluster(&self) -> ClusterClient<Channel> {
        ClusterClient::new(self.channel.clone())
    }

    fn fail(&self, error: ApiError) {
        *self.fake.failure.lock() = Some(error);
    }
}

fn write_request(sequence: u64, series: usize) -> v1::WriteRequest {
    let one = |at: usize| v1::TimeSeries {
        labels: vec![v1::Label {
            name: "__name__".into(),
            value: format!("m{at}"),
        }],
        samples: vec![v1::Sample {
            timestamp: 1_000,
            value: 1.5,
        }],
        ..v1::TimeSeries::default()
    };
    v1::WriteRequest {
        sequence,
        timeseries: (0..series).map(one).collect(),
        ..v1::WriteRequest::default()
    }
}

fn by_tenant<T>(tenant: &'static str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request
        .metadata_mut()
        .insert(TENANT_HEADER, tenant.parse().unwrap());
    request
}

fn wait_ms(status: &Status) -> Option<&str> {
    status.metadata().get(RETRY_AFTER_MS_HEADER)?.to_str().ok()
}

const RECEIPT: Receipt = Receipt {
    shard: 1,
    epoch: 2,
    term: 3,
    index: 4,
    samples: 5,
};

#[tokio::test]
async fn a_write_reaches_the_node_decoded_and_is_answered_with_receipts() {
    let served = Served::up().await;
    let refused = Refused {
        reason: "too_old",
        samples: 1,
        first: "that one".into(),
    };
    *served.fake.write_outcome.lock() = WriteOutcome {
        report: WriteReport {
            stored: 4,
            duplicates: 2,
            rejections: vec![refused],
            ..WriteReport::default()
        },
        receipts: vec![RECEIPT],
        failure: None,
    };
    let request = by_tenant("team-a", write_request(7, 2));
    let answer = served.write().write(request).await.unwrap().into_inner();
    let samples = vec![(1_000, 1.5); 2];
    assert_eq!(*served.fake.writes.lock(), [("grpc", "team-a".into(), samples)]);
    let expected = v1::WriteResponse {
        sequence: 7,
        receipts: vec![v1::Receipt {
            shard: 1,
            epoch: 2,
            term: 3,
            index: 4,
            samples: 5,
        }],
        samples_stored: 4,
        samples_duplicate: 2,
        rejections: vec![v1::Rejection {
            reason: "too_old".into(),
            samples: 1,
            first: "that one".into(),
        }],
        error: None,
    };
    assert_eq!(answer, expected);
    assert_eq!(served.frontend.bytes_in_flight.used(), 0);
}

#[tokio::test]
async fn writes_that_fail_say_how_and_when_to_come_back() {
    let served = Served::up().await;
    let mut client = served.write();
    let failed = |receipts, error| WriteOutcome {
        receipts,
        failure: Some(error),
        ..WriteOutcome::default()
    };
    let gone = ApiError::new(ErrorCode::NoQuorum, "2 of 3 replicas are gone");
    for (error, wait) in [
        (gone.clone(), RETRY_AFTER_MS.to_string()),
        (gone.clone().retry_after(2_001), "2001".into()),
    ] {
        *served.fake.write_outcome.lock() = failed(vec![], error);
        let status = client.write(write_request(1, 1)).await.unwrap_err();
        assert_eq!(
            (status.code(), code_of(&status)),
            (Code::Unavailable, ErrorCode::NoQuorum)
        );
        assert_eq!(status.message(), "2 of 3 replicas are gone");
        assert_eq!(wait_ms(&status), Some(&*wait));
    }
    // Part of the write is stored.
    *served.fake.write_outcome.lock() = failed(vec![RECEIPT], gone.retry_after(2_001));
    let answer = client.write(write_request(1, 1)).await.unwrap().into_inner();
    let error = answer.error.unwrap();
    assert_eq!((answer.receipts.len(), &*error.code), (1, "no_quorum"));
    assert_eq!((error.retryable, error.retry_after_ms), (true, 2_001));

    served.fake.writes.lock().clear();
    let status = client.write(write_request(1, 3)).await.unwrap_err();
    assert_eq!(
        code_of(&status),
        ErrorCode::TooLarge,
        "more series than the node takes"
    );
    let mut large = write_request(1, 1);
    large.timeseries[0].labels[0].value = "x".repeat(1_000);
    let status = client.write(large).await.unwrap_err();
    assert_eq!(
        code_of(&status),
        ErrorCode::Overloaded,
        "more bytes than may be in flight"
    );
    let status = client
        .write(by_tenant("a/b", write_request(1, 1)))
        .await
        .unwrap_err();
    assert_eq!((status.code(), wait_ms(&status)), (Code::InvalidArgument, None));
    assert!(served.fake.writes.lock().is_empty());
    assert_eq!(served.frontend.bytes_in_flight.used(), 0);
}

#[tokio::test]
async fn a_stream_of_writes_is_answered_until_the_node_stops() {
    let served = Served::up().await;
    let (send, requests) = mpsc::channel(4);
    for sequence in [8, 9] {
        send.send(write_request(sequence, 1)).await.unwrap();
    }
    let answers = served.write().write_stream(ReceiverStream::new(requests)).await;
    let mut answers = answers.unwrap().into_inner();
    for sequence in [8, 9] {
        assert_eq!(answers.message().await.unwrap().unwrap().sequence, sequence);
    }
    let gate = served.frontend.gate.clone();
    let closing = tokio::spawn(async move { gate.close().await });
    let status = answers.message().await.unwrap_err();
    assert_eq!(code_of(&status), ErrorCode::ShuttingDown);
    tokio::time::timeout(TIMEOUT, closing).await.unwrap().unwrap();
    let status = served.write().write(write_request(1, 1)).await.unwrap_err();
    assert_eq!(code_of(&status), ErrorCode::ShuttingDown);
}

/// The credential must be checked for each message, because an agent keeps its stream open for days.
#[tokio::test]
async fn a_revoked_token_ends_with_the_next_message_of_a_stream() {
    let served = Served::up().await;
    let secret = || {
        let secret = NewSecret::random();
        let token = Token {
            id: secret.id.clone(),
            name: "agent".into(),
            scopes: vec!["write@*".parse().unwrap()],
            created_ms: 0,
            expires_ms: i64::MAX,
        };
        (secret.text, (secret.id, (token, secret.hash)))
    };
    let (agent, known) = secret();
    let (_, other) = secret();
    served.access.set_tokens([known, other.clone()].into());
    let (send, requests) = mpsc::channel(4);
    let mut request = Request::new(ReceiverStream::new(requests));
    let credential = format!("Bearer {agent}").parse().unwrap();
    request.metadata_mut().insert("authorization", credential);
    let mut answers = served.write().write_stream(request).await.unwrap().into_inner();
    send.send(write_request(1, 1)).await.unwrap();
    assert_eq!(answers.message().await.unwrap().unwrap().error, None);
    served.access.set_tokens([other].into());
    send.send(write_request(2, 1)).await.unwrap();
    let error = answers.message().await.unwrap().unwrap().error.unwrap();
    assert_eq!(
        (error.code.as_str(), error.retryable),
        ("credential_refused", true)
    );
}

#[tokio::test]
async fn queries_are_answered_with_what_was_read() {
    let served = Served::up().await;
    let mut client = served.query();
    let request = v1::InstantRequest {
        query: "1e-7".into(),
        time_ms: Some(5),
        ..v1::InstantRequest::default()
    };
    let answer = client
        .instant(by_tenant("team-a", request))
        .await
        .unwrap()
        .into_inner();
    let scalar = v1::ScalarValue {
        timestamp: 1_500,
        value: Some(1e-7),
    };
    assert_eq!(answer.value, Some(instant_response::Value::Scalar(scalar)));
    assert_eq!(answer.warnings, ["look out"]);
    let report = answer.report.unwrap();
    assert_eq!(report.level(), v1::ReadLevel::Linearizable);
    assert_eq!((report.shards[0].node, report.shards[0].applied_after), (2, 9));
    assert!(served.fake.asked.lock()[0].starts_with("team-a "));
    assert!(served.fake.asked.lock()[0].contains("time_ms: 5,"));

    let request = v1::SeriesRequest {
        limit: 2,
        ..v1::SeriesRequest::default()
    };
    let answer = client.series(request).await.unwrap().into_inner();
    assert_eq!(answer.series.len(), 2);
    assert_eq!(answer.warnings, ["look out", "results truncated due to limit"]);
}

#[tokio::test]
async fn a_limit_of_metadata_is_passed_down_and_a_cut_is_reported() {
    let served = Served::up().await;
    let request = v1::MetadataRequest {
        limit: 1,
        ..v1::MetadataRequest::default()
    };
    let answer = served.query().metadata(request).await.unwrap().into_inner();
    assert_eq!(answer.metadata.len(), 1);
    assert_eq!(answer.warnings, ["look out", "results truncated due to limit"]);
    assert!(served.fake.asked.lock()[0].contains("max_results: Some(2)"));
}

#[tokio::test]
async fn a_read_comes_in_parts_and_its_report_last() {
    let served = Served::up().await;
    let mut client = served.query();
    let request = v1::ReadRequest {
        r#match: "up".into(),
        ..v1::ReadRequest::default()
    };
    let mut parts = client.read(request.clone()).await.unwrap().into_inner();
    let first = parts.message().await.unwrap().unwrap();
    assert_eq!(first.series[0].timestamps, [NOW_MS - 1_000, NOW_MS]);
    assert_eq!(
        first.series[0].value_bits,
        [1.5f64.to_bits(), 0x7ff0_0000_0000_0002]
    );
    assert_eq!(first.report, None);
    let last = parts.message().await.unwrap().unwrap();
    assert_eq!(last.series[0].labels[1].value, "b");
    assert_eq!(last.report.unwrap().shards.len(), 1);
    assert_eq!(parts.message().await.unwrap(), None);

    served.fail(ApiError::new(ErrorCode::TooStale, "shard 1 is behind"));
    let mut parts = client.read(request).await.unwrap().into_inner();
    assert!(parts.message().await.unwrap().is_some());
    let status = parts.message().await.unwrap_err();
    assert_eq!(code_of(&status), ErrorCode::TooStale);
}

#[tokio::test]
async fn a_read_ends_when_its_client_leaves() {
    let served = Served::up().await;
    let (held, ended) = oneshot::channel();
    *served.fake.streaming.lock() = Some(held);
    let request = v1::ReadRequest {
        r#match: "up".into(),
        ..v1::ReadRequest::default()
    };
    let mut parts = served.query().read(request).await.unwrap().into_inner();
    assert!(parts.message().await.unwrap().is_some());
    assert_eq!(served.frontend.gate.running(), ["1 gRPC requests"]);
    drop(parts);
    let ended = tokio::time::timeout(TIMEOUT, ended).await.unwrap();
    assert!(ended.is_err(), "the stream is dropped without a message");
    let closed = tokio::time::timeout(TIMEOUT, served.frontend.gate.close()).await;
    assert!(closed.is_ok(), "the request is still inside");
}

#[tokio::test]
async fn queries_that_fail_have_a_status_and_a_code() {
    let served = Served::up().await;
    let mut client = served.query();
    let instant = |level| v1::InstantRequest {
        read: Some(v1::ReadOptions {
            level,
            ..v1::ReadOptions::default()
        }),
        ..v1::InstantRequest::default()
    };
    for (code, status_code, wait) in [
        (ErrorCode::BadData, Code::InvalidArgument, None),
        (ErrorCode::QueryLimit, Code::FailedPrecondition, None),
        (ErrorCode::Timeout, Code::DeadlineExceeded, Some("70")),
        (ErrorCode::NoLeader, Code::Unavailable, Some("70")),
    ] {
        served.fail(ApiError::new(code, "why").retry_after(70));
        let status = client.instant(instant(0)).await.unwrap_err();
        assert_eq!(
            (status.code(), code_of(&status), status.message()),
            (status_code, code, "why")
        );
        assert_eq!(wait_ms(&status), wait);
    }
    served.fake.asked.lock().clear();
    let status = client.instant(instant(9)).await.unwrap_err();
    assert_eq!(status.message(), "read level 9 is unknown");
    let status = client.range(v1::RangeRequest::default()).await.unwrap_err();
    assert_eq!(code_of(&status), ErrorCode::BadData, "a step of 0");
    let status = client.read(v1::ReadRequest::default()).await.unwrap_err();
    assert!(
        status.message().starts_with("invalid parameter \"match\": "),
        "{status}"
    );
    assert!(served.fake.asked.lock().is_empty());
}

#[tokio::test]
async fn operators_get_the_state_of_the_cluster_and_change_it() {
    let served = Served::up().await;
    let mut client = served.cluster();
    let status = client.status(v1::StatusRequest {}).await.unwrap().into_inner();
    assert_eq!((&*status.cluster_id, status.ring_epoch, status.node), ("c", 4, 3));
    assert_eq!(status.groups[0].leader_node, Some(2));
    assert_eq!(status.version, quorate_metrics::VERSION);

    let request = v1::SetLimitsRequest {
        tenant: Some("t".into()),
        changes: vec![v1::LimitChange {
            name: "retention".into(),
            value: None,
        }],
    };
    let limits = client.set_limits(request).await.unwrap().into_inner();
    let expected = v1::LimitValue {
        name: "retention".into(),
        value: 5,
        own: true,
        time: true,
        by_tenant: true,
    };
    assert_eq!(
        (limits.limits, limits.tenants),
        (vec![expected], vec!["t".into()])
    );
    let finalized = client.finalize(v1::FinalizeRequest {}).await.unwrap();
    assert_eq!(finalized.into_inner().format_level, 2);
    for (asked, limit) in [(0, 10), (7, 7), (20_000, 10_000)] {
        let request = v1::CardinalityRequest { limit: asked };
        let answer = client.cardinality(by_tenant("u", request)).await.unwrap();
        assert_eq!(answer.into_inner().node, 3);
        let question = format!("cardinality u {limit}");
        assert_eq!(served.fake.asked.lock().last(), Some(&question));
    }
    served.fail(ApiError::new(ErrorCode::NotLeader, "node 1 leads it"));
    let request = v1::TransferLeaderRequest { group: 1, to_node: 2 };
    let status = client.transfer_leader(request).await.unwrap_err();
    assert_eq!(
        (status.code(), code_of(&status)),
        (Code::Unavailable, ErrorCode::NotLeader)
    );
}

#[tokio::test]
async fn a_node_that_starts_makes_clients_retry() {
    let served = Served::starting().await;
    let messages = stream::iter([write_request(1, 1)]);
    let mut answers = served.write().write_stream(messages).await.unwrap().into_inner();
    let answer = answers.message().await.unwrap().unwrap();
    assert_eq!(answer.error.unwrap().code, "starting");
    for status in [
        served.write().write(write_request(1, 1)).await.unwrap_err(),
        served
            .query()
            .series(v1::SeriesRequest::default())
            .await
            .unwrap_err(),
        served.cluster().status(v1::StatusRequest {}).await.unwrap_err(),
    ] {
        assert_eq!(code_of(&status), ErrorCode::Starting);
        assert!(wait_ms(&status).is_some());
    }
}
