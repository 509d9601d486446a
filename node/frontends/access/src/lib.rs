//! Access to a node: the ports, how their connections are secured, the credentials of requests, and the ports' share of
//! the process's open files.
//!
//! Code that runs for each read or write of a socket belongs in `quorate-connections`. Rare work returns boxed futures,
//! because an `async fn` is compiled in each crate that awaits it.

mod control;
mod cookies;
mod descriptors;
mod expiries;
mod join_token;
mod listeners;
mod login_throttle;
mod oidc;
mod passwords;
mod pem;
mod refusals;
mod request_span;
mod sessions;
mod tls;
mod token;
mod web;

pub use control::{ADMIN, AccessControl, Permissions, Presented, StreamCredentials, Tokens, Users};
pub use descriptors::{Descriptors, raise_limit};
pub use expiries::{CredentialKind, Expiries, Expiring, register_example_metrics};
pub use join_token::JoinToken;
pub use listeners::{GrpcPort, Listeners};
pub use oidc::{Account, Person, Provider, SignIn, SignInError};
pub use passwords::{PASSWORD_BYTES, hash_password};
pub use quorate_connections::{Busy, ClientKind, Connection, Connections, ListenAddrs, Sending};
pub use refusals::Refusals;
pub use request_span::request_span;
pub use sessions::KnownSessions;
pub use tls::{
    Authority, ClusterIds, ForeignCluster, Issued, JoinDialer, NodeCertificate, NodeKey, Protocol, Remote,
    Renewable, Socket, Subject, Tls, TrustFiles, connect_to_peer,
};
pub use token::{NewSecret, TokenHash, hash_secret};
pub use web::{WebConfig, WebLogin};
