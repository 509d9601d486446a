//! Invitations and admissions, as the meta state applies them. Checks IDS-7.

use std::sync::Arc;

use quorate_ring::MAX_NODES;

use super::admission::{AdmissionCommand, AdmissionError, Admit, apply};
use super::cluster::Cluster;
use super::invitations::Invitation;
use super::nodes::NodeInfo;
use super::placement::{FIRST_ALLOTTED_REPLICA, META_GROUP, ReplicaRole};
use super::state::tests::cluster;
use crate::level;

const HOUR_MS: i64 = 3_600_000;

fn invite(
    cluster: &mut Cluster,
    secret: u8,
    for_member: Option<u64>,
    now_ms: i64,
) -> Result<(), AdmissionError> {
    let invitation = Invitation {
        expires_ms: now_ms + HOUR_MS,
        for_member,
        used_by: None,
    };
    let hash = [secret; 32];
    apply(
        cluster,
        AdmissionCommand::Invite {
            hash,
            invitation,
            now_ms,
        },
    )
}

fn request(secret: Option<u8>, id: u64, nonce: u64) -> Admit {
    Admit {
        node: NodeInfo {
            id,
            grpc: format!("new-{nonce}:1"),
            http: String::new(),
            zone: String::new(),
            weight: 1.0,
        },
        invitation: secret.map(|secret| [secret; 32]),
        nonce,
        highest_level: level::HIGHEST,
        now_ms: 0,
    }
}

/// Admits a node and returns its id. Asserts that a refusal changes nothing.
fn admit(cluster: &mut Cluster, request: Admit) -> Result<u64, AdmissionError> {
    let before = cluster.clone();
    let applied = apply(cluster, AdmissionCommand::Admit(request.clone()));
    applied.inspect_err(|_| assert_eq!(*cluster, before))?;
    request.check(cluster)
}

#[test]
fn a_token_admits_one_node_which_may_ask_again() {
    let mut cluster = cluster();
    invite(&mut cluster, 1, None, 0).unwrap();
    assert_eq!(admit(&mut cluster, request(Some(1), 0, 7)), Ok(4));
    let learner = Some((FIRST_ALLOTTED_REPLICA, ReplicaRole::Learner));
    assert_eq!(cluster.groups[&META_GROUP].held_by(4), learner);

    let once = cluster.clone();
    invite(&mut cluster, 1, None, 0).unwrap();
    let repeated = |now_ms| Admit {
        now_ms,
        ..request(Some(1), 0, 7)
    };
    assert_eq!(admit(&mut cluster, repeated(HOUR_MS - 1)), Ok(4));
    assert_eq!(
        admit(&mut cluster, repeated(HOUR_MS)),
        Err(AdmissionError::Used(4))
    );
    assert_eq!(cluster, once);
    assert_eq!(
        admit(&mut cluster, request(Some(1), 0, 8)),
        Err(AdmissionError::Used(4))
    );
}

#[test]
fn a_request_that_cannot_work_is_refused_and_leaves_the_token_unused() {
    let mut cluster = cluster();
    cluster.level = level::HIGHEST;
    Arc::make_mut(&mut cluster.members).removed.insert(9);
    invite(&mut cluster, 1, None, 0).unwrap();
    let changed = |change: fn(&mut Admit)| {
        let mut request = request(Some(1), 0, 7);
        change(&mut request);
        request
    };
    for (request, error) in [
        (request(Some(2), 0, 7), AdmissionError::UnknownToken),
        (request(Some(1), 2, 7), AdmissionError::IdTaken(2)),
        (request(Some(1), 9, 7), AdmissionError::Removed(9)),
        (request(None, 9, 7), AdmissionError::Removed(9)),
        (changed(|r| r.now_ms = HOUR_MS), AdmissionError::Expired),
        (
            changed(|r| r.highest_level = 5),
            AdmissionError::Outdated(5, level::HIGHEST),
        ),
        (
            changed(|r| r.node.grpc = "h1:1".into()),
            AdmissionError::AddressTaken(1, "h1:1".into()),
        ),
    ] {
        assert_eq!(admit(&mut cluster, request), Err(error));
    }
    assert_eq!(admit(&mut cluster, request(Some(1), 0, 7)), Ok(10));
}

#[test]
fn a_member_that_lost_its_data_gets_new_replicas() {
    let mut cluster = cluster();
    assert_eq!(
        invite(&mut cluster, 1, Some(4), 0),
        Err(AdmissionError::NotMember(4))
    );
    invite(&mut cluster, 1, Some(2), 0).unwrap();
    assert_eq!(
        admit(&mut cluster, request(Some(1), 3, 7)),
        Err(AdmissionError::ForOtherNode(2))
    );
    assert_eq!(admit(&mut cluster, request(Some(1), 0, 7)), Ok(2));
    assert_eq!(cluster.groups[&1].on(2), Some(FIRST_ALLOTTED_REPLICA + 1));

    assert_eq!(admit(&mut cluster, request(None, 2, 8)), Ok(2));
    assert_eq!(cluster.groups[&1].on(2), Some(FIRST_ALLOTTED_REPLICA + 3));
    assert_eq!(
        admit(&mut cluster, request(Some(1), 0, 7)),
        Err(AdmissionError::Used(2))
    );
    assert!(cluster.groups[&META_GROUP].learners.is_empty());
}

#[test]
fn nodes_are_bounded_and_old_invitations_forgotten() {
    let mut cluster = cluster();
    invite(&mut cluster, 1, None, 0).unwrap();
    invite(&mut cluster, 2, None, 25 * HOUR_MS).unwrap();
    assert_eq!(cluster.members.invitations.len(), 1);
    for id in 4..=MAX_NODES as u64 {
        assert_eq!(admit(&mut cluster, request(None, id, id)), Ok(id));
    }
    assert_eq!(
        admit(&mut cluster, request(Some(2), 0, 1)),
        Err(AdmissionError::Full)
    );
    assert_eq!(invite(&mut cluster, 3, None, 0), Err(AdmissionError::Full));
}
