//! Span groups that are added to a running cluster.

use std::sync::atomic::{AtomicI64, Ordering};

use quorate_api::settings::SPAN_GROUP_COUNT;
use quorate_archive::NoArchive;
use quorate_cluster::meta::{MemberCommand, SettingChange};
use quorate_record_groups::{Placement, store_of};
use quorate_traceql::SearchResult;

use super::*;

const SECOND_NS: u64 = 1_000_000_000;
const TRACES: u64 = 24;

#[derive(Default)]
struct ShiftedClock(AtomicI64);

impl Clock for ShiftedClock {
    fn now_ms(&self) -> i64 {
        SystemClock.now_ms() + self.0.load(Ordering::Relaxed)
    }
}

/// Two span groups, each on two of three nodes.
struct Cluster {
    testbed: Testbed,
    nodes: [Arc<Traces>; 3],
    config: Arc<Config>,
    clock: Arc<ShiftedClock>,
    gate: Arc<Gate>,
}

impl Cluster {
    async fn start() -> Cluster {
        let testbed = Testbed::start(|db| SPAN_GROUPS.group_kind(db.path(), Arc::new(NoArchive))).await;
        let mut config = Config::default();
        let clock = Arc::<ShiftedClock>::default();
        config.traces.groups = 2;
        let config = Arc::new(config);
        let gate = open_gate(clock.clone());
        let nodes = [1, 2, 3].map(|id| serve(testbed.node(id), &config, &gate));
        for traces in &nodes {
            tokio::spawn(traces.node.groups.grow());
        }
        Cluster {
            testbed,
            nodes,
            config,
            clock,
            gate,
        }
    }

    async fn set_groups(&self, count: u64) -> Reply {
        let set = MemberCommand::Set(vec![SettingChange::new(&SPAN_GROUP_COUNT, count)]);
        self.testbed.command(&Command::Members(set)).await
    }

    /// Raises the number of span groups to `count`, and waits until all nodes know the new placement. Returns the
    /// placement and the time of its switch.
    async fn grow(&self, count: u32) -> (Placement, u64) {
        assert_eq!(self.set_groups(count.into()).await, Reply::Done);
        let known = self
            .nodes
            .iter()
            .map(|traces| traces.node.groups.placement_beyond(count - 1));
        let known = tokio::time::timeout(LIMIT, futures_util::future::join_all(known)).await;
        let placement = known.unwrap().remove(0);
        let switch_ns = placement.switches_ns().last().unwrap();
        (placement, switch_ns)
    }

    fn set_clock(&self, time_ns: u64) {
        let shift_ms = (time_ns / 1_000_000) as i64 - SystemClock.now_ms();
        self.clock.0.store(shift_ms, Ordering::Relaxed);
        self.gate.assume_clocks_agree();
    }

    fn now_ns(&self) -> u64 {
        self.clock.now_ms() as u64 * 1_000_000
    }

    async fn store(&self, node: usize, request: &DecodedSpans) {
        self.nodes[node]
            .store("test", &caller("a"), request)
            .await
            .unwrap();
    }

    /// Returns the number of spans on the leader of each group, including duplicates.
    async fn stored(&self, placement: &Placement) -> Vec<u64> {
        let mut counts = Vec::new();
        for group in placement.groups() {
            let replica = self.testbed.leader(group).await.host.replicas.get(group).unwrap();
            counts.push(store_of(&replica).unwrap().stats().records);
        }
        counts
    }

    /// Starts a service on node 1 whose view is frozen, as if it were cut off from the meta group.
    fn cut_off(&self) -> (Arc<Traces>, Arc<CurrentView>) {
        let node = self.testbed.node(1);
        let view = Arc::<CurrentView>::default();
        view.set(node.host.view.known().unwrap());
        (service(node, view.clone(), &self.config, &self.gate), view)
    }
}

/// Returns a request with one span for each trace, with the given id and name. Span 1 is the parent of all other spans.
fn spans(span_id: u64, name: &str, start_ns: u64) -> DecodedSpans {
    let mut request = request(1..=TRACES);
    for (span, offset_ns) in request.spans.iter_mut().zip(0..) {
        span.span_id = SpanId(span_id);
        span.name = name.into();
        span.start_ns = start_ns + offset_ns;
        span.parent_id = (span_id > 1).then_some(SpanId(1));
    }
    request
}

fn ids(result: &SearchResult) -> Vec<u64> {
    let mut ids = Vec::from_iter(result.traces.iter().map(|found| found.summary.trace_id.0 as u64));
    ids.sort_unstable();
    ids
}

/// Checks TRC-2 and TRC-7.
#[tokio::test(flavor = "multi_thread")]
async fn traces_that_run_while_groups_are_added_are_stored_once_and_found_whole() {
    let cluster = Cluster::start().await;
    let own = caller("a");
    let read = ReadOptions::default();
    let all = Vec::from_iter(1..=TRACES);
    let roots = spans(1, "root", cluster.now_ns());
    cluster.store(0, &roots).await;
    for (count, why) in [(1, "is 2, and can't be lowered to 1"), (65, "use 1 to 64")] {
        let reply = cluster.set_groups(count).await;
        assert!(
            matches!(&reply, Reply::Refused(text) if text.contains(why)),
            "{reply:?}"
        );
    }
    let (placement, switch_ns) = cluster.grow(4).await;
    assert_eq!(cluster.set_groups(4).await, Reply::Done);
    assert!(matches!(cluster.set_groups(3).await, Reply::Refused(_)));

    // The sender's clock is a minute ahead, and it sends both requests again after the switch.
    cluster.set_clock(switch_ns - 60 * SECOND_NS);
    let children = spans(2, "child", switch_ns);
    cluster.store(1, &children).await;
    cluster.set_clock(switch_ns + 60 * SECOND_NS);
    cluster.store(2, &children).await;
    cluster.store(2, &roots).await;
    let stored = cluster.stored(&placement).await;
    assert!(stored.iter().all(|spans| *spans > 0), "{stored:?}");
    assert_eq!(stored.iter().sum::<u64>(), 2 * TRACES, "{stored:?}");

    let traces = &cluster.nodes[0];
    let trace_ids = Vec::from_iter(all.iter().map(|id| TraceId((*id).into())));
    let small = traces.small_traces(&own, &trace_ids, read).await.unwrap();
    for (at, id) in trace_ids.iter().enumerate() {
        let whole = [roots.spans[at].clone(), children.spans[at].clone()];
        assert_eq!(traces.trace(&own, *id, read).await.unwrap().spans, whole);
        assert_eq!(small[at].as_ref().unwrap().spans, whole);
        assert_eq!(
            traces.trace_page(&own, *id, None, read).await.unwrap(),
            (whole.to_vec(), false)
        );
    }

    let found = async |query| traces.search(&own, search(query, 100), read).await.unwrap();
    for query in ["{}", "{ name = `root` }", "{ name = `child` }"] {
        let result = found(query).await;
        assert_eq!(ids(&result), all, "{query}");
        for trace in &result.traces {
            assert_eq!(
                (trace.summary.services[0].spans, trace.summary.orphans),
                (2, 0),
                "{query}"
            );
        }
    }
    for query in ["{} | count() = 1", "{ name = `root` } !> { name = `child` }"] {
        assert_eq!(ids(&found(query).await), [0; 0], "{query}");
    }
    // This is a documented limitation: a structural query doesn't match a trace whose parent and child spans are in
    // different groups.
    let mut in_one_group = all.clone();
    in_one_group.retain(|id| placement.groups_of("a", (*id).into()).count() == 1);
    assert_eq!(
        ids(&found("{ name = `root` } > { name = `child` }").await),
        in_one_group
    );

    let mut paged = Vec::new();
    let mut after = None;
    loop {
        let mut page = traces
            .search_page(&own, search("{}", 5), after, read)
            .await
            .unwrap();
        page.traces
            .retain(|found| Some(found.time_ns) > page.searched_back_to_ns);
        paged.extend(ids(&page));
        after = match (page.searched_back_to_ns, page.traces.get(4)) {
            (Some(reached_ns), _) => Some((reached_ns + 1, TraceId(0))),
            (None, Some(last)) => Some((last.time_ns, last.summary.trace_id)),
            (None, None) => break,
        };
    }
    paged.sort_unstable();
    assert_eq!(paged, all);

    let change = Change {
        time_ms: 1,
        who: "ann".into(),
        from: String::new(),
        what: "delete".into(),
    };
    traces
        .delete(&own, Deletion::Traces(trace_ids[4..].to_vec()), change)
        .await
        .unwrap();
    assert_eq!(ids(&found("{}").await), [1, 2, 3, 4]);
    for request in [&roots, &children] {
        for added in [TRACES - 4, 0] {
            assert_eq!(traces.restore(&own, request, false).await.unwrap().added, added);
        }
    }
    cluster.testbed.stop().await;
}

/// Checks TRC-7.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_misses_added_groups_serves_only_until_they_take_writes() {
    let cluster = Cluster::start().await;
    cluster.store(0, &spans(1, "root", cluster.now_ns())).await;
    let (stale, view) = cluster.cut_off();
    assert_eq!(newest(&stale, "a", 100).await.len() as u64, TRACES);
    let (placement, switch_ns) = cluster.grow(4).await;

    // While its lease lasts, the stale node accepts writes, and its reads see all written spans, whatever their
    // timestamps.
    stale
        .store("test", &caller("a"), &spans(2, "child", cluster.now_ns()))
        .await
        .unwrap();
    cluster.store(1, &spans(3, "early", switch_ns)).await;
    let own = caller("a");
    let read = ReadOptions::default();
    let named = |name: &str| search(&format!("{{ name = `{name}` }}"), 100);
    assert_eq!(
        stale
            .search(&own, named("early"), read)
            .await
            .unwrap()
            .traces
            .len() as u64,
        TRACES
    );

    cluster.set_clock(switch_ns);
    let late = spans(4, "late", switch_ns);
    cluster.store(1, &late).await;
    let soon = || Caller {
        deadline: Instant::now() + Duration::from_millis(500),
        ..caller("a")
    };
    let errors = [
        stale.search(&soon(), named("late"), read).await.unwrap_err(),
        stale.store("test", &soon(), &late).await.unwrap_err(),
    ];
    for error in errors {
        assert!(
            error.code.retryable() && error.message.contains("may not know all span groups"),
            "{error}"
        );
    }

    view.set(cluster.testbed.node(1).host.view.known().unwrap());
    stale.store("test", &own, &late).await.unwrap();
    assert_eq!(
        stale
            .search(&own, named("late"), read)
            .await
            .unwrap()
            .traces
            .len() as u64,
        TRACES
    );
    assert_eq!(cluster.stored(&placement).await.iter().sum::<u64>(), 4 * TRACES);
    cluster.testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_number_that_is_set_before_the_first_span_needs_no_switch() {
    let cluster = Cluster::start().await;
    assert_eq!(cluster.set_groups(1).await, Reply::Done);
    until("the setting", || {
        let view = cluster.testbed.node(1).host.view.known().unwrap();
        view.members.settings.get(&SPAN_GROUP_COUNT) == 1
    })
    .await;
    assert!(!has_groups(&cluster.testbed));
    cluster.store(0, &request([1])).await;
    let placement = cluster.nodes[0].node.groups.placement_beyond(0).await;
    assert_eq!((placement.count(), placement.switches_ns().count()), (1, 0));
    cluster.testbed.stop().await;
}
