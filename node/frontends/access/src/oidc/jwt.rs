//! Parses and verifies JWTs, with the validation that a login needs.

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, Header, Validation};
use serde_json::{Map, Value};

use super::TokenError;
use super::keys::Key;

/// The accepted algorithms. All are asymmetric, because with HMAC anybody could sign a token with the published key.
const ALGORITHMS: [Algorithm; 3] = [Algorithm::RS256, Algorithm::ES256, Algorithm::EdDSA];

/// Whether a credential looks like a JWT, which begins with a JSON object in base64.
pub(crate) fn is_jwt(text: &str) -> bool {
    text.starts_with("ey") && text.bytes().filter(|byte| *byte == b'.').count() == 2
}

/// The unverified header of a token. It is used only to choose keys.
pub(super) fn header(token: &str) -> Result<Header, TokenError> {
    let header = jsonwebtoken::decode_header(token).ok();
    // `crit` names extensions that a verifier has to understand, and Quorate supports none.
    let supported = header.filter(|header| header.crit.is_none() && ALGORITHMS.contains(&header.alg));
    supported.ok_or(TokenError::Unreadable)
}

/// Returns the claims of a token, if one of `keys` has signed it for this issuer and audience. The caller must check
/// the token's period of validity.
pub(super) fn verify<'a>(
    token: &str,
    keys: impl Iterator<Item = &'a Key>,
    issuer: &str,
    audience: &str,
) -> Result<Map<String, Value>, TokenError> {
    for key in keys {
        let verified = jsonwebtoken::decode::<Map<String, Value>>(
            token,
            &key.public,
            &validation(key, issuer, audience),
        );
        return match verified
            .map(|token| token.claims)
            .map_err(|error| error.into_kind())
        {
            Err(ErrorKind::InvalidAlgorithm | ErrorKind::InvalidSignature) => continue,
            // `iss` must be a single string. The library would also accept a list that contains the issuer.
            Ok(claims) if claims.get("iss").is_some_and(Value::is_string) => Ok(claims),
            Ok(_)
            | Err(
                ErrorKind::InvalidIssuer
                | ErrorKind::InvalidAudience
                | ErrorKind::MissingRequiredClaim(_)
                | ErrorKind::InvalidClaimFormat(_),
            ) => Err(TokenError::Foreign),
            Err(_) => Err(TokenError::Unreadable),
        };
    }
    Err(TokenError::Unsigned)
}

fn validation(key: &Key, issuer: &str, audience: &str) -> Validation {
    // The key decides the algorithm, so that a token can't choose a weaker one.
    let mut validation = Validation::new(key.algorithm);
    validation.set_issuer(&[issuer]);
    validation.set_audience(&[audience]);
    // The library skips the check of a claim that is absent, unless it is required.
    validation.set_required_spec_claims(&["iss", "aud"]);
    // Don't check the times here. Verified tokens are cached, so their times are checked at each use, by the node's
    // clock.
    validation.validate_exp = false;
    validation.validate_nbf = false;
    validation
}
