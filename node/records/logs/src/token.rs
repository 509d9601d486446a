//! Cursors and positions as texts that clients send back.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_api::ApiError;
use quorate_cluster::framed;
use quorate_line::Direction;
use quorate_line_store::{Cursor, Tail};
use quorate_proto::ErrorCode;
use serde::Serialize;
use serde::de::DeserializeOwned;

const VERSION: u8 = 1;

/// A value that clients see as a text.
pub(crate) trait Token: Serialize + DeserializeOwned {
    const MAGIC: &'static [u8; 4];
    /// The name of the token in error messages.
    const NAME: &'static str;

    fn to_text(&self) -> String {
        // Encoding can't fail, because a token has only numbers.
        URL_SAFE_NO_PAD.encode(framed::encode(Self::MAGIC, VERSION, self).unwrap_or_default())
    }

    fn from_text(text: &str) -> Result<Self, ApiError> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok();
        let decoded = bytes.and_then(|bytes| framed::decode(Self::MAGIC, VERSION, &bytes).ok());
        decoded.ok_or_else(|| {
            let what = format!(
                "the {} is malformed; send it as an earlier response had it",
                Self::NAME
            );
            ApiError::new(ErrorCode::BadData, what)
        })
    }
}

impl Token for (Direction, Cursor) {
    const MAGIC: &'static [u8; 4] = b"QLCU";
    const NAME: &'static str = "cursor";
}

/// A position consists of the `Tail` of each group, in the order of the groups' ids. A group that had no replica yet is
/// missing.
impl Token for Vec<Tail> {
    const MAGIC: &'static [u8; 4] = b"QLPO";
    const NAME: &'static str = "position";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_that_was_changed_or_is_of_another_kind_is_refused() {
        let tails = vec![Tail::default(); 3];
        let refusal = "the position is malformed";
        let text = tails.to_text();
        assert_eq!(Vec::<Tail>::from_text(&text).unwrap(), tails);
        for wrong in ["", "?", &text[1..], &text[..text.len() - 2], &format!("{text}AA")] {
            assert!(
                Vec::<Tail>::from_text(wrong)
                    .unwrap_err()
                    .message
                    .starts_with(refusal)
            );
        }
        assert!(<(Direction, Cursor)>::from_text(&text).is_err());
    }
}
