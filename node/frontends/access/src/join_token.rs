//! The token with which a node joins: `qrj_SECRET_CHECKSUM`, or `qrj_SECRET_HASH_CHECKSUM` with the SHA-256 of the
//! cluster's `ca.crt`. The hash lets the node verify the cluster before it reveals the secret.

use std::fmt::Write as _;

use aws_lc_rs::digest::{SHA256, digest};
use rand::RngExt as _;
use rand::distr::Alphanumeric;

const PREFIX: &str = "qrj_";
/// The length of the secret, which gives 190 bits, as in other tokens.
const SECRET_LENGTH: usize = 32;

/// A token with which one node can join.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinToken {
    secret: String,
    /// The SHA-256 of the cluster's `ca.crt`, in hexadecimal digits.
    authorities_hash: Option<String>,
}

impl JoinToken {
    /// Creates a token for a cluster. `authorities` is the content of the cluster's `ca.crt`, or `None` if the cluster
    /// uses no certificates.
    pub fn random(authorities: Option<&[u8]>) -> JoinToken {
        let letters = rand::rng().sample_iter(Alphanumeric).take(SECRET_LENGTH);
        JoinToken {
            secret: letters.map(char::from).collect(),
            authorities_hash: authorities.map(hash),
        }
    }

    /// Reads a token. `None` if the text is no join token, or is mistyped.
    pub fn parse(text: &str) -> Option<JoinToken> {
        let (body, _checksum) = text.strip_prefix(PREFIX)?.rsplit_once('_')?;
        let mut parts = body.split('_').map(str::to_owned);
        let token = JoinToken {
            secret: parts.next()?,
            authorities_hash: parts.next(),
        };
        (token.text() == text).then_some(token)
    }

    /// The whole token.
    pub fn text(&self) -> String {
        let body = match &self.authorities_hash {
            Some(hash) => format!("{PREFIX}{}_{hash}", self.secret),
            None => format!("{PREFIX}{}", self.secret),
        };
        format!("{body}_{:08x}", crc32c::crc32c(body.as_bytes()))
    }

    /// Returns the secret, which is the part of the token that admits a node.
    pub fn secret(&self) -> &str {
        &self.secret
    }

    /// Whether the token's cluster uses certificates.
    pub fn needs_certificates(&self) -> bool {
        self.authorities_hash.is_some()
    }

    /// Whether the token was made for a cluster with this `ca.crt`.
    pub fn is_for(&self, authorities: &[u8]) -> bool {
        self.authorities_hash == Some(hash(authorities))
    }
}

fn hash(file: &[u8]) -> String {
    let mut text = String::new();
    for byte in digest(&SHA256, file).as_ref() {
        // Writing to a string can't fail.
        let _ = write!(text, "{byte:02x}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_as_it_is_written_and_a_mistyped_one_is_none() {
        for authorities in [None, Some(&b"ca"[..])] {
            let token = JoinToken::random(authorities);
            let text = token.text();
            assert!(JoinToken::parse(&text) == Some(token.clone()));
            assert_eq!(token.is_for(b"ca"), authorities.is_some());
            assert!(!token.is_for(b"another"));
            for at in 0..text.len() {
                let mut mistyped = text.clone();
                mistyped.remove(at);
                assert!(JoinToken::parse(&mistyped).is_none(), "{mistyped}");
            }
        }
    }
}
