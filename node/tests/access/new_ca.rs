//! A cluster keeps working after its CA is replaced by the commands that its errors advise.

use std::fs;
use std::path::Path;

use quorate_test_support::Server;
use serde_json::{Value, json};

use crate::support::commands::{output, refusal, succeeded, write_text};
use crate::support::secured::{Node, certificates, certificates_of};
use crate::support::{assert_contains, quorate, wait_for};

/// Returns the `quorate` command that an error advises, without any pipe that follows it.
fn advised(error: &str) -> &str {
    let (_, advice) = error.split_once("`quorate ").expect(error);
    advice.split(['`', '|']).next().unwrap()
}

fn run(dir: &Path, words: &str) -> String {
    output(quorate().current_dir(dir).args(words.split_whitespace()))
}

fn install(from: &Path, to: &Path) {
    for folder in ["node-1", "admin"] {
        for file in ["ca.crt", "tls.crt", "tls.key"] {
            fs::copy(from.join(folder).join(file), to.join(folder).join(file)).unwrap();
        }
    }
}

/// Writes the files that a pod would see if it mounted this Secret.
fn mount(secret: &str, folder: &Path) {
    let secret: Value = serde_json::from_str(secret).unwrap();
    fs::create_dir_all(folder).unwrap();
    for (name, text) in secret["stringData"].as_object().unwrap() {
        fs::write(folder.join(name), text.as_str().unwrap()).unwrap();
    }
}

#[test]
fn data_tokens_and_backups_outlast_a_lost_ca_and_a_leaked_one() {
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    let installed = tmp.path().join("certificates");
    certificates(dir);
    fs::create_dir(dir.join("store")).unwrap();
    let config = json!({"store": {"url": dir.join("store"), "encrypt": false}, "backup": {"interval": "0s"}});
    fs::write(dir.join("quorate.yaml"), config.to_string()).unwrap();
    let settings = [format!("--config={}", dir.join("quorate.yaml").display())];
    let node = Node::start(dir, &settings);
    let token = output(&mut node.admin(dir, &["access", "token", "add", "t", "--role", "admin@*"]));
    write_text(&mut node.admin(dir, &["write"]), "kept 7\n");
    let works = |node: &Node| {
        let trusted = tempfile::tempdir().unwrap();
        fs::copy(installed.join("admin/ca.crt"), trusted.path().join("ca.crt")).unwrap();
        let with_token = |words: &str| {
            let mut command = quorate();
            command.args(words.split(' ')).args(["--endpoint", &node.grpc]);
            command.env("QUORATE_TOKEN", token.trim());
            command.env("QUORATE_CERTIFICATES_DIR", trusted.path());
            succeeded(&mut command)
        };
        let found = wait_for("a query with the token", || with_token("query kept[1h] --json"));
        assert_contains!(found, "\"7\"");
        wait_for("a backup", || with_token("backup create"));
    };
    works(&node);
    drop(node);

    fs::remove_dir_all(&installed).unwrap();
    certificates(dir);
    let mut server = Server::new(dir, 1).unwrap().command(quorate());
    let error = refusal(server.args(["--node-id=1", "--replication-factor=1", &certificates_of(dir, 1)]));
    let replace = advised(&error).replace("ID=HOST", "1=127.0.0.1");
    run(dir, &replace.replace("DIR", "second"));
    install(&dir.join("second"), &installed);
    let node = Node::start(dir, &settings);
    works(&node);

    run(dir, &replace.replace("DIR", "third"));
    install(&dir.join("third"), &installed);
    works(&node);
    fs::copy(dir.join("third/admin/ca.crt"), dir.join("second/admin/ca.crt")).unwrap();
    let leaked = format!(
        "cluster status --timeout 2s --certificates-dir second/admin --endpoint {}",
        node.grpc
    );
    refusal(quorate().current_dir(dir).args(leaked.split(' ')));
    run(dir, "backup verify --read --config quorate.yaml");
    drop(node);

    a_pod_advises_a_ca_for_its_volume(dir, &replace);
}

/// Checks the advice that a pod prints. The pod isn't run to the end with the advised CA, because pods need ports of
/// their own. The chart's test covers that.
fn a_pod_advises_a_ca_for_its_volume(dir: &Path, for_machines: &str) {
    fs::create_dir(dir.join("volume")).unwrap();
    fs::rename(dir.join("data-1"), dir.join("volume/node-1")).unwrap();
    fs::write(dir.join("replicas"), "1").unwrap();
    mount(&run(dir, "cert init --secret ours"), &dir.join("ca"));
    let pod = "stateful-set node --config missing.yaml --pod quorate-1.localhost --replicas-file replicas \
               --volume volume --authority ca --authority-secret ours --certificates pod";
    let start = || refusal(quorate().current_dir(dir).args(pod.split_whitespace()));
    let error = start();
    assert_contains!(error, "--secret ours | kubectl apply");
    mount(&run(dir, advised(&error)), &dir.join("ca"));
    let later = start();
    assert_contains!(later, "missing.yaml");
    let issued = quorate_access::Subject::read(&dir.join("pod/node")).unwrap();
    assert!(for_machines.contains(issued.cluster()), "{issued:?}");
}
