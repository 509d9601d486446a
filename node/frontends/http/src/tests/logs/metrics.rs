//! Metric queries, statistics and volumes.

use super::*;

#[test]
fn a_metric_query_is_evaluated_at_multiples_of_its_step() {
    let logs = logs(Vec::new());
    logs.lines.values.lock().extend([matrix(), vector(&[(&[], 2.0)])]);
    let params = [
        ("query", "vector(1)"),
        ("start", "61"),
        ("end", "119"),
        ("step", "60000ms"),
        ("limit", "50000"),
    ];
    let data = logs.json("query_range", &params)["data"].take();
    assert_eq!(
        data["result"],
        json!([{"metric": {"a": "b"}, "values": [[60, "1"], [120, "2"]]}])
    );
    assert_eq!(data["stats"]["summary"]["totalBytesProcessed"], 70);
    let instant = logs.json(
        "query",
        &[("query", "vector(1)+vector(1)"), ("time", "20500000000")],
    );
    assert_eq!(
        instant["data"]["result"],
        json!([{"metric": {}, "value": [20.5, "2"]}])
    );
    assert_eq!(
        logs.asked(),
        [
            "default metrics vector(1) Range { start_ms: 60000, end_ms: 120000, step_ms: 60000 }",
            "default metrics vector(1)+vector(1) Instant(20500)"
        ]
    );
}

#[test]
fn statistics_and_volumes_are_metric_queries_with_quoted_values() {
    let logs = logs(at_seconds([1]));
    let ask = |route, more: Pairs<'_>, values: Vec<Promql>| {
        logs.lines.values.lock().extend(values);
        let body = logs.json(route, &[more, &[("start", "10"), ("end", "20")]].concat());
        let asked = logs.asked().into_iter();
        (
            body,
            Vec::from_iter(asked.filter_map(|call| Some(call.strip_prefix("default metrics ")?.to_owned()))),
        )
    };
    let totals = vec![vector(&[(&[], 3.0)]), vector(&[(&[], 40.0)])];
    let (stats, asked) = ask("index/stats", &[("query", "{a=`\"}\\`}")], totals);
    assert_eq!(
        stats,
        json!({"streams": 1, "chunks": 0, "entries": 3, "bytes": 40})
    );
    assert_eq!(
        asked[0],
        r#"sum(count_over_time({a="\"}\\"}[10000ms])) Instant(20000)"#
    );

    let sizes = || vec![vector(&[(&[("a", "1")], 5.0), (&[("a", "2"), ("b", "1")], 9.0)])];
    let (largest, asked) = ask(
        "index/volume",
        &[("query", "{b!='x', a=~`.+`}"), ("limit", "1")],
        sizes(),
    );
    assert_eq!(
        largest["data"]["result"],
        json!([{"metric": {"a": "2", "b": "1"}, "value": [20.5, "9"]}])
    );
    assert!(
        largest["warnings"][0]
            .as_str()
            .unwrap()
            .contains("1 largest of 2")
    );
    assert_eq!(
        asked,
        [r#"sum by (a, b) (bytes_over_time({b!="x", a=~".+"}[10000ms])) Instant(20000)"#]
    );

    let (by_name, asked) = ask(
        "index/volume",
        &[("query", "{}"), ("aggregateBy", "labels")],
        sizes(),
    );
    assert_eq!(
        by_name["data"]["result"],
        json!([{"metric": {"a": ""}, "value": [20.5, "14"]}, {"metric": {"b": ""}, "value": [20.5, "9"]}])
    );
    assert_eq!(
        asked,
        [r#"sum by (service_name) (bytes_over_time({service_name!=""}[10000ms])) Instant(20000)"#]
    );

    let (steps, asked) = ask(
        "index/volume_range",
        &[SHOP, ("targetLabels", "a"), ("step", "5")],
        vec![matrix()],
    );
    assert_eq!(
        steps["data"]["result"],
        json!([{"metric": {"a": "b"}, "values": [[60.0, "1"], [120.0, "2"]]}])
    );
    let query = r#"sum by (a) (bytes_over_time({service_name="shop", a!=""}[5000ms]))"#;
    assert_eq!(
        asked,
        [format!(
            "{query} Range {{ start_ms: 15000, end_ms: 20000, step_ms: 5000 }}"
        )]
    );
}

#[test]
fn only_logs_drilldown_gets_no_more_than_the_largest_series() {
    let logs = logs(Vec::new());
    let query = |headers: Pairs<'_>| {
        let series = (0..501).map(|number| MatrixSeries {
            labels: Labels::from_pairs([("id", &*number.to_string())]).unwrap(),
            timestamps_ms: vec![60_000],
            values: vec![f64::from(number)],
            histograms: Vec::new(),
        });
        logs.lines
            .values
            .lock()
            .push_back(Promql::Matrix(series.collect()));
        let mut body = logs.json_with("query_range", &[("query", "vector(1)")], headers);
        let result = body["data"]["result"].take();
        (
            result.as_array().unwrap().len(),
            result[499]["metric"]["id"].clone(),
            body["warnings"][0].is_string(),
        )
    };
    assert_eq!(query(&[]), (501, json!("499"), false));
    assert_eq!(
        query(&[("x-query-tags", "Source=grafana-lokiexplore-app")]),
        (500, json!("1"), true)
    );
}
