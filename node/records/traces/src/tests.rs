//! Span groups in a testbed. Each group lacks a replica on one of the three nodes, so requests cross nodes.

mod added_groups;
mod traceql_metrics;

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_api::{Caller, Change, ReadOptions};
use quorate_archive::NoArchive;
use quorate_attribute::{Attribute, SERVICE_NAME, Stream, Value, Window};
use quorate_cluster::memory::MemoryBudget;
use quorate_cluster::meta::{Command, Reply};
use quorate_cluster::{Audit, CurrentView, DocumentStore, Gate};
use quorate_config::Config;
use quorate_fakes::Fake;
use quorate_ingest::spans::DecodedSpans;
use quorate_metrics::Metrics;
use quorate_proto::ErrorCode;
use quorate_read::QueryMemory;
use quorate_record_groups::NodeServices;
use quorate_records_api::{Deletion, MAX_TRACES, Selection, TraceApi as _};
use quorate_routing::{ReplicaPolicy, Router};
use quorate_runtime::{Bound, Clock, SystemClock, next_tick};
use quorate_span::{Field, Span, SpanId, TraceId};
use quorate_testbed::{LIMIT, Node, Testbed, until};
use quorate_traceql::{Query, Search};

use crate::{SPAN_GROUPS, Traces};

const MEMORY_BYTES: u64 = 1 << 40;

async fn start(config: Config) -> (Testbed, [Arc<Traces>; 3]) {
    let testbed = Testbed::start(|db| SPAN_GROUPS.group_kind(db.path(), Arc::new(NoArchive))).await;
    let config = Arc::new(config);
    let gate = open_gate(Arc::new(SystemClock));
    let traces = [1, 2, 3].map(|id| serve(testbed.node(id), &config, &gate));
    (testbed, traces)
}

fn open_gate(clock: Arc<dyn Clock>) -> Arc<Gate> {
    let gate = Arc::new(Gate::new(clock));
    gate.assume_clocks_agree();
    let compared = gate.clone();
    tokio::spawn(async move {
        loop {
            next_tick(Duration::from_millis(200)).await;
            compared.assume_clocks_agree();
        }
    });
    gate
}

fn serve(node: &Node, config: &Arc<Config>, gate: &Arc<Gate>) -> Arc<Traces> {
    let traces = service(node, node.host.view.clone(), config, gate);
    node.serve(traces.handler());
    traces
}

fn service(node: &Node, view: Arc<CurrentView>, config: &Arc<Config>, gate: &Arc<Gate>) -> Arc<Traces> {
    let peers = node.peers.clone();
    let meta = node.meta.clone();
    let memory = MemoryBudget::new(MEMORY_BYTES);
    let parts = NodeServices {
        config: config.clone(),
        view: view.clone(),
        replicas: node.host.replicas.clone(),
        leaders: node.leaders.clone(),
        peers: peers.clone(),
        gate: gate.clone(),
        query_memory: QueryMemory::new(memory.clone(), MEMORY_BYTES),
        memory,
        router: Router::new(node.id(), ReplicaPolicy::LocalFirst, false, 1),
        max_waiting_per_tenant: Bound::NONE,
        documents: DocumentStore::new(view.clone(), peers.clone(), meta.clone()),
        audit: Audit { peers, view, meta },
        flushing: Arc::default(),
    };
    Arc::new(Traces::new(
        parts,
        Arc::new(Fake::default()),
        &Metrics::new(config),
    ))
}

fn caller(tenant: &str) -> Caller {
    Caller {
        tenant: tenant.into(),
        deadline: Instant::now() + LIMIT,
    }
}

/// Returns a request with a single-span trace for each id. A higher id is newer, and the span's name says whether the
/// id is even.
fn request(ids: impl IntoIterator<Item = u64>) -> DecodedSpans {
    let stream = Arc::new(Stream {
        resource: vec![Attribute::new(SERVICE_NAME, "shop")],
        ..Stream::default()
    });
    let span = |id: u64| Span {
        stream: stream.clone(),
        trace_id: TraceId(id.into()),
        span_id: SpanId(id),
        name: ["even", "odd"][id as usize % 2].into(),
        start_ns: id * 1_000_000_000,
        ..Span::default()
    };
    DecodedSpans {
        spans: ids.into_iter().map(span).collect(),
        ..DecodedSpans::default()
    }
}

/// Stores traces, and waits until their groups have leaders.
async fn store(testbed: &Testbed, traces: &Traces, tenant: &str, request: DecodedSpans) {
    traces.store("test", &caller(tenant), &request).await.unwrap();
    for group in SPAN_GROUPS.groups.clone().take(3) {
        testbed.leader(group).await;
    }
}

fn search(query: &str, limit: usize) -> Search {
    Search {
        query: Query::TraceQl(query.into()),
        window: Window::ALL,
        limit,
        spans_per_set: 1,
        wants_only_ids: false,
    }
}

/// The ids of a tenant's newest traces.
async fn newest(traces: &Traces, tenant: &str, limit: usize) -> Vec<u128> {
    let found = traces
        .search(&caller(tenant), search("{}", limit), ReadOptions::default())
        .await
        .unwrap();
    found
        .traces
        .iter()
        .map(|trace| trace.summary.trace_id.0)
        .collect()
}

fn has_groups(testbed: &Testbed) -> bool {
    testbed.node(1).host.view.known().unwrap().groups.len() > 1
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_reads_what_one_has_stored_and_only_for_its_tenant() {
    let (testbed, nodes) = start(Config::default()).await;
    store(&testbed, &nodes[0], "a", request(1..=12)).await;
    // A sender that got no response sends the same request again, perhaps to another node.
    store(&testbed, &nodes[1], "a", request(1..=12)).await;
    let own = caller("a");
    let other = caller("b");
    let read = ReadOptions::default();
    for traces in &nodes {
        assert_eq!(
            traces.trace(&own, TraceId(7), read).await.unwrap().spans,
            request([7]).spans
        );
        assert_eq!(traces.trace(&other, TraceId(7), read).await.unwrap().spans, []);
        assert_eq!(newest(traces, "a", 5).await, [12, 11, 10, 9, 8]);
        assert!(newest(traces, "b", 5).await.is_empty());

        let small = traces
            .small_traces(&own, &[9, 2, 4].map(TraceId), read)
            .await
            .unwrap();
        let spans = small.into_iter().flat_map(|trace| trace.unwrap().spans);
        assert_eq!(Vec::from_iter(spans), request([9, 2, 4]).spans);

        let all = Selection {
            window: Window::ALL,
            query: None,
        };
        let names = traces.values(&own, vec![Field::Name], all, read).await.unwrap();
        assert_eq!(names.entries, ["even", "odd"].map(Value::from));
    }
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_a_read_nor_a_dry_run_creates_groups_and_bad_reads_fail_without_them() {
    let (testbed, [traces, ..]) = start(Config::default()).await;
    let own = caller("a");
    let read = ReadOptions::default();
    assert!(newest(&traces, "a", 5).await.is_empty());
    traces.store("test", &own, &request([])).await.unwrap();
    assert_eq!(
        traces.restore(&own, &request(1..=4), true).await.unwrap().added,
        4
    );
    let partial = ReadOptions {
        partial_response: true,
        ..read
    };
    for (search, read) in [
        (search("{", 1), read),
        (search("{}", MAX_TRACES + 1), read),
        (search("{}", 1), partial),
    ] {
        assert_eq!(
            traces.search(&own, search, read).await.unwrap_err().code,
            ErrorCode::BadData
        );
    }
    assert!(!has_groups(&testbed));
    store(&testbed, &traces, "a", request([1])).await;
    assert!(has_groups(&testbed));
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_is_audited_and_a_restore_adds_only_what_is_missing() {
    let (testbed, [first, second, third]) = start(Config::default()).await;
    for tenant in ["a", "b"] {
        store(&testbed, &first, tenant, request(1..=6)).await;
    }
    let own = caller("a");
    let record = |what: &str| Change {
        time_ms: 1,
        who: "ann".into(),
        from: String::new(),
        what: what.into(),
    };
    let odd = Deletion::Matching(r#"{ name = "odd" }"#.into(), Window::ALL);
    second.delete(&own, odd, record("by query")).await.unwrap();
    second
        .delete(&own, Deletion::Traces(vec![TraceId(4)]), record("by id"))
        .await
        .unwrap();
    assert_eq!(newest(&third, "a", 10).await, [6, 2]);
    assert_eq!(newest(&third, "b", 10).await, [6, 5, 4, 3, 2, 1]);
    until("the records of both deletions", || {
        let view = testbed.node(3).host.view.known().unwrap();
        view.access
            .changes()
            .iter()
            .map(|change| &change.what)
            .eq(["by query", "by id"])
    })
    .await;

    for (is_dry_run, added, stored) in [(true, 4, 2), (false, 4, 6), (false, 0, 6)] {
        assert_eq!(
            third
                .restore(&own, &request(1..=6), is_dry_run)
                .await
                .unwrap()
                .added,
            added
        );
        assert_eq!(newest(&first, "a", 10).await.len(), stored);
    }
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_condition_on_the_root_narrows_values_down_unless_too_many_traces_meet_it() {
    let mut config = Config::default();
    config.traces.groups = 1;
    let (testbed, [traces, ..]) = start(config).await;
    let own = caller("a");
    let names = async || {
        let query = Some("{ rootName = `odd` }".into());
        let spans = Selection {
            window: Window::ALL,
            query,
        };
        let listed = traces.values(&own, vec![Field::Name], spans, ReadOptions::default());
        Vec::from_iter(listed.await.unwrap().entries.iter().map(Value::to_string))
    };
    let last = 2 * crate::tags::MAX_TAG_TRACES as u64;
    let mut spans = request(1..=last);
    spans.spans.push(Span {
        span_id: SpanId(2),
        parent_id: Some(SpanId(1)),
        name: "child".into(),
        ..spans.spans[0].clone()
    });
    traces.store("test", &own, &spans).await.unwrap();
    assert_eq!(names().await, ["child", "odd"]);
    traces.store("test", &own, &request([last + 1])).await.unwrap();
    assert_eq!(names().await, ["child", "even", "odd"]);
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_never_replaces_stored_spans_to_make_room() {
    let mut config = Config::default();
    config.traces.max_disk_bytes.0 = 3;
    let (testbed, [traces, ..]) = start(config).await;
    store(&testbed, &traces, "a", request([1])).await;
    let error = traces
        .restore(&caller("a"), &request([2]), false)
        .await
        .unwrap_err();
    assert_eq!(error.code, ErrorCode::TooLarge, "{error}");
    assert_eq!(newest(&traces, "a", 10).await, [1]);
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_limits_of_a_tenant_apply_to_it_alone() {
    let (testbed, [traces, ..]) = start(Config::default()).await;
    let limits = Command::SetLimits {
        tenant: Some("a".into()),
        changes: vec![
            ("max_spans_per_second".into(), Some(1)),
            ("max_span_attributes".into(), Some(7)),
        ],
    };
    assert_eq!(testbed.command(&limits).await, Reply::Done);
    until("the limits", || traces.limits("a").attributes == 7).await;
    assert_eq!(traces.limits("b").attributes, 128);
    // A rate limit admits the first request even if it exceeds the burst. The tenant is then over its limit for far
    // longer than this test runs.
    store(&testbed, &traces, "a", request(1..=500)).await;
    let error = traces
        .store("test", &caller("a"), &request([501]))
        .await
        .unwrap_err();
    assert_eq!(error.code, ErrorCode::RateLimited, "{error}");
    store(&testbed, &traces, "b", request([501])).await;
    assert_eq!(newest(&traces, "a", 1).await, [500]);
    testbed.stop().await;
}
