use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

fn parse(json: &Value) -> Result<Dashboard, Error> {
    Dashboard::parse(&json.to_string())
}

#[test]
fn a_dashboard_is_read_alone_or_inside_the_wrapper_of_the_api() {
    let plain = json!({"uid": "a_1", "title": " Hosts ", "tags": ["linux", 7], "panels": []});
    let wrapped = format!("\u{feff}{}\r\n", json!({"meta": {}, "dashboard": plain}));
    for dashboard in [parse(&plain).unwrap(), Dashboard::parse(&wrapped).unwrap()] {
        assert_eq!((dashboard.uid(), dashboard.title()), ("a_1", "Hosts"));
        assert_eq!(dashboard.tags(), ["linux"]);
    }
}

#[test]
fn a_missing_uid_is_derived_from_the_whole_title() {
    let uid = |title: &str| {
        parse(&json!({"title": title, "rows": []}))
            .unwrap()
            .uid()
            .to_owned()
    };
    assert_eq!(uid("Node / CPU"), "node-cpu-PINNED");
    assert_ne!(uid("Node / CPU"), uid("node cpu"));
    assert_ne!(uid("主机"), uid("集群"));
    assert_eq!(uid(&"a".repeat(255)).len(), 40);
}

#[test]
fn other_files_are_refused_with_the_reason() {
    let deep = "[".repeat(100_000);
    let cases = [
        ("{\"title\": ", "line 1 column 10"),
        (&deep, "recursion limit"),
        ("[]", "not a Grafana dashboard"),
        (r#"{"title": "a", "groups": []}"#, "not a Grafana dashboard"),
        (r#"{"spec": {"title": "a", "elements": {}}}"#, "schema V2"),
        (r#"{"panels": []}"#, "`title`"),
        (r#"{"title": "a", "uid": "a/b", "panels": []}"#, "\"a/b\""),
        (r#"{"title": "a", "uid": "..", "panels": []}"#, "`uid`"),
        (r#"{"title": "a", "uid": 7, "panels": []}"#, "`uid` 7"),
    ];
    for (file, expected) in cases {
        let message = Dashboard::parse(file).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn files_are_accepted_up_to_their_limits() {
    let with_panels = |count| json!({"title": "a", "panels": vec![json!({"type": "text"}); count]});
    assert_eq!(
        parse(&with_panels(MAX_PANELS)).unwrap().report().shown,
        MAX_PANELS
    );
    assert!(matches!(
        parse(&with_panels(MAX_PANELS + 1)),
        Err(Error::TooManyPanels(_))
    ));

    let mut file = with_panels(0).to_string();
    file.push_str(&" ".repeat(MAX_BYTES - file.len()));
    assert!(Dashboard::parse(&file).is_ok());
    file.push(' ');
    assert!(matches!(Dashboard::parse(&file), Err(Error::TooLarge(_))));
}

#[test]
fn panels_are_found_in_collapsed_and_in_old_rows() {
    let other = json!({"type": "alertlist", "title": "Alerts"});
    let dashboard = json!({
        "title": "a",
        "panels": [{"type": "text"}, null, {"type": "row", "panels": [other]}],
        "rows": [{"panels": [{"type": "text"}, other]}],
    });
    let report = parse(&dashboard).unwrap().report();
    assert_eq!((report.panels, report.shown), (4, 2));
    let paths: Vec<&str> = report
        .problems
        .iter()
        .map(|problem| problem.path.as_str())
        .collect();
    assert_eq!(paths, ["/panels/2/panels/0", "/rows/0/panels/1"]);
    assert_eq!(report.problems[0].missing, ["the panel type \"alertlist\""]);
}

/// Any JSON, with the keys and words that the check looks for.
fn any_json() -> impl Strategy<Value = Value> {
    let words = "type|row|panels|targets|datasource|uid|id|options|transformations|fieldConfig|overrides|graph|table|stat|list|\\$.|é";
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<i8>().prop_map(Value::from),
        words.prop_map(Value::from)
    ];
    leaf.prop_recursive(6, 200, 6, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..6).prop_map(Value::from),
            prop::collection::vec((words, inner), 0..6).prop_map(Value::from_iter),
        ]
    })
}

proptest! {
    #[test]
    fn every_panel_is_shown_or_has_a_problem(panels in prop::collection::vec(any_json(), 0..8), templating in any_json()) {
        let dashboard = json!({"title": "a", "panels": panels, "templating": templating});
        let report = parse(&dashboard).unwrap().report();
        prop_assert_eq!(report.panels, report.shown + report.problems.len());
        for problem in report.problems {
            prop_assert!(dashboard.pointer(&problem.path).is_some_and(Value::is_object));
        }
    }
}
