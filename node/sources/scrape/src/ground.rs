//! What a scraper stands on: a node of the cluster, or an agent's buffer.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_series::Labels;
use tokio::sync::watch;

/// The bounds of a scraper, whatever its jobs say.
#[derive(Debug, Clone)]
pub struct ScrapeOptions {
    /// The node, for people.
    pub node: u64,
    /// Largest page, unpacked, and largest answer of discovery.
    pub max_body_bytes: usize,
    /// Most samples of a page, before relabelling.
    pub max_samples: usize,
    /// Most targets of a job.
    pub max_targets_per_job: usize,
    /// Most targets that it asks at all: each keeps a connection open. Further ones count as down.
    pub max_connections: usize,
    /// Whom `dns_sd_configs` asks. `None`: as `/etc/resolv.conf` says.
    pub dns_server: Option<SocketAddr>,
    /// Whether `ec2_sd_configs` may use the credentials of the environment and the role of the machine.
    pub allow_aws_credentials: bool,
}

/// What decides who owns a target.
#[derive(Debug, Clone)]
pub struct Place {
    /// Who gets its samples.
    pub tenant: Arc<str>,
    /// The labels of its series `scrape_duration_seconds`, whose samples claim slots.
    pub claim: Labels,
}

/// Why samples were refused for good.
#[derive(Debug, Clone)]
pub struct Refusal {
    /// Another value was there first.
    pub is_conflict: bool,
    /// For people.
    pub why: String,
}

/// The last sample of a series in some time.
#[derive(Debug, Clone)]
pub struct Stored {
    /// The series.
    pub labels: Labels,
    /// Milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// It may be a stale marker.
    pub value: f64,
}

/// Says which targets to scrape, and keeps their samples. Errors are for people, and may pass.
pub trait Ground: Send + Sync + 'static {
    /// Milliseconds since the Unix epoch.
    fn now_ms(&self) -> i64;

    /// The term in which this scraper owns a target, if it does. Between two terms, others may have owned it. Two
    /// scrapers may believe that they own it.
    fn term(&self, place: &Place) -> Option<u64>;

    /// Changes when any [`Ground::term`] may have.
    fn changes(&self) -> watch::Receiver<()>;

    /// Whether series with the same `job` and `instance` in one request are stored all or none.
    fn stores_targets_whole(&self) -> bool;

    /// Fails while there is no memory for a page.
    fn admit(&self) -> Result<(), String>;

    /// Stores a request of remote write 1.0 that isn't compressed. The first value at a time stays.
    fn store<'a>(
        &'a self,
        place: &'a Place,
        request: &'a [u8],
    ) -> BoxFuture<'a, Result<Option<Refusal>, String>>;

    /// The series that have these labels and samples in this time, ends included. It sees all that was stored before.
    fn read<'a>(
        &'a self,
        place: &'a Place,
        labels: &'a Labels,
        span_ms: (i64, i64),
    ) -> BoxFuture<'a, Result<Vec<Stored>, String>>;
}
