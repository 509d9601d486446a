//! Reads log lines by Loki's HTTP API, and deletes them.

use quorate_http_server::routes::route::Section;

/// The routes of this crate, in the order of the reference.
pub fn sections() -> Vec<Section> {
    Vec::new()
}
