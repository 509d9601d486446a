//! Prometheus's `http_config` as types, read from YAML and checked without opening a connection or a file.
//!
//! `outgoing` builds a client from it. This is a separate crate so that crates without a runtime can read a
//! configuration.

mod check;
mod config;
mod error;
mod read;
mod secret;

pub use check::JWT_BEARER;
pub use config::{Authorization, BasicAuth, HeaderValues, HttpConfig, OAuth2, ProxyKeys, TlsConfig};
pub use error::ConfigError;
pub use secret::{MaskedUrl, Secret};
