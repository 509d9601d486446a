//! The durable row of the meta group, which is also the one chunk of its snapshots.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_raft_log::{GroupId, LogPosition};
use serde::{Deserialize, Serialize};

use super::access::Access;
use super::cluster::Cluster;
use super::nodes::Members;
use super::placement::{Move, ReplicaInfo};
use super::state::MetaState;
use crate::{framed, level};

const MAGIC: &[u8; 4] = b"QMET";
/// The version that a cluster at level 1 writes.
const VERSION_2: u8 = 2;
/// Version 2, followed by [`Since3`].
const VERSION_3: u8 = 3;
/// Version 3, followed by the scrape configurations.
const VERSION_4: u8 = 4;
/// Version 4, followed by the documents.
const VERSION_5: u8 = 5;
/// Version 5, followed by the quotas that shards have returned and [`Since6`].
const VERSION_6: u8 = 6;
/// Version 6, followed by the settings in `ClusterSettings::later`. This version is written only if one of those
/// settings is set.
const VERSION_7: u8 = 7;

/// The meta state, with its position in the log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Row {
    pub term: u64,
    pub index: u64,
    pub membership: Vec<u8>,
    pub state: MetaState,
}

/// The fields that version 3 adds to version 2.
#[derive(Debug, Serialize, Deserialize)]
struct Since3 {
    level: u32,
    access: Arc<Access>,
}

/// The fields that version 6 adds: the states of nodes, and each group's learners and move.
#[derive(Debug, Serialize, Deserialize)]
struct Since6 {
    members: Arc<Members>,
    groups: BTreeMap<GroupId, (Vec<ReplicaInfo>, Option<Move>)>,
}

impl Since6 {
    fn of(cluster: &Cluster) -> Since6 {
        let groups = cluster.groups.iter();
        Since6 {
            members: cluster.members.clone(),
            groups: groups
                .filter(|(_, info)| !info.learners.is_empty() || info.moving.is_some())
                .map(|(&group, info)| (group, (info.learners.clone(), info.moving.clone())))
                .collect(),
        }
    }

    fn restore(self, cluster: &mut Cluster) -> Result<(), RowError> {
        cluster.members = self.members;
        for (group, rest) in self.groups {
            let missing =
                || RowError::Damaged(format!("it has replicas of group {group}, but not that group"));
            let info = cluster.groups.get_mut(&group).ok_or_else(missing)?;
            (info.learners, info.moving) = rest;
        }
        Ok(())
    }
}

/// Reads the one chunk of a snapshot of the meta group.
pub fn cluster_of_snapshot(chunk: &[u8]) -> Result<Cluster, String> {
    let row = Row::decode(chunk).map_err(|error| error.to_string())?;
    row.state.cluster.ok_or_else(|| "it has no cluster".to_owned())
}

/// Encodes the one chunk of a snapshot with this state. The log position is set when the snapshot is installed.
pub fn snapshot_of_cluster(cluster: Cluster) -> Result<Vec<u8>, String> {
    let row = Row {
        term: 0,
        index: 0,
        membership: Vec::new(),
        state: MetaState {
            cluster: Some(cluster),
        },
    };
    row.encode()
}

/// Why a row can't be read. Of these errors, only damage justifies discarding the data.
#[derive(Debug, thiserror::Error)]
pub(super) enum RowError {
    #[error("the state of the cluster is damaged ({0})")]
    Damaged(String),
    #[error("the state of the cluster can't be read by this version: {0}")]
    OtherVersion(String),
}

impl Row {
    pub(super) fn position(&self) -> LogPosition {
        LogPosition {
            term: self.term,
            index: self.index,
        }
    }

    /// Encodes the row in the newest version that the cluster's level allows.
    pub(super) fn encode(&self) -> Result<Vec<u8>, String> {
        match &self.state.cluster {
            Some(cluster) if cluster.level > level::FIRST => {
                let since_3 = Since3 {
                    level: cluster.level,
                    access: cluster.access.clone(),
                };
                match cluster.level {
                    level::ACTIVE_SERIES.. => {
                        let since_4 = (&cluster.scraping, &cluster.documents, &cluster.tenants.returned);
                        let body = (self, since_3, since_4, Since6::of(cluster));
                        match &cluster.members.settings.later {
                            later if later.is_empty() => framed::encode(MAGIC, VERSION_6, &body),
                            later => framed::encode(MAGIC, VERSION_7, &(body, later)),
                        }
                    }
                    level::DOCUMENTS => framed::encode(
                        MAGIC,
                        VERSION_5,
                        &(self, since_3, &cluster.scraping, &cluster.documents),
                    ),
                    level::SCRAPES => framed::encode(MAGIC, VERSION_4, &(self, since_3, &cluster.scraping)),
                    _ => framed::encode(MAGIC, VERSION_3, &(self, since_3)),
                }
            }
            _ => framed::encode(MAGIC, VERSION_2, self),
        }
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Row, RowError> {
        let damaged = |e: postcard::DeserializerError<_, _>| RowError::Damaged(e.to_string());
        let (version, body) = framed::open(MAGIC, bytes).map_err(RowError::Damaged)?;
        match version {
            VERSION_2 => postcard::from_bytes(body).map_err(damaged),
            VERSION_3..=VERSION_7 => {
                let ((mut row, since_3), rest): ((Row, Since3), _) =
                    postcard::take_from_bytes(body).map_err(damaged)?;
                level::check(since_3.level).map_err(RowError::OtherVersion)?;
                if let Some(cluster) = &mut row.state.cluster {
                    cluster.level = since_3.level;
                    cluster.access = since_3.access;
                    if version == VERSION_4 {
                        cluster.scraping = postcard::from_bytes(rest).map_err(damaged)?;
                    } else if version == VERSION_5 {
                        (cluster.scraping, cluster.documents) =
                            postcard::from_bytes(rest).map_err(damaged)?;
                    } else if version >= VERSION_6 {
                        let (since_4, since_6, later): (_, Since6, _);
                        ((since_4, since_6), later) = postcard::take_from_bytes(rest).map_err(damaged)?;
                        (cluster.scraping, cluster.documents, cluster.tenants.returned) = since_4;
                        since_6.restore(cluster)?;
                        if version == VERSION_7 {
                            let settings = &mut Arc::make_mut(&mut cluster.members).settings;
                            settings.later = postcard::from_bytes(later).map_err(damaged)?;
                        }
                    }
                }
                Ok(row)
            }
            _ => Err(RowError::OtherVersion(format!(
                "it has format version {version}, and this version reads {VERSION_2} to {VERSION_7}; start the node with \
                 the version that ran here before"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::settings::{SCRUB_INTERVAL, SETTINGS, Setting};

    use super::*;
    use crate::meta::DocumentKind::{ElectedReplica, KafkaOffset, PushGroup, WriteRules};
    use crate::meta::documents::tests::put;
    use crate::meta::invitations::Invitation;
    use crate::meta::scrubs::{Damage, ScrubPass, ScrubRecord, Scrubs};
    use crate::meta::{
        ClusterSettings, MoveReason, MoveStep, NodeSettings, NodeState, ScrapeText, StoredChange,
        StoredToken, StoredUser, test_cluster,
    };

    fn scrubs() -> Scrubs {
        let record = ScrubRecord {
            pass: Some(ScrubPass {
                epoch: 1,
                finished_ms: 11,
                bytes: 12,
            }),
            damage: Some(Damage {
                epoch: 2,
                what: "a slab".into(),
            }),
        };
        Scrubs {
            epoch: 2,
            requested: 1,
            replicas: [((1, 3), record)].into(),
        }
    }

    fn members() -> Members {
        let settings = |state| NodeSettings {
            state,
            maintenance_until_ms: Some(5),
            zone: Some("b".into()),
            weight: Some(2.0),
        };
        let mut cluster_settings = ClusterSettings::default();
        for (setting, value) in SETTINGS[1..].iter().zip([60_000, 0, 20_000_000, 3_600_000]) {
            cluster_settings.set(setting, value);
        }
        let invitation = Invitation {
            expires_ms: 6,
            for_member: Some(2),
            used_by: Some((2, 77)),
        };
        Members {
            nodes: [
                (2, settings(NodeState::Draining)),
                (3, settings(NodeState::Removing)),
            ]
            .into(),
            removed: [9].into(),
            settings: cluster_settings,
            balance_requested: true,
            last_move: 8,
            invitations: [([4; 32], invitation)].into(),
            scrubs: scrubs(),
        }
    }

    /// Gives each of the two groups a learner and a move, at different steps.
    fn add_moves(cluster: &mut Cluster) {
        let on = |node| {
            let replica = 1_000 + node;
            vec![ReplicaInfo { replica, node }]
        };
        let joining = on(5);
        let replaced = vec![3];
        let moves = [
            (7, MoveReason::Drain, MoveStep::CatchingUp { joining, replaced }),
            (8, MoveReason::Balance, MoveStep::Switching { leaving: on(6) }),
        ];
        for (info, (id, reason, step)) in cluster.groups.values_mut().zip(moves) {
            info.learners = on(4);
            info.moving = Some(Move {
                id,
                reason,
                started_ms: 10,
                step,
            });
        }
    }

    fn row(level: u32) -> Row {
        let mut cluster = test_cluster();
        cluster.level = level;
        if level > level::FIRST {
            let token = StoredToken {
                name: "agents".into(),
                hash: [9; 32],
                scopes: vec!["write@a".into(), "read@*".into()],
                created_ms: 1,
                expires_ms: 2,
            };
            let access = Arc::make_mut(&mut cluster.access);
            access.add("id".into(), token).unwrap();
            access.record(StoredChange {
                time_ms: 3,
                who: "admin".into(),
                from: "10.0.0.1".into(),
                what: "create a token".into(),
            });
            let user = StoredUser {
                hash: "$argon2id$".into(),
                scopes: vec!["read@*".into()],
                created_ms: 4,
            };
            access.add_user("ann".into(), user).unwrap();
        }
        if level >= level::SCRAPES {
            cluster.scraping = Arc::new([("a".into(), ScrapeText("scrape_configs: []".into()))].into());
        }
        if level >= level::DOCUMENTS {
            for kind in [WriteRules, ElectedReplica, KafkaOffset, PushGroup] {
                Arc::make_mut(&mut cluster.documents).change(put(kind, "a", "name", b"body"));
            }
        }
        if level >= level::ACTIVE_SERIES {
            cluster.tenants.returned = [("a".into(), [(1, 300)].into())].into();
            cluster.members = Arc::new(members());
            add_moves(&mut cluster);
        }
        // A placeholder is enough for the ring, which has golden files of its own.
        cluster.ring = vec![7; 3];
        Row {
            term: 3,
            index: 300,
            membership: vec![1, 2, 3],
            state: MetaState {
                cluster: Some(cluster),
            },
        }
    }

    /// The encoding must not change, because other nodes and later versions read these bytes.
    #[test]
    fn rows_keep_their_bytes() {
        let golden = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden");
        for (name, row) in [
            ("meta_row_v2.bin", row(1)),
            ("meta_row_v3.bin", row(2)),
            ("meta_row_v4.bin", row(4)),
            ("meta_row_v5.bin", row(5)),
            ("meta_row_v6.bin", row(6)),
        ] {
            let path = golden.join(name);
            let written = row.encode().unwrap();
            if !path.exists() && std::env::var_os("QUORATE_WRITE_GOLDEN").is_some() {
                std::fs::write(&path, &written).unwrap();
            }
            let stored = std::fs::read(&path).unwrap();
            assert_eq!(stored, written, "{name}");
            assert_eq!(Row::decode(&stored).unwrap(), row, "{name}");
        }
    }

    #[test]
    fn a_later_setting_has_its_default_until_it_is_stored() {
        let later = Setting {
            id: 9,
            ..SCRUB_INTERVAL
        };
        let mut row = row(6);
        let members = &mut row.state.cluster.as_mut().unwrap().members;
        assert_eq!(members.settings.get(&later), later.default);
        Arc::make_mut(members).settings.set(&later, 5);
        let stored = Row::decode(&row.encode().unwrap()).unwrap();
        assert_eq!(stored, row);
        assert_eq!(stored.state.cluster.unwrap().setting(&later), 5);
    }

    #[test]
    fn what_a_newer_version_wrote_is_not_called_damaged() {
        let newer = framed::encode(MAGIC, 9, &row(1)).unwrap();
        let error = Row::decode(&newer).unwrap_err();
        assert!(matches!(error, RowError::OtherVersion(_)), "{error}");
        let mut damaged = row(1).encode().unwrap();
        *damaged.last_mut().unwrap() ^= 1;
        assert!(matches!(Row::decode(&damaged), Err(RowError::Damaged(_))));
    }
}
