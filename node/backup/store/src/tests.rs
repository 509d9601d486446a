//! Stores in a directory, with damage and failing requests.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

use futures_util::TryStreamExt as _;
use proptest::prelude::*;
use quorate_config::{BackupConfig, StoreConfig, StoreUrl};
use tempfile::TempDir;

use crate::keys::{Keys, Secret};
use crate::store::{Place, rows_of};
use crate::*;

const KEY: &str = "0123456789abcdef0123456789abcdef";
const OTHER_KEY: &str = "fedcba9876543210fedcba9876543210";
const DAY_MS: i64 = 86_400_000;
const START_MS: i64 = 1_800_000_000_000;

/// Makes one request fail.
#[derive(Default)]
pub(crate) struct Faults {
    requests: AtomicU64,
    /// The number of the request, from 1.
    failing: AtomicU64,
    /// Whether it takes effect all the same.
    arrives: AtomicBool,
}

impl Faults {
    pub(crate) async fn around<T>(
        &self,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> object_store::Result<T> {
        if self.requests.fetch_add(1, SeqCst) + 1 != self.failing.load(SeqCst) {
            return request.await;
        }
        if self.arrives.load(SeqCst) {
            request.await?;
        }
        Err(object_store::Error::Generic {
            store: "test",
            source: "PUT https://host/object?sig=hunter2 failed: no space left".into(),
        })
    }
}

struct Bed {
    dir: TempDir,
    config: StoreConfig,
    url: StoreUrl,
}

impl Bed {
    fn new() -> Bed {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("store")).unwrap();
        let bed = Bed {
            config: StoreConfig {
                key_file: Some(dir.path().join("key")),
                ..StoreConfig::default()
            },
            url: StoreUrl::Directory(dir.path().join("store")),
            dir,
        };
        bed.set_keys(&[KEY]);
        bed
    }

    fn set_keys(&self, keys: &[&str]) {
        std::fs::write(self.dir.path().join("key"), keys.join("\n")).unwrap();
    }

    async fn writable(&self) -> BackupStore {
        BackupStore::open_for_writing(&self.config, &self.url, true)
            .await
            .unwrap()
    }

    async fn open(&self) -> Result<BackupStore, StoreError> {
        BackupStore::open(&self.config, &self.url).await
    }

    fn files(&self, folder: &str) -> Vec<PathBuf> {
        fn below(folder: &Path) -> Vec<PathBuf> {
            let paths = std::fs::read_dir(folder)
                .unwrap()
                .map(|entry| entry.unwrap().path());
            paths
                .flat_map(|path| if path.is_dir() { below(&path) } else { vec![path] })
                .collect()
        }
        below(&self.dir.path().join("store").join(folder))
    }
}

fn rows(section: u8) -> Rows {
    let mut rows = Rows::default();
    (0..10).for_each(|row| rows.push(&[section, row], format!("password {section} {row}").as_bytes()));
    rows
}

/// Makes a backup of one group with these sections, as a cluster does.
async fn back_up(
    store: &BackupStore,
    at_ms: i64,
    sections: &[u8],
    recheck: Recheck,
) -> Result<Written, StoreError> {
    store.claim("c/1", |_| false).await?;
    let previous = match store.find(Choice::Newest).await {
        Err(StoreError::NoBackup { .. }) => None,
        newest => Some(newest?.groups[0].index),
    };
    let mut writer = GroupWriter::begin(store, 1, previous, recheck).await?;
    for &section in sections {
        if writer.begin_section(vec![section], Some(section.into())).await? {
            writer.add(rows(section)).await?;
        }
    }
    let written = writer.finish(b"head".to_vec()).await?;
    store.commit(&manifest(at_ms, written.index)).await?;
    Ok(written)
}

fn manifest(at_ms: i64, index: ObjectRef) -> Manifest {
    Manifest {
        id: BackupId(at_ms),
        finished_ms: at_ms + 10,
        level: 6,
        cluster: "c/1".into(),
        reason: Reason::Schedule,
        groups: vec![GroupEntry {
            group: 1,
            node: 2,
            log_index: 3,
            index,
            bytes: 4,
            uploaded_bytes: 5,
            samples: Some(Samples {
                count: 6,
                oldest_ms: Some(-7),
            }),
        }],
    }
}

async fn restored(store: &BackupStore, choice: Choice) -> Vec<Rows> {
    let index = store
        .index(&store.find(choice).await.unwrap().groups[0].index)
        .await
        .unwrap();
    let read = store.read_all(index.objects().copied().collect());
    read.map_ok(|(_, rows)| rows).try_collect().await.unwrap()
}

/// What `quorate backup verify --read` finds.
async fn problems(store: &BackupStore) -> Vec<String> {
    let inventory = store.inventory(&store.backups().await.unwrap()).await.unwrap();
    let found = inventory
        .problems
        .into_iter()
        .chain(store.check_bookkeeping().await.unwrap());
    let mut found: Vec<String> = found.map(|problem| problem.what).collect();
    for object in inventory.objects.keys() {
        found.extend(store.check(object).await.err().map(|error| error.to_string()));
    }
    found
}

fn flip(file: &Path, bit: usize) {
    let mut bytes = std::fs::read(file).unwrap();
    bytes[bit / 8] ^= 1 << (bit % 8);
    std::fs::write(file, bytes).unwrap();
}

#[tokio::test]
async fn a_backup_uploads_only_what_is_new_and_nothing_is_readable_without_the_key() {
    let bed = Bed::new();
    let store = bed.writable().await;
    let first = back_up(&store, START_MS, &[1, 2], Recheck::NONE).await.unwrap();
    assert_eq!(first.uploaded_bytes, first.bytes);
    let second = back_up(&store, START_MS + 100, &[1, 2, 3], Recheck::NONE)
        .await
        .unwrap();
    assert_eq!(
        second.bytes - second.uploaded_bytes,
        first.bytes - first.index.bytes
    );
    assert_eq!(bed.files("objects").len(), 3 + 2);

    let store = bed.open().await.unwrap();
    assert_eq!(restored(&store, Choice::Newest).await, [1, 2, 3].map(rows));
    // The second one had begun by then, but wasn't finished.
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
    for file in bed.files("") {
        let bytes = std::fs::read(file).unwrap();
        assert!(!bytes.windows(8).any(|window| window == b"password"));
    }
}

#[tokio::test]
async fn a_wrong_key_is_told_from_damage_and_a_key_can_be_changed() {
    let mut bed = Bed::new();
    back_up(&bed.writable().await, START_MS, &[1], Recheck::NONE)
        .await
        .unwrap();
    bed.set_keys(&[OTHER_KEY]);
    assert!(matches!(bed.open().await, Err(StoreError::WrongKey { .. })));
    bed.set_keys(&["short"]);
    assert!(matches!(bed.open().await, Err(StoreError::Config(why)) if why.contains("32 characters")));
    bed.set_keys(&[OTHER_KEY, KEY]);
    bed.writable().await;
    bed.set_keys(&[OTHER_KEY]);
    assert_eq!(
        restored(&bed.open().await.unwrap(), Choice::Newest).await,
        [rows(1)]
    );
    bed.set_keys(&[KEY]);
    assert!(matches!(bed.open().await, Err(StoreError::WrongKey { .. })));
    bed.config.key_file = None;
    assert!(matches!(bed.open().await, Err(StoreError::NeedsKey(_))));
}

#[tokio::test]
async fn a_store_is_without_a_key_only_on_request() {
    let mut bed = Bed::new();
    let key_file = bed.config.key_file.take();
    assert!(
        BackupStore::open_for_writing(&bed.config, &bed.url, true)
            .await
            .is_err()
    );
    assert!(bed.files("").is_empty());
    bed.config.encrypt = false;
    back_up(&bed.writable().await, START_MS, &[1], Recheck::NONE)
        .await
        .unwrap();
    assert_eq!(
        restored(&bed.open().await.unwrap(), Choice::Newest).await,
        [rows(1)]
    );
    bed.config.key_file = key_file;
    assert!(matches!(bed.open().await, Err(StoreError::NotEncrypted(_))));
}

#[tokio::test]
async fn a_flipped_bit_in_any_object_is_found() {
    let bed = Bed::new();
    let store = bed.writable().await;
    back_up(&store, START_MS, &[1, 2], Recheck::NONE).await.unwrap();
    store.collect(START_MS).await.unwrap();
    assert_eq!(problems(&store).await, [""; 0]);
    assert_eq!(bed.files("").len(), 8);
    for file in bed.files("") {
        let length = std::fs::metadata(&file).unwrap().len() as usize;
        for bit in (0..length).map(|byte| byte * 8 + byte % 8) {
            flip(&file, bit);
            let found = problems(&bed.open().await.unwrap()).await;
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
    let bed = Bed::new();
    let store = bed.writable().await;
    let index = back_up(&store, START_MS, &[1, 2, 3], Recheck::NONE)
        .await
        .unwrap()
        .index;
    let objects: Vec<ObjectRef> = store.index(&index).await.unwrap().objects().copied().collect();
    let file = |path: &str| bed.dir.path().join("store").join(path);
    std::fs::remove_file(file(&objects[0].path())).unwrap();
    std::fs::write(file(&objects[1].path()), "cut").unwrap();
    for path in [&objects[2].path(), "owner", "store"] {
        flip(&file(path), 400);
    }
    let store = bed.writable().await;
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
    async fn work(place: &Place) -> Result<(), StoreError> {
        let store = place.open_for_writing(Some(&Keys::new([7; 32]))).await?;
        let keep = BackupConfig {
            keep_hourly: 1,
            keep_daily: 0,
            keep_weekly: 0,
            ..BackupConfig::default()
        };
        for (day, sections) in (0..).zip([[1, 2], [2, 3], [3, 4]]) {
            let now_ms = store.backups().await?.last().map_or(START_MS, |id| id.0) + day * DAY_MS + 1;
            back_up(&store, now_ms, &sections, Recheck::NONE).await?;
            store.thin_out(&keep).await?;
            store.collect(now_ms).await?;
        }
        Ok(())
    }
    for (failing, arrives) in (1..).flat_map(|failing| [(failing, false), (failing, true)]) {
        let bed = Bed::new();
        let place = Place::connect(&bed.config, &bed.url).await.unwrap();
        let faults = &place.backend.faults;
        faults.failing.store(failing, SeqCst);
        faults.arrives.store(arrives, SeqCst);
        let Err(error) = work(&place).await else {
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
        if let Ok(store) = bed.open().await {
            let inventory = store.inventory(&store.backups().await.unwrap()).await.unwrap();
            assert_eq!(inventory.problems, [], "request {failing}");
        }
        work(&place).await.unwrap();
        assert_eq!(problems(&bed.open().await.unwrap()).await, [""; 0]);
    }
}

/// Checks BAK-3.
#[tokio::test]
async fn the_collector_deletes_only_what_no_backup_has_named_for_a_day() {
    let bed = Bed::new();
    let store = bed.writable().await;
    for (hour, sections) in (0..).zip([[1, 2], [2, 3], [4, 5]]) {
        back_up(&store, START_MS + hour * 3_600_000, &sections, Recheck::NONE)
            .await
            .unwrap();
    }
    let keep = BackupConfig {
        keep_hourly: 2,
        ..BackupConfig::default()
    };
    assert_eq!(store.thin_out(&keep).await.unwrap(), [BackupId(START_MS)]);
    let foreign = bed.dir.path().join("store/objects/1/notes.txt");
    std::fs::write(&foreign, "not ours").unwrap();
    for (after_ms, deleted) in [(0, 0), (DAY_MS - 1, 0), (DAY_MS, 2), (2 * DAY_MS, 0)] {
        assert_eq!(store.collect(START_MS + after_ms).await.unwrap().objects, deleted);
    }
    assert!(foreign.exists() && problems(&store).await.is_empty());

    flip(&bed.files("backups")[0], 400);
    let before = bed.files("").len();
    for days in 3..6 {
        assert!(
            store
                .collect(START_MS + days * DAY_MS)
                .await
                .unwrap_err()
                .is_damage()
        );
    }
    assert_eq!(bed.files("").len(), before);
}

#[tokio::test]
async fn a_store_has_one_owner() {
    let bed = Bed::new();
    let store = bed.writable().await;
    store.claim("c/1", |_| false).await.unwrap();
    let refused = store.claim("c/2", |_| false).await;
    assert!(matches!(refused, Err(StoreError::OtherOwner { owner, .. }) if owner == "c/1"));
    store.claim("c/2", |owner| owner == "c/1").await.unwrap();
    assert!(store.claim("c/1", |_| false).await.is_err());
    // A directory that is unmounted during a backup must not get its manifest.
    bed.files("")
        .iter()
        .for_each(|file| std::fs::remove_file(file).unwrap());
    assert!(matches!(
        store.claim("c/2", |_| false).await,
        Err(StoreError::Empty(_))
    ));
}

#[tokio::test]
async fn a_copy_sends_only_what_is_missing_and_refuses_another_store() {
    let (source, target, other) = (Bed::new(), Bed::new(), Bed::new());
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
    for expected in [written.bytes, 0] {
        let copied = store.copy_to(
            (&target.config, &target.url),
            (&backups, objects.clone()),
            Recheck::NONE,
            |_| {},
        );
        assert_eq!(copied.await.unwrap().copied_bytes, expected);
    }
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

/// The bytes of zstd may change with its version, so the golden files are read and not compared.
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
        let (keys, mut rows) = (Keys::new([7; 32]), Rows::default());
        let fields: Vec<_> = fields.into_iter().map(|(key, length)| (key, vec![length as u8; length])).collect();
        fields.iter().for_each(|(key, value)| rows.push(key, value));
        let object = rows.seal(&keys, "a", [2; 32]).unwrap();
        let opened = Rows::open(&keys, "a", &object).unwrap();
        prop_assert!(opened.iter().eq(fields.iter().map(|(key, value)| (&key[..], &value[..]))));
        prop_assert!(Rows::open(&keys, "b", &object).is_err());
        prop_assert!(Rows::open(&keys, "a", &object[..cut.index(object.len())]).is_err());
    }
}
