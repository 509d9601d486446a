//! Kills the elected server of a Prometheus HA pair (CLN-1), and the leader of the cluster's meta group. Meanwhile the
//! cluster aggregates the samples of other tenants (CLN-2).
//!
//! The stored samples are compared with those that were actually scraped and acknowledged, so a slow machine doesn't
//! change the result.

use quorate_client::{Client, Series};
use quorate_jepsen_like_tests::cluster::await_leaders;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::*;

/// A counter whose values show which Prometheus server has scraped them.
const CLOCK: &str = "node_time_seconds";
const PAIR: &str =
    "pairs: {failover_timeout: 3s}\nrelabel_configs: [{action: keep_metrics, regex: node_time_seconds}]";
const AGGREGATION: &str =
    "aggregation: {delay: 3s, rules: [{interval: 2s, without: [instance], outputs: [total, count_samples]}]}";
/// The number of tenants with aggregation. There are several, because each tenant is aggregated by only one node.
const TENANTS: usize = 6;
const INSTANCES: u32 = 4;

#[tokio::test(flavor = "multi_thread")]
async fn a_pair_and_aggregates_outlive_a_server_and_a_node() -> Result<()> {
    if let Some(missing) = prometheus::missing() {
        skip("real_prometheus", missing);
        return Ok(());
    }
    let _turn = turn::take()?;
    let cluster = Cluster::start(3)?;
    let status = await_leaders(&cluster, DRAIN).await?;
    let meta = status
        .groups
        .iter()
        .find(|group| group.group == 0)
        .context("no meta group")?;
    let mut nodes = cluster.nodes().to_vec();
    nodes.sort_by_key(|node| Some(node.id) == meta.leader_node);
    let client = apply(&cluster, "default", PAIR).await?;
    let (_exporter, target) = prometheus::start_node_exporter(cluster.directory())?;
    let mut servers = BTreeMap::new();
    for (replica, node) in REPLICAS.into_iter().zip(&nodes) {
        let config = serde_json::json!({
            "global": {"scrape_interval": "200ms", "external_labels": {"cluster": "eu", "__replica__": replica}},
            "scrape_configs": [{"job_name": "node", "params": {"collect[]": ["time"]}, "static_configs": [{"targets": [target]}]}],
            "remote_write": [{"url": format!("http://{}/api/v1/write", node.http), "queue_config": {"batch_send_deadline": "200ms"}}],
        });
        servers.insert(
            replica,
            Prometheus::start(cluster.directory(), replica, |_| config.to_string())?,
        );
    }
    let stop = watch::Sender::new(false);
    let mut senders = JoinSet::new();
    for tenant in 0..TENANTS {
        senders.spawn(aggregate(
            apply(&cluster, &tenant.to_string(), AGGREGATION).await?,
            stop.subscribe(),
        ));
    }

    let first_ms = stored_past(&client, 0).await?[0].0;
    stored_past(&client, first_ms + 2_500).await?;
    cluster.kill(nodes[2].id)?;
    stored_past(&client, now_ms()).await?;
    let elected = client
        .cleaning()
        .await?
        .elected
        .pop()
        .context("no server is elected")?;
    drop(servers.remove(elected.replica.as_str()));
    stop.send_replace(true);
    let mut stored = stored_past(&client, now_ms() + 3_500).await?;
    // Only samples since the last election of an HA server are checked. The failover timeout is so short that an
    // earlier stall of the cluster may have caused the election of the other server.
    stored.retain(|(time_ms, _)| *time_ms > elected.elected_ms);

    let (_, survivor) = servers.pop_first().context("no server")?;
    let scraped = survivor.remote_read(0, stored[stored.len() - 1].0)?;
    let (_, scraped) = scraped
        .into_iter()
        .find(|(labels, _)| labels[0].1 == CLOCK)
        .context("no clock")?;
    check_pair(
        &stored,
        &Vec::from_iter(
            scraped
                .into_iter()
                .map(|(time_ms, bits)| (time_ms, f64::from_bits(bits))),
        ),
    )?;
    while let Some(checked) = senders.join_next().await {
        checked??;
    }
    Ok(())
}

/// Sets the tenant's cleaning file, waits until all nodes know it, and returns a client of the tenant.
async fn apply(cluster: &Cluster, tenant: &str, yaml: &str) -> Result<Client> {
    let client = cluster.client().tenant(tenant).connect()?;
    client.set_cleaning(tenant, yaml).await?;
    for node in cluster.nodes() {
        let node = node.client().tenant(tenant).connect()?;
        wait::until_async("the file", DRAIN, async || {
            ensure!(node.cleaning().await?.yaml == yaml, "it isn't known");
            Ok(())
        })
        .await?;
    }
    Ok(client)
}

/// Returns the samples of the only series that `selector` selects, without stale markers.
async fn samples(client: &Client, selector: &str) -> Result<Vec<(i64, f64)>> {
    let all = client
        .read(selector, 0, now_ms(), ReadLevel::Linearizable)
        .await?
        .series;
    ensure!(all.len() == 1, "{selector} has {} series", all.len());
    Ok(all[0]
        .samples()
        .map(|sample| (sample.timestamp_ms, sample.value))
        .filter(|(_, value)| !value.is_nan())
        .collect())
}

async fn stored_past(client: &Client, after_ms: i64) -> Result<Vec<(i64, f64)>> {
    wait::until_async("samples of the pair", DRAIN, async || {
        let stored = samples(client, "{cluster='eu'}").await?;
        ensure!(
            stored.last().is_some_and(|(time_ms, _)| *time_ms > after_ms),
            "none after {after_ms}"
        );
        Ok(stored)
    })
    .await
}

/// Checks the stored samples of the pair against `scraped`, which is what the surviving server has.
fn check_pair(stored: &[(i64, f64)], scraped: &[(i64, f64)]) -> Result<()> {
    ensure!(
        stored.is_sorted_by_key(|(_, value)| *value),
        "a reset: {stored:?}"
    );
    let last_of_dead = stored
        .iter()
        .rfind(|sample| !scraped.contains(sample))
        .unwrap_or(&stored[0]);
    for sample in scraped
        .iter()
        .filter(|(time_ms, value)| *time_ms > last_of_dead.0 && *value >= last_of_dead.1)
    {
        ensure!(stored.contains(sample), "a gap at {sample:?}: {stored:?}");
    }
    let switches = stored
        .windows(2)
        .filter(|two| scraped.contains(&two[0]) != scraped.contains(&two[1]))
        .count();
    // The stored samples should switch from one server to the other once. Two more switches are allowed, in case the
    // cluster stalled just before the kill.
    ensure!(switches <= 3, "both servers are stored: {stored:?}");
    let longest_ms = stored
        .windows(2)
        .map(|two| two[1].0 - two[0].0)
        .max()
        .unwrap_or(0);
    say(format_args!(
        "pair: {} samples, {switches} switches, at most {longest_ms} ms apart",
        stored.len()
    ));
    Ok(())
}

/// Sends counters, and then checks their aggregates. Each request is sent twice, and the requests go to different
/// nodes.
async fn aggregate(client: Client, stop: watch::Receiver<bool>) -> Result<()> {
    let mut rounds = 0;
    let mut acknowledged = 0;
    let mut time_ms = 0;
    while acknowledged == 0 || !*stop.borrow() {
        tokio::time::sleep(Duration::from_millis(300)).await;
        time_ms = now_ms();
        let counter = |instance: u32| {
            Series::new("m")
                .label("instance", instance.to_string())
                .sample(time_ms, f64::from(500 + rounds))
        };
        let write = || client.write((0..INSTANCES).map(counter).collect());
        let both = [write().await, write().await];
        acknowledged += u32::from(both.iter().flatten().any(|result| result.rejections.is_empty()));
        rounds += 1;
    }
    let deadline = Instant::now() + DRAIN;
    while client.cleaning().await?.aggregated_until_ms <= Some(time_ms) {
        ensure!(Instant::now() < deadline, "aggregation stands still");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let counts = samples(&client, "m:2s_without_instance_count_samples").await?;
    // This selector also matches the input series, which must not have been stored.
    let totals = samples(&client, "{__name__=~'m|.*_total'}").await?;
    let mut counted = 0.0;
    for ((_, count), (_, total)) in counts.iter().zip(&totals) {
        counted += count;
        ensure!(
            acknowledged < rounds || *total == counted - f64::from(INSTANCES),
            "{totals:?} for {counts:?}"
        );
    }
    ensure!(
        totals.is_sorted_by_key(|(_, total)| *total),
        "a reset: {totals:?}"
    );
    let summary = format!(
        "{counted} samples counted, {} acknowledged, {} sent",
        acknowledged * INSTANCES,
        rounds * INSTANCES
    );
    ensure!(
        (acknowledged * INSTANCES..=rounds * INSTANCES).contains(&(counted as u32)),
        summary
    );
    say(format_args!("aggregation: {summary}"));
    Ok(())
}
