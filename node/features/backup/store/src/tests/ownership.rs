//! Who owns a store, and copies of it.

use super::*;

#[tokio::test]
async fn a_store_has_one_owner() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    store.claim("c/1", |_| false).await.unwrap();
    let refused = store.claim("c/2", |_| false).await;
    assert!(matches!(refused, Err(StoreError::OtherOwner { owner, .. }) if owner == "c/1"));
    store.claim("c/2", |owner| owner == "c/1").await.unwrap();
    assert!(store.claim("c/1", |_| false).await.is_err());
    // A directory that is unmounted during a backup must not get its manifest.
    fixture
        .files("")
        .iter()
        .for_each(|file| std::fs::remove_file(file).unwrap());
    assert!(matches!(
        store.claim("c/2", |_| false).await,
        Err(StoreError::Empty(_))
    ));
}

#[tokio::test]
async fn lost_headers_come_back_only_from_the_stores_own_key() {
    let (fixture, copy, other) = (Fixture::new(), Fixture::new(), Fixture::new());
    let (store, foreign) = (fixture.writable().await, other.writable().await);
    let restore = |header| BackupStore::restore_header(&fixture.config, &fixture.url, header);
    let lose_headers = || {
        for name in crate::store::HEADERS {
            std::fs::remove_file(fixture.dir.path().join("store").join(name)).unwrap();
        }
    };
    back_up(&store, START_MS, &[1], Recheck::NONE).await.unwrap();
    assert_eq!(restore(store.header()).await, Ok(false));
    lose_headers();
    assert_eq!(restore(foreign.header()).await, Ok(false));
    let refused = foreign.open_copy(&fixture.config, &fixture.url).await;
    assert!(matches!(refused, Err(StoreError::KeyLost(_))));
    assert_eq!(restore(store.header()).await, Ok(true));
    assert_eq!(
        restored(&fixture.open().await.unwrap(), Choice::Newest).await,
        [rows(1)]
    );

    let copied = store.open_copy(&copy.config, &copy.url).await.unwrap();
    lose_headers();
    copied.open_copy(&fixture.config, &fixture.url).await.unwrap();
    assert_eq!(fixture.open().await.unwrap().id(), store.id());
    // An empty place may be a directory that isn't mounted.
    let empty = Fixture::new();
    assert_eq!(
        BackupStore::restore_header(&empty.config, &empty.url, store.header()).await,
        Ok(false)
    );
}

#[tokio::test]
async fn a_copy_sends_only_what_is_missing_and_refuses_another_store() {
    let (source, target, other) = (Fixture::new(), Fixture::new(), Fixture::new());
    let store = source.writable().await;
    let written = back_up(&store, START_MS, &[1, 2], Recheck::NONE).await.unwrap();
    let backups = [BackupId(START_MS)];
    let objects: Vec<ObjectRef> = store
        .inventory(&backups)
        .await
        .unwrap()
        .objects
        .into_keys()
        .collect();
    target.set_keys(&[OTHER_KEY]);
    store.set_hold(&backups, Hold::Held).await.unwrap();
    for expected in [written.bytes, 0] {
        let copied = store.copy_to(
            (&target.config, &target.url),
            (&backups, objects.clone()),
            Recheck::NONE,
            |_| {},
        );
        assert_eq!(copied.await.unwrap().copied_bytes, expected);
    }
    assert_eq!(states(&target.open().await.unwrap()).await, [State::Held]);
    flip(&target.files("objects")[0], 400);
    for foreign in ["backups/Icon\r", "objects/Icon\r"] {
        std::fs::write(target.dir.path().join("store").join(foreign), "").unwrap();
    }
    let repaired = store.copy_to(
        (&target.config, &target.url),
        (&backups, objects.clone()),
        Recheck::ALL,
        |_| {},
    );
    assert!((1..written.bytes).contains(&repaired.await.unwrap().copied_bytes));
    assert_eq!(
        restored(&target.open().await.unwrap(), Choice::Newest).await,
        [1, 2].map(rows)
    );
    other.writable().await;
    let refused = store.copy_to(
        (&other.config, &other.url),
        (&backups, objects),
        Recheck::NONE,
        |_| {},
    );
    assert!(matches!(refused.await, Err(StoreError::OtherStore(_))));
}

#[tokio::test]
async fn a_deleted_backup_that_is_copied_back_stays() {
    let (own, offsite) = (Fixture::new(), Fixture::new());
    let (store, first) = (own.writable().await, [BackupId(START_MS)]);
    for time_ms in [START_MS, START_MS + 1] {
        back_up(&store, time_ms, &[1], Recheck::NONE).await.unwrap();
    }
    let objects = Vec::from_iter(store.inventory(&first).await.unwrap().objects.into_keys());
    let copy = async |from: &BackupStore, to: &Fixture| {
        let copied = from.copy_to(
            (&to.config, &to.url),
            (&first, objects.clone()),
            Recheck::NONE,
            |_| {},
        );
        copied.await.unwrap();
    };
    copy(&store, &offsite).await;
    store.delete(&first).await.unwrap();
    copy(&offsite.open().await.unwrap(), &own).await;
    assert_eq!(states(&store).await, [State::Kept; 2]);
}

#[tokio::test]
async fn what_root_writes_to_the_catalog_belongs_to_the_owner_of_the_store() {
    let fixture = Fixture::new();
    let (store, root) = (fixture.writable().await, fixture.dir.path().join("store"));
    back_up(&store, START_MS, &[1], Recheck::NONE).await.unwrap();
    // Any other user keeps the file, and has to own the catalog too.
    let _ = std::os::unix::fs::chown(root.join("store"), Some(1), None);
    store.set_hold(&[BackupId(START_MS)], Hold::Held).await.unwrap();
    let owner = |path: &std::path::Path| std::os::unix::fs::MetadataExt::uid(&path.metadata().unwrap());
    for path in fixture.files("catalog").iter().chain([&root.join("catalog")]) {
        assert_eq!(owner(path), owner(&root.join("store")), "{path:?}");
    }
}
