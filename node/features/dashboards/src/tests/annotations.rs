use quorate_dashboards_api::{Annotation, AnnotationChange, AnnotationFilter, AnnotationPatch};

use super::*;

const TIME_MS: i64 = 1_800_000_000_000;

fn note(text: &str) -> Annotation {
    Annotation {
        text: text.into(),
        time_ms: TIME_MS,
        ..Annotation::default()
    }
}

/// Sends the request twice, as after a failover.
fn change(group: &mut Group, tenant: &str, change: AnnotationChange) -> Result<Response, ApiError> {
    let request = Request::Annotate(tenant.into(), rand::random(), change);
    let response = group.ask(&request);
    assert_eq!(group.ask(&request), response);
    response
}

fn find(group: &mut Group, tenant: &str, filter: AnnotationFilter) -> Vec<Annotation> {
    let filter = AnnotationFilter {
        limit: usize::MAX,
        ..filter
    };
    let Ok(Response::Annotations(found)) = group.ask(&Request::Annotations(tenant.into(), filter)) else {
        panic!("another response");
    };
    found
}

fn ids(group: &mut Group, tenant: &str, filter: AnnotationFilter) -> Vec<u64> {
    find(group, tenant, filter).iter().map(|found| found.id).collect()
}

#[test]
fn rows_and_requests_have_their_golden_bytes() {
    const TIME: &[u8] = b"\x80\xc0\xe2\x85\xe3\x68";
    let annotation = Annotation {
        dashboard: "u".into(),
        panel: 3,
        tags: vec!["a".into()],
        created_by: "me".into(),
        ..note("x")
    };
    let request = Request::Annotate("t".into(), 7, AnnotationChange::Add(annotation));
    let sent = [
        b"QDSH\x01\x07\x01t\x07\0\0\x01u\x03",
        TIME,
        b"\0\x01x\x01\x01a\x02me\0\0",
    ]
    .concat();
    assert_eq!(request.encode().unwrap(), sent);
    let mut group = Group::new(Limits::STANDARD);
    group.ask(&request).unwrap();
    let value = [
        b"\x01\x07\x01\x01u\x03",
        TIME,
        TIME,
        b"\x01x\x01\x01a\x02me\xd0\x0f\xd0\x0f",
    ]
    .concat();
    let rows = Vec::from_iter(group.rows.iter().map(|(key, value)| (&key[..], &value[..])));
    let expected: [(&[u8], &[u8]); 3] = [
        (b"\x0c/annotations\0", b"\x01\x01"),
        (b"\x0c/annotations\0t", b"\x01"),
        (b"\x0c/annotationst\0\0\0\0\0\0\0\0\x01", &value),
    ];
    assert_eq!(rows, expected);
    assert!(rows.iter().all(|(key, _)| crate::is_own_key(key)));
}

#[test]
fn filters_select_by_overlap_location_and_tags() {
    let mut group = Group::new(Limits::STANDARD);
    let tags = |words: &str| Vec::from_iter(words.split_whitespace().map(str::to_owned));
    for annotation in [
        Annotation {
            tags: tags("a b"),
            end_ms: TIME_MS + 10,
            ..note("1")
        },
        Annotation {
            tags: tags("b"),
            dashboard: "u".into(),
            panel: 2,
            ..note("2")
        },
    ] {
        change(&mut group, "t", AnnotationChange::Add(annotation)).unwrap();
    }
    let all = AnnotationFilter::default;
    for (filter, expected) in [
        (
            AnnotationFilter {
                from_ms: Some(TIME_MS + 10),
                ..all()
            },
            &[1][..],
        ),
        (
            AnnotationFilter {
                to_ms: Some(TIME_MS - 1),
                ..all()
            },
            &[],
        ),
        (
            AnnotationFilter {
                tags: tags("a b"),
                ..all()
            },
            &[1],
        ),
        (
            AnnotationFilter {
                tags: tags("a b"),
                matches_any: true,
                ..all()
            },
            &[1, 2],
        ),
        (
            AnnotationFilter {
                dashboard: Some("u".into()),
                panel: Some(2),
                ..all()
            },
            &[2],
        ),
    ] {
        assert_eq!(ids(&mut group, "t", filter.clone()), expected, "{filter:?}");
    }
}

#[test]
fn the_earliest_additions_make_way_at_the_limits_of_their_tenant() {
    let mut group = Group::new(Limits {
        annotations: 3,
        tenant_bytes: 10_000,
        tenants: 3,
        ..Limits::STANDARD
    });
    let long = "x".repeat(4 << 10);
    for (tenant, text, count) in [("a", "x", 3), ("ab", "x", 4), ("b", &long, 3)] {
        for _ in 0..count {
            change(&mut group, tenant, AnnotationChange::Add(note(text))).unwrap();
        }
    }
    let left = ["a", "ab", "b"].map(|tenant| ids(&mut group, tenant, AnnotationFilter::default()));
    assert_eq!(left, [vec![3, 2, 1], vec![7, 6, 5], vec![10, 9]]);
    for (tenant, annotation, reason) in [
        ("c", note("x"), "3 tenants may have annotations"),
        ("a", note(""), "needs a text"),
        ("a", note(&format!("{}x", long.repeat(16))), "65536 bytes"),
        (
            "a",
            Annotation {
                tags: vec![String::new(); 21],
                ..note("x")
            },
            "20 tags",
        ),
        (
            "a",
            Annotation {
                time_ms: TIME_MS / 1_000,
                ..note("x")
            },
            "give milliseconds",
        ),
    ] {
        let error = change(&mut group, tenant, AnnotationChange::Add(annotation)).unwrap_err();
        assert!(error.message.contains(reason), "{error}");
    }
    for id in [9, 10] {
        change(&mut group, "b", AnnotationChange::Delete(id)).unwrap();
    }
    change(&mut group, "c", AnnotationChange::Add(note("x"))).unwrap();
}

#[test]
fn a_tag_is_found_by_its_key_and_its_trimmed_value() {
    let annotation = Annotation {
        tags: vec!["name: shop".into()],
        ..note("x")
    };
    for (tag, is_found) in [
        ("name", true),
        ("name:shop", true),
        ("name:sho", false),
        ("shop", false),
    ] {
        let filter = AnnotationFilter {
            tags: vec![tag.into()],
            ..AnnotationFilter::default()
        };
        assert_eq!(filter.matches(&annotation), is_found, "{tag}");
    }
}

proptest! {
    #[test]
    fn changes_act_as_on_a_map(steps in prop::collection::vec((0..2_usize, 0..3_u8, 1..6_u64, ".{1,9}"), 0..40)) {
        let mut group = Group::new(Limits::STANDARD);
        let mut models = [BTreeMap::new(), BTreeMap::new()];
        let mut last_id = 0;
        for (at, kind, id, text) in steps {
            let tenant = ["a", "ab"][at];
            let model = &mut models[at];
            let asked = match kind {
                0 => {
                    last_id += 1;
                    model.insert(last_id, text.clone());
                    AnnotationChange::Add(note(&text))
                }
                1 => {
                    model.entry(id).and_modify(|old| old.clone_from(&text));
                    AnnotationChange::Update(id, AnnotationPatch { text: Some(text), ..AnnotationPatch::default() })
                }
                _ => {
                    model.remove(&id);
                    AnnotationChange::Delete(id)
                }
            };
            prop_assert_eq!(change(&mut group, tenant, asked).is_ok(), kind != 1 || model.contains_key(&id));
            let found = find(&mut group, tenant, AnnotationFilter::default()).into_iter();
            prop_assert_eq!(&BTreeMap::from_iter(found.map(|found| (found.id, found.text))), &*model);
        }
    }
}
