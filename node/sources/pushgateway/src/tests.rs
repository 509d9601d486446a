//! From pushed bodies to groups, and from groups to bytes and samples.

use proptest::prelude::*;
use quorate_api::{ApiError, GroupPush, GroupingKey};
use quorate_cluster::meta::DocumentBody;
use quorate_ingest::{Batch, DecodeLimits, ExpositionFormat};
use quorate_proto::ErrorCode;
use quorate_series::Labels;

use crate::exposition::Exposition;
use crate::group::{Change, Group, name};

const PROTOBUF: ExpositionFormat = ExpositionFormat::Protobuf {
    native_histograms: true,
    classic_too: true,
};
/// The protobuf encoding of a native histogram `h`, with three observations in the buckets 1 and 2 of schema 1.
const NATIVE: &[u8] =
    b"\x17\x0a\x01h\x18\x04\x22\x10\x3a\x0e\x08\x03\x28\x02\x62\x04\x08\x02\x10\x02\x68\x02\x68\x02";

fn empty() -> Group {
    Group {
        key: GroupingKey::from([("job".into(), "j".into())]),
        ..Group::default()
    }
}

/// Pushes with a clock that stands still.
fn push(group: Group, body: &[u8], format: ExpositionFormat, keeps_others: bool) -> Result<Group, ApiError> {
    let ttl_ms = Some(9);
    let exposition = Exposition::read(
        &GroupPush {
            body,
            format,
            keeps_others,
            ttl_ms,
        },
        &group.key,
    )?;
    group.after(
        Change::Push {
            families: &exposition.families,
            keeps_others,
            ttl_ms,
        },
        1_000,
    )
}

fn post(group: Group, text: &str) -> Result<Group, ApiError> {
    push(group, text.as_bytes(), ExpositionFormat::Text, true)
}

fn samples(group: &Group) -> Vec<String> {
    let mut batch = Batch::new();
    let mut bytes = Vec::new();
    let limits = &DecodeLimits::DEFAULT;
    group.fill(&mut batch, 5_000, limits).unwrap();
    let shown = batch.iter().map(|series| {
        let labels =
            Labels::from_canonical(series.canonicalize(limits, &mut bytes).unwrap().as_bytes()).unwrap();
        let values: Vec<_> = labels.iter().map(|(_, value)| value).collect();
        match series.histograms().next() {
            Some(it) => format!(
                "{} {:?}@{}",
                values.join(","),
                it.positive_deltas,
                it.timestamp_ms
            ),
            None => format!(
                "{} {}@{}",
                values.join(","),
                series.values()[0],
                series.timestamps()[0]
            ),
        }
    });
    shown.collect()
}

#[test]
fn a_post_replaces_whole_metrics_and_the_group_keeps_its_bytes() {
    let group = post(
        empty(),
        "a{job=\"x\",b=\"c\",d=\"\"} 1\n# TYPE h histogram\nh_bucket{le=\"1\"} 2\nh_count 2\n",
    )
    .unwrap();
    let group = push(group, NATIVE, PROTOBUF, true).unwrap();
    assert_eq!(
        samples(&group),
        [
            "a,c,j 1@5000",
            "h,j [1, 1]@5000",
            "push_failure_time_seconds,j 0@5000",
            "push_time_seconds,j 1.001@5000",
            "h_bucket,j,1.0 NaN@1001",
            "h_count,j NaN@1001"
        ]
    );
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/group_v1.bin");
    if !path.exists() && std::env::var_os("QUORATE_WRITE_GOLDEN").is_some() {
        std::fs::write(&path, group.encode().unwrap().0).unwrap();
    }
    let golden = DocumentBody(std::fs::read(path).unwrap().into());
    assert_eq!(group.encode().unwrap(), golden);
    assert_eq!(Group::decode(&golden).unwrap(), group);
    assert_eq!(name(&group.key), "3:job1:j");
    for at in 0..golden.0.len() {
        let mut damaged = golden.0.to_vec();
        damaged[at] ^= 1;
        assert!(Group::decode(&DocumentBody(damaged.into())).is_err());
    }
}

#[test]
fn what_cant_be_kept_is_refused() {
    let group = post(empty(), "s_count 1\n").unwrap();
    for (text, code) in [
        ("a b\n", ErrorCode::BadData),
        ("# TYPE a gauge\ra 1\r", ErrorCode::BadData),
        ("a 1 1000\n", ErrorCode::Rejected),
        ("a{job=\"x\"} 1\na{job=\"y\"} 2\n", ErrorCode::Rejected),
        ("# TYPE s summary\ns_count 1\n", ErrorCode::Rejected),
        (&"a 1\n".repeat(70_000), ErrorCode::TooLarge),
        (&"# HELP a b\n".repeat(70_000), ErrorCode::TooLarge),
    ] {
        assert_eq!(post(group.clone(), text).unwrap_err().code, code, "{text:.40}");
    }
}

#[test]
fn a_refused_push_doesnt_renew_a_group() {
    for (group, end_ms) in [(post(empty(), "a 1\n").unwrap(), 1_009), (empty(), 1_025)] {
        let group = group.after(Change::Failure, 1_005).unwrap();
        assert!(!group.has_expired(20, end_ms - 1));
        assert!(group.has_expired(20, end_ms));
    }
}

#[test]
fn a_group_follows_a_clock_that_is_set_back() {
    let mut pushed = post(empty(), "m 1\n")
        .unwrap()
        .after(Change::Failure, 1 << 40)
        .unwrap();
    pushed
        .families
        .values_mut()
        .for_each(|family| family.pushed_ms = 1 << 40);
    assert_eq!(post(pushed.clone(), "m 2\n").unwrap().time_ms, 1_000);
    pushed.set_back(2_000);
    assert!(!pushed.has_expired(0, 2_008) && pushed.has_expired(0, 2_009));
}

proptest! {
    /// A deletion gives a stale marker to every series that was ever pushed, even if no marker was stored between the
    /// pushes. It also makes the document smaller, so it succeeds even if the space for documents is full.
    #[test]
    fn a_deletion_ends_all_that_was_ever_pushed(pushes in prop::collection::vec(("[a-d]", any::<bool>()), 1..8)) {
        let mut group = empty();
        for (metric, keeps_others) in &pushes {
            group = push(group, format!("{metric} 1\n").as_bytes(), ExpositionFormat::Text, *keeps_others).unwrap();
            prop_assert!(group.ended.iter().all(|series| !group.families.contains_key(&series.name)));
        }
        let body = group.encode().unwrap();
        let deleted = Group::decode(&body).unwrap().after(Change::Delete, 0).unwrap();
        prop_assert!(deleted.encode().unwrap().0.len() < body.0.len());
        for (metric, _) in &pushes {
            let marker = format!("{metric},j NaN@{}", 1_000 + pushes.len());
            prop_assert!(samples(&deleted).contains(&marker));
        }
    }
}
