//! Items are written, named by backups, and read by their frames.

use std::sync::OnceLock;

use quorate_archive::{Archive as _, ArchiveError, ItemRef};
use tokio::runtime::{Handle, Runtime};

use super::*;

fn runtime() -> Result<&'static Handle, StoreError> {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    Ok(RUNTIME.get_or_init(|| Runtime::new().unwrap()).handle())
}

/// Four frames of two rows each.
fn large_rows(object: u8) -> Rows {
    let mut rows = Rows::default();
    (0..8).for_each(|row| rows.push(&[object, row], &[object + row; 40_000]));
    rows
}

async fn upload(store: &BackupStore, objects: &[Rows]) -> (ItemRef, u64) {
    let mut upload = ItemUpload::new(store, 1);
    for rows in objects {
        upload.add(rows.clone()).await.unwrap();
    }
    let (item, uploaded_bytes) = upload.finish().await.unwrap();
    (item.unwrap(), uploaded_bytes)
}

fn reader(fixture: &Fixture, urls: &[&StoreUrl], cache_bytes: u64) -> ArchiveReader {
    let space = CacheSpace {
        dir: fixture.dir.path().into(),
        bytes: cache_bytes,
        headroom_bytes: Box::new(|| None),
    };
    let stores = urls.iter().map(|url| ArchiveStore::at(&fixture.config, url));
    ArchiveReader::new(stores.collect(), space, runtime)
}

/// Makes a backup of a group that lists the items `listed` and has prepared the items `prepared`.
async fn name(
    store: &BackupStore,
    at_ms: i64,
    (listed, prepared): (&[ItemRef], &[ItemRef]),
    check: &ItemCheck<'_>,
) -> NamedItems {
    let previous = store
        .find(Choice::Newest)
        .await
        .ok()
        .map(|newest| newest.groups[0].index);
    let mut writer = GroupWriter::begin(store, 1, previous, Recheck::NONE)
        .await
        .unwrap();
    writer.note_items(listed);
    let mut manifest = manifest(at_ms, writer.finish(Vec::new()).await.unwrap().index);
    let named = store
        .name_items(&mut manifest.groups[0], previous, prepared, check)
        .await
        .unwrap();
    store.commit(&manifest).await.unwrap();
    named
}

fn check(recheck: Recheck) -> ItemCheck<'static> {
    ItemCheck {
        recheck,
        suspects: Default::default(),
        source: None,
    }
}

fn file_of(fixture: &Fixture, store: &BackupStore, rows: &Rows) -> PathBuf {
    let path = crate::manifest::path_of(1, rows.name(&store.keys));
    fixture.dir.path().join("store").join(path)
}

#[tokio::test]
async fn frames_are_read_by_ranges_and_then_from_the_cache() {
    let fixture = Fixture::new();
    let objects = [large_rows(1), large_rows(2)];
    let (item, _) = upload(&fixture.writable().await, &objects).await;
    let reader = reader(&fixture, &[&fixture.url], 1 << 30);
    let directory = reader.directories(&[item]).unwrap().remove(0);
    assert_eq!(
        (
            directory.frames(),
            directory.first_key(5),
            directory.value_offset(5)
        ),
        (8, &[2, 2][..], 400_000)
    );
    assert_eq!(
        reader.prefetch(&[1, 2, 3, 4, 6].map(|frame| (item, frame))),
        Ok(true)
    );
    // There is one request for the directory, one for the adjacent frames in each object, and one for the isolated
    // frame.
    assert_eq!((reader.reads().requests, reader.reads().cache_misses), (4, 5));
    let all = || Vec::from_iter((0..8).flat_map(|frame| reader.frame(&item, frame).unwrap().0));
    assert_eq!(all(), [objects[0].as_bytes(), objects[1].as_bytes()].concat());
    assert_eq!((reader.reads().requests, reader.reads().cache_hits), (7, 0));
    assert_eq!(
        (all().len(), reader.reads().requests, reader.reads().cache_hits),
        (16 * 40_010, 7, 8)
    );
}

#[tokio::test]
async fn the_items_that_only_a_former_owner_uses_are_counted() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    let (shared, _) = upload(&store, &[large_rows(1)]).await;
    let (own, _) = upload(&store, &[large_rows(2)]).await;
    let former = [BackupId(START_MS)];
    name(&store, START_MS, (&[shared, own], &[]), &check(Recheck::NONE)).await;
    name(&store, START_MS + 1, (&[shared], &[]), &check(Recheck::NONE)).await;
    assert_eq!(store.items_of_other_clusters(&former).await, Ok(0));
    let successor = Manifest {
        id: BackupId(START_MS + 2),
        cluster: "c/2".into(),
        ..store.find(Choice::Newest).await.unwrap()
    };
    store.commit(&successor).await.unwrap();
    assert_eq!(store.items_of_other_clusters(&former).await, Ok(1));
}

#[tokio::test]
async fn a_prefetch_takes_only_what_the_cache_can_keep() {
    let fixture = Fixture::new();
    let (item, _) = upload(&fixture.writable().await, &[large_rows(1)]).await;
    for (cache_bytes, misses) in [(0, 0), (8 * 2 * 80_020, 2)] {
        let reader = reader(&fixture, &[&fixture.url], cache_bytes);
        assert_eq!(reader.prefetch(&[0, 1, 2].map(|frame| (item, frame))), Ok(false));
        assert_eq!(reader.reads().cache_misses, misses);
        assert_eq!(reader.frame(&item, 2).unwrap().rows().count(), 2);
    }
}

#[tokio::test]
async fn an_item_shares_the_objects_of_a_backup_and_mends_a_damaged_one() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    back_up(&store, START_MS, &[1, 2], Recheck::NONE).await.unwrap();
    let (item, uploaded_bytes) = upload(&store, &[rows(1), rows(2)]).await;
    assert_eq!(uploaded_bytes, item.directory_bytes);

    let read = |frame| reader(&fixture, &[&fixture.url], 0).frame(&item, frame);
    flip(&file_of(&fixture, &store, &rows(2)), 40 * 8);
    assert!(matches!(read(1), Err(ArchiveError::Lost(_))));
    std::fs::write(file_of(&fixture, &store, &rows(1)), b"cut").unwrap();
    assert!(matches!(read(0), Err(ArchiveError::Lost(_))));
    // The second upload repairs the objects, which gives them new salts. An item's directory records the salts, so the
    // resulting item differs from the first one.
    assert_ne!(upload(&store, &[rows(1), rows(2)]).await.0, item);
    assert_eq!(read(1).unwrap().0, rows(2).as_bytes());
}

#[tokio::test]
async fn a_store_that_is_away_is_not_taken_for_a_loss() {
    let fixture = Fixture::new();
    let other = Fixture::new();
    let (item, _) = upload(&fixture.writable().await, &[rows(1)]).await;
    other.writable().await;
    let away = StoreUrl::Directory(fixture.dir.path().join("unmounted"));
    let read = |urls: &[&StoreUrl]| reader(&fixture, urls, 0).frame(&item, 0);
    assert!(matches!(read(&[]), Err(ArchiveError::Unavailable(why)) if why.contains("no store.url")));
    assert!(
        matches!(read(&[&other.url, &away]), Err(ArchiveError::Unavailable(why)) if why.contains("mount"))
    );
    assert!(read(&[&other.url, &fixture.url]).is_ok());
}

#[tokio::test]
async fn the_collector_keeps_items_for_as_long_as_a_backup_names_them() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    let kept = upload(&store, &[rows(1)]).await.0;
    let replaced = upload(&store, &[rows(2)]).await.0;
    name(&store, START_MS, (&[], &[kept, replaced]), &check(Recheck::NONE)).await;
    for hour in 1..4 {
        name(
            &store,
            START_MS + hour * 3_600_000,
            (&[kept], &[]),
            &check(Recheck::NONE),
        )
        .await;
    }
    for _ in 0..5 {
        maintain(&store, START_MS + 4 * 3_600_000, DAY).await;
    }
    assert_eq!(
        (store.is_lost(kept).await, store.is_lost(replaced).await),
        (Ok(false), Ok(true))
    );
    assert_eq!(problems(&store).await, [""; 0]);
}

#[tokio::test]
async fn a_lost_object_is_reported_and_spoils_no_backup() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    let item = upload(&store, &[rows(1), rows(2)]).await.0;
    let lost = async |at_ms, check| {
        name(&store, START_MS + at_ms, (&[item], &[]), &check)
            .await
            .lost
            .len()
    };
    let file = file_of(&fixture, &store, &rows(2));
    flip(&file, 40 * 8);
    assert_eq!(
        (
            lost(0, check(Recheck::NONE)).await,
            lost(1, check(Recheck::ALL)).await
        ),
        (0, 1)
    );
    let suspected = || ItemCheck {
        suspects: [item].into(),
        ..check(Recheck::NONE)
    };
    assert_eq!(lost(2, suspected()).await, 1);
    flip(&file, 40 * 8);
    assert_eq!(lost(3, suspected()).await, 0);
    std::fs::remove_file(file).unwrap();
    assert_eq!(lost(4, check(Recheck::NONE)).await, 1);
    let problems = store.inventory(&[BackupId(START_MS + 4)]).await.unwrap().problems;
    assert_eq!(
        (
            problems.len(),
            problems[0].backups.len(),
            problems[0].archived_in.len()
        ),
        (1, 0, 1)
    );
}

#[tokio::test]
async fn a_backup_to_a_copy_brings_the_items_there() {
    let fixture = Fixture::new();
    let other = Fixture::new();
    let store = fixture.writable().await;
    let item = upload(&store, &[rows(1), rows(2)]).await.0;
    let copy = store.open_copy(&other.config, &other.url).await.unwrap();
    let check = ItemCheck {
        source: Some(&store),
        ..check(Recheck::NONE)
    };
    assert_eq!(name(&copy, START_MS, (&[item], &[]), &check).await.lost, []);
    assert_eq!(
        reader(&other, &[&other.url], 0).frame(&item, 1).unwrap().0,
        rows(2).as_bytes()
    );
    // An item that only the copy has is not looked for in the source.
    let new = upload(&copy, &[rows(3)]).await.0;
    assert_eq!(
        name(&copy, START_MS + 1, (&[item], &[new]), &check).await.lost,
        []
    );
}

#[tokio::test]
async fn an_object_that_was_written_again_is_still_read_by_ranges() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    let item = upload(&store, &[large_rows(1)]).await.0;
    std::fs::remove_file(file_of(&fixture, &store, &large_rows(1))).unwrap();
    assert_ne!(upload(&store, &[large_rows(1)]).await.0, item);
    let reader = reader(&fixture, &[&fixture.url], 0);
    assert_eq!(reader.frame(&item, 2).unwrap().rows().count(), 2);
    assert!(reader.reads().read_bytes < item.bytes);
}

#[tokio::test]
async fn a_reader_notices_that_its_store_was_unmounted_or_begun_anew() {
    let fixture = Fixture::new();
    let old = upload(&fixture.writable().await, &[rows(1)]).await.0;
    let readers = [(); 2].map(|()| reader(&fixture, &[&fixture.url], 0));
    assert!(readers.iter().all(|reader| reader.frame(&old, 0).is_ok()));
    std::fs::remove_dir_all(fixture.dir.path().join("store")).unwrap();
    assert!(matches!(
        readers[0].frame(&old, 0),
        Err(ArchiveError::Unavailable(_))
    ));
    std::fs::create_dir(fixture.dir.path().join("store")).unwrap();
    let new = upload(&fixture.writable().await, &[rows(2)]).await.0;
    for reader in &readers {
        assert_eq!(reader.frame(&new, 0).unwrap().0, rows(2).as_bytes());
        assert!(matches!(reader.frame(&old, 0), Err(ArchiveError::Lost(_))));
    }
}

#[tokio::test]
async fn the_objects_of_an_item_count_although_a_backup_names_only_its_directory() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    let item = upload(&store, &[rows(1)]).await.0;
    let mut writer = GroupWriter::begin(&store, 1, None, Recheck::NONE).await.unwrap();
    writer.note_items(&[item]);
    let index = writer.finish(Vec::new()).await.unwrap().index;
    store.commit(&manifest(START_MS, index)).await.unwrap();
    for _ in 0..3 {
        maintain(&store, START_MS, DAY).await;
    }
    assert_eq!(store.is_lost(item).await, Ok(false));

    std::fs::remove_file(file_of(&fixture, &store, &rows(1))).unwrap();
    assert_eq!(problems(&store).await.len(), 1);
}

#[tokio::test]
async fn the_fallback_of_a_lost_item_is_the_last_backup_with_its_data() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    back_up(&store, START_MS, &[1], Recheck::NONE).await.unwrap();
    back_up(&store, START_MS + 1, &[2], Recheck::NONE).await.unwrap();
    let item = upload(&store, &[rows(2)]).await.0;
    // This backup also has the item's data in an ordinary section.
    let mut archiving = store.find(Choice::Newest).await.unwrap();
    archiving.id = BackupId(START_MS + 2);
    let unchecked = check(Recheck::NONE);
    let prepared = [item];
    let named = store.name_items(&mut archiving.groups[0], None, &prepared, &unchecked);
    named.await.unwrap();
    store.commit(&archiving).await.unwrap();
    name(&store, START_MS + 3, (&[item], &[]), &unchecked).await;

    let directory = fixture.file(&crate::manifest::directory_object(&item).path());
    let shared = file_of(&fixture, &store, &rows(2));
    for (at_ms, damaged, backup, is_whole) in [(4, directory, 2, true), (5, shared, 0, false)] {
        flip(&damaged, 400);
        let lost = name(&store, START_MS + at_ms, (&[item], &[]), &check(Recheck::ALL))
            .await
            .lost;
        let backup = BackupId(START_MS + backup);
        assert_eq!(
            store.fallbacks(&lost).await.unwrap()[&item],
            Fallback { backup, is_whole }
        );
        flip(&damaged, 400);
    }
}
