//! Reads traces by Tempo's and Jaeger's HTTP APIs, and deletes them.

mod call;
mod delete;
mod jaeger;
mod jaeger_model;
mod jaeger_v3;
mod otlp;
mod parameters;
mod response;
mod result_attributes;
mod routes;
mod tag_query;
mod tempo;
mod tempo_metrics;
mod tempo_search_result;
mod tempo_series;
mod tempo_tags;
mod unfinished_query;

use quorate_http_server::routes::route::Section;

/// The routes of this crate, in the order of the reference.
pub fn sections() -> Vec<Section> {
    vec![
        routes::tempo(),
        routes::jaeger(),
        routes::jaeger_v3(),
        routes::deletion(),
    ]
}
