//! Connections that Quorate opens over HTTP: certificates, credentials, proxies and redirects as in the section
//! `http_config` of Prometheus.
//!
//! Read an [`HttpConfig`] from a file, make a [`Client`] of it and keep that: it keeps connections and tokens.

mod assertion;
mod client;
mod config;
mod connector;
mod credentials;
mod dialer;
mod encrypt;
mod error;
mod oauth2;
mod proxy;
mod secret;
mod target;
mod tls;
mod transport;

pub use client::{Client, Request, Response};
pub use config::{Authorization, BasicAuth, HeaderValues, HttpConfig, OAuth2, TlsConfig};
pub use dialer::Dialer;
pub use encrypt::encrypt;
pub use error::Error;
pub use secret::{MaskedUrl, Secret, from_yaml};
