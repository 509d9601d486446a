//! Limits and quotas, through the commands of the meta state.

use super::*;
use crate::meta::state::tests::cluster;
use crate::meta::{Cluster, Reply};

const HOUR_MS: u64 = 3_600_000;

fn set(cluster: &mut Cluster, tenant: Option<&str>, name: &str, value: Option<u64>) -> Result<(), String> {
    match cluster.set_limits(tenant, &[(name.to_owned(), value)]) {
        Reply::Refused(why) => Err(why),
        _ => Ok(()),
    }
}

fn three_shards() -> Cluster {
    let mut cluster = cluster();
    let group = cluster.groups[&1].clone();
    cluster.groups.insert(2, group.clone());
    cluster.groups.insert(3, group);
    cluster
}

fn ask(cluster: &mut Cluster, shard: GroupId, held: u64, wanted: u64) -> Reply {
    let epoch = cluster.tenants.quota_epoch(&cluster.limits);
    let request = LeaseRequest {
        tenant: "t".into(),
        shard,
        epoch,
        held,
        wanted,
    };
    cluster.lease(request)
}

#[test]
fn limits_are_checked_and_a_tenants_own_count_first() {
    let mut cluster = cluster();
    assert!(set(&mut cluster, None, "colour", Some(1)).is_err());
    assert!(set(&mut cluster, Some("t"), "ooo_window", Some(HOUR_MS)).is_err());
    assert!(set(&mut cluster, None, "retention", Some(5)).is_err());
    assert!(set(&mut cluster, None, "max_series", None).is_err());
    set(&mut cluster, None, "max_labels", Some(9)).unwrap();
    set(&mut cluster, Some("t"), "max_labels", Some(20)).unwrap();
    let max_labels = |cluster: &Cluster, t| cluster.tenants.limit(&MAX_LABELS, Some(t), &cluster.limits);
    assert_eq!((max_labels(&cluster, "t"), max_labels(&cluster, "u")), (20, 9));
    assert_eq!(cluster.tenants.quota_epoch(&cluster.limits), 0);
    set(&mut cluster, Some("t"), "max_labels", None).unwrap();
    assert_eq!(cluster.tenants.with_limits().count(), 0);
}

#[test]
fn the_limits_of_tenants_leave_room_for_the_stored_reads() {
    let mut cluster = three_shards();
    for (limit, expected) in [
        (MAX_SERIES, 0),
        (MAX_SAMPLES_PER_SECOND, 0),
        (MAX_LABELS, MAX_LABELS.default),
    ] {
        set(&mut cluster, None, limit.name, Some(2)).unwrap();
        let value = |tenant| cluster.tenants.limit(&limit, Some(tenant), &cluster.limits);
        assert_eq!((value("t"), value(USAGE_TENANT)), (2, expected), "{}", limit.name);
    }
    let request = LeaseRequest {
        tenant: USAGE_TENANT.into(),
        shard: 1,
        epoch: cluster.tenants.quota_epoch(&cluster.limits),
        held: 0,
        wanted: 3,
    };
    assert_eq!(cluster.lease(request), Reply::Leased(u64::MAX));
    assert_eq!(cluster.tenants.with_quotas().count(), 0);
}

#[test]
fn every_limit_keeps_its_own_value() {
    let initial = |limit: &Limit| limit.min + limit.name.len() as u64;
    let mut cluster = cluster();
    cluster.level = level::HIGHEST;
    cluster.limits = ClusterLimits::new(initial);
    cluster.tenants = Tenants::new(&cluster.limits, initial);
    for limit in LIMITS {
        let value = |cluster: &Cluster| cluster.tenants.limit(limit, None, &cluster.limits);
        assert_eq!(value(&cluster), initial(limit), "{}", limit.name);
        set(&mut cluster, None, limit.name, Some(limit.max)).unwrap();
        assert_eq!(value(&cluster), limit.max, "{}", limit.name);
        // A limit without a field in `ClusterLimits` must require a format level above 5, because nodes of the release
        // at level 5 would refuse it.
        assert!(
            cluster.limits.value(limit).is_some() || limit.level > 5,
            "{}",
            limit.name
        );
    }
}

#[test]
fn a_later_limit_waits_for_its_level_and_is_stored_by_name() {
    let later = Limit {
        name: "later",
        level: level::HIGHEST + 1,
        ..MAX_LABELS
    };
    assert_eq!(
        check(&later, level::HIGHEST, None, Some(5)),
        Err(LimitError::NeedsLevel("later"))
    );
    assert_eq!(check(&later, later.level, None, Some(5)), Ok(()));
    let mut all = cluster().limits;
    let mut tenants = Tenants::default();
    assert_eq!(tenants.limit(&later, Some("t"), &all), later.default);
    store((&mut all, &mut tenants), None, &[(&later, Some(5))]).unwrap();
    store((&mut all, &mut tenants), Some("t"), &[(&later, Some(7))]).unwrap();
    let tenants: Tenants = postcard::from_bytes(&postcard::to_vec(&tenants).unwrap()).unwrap();
    let values = [None, Some("u"), Some("t")].map(|tenant| tenants.limit(&later, tenant, &all));
    assert_eq!(values, [5, 5, 7]);
    assert_eq!(all, cluster().limits);
    assert_eq!(tenants.with_limits().collect::<Vec<_>>(), ["t"]);
}

#[test]
fn a_tenants_retention_counts_where_it_is_shorter() {
    let mut cluster = cluster();
    set(&mut cluster, None, "retention", Some(48 * HOUR_MS)).unwrap();
    for (tenant, hours) in [("short", 2), ("same", 48), ("long", 50)] {
        set(&mut cluster, Some(tenant), "retention", Some(hours * HOUR_MS)).unwrap();
    }
    let own = |cluster: &Cluster| cluster.tenants.retentions(&cluster.limits);
    assert_eq!(own(&cluster), [("short".to_owned(), 2 * HOUR_MS)].into());
    set(&mut cluster, None, "retention", Some(HOUR_MS)).unwrap();
    assert_eq!(own(&cluster).len(), 0);
    assert!(set(&mut cluster, Some("short"), "retention", Some(1)).is_err());
}

#[test]
fn quotas_never_exceed_the_limit_and_little_lies_unused() {
    let mut cluster = three_shards();
    set(&mut cluster, None, "max_series", Some(10_000)).unwrap();
    // Shard 2 has series from before there was a limit.
    assert_eq!(ask(&mut cluster, 1, 0, 1), Reply::LeaseAwaits(vec![2, 3]));
    assert_eq!(ask(&mut cluster, 2, 3_000, 0), Reply::Leased(3_000));
    assert_eq!(ask(&mut cluster, 3, 0, 0), Reply::Leased(0));
    let mut held = [0, 3_000, 0];
    loop {
        let mut grown = false;
        for (at, shard) in [(0, 1), (2, 3), (0, 1)] {
            let Reply::Leased(series) = ask(&mut cluster, shard, held[at], 1) else {
                panic!("nothing else is expected")
            };
            grown |= series > held[at];
            held[at] = series;
        }
        if !grown {
            break;
        }
    }
    assert_eq!(held.iter().sum::<u64>(), 10_000);
    // A shard holds at most one step of unused quota, and all shards together hold at most 2.5 % of the limit.
    const { assert!(3 * (10_000 / (UNUSED_SHARE * 3)) <= 250) };
}

fn give_back(cluster: &mut Cluster, shard: GroupId, returned: u64) {
    let report = QuotaReturn {
        tenant: "t".into(),
        shard,
        epoch: cluster.tenants.quota_epoch(&cluster.limits),
        returned,
    };
    assert_eq!(cluster.take_back(report), Reply::Done);
}

#[test]
fn what_is_returned_is_given_out_once() {
    let mut cluster = three_shards();
    cluster.level = level::ACTIVE_SERIES;
    set(&mut cluster, Some("t"), "max_series", Some(100)).unwrap();
    for (shard, held) in [(1, 100), (2, 0), (3, 0)] {
        ask(&mut cluster, shard, held, 0);
    }
    give_back(&mut cluster, 1, 60);
    assert_eq!(ask(&mut cluster, 2, 0, 50), Reply::Leased(50));
    assert_eq!(ask(&mut cluster, 1, 100, 50), Reply::Leased(110));
    // Repeated and late messages change nothing.
    give_back(&mut cluster, 1, 60);
    give_back(&mut cluster, 1, 20);
    assert_eq!(ask(&mut cluster, 1, 100, 50), Reply::Leased(110));
    assert_eq!(ask(&mut cluster, 3, 0, 1), Reply::Leased(0));
    assert_eq!(cluster.tenants.leased("t"), 100);
    set(&mut cluster, Some("t"), "max_series", Some(200)).unwrap();
    assert_eq!(cluster.tenants.returned("t", 1), 0);
}

#[test]
fn a_changed_limit_begins_anew() {
    let mut cluster = three_shards();
    set(&mut cluster, Some("t"), "max_series", Some(300)).unwrap();
    let epoch = cluster.tenants.quota_epoch(&cluster.limits);
    for shard in 1..=3 {
        assert_eq!(ask(&mut cluster, shard, 100, 0), Reply::Leased(100));
    }
    assert_eq!(ask(&mut cluster, 1, 100, 5), Reply::Leased(100), "it is used up");
    set(&mut cluster, Some("t"), "max_series", Some(400)).unwrap();
    let stale = LeaseRequest {
        tenant: "t".into(),
        shard: 1,
        epoch,
        held: 100,
        wanted: 1,
    };
    assert!(matches!(cluster.lease(stale), Reply::Refused(_)));
    assert_eq!(ask(&mut cluster, 1, 100, 5), Reply::LeaseAwaits(vec![2, 3]));
    set(&mut cluster, Some("t"), "max_series", Some(0)).unwrap();
    assert_eq!(cluster.tenants.quota_epoch(&cluster.limits), 0);
    // Setting another tenant's limit also begins an epoch for this tenant, which has no limit of its own.
    set(&mut cluster, Some("u"), "max_series", Some(5)).unwrap();
    assert_eq!(ask(&mut cluster, 1, 100, 5), Reply::Leased(u64::MAX));
}

#[test]
fn a_view_is_out_of_date_after_any_change_of_limits_but_not_after_a_lease() {
    let mut cluster = three_shards();
    set(&mut cluster, Some("t"), "max_series", Some(100)).unwrap();
    let view = crate::View::new(&cluster).unwrap();
    let before = cluster.clone();
    ask(&mut cluster, 1, 0, 0);
    assert_ne!(cluster, before);
    assert!(view.has_limits_of(&cluster));

    for (tenant, name, value) in [
        (None, "max_labels", 9),
        (Some("t"), "max_labels", 9),
        (Some("t"), "retention", 48 * HOUR_MS),
    ] {
        let mut changed = cluster.clone();
        set(&mut changed, tenant, name, Some(value)).unwrap();
        assert!(!view.has_limits_of(&changed), "{tenant:?} {name}");
    }

    // A series limit that is changed and then changed back has its old value, but in a new epoch.
    set(&mut cluster, Some("t"), "max_series", Some(200)).unwrap();
    set(&mut cluster, Some("t"), "max_series", Some(100)).unwrap();
    assert!(!view.has_limits_of(&cluster));
}
