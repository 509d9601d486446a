//! Turns an exposition into what is stored: target labels, relabeling, limits, stale markers, and the report series.

use std::borrow::Cow;
use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use quorate_ingest::{
    ExpositionError, ExpositionFormat, ExpositionReader, ExpositionSample, ExpositionValue, MetadataField,
    TextDescription, TextError, TextExemplar, read_exposition,
};
use quorate_proto::v1::MetricMetadata;
use quorate_series::{Labels, LabelsBuilder};

use crate::backend::ScrapeOptions;
use crate::classic::Collector;
use crate::config::Job;
use crate::error::ScrapeError;
use crate::fetch::Exposition;
use crate::layout::Layout;
use crate::messages::Requests;
use crate::resolution::with_value;
use crate::target::{NAME, Target};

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
/// Metadata is stored again after this many scrapes.
const SCRAPES_PER_METADATA: u64 = 100;
/// Labels repeat in every series, so the samples of an exposition may take up to this many times `max_body_bytes`.
const MAX_GROWTH: usize = 8;
/// A body of this size takes about a millisecond to read, if all of its series are cached.
const SMALL_BODY_BYTES: usize = 256 << 10;
/// The most that the samples of a small body may take with their labels.
const SMALL_SAMPLES_BYTES: usize = 1 << 20;

/// What one scrape has to store.
#[derive(Default)]
pub(crate) struct Scrape {
    pub samples: Requests,
    pub metadata: Requests,
    /// The series that need a stale marker when they go.
    pub live: Arc<HashSet<Labels>>,
    /// Whether some series have another `job` or `instance` than the target.
    pub has_foreign_series: bool,
    /// Whether the live series are those of the scrape before.
    pub has_same_series: bool,
    /// Why the target counts as down.
    pub error: Option<ScrapeError>,
    /// What was left out, although the target is up.
    pub warning: Option<String>,
    pub scraped: usize,
    kept: usize,
    /// Of those kept, the lines that repeat an earlier one. `sample_limit` doesn't count them.
    repeated: usize,
    added: usize,
    body_bytes: usize,
    /// Whether some series weren't in the cache.
    has_uncached: bool,
    /// Whether it had the layout of the scrape before, and was read without the cache.
    has_same_layout: bool,
}

/// Label names and values, as the target exposes them.
type ExposedLabels<'a> = Vec<(Cow<'a, str>, Cow<'a, str>)>;

/// An exposed sample, or a histogram that was converted from several.
struct Sample<'a> {
    /// The series as it is written, which is the same in every scrape.
    series: &'a str,
    value: ExpositionValue<'a>,
    timestamp_ms: Option<i64>,
    exemplars: &'a [TextExemplar<'a>],
}

/// An entry of the scrape cache.
struct CachedSeries {
    /// `None`: it is dropped.
    labels: Option<Labels>,
    is_foreign: bool,
    /// The number of the last pass that met it.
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
    /// The layout of the last scrape. It costs memory, so only a small scrape of cached series leaves one.
    layout: Option<Layout>,
    /// How often parsing has begun. A scrape may take two passes.
    passes: u64,
    /// The sizes of the last scrape, for which the next one reserves memory.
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

    /// Returns the samples of an exposition, and stale markers for the series of `before` that it lacks. An exposition
    /// with any error yields no samples.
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

    /// Like [`Sampler::read`], but fast enough for an async worker. It gives up on an exposition that is large, has a
    /// series that isn't cached, or has an error.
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

    fn parse(
        &mut self,
        exposition: Result<Exposition, ScrapeError>,
        time_ms: i64,
        before: &HashSet<Labels>,
        options: &ScrapeOptions,
        only_small: bool,
    ) -> Scrape {
        self.passes += 1;
        let scrape = Scrape {
            samples: Requests::expecting(self.samples_bytes),
            ..Scrape::default()
        };
        let mut reader = Reader {
            layout: self.layout.take(),
            live: HashSet::new(),
            sampler: self,
            only_small,
            options,
            time_ms,
            before,
            scrape,
            family: None,
            series_text_bytes: 0,
            collector: None,
            keeps_classic: false,
        };
        let error = exposition.and_then(|exposition| reader.read(&exposition)).err();
        let (mut scrape, layout) = (reader.scrape, reader.layout);
        self.layout = layout.filter(|_| error.is_none());
        if error.is_some() {
            scrape = Scrape {
                error,
                scraped: scrape.scraped,
                kept: scrape.kept,
                body_bytes: scrape.body_bytes,
                ..Scrape::default()
            };
        }
        scrape
    }

    /// Adds the stale markers, and prepares for the next scrape.
    fn finish(&mut self, mut scrape: Scrape, time_ms: i64, before: &HashSet<Labels>) -> Scrape {
        self.scrapes += 1;
        (self.body_bytes, self.samples_bytes) = (scrape.body_bytes, scrape.samples.bytes());
        self.was_small = scrape.error.is_none()
            && !scrape.has_uncached
            && self.body_bytes <= SMALL_BODY_BYTES
            && self.samples_bytes <= SMALL_SAMPLES_BYTES;
        // The cache survives an empty scrape, so the series of a target that was down aren't new when it is back.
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

    /// Metadata goes to every shard, so it is read only after a scrape with new series, and stored only if it has
    /// changed.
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
        (self.reads_metadata, self.metadata_hash) = (true, 0);
    }

    /// Adds the report, `up` last. The duration is left out, because it is the claim.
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
        for (labels, value) in self.report.iter().zip(values).rev() {
            if let Some(value) = value {
                scrape.samples.float(labels, time_ms, value);
            }
        }
    }

    /// `None`: the series is dropped.
    fn labels_of(&self, exposed: &ExposedLabels<'_>) -> Result<Option<Labels>, ExpositionError> {
        let mut labels = LabelsBuilder::new();
        for (name, value) in exposed {
            labels.set(name, value);
        }
        let mut displaced = Vec::new();
        for (name, value) in &self.target.labels {
            match labels.get(name) {
                Some(_) if self.job.honor_labels => continue,
                Some(own) => displaced.push((name.to_owned(), own.to_owned())),
                None => {}
            }
            labels.set(name, value);
        }
        displaced.sort_by_key(|(name, _)| name.len());
        for (mut name, value) in displaced {
            while labels.get(&name).is_some() {
                name.insert_str(0, "exported_");
            }
            labels.set(&name, &value);
        }
        if self.job.honor_labels {
            // By `instance=""`, a Pushgateway or a federation says that a series has none.
            for (name, _) in exposed.iter().filter(|(_, value)| value.is_empty()) {
                labels.del(name);
            }
        }
        let is_kept = self.job.metric_relabelling.apply(&mut labels);
        let own = labels.build();
        if !is_kept || own.is_empty() {
            return Ok(None);
        }
        let all = self.target.with_external_labels(own.clone());
        // A target may not overwrite the report series.
        if self.report.contains(&all) {
            return Ok(None);
        }
        // Limits were chosen for Prometheus, which adds external labels only when it sends.
        self.check(&own).map_err(refused)?;
        Ok(Some(all))
    }

    fn check(&self, labels: &Labels) -> Result<(), ScrapeError> {
        let settings = &self.job.settings;
        let metric = labels.get(NAME).ok_or(ScrapeError::NoMetricName)?;
        let within = |key: &'static str, limit: Option<usize>, found: usize| match limit {
            Some(limit) if found > limit => Err(ScrapeError::LabelLimit {
                key,
                metric: metric.to_owned(),
                found,
                limit,
            }),
            _ => Ok(()),
        };
        within("label_limit", settings.label_limit, labels.len())?;
        for (name, value) in labels {
            within(
                "label_name_length_limit",
                settings.label_name_length_limit,
                name.len(),
            )?;
            within(
                "label_value_length_limit",
                settings.label_value_length_limit,
                value.len(),
            )?;
        }
        let is_legacy = |name: &str, signs: &str| {
            !name.starts_with(|first: char| first.is_ascii_digit())
                && name
                    .chars()
                    .all(|it| it.is_ascii_alphanumeric() || signs.contains(it))
        };
        if settings.has_legacy_names()
            && !(is_legacy(metric, "_:") && labels.iter().all(|(name, _)| is_legacy(name, "_")))
        {
            return Err(ScrapeError::NotLegacyName {
                metric: metric.to_owned(),
            });
        }
        Ok(())
    }
}

/// Parses one exposition.
struct Reader<'a> {
    sampler: &'a mut Sampler,
    /// Whether it stops at a series that isn't cached, and when the samples outgrow [`SMALL_SAMPLES_BYTES`].
    only_small: bool,
    options: &'a ScrapeOptions,
    time_ms: i64,
    before: &'a HashSet<Labels>,
    scrape: Scrape,
    live: HashSet<Labels>,
    /// At first the layout of the last scrape, then that of this one as long as it can have one.
    layout: Option<Layout>,
    /// The metadata of the current family. It is stored with the first sample that is kept.
    family: Option<MetricMetadata>,
    series_text_bytes: usize,
    /// `None`: classic histograms aren't converted.
    collector: Option<Collector>,
    /// Whether the series of a converted histogram are stored too.
    keeps_classic: bool,
}

impl Reader<'_> {
    fn read(&mut self, exposition: &Exposition) -> Result<(), ScrapeError> {
        let last = self.layout.take();
        let body = exposition.decompressed(self.sampler.body_bytes)?;
        // Also OpenMetrics needs no `# EOF` then.
        if body.is_empty() {
            return Ok(());
        }
        self.scrape.body_bytes = body.len();
        let format = self.choose_histograms(exposition.format);
        if let Some(scrape) = last
            .as_ref()
            .and_then(|last| self.read_values(last, &body, format))
        {
            (self.scrape, self.layout) = (scrape, last);
            return Ok(());
        }
        let has_layout = self.collector.is_none() && body.len() <= SMALL_BODY_BYTES;
        self.layout = has_layout.then(|| Layout::new(format));
        self.live.reserve(self.before.len());
        read_exposition(&body, format, self).and_then(|()| self.store_collected())?;
        self.scrape.live = Arc::new(std::mem::take(&mut self.live));
        if let Some(layout) = &mut self.layout {
            layout.live = self.scrape.live.clone();
            layout.kept = self.scrape.kept;
            layout.has_foreign_series = self.scrape.has_foreign_series;
            layout.shrink_to_fit();
        }
        let count = self.scrape.kept - self.scrape.repeated;
        match self.sampler.job.settings.sample_limit {
            Some(limit) if count > limit => Err(ScrapeError::SampleLimit { count, limit }),
            _ => self.scrape.error.take().map_or(Ok(()), Err),
        }
    }

    /// Reads a body that differs from the last one only in its values. `None`: it has to be read in full.
    fn read_values(&self, last: &Layout, body: &[u8], format: ExpositionFormat) -> Option<Scrape> {
        // If the last scrape wasn't stored, other series than its own may need stale markers.
        if self.sampler.reads_metadata || !std::ptr::eq(self.before, Arc::as_ptr(&last.live)) {
            return None;
        }
        let samples = Requests::expecting(self.sampler.samples_bytes);
        let samples = last.read(body, format, self.time_ms, samples)?;
        self.check_limits(last.scraped(), samples.bytes().max(last.texts.len()))
            .ok()?;
        (samples.bytes() <= SMALL_SAMPLES_BYTES).then(|| Scrape {
            samples,
            live: last.live.clone(),
            has_foreign_series: last.has_foreign_series,
            scraped: last.scraped(),
            kept: last.kept,
            body_bytes: body.len(),
            has_same_layout: true,
            ..Scrape::default()
        })
    }

    /// Settles which forms of histograms are stored. The target's labels count before the job's keys.
    fn choose_histograms(&mut self, format: ExpositionFormat) -> ExpositionFormat {
        let (own, settings) = (self.sampler.target.histograms, &self.sampler.job.settings);
        self.keeps_classic = own
            .classic_too
            .unwrap_or(settings.always_scrape_classic_histograms);
        let converts = own.convert.unwrap_or(settings.convert_classic_histograms_to_nhcb);
        self.collector = converts.then(|| Collector::new(format));
        match format {
            ExpositionFormat::Protobuf {
                native_histograms, ..
            } => ExpositionFormat::Protobuf {
                native_histograms: own.native.unwrap_or(native_histograms),
                classic_too: self.keeps_classic,
            },
            text => text,
        }
    }

    fn check_size(&self) -> Result<(), ScrapeError> {
        let waiting = self.collector.as_ref().map_or(0, Collector::waiting);
        let bytes = self.scrape.samples.bytes().max(self.series_text_bytes);
        self.check_limits(self.scrape.scraped + waiting, bytes)
    }

    fn check_limits(&self, samples: usize, bytes: usize) -> Result<(), ScrapeError> {
        let ScrapeOptions {
            max_samples,
            max_body_bytes,
            ..
        } = *self.options;
        if samples > max_samples {
            return Err(ScrapeError::TooManySamples { max_samples });
        }
        if bytes / MAX_GROWTH > max_body_bytes {
            return Err(ScrapeError::LabelsTooLarge { factor: MAX_GROWTH });
        }
        Ok(())
    }

    /// Converts the histograms of the family that has ended.
    fn store_collected(&mut self) -> Result<(), ExpositionError> {
        for mut classic in self.collector.as_mut().map(Collector::take).unwrap_or_default() {
            let histogram = match classic.convert() {
                Ok(histogram) => histogram,
                Err(why) => {
                    let name = classic.name();
                    self.scrape.warning =
                        Some(format!("the histogram {name:.200} can't be converted: {why}"));
                    continue;
                }
            };
            let pairs = classic
                .labels
                .iter()
                .map(|(name, value)| (name.into(), value.into()));
            with_value(&histogram, classic.reset_hint, |value| {
                let sample = Sample {
                    // This cache key can't collide with an exposed series.
                    series: &format!("{:?}", classic.labels),
                    value,
                    timestamp_ms: classic.timestamp_ms,
                    exemplars: &classic.exemplars,
                };
                self.store(&sample, || Ok(pairs.collect()))
            })?;
        }
        Ok(())
    }

    /// Stores a sample. `labels` is called only for a series that isn't cached.
    fn store<'a>(
        &mut self,
        sample: &Sample<'_>,
        labels: impl FnOnce() -> Result<ExposedLabels<'a>, TextError>,
    ) -> Result<(), ExpositionError> {
        self.scrape.scraped += 1;
        self.check_size().map_err(refused)?;
        let (sampler, scrape) = (&mut *self.sampler, &mut self.scrape);
        // Nobody sees this error, because the exposition is read again.
        let not_small = || ExpositionError::Refused(String::new());
        if self.only_small && scrape.samples.bytes() > SMALL_SAMPLES_BYTES {
            return Err(not_small());
        }
        let known = match sampler.known.get_mut(sample.series) {
            Some(known) => known,
            None if self.only_small => return Err(not_small()),
            None => {
                scrape.has_uncached = true;
                let labels = sampler.labels_of(&labels()?)?;
                let is_foreign = labels
                    .as_ref()
                    .is_some_and(|labels| !sampler.target.is_origin_of(labels));
                scrape.added += usize::from(
                    labels
                        .as_ref()
                        .is_some_and(|labels| !self.before.contains(labels)),
                );
                sampler.known.entry(sample.series.into()).or_insert(CachedSeries {
                    labels,
                    is_foreign,
                    last_pass: 0,
                })
            }
        };
        if scrape.has_uncached || scrape.samples.bytes() > SMALL_SAMPLES_BYTES {
            self.layout = None;
        }
        let was_seen = std::mem::replace(&mut known.last_pass, sampler.passes) == sampler.passes;
        let Some(labels) = &known.labels else {
            if let Some(layout) = &mut self.layout {
                layout.push(sample.series, None);
            }
            return Ok(());
        };
        scrape.kept += 1;
        scrape.has_foreign_series |= known.is_foreign;
        let own_ms = sample.timestamp_ms.filter(|_| sampler.job.honor_timestamps);
        scrape.repeated += usize::from(was_seen && own_ms.is_none());
        let is_tracked = own_ms.is_none() || sampler.job.track_timestamps_staleness;
        let is_repeated = is_tracked && !self.live.insert(labels.clone());
        if let Some(layout) = &mut self.layout {
            layout.push(sample.series, (!is_repeated).then_some(labels));
        }
        if !is_repeated || own_ms.is_some() {
            let time_ms = own_ms.unwrap_or(self.time_ms);
            let fitted = sampler.job.settings.resolution.fit(sample.value, |value| {
                scrape.samples.sample(labels, time_ms, value, sample.exemplars);
            });
            // Parsing goes on, so that the report counts the whole exposition.
            if let Err(source) = fitted {
                let metric = labels.get(NAME).unwrap_or_default().to_owned();
                scrape.error = Some(ScrapeError::Buckets { metric, source });
            }
        }
        if let Some(family) = self.family.take() {
            scrape.metadata.metadata(&family);
        }
        Ok(())
    }
}

impl ExpositionReader for Reader<'_> {
    fn sample(&mut self, sample: &ExpositionSample<'_>) -> Result<(), ExpositionError> {
        self.series_text_bytes += sample.series.len();
        if Layout::value_of(sample).is_none() {
            self.layout = None;
        }
        if let Some(collector) = &mut self.collector
            && collector.collect(sample)?
            && !self.keeps_classic
        {
            return self.check_size().map_err(refused);
        }
        let own = Sample {
            series: sample.series,
            value: sample.value,
            timestamp_ms: sample.timestamp_ms,
            exemplars: sample.exemplars,
        };
        self.store(&own, || sample.labels())
    }

    fn description(&mut self, said: TextDescription<'_>) {
        if let Err(error) = self.store_collected() {
            self.scrape.error.get_or_insert(error.into());
        }
        if let (Some(collector), MetadataField::Type(kind)) = (&mut self.collector, &said.says) {
            collector.begin(&said.family, *kind);
        }
        if !self.sampler.reads_metadata {
            return;
        }
        self.family
            .take_if(|family| family.metric_family_name != said.family);
        let family = self.family.get_or_insert_with(|| MetricMetadata {
            metric_family_name: said.family.into(),
            ..MetricMetadata::default()
        });
        match said.says {
            MetadataField::Type(kind) => family.r#type = kind,
            MetadataField::Help(help) => family.help = help.into(),
            MetadataField::Unit(unit) => family.unit = unit.into(),
        }
    }
}

/// Stops the parser, which passes the message on.
fn refused(error: ScrapeError) -> ExpositionError {
    ExpositionError::Refused(error.to_string())
}
