//! A `Site` that runs real processes with certificates. A disk is mounted by a symbolic link.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use quorate_cluster::{ClusterInstance, Identity};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::site::{Disk, Keys, Series, Site};
use super::steps::Sequence;
use crate::support::nodes::{Nodes, Outcome};
use crate::support::{wait_for, wait_until};

/// A node that isn't ready after this time is assumed to be waiting for something. The time is long enough for a node
/// to rejoin and catch up.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);
/// The messages of temporary refusals by `quorate cluster recover`.
const NOT_YET: [&str; 3] = ["still answers", "has not opened", "is starting"];

pub(super) struct Processes {
    nodes: Nodes,
    dir: TempDir,
    count: u64,
    replication_factor: u32,
    /// The number of CAs that were created so far.
    cas: u32,
}

fn series_in(text: &str) -> Series {
    let number = |rest: &str| rest.split('"').next()?.parse::<u32>().ok();
    let numbers = text.split("series_").filter_map(number);
    numbers.fold(0, |all, number| all | 1 << number)
}

impl Processes {
    pub(super) fn new(sequence: &Sequence) -> Processes {
        let mut site = Processes {
            nodes: Nodes::new(&[]),
            dir: tempfile::tempdir().unwrap(),
            count: sequence.nodes,
            replication_factor: sequence.replication_factor,
            cas: 0,
        };
        fs::create_dir(site.path("store")).unwrap();
        let store = json!({"url": site.path("store"), "encrypt": false});
        let backup = json!({"interval": "5s", "keep_hourly": 1, "keep_daily": 1, "keep_weekly": 0});
        fs::write(
            site.path("quorate.yaml"),
            json!({"store": store, "backup": backup}).to_string(),
        )
        .unwrap();
        site.renew_ca(None);
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn config(&self) -> String {
        format!("--config={}", self.path("quorate.yaml").display())
    }

    fn disk(&self, disk: Disk) -> PathBuf {
        self.path(&format!("disk-{disk}"))
    }

    fn mount(&self, node: u64, disk: Disk) {
        fs::create_dir_all(self.disk(disk)).unwrap();
        let mount_point = self.nodes.data_dir(node);
        if mount_point.is_symlink() {
            fs::remove_file(&mount_point).unwrap();
        }
        std::os::unix::fs::symlink(self.disk(disk), mount_point).unwrap();
    }

    fn at(&self, node: u64, line: &str) -> Outcome {
        self.nodes
            .try_run(&format!("{line} --endpoint={}", self.nodes.grpc(node)))
    }

    fn becomes_ready(&mut self, node: u64) -> bool {
        self.settle();
        self.is_ready(node)
    }

    /// Runs `quorate cluster recover`, and follows the advice in its refusals.
    fn try_recover(&mut self, node: u64, lost: &[u64], mut flags: &str) -> bool {
        let mut lost = lost.to_vec();
        wait_for("the end of a recovery", || {
            let names = Vec::from_iter(lost.iter().map(|node| format!(" --lost={node}")));
            let Outcome {
                is_success,
                stdout,
                stderr,
            } = self.at(node, &format!("cluster recover{}{flags}", names.concat()));
            let listed = lost.len();
            lost.retain(|node| !stderr.contains(&format!("node {node} is not a member")));
            if stderr.contains("give up that data with --no-backup") {
                flags = " --yes --no-backup";
                return None;
            }
            assert!(
                is_success || !stderr.contains("has stored the plan"),
                "{stdout}{stderr}"
            );
            let is_early = lost.len() < listed || NOT_YET.iter().any(|refusal| stderr.contains(refusal));
            // A node that waits to rejoin never finishes starting, so don't retry in that case.
            let waits = self
                .nodes
                .readiness(node)
                .is_some_and(|(_, why)| why.contains("cluster: "));
            (is_success || !is_early || waits)
                .then_some(is_success && !stdout.contains("An earlier recovery"))
        })
    }
}

impl Site for Processes {
    fn start(&mut self, node: u64, disk: Disk, keys: &Keys) {
        self.mount(node, disk);
        let mut flags = vec![
            self.config(),
            format!("--node-id={node}"),
            format!("--allow-bootstrap={}", keys.allows_bootstrap),
            format!(
                "--certificates-dir={}",
                self.path(&format!("ca-{}/node-{node}", self.cas)).display()
            ),
            format!("--replication-factor={}", self.replication_factor),
            "--shards=2".into(),
        ];
        let list =
            |name: &dyn Fn(u64) -> String| Vec::from_iter((1..=keys.initial_members).map(name)).join(",");
        flags.push(if node <= keys.initial_members {
            format!(
                "--peers={}",
                list(&|peer| format!("{peer}={}", self.nodes.grpc(peer)))
            )
        } else {
            format!("--join={}", list(&|peer| self.nodes.grpc(peer).to_owned()))
        });
        if let Some(backup) = &keys.restore {
            flags.extend([
                format!("--restore-from={}", self.path("store").display()),
                format!("--at={backup}"),
            ]);
        }
        self.nodes.start(node, &flags);
    }

    fn stop(&mut self, node: u64) {
        if self.nodes.is_running(node) {
            self.nodes.kill(node);
        }
    }

    fn is_running(&mut self, node: u64) -> bool {
        self.nodes.is_running(node)
    }

    fn is_ready(&mut self, node: u64) -> bool {
        self.nodes.readiness(node).is_some_and(|(is_ready, _)| is_ready)
    }

    fn settle(&mut self) {
        let began = Instant::now();
        wait_until("the nodes to settle", || {
            let is_settled = (1..=self.count).all(|node| !self.is_running(node) || self.is_ready(node));
            is_settled || began.elapsed() > SETTLE_TIMEOUT
        });
    }

    fn await_that(&mut self, what: &str, mut holds: impl FnMut(&mut Self) -> bool) {
        wait_until(what, || holds(self));
    }

    fn identity(&self, disk: Disk) -> Option<(ClusterInstance, u64)> {
        // Retry, because a running node may have written only one of the identity's two files so far.
        let identity = wait_for("a readable identity", || Identity::read(&self.disk(disk), 0).ok())?;
        Some((identity.member_of(), identity.meta_replica?))
    }

    fn keep_cluster(&mut self, disk: Disk) {
        let file = self.disk(disk).join("YIELDED");
        if file.exists() {
            std::fs::remove_file(file).unwrap();
        }
    }

    fn write(&mut self, node: u64, series: Series) -> bool {
        let lines: String = (0..Series::BITS)
            .filter(|number| series >> number & 1 == 1)
            .map(|number| format!("kept{{instance=\"series_{number}\"}} 1\n"))
            .collect();
        fs::write(self.path("samples"), lines).unwrap();
        let line = format!("write --timeout=2s --endpoint={}", self.nodes.grpc(node));
        let mut write = self.nodes.command(&line);
        write.stdin(fs::File::open(self.path("samples")).unwrap());
        write.output().unwrap().status.success()
    }

    fn query(&mut self, node: u64) -> Option<Series> {
        let found = self.at(node, "query kept[1d] --json --read=linearizable --timeout=1s");
        found.is_success.then(|| series_in(&found.stdout))
    }

    fn recover(&mut self, node: u64, lost: &[u64]) -> bool {
        self.try_recover(node, lost, " --yes")
    }

    fn back_up(&mut self, node: u64, takes_over: bool) -> bool {
        // Skip the backup if the node isn't ready, because a backup would wait for groups without a quorum.
        if !self.is_ready(node) {
            return false;
        }
        if takes_over {
            self.at(node, "cluster resume");
        }
        self.at(
            node,
            if takes_over {
                "backup create --take-over"
            } else {
                "backup create"
            },
        )
        .is_success
    }

    fn backups(&mut self) -> Vec<String> {
        let listed = self.nodes.run(&format!("backup list --json {}", self.config()));
        let listed: Vec<Value> = serde_json::from_str(&listed).unwrap();
        let kept = listed.iter().filter(|backup| backup["state"] != "thinned");
        kept.map(|backup| backup["backup"].as_str().unwrap().to_owned())
            .collect()
    }

    /// Does nothing, because the schedule makes and thins backups all the time.
    fn pass_hours(&mut self, _: i64) {}

    fn renew_ca(&mut self, cluster_id: Option<&str>) {
        self.cas += 1;
        let out = self.path(&format!("ca-{}", self.cas));
        let hosts = Vec::from_iter((1..=self.count).map(|node| format!("{node}=127.0.0.1"))).join(",");
        let id = cluster_id
            .map(|id| format!(" --cluster-id={id}"))
            .unwrap_or_default();
        self.nodes.run(&format!(
            "cert init --days=3650 --nodes={hosts} --out={}{id}",
            out.display()
        ));
        self.nodes.certificates = Some(out.join("admin"));
    }

    fn set_clock(&mut self, error_years: i64) {
        self.nodes.set_clock(error_years * 365);
    }

    fn export_backup(&mut self, backup: &str) -> Series {
        let file = self.path(backup);
        let config = self.config();
        // A failure is ignored, because the command fails if the backup has no such series.
        self.nodes.try_run(&format!(
            "backup export {config} --at={backup} --match=kept --openmetrics={}",
            file.display()
        ));
        series_in(&fs::read_to_string(file).unwrap_or_default())
    }

    fn export_disk(&mut self, node: u64, disk: Disk) -> Series {
        self.mount(node, disk);
        self.nodes.certificates = None;
        // A failure is ignored, because the command fails if no start with this directory has ever been refused.
        self.nodes
            .try_run(&format!("accept-rollback {}", self.disk(disk).display()));
        self.nodes.start(
            node,
            &[format!("--node-id={node}"), "--replication-factor=1".into()],
        );
        let others = Vec::from_iter((1..=self.count).filter(|other| *other != node));
        wait_for("the start of a node", || self.nodes.readiness(node));
        let has_recovered = self.try_recover(node, &others, " --yes --no-backup");
        let is_ready = self.becomes_ready(node);
        let mut series = 0;
        // `has_recovered` is false in two cases. Either the directory was never filled, and there is no data to query.
        // Or the node was the sole survivor of an earlier recovery, in which case it becomes ready by itself and can be
        // queried.
        if has_recovered || is_ready {
            series = wait_for("the series of a disk", || self.query(node));
        }
        self.stop(node);
        series
    }
}
