//! A restore adds exactly the lines that are missing, although equal lines may all be true.

use std::sync::Arc;

use quorate_line::{Line, LineStream};
use quorate_line_store::{line_table, missing_part, visit_tenant};
use quorate_records::{Command, encode_message};

use crate::replica::{ALL, Replica, TENANT, contains, labels, line};

#[test]
fn a_line_as_a_query_shows_it_is_not_missing() {
    let with = |name| Line {
        metadata: labels(&[(name, "other")]),
        ..line("x", 1, "text")
    };
    let cluster = Replica::new(2);
    cluster.write(&[&[with("app")]]);
    let message = encode_message(line_table(&[&with("app_extracted")]));
    assert_eq!(missing_part(&cluster.store, TENANT, &message).unwrap().0, 0);
}

#[test]
fn equal_lines_of_different_blocks_are_visited_together_and_restored_by_their_number() {
    let shared = Line {
        stream: Arc::new(LineStream::new(labels(&[("app", "x")]), labels(&[("host", "h")]))),
        ..line("x", 2, "shared")
    };
    let (backup, cluster, twice) = (Replica::new(2), Replica::new(2), [line("x", 1, "again"), shared]);
    for replica in [&backup, &backup, &backup, &cluster] {
        replica.write(&[&twice]);
        replica.flush();
    }
    backup.write(&[&[line("y", 1, "other"), line("y", 1, "deleted")]]);
    backup.delete(&contains("deleted"));
    for expected in [5, 0] {
        let mut added = 0;
        let mut restore = |lines: Vec<Line>| {
            let message = encode_message(line_table(&Vec::from_iter(&lines)));
            let (missing, part) = missing_part(&cluster.store, TENANT, &message).unwrap();
            cluster.apply(&Command::Write(vec![part]));
            added += missing;
            true
        };
        let omitted = visit_tenant(&backup.store, TENANT, 0, &mut restore).unwrap();
        assert_eq!((added, omitted.hidden), (expected, 1));
        assert_eq!(cluster.find(&ALL), backup.find(&ALL));
    }
    let omitted = visit_tenant(&backup.store, TENANT, 2_000, &mut |_| false).unwrap();
    assert_eq!(omitted.too_old, 7);
}
