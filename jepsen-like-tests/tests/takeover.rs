//! Three nodes scrape while one after the other is killed and restarted. Every cycle of every target has to be stored
//! once (SCR-1), and a series may end only if it has disappeared from its target's page (SCR-2).

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_jepsen_like_tests::cluster::{Cluster, await_leaders, client_of};
use quorate_jepsen_like_tests::report::{number_from_env, say};
use quorate_jepsen_like_tests::turn;
use quorate_jepsen_like_tests::workload::now_ms;
use quorate_jepsen_like_tests::workload::scrapes::Scrapes;
use tokio::time::sleep;

const HEAL: Duration = Duration::from_secs(120);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn every_cycle_is_stored_once_while_nodes_die() -> Result<()> {
    let targets = number_from_env("QUORATE_TEST_TARGETS", 60);
    let kills = number_from_env("QUORATE_TEST_KILLS", 2);
    let round = Duration::from_secs(number_from_env("QUORATE_TEST_KILL_EVERY_S", 10));
    let _turn = turn::take()?;
    let mut cluster = Cluster::start(3)?;
    await_leaders(&cluster, HEAL).await?;
    let scrapes = Scrapes::start(&cluster.client().connect()?, "default", targets).await?;
    await_scrapes(&cluster, &scrapes, 0).await?;
    // Wait for another cycle. After its second cycle, each scrape of a steady target is stored in a single write.
    await_scrapes(&cluster, &scrapes, now_ms()).await?;

    let began_ms = now_ms();
    for victim in (1..=3).cycle().take(kills as usize) {
        let over = sleep(round);
        cluster.kill(victim)?;
        sleep(round / 2).await;
        // The restarted node takes its shards back from nodes that are still running, so two nodes scrape the same
        // targets for one cycle.
        cluster.restart(&[victim])?;
        cluster.await_ready(HEAL)?;
        over.await;
    }
    let span = (began_ms, now_ms());
    await_scrapes(&cluster, &scrapes, span.1).await?;

    let cycles = scrapes.check(span).await?;
    say(format_args!(
        "scraping: {targets} targets, {kills} kills, {} cycles; {} incomplete in {} stalls of the cluster",
        cycles.stored, cycles.excused, cycles.stalls
    ));
    ensure!(
        cycles.violations.is_empty(),
        "since {began_ms}: {:?}\n{}",
        cycles.violations,
        cluster.logs()
    );
    // A run with `QUORATE_TEST_TARGETS` is a measurement on an idle machine, so cycles that are lost to a stall are not
    // tolerated.
    ensure!(
        cycles.excused == 0 || std::env::var_os("QUORATE_TEST_TARGETS").is_none(),
        "the cluster didn't keep up"
    );
    cluster.stop()
}

/// Waits until every node reports that every target was up after `after_ms`.
async fn await_scrapes(cluster: &Cluster, scrapes: &Scrapes, after_ms: i64) -> Result<()> {
    for node in cluster.nodes() {
        scrapes.await_up(&client_of(node)?, after_ms).await?;
    }
    Ok(())
}
