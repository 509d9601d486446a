//! Three nodes scrape while one after the other is killed and comes back. Every slot of every target has to be stored
//! once (SCR-1), and only series that have left their page may end (SCR-2).
//!
//! Each page has its number as the value of `page`, and of a series `turn` that the pages around it lack. So two
//! scrapes in one slot show, although the first value of a series stays.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use quorate_client::{Client, ReadLevel, Series};
use quorate_jepsen_like_tests::cluster::{Cluster, await_leaders, client_of};
use quorate_jepsen_like_tests::report::{number_from_env, say};
use quorate_jepsen_like_tests::{turn, wait};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::time::sleep;

const INTERVAL_MS: i64 = 5_000;
/// Pages are slow, so that many are under way when a shard changes its leader.
const PAGE_TAKES: Duration = Duration::from_millis(1_500);
const TURNS: u64 = 16;
const HEAL: Duration = Duration::from_secs(120);
const STALE_NAN_BITS: u64 = 0x7ff0_0000_0000_0002;

/// What is stored of a target, by time and series. `None` is a stale marker.
type History = BTreeMap<i64, BTreeMap<String, Option<u64>>>;
/// First and last millisecond.
type Span = (i64, i64);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn every_slot_is_stored_once_while_nodes_die() -> Result<()> {
    let targets = number_from_env("QUORATE_TEST_TARGETS", 60);
    let kills = number_from_env("QUORATE_TEST_KILLS", 2);
    let round = Duration::from_secs(number_from_env("QUORATE_TEST_KILL_EVERY_S", 10));
    let _turn = turn::take()?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let config = format!(
        "scrape_configs:\n- job_name: pages\n  scrape_interval: {INTERVAL_MS}ms\n  static_configs: [{{targets: {:?}}}]\n  \
         relabel_configs:\n  - {{source_labels: [__address__], target_label: instance}}\n  \
         - {{source_labels: [instance], target_label: __metrics_path__}}\n  \
         - {{target_label: __address__, replacement: '{}'}}\n",
        Vec::from_iter(0..targets),
        listener.local_addr()?
    );
    tokio::spawn(serve(listener));
    let mut cluster = Cluster::start(3)?;
    await_leaders(&cluster, HEAL).await?;
    let client = cluster.client().connect()?;
    let stalls = Arc::default();
    let probing = tokio::spawn(probe(client.clone(), Arc::clone(&stalls)));
    client.set_scrape_config("default", &config).await?;
    await_scrapes(&cluster, targets, 0).await?;

    let began_ms = now_ms();
    for victim in (1..=3).cycle().take(kills as usize) {
        let over = sleep(round);
        cluster.kill(victim)?;
        sleep(round / 2).await;
        // Its shards come back to it from nodes that live on: two nodes scrape for one slot then.
        cluster.restart(&[victim])?;
        cluster.await_ready(HEAL)?;
        over.await;
    }
    let span = (began_ms, now_ms());
    await_scrapes(&cluster, targets, span.1).await?;
    probing.abort();

    let stalls: Vec<Span> = stalls.lock().clone();
    let (mut slots, mut excused, mut broken) = (0, 0, BTreeMap::<_, Vec<_>>::new());
    let mut histories = histories(&client).await?;
    for target in 0..targets {
        let history = histories.remove(&target).unwrap_or_default();
        slots += history.range(span.0..=span.1).count();
        for (rule, time_ms) in check(&history, span) {
            // A cluster that is starved of CPU stores nothing in time. That excuses what is missing, never what is wrong.
            let is_stalled = stalls
                .iter()
                .any(|(from, to)| (from - INTERVAL_MS..to + INTERVAL_MS).contains(&time_ms));
            match is_stalled && matches!(rule, "gap" | "unmarked") {
                true => excused += 1,
                false => broken.entry(rule).or_default().push((target, time_ms - began_ms)),
            }
        }
    }
    say(format_args!(
        "scraping: {targets} targets, {kills} kills, {slots} slots; {excused} incomplete in {} stalls of the cluster",
        stalls.len()
    ));
    ensure!(
        broken.is_empty(),
        "by rule, target and time: {broken:?}\n{}",
        cluster.logs()
    );
    // A run with a given number of targets is a measurement on an idle machine, so no stall is excused.
    ensure!(
        excused == 0 || std::env::var_os("QUORATE_TEST_TARGETS").is_none(),
        "the cluster didn't keep up"
    );
    cluster.stop()
}

/// The rules that are broken, and when.
fn check(history: &History, (from_ms, to_ms): Span) -> Vec<(&'static str, i64)> {
    let first_ms = history.keys().next().copied().unwrap_or(from_ms);
    let off_slots = history
        .keys()
        .filter(|time_ms| (*time_ms - first_ms) % INTERVAL_MS != 0);
    let mut broken: Vec<_> = off_slots.map(|time_ms| ("between_slots", *time_ms)).collect();
    let value = |time_ms, series: &str| history.get(&time_ms)?.get(series).copied();
    let turn = |page: u64| format!("turn{}", page % TURNS);
    for slot_ms in (first_ms..=to_ms)
        .step_by(INTERVAL_MS as usize)
        .filter(|ms| *ms >= from_ms)
    {
        let before = value(slot_ms - INTERVAL_MS, "page").flatten();
        let all = history.get(&slot_ms).into_iter().flatten();
        let turns = all
            .filter(|(series, value)| series.starts_with("turn") && value.is_some())
            .count();
        let rule = match (value(slot_ms, "up"), value(slot_ms, "page")) {
            (Some(None), _) | (Some(Some(1)), Some(None)) => "stale",
            (None | Some(Some(0)), _) => "gap",
            (_, Some(Some(page))) if turns > 1 || before >= Some(page) => "double",
            (_, Some(Some(page))) if value(slot_ms, &turn(page)) == Some(Some(page)) => match before {
                Some(before) if value(slot_ms, &turn(before)).is_none() => "unmarked",
                _ => continue,
            },
            _ => "torn",
        };
        broken.push((rule, slot_ms));
    }
    broken
}

#[test]
fn the_checker_tells_right_from_wrong() {
    for (second, rules) in [
        ("up=1 page=2 turn2=2 turn1=", &[][..]),
        ("", &["gap"]),
        ("up=0 page= turn1=", &["gap"]),
        ("up= page= turn1=", &["stale"]),
        ("up=1 page=2 turn2=2 turn3=3 turn1=", &["double"]),
        ("up=1 page=2 turn1=", &["torn"]),
        ("up=1 page=2 turn2=2", &["unmarked"]),
    ] {
        let slot = |text: &str| {
            text.split(' ')
                .filter_map(|word| word.split_once('='))
                .map(|(series, value)| (series.into(), value.parse().ok()))
                .collect()
        };
        let history = [(0, slot("up=1 page=1 turn1=1")), (INTERVAL_MS, slot(second))].into();
        let found: Vec<_> = check(&history, (0, INTERVAL_MS))
            .into_iter()
            .map(|(rule, _)| rule)
            .collect();
        assert_eq!(found, rules, "{second}");
    }
}

async fn histories(client: &Client) -> Result<BTreeMap<u64, History>> {
    let selector = "{job='pages', __name__=~'up|page|turn.*'}";
    let mut histories = BTreeMap::<u64, History>::new();
    for series in client
        .read(selector, 0, now_ms(), ReadLevel::Linearizable)
        .await?
        .series
    {
        let name = series.labels.metric_name().context("a series without a name")?;
        let target = series.labels.get("instance").unwrap_or_default().parse()?;
        let history = histories.entry(target).or_default();
        for sample in series.samples() {
            let value = (sample.value.to_bits() != STALE_NAN_BITS).then_some(sample.value as u64);
            history
                .entry(sample.timestamp_ms)
                .or_default()
                .insert(name.into(), value);
        }
    }
    Ok(histories)
}

/// Waits until every node says of every target that it was up after this time.
async fn await_scrapes(cluster: &Cluster, targets: u64, after_ms: i64) -> Result<()> {
    for node in cluster.nodes() {
        let client = client_of(node)?;
        wait::until_async("a scrape of every target", HEAL, async || {
            sleep(Duration::from_millis(300)).await;
            let all = client.targets().await?;
            let scrapes = all
                .jobs
                .iter()
                .flat_map(|job| &job.targets)
                .filter_map(|target| target.last.as_ref());
            let up = scrapes.filter(|last| last.up && last.time_ms > after_ms).count() as u64;
            ensure!(
                up == targets && all.problems.is_empty(),
                "{up} are up; {:?}",
                all.problems
            );
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// Notes when writing to all shards and reading them takes more than half an interval. An election takes less.
async fn probe(client: Client, stalls: Arc<Mutex<Vec<Span>>>) {
    let mut last_ms = now_ms();
    loop {
        sleep(Duration::from_millis(200)).await;
        let series = (0..64).map(|number| {
            Series::new("probe")
                .label("n", number.to_string())
                .sample(last_ms, 1.0)
        });
        if client.write(series.collect()).await.is_ok()
            && client.read("none", 0, 0, ReadLevel::Linearizable).await.is_ok()
        {
            let span = (last_ms, now_ms());
            stalls
                .lock()
                .extend((span.1 - span.0 > INTERVAL_MS / 2).then_some(span));
            last_ms = span.1;
        }
    }
}

/// All targets, each at its path.
async fn serve(listener: TcpListener) {
    let pages = Arc::<Mutex<BTreeMap<String, u64>>>::default();
    while let Ok((stream, _)) = listener.accept().await {
        let (pages, mut lines) = (pages.clone(), BufReader::new(stream).lines());
        tokio::spawn(async move {
            while let Some(line) = lines.next_line().await? {
                if line.starts_with("GET ") {
                    let page = *pages
                        .lock()
                        .entry(line)
                        .and_modify(|page| *page += 1)
                        .or_default();
                    sleep(PAGE_TAKES).await;
                    let body = format!("page {page}\nturn{} {page}\n", page % TURNS);
                    let answer = format!(
                        "HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: {}\r\n\r\n{body}",
                        body.len()
                    );
                    lines.get_mut().write_all(answer.as_bytes()).await?;
                }
            }
            std::io::Result::Ok(())
        });
    }
}

fn now_ms() -> i64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_millis() as i64
}
