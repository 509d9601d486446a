//! A `Site` that is simulated without processes. The product's own code decides which node bootstraps, joins or yields
//! to another cluster, which certificates open a directory, and what retention and thinning remove. Raft, the placement
//! and `cluster recover` are modelled.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_access::ClusterIds;
use quorate_backup_store::{Candidate, Verdict, thin};
use quorate_cluster::formation::{Decision, Situation};
use quorate_cluster::meta::{
    AdmissionCommand, Admit, Cluster, ClusterLimits, Command, FIRST_ALLOTTED_REPLICA, GroupInfo, META_GROUP,
    MetaState, ReplicaInfo, Reply, Tenants,
};
use quorate_cluster::{ClusterInstance, NodeInfo, RemovalClock, groups_at_stake, is_recovered_from, level};
use quorate_config::BackupConfig;
use quorate_proto::internal::{BootstrapObjection, BootstrapTerms, HelloResponse, NodeAddress};
use quorate_raft_log::{GroupId, ReplicaId};

use super::site::{Disk, Keys, Series, Site};
use super::steps::Sequence;

const START_MS: i64 = 1_800_000_000_000;
const HOUR_MS: i64 = 3_600_000;
const YEAR_MS: i64 = 365 * 24 * HOUR_MS;
/// The retention is longer than a sequence lasts, and shorter than the errors of the clock.
const RETENTION_MS: i64 = YEAR_MS;
/// The series of each group. The meta group has none.
const GROUPS: [Series; 3] = [0, Series::MAX / 3, Series::MAX / 3 * 2];

#[derive(Default)]
struct Directory {
    /// The index of the cluster that the directory belongs to, and the id of its replica of the meta group.
    identity: Option<(usize, ReplicaId)>,
    is_replaced: bool,
    has_yielded: bool,
    replicas: BTreeMap<(GroupId, ReplicaId), Series>,
}

struct Process {
    disk: Disk,
    keys: Keys,
    nonce: u64,
    /// The id of the member that has claimed this node for its cluster, if the node has accepted such a claim.
    accepted: Option<u64>,
}

/// The state that the members of one cluster instance agree on.
struct Agreed {
    instance: ClusterInstance,
    meta: MetaState,
    /// Raft's voters, which follow the placement only while the group has a quorum.
    voters: BTreeMap<GroupId, BTreeSet<ReplicaId>>,
    removal: RemovalClock,
    is_quiet: bool,
}

impl Agreed {
    fn cluster(&self) -> &Cluster {
        self.meta.cluster.as_ref().unwrap()
    }

    fn meta_replica(&self, node: u64) -> Option<ReplicaId> {
        Some(self.cluster().groups[&META_GROUP].held_by(node)?.0)
    }
}

struct Backup {
    candidate: Candidate,
    is_thinned: bool,
    name: String,
    series: Series,
    removal: RemovalClock,
}

pub(super) struct Model {
    replication_factor: usize,
    disks: BTreeMap<Disk, Directory>,
    processes: BTreeMap<u64, Process>,
    clusters: Vec<Agreed>,
    backups: Vec<Backup>,
    owner: Option<usize>,
    /// The cluster that the certificates are for.
    certified: String,
    true_ms: i64,
    clock_error_ms: i64,
    last_nonce: u64,
}

fn info(id: u64) -> NodeInfo {
    NodeInfo {
        id,
        grpc: id.to_string(),
        http: String::new(),
        zone: String::new(),
        weight: 1.0,
    }
}

impl Model {
    pub(super) fn new(sequence: &Sequence) -> Model {
        Model {
            replication_factor: sequence.replication_factor as usize,
            disks: BTreeMap::new(),
            processes: BTreeMap::new(),
            clusters: Vec::new(),
            backups: Vec::new(),
            owner: None,
            certified: "first".into(),
            true_ms: START_MS,
            clock_error_ms: 0,
            last_nonce: 0,
        }
    }

    fn now_ms(&self) -> i64 {
        self.true_ms + self.clock_error_ms
    }

    fn nonce(&mut self) -> u64 {
        self.last_nonce += 1;
        self.last_nonce
    }

    fn directory(&self, node: u64) -> Option<&Directory> {
        Some(&self.disks[&self.processes.get(&node)?.disk])
    }

    fn directory_mut(&mut self, node: u64) -> &mut Directory {
        self.disks.get_mut(&self.processes[&node].disk).unwrap()
    }

    /// The cluster in which a node takes part.
    fn cluster_of(&self, node: u64) -> Option<usize> {
        let directory = self.directory(node).filter(|directory| !directory.is_replaced)?;
        Some(directory.identity?.0)
    }

    fn members(&self, cluster: usize) -> Vec<u64> {
        let nodes = self.processes.keys().copied();
        nodes
            .filter(|node| self.cluster_of(*node) == Some(cluster))
            .collect()
    }

    /// Returns the series that each running replica of `group` holds, for the replicas among `voters`.
    fn held(&self, cluster: usize, group: GroupId, voters: &BTreeSet<ReplicaId>) -> Vec<Series> {
        let members = self.members(cluster).into_iter();
        let replicas = members.flat_map(|node| &self.directory(node).unwrap().replicas);
        let voting = replicas.filter(|((of, replica), _)| *of == group && voters.contains(replica));
        voting.map(|(_, series)| *series).collect()
    }

    /// Returns the series that a group has committed, or `None` if it has no quorum.
    fn committed(&self, cluster: usize, group: GroupId) -> Option<Series> {
        let voters = &self.clusters[cluster].voters[&group];
        let held = self.held(cluster, group, voters);
        (held.len() * 2 > voters.len()).then(|| held.into_iter().fold(0, |all, series| all | series))
    }

    fn all_committed(&self, cluster: usize) -> Option<Series> {
        let mut groups = self.clusters[cluster].voters.keys();
        groups.try_fold(0, |all, group| Some(all | self.committed(cluster, *group)?))
    }

    /// Returns the running nodes of other clusters whose member list includes `node`, each with its cluster.
    fn claims(&self, node: u64) -> impl Iterator<Item = (u64, &Agreed)> {
        self.processes.keys().filter_map(move |&member| {
            let other = self
                .cluster_of(member)
                .filter(|other| Some(*other) != self.cluster_of(node))?;
            let other = &self.clusters[other];
            other
                .cluster()
                .nodes
                .contains_key(&node)
                .then_some((member, other))
        })
    }

    /// Returns the cluster of a node, or `None` if the node takes no requests because it belongs to no cluster or
    /// yields to another cluster.
    fn serving(&self, node: u64) -> Option<usize> {
        let cluster = self.cluster_of(node)?;
        let own = &self.clusters[cluster].instance;
        let has_yielded = self.directory(node)?.has_yielded;
        let mut claims = self.claims(node);
        let yields =
            has_yielded || claims.any(|(_, other)| own.yields_to(&other.instance, false, self.now_ms()));
        (!yields).then_some(cluster)
    }

    /// Creates a cluster from these running nodes. It holds `series` from the start.
    fn create_cluster(
        &mut self,
        instance: ClusterInstance,
        nodes: &[u64],
        series: Series,
        removal: RemovalClock,
    ) {
        let mut next_replica = FIRST_ALLOTTED_REPLICA * (self.clusters.len() as u64 + 1);
        let mut groups = BTreeMap::new();
        let mut voters = BTreeMap::new();
        nodes
            .iter()
            .for_each(|node| *self.directory_mut(*node) = Directory::default());
        for (group, of_group) in (META_GROUP..).zip(GROUPS) {
            let copies = if group == META_GROUP {
                nodes.len()
            } else {
                self.replication_factor.min(nodes.len())
            };
            let holders = nodes.iter().cycle().skip(group as usize).take(copies);
            let held = Vec::from_iter(
                holders
                    .zip(next_replica..)
                    .map(|(&node, replica)| ReplicaInfo { replica, node }),
            );
            next_replica += copies as u64;
            for &ReplicaInfo { replica, node } in &held {
                let cluster = self.clusters.len();
                let directory = self.directory_mut(node);
                directory.identity.get_or_insert((cluster, replica));
                directory.replicas.insert((group, replica), series & of_group);
            }
            voters.insert(group, held.iter().map(|held| held.replica).collect());
            groups.insert(group, GroupInfo::bootstrapped(held, nodes[0]));
        }
        let cluster = Cluster {
            id: instance.cluster_id.clone(),
            ring: Vec::new(),
            replication_factor: self.replication_factor as u32,
            limits: ClusterLimits::default(),
            nodes: nodes.iter().map(|node| (*node, info(*node))).collect(),
            groups,
            next_replica,
            joins: BTreeMap::new(),
            tenants: Tenants::default(),
            level: level::HIGHEST,
            access: Arc::default(),
            scraping: Arc::default(),
            documents: Arc::default(),
            members: Arc::default(),
        };
        self.clusters.push(Agreed {
            instance,
            meta: MetaState {
                cluster: Some(cluster),
            },
            voters,
            removal,
            is_quiet: false,
        });
    }

    fn terms(&self, node: u64) -> BootstrapTerms {
        let keys = &self.processes[&node].keys;
        let objection = if self.directory(node).unwrap().is_replaced {
            BootstrapObjection::HasData
        } else if !keys.allows_bootstrap && keys.restore.is_none() {
            BootstrapObjection::Forbidden
        } else if self.claims(node).next().is_some() {
            BootstrapObjection::Claimed
        } else {
            BootstrapObjection::Unspecified
        };
        BootstrapTerms {
            restores: keys.restore.is_some(),
            objection: objection.into(),
        }
    }

    fn hello(&self, node: u64) -> HelloResponse {
        let instance = self
            .cluster_of(node)
            .map(|cluster| self.clusters[cluster].instance.clone());
        let bootstrap = instance.is_none().then(|| self.terms(node));
        let ClusterInstance { cluster_id, origin } = instance.unwrap_or_default();
        HelloResponse {
            node_id: node,
            cluster_id,
            origin,
            bootstrap,
            has_yielded: self.directory(node).unwrap().has_yielded,
            highest_level: level::HIGHEST,
            ..HelloResponse::default()
        }
    }

    fn situation(&self, node: u64) -> Situation {
        let process = &self.processes[&node];
        let directory = self.directory(node).unwrap();
        let former = directory.identity.map(|(cluster, _)| &self.clusters[cluster]);
        let mut peers = BTreeSet::from_iter((1..=process.keys.initial_members).chain(process.accepted));
        peers.extend(former.iter().flat_map(|former| former.cluster().nodes.keys()));
        peers.remove(&node);
        let (running, silent): (Vec<u64>, _) =
            peers.iter().partition(|peer| self.processes.contains_key(peer));
        let claim = self.claims(node).find(|(member, _)| !peers.contains(member));
        Situation {
            own: node,
            terms: self.terms(node),
            former: former.map(|former| former.instance.clone()),
            responses: running.into_iter().map(|peer| (peer, self.hello(peer))).collect(),
            silent: silent.iter().map(u64::to_string).collect(),
            claim: claim.map(|(node_id, _)| NodeAddress {
                node_id,
                ..NodeAddress::default()
            }),
            has_certificates: true,
            now_ms: self.now_ms(),
        }
    }

    /// Takes the next step for a node that belongs to no cluster. Returns whether the step has changed anything.
    fn form(&mut self, node: u64) -> bool {
        let keys = self.processes[&node].keys.clone();
        match self.situation(node).decide() {
            Decision::Bootstrap if node <= keys.initial_members => {
                self.bootstrap(&keys);
                true
            }
            Decision::Join(instance) => {
                let cluster = self
                    .clusters
                    .iter()
                    .position(|cluster| cluster.instance == instance);
                self.join(node, cluster.unwrap())
            }
            Decision::AcceptClaim(by) => {
                let accepted = &mut self.processes.get_mut(&node).unwrap().accepted;
                accepted.is_none() && accepted.replace(by.node_id).is_none()
            }
            Decision::Bootstrap | Decision::Wait(_) => false,
        }
    }

    fn bootstrap(&mut self, keys: &Keys) {
        let cluster_id = self.certified.clone();
        let nonce = self.nonce();
        // The first cluster begins with all nodes, as if the non-initial nodes had already joined and replicas had
        // moved to them.
        let is_member = |node: &u64| *node <= keys.initial_members || self.clusters.is_empty();
        let nodes = Vec::from_iter(self.processes.keys().copied().filter(is_member));
        self.true_ms += 1;
        let Some(name) = &keys.restore else {
            let instance = ClusterInstance::empty(cluster_id, nonce, self.now_ms());
            return self.create_cluster(instance, &nodes, 0, RemovalClock::new(self.now_ms()));
        };
        let backup = self.backups.iter().find(|backup| backup.name == *name).unwrap();
        let series = backup.series;
        let removal = backup.removal.clone();
        self.create_cluster(
            ClusterInstance::restored(cluster_id, nonce),
            &nodes,
            series,
            removal,
        );
        self.clusters.last_mut().unwrap().is_quiet = true;
    }

    fn join(&mut self, node: u64, cluster: usize) -> bool {
        let nonce = self.processes[&node].nonce;
        let at_stake = groups_at_stake(self.clusters[cluster].cluster(), node, nonce);
        // A replica that was removed from the placement may keep running for a moment, but doesn't count for the
        // quorum.
        let has_quorum = |group: &GroupId| {
            let agreed = &self.clusters[cluster];
            let placed = agreed.cluster().groups[group]
                .replicas
                .iter()
                .map(|held| held.replica);
            let counted = &agreed.voters[group] & &placed.collect();
            self.held(cluster, *group, &counted).len() * 2 > agreed.voters[group].len()
        };
        if self.committed(cluster, META_GROUP).is_none() || !at_stake.iter().all(has_quorum) {
            return false;
        }
        let admit = Admit {
            node: info(node),
            invitation: None,
            nonce,
            highest_level: level::HIGHEST,
            now_ms: self.now_ms(),
        };
        let agreed = &mut self.clusters[cluster];
        assert_eq!(
            agreed
                .meta
                .apply(Command::Admission(AdmissionCommand::Admit(admit))),
            Reply::Done
        );
        let identity = Some((cluster, agreed.meta_replica(node).unwrap()));
        let directory = self.directory_mut(node);
        directory.identity = identity;
        directory.is_replaced = false;
        true
    }

    /// Marks the directories whose replica of the meta group has been replaced, and lets each node without a cluster
    /// take its next step. Returns whether anything has changed.
    fn admit(&mut self) -> bool {
        let mut has_changed = false;
        for node in Vec::from_iter(self.processes.keys().copied()) {
            if let Some(cluster) = self.cluster_of(node) {
                let own = self.directory(node).unwrap().identity.map(|(_, replica)| replica);
                let is_replaced =
                    self.clusters[cluster].meta_replica(node) > own && self.members(cluster).len() > 1;
                self.directory_mut(node).is_replaced = is_replaced;
                has_changed |= is_replaced;
            } else {
                has_changed |= self.form(node);
            }
        }
        has_changed
    }

    /// Lets each group with a quorum fill its replicas, change its voters, and erase the replicas that have left.
    fn replicate(&mut self, cluster: usize, written: Series) {
        let mut members = self.members(cluster);
        // A directory follows the placement only while the placement includes its meta replica.
        members.retain(|node| {
            let own = self
                .directory(*node)
                .unwrap()
                .identity
                .map(|(_, replica)| replica);
            self.clusters[cluster].meta_replica(*node) == own
        });
        let has_expired = self.clusters[cluster].removal.removal_ms() > START_MS + RETENTION_MS;
        for (group, of_group) in (META_GROUP..).zip(GROUPS) {
            let Some(committed) = self.committed(cluster, group) else {
                continue;
            };
            let series = if has_expired {
                0
            } else {
                committed | written & of_group
            };
            let placed = self.clusters[cluster].cluster().groups[&group].replicas.clone();
            for held in placed.iter().filter(|held| members.contains(&held.node)) {
                self.directory_mut(held.node)
                    .replicas
                    .insert((group, held.replica), series);
            }
            let wanted = BTreeSet::from_iter(placed.iter().map(|held| held.replica));
            let voters = &self.clusters[cluster].voters[&group];
            let is_filled =
                |held: &ReplicaInfo| voters.contains(&held.replica) || members.contains(&held.node);
            if placed.iter().all(is_filled) {
                for &node in &members {
                    let replicas = &mut self.directory_mut(node).replicas;
                    replicas.retain(|(of, replica), _| *of != group || wanted.contains(replica));
                }
                self.clusters[cluster].voters.insert(group, wanted);
            }
        }
    }

    fn run_for(&mut self, elapsed_ms: i64) {
        self.true_ms += elapsed_ms;
        let now_ms = self.now_ms();
        for node in Vec::from_iter(self.processes.keys().copied()) {
            self.directory_mut(node).has_yielded |= self.cluster_of(node) != self.serving(node);
        }
        for cluster in BTreeSet::from_iter(self.processes.keys().filter_map(|node| self.cluster_of(*node))) {
            if self.committed(cluster, META_GROUP).is_some() {
                self.clusters[cluster].removal.advance(now_ms, elapsed_ms);
            }
            self.replicate(cluster, 0);
        }
    }

    fn thin(&mut self, elapsed_ms: i64) {
        let config = BackupConfig {
            keep_hourly: 1,
            keep_daily: 1,
            keep_weekly: 0,
            ..BackupConfig::default()
        };
        for backup in self.backups.iter_mut().filter(|backup| backup.is_thinned) {
            backup.candidate.thinned_for_ms += elapsed_ms.unsigned_abs();
        }
        let candidates = Vec::from_iter(self.backups.iter().map(|backup| backup.candidate));
        let mut verdicts = thin(&candidates, &config, self.now_ms()).into_iter();
        self.backups.retain_mut(|backup| {
            let verdict = verdicts.next().unwrap();
            backup.is_thinned = verdict == Verdict::Thin;
            backup.candidate.thinned_for_ms *= u64::from(backup.is_thinned);
            verdict != Verdict::Remove
        });
    }
}

impl Site for Model {
    fn start(&mut self, node: u64, disk: Disk, keys: &Keys) {
        let stored = self.disks.entry(disk).or_default().identity;
        let stored = stored.map(|(cluster, _)| &self.clusters[cluster].instance.cluster_id);
        if stored.is_none_or(|stored| ClusterIds::named(&self.certified).open(stored).is_ok()) {
            let process = Process {
                disk,
                keys: keys.clone(),
                nonce: self.nonce(),
                accepted: None,
            };
            self.processes.insert(node, process);
        }
    }

    /// Stops a node. Half of the time, `admit` runs first. That models a node that is stopped right after its
    /// admission, before its new replicas have become voters.
    fn stop(&mut self, node: u64) {
        if self.processes.contains_key(&node) && self.nonce().is_multiple_of(2) {
            self.admit();
        }
        self.processes.remove(&node);
    }

    fn is_running(&mut self, node: u64) -> bool {
        self.processes.contains_key(&node)
    }

    fn is_ready(&mut self, node: u64) -> bool {
        self.query(node).is_some()
    }

    fn settle(&mut self) {
        self.run_for(1);
        while self.admit() {
            self.run_for(1);
        }
    }

    fn await_that(&mut self, what: &str, mut holds: impl FnMut(&mut Self) -> bool) {
        self.settle();
        assert!(holds(self), "{what} doesn't come");
    }

    fn identity(&self, disk: Disk) -> Option<(ClusterInstance, u64)> {
        let (cluster, replica) = self.disks.get(&disk)?.identity?;
        Some((self.clusters[cluster].instance.clone(), replica))
    }

    fn keep_cluster(&mut self, disk: Disk) {
        self.disks.get_mut(&disk).unwrap().has_yielded = false;
    }

    fn write(&mut self, node: u64, series: Series) -> bool {
        let cluster = self
            .serving(node)
            .filter(|cluster| self.all_committed(*cluster).is_some());
        cluster
            .inspect(|cluster| self.replicate(*cluster, series))
            .is_some()
    }

    fn query(&mut self, node: u64) -> Option<Series> {
        self.all_committed(self.serving(node)?)
    }

    fn recover(&mut self, node: u64, _: &[u64]) -> bool {
        let Some(cluster) = self.cluster_of(node) else {
            return false;
        };
        let survivors = self.members(cluster);
        if self.all_committed(cluster).is_some() || survivors.len() < self.processes.len() {
            return false;
        }
        let agreed = &self.clusters[cluster];
        let backup = self.backups.last().filter(|_| self.owner == Some(cluster));
        let mut series = 0;
        for (group, of_group) in (META_GROUP..).zip(GROUPS) {
            let newest = self
                .held(cluster, group, &agreed.voters[&group])
                .into_iter()
                .max();
            series |= newest
                .or(backup.map(|backup| backup.series & of_group))
                .unwrap_or_default();
        }
        let mut instance = agreed.instance.clone();
        let removal = agreed.removal.clone();
        let is_quiet = agreed.is_quiet;
        instance.origin += &format!(".{}", self.nonce());
        self.create_cluster(instance, &survivors, series, removal);
        self.clusters.last_mut().unwrap().is_quiet = is_quiet;
        true
    }

    fn back_up(&mut self, node: u64, takes_over: bool) -> bool {
        let Some((cluster, series)) = self.serving(node).zip(self.query(node)) else {
            return false;
        };
        self.clusters[cluster].is_quiet &= !takes_over;
        let name = |cluster: usize| self.clusters[cluster].instance.to_string();
        let is_own = |owner| owner == cluster || is_recovered_from(&name(cluster), &name(owner));
        if self.clusters[cluster].is_quiet || !(takes_over || self.owner.is_none_or(is_own)) {
            return false;
        }
        self.owner = Some(cluster);
        let backup = Backup {
            candidate: Candidate {
                time_ms: self.now_ms(),
                history: cluster as u64,
                is_scheduled: true,
                ..Candidate::default()
            },
            is_thinned: false,
            name: self.nonce().to_string(),
            series,
            removal: self.clusters[cluster].removal.clone(),
        };
        self.backups.push(backup);
        self.thin(0);
        true
    }

    fn backups(&mut self) -> Vec<String> {
        self.thin(0);
        let kept = self.backups.iter().filter(|backup| !backup.is_thinned);
        kept.map(|backup| backup.name.clone()).collect()
    }

    fn pass_hours(&mut self, hours: i64) {
        self.run_for(hours * HOUR_MS);
        self.thin(hours * HOUR_MS);
    }

    fn renew_ca(&mut self, cluster_id: Option<&str>) {
        let new = self.nonce().to_string();
        self.certified = cluster_id.map_or(new, str::to_owned);
        self.processes.clear();
    }

    fn set_clock(&mut self, error_years: i64) {
        self.clock_error_ms = error_years * YEAR_MS;
    }

    fn export_backup(&mut self, name: &str) -> Series {
        self.backups
            .iter()
            .find(|backup| backup.name == name)
            .unwrap()
            .series
    }

    fn export_disk(&mut self, _: u64, disk: Disk) -> Series {
        self.disks[&disk]
            .replicas
            .values()
            .fold(0, |all, series| all | series)
    }
}
