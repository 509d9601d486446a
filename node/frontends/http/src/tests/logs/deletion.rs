//! Requests to delete lines.

use super::*;

#[test]
fn a_deletion_needs_exact_bounds_and_says_who_still_has_the_bytes() {
    let erasures = [(2, Some(1)), (3, None)].map(|(node, deletions)| PendingErasure { node, deletions });
    let lines = FakeLines {
        erasures: erasures.into(),
        ..FakeLines::default()
    };
    let logs = serve_lines(lines, Vec::new(), |_| {});
    let delete = |params: Pairs<'_>| {
        logs.server
            .post(&format!("{API}/delete?{}", form(params)), &[], &[])
            .status
    };
    let start = ("start", "1");
    let refused: [Pairs<'_>; 8] = [
        &[SHOP],
        &[SHOP, ("start", "")],
        &[SHOP, start, ("end", "")],
        &[SHOP, ("start", "1700000000000")],
        &[SHOP, start, ("since", "1h")],
        &[SHOP, start, ("max_interval", "1h")],
        &[("query", "{}"), start],
        &[("query", "{a=\"b\"} | json | c=\"d\""), start],
    ];
    for params in refused {
        assert_eq!(delete(params), 400, "{params:?}");
    }
    assert_eq!(
        delete(&[
            ("query", "{a=\"b\"} |= \"c\""),
            start,
            ("end", "2"),
            ("no_backup", "true")
        ]),
        204
    );
    let audited = r#"delete lines of tenant default from 1000 to 2000 ms: {a="b"} |= "c""#;
    assert_eq!(
        logs.asked(),
        [format!(
            r#"default delete {{a="b"}} |= "c" 1000000000..=2000000000 ({audited})"#
        )]
    );
    assert_eq!(
        logs.json("delete", &[]),
        json!([{"status": "received", "node": 2, "deletions": 1}, {"status": "received", "node": 3, "deletions": null}])
    );
    let canceled = Server::read(
        logs.server
            .agent
            .delete(logs.server.url(&format!("{API}/delete")))
            .call(),
    );
    assert_eq!(
        (canceled.status, canceled.text().contains("can't be canceled")),
        (400, true)
    );
}
