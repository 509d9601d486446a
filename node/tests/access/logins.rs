//! Tests which credential the commands use, and what they print about a credential before and after it becomes invalid.

use std::process::{Command, Stdio};

use quorate_test_support::DevCluster;
use quorate_test_support::process::KillOnDrop;

use crate::support::commands::{output, with_input};
use crate::support::secured::{Node, certificates};
use crate::support::{TIMEOUT, commands, now_ms, quorate, wait_for, wait_until};

/// Runs a command with this input. Returns whether it succeeded, and all that it printed.
fn said(command: &mut Command, input: &str) -> (bool, String) {
    let done = with_input(command, input);
    (done.status.success(), commands::said(&done))
}

#[test]
fn a_token_that_a_flag_names_beats_the_exported_certificate() {
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    certificates(dir);
    let node = Node::start(dir, &[]);
    let exported = |line: &str| {
        let mut command = quorate();
        command
            .args(line.split(' '))
            .current_dir(dir)
            .env("QUORATE_ENDPOINT", &node.grpc);
        command.env("QUORATE_CERTIFICATES_DIR", "certificates/admin");
        command
    };
    let token = output(&mut exported(
        "access token add team --role write@a --role read@a",
    ));
    std::fs::write(dir.join("token"), &token).unwrap();
    std::fs::write(dir.join("mistyped"), token.replacen('_', "_x", 1)).unwrap();

    let (done, text) = said(&mut exported("write --token-file token --tenant b"), "x 1\n");
    assert!(!done && text.contains("it needs write@b"), "{text}");
    let written = said(&mut exported("write --token-file token"), "x 1\n");
    assert_eq!(written, (true, "stored 1 sample\n".into()));
    let old = format!("old 1 {}\n# EOF\n", now_ms() / 1_000 - 10);
    let (done, text) = said(&mut exported("import --openmetrics - --token-file token"), &old);
    assert!(done, "{text}");
    assert_eq!(output(&mut exported("labels __name__ --tenant a")), "old\nx\n");
    let (done, text) = said(&mut exported("silence add X --token-file token"), "");
    assert!(!done && text.contains("it needs rules@a"), "{text}");
    let editor = output(&mut exported("access token add editor --role rules@a"));
    std::fs::write(dir.join("editor"), editor).unwrap();
    std::fs::write(
        dir.join("r.yml"),
        "groups: [{name: g, rules: [{record: r, expr: x}]}]",
    )
    .unwrap();
    wait_for("the rules group", || {
        said(&mut exported("rules apply r.yml --token-file editor"), "")
            .0
            .then_some(())
    });
    output(&mut exported("rules delete r.yml --token-file editor"));
    let (done, text) = said(&mut exported("write --token-file mistyped"), "x 1\n");
    assert!(
        !done && text.contains("mistyped") && !text.contains("no success within"),
        "{text}"
    );

    let (done, text) = said(exported("access token list").env("QUORATE_TOKEN", &token), "");
    assert!(done && text.contains("not the token of QUORATE_TOKEN"), "{text}");

    let line = format!(
        "agent --url https://{} --buffer-dir buffer --token-file token",
        node.http
    );
    let agent = KillOnDrop(exported(&line).stderr(Stdio::null()).spawn().unwrap());
    wait_for("the agent's samples in the token's tenant", || {
        output(&mut exported("labels __name__ --tenant a")).find("node_load1")
    });
    drop(agent);
    std::fs::write(dir.join("http.yml"), "basic_auth: {username: a, password: b}").unwrap();
    let (done, text) = said(&mut exported(&format!("{line} --http-config http.yml")), "");
    assert!(!done && text.contains("use only one"), "{text}");

    output(&mut exported("access token delete team"));
    let (done, text) = said(&mut exported("query 1 --token-file token"), "");
    assert!(!done && text.contains("revoked"), "{text}");
}

#[test]
fn the_check_of_a_configuration_finds_what_a_start_would() {
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    certificates(dir);
    drop(Node::start(dir, &[]));
    output(
        quorate()
            .current_dir(dir)
            .args(["cert", "init", "--nodes", "1=127.0.0.1", "--out", "others"]),
    );
    let check = |keys: &str, flags: &[&str]| {
        std::fs::write(dir.join("q.yaml"), format!("{{replication_factor: 1, {keys}}}")).unwrap();
        said(
            quorate()
                .current_dir(dir)
                .args(["config", "check", "q.yaml"])
                .args(flags),
            "",
        )
    };
    let (done, text) = check(
        "node_id: 1, data_dir: new/data, certificates_dir: certificates/node-1",
        &[],
    );
    assert!(
        done && !text.contains("tls.crt") && !dir.join("new").exists(),
        "{text}"
    );
    for (keys, why) in [
        (
            "node_id: 2, certificates_dir: certificates/node-1",
            "is for node 1",
        ),
        (
            "node_id: 1, certificates_dir: certificates/admin",
            "a node needs its own",
        ),
        ("node_id: 1, certificates_dir: none", "none/ca.crt"),
        ("node_id: 1, web_config_file: none.yml", "none.yml"),
        ("node_id: 1, data_dir: q.yaml/data", "q.yaml is not a directory"),
        ("node_id: 2, data_dir: data-1", "belongs to node 1"),
        (
            "node_id: 1, data_dir: data-1, certificates_dir: others/node-1",
            "--cluster-id",
        ),
    ] {
        let (done, text) = check(keys, &[]);
        assert!(!done && text.contains(why), "{keys}: {text}");
        assert!(check(keys, &["--syntax-only"]).0, "{keys}");
    }
}

#[test]
fn a_development_cluster_with_tokens_starts_again_at_its_ports_and_collects() {
    let tmp = tempfile::tempdir().unwrap();
    let start = || DevCluster::start(quorate(), tmp.path(), 1, |_| {}).unwrap();
    let mut dev = start();
    let grpc = dev.nodes[0].grpc.clone();
    let token = output(quorate().args([
        "access",
        "token",
        "add",
        "me",
        "--role",
        "admin@*",
        "--endpoint",
        &grpc,
    ]));
    dev.supervisor.terminate(TIMEOUT).unwrap();
    let mut dev = start();
    assert_eq!(dev.nodes[0].grpc, grpc);
    dev.restart(&[1]).unwrap();
    let newer = format!("timestamp(node_load1) > {}", now_ms() / 1_000 + 1);
    wait_until("a new sample of the machine", || {
        let mut query = quorate();
        query
            .args(["query", "--json", &newer, "--endpoint", &grpc])
            .env("QUORATE_TOKEN", &token);
        output(&mut query).contains("instance")
    });
}
