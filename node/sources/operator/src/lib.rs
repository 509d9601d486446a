//! Turns the objects of the Prometheus operator into scrape jobs, rules and routes, as the operator does. Labelled
//! ConfigMaps become dashboards, events become log lines, and the states of Nodes and pods become metrics.
//!
//! Every node watches the objects and derives the same jobs from them, so the Secrets of jobs never enter a Raft log.
//! All monitors share one watch for each kind, and a change recomputes only the targets that it affects. The leader of
//! the rules group copies rules, routes and dashboards to that group, stores the events, and writes to Kubernetes.

mod alertmanager_config;
mod condition;
mod connection;
mod controller;
mod copies;
mod entries;
mod events;
mod kubelet;
mod leadership;
mod monitor;
mod monitors;
mod object;
mod objects_file;
mod read_only;
mod report;
mod secrets;
mod selection;
mod spec;
mod states;
mod status;
mod store;
mod targets;

pub use controller::{NodeServices, Operator};
pub use leadership::Leadership;
pub use objects_file::{ObjectsFileError, check_objects_file};
pub use read_only::{ReadOnlyCopies, ReadOnlyDashboards};

/// Registers the metrics without following any objects, for the reference of metrics.
pub fn register_example_metrics(registry: &mut prometheus_client::registry::Registry) {
    report::Reporter::example().register(registry);
    states::States::example().register(registry);
}
