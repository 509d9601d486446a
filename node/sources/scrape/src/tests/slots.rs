//! Two scrapers over one store, in virtual time. They may open no connection, so their target is down at once.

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
    /// For each write of `up`, also a repeated one: the node's name, or `-` for a stale marker.
    writers: BTreeMap<i64, String>,
    write_takes: Duration,
    owners: &'static str,
    /// This node's claims are stored, and nothing else.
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
            let takes = self.1.lock().write_takes;
            sleep(takes).await;
            let (mut store, mut is_conflict) = (self.1.lock(), false);
            for Stored {
                labels,
                time_ms,
                mut value,
            } in decode(request)
            {
                if labels == key.claim && !value.is_nan() {
                    // In virtual time, all scrapes take equally long.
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

    fn read<'a>(
        &'a self,
        _: &'a TargetKey,
        labels: &'a Labels,
        (from, to): (i64, i64),
    ) -> BoxFuture<'a, Result<Vec<Stored>, BackendError>> {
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
        Box::pin(async { Ok(found.collect()) })
    }
}

struct World(Arc<Mutex<Store>>, [Scraper; 2]);

impl World {
    /// A second after a slot has begun. Slots are a minute long.
    async fn new() -> World {
        let (store, began) = (Arc::<Mutex<Store>>::default(), Instant::now());
        let scrapers =
            ['a', 'b'].map(|name| Scraper::new(Arc::new(Node(name, store.clone(), began)), OPTIONS));
        let world = World(store, scrapers);
        world.configure(JOB);
        sleep(crate::keys::duration(
            target(&read(JOB).unwrap().jobs[0]).slot_ms(59_999) + 1_000,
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

    /// Who wrote each slot; `_`: nobody.
    fn history(&self) -> String {
        let writers = &self.0.lock().writers;
        let slots = (*writers.keys().next().unwrap()..=*writers.keys().last().unwrap()).step_by(60_000);
        slots
            .map(|ms| writers.get(&ms).map_or("_", String::as_str))
            .collect::<Vec<_>>()
            .join(" ")
    }
}

#[tokio::test(start_paused = true)]
async fn two_owners_store_each_slot_once() {
    let world = World::new().await;
    world.run("ab", 4).await;
    assert_eq!(world.history().replace('b', "a"), "a a a a");
}

#[tokio::test(start_paused = true)]
async fn a_new_owner_fills_the_open_slot_and_no_older_one() {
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
    // The first owner could write again, but has to have given up.
    tokio::join!(world.run("b", 1), async {
        sleep(Duration::from_secs(3)).await;
        world.0.lock().stuck = None;
    });
    assert_eq!(world.history(), "a b b");
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_is_replaced_finishes_a_slot_that_is_over() {
    let world = World::new().await;
    world.run("a", 1).await;
    world.0.lock().stuck = Some('a');
    world.run("a", 1).await;
    // The second owner still waits for the first one's claim when the next slot begins, and the third takes over.
    for (owners, seconds) in [("", 57), ("b", 3)] {
        world.run(owners, 0).await;
        sleep(Duration::from_secs(seconds)).await;
    }
    world.0.lock().stuck = None;
    world.run("a", 1).await;
    assert_eq!(world.history(), "a b a a");
}

#[tokio::test(start_paused = true)]
async fn a_series_of_a_slot_that_is_stored_late_gets_its_marker_in_the_next() {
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
    // The claim of the next owner is refused after 3 s of the 4 s that it waits. Its samples take 3 s more.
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
