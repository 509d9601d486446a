//! The HTTP routes of rules, alerts and notifications: Prometheus's, Mimir's, Loki's, Alertmanager's and Quorate's own.

mod acknowledge;
mod alertmanager;
mod call;
mod checks;
mod dialect;
mod events;
mod filters;
mod json;
mod on_call;
mod preview;
mod prometheus;
mod routes;
mod ruler;
mod summary;

use quorate_http_server::routes::route::Section;

/// Returns the routes of this crate, in the order in which the API reference lists them.
pub fn sections() -> Vec<Section> {
    vec![
        routes::alerts(),
        acknowledge::section(),
        on_call::section(),
        routes::editors(),
        routes::rule_groups(),
        routes::logql_rules(),
        alertmanager::routes::alerts(),
        alertmanager::routes::silences(),
        alertmanager::routes::configuration(),
    ]
}
