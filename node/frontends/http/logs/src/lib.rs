//! Reads log lines by Loki's HTTP API, and deletes them.

mod call;
mod delete;
mod fields;
mod follow;
mod labels;
mod patterns;
mod query;
mod routes;
mod status;
mod streams;
mod tail;
mod times;
mod volume;

use quorate_http_server::routes::route::Section;

/// The routes of this crate, in the order of the reference.
pub fn sections() -> Vec<Section> {
    vec![routes::section()]
}
