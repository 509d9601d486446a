//! Turns an exposition into what is stored. This applies target labels, relabeling and limits, and adds stale markers
//! and the *report series*, such as `up`.

mod labels;
mod reader;

use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use quorate_scrape_discovery::{Job, ScrapeOptions};
use quorate_series::Labels;

use crate::error::ScrapeError;
use crate::fetch::Exposition;
use crate::layout::Layout;
use crate::messages::Requests;
use crate::target::Target;
use crate::values::Values;

pub(crate) const UP: &str = "up";
pub(crate) const DURATION: &str = "scrape_duration_seconds";
pub(crate) const KEPT: &str = "scrape_samples_post_metric_relabeling";
/// The series by which the scraper reports on a target. The last three need `extra_scrape_metrics`.
const REPORT: [&str; 8] = [
    UP,
    DURATION,
    "scrape_samples_scraped",
    KEPT,
    "scrape_series_added",
    "scrape_timeout_seconds",
    "scrape_sample_limit",
    "scrape_body_size_bytes",
];
/// The number of scrapes after which metadata is stored again, even if it is unchanged.
const SCRAPES_PER_METADATA: u64 = 100;
/// The maximum size of the body of a *small* scrape, which may be read on an async worker. Reading such a body takes
/// about a millisecond, if all of its series are cached.
const SMALL_BODY_BYTES: usize = 256 << 10;
/// A scrape counts as small only if its encoded samples, with their labels, take at most this many bytes.
const SMALL_SAMPLES_BYTES: usize = 1 << 20;

/// What one scrape has to store.
#[derive(Default)]
pub(crate) struct Scrape {
    /// The encoded samples. This is empty while there are `values`.
    pub samples: Requests,
    /// The samples of a scrape that had the same `Layout` as the previous one, so that only its values were read. They
    /// stay here until they are [encoded](Scrape::encode).
    pub values: Vec<Values>,
    pub metadata: Requests,
    /// The series that need a stale marker when they disappear.
    pub live: Arc<HashSet<Labels>>,
    /// Whether some series have a different `job` or `instance` from the target.
    pub has_foreign_series: bool,
    /// Whether the live series are the same as in the previous scrape.
    pub has_same_series: bool,
    /// Why the target counts as down.
    pub error: Option<ScrapeError>,
    /// A description of the data that was left out although the target is up.
    pub warning: Option<String>,
    pub scraped: usize,
    kept: usize,
    /// The number of kept samples that repeat an earlier series of the same scrape. `sample_limit` doesn't count them.
    repeated: usize,
    added: usize,
    body_bytes: usize,
    /// Whether some series weren't in the cache.
    has_uncached: bool,
    /// Whether the scrape had the layout of the previous one, and was read without the cache.
    has_same_layout: bool,
}

impl Scrape {
    /// Moves the values into the requests.
    pub(crate) fn encode(&mut self) {
        if !self.values.is_empty() {
            self.samples = Requests::expecting(self.values.iter().map(Values::encoded_bytes).sum());
            self.values
                .drain(..)
                .for_each(|values| self.samples.values(&values));
        }
    }
}

/// An entry of the scrape cache.
struct CachedSeries {
    /// The labels under which the series is stored, or `None` if it is dropped.
    labels: Option<Labels>,
    is_foreign: bool,
    /// The number of the last pass that saw the series.
    last_pass: u64,
}

/// Parses the expositions of one target. It relabels each series only once.
pub(crate) struct Sampler {
    pub job: Arc<Job>,
    target: Arc<Target>,
    /// The labels of [`REPORT`].
    pub report: Vec<Labels>,
    known: HashMap<Box<str>, CachedSeries>,
    scrapes: u64,
    /// The layout of the last scrape. It costs memory, so it is kept only after a small scrape whose series were all
    /// cached.
    layout: Option<Layout>,
    /// The number of passes over an exposition that have begun so far. A scrape takes two passes if `read_small` gives
    /// up.
    passes: u64,
    /// The sizes of the last scrape. The next scrape uses them to reserve memory.
    body_bytes: usize,
    samples_bytes: usize,
    /// Whether [`Sampler::read_small`] could have read the last scrape.
    was_small: bool,
    reads_metadata: bool,
    /// A hash of the metadata that was stored last.
    metadata_hash: u64,
}

impl Sampler {
    pub(crate) fn new(job: Arc<Job>, target: Arc<Target>) -> Sampler {
        let names = if job.settings.extra_scrape_metrics {
            &REPORT[..]
        } else {
            &REPORT[..5]
        };
        let report = names.iter().map(|name| target.series(name)).collect();
        Sampler {
            job,
            target,
            report,
            known: HashMap::new(),
            scrapes: 0,
            layout: None,
            passes: 0,
            body_bytes: 0,
            samples_bytes: 0,
            was_small: false,
            reads_metadata: true,
            metadata_hash: 0,
        }
    }

    /// Returns the samples of an exposition, and stale markers for the series in `before` that the exposition lacks. An
    /// exposition with any error yields no samples.
    pub(crate) fn read(
        &mut self,
        exposition: Result<Exposition, ScrapeError>,
        time_ms: i64,
        before: &HashSet<Labels>,
        options: &ScrapeOptions,
    ) -> Scrape {
        let scrape = self.parse(exposition, time_ms, before, options, false);
        self.finish(scrape, time_ms, before)
    }

    /// Like [`Sampler::read`], but fast enough for an async worker. Returns `None` if the exposition is large, has a
    /// series that isn't cached, or has an error, and also if that was true of the previous exposition.
    pub(crate) fn read_small(
        &mut self,
        exposition: &Exposition,
        time_ms: i64,
        before: &HashSet<Labels>,
        options: &ScrapeOptions,
    ) -> Option<Scrape> {
        if !self.was_small || exposition.body.len() > SMALL_BODY_BYTES {
            return None;
        }
        let small = Exposition {
            body: exposition.body.clone(),
            max_bytes: exposition.max_bytes.min(SMALL_BODY_BYTES),
            ..*exposition
        };
        let scrape = self.parse(Ok(small), time_ms, before, options, true);
        scrape
            .error
            .is_none()
            .then(|| self.finish(scrape, time_ms, before))
    }

    /// Adds the stale markers, and prepares for the next scrape.
    fn finish(&mut self, mut scrape: Scrape, time_ms: i64, before: &HashSet<Labels>) -> Scrape {
        self.scrapes += 1;
        self.body_bytes = scrape.body_bytes;
        self.samples_bytes = scrape
            .values
            .first()
            .map_or(scrape.samples.bytes(), Values::encoded_bytes);
        self.was_small = scrape.error.is_none()
            && !scrape.has_uncached
            && self.body_bytes <= SMALL_BODY_BYTES
            && self.samples_bytes <= SMALL_SAMPLES_BYTES;
        // Drop the series that this scrape didn't have from the cache. An empty scrape keeps the cache, so that the
        // series of a target that was down don't count as new when it is back.
        if scrape.scraped > 0 && !scrape.has_same_layout {
            self.known.retain(|_, known| known.last_pass == self.passes);
        }
        self.drop_unchanged_metadata(&mut scrape);
        scrape.has_same_series = before.len() == scrape.live.len();
        if scrape.has_same_layout {
            return scrape;
        }
        for ended in before.difference(&scrape.live) {
            scrape.has_same_series = false;
            scrape.samples.stale_marker(ended, time_ms);
            scrape.has_foreign_series |= !self.target.is_origin_of(ended);
        }
        scrape
    }

    /// Drops the scrape's metadata unless it has changed, because storing metadata means writing to many shards.
    /// Normally, metadata is read only after a scrape with new series or an error. Once every `SCRAPES_PER_METADATA`
    /// scrapes, it is read and stored even if nothing has changed.
    fn drop_unchanged_metadata(&mut self, scrape: &mut Scrape) {
        if self.reads_metadata {
            let hash = xxhash_rust::xxh3::xxh3_64(&scrape.metadata.all().concat());
            if std::mem::replace(&mut self.metadata_hash, hash) == hash {
                scrape.metadata = Requests::default();
            }
        }
        self.reads_metadata = scrape.added > 0 || scrape.error.is_some();
        if self.scrapes.is_multiple_of(SCRAPES_PER_METADATA) {
            self.resend_metadata();
        }
    }

    /// Makes the next scrape store its metadata.
    pub(crate) fn resend_metadata(&mut self) {
        self.reads_metadata = true;
        self.metadata_hash = 0;
    }

    /// Adds the report series, with `up` last. The duration is left out, because it is written separately to claim the
    /// cycle.
    pub(crate) fn add_report(&self, scrape: &mut Scrape, time_ms: i64) {
        let values = [
            Some(f64::from(scrape.error.is_none())),
            None,
            Some(scrape.scraped as f64),
            Some(scrape.kept as f64),
            Some(scrape.added as f64),
            Some(self.target.timeout_ms as f64 / 1_000.0),
            Some(self.job.settings.sample_limit.unwrap_or(0) as f64),
            Some(scrape.body_bytes as f64),
        ];
        let report = self.report.iter().zip(values).rev();
        let report = report.filter_map(|(labels, value)| Some((labels, value?)));
        if scrape.values.is_empty() {
            report.for_each(|(labels, value)| scrape.samples.float(labels, time_ms, value));
        } else {
            scrape.values.push(Values::of(time_ms, report));
        }
    }
}
