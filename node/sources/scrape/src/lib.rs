//! Scrapes targets as Prometheus's `scrape_configs` say.
//!
//! Every node has a [`Scraper`] with the same [`ScrapeConfig`]s, and finds the same targets. Its [`Backend`] says which
//! of them it owns, and stores their samples. `scrape_loop` says how a target changes its owner without a gap.
//!
//! The file's section `alerting` is read here too, since Alertmanagers are found and reached as targets are.

mod alertmanagers;
mod backend;
mod classic;
mod config;
mod discovery;
mod error;
mod fed;
mod fetch;
mod http_client;
mod keys;
mod layout;
mod media_type;
mod messages;
mod metrics;
mod pool;
mod resolution;
mod samples;
mod scrape_loop;
mod scraper;
mod target;
#[cfg(test)]
mod tests;
mod values;
mod write_aligner;

pub use alertmanagers::{AlertmanagerDiscovery, FoundAlertmanagers};
pub use backend::{Backend, BackendError, Refusal, ScrapeOptions, Stored, TargetKey};
pub use config::{AlertingConfig, AlertmanagerSet, ScrapeConfig, hide_secrets, newer_feature};
pub use discovery::{DiscoveryHealth, FailingProviders, ProviderHealth, kubernetes};
pub use fed::{FedJob, TargetFeed};
pub use http_client::HttpError;
pub use keys::Reading;
pub use messages::Requests;
pub use metrics::ScrapeMetrics;
pub use quorate_yaml::Diagnostic;
pub use scraper::{Scraper, add_scrapes};
pub use values::{Samples, Values};
