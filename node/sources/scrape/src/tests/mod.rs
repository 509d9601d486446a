//! The tests that need no servers. `node/tests/scraping` has the rest.

mod classic;
mod layout;
mod samples;
mod scrape_loop;
mod target;

use std::sync::Arc;

use quorate_scrape_discovery::{Job, Reading, ScrapeConfig, ScrapeOptions};
use quorate_series::Labels;

use crate::Stored;
use crate::target::Target;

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

fn target(job: &Job) -> Arc<Target> {
    let found = Labels::from_pairs([("__address__", "t.invalid")]).unwrap();
    Arc::new(Target::new(job, &found).unwrap().unwrap())
}

/// The samples of a request, as a node reads them.
fn decode(request: &[u8]) -> Vec<Stored> {
    let mut batch = quorate_ingest::Batch::new();
    let limits = quorate_ingest::DecodeLimits::DEFAULT;
    quorate_ingest::decode_write_request(request, &limits, &mut batch).unwrap();
    let samples = batch.iter().map(|series| {
        let mut bytes = Vec::new();
        series.canonicalize(&limits, &mut bytes).unwrap();
        Stored {
            labels: Labels::from_canonical(&bytes).unwrap(),
            time_ms: series.timestamps()[0],
            value: series.values()[0],
        }
    });
    samples.collect()
}
