//! Damaged objects and failing requests.

use super::*;

#[tokio::test]
async fn a_flipped_bit_in_any_object_is_found() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    back_up(&store, START_MS, &[1, 2], Recheck::NONE).await.unwrap();
    maintain(&store, START_MS, DAY).await;
    assert_eq!(problems(&store).await, [""; 0]);
    assert_eq!(fixture.files("").len(), 9);
    for file in fixture.files("") {
        let length = std::fs::metadata(&file).unwrap().len() as usize;
        for bit in (0..length).map(|byte| byte * 8 + byte % 8) {
            flip(&file, bit);
            let found = problems(&fixture.open().await.unwrap()).await;
            let named = format!("{} is damaged", file.display());
            assert!(
                found.len() == 1 && found[0].starts_with(&named),
                "{named}, bit {bit}: {found:?}"
            );
            flip(&file, bit);
        }
    }
}

#[tokio::test]
async fn the_next_backup_repairs_what_is_missing_or_damaged() {
    let fixture = Fixture::new();
    let store = fixture.writable().await;
    let index = back_up(&store, START_MS, &[1, 2, 3], Recheck::NONE)
        .await
        .unwrap()
        .index;
    let objects: Vec<ObjectRef> = store.index(&index).await.unwrap().objects().copied().collect();
    let file = |path: &str| fixture.dir.path().join("store").join(path);
    std::fs::remove_file(file(&objects[0].path())).unwrap();
    std::fs::write(file(&objects[1].path()), "cut").unwrap();
    for path in [&objects[2].path(), "owner", "store"] {
        flip(&file(path), 400);
    }
    let store = fixture.writable().await;
    assert_eq!(
        back_up(&store, START_MS + 1, &[1, 2, 3], Recheck::NONE)
            .await
            .unwrap()
            .repaired,
        2
    );
    assert_eq!(problems(&store).await.len(), 1);
    assert_eq!(
        back_up(&store, START_MS + 2, &[1, 2, 3], Recheck::ALL)
            .await
            .unwrap()
            .repaired,
        1
    );
    assert_eq!(problems(&store).await, [""; 0]);
}

/// Checks BAK-2.
#[tokio::test]
async fn whichever_request_fails_every_finished_backup_is_whole() {
    async fn work(location: &StoreLocation) -> Result<(), StoreError> {
        let mut store = location.open_or_create(Some(&Keys::new([7; 32]))).await?;
        store.mend_headers(KeyChange::Complete).await?;
        let keep = BackupConfig {
            keep_hourly: 1,
            keep_daily: 0,
            keep_weekly: 0,
            ..BackupConfig::default()
        };
        for sections in [[1, 2], [2, 3]] {
            let now_ms = store.backups().await?.last().map_or(START_MS, |id| id.0) + DAY_MS;
            back_up(&store, now_ms, &sections, Recheck::NONE).await?;
        }
        // The first backup is thinned, then it is removed, and finally its objects are deleted.
        store.thin_out(&keep, i64::MAX, DAY).await?;
        for _ in 0..2 {
            store.thin_out(&keep, i64::MAX, DAY).await?;
            collect_if_due(&store).await?;
        }
        Ok(())
    }
    let mut was_change = false;
    for (failing, arrives) in (1..).flat_map(|failing| [(failing, false), (failing, true)]) {
        // If the failing request is a read, skip the run with `arrives` set, because it makes no difference whether a
        // failing read takes effect.
        if arrives && !was_change {
            continue;
        }
        let fixture = Fixture::new();
        let location = StoreLocation::connect(&fixture.config, &fixture.url)
            .await
            .unwrap();
        let faults = &location.backend.faults;
        faults.failing.store(failing, SeqCst);
        faults.arrives.store(arrives, SeqCst);
        let Err(error) = work(&location).await else {
            assert!(
                faults.requests.load(SeqCst) < failing,
                "request {failing} failed in silence"
            );
            return assert!(failing > 50);
        };
        let error = error.to_string();
        assert!(
            error.contains("no space left") && !error.contains("hunter2"),
            "{error}"
        );
        was_change = error.contains("can't write") || error.contains("can't delete");
        if let Ok(store) = fixture.open().await {
            let inventory = store.inventory(&store.backups().await.unwrap()).await.unwrap();
            assert_eq!(inventory.problems, [], "request {failing}");
        }
        // After a failed read, the store is still as the preceding change left it. So only failed changes need this
        // check.
        if was_change {
            work(&location).await.unwrap();
            assert_eq!(problems(&fixture.open().await.unwrap()).await, [""; 0]);
        }
    }
}
