//! Tokens that an OAuth 2.0 server issues.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use crate::server::{Answer, Asked, Server, answer, client, send};

/// A provider that issues `token-1`, `token-2` and so on.
struct Provider {
    given: AtomicU32,
    lasts_s: AtomicU64,
    /// Whether logins are read only from the form.
    reads_forms: bool,
}

impl Provider {
    async fn start(reads_forms: bool) -> (Arc<Provider>, Server) {
        let provider = Arc::new(Provider {
            given: AtomicU32::new(0),
            lasts_s: AtomicU64::new(3_600),
            reads_forms,
        });
        let answering = provider.clone();
        let server = Server::plain(move |asked| answering.answer(asked)).await;
        (provider, server)
    }

    fn answer(&self, asked: &Asked) -> Answer {
        let is_known = if self.reads_forms {
            asked.body.contains("client_id=an+n&client_secret=one")
        } else {
            // The standard requires the login to be form-encoded and then Base64-encoded. This is the Base64 of
            // `an+n:one`.
            asked.header("authorization") == "Basic YW4rbjpvbmU="
        };
        if !is_known {
            return answer(401, r#"{"error": "invalid_client", "error_description": "who?"}"#);
        }
        let number = self.given.fetch_add(1, Ordering::Relaxed) + 1;
        let lasts_s = self.lasts_s.load(Ordering::Relaxed);
        answer(
            200,
            format!(
                r#"{{"access_token": "token-{number}", "token_type": "bearer", "expires_in": {lasts_s}}}"#
            ),
        )
    }
}

fn config(provider: &Server) -> String {
    format!(
        "oauth2: {{client_id: an n, client_secret_file: secret, scopes: [a, b], endpoint_params: {{c: d}}, token_url: '{}'}}",
        provider.url("/token")
    )
}

#[tokio::test]
async fn a_token_is_kept_until_it_ends_or_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("secret"), "one\n").unwrap();
    let (provider, tokens) = Provider::start(false).await;
    let least = Arc::new(AtomicU32::new(1));
    let wanted = least.clone();
    let server = Server::plain(move |asked| {
        let number = asked
            .header("authorization")
            .strip_prefix("Bearer token-")
            .unwrap();
        let is_good = number.parse::<u32>().unwrap() >= wanted.load(Ordering::Relaxed);
        answer(if is_good { 200 } else { 401 }, "")
    })
    .await;
    let client = client(dir.path(), &config(&tokens));
    let url = server.url("/");
    let status = async || send(&client, &url).await.unwrap().status.as_u16();
    let given = || provider.given.load(Ordering::Relaxed);
    assert_eq!((status().await, status().await, given()), (200, 200, 1));
    let asked = &tokens.asked()[0];
    assert_eq!(asked.body, "grant_type=client_credentials&scope=a+b&c=d");
    least.store(2, Ordering::Relaxed);
    assert_eq!((status().await, given()), (200, 2), "a refused token is replaced");
    least.store(9, Ordering::Relaxed);
    assert_eq!((status().await, status().await), (401, 401));
    assert_eq!(
        given(),
        3,
        "a new token that is refused isn't replaced again and again"
    );

    least.store(1, Ordering::Relaxed);
    provider.lasts_s.store(1, Ordering::Relaxed);
    fs::write(dir.path().join("secret"), "two").unwrap();
    let error = send(&client, &url).await.unwrap_err();
    let said = error.to_string();
    assert!(
        said.contains("invalid_client who?") && !error.is_passing(),
        "{said}"
    );
    fs::write(dir.path().join("secret"), "one").unwrap();
    assert_eq!(status().await, 200);
    let before = given();
    let deadline = Instant::now() + Duration::from_secs(60);
    while given() == before {
        assert!(Instant::now() < deadline, "the token should have ended");
        assert_eq!(status().await, 200);
    }
}

#[tokio::test]
async fn a_provider_may_want_the_login_in_the_form() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("secret"), "one").unwrap();
    let (provider, tokens) = Provider::start(true).await;
    provider.lasts_s.store(0, Ordering::Relaxed);
    let server = Server::plain(|_| answer(200, "")).await;
    let client = client(dir.path(), &config(&tokens));
    send(&client, &server.url("/")).await.unwrap();
    send(&client, &server.url("/")).await.unwrap();
    assert_eq!(
        tokens.asked().len(),
        2,
        "one try for each way, and one token without an end"
    );
    assert_eq!(server.asked()[1].header("authorization"), "Bearer token-1");
}

/// OpenSSL generates the keys, in both PKCS #1 and PKCS #8, and verifies the signatures.
#[tokio::test]
async fn a_client_may_sign_an_assertion_instead() {
    let dir = tempfile::tempdir().unwrap();
    let openssl = |arguments: &str| {
        let mut command = std::process::Command::new("openssl");
        let done = command
            .args(arguments.split(' '))
            .current_dir(&dir)
            .output()
            .unwrap();
        assert!(done.status.success(), "{arguments}: {done:?}");
    };
    openssl("genrsa -out pkcs8 2048");
    openssl("rsa -in pkcs8 -traditional -out pkcs1");
    let grant = "urn:ietf:params:oauth:grant-type:jwt-bearer";
    for (key, bits) in [("pkcs8", 256), ("pkcs1", 384), ("pkcs8", 512)] {
        let server = Server::plain(|_| answer(200, r#"{"access_token": "given"}"#)).await;
        let url = server.url("/token");
        let config = format!(
            "oauth2: {{client_id: ann, grant_type: '{grant}', token_url: '{url}', client_certificate_key_file: {key}, \
             client_certificate_key_id: k, signature_algorithm: RS{bits}, claims: {{team: 7}}}}"
        );
        send(&client(dir.path(), &config), &server.url("/"))
            .await
            .unwrap();
        let asked = server.asked();
        assert_eq!(asked[0].header("authorization"), "");
        assert_eq!(asked[1].header("authorization"), "Bearer given");
        let form: BTreeMap<_, _> = form_urlencoded::parse(asked[0].body.as_bytes()).collect();
        assert_eq!((form.len(), &*form["grant_type"]), (2, grant));
        let bytes = |part: &str| URL_SAFE_NO_PAD.decode(part).unwrap();
        let (message, signature) = form["assertion"].rsplit_once('.').unwrap();
        fs::write(dir.path().join("message"), message).unwrap();
        fs::write(dir.path().join("signature"), bytes(signature)).unwrap();
        openssl(&format!(
            "dgst -sha{bits} -prverify {key} -signature signature message"
        ));
        let parts = message
            .split('.')
            .map(|part| serde_json::from_slice(&bytes(part)).unwrap());
        let parts: Vec<Value> = parts.collect();
        assert_eq!(
            parts[0],
            json!({"alg": format!("RS{bits}"), "typ": "JWT", "kid": "k"})
        );
        let claims = ["iss", "sub", "aud", "team"].map(|name| &parts[1][name]);
        assert_eq!(json!(claims), json!(["ann", "ann", url, 7]));
        assert!(parts[1]["exp"].as_u64() > parts[1]["iat"].as_u64());
    }
}
