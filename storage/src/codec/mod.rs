//! Codecs for immutable columns of values or timestamps, which are encoded once and read often.
//!
//! [`values`] packs float columns, and `histograms` packs columns of native histograms. Both build on [`ints`], which
//! packs integer columns. Open chunks, which grow sample by sample, have their own codec in `chunk`.

#[cfg(test)]
mod tests;

pub use quorate_packing::{CodecError, ints, values};
pub(crate) use quorate_shard_format::histograms;
