//! The limits of scraping and of service discovery on a node.

use std::net::SocketAddr;

/// The limits of a scraper. No job can raise them.
#[derive(Debug, Clone)]
pub struct ScrapeOptions {
    /// The id of the node, for messages and the list of targets.
    pub node: u64,
    /// The maximum size of a scrape's body after decompression, and of a response to service discovery.
    pub max_body_bytes: usize,
    /// The maximum number of samples in one scrape, before relabelling.
    pub max_samples: usize,
    /// The maximum number of targets in one job.
    pub max_targets_per_job: usize,
    /// The maximum number of targets that the scraper connects to. Each target keeps a connection open. Further targets
    /// count as down.
    pub max_connections: usize,
    /// The name server for `dns_sd_configs`. `None` uses those of `/etc/resolv.conf`.
    pub dns_server: Option<SocketAddr>,
    /// Whether `ec2_sd_configs` may use the credentials of the environment and the role of the machine.
    pub allow_aws_credentials: bool,
}

impl ScrapeOptions {
    /// Takes the options from a node's configuration. `database_files` is the number of files that the database may
    /// open. A negative number means no limit.
    pub fn new(config: &quorate_config::Config, database_files: i32) -> ScrapeOptions {
        ScrapeOptions {
            node: config.node_id,
            max_body_bytes: config.scrape.max_body_bytes.bytes(),
            max_samples: config.scrape.max_samples as usize,
            max_targets_per_job: config.scrape.max_targets_per_job as usize,
            // Allow only half as many connections as the database may open files, so that the database never runs out
            // of file descriptors.
            max_connections: usize::try_from(database_files).unwrap_or(1 << 16) / 2,
            dns_server: config.scrape.dns_server.parse().ok(),
            allow_aws_credentials: config.scrape.allow_aws_credentials,
        }
    }
}
