//! Injects every fault that a testbed offers into real nodes. Each must take effect, be seen by the node, and end when
//! it should. `testbed_wire.rs` and `testbed_disks.rs` test the network and the disks without nodes.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use quorate_client::{ReadLevel, Series};
use quorate_jepsen_like_tests::cluster::{await_ready, client_of, client_of_all};
use quorate_jepsen_like_tests::http::Http;
use quorate_jepsen_like_tests::process::{self, Process};
use quorate_jepsen_like_tests::report::{say, skip};
use quorate_jepsen_like_tests::testbed::{
    Clock, DiskFault, Disturbance, Peer, Rot, Tear, Testbed, TestbedOptions, Wal, Wire,
};
use quorate_jepsen_like_tests::workload::now_ms;
use quorate_jepsen_like_tests::{readback, turn, wait};

const HEAL: Duration = Duration::from_secs(60);
/// A node that could respond would have done so within this time.
const NEVER: Duration = Duration::from_millis(500);

/// Starts a testbed, and waits until its nodes are ready. If this machine can't run one, it reports the test as skipped
/// and returns `None`.
fn testbed(options: TestbedOptions) -> Result<Option<(turn::Turn, Testbed)>> {
    if let Some(missing) = Testbed::missing() {
        skip("testbed", missing);
        return Ok(None);
    }
    let turn = turn::take()?;
    let testbed = Testbed::start(options)?;
    all_ready(&testbed)?;
    Ok(Some((turn, testbed)))
}

fn all_ready(testbed: &Testbed) -> Result<()> {
    testbed.ids().into_iter().try_for_each(|id| ready(testbed, id))
}

fn ready(testbed: &Testbed, id: u64) -> Result<()> {
    await_ready(&http(testbed, id)?, HEAL).with_context(|| testbed.logs())
}

fn http(testbed: &Testbed, id: u64) -> Result<String> {
    let nodes = testbed.nodes();
    let node = nodes.into_iter().find(|node| node.id == id);
    Ok(node.context("no such node")?.http)
}

/// Starts the nodes that are down.
fn start_all(testbed: &Testbed) -> Result<()> {
    let down = testbed.ids().into_iter().filter(|id| !testbed.is_running(*id));
    down.into_iter().try_for_each(|id| testbed.start_node(id))?;
    all_ready(testbed)
}

/// Writes a sample to each of 100 series through any node that takes it.
async fn write(testbed: &Testbed, run: &str) -> Result<()> {
    let client = client_of_all(&testbed.nodes())
        .timeout(HEAL)
        .attempt_timeout(Duration::from_secs(2))
        .connect()?;
    let at_ms = now_ms();
    let series = |number: u64| {
        let series = Series::new("survivor").label("run", run);
        series
            .label("instance", format!("i{number}"))
            .sample(at_ms, number as f64)
    };
    let result = client.write((0..100).map(series).collect()).await?;
    ensure!(
        result.samples_stored + result.samples_duplicate == 100,
        "{result:?}"
    );
    Ok(())
}

/// Returns how many of the samples with the label `run` a node returns.
async fn count(testbed: &Testbed, id: u64, run: &str, limit: Duration) -> Result<usize> {
    let nodes = testbed.nodes();
    let node = nodes.iter().find(|node| node.id == id).context("no such node")?;
    let selector = format!("survivor{{run=\"{run}\"}}");
    let client = client_of(node)?.with_timeout(limit);
    let response = client
        .read(&selector, 0, i64::MAX / 2, ReadLevel::Linearizable)
        .await?;
    Ok(response.series.iter().map(|series| series.values.len()).sum())
}

fn cut_off(id: u64, testbed: &Testbed) -> Vec<(Peer, Peer)> {
    let others = testbed
        .ids()
        .into_iter()
        .filter(|other| *other != id)
        .map(Peer::Node);
    others
        .flat_map(|other| [(Peer::Node(id), other), (other, Peer::Node(id))])
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn a_node_that_is_cut_off_or_paused_promises_nothing() -> Result<()> {
    let Some((_turn, testbed)) = testbed(TestbedOptions::default())? else {
        return Ok(());
    };
    write(&testbed, "before").await?;
    testbed.cut(&cut_off(1, &testbed))?;
    write(&testbed, "while cut").await?;
    // Clients can reach the node, but it can't reach a majority, so the read must fail.
    let response = count(&testbed, 1, "while cut", Duration::from_secs(1)).await;
    ensure!(response.is_err(), "a node without a majority read {response:?}");
    testbed.heal_network()?;
    wait::until_async("the healed node to read", HEAL, async || {
        ensure!(
            count(&testbed, 1, "while cut", HEAL).await? == 100,
            "something is missing"
        );
        Ok(())
    })
    .await?;

    testbed.pause(2)?;
    let silent = Http::new(&http(&testbed, 2)?, NEVER).get("/-/ready");
    ensure!(silent.is_err(), "a paused node answered {silent:?}");
    ensure!(testbed.is_running(2), "a paused node is no dead one");
    write(&testbed, "while paused").await?;
    testbed.resume(2)?;
    ready(&testbed, 2)?;
    ensure!(
        count(&testbed, 2, "while paused", HEAL).await? == 100,
        "something is missing"
    );

    testbed.cut(&[(Peer::Clients, Peer::Node(3))])?;
    let cut = Http::new(&http(&testbed, 3)?, NEVER).get("/-/ready");
    ensure!(cut.is_err(), "a client got through the cut: {cut:?}");
    testbed.heal_network()?;
    ready(&testbed, 3)?;
    testbed.stop()
}

#[tokio::test(flavor = "multi_thread")]
async fn power_cuts_show_whether_nodes_sync() -> Result<()> {
    let Some((_turn, testbed)) = testbed(TestbedOptions::default())? else {
        return Ok(());
    };
    write(&testbed, "synced").await?;
    let began = Instant::now();
    testbed.power_cut(&testbed.ids())?;
    let took = began.elapsed();
    ensure!(
        testbed.exit_of(1).as_deref() == Some("killed (SIGKILL)"),
        "{:?}",
        testbed.exit_of(1)
    );
    start_all(&testbed)?;
    ensure!(
        count(&testbed, 1, "synced", HEAL).await? == 100,
        "synced samples are lost"
    );

    // Now repeat that with disks that only pretend to sync, which looks like a node that forgot to sync.
    for id in testbed.ids() {
        testbed.disk_fault(id, DiskFault::FsyncLies)?;
    }
    write(&testbed, "not synced").await?;
    // Only two nodes are required to have skipped a sync by now, because the third may be a spare, which syncs later.
    let skipped = testbed
        .ids()
        .into_iter()
        .map(|id| Ok(testbed.faked(id)?.syncs_skipped));
    let skipped: Vec<_> = skipped.collect::<Result<_>>()?;
    ensure!(
        skipped.iter().filter(|syncs| **syncs > 0).count() >= 2,
        "no majority skipped a sync: {skipped:?}"
    );
    testbed.power_cut(&testbed.ids())?;
    for id in testbed.ids() {
        testbed.disk_fault(id, DiskFault::None)?;
    }
    start_all(&testbed)?;
    let left = count(&testbed, 1, "not synced", HEAL).await?;
    say(format_args!(
        "testbed: power of three nodes cut in {took:.0?}; of 100 acknowledged samples 100 are left, {left} with {skipped:?} syncs skipped"
    ));
    ensure!(left < 100, "the missing syncs were not seen");
    ensure!(
        count(&testbed, 1, "synced", HEAL).await? == 100,
        "synced samples are lost"
    );
    testbed.stop()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn shards_find_leaders_though_a_sync_takes_longer_than_an_election() -> Result<()> {
    let Some((_turn, testbed)) = testbed(TestbedOptions::default())? else {
        return Ok(());
    };
    write(&testbed, "before").await?;
    for id in [2, 3] {
        testbed.disk_fault(id, DiskFault::Slow { ms: 300 })?;
    }
    testbed.kill(1)?;
    let began = Instant::now();
    write(&testbed, "slow").await.with_context(|| testbed.logs())?;
    say(format_args!(
        "testbed: with syncs of 300 ms, all shards took writes {:.1?} after a kill",
        began.elapsed()
    ));
    for id in [2, 3] {
        testbed.disk_fault(id, DiskFault::None)?;
    }
    start_all(&testbed)?;
    ensure!(
        count(&testbed, 1, "slow", HEAL).await? == 100,
        "something is missing"
    );
    testbed.stop()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn failing_disks_are_seen_by_nodes() -> Result<()> {
    let Some((_turn, testbed)) = testbed(TestbedOptions::default())? else {
        return Ok(());
    };
    testbed.disk_fault(1, DiskFault::FsyncEioOnce)?;
    write(&testbed, "eio").await?;
    let exit = testbed.await_exit(1, HEAL).context("a node went on after EIO")?;
    ensure!(exit.contains("SIGABRT"), "a node answered EIO with: {exit}");
    ensure!(testbed.faked(1)?.syncs_failed == 1, "{:?}", testbed.faked(1)?);
    // The fault affected only one sync, so the node can be started without healing its disk.
    start_all(&testbed)?;
    ensure!(
        count(&testbed, 1, "eio", HEAL).await? == 100,
        "something is missing"
    );

    for id in testbed.ids() {
        testbed.disk_fault(id, DiskFault::Slow { ms: 200 })?;
    }
    let began = Instant::now();
    write(&testbed, "slow").await?;
    let slow = began.elapsed();
    ensure!(slow >= Duration::from_millis(200), "a slow write took {slow:?}");
    for id in testbed.ids() {
        testbed.disk_fault(id, DiskFault::None)?;
    }
    testbed.disk_fault(2, DiskFault::Hang)?;
    let delayed = testbed.faked(2)?.syncs_delayed;
    write(&testbed, "hung").await?;
    wait::until("a sync to hang", HEAL, || {
        ensure!(testbed.faked(2)?.syncs_delayed > delayed, "none does");
        Ok(())
    })?;
    testbed.disk_fault(2, DiskFault::None)?;
    let began = Instant::now();
    ensure!(
        count(&testbed, 2, "hung", HEAL).await? == 100,
        "something is missing"
    );
    say(format_args!(
        "testbed: a write with syncs that take 200 ms more took {slow:.0?}; a disk that had hung was back after {:.0?}",
        began.elapsed()
    ));

    for fault in [
        DiskFault::WriteNoSpace,
        DiskFault::WriteEio,
        DiskFault::SlowWrites { ms: 20 },
    ] {
        testbed.disk_fault(3, fault)?;
        let before = testbed.faked(3)?;
        let run = format!("{fault:?}").replace(['{', '}'], "");
        write(&testbed, &run).await?;
        wait::until("a write to be faked", HEAL, || {
            let now = testbed.faked(3)?;
            ensure!(
                (now.writes_failed, now.writes_delayed) != (before.writes_failed, before.writes_delayed),
                "none is"
            );
            Ok(())
        })?;
        let slow = matches!(fault, DiskFault::SlowWrites { .. });
        // After a failed write, the node's log has a hole, so the node must exit. Slow writes don't make it exit.
        let exit = (!slow)
            .then(|| testbed.await_exit(3, HEAL))
            .transpose()
            .with_context(|| run.clone())?;
        say(format_args!(
            "testbed: {run}: {}",
            exit.as_deref().unwrap_or("runs")
        ));
        testbed.disk_fault(3, DiskFault::None)?;
        start_all(&testbed)?;
        ensure!(
            count(&testbed, 3, &run, HEAL).await? == 100,
            "something is missing after {run}"
        );
    }

    testbed.fill_disk(3, 0)?;
    write(&testbed, "full").await?;
    testbed.free_disk(3)?;
    say(format_args!(
        "testbed: a node with a full disk: {}",
        testbed.exit_of(3).unwrap_or_else(|| "runs".to_owned())
    ));
    start_all(&testbed)?;
    ensure!(
        count(&testbed, 3, "full", HEAL).await? == 100,
        "something is missing"
    );
    testbed.stop()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn damaged_and_lost_disks_are_noticed() -> Result<()> {
    let Some((_turn, testbed)) = testbed(TestbedOptions::default())? else {
        return Ok(());
    };
    write(&testbed, "kept").await?;
    let tears = [Tear::Short { bytes: 64 }, Tear::Zeros { bytes: 64 }, Tear::Hole];
    for (wal, tear) in tears
        .into_iter()
        .flat_map(|tear| [(Wal::Journal, tear), (Wal::Database, tear)])
    {
        testbed.kill(1)?;
        say(format_args!("testbed: {}", testbed.tear_log_tail(1, wal, tear)?));
        testbed.start_node(1)?;
        ready(&testbed, 1)?;
        ensure!(
            count(&testbed, 1, "kept", HEAL).await? == 100,
            "something is missing"
        );
    }

    testbed.kill(1)?;
    let rotten = testbed.rot(1, Rot::Manifest, 1)?;
    testbed.start_node(1)?;
    let exit = testbed
        .await_exit(1, HEAL)
        .context("a node runs with a rotten manifest")?;
    say(format_args!("testbed: {rotten}: {exit}"));

    testbed.wipe(1)?;
    testbed.start_node(1)?;
    ready(&testbed, 1)?;
    readback::compare_replicas(&testbed.nodes(), HEAL).await?;
    ensure!(
        count(&testbed, 1, "kept", HEAL).await? == 100,
        "something is missing"
    );
    testbed.stop()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn clocks_and_resources_of_a_node_alone_change() -> Result<()> {
    let Some((_turn, testbed)) = testbed(TestbedOptions::default())? else {
        return Ok(());
    };
    // Returns the number of seconds by which a node's clock, as queries see it, is ahead of the test's clock.
    let ahead_s = |id| -> Result<f64> {
        let data = Http::new(&http(&testbed, id)?, HEAL).api("/api/v1/query", &[("query", "time()")])?;
        let time = data["result"][1].as_str().context("no time")?.parse::<f64>()?;
        Ok(time - now_ms() as f64 / 1e3)
    };
    let year_s = 365.0 * 86_400.0;
    // The tolerance allows for the time that the query takes.
    let error_s = HEAL.as_secs_f64();
    for offset_s in [year_s, -year_s, 0.0] {
        let offset_ms = (offset_s * 1e3) as i64;
        testbed.clock(
            1,
            Clock {
                offset_ms,
                ..Clock::TRUE
            },
        )?;
        let own = ahead_s(1)?;
        let other = ahead_s(2)?;
        ensure!(
            (own - offset_s).abs() < error_s,
            "{own} s ahead instead of {offset_s}"
        );
        ensure!(other.abs() < error_s, "another node is {other} s ahead");
    }

    testbed.starve_cpu(1, 5)?;
    write(&testbed, "starved").await?;
    wait::until("the node to want more than its share", HEAL, || {
        let _answer = Http::new(&http(&testbed, 1)?, HEAL).get("/metrics")?;
        ensure!(testbed.throttled(1)? > 0, "it doesn't");
        Ok(())
    })?;
    testbed.restore_cpu(1)?;

    // All file descriptors below 8 are already in use, so with this limit the node can't accept a connection.
    testbed.limit_files(2, 8)?;
    let refused = Http::new(&http(&testbed, 2)?, NEVER).get("/-/ready");
    ensure!(refused.is_err(), "a node without files accepted a connection");
    testbed.unlimit_files(2)?;
    ready(&testbed, 2)?;

    testbed.stop_node(3, HEAL)?;
    ensure!(
        !testbed.is_running(3) && testbed.exit_of(3).as_deref() == Some("exit status: 0"),
        "{:?}",
        testbed.exit_of(3)
    );
    testbed.start_node_with(3, &[("QUORATE_TEST_OF_BED".to_owned(), "1".to_owned())])?;
    ready(&testbed, 3)?;
    let pid = testbed.nodes().pop().context("no node")?.pid;
    let environment = std::fs::read(format!("/proc/{pid}/environ"))?;
    ensure!(
        String::from_utf8_lossy(&environment).contains("QUORATE_TEST_OF_BED=1"),
        "not in its environment"
    );
    let limit = || -> Result<String> {
        let limits = std::fs::read_to_string(format!("/proc/{pid}/limits"))?;
        let line = limits.lines().find(|line| line.starts_with("Max address space"));
        Ok(line.context("no such limit")?.to_owned())
    };
    let before = limit()?;
    testbed.limit_memory(3, 1 << 20)?;
    ensure!(limit()? != before, "the limit is {before} still");
    testbed.unlimit_memory(3)?;
    ensure!(limit()? == before, "the limit was {before}, is {}", limit()?);
    testbed.stop()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn a_cluster_works_over_a_bad_network() -> Result<()> {
    let options = TestbedOptions {
        network: Wire::Switch,
        ..TestbedOptions::default()
    };
    let Some((_turn, testbed)) = testbed(options)? else {
        return Ok(());
    };
    testbed.disturb(Disturbance {
        delay_ms: 5,
        jitter_ms: 10,
        loss_percent: 5.0,
        duplicate_percent: 5.0,
        reorder_percent: 5.0,
        only: None,
    })?;
    write(&testbed, "disturbed").await?;
    let counts = testbed.switched();
    let counts = [counts.lost, counts.delayed, counts.duplicated, counts.reordered];
    ensure!(counts.iter().all(|count| *count > 0), "{counts:?}");
    testbed.calm()?;
    ensure!(
        count(&testbed, 1, "disturbed", HEAL).await? == 100,
        "something is missing"
    );
    testbed.cut(&cut_off(1, &testbed))?;
    write(&testbed, "cut").await?;
    testbed.heal_network()?;
    // The read is retried, because the node fails reads until it has contact with the other nodes again.
    wait::until_async("the healed node to read", HEAL, async || {
        ensure!(
            count(&testbed, 1, "cut", HEAL).await? == 100,
            "something is missing"
        );
        Ok(())
    })
    .await?;
    testbed.stop()
}

/// Runs as a child process. It creates a testbed, prints its location, and waits to be killed.
#[test]
#[ignore = "a child of another test"]
fn child_orchestrator() -> Result<()> {
    let testbed = Testbed::start(TestbedOptions::default())?;
    testbed.starve_cpu(1, 50)?;
    testbed.pause(2)?;
    println!("testbed: {}", testbed.directory().display());
    std::io::Write::flush(&mut std::io::stdout())?;
    loop {
        std::thread::park();
    }
}

/// Lists the remaining resources of the testbed that is named `base`.
fn remains(base: &str) -> Result<Vec<String>> {
    let number = base.rsplit('-').next().context("no number")?;
    let mut listings = String::new();
    for (tool, arguments) in [
        ("ip", vec!["-o", "link", "show"]),
        ("nft", vec!["list", "tables"]),
        ("losetup", vec!["--list", "--noheadings"]),
    ] {
        let output = Command::new(tool).args(arguments).output()?;
        ensure!(output.status.success(), "{tool}: {}", output.status);
        listings.push_str(&String::from_utf8(output.stdout)?);
    }
    for directory in [
        "/run/netns",
        "/tmp",
        "/var/tmp",
        "/dev/shm",
        "/sys/fs/cgroup/cpu",
        "/sys/fs/cgroup",
    ] {
        for entry in std::fs::read_dir(directory).into_iter().flatten() {
            listings.push_str(&format!("{}\n", entry?.path().display()));
        }
    }
    listings.push_str(&std::fs::read_to_string("/proc/mounts")?);
    let device = format!("qb{number}");
    let directory = base.to_owned();
    let mut remains: Vec<String> = listings
        .lines()
        .filter(|line| line.contains(&device) || line.contains(&directory))
        .map(str::to_owned)
        .collect();
    let processes = process::mentioning(base).into_iter();
    remains.extend(processes.map(|pid| format!("process {pid}")));
    Ok(remains)
}

#[test]
#[ignore = "long: make test-long"]
fn a_killed_orchestrator_leaves_nothing_behind() -> Result<()> {
    if let Some(missing) = Testbed::missing() {
        skip("testbed", missing);
        return Ok(());
    }
    let _turn = turn::take()?;
    let directory = tempfile::tempdir()?;
    let log = directory.path().join("log");
    let mut command = Command::new(std::env::current_exe()?);
    command.args([
        "testbed::child_orchestrator",
        "--exact",
        "--ignored",
        "--nocapture",
    ]);
    command.stdin(Stdio::null());
    let mut orchestrator = Process::spawn("orchestrator", command, &log)?;
    let testbed = wait::until("the orchestrator's testbed", HEAL, || {
        orchestrator.check_running()?;
        let text = std::fs::read_to_string(&log)?;
        let path = text
            .lines()
            .find_map(|line| Some(line.split_once("testbed: ")?.1.to_owned()));
        path.context("it has none yet")
    })?;
    let base = Path::new(&testbed)
        .file_name()
        .and_then(|name| name.to_str())
        .context("no name")?;
    let before = remains(base)?;
    // The list must have the namespaces, links, table, loop devices, mounts, control groups, directories and nodes.
    // Otherwise this test would prove nothing.
    ensure!(before.len() >= 20, "only {before:#?}");
    orchestrator.kill()?;
    let began = Instant::now();
    wait::until("everything to be removed", HEAL, || {
        let remains = remains(base)?;
        ensure!(remains.is_empty(), "{remains:#?}");
        Ok(())
    })?;
    say(format_args!(
        "testbed: {} things of a killed orchestrator were gone after {:.1?}",
        before.len(),
        began.elapsed()
    ));
    Ok(())
}
