//! Client authentication by a JWT that is signed with the key of the client's certificate (RFC 7523, 2.1).

use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::{Value, json};

use crate::{Error, OAuth2};

/// How long an assertion is valid, in seconds. An assertion is used at once, so its lifetime only has to cover clock
/// skew.
const LIFETIME_S: u64 = 300;

/// What all assertions of a client have in common.
pub(crate) struct Assertion {
    header: Header,
    claims: Value,
}

impl Assertion {
    pub(crate) fn new(config: &OAuth2) -> Assertion {
        let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
        let mut header = Header::new(match config.signature_algorithm.as_deref() {
            Some("RS384") => Algorithm::RS384,
            Some("RS512") => Algorithm::RS512,
            _ => Algorithm::RS256,
        });
        header.kid = given(&config.client_certificate_key_id);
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
        Assertion { header, claims }
    }

    /// Signs a new assertion with a key in PEM.
    pub(crate) fn sign(&self, key: &str) -> Result<String, Error> {
        let unfit = || {
            let what =
                "oauth2.client_certificate_key: expected a private key of RSA in PEM, of 2048 bits or more";
            Error::Config(what.into())
        };
        let key = rsa_key(key).ok_or_else(unfit)?;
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
        // The library validates the key only when it signs, so any error here means that the key is unusable.
        jsonwebtoken::encode(&self.header, &claims, &key).map_err(|_| unfit())
    }
}

/// Parses an RSA key in PKCS #1 or PKCS #8. The library accepts only PKCS #1, so a PKCS #8 key is unwrapped first.
fn rsa_key(pem: &str) -> Option<EncodingKey> {
    match PrivateKeyDer::from_pem_slice(pem.as_bytes()).ok()? {
        PrivateKeyDer::Pkcs1(key) => Some(EncodingKey::from_rsa_der(key.secret_pkcs1_der())),
        PrivateKeyDer::Pkcs8(key) => {
            let wrapped = yasna::parse_der(key.secret_pkcs8_der(), |reader| {
                reader.read_sequence(|fields| {
                    let _version = fields.next().read_der()?;
                    let _algorithm = fields.next().read_der()?;
                    let wrapped = fields.next().read_bytes()?;
                    let _attributes = fields.read_optional(|field| field.read_der())?;
                    Ok(wrapped)
                })
            });
            Some(EncodingKey::from_rsa_der(&wrapped.ok()?))
        }
        _ => None,
    }
}
