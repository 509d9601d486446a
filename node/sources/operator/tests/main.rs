//! Tests the operator with a real scraper, against an API server in memory. The scraper owns no target, so it makes no
//! requests. `node/tests/scraping/operator.rs` has the tests with a real node and a real API server.
#![allow(clippy::unwrap_used)]

mod api_server;
mod dashboards;
mod events;
mod kube_prometheus;
mod monitors;
mod node;
mod objects;
mod probes;
mod routes;
mod rules;
mod scale;
mod secrets;
mod states;
mod stores;
mod watches;
