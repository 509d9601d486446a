//! The rules that hold while a resource is full, and afterwards (FUL-1 to FUL-4).

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::kinds::Signal;
use super::site::{LIMIT, NODES, Site};
use super::tenants::{Quiet, is_stored};
use crate::operator::ScenarioResult;
use crate::{readback, wait};

/// How long a check may take to pass. Readiness follows a change within 10 s, and the rest is for the check's own
/// requests.
const SETTLED_WITHIN: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(500);

/// How a resource shows that it is full.
pub(super) struct Resource {
    /// The gauge that the standard alert reads.
    pub(super) gauge: &'static str,
    /// The kind of the problem in the cluster's health.
    pub(super) problem: &'static str,
    /// The configuration key that a refusal names in its error.
    pub(super) key: &'static str,
}

pub(super) const DISK: Resource = Resource {
    gauge: "quorate_disk_reserve_reached",
    problem: "disk_full",
    key: "disk_reserve_bytes",
};

pub(super) const MEMORY: Resource = Resource {
    gauge: "quorate_memory_shedding",
    problem: "memory_full",
    key: "memory.budget_bytes",
};

impl Resource {
    /// Returns the running nodes that report this resource as full.
    pub(super) fn full_nodes(&self, site: &Site) -> Result<Vec<u64>> {
        let mut full = Vec::new();
        for id in site.running() {
            if site.http(id)?.figure(self.gauge)? == 1.0 {
                full.push(id);
            }
        }
        Ok(full)
    }
}

/// Checks the rules of a scenario, and notes those that are broken.
pub(super) struct Judge<'a> {
    pub(super) site: &'a Site,
    pub(super) quiet: Quiet,
    pub(super) result: &'a mut ScenarioResult,
}

impl Judge<'_> {
    /// Records a violation of `rule` if `outcome` is an error. Returns whether the rule holds.
    pub(super) fn expect(&mut self, rule: &'static str, outcome: Result<()>) -> bool {
        if let Err(error) = &outcome {
            self.site.note(format_args!("{rule}: {error:#}"));
            self.result.blame(rule, format_args!("{error:#}"));
        }
        outcome.is_ok()
    }

    /// Stores one item of each signal through each running node.
    pub(super) fn write_everywhere(&mut self) -> Result<()> {
        for id in self.site.running() {
            for signal in Signal::ALL {
                let response = self.quiet.write(&self.site.http(id)?, signal)?;
                ensure!(
                    is_stored(&response),
                    "node {id} refuses {}: {}",
                    signal.name(),
                    response.text()
                );
            }
        }
        Ok(())
    }

    /// Checks all rules that must hold while a resource is full. `keep_full` is called before each attempt of a check.
    /// It fills the resource again, and returns the nodes on which it is full.
    pub(super) fn check_while_full(
        &mut self,
        resource: &Resource,
        keep_full: &mut dyn FnMut() -> Result<Vec<u64>>,
    ) {
        let site = self.site;
        let has_majority = |full: &[u64]| 2 * (site.running().len() - full.len()) > NODES.len();
        let mut settles = |what: &str, check: &mut dyn FnMut(&[u64]) -> Result<()>| {
            keep_full()?;
            wait::until_every(POLL, what, SETTLED_WITHIN, || check(&keep_full()?))
        };
        let mut rule = "harms_others";
        let writes = settles("the writes", &mut |full| {
            if has_majority(full) {
                return self.write_everywhere();
            }
            rule = "unexplained_refusal";
            self.check_refusals(resource, full)
        });
        self.expect(rule, writes);
        let readiness = settles("the readiness", &mut |full| {
            check_readiness(site, has_majority(full))
        });
        self.expect("two_decisions", readiness);
        let health = settles("the health", &mut |full| check_health(site, resource, full));
        self.expect("two_decisions", health);
        let alert = settles("the alert", &mut |full| check_alert(site, resource, full));
        self.expect("no_alert", alert);
        let can_stop = settles("the check before a stop", &mut |full| {
            if !has_majority(full) {
                return Ok(());
            }
            let (can_stop, _) = site.try_run("quorate cluster can-stop 1")?;
            ensure!(!can_stop, "node 1 may stop, although the nodes {full:?} are full");
            Ok(())
        });
        self.expect("two_decisions", can_stop);
    }

    /// Checks that every node refuses writes of every signal, with an error that names a full node and the
    /// configuration key of the resource.
    pub(super) fn check_refusals(&mut self, resource: &Resource, full: &[u64]) -> Result<()> {
        for id in self.site.running() {
            for signal in Signal::ALL {
                let response = self.quiet.write(&self.site.http(id)?, signal)?;
                let text = response.text();
                let names_node = full.iter().any(|node| text.contains(&format!("node {node} ")));
                ensure!(
                    response.status == 503 && names_node && text.contains(resource.key),
                    "node {id} responds to {} with {} {text}",
                    signal.name(),
                    response.status
                );
            }
        }
        Ok(())
    }

    /// Checks that service returns on all nodes without a restart, and that the quiet tenant has lost nothing.
    pub(super) fn check_recovery(&mut self, resource: &Resource) -> Result<()> {
        let site = self.site;
        let recovered = wait::until_every(POLL, "room on all nodes", LIMIT, || {
            let full = resource.full_nodes(site)?;
            ensure!(full.is_empty(), "the nodes {full:?} are still full");
            self.write_everywhere()?;
            check_readiness(site, true)
        });
        if self.expect("stuck", recovered) {
            self.check_data()?;
        }
        Ok(())
    }

    /// Checks that no node has ended, that each returns all data of the quiet tenant, and that the replicas agree.
    pub(super) fn check_data(&mut self) -> Result<()> {
        let site = self.site;
        for id in NODES {
            if let Some(exit) = site.testbed.exit_of(id).filter(|_| !site.testbed.is_running(id)) {
                self.result.blame("crashed", format_args!("node {id}: {exit}"));
                return Ok(());
            }
            let missing = wait::until_every(POLL, "a read", LIMIT, || self.quiet.missing(&site.http(id)?))?;
            if let Some((signal, number)) = missing.first() {
                let what = format!(
                    "node {id} lacks item {number} of the quiet tenant's {}",
                    signal.name()
                );
                self.result.blame_times("lost", missing.len() as u64, what);
            }
        }
        let nodes = site.testbed.nodes();
        let compared = tokio::runtime::Runtime::new()?.block_on(readback::compare_replicas(&nodes, LIMIT));
        self.expect("diverged", compared.map(drop));
        Ok(())
    }
}

/// Checks that each running node is ready if and only if `takes_writes` is true. If the readiness check has the
/// parameter `exclude=quorum`, which a load balancer may use, each node must always be ready.
pub(super) fn check_readiness(site: &Site, takes_writes: bool) -> Result<()> {
    for id in site.running() {
        let http = site.http(id)?;
        let response = http.get("/-/ready")?;
        ensure!(
            (response.status == 200) == takes_writes,
            "node {id} says: {}",
            response.text()
        );
        let response = http.get("/-/ready?exclude=quorum")?;
        ensure!(
            response.status == 200,
            "without the quorum, node {id} says: {}",
            response.text()
        );
    }
    Ok(())
}

fn check_health(site: &Site, resource: &Resource, full: &[u64]) -> Result<()> {
    let (is_healthy, _) = site.try_run("quorate cluster status --check")?;
    ensure!(!is_healthy, "the check of the cluster's health passes");
    let status: Value = serde_json::from_str(&site.run("quorate cluster status --json 2>/dev/null")?)?;
    let problems = status["health"]["problems"]
        .as_array()
        .context("the status has no problems")?;
    let of_resource = problems
        .iter()
        .filter(|problem| problem["kind"] == resource.problem);
    // Ignore the warning about a node that refuses only spans and lines. That warning has the same `kind` as the
    // problem that is checked here.
    let of_resource =
        of_resource.filter(|problem| !problem["summary"].to_string().contains("spans and log lines"));
    let named: Vec<u64> = of_resource
        .filter_map(|problem| problem["nodes"][0].as_u64())
        .collect();
    ensure!(
        named == full,
        "the health names the nodes {named:?} instead of {full:?}"
    );
    Ok(())
}

/// Checks that the expression of the standard alert finds the full nodes, through each node. That also shows that
/// linearizable queries work.
fn check_alert(site: &Site, resource: &Resource, full: &[u64]) -> Result<()> {
    let query = format!("{} == 1", resource.gauge);
    for id in site.running() {
        let found = site
            .http(id)?
            .api("/api/v1/query", &[("query", &query), ("read", "linearizable")])?;
        let count = found["result"].as_array().map_or(0, Vec::len);
        ensure!(count == full.len(), "node {id} finds {count} series for {query}");
    }
    Ok(())
}
