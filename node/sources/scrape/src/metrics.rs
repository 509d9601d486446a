//! What `/metrics` shows of scraping.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// Counters of a scraper.
#[derive(Debug, Default)]
pub struct ScrapeMetrics {
    pub(crate) owned: Gauge,
    pub(crate) scrapes: Counter,
    pub(crate) failures: Counter,
    pub(crate) exceeded_sample_limit: Counter,
    pub(crate) missed: Counter,
    pub(crate) yielded: Counter,
    pub(crate) discovery_failures: Counter,
}

impl ScrapeMetrics {
    /// Registers these counters with the metrics of the process.
    pub fn register(&self, registry: &mut Registry) {
        registry.register(
            "quorate_scrape_targets",
            "Targets that this node scrapes",
            self.owned.clone(),
        );
        for (name, help, counter) in [
            ("quorate_scrapes", "Scrapes that were stored", &self.scrapes),
            (
                "quorate_scrape_failures",
                "Stored scrapes whose target was down or over a limit",
                &self.failures,
            ),
            (
                "quorate_scrapes_exceeded_sample_limit",
                "Stored scrapes whose target had more samples than its job's sample_limit",
                &self.exceeded_sample_limit,
            ),
            (
                "quorate_scrape_missed_slots",
                "Scheduled scrapes that this node started too late or could not store",
                &self.missed,
            ),
            (
                "quorate_scrape_yielded_slots",
                "Scrapes that were dropped because another node had scraped the target for the same interval",
                &self.yielded,
            ),
            (
                "quorate_scrape_discovery_failures",
                "Failed attempts of service discovery",
                &self.discovery_failures,
            ),
        ] {
            registry.register(name, help, counter.clone());
        }
    }
}
