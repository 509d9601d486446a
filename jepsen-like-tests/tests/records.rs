//! Spans and lines are written, resent, deleted and read while their leaders, and then all nodes, are killed.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_jepsen_like_tests::checker::check_history;
use quorate_jepsen_like_tests::history::{Recorder, Signal};
use quorate_jepsen_like_tests::report::{say, seed};
use quorate_jepsen_like_tests::server::{Server, start_all};
use quorate_jepsen_like_tests::workload::records::{self, Records};
use quorate_jepsen_like_tests::{turn, wait};

const LIMIT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(50);
/// The number of writes that have to be acknowledged between two faults.
const WRITES: usize = 20;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn spans_are_kept_and_counted_once_when_leaders_and_all_nodes_die() -> Result<()> {
    kill_leaders_and_all_nodes(Signal::Spans).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn lines_are_kept_and_followed_once_when_leaders_and_all_nodes_die() -> Result<()> {
    kill_leaders_and_all_nodes(Signal::Lines).await
}

async fn kill_leaders_and_all_nodes(signal: Signal) -> Result<()> {
    let _turn = turn::take()?;
    let directory = tempfile::tempdir()?;
    let mut servers = Server::cluster(3, directory.path())?;
    let settings = records::SETTINGS.into_iter();
    let settings = settings.chain([("shards", "2"), ("flush.interval", "2s")]);
    let settings = Vec::from_iter(settings.map(|(key, value)| (key.to_owned(), value.to_owned())));
    for server in &mut servers {
        server.settings.clone_from(&settings);
    }
    let mut processes = start_all(&servers, LIMIT)?;
    let nodes = Vec::from_iter(servers.iter().map(Server::as_node));
    let recorder = Recorder::default();
    let load = Records::start(signal, &nodes, PAUSE, seed("records"), &recorder).await?;
    for group in signal.groups().take(2) {
        records::await_writes(signal, &recorder, WRITES, LIMIT).await?;
        let leader = leader_of(&servers, group).await?;
        processes[leader].kill()?;
        records::await_writes(signal, &recorder, WRITES, LIMIT).await?;
        processes[leader] = start_all(&servers[leader..=leader], LIMIT)?.remove(0);
    }
    records::await_writes(signal, &recorder, WRITES, LIMIT).await?;
    processes.iter_mut().try_for_each(|process| process.kill())?;
    processes = start_all(&servers, LIMIT)?;
    records::await_writes(signal, &recorder, WRITES, LIMIT).await?;
    load.stop().await?;

    records::read_back(signal, &nodes, &recorder, LIMIT).await?;
    processes
        .iter_mut()
        .try_for_each(|process| process.check_running())?;
    let verdict = check_history(&recorder.operations()).into_result()?;
    let acked = verdict.spans + verdict.lines;
    say(format_args!("{signal}s: {acked} acknowledged, no violation"));
    ensure!(acked > 0, "no {signal} was acknowledged");
    Ok(())
}

/// The index of the server that leads a group.
async fn leader_of(servers: &[Server], group: u32) -> Result<usize> {
    let client = servers[0].client()?;
    wait::until_async(format_args!("a leader of group {group}"), LIMIT, async || {
        let groups = client.membership().await?.groups;
        let placement = groups.iter().find(|placement| placement.group == group);
        let leader = placement.and_then(|placement| placement.leader_node);
        let at = servers.iter().position(|server| Some(server.id) == leader);
        at.context("there is none")
    })
    .await
}
