//! Encodes chunks.

mod bits;
pub mod histogram;
pub mod xor;
