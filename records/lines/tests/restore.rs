//! Tests that a restore adds exactly the lines that are missing. Equal lines are not necessarily duplicates, so their
//! number has to be restored too.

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
    let backup = Replica::new(2);
    let cluster = Replica::new(2);
    let twice = [line("x", 1, "again"), shared];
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

fn of_service(service: &str, time_ns: u64, shared: &[(&str, &str)], own: &[(&str, &str)]) -> Line {
    Line {
        stream: Arc::new(LineStream::new(
            labels(&[("service_name", service)]),
            labels(shared),
        )),
        time_ns,
        text: "text".to_owned(),
        metadata: labels(own),
    }
}

fn missing(cluster: &Replica, lines: &[Line]) -> u64 {
    let message = encode_message(line_table(&Vec::from_iter(lines)));
    missing_part(&cluster.store, TENANT, &message).unwrap().0
}

#[test]
fn own_metadata_replaces_shared_metadata() {
    let cluster = Replica::new(2);
    cluster.write(&[&[of_service("x", 1, &[("host", "shared")], &[("host", "own")])]]);
    for (host, expected) in [("own", 0), ("shared", 1)] {
        assert_eq!(
            missing(&cluster, &[of_service("x", 1, &[], &[("host", host)])]),
            expected
        );
    }
}

#[test]
fn lines_are_found_once_however_their_times_and_services_are_spread() {
    for (services, gaps) in [(1, 1), (3, 5), (16, 40), (17, 40)] {
        let numbered = |number: u64| {
            let time_ns = (number % gaps).pow(2) * 50_000_000_000 + number;
            of_service(&format!("s{}", number % services), time_ns, &[], &[])
        };
        let cluster = Replica::new(2);
        let lines = Vec::from_iter((0..100).map(numbered));
        cluster.write(&[&lines[..40]]);
        cluster.flush();
        cluster.write(&[&lines[40..70]]);
        assert_eq!(missing(&cluster, &lines), 30);
        assert_eq!(missing(&cluster, &[&lines[..], &lines[..]].concat()), 130);
    }
}
