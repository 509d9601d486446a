//! One pass over an exposition, which turns its lines into samples and metadata.

use std::sync::Arc;

use hashbrown::HashSet;
use quorate_ingest::{
    ExpositionError, ExpositionFormat, ExpositionReader, ExpositionSample, ExpositionValue, MetadataField,
    TextDescription, TextError, TextExemplar, read_exposition,
};
use quorate_proto::v1::MetricMetadata;
use quorate_scrape_discovery::ScrapeOptions;
use quorate_series::Labels;

use super::labels::{ExposedLabels, refused};
use super::{CachedSeries, SMALL_BODY_BYTES, SMALL_SAMPLES_BYTES, Sampler, Scrape};
use crate::classic::Collector;
use crate::error::ScrapeError;
use crate::fetch::Exposition;
use crate::layout::Layout;
use crate::messages::Requests;
use crate::resolution::{fit, with_value};
use crate::target::NAME;

/// The encoded samples of an exposition may take at most `max_body_bytes` times this factor. They can be larger than
/// the body, because the target's labels are repeated in every series.
const MAX_GROWTH: usize = 8;

/// An exposed sample, or a native histogram that was converted from the samples of a classic histogram.
struct Sample<'a> {
    /// The series as it is written, which is the same in every scrape.
    series: &'a str,
    value: ExpositionValue<'a>,
    timestamp_ms: Option<i64>,
    exemplars: &'a [TextExemplar<'a>],
}

impl Sampler {
    pub(super) fn parse(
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
        let mut scrape = reader.scrape;
        let layout = reader.layout;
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
}

/// Parses one exposition.
struct Reader<'a> {
    sampler: &'a mut Sampler,
    /// Whether the reader gives up when it finds a series that isn't cached, or when the samples outgrow
    /// [`SMALL_SAMPLES_BYTES`].
    only_small: bool,
    options: &'a ScrapeOptions,
    time_ms: i64,
    before: &'a HashSet<Labels>,
    scrape: Scrape,
    live: HashSet<Labels>,
    /// Initially the layout of the last scrape. While the body is parsed, it is the layout of the current scrape. It
    /// becomes `None` if the current scrape turns out to be unsuitable for a layout.
    layout: Option<Layout>,
    /// The metadata of the current family. It is stored with the first sample that is kept.
    family: Option<MetricMetadata>,
    series_text_bytes: usize,
    /// The collector of classic histograms, or `None` if they aren't converted.
    collector: Option<Collector>,
    /// Whether the classic series of a converted histogram are stored too.
    keeps_classic: bool,
}

impl Reader<'_> {
    fn read(&mut self, exposition: &Exposition) -> Result<(), ScrapeError> {
        let last = self.layout.take();
        let body = exposition.decompressed(self.sampler.body_bytes)?;
        // An empty body is valid even in OpenMetrics, without `# EOF`.
        if body.is_empty() {
            return Ok(());
        }
        self.scrape.body_bytes = body.len();
        let format = self.choose_histograms(exposition.format);
        if let Some(scrape) = last
            .as_ref()
            .and_then(|last| self.read_values(last, &body, format))
        {
            self.scrape = scrape;
            self.layout = last;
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
            layout.finish();
        }
        let count = self.scrape.kept - self.scrape.repeated;
        match self.sampler.job.settings.sample_limit {
            Some(limit) if count > limit => Err(ScrapeError::SampleLimit { count, limit }),
            _ => self.scrape.error.take().map_or(Ok(()), Err),
        }
    }

    /// Reads a body that differs from the last one only in its values. Returns `None` if the body has to be read in
    /// full.
    fn read_values(&self, last: &Layout, body: &[u8], format: ExpositionFormat) -> Option<Scrape> {
        // Read in full if metadata is due. Also read in full if the layout doesn't come from the last stored scrape,
        // because series of that scrape may need stale markers.
        if self.sampler.reads_metadata || !std::ptr::eq(self.before, Arc::as_ptr(&last.live)) {
            return None;
        }
        let values = last.read(body, format, self.time_ms)?;
        let bytes = values.encoded_bytes();
        self.check_limits(last.scraped(), bytes.max(last.texts.len()))
            .ok()?;
        (bytes <= SMALL_SAMPLES_BYTES).then(|| Scrape {
            values: vec![values],
            live: last.live.clone(),
            has_foreign_series: last.has_foreign_series,
            scraped: last.scraped(),
            kept: last.kept,
            body_bytes: body.len(),
            has_same_layout: true,
            ..Scrape::default()
        })
    }

    /// Decides which forms of histograms are stored. The target's labels take precedence over the job's keys.
    fn choose_histograms(&mut self, format: ExpositionFormat) -> ExpositionFormat {
        let own = self.sampler.target.histograms;
        let settings = &self.sampler.job.settings;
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
                    // The debug form of the labels serves as the cache key. It can't collide with the text of an
                    // exposed series.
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
        let sampler = &mut *self.sampler;
        let scrape = &mut self.scrape;
        // Nobody sees this error: it only stops the parser, and the exposition is then read again.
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
            let fitted = fit(sampler.job.settings.resolution, sample.value, |value| {
                scrape.samples.sample(labels, time_ms, value, sample.exemplars);
            });
            // Parsing continues, so that the report counts the whole exposition.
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
