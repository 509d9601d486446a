//! Nodes cache the results of range queries. A late sample or a deletion that goes through one node must still show in
//! the next result of every other node.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_client::{Client, Series};
use quorate_jepsen_like_tests::http::Http;
use quorate_jepsen_like_tests::report::say;
use quorate_jepsen_like_tests::server::{Server, start_all};
use quorate_jepsen_like_tests::turn;
use quorate_jepsen_like_tests::workload::now_ms;
use serde_json::Value;

const LIMIT: Duration = Duration::from_secs(120);
const STEP_MS: i64 = 15_000;
/// The number of steps of the query, which cover an hour.
const STEPS: i64 = 240;
const HOSTS: i64 = 12;
const ROUNDS: i64 = 24;
/// How far back an instant selector looks for a sample.
const LOOKBACK_MS: i64 = 300_000;
const QUERY: &str = "count(k_up)";

/// How many series there are at each step.
type Counts = BTreeMap<i64, i64>;

async fn write(client: &Client, instance: String, times: impl Iterator<Item = i64>) -> Result<()> {
    let mut series = Series::new("k_up").label("instance", instance);
    times.for_each(|at| series.push(at, 1.0));
    let samples = series.sample_count() as u64;
    let written = client.write(vec![series]).await?;
    ensure!(written.samples_stored == samples, "{written:?}");
    Ok(())
}

fn request(server: &Server, end_ms: i64) -> Result<Counts> {
    let seconds = |ms: i64| (ms / 1000).to_string();
    let parameters = [
        ("query", QUERY),
        ("start", &seconds(end_ms - STEPS * STEP_MS)),
        ("end", &seconds(end_ms)),
        ("step", &seconds(STEP_MS)),
    ];
    let data = Http::new(&server.http, LIMIT).api("/api/v1/query_range", &parameters)?;
    let Some([series]) = data["result"].as_array().map(Vec::as_slice) else {
        anyhow::bail!("{QUERY} is no single series: {data}")
    };
    let point = |point: &Value| {
        let count = point[1].as_str().context("no value")?.parse()?;
        Ok((point[0].as_i64().context("no time")? * 1000, count))
    };
    let points = series["values"].as_array().context("no values")?;
    points.iter().map(point).collect()
}

/// Adds one series to the count of each step whose lookback includes `sample_ms`.
fn count(counts: &mut Counts, sample_ms: i64) {
    let sees = |step_ms: i64| (sample_ms..sample_ms + LOOKBACK_MS).contains(&step_ms);
    let seen = counts.iter_mut().filter(|(step_ms, _)| sees(**step_ms));
    seen.for_each(|(_, count)| *count += 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn late_samples_and_deletions_show_at_once() -> Result<()> {
    show_at_once(3).await
}

/// No node has all shards, so a node has to ask other nodes what has changed in their shards.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn late_samples_and_deletions_show_for_shards_on_other_nodes() -> Result<()> {
    show_at_once(5).await
}

async fn show_at_once(nodes: usize) -> Result<()> {
    let _turn = turn::take()?;
    let directory = tempfile::tempdir()?;
    let mut servers = Server::cluster(nodes as u64, directory.path())?;
    for server in &mut servers {
        server.settings.push(("enable_admin_api".into(), "true".into()));
    }
    let _processes = start_all(&servers, LIMIT)?;
    let clients: Vec<Client> = servers.iter().map(Server::client).collect::<Result<_>>()?;
    let end_ms = now_ms() / STEP_MS * STEP_MS;
    let steps = || (0..=STEPS).map(|step| end_ms - step * STEP_MS);
    for host in 0..HOSTS {
        write(&clients[0], format!("host-{host}"), steps().rev()).await?;
    }
    let all: Counts = steps().map(|step_ms| (step_ms, HOSTS)).collect();
    let mut expected = all.clone();
    for server in &servers {
        ensure!(request(server, end_ms)? == expected, "before anything came late");
    }
    for round in 0..ROUNDS {
        let sample_ms = end_ms - (round * 37 % STEPS) * STEP_MS - 7_000;
        let writer = round as usize % nodes;
        let reader = (round as usize / 3 + 1) % nodes;
        write(
            &clients[writer],
            format!("late-{round}"),
            std::iter::once(sample_ms),
        )
        .await?;
        count(&mut expected, sample_ms);
        ensure!(
            request(&servers[reader], end_ms)? == expected,
            "round {round}: node {} doesn't count what node {} has acknowledged",
            servers[reader].id,
            servers[writer].id
        );
    }
    let late = "k_up{instance=~\"late-.*\"}".to_owned();
    clients[1].delete_series(&[late], None, None).await?;
    for server in &servers {
        ensure!(
            request(server, end_ms)? == all,
            "node {} counts what was deleted",
            server.id
        );
        ensure!(request(server, end_ms)? == all, "and once more");
    }
    let mut hits = 0.0;
    for server in &servers {
        hits += Http::new(&server.http, LIMIT).figure("quorate_query_cache_hits_total")?;
    }
    say(format_args!(
        "query cache: with {nodes} nodes, {hits} of {} queries were hits",
        ROUNDS + 3 * nodes as i64
    ));
    ensure!(
        hits >= ROUNDS as f64 / 2.0,
        "only {hits} answers used an earlier one"
    );
    Ok(())
}
