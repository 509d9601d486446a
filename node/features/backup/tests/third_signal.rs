//! Notes in a testbed, whose nodes also run the scrubs and the backups.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use quorate_api::{BackupApi as _, Caller, Change, ReadOptions};
use quorate_archive::NoArchive;
use quorate_attribute::{Attribute, SERVICE_NAME, Stream};
use quorate_backup::Backups;
use quorate_backup::restore::Download;
use quorate_backup_store::{BackupStore, Choice};
use quorate_cluster::memory::MemoryBudget;
use quorate_cluster::meta::{Command, MemberCommand, Reply, ScrubCommand};
use quorate_cluster::{Audit, DocumentStore, Gate, Ownership};
use quorate_config::Config;
use quorate_context::{Context, Spawner};
use quorate_controllers::scrub::{self, Scrubber, ScrubberContext};
use quorate_fakes::Fake;
use quorate_metrics::Metrics;
use quorate_proto::v1::StartBackupRequest;
use quorate_raft_log::{GroupId, LogKey};
use quorate_read::QueryMemory;
use quorate_record_groups::{
    GroupSignal as _, NodeLogs, NodeServices, Placement, Purpose, RecordGroups, store_of,
};
use quorate_records::Store;
use quorate_routing::{ReplicaPolicy, Router};
use quorate_runtime::{Bound, SystemClock, next_tick};
use quorate_testbed::{LIMIT, Node, Testbed, until};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::notes::{self, NOTE_GROUPS, Note, Notes};

const TENANT: &str = "a";
const GROUP: GroupId = *NOTE_GROUPS.groups.start();
const MEMORY_BYTES: u64 = 1 << 40;

struct Tasks;

impl Spawner for Tasks {
    fn essential(&self, _: &'static str, work: BoxFuture<'static, ()>) {
        tokio::spawn(work);
    }
}

/// A `LogSpace` that does nothing, because the journal of a testbed is never erased.
struct NoFiles;

impl quorate_replica::LogSpace for NoFiles {
    fn close_segment(&self) {}

    fn remove_closed_segments(&self) -> std::io::Result<bool> {
        Ok(true)
    }

    fn release(&self) -> std::io::Result<()> {
        Ok(())
    }
}

struct Served {
    notes: Arc<RecordGroups<Notes>>,
    backups: Arc<Backups>,
}

fn config() -> Config {
    let mut config = Config::default();
    config.store.encrypt = false;
    config
}

fn serve(node: &Node, gate: &Arc<Gate>, tasks: &mut JoinSet<()>) -> Served {
    let view = &node.host.view;
    let peers = &node.peers;
    let meta = &node.meta;
    let replicas = &node.host.replicas;
    let memory = MemoryBudget::new(MEMORY_BYTES);
    let config = config();
    let context = Context {
        clock: Arc::new(SystemClock),
        metrics: Metrics::new(&config),
        config: Arc::new(config),
        tasks: Arc::new(Tasks),
        documents: DocumentStore::new(view.clone(), peers.clone(), meta.clone()),
        ownership: Arc::new(Ownership::new(view.clone())),
        peers: peers.clone(),
        write: Arc::new(Fake::default()),
        query: Arc::new(Fake::default()),
        traces: Fake::default().traces,
        lines: Arc::new(quorate_fakes::lines::FakeLines::default()),
    };
    let services = NodeServices {
        config: context.config.clone(),
        view: view.clone(),
        replicas: replicas.clone(),
        leaders: node.leaders.clone(),
        peers: peers.clone(),
        gate: gate.clone(),
        query_memory: QueryMemory::new(memory.clone(), MEMORY_BYTES),
        memory,
        router: Router::new(node.id(), ReplicaPolicy::LocalFirst, false, 1),
        max_waiting_per_tenant: Bound::NONE,
        documents: context.documents.clone(),
        audit: Audit {
            peers: peers.clone(),
            view: view.clone(),
            meta: meta.clone(),
        },
        flushing: Arc::default(),
    };
    let notes = Arc::new(RecordGroups::new(services, &context.metrics));
    tasks.spawn(notes.maintain(NodeLogs {
        log: node.host.log.clone(),
        space: Arc::new(NoFiles),
    }));
    tasks.spawn(context.ownership.clone().run(node.host.log.clone()));
    tasks.spawn(scrub::run(Arc::new(Scrubber::new(ScrubberContext {
        view: view.clone(),
        peers: peers.clone(),
        meta: meta.clone(),
        replicas: replicas.clone(),
        bucket: node.host.log.bucket().clone(),
        clock: context.clock.clone(),
    }))));
    let services = quorate_backup::NodeServices {
        view: view.clone(),
        replicas: replicas.clone(),
        shards: Arc::default(),
        instance: "testbed".into(),
        archive: quorate_backup::archive_reader(&context.config, gate.clone()),
        gate: gate.clone(),
    };
    let backups = quorate_backup::start(&context, services);
    node.serve_all(vec![notes.clone(), backups.handler()]);
    Served { notes, backups }
}

fn caller() -> Caller {
    Caller {
        tenant: TENANT.into(),
        deadline: Instant::now() + LIMIT,
    }
}

fn change() -> Change {
    Change {
        time_ms: 1,
        who: "ann".into(),
        from: String::new(),
        what: "a change".into(),
    }
}

/// Returns a note. Consecutive notes rotate through forty services.
fn note(time_ns: u64) -> Note {
    let resource = vec![Attribute::new(
        SERVICE_NAME,
        &*format!("service-{}", time_ns % 40),
    )];
    Note {
        stream: Arc::new(Stream {
            resource,
            ..Stream::default()
        }),
        time_ns,
        body: format!("order {time_ns} is paid"),
    }
}

/// Scans the notes, checks their other columns, and returns their times.
async fn scanned(node: &Served, body: Option<&str>) -> Vec<u64> {
    let route = |placement: Placement| {
        placement
            .groups()
            .map(|group| (group, body.map(Into::into)))
            .collect()
    };
    let mut found = node
        .notes
        .read(&caller(), ReadOptions::default(), route)
        .await
        .unwrap()
        .concat();
    found.sort();
    for (time_ns, service, body) in &found {
        let sent = note(*time_ns);
        assert_eq!((&**service, body), (sent.stream.service(), &sent.body));
    }
    found.into_iter().map(|(time_ns, ..)| time_ns).collect()
}

async fn store_at(node: &Node) -> Arc<Store> {
    let replica = node.host.replicas.until_open(GROUP).await;
    replica.catch_up(LIMIT).await.unwrap();
    replica.flush().await.unwrap();
    store_of(&replica).unwrap()
}

/// Reads the notes of the newest backup. The backup is installed in replicas in the same way as in a restore.
async fn backed_up(url: &str) -> Vec<Note> {
    let store = BackupStore::open(&config().store, &url.parse().unwrap())
        .await
        .unwrap();
    let manifest = store.find(Choice::Newest).await.unwrap();
    let read = move || {
        let dir = tempfile::tempdir().unwrap();
        let mut found = Vec::new();
        for entry in manifest
            .groups
            .iter()
            .filter(|entry| NOTE_GROUPS.groups.contains(&entry.group))
        {
            let key = LogKey {
                group: entry.group,
                replica: 1,
            };
            let download = Download {
                store: &store,
                entry,
                voters: &[key.replica],
                held_until_ms: 0,
                window_ms: (i64::MIN, i64::MAX),
                stop: &CancellationToken::new(),
                progress: &|_| {},
            };
            download
                .install(
                    &**NOTE_GROUPS
                        .group_kind(dir.path(), Arc::new(NoArchive))
                        .open(key)
                        .unwrap()
                        .machine(),
                )
                .unwrap();
            let verified = NOTE_GROUPS
                .verify_replicas(dir.path(), &[].into(), Some(key.group))
                .unwrap();
            assert!(
                verified[0].1.files > 0 && verified[0].1.problems.is_empty(),
                "{verified:?}"
            );
            let (detached, machine) = NOTE_GROUPS
                .open_detached(&dir.path().join(key.group.to_string()), Arc::new(NoArchive))
                .unwrap();
            download.install(&machine).unwrap();
            found.extend(notes::stored(&detached, TENANT).unwrap());
        }
        found
    };
    tokio::task::spawn_blocking(read).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn it_is_written_scanned_moved_scrubbed_backed_up_and_restored() {
    /// This many entries are more than a flush leaves in the log, so that a move needs a snapshot.
    const CHECKPOINTS: usize = 600;
    let testbed = Testbed::start(|db| NOTE_GROUPS.group_kind(db.path(), Arc::new(NoArchive))).await;
    let gate = Arc::new(Gate::new(Arc::new(SystemClock)));
    gate.assume_clocks_agree();
    let mut tasks = JoinSet::new();
    let nodes = Vec::from_iter(testbed.nodes.iter().map(|node| serve(node, &gate, &mut tasks)));
    // Real nodes exchange hellos to compare clocks and to learn that their peers are up. The nodes of a testbed don't,
    // so this task stands in for that.
    let peers = Vec::from_iter(testbed.nodes.iter().map(|node| node.peers.clone()));
    tasks.spawn(async move {
        loop {
            gate.assume_clocks_agree();
            for peers in &peers {
                peers.nodes().iter().for_each(|node| peers.answered(node.id));
            }
            next_tick(Duration::from_millis(200)).await;
        }
    });

    let all = Vec::from_iter(0..200);
    let sent = Vec::from_iter((0..200).rev().map(note));
    // Send the same request to every node, including the one that has no replica of a group. It is stored only once.
    for node in &nodes {
        node.notes.store(&caller(), &sent, 0, 0).await.unwrap();
        assert_eq!(scanned(node, None).await, all);
    }

    let [leader, follower, outsider] = testbed.roles(GROUP).await;
    let leading = leader.host.replicas.get(GROUP).unwrap();
    let of_leader = &nodes[leader.id() as usize - 1].notes;
    let checkpoints =
        (0..CHECKPOINTS).map(|_| of_leader.checkpoint(&leading, quorate_records::Checkpoint::default()));
    futures_util::future::try_join_all(checkpoints).await.unwrap();
    let flushed = notes::stored(&*store_at(leader).await, TENANT).unwrap();
    let keys = Vec::from_iter(
        flushed
            .iter()
            .map(|note| (Notes::placement_key(note), note.time_ns)),
    );
    assert!(
        keys.is_sorted() && keys[0].0 != keys[keys.len() - 1].0,
        "{keys:?}"
    );
    until("a purge", || {
        leading.group().status().purged.is_some_and(|at| at.index > 10)
    })
    .await;
    testbed.move_replica(GROUP, follower, outsider).await;
    let moved = store_at(outsider).await;
    assert_eq!(notes::stored(&moved, TENANT).unwrap(), flushed);
    assert_eq!(
        moved.files()[0].file_name(),
        store_at(leader).await.files()[0].file_name()
    );
    assert_eq!(
        scanned(&nodes[outsider.id() as usize - 1], Some(&flushed[0].body)).await,
        [flushed[0].time_ns]
    );

    let mut block = std::fs::read(&moved.files()[0]).unwrap();
    block[20] ^= 1;
    std::fs::write(&moved.files()[0], block).unwrap();
    drop(moved);
    let damaged = outsider.host.replicas.get(GROUP).unwrap().replica();
    let request = Command::Members(MemberCommand::Scrub(ScrubCommand::Request));
    assert_eq!(testbed.command(&request).await, Reply::Done);
    until("the repair of the damaged replica", || {
        let replica = outsider.host.replicas.get(GROUP);
        replica.is_some_and(|replica| replica.replica() != damaged)
    })
    .await;
    testbed.settle(GROUP).await;
    assert_eq!(
        notes::stored(&*store_at(outsider).await, TENANT).unwrap(),
        flushed
    );

    let dir = tempfile::tempdir().unwrap();
    let url = format!("file://{}", dir.path().display());
    let request = StartBackupRequest {
        request: 1,
        store: url.clone(),
        ..StartBackupRequest::default()
    };
    nodes[0].backups.start(request, change()).await.unwrap();
    let outcome = || nodes[0].backups.status(1).unwrap().requested;
    until("the backup", || outcome().is_some()).await;
    assert_eq!(outcome().unwrap().error, "");

    nodes[1]
        .notes
        .delete(&caller(), "service-3".into(), change())
        .await
        .unwrap();
    assert_eq!(scanned(&nodes[2], None).await.len(), 195);
    let restored = backed_up(&url).await;
    assert_eq!(restored.len(), sent.len());
    for added in [5, 0] {
        assert_eq!(
            nodes[2]
                .notes
                .restore(&caller(), &restored, Purpose::Restore)
                .await
                .unwrap(),
            added
        );
        assert_eq!(scanned(&nodes[0], None).await, all);
    }
    // Stop the tasks before the directories are removed, because a flush into a missing directory would end the
    // process.
    tasks.shutdown().await;
    testbed.stop().await;
}
