//! Tests the statistics of cardinality, churn and chunks.

use crate::support::{BASE_MS, Disk};
use quorate_series::Labels;
use quorate_storage::{
    ACTIVITY_SPAN_MS, Cardinality, ChunkStats, Churn, LogPosition, PartBuilder, Shard, SpanChurn,
    encode_write_entry,
};

/// Writes one sample to each series, with the timestamp `at_ms`.
fn write(shard: &Shard, index: u64, tenant: &str, series: &[(&str, &str)], at_ms: i64) {
    let mut part = PartBuilder::new(tenant, 1);
    for (metric, instance) in series {
        let labels = Labels::from_pairs([("__name__", *metric), ("instance", *instance)]).unwrap();
        let ordinal = part.series(labels.as_bytes());
        part.sample(ordinal, at_ms, 1.0);
    }
    let position = LogPosition { term: 1, index };
    let entry = encode_write_entry(at_ms, &[part.finish()]);
    shard.apply(position, &entry).unwrap();
}

fn count(shard: &Shard, tenant: &str, since_ms: i64) -> Cardinality {
    let mut all = Cardinality::default();
    all.add(shard, tenant, since_ms);
    all
}

#[test]
fn only_active_series_of_the_tenant_count() {
    let disk = Disk::new();
    let node = disk.open();
    let shard = &node.shard;
    write(shard, 1, "acme", &[("up", "old:1")], BASE_MS);
    write(
        shard,
        2,
        "acme",
        &[("up", "a:1"), ("up", "b:1"), ("load", "a:1")],
        BASE_MS + 60_000,
    );
    write(shard, 3, "zoo", &[("up", "other:1")], BASE_MS + 60_000);

    let recent = count(shard, "acme", BASE_MS + 1);
    assert_eq!((recent.active_series, recent.registered_series), (3, 4));
    assert_eq!(recent.newest_ms, Some((BASE_MS + 60_000, BASE_MS + 60_000)));
    assert_eq!(recent.label_pairs(), 4);
    assert_eq!(recent.head_chunks, 5, "chunks are of all tenants");
    let pairs = |list: Vec<(String, u64)>| -> Vec<String> {
        list.into_iter()
            .map(|(what, count)| format!("{what} {count}"))
            .collect()
    };
    assert_eq!(pairs(recent.series_by_metric(10)), ["up 2", "load 1"]);
    assert_eq!(pairs(recent.values_by_label(10)), ["__name__ 2", "instance 2"]);
    assert_eq!(
        pairs(recent.value_bytes_by_label(10)),
        ["instance 9", "__name__ 8"]
    );
    assert_eq!(
        pairs(recent.series_by_pair(2)),
        ["__name__=up 2", "instance=a:1 2"]
    );

    let all = count(shard, "acme", BASE_MS);
    assert_eq!((all.active_series, all.label_pairs()), (4, 5));
    assert_eq!(count(shard, "nobody", BASE_MS).active_series, 0);
}

#[test]
fn a_flush_takes_the_samples_out_of_memory_and_a_restart_keeps_the_counts() {
    let disk = Disk::new();
    let node = disk.open();
    let hosts: Vec<String> = (0..2000).map(|host| format!("host-{host}:9100")).collect();
    let series: Vec<(&str, &str)> = hosts.iter().map(|host| ("up", host.as_str())).collect();
    write(&node.shard, 1, "acme", &series, BASE_MS);
    write(&node.shard, 2, "acme", &series, BASE_MS + 1);
    let regular = count(&node.shard, "acme", BASE_MS);
    assert_eq!((regular.memory.chunks, regular.head_chunks), (0, 2000));
    write(&node.shard, 3, "acme", &series, BASE_MS + 3);
    let before = count(&node.shard, "acme", BASE_MS);
    assert!(before.memory.chunks >= 2000 * 16, "{:?}", before.memory);
    assert!(before.memory.total() < 2000 * 400, "{:?}", before.memory);
    node.flush();
    let flushed = count(&node.shard, "acme", BASE_MS);
    assert_eq!((flushed.memory.chunks, flushed.head_chunks), (0, 0));
    drop(node);
    let after = count(&disk.open().shard, "acme", BASE_MS);
    assert_eq!(after.active_series, 2000);
    assert_eq!(after.series_by_pair(3000), before.series_by_pair(3000));
}

#[test]
fn churn_names_what_came_and_went() {
    const HOUR_MS: i64 = 3600 * 1000;
    const SPAN_MS: i64 = ACTIVITY_SPAN_MS;
    let disk = Disk::new();
    let node = disk.open();
    let start_ms = BASE_MS / SPAN_MS * SPAN_MS;
    // The value of `pod` changes in every span, `host` stays the same, and `gone` exists only in the first span.
    let pods: Vec<String> = (0..20).map(|span| format!("pod-{span}")).collect();
    for (span, pod) in (0i64..).zip(&pods) {
        let mut series = vec![("up", "host"), ("load", "host"), ("up", pod), ("load", pod)];
        if span == 0 {
            series.push(("old", "gone"));
        }
        let at_ms = start_ms + span * SPAN_MS;
        let index = 1 + 2 * span as u64;
        write(&node.shard, index, "acme", &series, at_ms);
        write(&node.shard, index + 1, "zoo", &[("up", pod)], at_ms);
    }
    let shards = [node.shard.clone()];
    let churn = |window_ms| Churn::of(&shards, "acme", window_ms, HOUR_MS).unwrap();

    let recent = churn(2 * SPAN_MS);
    // Six series count: pod-17 and pod-18 began and ended, pod-19 began, and each has two series.
    assert_eq!(recent.series, 6);
    let span = |active, began, ended| SpanChurn { active, began, ended };
    let expected = [(17, span(4, 2, 2)), (18, span(4, 2, 2)), (19, span(4, 2, 0))];
    let expected = expected.map(|(number, span)| (start_ms + number * SPAN_MS, span));
    assert_eq!(recent.spans().collect::<Vec<_>>(), expected);
    assert_eq!(
        recent.series_by_metric(10),
        [("load".to_owned(), 3), ("up".to_owned(), 3)]
    );
    assert_eq!(recent.series_by_pair(1), [("__name__=load".to_owned(), 3)]);
    assert_eq!(
        recent.values_by_label(10),
        [("instance".to_owned(), 3)],
        "`host` has the same metrics"
    );

    // The series of the oldest span may have begun earlier, so they don't count as begun, but they can end there.
    let all = churn(100 * SPAN_MS);
    assert_eq!(all.spans().next(), Some((start_ms, span(5, 0, 3))));
    assert_eq!(all.series, 41);
    assert_eq!(
        all.values_by_label(10),
        [("instance".to_owned(), 21), ("__name__".to_owned(), 1)]
    );
    assert_eq!(Churn::of(&shards, "nobody", SPAN_MS, HOUR_MS).unwrap().series, 0);
}

#[test]
fn chunks_are_counted_by_codec() {
    let disk = Disk::new();
    let node = disk.open();
    // Write ten series of whole numbers and ten series with two decimals: 100 scrapes in the first entry, and 10 more
    // in the second.
    for (index, scrapes) in [(1, 0..100), (2, 100..110)] {
        let mut part = PartBuilder::new("acme", 1);
        for series in 0..20i32 {
            let labels = Labels::from_pairs([("__name__", "x"), ("s", &series.to_string())]).unwrap();
            let ordinal = part.series(labels.as_bytes());
            for scrape in scrapes.clone() {
                let whole = f64::from(scrape * series);
                let value = if series < 10 {
                    whole
                } else {
                    (whole * 3.0 + 1.0) / 100.0
                };
                part.sample(ordinal, BASE_MS + i64::from(scrape) * 15_000, value);
            }
        }
        let entry = encode_write_entry(BASE_MS + 2_000_000, &[part.finish()]);
        node.shard.apply(LogPosition { term: 1, index }, &entry).unwrap();
        node.flush();
    }
    let count = |bytes_max| {
        let mut chunks = ChunkStats::default();
        chunks.add(&node.shard, bytes_max).unwrap();
        chunks
    };
    let all = count(u64::MAX);
    assert_eq!((all.samples.count(), all.bytes.count()), (40, 40));
    let percentiles = [1, 50, 51, 100].map(|percent| all.samples.percentile(percent));
    assert_eq!(percentiles, [10, 10, 100, 100]);
    let codecs = all.by_codec();
    let samples = |name: &str| {
        let (_, found) = codecs.iter().find(|(codec, _)| codec == name).unwrap();
        (found.chunks, found.samples)
    };
    assert_eq!(samples("integers"), (20, 1_100));
    assert_eq!(samples("decimals of 2 places"), (20, 1_100));
    assert_eq!(samples("timestamps"), (2, 110), "all series share them");
    let bytes: u64 = codecs.iter().map(|(_, codec)| codec.bytes).sum();
    assert_eq!(bytes, node.shard.stats().flushed_bytes);

    let newest = count(0);
    assert_eq!((newest.samples.count(), newest.samples.percentile(100)), (20, 10));
}
