//! Scrubs the replicas of this node, one at a time, and reports the results to the meta group. A *pass* is one scrub of
//! one replica, which reads all its data to find damage.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quorate_api::settings::SCRUB_INTERVAL;
use quorate_cluster::groups::{Replica, Scrub, is_damage};
use quorate_cluster::meta::{ScrubCommand, ScrubPass};
use quorate_cluster::{View, level};
use quorate_raft_log::{GroupId, ReplicaId, run_blocking};
use quorate_runtime::next_tick;

use super::schedule::{Now, due};
use super::scrubber::{Own, Scrubber};

const TICK: Duration = Duration::from_secs(1);
/// How often the schedule is checked while nothing is due, unless scrubs are frequent. This check only has to notice
/// that a scrub's scheduled time has come, because every other reason for a scrub wakes the task up.
const QUIET_TICK: Duration = Duration::from_secs(10);
/// Scrubs are frequent if their interval is shorter than this.
const FREQUENT_MS: u64 = 10 * 60_000;
/// How long a pass reads before a more urgent pass can take over.
const TURN: Duration = Duration::from_secs(1);
/// The pause before a replica is scrubbed again, after its scrub has failed for a reason other than damage.
const RETRY_AFTER: Duration = Duration::from_secs(60);
/// The timeout for a report to appear in this node's view. Until it appears, the scrubbed replica still looks due.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

type Key = (GroupId, ReplicaId);

/// A scrub in progress. It holds no reference to its replica, which may be removed meanwhile.
struct Pass {
    epoch: u64,
    /// The number of bytes read so far.
    bytes: u64,
    scrub: Scrub,
}

/// The passes of a node.
struct Passes<'a> {
    scrubber: &'a Scrubber,
    started: Instant,
    begun: BTreeMap<Key, Pass>,
    failed: BTreeMap<Key, Instant>,
}

/// Scrubs each replica when it is due. It never returns.
pub(super) async fn keep_scrubbing(scrubber: &Scrubber) {
    let mut passes = Passes {
        scrubber,
        started: Instant::now(),
        begun: BTreeMap::new(),
        failed: BTreeMap::new(),
    };
    let mut views = scrubber.context.view.subscribe();
    let mut replicas = scrubber.context.replicas.subscribe();
    loop {
        // Nothing is scrubbed below this format level, because nodes of older releases couldn't read the reports.
        let view = scrubber
            .context
            .view
            .get()
            .filter(|view| view.level >= level::MEMBERS);
        let interval_ms = view
            .as_ref()
            .map_or(0, |view| view.members.settings.get(&SCRUB_INTERVAL));
        match view.and_then(|view| Some((passes.next(&view)?, view.members.scrubs.epoch))) {
            Some((key, epoch)) => passes.take_turn(key, epoch).await,
            None if (1..FREQUENT_MS).contains(&interval_ms) => next_tick(TICK).await,
            None => tokio::select! {
                _ = views.changed() => next_tick(TICK).await,
                _ = replicas.changed() => next_tick(TICK).await,
                () = next_tick(QUIET_TICK) => {}
            },
        }
    }
}

impl Passes<'_> {
    /// Returns the most urgent of the replicas that are due.
    fn next(&mut self, view: &View) -> Option<Key> {
        let context = &self.scrubber.context;
        let now = Now {
            wall_ms: context.clock.now_ms(),
            uptime_ms: u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX),
        };
        self.failed.retain(|_, at| at.elapsed() < RETRY_AFTER);
        let mut all = BTreeMap::new();
        for Own { group, info, held } in self.scrubber.own(view) {
            let key = (group, held.replica);
            if let Some(why) = due(&view.members, (group, info), held, now)
                && !self.failed.contains_key(&key)
                && (context.replicas.replica(group, held.replica).is_some()
                    || context.replicas.damage(group, held.replica).is_some())
            {
                // Among equally urgent replicas, a replica whose pass has begun goes first. Next is the replica that
                // was scrubbed longest ago, so that no replica starves if the interval is short.
                let last = view.members.scrubs.pass(group, held.replica);
                all.insert(
                    key,
                    (
                        why,
                        !self.begun.contains_key(&key),
                        last.map(|last| last.finished_ms),
                    ),
                );
            }
        }
        self.begun.retain(|key, _| all.contains_key(key));
        all.into_iter().min_by_key(|(_, rank)| *rank).map(|(key, _)| key)
    }

    /// Continues the pass of a replica for one `TURN`. If the replica has no pass in progress, begins one. `epoch` is
    /// the current value of `Scrubs::epoch`, which a new pass records.
    async fn take_turn(&mut self, key: Key, epoch: u64) {
        let (group, replica) = key;
        let replicas = &self.scrubber.context.replicas;
        let Some(open) = replicas.replica(group, replica) else {
            // The replica isn't open. If damage is the reason, report that damage as the result of the pass.
            if let Some(damage) = replicas.damage(group, replica) {
                self.report(key, (epoch, 0), Some(damage)).await;
            }
            return;
        };
        let begun = self.begun.remove(&key);
        let (epoch, mut bytes) = begun.as_ref().map_or((epoch, 0), |pass| (pass.epoch, pass.bytes));
        match self.read(open, begun.map(|pass| pass.scrub), &mut bytes).await {
            Ok(Some(scrub)) => {
                self.begun.insert(key, Pass { epoch, bytes, scrub });
            }
            Ok(None) => self.report(key, (epoch, bytes), None).await,
            Err(damage) if is_damage(&damage) => {
                self.report(key, (epoch, bytes), Some(damage.to_string())).await;
            }
            Err(error) => {
                tracing::warn!(group, replica, %error, "a scrub failed; it begins again in a minute");
                self.scrubber.counts.failures.fetch_add(1, Ordering::Relaxed);
                self.failed.insert(key, Instant::now());
            }
        }
    }

    /// Reads for one `TURN`, and adds the number of bytes read to `bytes`. Returns the scrub so that it can be
    /// continued, or `None` if it has ended.
    async fn read(
        &self,
        replica: Arc<Replica>,
        begun: Option<Scrub>,
        bytes: &mut u64,
    ) -> io::Result<Option<Scrub>> {
        let mut scrub = match begun {
            Some(scrub) => scrub,
            None => {
                let replica = replica.clone();
                run_blocking(move || replica.begin_scrub()).await??
            }
        };
        let turn = Instant::now();
        while turn.elapsed() < TURN {
            let held = replica.clone();
            let (step, advanced) = run_blocking(move || {
                let _keeps_from_erasure = held;
                (scrub.step(), scrub)
            })
            .await?;
            scrub = advanced;
            let Some(read) = step? else { return Ok(None) };
            *bytes += read;
            self.scrubber.counts.bytes.fetch_add(read, Ordering::Relaxed);
            self.scrubber.context.bucket.take(read).await;
        }
        Ok(Some(scrub))
    }

    /// Reports the result of a pass. It retries until the meta group has stored the report, because the pass may have
    /// taken hours.
    async fn report(&self, (group, replica): Key, (epoch, bytes): (u64, u64), damage: Option<String>) {
        let context = &self.scrubber.context;
        self.scrubber.counts.passes.fetch_add(1, Ordering::Relaxed);
        tracing::info!(
            group,
            replica,
            bytes,
            is_damaged = damage.is_some(),
            "scrubbed a replica"
        );
        let pass = Some(ScrubPass {
            epoch,
            finished_ms: context.clock.now_ms(),
            bytes,
        });
        let command = ScrubCommand::Report {
            group,
            replica,
            pass,
            damage,
        };
        while let Err(error) = self.scrubber.propose(command.clone()).await {
            tracing::debug!(group, replica, %error, "the result of a scrub isn't stored yet");
            next_tick(TICK).await;
        }
        // Wait until the view shows the report, or until the replica is gone from it. The meta group refuses the report
        // of a replica that has left meanwhile.
        let is_known = |view: &View| {
            let is_this = |own: &Own<'_>| (own.group, own.held.replica) == (group, replica);
            view.members.scrubs.pass(group, replica) == pass || !self.scrubber.own(view).iter().any(is_this)
        };
        context.view.learn(APPLY_TIMEOUT, is_known).await;
    }
}
