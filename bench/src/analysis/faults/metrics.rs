//! The metrics of a service, in Prometheus's text format.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{ErrorKind, Result};
use std::os::unix::fs::FileExt as _;
use std::time::Duration;

use quorate_test_support::ProcStat;
use rustix::fs::Dir;

use super::sync::Shared;

const BOUNDS: [f64; 8] = [0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, f64::INFINITY];

/// A metric's name, and its labels as they are written between braces.
type Key = (&'static str, String);

#[derive(Debug)]
pub(super) struct Metrics {
    /// A name that ends in `_total` is a counter, and any other a gauge.
    numbers: Shared<BTreeMap<Key, f64>>,
    /// The cumulative buckets and the sum of each histogram.
    histograms: Shared<BTreeMap<Key, ([u64; BOUNDS.len()], f64)>>,
    /// This field and the next are `/proc` files that stay open, so that a process without free file descriptors can
    /// still measure itself.
    stat: File,
    descriptors: Shared<Dir>,
}

impl Metrics {
    pub(super) fn new() -> Result<Metrics> {
        Ok(Metrics {
            numbers: Shared::default(),
            histograms: Shared::default(),
            stat: File::open("/proc/self/stat")?,
            descriptors: Shared::new(Dir::new(File::open("/proc/self/fd")?)?),
        })
    }

    pub(super) fn add(&self, name: &'static str, labels: &str, amount: f64) {
        *self.numbers.lock().entry((name, labels.to_owned())).or_default() += amount;
    }

    pub(super) fn set(&self, name: &'static str, value: f64) {
        self.numbers.lock().insert((name, String::new()), value);
    }

    pub(super) fn observe(&self, name: &'static str, labels: &str, took: Duration) {
        let mut histograms = self.histograms.lock();
        let (buckets, sum_s) = histograms.entry((name, labels.to_owned())).or_default();
        *sum_s += took.as_secs_f64();
        for (bucket, bound) in buckets.iter_mut().zip(BOUNDS) {
            *bucket += u64::from(took.as_secs_f64() <= bound);
        }
    }

    fn measure_process(&self) -> Result<()> {
        let mut stat = [0; 1_024];
        let length = self.stat.read_at(&mut stat, 0)?;
        let stat =
            ProcStat::parse(&String::from_utf8_lossy(&stat[..length])).ok_or(ErrorKind::InvalidData)?;
        self.set(
            "process_cpu_seconds_total",
            stat.ticks as f64 / rustix::param::clock_ticks_per_second() as f64,
        );
        self.set("process_threads", stat.threads as f64);
        self.set(
            "process_resident_memory_bytes",
            stat.resident_pages as f64 * rustix::param::page_size() as f64,
        );
        let mut descriptors = self.descriptors.lock();
        descriptors.rewind();
        // Subtract 2, because the directory also lists `.` and `..`.
        self.set("process_open_fds", descriptors.by_ref().count() as f64 - 2.0);
        Ok(())
    }

    pub(super) fn render(&self) -> Result<String> {
        self.measure_process()?;
        let mut text = String::new();
        let mut family = "";
        let mut declare = |text: &mut String, name: &'static str, kind: &str| {
            if std::mem::replace(&mut family, name) != name {
                *text += &format!("# TYPE {name} {kind}\n");
            }
        };
        for ((name, labels), value) in self.numbers.lock().iter() {
            declare(
                &mut text,
                name,
                if name.ends_with("_total") {
                    "counter"
                } else {
                    "gauge"
                },
            );
            text += &format!("{name}{{{labels}}} {value}\n");
        }
        for ((name, labels), (buckets, sum_s)) in self.histograms.lock().iter() {
            declare(&mut text, name, "histogram");
            let comma = if labels.is_empty() { "" } else { "," };
            for (count, bound) in buckets.iter().zip(BOUNDS) {
                let bound = bound.to_string().replace("inf", "+Inf");
                text += &format!("{name}_bucket{{{labels}{comma}le=\"{bound}\"}} {count}\n");
            }
            text += &format!(
                "{name}_sum{{{labels}}} {sum_s}\n{name}_count{{{labels}}} {}\n",
                buckets[BOUNDS.len() - 1]
            );
        }
        Ok(text)
    }
}
