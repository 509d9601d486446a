//! Tokens: `qrt_ID_SECRET_CHECKSUM`. The prefix and the checksum let scanners find a token that was published by
//! mistake, and distinguish a mistyped token from a wrong one.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{SHA256, digest};
use rand::RngExt as _;
use rand::distr::Alphanumeric;

const PREFIX: &str = "qrt_";
const ID_LENGTH: usize = 8;
/// The length of the secret, which gives 190 bits. Nobody can guess that, so a fast hash is enough.
const SECRET_LENGTH: usize = 32;

/// The SHA-256 of a token's secret, which is all that the cluster keeps of it.
pub type TokenHash = [u8; 32];

/// A token that was just made.
pub struct NewSecret {
    /// The part of the token that is not secret.
    pub id: String,
    /// The whole token. It is shown to the user only once.
    pub text: String,
    /// The hash of its secret, which the cluster stores.
    pub hash: TokenHash,
}

impl NewSecret {
    /// Generates a random token.
    pub fn random() -> NewSecret {
        let random = |length| -> String {
            rand::rng()
                .sample_iter(Alphanumeric)
                .take(length)
                .map(char::from)
                .collect()
        };
        let id = random(ID_LENGTH);
        let secret = random(SECRET_LENGTH);
        let body = format!("{PREFIX}{id}_{secret}");
        let checksum = crc32c::crc32c(body.as_bytes());
        NewSecret {
            text: format!("{body}_{checksum:08x}"),
            hash: hash_secret(&secret),
            id,
        }
    }
}

/// The id and the secret of a token. `None` if the text is not a token, or is mistyped.
pub(crate) fn parts(text: &str) -> Option<(&str, &str)> {
    let (body, checksum) = text.rsplit_once('_')?;
    let checksum = u32::from_str_radix(checksum, 16).ok()?;
    let (id, secret) = body.strip_prefix(PREFIX)?.split_once('_')?;
    (checksum == crc32c::crc32c(body.as_bytes())).then_some((id, secret))
}

/// Whether a secret is the one that was hashed.
pub(crate) fn is_secret(secret: &str, known: &TokenHash) -> bool {
    verify_slices_are_equal(&hash_secret(secret), known).is_ok()
}

/// The hash that the cluster stores in place of a secret.
pub fn hash_secret(secret: &str) -> TokenHash {
    let mut hash = TokenHash::default();
    hash.copy_from_slice(digest(&SHA256, secret.as_bytes()).as_ref());
    hash
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_known_again_and_a_mistyped_one_is_none() {
        let new = NewSecret::random();
        let (id, secret) = parts(&new.text).unwrap();
        assert_eq!(id, new.id);
        assert!(is_secret(secret, &new.hash));
        assert!(!is_secret(&secret.to_uppercase(), &new.hash) || secret == secret.to_uppercase());
        let at = new.text.len() - 15;
        let other = if new.text.as_bytes()[at] == b'x' { "y" } else { "x" };
        let mut mistyped = new.text.clone();
        mistyped.replace_range(at..=at, other);
        for wrong in [mistyped.as_str(), "", "qrt_", "qrt_a_b_c", &new.text[4..]] {
            assert_eq!(parts(wrong), None, "{wrong}");
        }
    }
}
