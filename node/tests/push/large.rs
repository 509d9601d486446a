//! For each protocol, the largest request that a node accepts is stored completely, even if all of it goes to one shard
//! (ACK-6).

use prost::Message as _;
use quorate_proto::v1::write_client::WriteClient;
use quorate_proto::v1::{TimeSeries, WriteRequest};
use tonic::transport::Channel;

use crate::support::{
    Cluster, JSON, PROTOBUF, SNAPPY, agent, compressed, float_series, instant_value, now_ms,
};

/// The default of `write.max_request_bytes`.
const REQUEST_BYTES: usize = 32 << 20;
/// The number of series. The lines of a request cycle through them, so each series is in every part.
const SERIES: usize = 16;

/// The text protocols. Each has a path, the text before the lines, a line, the separator between two lines, and the
/// text after the lines. In a line, `NAME` is the metric, `PAD` a label's value, and `SECONDS` the time. The label
/// values are long, so that a full request has few samples to wait for.
const TEXTS: [[&str; 5]; 14] = [
    [
        "/api/v1/import/csv?format=1:label:job,2:label:pad,3:metric:NAME,4:time:unix_s",
        "",
        "j,PAD,1,SECONDS",
        "\n",
        "\n",
    ],
    [
        "/api/v3/write_lp?db=d&precision=second",
        "",
        "NAME,job=j,pad=PAD value=1 SECONDS",
        "\n",
        "\n",
    ],
    [
        "/api/v1/import/prometheus",
        "",
        r#"NAME{job="j",pad="PAD"} 1 SECONDS000"#,
        "\n",
        "\n",
    ],
    [
        "/write?precision=s",
        "",
        "NAME,job=j,pad=PAD value=1 SECONDS",
        "\n",
        "\n",
    ],
    [
        "/api/v2/write?precision=s",
        "",
        "NAME,job=j,pad=PAD value=1 SECONDS",
        "\n",
        "\n",
    ],
    [
        "/api/v1/import/graphite",
        "",
        "NAME;job=j;pad=PAD 1 SECONDS",
        "\n",
        "\n",
    ],
    [
        "/api/put",
        "[",
        r#"{"metric":"NAME","timestamp":SECONDS,"value":1,"tags":{"job":"j","pad":"PAD"}}"#,
        ",",
        "]",
    ],
    [
        "/api/v1/import",
        "",
        r#"{"metric":{"__name__":"NAME","job":"j","pad":"PAD"},"values":[1],"timestamps":[SECONDS000]}"#,
        "\n",
        "\n",
    ],
    [
        "/api/v1/import/xml",
        "<metrics>",
        r#"<series name="NAME"><label name="job" value="j"/><label name="pad" value="PAD"/><sample value="1" timestamp="SECONDS000"/></series>"#,
        "",
        "</metrics>",
    ],
    [
        "/api/v1/import/events?labels=job,pad",
        "[",
        r#"{"NAME":1,"job":"j","pad":"PAD","time":SECONDS}"#,
        ",",
        "]",
    ],
    [
        "/api/v1/import/collectd",
        "[",
        r#"{"values":[1],"dstypes":["gauge"],"dsnames":["value"],"time":SECONDS,"host":"h","plugin":"NAME","plugin_instance":"PAD","type":"gauge","type_instance":""}"#,
        ",",
        "]",
    ],
    [
        "/datadog/api/v1/series",
        r#"{"series":["#,
        r#"{"metric":"NAME","points":[[SECONDS,1]],"tags":["job:j","pad:PAD"]}"#,
        ",",
        "]}",
    ],
    [
        "/zabbixconnector/api/v1/history",
        "",
        r#"{"host":{"host":"h","name":"h"},"item_tags":[{"tag":"job","value":"PAD"}],"name":"NAME","clock":SECONDS,"ns":0,"value":1,"type":0}"#,
        "\n",
        "\n",
    ],
    [
        "/v1/metrics",
        r#"{"resourceMetrics":[{"scopeMetrics":[{"metrics":["#,
        r#"{"name":"NAME","gauge":{"dataPoints":[{"timeUnixNano":"SECONDS000000000","asDouble":1,"attributes":[{"key":"job","value":{"stringValue":"j"}},{"key":"pad","value":{"stringValue":"PAD"}}]}]}}"#,
        ",",
        "]}]}]}",
    ],
];

/// A protobuf message whose only field is a list of messages, such as an OpenTelemetry request.
#[derive(Clone, PartialEq, prost::Message)]
struct List {
    #[prost(bytes = "vec", repeated, tag = "1")]
    items: Vec<Vec<u8>>,
}

fn field(tag: u32, bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::bytes::encode(tag, &bytes.to_vec(), &mut out);
    out
}

/// Returns as many items as fit into a request. `item` builds one from a label's value and a time in seconds.
fn filled(item: impl Fn(&str, i64) -> Vec<u8>) -> Vec<Vec<u8>> {
    let first_s = now_ms() / 1_000 - 3_000;
    let pad = "x".repeat(4_000);
    let mut bytes = 100;
    let items = (0..).map(|at| item(&format!("{}{pad}", at % SERIES), first_s + (at / SERIES) as i64));
    let fits = |item: &Vec<u8>| {
        bytes += item.len() + 3;
        bytes <= REQUEST_BYTES
    };
    items.take_while(fits).collect()
}

fn padded(name: &str, pad: &str, seconds: i64) -> TimeSeries {
    float_series(
        &[("__name__", name), ("job", "j"), ("pad", pad)],
        [(seconds * 1_000, 1.0)],
    )
}

/// `ResourceMetrics` with one point of a gauge, or one delta.
fn resource(name: &str, is_delta: bool, pad: &str, seconds: i64) -> Vec<u8> {
    let attribute = |key: &str, value: &str| {
        field(
            7,
            &[field(1, key.as_bytes()), field(2, &field(1, value.as_bytes()))].concat(),
        )
    };
    let mut point = [attribute("job", "j"), attribute("pad", pad)].concat();
    prost::encoding::fixed64::encode(3, &(seconds as u64 * 1_000_000_000), &mut point);
    prost::encoding::double::encode(4, &1.0, &mut point);
    let mut points = field(1, &point);
    if is_delta {
        prost::encoding::int32::encode(2, &1, &mut points);
    }
    let metric = [
        field(1, name.as_bytes()),
        field(if is_delta { 7 } else { 5 }, &points),
    ];
    field(2, &field(2, &metric.concat()))
}

/// Starts three nodes, so that most parts are forwarded. Out-of-order samples are refused, so a part that arrived out
/// of order would be noticed.
fn start(dir: &tempfile::TempDir) -> Cluster {
    let settings = [
        ("QUORATE_LIMITS_OOO_WINDOW", "0s"),
        ("QUORATE_WRITE_REQUEST_TIMEOUT", "60s"),
        ("QUORATE_WRITE_BATCH_BYTES", "16MiB"),
        ("QUORATE_WRITE_START_TIMESTAMPS", "true"),
    ];
    Cluster::start_with(dir.path(), 3, &settings)
}

/// Posts a body. Returns the number in the response header by which remote write 2.0 counts samples.
fn post(address: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Option<usize> {
    let mut request = agent().post(format!("http://{address}{path}"));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let mut response = request.send(body).unwrap();
    let text = response.body_mut().read_to_string().unwrap();
    assert!(
        response.status().is_success(),
        "{path}: {} {text:.500}",
        response.status()
    );
    let written = response
        .headers()
        .get("x-prometheus-remote-write-samples-written")?;
    written.to_str().unwrap().parse().ok()
}

/// Applies a range function to each series whose name contains `name`, and returns the sum.
fn total(cluster: &Cluster, function: &str, name: &str) -> usize {
    let query = format!(r#"sum({function}({{__name__=~".*{name}.*"}}[1h]))"#);
    instant_value(cluster.http(0), &query).unwrap_or_default() as usize
}

#[tokio::test]
async fn the_largest_request_of_each_protocol_is_stored_whole() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = start(&dir);
    let stored = |name: &str| total(&cluster, "count_over_time", name);
    for (number, [path, before, line, between, after]) in TEXTS.into_iter().enumerate() {
        let name = format!("text{number:02}");
        let path = &path.replace("NAME", &name);
        let line = line.replace("NAME", &name);
        let lines = filled(|pad, s| line.replace("SECONDS", &s.to_string()).replace("PAD", pad).into());
        let body = [
            before.as_bytes(),
            &lines.join(between.as_bytes()),
            after.as_bytes(),
        ]
        .concat();
        post(cluster.http(number % 3), path, &[JSON], &body);
        assert_eq!(stored(&name), lines.len(), "{path}");
    }

    let items = filled(|pad, s| padded("remote", pad, s).encode_to_vec());
    let sent = items.len();
    let body = compressed(&List { items }.encode_to_vec());
    post(cluster.http(0), "/api/v1/write", &[PROTOBUF, SNAPPY], &body);
    assert_eq!(stored("remote"), sent);

    let items = filled(|pad, seconds| {
        let mut point = Vec::new();
        prost::encoding::double::encode(1, &1.0, &mut point);
        prost::encoding::int64::encode(2, &seconds, &mut point);
        let tags = [field(3, b"job:j"), field(3, format!("pad:{pad}").as_bytes())];
        [field(2, b"datadog"), tags.concat(), field(4, &point)].concat()
    });
    let sent = items.len();
    let body = List { items }.encode_to_vec();
    post(cluster.http(1), "/api/v2/series", &[PROTOBUF], &body);
    assert_eq!(stored("datadog"), sent);

    let items = filled(|pad, s| resource("deltas", true, pad, s));
    let sent = items.len();
    let body = List { items }.encode_to_vec();
    for node in [1, 2] {
        post(cluster.http(node), "/v1/metrics", &[PROTOBUF], &body);
        assert_eq!(
            total(&cluster, "max_over_time", "deltas"),
            sent,
            "each is added once"
        );
    }

    let channel = Channel::from_shared(format!("http://{}", cluster.grpc(2))).unwrap();
    let channel = channel.connect().await.unwrap();
    let items = filled(|pad, s| resource("exported", false, pad, s));
    let sent = items.len();
    let mut client = tonic::client::Grpc::new(channel.clone());
    let path = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export";
    let codec = tonic_prost::ProstCodec::<List, List>::default();
    client.ready().await.unwrap();
    let exported = client.unary(tonic::Request::new(List { items }), path.parse().unwrap(), codec);
    exported.await.unwrap();
    assert_eq!(stored("exported"), sent);

    let items = filled(|pad, s| padded("native", pad, s).encode_to_vec());
    let request = WriteRequest {
        timeseries: Vec::from_iter(items.iter().map(|item| TimeSeries::decode(&item[..]).unwrap())),
        ..WriteRequest::default()
    };
    let response = WriteClient::new(channel)
        .write(request)
        .await
        .unwrap()
        .into_inner();
    let receipts: u64 = response.receipts.iter().map(|receipt| receipt.samples).sum();
    assert_eq!([stored("native"), receipts as usize], [items.len(); 2]);
}

#[test]
#[ignore = "long: make test-long"]
fn the_largest_request_may_be_all_samples_or_all_short_lines() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = start(&dir);
    let first_ms = now_ms() - 3_000_000;

    // Remote write 2.0, with one series. Each sample has a start timestamp.
    let sample = |at: i64| {
        let mut sample = Vec::new();
        prost::encoding::double::encode(1, &(at as f64).sqrt(), &mut sample);
        prost::encoding::int64::encode(2, &(first_ms + at), &mut sample);
        prost::encoding::int64::encode(3, &(first_ms - 1), &mut sample);
        field(2, &sample)
    };
    let sent = (REQUEST_BYTES - 100) / sample(0).len();
    let mut series = field(1, &[1, 2]);
    series.extend((0..sent as i64).flat_map(sample));
    let symbols = ["", "__name__", "long"].map(|symbol| field(4, symbol.as_bytes()));
    let body = compressed(&[symbols.concat(), field(5, &series)].concat());
    let version_2 = crate::remote_write_2::CONTENT_TYPE;
    assert_eq!(
        post(cluster.http(1), "/api/v1/write", &[version_2, SNAPPY], &body),
        Some(sent)
    );
    assert_eq!(total(&cluster, "count_over_time", "long"), sent);

    let line = |at: i64| format!("short{{job=\"abc\"}} 1 {}\n", first_ms + at);
    let sent = REQUEST_BYTES / line(0).len();
    let body = String::from_iter((0..sent as i64).map(line));
    post(cluster.http(2), "/api/v1/import/prometheus", &[], body.as_bytes());
    assert_eq!(total(&cluster, "count_over_time", "short"), sent);
}
