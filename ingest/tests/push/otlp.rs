//! The translation of OpenTelemetry's metrics.

use quorate_ingest::push::otlp::Translation;
use serde_json::{Value, json};

use super::*;

/// One request in both encodings. The protobuf is as OpenTelemetry's library encodes it.
pub(super) const SAMPLES: [(Format, &[u8]); 2] = [
    (Format::OtlpJson, include_bytes!("samples/otlp.json")),
    (Format::Otlp, include_bytes!("samples/otlp.pb")),
];

/// Returns the series that both samples produce, with `…` for the labels of the target.
fn translated(otlp: Translation) -> Vec<String> {
    let naming = Naming {
        otlp,
        ..Naming::default()
    };
    let [json, protobuf] = SAMPLES.map(|(format, body)| read_with(format, body, "", &naming));
    assert_eq!(json, protobuf);
    json.iter()
        .map(|line| line.replace("instance=-1 job=shop/cart", "…"))
        .collect()
}

fn of_metric(metric: &Value, otlp: Translation) -> String {
    let body = json!({"resource_metrics": [{"scope_metrics": [{"metrics": [metric]}]}]}).to_string();
    read_with(
        Format::OtlpJson,
        body,
        "",
        &Naming {
            otlp,
            ..Naming::default()
        },
    )
    .concat()
}

#[test]
fn all_deltas_of_one_request_count() {
    let attribute = |key: &str| json!({"key": key, "value": {"stringValue": "x"}});
    let scope = |keys: [&str; 2]| {
        let point = |ms: u64| json!({"startTimeUnixNano": 1_000_000, "timeUnixNano": ms * 1_000_000, "attributes": keys.map(attribute)});
        let metric = |name: &str, kind: &str, field: &str, times: &[u64]| {
            let points = times.iter().map(|ms| {
                let mut point = point(*ms);
                point[field] = json!(1);
                point
            });
            let points: Vec<Value> = points.collect();
            json!({"name": name, kind: {"aggregationTemporality": 1, "dataPoints": points}})
        };
        json!({"metrics": [
            metric("sum", "sum", "asInt", &[5, 5, 6]),
            metric("classic", "histogram", "count", &[5]),
            metric("native", "exponentialHistogram", "count", &[5, 6]),
        ]})
    };
    let resource = json!({"scopeMetrics": [scope(["a", "b"]), scope(["b", "a"])]});
    let lines = read(
        Format::OtlpJson,
        json!({"resourceMetrics": [resource, resource]}).to_string(),
    );
    let of = |name: &str| -> Vec<String> {
        let lines = lines.iter().filter(|line| line.starts_with(name));
        let words = lines.flat_map(|line| line.split(' ').filter(|word| word.contains('@')));
        words.map(str::to_owned).collect()
    };
    assert_eq!(of("sum"), ["8@5", "4@6"]);
    assert_eq!(of("classic"), ["4@5", "4@5"]);
    assert_eq!(of("native"), Vec::from_iter((5..13).map(|ms| format!("[]@{ms}"))));
    assert_eq!(lines[0], "sum{a=x b=x} += 8@5 since 1");

    let counts = r#"{"series":[{"metric":"a","type":"count","points":[[1,2],[1,2],[2,1]]},{"metric":"b","points":[[1,7]]}]}"#;
    assert_eq!(
        read(Format::DatadogJson, counts),
        ["a_total{} += 4@1000 1@2000", "b{} 7@1000"]
    );
}

#[test]
fn every_kind_of_point_is_translated() {
    let expected = [
        "sent_bytes_total{…} 5@2 since 1 # 4@1 trace_id=0a0b span_id=0c k=v",
        "sent_bytes_total{…} stale@400000",
        r#"load_ratio{a_b=AQ==;1e+21 host_name=wins … key_1=[0.5,{"x":"\""}]} -inf@2"#,
        "wait_seconds_sum{__=x … key_b=false} += 9@2",
        "wait_seconds_count{__=x … key_b=false} += 6@2",
        "wait_seconds_bucket{__=x … key_b=false le=0.5} += 1@2",
        "wait_seconds_bucket{__=x … key_b=false le=1} += 3@2 # 1@2",
        "wait_seconds_bucket{__=x … key_b=false le=+Inf} += 6@2 # 7@2",
        "size{a=b …} Int(36) sum 2 schema 8 [(-1, 20.0)] Int(1) within 0.25 [(0, 1.0), (1, 6.0), (3, 8.0)]@2 # 1@2",
        "old_sum{…} 3@2",
        "old_count{…} 2@2",
        "old{… quantile=0} 1@2",
        "old{… quantile=0.99} 2@2",
        "target_info{host_name=h …} 1@2 1@150002 1@300002 1@400000",
        r#"1 refused: data point 2, "size": its scale is below -4"#,
        "1 skipped",
    ];
    assert_eq!(translated(Translation::default()), expected);
    let mut batch = Batch::new();
    assert_eq!(
        Format::Otlp
            .decode(SAMPLES[1].1, &context(&Naming::default()), &mut batch)
            .unwrap()
            .points,
        8
    );
    let first = batch.metadata().next().unwrap();
    assert_eq!(
        [first.family, first.help, first.unit],
        ["sent_bytes_total", "What was sent.", "bytes"].map(str::as_bytes)
    );
    assert_eq!(
        batch.metadata().map(|one| one.kind).collect::<Vec<_>>(),
        [1, 2, 3, 3, 5, 2]
    );
}

#[test]
fn options_do_what_they_do_in_prometheus() {
    let found = translated(Translation {
        promote: vec!["host.name".into()],
        custom_buckets: true,
        keep_identifying: true,
        ..Translation::default()
    });
    assert!(found[0].contains("{host_name=h …}") && found[2].contains("host_name=wins "));
    assert!(
        found[3].contains("+= Int(6) sum 9 schema -53 [] Int(0) within 0.0 [(0, 1.0), (1, 2.0), (2, 3.0)]")
    );
    assert!(found[9].contains("… service_instance_id=-1 service_name=cart service_namespace=shop}"));
    let ignore = vec!["service.name".into(), "service.instance.id".into()];
    let found = translated(Translation {
        promote_all: true,
        ignore,
        promote_scope: true,
        keep_utf8: true,
        ..Translation::default()
    });
    let scope = "otel_scope_a.b=true otel_scope_name=lib otel_scope_schema_url=u otel_scope_version=2";
    assert_eq!(
        found[1],
        format!("sent_bytes_total{{host.name=h … {scope} service.namespace=shop}} stale@400000")
    );
}

#[test]
fn names_get_units_and_endings() {
    // `expected` has three names: with suffixes and escaping, with suffixes only, and with escaping only.
    for (name, unit, kind, expected) in [
        (
            "http.duration",
            "ms",
            "gauge",
            "http_duration_milliseconds http.duration_milliseconds http_duration",
        ),
        ("io.total", "By", "sum", "io_bytes_total io_bytes_total io_total"),
        (
            "total.bytes.in",
            "By",
            "sum",
            "bytes_in_total total.bytes.in_bytes_total total_bytes_in",
        ),
        (
            "speed",
            "m/s",
            "gauge",
            "speed_meters_per_second speed_meters_per_second speed",
        ),
        (
            "rate",
            "{packet}/s",
            "gauge",
            "rate_per_second rate_per_second rate",
        ),
        ("jobs", "1", "sum", "jobs_total jobs_total jobs"),
        ("use.ratio", "1", "gauge", "use_ratio use_ratio use_ratio"),
        ("2..a__b:c", "°F", "gauge", "_2_a_b:c_F 2..a__b:c_°F _2_a__b:c"),
        ("a_seconds", "s/{x}", "gauge", "a_seconds a_seconds a_seconds"),
    ] {
        let data = json!({"aggregationTemporality": 2, "isMonotonic": true, "dataPoints": [{"timeUnixNano": 1, "asInt": 1}]});
        let metric = json!({"name": name, "unit": unit, kind: data});
        let found = [(false, false), (true, false), (false, true), (true, true)].map(
            |(keep_utf8, without_suffixes)| {
                of_metric(
                    &metric,
                    Translation {
                        keep_utf8,
                        without_suffixes,
                        ..Translation::default()
                    },
                )
                .replace("{} 1@0", "")
            },
        );
        assert_eq!(found.join(" "), format!("{expected} {name}"));
    }
}

#[test]
fn a_point_that_says_too_little_is_refused() {
    for (name, temporality, point, why) in [
        ("...", 2, json!({"timeUnixNano": 1, "asInt": 1}), "no name"),
        ("a", 0, json!({"timeUnixNano": 1, "asInt": 1}), "temporality"),
        ("a", 2, json!({"asInt": 1}), "no time"),
        ("a", 2, json!({"timeUnixNano": 1}), "no value"),
        (
            "a",
            1,
            json!({"timeUnixNano": 1, "asDouble": "NaN"}),
            "not finite",
        ),
    ] {
        let metric =
            json!({"name": name, "sum": {"aggregationTemporality": temporality, "dataPoints": [point]}});
        let found = of_metric(&metric, Translation::default());
        assert!(found.starts_with("1 refused") && found.contains(why), "{found}");
    }
}
