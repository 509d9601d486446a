//! Packs columns of integers and of floats into few bits each. The codecs of timestamps and histograms are built on it.

mod bitpack;
pub mod ints;
pub mod values;

/// Why bytes are not an encoded column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The bytes end before the column does, or contradict themselves.
    #[error("a column is cut or malformed")]
    Malformed,
    /// The column was written by a codec that this program lacks.
    #[error("a column has codec {0}, which this program does not know")]
    UnknownCodec(u8),
}
