//! Two scrapers that share one store, in virtual time. They aren't allowed any connection, so each scrape fails at
//! once.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::*;
use crate::{Backend, BackendError, Refusal, Scraper, TargetKey};

const JOB: &str = "static_configs: [{targets: [t.invalid]}]";

#[derive(Default)]
struct Store {
    samples: BTreeMap<(Labels, i64), f64>,
    /// The writers of `up`, by timestamp. Each write, including a repeated one, adds the node's name, or `-` for a
    /// stale marker.
    writers: BTreeMap<i64, String>,
    write_takes: Duration,
    read_takes: Duration,
    /// When each write began.
    writes_ms: Vec<i64>,
    /// Whether nodes have [`Backend::store_in_term`].
    checks_terms: bool,
    aligns_writes: bool,
    owners: &'static str,
    /// A node whose writes all fail, except for its claims.
    stuck: Option<char>,
    changes: watch::Sender<()>,
}

struct Node(char, Arc<Mutex<Store>>, Instant);

impl Backend for Node {
    fn now_ms(&self) -> i64 {
        self.2.elapsed().as_millis() as i64
    }

    fn term(&self, _: &TargetKey) -> Option<u64> {
        self.1.lock().owners.contains(self.0).then_some(1)
    }

    fn changes(&self) -> watch::Receiver<()> {
        self.1.lock().changes.subscribe()
    }

    fn stores_targets_whole(&self) -> bool {
        true
    }

    fn admit(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn store<'a>(
        &'a self,
        key: &'a TargetKey,
        request: &'a [u8],
    ) -> BoxFuture<'a, Result<Option<Refusal>, BackendError>> {
        Box::pin(async move {
            self.1.lock().writes_ms.push(self.now_ms());
            let takes = self.1.lock().write_takes;
            sleep(takes).await;
            let mut store = self.1.lock();
            let mut is_conflict = false;
            for Stored {
                labels,
                time_ms,
                mut value,
            } in decode(request)
            {
                if labels == key.claim && !value.is_nan() {
                    // The value of a claim is replaced by the node's name. In virtual time, all scrapes take equally
                    // long, so the claims of two nodes would be equal.
                    value = f64::from(u32::from(self.0));
                } else if store.stuck == Some(self.0) {
                    return Err(BackendError::Store("no majority".into()));
                } else if labels.get("__name__") == Some("up") {
                    store
                        .writers
                        .entry(time_ms)
                        .or_default()
                        .push(if value.is_nan() { '-' } else { self.0 });
                }
                is_conflict |=
                    store.samples.entry((labels, time_ms)).or_insert(value).to_bits() != value.to_bits();
            }
            Ok(is_conflict.then(|| Refusal {
                is_conflict,
                why: String::new(),
            }))
        })
    }

    fn aligns_writes(&self) -> bool {
        self.1.lock().aligns_writes
    }

    fn store_in_term<'a>(
        &'a self,
        key: &'a TargetKey,
        samples: &'a crate::Samples,
        _: u64,
        _: Option<Duration>,
    ) -> Option<BoxFuture<'a, Result<Option<Refusal>, BackendError>>> {
        if !self.1.lock().checks_terms {
            return None;
        }
        Some(Box::pin(async move {
            let leads = self.1.lock().owners.starts_with(self.0);
            if !leads {
                return Err(BackendError::Store("not the leader".into()));
            }
            match samples {
                crate::Samples::Request(request) => self.store(key, request).await,
                crate::Samples::Values(all) => {
                    let mut requests = crate::Requests::default();
                    all.iter().for_each(|values| requests.values(values));
                    self.store(key, &requests.all().concat()).await
                }
            }
        }))
    }

    fn read<'a>(
        &'a self,
        _: &'a TargetKey,
        labels: &'a Labels,
        (from, to): (i64, i64),
    ) -> BoxFuture<'a, Result<Vec<Stored>, BackendError>> {
        Box::pin(async move {
            let takes = self.1.lock().read_takes;
            if !takes.is_zero() {
                sleep(takes).await;
            }
            let store = self.1.lock();
            let mut last = BTreeMap::new();
            for ((series, time_ms), value) in &store.samples {
                if (from..=to).contains(time_ms)
                    && labels.iter().all(|label| series.iter().any(|own| own == label))
                {
                    last.insert(series.clone(), (*time_ms, *value));
                }
            }
            let found = last.into_iter().map(|(labels, (time_ms, value))| Stored {
                labels,
                time_ms,
                value,
            });
            Ok(found.collect())
        })
    }
}

struct World(Arc<Mutex<Store>>, [Scraper; 2]);

impl World {
    /// Creates a world one second after a cycle has begun. Cycles are a minute long.
    async fn new() -> World {
        World::with_job(JOB).await
    }

    async fn with_job(keys: &str) -> World {
        let store = Arc::<Mutex<Store>>::default();
        let began = Instant::now();
        let scrapers =
            ['a', 'b'].map(|name| Scraper::new(Arc::new(Node(name, store.clone(), began)), OPTIONS));
        let world = World(store, scrapers);
        world.configure(keys);
        sleep(quorate_scrape_discovery::duration(
            target(&read(keys).unwrap().jobs[0]).cycle_ms(59_999) + 1_000,
        ))
        .await;
        world
    }

    fn configure(&self, keys: &str) {
        self.1
            .iter()
            .for_each(|scraper| scraper.configure("t", &read(keys).unwrap()));
    }

    async fn run(&self, owners: &'static str, minutes: u64) {
        self.0.lock().owners = owners;
        self.0.lock().changes.send_replace(());
        sleep(Duration::from_secs(60 * minutes)).await;
    }

    /// Returns who wrote each cycle, with `_` for nobody.
    fn history(&self) -> String {
        let writers = &self.0.lock().writers;
        let cycles = (*writers.keys().next().unwrap()..=*writers.keys().last().unwrap()).step_by(60_000);
        cycles
            .map(|ms| writers.get(&ms).map_or("_", String::as_str))
            .collect::<Vec<_>>()
            .join(" ")
    }
}

#[tokio::test(start_paused = true)]
async fn two_owners_store_each_cycle_once() {
    let world = World::new().await;
    world.run("ab", 4).await;
    assert_eq!(world.history().replace('b', "a"), "a a a a");
}

/// Returns [`JOB`] with a path whose cycles begin early in a second. The writes of its scrapes then wait more than 400
/// ms for the aligned time.
fn waiting_job() -> String {
    let is_early = |keys: &String| target(&read(keys).unwrap().jobs[0]).cycle_ms(59_999) % 1_000 < 500;
    let mut jobs = (0..100).map(|path| format!("{JOB}, metrics_path: /m{path}"));
    jobs.find(is_early).unwrap()
}

/// A world in which `a` has stored three cycles, and has just scraped for the fourth.
async fn settled() -> World {
    let world = World::with_job(&waiting_job()).await;
    world.0.lock().checks_terms = true;
    world.0.lock().aligns_writes = true;
    world.run("a", 3).await;
    sleep(Duration::from_millis(59_010)).await;
    assert_eq!(world.history(), "a a a");
    world
}

#[tokio::test(start_paused = true)]
async fn a_settled_owner_stores_a_cycle_in_one_write_just_before_a_round() {
    let world = settled().await;
    sleep(Duration::from_secs(3)).await;
    assert_eq!(world.history(), "a a a a");
    let writes_ms = world.0.lock().writes_ms.clone();
    assert_eq!(writes_ms.len(), 2 + 2 + 1 + 1);
    assert!(
        writes_ms[4..].iter().all(|ms| (920..925).contains(&(ms % 1_000))),
        "{writes_ms:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn no_scrape_waits_if_the_backend_shares_no_rounds() {
    let world = settled().await;
    world.0.lock().aligns_writes = false;
    sleep(Duration::from_secs(60)).await;
    assert_eq!(world.history(), "a a a a a");
    assert_eq!(world.0.lock().writes_ms.len(), 2 + 2 + 1 + 1 + 1);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_stores_the_scrape_that_waits_and_lets_no_other_wait() {
    let world = settled().await;
    world.0.lock().write_takes = Duration::from_millis(5);
    let began = Instant::now();
    world.1[0].end_waits().await;
    assert_eq!(world.history(), "a a a a");
    assert!(began.elapsed() < Duration::from_millis(10));
    sleep(Duration::from_secs(60)).await;
    assert_eq!(world.history(), "a a a a a");
}

#[tokio::test(start_paused = true)]
async fn a_target_that_is_replaced_while_it_waits_claims_its_cycle_at_once() {
    let world = settled().await;
    // In this test, all claims of one node are equal, so the claims of the old and the new target don't conflict. Slow
    // the reads down, so that the new target writes after the old target.
    world.0.lock().read_takes = Duration::from_millis(50);
    world.configure(&format!("{}, scrape_timeout: 5s", waiting_job()));
    sleep(Duration::from_millis(20)).await;
    assert_eq!(world.history(), "a a a a");
    assert_eq!(world.0.lock().writes_ms.len(), 2 + 2 + 1 + 2);
    sleep(Duration::from_secs(62)).await;
    assert_eq!(world.history(), "a a a a a");
}

#[tokio::test(start_paused = true)]
async fn a_cycle_that_waits_for_its_round_is_stored_once_in_a_failover() {
    // Three cases: the first owner learns that it was replaced, it doesn't learn that, or it can't store its samples.
    for (owners, stuck) in [("b", None), ("ba", None), ("b", Some('a'))] {
        let world = settled().await;
        world.0.lock().stuck = stuck;
        world.run(owners, 1).await;
        sleep(Duration::from_secs(10)).await;
        assert_eq!(world.history().replace('b', "a"), "a a a a a", "{owners}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_owner_fills_the_open_cycle_and_no_older_one() {
    let world = World::new().await;
    for (owners, minutes) in [("a", 2), ("b", 1), ("", 1), ("a", 1), ("", 2), ("b", 1)] {
        world.run(owners, minutes).await;
    }
    assert_eq!(world.history(), "a a b a a _ b b");
}

#[tokio::test(start_paused = true)]
async fn a_claim_without_its_page_is_finished_by_the_next_owner() {
    let world = World::new().await;
    world.run("a", 1).await;
    world.0.lock().stuck = Some('a');
    world.run("a", 1).await;
    // The first owner's writes would succeed again, but it must have given up by now.
    tokio::join!(world.run("b", 1), async {
        sleep(Duration::from_secs(3)).await;
        world.0.lock().stuck = None;
    });
    assert_eq!(world.history(), "a b b");
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_is_replaced_finishes_a_cycle_that_is_over() {
    let world = World::new().await;
    world.run("a", 1).await;
    world.0.lock().stuck = Some('a');
    world.run("a", 1).await;
    // The second owner is still waiting on the first owner's claim when the next cycle begins and the third owner takes
    // over.
    for (owners, seconds) in [("", 57), ("b", 3)] {
        world.run(owners, 0).await;
        sleep(Duration::from_secs(seconds)).await;
    }
    world.0.lock().stuck = None;
    world.run("a", 1).await;
    assert_eq!(world.history(), "a b a a");
}

#[tokio::test(start_paused = true)]
async fn a_series_of_a_cycle_that_is_stored_late_gets_its_marker_in_the_next() {
    let world = World::new().await;
    world.run("a", 1).await;
    world.run("", 2).await;
    world.run("b", 0).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(world.history(), "a _ b");
    let late_ms = world.0.lock().writers.keys().next().unwrap() + 60_000;
    let target = target(&read(JOB).unwrap().jobs[0]);
    for name in ["gone", crate::samples::KEPT, "up"] {
        world.0.lock().samples.insert((target.series(name), late_ms), 1.0);
    }
    sleep(Duration::from_secs(1)).await;
    assert!(world.0.lock().samples[&(target.series("gone"), late_ms + 60_000)].is_nan());
}

#[tokio::test(start_paused = true)]
async fn the_wait_for_an_abandoned_claim_begins_with_the_takeover() {
    let world = World::new().await;
    world.run("a", 1).await;
    world.0.lock().stuck = Some('a');
    world.run("a", 1).await;
    // The next owner's grace period is 4 s from the takeover. The write of its claim takes 3 s and is refused, so it
    // waits only 1 s more. Storing its samples takes another 3 s.
    world.0.lock().write_takes = Duration::from_secs(3);
    world.run("b", 0).await;
    for (ms, history) in [(6_500, "a"), (1_500, "a b")] {
        sleep(Duration::from_millis(ms)).await;
        assert_eq!(world.history(), history);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_target_that_is_gone_gets_markers_also_from_a_new_owner() {
    let world = World::new().await;
    world.run("a", 1).await;
    world.configure(&format!("{JOB}, scrape_timeout: 5s"));
    world.run("a", 3).await;
    world.run("b", 2).await;
    world.configure("");
    world.run("a", 5).await;
    assert_eq!(world.history(), "a a a a b b -");
}

/// Returns [`JOB`] and a second job `k`, which has these keys. The targets of both jobs have the same URL and labels.
fn with_equal_job(keys: &str) -> String {
    format!("{JOB}}}, {{job_name: k, {JOB}, relabel_configs: [{{target_label: job, replacement: j}}], {keys}")
}

#[tokio::test(start_paused = true)]
async fn equal_targets_of_two_jobs_keep_their_own_cycles_and_series_in_a_failover() {
    let world = World::new().await;
    let both = with_equal_job("sample_limit: 1");
    let config = read(&both).unwrap();
    let targets = [0, 1].map(|at| target(&config.jobs[at]).moved(at == 1));
    let cycles = |target: &Target| -> Vec<(i64, String)> {
        let writers = world.0.lock().writers.clone();
        writers
            .into_iter()
            .filter(|(ms, _)| target.is_cycle_start(*ms))
            .collect()
    };
    world.configure(&both);
    world.run("a", 2).await;
    assert_eq!(world.1[0].targets("t", true).problems, [""; 0]);

    // Give each job's last cycle a metric of its own. The job's next scrape lacks that metric, and must write its stale
    // marker.
    let mut expected = Vec::new();
    for (target, name) in targets.iter().zip(["m", "n"]) {
        let last_ms = cycles(target).last().unwrap().0;
        for name in [name, crate::samples::KEPT] {
            world.0.lock().samples.insert((target.series(name), last_ms), 1.0);
        }
        expected.push((target.series(name), last_ms + 60_000));
    }
    world.run("", 1).await;
    world.run("b", 1).await;
    let mut markers = world.0.lock().samples.clone();
    markers.retain(|_, value| value.is_nan());
    assert_eq!(markers.into_keys().collect::<Vec<_>>(), expected);

    world.configure("");
    world.run("b", 5).await;
    for target in &targets {
        let writers: Vec<String> = cycles(target).into_iter().map(|(_, writer)| writer).collect();
        assert_eq!(writers, ["a", "a", "b", "b", "-"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_job_ends_no_series_of_an_equal_target() {
    let world = World::new().await;
    world.run("a", 1).await;
    let target = target(&read(JOB).unwrap().jobs[0]);
    let last_ms = *world.0.lock().writers.keys().last().unwrap();
    for name in ["m", crate::samples::KEPT] {
        world.0.lock().samples.insert((target.series(name), last_ms), 1.0);
    }
    // The new job's first cycle comes before the older job's next cycle.
    world.configure(&with_equal_job("scrape_interval: 20s"));
    world.run("a", 1).await;
    assert!(world.0.lock().writers.len() > 2);
    assert!(!world.0.lock().samples.values().any(|value| value.is_nan()));
}

#[tokio::test(start_paused = true)]
async fn equal_targets_whose_cycles_meet_are_named() {
    let world = World::new().await;
    // Cycles whose intervals have no common divisor coincide at some time, wherever they begin.
    world.configure(&with_equal_job("scrape_interval: 60001ms"));
    world.run("", 1).await;
    let problems = world.1[0].targets("t", true).problems;
    let words = "job k: http://t.invalid/metrics has the same labels as a target of job j";
    assert!(
        problems.len() == 1 && problems[0].starts_with(words),
        "{problems:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_target_without_an_equal_one_has_the_cycles_of_its_labels_and_url_in_any_job() {
    let world = World::new().await;
    world.configure(&with_equal_job("sample_limit: 1").replacen(JOB, "static_configs: []", 1));
    world.run("", 1).await;
    world.run("a", 3).await;
    let usual = target(&read(JOB).unwrap().jobs[0]);
    let writers = world.0.lock().writers.clone();
    assert_eq!(writers.keys().filter(|ms| usual.is_cycle_start(**ms)).count(), 3);
}
