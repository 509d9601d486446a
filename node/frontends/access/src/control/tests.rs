use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;

use super::*;
use crate::NewSecret;

const NOW_MS: i64 = 1_000_000;

struct Time(Mutex<i64>);

impl Clock for Time {
    fn now_ms(&self) -> i64 {
        *self.0.lock()
    }
}

fn control(needed: Needed) -> AccessControl {
    AccessControl {
        sessions: SessionTable::default(),
        expiries: Arc::default(),
        needed,
        cluster: Some("c".into()),
        clock: Arc::new(Time(Mutex::new(NOW_MS))),
        tokens: ArcSwapOption::empty(),
        dev_token: None,
        declared: ArcSwap::default(),
        declaration_errors: Gauge::default(),
        users: ArcSwap::default(),
        removed_nodes: ArcSwap::default(),
        passwords: Passwords::new(DUMMY_ARGON),
        provider: OnceLock::new(),
        refused: Family::default(),
        refusals: Arc::default(),
    }
}

fn token(scopes: &[&str], expires_ms: i64) -> (String, Tokens) {
    let new = NewSecret::random();
    let token = Token {
        id: new.id.clone(),
        name: "agents".into(),
        scopes: scopes.iter().map(|scope| scope.parse().unwrap()).collect(),
        created_ms: 0,
        expires_ms,
    };
    (new.text, Tokens::from([(new.id, (token, new.hash))]))
}

fn admit(
    control: &AccessControl,
    need: Need,
    headers: &[(&'static str, String)],
) -> Result<String, ErrorCode> {
    let headers = headers
        .iter()
        .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
    let headers = HeaderMap::from_iter(headers);
    let extensions = Extensions::new();
    let admitted = control.admit(need, &Presented::of(&headers, &extensions));
    admitted
        .map(|grant| grant.tenant.to_string())
        .map_err(|error| error.code)
}

fn bearer(token: &str) -> (&'static str, String) {
    ("authorization", format!("Bearer {token}"))
}

const WRITE: Need = Need::Tenant(Role::Write);
const READ: Need = Need::Tenant(Role::Read);

#[test]
fn a_machine_alone_is_open_until_there_is_a_token() {
    let control = control(Needed::OnceThereIsOne);
    assert_eq!(admit(&control, WRITE, &[]), Ok("default".into()));
    control.set_tokens(Tokens::new());
    assert_eq!(
        admit(&control, Need::Cluster(Role::Admin), &[]),
        Ok("default".into())
    );
    control.set_tokens(token(&["admin@*"], NOW_MS + 1).1);
    assert_eq!(admit(&control, WRITE, &[]), Err(ErrorCode::Unauthenticated));
    assert_eq!(admit(&control, Need::Nothing, &[]), Ok("default".into()));
}

#[test]
fn the_token_says_which_tenants_and_the_header_chooses() {
    let control = control(Needed::Always);
    let (text, tokens) = token(&["write@a", "read@a", "read@b"], NOW_MS + 1);
    control.set_tokens(tokens);
    let tenant = |name: &str| (TENANT_HEADER, name.to_owned());
    assert_eq!(
        admit(&control, WRITE, &[bearer(&text)]),
        Ok("a".into()),
        "the only one"
    );
    assert_eq!(
        admit(&control, READ, &[bearer(&text), tenant("b")]),
        Ok("b".into())
    );
    assert_eq!(
        admit(&control, WRITE, &[bearer(&text), tenant("b")]),
        Err(ErrorCode::Forbidden)
    );
    assert_eq!(
        admit(&control, READ, &[bearer(&text)]),
        Err(ErrorCode::Forbidden),
        "`default` is another's"
    );
    assert_eq!(
        admit(&control, Need::Login, &[bearer(&text)]),
        Ok("default".into())
    );
    assert_eq!(
        admit(&control, Need::Cluster(Role::Read), &[bearer(&text)]),
        Err(ErrorCode::Forbidden)
    );
    let basic = (
        "authorization",
        format!("Basic {}", STANDARD.encode(format!("anybody:{text}"))),
    );
    assert_eq!(admit(&control, WRITE, &[basic]), Ok("a".into()));
}

/// A write must not get a 401 or a 403, because agents drop their samples on these statuses. Checks ACC-3.
#[test]
fn samples_are_kept_while_a_token_is_replaced() {
    let control = control(Needed::Always);
    let (text, tokens) = token(&["write@*", "read@*"], NOW_MS);
    assert_eq!(admit(&control, WRITE, &[bearer(&text)]), Err(ErrorCode::Starting));
    control.set_tokens(Tokens::new());
    assert_eq!(
        admit(&control, WRITE, &[bearer(&text)]),
        Err(ErrorCode::CredentialRefused),
        "not known yet"
    );
    control.set_tokens(tokens);
    assert_eq!(
        admit(&control, WRITE, &[bearer(&text)]),
        Err(ErrorCode::CredentialRefused),
        "expired"
    );
    assert_eq!(
        admit(&control, READ, &[bearer(&text)]),
        Err(ErrorCode::Unauthenticated)
    );
    assert_eq!(
        admit(&control, WRITE, &[bearer("mistyped")]),
        Err(ErrorCode::CredentialRefused)
    );
    assert_eq!(admit(&control, WRITE, &[]), Err(ErrorCode::Unauthenticated));
}

#[test]
fn only_this_clusters_admin_and_nodes_need_no_token() {
    let control = control(Needed::Always);
    let with = |subject: Subject| {
        let headers = HeaderMap::new();
        let mut extensions = Extensions::new();
        extensions.insert(Arc::new(Remote {
            subject: Some(subject),
            ..Remote::default()
        }));
        control
            .admit(Need::Cluster(Role::Admin), &Presented::of(&headers, &extensions))
            .is_ok()
    };
    let user = |cluster: &str, name: &str| Subject::User {
        cluster: cluster.into(),
        name: name.into(),
    };
    let node = |cluster: &str| Subject::Node {
        cluster: cluster.into(),
        node: 1,
    };
    assert!(with(user("c", ADMIN)) && with(node("c")));
    assert!(!with(user("c", "ann")) && !with(user("d", ADMIN)) && !with(node("d")));
    control.set_removed_nodes([1].into());
    assert!(!with(node("c")), "the node was removed");
}

#[tokio::test]
async fn users_log_in_with_their_passwords() {
    let control = control(Needed::Always);
    control.set_tokens(Tokens::new());
    let user = User {
        name: "ann".into(),
        scopes: vec!["read@a".parse().unwrap()],
        created_ms: 0,
    };
    control.set_users([("ann".into(), (user, crate::hash_password("secret")))].into());
    let log_in = async |login: &str, need| {
        let login = format!("Basic {}", STANDARD.encode(login));
        let headers = HeaderMap::from_iter([(AUTHORIZATION, login.parse().unwrap())]);
        let extensions = Extensions::new();
        let presented = Presented::of(&headers, &extensions);
        control.learn(&presented).await.unwrap();
        let admitted = control.admit(need, &presented);
        admitted
            .map(|grant| grant.who.to_string())
            .map_err(|error| error.code)
    };
    assert_eq!(log_in("ann:secret", READ).await, Ok("user ann".into()));
    assert_eq!(log_in("ann:secret", WRITE).await, Err(ErrorCode::Forbidden));
    for wrong in ["ann:other", "bob:secret"] {
        assert_eq!(
            log_in(wrong, READ).await,
            Err(ErrorCode::Unauthenticated),
            "{wrong}"
        );
        assert_eq!(
            log_in(wrong, WRITE).await,
            Err(ErrorCode::CredentialRefused),
            "{wrong}"
        );
    }
    control.set_users(Users::new());
    assert_eq!(log_in("ann:secret", READ).await, Err(ErrorCode::Unauthenticated));
}

#[test]
fn a_refusal_names_the_tenant_that_was_meant() {
    for (scopes, wanted, needed) in [
        (&["read@a"][..], None, "rules@a"),
        (&["read@a", "write@a"], None, "rules@a"),
        (&["read@a"], Some("b"), "rules@b"),
        (&["read@a", "read@b"], None, "rules@default"),
        (&["read@*"], None, "rules@default"),
    ] {
        let login = Login {
            who: "token t".into(),
            scopes: scopes.iter().map(|scope| scope.parse().unwrap()).collect(),
        };
        let refused = login
            .grant(Need::Tenant(Role::Rules), wanted, None)
            .err()
            .unwrap();
        assert_eq!(
            refused.message,
            format!("token t may not do this: it needs {needed}")
        );
    }
}

#[test]
fn the_token_of_a_development_cluster_closes_nothing_and_changes_nothing() {
    let mut control = control(Needed::OnceThereIsOne);
    control.dev_token = Some(crate::hash_secret("secret"));
    assert!(control.is_open());
    control.set_tokens(token(&["admin@*"], NOW_MS + 1).1);
    assert_eq!(admit(&control, WRITE, &[bearer("secret")]), Ok("default".into()));
    assert_eq!(
        admit(&control, READ, &[bearer("other")]),
        Err(ErrorCode::Unauthenticated)
    );
    for need in [Need::Cluster(Role::Admin), Need::Tenant(Role::Rules)] {
        assert_eq!(
            admit(&control, need, &[bearer("secret")]),
            Err(ErrorCode::Forbidden)
        );
    }
}

#[test]
fn a_change_names_its_tenant_if_reads_would_mean_another() {
    let control = control(Needed::Always);
    let rules = Need::Tenant(Role::Rules);
    let refused = Err(ErrorCode::Forbidden);
    for (scopes, need, unnamed) in [
        (&["read@*", "rules@b"][..], rules, refused),
        (&["read@a", "rules@b"], rules, refused),
        (&["read@a", "rules@*"], rules, refused),
        (&["read@*", "admin@b"], Need::Tenant(Role::Admin), refused),
        (&["read@b", "rules@b"], rules, Ok("b")),
        (&["write@a", "rules@b"], rules, Ok("b")),
        (&["read@*", "rules@*"], rules, Ok("default")),
        (&["read@*", "write@b"], WRITE, Ok("b")),
    ] {
        let (text, tokens) = token(scopes, NOW_MS + 1);
        control.set_tokens(tokens);
        let admitted = admit(&control, need, &[bearer(&text)]);
        assert_eq!(admitted, unnamed.map(str::to_owned), "{scopes:?}");
        let named = [bearer(&text), (TENANT_HEADER, "b".to_owned())];
        assert_eq!(admit(&control, need, &named), Ok("b".into()), "{scopes:?}");
    }
}

#[test]
fn a_writer_that_reads_another_tenant_names_the_one_in_which_it_deletes() {
    let control = control(Needed::Always);
    for (scopes, is_clear) in [(&["read@*", "write@b"][..], false), (&["write@b"], true)] {
        let (text, tokens) = token(scopes, NOW_MS + 1);
        control.set_tokens(tokens);
        let mut headers = HeaderMap::from_iter([(AUTHORIZATION, bearer(&text).1.parse().unwrap())]);
        let check =
            |headers: &HeaderMap| control.check_writers_tenant(&Presented::of(headers, &Extensions::new()));
        assert_eq!(check(&headers).is_ok(), is_clear);
        headers.insert(TENANT_HEADER, "b".parse().unwrap());
        assert!(check(&headers).is_ok());
    }
}
