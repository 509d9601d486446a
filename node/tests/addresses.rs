//! Members find each other after their addresses have changed, and after the first node has lost its disk.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use quorate_test_support::Server;
use quorate_test_support::process::Process;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::commands::{output, succeeded, with_input};
use crate::support::nodes::print_logs_on_failure;
use crate::support::secured::{certificates, certificates_of};
use crate::support::{TIMEOUT, free_address, quorate, wait_for, wait_until};

/// A cluster that node 1 has bootstrapped. Its processes end with the test.
struct Grown {
    has_certificates: bool,
    grpc: BTreeMap<u64, String>,
    /// The flags that a node gets besides its directories and addresses.
    flags: BTreeMap<u64, Vec<String>>,
    running: BTreeMap<u64, Process>,
    root: TempDir,
}

impl Grown {
    fn new(has_certificates: bool) -> Grown {
        Grown {
            root: tempfile::tempdir().unwrap(),
            has_certificates,
            grpc: (1..=3).map(|id| (id, free_address())).collect(),
            flags: BTreeMap::new(),
            running: BTreeMap::new(),
        }
    }

    /// Starts node 1 alone, and then nodes 2 and 3 with `join`. Returns when all three vote in every group, and can
    /// read the sample `before`.
    fn start(has_certificates: bool) -> Grown {
        let mut cluster = Grown::bootstrap(has_certificates);
        cluster.join(2, &[]);
        cluster.join(3, &[]);
        output(&mut cluster.command(1, &["cluster", "set", "replication_factor=3"]));
        cluster.await_voters(1);
        cluster
    }

    /// Starts only the first node.
    fn bootstrap(has_certificates: bool) -> Grown {
        let mut cluster = Grown::new(has_certificates);
        let mut flags = ["--node-id=1", "--shards=1", "--replication-factor=1"]
            .map(String::from)
            .to_vec();
        if has_certificates {
            certificates(cluster.root.path());
            flags.push(format!(
                "--authority-dir={}",
                cluster.path("certificates/authority").display()
            ));
        }
        cluster.flags.insert(1, flags);
        cluster.run(1);
        cluster.await_write(1, "before");
        cluster
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn join(&mut self, id: u64, invite: &[&str]) {
        let member = if id == 1 { 2 } else { 1 };
        let mut command = self.command(member, &["cluster", "invite", "--host=127.0.0.1", "--json"]);
        command.args(invite);
        // Retry, because the invitation is refused for as long as the invited node still counts as reachable.
        let printed = wait_for("an invitation", || succeeded(&mut command));
        let invitation: Value = serde_json::from_str(&printed).unwrap();
        let token = invitation["token"].as_str().unwrap();
        let flags = vec![
            format!("--join={}", self.grpc[&member]),
            format!("--join-token={token}"),
        ];
        self.flags.insert(id, flags);
        self.run(id);
        self.await_sample(id, "before");
    }

    fn run(&mut self, id: u64) {
        let server = Server {
            grpc: self.grpc[&id].clone(),
            ..Server::new(self.root.path(), id).unwrap()
        };
        let mut flags = self.flags[&id].clone();
        flags.push("--disk-reserve-bytes=1MiB".into());
        flags.extend(
            self.has_certificates
                .then(|| certificates_of(self.root.path(), id)),
        );
        self.running.insert(id, server.start(quorate(), &flags).unwrap());
    }

    fn kill(&mut self, id: u64) {
        drop(self.running.remove(&id).unwrap());
    }

    fn await_exit_code(&mut self, id: u64) -> Option<i32> {
        self.running.remove(&id).unwrap().wait(TIMEOUT).unwrap().code()
    }

    fn wipe(&mut self, id: u64) {
        self.kill(id);
        fs::remove_dir_all(self.path(&format!("data-{id}"))).unwrap();
    }

    fn log(&self, id: u64) -> String {
        fs::read_to_string(self.path(&format!("log-{id}"))).unwrap_or_default()
    }

    fn command(&self, id: u64, arguments: &[&str]) -> Command {
        let mut command = quorate();
        command.args(arguments).args(["--endpoint", &self.grpc[&id]]);
        if self.has_certificates {
            command
                .arg("--certificates-dir")
                .arg(self.path("certificates/admin"));
        }
        command
    }

    fn write(&self, id: u64, name: &str) -> Output {
        with_input(
            &mut self.command(id, &["write", "--timeout=3s"]),
            format!("{name} 4711\n"),
        )
    }

    fn await_write(&self, id: u64, name: &str) {
        wait_until("a write", || self.write(id, name).status.success());
    }

    fn await_sample(&self, id: u64, name: &str) {
        let query = format!("last_over_time({name}[1h])");
        let mut command = self.command(id, &["query", &query, "--read=linearizable"]);
        wait_for(&format!("`{name}` at node {id}"), || {
            succeeded(&mut command).filter(|found| found.contains("4711"))
        });
    }

    /// Waits until the membership that node `id` reports meets a condition.
    fn await_membership(&self, id: u64, what: &str, is_met: impl Fn(&Value) -> bool) {
        wait_for(what, || {
            let status = succeeded(&mut self.command(id, &["cluster", "status", "--json"]))?;
            is_met(&serde_json::from_str::<Value>(&status).unwrap()["membership"]).then_some(())
        });
    }

    fn await_voters(&self, id: u64) {
        let count = |list: &Value| list.as_array().map_or(0, Vec::len);
        self.await_membership(id, "three voters in every group", |membership| {
            let groups = membership["groups"].as_array().into_iter().flatten();
            groups.filter(|group| count(&group["voters"]) == 3).count() == 3
                && count(&membership["moves"]) == 0
        });
    }

    /// Waits until every node reports all nodes as up, and has their current addresses in its replica of the meta
    /// group.
    fn await_addresses(&self) {
        for id in self.running.keys() {
            self.await_membership(*id, "the new addresses", |membership| {
                let members = membership["members"].as_array().into_iter().flatten();
                let up = members.filter(|member| member["up"] == true);
                up.filter_map(|member| member["grpc"].as_str())
                    .eq(self.grpc.values().map(String::as_str))
            });
        }
    }
}

impl Drop for Grown {
    fn drop(&mut self) {
        print_logs_on_failure(self.grpc.keys().map(|id| self.path(&format!("log-{id}"))));
    }
}

/// The first node has neither `peers` nor `join`, and the other nodes know only the first node's address.
fn all_nodes_restart_on_new_ports(has_certificates: bool) {
    let mut cluster = Grown::start(has_certificates);
    for id in 1..=3 {
        cluster.kill(id);
        cluster.grpc.insert(id, free_address());
    }
    for id in 2..=3 {
        cluster
            .flags
            .insert(id, vec![format!("--join={}", cluster.grpc[&1])]);
    }
    (1..=3).for_each(|id| cluster.run(id));
    cluster.await_addresses();
    // The two nodes that have joined must work without node 1, although they were never configured with each other's
    // address.
    cluster.kill(1);
    cluster.await_write(2, "after");
    cluster.await_sample(3, "after");
    cluster.await_sample(3, "before");
}

#[test]
fn with_certificates_all_addresses_change_at_once() {
    all_nodes_restart_on_new_ports(true);
}

#[test]
#[ignore = "long: make test-long"]
fn without_certificates_all_addresses_change_at_once() {
    all_nodes_restart_on_new_ports(false);
}

fn the_first_node_loses_its_disk(has_certificates: bool) {
    let mut cluster = Grown::start(has_certificates);
    // While the others are down, the first node can't learn of its cluster.
    (2..=3).for_each(|id| cluster.kill(id));
    cluster.wipe(1);
    cluster.run(1);
    cluster.await_write(1, "astray");
    (2..=3).for_each(|id| cluster.run(id));
    wait_until("the first node's complaint", || {
        cluster.log(1).contains("has bootstrapped a second cluster")
    });
    let refused = cluster.write(1, "refused");
    assert!(!refused.status.success(), "{refused:?}");

    cluster.await_write(2, "meanwhile");
    cluster.wipe(1);
    cluster.run(1);
    if !has_certificates {
        // Without certificates, the cluster can't tell the empty node from an unrelated server. So the empty node
        // doesn't replace the member, and it doesn't bootstrap a cluster either.
        wait_until("the first node's advice", || {
            cluster.log(1).contains("start it with --join")
        });
        cluster.kill(1);
        cluster.join(1, &["--node=1"]);
    }
    cluster.await_sample(1, "before");
    cluster.await_sample(1, "meanwhile");
    cluster.await_addresses();
    cluster.await_voters(1);
}

#[test]
#[ignore = "long: make test-long"]
fn with_certificates_a_bootstrapping_node_that_lost_its_disk_rejoins_or_takes_no_writes() {
    the_first_node_loses_its_disk(true);
}

#[test]
#[ignore = "long: make test-long"]
fn without_certificates_a_bootstrapping_node_that_lost_its_disk_rejoins_or_takes_no_writes() {
    the_first_node_loses_its_disk(false);
}

#[test]
#[ignore = "long: make test-long"]
fn a_node_comes_back_at_another_address_than_peers_lists() {
    let mut cluster = Grown::new(false);
    let peers: Vec<String> = cluster
        .grpc
        .iter()
        .map(|(id, grpc)| format!("{id}={grpc}"))
        .collect();
    for id in 1..=3 {
        let flags = [
            format!("--node-id={id}"),
            format!("--peers={}", peers.join(",")),
            "--shards=1".into(),
        ];
        cluster.flags.insert(id, flags.to_vec());
        cluster.run(id);
    }
    cluster.await_write(1, "before");
    cluster.await_sample(3, "before");
    cluster.wipe(3);
    cluster.grpc.insert(3, free_address());
    cluster.join(3, &["--node=3"]);
    cluster.await_addresses();
    // A restart reads the outdated `peers` again, and must still use the new address.
    cluster.kill(1);
    cluster.run(1);
    cluster.await_addresses();
}

#[test]
#[ignore = "long: make test-long"]
fn the_status_warns_of_a_node_that_lacks_files_and_a_removed_node_ends_for_good() {
    let mut cluster = Grown::new(false);
    fs::create_dir(cluster.path("scrape")).unwrap();
    fs::write(cluster.path("scrape/password"), "").unwrap();
    fs::write(
        cluster.path("1.yaml"),
        format!("scrape:\n  folders: {}\n", cluster.path("scrape").display()),
    )
    .unwrap();
    let mut flags = ["--node-id=1", "--shards=1", "--replication-factor=1"]
        .map(String::from)
        .to_vec();
    flags.push(format!("--config={}", cluster.path("1.yaml").display()));
    cluster.flags.insert(1, flags);
    cluster.run(1);
    cluster.await_write(1, "before");
    cluster.join(2, &[]);
    let warning = "Warning: Nodes [1] and [2] differ in the files in scrape.folders.";
    let mut status = cluster.command(1, &["cluster", "status"]);
    wait_for("the warning", || {
        succeeded(&mut status).filter(|status| status.contains(warning))
    });

    output(&mut cluster.command(1, &["cluster", "remove", "2"]));
    // The node exits with this error, and does so again when it is restarted.
    for _ in 0..2 {
        assert_eq!(cluster.await_exit_code(2), Some(3));
        assert!(
            cluster
                .log(2)
                .lines()
                .last()
                .unwrap()
                .starts_with("error: node 2 was removed")
        );
        cluster.run(2);
    }
    let mut query = cluster.command(1, &["query", "quorate_node_removed == 1"]);
    wait_for("the metric", || {
        succeeded(&mut query).filter(|found| found.contains("node=\"2\""))
    });
    assert!(!output(&mut status).contains("Warning"));
}

#[test]
#[ignore = "long: make test-long"]
fn a_removed_node_ends_although_no_member_is_where_it_was() {
    for has_certificates in [true, false] {
        let mut cluster = Grown::bootstrap(has_certificates);
        cluster.join(2, &[]);
        cluster.kill(2);
        output(&mut cluster.command(1, &["cluster", "remove", "2"]));
        cluster.kill(1);
        cluster.grpc.insert(1, free_address());
        cluster.run(1);
        cluster
            .flags
            .insert(2, vec![format!("--join={}", cluster.grpc[&1])]);
        cluster.run(2);
        assert_eq!(cluster.await_exit_code(2), Some(3));
    }
}
