//! OpenTelemetry's log records.

use super::*;

fn of_record(record: &str) -> DecodedLines {
    decode(
        LineFormat::OtlpJson,
        format!(r#"{{"resource_logs":[{{"scopeLogs":[{{"logRecords":[{record}]}}]}}]}}"#),
    )
}

#[test]
fn records_are_mapped_as_loki_maps_them() {
    let lines = decode(LineFormat::Otlp, OTLP).lines;
    assert_eq!(lines, decode(LineFormat::OtlpJson, OTLP_JSON).lines);
    assert_eq!(
        shown(lines[0].stream.labels()),
        "k8s_pod_name=shop-1 service_name=shop"
    );
    assert_eq!(
        shown(lines[0].stream.metadata()),
        "host_name=web1 key_1st=true os_kernel_major=6 scope_dropped_attributes_count=3 scope_name=cart scope_version=1.2"
    );
    assert_eq!(
        shown(&lines[0].metadata),
        "detected_level=warn dropped_attributes_count=2 flags=1 größe=AQID http_status_code=-404 http_url_path=/a \
         key_ratio=1e+21 list=[\"\\u003ca\\u003e\",0.5,null] observed_timestamp=1700000000000000002 severity_number=14 \
         severity_text=Warning span_id=00000000000000ab trace_id=000102030405060708090a0b0c0d0e0f"
    );
    assert_eq!(
        lines[1].text,
        r#"{"at":1.5e-7,"level":"DBG","msg":"a \"b\"\n\u0001\u2028\u0026"}"#
    );
    assert_eq!(
        (lines[1].time_ns % 10, &*shown(&lines[1].metadata)),
        (3, "detected_level=debug")
    );
    assert_eq!(find(lines[2].stream.labels(), "service_name"), Some("nightly"));
    assert_eq!(
        (&*lines[2].text, &*shown(&lines[2].metadata)),
        ("7", "detected_level=info severity_number=17")
    );
}

#[test]
fn nothing_of_an_unusual_request_is_dropped_in_silence() {
    let bare =
        r#"{"body":{"kvlistValue":[{"key":"a","value":{"arrayValue":[{"intValue":1},{"intValue":2}]}}]}}"#;
    assert_eq!(of_record(bare).lines[0].text, r#"{"a":[1,2]}"#);
    let old = br#"{"resourceLogs":[{"instrumentationLibraryLogs":[{"logRecords":[{}]}]}]}"#;
    let error = LineFormat::OtlpJson.decode(old, &super::CONTEXT).unwrap_err();
    assert!(error.to_string().contains("scopeLogs"), "{error}");
}

#[test]
fn a_record_of_any_shape_is_kept() {
    let decoded = of_record(
        r#"{},{"timeUnixNano":1e30,"traceId":"q83v","spanId":"0000000000000000","eventName":"click",
            "body":{"arrayValue":{"values":[{"doubleValue":"NaN"},{"stringValue":"\ud83d"}]}}}"#,
    );
    let [empty, odd] = &decoded.lines[..] else {
        panic!("{decoded:?}")
    };
    assert_eq!(
        (empty.time_ns, &*empty.text, odd.time_ns),
        (NOW_NS, "", NOW_NS + 1)
    );
    assert!(odd.text.starts_with("[\"NaN\",\"\u{fffd}"), "{}", odd.text);
    assert_eq!(
        shown(&odd.metadata),
        "detected_level=unknown event_name=click invalid_time=18446744073709551615 trace_id=abcdef"
    );
}

#[test]
fn values_are_truncated_below_twenty_maps() {
    for (depth, truncated) in [(20, 0), (21, 1), (2_000, 1)] {
        let open = r#"{"kvlistValue":{"values":[{"key":"a","value":"#.repeat(depth);
        let value = format!(r#"{open}{{"intValue":7}}{}"#, "}]}}".repeat(depth));
        let decoded = of_record(&format!(
            r#"{{"body":{value},"attributes":[{{"key":"a","value":{value}}}]}}"#
        ));
        let line = &decoded.lines[0];
        let innermost = ["7", "\"…[truncated]\""][truncated];
        assert_eq!(
            line.text,
            format!("{}{innermost}{}", r#"{"a":"#.repeat(20), "}".repeat(20))
        );
        assert_eq!(find(&line.metadata, &["a"; 21].join("_")), Some(innermost));
        assert_eq!(decoded.truncated, truncated as u64);
    }
}

#[test]
fn a_large_map_is_truncated() {
    let of_keys = |keys: usize| {
        let pairs = (0..keys).flat_map(|key| field(1, &field(1, key.to_string().as_bytes())));
        let record = field(5, &field(6, &Vec::from_iter(pairs)));
        let decoded = decode(LineFormat::Otlp, field(1, &field(2, &field(2, &record))));
        (
            decoded.truncated,
            decoded.lines[0].text.ends_with(r#""…[truncated]":null}"#),
        )
    };
    assert_eq!([10_000, 10_001].map(of_keys), [(0, false), (1, true)]);
    let items = vec![json!({"stringValue": "ä"}); 100_000];
    let line = &of_record(&json!({"body": {"arrayValue": {"values": items}}}).to_string()).lines[0];
    let cut: usize = find(&line.metadata, "truncated_bytes").unwrap().parse().unwrap();
    assert_eq!((line.text.len(), line.text.len() + cut), (256 << 10, 500_001));
}

#[test]
fn the_fields_of_a_record_are_kept_before_its_attributes() {
    let limits = LineLimits {
        fields: 5,
        ..LineLimits::DEFAULT
    };
    let lines = LineFormat::Otlp
        .decode(OTLP, &LineContext { limits, ..CONTEXT })
        .unwrap()
        .lines;
    let names = Vec::from_iter(lines[0].metadata.iter().map(|(name, _)| &**name));
    assert_eq!(
        names,
        [
            "detected_level",
            "trace_id",
            "span_id",
            "severity_text",
            "other_fields"
        ]
    );
    let joined = find(lines[1].stream.metadata(), "other_shared_fields");
    assert_eq!(
        joined,
        Some(r#"{"scope_version":"1.2","scope_dropped_attributes_count":"3"}"#)
    );
}
