//! Replicas of the rules group leave nodes and come back, over real logs and connections.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_api::{ApiError, RuleAnswer, RuleQueries, RuleQuery};
use quorate_ruler_api::{NoExternalAlerting, RulerApi as _, RulerRequest, RulerResponse};
use quorate_runtime::SystemClock;
use quorate_testbed::{LIMIT, Node, Testbed, until};
use tokio::task::JoinSet;

use super::world::options;
use crate::backend::{Recorder, Refusal, Sample};
use crate::{RULES_TABLE, Ruler, RulerOptions, group_kind};

/// These rulers evaluate nothing.
struct NoSeries;

impl RuleQueries for NoSeries {
    fn features(&self) -> quorate_query::Features {
        quorate_query::Features::ALL
    }

    fn evaluate_all(
        &self,
        _: Arc<str>,
        _: Vec<RuleQuery>,
    ) -> BoxFuture<'_, Result<Vec<RuleAnswer>, ApiError>> {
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
    let (replicas, view) = (node.host.replicas.clone(), node.host.view.clone());
    let ruler = Arc::new(Ruler::new(
        replicas,
        node.peers.clone(),
        view,
        Arc::new(SystemClock),
        options,
    ));
    node.serve(ruler.clone());
    let (series, external) = (Arc::new(NoSeries), Arc::new(NoExternalAlerting));
    tasks.spawn(
        ruler
            .clone()
            .run_over(ruler.local_replicas(), series.clone(), series, external),
    );
    ruler
}

async fn put(ruler: &Ruler, namespace: &str) {
    let request = RulerRequest::PutRules {
        namespace: namespace.to_owned(),
        group: super::group("{name: g, rules: [{record: a, expr: up}]}"),
    };
    ruler.ask("t".into(), request).await.unwrap();
}

/// How many rule groups there are according to a ruler. Its replica catches up first, however long that takes.
async fn count(node: &Node, ruler: &Ruler) -> usize {
    if let Some(replica) = node.host.replicas.get(RULES_TABLE.group) {
        replica.catch_up(LIMIT).await.unwrap();
    }
    match ruler.ask("t".into(), RulerRequest::Rules).await.unwrap() {
        RulerResponse::Rules(groups) => groups.len(),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_leaves_its_node_and_a_new_one_comes_back_and_leads() {
    let (bed, group, mut tasks) = (
        Testbed::start(group_kind).await,
        RULES_TABLE.group,
        JoinSet::new(),
    );
    let nodes @ [first, second, third] = bed.roles(group).await;
    let rulers = nodes.map(|node| start(node, &mut tasks));
    put(&rulers[2], "before").await;
    first.host.replicas.get(group).unwrap().flush().await;

    // The leader itself leaves, with its workers.
    bed.move_replica(group, first, third).await;
    until("it to be erased", || first.host.replicas.erased() == 1).await;
    assert_eq!(first.stored(group).await, []);
    let leader = bed.leader(group).await;
    assert_ne!(leader.id(), first.id());
    put(&rulers[0], "without a replica").await;
    assert_eq!(count(third, &rulers[2]).await, 2);

    bed.move_replica(group, second, first).await;
    until("the second to be erased", || second.host.replicas.erased() == 1).await;
    let (leader, back) = (bed.leader(group).await, first.host.replicas.get(group).unwrap());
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
    bed.stop().await;
}
