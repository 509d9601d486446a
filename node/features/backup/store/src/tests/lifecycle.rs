//! Thinning, holds, deletions and the collection of unused objects.

use super::*;

/// Checks BAK-3.
#[tokio::test]
async fn the_collector_deletes_only_what_no_backup_has_named_for_a_day() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    let [.., newest] = three_backups(&store).await;
    let foreign = fixture.dir.path().join("store/objects/1/notes.txt");
    std::fs::write(&foreign, "not ours").unwrap();
    let zero = Duration::ZERO;
    let moment = Duration::from_millis(1);
    let steps = [
        (zero, (0, 0)),
        (DAY, (1, 0)),
        (DAY - moment, (0, 0)),
        (moment, (0, 2)),
        (DAY, (0, 0)),
    ];
    for (elapsed, removed) in steps {
        assert_eq!(maintain(&store, newest.0, elapsed).await, removed);
        // A jump of the wall clock removes nothing, because only elapsed time counts.
        assert_eq!(maintain(&store, newest.0 + 9_000 * DAY_MS, zero).await, (0, 0));
    }
    assert!(foreign.exists() && problems(&store).await.is_empty());
    assert_eq!(
        [fixture.files("catalog").len(), fixture.files("unused").len()],
        [1, 1]
    );

    flip(&fixture.files("backups")[0], 400);
    let before = fixture.files("").len();
    for _ in 0..3 {
        store
            .thin_out(&BackupConfig::default(), newest.0, DAY)
            .await
            .unwrap();
        assert!(collect_if_due(&store).await.unwrap_err().is_damage());
    }
    assert_eq!(fixture.files("").len(), before);
}

/// Checks FUL-1.
#[tokio::test]
async fn a_full_store_is_thinned_and_collected() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    let [_, second, newest] = three_backups(&store).await;
    store.backend.faults.is_full.store(true, SeqCst);
    let refusal = store.set_hold(&[second], Hold::Held).await.unwrap_err();
    assert!(refusal.is_full(), "{refusal}");

    // The grace periods are the same as in a store that has space.
    let freeing = store.freeing(crate::Unwritten::default());
    for (elapsed, removed) in [(Duration::ZERO, (0, 0)), (DAY, (1, 0)), (DAY, (0, 2))] {
        assert_eq!(maintain(&freeing, newest.0, elapsed).await, removed);
    }
    assert_eq!(store.delete(&[second]).await, Ok(Vec::new()));
    assert_eq!(store.backups().await.unwrap(), [newest]);
    assert!(problems(&store).await.is_empty());
}

/// Checks BAK-6.
#[tokio::test]
async fn a_thinned_backup_can_be_read_and_brought_back_for_a_day() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    let [first, _, newest] = three_backups(&store).await;
    maintain(&store, newest.0, DAY).await;
    maintain(&store, newest.0, DAY - Duration::from_millis(1)).await;
    assert_eq!(
        states(&store).await,
        [State::Thinned { left_ms: 1 }, State::Kept, State::Kept]
    );
    assert_eq!(restored(&store, Choice::Named(first)).await, [1, 2].map(rows));
    assert!(store.find(Choice::Before(first.0 + 100)).await.is_err());

    store.set_hold(&[first], Hold::Held).await.unwrap();
    for _ in 0..3 {
        assert_eq!(maintain(&store, newest.0, DAY).await, (0, 0));
    }
    assert_eq!(
        restored(&store, Choice::Before(first.0 + 100)).await,
        [1, 2].map(rows)
    );
    // After its release, the backup gets a full grace period of one day again.
    assert_eq!(
        store.set_hold(&[first], Hold::Released).await,
        Ok(vec![State::Held])
    );
    assert_eq!(maintain(&store, newest.0, DAY).await.0, 0);
    assert_eq!(maintain(&store, newest.0, DAY).await.0, 1);
    let late = store.set_hold(&[first], Hold::Held).await;
    assert!(matches!(late, Err(StoreError::NoBackup { .. })));
}

/// Checks BAK-5.
#[tokio::test]
async fn manifests_show_where_a_history_ends() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    let index = back_up(&store, START_MS, &[1], Recheck::NONE)
        .await
        .unwrap()
        .index;
    // Releasing a backup that isn't held yet has no effect.
    store
        .set_hold(&[BackupId(START_MS)], Hold::Released)
        .await
        .unwrap();
    // These backups follow a recovery. The log index then falls, as it does when disks are rolled back.
    for (at, log_index) in (1..).zip([4, 9, 5, 20]) {
        let mut next = manifest(START_MS + at, index);
        next.cluster = "c/1.2".into();
        next.groups[0].log_index = log_index;
        store.commit(&next).await.unwrap();
    }
    for _ in 0..3 {
        maintain(&store, START_MS, DAY).await;
    }
    assert_eq!(
        store.backups().await.unwrap(),
        [0, 2, 4].map(|at| BackupId(START_MS + at))
    );
    assert_eq!(
        states(&store).await,
        [State::EndOfHistory, State::EndOfHistory, State::Kept]
    );
}

#[tokio::test]
async fn a_deletion_spares_held_backups_and_the_newest() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    let [first, second, newest] = three_backups(&store).await;
    store.set_hold(&[second], Hold::Held).await.unwrap();
    assert!(matches!(
        store.delete(&[first, second]).await,
        Err(StoreError::Held(_))
    ));
    assert!(matches!(
        store.delete(&[first, newest]).await,
        Err(StoreError::Newest(_))
    ));
    assert_eq!(states(&store).await, [State::Kept, State::Held, State::Kept]);
    assert_eq!(store.delete(&[first]).await, Ok(Vec::new()));
    assert_eq!(store.backups().await.unwrap(), [second, newest]);
}

#[tokio::test]
async fn concurrent_changes_of_the_catalog_are_all_kept() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    let [first, second, newest] = three_backups(&store).await;
    let longest = "é".repeat(200);
    let (held, labelled, _) = tokio::join!(
        store.set_hold(std::slice::from_ref(&first), Hold::Held),
        store.set_label(second, &longest),
        maintain(&store, newest.0, DAY),
    );
    assert!(held.is_ok() && labelled.is_ok());
    let listed = store.list().await.unwrap();
    assert_eq!((listed[0].state, &listed[1].label), (State::Held, &longest));
    assert_eq!(store.catalog().await.unwrap().elapsed_ms, GRACE_MS);
    for label in [longest + "é", "two\nlines".into()] {
        assert!(store.set_label(second, &label).await.is_err());
    }
}

#[tokio::test]
async fn a_damaged_catalog_holds_all_backups() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    let [.., newest] = three_backups(&store).await;
    maintain(&store, newest.0, DAY).await;
    flip(&fixture.files("catalog")[0], 400);
    for _ in 0..3 {
        assert_eq!(maintain(&store, newest.0, DAY).await, (0, 0));
    }
    assert_eq!(states(&store).await, [State::Held; 3]);
    assert_eq!(problems(&store).await, [""; 0]);
}

#[tokio::test]
async fn an_immutable_store_works_and_is_cleaned_up_when_it_allows_that() {
    let fixture = Fixture::new();
    let location = StoreLocation::connect(&fixture.config, &fixture.url)
        .await
        .unwrap();
    let is_immutable = &location.backend.faults.is_immutable;
    is_immutable.store(true, SeqCst);
    let store = location.open_or_create(Some(&Keys::new([7; 32]))).await.unwrap();
    let [_, second, newest] = three_backups(&store).await;
    for _ in 0..3 {
        assert_eq!(maintain(&store, newest.0, DAY).await, (0, 0));
    }
    assert_eq!(store.delete(&[second]).await, Ok(vec![second]));
    assert_eq!(
        states(&store).await,
        [State::Deleted, State::Deleted, State::Kept]
    );
    store.claim("c/2", |_| true).await.unwrap();
    store.claim("c/2", |_| false).await.unwrap();
    assert!(store.claim("c/1", |_| false).await.is_err());

    is_immutable.store(false, SeqCst);
    store.claim("c/1", |_| true).await.unwrap();
    assert!(store.claim("c/2", |_| false).await.is_err());
    assert_eq!(maintain(&store, newest.0, DAY).await, (2, 0));
    assert_eq!(maintain(&store, newest.0, DAY).await, (0, 5));
    assert_eq!(problems(&store).await, [""; 0]);
}

#[tokio::test]
async fn a_time_never_chooses_a_later_backup_of_a_clock_that_was_behind() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    back_up(&store, START_MS, &[1], Recheck::NONE).await.unwrap();
    let later = Manifest {
        id: BackupId(START_MS + 1),
        finished_ms: START_MS - 6 * 3_600_000,
        ..store.find(Choice::Newest).await.unwrap()
    };
    store.commit(&later).await.unwrap();
    let found = store.find(Choice::Before(START_MS + 60_000)).await;
    assert_eq!(found.unwrap().id, BackupId(START_MS));
}
