//! Plays a sequence of an operator's steps, and checks that no step destroys or locks out the best remaining copy
//! (REC-1). At the end, the operator looks for all data with the documented commands.

use std::collections::{BTreeMap, BTreeSet};

use quorate_cluster::ClusterInstance;

use super::site::{Disk, Keys, Series, Site};
use super::steps::{INITIAL_MEMBERS, Sequence, Step};

/// How often each of the [`EVENTS`] has happened.
pub(super) type Counts = BTreeMap<&'static str, u64>;

pub(super) const EVENTS: [&str; 9] = [
    "write",
    "backup",
    "recovery",
    "restore",
    "take-over",
    "second cluster refuses",
    "old disk rejoins",
    "read from a backup",
    "read from a disk",
];

/// The number of series in one write. It is large enough for each shard to get some, and small enough for all writes of
/// a sequence to fit into [`Series`].
const SERIES_PER_WRITE: u32 = 8;

struct Machine {
    volume: Disk,
    /// The directory that is hidden under the volume's mount point. It exists after the node has started without its
    /// volume.
    below: Option<Disk>,
    mounted: Disk,
    /// Whether a recovery has removed the node, so that its service is disabled.
    is_lost: bool,
}

pub(super) struct Operator<'a, S> {
    site: S,
    sequence: &'a Sequence,
    machines: BTreeMap<u64, Machine>,
    /// For each disk, the node that it belongs to, or `None` if the disk is destroyed.
    disks: Vec<Option<u64>>,
    keys: Keys,
    clock_error_years: i64,
    /// The last cluster that the operator has created on purpose.
    current: ClusterInstance,
    has_lost_disk: bool,
    /// Whether a cluster that was bootstrapped by accident may seem older than the real cluster, because it began while
    /// the clock was behind.
    has_backdated_accident: bool,
    /// The clusters that nodes have bootstrapped by accident, each with the hour until which it must refuse queries in
    /// favour of the real cluster.
    accidents: BTreeMap<ClusterInstance, i64>,
    hour: i64,
    intended: BTreeSet<ClusterInstance>,
    /// The series that each cluster has acknowledged, or has returned to a query.
    stored: BTreeMap<ClusterInstance, Series>,
    backed_up: Series,
    /// The series that have been acknowledged, and that can't have been lost with a disk.
    surviving: Series,
    writes: u32,
    counts: Counts,
}

impl<'a, S: Site> Operator<'a, S> {
    pub(super) fn play(site: S, sequence: &'a Sequence) -> Counts {
        let mut operator = Operator {
            site,
            sequence,
            machines: BTreeMap::new(),
            disks: Vec::new(),
            keys: Keys::default(),
            clock_error_years: 0,
            current: ClusterInstance::default(),
            has_lost_disk: false,
            has_backdated_accident: false,
            accidents: BTreeMap::new(),
            hour: 0,
            intended: BTreeSet::new(),
            stored: BTreeMap::new(),
            backed_up: 0,
            surviving: 0,
            writes: 0,
            counts: Counts::new(),
        };
        operator.deploy(INITIAL_MEMBERS, None, None);
        operator.write();
        operator.back_up(false);
        for (step, waits) in &sequence.steps {
            operator.take(step);
            if *waits {
                operator.check();
                operator.write();
            }
            operator.note_accidents();
        }
        operator.finish();
        operator.counts
    }

    fn count(&mut self, event: &'static str) {
        *self.counts.entry(event).or_default() += 1;
    }

    fn members(&self) -> Vec<u64> {
        let members = self.machines.iter().filter(|(_, machine)| !machine.is_lost);
        members.map(|(node, _)| *node).collect()
    }

    fn running(&mut self) -> Vec<u64> {
        let mut nodes = self.members();
        nodes.retain(|node| self.site.is_running(*node));
        nodes
    }

    fn instance_of(&self, node: u64) -> Option<ClusterInstance> {
        Some(self.site.identity(self.machines[&node].mounted)?.0)
    }

    /// The running nodes whose directories belong to the current cluster.
    fn serving(&mut self) -> Vec<u64> {
        let mut nodes = self.running();
        nodes.retain(|node| self.instance_of(*node).as_ref() == Some(&self.current));
        nodes
    }

    fn new_disk(&mut self, node: u64) -> Disk {
        self.disks.push(Some(node));
        self.disks.len() - 1
    }

    fn machine(&mut self, node: u64) -> &mut Machine {
        self.machines.get_mut(&node).unwrap()
    }

    /// Restarts these nodes. All are stopped first, as by a power cut.
    fn restart(&mut self, nodes: &[u64]) {
        nodes.iter().for_each(|node| self.site.stop(*node));
        for node in nodes.iter().filter(|node| !self.machines[*node].is_lost) {
            self.site.start(*node, self.machines[node].mounted, &self.keys);
        }
    }

    /// Creates a cluster on new disks. The former disks are kept.
    fn deploy(&mut self, initial_members: u64, restore: Option<String>, forgotten: Option<u64>) {
        let all = Vec::from_iter(1..=self.sequence.nodes);
        for &node in &all {
            self.site.stop(node);
            let volume = self.new_disk(node);
            let machine = Machine {
                volume,
                below: None,
                mounted: volume,
                is_lost: false,
            };
            self.machines.insert(node, machine);
        }
        self.keys = Keys {
            initial_members,
            allows_bootstrap: true,
            restore: None,
        };
        self.restart(&Vec::from_iter(forgotten));
        self.keys.restore = restore;
        self.restart(&Vec::from_iter(
            all.iter().copied().filter(|node| Some(*node) != forgotten),
        ));
        if let Some(node) = forgotten {
            self.site.settle();
            let bound = all.iter().find_map(|node| self.instance_of(*node));
            assert_eq!(
                bound, None,
                "a cluster began although node {node} lacks restore_from"
            );
            self.restart(&[node]);
        }
        self.await_ready(&all);
        self.keys.restore = None;
        self.keys.allows_bootstrap = self.sequence.allows_bootstrap;
        self.intend(1);
    }

    fn await_ready(&mut self, nodes: &[u64]) {
        let what = format!("the readiness of nodes {nodes:?}");
        self.site
            .await_that(&what, |site| nodes.iter().all(|node| site.is_ready(*node)));
    }

    fn intend(&mut self, node: u64) {
        self.current = self.instance_of(node).unwrap();
        self.intended.insert(self.current.clone());
        self.has_lost_disk = false;
    }

    fn take(&mut self, step: &Step) {
        match step {
            Step::Stop(node) => self.site.stop(*node),
            Step::StartAll => {
                let mut nodes = self.members();
                let running = self.running();
                nodes.retain(|node| !running.contains(node));
                self.restart(&nodes);
            }
            Step::StartEmpty(nodes) => {
                for &node in nodes {
                    let below = self.machines[&node].below.unwrap_or_else(|| self.new_disk(node));
                    let machine = self.machine(node);
                    machine.below = Some(below);
                    machine.mounted = below;
                }
                self.restart(nodes);
            }
            Step::PowerCut => {
                self.machines.keys().for_each(|node| self.site.stop(*node));
                self.take(&Step::StartEmpty((1..=INITIAL_MEMBERS).collect()));
                self.site.settle();
                self.take(&Step::StartAll);
            }
            Step::BringBack(nodes) => self.bring_back(nodes),
            Step::LoseDisk(node) => self.lose_disk(*node),
            Step::Recover(survivors) => self.recover(survivors),
            Step::Restore { age, forgotten } => self.restore(*age, *forgotten),
            Step::TakeOver => self.back_up(true),
            Step::BackUp => self.back_up(false),
            Step::Thin(hours) => {
                // While the clock is wrong, only one hour passes, because the operator is assumed to correct it within
                // a day.
                let hours = if self.clock_error_years == 0 { *hours } else { 1 };
                self.back_up(false);
                self.note_accidents();
                self.site.pass_hours(hours);
                self.hour += hours;
            }
            Step::RenewCa { forgets_id } => self.renew_ca(*forgets_id),
            Step::SetClock(error_years) => self.set_clock(*error_years),
        }
    }

    fn bring_back(&mut self, nodes: &[u64]) {
        for &node in nodes {
            let machine = self.machine(node);
            machine.mounted = machine.volume;
        }
        self.restart(nodes);
    }

    fn lose_disk(&mut self, node: u64) {
        self.site.stop(node);
        let new = self.new_disk(node);
        let machine = self.machine(node);
        let lost = std::mem::replace(&mut machine.volume, new);
        machine.mounted = new;
        self.disks[lost] = None;
        self.surviving &= self.backed_up;
        self.has_lost_disk = true;
        self.restart(&[node]);
    }

    fn set_clock(&mut self, error_years: i64) {
        if self.clock_error_years != error_years {
            let running = self.running();
            running.iter().for_each(|node| self.site.stop(*node));
            self.note_accidents();
            self.clock_error_years = error_years;
            self.site.set_clock(error_years);
            self.restart(&running);
        }
    }

    fn renew_ca(&mut self, forgets_id: bool) {
        let running = self.running();
        if forgets_id {
            self.site.renew_ca(None);
            self.restart(&running);
            self.check();
        }
        self.site.renew_ca(Some(&self.current.cluster_id));
        self.restart(&running);
    }

    fn recover(&mut self, survivors: &[u64]) {
        // If the clock is behind, correct it first, because by that clock the certificates aren't valid yet.
        self.set_clock(self.clock_error_years.max(0));
        let serving = self.serving();
        let (survivors, lost): (Vec<u64>, Vec<u64>) = self
            .members()
            .into_iter()
            .partition(|node| survivors.contains(node) && serving.contains(node));
        lost.iter().for_each(|node| self.site.stop(*node));
        if let Some(&node) = survivors.first()
            && self.site.recover(node, &lost)
        {
            lost.iter().for_each(|node| self.machine(*node).is_lost = true);
            self.intend(node);
            self.count("recovery");
            self.back_up(false);
        }
    }

    fn restore(&mut self, age: usize, forgotten: Option<u64>) {
        self.set_clock(self.clock_error_years.max(0));
        let backups = self.site.backups();
        let backup = backups.iter().rev().take(age + 1).next_back();
        let backup = backup.expect("no backup is left").clone();
        self.deploy(self.sequence.nodes, Some(backup), forgotten);
        self.count("restore");
    }

    fn back_up(&mut self, takes_over: bool) {
        let Some(&node) = self.serving().first() else {
            return;
        };
        let before = self.site.query(node).filter(|_| self.clock_error_years == 0);
        if self.site.back_up(node, takes_over) {
            self.backed_up |= before.unwrap_or_default();
            self.count(if takes_over { "take-over" } else { "backup" });
        }
    }

    /// Writes some series, unless the clock is wrong. A sample with a wrong time may rightly expire.
    fn write(&mut self) {
        let running = self.running();
        if running.is_empty() || self.clock_error_years != 0 {
            return;
        }
        let node = running[self.writes as usize % running.len()];
        let series = ((1 << SERIES_PER_WRITE) - 1) << (self.writes * SERIES_PER_WRITE);
        self.writes += 1;
        if self.site.write(node, series) {
            *self.stored.entry(self.instance_of(node).unwrap()).or_default() |= series;
            self.surviving |= series;
            self.count("write");
        }
    }

    fn note_accidents(&mut self) {
        for disk in 0..self.disks.len() {
            let instance = self.site.identity(disk).map(|(instance, _)| instance);
            if let Some(instance) = instance.filter(|instance| !self.intended.contains(instance)) {
                assert!(
                    self.sequence.allows_bootstrap,
                    "{instance} was bootstrapped, which is forbidden"
                );
                self.has_backdated_accident |=
                    self.clock_error_years < 0 && !self.accidents.contains_key(&instance);
                let yields_for = if self.clock_error_years == 0 { 23 } else { 0 };
                self.accidents.entry(instance).or_insert(self.hour + yields_for);
            }
        }
    }

    /// Checks that no cluster shows less data than it had, and that an empty cluster isn't mistaken for the cluster
    /// with the data.
    fn check(&mut self) {
        self.site.settle();
        self.note_accidents();
        if self.clock_error_years != 0 {
            return;
        }
        let serving = self.serving();
        let has_witness = serving.iter().any(|node| self.machines[node].below.is_none());
        for node in self.running() {
            let Some(instance) = self.instance_of(node) else {
                continue;
            };
            let is_second = self
                .accidents
                .get(&instance)
                .is_some_and(|until| self.hour < *until);
            if is_second && has_witness && instance.cluster_id == self.current.cluster_id {
                let what = format!("the refusal of node {node}, which belongs to a second cluster");
                self.site.await_that(&what, |site| site.query(node).is_none());
                self.count("second cluster refuses");
            } else if let Some(found) = self.site.query(node) {
                let stored = self.stored.entry(instance).or_default();
                assert_eq!(*stored & !found, 0, "node {node} has lost series");
                *stored = found;
            }
        }
    }

    /// Returns the directory of a node that the current cluster has used most recently.
    fn newest_disk(&self, node: u64) -> Option<Disk> {
        let own = (0..self.disks.len()).filter(|disk| self.disks[*disk] == Some(node));
        let bound = own.filter_map(|disk| Some((self.site.identity(disk)?, disk)));
        let current = bound.filter(|((instance, _), _)| *instance == self.current);
        current.max().map(|(_, disk)| disk)
    }

    fn await_whole(&mut self) {
        let members = self.members();
        self.await_ready(&members);
        let stored = self.stored.get(&self.current).copied().unwrap_or_default();
        self.site.await_that("all series of the cluster", |site| {
            let has_all = |node: &u64| site.query(*node).is_some_and(|found| stored & !found == 0);
            members.iter().all(has_all)
        });
    }

    /// Brings the whole cluster back, on the directories that it used last. If the cluster has copies of its data, each
    /// node that has an older directory of this cluster on its volume then switches back to that volume, one node at a
    /// time.
    fn bring_all_back(&mut self) {
        let members = self.members();
        for &node in &members {
            self.machine(node).mounted = self.newest_disk(node).unwrap();
        }
        self.restart(&members);
        if self.has_backdated_accident {
            for node in &members {
                self.site.keep_cluster(self.machines[node].mounted);
            }
        }
        self.await_whole();
        let has_copies = self.sequence.replication_factor > 1 && members.len() == self.machines.len();
        for node in members.into_iter().filter(|_| has_copies) {
            let Machine { volume, mounted, .. } = self.machines[&node];
            let is_of_cluster = self
                .site
                .identity(volume)
                .is_some_and(|(instance, _)| instance == self.current);
            if volume != mounted && is_of_cluster {
                self.bring_back(&[node]);
                self.await_whole();
                self.count("old disk rejoins");
            }
        }
    }

    fn finish(&mut self) {
        self.set_clock(0);
        let mut missing = self.surviving;
        if !self.has_lost_disk {
            self.bring_all_back();
            missing &= !self.stored.get(&self.current).copied().unwrap_or_default();
        }
        self.machines.keys().for_each(|node| self.site.stop(*node));
        for backup in self.site.backups().iter().rev() {
            if missing & self.backed_up != 0 {
                missing &= !self.site.export_backup(backup);
                self.count("read from a backup");
            }
        }
        assert_eq!(
            missing & self.backed_up,
            0,
            "series that were backed up are in no backup"
        );
        for disk in 0..self.disks.len() {
            if let Some(node) =
                self.disks[disk].filter(|_| missing != 0 && self.site.identity(disk).is_some())
            {
                missing &= !self.site.export_disk(node, disk);
                self.count("read from a disk");
            }
        }
        assert_eq!(missing, 0, "acknowledged series are on no disk and in no backup");
    }
}
