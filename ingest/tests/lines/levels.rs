//! Where `detected_level` comes from.

use super::*;

#[test]
fn a_field_in_the_text_comes_before_a_word() {
    for (text, level) in [
        (r#" {"msg":"info", "level" : "WRN"} "#, "warn"),
        (
            r#"{"lvl":"fatal","severity":"trc","Severity":"Critical"}"#,
            "critical",
        ),
        (
            r#"{"a":{"level":"fatal"},"b":[{"level":"fatal"}],"c":"\"level\":\"fatal\""}"#,
            "unknown",
        ),
        (r#"{"level":30,"lvl":"fatal"}"#, "unknown"),
        (r#"{"level":"notice","msg":"an error"}"#, "error"),
        (r#"{"leVel":"fatal"}"#, "unknown"),
        (r#"{"level":"fatal"} and more"#, "unknown"),
        (r#"lvl=fatal msg="level=trace \" info" sEverity="dbg""#, "debug"),
        ("plain words before LEVEL=Err level=trace", "error"),
        ("a=b=c level=fatal", "unknown"),
        (r#""GET /" level=fatal"#, "unknown"),
        (r#"a="\d" level=fatal"#, "unknown"),
        (r#"lvl=fatal a="open level=trace"#, "fatal"),
        ("level lvl=fatal", "unknown"),
        ("ERROR: no information", "info"),
        ("WARNING err: a", "error"),
        ("debug: critical: warn: a", "warn"),
        ("DEBUG: CRITICAL: a", "critical"),
        ("debug: a", "debug"),
        ("Error WARN DEBUG fatal", "unknown"),
        ("", "unknown"),
    ] {
        let line = pushed(json!({}), json!(["1", text]));
        assert_eq!(find(&line.metadata, "detected_level"), Some(level), "{text}");
    }
}

#[test]
fn labels_come_before_metadata_and_that_before_the_text() {
    for (labels, metadata, level) in [
        (json!({"lvl": "Notice"}), json!({"level": "b"}), Some("Notice")),
        (
            json!({}),
            json!({"lvl": "a", "Level": "B", "severity_number": "1"}),
            Some("B"),
        ),
        (json!({}), json!({"level": ""}), None),
        (json!({}), json!({"severity.number": "4"}), Some("trace")),
        (json!({}), json!({"severity_number": "13"}), Some("warn")),
        (json!({}), json!({"severity_number": "24"}), Some("fatal")),
        (json!({}), json!({"severity_number": "25"}), Some("unknown")),
        (json!({}), json!({"severity_number": "high"}), Some("info")),
        (
            json!({}),
            json!({"severity_number": "", "detected_level": "a"}),
            Some("error"),
        ),
    ] {
        let line = pushed(labels, json!(["1", "an error", metadata]));
        assert_eq!(find(&line.metadata, "detected_level"), level, "{metadata}");
    }
}
