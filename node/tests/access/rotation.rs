//! Credentials expire and are replaced while samples arrive. No sample is lost.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use quorate_access::Authority;
use quorate_client::{Client, Series, TlsConfig};
use quorate_mocks::{MockServer, Response};
use quorate_test_support::number_from_env;
use serde_json::{Value, json};

use crate::support::commands::output;
use crate::support::secured::{Node, certificates, times};
use crate::support::{Prometheus, TIMEOUT, data, is_missing, now_ms, say, wait_for, wait_until};

/// The number of series that the target exposes. It is scraped twice a second.
const SERIES: usize = 250;
/// Each name identifies three things: a way to log in, the remote-write queue that logs in that way, and the tenant
/// that the queue writes to.
const LOGINS: [&str; 4] = ["tls_config", "basic_auth", "authorization", "oauth2"];

/// A real Prometheus that sends all scraped samples to a node, once with each login.
struct Agent<'a> {
    dir: &'a Path,
    node: &'a Node,
    prometheus: Prometheus,
}

impl<'a> Agent<'a> {
    fn start(dir: &'a Path, node: &'a Node, provider: &Provider) -> Agent<'a> {
        let ca = dir.join("certificates/admin/ca.crt");
        let logins = [
            json!({"ca_file": ca, "cert_file": dir.join("client/tls.crt"), "key_file": dir.join("client/tls.key")}),
            json!({"username": "any", "password_file": dir.join("basic_auth")}),
            json!({"credentials_file": dir.join("authorization")}),
            json!({"client_id": "agent", "client_secret_file": dir.join("oauth2"), "token_url": format!("{}/token", provider.url)}),
        ];
        let queues = LOGINS.into_iter().zip(logins).map(|(name, login)| {
            let mut queue = json!({
                "name": name, "url": format!("https://{}/api/v1/write", node.http), "tls_config": {"ca_file": ca},
                "queue_config": {"batch_send_deadline": "200ms", "max_backoff": "1s"}, "metadata_config": {"send": false},
            });
            queue[name] = login;
            queue
        });
        let config = json!({
            "global": {"scrape_interval": "500ms"},
            "scrape_configs": [{"job_name": "load", "static_configs": [{"targets": [provider.url.strip_prefix("http://")]}]}],
            "remote_write": queues.collect::<Value>(),
        });
        let prometheus = Prometheus::start(&dir.join("prometheus"), &config.to_string(), &[]);
        Agent {
            dir,
            node,
            prometheus,
        }
    }

    fn stored(&self, login: &str, query: &str) -> Value {
        let found = output(
            &mut self
                .node
                .admin(self.dir, &["query", query, "--json", "--tenant", login]),
        );
        serde_json::from_str::<Value>(&found).unwrap()["data"].take()
    }

    /// Waits until each login has delivered a sample that was scraped after this call began. Returns the time at which
    /// the call began.
    fn arrives(&self) -> i64 {
        let now_ms = now_ms();
        for login in LOGINS {
            wait_for(login, || {
                times(&self.stored(login, "up[5m]"))
                    .pop_last()
                    .filter(|last| *last > now_ms)
            });
        }
        now_ms
    }

    /// Waits until the queue of `login` logs a line that contains `of`.
    fn complains(&self, login: &str, of: &str) {
        wait_until(&format!("{login}: {of}"), || {
            let log = std::fs::read_to_string(self.dir.join("prometheus/log")).unwrap();
            let queue = format!("remote_name={login}");
            log.lines().any(|line| line.contains(&queue) && line.contains(of))
        });
    }

    /// Waits until each login has delivered all samples that were scraped so far, and returns their number.
    fn has_lost_nothing(&self) -> usize {
        let query = format!("sum(count_over_time(load[1d] @ {}))", self.arrives() as f64 / 1e3);
        let count = |data: Value| data["result"][0]["value"][1].as_str().unwrap().parse().unwrap();
        let scraped = count(data(
            &self.prometheus.address,
            "/api/v1/query",
            &[("query", &query)],
        ));
        for login in LOGINS {
            wait_until(&format!("{scraped} samples by {login}"), || {
                count(self.stored(login, &query)) == scraped
            });
        }
        scraped
    }
}

/// Creates a token for a tenant, and writes it to the file that is named after the tenant.
fn give_token(dir: &Path, node: &Node, tenant: &str, expires: &str) {
    let role = format!("write@{tenant}");
    let create = [
        "access",
        "token",
        "create",
        tenant,
        "--role",
        &role,
        "--expires",
        expires,
    ];
    std::fs::write(dir.join(tenant), output(&mut node.admin(dir, &create))).unwrap();
}

fn revoke_token(dir: &Path, node: &Node, tenant: &str) {
    let token = std::fs::read_to_string(dir.join(tenant)).unwrap();
    output(&mut node.admin(
        dir,
        &["access", "token", "revoke", token.split('_').nth(1).unwrap()],
    ));
}

/// Checks ACC-3. With `QUORATE_TEST_EXPIRED_SECONDS=600`, all four logins stay expired for ten minutes before they are
/// renewed.
#[test]
#[ignore = "long: make test-long"]
fn a_prometheus_loses_nothing_while_its_credentials_change() {
    if is_missing(
        "a_prometheus_loses_nothing_while_its_credentials_change",
        &["prometheus"],
    ) {
        return;
    }
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    certificates(dir);
    let provider = Provider::start(State::new("none", 0));
    let settings = [
        format!("--oidc-issuer={}", provider.url),
        "--oidc-audience=quorate".to_owned(),
        "--oidc-refresh-pause=1s".to_owned(),
    ];
    let node = Node::start(dir, &settings);
    let mut authority = Authority::open(&dir.join("certificates/authority")).unwrap();
    let mut renew = |secret: &'static str, seconds: u32| {
        let roles = ["write@tls_config".parse().unwrap()];
        let issued = authority
            .user("agent", &roles, Duration::from_secs(seconds.into()))
            .unwrap();
        authority.save_issued(&issued, &dir.join("client")).unwrap();
        for tenant in ["basic_auth", "authorization"] {
            give_token(dir, &node, tenant, &format!("{seconds}s"));
        }
        // Subtract a minute, because nodes allow that much clock skew when they check the expiry.
        *provider.state.lock().unwrap() = State::new(secret, now_ms() / 1_000 + i64::from(seconds) - 60);
        std::fs::write(dir.join("oauth2"), secret).unwrap();
    };
    renew("first", 3_600);
    std::fs::write(
        dir.join("authorization"),
        quorate_access::NewSecret::random().text,
    )
    .unwrap();
    revoke_token(dir, &node, "basic_auth");
    let agent = Agent::start(dir, &node, &provider);
    agent.complains("authorization", "unknown");
    agent.complains("basic_auth", "revoked");
    renew("second", 3_600);
    agent.arrives();
    renew("third", 3);
    for login in LOGINS {
        agent.complains(login, "expired");
    }
    let expired_s = number_from_env("QUORATE_TEST_EXPIRED_SECONDS", 1);
    let expired_ms = now_ms();
    std::thread::sleep(Duration::from_secs(expired_s));
    for login in LOGINS {
        let last = times(&agent.stored(login, "up[1d]")).pop_last().unwrap();
        assert!(last <= expired_ms, "{login} writes although it has expired");
    }
    renew("fourth", 3_600);
    let samples = agent.has_lost_nothing();
    say(format_args!(
        "expired for {expired_s} s: each of {LOGINS:?} brought all {samples} samples"
    ));
}

#[test]
fn our_own_sender_takes_a_new_token_from_its_file() {
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    certificates(dir);
    let node = Node::start(dir, &[]);
    give_token(dir, &node, "default", "1h");
    revoke_token(dir, &node, "default");
    let tls = TlsConfig {
        ca_file: Some(dir.join("certificates/admin/ca.crt")),
        ..TlsConfig::default()
    };
    let client = Client::builder().endpoints([node.grpc.clone()]).tls_config(tls);
    let client = client.timeout(TIMEOUT).token_file(dir.join("default")).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let writer = runtime.spawn(async {
        let client = client.connect()?.with_credential_timeout(TIMEOUT);
        client
            .write(vec![Series::new("kept").sample(now_ms(), 7.0)])
            .await
    });
    wait_until("a refusal", || {
        output(&mut node.admin(dir, &["audit", "--json"])).contains("was revoked")
    });
    give_token(dir, &node, "default", "1h");
    assert_eq!(runtime.block_on(writer).unwrap().unwrap().samples_rejected(), 0);
}

/// An identity provider on this machine, which gives tokens to one client. It is also the scrape target.
struct Provider {
    url: String,
    state: Arc<Mutex<State>>,
}

struct State {
    key: EcdsaKeyPair,
    /// The client's secret. It also serves as the id of the signing key.
    secret: &'static str,
    /// When the provider's tokens expire.
    ends_s: i64,
}

impl State {
    fn new(secret: &'static str, ends_s: i64) -> State {
        State {
            key: EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap(),
            secret,
            ends_s,
        }
    }

    fn answer(&self, url: &str, path: &str, login: &str) -> (u16, Value) {
        let text = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        match path {
            "/.well-known/openid-configuration" => {
                (200, json!({"issuer": url, "jwks_uri": format!("{url}/keys")}))
            }
            "/keys" => {
                let point = self.key.public_key().as_ref();
                let x = text(&point[1..33]);
                let y = text(&point[33..]);
                let key = json!({"kty": "EC", "crv": "P-256", "kid": self.secret, "x": x, "y": y});
                (200, json!({"keys": [key]}))
            }
            _ if login != format!("Basic {}", STANDARD.encode(format!("agent:{}", self.secret))) => {
                (401, json!({"error": "invalid_client"}))
            }
            _ => {
                let head = json!({"alg": "ES256", "kid": self.secret}).to_string();
                let claims = json!({
                    "iss": url, "aud": "quorate", "sub": "agent", "exp": self.ends_s, "roles": ["write@oauth2"],
                });
                let message = format!(
                    "{}.{}",
                    text(head.as_bytes()),
                    text(claims.to_string().as_bytes())
                );
                let signature = self.key.sign(&SystemRandom::new(), message.as_bytes()).unwrap();
                let token = format!("{message}.{}", text(signature.as_ref()));
                (
                    200,
                    json!({"access_token": token, "token_type": "Bearer", "expires_in": 5}),
                )
            }
        }
    }
}

impl Provider {
    fn start(state: State) -> Provider {
        let state = Arc::new(Mutex::new(state));
        let served = state.clone();
        let server = MockServer::start(move |request| {
            if request.path() == "/metrics" {
                let lines = (0..SERIES).map(|number| format!("load{{number=\"{number}\"}} {}\n", now_ms()));
                return Response::new(200, String::from_iter(lines)).header("content-type", "text/plain");
            }
            let url = format!("http://{}", request.header("host"));
            let login = request.header("authorization");
            let (status, body) = served.lock().unwrap().answer(&url, request.path(), login);
            Response::new(status, body.to_string()).header("content-type", "application/json")
        });
        Provider {
            url: server.url(""),
            state,
        }
    }
}
