//! Loki's push.

use super::*;

#[test]
fn protobuf_and_json_give_the_same_lines() {
    let lines = decode(LineFormat::Loki, LOKI).lines;
    assert_eq!(lines, decode(LineFormat::LokiJson, LOKI_JSON).lines);
    assert_eq!(
        shown(lines[0].stream.labels()),
        r#"app=shop k8s_pod=a "b" service_name=shop"#
    );
    assert_eq!(
        (lines[0].time_ns, &*lines[0].text),
        (1_700_000_000_000_000_001, r#"at="a\n" lvl=wrn"#)
    );
    assert_eq!(shown(&lines[0].metadata), "detected_level=warn trace_id=ab");
    assert_eq!(shown(lines[2].stream.labels()), "service_name=unknown_service");
}

#[test]
fn any_string_of_labels_gives_a_stream() {
    for (sent, stored) in [
        ("", ""),
        (r#" { b = "1" ,a='\'',c=`\n`, } "#, r"a=' b=1 c=\n"),
        (r#"{a="\x41\102\u00e4\U0001f600\t\\"}"#, "a=ABä😀\t\\"),
        (r#"{a="1",a="2",b=""}"#, "a=2"),
        (r#"up{_a="}"}"#, "__name__=up _a=}"),
        (
            r#"{a.b-c="1",9="2",""="3","é ."="4",.x="5"}"#,
            "a_b_c=1 key_9=2 key_=3 key_x=5 é__=4",
        ),
        (r#"{a="\xff"}"#, "a=\u{fffd}"),
        (r#"{a="1" b="2"}"#, r#"invalid_labels={a="1" b="2"}"#),
        (r#"{a="C:\logs\app.log"}"#, r"a=C:\logs\app.log"),
        (r#"{a=1}"#, "invalid_labels={a=1}"),
        (r#"{a="1}"#, r#"invalid_labels={a="1}"#),
        ("a", "invalid_labels=a"),
    ] {
        let lines = decode(LineFormat::Loki, stream(sent, &[b""])).lines;
        let mut labels = lines[0].stream.labels().to_vec();
        labels.retain(|(_, value)| &**value != "unknown_service");
        assert_eq!(shown(&labels), stored, "{sent}");
    }
}

#[test]
fn the_service_is_the_first_of_lokis_labels_that_has_a_value() {
    for (labels, service) in [
        (json!({"service_name": "a", "service": "b"}), "a"),
        (
            json!({"service_name": "", "job": "a", "container": "b", "app": ""}),
            "b",
        ),
        (json!({"app.kubernetes.io/name": "a", "component": "b"}), "a"),
        (json!({"pod": "a"}), "unknown_service"),
    ] {
        let line = pushed(labels, json!(["1", ""]));
        assert_eq!(find(line.stream.labels(), "service_name"), Some(service));
    }
}

#[test]
fn an_entry_of_any_shape_is_kept() {
    let line = pushed(
        json!({"a": 1}),
        json!([5, {"b": [1]}, {"_c": true, "d.e": "\"", "d_e": "last", "__f": null}]),
    );
    assert_eq!(
        (line.time_ns, &*line.text, find(line.stream.labels(), "a")),
        (5, r#"{"b":[1]}"#, Some("1"))
    );
    assert_eq!(
        shown(&line.metadata),
        "__f= d_e=last detected_level=unknown key_c=true"
    );
    assert_eq!(pushed(json!(null), json!(["1", "", []])).metadata.len(), 1);
    assert_eq!(
        find(
            &pushed(json!({}), json!(["1", "", 7])).metadata,
            "invalid_metadata"
        ),
        Some("7")
    );
    let broken = b"{\"streams\":[null,{\"values\":[null,[\"1\",\"\xff \\ud83d \\/\"]]}]}";
    assert_eq!(
        decode(LineFormat::LokiJson, broken).lines[0].text,
        "\u{fffd} \u{fffd} /"
    );
}

#[test]
fn a_time_that_no_query_can_ask_for_is_the_nodes() {
    let last = i64::MAX.to_string();
    for (sent, time_ns) in [
        ("1", 1),
        (&last, i64::MAX as u64),
        ("1970-01-01T00:00:01Z", 1_000_000_000),
    ] {
        assert_eq!(pushed(json!({}), json!([sent, ""])).time_ns, time_ns);
    }
    for sent in [
        "",
        "0",
        "-1",
        "9223372036854775808",
        "18446744073709551616",
        "1969-12-31T00:00:00Z",
        "soon",
    ] {
        let line = pushed(json!({}), json!([sent, ""]));
        let kept = Some(sent).filter(|sent| !matches!(*sent, "" | "0"));
        assert_eq!(
            (line.time_ns, find(&line.metadata, "invalid_time")),
            (NOW_NS, kept)
        );
    }
    let mut seconds = vec![8];
    prost::encoding::encode_varint(i64::MIN as u64, &mut seconds);
    let lines = decode(LineFormat::Loki, field(1, &field(2, &field(1, &seconds)))).lines;
    let kept = Some("-9223372036854775808000000000");
    assert_eq!(
        (lines[0].time_ns, find(&lines[0].metadata, "invalid_time")),
        (NOW_NS, kept)
    );
}

#[test]
fn json_that_is_no_push_is_refused_with_its_position() {
    for (body, why) in [
        (
            r#"{"stream":{}}"#,
            r#"expected the field "streams", found "stream" at line 1 column 13"#,
        ),
        (
            r#"{"streams":[{"entries":[]}]}"#,
            r#"expected the field "values", found "entries""#,
        ),
        (
            r#"{"streams":[{"values":[],"values":[]}]}"#,
            "duplicate field `values`",
        ),
        (
            r#"{"streams":[{"values":["1","a"]}]}"#,
            "string, expected a list with a time and a text",
        ),
        (
            r#"{"streams":[{"stream":{},"values":[["1"]]}]}"#,
            "expected a time and a text",
        ),
        (r#"{"streams":[]} {"streams":[]}"#, "trailing characters"),
    ] {
        let error = LineFormat::LokiJson
            .decode(body.as_bytes(), &CONTEXT)
            .unwrap_err();
        assert!(error.to_string().contains(why), "{error}");
    }
}

#[test]
fn a_line_allocates_only_its_text_and_its_list_of_metadata() {
    let text = br#"{"msg":"a \"b\"","level":"info"}"#;
    let as_json = |lines| {
        push(
            json!({}),
            json!(vec![
                json!(["1", str::from_utf8(text).unwrap(), {"a.b": "c"}]);
                lines
            ]),
        )
    };
    for (format, bodies) in [
        (
            LineFormat::Loki,
            [600, 1_000].map(|lines| stream("{}", &vec![&text[..]; lines])),
        ),
        (
            LineFormat::LokiJson,
            [600, 1_000].map(|lines| as_json(lines).into()),
        ),
    ] {
        let [fewer, more] = bodies.map(|body| {
            let before = quorate_allocations::allocations();
            decode(format, body);
            quorate_allocations::allocations() - before
        });
        assert_eq!(more - fewer, 2 * 400, "{format:?}");
    }
}

proptest! {
    #[test]
    fn json_strings_are_read_as_they_were_written(text in "(?s).*") {
        let escaped = String::from_iter(text.encode_utf16().map(|unit| format!("\\u{unit:04x}")));
        let body = format!(r#"{{"streams":[{{"values":[["1",{}],["1","{escaped}"]]}}]}}"#, json!(text));
        prop_assert!(decode(LineFormat::LokiJson, body).lines.iter().all(|line| line.text == text));
    }
}
