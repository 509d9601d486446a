//! The HTTP server, and what the routes of all APIs share: access control, bodies, parameters and responses.
//!
//! The node behind it is reached through the traits in [`quorate_api`] alone, see [`Backend`].

pub mod admission;
pub mod app;
mod backend;
pub mod body;
pub mod build_info;
mod elasticsearch;
pub mod escape;
mod fallback;
pub mod formats;
pub mod json;
pub mod long_uri;
pub mod operation;
mod origins;
pub mod params;
mod paths;
pub mod precondition;
mod proxy;
pub mod query_call;
pub mod response;
mod router;
pub mod routes;
pub mod rpc;
mod server;
pub mod success;
mod tenant_links;
pub mod ui;

pub use backend::{Backend, NO_QUORUM, Running, SHARDS_WITHOUT_QUORUM};
pub use server::serve;
