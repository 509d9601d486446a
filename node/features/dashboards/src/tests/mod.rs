use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;
use quorate_api::ApiError;
use quorate_cluster::groups::GroupRequest as _;
use quorate_cluster::table::{Blob, Rows};
use quorate_dashboards_api::{MAX_BYTES, Summary, as_text};
use quorate_proto::ErrorCode;

mod annotations;
mod versions;

use crate::limits::MIN_BYTES;
use crate::rows::{Stored, decode_revision};
use crate::{Change, Draft, Limits, Packed, Request, Response, decide};

/// A fake rules group, which commits rows immediately.
struct Group {
    rows: Rows,
    limits: Limits,
}

impl Group {
    fn new(limits: Limits) -> Group {
        let rows = Rows::new();
        Group { rows, limits }
    }

    fn ask(&mut self, request: &Request) -> Result<Response, ApiError> {
        let mut stored = Vec::from_iter(self.rows.clone());
        let prefixes = request.key_prefixes();
        stored.retain(|(key, _)| prefixes.iter().any(|prefix| key.starts_with(prefix)));
        let decision = decide(request, &stored, self.limits, 1_000)?;
        for row in decision.rows.into_iter().filter(|_| request.is_change()) {
            match row.value {
                Some(value) => self.rows.insert(row.key.0, value.0),
                None => self.rows.remove(&row.key.0),
            };
        }
        Ok(decision.response)
    }

    fn save(&mut self, tenant: &str, draft: Draft) -> Result<Response, ApiError> {
        self.ask(&Request::Commit(tenant.into(), Change::Save(draft)))
    }

    fn assert_refused(&mut self, tenant: &str, draft: Draft, reason: &str) {
        let error = self.save(tenant, draft).unwrap_err();
        assert!(
            error.code == ErrorCode::TooLarge && error.message.contains(reason),
            "{error}"
        );
    }
}

/// Returns a draft whose compressed text is `frame`. Any bytes will do, because the group doesn't decompress them.
fn draft(uid: &str, frame: &[u8]) -> Draft {
    Draft {
        id: rand::random(),
        expected_revision: None,
        summary: Summary {
            uid: uid.into(),
            title: uid.into(),
            ..Summary::default()
        },
        packed: Packed(Blob(Bytes::copy_from_slice(frame))),
    }
}

#[test]
fn rows_and_requests_have_their_golden_bytes() {
    const FRAME: &[u8] = b"\x28\xb5\x2f\xfd\x20\x02\x11\0\0{}";
    let summary = Summary {
        uid: "u".into(),
        title: "T".into(),
        tags: vec!["a".into()],
        updated_by: "me".into(),
        bytes: 2,
        ..Summary::default()
    };
    let golden = Draft {
        id: 7,
        summary,
        ..draft("u", FRAME)
    };
    assert_eq!(golden.packed.text(2).unwrap(), "{}");
    let request = Request::Commit("t".into(), Change::Save(golden));
    let sent = [
        b"QDSH\x01\x03\x01t\0\x07\0\x01u\x01T\x01\x01a\0\0\x02me\x02\x0b",
        FRAME,
    ]
    .concat();
    assert_eq!(request.encode().unwrap(), sent);
    assert_eq!(Request::decode(&sent), Some(Ok(request.clone())));

    let mut group = Group::new(Limits::STANDARD);
    group.ask(&request).unwrap();
    let value = [b"\x01\x01u\x01T\x01\x01a\x01\xd0\x0f\x02me\x02\x07", FRAME].concat();
    let rows = Vec::from_iter(group.rows.iter().map(|(key, value)| (&key[..], &value[..])));
    let expected: [(&[u8], &[u8]); 2] = [
        (b"\x0b/dashboards", b"\x01\x01"),
        (b"\x0b/dashboardst\0u", &value),
    ];
    assert_eq!(rows, expected);
}

#[test]
fn a_repeated_deletion_leaves_a_later_save_alone() {
    let mut group = Group::new(Limits::STANDARD);
    group.save("a", draft("u", b"1")).unwrap();
    let delete = Request::Commit("a".into(), Change::Delete("u".into(), Some(1)));
    assert_eq!(group.ask(&delete), Ok(Response::Deleted));
    group.save("a", draft("u", b"2")).unwrap();
    assert_eq!(group.ask(&delete).unwrap_err().code, ErrorCode::Conflict);
    assert!(group.ask(&Request::Get("a".into(), "u".into())).is_ok());
}

#[test]
fn a_tenant_at_its_count_can_replace_and_another_can_add() {
    let mut group = Group::new(Limits::STANDARD);
    for uid in 0..1_000 {
        group.save("a", draft(&uid.to_string(), b"1")).unwrap();
    }
    group.assert_refused("a", draft("more", b"1"), "may have 1000 dashboards");
    group.save("a", draft("0", b"2")).unwrap();
    group.save("ab", draft("more", b"1")).unwrap();
    group
        .ask(&Request::Commit("a".into(), Change::Delete("0".into(), None)))
        .unwrap();
    group.save("a", draft("more", b"1")).unwrap();
}

#[test]
fn bytes_are_limited_exactly_for_a_tenant_whatever_others_store() {
    /// Returns a dashboard whose row has the given size in bytes, provided that the tenant's name has one letter.
    fn sized(uid: &str, bytes: usize) -> Draft {
        let mut group = Group::new(Limits::STANDARD);
        let id = u64::MAX - bytes as u64;
        group
            .save(
                "t",
                Draft {
                    id,
                    ..draft(uid, b"")
                },
            )
            .unwrap();
        let (key, value) = group.rows.pop_last().unwrap();
        let frame = vec![0; bytes - key.len() - value.len()];
        Draft {
            id,
            ..draft(uid, &frame)
        }
    }
    let mut group = Group::new(Limits::STANDARD);
    let tenant_bytes = 8 << 20;
    let tenants = ["a", "b", "c", "d", "e", "f", "g", "h", "i"];
    for tenant in tenants {
        group.save(tenant, draft("tiny", b"")).unwrap();
        group.assert_refused(
            tenant,
            sized("u", tenant_bytes - MIN_BYTES + 1),
            "would take 8388609",
        );
        group.save(tenant, sized("u", tenant_bytes - MIN_BYTES)).unwrap();
    }
}

#[test]
fn only_a_further_tenant_is_refused_at_the_limit_of_tenants() {
    let mut group = Group::new(Limits::STANDARD);
    for tenant in 0..1_000 {
        group.save(&tenant.to_string(), draft("u", b"1")).unwrap();
    }
    group.assert_refused("more", draft("u", b"1"), "1000 tenants may have dashboards");
    group.save("0", draft("v", b"1")).unwrap();
}

#[test]
fn the_largest_text_survives_and_a_wrong_length_is_an_error() {
    let text = "x".repeat(MAX_BYTES);
    let packed = Packed::new(&text).unwrap();
    assert!(packed.text(MAX_BYTES as u64).unwrap() == text);
    for bytes in [0, 1, MAX_BYTES as u64 + 1, u64::MAX] {
        assert!(packed.text(bytes).is_err(), "{bytes}");
    }
}

#[test]
fn other_encodings_than_utf_8_are_named() {
    assert_eq!(as_text("\u{feff}{}\r\n".as_bytes()), Ok("\u{feff}{}\r\n"));
    for file in [&b"\xff\xfe{\0"[..], b"\xfe\xff\0{", b"{\0}\0", b"\0{\0}"] {
        assert!(as_text(file).unwrap_err().message.contains("UTF-16"));
    }
    assert!(as_text(b"{\n\xe4}").unwrap_err().message.contains("line 2"));
}

/// Generates steps. Each has a tenant, a uid, a text (`None` for a deletion), and a number that picks the expected
/// revision: none, 0, the stored revision or the previous one.
fn steps() -> impl Strategy<Value = Vec<(&'static str, &'static str, Option<u8>, u8)>> {
    // Some names are prefixes of others, and two pairs of tenant and uid concatenate to the same text.
    let tenants = vec!["a", "ab"];
    let uids = vec!["b", "bc", "c"];
    let step = (
        prop::sample::select(tenants),
        prop::sample::select(uids),
        prop::option::weighted(0.8, 0..3u8),
        0..4u8,
    );
    prop::collection::vec(step, 0..40)
}

proptest! {
    #[test]
    fn changes_act_as_on_a_map_also_when_they_are_repeated(steps in steps()) {
        let mut group = Group::new(Limits::STANDARD);
        let mut model = BTreeMap::<(&str, &str), (u8, u64)>::new();
        let mut last_revision = 0;
        for (tenant, uid, text, condition) in steps {
            let old = model.get(&(tenant, uid)).copied();
            let revision = old.map_or(0, |(_, revision)| revision);
            let expected_revision = [None, Some(0), Some(revision), Some(revision.abs_diff(1))][usize::from(condition)];
            let change = match text {
                Some(text) => Change::Save(Draft { expected_revision, ..draft(uid, &[text]) }),
                None => Change::Delete(uid.into(), Some(revision)),
            };
            let error = match text {
                Some(text) if old.is_some_and(|(old, _)| old == text) => None,
                Some(_) => expected_revision.filter(|expected| *expected != revision).map(|_| ErrorCode::Conflict),
                None => old.is_none().then_some(ErrorCode::NotFound),
            };
            let foreseen = group.ask(&Request::DryRun(tenant.into(), change.clone()));
            prop_assert_eq!(foreseen.as_ref().err().map(|error| error.code), error);
            if error.is_none() {
                let commit = Request::Commit(tenant.into(), change);
                prop_assert_eq!(&group.ask(&commit), &foreseen);
                prop_assert_eq!(&group.ask(&commit), &foreseen);
                match text {
                    Some(text) if old.is_some_and(|(old, _)| old == text) => {}
                    Some(text) => {
                        last_revision += 1;
                        model.insert((tenant, uid), (text, last_revision));
                    }
                    None => drop(model.remove(&(tenant, uid))),
                }
            }
            let mut found = BTreeMap::new();
            for tenant in ["a", "ab"] {
                let Ok(Response::List(listed)) = group.ask(&Request::List(tenant.into())) else { panic!() };
                for Summary { uid, .. } in listed {
                    let get = Request::Get(tenant.into(), uid.clone());
                    let Ok(Response::Found(summary, packed)) = group.ask(&get) else { panic!() };
                    found.insert((tenant, uid), (packed.0.0[0], summary.revision));
                }
            }
            let found = found.iter().map(|((tenant, uid), value)| ((*tenant, uid.as_str()), *value));
            prop_assert_eq!(&BTreeMap::from_iter(found), &model);
        }
    }

    #[test]
    fn a_row_keeps_its_text_and_no_damage_makes_a_reader_panic(
        text in any::<String>(),
        title in any::<String>(),
        (at, byte) in any::<(prop::sample::Index, u8)>(),
    ) {
        let summary = Summary { title, bytes: text.len() as u64, ..Summary::default() };
        let stored = Stored { summary, save_id: 1, packed: Packed::new(&text).unwrap() };
        let value = stored.encode();
        prop_assert_eq!(&Stored::decode(&value).unwrap(), &stored);
        prop_assert_eq!(stored.packed.text(stored.summary.bytes).unwrap(), text);

        let at = at.index(value.len());
        let mut damaged = value.to_vec();
        damaged[at] = byte;
        for value in [value.slice(..at), damaged.into()] {
            let _ = decode_revision(&value);
            let _ = Stored::decode(&value).and_then(|stored| stored.packed.text(stored.summary.bytes));
        }
    }
}
