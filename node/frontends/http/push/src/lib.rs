//! The HTTP routes that store samples, spans and log lines. `docs/reference/protocols.md` describes their protocols.

mod datadog;
mod elasticsearch;
mod error_bodies;
mod grouping_key;
mod groups;
mod headers;
mod influx;
mod lines;
mod prometheus_routes;
mod receiver;
mod records;
mod remote_write;
mod replies;
mod routes;
mod spans;
mod write;

use quorate_http_server::routes::route::Section;

/// Returns the routes of this crate, in the order in which the API reference lists them.
pub fn sections() -> Vec<Section> {
    vec![
        prometheus_routes::remote_write(),
        prometheus_routes::pushgateway(),
        routes::samples(),
        routes::spans(),
        routes::lines(),
        elasticsearch::section(),
        routes::probes(),
    ]
}
