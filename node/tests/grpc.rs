//! How the gRPC services behave for a client that uses its library's defaults.

#[expect(dead_code, reason = "its `main` only reads the command line")]
#[path = "../../client/examples/write_and_query.rs"]
mod example;

use std::process::Command;

use crate::support::commands::output;
use crate::support::{Cluster, float_series, now_ms, packages, store};
use futures_util::{StreamExt as _, stream};
use quorate_proto::v1::query_client::QueryClient;
use quorate_proto::v1::streaming_query_client::StreamingQueryClient;
use quorate_proto::v1::write_client::WriteClient;
use quorate_proto::v1::{self, instant_response};
use tonic::codec::CompressionEncoding;
use tonic::transport::Channel;
use tonic::{Response, Status, Streaming};
use tonic_reflection::pb::v1alpha as reflection;

async fn connect(cluster: &Cluster, node: usize) -> Channel {
    let channel = Channel::from_shared(format!("http://{}", cluster.grpc(node))).unwrap();
    channel.connect().await.unwrap()
}

/// Returns the number of items in all messages. Asserts that there are several messages, and that only the last has the
/// report.
async fn count<M>(answer: Result<Response<Streaming<M>>, Status>, look: fn(M) -> (usize, bool)) -> usize {
    let messages = answer.unwrap().into_inner().map(|message| look(message.unwrap()));
    let (counts, reports): (Vec<usize>, Vec<bool>) = messages.unzip().await;
    assert!(counts.len() > 1);
    assert_eq!(reports.iter().position(|has| *has), Some(counts.len() - 1));
    counts.iter().sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_beyond_4_mib_come_in_messages_that_a_default_client_takes() {
    const SERIES: usize = 5_000;
    const SAMPLES: usize = 400_000;
    let cluster = Cluster::temporary(1, &[]);
    let now = now_ms();
    let sample = |ago: usize| (now - ago as i64, 1.0);
    let wide = |at| {
        float_series(
            &[("__name__", "wide"), ("id", &format!("{at:01000}"))],
            [sample(0)],
        )
    };
    let long = float_series(&[("__name__", "long")], (0..SAMPLES).rev().map(sample));
    store(cluster.http(0), (0..SERIES).map(wide).chain([long]).collect());
    let channel = connect(&cluster, 0).await;
    let mut query = QueryClient::new(channel.clone());
    let mut streaming = StreamingQueryClient::new(channel).send_compressed(CompressionEncoding::Gzip);

    let range = query.range(v1::RangeRequest {
        query: "wide".into(),
        start_ms: now,
        end_ms: now,
        step_ms: 1,
        ..Default::default()
    });
    assert_eq!(
        count(range.await, |m| (m.series.len(), m.report.is_some())).await,
        SERIES
    );
    let samples = |series: &[v1::MatrixSeries]| series.iter().map(|one| one.timestamps.len()).sum::<usize>();
    let read = query.read(v1::ReadRequest {
        r#match: "{__name__=~'wide|long'}".into(),
        ..Default::default()
    });
    let read = read
        .await
        .unwrap()
        .into_inner()
        .map(|m| samples(&m.unwrap().series));
    assert_eq!(
        read.collect::<Vec<_>>().await.iter().sum::<usize>(),
        SERIES + SAMPLES
    );
    for (query, expected) in [("wide", SERIES), ("long[1h]", SAMPLES)] {
        let instant = streaming.instant(v1::InstantRequest {
            query: query.into(),
            time_ms: Some(now),
            ..Default::default()
        });
        let look = |m: v1::InstantResponse| match m.value.unwrap() {
            instant_response::Value::Vector(vector) => (vector.samples.len(), m.report.is_some()),
            instant_response::Value::Matrix(matrix) => {
                (matrix.series[0].timestamps.len(), m.report.is_some())
            }
            other => panic!("{other:?}"),
        };
        assert_eq!(count(instant.await, look).await, expected);
    }
    let found = streaming.series(v1::SeriesRequest {
        r#match: vec!["wide".into()],
        ..Default::default()
    });
    assert_eq!(
        count(found.await, |m| (m.series.len(), m.report.is_some())).await,
        SERIES
    );
    let values = streaming.label_values(v1::LabelValuesRequest {
        name: "id".into(),
        ..Default::default()
    });
    assert_eq!(
        count(values.await, |m| (m.values.len(), m.report.is_some())).await,
        SERIES
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_stores_the_hours_of_a_series_in_their_order() {
    let cluster = Cluster::temporary(3, &[]);
    let now = now_ms();
    let mut client = WriteClient::new(connect(&cluster, 0).await).send_compressed(CompressionEncoding::Gzip);
    for tank in 0..12 {
        let message = move |hour: i64| {
            let sample = (now - (20 - hour) * 3_600_000, 1.0);
            let labels = [("__name__", "litres"), ("instance", &format!("tank-{tank}"))];
            v1::WriteRequest {
                timeseries: vec![float_series(&labels, [sample])],
                ..Default::default()
            }
        };
        let answers = client.write_stream(stream::iter((0..20).map(message))).await;
        let answers: Vec<_> = answers.unwrap().into_inner().map(Result::unwrap).collect().await;
        assert_eq!(answers.len(), 20);
        assert!(
            answers.iter().all(|answer| answer.rejections.is_empty()),
            "{answers:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reflection_and_the_examples_work_with_a_node() {
    let cluster = Cluster::temporary(1, &[]);
    the_older_version_of_reflection_lists_the_services(&cluster).await;
    the_rust_example_works_beside_an_address_that_is_closed(&cluster).await;
    the_python_example_works_beside_an_address_that_does_not_answer(&cluster);
}

async fn the_older_version_of_reflection_lists_the_services(cluster: &Cluster) {
    let mut client =
        reflection::server_reflection_client::ServerReflectionClient::new(connect(cluster, 0).await);
    let list = reflection::ServerReflectionRequest {
        message_request: Some(
            reflection::server_reflection_request::MessageRequest::ListServices(String::new()),
        ),
        ..Default::default()
    };
    let answers = client.server_reflection_info(stream::iter([list])).await;
    let answer = answers.unwrap().into_inner().message().await.unwrap();
    assert!(format!("{answer:?}").contains("quorate.v1.StreamingQuery"));
}

fn the_python_example_works_beside_an_address_that_does_not_answer(cluster: &Cluster) {
    let Some(packages) = packages::python("clients/grpc.txt") else {
        return;
    };
    let dir = tempfile::tempdir().unwrap();
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
    let python = |arguments: &[&str]| {
        let path = std::env::join_paths([packages.as_path(), dir.path()]).unwrap();
        let mut command = Command::new("python3");
        output(command.args(arguments).current_dir(&dir).env("PYTHONPATH", path))
    };
    let include = format!("-I{root}/proto/proto");
    let protoc = [
        "-m",
        "grpc_tools.protoc",
        &include,
        "--python_out=.",
        "--grpc_python_out=.",
    ];
    python(&[&protoc[..], &["quorate/v1/write.proto", "quorate/v1/query.proto"]].concat());
    let frozen = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let addresses = format!(
        "localhost:{},{}",
        frozen.local_addr().unwrap().port(),
        cluster.grpc(0)
    );
    assert_eq!(
        python(&[&format!("{root}/examples/python/grpc_client.py"), &addresses]),
        "stored 3\nnow {'__name__': 'room_celsius', 'room': 'lab'} 21.5\nrange (23.5, 22.5, 21.5)\n"
    );
}

async fn the_rust_example_works_beside_an_address_that_is_closed(cluster: &Cluster) {
    // Binding keeps other tests from taking the port. The port refuses connections, because nobody listens on it.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let endpoints = format!("{},{}", closed.local_addr().unwrap(), cluster.grpc(0));
    let mut out = Vec::new();
    example::write_and_query(&endpoints, &mut out).await.unwrap();
    let out = String::from_utf8(out).unwrap();
    let lines: Vec<&str> = out.lines().collect();
    let [stored, receipt, labels, samples @ ..] = &lines[..] else {
        panic!("{out}");
    };
    assert_eq!(*stored, "stored 60 samples, 0 were there already");
    assert!(receipt.starts_with("  shard "), "{out}");
    assert_eq!(*labels, r#"example_wave{instance="laptop", job="example"}"#);
    let values: Vec<_> = samples
        .iter()
        .filter_map(|line| line.rsplit(' ').next())
        .collect();
    assert_eq!(values, ["0.374", "0.982", "0.688", "-0.239", "-0.946", "-0.783"]);
}

#[test]
#[ignore = "needs programs from conda-forge: make test-conda"]
fn conda_the_lines_of_the_guide_work_with_grpcurl() {
    let (_, section) = include_str!("../../docs/guides/grpc.md")
        .split_once("\n## grpcurl\n")
        .unwrap();
    let lines = section.split("```").nth(1).unwrap().strip_prefix("sh\n").unwrap();
    let cluster = Cluster::temporary(1, &[]);
    let script = lines.replace("127.0.0.1:7401", cluster.grpc(0));
    let out = output(Command::new("sh").args(["-e", "-c", &script]));
    let (description, answers) = out.split_once("\n}\n").unwrap();
    assert!(description.contains("rpc Range"), "{out}");
    let answers = serde_json::Deserializer::from_str(answers).into_iter::<serde_json::Value>();
    let answers: Vec<_> = answers.map(Result::unwrap).collect();
    let at = |pointer| answers.iter().find_map(|answer| answer.pointer(pointer));
    assert_eq!(at("/samplesStored"), Some(&"1".into()), "{out}");
    assert_eq!(at("/vector/samples/0/value"), Some(&21.5.into()), "{out}");
    assert_eq!(
        at("/series/0/valueBits/0"),
        Some(&"4626744929681408000".into()),
        "{out}"
    );
}
