//! The HTTP routes for operators and the web UI: analysis, dashboards, annotations, storage, status and access.

mod access;
mod analysis;
mod annotations;
mod cluster;
mod dashboards;
mod features;
mod sign_in;
mod status;
mod storage;

use quorate_http_server::routes::route::Section;

/// Returns the routes of this crate, in the order in which the API reference lists them.
pub fn sections() -> Vec<Section> {
    vec![
        analysis::section(),
        dashboards::section(),
        annotations::section(),
        storage::section(),
        cluster::section(),
        status::section(),
        access::section(),
        sign_in::section(),
    ]
}
