//! The routes that read log lines through Loki's HTTP API, and that delete lines.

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

/// Returns the routes of this crate, in the order in which the API reference lists them.
pub fn sections() -> Vec<Section> {
    vec![routes::section()]
}
