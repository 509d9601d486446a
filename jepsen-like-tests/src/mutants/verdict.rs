//! The check at the end of a scenario: it compares what each replica holds with all that was acknowledged.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_client::{GroupChecksum, ReadLevel};
use tokio::task::JoinSet;

use super::play::Extra;
use super::stage::{SETTLE, Stage};
use crate::checker::check_samples;
use crate::cluster::{Node, client_of};
use crate::history::{Operation, Outcomes};
use crate::readback;
use crate::retention::LIMITED;
use crate::testbed::{Clock, DiskFault};
use crate::values::{Entry, Kind, SeriesId};
use crate::wait;

/// How long replicas may take to apply the same entries.
const CONVERGE: Duration = Duration::from_secs(10);
/// How long it may take to read a node.
const READ: Duration = Duration::from_secs(12);

/// The broken rules, keyed by the name of their checker. Each has the highest number of violations that a single read
/// found.
#[derive(Debug, Default, Clone)]
pub struct Findings(BTreeMap<String, u64>);

impl Findings {
    /// Records that a read found this many violations of a rule.
    pub fn add(&mut self, checker: impl Into<String>, times: u64) {
        if times > 0 {
            let known = self.0.entry(checker.into()).or_default();
            *known = times.max(*known);
        }
    }

    /// The rules that are broken.
    pub fn checkers(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Whether nothing was found.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl std::fmt::Display for Findings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let counted: Vec<String> = self
            .0
            .iter()
            .map(|(name, times)| format!("{name} {times}"))
            .collect();
        f.write_str(&counted.join(", "))
    }
}

/// Heals everything, lets the load continue for a moment, stops it, and reads every node. An error means that there is
/// no verdict. The nodes are read even if the scenario could not be completed, or if a node crashed. A crash is itself
/// a finding.
pub(super) async fn check(stage: &Stage, played: Result<Extra>) -> Result<(Findings, String)> {
    let mut findings = Findings::default();
    let mut trouble = Vec::new();
    heal(stage)?;
    let settled = match &played {
        Err(error) => Err(anyhow::anyhow!("the scenario came to no end: {error:#}")),
        Ok(_) => await_service(stage).await,
    };
    if let Err(error) = &settled {
        trouble.push(format!("{error:#}"));
    }
    stage.quiet().await?;
    let dead: Vec<u64> = stage
        .testbed
        .ids()
        .into_iter()
        .filter(|id| !stage.testbed.is_running(*id))
        .collect();
    findings.add("crashed", dead.len() as u64);
    let nodes: Vec<Node> = stage
        .testbed
        .nodes()
        .into_iter()
        .filter(|node| !dead.contains(&node.id))
        .collect();
    let history = stage.recorder.operations();

    let mut levels = vec![ReadLevel::Linearizable];
    if settled.is_ok() {
        match compare(&nodes).await {
            Ok(diverged) => {
                findings.add("diverged", diverged);
                // The replicas have applied the same entries, so even a local read must return everything.
                levels.push(ReadLevel::Local);
            }
            Err(error) => trouble.push(format!("{error:#}")),
        }
    }
    if let Ok(extra) = &played {
        findings.add("outdated", extra.outdated);
        findings.add("vote_lost", extra.is_vote_lost.into());
    }
    let history = Arc::new(history);
    let extra = Arc::new(played.unwrap_or_default());
    let mut looks = JoinSet::new();
    for node in &nodes {
        for level in &levels {
            let look = look(node.clone(), *level, history.clone(), extra.clone());
            looks.spawn(tokio::time::timeout(READ, look));
        }
    }
    while let Some(seen) = looks.join_next().await {
        match seen? {
            Ok(Ok(seen)) => seen
                .0
                .into_iter()
                .for_each(|(checker, times)| findings.add(checker, times)),
            Ok(Err(error)) => trouble.push(format!("{error:#}")),
            Err(_) => trouble.push(format!("a node could not be read within {READ:?}")),
        }
    }
    if findings.is_empty() && !trouble.is_empty() {
        anyhow::bail!("no verdict: {}", trouble.join("; "));
    }
    let detail = format!(
        "{findings}{}{}",
        if trouble.is_empty() { "" } else { "; " },
        trouble.join("; ")
    );
    Ok((findings, detail))
}

/// Waits until the healed cluster has leaders, and acknowledges the load again.
async fn await_service(stage: &Stage) -> Result<()> {
    let settled = tokio::time::timeout(SETTLE, stage.settled()).await;
    settled.with_context(|| format!("the cluster did not settle within {SETTLE:?}"))??;
    if stage.is_loaded().await {
        let acknowledged = tokio::time::timeout(SETTLE, stage.acknowledged(20)).await;
        acknowledged.with_context(|| format!("writes did not resume within {SETTLE:?}"))??;
    }
    Ok(())
}

fn heal(stage: &Stage) -> Result<()> {
    stage.heal_network()?;
    for id in stage.testbed.ids() {
        stage.testbed.clock(id, Clock::TRUE)?;
        stage.testbed.disk_fault(id, DiskFault::None)?;
    }
    Ok(())
}

/// Counts the shards whose replicas hold different content after the same entries.
async fn compare(nodes: &[Node]) -> Result<u64> {
    let sums = wait::until_async("equal applied indexes on all nodes", CONVERGE, async || {
        let mut by_shard: BTreeMap<u32, Vec<GroupChecksum>> = BTreeMap::new();
        for node in nodes {
            let response = client_of(node)?.with_timeout(READ).checksum(&[]).await?;
            for sum in response.groups.into_iter().filter(|sum| sum.group != 0) {
                by_shard.entry(sum.group).or_default().push(sum);
            }
        }
        for (shard, sums) in &by_shard {
            let indexes: Vec<u64> = sums.iter().map(|sum| sum.applied_index).collect();
            let equal = indexes.windows(2).all(|two| two[0] == two[1]);
            ensure!(
                equal && sums.len() == nodes.len(),
                "shard {shard} is at {indexes:?}"
            );
        }
        Ok(by_shard)
    })
    .await?;
    let content = |sum: &GroupChecksum| (sum.checksum, sum.series, sum.samples);
    let differ = |sums: &&Vec<GroupChecksum>| sums.windows(2).any(|two| content(&two[0]) != content(&two[1]));
    Ok(sums.values().filter(differ).count() as u64)
}

/// Reads everything from one node, both with a selector of one matcher and with a selector of two.
async fn look(
    node: Node,
    level: ReadLevel,
    history: Arc<Vec<Operation>>,
    extra: Arc<Extra>,
) -> Result<Findings> {
    let mut findings = Findings::default();
    let verdict = readback::check(std::slice::from_ref(&node), level, &history).await?;
    verdict
        .by_checker
        .iter()
        .for_each(|(checker, times)| findings.add(*checker, *times));

    let outcomes = Outcomes::of(&history);
    let mut found = Vec::new();
    for (writer, _) in outcomes.writers() {
        let job = Kind::of(writer).job();
        let selector = format!("{{job=\"{job}\",instance=\"writer-{writer}\"}}");
        found.extend(read(&node, &selector, level).await?);
    }
    let by_two = check_samples(&outcomes, &mut found);
    by_two
        .by_checker
        .iter()
        .for_each(|(checker, times)| findings.add(*checker, *times));

    // Senders don't retry a request that got a 400, so any of its valid samples that are missing are lost.
    found.sort_unstable();
    let given_up = extra.given_up.iter().flat_map(|batch| batch.entries());
    let missing = given_up
        .filter(|entry| found.binary_search(entry).is_err())
        .count();
    findings.add("refused_retryable", missing as u64);
    if let Some(max) = extra.max_series {
        let client = client_of(&node)?.with_timeout(READ).with_tenant(LIMITED)?;
        let all = client.read("{__name__!=\"\"}", 0, i64::MAX / 2, level).await?;
        findings.add("over_limit", (all.series.len() as u64).saturating_sub(max));
    }
    Ok(findings)
}

async fn read(node: &Node, selector: &str, level: ReadLevel) -> Result<Vec<Entry>> {
    let client = client_of(node)?.with_timeout(READ);
    let mut stream = client.read_stream(selector, 0, i64::MAX / 2, level).await?;
    let mut found = Vec::new();
    while let Some(piece) = stream
        .next()
        .await
        .with_context(|| format!("{selector} of node {}", node.id))?
    {
        let Some(series) = SeriesId::from_labels(piece.labels.iter()) else {
            continue;
        };
        found.extend(piece.samples().map(|sample| Entry {
            series,
            timestamp_ms: sample.timestamp_ms,
            bits: sample.value.to_bits(),
        }));
    }
    Ok(found)
}
