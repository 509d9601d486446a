//! Copies of a store.

use super::*;

/// Copies these backups, as `quorate backup copy` does.
async fn copy(
    from: &BackupStore,
    to: &Fixture,
    backups: &[BackupId],
    recheck: Recheck,
) -> Result<Copied, StoreError> {
    let objects = from.inventory(backups).await?.objects.into_keys().collect();
    let mut target = from.open_copy(&to.config, &to.url).await?;
    from.copy_to(&mut target, (backups, objects), recheck, |_| {})
        .await
}

#[tokio::test]
async fn a_copy_sends_only_what_is_missing_and_refuses_another_store() {
    let source = Fixture::new();
    let target = Fixture::new();
    let other = Fixture::new();
    let store = source.writable().await;
    let written = back_up(&store, START_MS, &[1, 2], Recheck::NONE).await.unwrap();
    let backups = [BackupId(START_MS)];
    target.set_keys(&[OTHER_KEY]);
    store.set_hold(&backups, Hold::Held).await.unwrap();
    for expected in [written.bytes, 0] {
        let copied = copy(&store, &target, &backups, Recheck::NONE).await;
        assert_eq!(copied.unwrap().bytes, expected);
    }
    assert_eq!(states(&target.open().await.unwrap()).await, [State::Held]);
    flip(&target.files("objects")[0], 400);
    for foreign in ["backups/Icon\r", "objects/Icon\r"] {
        std::fs::write(target.file(foreign), "").unwrap();
    }
    let repaired = copy(&store, &target, &backups, Recheck::ALL).await;
    assert!((1..written.bytes).contains(&repaired.unwrap().bytes));
    assert_eq!(
        restored(&target.open().await.unwrap(), Choice::Newest).await,
        [1, 2].map(rows)
    );
    other.writable().await;
    let refused = copy(&store, &other, &backups, Recheck::NONE).await;
    assert!(matches!(refused, Err(StoreError::OtherStore(_))));
}

#[tokio::test]
async fn a_deleted_backup_that_is_copied_back_stays() {
    let own = Fixture::new();
    let offsite = Fixture::new();
    let store = own.writable().await;
    let first = [BackupId(START_MS)];
    for time_ms in [START_MS, START_MS + 1] {
        back_up(&store, time_ms, &[1], Recheck::NONE).await.unwrap();
    }
    copy(&store, &offsite, &first, Recheck::NONE).await.unwrap();
    store.delete(&first).await.unwrap();
    let copied = offsite.open().await.unwrap();
    copy(&copied, &own, &first, Recheck::NONE).await.unwrap();
    assert_eq!(states(&store).await, [State::Kept; 2]);
}

/// Checks ARC-11.
#[tokio::test]
async fn a_copy_takes_all_but_the_object_that_is_damaged() {
    let source = Fixture::new();
    let store = source.writable().await;
    let backups = three_backups(&store).await;
    let objects = source.files("objects");
    let indexes = Vec::from_iter(
        store
            .list()
            .await
            .unwrap()
            .into_iter()
            .map(|backup| source.file(&backup.manifest.unwrap().groups[0].index.path())),
    );
    // Don't damage the indexes, because the objects of a group can't be found without its index.
    for damaged in objects.iter().filter(|object| !indexes.contains(object)) {
        let target = Fixture::new();
        flip(damaged, 400);
        let copied = copy(&store, &target, &backups, Recheck::NONE).await.unwrap();
        flip(damaged, 400);
        let named = Vec::from_iter(
            copied
                .unreadable
                .iter()
                .map(|(object, _)| source.file(&object.path())),
        );
        assert_eq!(named, std::slice::from_ref(damaged));
        assert_eq!(copied.backups, backups);
        assert_eq!(target.files("objects").len(), objects.len() - 1);

        copy(&store, &target, &backups, Recheck::NONE).await.unwrap();
        assert_eq!(problems(&target.open().await.unwrap()).await, [""; 0]);
    }
}

#[tokio::test]
async fn a_copy_changes_the_key_only_of_a_store_without_an_owner() {
    let own = Fixture::new();
    let offsite = Fixture::new();
    let store = own.writable().await;
    let backups = three_backups(&store).await;
    copy(&store, &offsite, &backups, Recheck::NONE).await.unwrap();
    for (target, is_changed) in [(&offsite, true), (&own, false)] {
        target.set_keys(&[OTHER_KEY, KEY]);
        copy(&store, target, &backups, Recheck::NONE).await.unwrap();
        target.set_keys(&[KEY]);
        assert_eq!(target.open().await.is_err(), is_changed);
    }
}

#[tokio::test]
async fn a_copy_follows_deletions_except_of_what_is_held_there() {
    let own = Fixture::new();
    let offsite = Fixture::new();
    let store = own.writable().await;
    let backups = three_backups(&store).await;
    copy(&store, &offsite, &backups, Recheck::NONE).await.unwrap();
    let follower = offsite.open().await.unwrap();
    follower.set_hold(&backups[1..2], Hold::Held).await.unwrap();
    store.delete(&backups[..2]).await.unwrap();

    let followed = store.pass_deletions_on(&follower).await.unwrap();
    assert_eq!(
        (followed.deleted, followed.held),
        (vec![backups[0]], vec![backups[1]])
    );
    // No objects are deleted. The source still has them, so a concurrent copy may be about to name them.
    assert_eq!(followed.collected.objects, 0);
    for _ in 0..2 {
        maintain(&store, backups[2].0, DAY).await;
    }
    // The two deleted objects are the first backup's index and its section 1.
    assert_eq!(
        store
            .pass_deletions_on(&follower)
            .await
            .unwrap()
            .collected
            .objects,
        2
    );
    assert_eq!(problems(&follower).await, [""; 0]);

    follower.set_hold(&backups[1..2], Hold::Released).await.unwrap();
    store.pass_deletions_on(&follower).await.unwrap();
    assert_eq!(offsite.files("objects").len(), own.files("objects").len());
}

#[tokio::test]
async fn deletions_go_neither_to_a_clusters_store_nor_to_a_newer_copy() {
    let own = Fixture::new();
    let older = Fixture::new();
    let newer = Fixture::new();
    let store = own.writable().await;
    let backups = three_backups(&store).await;
    copy(&store, &older, &backups[..1], Recheck::NONE).await.unwrap();
    copy(&store, &newer, &backups, Recheck::NONE).await.unwrap();
    let older = older.open().await.unwrap();
    let newer = newer.open().await.unwrap();

    assert!(matches!(
        newer.pass_deletions_on(&store).await,
        Err(StoreError::Owned(_))
    ));
    let refused = older.pass_deletions_on(&newer).await;
    assert!(matches!(refused, Err(StoreError::CopyIsNewer { .. })));
    assert_eq!(newer.backups().await.unwrap(), backups);
}
