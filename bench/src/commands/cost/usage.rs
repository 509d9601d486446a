//! Measures the resources that a server uses while samples arrive in real time.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::args::INTERVAL;
use super::report::{Column, Figures};
use super::server::Server;
use crate::load::Sent;
use crate::measure;
use crate::memory::{Memory, MemoryReader};
use crate::servers::Running;

/// The resources that a server used. All figures are sums over the serving processes, which don't include `quorate dev`
/// itself.
#[derive(Debug)]
pub(crate) struct Usage {
    product: &'static str,
    copies: u32,
    /// User and system time.
    cpu_us_per_sample: f64,
    /// User and system time, in percent of a core.
    cpu_percent: f64,
    /// The median latency of requests. `None` for scraping, which has no latency.
    p50_ms: Option<f64>,
    p99_ms: Option<f64>,
    memory: Memory,
    /// What was written to disk for all copies: logs, flushes and compactions.
    written_bytes_per_sample: f64,
    /// The disk space of samples, indexes and logs after a shutdown. It includes all copies and the warm-up, but no
    /// caches.
    bytes_at_rest: Option<u64>,
}

impl Usage {
    pub(crate) fn with_bytes_at_rest(self, bytes: u64) -> Usage {
        Usage {
            bytes_at_rest: Some(bytes),
            ..self
        }
    }
}

/// A measurement under way.
pub(crate) struct Window<'s> {
    server: &'s Server,
    pub(crate) begin: Instant,
    length: Duration,
    cpu_before_s: f64,
    written_before_bytes: u64,
    memory: MemoryReader,
}

fn written_bytes(running: &Running) -> Result<u64> {
    running.pids.iter().map(|pid| measure::written_bytes(*pid)).sum()
}

impl<'s> Window<'s> {
    /// Starts a measurement that lasts for `intervals` scrape intervals.
    pub(crate) fn open(server: &'s Server, intervals: u32) -> Result<Window<'s>> {
        Ok(Window {
            server,
            begin: Instant::now(),
            length: INTERVAL * intervals,
            cpu_before_s: server.running.cpu_seconds()?,
            written_before_bytes: written_bytes(&server.running)?,
            memory: MemoryReader::start(&server.running.pids)?,
        })
    }

    /// Ends the measurement. It first waits for the end of the last interval, so that all periodic work is counted.
    pub(crate) fn close(self, samples: u64, sent: Option<&Sent>) -> Result<Usage> {
        std::thread::sleep(self.length.saturating_sub(self.begin.elapsed()));
        let product = self.server.product;
        let running = &self.server.running;
        let used_s = running.cpu_seconds()? - self.cpu_before_s;
        Ok(Usage {
            product: product.name(),
            copies: product.copies(),
            cpu_us_per_sample: used_s * 1e6 / samples as f64,
            cpu_percent: used_s / self.begin.elapsed().as_secs_f64() * 100.0,
            p50_ms: sent.map(|sent| sent.latency_ms(0.5)),
            p99_ms: sent.map(|sent| sent.latency_ms(0.99)),
            memory: self.memory.finish()?,
            written_bytes_per_sample: (written_bytes(running)? - self.written_before_bytes) as f64
                / samples as f64,
            bytes_at_rest: None,
        })
    }
}

impl Figures for Usage {
    fn product(&self) -> &str {
        self.product
    }

    fn columns(&self) -> Vec<Column> {
        let mut columns = vec![
            Column::plain("copies", f64::from(self.copies), 0),
            Column::compared("CPU µs/sample", self.cpu_us_per_sample, 3),
            Column::plain("% of a core", self.cpu_percent, 2),
        ];
        columns.extend(self.p50_ms.map(|ms| Column::plain("p50 ms", ms, 1)));
        columns.extend(self.p99_ms.map(|ms| Column::plain("p99 ms", ms, 1)));
        columns.push(Column::compared(
            "mean anonymous MB",
            self.memory.mean_bytes as f64 / 1e6,
            0,
        ));
        columns.push(Column::compared(
            "peak anonymous MB",
            self.memory.peak_bytes as f64 / 1e6,
            0,
        ));
        columns.push(Column::plain(
            "program MB",
            self.memory.program_bytes as f64 / 1e6,
            0,
        ));
        columns.push(Column::compared(
            "written B/sample",
            self.written_bytes_per_sample,
            1,
        ));
        let at_rest = |bytes| Column::compared("at rest MB", bytes as f64 / 1e6, 1);
        columns.extend(self.bytes_at_rest.map(at_rest));
        columns
    }
}
