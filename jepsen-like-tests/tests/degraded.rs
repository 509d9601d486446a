//! Tests how nodes behave under faults that kill no process: a lost majority, a full disk, a hanging disk and a clock
//! that jumps. Nodes must report the fault soon, acknowledge nothing that they can't guarantee, and recover without a
//! restart.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use quorate_client::{ReadLevel, Series};
use quorate_jepsen_like_tests::cluster::{self, Node, client_of};
use quorate_jepsen_like_tests::http::{Http, Response};
use quorate_jepsen_like_tests::remote_write::{self, TimeSeries};
use quorate_jepsen_like_tests::report::{say, skip};
use quorate_jepsen_like_tests::server::{Server, start_all};
use quorate_jepsen_like_tests::testbed::{Clock, DiskFault, Testbed, TestbedOptions};
use quorate_jepsen_like_tests::workload::now_ms;
use quorate_jepsen_like_tests::{readback, turn, wait};

const HEAL: Duration = Duration::from_secs(90);
/// The time within which a node must notice a fault. Noticing takes a second or two, or somewhat longer on a busy
/// machine. If the node didn't notice the fault, a request would take the full [`DEADLINE`].
const SOON: Duration = Duration::from_secs(30);
const DEADLINE: Duration = Duration::from_secs(90);
/// The clients' timeout.
const LONG_TIMEOUT: Duration = Duration::from_secs(100);
const SERIES: u64 = 64;
/// The HTTP status of a write that was stored completely.
const STORED: u16 = 204;

fn http(node: &Node) -> Http {
    Http::new(&node.http, LONG_TIMEOUT)
}

/// Writes one sample to each of many series by remote write, so that every shard gets some.
fn write(node: &Node, round: u64) -> Result<Response> {
    let at_ms = now_ms();
    let series = (0..SERIES).map(|number| {
        let instance = format!("i{number}");
        let round = round.to_string();
        let labels = [
            ("__name__", "degraded"),
            ("instance", instance.as_str()),
            ("round", round.as_str()),
        ];
        TimeSeries::new(labels, [(at_ms, number as f64)])
    });
    remote_write::send(&http(node), &remote_write::encode(series.collect())?)
}

fn read(node: &Node, level: &str) -> Result<Response> {
    http(node).get(&format!(
        "/api/v1/query?query=count(degraded)&timeout={}s&read={level}",
        DEADLINE.as_secs()
    ))
}

/// Waits until a write through `node` is stored.
fn stores_again(what: &str, node: &Node, round: u64) -> Result<()> {
    wait::until(what, HEAL, || {
        let response = write(node, round)?;
        ensure!(
            response.status == STORED,
            "{}: {}",
            response.status,
            response.text()
        );
        Ok(())
    })
}

fn count(response: &Response) -> Result<u64> {
    ensure!(response.status == 200, "{}: {}", response.status, response.text());
    let json: serde_json::Value = serde_json::from_slice(&response.body)?;
    let value = json["data"]["result"][0]["value"][1].as_str();
    Ok(value.context("no series")?.parse()?)
}

/// Returns settings that make requests time out after `DEADLINE`, unless the node fails them earlier.
fn deadlines() -> Vec<(String, String)> {
    let keys = ["write.request_timeout", "read.timeout"];
    keys.map(|key| (key.to_owned(), format!("{}s", DEADLINE.as_secs())))
        .to_vec()
}

fn ready(node: &Node) -> Result<Response> {
    http(node).get("/-/ready")
}

/// A leader that loses its majority stays leader, and its followers keep reporting it as their leader. If nodes didn't
/// detect this, every request would wait until its deadline for as long as the majority is down.
#[tokio::test(flavor = "multi_thread")]
async fn a_lone_survivor_says_that_its_majority_is_gone() -> Result<()> {
    let _turn = turn::take()?;
    let directory = tempfile::tempdir()?;
    let mut servers = Server::cluster(3, directory.path())?;
    servers
        .iter_mut()
        .for_each(|server| server.settings.extend(deadlines()));
    let mut processes = start_all(&servers, HEAL)?;
    let survivor = servers.first().context("no node")?.as_node();
    ensure!(write(&survivor, 1)?.status == STORED, "a healthy cluster refused");
    // Only a majority is sure to have the acknowledged writes, and the survivor may not be part of that majority. So
    // wait until all replicas are equal.
    let nodes: Vec<Node> = servers.iter().map(Server::as_node).collect();
    readback::compare_replicas(&nodes, HEAL).await?;

    processes
        .iter_mut()
        .skip(1)
        .try_for_each(|process| process.kill())?;
    let killed = Instant::now();
    // These requests are sent before the node can know that its majority is gone. Both must fail as soon as the node
    // notices, and not only at their deadline.
    let (query, written) = std::thread::scope(|scope| {
        let query = scope.spawn(|| (read(&survivor, "linearizable"), killed.elapsed()));
        let written = scope.spawn(|| (write(&survivor, 2), killed.elapsed()));
        (query.join(), written.join())
    });
    for (what, answered) in [("query", query), ("write", written)] {
        let (response, after) = answered.map_err(|_| anyhow::anyhow!("the {what} panicked"))?;
        let response = response?;
        ensure!(
            response.status == 503 && after < SOON,
            "the {what}: {} after {after:?}: {}",
            response.status,
            response.text()
        );
    }
    wait::until("the survivor not to be ready", SOON, || {
        let response = ready(&survivor)?;
        ensure!(response.status == 503, "{}", response.status);
        Ok(())
    })?;
    let unready = killed.elapsed();
    // By now the node knows that its majority is gone, so requests fail at once.
    let mut slowest = Duration::ZERO;
    for _ in 0..10 {
        for ask in [read(&survivor, "linearizable"), write(&survivor, 3)] {
            let response = ask?;
            ensure!(response.status == 503, "{}: {}", response.status, response.text());
            ensure!(response.text().contains("majority"), "{}", response.text());
        }
        let started = Instant::now();
        read(&survivor, "linearizable")?;
        slowest = slowest.max(started.elapsed());
    }
    ensure!(slowest < SOON, "{slowest:?} for a known answer");
    ensure!(
        count(&read(&survivor, "local")?)? >= SERIES,
        "what it holds can't be read"
    );
    ensure!(
        http(&survivor).figure("quorate_group_quorum_lost")? > 0.0,
        "/metrics says nothing"
    );

    let back = servers.get(1).context("no second node")?;
    *processes.get_mut(1).context("no second node")? = back.start()?;
    cluster::await_ready(&survivor.http, HEAL)?;
    stores_again("writes after the return of a majority", &survivor, 4)?;
    let all = count(&read(&survivor, "linearizable")?)?;
    // A write that got an error may still be stored, because its outcome was unknown. An acknowledged write must be
    // stored.
    ensure!(all >= 2 * SERIES, "{all} series of at least {}", 2 * SERIES);
    say(format_args!(
        "degraded: not ready {unready:.1?} after the loss of the majority, a 503 takes {slowest:.0?}"
    ));
    Ok(())
}

/// A node whose free disk space is below its reserve accepts no entries, so its replicas fall behind. A linearizable
/// read must then go to another replica instead of waiting for the local one. If all disks are below the reserve, new
/// leaders must still be able to commit the empty entry that begins their term, because until then they have no read
/// index.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn a_node_below_its_disk_reserve_reads_on_and_recovers() -> Result<()> {
    let _turn = turn::take()?;
    if let Some(missing) = Testbed::missing() {
        skip("disk reserve", missing);
        return Ok(());
    }
    let mut settings = deadlines();
    settings.push(("disk_reserve_bytes".into(), "128MiB".into()));
    let testbed = Testbed::start(TestbedOptions {
        disk_mib: 512,
        settings,
        ..TestbedOptions::default()
    })?;
    let nodes = testbed.nodes();
    nodes
        .iter()
        .try_for_each(|node| cluster::await_ready(&node.http, HEAL))?;
    let first = nodes.first().context("no node")?;
    ensure!(write(first, 1)?.status == STORED, "a healthy cluster refused");

    // First, the disk of one node is filled. The other nodes take over its leaderships, and its clients are affected
    // only briefly.
    testbed.fill_disk(first.id, 64 << 20)?;
    let low = |node: &Node| http(node).figure("quorate_disk_reserve_reached");
    wait::until("the reserve to be reached", SOON, || {
        ensure!(low(first)? == 1.0, "not yet");
        Ok(())
    })?;
    wait::until("leaders to have moved", HEAL, || {
        let led = http(first).figure("quorate_group_leads")?;
        ensure!(led == 0.0, "{led} groups are led by the full node");
        Ok(())
    })?;
    ensure!(
        write(first, 2)?.status == STORED,
        "the others have space and were not asked"
    );
    // The full node accepts no entries and so falls behind. It has to get the missing data from another node.
    let found = count(&read(first, "linearizable")?)?;
    ensure!(found == 2 * SERIES, "{found} series");

    // Then the disks of all nodes are filled. The nodes refuse writes, but still answer reads.
    for node in nodes.iter().skip(1) {
        testbed.fill_disk(node.id, 64 << 20)?;
        wait::until("the reserve to be reached", SOON, || {
            ensure!(low(node)? == 1.0, "not yet");
            Ok(())
        })?;
    }
    let started = Instant::now();
    let refused = write(first, 3)?;
    ensure!(
        refused.status == 503 && started.elapsed() < SOON,
        "{} after {:?}: {}",
        refused.status,
        started.elapsed(),
        refused.text()
    );
    for node in &nodes {
        let found = count(&read(node, "local")?)?;
        ensure!(found >= SERIES, "node {}: {found}", node.id);
    }
    // Reads also have to work with leaders that were elected while the disks were full, so the entry that begins their
    // term has to be accepted.
    let leader = nodes.get(1).context("no second node")?;
    testbed.kill(leader.id)?;
    testbed.start_node(leader.id)?;
    for node in &nodes {
        wait::until("a linearizable read of all nodes without space", HEAL, || {
            let found = count(&read(node, "linearizable")?)?;
            ensure!(found >= 2 * SERIES, "node {}: {found}", node.id);
            Ok(())
        })?;
    }

    nodes.iter().try_for_each(|node| testbed.free_disk(node.id))?;
    stores_again("writes with space again", first, 4)?;
    readback::compare_replicas(&nodes, HEAL).await?;
    testbed.stop()
}

/// Followers can commit entries even if their leader's disk hangs. Without a leadership transfer, that leader would
/// keep leading until it has to store a vote, and all requests to it would block.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn a_node_whose_disk_hangs_hands_over_and_recovers() -> Result<()> {
    let _turn = turn::take()?;
    if let Some(missing) = Testbed::missing() {
        skip("hung disk", missing);
        return Ok(());
    }
    let testbed = Testbed::start(TestbedOptions {
        settings: vec![("raft.disk_stall_timeout".into(), "2s".into())],
        ..TestbedOptions::default()
    })?;
    let nodes = testbed.nodes();
    nodes
        .iter()
        .try_for_each(|node| cluster::await_ready(&node.http, HEAL))?;
    let [victim, other, _] = nodes.as_slice() else {
        anyhow::bail!("{} nodes", nodes.len())
    };
    ensure!(write(other, 1)?.status == STORED, "a healthy cluster refused");
    wait::until("the victim to lead something", HEAL, || {
        ensure!(http(victim).figure("quorate_group_leads")? > 0.0, "not yet");
        Ok(())
    })?;

    testbed.disk_fault(victim.id, DiskFault::Hang)?;
    let hung = Instant::now();
    // A node notices that its disk hangs only when it writes. Until the cluster has adapted, responses must be 2xx or
    // 503.
    wait::until("writes without the hung disk", HEAL, || {
        let response = write(other, 2)?;
        ensure!(matches!(response.status, STORED | 503), "{}", response.status);
        ensure!(response.status == STORED, "{}", response.text());
        Ok(())
    })?;
    wait::until("the stall to be noticed", HEAL, || {
        // Any write to the victim's log makes it notice the stall.
        write(other, 3)?;
        ensure!(http(victim).figure("quorate_disk_stalled")? == 1.0, "not yet");
        Ok(())
    })?;
    wait::until("the victim not to be ready", SOON, || {
        let response = ready(victim)?;
        ensure!(
            response.status == 503 && response.text().contains("disk"),
            "{}",
            response.text()
        );
        Ok(())
    })?;
    let client = client_of(other)?.with_timeout(LONG_TIMEOUT);
    wait::until_async("leaders to have moved", HEAL, async || {
        let groups = client.status().await?.groups;
        let led = groups.iter().filter(|group| group.leader_node == Some(victim.id));
        ensure!(led.count() == 0, "some are led by the victim");
        Ok(())
    })
    .await?;
    let moved = hung.elapsed();
    // Writes work through every node, even through the one whose disk hangs.
    for node in [other, victim] {
        stores_again("writes by way of every node", node, 4)?;
    }
    let stored = count(&read(other, "linearizable")?)?;

    testbed.disk_fault(victim.id, DiskFault::None)?;
    cluster::await_ready(&victim.http, HEAL)?;
    ensure!(testbed.is_running(victim.id), "it was not to die of this");
    ensure!(
        count(&read(victim, "linearizable")?)? == stored,
        "it has not caught up"
    );
    readback::compare_replicas(&nodes, HEAL).await?;
    say(format_args!(
        "degraded: every leader had left a hung disk after {moved:.1?}"
    ));
    testbed.stop()
}

/// A leader whose clock jumps a year ahead must not stamp any entry with that time. Everything in its shards would then
/// be beyond the retention, and hidden.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn a_clock_that_jumps_does_not_hide_what_is_stored() -> Result<()> {
    let _turn = turn::take()?;
    if let Some(missing) = Testbed::missing() {
        skip("clock jump", missing);
        return Ok(());
    }
    let testbed = Testbed::start(TestbedOptions::default())?;
    let nodes = testbed.nodes();
    nodes
        .iter()
        .try_for_each(|node| cluster::await_ready(&node.http, HEAL))?;
    let client = cluster::client_of_all(&nodes).timeout(LONG_TIMEOUT).connect()?;
    let sample = |round: u64, number: u64| {
        let series = Series::new("degraded").label("instance", format!("i{number}"));
        series
            .label("round", round.to_string())
            .sample(now_ms(), number as f64)
    };
    let batch = |round: u64| {
        (0..SERIES)
            .map(|number| sample(round, number))
            .collect::<Vec<_>>()
    };
    client.write(batch(0)).await?;
    for (rounds, victim) in (1..).zip(&nodes) {
        let year = Clock {
            offset_ms: 365 * 86_400_000,
            ..Clock::TRUE
        };
        // Keep writing, so that a batch coincides with the jump.
        for round in 0..20 {
            if round == 5 {
                testbed.clock(victim.id, year)?;
            }
            let _answer = write(victim, 1_000 * rounds + round)?;
        }
        testbed.clock(victim.id, Clock::TRUE)?;
        wait::until_async("every shard to take writes", HEAL, async || {
            let written = client.write(batch(rounds)).await?;
            ensure!(
                written.rejections.is_empty(),
                "refused permanently: {:?}",
                written.rejections
            );
            Ok(())
        })
        .await?;
    }
    for node in &nodes {
        let found = client_of(node)?
            .with_timeout(LONG_TIMEOUT)
            .read("degraded{round=\"0\"}", 0, i64::MAX / 2, ReadLevel::Linearizable)
            .await?;
        ensure!(
            found.series.len() as u64 == SERIES,
            "node {}: {} of {SERIES} acknowledged series",
            node.id,
            found.series.len()
        );
    }
    readback::compare_replicas(&nodes, HEAL).await?;
    testbed.stop()
}
