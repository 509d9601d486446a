//! Tests in which replicas of the rules group leave nodes and come back. They use real logs and connections.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_api::{ApiError, RuleQueries, RuleQuery, RuleQueryResult};
use quorate_controllers::reconcile::StepOutcome;
use quorate_records_api::NoLines;
use quorate_ruler_api::{NoExternalAlerting, RulerApi as _, RulerRequest, RulerResponse};
use quorate_runtime::SystemClock;
use quorate_testbed::{LIMIT, Layout, Node, Testbed, until};
use tokio::task::JoinSet;

use super::world::options;
use crate::backend::{Recorder, Refusal, Sample};
use crate::{RULES_TABLE, Ruler, RulerOptions, group_kind};

/// A stand-in for the stored series, since the rulers of these tests evaluate nothing.
struct NoSeries;

impl RuleQueries for NoSeries {
    fn features(&self) -> quorate_promql::Features {
        quorate_promql::Features::ALL
    }

    fn evaluate_all(
        &self,
        _: Arc<str>,
        _: Vec<RuleQuery>,
    ) -> BoxFuture<'_, Result<Vec<RuleQueryResult>, ApiError>> {
        Box::pin(std::future::pending())
    }
}

impl Recorder for NoSeries {
    fn write<'a>(
        &'a self,
        _: &'a Arc<str>,
        _: Vec<&'a Sample>,
    ) -> BoxFuture<'a, Result<Option<Refusal>, ApiError>> {
        Box::pin(std::future::pending())
    }
}

fn start(node: &Node, tasks: &mut JoinSet<()>) -> Arc<Ruler> {
    let options = RulerOptions {
        evaluates_rules: false,
        no_majority_after: Some(LIMIT),
        ..options()
    };
    let replicas = node.host.replicas.clone();
    let view = node.host.view.clone();
    let ruler = Arc::new(Ruler::new(
        replicas,
        node.peers.clone(),
        view,
        Arc::new(SystemClock),
        options,
    ));
    node.serve(ruler.clone());
    let series = Arc::new(NoSeries);
    let external = Arc::new(NoExternalAlerting);
    tasks.spawn(ruler.clone().run_over(
        ruler.local_replicas(),
        series.clone(),
        Arc::new(NoLines),
        series,
        external,
    ));
    ruler
}

async fn put(ruler: &Ruler, namespace: &str) {
    let request = RulerRequest::PutRules {
        namespace: namespace.to_owned(),
        group: super::group("{name: g, rules: [{record: a, expr: up}]}"),
    };
    ruler.ask("t".into(), request).await.unwrap();
}

/// Returns the number of rule groups according to `ruler`. It first waits for the ruler's replica to catch up, however
/// long that takes.
async fn count(node: &Node, ruler: &Ruler) -> usize {
    if let Some(replica) = node.host.replicas.get(RULES_TABLE.group) {
        replica.catch_up(LIMIT).await.unwrap();
    }
    match ruler.ask("t".into(), RulerRequest::Rules).await.unwrap() {
        RulerResponse::Rules(groups) => groups.len(),
        other => panic!("{other:?}"),
    }
}

async fn stepped() -> Testbed {
    let layout = Layout {
        is_stepped: true,
        ..Layout::default()
    };
    Testbed::start_with(layout, group_kind).await
}

/// Checks MOV-3.
#[tokio::test(flavor = "multi_thread")]
async fn a_joining_replica_does_not_answer_with_its_empty_table() {
    let testbed = stepped().await;
    let group = RULES_TABLE.group;
    let mut tasks = JoinSet::new();
    let nodes @ [_, source, target] = testbed.roles(group).await;
    let rulers = nodes.map(|node| start(node, &mut tasks));
    put(&rulers[0], "before").await;
    assert_eq!(count(source, &rulers[1]).await, 1);
    testbed.begin_move(group, &[target.id()], &[source.id()]).await;
    until("the new replica", || rulers[2].replica.lock().is_some()).await;
    let response = rulers[2].ask("t".into(), RulerRequest::Rules).await.unwrap();
    assert!(
        matches!(&response, RulerResponse::Rules(groups) if groups.len() == 1),
        "{response:?}"
    );
    tasks.shutdown().await;
    testbed.stop().await;
}

/// Checks MOV-4.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_can_ask_the_one_that_leaves_whether_it_still_sends() {
    let testbed = stepped().await;
    let group = RULES_TABLE.group;
    let mut tasks = JoinSet::new();
    let nodes @ [source, successor, target] = testbed.roles(group).await;
    let rulers = nodes.map(|node| start(node, &mut tasks));
    let old = source.placement(group).unwrap().on(source.id()).unwrap();
    testbed.begin_move(group, &[target.id()], &[source.id()]).await;
    let staying = successor.host.replicas.until_open(group).await;
    while !staying.group().membership().learners.contains(&old) {
        testbed.advance(group).await;
    }
    assert!(staying.leads());
    assert_eq!(
        testbed.step(group).await.unwrap(),
        StepOutcome::Waiting,
        "the lease runs"
    );
    until("the promotion", || {
        successor.placement(group).unwrap().on(source.id()).is_none()
    })
    .await;
    assert!(rulers[1].client.network().holders().contains(&source.id()));
    tasks.shutdown().await;
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn a_replica_leaves_its_node_and_a_new_one_comes_back_and_leads() {
    let testbed = Testbed::start(group_kind).await;
    let group = RULES_TABLE.group;
    let mut tasks = JoinSet::new();
    let nodes @ [first, second, third] = testbed.roles(group).await;
    let rulers = nodes.map(|node| start(node, &mut tasks));
    put(&rulers[2], "before").await;
    first.host.replicas.get(group).unwrap().flush().await.unwrap();

    // Move the leader's own replica, so that the leader's workers have to stop too.
    testbed.move_replica(group, first, third).await;
    until("it to be erased", || first.host.replicas.erased() == 1).await;
    assert_eq!(first.stored(group).await, []);
    let leader = testbed.leader(group).await;
    assert_ne!(leader.id(), first.id());
    put(&rulers[0], "without a replica").await;
    assert_eq!(count(third, &rulers[2]).await, 2);

    testbed.move_replica(group, second, first).await;
    until("the second to be erased", || second.host.replicas.erased() == 1).await;
    let leader = testbed.leader(group).await;
    let back = first.host.replicas.get(group).unwrap();
    if leader.id() != first.id() {
        let leading = leader.host.replicas.get(group).unwrap();
        leading
            .group()
            .transfer_leader(back.replica(), LIMIT)
            .await
            .unwrap();
    }
    until("the new replica to lead", || back.leads()).await;
    put(&rulers[1], "after").await;
    assert_eq!(count(first, &rulers[0]).await, 3);
    tasks.shutdown().await;
    testbed.stop().await;
}
