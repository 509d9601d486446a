//! The error of the decoders.

/// Why a chunk can't be decoded. The caller prefixes the message with the name of the chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ChunkError {
    /// The chunk ends in the middle of a sample.
    #[error("it is cut short")]
    Truncated,
    /// The encoding is not a histogram encoding.
    #[error("it has the unknown encoding {0}")]
    UnknownEncoding(u8),
    /// A number doesn't fit its field. The text says which.
    #[error("{0}")]
    OutOfRange(&'static str),
    /// A count is larger than any real histogram needs.
    #[error("it claims to have {count} {of}")]
    TooMany {
        /// The count in the chunk.
        count: u64,
        /// What is counted.
        of: &'static str,
    },
}
