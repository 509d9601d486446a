//! Readers: for each node and read level, a session that sends one random query after another.

use std::time::Duration;

use anyhow::Result;
use quorate_client::Client;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

use super::execute::execute;
use super::now_ms;
use super::queries::{Catalogue, QueryGenerator};
use crate::cluster::Node;
use crate::history::{Action, Level, Outcomes, Read, Recorder, Stage};
use crate::values::Kind;

/// The time between two queries of a session.
pub(super) const INTERVAL: Duration = Duration::from_millis(400);
/// The timeout of a query.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of a query after all faults are healed.
const LAST_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of queries that each node gets at each read level after all faults are healed.
const LAST_QUERIES: usize = 60;

const LEVELS: [Level; 3] = [Level::Linearizable, Level::Bounded, Level::Local];

pub(super) fn start(
    tasks: &mut JoinSet<()>,
    nodes: &[Node],
    catalogue: Catalogue,
    interval: Duration,
    seed: u64,
    recorder: &Recorder,
    stopped: &watch::Receiver<bool>,
) -> Result<()> {
    let began_ms = now_ms();
    for (at, (node, level)) in nodes
        .iter()
        .flat_map(|node| LEVELS.map(|level| (node, level)))
        .enumerate()
    {
        let client = client_of(node, TIMEOUT)?;
        let mut session = Session {
            session: at as u64,
            node: node.id,
            level,
            client,
            recorder: recorder.clone(),
        };
        let mut queries = QueryGenerator::new(catalogue.clone(), seed.wrapping_add(at as u64));
        let mut stopped = stopped.clone();
        tasks.spawn(async move {
            let mut ticks = tokio::time::interval(interval);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            while !*stopped.borrow() {
                tokio::select! {
                    _ = ticks.tick() => {}
                    _ = stopped.changed() => break,
                }
                session.query_next(&mut queries, began_ms).await;
            }
        });
    }
    Ok(())
}

/// Queries the data of the whole run, at every node and every read level.
pub async fn query_in_the_end(nodes: &[Node], recorder: &Recorder) -> Result<()> {
    let outcomes = Outcomes::of(&recorder.operations());
    let mut catalogue = Catalogue::default();
    for (writer, known) in outcomes
        .writers()
        .filter(|(writer, _)| Kind::of(*writer) != Kind::Probe)
    {
        let series = known.batches().first().map_or(1, |known| known.batch.series);
        catalogue.add(writer, series);
    }
    let times = || {
        outcomes
            .batches()
            .filter(|known| Kind::of(known.batch.writer) != Kind::Late)
    };
    let began_ms = times().map(|known| known.batch.timestamp_ms).min();
    let Some(began_ms) = began_ms else { return Ok(()) };
    // These queries get new sessions, because all nodes may have been restarted since the earlier sessions began.
    let first_session = recorder.len() as u64;
    for (at, (node, level)) in nodes
        .iter()
        .flat_map(|node| LEVELS.map(|level| (node, level)))
        .enumerate()
    {
        let at = at as u64;
        let mut session = Session {
            session: first_session + at,
            node: node.id,
            level,
            client: client_of(node, LAST_TIMEOUT)?,
            recorder: recorder.clone(),
        };
        let mut queries = QueryGenerator::new(catalogue.clone(), at);
        for _ in 0..LAST_QUERIES {
            session.query_next(&mut queries, began_ms).await;
        }
    }
    Ok(())
}

fn client_of(node: &Node, timeout: Duration) -> Result<Client> {
    let builder = node.client();
    Ok(builder.max_attempts(1).timeout(timeout).connect()?)
}

struct Session {
    session: u64,
    node: u64,
    level: Level,
    client: Client,
    recorder: Recorder,
}

impl Session {
    async fn query_next(&mut self, queries: &mut QueryGenerator, began_ms: i64) {
        let Some(query) = queries.next(began_ms, now_ms()) else {
            return;
        };
        let began_us = self.recorder.now_us();
        let (stage, response, shards, error) = match execute(&self.client, &query, self.level).await {
            Ok((response, shards)) => (Stage::Ok, Some(response), shards, None),
            Err(error) => (Stage::Info, None, Vec::new(), Some(error.to_string())),
        };
        let read = Read {
            session: self.session,
            node: self.node,
            level: self.level,
            began_us,
            query,
            response,
            shards,
            error,
        };
        self.recorder.record(stage, Action::Read(Box::new(read)));
    }
}
