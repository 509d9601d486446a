//! Backups, restores and recoveries, with real processes.

mod added_groups;
mod archive;
mod archive_rules;
mod archive_status;
mod archived_records;
mod bucket_faults;
mod buckets;
mod faults;
mod lifecycle;
mod lines;
mod mock_bucket;
mod restore;
mod retention;
mod runbooks;
mod spans;
mod split;
mod tenant;

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::load::TARGETS;
use crate::support::nodes::Nodes;
use crate::support::{data, exposed_metric, float_series, now_ms, remote_write, tsdb_admin, wait_until};

pub(crate) const KEY: &str = "only for tests: 0123456789abcdefghij\n";
/// The number of series of each job. It is large enough for every shard to get some.
const SERIES: u64 = 32;

/// A store, its key, and a configuration file that names both.
struct Store {
    dir: TempDir,
    url: String,
}

impl Store {
    /// Creates a store in a directory. Backups are made only on request.
    fn directory() -> Store {
        let dir = tempfile::tempdir().unwrap();
        let url = dir.path().join("store").display().to_string();
        std::fs::create_dir(&url).unwrap();
        Store::with(dir, url, json!({}))
    }

    /// Creates a store at `url`. `keys` are further keys of the section `store`.
    fn with(dir: TempDir, url: String, mut keys: Value) -> Store {
        let store = Store { dir, url };
        std::fs::write(store.path("key"), KEY).unwrap();
        keys["url"] = json!(store.url);
        keys["key_file"] = json!(store.path("key"));
        let config = json!({"store": keys, "backup": {"interval": "0s"}, "enable_admin_api": true});
        std::fs::write(store.path("quorate.yaml"), config.to_string()).unwrap();
        store
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// The flag with which a node or a command finds the store.
    fn flag(&self) -> String {
        format!("--config={}", self.path("quorate.yaml").display())
    }

    /// Nodes that use the store, and don't run yet.
    fn nodes(&self, flags: &[&str]) -> Nodes {
        let flags = flags.iter().map(ToString::to_string);
        Nodes::new(&Vec::from_iter(flags.chain([self.flag()])))
    }

    /// Restores a backup into a new cluster of `count` nodes.
    fn restore(&self, backup: &str, count: u64) -> Nodes {
        let flags = [format!("--restore-from={}", self.url), format!("--at={backup}")];
        self.nodes(&[&flags[0], &flags[1]])
            .bootstrapped(count, count.min(3))
    }

    /// What `quorate backup list` shows, the oldest first.
    fn backups(&self, nodes: &Nodes) -> Vec<Value> {
        serde_json::from_str(&nodes.run(&format!("backup list --json {}", self.flag()))).unwrap()
    }

    fn newest(&self, nodes: &Nodes) -> String {
        let newest = self.backups(nodes).pop().unwrap();
        newest["backup"].as_str().unwrap().to_owned()
    }

    /// Moves the store's directory to `away`. The thinning that follows a backup would create the directory again, so
    /// this first waits for a backup to another store. That backup runs after any pending thinning, and has no thinning
    /// of its own.
    fn take_away(&self, nodes: &Nodes) {
        let other = Store::directory();
        nodes.run(&format!("backup create --to {}", other.url));
        std::fs::rename(&self.url, self.path("away")).unwrap();
    }

    /// Returns the paths of all objects. This works only for a store in a directory.
    fn objects(&self) -> Vec<PathBuf> {
        let entries = |dir: &Path| std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
        entries(&self.path("store/objects"))
            .flat_map(|group| entries(&group))
            .collect()
    }

    fn largest_object(&self) -> PathBuf {
        let objects = self.objects().into_iter();
        objects.max_by_key(|path| path.metadata().unwrap().len()).unwrap()
    }
}

/// Writes `samples` incompressible samples to each series of a job.
pub(crate) fn write(nodes: &Nodes, node: u64, job: &str, samples: i64) {
    let end_ms = now_ms();
    for instance in 0..SERIES {
        let samples = (end_ms - samples..end_ms).map(|timestamp| (timestamp, rand::random()));
        let labels = [
            ("__name__", "noise"),
            ("job", job),
            ("instance", &instance.to_string()),
        ];
        let one = float_series(&labels, samples);
        // Retry, as a real sender would, because a write can fail while leaders change.
        wait_until("a write", || {
            remote_write(nodes.http(node), vec![one.clone()]).0 == 204
        });
    }
}

/// The value of a query with one series, or 0 if it has none.
pub(crate) fn value(nodes: &Nodes, node: u64, query: &str) -> f64 {
    let found = data(
        nodes.http(node),
        "/api/v1/query",
        &[("query", query), ("read", "linearizable")],
    );
    found["result"][0]["value"][1]
        .as_str()
        .map_or(0.0, |text| text.parse().unwrap())
}

/// How many samples each series of a job has, on average.
pub(crate) fn samples(nodes: &Nodes, node: u64, job: &str) -> f64 {
    value(
        nodes,
        node,
        &format!("sum(count_over_time(noise{{job='{job}'}}[1h]))"),
    ) / SERIES as f64
}

/// Asserts that each series of a [load](crate::support::load::Load) has all rounds up to `acknowledged`, and no gap in
/// any later rounds.
fn assert_rounds(nodes: &Nodes, node: u64, acknowledged: u32) {
    let whole = format!("count(count_over_time(rounds[1h]) == max_over_time(rounds[1h]) >= {acknowledged})");
    assert_eq!(value(nodes, node, &whole), TARGETS as f64, "{whole}");
}

/// Status and text of the response to the deletion of a job's series.
fn delete(nodes: &Nodes, job: &str, no_backup: bool) -> (u16, String) {
    let selector = format!("{{job='{job}'}}");
    let no_backup = no_backup.to_string();
    tsdb_admin(
        nodes.http(1),
        "delete_series",
        &[("match[]", &selector), ("no_backup", &no_backup)],
    )
}

fn metric(nodes: &Nodes, node: u64, name: &str) -> f64 {
    exposed_metric(nodes.http(node), name)
}
