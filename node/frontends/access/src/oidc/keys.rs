//! The keys that a provider signs with, as it publishes them (RFC 7517).

use anyhow::Context as _;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, DecodingKey};
use serde::Deserialize;

/// Bytes of a coordinate on the curve P-256.
const COORDINATE_BYTES: usize = 32;

/// A public key of the provider.
#[derive(Clone)]
pub(super) struct Key {
    pub(super) id: Option<String>,
    /// The only algorithm that this key verifies.
    pub(super) algorithm: Algorithm,
    pub(super) public: DecodingKey,
}

#[derive(Deserialize)]
struct Published {
    keys: Vec<serde_json::Value>,
}

#[derive(Deserialize)]
struct Entry {
    kty: String,
    kid: Option<String>,
    #[serde(rename = "use")]
    used_for: Option<String>,
    crv: Option<String>,
    n: Option<String>,
    e: Option<String>,
    x: Option<String>,
    y: Option<String>,
}

/// The signing keys of supported algorithms. Other keys in the set are ignored.
pub(super) fn read(published: &[u8]) -> anyhow::Result<Vec<Key>> {
    let published: Published = serde_json::from_slice(published).context("the answer is no set of keys")?;
    let entries = published
        .keys
        .into_iter()
        .filter_map(|entry| serde_json::from_value(entry).ok());
    let keys: Vec<Key> = entries.filter_map(Key::of).collect();
    anyhow::ensure!(
        !keys.is_empty(),
        "there is no key for RS256, ES256 or EdDSA among those it publishes"
    );
    Ok(keys)
}

impl Key {
    fn of(entry: Entry) -> Option<Key> {
        if entry.used_for.is_some_and(|used_for| used_for != "sig") {
            return None;
        }
        let bytes = |text: &Option<String>| URL_SAFE_NO_PAD.decode(text.as_ref()?).ok();
        // Normalize leading zeros, because some providers add a zero to a modulus, or omit the zeros of a coordinate.
        // The library's own key parser would keep these flaws, and no signature would verify.
        let (algorithm, public) = match (entry.kty.as_str(), entry.crv.as_deref()) {
            ("RSA", _) => {
                let number = |text| {
                    Some(Vec::from_iter(
                        bytes(text)?.into_iter().skip_while(|byte| *byte == 0),
                    ))
                };
                let public = DecodingKey::from_rsa_raw_components(&number(&entry.n)?, &number(&entry.e)?);
                (Algorithm::RS256, public)
            }
            ("EC", Some("P-256")) => {
                let mut point = vec![4];
                for coordinate in [bytes(&entry.x)?, bytes(&entry.y)?] {
                    point.extend(vec![0; COORDINATE_BYTES.checked_sub(coordinate.len())?]);
                    point.extend(coordinate);
                }
                (Algorithm::ES256, DecodingKey::from_ec_der(&point))
            }
            ("OKP", Some("Ed25519")) => (Algorithm::EdDSA, DecodingKey::from_ed_components(&entry.x?).ok()?),
            _ => return None,
        };
        Some(Key {
            id: entry.kid,
            algorithm,
            public,
        })
    }
}
