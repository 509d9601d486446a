//! Connections that Quorate opens over HTTP: certificates, credentials, proxies and redirects as in the section
//! `http_config` of Prometheus.
//!
//! Read an [`HttpConfig`] from a file, create a [`Client`] from it, and keep the client, because it caches connections
//! and tokens.

mod assertion;
mod certificate;
mod client;
mod connector;
mod credentials;
mod dialer;
mod encrypt;
mod error;
mod handshake;
mod oauth2;
mod proxy;
mod secret;
mod target;
mod tls;
mod transport;
mod trust;

pub use client::{Client, Request, Response, StreamedResponse};
pub use dialer::Dialer;
pub use encrypt::encrypt;
pub use error::{Error, Explanation};
use quorate_http_config::ProxyKeys;
pub use quorate_http_config::{
    Authorization, BasicAuth, ConfigError, HeaderValues, HttpConfig, MaskedUrl, OAuth2, Secret, TlsConfig,
};
