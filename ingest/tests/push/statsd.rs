//! Tests how StatsD lines are aggregated between flushes.

use quorate_ingest::push::statsd::{Gathered, fill};

use super::*;

pub(super) const SAMPLE: &[u8] = b"hits:1|c|#b:2,a\nhits_total:1:2|c|@0.5|#a,b:2|c:abc\nlevel:5|g\nlevel:-2|g\nlevel:+1|g
users:a:b|s\nusers:c|s\nusers:c|s\nwait:0:1:2|ms\nwait:-1.05|d|@0.25\n_sc|db|0\nhits:1:x|c|#a,b:2\na:1|c|@0\na:inf|g\na:1\n:1|c";

pub(super) fn add(gathered: &mut Gathered, lines: &[u8]) -> Vec<String> {
    let mut batch = Batch::new();
    let decoded = gathered
        .add(lines, &context(&Naming::default()), &mut batch)
        .unwrap();
    show(&batch, decoded)
}

pub(super) fn flush(gathered: &mut Gathered, forget_before_ms: i64) -> Vec<String> {
    let mut batch = Batch::new();
    let decoded = fill(
        &gathered.flush(forget_before_ms),
        &context(&Naming::default()),
        &mut batch,
    )
    .unwrap();
    let mut lines = show(&batch, decoded);
    lines.sort();
    lines
}

#[test]
fn events_are_gathered_and_series_go_on_until_they_are_forgotten() {
    let mut gathered = Gathered::new(1 << 20);
    let refused = r#"5 refused: line 12, "hits:1:x|c|#a,b:2": a value is not a finite number"#;
    assert_eq!(add(&mut gathered, SAMPLE), [refused, "1 skipped"]);
    let wait = "wait{} += Float(7.0) sum -1.2000000000000002 schema 3 [(1, 4.0)] Float(1.0) within 1e-128 [(0, 1.0), (8, 1.0)]@99";
    assert_eq!(
        flush(&mut gathered, NOW_MS),
        [
            "hits_total{a=no_label_value b=2} += 7@99",
            "level{} 4@99",
            "users{} 2@99",
            wait
        ]
    );
    let wait = "wait{} += Float(0.0) sum 0 schema 3 [] Float(0.0) within 1e-128 []@99";
    assert_eq!(
        flush(&mut gathered, NOW_MS + 1),
        [
            "hits_total{a=no_label_value b=2} += 0@99",
            "level{} 4@99",
            "users{} 0@99",
            wait
        ]
    );
    assert!(flush(&mut gathered, 0).is_empty());
}

#[test]
fn without_memory_known_counters_still_count() {
    let mut gathered = Gathered::new(10_000);
    let lines: String = (0..1_000)
        .map(|n| format!("a:1|c\nb:{n}|s\nc{n}:1|c\n"))
        .collect();
    assert!(add(&mut gathered, lines.as_bytes())[0].contains("statsd_max_bytes"));
    let flushed = flush(&mut gathered, i64::MAX);
    assert!(
        flushed.len() <= 10 && flushed[0] == "a_total{} += 1000@99" && flushed[1] != "b{} 1000@99",
        "{flushed:?}"
    );
    assert!(add(&mut gathered, b"d:1|c").is_empty());
}

/// Adds `lines` and flushes. Returns what was refused, followed by what the flush produces.
fn once(lines: &str) -> Vec<String> {
    let mut gathered = Gathered::new(1 << 20);
    [add(&mut gathered, lines.as_bytes()), flush(&mut gathered, 0)].concat()
}

#[test]
fn tags_of_all_dialects_are_labels() {
    let lines = "a.b,k=v,l=w:1|c\na.b#l=w,k=v:1|c\na.b;k=v;l=w:1|c\na.[k=v,l=w]b:1|c\na.b[k=v,l=w]:1|c
a.b.[k=v,l=w]:1|c\na.b:1|c|#k:v,#l:w\na.b,k=v:1|c|#l:w|c:abc|card:low|";
    assert_eq!(once(lines), ["a.b_total{k=v l=w} += 8@99"]);
    for (head, series) in [
        ("Users#show", "Users#show{}"),
        ("cell[1,2]", "cell[1,2]{}"),
        ("cell[1,2],k=v", "cell[1,2]{k=v}"),
        ("Users#show,url=/a?b=[c]#d;e", "Users#show{url=/a?b=[c]#d;e}"),
        ("a;k=v,w", "a{k=v,w}"),
        ("a,flag,k=v", "a{flag=no_label_value k=v}"),
        ("lat.0,95", "lat.0,95{}"),
        ("Washington, DC", "Washington, DC{}"),
        ("get(a,b)", "get(a,b){}"),
    ] {
        assert_eq!(once(&format!("{head}:1|g")), [format!("{series} 1@99")]);
    }
}

#[test]
fn a_line_may_have_values_with_types_and_rates_of_their_own() {
    assert_eq!(
        once("a:1|c:2|c|@0.5:7|g:+1|g|#k:v"),
        ["a_total{k=v} += 5@99", "a{k=v} 8@99"]
    );
    assert!(once("a:10|ms:20|ms|@0.5:30|ms")[0].starts_with("a{} += Float(4.0) sum 80 "));
}

#[test]
fn unknown_sections_and_empty_values_are_skipped() {
    assert_eq!(
        once("a:1|c|zzz|#k:a\na:1|c|#k:a|0.5\na:1|c|#k:a|b\na:1|c|#k:a|Test"),
        ["a_total{k=a} += 4@99"]
    );
    assert!(once("a:21::22:|d")[0].starts_with("a{} += Float(2.0) sum 43 "));
    assert_eq!(once("a:5:|g"), ["a{} 5@99"]);
}

#[test]
fn a_wrong_line_is_refused_whole() {
    for (line, why) in [
        ("a:-1|c", "negative"),
        ("a:5|c:-1|c", "negative"),
        ("a:1|c:2", "expected name:value|type"),
        (",k=v:1|c", "expected name:value|type"),
        ("a,host=b:80:1|c", "colon"),
        ("a::|d", "expected name:value|type"),
    ] {
        let found = once(line);
        assert!(
            found.len() == 1 && found[0].starts_with("1 refused") && found[0].contains(why),
            "{found:?}"
        );
    }
}

#[test]
fn a_value_with_a_time_is_stored_there_and_once() {
    let mut gathered = Gathered::new(1 << 20);
    let lines = b"a:1|g\na:-4|g|T7\na:-5|g|T7\nb:1|c|T8\nb:2|c|T8\nb:4|c|T6";
    let naming = Naming::default();
    let mut batch = Batch::new();
    let mut flush_at = |now_ms| {
        add(&mut gathered, lines);
        let decoded = fill(
            &gathered.flush(0),
            &Context {
                now_ms,
                ..context(&naming)
            },
            &mut batch,
        );
        show(&batch, decoded.unwrap())
    };
    assert_eq!(
        flush_at(10_000),
        [
            "b_total{} += 4@6010",
            "a{} -5@7000",
            "b_total{} += 3@8010",
            "a{} 1@10000"
        ]
    );
    // The second delta is shifted to a different millisecond. With the same timestamp, it would be taken for a resend.
    assert_eq!(flush_at(20_000)[0], "b_total{} += 4@6020");
    assert_eq!(flush(&mut gathered, 0), ["a{} 1@99"]);
}
