//! Scraping as people use it: commands, discovery, the agent, and the same targets scraped by a real Prometheus.

mod agent;
mod alertmanagers;
mod beside_prometheus;
mod discovery;
mod kubernetes;
mod limits;
mod operator;
mod ownership;
mod providers;

use std::sync::Arc;

use crate::support::commands::said;
use crate::support::{Cluster, assert_contains, data, quorate, wait_for, wait_until};
use parking_lot::Mutex;
use quorate_mocks::{MockServer, Response};
use serde_json::{Value, json};

/// Status, `Content-Type` and body.
type Answer = (u16, &'static str, String);

/// Starts a server on loopback, and returns its address. `answer` gets the path and the whole head of a request.
pub(crate) fn serve(answer: impl Fn(&str, &str) -> Answer + Send + Sync + 'static) -> String {
    let server = MockServer::start(move |request| {
        let (status, kind, body) = answer(request.path(), &request.head());
        Response::new(status, body).header("content-type", kind)
    });
    server.address()
}

/// A cluster of one node, with a temporary folder from which its scrape configurations may read files.
struct Node {
    cluster: Cluster,
    dir: tempfile::TempDir,
}

impl Node {
    fn start(settings: &[(&str, &str)]) -> Node {
        Node::start_in(tempfile::tempdir().unwrap(), settings)
    }

    fn start_in(dir: tempfile::TempDir, settings: &[(&str, &str)]) -> Node {
        let own = [("QUORATE_SCRAPE_FOLDERS", dir.path().to_str().unwrap())];
        Node {
            cluster: Cluster::start_with(&dir.path().join("cluster"), 1, &[settings, &own].concat()),
            dir,
        }
    }

    fn http(&self) -> &str {
        self.cluster.http(0)
    }

    /// Writes a file atomically, so that no reader sees half of it.
    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.dir.path().join("new"), text).unwrap();
        std::fs::rename(self.dir.path().join("new"), self.dir.path().join(name)).unwrap();
    }

    /// Runs a command, and returns what it prints: as `Ok` if it succeeds, and as `Err` otherwise.
    fn run(&self, words: &str) -> Result<String, String> {
        let output = self
            .cluster
            .command(words)
            .current_dir(&self.dir)
            .output()
            .unwrap();
        let said = said(&output);
        if output.status.success() {
            Ok(said)
        } else {
            Err(said)
        }
    }

    fn apply(&self, config: &str) {
        self.write("prometheus.yml", config);
        self.run("scrape apply prometheus.yml").unwrap();
    }

    fn await_words(&self, command: &str, words: &str) {
        wait_for(&format!("{words:?} from {command}"), || {
            std::thread::sleep(std::time::Duration::from_millis(200));
            self.run(command).ok().filter(|said| said.contains(words))
        });
    }
}

fn query(address: &str, query: &str) -> Vec<Value> {
    serde_json::from_value(data(address, "/api/v1/query", &[("query", query)])["result"].take()).unwrap()
}

#[test]
fn a_configuration_is_applied_shown_kept_and_deleted() {
    let target = serve(|_, head| {
        if head.contains("Bearer hush") {
            (200, "text/plain", "answer 42\n".into())
        } else {
            (401, "text/plain", String::new())
        }
    });
    let node = Node::start(&[]);
    let job = |name: &str, keys: &str| {
        format!(
            "scrape_configs:\n- {{job_name: {name}, {keys}, static_configs: [{{targets: ['{target}']}}]}}\n"
        )
    };
    node.write("more.yml", &job("locked_out", "bearer_token_file: token"));
    node.write("token", "wrong");
    let head = "global: {scrape_interval: 1s}\nrule_files: [a]\nscrape_config_files: [mo*.yml]\n";
    node.write(
        "good.yml",
        &format!("{head}{}", job("let_in", "bearer_token: hush")),
    );
    let said = node.run("check scrape good.yml").unwrap();
    assert_contains!(said, "let_in, locked_out", "`rule_files` is ignored");
    node.run("scrape apply good.yml --tenant a").unwrap();
    node.await_words("scrape targets --tenant a --failing --json", "HTTP status 401");
    node.await_words("scrape targets --tenant a", "1 up, 1 down");

    node.write("bad.yml", &job("outside", "bearer_token_file: ../no-such-token"));
    let said = node.run("scrape apply bad.yml --tenant a").unwrap_err();
    assert_contains!(said, "2:42: ", "scrape.folders");
    let said = node.run("scrape show --tenant a").unwrap();
    assert!(said.contains("let_in") && !said.contains("hush"), "{said}");
    assert_contains!(node.run("audit").unwrap(), "scrape");
    assert_contains!(
        node.run("scrape show").unwrap_err(),
        "has no scrape configuration"
    );
    assert!(query(node.http(), "answer").is_empty());

    node.write("token", "hush\n");
    let Node { cluster, dir } = node;
    cluster.stop();
    let node = Node::start_in(dir, &[]);
    node.await_words("query --tenant a answer", "locked_out");
    node.run("scrape delete --tenant a").unwrap();
    node.await_words("query --tenant a absent(up{job='let_in'})", "let_in");
}

#[test]
fn a_plain_body_beyond_the_limit_names_the_setting() {
    let target = serve(|_, _| (200, "text/plain", "\n".repeat(1_025)));
    let node = Node::start(&[]);
    node.apply(&format!(
        "scrape_configs: [{{job_name: j, scrape_interval: 1s, body_size_limit: 1KB, static_configs: [{{targets: ['{target}']}}]}}]"
    ));
    node.await_words(
        "scrape targets --json",
        "longer than 1024 bytes; see body_size_limit",
    );
}

#[test]
fn classic_histograms_are_stored_as_native_ones_and_end() {
    const PAGE: &str = "# TYPE h histogram\nh_bucket{le=\"1\"} 0\nh_bucket{le=\"3\"} 4\nh_sum 8\nh_count 4\n\
                        # TYPE odd histogram\nodd_bucket{le=\"1\"} 2\nodd_count 1\n";
    let target = serve(|_, _| (200, "text/plain", PAGE.into()));
    let node = Node::start(&[]);
    node.apply(&format!(
        "global: {{scrape_interval: 1s, convert_classic_histograms_to_nhcb: true, external_labels: {{a: $CARGO_PKG_NAME}}}}\n\
         scrape_configs: [{{job_name: j, static_configs: [{{targets: ['{target}']}}]}}]"
    ));
    node.await_words("scrape targets", "the histogram odd can't be converted");
    let median = wait_for("the histogram", || {
        query(node.http(), "histogram_quantile(0.5, h) and up == 1").pop()
    });
    assert_eq!(
        (&median["value"][1], &median["metric"]["a"]),
        (&json!("2"), &json!("quorate-node"))
    );
    assert!(query(node.http(), "h_count or h_bucket or odd").is_empty());
    node.run("scrape delete").unwrap();
    wait_until("its stale marker", || query(node.http(), "h").is_empty());
}
