//! Takes the steps of a sequence, keeps a model of the data, and compares it with what the cluster returns.

mod disasters;
mod neighbours;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;
use serde_json::Value;

use super::data::{Found, Kind};
use super::site::{LIMIT, Site};
use super::steps::{Obstacle, Overruling, Request, Step};
use crate::http::Http;
use crate::operator::ScenarioResult;
use crate::store::Condition;
use crate::wait;
use crate::workload::now_ms;

const FIRST_SHARDS: u32 = 2;
/// A write has several batches, so that the archived items still hold other batches after one is deleted.
const BATCHES_PER_WRITE: u64 = 3;
/// How long a ready node may fail to read, as during an election.
const READABLE: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(250);
/// The number of days until the objects of a pruned backup are gone. The backup is removed after a day. The collector,
/// which deletes unreferenced objects, removes them in its second pass after that.
const COLLECTING_DAYS: u32 = 3;

/// What a cluster or a backup holds.
#[derive(Debug, Clone)]
struct Content {
    /// The batches of each [`Kind`].
    batches: [BTreeSet<u64>; 3],
    shards: u32,
}

/// A line of `quorate backup list`.
#[derive(Debug, Deserialize)]
struct Listed {
    backup: String,
    state: String,
}

pub(super) struct Player<'a> {
    site: Site,
    result: &'a mut ScenarioResult,
    nodes: u64,
    content: Content,
    /// The expected content of each backup in any store, keyed by the backup's name.
    backups: BTreeMap<String, Content>,
    /// The number of stores that the sequence has used so far.
    stores: usize,
    /// The numbers of the encryption keys in the key file, one for each line.
    keys: Vec<u32>,
    last_batch: u64,
    /// Whether a backup to `store.url` has finished. Until then, the nodes must not drop any local data in favour of
    /// the archive.
    has_backup: bool,
}

impl<'a> Player<'a> {
    pub(super) fn start(mut site: Site, nodes: u64, result: &'a mut ScenarioResult) -> Result<Player<'a>> {
        site.provide(0)?;
        site.bootstrap(nodes, &[format!("--shards={FIRST_SHARDS}")])?;
        Ok(Player {
            site,
            result,
            nodes,
            content: Content {
                batches: Default::default(),
                shards: FIRST_SHARDS,
            },
            backups: BTreeMap::new(),
            stores: 1,
            keys: vec![0],
            last_batch: 0,
            has_backup: false,
        })
    }

    /// Takes a step and checks the data. Returns whether all rules still hold.
    pub(super) fn play(&mut self, step: Step) -> Result<bool> {
        self.site.note(format_args!("{step:?}"));
        let is_done = self.take(step)?;
        if let Err(error) = self.site.check_running() {
            self.result.blame("crashed", format_args!("{error:#}"));
        }
        if self.result.violations.is_empty() {
            // Restart the nodes to empty their caches. The excluded steps either don't touch the store, or have already
            // restarted the nodes.
            if !matches!(step, Step::Write | Step::SetLocal(_) | Step::Restore { .. }) {
                self.site.restart_all(&[])?;
            }
            self.check(&format!("after {step:?}"));
        }
        let name = String::from_iter(format!("{step:?}").chars().take_while(char::is_ascii_alphabetic));
        let [done, refused] = self.result.steps.entry(name).or_default();
        *if is_done { done } else { refused } += 1;
        Ok(self.result.violations.is_empty())
    }

    /// Carries out a step. Returns `false` if the cluster refused it.
    fn take(&mut self, step: Step) -> Result<bool> {
        Ok(match step {
            Step::Write => self.write().map(|()| true)?,
            Step::Delete { backs_up } => self.delete(backs_up)?,
            Step::SetLocal(are_set) => self.set_local(are_set)?,
            Step::BackUp(request) => self.back_up(request),
            Step::Archive => self.archive().map(|()| true)?,
            Step::ReadWithoutStore => self.read_without_store().map(|_| true)?,
            Step::BackUpTo(number) => {
                let to = self.other_store(number)?;
                self.back_up_to(to)
            }
            Step::CopyTo { store, deletes } => {
                let to = self.other_store(store)?;
                self.copy_with(self.site.own, to, if deletes { " --delete" } else { "" })
            }
            Step::Damage(object) => self.damage(object)?,
            Step::DeleteBackups => self.delete_backups()?,
            Step::Thin => self.thin()?,
            Step::PassDays(request) => self.pass_days(request)?,
            Step::ChangeStore {
                to,
                copies_first,
                overruling,
                goes_back,
            } => self.change_store(to, copies_first, overruling, goes_back)?,
            Step::RotateKey => self.rotate_key()?,
            Step::Restore {
                from,
                age,
                doubles_shards,
            } => self.restore(from, age, doubles_shards)?,
            Step::Recover => self.recover()?,
            Step::RecoverStale => self.recover_stale()?,
            Step::Rehearse => self.rehearse()?,
            Step::MixKeys => self.mix_keys()?,
            Step::SplitStores => self.split_stores()?,
            Step::ReadOldDirectory => self.read_old_directory()?,
        })
    }
}

/// The checks of the rules.
impl Player<'_> {
    fn check(&mut self, when: &str) {
        self.check_at(&self.site.http(), when);
    }

    fn check_at(&mut self, http: &Http, when: &str) {
        for kind in Kind::ALL {
            match wait::until_every(POLL, "a read", READABLE, || kind.read(http)) {
                Ok(found) => self.compare(kind, &found, when),
                Err(error) => self
                    .result
                    .blame("locked_out", format_args!("{when}, {kind:?}: {error:#}")),
            }
        }
    }

    fn compare(&mut self, kind: Kind, found: &Found, when: &str) {
        let batches = &self.content.batches[kind as usize];
        let expected = Found::from_iter(batches.iter().map(|batch| (*batch, kind.batch_size())));
        let rule = if found.keys().any(|batch| !batches.contains(batch)) {
            "undeleted"
        } else if found.values().any(|count| *count > kind.batch_size()) {
            "repeated"
        } else {
            "lost"
        };
        if *found != expected {
            let what = format_args!("{when}, the batches of {kind:?} are {found:?} instead of {expected:?}");
            self.result.blame(rule, what);
        }
    }

    /// Checks that each read either returned all data or failed. Returns the kinds of data whose read failed.
    fn read_whole_or_nothing(&mut self, reads: Vec<(Kind, Result<Found>)>, when: &str) -> Vec<Kind> {
        let mut failed = Vec::new();
        for (kind, read) in reads {
            match read {
                Ok(found) => self.compare(kind, &found, when),
                Err(error) => {
                    self.site.note(format_args!("  {when}, {kind:?}: {error:#}"));
                    failed.push(kind);
                }
            }
        }
        failed
    }

    /// Starts the nodes and reads from one of them while the store is unavailable. Returns the kinds of data whose read
    /// failed.
    fn read_without_store(&mut self) -> Result<Vec<Kind>> {
        let reads = self.site.without_store(|site| {
            // Restart all nodes, because any replica may respond from its cache. A leader fills its cache when it
            // counts archived spans.
            site.restart_all(&[]).context("while the store is away")?;
            Ok(read_all(site))
        })?;
        let failed = self.read_whole_or_nothing(reads, "without the store");
        if !self.has_backup && !failed.is_empty() {
            let what = format_args!("{failed:?} need the store, though no backup was finished");
            self.result.blame("dropped_early", what);
        }
        Ok(failed)
    }
}

fn read_all(site: &Site) -> Vec<(Kind, Result<Found>)> {
    Kind::ALL.map(|kind| (kind, kind.read(&site.http()))).into()
}

/// Changes of the data.
impl Player<'_> {
    fn write(&mut self) -> Result<()> {
        let http = self.site.http();
        let at_ms = now_ms() - 1_000;
        for _ in 0..BATCHES_PER_WRITE {
            self.last_batch += 1;
            for kind in Kind::ALL {
                wait::until_every(POLL, "a write", LIMIT, || {
                    kind.write(&http, self.last_batch, at_ms)
                })?;
                self.content.batches[kind as usize].insert(self.last_batch);
            }
            self.result.acked += Kind::Samples.batch_size();
        }
        Ok(())
    }

    /// Deletes the oldest batch of each kind. Returns `false` if the cluster refused a deletion because it couldn't
    /// make the backup that precedes it.
    fn delete(&mut self, backs_up: bool) -> Result<bool> {
        let http = self.site.http();
        for kind in Kind::ALL {
            let Some(batch) = self.content.batches[kind as usize].first().copied() else {
                continue;
            };
            let deleted = wait::until_every(POLL, "a deletion", LIMIT, || {
                match kind.delete(&http, batch, backs_up) {
                    Err(error) if error.to_string().contains("nothing was changed") => Ok(false),
                    deleted => deleted.map(|()| true),
                }
            });
            self.note_backups(self.site.own);
            if !deleted? {
                return Ok(false);
            }
            self.content.batches[kind as usize].remove(&batch);
        }
        Ok(true)
    }

    /// Sets or unsets the local retentions. Nodes accept a local retention only together with a backup schedule. The
    /// store is made unavailable meanwhile, so that the schedule can't make a backup, and all backups come from steps
    /// of the sequence.
    fn set_local(&mut self, are_set: [bool; 3]) -> Result<bool> {
        let changes = Kind::ALL.map(|kind| {
            let (limit, shortest) = kind.local_retention();
            format!("{limit}={}", if are_set[kind as usize] { shortest } else { "0" })
        });
        let line = format!("cluster limits set {} --yes", changes.join(" "));
        self.site.without_store(|site| {
            site.restart_all(&["--backup-interval=1d".to_owned()])?;
            wait::until_every(POLL, "a local retention", READABLE, || site.run(&line))?;
            site.restart_all(&[]).map(|()| true)
        })
    }
}

/// Backups and stores.
impl Player<'_> {
    /// Returns the backups of a store that can be restored, the oldest first. The list is empty if there is no store at
    /// that location.
    fn list(&self, store: usize) -> Vec<Listed> {
        let text = self.site.run_on(store, "backup list --json").unwrap_or_default();
        serde_json::from_str(&text).unwrap_or_default()
    }

    /// For each backup in a store that the model doesn't know yet, records the cluster's current content as that
    /// backup's content.
    fn note_backups(&mut self, store: usize) {
        for Listed { backup, .. } in self.list(store) {
            self.backups.entry(backup).or_insert_with(|| self.content.clone());
        }
    }

    /// Returns a store other than the cluster's own. `number` selects either an existing store or a new, empty
    /// location.
    fn other_store(&mut self, number: usize) -> Result<usize> {
        let others = Vec::from_iter((0..=self.stores).filter(|store| *store != self.site.own));
        let store = others[number % others.len()];
        self.stores = self.stores.max(store + 1);
        self.site.provide(store).map(|()| store)
    }

    /// Runs a command that may make a backup in `store`. It resumes the cluster first, because a restored cluster makes
    /// no backups until then.
    fn create(&mut self, store: usize, line: &str) -> bool {
        let resumed = self.site.run("cluster resume");
        let made = resumed.and_then(|_| self.site.run(line));
        self.note_backups(store);
        made.is_ok()
    }

    fn back_up(&mut self, request: Request) -> bool {
        self.site.store.set(match request.obstacle {
            Some(Obstacle::Objects) => Condition::Forbids("objects"),
            Some(Obstacle::Manifest) => Condition::Forbids("backups"),
            None => Condition::Working,
        });
        let line = match request.overruling {
            None => "backup create",
            Some(Overruling::Flag) => "backup create --take-over",
            Some(Overruling::Commands) => {
                // A failure is ignored: an empty location can't be taken over, and doesn't need to be.
                self.create(self.site.own, "backup take-over --yes");
                "backup accept-store --yes"
            }
        };
        let is_made = self.create(self.site.own, line);
        self.site.store.set(Condition::Working);
        self.has_backup |= is_made;
        is_made
    }

    fn back_up_to(&mut self, store: usize) -> bool {
        let line = format!("backup create --take-over --to={}", self.site.url(store));
        self.create(store, &line)
    }

    fn has_owner(&self, store: usize) -> Result<bool> {
        let url = self.site.url(store);
        let asked = async { Ok(self.site.store.open(&url).await?.has_owner().await?) };
        self.site.runtime.block_on(asked)
    }

    fn copy(&self, from: usize, to: usize) -> bool {
        self.copy_with(from, to, "")
    }

    fn copy_with(&self, from: usize, to: usize, flags: &str) -> bool {
        let line = format!("backup copy --to={}{flags}", self.site.url(to));
        self.site.run_on(from, &line).is_ok()
    }

    /// Returns an empty location that no step has used.
    fn new_store(&mut self) -> Result<usize> {
        self.other_store(self.stores - 1)
    }

    /// Makes backups until each signal has archived data, because a sequence in which nothing was archived would prove
    /// nothing.
    fn archive(&mut self) -> Result<()> {
        // Don't restart the nodes in this loop. A restart sets the removal time back, so no record would ever get old
        // enough to be archived.
        wait::until_every(POLL, "archived data of each signal", LIMIT, || {
            ensure!(self.back_up(Request::default()), "the backup was refused");
            let status: Value = serde_json::from_str(&self.site.run("archive status --json")?)?;
            let signals = status["signals"].as_array().into_iter().flatten();
            let archived = signals.filter(|signal| signal["items"].as_u64() > Some(0));
            ensure!(archived.count() == Kind::ALL.len(), "{status}");
            Ok(())
        })?;
        let failed = self.read_without_store()?;
        ensure!(
            failed.len() == Kind::ALL.len() || !self.result.violations.is_empty(),
            "only {failed:?} need the store"
        );
        Ok(())
    }

    fn delete_backups(&mut self) -> Result<bool> {
        let own = self.site.own;
        let mut names = Vec::from_iter(self.list(own).into_iter().map(|listed| listed.backup));
        names.pop();
        if names.is_empty() {
            return Ok(false);
        }
        let names = names.join(",");
        self.site.run_on(own, &format!("backup release {names}"))?;
        Ok(self
            .site
            .run_on(own, &format!("backup delete {names} --yes"))
            .is_ok())
    }

    fn thin(&mut self) -> Result<bool> {
        if !self.back_up(Request::default()) {
            return Ok(false);
        }
        self.site.restart_all(&["--backup-interval=1s".to_owned()])?;
        let known = self.list(self.site.own);
        wait::until_every(POLL, "a thinned backup", LIMIT, || {
            let mut new = self.list(self.site.own);
            new.retain(|listed| known.iter().all(|old| old.backup != listed.backup));
            ensure!(new.iter().any(|listed| listed.state == "thinned"), "{new:?}");
            Ok(())
        })?;
        self.site.restart_all(&[])?;
        self.note_backups(self.site.own);
        Ok(true)
    }

    /// Lets several days pass, with one backup each day. The collector runs after each backup, even a failed one, and
    /// the next backup begins when the collector is done.
    fn pass_days(&mut self, request: Request) -> Result<bool> {
        let url = self.site.url(self.site.own);
        let mut is_made = false;
        for _ in 0..=COLLECTING_DAYS {
            self.site.runtime.block_on(self.site.store.pass_day(&url))?;
            is_made = self.back_up(request);
        }
        Ok(is_made)
    }

    /// Changes `store.url`. The new store belongs to the cluster once a backup to it has succeeded. If no backup
    /// succeeds, the cluster goes back to the former store, which must still have everything, and the result is
    /// `false`.
    fn change_store(
        &mut self,
        to: usize,
        copies_first: bool,
        overruling: Option<Overruling>,
        goes_back: bool,
    ) -> Result<bool> {
        let former = self.site.own;
        let stores = self.stores;
        let new = self.other_store(to)?;
        let request = Request {
            overruling,
            obstacle: None,
        };
        // Make a backup before the copy, as the manual advises.
        let is_current = (copies_first || !goes_back) && self.back_up(Request::default());
        let is_copied = copies_first && self.copy(former, new);
        self.site.own = new;
        self.site.restart_all(&[])?;
        self.read_whole_or_nothing(read_all(&self.site), "with another store.url");
        // Write new data to provoke a bug: if the cluster archived it in a new store that lacks the older items,
        // neither store would have everything.
        self.write()?;
        if self.back_up(request) || (!goes_back && self.copy(former, new) && self.back_up(request)) {
            return Ok(true);
        }
        if is_current && new == stores && (is_copied || !goes_back) {
            let what = "a backup and a copy into an empty place don't move the store; see steps.log";
            self.result.blame("stuck", what);
        }
        self.site.own = former;
        self.site.restart_all(&[]).map(|()| false)
    }

    /// Adds a new encryption key. The old key is removed only if a write with the new key has succeeded in every store.
    fn rotate_key(&mut self) -> Result<bool> {
        self.keys.insert(0, self.keys[0] + 1);
        self.site.store.set_keys(&self.keys)?;
        let mut is_rotated = self.back_up(Request::default());
        let own = self.site.own;
        for other in (0..self.stores).filter(|store| *store != own) {
            if self.list(other).is_empty() {
                continue;
            }
            // If a cluster owns the store, make a backup to it, because a copy doesn't change the key of such a store.
            is_rotated &= if self.has_owner(other)? {
                self.back_up_to(other)
            } else {
                self.copy(own, other)
            };
        }
        if is_rotated {
            self.keys.truncate(1);
            self.site.store.set_keys(&self.keys)?;
        }
        Ok(is_rotated)
    }

    /// Restores a backup. Every backup that a store lists has to be restorable without any other store.
    fn restore(&mut self, from: Option<usize>, age: usize, doubles_shards: bool) -> Result<bool> {
        let other = from.map(|number| number % self.stores);
        let store = other.filter(|store| !self.list(*store).is_empty());
        let store = store.unwrap_or(self.site.own);
        let listed = self.list(store);
        let chosen = listed.iter().rev().take(age + 1).next_back();
        let name = &chosen.context("no backup is left")?.backup;
        let content = self.backups.get(name).context("nobody has made that backup")?;
        self.content = content.clone();
        self.site.own = store;
        let mut flags = vec![
            format!("--restore-from={}", self.site.url(store)),
            format!("--at={name}"),
        ];
        if doubles_shards && self.content.shards <= 2 * FIRST_SHARDS {
            self.content.shards *= 2;
            flags.push(format!("--shards={}", self.content.shards));
        }
        if let Err(error) = self.site.bootstrap(self.nodes, &flags) {
            let what = format_args!("the restore of {name} from store {store}: {error:#}");
            self.result.blame("locked_out", what);
        }
        Ok(true)
    }
}
