//! The container image, built by buildah and run by Podman.

use std::path::Path;
use std::process::Command;

use quorate_test_support::process;

use crate::support::commands::output;
use crate::support::{agent, data, free_address, is_missing, now_ms, wait_for};

const IMAGE: &str = "localhost/quorate";
/// The limit is a little above the image's current size, so that growth is noticed.
const MAX_PACKED_BYTES: u64 = 42_000_000;

/// Images and containers in a directory of their own. The containers end with the test.
struct Engine<'a>(&'a Path);

impl Engine<'_> {
    fn storage(&self) -> [String; 3] {
        let dir = self.0.display();
        [
            format!("--root={dir}/store"),
            format!("--runroot={dir}/run"),
            "--storage-driver=vfs".to_owned(),
        ]
    }

    fn podman(&self, arguments: &[&str]) -> Command {
        let dir = self.0.display();
        let mut podman = Command::new("podman");
        podman
            .args(self.storage())
            .args([
                format!("--tmpdir={dir}/tmp"),
                format!("--network-config-dir={dir}/net"),
            ])
            .args([
                "--runtime=runc",
                "--cgroup-manager=cgroupfs",
                "--events-backend=none",
            ])
            .args(arguments);
        podman
    }

    /// Builds the image, and returns its packed size.
    fn build(&self) -> u64 {
        let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/image.sh"));
        output(
            script
                .arg(process::quorate_binary().unwrap())
                .args([IMAGE, "buildah"])
                .args(self.storage()),
        );
        let archive = self.0.join("image.tar");
        let mut push = Command::new("buildah");
        push.args(self.storage())
            .args([
                "push",
                "--compression-format=zstd",
                "--compression-level=19",
                IMAGE,
            ])
            .arg(format!("oci-archive:{}", archive.display()));
        output(&mut push);
        archive.metadata().unwrap().len()
    }
}

impl Drop for Engine<'_> {
    fn drop(&mut self) {
        let _removed = self.podman(&["rm", "--all", "--force", "--time=0"]).output();
    }
}

fn wait_until_ready(http: &str) {
    wait_for("a ready node", || process::probe(http, "/-/ready").ok());
}

#[test]
#[ignore = "long: make test-long"]
fn three_containers_keep_their_samples_when_one_is_killed() {
    if is_missing("the image", &["buildah", "podman", "runc"]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let engine = Engine(dir.path());
    let packed_bytes = engine.build();
    println!("the image has {packed_bytes} bytes packed");
    assert!(packed_bytes <= MAX_PACKED_BYTES);
    let user = output(&mut engine.podman(&["inspect", "--format={{.Config.User}}", IMAGE]));
    assert_eq!(user.trim(), "7400:7400");

    let nodes = [1, 2, 3].map(|id| (id.to_string(), free_address(), free_address()));
    // Use a host name in `peers`, to check that the resolver of the image's C library works.
    let peers = nodes
        .iter()
        .map(|(id, _, grpc)| format!("{id}={}", grpc.replace("127.0.0.1", "localhost")));
    let peers = peers.collect::<Vec<_>>().join(",");
    for (id, http, grpc) in &nodes {
        let mut run = engine.podman(&[
            "run",
            "--detach",
            "--pull=never",
            "--network=host",
            "--cap-drop=all",
        ]);
        run.args([
            "--read-only",
            "--read-only-tmpfs=false",
            "--ulimit=nofile=4096",
            "--ulimit=nproc=4096",
        ])
        .args([
            &format!("--name=node-{id}"),
            IMAGE,
            "server",
            "--node-id",
            id,
            "--peers",
            &peers,
        ])
        .args(["--http-listen", http, "--grpc-listen", grpc]);
        output(&mut run);
    }
    nodes.iter().for_each(|(_, http, _)| wait_until_ready(http));

    let start_ms = now_ms() - 60_000;
    let write = |node: usize, second: i64| {
        let lines: String = (0..50)
            .map(|job| format!("m{{job=\"{job}\"}} 1 {}\n", start_ms + second * 1_000))
            .collect();
        let url = format!("http://{}/api/v1/import/prometheus", nodes[node].1);
        wait_for("an acknowledgement", || {
            agent()
                .post(&url)
                .send(&lines)
                .ok()
                .filter(|response| response.status().is_success())
        });
    };
    write(0, 0);
    output(&mut engine.podman(&["kill", "node-1"]));
    write(1, 1);
    output(&mut engine.podman(&["wait", "node-1"]));
    output(&mut engine.podman(&["start", "node-1"]));
    wait_until_ready(&nodes[0].1);
    for (_, http, _) in &nodes {
        let found = data(http, "/api/v1/query", &[("query", "sum(count_over_time(m[1h]))")]);
        assert_eq!(found["result"][0]["value"][1], "100");
    }
    let status = [
        "exec",
        "node-2",
        "quorate",
        "cluster",
        "status",
        "--endpoint",
        &nodes[1].2,
    ];
    assert!(output(&mut engine.podman(&status)).contains("leader"));
    output(&mut engine.podman(&["stop", "node-3"]));
    let code = output(&mut engine.podman(&["inspect", "--format={{.State.ExitCode}}", "node-3"]));
    assert_eq!(code.trim(), "0");
}
