//! The command line.

use std::num::NonZero;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::{Parser, ValueEnum};

use crate::peer::PeerArgs;
use crate::servers::{DataArgs, Product, check_program};

/// The time between two samples of a series. Nodes store their own metrics at the same interval.
pub(crate) const INTERVAL: Duration = Duration::from_secs(15);
pub(crate) const INTERVAL_MS: i64 = INTERVAL.as_millis() as i64;

/// The number of scrape intervals in the default `flush.interval` of 15 minutes. Each shard is flushed once in that
/// time.
pub(crate) const FLUSH_INTERVALS: u32 = 60;

/// The products that most loads measure unless `--products` is given.
pub(crate) const USUAL_PRODUCTS: [Product; 3] =
    [Product::Quorate, Product::VictoriaMetrics, Product::Prometheus];

/// A load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    /// 100,000 known series get a sample every 15 s, in requests of 500.
    Paced,
    /// 1,000,000 known series get a sample every 15 s, in requests of 2,000.
    PacedMany,
    /// 100,000 series in requests of 500 that each mix 50 targets, for clusters of 8 and of 32 shards.
    Mixed,
    /// A real sender writes 1,000,000 series to all products at once for 15 minutes, while a dashboard refreshes. Quorate
    /// evaluates its standard rules.
    Sender,
    /// The server scrapes 200 targets with a real node_exporter's pages every 15 s.
    Scrape,
    /// A new cluster gets no requests.
    Idle,
    /// The size on disk of an hour of real exporters' pages for 50 hosts, once the server is idle.
    Disk,
    /// At full speed: 100,000 series, 100 scrapes.
    Steady,
    /// Like steady, but every series has its own timestamps.
    Stamps,
    /// At full speed: 1,000,000 series, 10 scrapes, so mostly new series.
    Many,
    /// At full speed: 100,000 series, of which 5 % are new in every scrape.
    Churn,
}

/// Compare the cost of a sample: CPU, memory, disk, throughput and latency.
#[derive(Debug, Parser)]
pub(crate) struct Args {
    /// The loads, in this order.
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "paced,paced-many,scrape,idle,disk,steady,stamps,many,churn"
    )]
    pub(crate) loads: Vec<Kind>,
    /// What to measure, in this order. Default: quorate, victoria-metrics and, except for idle and sender, prometheus. The loads at
    /// full speed add quorate-tls.
    #[arg(long, value_enum, value_delimiter = ',')]
    products: Vec<Product>,
    /// How many times each load except disk is run. The medians of the runs' ratios are printed at the end.
    #[arg(long, default_value = "1")]
    pub(crate) runs: NonZero<usize>,
    /// Run all products at the same time under the paced, scrape and idle loads.
    #[arg(long)]
    pub(crate) together: bool,
    /// Measure one interval instead of four, and write less data in the disk load. The loads at full speed also skip
    /// their measurements of idle servers and at half the rate.
    #[arg(long)]
    pub(crate) quick: bool,
    /// How long the paced, mixed, sender, scrape and idle loads are measured, rounded up to intervals of 15 s. Default: 60, and
    /// 900 for sender.
    #[arg(long)]
    seconds: Option<NonZero<u32>>,
    /// The number of active series that are sent by remote write, instead of the load's default.
    #[arg(long)]
    pub(crate) series: Option<NonZero<usize>>,
    /// The number of samples per series in the disk load and the loads at full speed, instead of the load's default.
    #[arg(long)]
    pub(crate) scrapes: Option<NonZero<u32>>,
    /// The number of samples per request. Default: 2,000, but 500 for paced and mixed, and 10,000 for vmagent.
    #[arg(long)]
    pub(crate) batch: Option<NonZero<usize>>,
    /// Concurrent connections. Default: 6 for the paced loads, 4 for mixed, and 2 at full speed.
    #[arg(long)]
    pub(crate) connections: Option<NonZero<usize>>,
    /// Spread the requests of the paced connections evenly over time, as from independent agents. Otherwise all
    /// connections send at the same moments.
    #[arg(long)]
    pub(crate) staggered: bool,
    /// Let Quorate evaluate its standard rules under the paced loads. The other products evaluate none.
    #[arg(long)]
    pub(crate) rules: bool,
    /// The number of hosts in the scrape and disk loads, instead of the load's default.
    #[arg(long)]
    pub(crate) hosts: Option<NonZero<usize>>,
    /// The numbers of shards. Default: 8,128 for idle, and 8,32 for mixed.
    #[arg(long, value_delimiter = ',')]
    shards: Vec<NonZero<u32>>,
    /// Kill one of the three nodes before the idle load is measured.
    #[arg(long)]
    pub(crate) one_down: bool,
    /// The path of vmagent. The sender load then runs a second time, with vmagent as the sender instead of Prometheus.
    #[arg(long, value_name = "PATH")]
    vmagent: Option<PathBuf>,
    /// Run the sender load only with vmagent.
    #[arg(long, requires = "vmagent")]
    only_vmagent: bool,
    /// The time between two pages that the disk load records, in milliseconds. With 15000, counters grow at their real
    /// rate.
    #[arg(long, default_value_t = 250)]
    pub(crate) record_ms: u32,
    #[command(flatten)]
    pub(crate) peer: PeerArgs,
    #[command(flatten)]
    pub(crate) data: DataArgs,
}

impl Args {
    /// The products that were named, or else the `usual` ones. Peers that are not installed are left out.
    pub(crate) fn products(&self, usual: &[Product]) -> Result<Vec<Product>> {
        let wanted = if self.products.is_empty() {
            usual
        } else {
            self.products.as_slice()
        };
        self.peer.installed(wanted)
    }

    /// The programs that send in the sender load.
    pub(crate) fn senders(&self) -> Result<Vec<Product>> {
        check_program("--vmagent", self.vmagent.as_deref())?;
        let prometheus = (!self.only_vmagent).then_some(Product::Prometheus);
        let vmagent = self.vmagent.as_ref().map(|_| Product::Vmagent);
        Ok(prometheus.into_iter().chain(vmagent).collect())
    }

    /// The program of a product, or an error that says how to get it.
    pub(crate) fn program(&self, product: Product) -> Result<PathBuf> {
        match &self.vmagent {
            Some(path) if product == Product::Vmagent => Ok(path.clone()),
            _ => self.peer.program(product),
        }
    }

    /// The numbers of shards that were named, or else the `usual` ones.
    pub(crate) fn shards(&self, usual: [u32; 2]) -> Vec<u32> {
        if self.shards.is_empty() {
            return usual.to_vec();
        }
        self.shards.iter().map(|shards| shards.get()).collect()
    }

    /// Returns for how many intervals the paced, scrape and idle loads are measured.
    pub(crate) fn intervals(&self) -> u32 {
        self.intervals_or(4)
    }

    /// Like `intervals`, but with another default.
    pub(crate) fn intervals_or(&self, default: u32) -> u32 {
        match self.seconds {
            Some(seconds) => seconds.get().div_ceil(INTERVAL.as_secs() as u32),
            None if self.quick => 1,
            None => default,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_intervals_are_measured() {
        let intervals = |line: &str| {
            Args::try_parse_from(line.split(' '))
                .ok()
                .map(|args| args.intervals())
        };
        assert_eq!(intervals("cost"), Some(4));
        assert_eq!(intervals("cost --quick"), Some(1));
        assert_eq!(intervals("cost --quick --seconds 31"), Some(3));
        assert_eq!(intervals("cost --seconds 0"), None);
    }
}
