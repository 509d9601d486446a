use std::sync::atomic::{AtomicBool, Ordering};

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::{KeyPair as RsaKeyPair, KeySize};
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair as _, RSA_PKCS1_SHA256,
};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_mocks::{MockServer, Response};
use serde_json::{Value, json};

use super::*;

const NOW_S: i64 = 1_800_000_000;

/// A provider's private key.
enum Signer {
    Rsa(RsaKeyPair),
    Ecdsa(EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
}

impl Signer {
    fn ecdsa() -> Signer {
        Signer::Ecdsa(EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap())
    }

    fn algorithm(&self) -> &'static str {
        match self {
            Signer::Rsa(_) => "RS256",
            Signer::Ecdsa(_) => "ES256",
            Signer::Ed25519(_) => "EdDSA",
        }
    }

    fn published(&self, id: &str) -> Value {
        let text = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        match self {
            Signer::Rsa(key) => {
                let der = key.public_key().as_ref();
                assert_eq!(der.len(), 270, "two numbers: 256 bytes after a zero, and 3");
                json!({"kty": "RSA", "kid": id, "use": "sig", "n": text(&der[8..265]), "e": text(&der[267..])})
            }
            Signer::Ecdsa(key) => {
                let point = key.public_key().as_ref();
                json!({"kty": "EC", "crv": "P-256", "kid": id, "x": text(&point[1..33]), "y": text(&point[33..])})
            }
            Signer::Ed25519(key) => {
                json!({"kty": "OKP", "crv": "Ed25519", "kid": id, "x": text(key.public_key().as_ref())})
            }
        }
    }

    fn token(&self, id: &str, claims: &Value) -> String {
        let head = json!({"alg": self.algorithm(), "kid": id, "typ": "JWT"});
        let message = message(&head, claims);
        let signature = match self {
            Signer::Rsa(key) => {
                let mut signature = vec![0; key.public_modulus_len()];
                key.sign(
                    &RSA_PKCS1_SHA256,
                    &SystemRandom::new(),
                    message.as_bytes(),
                    &mut signature,
                )
                .unwrap();
                signature
            }
            Signer::Ecdsa(key) => {
                let signature = key.sign(&SystemRandom::new(), message.as_bytes()).unwrap();
                signature.as_ref().to_vec()
            }
            Signer::Ed25519(key) => key.sign(message.as_bytes()).as_ref().to_vec(),
        };
        format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

fn message(head: &Value, claims: &Value) -> String {
    let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
    format!("{}.{}", part(head), part(claims))
}

/// A mock identity provider on this machine, which only publishes keys.
struct Publisher {
    server: MockServer,
    keys: Arc<Mutex<Vec<Value>>>,
    is_away: Arc<AtomicBool>,
}

impl Publisher {
    fn start() -> Publisher {
        let keys = Arc::<Mutex<Vec<Value>>>::default();
        let is_away = Arc::<AtomicBool>::default();
        let published = keys.clone();
        let hangs_up = is_away.clone();
        let server = MockServer::start(move |request| {
            let url = format!("http://{}", request.header("host"));
            let body = match request.path() {
                _ if hangs_up.load(Ordering::Relaxed) => return Response::hang_up(),
                "/.well-known/openid-configuration" => {
                    json!({"issuer": url, "jwks_uri": format!("{url}/keys")})
                }
                _ => json!({"keys": *published.lock()}),
            };
            Response::new(200, body.to_string())
        });
        Publisher {
            server,
            keys,
            is_away,
        }
    }

    fn publish(&self, keys: &[(&str, &Signer)]) {
        *self.keys.lock() = keys.iter().map(|(id, signer)| signer.published(id)).collect();
    }

    fn claims(&self) -> Value {
        json!({"iss": self.server.url(""), "aud": "quorate", "sub": "7", "exp": NOW_S + 100, "roles": ["read"]})
    }

    /// Returns the `Provider` with which a node trusts this publisher. It may fetch keys again after `pause`.
    fn trusted(&self, pause: Duration) -> Arc<Provider> {
        let mut config = Config::default();
        config.oidc.issuer = self.server.url("");
        config.oidc.audience = "quorate".into();
        config.oidc.refresh_pause = pause;
        let provider = Provider::open(&config).unwrap().unwrap();
        tokio::spawn(provider.clone().run(Metrics::new(&config)));
        provider
    }
}

/// Verifies a token in the way that a request over HTTP does.
async fn verify(provider: &Provider, token: &str) -> Result<Vec<String>, TokenError> {
    provider.learn(token).await;
    let identity = provider.check(token, NOW_S * 1_000)?;
    Ok(identity.scopes.iter().map(ToString::to_string).collect())
}

const NO_PAUSE: Duration = Duration::ZERO;
const LONG_PAUSE: Duration = Duration::from_secs(3_600);

#[tokio::test]
async fn tokens_count_if_the_provider_has_signed_them_for_us() {
    let publisher = Publisher::start();
    let signers = [
        ("a", Signer::Rsa(RsaKeyPair::generate(KeySize::Rsa2048).unwrap())),
        ("b", Signer::ecdsa()),
        ("c", Signer::Ed25519(Ed25519KeyPair::generate().unwrap())),
    ];
    publisher.publish(&signers.each_ref().map(|(id, signer)| (*id, signer)));
    let provider = publisher.trusted(LONG_PAUSE);
    let good = publisher.claims();
    for (id, signer) in &signers {
        let token = signer.token(id, &good);
        assert_eq!(verify(&provider, &token).await.unwrap(), ["read@default"]);
        let (message, _) = token.rsplit_once('.').unwrap();
        let stranger = signer.token(id, &json!({"iss": "x"}));
        let foreign = stranger.rsplit_once('.').unwrap().1;
        assert_eq!(
            verify(&provider, &format!("{message}.{foreign}")).await,
            Err(TokenError::Unsigned)
        );
    }
    let (id, signer) = &signers[1];
    for (claim, value, expected) in [
        ("aud", json!("grafana"), Err(TokenError::Foreign)),
        ("aud", json!(["grafana", "quorate"]), Ok(())),
        ("iss", json!("https://other"), Err(TokenError::Foreign)),
        ("iss", json!([publisher.server.url("")]), Err(TokenError::Foreign)),
        ("iss", Value::Null, Err(TokenError::Foreign)),
        ("aud", Value::Null, Err(TokenError::Foreign)),
        ("aud", json!([]), Err(TokenError::Foreign)),
        ("sub", json!(7), Ok(())),
        ("exp", json!(NOW_S as f64 + 0.5), Ok(())),
        ("exp", json!(NOW_S - 59), Ok(())),
        ("exp", json!(NOW_S - 60), Err(TokenError::Expired)),
        ("exp", Value::Null, Err(TokenError::Unreadable)),
        ("iat", json!(NOW_S + 60), Ok(())),
        ("nbf", json!(NOW_S + 61), Err(TokenError::Expired)),
    ] {
        let mut claims = good.clone();
        claims[claim] = value;
        let found = verify(&provider, &signer.token(id, &claims)).await.map(drop);
        assert_eq!(found, expected, "{claims}");
    }
    for head in [
        json!({"alg": "none"}),
        json!({"alg": "HS256", "kid": "a"}),
        json!({"alg": "ES256", "kid": "b", "crit": ["exp"]}),
        json!({"alg": "ES256", "kid": "b", "crit": ["b64"], "b64": true}),
    ] {
        let token = format!("{}.", message(&head, &good));
        assert_eq!(
            verify(&provider, &token).await,
            Err(TokenError::Unreadable),
            "{head}"
        );
    }
    let confused = format!("{}.AAAA", message(&json!({"alg": "ES256", "kid": "a"}), &good));
    assert_eq!(
        verify(&provider, &confused).await,
        Err(TokenError::Unsigned),
        "the key is for RS256"
    );
}

#[tokio::test]
async fn new_keys_are_learned_and_old_ones_end() {
    let publisher = Publisher::start();
    let old = Signer::ecdsa();
    let new = Signer::ecdsa();
    publisher.publish(&[("old", &old)]);
    let provider = publisher.trusted(NO_PAUSE);
    let first = old.token("old", &publisher.claims());
    let second = new.token("new", &publisher.claims());
    assert!(verify(&provider, &first).await.is_ok());
    publisher.publish(&[("new", &new)]);
    assert!(
        verify(&provider, &second).await.is_ok(),
        "the first request with a new key is let in"
    );
    assert!(verify(&provider, &first).await.is_err(), "its key was taken back");

    publisher.is_away.store(true, Ordering::Relaxed);
    assert_eq!(verify(&provider, &first).await, Err(TokenError::Unreachable));
    assert!(
        verify(&provider, &second).await.is_ok(),
        "known keys stay in force"
    );
    publisher.publish(&[("old", &old)]);
    publisher.is_away.store(false, Ordering::Relaxed);
    let back = async { while verify(&provider, &first).await.is_err() {} };
    tokio::time::timeout(Duration::from_secs(60), back).await.unwrap();
}

#[tokio::test]
async fn invented_keys_make_nobody_ask_the_provider() {
    let publisher = Publisher::start();
    let signer = Signer::ecdsa();
    publisher.publish(&[("a", &signer)]);
    let provider = publisher.trusted(LONG_PAUSE);
    assert!(
        verify(&provider, &signer.token("a", &publisher.claims()))
            .await
            .is_ok()
    );
    for id in 0..100 {
        let token = signer.token(&id.to_string(), &publisher.claims());
        assert_eq!(verify(&provider, &token).await, Err(TokenError::Unsigned));
    }
    let requests = publisher.server.requests();
    assert_eq!(
        requests
            .iter()
            .filter(|request| request.path() == "/keys")
            .count(),
        1
    );
}

#[test]
fn claims_become_roles() {
    let allowed = |claims: Value, roles: &str, tenants: &str| {
        let mut config = Config::default().oidc;
        config.roles_claim = roles.into();
        config.tenants_claim = tenants.into();
        let scopes = claims::scopes(claims.as_object().unwrap(), &config);
        scopes.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    let claims = json!({
        "roles": ["read", "write@b", "admin@*", "owner", "x@y z"],
        "scope": "openid read write",
        "teams": ["a", "b"],
        "https://quorate/roles": "read",
        "realm": {"access": {"roles": ["admin"]}},
        "all": "*",
    });
    assert_eq!(
        allowed(claims.clone(), "roles", ""),
        ["read@default", "write@b", "admin@*"]
    );
    let each = ["read@a", "read@b", "write@a", "write@b"];
    assert_eq!(allowed(claims.clone(), "scope", "teams"), each);
    assert_eq!(
        allowed(claims.clone(), "https://quorate/roles", "all"),
        ["read@*"]
    );
    assert_eq!(
        allowed(claims.clone(), "realm.access.roles", ""),
        ["admin@default"]
    );
    assert!(allowed(claims, "missing.roles", "missing").is_empty());
    let who = json!({"sub": "7", "email": "a@b\n"});
    assert_eq!(claims::who(who.as_object().unwrap()), "oidc 7 (a@b)");
}
