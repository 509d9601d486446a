//! The bytes of objects.

use super::*;

/// The output of zstd may change with its version, so the test only decodes the golden files, and doesn't compare
/// bytes.
#[test]
fn the_golden_files_are_read() {
    let keys = Keys::new([7; 32]);
    let object = ObjectRef {
        group: 1,
        name: rows(1).name(&keys),
        bytes: 100,
        rows: 10,
    };
    let index = GroupIndex {
        head: b"head".to_vec(),
        sections: vec![SectionEntry {
            prefix: vec![2, 1],
            source: Some(9),
            objects: vec![object],
        }],
    };
    let marks = Marks {
        hold: Hold::Released,
        label: "label".into(),
        ends_history: true,
        thinned_at_ms: Some(2),
        is_deleted: false,
    };
    let catalog = Catalog {
        elapsed_ms: 3,
        marks: [(BackupId(START_MS), marks)].into(),
        successor: Some(("c/1".into(), "c/2".into())),
    };
    let unused = Unused {
        marked_ms: 3,
        objects: [(1, object.name)].into(),
    };
    let (_, mut layout) =
        Rows::open_with_layout(&keys, "a", &rows(1).seal(&keys, "a", [2; 32]).unwrap()).unwrap();
    layout.frames[0].0.sealed_bytes = 100;
    let directory = crate::archive::StoredDirectory {
        objects: vec![(object, layout)],
    };
    let golden = |name: &str, new: Vec<u8>| {
        let file = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/golden")
            .join(name);
        if !file.exists() && std::env::var_os("QUORATE_WRITE_GOLDEN").is_some() {
            std::fs::write(&file, new).unwrap();
        }
        std::fs::read(file).unwrap()
    };
    let header = golden(
        "store_v1.bin",
        keys.header(Some(&Secret::new(KEY)), [1; 32]).unwrap(),
    );
    let (opened, _) = Keys::of_header(&header, &[Secret::new(KEY)]).unwrap();
    for (name, path, rows) in [
        ("catalog_v1.bin", format!("catalog/{:020}", 1), rows_of(&catalog)),
        ("unused_v1.bin", format!("unused/{:020}", 1), rows_of(&unused)),
        (
            "directory_v1.bin",
            "objects/1/directory".to_owned(),
            rows_of(&directory),
        ),
        ("rows_v1.bin", object.path(), rows(1)),
        ("index_v1.bin", "objects/1/index".to_owned(), rows_of(&index)),
        (
            "manifest_v1.bin",
            BackupId(START_MS).path(),
            rows_of(&manifest(START_MS, object)),
        ),
    ] {
        let sealed = golden(name, rows.seal(&keys, &path, [2; 32]).unwrap());
        assert_eq!(Rows::open(&opened, &path, &sealed), Ok(rows), "{name}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn an_object_opens_only_whole_and_under_its_path(
        fields in prop::collection::vec((prop::collection::vec(any::<u8>(), 0..30), 0..200_000_usize), 0..6),
        cut in any::<prop::sample::Index>(),
    ) {
        let keys = Keys::new([7; 32]);
        let mut rows = Rows::default();
        let fields: Vec<_> = fields.into_iter().map(|(key, length)| (key, vec![length as u8; length])).collect();
        fields.iter().for_each(|(key, value)| rows.push(key, value));
        let object = rows.seal(&keys, "a", [2; 32]).unwrap();
        let opened = Rows::open(&keys, "a", &object).unwrap();
        prop_assert!(opened.iter().eq(fields.iter().map(|(key, value)| (&key[..], &value[..]))));
        prop_assert!(Rows::open(&keys, "b", &object).is_err());
        prop_assert!(Rows::open(&keys, "a", &object[..cut.index(object.len())]).is_err());
    }
}
