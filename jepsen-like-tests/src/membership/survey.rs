//! Collects what the checker `replicated` needs.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use quorate_test_support::Server;

use super::machines::{LIMIT, Machines, REMOVED, REPLICATION_FACTOR};
use crate::checker::{Comeback, NodeReport, Survey, Violation, check_replicated};
use crate::cluster::client_of;
use crate::process::Process;

const POLL: Duration = Duration::from_millis(500);

/// Starts every removed node again, and then checks the cluster. Nothing may be written meanwhile.
pub(super) async fn check(machines: &Machines) -> Result<Vec<Violation>> {
    let mut survey = Survey {
        shards: machines.shape.shards,
        replication_factor: REPLICATION_FACTOR,
        ids: machines.ids.clone(),
        ..Survey::default()
    };
    for (node, directory) in &machines.removed {
        // Try with the old data and with an empty directory. With its old data, the node may know of its removal by
        // itself. With an empty directory, the other nodes have to refuse its certificate.
        for data in ["data", "empty"] {
            survey
                .comebacks
                .push(come_back(machines, *node, directory, data)?);
        }
    }
    // Retry for a while. A replica is erased a moment after it has left, and followers learn of the last commit with a
    // delay too.
    let deadline = Instant::now() + LIMIT;
    loop {
        survey.reports.clear();
        for node in machines.running() {
            let client = client_of(&node)?.with_timeout(LIMIT);
            survey.reports.push(NodeReport {
                membership: client.membership().await?,
                status: client.status().await?,
                checksums: client.checksum(&[]).await?.groups,
            });
        }
        let violations = check_replicated(&survey);
        if violations.is_empty() || Instant::now() >= deadline {
            return Ok(violations);
        }
        tokio::time::sleep(POLL).await;
    }
}

fn come_back(machines: &Machines, node: u64, directory: &Path, data: &str) -> Result<Comeback> {
    let server = Server {
        data_dir: directory.join(data),
        ..Server::new(directory, node)?
    };
    let mut command = machines.command(directory, &server);
    let members = Vec::from_iter(machines.running().into_iter().map(|member| member.grpc));
    command.arg(format!("--join={}", members.join(",")));
    let log = directory.join(format!("comeback-with-{data}.log"));
    let mut process = Process::spawn(&format!("node {node}"), command, &log)?;
    // Expect a different exit status in each case. A node with an empty directory doesn't count as a removed member,
    // and exits like any node that can't join.
    let expected = if data == "empty" { 1 } else { 3 };
    let failure = match process.wait(LIMIT) {
        Ok(status) if status.code() == Some(expected) && process.log_tail().contains(REMOVED) => None,
        Ok(status) => Some(format!("it ended with {status}: {}", process.log_tail())),
        Err(running) => Some(format!("{running:#}")),
    };
    Ok(Comeback { node, failure })
}
