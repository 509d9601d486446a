//! The peer table, without a network.

use quorate_proto::internal::NodeAddress;
use quorate_proto::{CLUSTER_ID_HEADER, ErrorCode, FORMAT_LEVEL_HEADER, NODE_ID_HEADER};
use tonic::Status;
use tonic::metadata::MetadataMap;

use super::*;
use crate::connectivity::Reach;

fn info(id: u64, grpc: &str, weight: f64) -> NodeInfo {
    NodeInfo {
        id,
        grpc: grpc.into(),
        http: String::new(),
        zone: String::new(),
        weight,
    }
}

#[test]
fn configured_addresses_beat_those_of_the_meta_state() {
    let peers = Peers::new(1, [info(1, "a:1", 1.0), info(2, "b:1", 1.0)]);
    let mut old = info(2, "old:1", 3.0);
    old.http = "b:2".into();
    peers.update([info(1, "old:1", 3.0), old, info(3, "c:1", 1.0)]);
    assert_eq!(peers.info(1), Some(info(1, "a:1", 1.0)));
    let known = peers.info(2).unwrap();
    assert_eq!(
        (known.grpc.as_str(), known.http.as_str(), known.weight),
        ("b:1", "b:2", 3.0)
    );
    peers.update([info(3, "d:1", 1.0)]);
    assert_eq!(peers.info(3).unwrap().grpc, "d:1");
    assert_eq!(peers.others(), [2, 3]);
}

fn member_list(index: u64, members: &[u64], removed: &[u64]) -> MemberList {
    MemberList {
        index,
        nodes: members.iter().map(|&id| (id, info(id, "meta:1", 1.0))).collect(),
        meta_replicas: members.iter().map(|&id| (id, 100 + id)).collect(),
        voters: members.iter().copied().take(1).collect(),
        removed: removed.iter().copied().collect(),
    }
}

#[test]
fn the_newest_member_list_decides_who_is_a_member() {
    let peers = Peers::new(1, [1, 2, 9].map(|id| info(id, "configured:1", 1.0)));
    peers.adopt(member_list(5, &[1, 3], &[2]));
    peers.adopt(member_list(4, &[1, 2], &[]));
    peers.update([info(2, "old:1", 1.0), info(3, "old:1", 1.0)]);
    assert_eq!((peers.others(), peers.greeted()), (vec![3], vec![3, 9]));
    assert_eq!(peers.info(3).unwrap().grpc, "meta:1");
    assert_eq!(
        (peers.meta_voters(), peers.node_of_meta_replica(103)),
        (vec![1], Some(3))
    );
    peers.adopt(member_list(6, &[1, 3, 9], &[2]));
    assert_eq!(peers.others(), [3, 9]);
    assert_eq!(peers.info(9).unwrap().grpc, "configured:1");
}

#[test]
fn a_removed_node_is_refused_and_only_one_of_this_instance_learns_why() {
    let ours = Peers::new(1, [info(1, "a:1", 1.0)]);
    ours.set_cluster("x", "");
    ours.adopt(member_list(1, &[1], &[2]));
    let removed = Peers::new(2, [info(2, "b:1", 1.0)]);
    removed.set_cluster("x", "");
    removed.note_refusal(&ours.check_not_removed(2, Some("x/other")).unwrap_err());
    assert!(!removed.is_removed(2));
    removed.note_refusal(&ours.caller(removed.request((), None).metadata()).unwrap_err());
    assert!(removed.is_removed(2));
}

#[test]
fn an_address_at_which_a_peer_was_found_holds_until_the_meta_state_changes() {
    let peers = Peers::new(1, [info(1, "a:1", 1.0)]);
    peers.adopt(member_list(1, &[1, 2], &[]));
    peers.found_at(2, "new:1");
    peers.adopt(member_list(2, &[1, 2, 3], &[]));
    assert_eq!(peers.info(2).unwrap().grpc, "new:1");
    peers.found_at(9, "seed:1");
    assert_eq!((peers.others(), peers.greeted()), (vec![2, 3], vec![2, 3, 9]));
}

#[test]
fn a_missing_peer_is_looked_for_at_all_its_addresses_and_a_configured_one_is_preferred() {
    let peers = Peers::new(1, [1, 2].map(|id| info(id, "configured:1", 1.0)));
    peers.adopt(member_list(1, &[1, 2], &[]));
    let advertised = |grpc: &str, incarnation| NodeAddress {
        node_id: 2,
        grpc: grpc.into(),
        start_count: incarnation,
    };
    peers.note_relayed_address(&advertised("newer:1", 5));
    peers.note_relayed_address(&advertised("older:1", 4));
    assert_eq!(peers.addresses_to_try(2), ["configured:1", "newer:1", "meta:1"]);
    // An address that the node itself reports replaces one with a higher start count, because a node with a new disk
    // counts its starts from 1 again.
    peers.note_address(advertised("own:1", 1));
    assert_eq!(
        peers.advertised_addresses(&peers.missing()),
        [advertised("own:1", 1)]
    );
    peers.note_found(2, true);
    assert!(peers.addresses_to_try(2).is_empty());
    peers.found_at(2, "own:1");
    peers.note_found(2, true);
    assert_eq!(peers.addresses_to_try(2), ["configured:1"]);
}

#[test]
fn the_last_nodes_that_sign_do_not_leave_without_a_warning() {
    let peers = Peers::new(1, [1, 2, 3].map(|id| info(id, "a:1", 1.0)));
    assert_eq!(peers.authority_warning(|_| true), None);
    peers.note_authority(2, true);
    peers.note_authority(3, true);
    assert_eq!(peers.authority_warning(|node| node < 3), None);
    let warning = peers.authority_warning(|node| node > 1).unwrap();
    assert!(warning.contains("nodes [2, 3] have authority_dir"), "{warning}");
}

#[test]
fn members_that_differ_in_their_setup_are_named() {
    let peers = Peers::new(1, [1, 2, 3, 4].map(|id| info(id, "a:1", 1.0)));
    for (node, hash) in [(1, 9), (2, 7), (3, 9)] {
        peers.note_setup(node, [("this".into(), hash), ("that".into(), 0)].into());
    }
    let warnings = peers.setup_warnings();
    assert_eq!(warnings.len(), 1);
    assert!(
        warnings[0].starts_with("Nodes [1, 3] and [2] differ in this."),
        "{warnings:?}"
    );
}

/// Without this rule, a node that may take no writes would hand its leaderships over, and the others would give them
/// back.
#[test]
fn only_nodes_that_answer_and_stay_may_lead() {
    let peers = Peers::new(1, [info(1, "a:1", 1.0), info(2, "b:1", 1.0)]);
    assert!(peers.may_lead(1) && !peers.may_lead(2) && !peers.may_lead(9));
    peers.answered(2);
    assert!(peers.may_lead(2));
    peers.note_leaving(2, true);
    assert!(!peers.may_lead(2) && peers.reachable(2));
    peers.note_leaving(2, false);
    assert!(peers.may_lead(2));
    peers.set_fit(false);
    assert!(!peers.may_lead(1));
    peers.set_fit(true);
    assert!(peers.may_lead(1));
    peers.leave();
    peers.set_fit(true);
    assert!(!peers.may_lead(1));
}

#[tokio::test]
async fn a_node_that_lacks_the_formats_of_the_cluster_is_cut_off() {
    let ours = Peers::new(1, [info(1, "a:1", 1.0), info(2, "b:1", 1.0)]);
    ours.set_cluster("x", "");
    let mut old = MetadataMap::new();
    old.insert(NODE_ID_HEADER, "2".parse().unwrap());
    old.insert(CLUSTER_ID_HEADER, "x".parse().unwrap());
    assert_eq!(ours.caller(&old).unwrap(), 2);
    ours.set_level(level::HIGHEST);
    let refused = ours.caller(&old).unwrap_err();
    assert_eq!(quorate_proto::code_of(&refused), ErrorCode::OutdatedNode);
    assert!(
        refused
            .message()
            .contains("start node 2 with the version of the others")
    );
    assert!(ours.channel(2, Purpose::Log).is_ok(), "it may be a new one");
    ours.note_release(2, "", level::FIRST);
    assert!(ours.channel(2, Purpose::Log).is_err() && ours.dial(2, Purpose::Read).is_ok());
    old.insert(FORMAT_LEVEL_HEADER, AsciiMetadataValue::from(level::HIGHEST));
    assert_eq!(ours.caller(&old).unwrap(), 2);
}

#[test]
fn callers_of_another_cluster_are_refused() {
    let ours = Peers::new(1, [info(1, "a:1", 1.0)]);
    let theirs = Peers::new(2, [info(2, "b:1", 1.0)]);
    let call = |from: &Peers| from.request((), None).metadata().clone();
    let code = |result: Result<u64, Status>| result.map_err(|e| quorate_proto::code_of(&e));
    assert_eq!(code(ours.caller(&call(&theirs))), Err(ErrorCode::Starting));
    ours.set_cluster("x", "");
    assert_eq!(code(ours.caller(&call(&theirs))), Err(ErrorCode::WrongCluster));
    theirs.set_cluster("y", "");
    assert_eq!(code(ours.caller(&call(&theirs))), Err(ErrorCode::WrongCluster));
    ours.set_cluster("y", "");
    assert_eq!(ours.cluster_id(), Some("x"));
    let same = Peers::new(3, [info(3, "c:1", 1.0)]);
    same.set_cluster("x", "");
    assert_eq!(code(ours.caller(&call(&same))), Ok(3));
    let other_instance = Peers::new(3, [info(3, "c:1", 1.0)]);
    other_instance.set_cluster("x", "a1");
    assert_eq!(
        code(ours.caller(&call(&other_instance))),
        Err(ErrorCode::WrongCluster)
    );
}

#[test]
fn of_two_nodes_that_claim_a_group_the_later_reachable_one_counts() {
    let peers = Peers::new(1, [1, 2, 3].map(|id| info(id, "a:1", 1.0)));
    let leader = || peers.claimed_leader(7).map(|(node, _)| node);
    peers.set_led(vec![7]);
    assert_eq!(leader(), None);
    for node in [3, 2] {
        peers.note_led(node, vec![7]);
        assert_eq!(leader(), Some(node));
    }
    peers.change_link(2, |links| links.checked(2, Reach::Nothing, now(), now()));
    assert_eq!(leader(), Some(3));
}

#[test]
fn the_links_to_a_removed_node_are_forgotten() {
    let peers = Peers::new(1, [1, 2, 3].map(|id| info(id, "a:1", 1.0)));
    peers.adopt(member_list(5, &[1, 3], &[2]));
    for node in [2, 3] {
        peers.change_link(node, |links| links.checked(node, Reach::Nothing, now(), now()));
    }
    peers.forget_former_links();
    assert_eq!(Vec::from_iter(peers.links().iter().map(|link| link.to)), [3]);
}

#[test]
fn a_request_that_gives_up_without_a_quorum_gets_advice() {
    let peers = Peers::new(1, [1, 2, 3].map(|id| info(id, "a:1", 1.0)));

    let error = peers.no_quorum(&[1, 2, 3], Duration::from_secs(7)).unwrap();

    assert_eq!(
        error.to_string(),
        "no_quorum: no majority of its replicas has responded for 7.0s; `quorate cluster status` shows which nodes \
         are down or behind"
    );
}

/// A link that flaps may fail for longer than the quorum timeout, and still not long enough to get a relay.
#[test]
fn requests_wait_for_a_relay_only_while_a_majority_responds() {
    let peers = Peers::new(1, [1, 2, 3, 4, 5].map(|id| info(id, "a:1", 1.0)));
    let expects = |voters: &[u64], lost_ms| peers.expects_relay(voters, Duration::from_millis(lost_ms));
    peers.set_uses_relays(true);
    assert!(!expects(&[1, 2, 3], 5_000));
    peers.answered(2);
    assert!(expects(&[1, 2, 3], 5_000));
    assert!(!expects(&[1, 3, 4], 5_000) && !expects(&[1, 2, 3, 4, 5], 5_000));
    // Requests don't wait if the response is no newer than the loss of the quorum, or if the time for getting a relay
    // has passed.
    assert!(!expects(&[1, 2, 3], 500) && !expects(&[1, 2, 3], 6_000));
    peers.set_uses_relays(false);
    assert!(!expects(&[1, 2, 3], 5_000));
}

#[tokio::test]
async fn all_purposes_share_one_connection_only_while_new_ones_fail() {
    let peers = Peers::new(1, [1, 2].map(|id| info(id, "a:1", 1.0)));
    let check = |reach| peers.change_link(2, |links| links.checked(2, reach, now(), now()));
    let dialled = || [Purpose::Read, Purpose::Forward].map(|purpose| peers.has_channel(2, purpose));
    check(Reach::OpenConnection);
    peers.channel(2, Purpose::Forward).unwrap();
    assert_eq!(dialled(), [true, false]);
    check(Reach::NewConnections);
    peers.channel(2, Purpose::Forward).unwrap();
    assert_eq!(dialled(), [true, true]);
}

#[tokio::test]
async fn connections_that_may_lead_to_another_node_are_made_again() {
    let peers = Peers::new(1, [1, 2].map(|id| info(id, "a:1", 1.0)));
    let is_kept = [true, false, false, true, true].map(|is_right| {
        peers.dial(2, Purpose::Log).unwrap();
        peers.note_responder(2, is_right);
        peers.has_channel(2, Purpose::Log)
    });
    assert_eq!(is_kept, [true, false, false, false, true]);
}

#[tokio::test]
async fn a_peer_that_does_not_know_the_caller_is_dialled_again() {
    let peers = Peers::new(1, [1, 2].map(|id| info(id, "a:1", 1.0)));
    let is_kept = [ErrorCode::Overloaded, ErrorCode::UnknownCaller].map(|code| {
        peers.dial(2, Purpose::Read).unwrap();
        peers.note_refused_hello(2, &quorate_proto::status(code, String::new()));
        peers.has_channel(2, Purpose::Read)
    });
    assert_eq!(is_kept, [true, false]);

    peers.dial(2, Purpose::Log).unwrap();
    peers.note_responder(2, true);
    assert!(!peers.has_channel(2, Purpose::Log));
}

#[test]
fn a_new_cluster_begins_at_no_level_that_a_node_is_known_to_lack() {
    let peers = Peers::new(1, [1, 2, 3].map(|id| info(id, "a:1", 1.0)));
    assert_eq!(peers.first_level(), None);
    peers.note_bootstrap_level(level::HIGHEST + 1);
    assert_eq!(peers.first_level(), Some(level::HIGHEST));
    peers.note_release(2, "0.6.0", 6);
    assert_eq!(peers.first_level(), Some(6));
}
