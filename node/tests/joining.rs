//! Nodes join a running cluster.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use quorate_access::{Authority, JoinToken, NodeKey};
use quorate_test_support::Server;
use quorate_test_support::process::Process;
use serde_json::Value;

use crate::support::commands::{output, write_text};
use crate::support::secured::{Node, admin, certificates};
use crate::support::{Cluster, TIMEOUT, assert_contains, now_ms, quorate, wait_for, wait_until};

/// The directories, ports and flags of a node that joins.
struct Machine {
    dir: PathBuf,
    server: Server,
    member: String,
}

impl Machine {
    fn new(dir: PathBuf, member: &str) -> Machine {
        fs::create_dir_all(&dir).unwrap();
        let server = Server {
            data_dir: dir.join("data"),
            ..Server::new(&dir, 2).unwrap()
        };
        Machine {
            dir,
            server,
            member: member.to_owned(),
        }
    }

    fn start(&self, token: &str) -> Process {
        let mut program = quorate();
        program.envs([
            ("QUORATE_OWN_METRICS_INTERVAL", "1s"),
            ("QUORATE_JOIN_TOKEN", token),
        ]);
        let flags = [
            format!("--join={}", self.member),
            format!("--certificates-dir={}", self.dir.join("certificates").display()),
        ];
        self.server.start(program, &flags).unwrap()
    }

    fn log(&self) -> String {
        fs::read_to_string(&self.server.log).unwrap()
    }

    /// Starts the node, asserts that it fails, and returns its log.
    fn refusal(&self, token: &str) -> String {
        assert!(!self.start(token).wait(TIMEOUT).unwrap().success());
        self.log()
    }

    /// Starts the node, and returns when a linearizable query through it finds the test's sample.
    fn serve(&self, token: &str, root: &Path) -> Process {
        let mut process = self.start(token);
        wait_until("a query through the new node", || {
            process.check_running().unwrap();
            let mut query = admin(
                root,
                &self.server.grpc,
                &["query", "last_over_time(before_joining[1h])"],
            );
            let found = query.args(["--read", "linearizable"]).output().unwrap();
            String::from_utf8_lossy(&found.stdout).contains("4711")
        });
        process
    }
}

fn json(command: &mut Command) -> Value {
    serde_json::from_str(&output(command.arg("--json"))).unwrap()
}

fn members(root: &Path, endpoint: &str) -> Vec<u64> {
    let status = json(&mut admin(root, endpoint, &["cluster", "status"]));
    let nodes = status["nodes"].as_array().unwrap().iter();
    nodes.map(|node| node["id"].as_u64().unwrap()).collect()
}

/// Starts a cluster of one node that can sign certificates, and writes a sample.
fn first_node(root: &Path) -> Node {
    certificates(root);
    let authority = root.join("certificates/authority");
    let node = Node::start(root, &[format!("--authority-dir={}", authority.display())]);
    write_text(&mut node.admin(root, &["write"]), "before_joining 4711\n");
    node
}

#[test]
fn a_token_admits_one_node_however_often_it_is_killed() {
    let root = tempfile::tempdir().unwrap();
    let (root, first) = (root.path(), first_node(root.path()));
    let refused = first.admin(root, &["cluster", "invite"]).output().unwrap();
    assert!(String::from_utf8_lossy(&refused.stderr).contains("no other machine can reach"));
    let invitation = json(&mut first.admin(root, &["cluster", "invite", "--host", "127.0.0.1"]));
    let token = invitation["token"].as_str().unwrap();
    assert_eq!(invitation["join"][0], first.grpc.as_str());

    let second = Machine::new(root.join("second"), &first.grpc);

    // A directory in the place of this file keeps the authority from recording its signature. So the token gets used up
    // without a certificate being issued. The test then kills the joining node.
    let obstacle = root.join("certificates/authority/signed.new");
    fs::create_dir(&obstacle).unwrap();
    let killed = second.start(token);
    wait_until("the admission", || second.log().contains("can't sign"));
    drop(killed);
    fs::remove_dir(&obstacle).unwrap();
    let third = Machine::new(root.join("third"), &first.grpc);
    assert!(third.refusal(token).contains("node 2 has used the token already"));

    // This directory makes the node fail after it has stored its certificate, but before it has stored its identity.
    let obstacle = second.dir.join("data/IDENTITY.new");
    fs::create_dir(&obstacle).unwrap();
    assert_contains!(second.refusal(token), "write IDENTITY");
    fs::remove_dir(&obstacle).unwrap();

    drop(second.serve(token, root));
    let _restarted = second.serve(token, root);
    assert_eq!(members(root, &second.server.grpc), [1, 2]);
    let audit = output(&mut first.admin(root, &["audit"]));
    assert_contains!(audit, "invite a new node", "admit the node");
    assert!(!(audit + &second.log()).contains(token));
}

#[test]
#[ignore = "long: make test-long"]
fn a_certificate_admits_its_node_which_may_move_and_lose_its_disk() {
    let root = tempfile::tempdir().unwrap();
    let (root, first) = (root.path(), first_node(root.path()));
    let machine = Machine::new(root.join("seventh"), &first.grpc);
    assert!(machine.refusal("").contains("needs join_token"));
    let mut issue = quorate();
    issue.args(["cert", "node", "7=127.0.0.1", "--authority"]);
    issue.arg(root.join("certificates/authority"));
    output(issue.arg("--out").arg(machine.dir.join("certificates")));
    drop(machine.serve("", root));

    let moved = Machine::new(machine.dir, &first.grpc);
    drop(moved.serve("", root));

    fs::remove_dir_all(moved.dir.join("data")).unwrap();
    let _refilled = moved.serve("", root);
    assert_eq!(members(root, &first.grpc), [1, 7]);
}

#[test]
#[ignore = "long: make test-long"]
fn a_development_cluster_keeps_its_data_when_its_only_node_is_replaced() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("dev");
    let dev = |arguments: &[&str]| output(quorate().arg("dev").args(arguments).arg("--dir").arg(&dir));
    let cluster = Cluster::start(&dir, 1);
    write_text(&mut cluster.command("write"), "before_joining 4711\n");
    assert!(dev(&["add"]).contains("node 2 runs"));
    cluster.stop();

    let cluster = Cluster::start(&dir, 2);
    assert!(dev(&["remove", "1"]).contains("node 1 is removed"));
    cluster.stop();

    // The removed node comes back, as if it had been down. Its peer tells it of the removal, and it exits.
    fs::rename(dir.join("node-1.removed"), dir.join("node-1")).unwrap();
    let _unstored = fs::remove_file(dir.join("node-1/data/MEMBERS"));
    let cluster = Cluster::start(&dir, 2);
    wait_until("the end of the removed node", || {
        dir.join("node-1.removed").exists()
    });
    cluster.stop();

    let cluster = Cluster::start(&dir, 1);
    assert_contains!(cluster.run("query last_over_time(before_joining[1h])"), "4711");
    assert!(dev(&["add"]).contains("node 3 runs"));
}

fn invite(first: &Node, root: &Path) -> String {
    let invitation = json(&mut first.admin(root, &["cluster", "invite", "--host", "127.0.0.1"]));
    invitation["token"].as_str().unwrap().to_owned()
}

#[test]
fn a_token_is_sent_only_to_a_cluster_with_the_authority_that_it_names() {
    let root = tempfile::tempdir().unwrap();
    let (root, first) = (root.path(), first_node(root.path()));
    let of_another_cluster = JoinToken::random(Some(b"another ca.crt")).text();
    let log = Machine::new(root.join("second"), &first.grpc).refusal(&of_another_cluster);
    // A member records each unknown token in the audit log. So the absence of a record shows that the token was never
    // sent.
    let audit = output(&mut first.admin(root, &["audit"]));
    assert!(!audit.contains("joining the cluster"), "{audit}");
    assert_contains!(log, "the token wasn't sent");
}

#[test]
#[ignore = "long: make test-long"]
fn a_used_token_gets_no_certificate_after_a_revocation() {
    let root = tempfile::tempdir().unwrap();
    let (root, first) = (root.path(), first_node(root.path()));
    let token = invite(&first, root);
    let second = Machine::new(root.join("second"), &first.grpc);
    let invited_s = now_ms() / 1_000;
    // This directory keeps the node from storing its certificate. The node keeps its nonce and its key, so it can
    // repeat its request.
    let obstacle = second.dir.join("certificates/tls.new");
    fs::create_dir_all(obstacle.parent().unwrap()).unwrap();
    NodeKey::open(obstacle.parent().unwrap()).unwrap();
    fs::create_dir(&obstacle).unwrap();
    assert_contains!(second.refusal(&token), "can't write");
    fs::remove_dir(&obstacle).unwrap();

    // Wait for the next second, because revocations are recorded in whole seconds.
    wait_until("the next second", || now_ms() / 1_000 > invited_s);
    let mut revoke = quorate();
    revoke.args(["cert", "revoke", "2", "--authority"]);
    output(revoke.arg(root.join("certificates/authority")));
    assert_contains!(second.refusal(&token), "was revoked after this token was made");
}

#[test]
fn a_certificate_of_a_join_is_renewed_while_the_node_runs() {
    let root = tempfile::tempdir().unwrap();
    let (root, first) = (root.path(), first_node(root.path()));
    let second = Machine::new(root.join("second"), &first.grpc);
    let _running = second.serve(&invite(&first, root), root);
    let metric = |name: &str| {
        let mut query = first.admin(root, &["query", &format!("max({name})"), "--json"]);
        let found: Value = serde_json::from_slice(&query.output().unwrap().stdout).ok()?;
        found
            .pointer("/data/result/0/value/1")?
            .as_str()?
            .parse::<f64>()
            .ok()
    };

    // A certificate's validity begins an hour before it is issued, so this short-lived certificate is already due for
    // renewal.
    let folder = second.dir.join("certificates");
    let authority = root.join("certificates/authority");
    let key = NodeKey::open(&folder).unwrap();
    let lifetime = Duration::from_secs(20 * 60);
    let aged = Authority::open(&authority)
        .unwrap()
        .sign_node(2, &[], key.public(), lifetime)
        .unwrap();
    let obstacle = authority.join("signed.new");
    fs::create_dir(&obstacle).unwrap();
    NodeKey::certify(&folder, aged.as_bytes(), b"", b"").unwrap();
    wait_for("the failure", || {
        metric("quorate_certificate_renewal_failing").filter(|failing| *failing > 0.0)
    });
    assert_contains!(second.log(), "node 1 can't sign");

    fs::remove_dir(&obstacle).unwrap();
    let expired = "-quorate_certificate_expiry_timestamp_seconds + time() + 300 * 86400";
    wait_for("the use of the new certificate", || {
        metric(expired).filter(|late| *late < 0.0)
    });
    wait_for("the end of the failure", || {
        metric("quorate_certificate_renewal_failing").filter(|failing| *failing < 1.0)
    });
    assert_ne!(fs::read_to_string(folder.join("tls.crt")).unwrap(), aged);
}
