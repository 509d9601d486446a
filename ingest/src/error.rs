//! Why a whole request can't be read.

/// Why a request is refused as a whole. No part of such a request may be stored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The body is not one snappy block, or it is cut short or corrupt.
    #[error("the body is not a valid snappy block: {what}")]
    Snappy {
        /// The decompressor's error.
        what: String,
    },
    /// The decompressed bytes are not a protobuf message of the expected type.
    #[error("invalid protobuf at byte {offset}: {what}")]
    Protobuf {
        /// Position in the decompressed request, in bytes.
        offset: usize,
        /// What is wrong there.
        what: &'static str,
    },
    /// The body as a whole, or a parameter, is not valid in the format. The text says what is wrong, and where.
    #[error("{0}")]
    Unreadable(String),
    /// The message is a remote write 2.0 request, but 1.0 was expected. Parsed as 1.0 it would look empty, and would be
    /// acknowledged although nothing was stored.
    #[error(
        "the body is a remote write 2.0 request, expected was prometheus.WriteRequest (1.0); \
         Content-Type has to say proto=io.prometheus.write.v2.Request"
    )]
    RemoteWrite2,
    /// The message is a remote write 1.0 request, but its headers announced 2.0.
    #[error(
        "the body is a remote write 1.0 request, expected was io.prometheus.write.v2.Request (2.0), \
         as Content-Type says"
    )]
    RemoteWrite1,
    /// A limit of [`crate::DecodeLimits`] is exceeded.
    #[error("the request exceeds {limit}: {value} > {max}{}", advice_on(limit))]
    TooLarge {
        /// Name of the limit, as in [`crate::DecodeLimits`].
        limit: &'static str,
        /// The amount that the request has, or the amount that had been read when the limit was hit.
        value: u64,
        /// The limit.
        max: u64,
    },
}

impl DecodeError {
    pub(crate) fn too_large(limit: &'static str, value: usize, max: usize) -> Self {
        DecodeError::TooLarge {
            limit,
            value: value as u64,
            max: max as u64,
        }
    }
}

/// Returns advice for the limits on series and samples, and an empty text for other limits. These two limits aren't
/// configuration keys, so the advice names the key that they are derived from.
fn advice_on(limit: &str) -> &'static str {
    match limit {
        "max_series_per_request" | "max_samples_per_request" => {
            "; send smaller requests, or raise write.max_decompressed_bytes, from which this limit follows"
        }
        _ => "",
    }
}

#[cold]
pub(crate) fn too_many_samples(max: usize) -> DecodeError {
    DecodeError::too_large("max_samples_per_request", max + 1, max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_that_is_no_key_names_the_key_from_which_it_follows() {
        let message = too_many_samples(5).to_string();
        assert!(
            message.contains("6 > 5; send smaller requests, or raise write.max_decompressed_bytes"),
            "{message}"
        );
    }
}
