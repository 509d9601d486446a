//! Real nodes notify a real mail server and webhooks, while nodes die and receivers misbehave.

mod receivers;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use quorate_client::{Client, Series};
use quorate_jepsen_like_tests::cluster::{Cluster, await_leaders, client_of_all};
use quorate_jepsen_like_tests::http::Http;
use quorate_jepsen_like_tests::report::{number_from_env, say, seeded_rng};
use quorate_jepsen_like_tests::server::{Server, start_all};
use quorate_jepsen_like_tests::{turn, wait};
use rand::RngExt as _;
use receivers::Receivers;

const HEAL: Duration = Duration::from_secs(120);

const WAYS: [&str; 2] = ["/", "me@example.org"];
const CONFIG: &str = "
route:
  receiver: nobody
  routes:
  - {matchers: ['alertname=~Broken|QuorateNoMajority'], receiver: all, group_by: [round], group_wait: 0s, group_interval: 1s}
receivers:
- name: nobody
- name: all
  webhook_configs: [{url: 'http://$http/'}]
  email_configs:
  - {to: me@example.org, send_resolved: true, headers: {Subject: '{{ .Status }} {{ .GroupLabels.round }}'}}
";

/// Makes alerts fire and resolve, and kills a node at each change. `QUORATE_TEST_KILLS` sets the number of alerts, and
/// `QUORATE_TEST_INTERVAL` the rule's interval in seconds.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn alerts_survive_the_node_that_evaluates_them() -> Result<()> {
    let rounds = number_from_env("QUORATE_TEST_KILLS", 2);
    let interval_ms = i64::try_from(number_from_env("QUORATE_TEST_INTERVAL", 1))? * 1_000;
    let _turn = turn::take()?;
    let Some(receivers) = Receivers::start()? else {
        return Ok(());
    };
    let mut cluster = Cluster::start(3)?;
    await_leaders(&cluster, HEAL).await?;
    let client = client_of_all(cluster.nodes()).connect()?;
    receivers.configure(&client, CONFIG).await?;
    let any_tick_ms = apply_rule(&client, interval_ms, "broken == 1").await?;
    let mut rng = seeded_rng("alerts");
    let mut longest_ms = 0;
    for round in (1..=rounds).map(|round| format!("{round:04}")) {
        for (status, value) in [("firing", 1.0), ("resolved", 0.0)] {
            // The alert's condition changes at the worst moment, just after an evaluation tick. The tick is chosen so
            // that at least half a second is left to write the sample before the next tick.
            let crossed_ms = any_tick_ms + (now_ms()? + 500 - any_tick_ms) / interval_ms * interval_ms + 1;
            client
                .write(vec![
                    Series::new("broken")
                        .label("round", &round)
                        .sample(crossed_ms, value),
                ])
                .await?;
            let victim = evaluating(&cluster)?;
            // The kill can happen at any point between the next tick and the moment when the notification is recorded
            // as sent.
            let wait_ms = crossed_ms + interval_ms + rng.random_range(-10..100) - now_ms()?;
            tokio::time::sleep(Duration::from_millis(wait_ms.max(0).unsigned_abs())).await;
            cluster.kill(victim)?;
            for way in WAYS {
                let received = receivers.first(way, &format!("{status} {round}"))?;
                if status == "firing" {
                    longest_ms = longest_ms.max(received.at_ms - crossed_ms);
                }
            }
            cluster.restart(&[victim])?;
            cluster.await_ready(HEAL)?;
        }
    }
    let mut messages = 0;
    for way in WAYS {
        let received = receivers.notifications(way)?;
        let decided: BTreeSet<_> = received
            .iter()
            .map(|received| (&received.subject, &received.id))
            .collect();
        ensure!(
            decided.len() as u64 == 2 * rounds,
            "not one id for each event: {received:#?}"
        );
        messages += received.len() as u64;
    }
    say(format_args!(
        "alerts: {} kills, {messages} messages, {} of them again with the same id; from threshold to message at most \
         {longest_ms} ms, at an interval of {interval_ms} ms",
        2 * rounds,
        messages - 4 * rounds
    ));
    cluster.stop()
}

const TROUBLED: &str = "
route: {receiver: nobody, routes: [{matchers: [alertname=Broken], receiver: all, group_wait: 0s}]}
receivers:
- name: nobody
- name: all
  webhook_configs:
  - {url: 'http://$http/slow', timeout: 5s}
  - url: http://$http/limited
  - url: http://$http/busy
  - url: http://$http/refusing
  - url: https://$https/untrusted
  - {url: 'https://$https/trusted', http_config: {tls_config: {ca_file: '$authority'}}}
  email_configs:
  - {to: plain@example.org, headers: {Subject: '{{ template \"none\" . }}'}}
  - {to: untrusted@example.org, tls_config: {ca_file: '$authority', server_name: other.test}}
";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn failing_receivers_delay_no_others() -> Result<()> {
    let _turn = turn::take()?;
    let Some(receivers) = Receivers::start()? else {
        return Ok(());
    };
    let cluster = Cluster::start(1)?;
    let client = cluster.client().connect()?;
    receivers.configure(&client, TROUBLED).await?;
    apply_rule(&client, 1_000, "vector(1)").await?;
    let served = [
        receivers.first("/trusted", "firing")?,
        receivers.first("plain@example.org", "[FIRING:1]")?,
    ];
    for (way, min_ms) in [("/busy", 900), ("/limited", 3_900), ("/slow", 900)] {
        let received = wait::until(way, HEAL, || {
            Some(receivers.notifications(way)?)
                .filter(|received| received.len() > 1)
                .context("no second attempt")
        })?;
        ensure!(
            received[0].id == received[1].id && received[1].at_ms - received[0].at_ms >= min_ms,
            "{received:?}"
        );
    }
    let slow = receivers.notifications("/slow")?;
    ensure!(
        served
            .iter()
            .all(|received| received.at_ms < slow[1].at_ms - 2_000),
        "{served:?} waited for {slow:?}"
    );
    for (way, times) in [("/refusing", 1), ("/untrusted", 0), ("untrusted@example.org", 0)] {
        let received = receivers.notifications(way)?;
        ensure!(received.len() == times, "{received:?}");
    }
    let events = format!("{:?}", client.alert_events().await?);
    for said in ["status 403", "its template is broken", "after 2 tries"] {
        ensure!(events.contains(said), "{said} is not in {events}");
    }
    let tested = client.test_notification("all").await?;
    let untrusted = tested.iter().filter(|test| test.error.contains("certificate"));
    ensure!(untrusted.count() == 2, "{tested:?}");
    let http = Http::new(&cluster.node(1)?.http, HEAL);
    ensure!(http.figure("quorate_group_leads{group=\"65536\"}")? == 1.0);
    // The rules in `deploy/rules` query this metric in the same way.
    let failed =
        http.figure("quorate_notification_attempts_total{integration=\"email\",outcome=\"failed\"}")?;
    ensure!(
        failed > 1.0,
        "a certificate can be mended, so the mail is tried again"
    );
    cluster.stop()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn a_node_without_a_majority_says_so_and_resolves_nothing() -> Result<()> {
    let _turn = turn::take()?;
    let Some(receivers) = Receivers::start()? else {
        return Ok(());
    };
    let folder = tempfile::tempdir()?;
    let mut servers = Server::cluster(3, folder.path())?;
    servers[0]
        .settings
        .push(("alerting.no_majority_after".into(), "1s".into()));
    let mut nodes = start_all(&servers, HEAL)?;
    let client = servers[0].client()?;
    receivers.configure(&client, CONFIG).await?;
    apply_rule(&client, 1_000, "vector(1)").await?;
    receivers.first("/", "firing")?;
    for node in &mut nodes[1..] {
        node.kill()?;
    }
    receivers.first("/", "firing QuorateNoMajority 1 critical")?;
    let received = receivers.notifications("/")?;
    ensure!(
        received
            .iter()
            .all(|received| received.subject.starts_with("firing")),
        "{received:?}"
    );
    nodes[0].kill()
}

/// Many alerts fire at once, so the change takes several Raft entries. Their notifications are still queued when the
/// leader dies.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn a_storm_is_delivered_though_its_leader_dies() -> Result<()> {
    const ALERTS: usize = 4_000;
    let _turn = turn::take()?;
    let Some(receivers) = Receivers::start()? else {
        return Ok(());
    };
    let cluster = Cluster::start(3)?;
    await_leaders(&cluster, HEAL).await?;
    let client = client_of_all(cluster.nodes()).connect()?;
    let config = "route: {receiver: all, group_by: [round], group_wait: 0s}\n\
                  receivers: [{name: all, webhook_configs: [{url: 'http://$http/'}]}]";
    receivers.configure(&client, config).await?;
    let now_ms = now_ms()?;
    let padding = "x".repeat(1_000);
    let series = (0..ALERTS).map(|round| {
        let series = Series::new("broken").label("round", round.to_string());
        series.label("padding", &padding).sample(now_ms, 1.0)
    });
    for part in series.collect::<Vec<_>>().chunks(1_000) {
        client.write(part.to_vec()).await?;
    }
    apply_rule(&client, 5_000, "broken == 1").await?;
    receivers.first("/", "firing")?;
    cluster.kill(evaluating(&cluster)?)?;
    let received = wait::until("all alerts", HEAL, || {
        let received = receivers.notifications("/")?;
        let subjects: BTreeSet<_> = received.iter().map(|received| &received.subject).collect();
        ensure!(subjects.len() == ALERTS, "{} have arrived", subjects.len());
        Ok(received)
    })?;
    let ids: BTreeSet<_> = received.iter().map(|received| &received.id).collect();
    ensure!(ids.len() == ALERTS, "{} ids for {ALERTS} alerts", ids.len());
    cluster.stop()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn with_five_replicas_alerts_survive_the_loss_of_two() -> Result<()> {
    let _turn = turn::take()?;
    let Some(receivers) = Receivers::start()? else {
        return Ok(());
    };
    let folder = tempfile::tempdir()?;
    let mut servers = Server::cluster(5, folder.path())?;
    for server in &mut servers {
        server.settings.push(("replication_factor".into(), "5".into()));
    }
    let mut nodes = start_all(&servers, HEAL)?;
    for server in &servers {
        let http = Http::new(&server.as_node().http, HEAL);
        wait::until("a replica", HEAL, || {
            http.figure("quorate_group_leads{group=\"65536\"}")
        })?;
    }
    let client = servers[0].client()?;
    receivers.configure(&client, CONFIG).await?;
    for node in &mut nodes[3..] {
        node.kill()?;
    }
    apply_rule(&client, 1_000, "vector(1)").await?;
    receivers.first("/", "firing")?;
    nodes[..3].iter_mut().try_for_each(|node| node.kill())
}

/// Applies a rule, waits for its first evaluation, and returns the time of an evaluation in Unix milliseconds.
async fn apply_rule(client: &Client, interval_ms: i64, expr: &str) -> Result<i64> {
    let rules =
        format!("groups: [{{name: g, interval: {interval_ms}ms, rules: [{{alert: Broken, expr: {expr}}}]}}]");
    wait::until_async("the first tick", HEAL, async || {
        client.set_rules("rules.yml", &rules).await?;
        let tick_ms = client
            .rules()
            .await?
            .iter()
            .find(|group| group.name == "g")
            .map(|group| group.last_evaluation_ms);
        tick_ms.filter(|tick_ms| *tick_ms > 0).context("none yet")
    })
    .await
}

fn now_ms() -> Result<i64> {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH)?;
    Ok(i64::try_from(now.as_millis())?)
}

/// Returns the id of the node that evaluates rules.
fn evaluating(cluster: &Cluster) -> Result<u64> {
    wait::until("a node that evaluates rules", HEAL, || {
        for node in cluster.nodes() {
            if Http::new(&node.http, HEAL).figure("quorate_rules_evaluating")? == 1.0 {
                return Ok(node.id);
            }
        }
        bail!("no node does")
    })
}
