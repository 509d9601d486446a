//! Backups to real S3 servers, and to Microsoft's emulator of Azure.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

use aws_lc_rs::hmac;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_test_support::process::KillOnDrop;
use quorate_test_support::s3::{BUCKET, S3Server, SECRET, USER};
use serde_json::json;
use tempfile::TempDir;

use super::restore::outlasts_trouble_and_is_restored_into_one_node_and_five;
use super::{Store, samples, write};
use crate::support::free_address;
use crate::support::{agent, packages, wait_for};

/// A store in the bucket of a server that runs in `dir`.
fn store_in(dir: TempDir, server: S3Server) -> (Store, S3Server) {
    let endpoint = format!("http://{}", server.address);
    let keys = json!({"endpoint": endpoint, "credentials_file": server.credentials_file});
    let url = format!("s3://{BUCKET}/some/prefix");
    (Store::with(dir, url, keys), server)
}

fn minio() -> (Store, S3Server) {
    let dir = tempfile::tempdir().unwrap();
    let server = S3Server::minio(Path::new("minio"), dir.path()).unwrap();
    store_in(dir, server)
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
    let nodes = store.nodes(&[]).bootstrapped(1, 1);
    nodes.assert_refused("backup create --to s3://absent", "create the bucket");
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
    let address = free_address();
    let mut command = Command::new("rclone");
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
    let dir = tempfile::tempdir().unwrap();
    let server = S3Server::start(command, dir.path(), address).unwrap();
    let (store, _server) = store_in(dir, server);
    let nodes = store.nodes(&[]).bootstrapped(1, 1);
    nodes.assert_refused("backup create", "ignores conditional writes");
    nodes.assert_refused(&format!("backup list {}", store.flag()), "holds no backups");
}

/// Starts Azurite with the container `backups`. `None` if it can't be installed here.
fn azurite() -> Option<(Store, KillOnDrop)> {
    let installed =
        packages::javascript(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/backup/azurite"))?;
    let dir = tempfile::tempdir().unwrap();
    let address = free_address();
    let key = BASE64_STANDARD.encode(SECRET);
    let (host, port) = address.rsplit_once(':').unwrap();
    let mut command = Command::new("node");
    command.arg(installed.join("node_modules/azurite/dist/src/blob/main.js"));
    command.args(["--disableTelemetry", "--skipApiVersionCheck", "--silent"]);
    command.args(["--blobHost", host, "--blobPort", port]);
    command.env("AZURITE_ACCOUNTS", format!("{USER}:{key}"));
    let server = KillOnDrop(command.current_dir(&dir).stdout(Stdio::null()).spawn().unwrap());
    wait_for("Azurite's port", || TcpStream::connect(&address).ok());

    // Quorate creates no containers, so the test signs this request itself.
    let date = jiff::Timestamp::now()
        .strftime("%a, %d %b %Y %H:%M:%S GMT")
        .to_string();
    let standard_headers = "\n".repeat(11);
    let version = "2023-11-03";
    let text = format!(
        "PUT\n{standard_headers}x-ms-date:{date}\nx-ms-version:{version}\n/{USER}/{USER}/backups\nrestype:container"
    );
    let signature = hmac::sign(
        &hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes()),
        text.as_bytes(),
    );
    let endpoint = format!("http://{address}/{USER}");
    let created = agent()
        .put(format!("{endpoint}/backups?restype=container"))
        .header("x-ms-date", &date)
        .header("x-ms-version", version)
        .header(
            "authorization",
            format!("SharedKey {USER}:{}", BASE64_STANDARD.encode(signature)),
        )
        .send_empty();
    assert_eq!(created.unwrap().status(), 201);

    let credentials = dir.path().join("credentials");
    let lines = format!("AZURE_STORAGE_ACCOUNT_NAME={USER}\nAZURE_STORAGE_ACCOUNT_KEY={key}\n");
    fs::write(&credentials, lines).unwrap();
    let keys = json!({"endpoint": endpoint, "credentials_file": credentials});
    Some((
        Store::with(dir, "azure://backups/some/prefix".into(), keys),
        server,
    ))
}

#[test]
#[ignore = "long: make test-long"]
fn backups_in_azurite_are_held_deleted_verified_and_restored() {
    let Some((store, _server)) = azurite() else { return };
    let nodes = store.nodes(&[]).bootstrapped(1, 1);
    let flag = store.flag();
    nodes.run("backup create");
    let first = store.newest(&nodes);
    write(&nodes, 1, "api", 1_000);
    nodes.run("backup create");
    nodes.run(&format!("backup hold {} {flag}", store.newest(&nodes)));
    nodes.run(&format!("backup delete {first} --yes {flag}"));
    let left = store.backups(&nodes);
    assert!(left.len() == 1 && left[0]["state"] == "held", "{left:?}");
    nodes.run(&format!("backup verify --read {flag}"));
    assert!(!nodes.run("backup status").contains("Warning"));
    assert_eq!(
        samples(&store.restore(&store.newest(&nodes), 1), 1, "api"),
        1_000.0
    );
    nodes.assert_refused("backup create --to azure://absent", "ContainerNotFound");
}
