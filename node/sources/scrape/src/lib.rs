//! Scrapes targets as Prometheus's `scrape_configs` say.
//!
//! Every node has a [`Scraper`] with the same configurations, and finds the same targets. Its [`Backend`] says which
//! of them it owns, and stores their samples. `scrape_loop` says how a target changes its owner without a gap.
//!
//! `quorate-scrape-discovery` reads the configuration and finds the targets.

mod backend;
mod classic;
mod error;
mod fetch;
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

pub use backend::{Backend, BackendError, Refusal, Stored, TargetKey};
pub use messages::Requests;
pub use metrics::ScrapeMetrics;
pub use scraper::{Scraper, add_scrapes};
pub use values::{Samples, Values};
