//! Pages of real exporters: recorded on loopback, and then served to scrapers or replayed by remote write.

mod replay;
mod targets;

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};

pub use replay::{Recording, Replay};
pub use targets::{instance, serve_pages};

/// Fetches `/metrics` of a `host:port` `count` times, once in each `interval`.
pub fn record_pages(target: &str, count: usize, interval: Duration) -> Result<Vec<String>> {
    let agent = ureq::agent();
    let url = format!("http://{target}/metrics");
    let mut due = Instant::now();
    let mut pages = Vec::new();
    for _ in 0..count {
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        due += interval;
        let mut response = agent.get(&url).call().with_context(|| format!("GET {url}"))?;
        pages.push(response.body_mut().read_to_string()?);
    }
    Ok(pages)
}
