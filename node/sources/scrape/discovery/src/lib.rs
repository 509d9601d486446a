//! Reads Prometheus's `scrape_configs`, and finds their targets.
//!
//! The file's section `alerting` is read here too, since Alertmanagers are discovered and connected to in the same way
//! as targets.
//!
//! This is a crate of its own so that it can be compiled without optimisation. Code that runs for each scrape or sample
//! belongs in `quorate-scrape`, or must be generic or `#[inline]` so that it is compiled there.

mod alertmanagers;
mod config;
mod discovery;
mod fed;
mod http_client;
mod keys;
mod options;
mod target_labels;
#[cfg(test)]
mod tests;

pub use alertmanagers::{AlertmanagerDiscovery, FoundAlertmanagers};
pub use config::{
    AlertingConfig, AlertmanagerSet, Job, Protocol, Resolution, ScrapeConfig, Settings, hide_secrets,
    newer_feature, shown,
};
pub use discovery::{
    ADDRESS, AddressError, Discovered, Discovery, DiscoveryHealth, FailingProviders, ProviderHealth, Source,
    check_address, kubernetes,
};
pub use fed::{FedJob, TargetFeed};
pub use http_client::{HttpClient, HttpError, blocking, escape_path, with_query};
pub use keys::{Reading, duration};
pub use options::ScrapeOptions;
pub use quorate_yaml::Diagnostic;
pub use target_labels::{INTERVAL, SCHEME, TIMEOUT, TargetError, checked_scheme};
