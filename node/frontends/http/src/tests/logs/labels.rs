//! Lists of labels and of fields.

use super::*;

#[test]
fn lists_of_labels_say_when_they_are_incomplete() {
    let stream = |pairs| Entry {
        labels: labels(pairs),
        ..Entry::default()
    };
    let uuid = "0b7e3c2a-1d4f-4e6a-9c8b-7a6f5e4d3c2b";
    let entries = vec![
        stream(&[("app", "a"), ("id", "7"), ("pod", "1")]),
        stream(&[("app", "b"), ("id", uuid)]),
    ];
    for is_incomplete in [false, true] {
        let lines = FakeLines {
            is_incomplete,
            ..FakeLines::default()
        };
        let logs = serve_lines(lines, entries.clone(), |_| {});
        let params = [
            ("start", "1"),
            ("end", "2"),
            ("match", "{a=\"1\"}"),
            ("match[]", "{b=\"2\"}"),
        ];
        for (route, field, expected) in [
            ("label", "data", json!(["app", "id", "pod"])),
            ("label/app/values", "data", json!(["a", "b"])),
            (
                "series",
                "data",
                json!([{"app": "a", "id": "7", "pod": "1"}, {"app": "b", "id": uuid}]),
            ),
            (
                "detected_labels",
                "detectedLabels",
                json!([{"label": "app", "cardinality": 2}, {"label": "pod", "cardinality": 1}]),
            ),
        ] {
            let body = logs.json(route, &params);
            assert_eq!(
                (&body[field], body.get("warnings").is_some()),
                (&expected, is_incomplete),
                "{route}"
            );
        }
        let asked = [
            "names {}",
            "values {}",
            "streams {a=\"1\"}",
            "streams {b=\"2\"}",
            "streams {}",
        ];
        assert_eq!(
            logs.asked(),
            asked.map(|call| format!("default {call} 1000000000..=2000000000"))
        );
    }
}

#[test]
fn fields_are_detected_in_metadata_json_and_logfmt() {
    let traced = Entry {
        metadata: labels(&[("trace_id", "ab")]),
        ..entry(3, "shop", "no fields here")
    };
    let logs = logs(vec![
        entry(
            1,
            "shop",
            r#"{"took": "2s", "user": {"id": 7}, "service_name": "x"}"#,
        ),
        entry(2, "shop", "took=15ms"),
        traced,
    ]);
    let params = [SHOP, ("start", "0")];
    let field = |label, kind, cardinality, parsers: Value| json!({"label": label, "type": kind, "cardinality": cardinality, "parsers": parsers});
    let mut fields = [
        field("service_name_extracted", "string", 1, json!(["json"])),
        field("took", "duration", 2, json!(["json", "logfmt"])),
        field("trace_id", "string", 1, Value::Null),
        field("user_id", "int", 1, json!(["json"])),
    ];
    fields[0]["jsonPath"] = json!(["service_name"]);
    fields[1]["jsonPath"] = json!(["took"]);
    fields[3]["jsonPath"] = json!(["user", "id"]);
    assert_eq!(
        logs.json("detected_fields", &params),
        json!({"fields": fields, "limit": 1000})
    );
    assert_eq!(
        logs.json("detected_field/took/values", &params)["values"],
        json!(["15ms", "2s"])
    );
    let one = [SHOP, ("start", "0"), ("limit", "1")];
    assert_eq!(
        logs.json("detected_field/took/values", &one),
        json!({"values": ["15ms"], "limit": 1, "warnings": ["the lines have more than 1 values; raise the limit"]})
    );
    let cut = logs.json("detected_fields", &one);
    assert_eq!(
        (&cut["fields"], cut["warnings"].is_array()),
        (&json!([fields[2]]), true)
    );
}

#[test]
fn the_labels_at_one_time_are_those_of_its_millisecond() {
    let logs = logs(Vec::new());
    let time = "1700000000123000000";
    logs.json_with("labels", &[("start", time), ("end", time)], &[]);
    assert_eq!(
        logs.asked(),
        [format!("default names {{}} {time}..=1700000000123999999")]
    );
}
