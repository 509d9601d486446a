//! The state that the meta group replicates: nodes, ring, placement and limits. Only commands change it.
//!
//! Enforces ACC-6.

use std::sync::Arc;

use quorate_raft_log::{GroupId, ReplicaId};
use quorate_ring::Ring;
use serde::{Deserialize, Serialize};

use super::access::{Access, StoredChange, StoredToken, StoredUser};
use super::admission::{self, AdmissionCommand};
use super::cluster::Cluster;
use super::documents::{DocumentChange, DocumentOutcome};
use super::limits::{self, Lease, LeaseRequest, LimitError, QuotaReturn};
use super::membership::{self, MemberCommand};
use super::moves::{self, MoveCommand};
use super::nodes::NodeInfo;
use super::placement::{GroupInfo, LAST_SHARD, META_GROUP, ReplicaInfo, is_shard};
use super::recovery::Recovery;
use super::scraping::{self, ScrapeText};
use crate::level;

/// The error message for a command that needs a higher format level.
pub const UNFINISHED: &str = "an upgrade isn't finished; run `quorate cluster finalize` first";

/// A change of the meta state. Variants are stored by position, so new ones must be appended.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// Creates the cluster. Ignored if there is one already.
    Bootstrap(Box<Cluster>),
    /// Updates a node's addresses, zone or weight.
    UpsertNode(NodeInfo),
    /// A node came back empty: every replica it held is replaced by a new one.
    Join {
        /// The node.
        node: NodeInfo,
        /// A random number, made by the joining data directory, that identifies the request.
        nonce: u64,
    },
    /// Changes the limits of one tenant, or the cluster's limits, which apply to all tenants that don't override them.
    SetLimits {
        /// The tenant, or `None` for the cluster's limits.
        tenant: Option<String>,
        /// The names of the limits with their new values. `None` removes a tenant's override, so that the cluster's
        /// value applies.
        changes: Vec<(String, Option<u64>)>,
    },
    /// A shard asks for a larger share of a tenant's series.
    Lease(LeaseRequest),
    /// Lets all nodes write the formats of a level. The level can never be lowered again.
    RaiseLevel(u32),
    /// Like `Bootstrap`, but at a format level that all initial nodes support.
    #[serde(rename = "Found")]
    BootstrapAtLevel {
        /// The cluster.
        cluster: Box<Cluster>,
        /// The format level at which the cluster begins.
        level: u32,
    },
    /// Adds a group to a running cluster. Does nothing if the group exists.
    AddGroup {
        /// The id of the group, which also says what kind of group it is.
        group: GroupId,
        /// The nodes that hold the group. The first one should lead.
        nodes: Vec<u64>,
    },
    /// Adds a token, or replaces it.
    AddToken {
        /// The id of the token.
        id: String,
        /// The other properties of the token.
        token: StoredToken,
    },
    /// Revokes the token with this id.
    RevokeToken(String),
    /// Adds an entry to the audit log, for a change that somebody is about to make.
    Record(StoredChange),
    /// Adds a user, or replaces an existing user of the same name.
    AddUser {
        /// The name.
        name: String,
        /// The other properties of the user.
        user: StoredUser,
    },
    /// Removes the user with this name.
    RemoveUser(String),
    /// A command with the audit record of who asked for it. Either both are applied or neither.
    Recorded(StoredChange, Box<Command>),
    /// Replaces what is scraped for a tenant.
    SetScraping {
        /// The tenant.
        tenant: String,
        /// The scrape configuration. An empty text removes it.
        text: ScrapeText,
    },
    /// Puts or removes a document. Not to be proposed below [`level::DOCUMENTS`]: it would stop older nodes.
    SetDocument(DocumentChange),
    /// A shard has returned quota. Not to be proposed below [`level::ACTIVE_SERIES`]: it would stop older nodes.
    ReturnQuota(QuotaReturn),
    /// Changes nodes or settings. Not to be proposed below [`level::MEMBERS`]: it would stop older nodes.
    Members(MemberCommand),
    /// Changes where a group's replicas are. Not to be proposed below [`level::MEMBERS`]: it would stop older nodes.
    Move(GroupId, MoveCommand),
    /// Invites or admits a node. Not to be proposed below [`level::MEMBERS`]: it would stop older nodes.
    Admission(AdmissionCommand),
    /// Continues the cluster without its lost nodes. Not to be proposed below [`level::BACKUPS`].
    Recover(Box<Recovery>),
}

/// The response to a [`Command`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Reply {
    /// Applied, or nothing to do.
    Done,
    /// The response to `Join`: the node's new replica of the meta group, and all replicas of that group.
    Joined {
        /// The joiner's replica of the meta group.
        meta_replica: ReplicaId,
        /// Where all replicas of the meta group live.
        meta_replicas: Vec<(u64, ReplicaId)>,
    },
    /// Refused; nothing changed.
    Refused(String),
    /// The total quota of series that the shard was granted in this epoch, including what it has returned since.
    /// `u64::MAX` means that the tenant has no limit.
    Leased(u64),
    /// No quota can be granted until the listed shards have reported what they hold.
    LeaseAwaits(Vec<GroupId>),
    /// The response to [`Command::SetDocument`].
    Document(DocumentOutcome),
}

/// The replicated state: empty until the bootstrap command is applied.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct MetaState {
    /// The cluster.
    pub cluster: Option<Cluster>,
}

impl MetaState {
    /// Applies a command. Depends on the state and the command alone.
    pub fn apply(&mut self, command: Command) -> Reply {
        match (command, &mut self.cluster) {
            (Command::Bootstrap(cluster), None) => self.bootstrap(*cluster, level::FIRST),
            (Command::BootstrapAtLevel { cluster, level }, None) => self.bootstrap(*cluster, level),
            (Command::Bootstrap(_) | Command::BootstrapAtLevel { .. }, Some(_)) => Reply::Done,
            (_, None) => Reply::Refused("the cluster is not bootstrapped yet; retry".into()),
            (Command::UpsertNode(node), Some(cluster)) => cluster.upsert(node),
            (Command::Join { node, nonce }, Some(cluster)) => cluster.join(node, nonce),
            (Command::SetLimits { tenant, changes }, Some(cluster)) => {
                cluster.set_limits(tenant.as_deref(), &changes)
            }
            (Command::Lease(request), Some(cluster)) => cluster.lease(request),
            (Command::ReturnQuota(returned), Some(cluster)) => cluster.take_back(returned),
            (Command::RaiseLevel(level), Some(cluster)) => {
                // From this level on, shards count series differently, so the old quotas become void.
                if cluster.level < level::ACTIVE_SERIES && level >= level::ACTIVE_SERIES {
                    cluster.tenants.begin_epoch();
                }
                cluster.level = cluster.level.max(level);
                Reply::Done
            }
            (Command::AddGroup { group, nodes }, Some(cluster)) => cluster.add_group(group, &nodes),
            (Command::AddToken { id, token }, Some(cluster)) => {
                cluster.change_access(|access| access.add(id, token))
            }
            (Command::RevokeToken(id), Some(cluster)) => cluster.change_access(|access| {
                access.revoke(&id);
                Ok(())
            }),
            (Command::Record(change), Some(cluster)) => cluster.change_access(|access| {
                access.record(change);
                Ok(())
            }),
            (Command::Recorded(change, command), Some(_)) => match self.apply(*command) {
                Reply::Done => self.apply(Command::Record(change)),
                stored @ Reply::Document(DocumentOutcome::Stored(_)) => {
                    self.apply(Command::Record(change));
                    stored
                }
                other => other,
            },
            (Command::AddUser { name, user }, Some(cluster)) => {
                cluster.change_access(|access| access.add_user(name, user))
            }
            (Command::RemoveUser(name), Some(cluster)) => cluster.change_access(|access| {
                access.remove_user(&name);
                Ok(())
            }),
            (Command::Members(_) | Command::Move(..) | Command::Admission(_), Some(cluster))
                if cluster.level < level::MEMBERS =>
            {
                Reply::Refused(UNFINISHED.into())
            }
            (Command::Members(command), Some(cluster)) => membership::apply(cluster, command)
                .map_or_else(|error| Reply::Refused(error.to_string()), |()| Reply::Done),
            (Command::Move(group, command), Some(cluster)) => moves::apply(cluster, group, command)
                .map_or_else(
                    |error| Reply::Refused(format!("group {group}: {error}")),
                    |()| Reply::Done,
                ),
            (Command::Admission(command), Some(cluster)) => admission::apply(cluster, command)
                .map_or_else(|error| Reply::Refused(error.to_string()), |()| Reply::Done),
            (Command::Recover(recovery), Some(cluster)) => {
                cluster.recover(*recovery);
                Reply::Done
            }
            (Command::SetScraping { tenant, text }, Some(cluster)) => cluster.set_scraping(tenant, text),
            (Command::SetDocument(change), Some(cluster)) => {
                if cluster.level >= level::DOCUMENTS {
                    Reply::Document(Arc::make_mut(&mut cluster.documents).change(change))
                } else {
                    Reply::Refused(UNFINISHED.into())
                }
            }
        }
    }

    fn bootstrap(&mut self, cluster: Cluster, level: u32) -> Reply {
        if let Err(e) = Ring::decode(&cluster.ring) {
            return Reply::Refused(format!("bootstrap carries an unreadable ring: {e}"));
        }
        self.cluster = Some(Cluster { level, ..cluster });
        Reply::Done
    }
}

impl From<LimitError> for Reply {
    fn from(error: LimitError) -> Reply {
        Reply::Refused(error.to_string())
    }
}

impl Cluster {
    pub(super) fn set_limits(&mut self, tenant: Option<&str>, changes: &[(String, Option<u64>)]) -> Reply {
        limits::set_limits((&mut self.limits, &mut self.tenants), self.level, tenant, changes)
            .map_or_else(Reply::from, |()| Reply::Done)
    }

    pub(super) fn lease(&mut self, request: LeaseRequest) -> Reply {
        let shards: Vec<GroupId> = self
            .groups
            .keys()
            .copied()
            .filter(|group| is_shard(*group))
            .collect();
        match limits::lease((&self.limits, &mut self.tenants), self.level, &shards, request) {
            Ok(Lease::Granted(series)) => Reply::Leased(series),
            Ok(Lease::Awaits(shards)) => Reply::LeaseAwaits(shards),
            Err(error) => error.into(),
        }
    }

    pub(super) fn take_back(&mut self, report: QuotaReturn) -> Reply {
        limits::take_back(&self.limits, &mut self.tenants, report).map_or_else(Reply::from, |()| Reply::Done)
    }

    fn change_access(&mut self, change: impl FnOnce(&mut Access) -> Result<(), String>) -> Reply {
        // The first release's format can't store tokens, users or audit records.
        if self.level == level::FIRST {
            return Reply::Refused(UNFINISHED.into());
        }
        match change(Arc::make_mut(&mut self.access)) {
            Ok(()) => Reply::Done,
            Err(why) => Reply::Refused(why),
        }
    }

    fn set_scraping(&mut self, tenant: String, text: ScrapeText) -> Reply {
        if self.level < level::SCRAPES {
            return Reply::Refused(UNFINISHED.into());
        }
        scraping::set(Arc::make_mut(&mut self.scraping), tenant, text)
            .map_or_else(Reply::Refused, |()| Reply::Done)
    }

    fn upsert(&mut self, node: NodeInfo) -> Reply {
        match self.nodes.get_mut(&node.id) {
            Some(known) => {
                *known = self.members.overridden(node);
                Reply::Done
            }
            None => Reply::Refused(format!("node {} is not a member", node.id)),
        }
    }

    fn add_group(&mut self, group: GroupId, nodes: &[u64]) -> Reply {
        if self.groups.contains_key(&group) {
            return Reply::Done;
        }
        if group <= LAST_SHARD {
            return Reply::Refused(format!(
                "group {group} would be a shard, and the ring decides which there are"
            ));
        }
        let Some(&preferred_leader) = nodes.first() else {
            return Reply::Refused(format!("group {group} needs nodes"));
        };
        if let Some(unknown) = nodes.iter().find(|node| !self.nodes.contains_key(node)) {
            return Reply::Refused(format!("node {unknown} is not a member"));
        }
        let replicas: Vec<ReplicaInfo> = nodes
            .iter()
            .zip(self.next_replica..)
            .map(|(&node, replica)| ReplicaInfo { replica, node })
            .collect();
        self.next_replica += replicas.len() as u64;
        self.groups
            .insert(group, GroupInfo::bootstrapped(replicas, preferred_leader));
        Reply::Done
    }

    /// Gives new replicas to a node that has come back without its data. A repeated request, which has the same nonce,
    /// changes nothing.
    fn join(&mut self, node: NodeInfo, nonce: u64) -> Reply {
        let id = node.id;
        if !self.nodes.contains_key(&id) {
            return Reply::Refused(format!("node {id} is not a member"));
        }
        if self.joins.get(&id) != Some(&nonce) {
            self.replace_replicas(id);
            self.joins.insert(id, nonce);
            self.nodes.insert(id, self.members.overridden(node));
        }
        let Some(meta) = self.groups.get(&META_GROUP) else {
            return Reply::Refused("the cluster has no meta group".into());
        };
        match meta.held_by(id) {
            Some((meta_replica, _)) => Reply::Joined {
                meta_replica,
                meta_replicas: meta.members().map(|(r, _)| (r.node, r.replica)).collect(),
            },
            None => Reply::Refused(format!("node {id} holds no replica of the meta group")),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::BTreeMap;

    use quorate_ring::ShardWeight;

    use super::*;
    use crate::meta::limits::{ClusterLimits, Tenants};
    use crate::meta::placement::FIRST_ALLOTTED_REPLICA;

    fn node(id: u64) -> NodeInfo {
        NodeInfo {
            id,
            grpc: format!("h{id}:1"),
            http: format!("h{id}:2"),
            zone: String::new(),
            weight: 1.0,
        }
    }

    /// Returns a cluster with three nodes, the meta group and one shard.
    pub(crate) fn cluster() -> Cluster {
        let ring = Ring::build(
            1,
            8,
            &[ShardWeight {
                shard: 1,
                weight: 1.0,
            }],
        )
        .unwrap();
        let replicas: Vec<_> = (1..=3).map(|n| ReplicaInfo { replica: n, node: n }).collect();
        let group = GroupInfo::bootstrapped(replicas, 1);
        Cluster {
            id: "c".into(),
            ring: ring.encode(),
            replication_factor: 3,
            limits: ClusterLimits {
                ooo_window_ms: 1,
                retention_ms: 2,
                max_ahead_ms: 3,
                max_series_per_shard: 4,
                max_exemplars_per_shard: 8,
                max_metadata_per_shard: 9,
                max_labels: 5,
                max_label_name_bytes: 6,
                max_label_value_bytes: 7,
                max_series: 0,
                max_samples_per_second: 0,
            },
            nodes: (1..=3).map(|n| (n, node(n))).collect(),
            groups: BTreeMap::from([(0, group.clone()), (1, group)]),
            next_replica: FIRST_ALLOTTED_REPLICA,
            joins: BTreeMap::new(),
            tenants: Tenants::default(),
            level: level::FIRST,
            access: Arc::default(),
            scraping: Arc::default(),
            documents: Arc::default(),
            members: Arc::default(),
        }
    }

    /// Checks ACC-6.
    #[test]
    fn a_record_is_kept_with_its_change_or_not_at_all() {
        let mut state = MetaState {
            cluster: Some(Cluster {
                level: level::RECORDED,
                ..cluster()
            }),
        };
        let recorded = |command| Command::Recorded(StoredChange::default(), Box::new(command));
        let before = state.clone();
        state.apply(recorded(Command::SetLimits {
            tenant: None,
            changes: vec![("unknown".into(), Some(1))],
        }));
        assert_eq!(state, before);
        state.apply(recorded(Command::AddUser {
            name: "ann".into(),
            user: StoredUser::default(),
        }));
        let access = state.cluster.unwrap().access;
        assert_eq!((access.users().len(), access.changes().len()), (1, 1));
    }

    #[test]
    fn the_first_bootstrap_wins() {
        let mut state = MetaState::default();
        assert!(matches!(
            state.apply(Command::UpsertNode(node(1))),
            Reply::Refused(_)
        ));
        assert_eq!(state.apply(Command::Bootstrap(Box::new(cluster()))), Reply::Done);
        let mut second = cluster();
        second.id = "other".into();
        state.apply(Command::Bootstrap(Box::new(second)));
        assert_eq!(state.cluster.as_ref().map(|c| c.id.as_str()), Some("c"));
    }

    #[test]
    fn the_level_only_rises() {
        let mut state = MetaState::default();
        let bootstrap = Command::BootstrapAtLevel {
            cluster: Box::new(cluster()),
            level: 2,
        };
        assert_eq!(state.apply(bootstrap), Reply::Done);
        let level = |state: &MetaState| state.cluster.as_ref().map(|c| c.level);
        assert_eq!(level(&state), Some(2));
        state.apply(Command::RaiseLevel(1));
        assert_eq!(level(&state), Some(2));
        state.apply(Command::RaiseLevel(3));
        assert_eq!(level(&state), Some(3));
    }

    #[test]
    fn tokens_wait_for_the_level_that_can_store_them() {
        let mut state = MetaState {
            cluster: Some(cluster()),
        };
        let add = |id: &str| Command::AddToken {
            id: id.into(),
            token: StoredToken::default(),
        };
        assert!(matches!(state.apply(add("a")), Reply::Refused(why) if why.contains("finalize")));
        state.apply(Command::RaiseLevel(2));
        assert_eq!(state.apply(add("a")), Reply::Done);
        assert_eq!(state.apply(Command::RevokeToken("a".into())), Reply::Done);
        assert_eq!(state.cluster.unwrap().access, Arc::default());
    }

    #[test]
    fn a_group_of_another_kind_is_added_once_and_is_no_shard() {
        let mut state = MetaState {
            cluster: Some(cluster()),
        };
        let add = |group, nodes: &[u64]| Command::AddGroup {
            group,
            nodes: nodes.to_vec(),
        };
        for (group, nodes) in [(2, &[1, 2, 3][..]), (0x1_0000, &[]), (0x1_0000, &[1, 9])] {
            assert!(
                matches!(state.apply(add(group, nodes)), Reply::Refused(_)),
                "{group} {nodes:?}"
            );
        }
        assert_eq!(state.apply(add(0x1_0000, &[3, 1, 2])), Reply::Done);
        let once = state.clone();
        assert_eq!(state.apply(add(0x1_0000, &[1, 2, 3])), Reply::Done);
        assert_eq!(state, once);
        let cluster = state.cluster.unwrap();
        let added = &cluster.groups[&0x1_0000];
        assert_eq!(
            (added.preferred_leader, added.on(3)),
            (3, Some(FIRST_ALLOTTED_REPLICA))
        );
        assert_eq!(cluster.next_replica, FIRST_ALLOTTED_REPLICA + 3);
        let view = crate::View::new(&cluster).unwrap();
        assert_eq!(view.shards().collect::<Vec<_>>(), [1]);
    }

    #[test]
    fn a_join_allots_fresh_ids_once_per_nonce() {
        let mut state = MetaState {
            cluster: Some(cluster()),
        };
        let first = state.apply(Command::Join {
            node: node(2),
            nonce: 7,
        });
        let Reply::Joined { meta_replica, .. } = first else {
            panic!("{first:?}")
        };
        assert_eq!(meta_replica, FIRST_ALLOTTED_REPLICA);
        assert_eq!(
            state.apply(Command::Join {
                node: node(2),
                nonce: 7
            }),
            first
        );
        let again = state.apply(Command::Join {
            node: node(2),
            nonce: 8,
        });
        let Reply::Joined { meta_replica, .. } = again else {
            panic!("{again:?}")
        };
        assert_eq!(meta_replica, FIRST_ALLOTTED_REPLICA + 2);
        let groups = &state.cluster.as_ref().unwrap().groups;
        assert_eq!(groups[&1].on(2), Some(FIRST_ALLOTTED_REPLICA + 3));
        assert_eq!(groups[&1].on(1), Some(1));
        assert!(matches!(
            state.apply(Command::Join {
                node: node(9),
                nonce: 1
            }),
            Reply::Refused(_)
        ));
    }
}
