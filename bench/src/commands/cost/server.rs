//! Starts a fresh server for a load that is below full speed, and waits until the server is ready to be measured.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

use super::args::Args;
use crate::servers::{Product, Running};

/// The flags that VictoriaMetrics needs for the queries that verify a run. They make the newest samples visible, and
/// raise the query timeout: at a million series on a busy machine, the queries can take longer than the default of 30
/// s.
const PEER_FLAGS: [&str; 3] = [
    "-search.disableCache",
    "-search.latencyOffset=1ms",
    "-search.maxQueryDuration=10m",
];
/// The minimum age at which a cluster can count as settled, because nodes begin to move leaders only some seconds after
/// their start.
const MIN_AGE: Duration = Duration::from_secs(12);
/// After this time without an election, a node is assumed to have no more leaders to move. A node that has leaders to
/// move transfers one each second.
const WITHOUT_ELECTIONS: Duration = Duration::from_secs(3);
const LEADERS_LIMIT: Duration = Duration::from_secs(600);
/// The interval at which a server is polled. It is long, because polling costs the server CPU time and memory.
pub(crate) const POLL: Duration = Duration::from_secs(1);
const RULE_FILES: &str = "QUORATE_ALERTING_RULE_FILES";

pub(crate) struct Server {
    pub(crate) product: Product,
    pub(crate) running: Running,
    pub(crate) started: Instant,
    /// This must be the last field, so that the directory is deleted after the server has ended.
    pub(crate) directory: TempDir,
}

impl Server {
    /// Starts a product below `directory`, which may hold the data of an earlier start.
    pub(crate) fn start(
        args: &Args,
        product: Product,
        directory: TempDir,
        more: impl FnOnce(&mut Command),
    ) -> Result<Server> {
        eprintln!("starting {} ...", product.name());
        let path = directory.path();
        std::fs::create_dir_all(path.join(product.name()))?;
        let running = product.start_program(&args.program(product)?, path, |command| {
            if product == Product::VictoriaMetrics {
                command.args(PEER_FLAGS);
            }
            // Turn off the example rules that `quorate dev` would evaluate over the load's hosts, because the other
            // products evaluate no rules.
            if is_quorate(product) && std::env::var_os(RULE_FILES).is_none() {
                command.env(RULE_FILES, "");
            }
            more(command);
        });
        Ok(Server {
            product,
            running: running.with_context(|| format!("starting {}", product.name()))?,
            started: Instant::now(),
            directory,
        })
    }

    /// Waits until the leaders of a Quorate cluster have stopped moving. Does nothing for other products, which have no
    /// leaders.
    pub(crate) fn await_leaders(&self) -> Result<()> {
        if !is_quorate(self.product) {
            return Ok(());
        }
        await_leaders(std::slice::from_ref(&self.running), self.started)
    }

    /// Shuts the server down gracefully, and returns its directory.
    pub(crate) fn stop(self) -> Result<TempDir> {
        let name = self.product.name();
        self.running.stop().with_context(|| format!("stopping {name}"))?;
        Ok(self.directory)
    }
}

/// Lets `quorate dev` evaluate the rules that it ships with. Other products ignore this.
pub(crate) fn with_standard_rules(command: &mut Command) {
    command.env_remove(RULE_FILES);
}

/// Whether the product is a Quorate cluster. The result is false for a single Quorate node, which is not among the
/// products that can be named on the command line.
pub(crate) fn is_quorate(product: Product) -> bool {
    product.copies() > 1
}

/// Waits until the nodes of a cluster have moved all leaders to their preferred nodes. Each move begins a Raft term.
pub(crate) fn await_leaders(nodes: &[Running], started: Instant) -> Result<()> {
    let sum_of_terms = || {
        nodes
            .iter()
            .map(|node| node.figure("quorate_group_term"))
            .sum::<Result<f64>>()
    };
    std::thread::sleep(MIN_AGE.saturating_sub(WITHOUT_ELECTIONS + started.elapsed()));
    let mut terms = sum_of_terms()?;
    let mut changed = Instant::now();
    let deadline = changed + LEADERS_LIMIT;
    while changed.elapsed() < WITHOUT_ELECTIONS {
        ensure!(
            Instant::now() < deadline,
            "the cluster still elects leaders after {LEADERS_LIMIT:?}"
        );
        std::thread::sleep(POLL);
        let now = sum_of_terms()?;
        if now != terms {
            terms = now;
            changed = Instant::now();
        }
    }
    Ok(())
}
