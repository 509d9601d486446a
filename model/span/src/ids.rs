//! The ids of traces and spans.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Why a text is not a valid id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected a {what} id of 1 to {digits} hexadecimal digits, found {found:?}")]
pub struct IdError {
    what: &'static str,
    digits: usize,
    found: String,
}

macro_rules! id {
    ($(#[$doc:meta])* $name:ident($number:ty), $what:literal, $digits:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub struct $name(pub $number);

        impl $name {
            /// Converts the bytes of an id in OTLP. Returns `None` if their length is wrong.
            pub fn from_bytes(bytes: &[u8]) -> Option<$name> {
                Some($name(<$number>::from_be_bytes(bytes.try_into().ok()?)))
            }

            /// Returns the id as OTLP encodes it.
            pub fn to_bytes(self) -> [u8; $digits / 2] {
                self.0.to_be_bytes()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(out, "{:01$x}", self.0, $digits)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, out)
            }
        }

        /// Parses an id. Leading zeros may be missing, because Jaeger and Tempo leave them out.
        impl FromStr for $name {
            type Err = IdError;

            fn from_str(text: &str) -> Result<$name, IdError> {
                let is_hex = text.len() <= $digits && text.bytes().all(|byte| byte.is_ascii_hexdigit());
                let number = <$number>::from_str_radix(text, 16).ok().filter(|_| is_hex);
                number.map($name).ok_or_else(|| IdError {
                    what: $what,
                    digits: $digits,
                    found: text.chars().take(2 * $digits).collect(),
                })
            }
        }
    };
}

id!(
    /// The id of a trace. In stored spans, it is never 0.
    TraceId(u128),
    "trace",
    32
);
id!(
    /// The id of a span within its trace. In stored spans, it is never 0.
    SpanId(u64),
    "span",
    16
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_read_with_or_without_leading_zeros() {
        assert_eq!("aB".parse(), Ok(TraceId(0xab)));
        assert_eq!(SpanId(0xab).to_string(), "00000000000000ab");
        assert_eq!(SpanId::from_bytes(&SpanId(7).to_bytes()), Some(SpanId(7)));
        assert_eq!(SpanId::from_bytes(&[1; 7]), None);
        for text in ["", "+1", "0x1", "g", &"0".repeat(17)] {
            assert!(text.parse::<SpanId>().is_err(), "{text}");
        }
    }
}
