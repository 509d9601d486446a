//! Client authentication by a JWT that is signed with the key of the client's certificate (RFC 7523, 2.1).

use std::time::{SystemTime, UNIX_EPOCH};

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512, RsaEncoding, RsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::{Value, json};

use crate::{Error, OAuth2};

/// An assertion is used at once. Its lifetime only allows for clock skew.
const LIFETIME_S: u64 = 300;

/// What all assertions of a client have in common.
pub(crate) struct Assertion {
    encoding: &'static dyn RsaEncoding,
    head: Value,
    claims: Value,
}

impl Assertion {
    pub(crate) fn new(config: &OAuth2) -> Assertion {
        let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
        let algorithm = given(&config.signature_algorithm).unwrap_or_else(|| "RS256".into());
        let encoding: &'static dyn RsaEncoding = match algorithm.as_str() {
            "RS384" => &RSA_PKCS1_SHA384,
            "RS512" => &RSA_PKCS1_SHA512,
            _ => &RSA_PKCS1_SHA256,
        };
        let mut head = json!({"alg": algorithm, "typ": "JWT"});
        if let Some(id) = given(&config.client_certificate_key_id) {
            head["kid"] = id.into();
        }
        let mut claims = json!({
            "iss": given(&config.iss).as_ref().unwrap_or(&config.client_id),
            "sub": config.client_id,
            "aud": given(&config.audience).as_deref().unwrap_or(config.token_url.reveal()),
        });
        if !config.scopes.is_empty() {
            claims["scope"] = config.scopes.join(" ").into();
        }
        for (name, value) in config.claims.iter().flatten() {
            claims[name] = value.clone();
        }
        Assertion {
            encoding,
            head,
            claims,
        }
    }

    /// Signs a new assertion with a key in PEM.
    pub(crate) fn sign(&self, key: &str) -> Result<String, Error> {
        let key = match PrivateKeyDer::from_pem_slice(key.as_bytes()) {
            Ok(PrivateKeyDer::Pkcs1(key)) => RsaKeyPair::from_der(key.secret_pkcs1_der()).ok(),
            Ok(PrivateKeyDer::Pkcs8(key)) => RsaKeyPair::from_pkcs8(key.secret_pkcs8_der()).ok(),
            _ => None,
        };
        let unfit =
            "oauth2.client_certificate_key: expected a private key of RSA in PEM, of 2048 bits or more";
        let key = key.ok_or_else(|| Error::Config(unfit.into()))?;
        let failed = |_| Error::Config("oauth2: the assertion can't be signed".into());
        let now_s = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs();
        let mut id = [0; 16];
        aws_lc_rs::rand::fill(&mut id).map_err(failed)?;
        let mut claims = self.claims.clone();
        claims["iat"] = now_s.into();
        claims["exp"] = (now_s + LIFETIME_S).into();
        claims["jti"] = URL_SAFE_NO_PAD.encode(id).into();
        let message = [&self.head, &claims]
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        let mut signature = vec![0; key.public_modulus_len()];
        key.sign(
            self.encoding,
            &SystemRandom::new(),
            message.as_bytes(),
            &mut signature,
        )
        .map_err(failed)?;
        Ok(format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }
}
