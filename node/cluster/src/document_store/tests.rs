//! Tests of the document store over a real meta group of one replica. The view is updated only when a test says so,
//! which simulates a node that lags.

use futures_util::FutureExt as _;
use quorate_raft_log::MemDisk;
use quorate_replica::RaftLog;
use tokio::sync::watch;

use super::*;
use crate::meta::DocumentKind::{KafkaOffset, PushGroup};
use crate::meta::DocumentOutcome::{Conflict, Stored};
use crate::meta::{DocumentBody, META_GROUP, column_family, test_cluster};
use crate::test_network::{TIMEOUT, TestNetwork};
use crate::{Db, MetaMachine};

struct Node {
    store: DocumentStore,
    _log: RaftLog,
    _dir: tempfile::TempDir,
}

impl Node {
    /// Bootstraps a cluster at `level`, and returns a node that has no view of it yet.
    async fn bootstrap(level: u32) -> Node {
        let dir = tempfile::tempdir().unwrap();
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db = Db::open_cf_descriptors(&options, dir.path(), [column_family()]).unwrap();
        let machine = MetaMachine::open(Arc::new(db), 1, watch::Sender::default()).unwrap();
        let log = Arc::<TestNetwork>::default().open_log(1, &MemDisk::new());
        let config = quorate_raft_log::GroupConfig::default().with_initial_voters(&[1]);
        let group = log.open_group(META_GROUP, 1, Arc::new(machine.clone()), config);
        let group = group.await.unwrap();
        let elected = group.wait_for("a leader", TIMEOUT, |status| status.leader.is_some());
        elected.await.unwrap();
        let cluster = Box::new(test_cluster());
        let peers = Peers::new(1, [cluster.nodes[&1].clone()]);
        let meta = MetaReplica {
            replica: 1,
            group,
            machine,
        };
        meta.command(&peers, &Command::BootstrapAtLevel { cluster, level })
            .await
            .unwrap();
        Node {
            store: DocumentStore::new(Arc::default(), peers, meta),
            _log: log,
            _dir: dir,
        }
    }

    async fn start(level: u32) -> Node {
        let node = Node::bootstrap(level).await;
        node.update_view();
        node
    }

    fn update_view(&self) {
        let cluster = self.store.meta.machine.state().cluster.unwrap();
        self.store.view.set(Arc::new(View::new(&cluster).unwrap()));
    }

    async fn set(&self, kind: DocumentKind, expected: u64, body: &str) -> DocumentOutcome {
        let set = self.store.compare_and_set(change(kind, expected, body), None);
        set.await.unwrap()
    }

    fn audit_log(&self) -> Vec<String> {
        let access = self.store.meta.machine.state().cluster.unwrap().access;
        access
            .changes()
            .iter()
            .map(|change| change.what.clone())
            .collect()
    }
}

/// Returns a change of a document. An empty `body` stands for a removal.
fn change(kind: DocumentKind, expected: u64, body: &str) -> DocumentChange {
    DocumentChange {
        kind,
        tenant: "t".into(),
        name: "n".into(),
        body: (!body.is_empty()).then(|| DocumentBody(body.as_bytes().into())),
        expected: Some(expected),
    }
}

fn record(what: &str) -> Change {
    Change {
        time_ms: 1,
        who: "ann".into(),
        from: String::new(),
        what: what.into(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn local_reads_may_lag_but_the_latest_read_and_compare_and_set_do_not() {
    let node = Node::start(level::HIGHEST).await;
    let store = &node.store;
    assert_eq!(node.set(KafkaOffset, 0, "a").await, Stored(1));
    assert_eq!(store.get(KafkaOffset, "t", "n"), Ok(None));
    let stored = store.latest().await.unwrap().get(KafkaOffset, "t", "n").cloned();
    assert_eq!(stored.as_ref().map(|stored| &*stored.body.0), Some(&b"a"[..]));
    assert_eq!(node.set(KafkaOffset, 0, "b").await, Conflict(stored.clone()));

    let mut caught_up = store.catch_up(1).boxed();
    assert!((&mut caught_up).now_or_never().is_none());
    assert!(store.changed_after(0).now_or_never().is_none());
    node.update_view();
    assert!(caught_up.now_or_never().is_some());
    assert!(store.changed_after(0).now_or_never().is_some());
    assert_eq!(store.get(KafkaOffset, "t", "n"), Ok(stored));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_reports_each_change_of_its_kind_once_even_if_nobody_waited() {
    let node = Node::bootstrap(level::HIGHEST).await;
    let mut subscription = node.store.subscribe(PushGroup);
    let mut reported = || subscription.changed().now_or_never().map(|all| all.revision());
    assert_eq!(reported(), None, "the cluster is still forming");
    node.update_view();
    assert_eq!([reported(), reported()], [Some(0), None]);
    for (kind, expected, body, report) in [
        (KafkaOffset, 0, "another kind", None),
        (PushGroup, 0, "created", Some(2)),
        (PushGroup, 0, "a conflict", None),
        (KafkaOffset, 1, "another kind again", None),
        (PushGroup, 2, "replaced", Some(4)),
        (PushGroup, 4, "", Some(5)),
    ] {
        node.set(kind, expected, body).await;
        node.update_view();
        assert_eq!([reported(), reported()], [report, None], "{body}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_change_that_is_stored_is_audited() {
    let node = Node::start(level::HIGHEST).await;
    for what in ["first", "second"] {
        let set = node
            .store
            .compare_and_set(change(PushGroup, 0, what), Some(record(what)));
        set.await.unwrap();
    }
    assert_eq!(node.audit_log(), ["first"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_enters_the_log_before_its_format_level() {
    let node = Node::start(level::SCRAPES - 1).await;
    let store = &node.store;
    let index = node.store.meta.machine.applied_index();
    let set = store.compare_and_set(change(PushGroup, 0, "a"), Some(record("document")));
    assert_eq!(set.await.unwrap_err().code, ErrorCode::Starting);
    let set = store.set_scrape_config("t", ScrapeText("a".into()), record("scraping"));
    assert_eq!(set.await.unwrap_err().code, ErrorCode::Starting);
    assert_eq!(store.meta.machine.applied_index(), index);

    assert!(store.supports(level::SCRAPES - 1) && !store.supports(level::SCRAPES));
    let refused = store.require_level(level::SCRAPES, "scraping").unwrap_err();
    assert_eq!(refused.code, ErrorCode::Disabled);
    assert!(refused.message.starts_with("scraping needs"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn scrape_configurations_are_audited_and_watched_apart_from_documents() {
    let node = Node::start(level::HIGHEST).await;
    let store = &node.store;
    let seen = node.store.scrape_configs().unwrap();
    node.set(PushGroup, 0, "a").await;
    node.update_view();
    assert!(store.scrape_configs_changed(&seen).now_or_never().is_none());
    let set = store.set_scrape_config("t", ScrapeText("jobs".into()), record("scraping"));
    set.await.unwrap();
    node.update_view();
    assert!(store.scrape_configs_changed(&seen).now_or_never().is_some());
    assert_eq!(&*store.scrape_configs().unwrap()["t"].0, "jobs");
    assert_eq!(node.audit_log(), ["scraping"]);
}
