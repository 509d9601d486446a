//! JSON lines.

use super::*;

fn import(query: &str, body: &str) -> Result<DecodedLines, DecodeError> {
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let parameters = Vec::from_iter(pairs.map(|(name, value)| (name.into(), value.into())));
    LineFormat::JsonLines.decode(
        body.as_bytes(),
        &LineContext {
            parameters: &parameters,
            ..CONTEXT
        },
    )
}

#[test]
fn the_text_is_the_line_as_it_came() {
    for (body, texts) in [
        (
            "\u{feff}{ \"a\": 1 }\r\n\n \n  at main\n{\"a\":\n[1]",
            &["{ \"a\": 1 }", "  at main", "{\"a\":", "[1]"][..],
        ),
        ("[ {\"a\": 1},\n 2 ]\n", &["{\"a\": 1}", "2"]),
        ("{\n\"a\": 1\n}\n", &["{\n\"a\": 1\n}"]),
        (
            "[{},{}]\n[{\"a\":1}]\n[]\nb",
            &["{}", "{}", "{\"a\":1}", "[]", "b"],
        ),
        ("{}\n\u{feff}{}", &["{}", "{}"]),
        ("{}\r{}\r", &["{}", "{}"]),
        ("10 %\r20 %", &["10 %\r20 %"]),
        ("[1]", &["[1]"]),
        ("[]", &[]),
        ("", &[]),
    ] {
        let lines = import("", body).unwrap().lines;
        assert_eq!(Vec::from_iter(lines.iter().map(|line| &*line.text)), texts);
        assert!(
            lines
                .iter()
                .zip(NOW_NS..)
                .all(|(line, time_ns)| line.time_ns == time_ns)
        );
    }
}

#[test]
fn times_are_read_exactly() {
    for (fields, fraction_ns) in [
        (r#""ts":1700000000"#, 0),
        (r#""ts":1700000000.123456789123"#, 123_456_789),
        (r#""ts":1.70000000025e9"#, 250_000_000),
        (r#""time":1700000000123.5"#, 123_500_000),
        (r#""timestamp":"1700000000123456""#, 123_456_000),
        (r#""date":1700000000123456789"#, 123_456_789),
        (r#""ts":1,"@timestamp":"2023-11-14T23:13:20.000000001+01:00""#, 1),
        (
            r#""time":"12 ms","ts":"2023-11-14 22:13:20.5 +0000""#,
            500_000_000,
        ),
        (r#""time":"2023-11-14 22:13:20,25""#, 250_000_000),
    ] {
        let line = &import("", &format!("{{{fields}}}")).unwrap().lines[0];
        assert_eq!(
            (line.time_ns, line.metadata.len()),
            (1_700_000_000_000_000_000 + fraction_ns, 1),
            "{fields}"
        );
    }
    let lines = import("time=a.b", "{\"a\":{\"b\":2},\"ts\":1}\n{\"a.b\":-1e999}")
        .unwrap()
        .lines;
    assert_eq!((lines[0].time_ns, lines[1].time_ns), (2_000_000_000, NOW_NS));
    assert_eq!(find(&lines[1].metadata, "invalid_time"), Some("-1e999"));
}

#[test]
fn parameters_name_the_message_and_the_labels() {
    let with_message = r#"{"ts":1700000001,"msg":"a\n","app":"shop","k8s":{"pod":"p","uid":7},"tags":[1],"level":"INFO","no":null}"#;
    let without = r#"{"app":"shop","k8s":{"pod":"p"},"env":"test"}"#;
    let query = "message=text,msg&labels=app,k8s.pod&labels=env&extra_label=env=a=b";
    let lines = import(query, &[with_message, without, with_message].join("\n"))
        .unwrap()
        .lines;
    assert_eq!(
        shown(lines[0].stream.labels()),
        "app=shop env=a=b k8s_pod=p service_name=shop"
    );
    assert!(lines[0].stream == lines[1].stream && std::sync::Arc::ptr_eq(&lines[0].stream, &lines[2].stream));
    assert_eq!(
        (&*lines[0].text, &*shown(&lines[0].metadata)),
        ("a\n", "detected_level=info k8s_uid=7 level=INFO tags=[1]")
    );
    assert_eq!(
        (&*lines[1].text, &*shown(&lines[1].metadata)),
        (without, "detected_level=unknown")
    );
}

#[test]
fn parameters_are_checked_and_are_a_part_of_the_fingerprint() {
    let of = |query: &str| {
        import(query, r#"{"ts":1700000001.0000001}"#).map(|decoded| decoded.fingerprint.unwrap())
    };
    let queries = [
        "",
        "labels=a",
        "message=a",
        "extra_label=a=b",
        "extra_label=a=c",
        "time=ts",
    ];
    assert_eq!(
        std::collections::HashSet::<u64>::from_iter(queries.map(|query| of(query).unwrap())).len(),
        6
    );
    assert_eq!(of("api_key=secret"), of(""));
    assert_eq!(
        [64, 65].map(|paths| of(&format!("labels={}", "a,".repeat(paths))).is_ok()),
        [true, false]
    );
    assert!(of("extra_label==a").is_err());
}

#[test]
fn the_mistakes_of_loggers_cost_no_time_and_no_field() {
    let objects = [
        r#"{"ts":1700000000,"msg":"NaN, }","v":NaN}"#,
        r#"{"ts":1700000000,"a":{"b":[1,-Infinity,],},"msg":"b",}"#,
    ];
    for body in [
        objects.join("\n"),
        objects.join("\0\n"),
        format!("[{},\n]", objects.join(",")),
    ] {
        let lines = import("message=msg", &body).unwrap().lines;
        let found = Vec::from_iter(lines.iter().map(|line| (line.time_ns, &*line.text)));
        let time_ns = 1_700_000_000_000_000_000;
        assert_eq!(found, [(time_ns, "NaN, }"), (time_ns, "b")], "{body}");
        assert_eq!(find(&lines[0].metadata, "v"), Some("NaN"));
        assert_eq!(find(&lines[1].metadata, "a_b"), Some("[1,-Infinity,]"));
    }
    assert_eq!(import("", objects[0]).unwrap().lines[0].text, objects[0]);
}
