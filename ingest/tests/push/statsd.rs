//! What StatsD gathers between flushes.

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
