//! Who owns a store.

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
    // If the directory is unmounted during a backup, the manifest must not be written to the empty mount point.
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
    let fixture = Fixture::new();
    let copy = Fixture::new();
    let other = Fixture::new();
    let store = fixture.writable().await;
    let foreign = other.writable().await;
    let open_by = |header| BackupStore::open_by_header(&fixture.config, &fixture.url, header);
    let lose = |names: &[&str]| {
        for name in names {
            std::fs::remove_file(fixture.file(name)).unwrap();
        }
    };
    back_up(&store, START_MS, &[1], Recheck::NONE).await.unwrap();
    lose(&["store", "store.copy", "owner"]);
    assert!(open_by(foreign.header()).await.unwrap().is_none());
    let refused = foreign.open_copy(&fixture.config, &fixture.url).await;
    assert!(matches!(refused, Err(StoreError::KeyLost(_))));
    let mut opened = open_by(store.header()).await.unwrap().unwrap();
    opened.claim("c/1", |_| false).await.unwrap();
    opened.mend_headers(KeyChange::Complete).await.unwrap();
    assert_eq!(
        restored(&fixture.open().await.unwrap(), Choice::Newest).await,
        [rows(1)]
    );

    let copied = store.open_copy(&copy.config, &copy.url).await.unwrap();
    lose(&["store", "store.copy"]);
    copied.open_copy(&fixture.config, &fixture.url).await.unwrap();
    assert_eq!(fixture.open().await.unwrap().id(), store.id());
    // An empty location isn't opened, because it may be a directory that isn't mounted.
    let empty = Fixture::new();
    let opened = BackupStore::open_by_header(&empty.config, &empty.url, store.header()).await;
    assert!(opened.unwrap().is_none());
}

#[tokio::test]
async fn the_owners_header_undoes_a_strangers_change_of_the_key() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    back_up(&store, START_MS, &[1], Recheck::NONE).await.unwrap();
    fixture.set_keys(&[OTHER_KEY, KEY]);
    fixture.writable().await;
    fixture.set_keys(&[KEY]);
    assert!(fixture.open().await.is_err_and(|error| error.is_locked()));

    let opened = BackupStore::open_by_header(&fixture.config, &fixture.url, store.header()).await;
    let mut opened = opened.unwrap().unwrap();
    opened.mend_headers(KeyChange::Complete).await.unwrap();
    assert!(!fixture.open().await.unwrap().has_another_key());
}

#[tokio::test]
async fn what_root_writes_to_the_catalog_belongs_to_the_owner_of_the_store() {
    let fixture = Fixture::new();
    let (store, root) = (fixture.writable().await, fixture.dir.path().join("store"));
    back_up(&store, START_MS, &[1], Recheck::NONE).await.unwrap();
    // This succeeds only for root. Any other user remains the owner of the file, and must then own the catalog too.
    let _ = std::os::unix::fs::chown(root.join("store"), Some(1), None);
    store.set_hold(&[BackupId(START_MS)], Hold::Held).await.unwrap();
    let owner = |path: &std::path::Path| std::os::unix::fs::MetadataExt::uid(&path.metadata().unwrap());
    for path in fixture.files("catalog").iter().chain([&root.join("catalog")]) {
        assert_eq!(owner(path), owner(&root.join("store")), "{path:?}");
    }
}
