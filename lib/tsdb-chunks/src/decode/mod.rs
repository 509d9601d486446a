//! Decodes chunks. Any input gives samples or an error.

mod bits;
pub mod histogram;
pub mod xor;
