//! Backups to real S3 servers.

use std::fs::{self, File};
use std::net::TcpStream;
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;

use super::restore::outlasts_trouble_and_is_restored_into_one_node_and_five;
use super::{Store, samples, write};
use crate::support::nodes::Running;
use crate::support::secured::free_address;
use crate::support::{agent, wait_for};

const USER: &str = "tester";
const SECRET: &str = "only-for-tests";

/// Starts a server on the directory `served`, whose subdirectories are its buckets.
fn serve(dir: TempDir, address: &str, command: &mut Command) -> (Store, Running) {
    fs::create_dir_all(dir.path().join("served/backups")).unwrap();
    let credentials = dir.path().join("credentials");
    fs::write(
        &credentials,
        format!("AWS_ACCESS_KEY_ID={USER}\nAWS_SECRET_ACCESS_KEY={SECRET}\n"),
    )
    .unwrap();
    let log = File::create(dir.path().join("log")).unwrap();
    let server = Running(
        command
            .current_dir(&dir)
            .env("HOME", dir.path())
            .stderr(log)
            .spawn()
            .unwrap(),
    );
    wait_for("the server's port", || TcpStream::connect(address).ok());
    let keys = json!({"endpoint": format!("http://{address}"), "credentials_file": credentials});
    (Store::with(dir, "s3://backups/some/prefix".into(), keys), server)
}

fn minio() -> (Store, Running) {
    let (address, mut command) = (free_address(), Command::new("minio"));
    command.args(["server", "served", "--quiet", "--address", &address]);
    command.envs([("MINIO_ROOT_USER", USER), ("MINIO_ROOT_PASSWORD", SECRET)]);
    command.envs(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"].map(|name| (name, "off")));
    let served = serve(tempfile::tempdir().unwrap(), &address, &mut command);
    wait_for("MinIO's start", || {
        let health = agent()
            .get(format!("http://{address}/minio/health/cluster"))
            .call();
        health.ok().filter(|health| health.status() == 200)
    });
    served
}

#[test]
#[ignore = "needs programs from conda-forge: make test-conda"]
fn conda_a_backup_in_minio_outlasts_a_kill_and_a_move() {
    let (store, _server) = minio();
    outlasts_trouble_and_is_restored_into_one_node_and_five(&store);
}

#[test]
#[ignore = "needs programs from conda-forge: make test-conda"]
fn conda_a_bucket_that_cannot_be_used_says_why() {
    let (store, server) = minio();
    let nodes = store.nodes(&[]).founded(1, 1);
    nodes.assert_refused("backup create --to s3://absent", "NoSuchBucket");
    let credentials = fs::read_to_string(store.path("credentials")).unwrap();
    fs::write(store.path("credentials"), credentials.replace(SECRET, "mistyped")).unwrap();
    nodes.assert_refused("backup create", "403");
    fs::write(store.path("credentials"), "").unwrap();
    nodes.assert_refused("backup create", "has no credentials");
    fs::write(store.path("credentials"), credentials).unwrap();
    nodes.run("backup create");
    drop(server);
    nodes.assert_refused("backup create", "check that the store is reachable");
    write(&nodes, 1, "api", 10);
    assert_eq!(samples(&nodes, 1, "api"), 10.0);
}

#[test]
#[ignore = "needs programs from conda-forge: make test-conda"]
fn conda_a_server_that_ignores_conditional_writes_is_refused() {
    let (address, mut command) = (free_address(), Command::new("rclone"));
    command.args([
        "serve",
        "s3",
        "served",
        "--config",
        "/dev/null",
        "--addr",
        &address,
    ]);
    command.args(["--auth-key", &format!("{USER},{SECRET}")]);
    let (store, _server) = serve(tempfile::tempdir().unwrap(), &address, &mut command);
    let nodes = store.nodes(&[]).founded(1, 1);
    nodes.assert_refused("backup create", "ignores conditional writes");
    nodes.assert_refused(&format!("backup list {}", store.flag()), "holds no backups");
}
