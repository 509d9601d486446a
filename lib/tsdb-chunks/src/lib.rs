//! Prometheus's chunks of floats and native histograms. Remote read encodes them, and `quorate import` decodes them.

pub mod decode;
pub mod encode;
mod error;

pub use error::ChunkError;
