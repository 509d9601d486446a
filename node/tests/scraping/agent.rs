//! Tests `quorate agent` during and after a time in which no node accepts its samples.

use std::process::Stdio;

use quorate_test_support::process::KillOnDrop;

use super::*;
use crate::support::wait_until;

#[test]
fn what_a_killed_agent_has_buffered_arrives() {
    let server = serve(|path, _| match path {
        "/metrics" => (200, "text/plain", "page 1".into()),
        // Respond like a proxy that requires HTTPS. The agent must not take this 400 as a refusal of the samples.
        _ => (
            400,
            "text/plain",
            "Client sent an HTTP request to an HTTPS server.".into(),
        ),
    });
    let node = Node::start(&[]);
    node.write("jobs.yml", &format!("alerting: {{alertmanagers: [{{api_version: v1}}]}}\nscrape_configs: [{{job_name: j, scrape_interval: 1s, static_configs: [{{targets: ['{server}']}}]}}]"));
    let start = |flags: String| {
        let words = format!("agent --buffer-dir buffer --interval 1h --instance here {flags}");
        KillOnDrop(
            quorate()
                .args(words.split(' '))
                .current_dir(&node.dir)
                .stderr(Stdio::null())
                .spawn()
                .unwrap(),
        )
    };
    let files = || std::fs::read_dir(node.dir.path().join("buffer")).map_or(0, Iterator::count);
    let agent = start(format!("--url http://{server} --scrape jobs.yml"));
    // Seven files prove that at least two scrapes are buffered. One file is the lock, one holds the host's metrics, and
    // one may be unfinished. That leaves four files, and a scrape takes at most two.
    wait_until("a filled buffer", || files() >= 7);
    drop(agent);

    let _agent = start(format!("--url http://{server},http://{} --no-host", node.http()));
    wait_until("an empty buffer", || files() == 1);
    for holds in [
        "count_over_time(up{job='j'}[1h]) >= 2",
        "count_over_time(page[1h]) == sum_over_time(up[1h])",
        "node_load1{job='node', instance='here'}",
    ] {
        assert_eq!(query(node.http(), holds).len(), 1, "{holds}");
    }
}
