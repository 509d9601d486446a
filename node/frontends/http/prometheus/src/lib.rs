//! Prometheus's HTTP API for reading: queries, labels, remote read, federation and targets.

mod ast;
mod expressions;
mod extras;
mod federate;
mod query;
mod remote_read;
mod routes;
mod targets;

use quorate_http_server::routes::route::Section;

/// Returns the routes of this crate, in the order in which the API reference lists them.
pub fn sections() -> Vec<Section> {
    vec![
        routes::queries(),
        routes::metadata(),
        routes::raw_samples(),
        targets::section(),
    ]
}
