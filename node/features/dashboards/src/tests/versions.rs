use super::*;

fn supersede(group: &mut Group, tenant: &str, uid: &str, frame: &[u8]) {
    let request = Request::Commit(tenant.into(), Change::Supersede(draft(uid, frame)));
    // The second request is a retry, and must get the same response.
    assert_eq!(group.ask(&request).unwrap(), group.ask(&request).unwrap());
}

fn revisions(group: &mut Group, tenant: &str, uid: &str) -> Vec<u64> {
    let Ok(Response::List(all)) = group.ask(&Request::Versions(tenant.into(), uid.into())) else {
        return Vec::new();
    };
    all.iter().map(|summary| summary.revision).collect()
}

#[test]
fn a_version_is_the_row_that_was_replaced() {
    let mut group = Group::new(Limits::STANDARD);
    supersede(&mut group, "t", "u", b"1");
    let first = group.rows.last_key_value().unwrap().1.clone();
    supersede(&mut group, "t", "u", b"2");
    assert_eq!(group.rows[&b"\x09/versionst\0u\0\0\0\0\0\0\0\0\x01"[..]], first);
    let found = group.ask(&Request::Version("t".into(), "u".into(), 1));
    assert!(matches!(found, Ok(Response::Found(_, packed)) if packed.0.0 == b"1"[..]));
    assert_eq!(
        group
            .ask(&Request::Version("t".into(), "u".into(), 3))
            .unwrap_err()
            .code,
        ErrorCode::NotFound
    );
}

#[test]
fn twenty_versions_are_kept_until_their_dashboard_is_deleted() {
    let mut group = Group::new(Limits::STANDARD);
    for (tenant, uid, saves) in [("a", "uv", 2), ("ab", "u", 2), ("a", "u", 300_u16)] {
        (0..saves).for_each(|text| supersede(&mut group, tenant, uid, &text.to_be_bytes()));
    }
    assert_eq!(revisions(&mut group, "a", "u"), Vec::from_iter((284..=304).rev()));
    group
        .ask(&Request::Commit("a".into(), Change::Delete("u".into(), None)))
        .unwrap();
    supersede(&mut group, "a", "u", b"new");
    let left = [("a", "u"), ("a", "uv"), ("ab", "u")].map(|(tenant, uid)| revisions(&mut group, tenant, uid));
    assert_eq!(left, [vec![305], vec![2, 1], vec![4, 3]]);
}

#[test]
fn the_oldest_versions_of_the_same_tenant_make_way() {
    let mut group = Group::new(Limits::STANDARD);
    for (tenant, uid, saves) in [("b", "u", 2), ("a", "u", 3), ("a", "v", 7)] {
        (0..saves).for_each(|text| supersede(&mut group, tenant, uid, &vec![text; 1 << 20]));
    }
    let left = [("b", "u"), ("a", "u"), ("a", "v")].map(|(tenant, uid)| revisions(&mut group, tenant, uid));
    assert_eq!(left, [vec![2, 1], vec![5, 4], Vec::from_iter((6..=12).rev())]);
}

#[test]
fn without_room_in_memory_a_new_version_displaces_the_oldest() {
    let mut group = Group::new(Limits::STANDARD);
    (0..4).for_each(|text| supersede(&mut group, "a", "u", &[text; 10_000]));
    let held_before = crate::held_bytes(&group.rows)["a"];
    group.limits.room_bytes = 0;
    supersede(&mut group, "a", "u", &[4; 9_000]);
    assert_eq!(revisions(&mut group, "a", "u"), [5, 4, 3, 2]);
    assert!(crate::held_bytes(&group.rows)["a"] <= held_before);
    supersede(&mut group, "a", "new", &[5; 15_000]);
    assert_eq!(revisions(&mut group, "a", "u"), [5, 4]);
    supersede(&mut group, "a", "new", &[6; 14_000]);
    assert_eq!(revisions(&mut group, "a", "new"), [7]);
    assert!(crate::held_bytes(&group.rows)["a"] <= held_before);
}
