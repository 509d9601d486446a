//! The types of Prometheus's `http_config`. They are read from YAML, and checked without opening a connection or a
//! file.
//!
//! The crate `outgoing` builds a client from such a configuration. This crate is separate so that crates without an
//! async runtime can read one.

mod check;
mod config;
mod error;
mod read;
mod secret;

pub use check::JWT_BEARER;
pub use config::{Authorization, BasicAuth, HeaderValues, HttpConfig, OAuth2, ProxyKeys, TlsConfig};
pub use error::ConfigError;
pub use secret::{MaskedUrl, Secret};
