//! Keys, and what is readable without them.

use super::*;

#[tokio::test]
async fn a_backup_uploads_only_what_is_new_and_nothing_is_readable_without_the_key() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    let first = back_up(&store, START_MS, &[1, 2], Recheck::NONE).await.unwrap();
    assert_eq!(first.uploaded_bytes, first.bytes);
    let second = back_up(&store, START_MS + 100, &[1, 2, 3], Recheck::NONE)
        .await
        .unwrap();
    assert_eq!(
        second.bytes - second.uploaded_bytes,
        first.bytes - first.index.bytes
    );
    assert_eq!(fixture.files("objects").len(), 3 + 2);

    let store = fixture.open().await.unwrap();
    assert_eq!(restored(&store, Choice::Newest).await, [1, 2, 3].map(rows));
    // The second backup had begun by this time, but hadn't finished.
    assert_eq!(
        restored(&store, Choice::Before(START_MS + 109)).await,
        [1, 2].map(rows)
    );
    let named = BackupId(START_MS + 100).to_string().parse().unwrap();
    assert_eq!(restored(&store, named).await.len(), 3);
    assert!(matches!(
        store.find(Choice::Before(START_MS)).await,
        Err(StoreError::NoBackup { .. })
    ));
    for file in fixture.files("") {
        let bytes = std::fs::read(file).unwrap();
        assert!(!bytes.windows(8).any(|window| window == b"password"));
    }
}

#[tokio::test]
async fn a_wrong_key_is_distinguished_from_damage_and_a_key_can_be_changed() {
    let mut fixture = Fixture::new();
    back_up(&fixture.writable().await, START_MS, &[1], Recheck::NONE)
        .await
        .unwrap();
    fixture.set_keys(&[OTHER_KEY]);
    assert!(matches!(fixture.open().await, Err(StoreError::WrongKey { .. })));
    fixture.set_keys(&["short"]);
    assert!(matches!(fixture.open().await, Err(StoreError::Config(why)) if why.contains("32 characters")));
    fixture.set_keys(&[OTHER_KEY, KEY]);
    fixture.writable().await;
    fixture.set_keys(&[OTHER_KEY]);
    assert_eq!(
        restored(&fixture.open().await.unwrap(), Choice::Newest).await,
        [rows(1)]
    );
    fixture.set_keys(&[KEY]);
    assert!(matches!(fixture.open().await, Err(StoreError::WrongKey { .. })));
    fixture.config.key_file = None;
    assert!(matches!(fixture.open().await, Err(StoreError::NeedsKey(_))));
}

#[tokio::test]
async fn a_store_is_without_a_key_only_on_request() {
    let mut fixture = Fixture::new();
    let key_file = fixture.config.key_file.take();
    assert!(
        BackupStore::open_or_create(&fixture.config, &fixture.url, true)
            .await
            .is_err()
    );
    assert!(fixture.files("").is_empty());
    fixture.config.encrypt = false;
    back_up(&fixture.writable().await, START_MS, &[1], Recheck::NONE)
        .await
        .unwrap();
    assert_eq!(
        restored(&fixture.open().await.unwrap(), Choice::Newest).await,
        [rows(1)]
    );
    fixture.config.key_file = key_file;
    assert!(matches!(fixture.open().await, Err(StoreError::NotEncrypted(_))));
}

/// Checks ARC-10.
#[tokio::test]
async fn opening_changes_no_key_and_a_partial_change_locks_nobody_out() {
    let fixture = Fixture::new();
    fixture.writable().await;
    let opened_by = async || {
        let mut opens = Vec::new();
        for key in [KEY, OTHER_KEY] {
            fixture.set_keys(&[key]);
            opens.push(fixture.open().await.is_ok());
        }
        opens
    };
    for (keys, change, opens) in [
        (&[OTHER_KEY, KEY][..], KeyChange::None, [true, false]),
        (&[OTHER_KEY, KEY], KeyChange::Partial, [true, true]),
        (&[OTHER_KEY, KEY], KeyChange::Partial, [true, true]),
        (&[KEY], KeyChange::Partial, [true, true]),
        (&[OTHER_KEY, KEY], KeyChange::Complete, [false, true]),
    ] {
        fixture.set_keys(keys);
        let opened = BackupStore::open_or_create(&fixture.config, &fixture.url, true).await;
        let mut store = opened.unwrap();
        assert!(store.has_another_key());
        store.mend_headers(change).await.unwrap();
        assert_eq!(opened_by().await, opens, "{change:?} with {keys:?}");
    }
}

/// Checks ARC-10.
#[tokio::test]
async fn headers_that_are_lost_halfway_through_a_change_of_the_key_lock_nobody_out() {
    let fixture = Fixture::new();
    back_up(&fixture.writable().await, START_MS, &[1], Recheck::NONE)
        .await
        .unwrap();
    fixture.set_keys(&[OTHER_KEY, KEY]);
    let mut changing = fixture.open().await.unwrap();
    changing.mend_headers(KeyChange::Partial).await.unwrap();
    let copies = [changing, fixture.open().await.unwrap()].map(|store| store.header().to_vec());
    for copy in copies {
        fixture.set_keys(&[OTHER_KEY, KEY]);
        let store = fixture.open().await.unwrap();
        for header in crate::headers::HEADERS {
            store.backend.delete_if_mutable(header).await.unwrap();
        }
        let unlocked = BackupStore::open_by_header(&fixture.config, &fixture.url, &copy).await;
        let mut store = unlocked.unwrap().unwrap();
        store.mend_headers(KeyChange::Partial).await.unwrap();
        fixture.set_keys(&[KEY]);
        assert!(fixture.open().await.is_ok());
    }
}

#[tokio::test]
async fn a_header_of_another_store_counts_as_damaged_and_is_replaced() {
    let foreign = Fixture::new().writable().await.header().to_vec();
    for header in crate::headers::HEADERS {
        let fixture = Fixture::new();
        let store = fixture.writable().await;
        back_up(&store, START_MS, &[1], Recheck::NONE).await.unwrap();
        store.backend.put(header, foreign.clone().into()).await.unwrap();
        let opened = fixture.open().await.unwrap();
        assert_eq!(restored(&opened, Choice::Newest).await, [rows(1)]);
        assert!(opened.headers().contains(&HeaderState::Broken));
        fixture.writable().await;
        assert_eq!(fixture.open().await.unwrap().headers(), [HeaderState::Current; 2]);
    }
}
