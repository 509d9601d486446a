//! Before the retention is shortened, an explanation is shown and a backup is made. These tests check both.

use super::Store;
use crate::support::assert_contains;

#[test]
fn each_way_to_shorten_a_retention_makes_a_backup_first() {
    let store = Store::directory();
    let nodes = store.nodes(&[]).bootstrapped(1, 1);
    let set = |arguments: &str| nodes.run(&format!("cluster limits set {arguments}"));

    set("line_retention=30d span_retention=30d --tenant a");
    set("line_retention=20d --tenant a --no-backup");
    set("line_retention=10d");
    set("line_retention=18d --tenant a");
    set("span_retention=default max_series=5 --tenant a");
    set("line_retention=default --tenant b");

    let backups = store.backups(&nodes);
    let reasons = Vec::from_iter(backups.iter().map(|backup| &backup["reason"]));
    assert_eq!(
        reasons,
        [
            "before: set limits of all tenants: line_retention=10d",
            "before: set limits of a: line_retention=18d",
            "before: set limits of a: span_retention=default max_series=5",
        ]
    );
}

#[test]
fn a_shorter_retention_of_spans_or_lines_is_explained() {
    let store = Store::directory();
    let nodes = store.nodes(&[]).bootstrapped(1, 1);
    let notes = |arguments: &str| {
        let outcome = nodes.try_run(&format!("cluster limits set {arguments}"));
        assert!(outcome.is_success, "{}", outcome.stderr);
        outcome.stderr
    };

    assert_eq!(notes("line_retention=30d --tenant a"), "");
    assert_contains!(
        notes("span_retention=2d line_retention=default --tenant a"),
        "This shortens the span_retention of tenant a from 1w to 2d.",
        "It deletes 5d of spans",
        "This shortens the line_retention of tenant a from 30d to 15d.",
        "It can't be undone.",
        "it makes a backup first"
    );
    let without_backup = notes("line_retention=1d --no-backup");
    assert_contains!(without_backup, "line_retention of all tenants from 15d to 1d");
    assert!(!without_backup.contains("backup"), "{without_backup}");
}
