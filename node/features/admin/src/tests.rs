//! Credentials, invitations and limits, with the meta group of a testbed.

use std::sync::Arc;
use std::time::Duration;

use quorate_access::{JoinToken, Remote, Tls};
use quorate_api::{
    AccessApi as _, ApiError, Change, Grant, LimitChanges, NewToken, NewUser, RETENTION, Scope, Session,
    Sessions,
};
use quorate_archive::NoArchive;
use quorate_cluster::meta::{Command, META_GROUP, Reply};
use quorate_cluster::{Audit, Gate, Identity, level};
use quorate_proto::ErrorCode::{self, BadData, NotFound, Unauthenticated};
use quorate_proto::internal::AdmitRequest;
use quorate_proto::v1::InviteRequest;
use quorate_runtime::SystemClock;
use quorate_testbed::{Node, Testbed, until};
use quorate_write::{Quotas, ShardCommands};

use crate::{Credentials, Invitations, limits};

/// Starts a testbed. A testbed needs some kind of group, so it gets span groups. No test stores a span, so no such
/// group is created.
async fn start() -> Testbed {
    Testbed::start(|db| quorate_traces::SPAN_GROUPS.group_kind(db.path(), Arc::new(NoArchive))).await
}

fn audit(node: &Node) -> Audit {
    Audit {
        peers: node.peers.clone(),
        view: node.host.view.clone(),
        meta: node.meta.clone(),
    }
}

fn credentials(node: &Node, has_other_logins: bool) -> Credentials {
    Credentials {
        peers: node.peers.clone(),
        view: node.host.view.clone(),
        meta: node.meta.clone(),
        audit: audit(node),
        refusals: Arc::default(),
        has_other_logins,
    }
}

fn invitations(node: &Node) -> Invitations {
    Invitations {
        audit: audit(node),
        indexes: node.indexes.clone(),
        identity: Identity {
            cluster_id: "testbed".into(),
            ..Identity::default()
        },
        tls: Arc::new(Tls::none()),
        authority_dir: None,
        is_development: false,
    }
}

fn grant() -> Grant {
    Grant {
        who: "ann".into(),
        is_admin: true,
        reads_all: true,
        from: None,
        tenant: "default".into(),
    }
}

fn record(what: &str) -> Change {
    Change {
        time_ms: 1,
        who: "ann".into(),
        from: String::new(),
        what: what.into(),
    }
}

fn token(name: &str, scope: &str) -> NewToken {
    NewToken {
        name: name.into(),
        scopes: vec![scope.parse().unwrap()],
        lifetime_ms: 60_000,
    }
}

fn user(name: &str, password: &str) -> NewUser {
    NewUser {
        name: name.into(),
        scopes: vec![Scope::ADMIN],
        password: password.into(),
    }
}

#[track_caller]
fn assert_refused<T>(result: Result<T, ApiError>, code: ErrorCode, reason: &str) {
    let error = result.map(drop).expect_err(reason);
    assert!(error.code == code && error.message.contains(reason), "{error:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_credential_cannot_lock_the_administrator_out() {
    let testbed = start().await;
    let access = credentials(testbed.node(1), false);
    assert_refused(
        access.create_token(token("a", "read@a"), record("")).await,
        BadData,
        "admin@*",
    );
    assert_refused(
        access.add_user(user("bob", "long enough"), record("")).await,
        BadData,
        "admin@*",
    );
    // With a certificate, an administrator needs no token.
    let certified = credentials(testbed.node(1), true);
    certified
        .create_token(token("a", "read@a"), record(""))
        .await
        .unwrap();
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_credentials_are_refused_and_leave_no_record() {
    let testbed = start().await;
    let access = credentials(testbed.node(1), true);
    let valid = || token("a", "admin@*");
    for (new, reason) in [
        (token("", "admin@*"), "a name"),
        (token("a\nb", "admin@*"), "a name"),
        (token(&"a".repeat(129), "admin@*"), "a name"),
        (
            NewToken {
                scopes: Vec::new(),
                ..valid()
            },
            "roles",
        ),
        (
            NewToken {
                lifetime_ms: 0,
                ..valid()
            },
            "a lifetime",
        ),
    ] {
        assert_refused(access.create_token(new, record("")).await, BadData, reason);
    }
    for (new, reason) in [
        (user("a:b", "long enough"), "without a colon"),
        (user("a", "7 bytes"), "a password"),
        (user("a", &"x".repeat(1_025)), "a password"),
    ] {
        assert_refused(access.add_user(new, record("")).await, BadData, reason);
    }
    assert_refused(
        access.revoke_token("x".into(), record("")).await,
        NotFound,
        "no token",
    );
    assert_refused(
        access.remove_user("x".into(), record("")).await,
        NotFound,
        "no user x",
    );
    assert!(access.changes().unwrap().is_empty());
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_of_credentials_reach_other_nodes_with_their_records() {
    let testbed = start().await;
    let [first, second] = [1, 2].map(|id| credentials(testbed.node(id), false));
    let (root, _) = first
        .create_token(token("root", "admin@*"), record("root"))
        .await
        .unwrap();
    let (agent, _) = first
        .create_token(token("agent", "write@a"), record("agent"))
        .await
        .unwrap();
    assert_eq!(agent.expires_ms - agent.created_ms, 60_000);
    first
        .add_user(user("bob", "long enough"), record("add"))
        .await
        .unwrap();
    until("the user", || second.users().unwrap().len() == 1).await;
    assert_eq!(second.tokens().unwrap(), [agent.clone(), root.clone()]);

    second.revoke_token(agent.id, record("revoke")).await.unwrap();
    second.remove_user("bob".into(), record("remove")).await.unwrap();
    until("the removal", || first.changes().unwrap().len() == 5).await;
    assert_eq!(
        first.changes().unwrap(),
        ["root", "agent", "add", "revoke", "remove"].map(record)
    );
    assert_eq!(first.tokens().unwrap(), [root]);
    assert!(first.users().unwrap().is_empty());
    testbed.stop().await;
}

fn invite(host: &str, node_id: Option<u64>) -> InviteRequest {
    InviteRequest {
        host: host.into(),
        node_id,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_invitation_is_made_that_no_node_could_use() {
    let testbed = start().await;
    let invitations = invitations(testbed.node(1));
    for (request, reason) in [
        (invite("new.example:7401", None), "without a port"),
        (invite("new.example", None), "no other machine can reach"),
        (
            invite("127.0.0.1", Some(1)),
            "stop it before another takes its place",
        ),
    ] {
        assert_refused(invitations.invite(request, &grant()).await, BadData, reason);
    }
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invitation_admits_one_valid_node_and_repeats_its_response() {
    let testbed = start().await;
    let invitations = invitations(testbed.leader(META_GROUP).await);
    let invited = invitations
        .invite(invite("127.0.0.1", None), &grant())
        .await
        .unwrap();
    // The test binds the new node's port itself, because members call the node that they admit.
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = port.local_addr().unwrap().to_string();
    let valid = AdmitRequest {
        secret: JoinToken::parse(&invited.token).unwrap().secret().into(),
        grpc: address.clone(),
        http: address,
        weight: 1.0,
        nonce: vec![1; 16].into(),
        highest_level: level::HIGHEST,
        ..AdmitRequest::default()
    };
    let admit = async |change: fn(&mut AdmitRequest)| {
        let mut request = valid.clone();
        change(&mut request);
        invitations.admit(request, &Remote::default()).await
    };
    assert_refused(
        admit(|request| request.secret.clear()).await,
        Unauthenticated,
        "with a token",
    );
    assert_refused(
        admit(|request| request.secret.push('x')).await,
        Unauthenticated,
        "token",
    );
    assert_refused(
        admit(|request| request.weight = f64::NAN).await,
        BadData,
        "a weight above 0",
    );
    assert_refused(
        admit(|request| request.http.clear()).await,
        BadData,
        "http_advertise",
    );
    // Only the attempt with the unknown token is recorded as a refusal for administrators to see.
    assert_eq!(invitations.tls.refusals().all().len(), 1);
    for _ in 0..2 {
        let admitted = admit(|_| {}).await.unwrap();
        assert_eq!((admitted.node_id, &*admitted.cluster_id), (4, "testbed"));
    }
    assert_refused(
        admit(|request| request.nonce = vec![2; 16].into()).await,
        Unauthenticated,
        "node 4",
    );
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_keeps_its_own_retention_only_while_that_of_all_is_longer() {
    const DAY_MS: u64 = 86_400_000;
    let testbed = start().await;
    let retention = |tenant| {
        let limits = limits::in_force(&testbed.node(1).host.view.known().unwrap(), Some(tenant)).limits;
        let found = limits
            .iter()
            .find(|found| found.limit.name == RETENTION.name)
            .unwrap();
        (found.value / DAY_MS, found.own)
    };
    for (tenant, days, of_a, of_b) in [
        (None, 30, (30, false), (30, false)),
        (Some("a"), 7, (7, true), (30, false)),
        (None, 3, (3, false), (3, false)),
    ] {
        let command = Command::SetLimits {
            tenant: tenant.map(str::to_owned),
            changes: vec![(RETENTION.name.into(), Some(days * DAY_MS))],
        };
        assert_eq!(testbed.command(&command).await, Reply::Done);
        until("the new retention", || retention("a") == of_a).await;
        assert_eq!(retention("b"), of_b);
    }
    testbed.stop().await;
}

/// A node asks the shards only for limits as new as its own, so it must not confirm a change that it lacks itself.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lags_behind_the_meta_group_confirms_no_change_of_limits() {
    let mut testbed = start().await;
    let leader = testbed.leader(META_GROUP).await.id();
    let connected = leader % 3 + 1;
    let lagging = connected % 3 + 1;
    testbed.kill(lagging).await;
    // The replica and the view of the dead node never get the change. The other node's connections reach the leader.
    let connected = testbed.node(connected);
    let audit = Audit {
        peers: connected.peers.clone(),
        ..audit(testbed.node(lagging))
    };
    let gate = Arc::new(Gate::new(Arc::new(SystemClock)));
    let quotas = Quotas::new(
        audit.view.clone(),
        audit.meta.clone(),
        audit.peers.clone(),
        gate.clone(),
    );
    let commands = ShardCommands::new(
        Arc::default(),
        connected.leaders.clone(),
        audit.peers.clone(),
        gate,
        quotas,
    );
    let wanted = LimitChanges {
        tenant: Some("a".into()),
        changes: vec![("max_series".into(), Some(10))],
    };

    let timeout = Duration::from_secs(1);
    let result = limits::set(&audit.view, &audit, &commands, timeout, wanted, record("")).await;
    assert_refused(
        result,
        ErrorCode::NoQuorum,
        "set, but not in force everywhere yet",
    );
    testbed.stop().await;
}

fn session(subject: &str, number: i64) -> Session {
    Session {
        id: format!("{subject}{number}"),
        name: "ann".into(),
        issuer: "i".into(),
        subject: subject.into(),
        scopes: vec![format!("read@{number}").parse().unwrap()],
        created_ms: number,
        expires_ms: i64::MAX,
    }
}

/// Checks ACC-8.
#[tokio::test(flavor = "multi_thread")]
async fn no_sign_in_or_sign_out_is_lost_at_once_or_with_a_leader() {
    let mut testbed = start().await;
    let mut kept = Vec::new();
    for round in 0..2 {
        let [ended, other] = [2 * round, 2 * round + 1].map(|number| session("a", number));
        let [first, second] = [1, 2].map(|id| credentials(testbed.node(id), false));
        tokio::try_join!(
            first.open_session(ended.clone(), [0; 32], record("")),
            second.open_session(other.clone(), [0; 32], record(""))
        )
        .unwrap();
        drop((first, second));
        kept.push(other.id);

        let leader = testbed.leader(META_GROUP).await.id();
        testbed.kill(leader).await;
        let survivor = credentials(testbed.leader(META_GROUP).await, false);
        let count = survivor.end_sessions(Sessions::One(ended), record("")).await;
        assert_eq!(count.unwrap(), 1, "broken rule `session_lost`");
        drop(survivor);
        testbed.restart(leader).await;
        for id in 1..=3 {
            let access = credentials(testbed.node(id), false);
            let is_kept = |all: Vec<Session>| all.iter().map(|session| &session.id).eq(&kept);
            until("the acknowledged sessions", || {
                access.sessions().is_ok_and(is_kept)
            })
            .await;
        }
    }
    testbed.stop().await;
}

/// Checks ACC-8.
#[tokio::test(flavor = "multi_thread")]
async fn a_person_has_ten_sessions_with_the_latest_roles_and_one_request_ends_them() {
    let testbed = start().await;
    let access = credentials(testbed.node(1), false);
    let expired = Session {
        expires_ms: 1,
        ..session("gone", 0)
    };
    for new in [expired, session("b", 0)]
        .into_iter()
        .chain((0..=10).map(|number| session("a", number)))
    {
        access
            .open_session(new, [0; 32], record("sign in"))
            .await
            .unwrap();
    }
    let all = access.sessions().unwrap();
    assert_eq!(
        (all.len(), all[1].id.as_str(), all[1].scopes[0].to_string()),
        (11, "a1", "read@10".into())
    );
    let end = |person: &str| access.end_sessions(Sessions::OfPerson(person.into()), record("end"));
    assert_refused(end("gone").await, ErrorCode::NotFound, "is not signed in");
    assert_refused(end("ann").await, BadData, "several people");
    assert_eq!(
        access
            .end_sessions(Sessions::One(session("a", 5)), record(""))
            .await
            .unwrap(),
        1
    );
    assert_eq!([end("a").await.unwrap(), end("ann").await.unwrap()], [9, 1]);
    assert_eq!(access.sessions().unwrap(), []);

    let of_other = Session {
        issuer: "other".into(),
        ..session("a", 2)
    };
    for new in [session("a", 1), of_other.clone()] {
        access.open_session(new, [0; 32], record("")).await.unwrap();
    }
    assert_eq!(access.sessions().unwrap(), [of_other]);
    let end = |subject: &str| access.end_sessions(Sessions::OfSubject(subject.into()), record(""));
    assert_eq!([end("ann").await.unwrap(), end("a").await.unwrap()], [0, 1]);
}
