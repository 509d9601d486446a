use quorate_alerting::notify::{
    Acknowledgement, ByIntegration, DeliveryDetails, Escalated, Event, EventKind, LogEntry, Wait,
};

use super::*;
use crate::tenant::Progress;

fn name() -> GroupName {
    GroupName {
        namespace: "n".into(),
        group: "g".into(),
    }
}

fn group_id() -> GroupId {
    GroupId {
        key: "k".into(),
        receiver: "r".into(),
    }
}

/// The rows that a tenant has changed.
fn saved(tenant: &mut Tenant, formats: Formats) -> Vec<(Bytes, Bytes)> {
    let rows = take_changes(tenant, "t", formats).into_iter();
    rows.map(|row| (row.key.0, row.value.unwrap().0)).collect()
}

fn row(key: &[u8], value: &[u8]) -> (Bytes, Bytes) {
    ([b"\x01t", key].concat().into(), value.to_vec().into())
}

#[test]
fn tenants_are_loaded_as_they_were_saved() {
    let mut tenant = Tenant::default();
    tenant.rules.put(name(), RuleGroup::default());
    tenant.progress.put(name(), Progress::default());
    let mut rows: table::Rows = saved(&mut tenant, Formats::Level6).into_iter().collect();
    assert_eq!(saved(&mut tenant, Formats::Level6), []);
    rows.insert(STAGED.into(), "part".into());
    rows.insert(quorate_dashboards::PREFIX.into(), "revision".into());
    let (mut tenants, staged) = by_tenant(rows);
    assert_eq!((tenants.len(), staged.len()), (1, 1));
    let loaded = load(tenants.remove("t").unwrap(), 0).unwrap();
    assert_eq!((loaded.rules.len(), loaded.progress.len()), (1, 1));
    assert!(!prefix("tt").starts_with(&prefix("t")));
    tenant.rules.remove(&name());
    assert_eq!(
        take_changes(&mut tenant, "t", Formats::Level6),
        [Row::new(&b"\x01t\0\x01n\x01g"[..], None)]
    );
}

#[test]
fn the_nonce_of_a_configuration_keeps_its_bytes() {
    let mut tenant = Tenant::default();
    tenant.source_nonce.put((), 300);
    let rows = saved(&mut tenant, Formats::Level7);
    assert_eq!(rows, [row(b"\x0b", b"\x01\xac\x02")]);
    assert_eq!(load(rows, 0).unwrap().source_nonce.get(&()), Some(&300));
}

#[test]
fn overrides_links_and_expiries_keep_their_bytes_and_damage_is_an_error() {
    let mut tenant = Tenant::default();
    let taken = quorate_alerting::notify::Override {
        schedule: "s".into(),
        person: "p".into(),
        starts_at_ms: 1,
        ends_at_ms: 2,
        number: 3,
        created_by: "b".into(),
        created_at_ms: 4,
        comment: "c".into(),
    };
    let episode = Episode {
        acknowledgement: Some(Arc::new(Acknowledgement {
            by: "b".into(),
            at_ms: 1,
            comment: String::new(),
            expires_at_ms: Some(5),
        })),
        ..Episode::default()
    };
    let labels = Labels::from_pairs([("a", "b")]).unwrap();
    tenant.notifications.overrides.put("i".into(), taken.clone());
    tenant.notifications.episodes.put(labels.clone(), episode.clone());
    tenant.calendar_links.put("p".into(), [7; 32]);
    let rows = saved(&mut tenant, Formats::Level7);
    assert_eq!(rows[0], row(b"\x0d\x01p", &[&[1][..], &[7; 32]].concat()));
    assert_eq!(rows[1].1, b"\x02\x01\x01b\x02\0\0\0\0\x0a"[..]);
    assert_eq!(
        rows[2],
        row(b"\x0c\x01i", b"\x01\x01s\x01p\x02\x04\x03\x01b\x08\x01c")
    );
    let loaded = load(rows.clone(), 0).unwrap();
    assert_eq!(loaded.notifications.overrides.get(&"i".into()), Some(&taken));
    assert_eq!(loaded.notifications.episodes.get(&labels), Some(&episode));
    assert_eq!(loaded.calendar_links.get(&"p".into()), Some(&[7; 32]));
    for (key, value) in rows {
        assert!((0..value.len()).all(|length| load(vec![(key.clone(), value.slice(..length))], 0).is_err()));
    }
}

#[test]
fn a_fragment_has_these_bytes_and_is_in_force_once_it_is_loaded() {
    let text = "receivers: [{name: r}]";
    let mut tenant = Tenant::default();
    tenant.fragments.put("n/a".into(), text.into());
    let rows = saved(&mut tenant, Formats::Level7);
    assert_eq!(rows, [row(b"\x0e\x03n/a", b"\x01\x16receivers: [{name: r}]")]);
    assert!(load(rows.clone(), 0).unwrap().config.receivers.contains_key("r"));
    let (key, value) = &rows[0];
    assert!((0..value.len()).all(|length| load(vec![(key.clone(), value.slice(..length))], 0).is_err()));
}

fn tenant_with_rules(language: Language, query_offset_ms: Option<i64>) -> Tenant {
    let group = RuleGroup {
        language,
        query_offset_ms,
        ..crate::tests::group("{name: g, interval: 2ms, limit: 3, rules: [{record: r, expr: 1}]}")
    };
    let mut tenant = Tenant::default();
    tenant.rules.put(name(), group);
    tenant
}

#[test]
fn a_rule_group_has_the_same_bytes_for_ever() {
    // Groups in PromQL have the same bytes as at format level 3.
    for (language, offset_ms, querying) in [
        (Language::PromQl, None, &[0][..]),
        (Language::PromQl, Some(5), &[1, 10]),
        (Language::LogQl, None, &[2, 0]),
        (Language::LogQl, Some(5), &[2, 1, 10]),
    ] {
        let mut tenant = tenant_with_rules(language, offset_ms);
        let value = [b"\x01\x01g\x04", querying, b"\x03\0\x01\0\x01r\x011\0\0\0\0"].concat();
        let rows = saved(&mut tenant, Formats::Level7);
        assert_eq!(rows, [row(b"\0\x01n\x01g", &value)]);
        let of_backup = crate::read_definitions(rows).unwrap().groups;
        assert_eq!(Some(&of_backup[0].1), tenant.rules.get(&name()));
    }
}

#[test]
fn kinds_are_the_numbers_in_keys() {
    for (kind, about) in [
        (Kind::Rules, RowKey::Rules(name())),
        (Kind::Progress, RowKey::Progress(name())),
        (Kind::Active, RowKey::Active(name(), 0)),
        (Kind::Source, RowKey::Source),
        (Kind::SourceNonce, RowKey::SourceNonce),
        (Kind::Alert, RowKey::Alert(Blob(Bytes::new()))),
        (Kind::Group, RowKey::Group(group_id())),
        (Kind::Silence, RowKey::Silence(String::new())),
        (Kind::Intent, RowKey::Intent(String::new())),
        (Kind::Event, RowKey::Event(0)),
        (Kind::Override, RowKey::Override(String::new())),
        (Kind::CalendarLink, RowKey::CalendarLink(String::new())),
        (Kind::Episode, RowKey::Episode(Blob(Bytes::new()))),
    ] {
        assert_eq!(postcard::to_vec(&about).unwrap()[0], kind as u8);
    }
}

fn for_first_integration<T>(value: T) -> ByIntegration<T> {
    let mut values = ByIntegration::default();
    values.insert(0, value);
    values
}

fn notified_tenant() -> Tenant {
    let mut tenant = Tenant::default();
    tenant.unfinished.put(name(), 2);
    let details = DeliveryDetails {
        receipt: Some("x".into()),
        warning: None,
    };
    let group = Group {
        labels: Labels::empty(),
        next_flush_ms: 1,
        was_flushed: true,
        notified: for_first_integration(LogEntry::default()),
        leaving: [5].into(),
        quiet: BTreeMap::new(),
        details: for_first_integration(details),
    };
    tenant.notifications.groups.put(group_id(), group);
    let intent = Intent {
        group: group_id(),
        integration: 3,
        firing: [5].into(),
        resolved: BTreeSet::new(),
        created_at_ms: 2,
        reason: Reason::Repeat,
        state: IntentState::Open,
        is_in_doubt: true,
        error: "e".into(),
        is_claimed: false,
        was_tried: false,
        alerts: None,
    };
    tenant.notifications.intents.put("i".into(), intent);
    let event = Event {
        at_ms: -1,
        kind: EventKind::Notified,
        subject: "s".into(),
        receiver: String::new(),
        detail: String::new(),
    };
    tenant.notifications.events.put(4, event);
    tenant
}

#[test]
fn rows_of_level_6_have_the_same_bytes_for_ever() {
    let rows = saved(&mut notified_tenant(), Formats::Level6);
    let golden = [
        row(b"\x09\x01n\x01g", &[1, 2]),
        row(
            b"\x05\x01k\x01r",
            &[2, 0, 2, 1, 1, 0, 0, 0, 0, 1, 5, 0, 1, 0, 1, 1, b'x', 0],
        ),
        row(
            b"\x07\x01i",
            &[2, 1, b'k', 1, b'r', 3, 1, 5, 0, 4, 4, 0, 1, 1, b'e'],
        ),
        row(b"\x08\x04", &[1, 1, 2, 1, b's', 0, 0]),
    ];
    assert_eq!(rows, golden);
    let loaded = load(rows, 0).unwrap();
    let expected = notified_tenant();
    assert!(loaded.unfinished.iter().eq(expected.unfinished.iter()));
    assert!(
        loaded
            .notifications
            .groups
            .iter()
            .eq(expected.notifications.groups.iter())
    );
    assert!(
        loaded
            .notifications
            .intents
            .iter()
            .eq(expected.notifications.intents.iter())
    );
}

fn acknowledged_tenant() -> Tenant {
    let mut tenant = Tenant::default();
    let by = "b".into();
    let comment = "c".into();
    let episode = Episode {
        acknowledgement: Some(Arc::new(Acknowledgement {
            by,
            at_ms: 1,
            comment,
            expires_at_ms: None,
        })),
        reopened_at_ms: 2,
        waits: vec![(
            group_id(),
            Wait {
                earlier_ms: 3,
                since_ms: Some(4),
            },
        )],
        escalated: vec![Escalated {
            group: group_id(),
            at_ms: Some(5),
            is_in_doubt: true,
        }],
    };
    tenant.notifications.episodes.put(Labels::empty(), episode);
    tenant
}

#[test]
fn an_episode_has_the_same_bytes_for_ever() {
    let rows = saved(&mut acknowledged_tenant(), Formats::Level6);
    let value = b"\x01\x01\x01b\x02\x01c\x04\x01\x01k\x01r\x06\x01\x08\x01\x01k\x01r\x01\x0a\x01";
    assert_eq!(rows, [row(b"\x0a\0", value)]);
    let loaded = load(rows, 0).unwrap();
    let expected = acknowledged_tenant();
    assert!(
        loaded
            .notifications
            .episodes
            .iter()
            .eq(expected.notifications.episodes.iter())
    );
    let kinds = [
        EventKind::Acknowledged,
        EventKind::Unacknowledged,
        EventKind::Escalated,
    ];
    assert_eq!(postcard::to_vec(&kinds).unwrap(), [5, 6, 7]);
}

#[test]
fn below_level_6_only_rows_of_level_3_are_written() {
    let rows = saved(&mut notified_tenant(), Formats::Level3);
    let intent =
        |texts: &[u8], state| [&[1, 1, b'k', 1, b'r', 3][..], texts, &[1, 5, 0, 4, 4, state]].concat();
    let golden = [
        row(b"\x05\x01k\x01r", &[1, 0, 2, 1, 1, 0, 0, 0, 0, 1, 5, 0]),
        row(b"\x07\x01i", &intent(b"\x04open", 2)),
        row(b"\x08\x04", &[1, 1, 2, 1, b's', 0, 0]),
    ];
    assert_eq!(rows, golden);
    let state = |rows| {
        load(rows, 0)
            .unwrap()
            .notifications
            .intents
            .get(&"i".into())
            .unwrap()
            .state
    };
    assert_eq!(state(rows), IntentState::Open);
    for (stored, expected) in [
        (0, IntentState::Open),
        (1, IntentState::Failed),
        (2, IntentState::Unknown),
    ] {
        assert_eq!(
            state(vec![row(b"\x07\x01i", &intent(b"\x02{}", stored))]),
            expected
        );
    }
}

proptest::proptest! {
    #[test]
    fn no_damage_makes_the_reader_panic(at: proptest::sample::Index, byte: u8) {
        let mut rows = saved(&mut notified_tenant(), Formats::Level6);
        rows.extend(saved(&mut acknowledged_tenant(), Formats::Level6));
        rows.extend(saved(&mut tenant_with_rules(Language::LogQl, Some(5)), Formats::Level7));
        let (_, value) = at.get_mut(&mut rows);
        let mut damaged = value.to_vec();
        *at.get_mut(&mut damaged) = byte;
        *value = damaged.into();
        let _ = load(rows, 0);
    }
}
