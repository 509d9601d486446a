//! The tests that need no servers. `node/tests/scraping` has the rest.

mod alerting;
mod config;

use crate::{Reading, ScrapeConfig, ScrapeOptions};

const OPTIONS: ScrapeOptions = ScrapeOptions {
    node: 1,
    max_body_bytes: 1_000,
    max_samples: 10,
    max_targets_per_job: 10,
    max_connections: 0,
    dns_server: None,
    allow_aws_credentials: false,
};

/// Parses a configuration with one job that has these keys.
fn read(keys: &str) -> Result<ScrapeConfig, String> {
    let reading = Reading {
        folder: "/allowed".into(),
        allowed: Some(vec!["/allowed".into()]),
        checks_logins: true,
        environment: None,
    };
    let config = ScrapeConfig::read(&format!("scrape_configs: [{{job_name: j, {keys}}}]"), &reading);
    config.map_err(|diagnostics| diagnostics.iter().map(ToString::to_string).collect())
}
