//! Turns the labels that discovery found into what is scraped, and when.

use std::sync::Arc;

use quorate_promql::parse::{format_duration, parse_duration};
use quorate_scrape_discovery::{
    ADDRESS, INTERVAL, Job, SCHEME, TIMEOUT, TargetError, check_address, checked_scheme, escape_path, shown,
    with_query,
};
use quorate_series::{Labels, LabelsBuilder};
use xxhash_rust::xxh3::xxh3_64;

pub(crate) const NAME: &str = "__name__";
const PARAM: &str = "__param_";
const PATH: &str = "__metrics_path__";

/// An endpoint to scrape.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Target {
    pub url: String,
    /// The URL with masked values for parameters that look like secrets.
    pub shown_url: String,
    /// The target labels, which are added to the target's series.
    pub labels: Labels,
    /// The external labels, which are added last to series that lack them.
    external_labels: Labels,
    pub interval_ms: i64,
    pub timeout_ms: i64,
    pub histograms: HistogramLabels,
    /// A hash of the job's name, or 0 if the name equals the label `job`. Among targets with the same [id](Target::id),
    /// the target with the lowest rank keeps the usual cycle times, and the others are [moved](Target::moved) to
    /// different times.
    pub rank: u64,
    pub is_moved: bool,
}

/// The histogram settings from a target's labels, which override the keys of its job. Each label is named like the key,
/// with `__` on both sides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HistogramLabels {
    pub native: Option<bool>,
    pub classic_too: Option<bool>,
    pub convert: Option<bool>,
}

impl HistogramLabels {
    fn read(address: &str, labels: &Labels) -> Result<HistogramLabels, TargetError> {
        let flag = |name| {
            let parse = |text: &str| match text.to_ascii_lowercase().as_str() {
                "true" | "t" | "1" => Ok(true),
                "false" | "f" | "0" => Ok(false),
                _ => Err(TargetError::label(address, name, text, "true or false")),
            };
            labels.get(name).map(parse).transpose()
        };
        Ok(HistogramLabels {
            native: flag("__scrape_native_histograms__")?,
            classic_too: flag("__always_scrape_classic_histograms__")?,
            convert: flag("__convert_classic_histograms_to_nhcb__")?,
        })
    }
}

/// The discovered labels, with the job's defaults for those that are missing.
pub(crate) fn before_relabelling(job: &Job, found: &Labels) -> LabelsBuilder {
    let mut labels = LabelsBuilder::from(found);
    let mut suggest = |name: &str, value: &str| {
        if labels.get(name).is_none() {
            labels.set(name, value);
        }
    };
    suggest("job", &job.name);
    suggest(SCHEME, job.scheme);
    suggest(PATH, &job.metrics_path);
    suggest(INTERVAL, &format_duration(job.settings.interval_ms()));
    suggest(TIMEOUT, &format_duration(job.settings.timeout_ms()));
    for (name, values) in &job.params {
        suggest(
            &format!("{PARAM}{name}"),
            values.first().map_or("", String::as_str),
        );
    }
    labels
}

/// The labels for display, with secret parameters masked.
pub(crate) fn show_labels(labels: &Labels) -> std::collections::HashMap<String, String> {
    let pairs = labels.iter().map(|(name, value)| {
        let value = name
            .strip_prefix(PARAM)
            .map_or(value, |param| shown(param, value));
        (name.to_owned(), value.to_owned())
    });
    pairs.collect()
}

impl Target {
    /// Creates a target from discovered labels. Returns `None` if relabelling drops it.
    pub(crate) fn new(job: &Job, found: &Labels) -> Result<Option<Target>, TargetError> {
        let mut labels = before_relabelling(job, found);
        if !job.relabelling.apply(&mut labels) {
            return Ok(None);
        }
        let address = labels.get(ADDRESS).unwrap_or_default().to_owned();
        check_address(&address)?;
        if labels.get("instance").is_none() {
            labels.set("instance", &address);
        }
        let labels = labels.build();
        let get = |name| labels.get(name).unwrap_or_default();
        let duration_ms = |name| {
            let ms = parse_duration(get(name)).ok().filter(|ms| *ms > 0);
            ms.ok_or_else(|| TargetError::label(&address, name, get(name), "a duration like 15s"))
        };
        let interval_ms = duration_ms(INTERVAL)?;
        let timeout_ms = duration_ms(TIMEOUT)?;
        if timeout_ms > interval_ms {
            return Err(TargetError::TimeoutExceedsInterval { address });
        }
        let scheme = checked_scheme(&address, get(SCHEME))?;
        let path = get(PATH);
        let mut params = job.params.clone();
        for (name, value) in &labels {
            if let Some(name) = name.strip_prefix(PARAM) {
                let values = params.entry(name.to_owned()).or_default();
                values.splice(..values.len().min(1), [value.to_owned()]);
            }
        }
        let pairs = params
            .iter()
            .flat_map(|(name, values)| values.iter().map(move |value| (&**name, &**value)));
        let base = format!(
            "{scheme}://{address}/{}",
            escape_path(path.strip_prefix('/').unwrap_or(path))
        );
        Ok(Some(Target {
            url: with_query(&base, pairs.clone()),
            shown_url: with_query(&base, pairs.map(|(name, value)| (name, shown(name, value)))),
            labels: labels.filter(|name| !name.starts_with(b"__")),
            external_labels: job.settings.external_labels.clone(),
            interval_ms,
            timeout_ms,
            histograms: HistogramLabels::read(&address, &labels)?,
            rank: if get("job") == job.name {
                0
            } else {
                xxh3_64(job.name.as_bytes())
            },
            is_moved: false,
        }))
    }

    /// A hash that is the same on all nodes and in all versions, because the cycles are derived from it.
    pub(crate) fn id(&self) -> u64 {
        xxh3_64(&[self.labels.as_bytes(), self.shown_url.as_bytes()].concat())
    }

    /// Returns the start of the cycle that contains `time_ms`. Each target has its own offset, so that scrapes are
    /// spread over the interval.
    pub(crate) fn cycle_ms(&self, time_ms: i64) -> i64 {
        let hash = self.id() ^ if self.is_moved { self.rank } else { 0 };
        let offset_ms = (hash % self.interval_ms.unsigned_abs()).cast_signed();
        time_ms - (time_ms - offset_ms).rem_euclid(self.interval_ms)
    }

    /// Returns the target with the given value of `is_moved`. The cycle times of a moved target also depend on its job,
    /// so they differ from the cycle times of an equal target in another job.
    pub(crate) fn moved(self: &Arc<Self>, is_moved: bool) -> Arc<Target> {
        if is_moved == self.is_moved {
            return self.clone();
        }
        Arc::new(Target {
            is_moved,
            ..Target::clone(self)
        })
    }

    /// Whether one of the target's cycles begins at this time.
    pub(crate) fn is_cycle_start(&self, time_ms: i64) -> bool {
        self.cycle_ms(time_ms) == time_ms
    }

    /// Whether cycles of the two targets ever begin at the same time.
    pub(crate) fn shares_cycles_with(&self, other: &Target) -> bool {
        // The offset between a cycle of one target and a cycle of the other varies only by multiples of the intervals'
        // greatest common divisor.
        let mut divisor = self.interval_ms;
        let mut rest = other.interval_ms;
        while rest != 0 {
            (divisor, rest) = (rest, divisor % rest);
        }
        self.cycle_ms(0).rem_euclid(divisor) == other.cycle_ms(0).rem_euclid(divisor)
    }

    /// Returns the series with this metric name, the target's labels and the external labels.
    pub(crate) fn series(&self, name: &str) -> Labels {
        self.with_external_labels(LabelsBuilder::from(&self.labels).set(NAME, name).build())
    }

    pub(crate) fn with_external_labels(&self, series: Labels) -> Labels {
        if self.external_labels.is_empty() || series.is_empty() {
            return series;
        }
        let mut all = LabelsBuilder::from(&self.external_labels);
        for (name, value) in &series {
            all.set(name, value);
        }
        all.build()
    }

    /// Whether a series has this target's `job` and `instance`. A scraped series can have other values because of
    /// `honor_labels` or relabeling.
    pub(crate) fn is_origin_of(&self, series: &Labels) -> bool {
        ["job", "instance"]
            .iter()
            .all(|name| series.get(name) == self.labels.get(name))
    }
}
