//! Queries for lines.

use super::*;

#[test]
fn lines_are_grouped_by_their_labels_or_by_their_stream() {
    let rich = Entry {
        metadata: labels(&[("trace_id", "ab")]),
        parsed: labels(&[("status", "500")]),
        ..entry(2, "shop", "\"<two>\"\n")
    };
    let logs = logs(vec![entry(1, "shop", "one"), rich, entry(3, "shop", "three")]);
    let params = [SHOP, ("start", "0")];
    let mut plain = logs.json("query_range", &params);
    let summary = plain["data"]["stats"].take()["summary"].take();
    let counts = [
        "totalLinesProcessed",
        "totalBytesProcessed",
        "totalEntriesReturned",
    ]
    .map(|name| &summary[name]);
    assert_eq!(json!(counts), json!([7, 70, 3]));
    let streams = json!([
        {"stream": {"service_name": "shop"}, "values": [["3", "three"], ["1", "one"]]},
        {"stream": {"service_name": "shop", "status": "500", "trace_id": "ab"}, "values": [["2", "\"<two>\"\n"]]},
    ]);
    assert_eq!(
        plain,
        json!({"status": "success", "data": {"resultType": "streams", "result": streams, "stats": null}})
    );

    let categories = json!({"structuredMetadata": {"trace_id": "ab"}, "parsed": {"status": "500"}});
    assert_eq!(
        logs.json_with("query_range", &params, &[CATEGORIZE])["data"]["result"],
        json!([{"stream": {"service_name": "shop"}, "values": [["3", "three", {}], ["2", "\"<two>\"\n", categories], ["1", "one", {}]]}])
    );
    // Check the order of the fields too, because Grafana depends on it.
    let start = r#"{"status":"success","data":{"resultType":"streams","encodingFlags":["categorize-labels"],"result":"#;
    assert!(
        logs.get("query_range", &params, &[CATEGORIZE])
            .text()
            .starts_with(start)
    );
}

#[test]
fn a_form_below_the_prefixes_reaches_the_store_with_its_tenant_and_read_level() {
    let logs = serve_lines(FakeLines::default(), Vec::new(), |config| {
        config.http_route_prefix = "/q".into()
    });
    let headers = [
        ("content-type", "application/x-www-form-urlencoded"),
        ("x-scope-orgid", "a"),
    ];
    let body = form(&[SHOP, ("start", "1"), ("end", "2"), ("read", "local")]);
    let reply = logs
        .server
        .post("/q/logs/loki/api/v1/query_range", &headers, body.as_bytes());
    assert_eq!(reply.status, 200, "{}", reply.text());
    assert_eq!(
        logs.asked(),
        [r#"a search {service_name="shop"} 1000000000..=1999999999 100 Some(Local)"#]
    );
    assert!(
        logs.server
            .metrics
            .render()
            .unwrap()
            .contains(r#"handler="loki_query_range""#)
    );
}

#[test]
fn a_response_is_shorter_than_its_limit_only_at_the_end() {
    let logs = short_pages(at_seconds(1..=7));
    for (direction, expected) in [
        ("FORWARD", ["1 2 3 4 5", "6 7"]),
        ("backward", ["7 6 5 4 3", "2 1"]),
    ] {
        let page = |cursor| {
            let params = [
                SHOP,
                ("start", "0"),
                ("limit", "5"),
                ("direction", direction),
                ("cursor", cursor),
            ];
            logs.json("query_range", &params)["data"].take()
        };
        let first = page("");
        let last = page(first["nextCursor"].as_str().unwrap());
        assert_eq!(
            [&first, &last].map(|page| texts(&page["result"]).join(" ")),
            expected
        );
        assert_eq!(first["stats"]["summary"]["totalLinesProcessed"], 3 * 7);
        assert_eq!(last.get("nextCursor"), None);
    }
}

#[test]
fn a_follower_gets_each_line_once_from_its_position() {
    let logs = short_pages(at_seconds([1, 2]));
    let query = ("query", r#"{a="b"}"#);
    let mut data = logs.json("follow", &[query, ("start", "0"), ("limit", "1")])["data"].take();
    assert_eq!(texts(&data["streams"]), ["2"]);
    logs.lines.entries.lock().extend(at_seconds([3, 4, 0]));
    for (expected, has_more) in [(&["3", "4"][..], true), (&["0"], false), (&[], false)] {
        let position = data["position"].as_str().unwrap().to_owned();
        data = logs.json("follow", &[query, ("position", &position)])["data"].take();
        assert_eq!(texts(&data["streams"]), expected);
        assert_eq!(data["hasMore"], has_more);
    }
    let refused = logs.get("follow", &[query, ("position", "0"), ("limit", "1")], &[]);
    assert_eq!(refused.status, 400);
}

#[test]
fn a_log_query_excludes_its_end() {
    let logs = logs(at_seconds(1..=3));
    for (end, expected) in [("1", ""), ("3", "2 1")] {
        let body = logs.json("query_range", &[SHOP, ("start", "1"), ("end", end)]);
        assert_eq!(texts(&body["data"]["result"]).join(" "), expected);
    }
}

#[test]
fn an_interval_skips_lines_without_reading_them_all() {
    let logs = short_pages(at_seconds(1..=100));
    for (direction, limit, expected) in [
        ("forward", "9", "1 41 81"),
        ("backward", "9", "100 60 20"),
        ("forward", "2", "1 41"),
    ] {
        let params = [
            SHOP,
            ("start", "0"),
            ("end", "101"),
            ("interval", "40s"),
            ("direction", direction),
            ("limit", limit),
        ];
        let data = logs.json("query_range", &params)["data"].take();
        assert_eq!(
            (&*texts(&data["result"]).join(" "), data.get("nextCursor")),
            (expected, None)
        );
        assert!(logs.asked().len() <= 3);
    }
}

#[test]
fn too_many_bytes_of_lines_are_refused_with_their_limit() {
    let large = |time_ns| entry(time_ns, "shop", &"x".repeat(20 << 20));
    let logs = short_pages((1..=4).map(large).collect());
    let refused = logs.get("query_range", &[SHOP, ("start", "0")], &[]);
    assert_eq!(refused.status, 422);
    assert!(
        refused
            .text()
            .contains("at most 64 MiB of lines, which are only 3 of these")
    );
    let _others = [(); 2].map(|()| {
        logs.server
            .app
            .metrics
            .responses()
            .charge("default", 128 << 20)
            .unwrap()
    });
    let busy = logs.get("query_range", &[SHOP, ("start", "0")], &[]);
    assert_eq!((busy.status, busy.header("retry-after")), (503, "1"));
    assert!(busy.text().contains("256 MiB of responses"));
}

#[test]
fn what_one_tenant_is_sent_leaves_room_for_another() {
    // With this memory budget, the responses to one tenant may take 8 MiB.
    let text = format!("a={}", "x".repeat(3 << 20));
    let entries = vec![entry(SECOND_NS, "shop", &text)];
    let logs = serve_lines(FakeLines::default(), entries, |config| {
        config.memory.budget_bytes.0 = 128 << 20
    });
    let status = |route, tenant| {
        let params = [SHOP, ("start", "0"), ("end", "9")];
        logs.get(route, &params, &[(quorate_proto::TENANT_HEADER, tenant)])
            .status
    };
    let unread = || logs.server.app.metrics.responses().charge("a", 4 << 20).unwrap();
    let first = unread();
    // The response for tenant `a` doesn't fit, because the line and the field that is extracted from it take 3 MiB
    // each.
    assert_eq!(
        [status("detected_fields", "a"), status("detected_fields", "b")],
        [503, 200]
    );
    let second = unread();
    assert_eq!(
        [status("query_range", "a"), status("query_range", "b")],
        [503, 200]
    );
    drop((first, second));
    assert_eq!(status("detected_fields", "a"), 200);
}
