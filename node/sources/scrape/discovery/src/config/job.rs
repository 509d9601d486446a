//! One entry of `scrape_configs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_promql::parse::format_duration;
use quorate_relabel::Relabelling;
use quorate_series::Labels;
use quorate_yaml::{Fields, Value};

use super::protocol::Protocol;
use super::resolution::{Resolution, schema_of_factor};
use crate::discovery::Source;
use crate::http_client::HttpClient;
use crate::keys::{Keys as _, Reading, parse_bytes, parse_unless_off, plain_text};

pub(super) const CONVERT: &str = "convert_classic_histograms_to_nhcb";

/// The keys that a job inherits from `global` unless it sets them itself. The fields have the names of their keys.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Settings {
    interval_ms: Option<i64>,
    timeout_ms: Option<i64>,
    protocols: Vec<Protocol>,
    validation_scheme: Option<&'static str>,
    escaping_scheme: Option<&'static str>,
    /// The external labels. Only `global` has this key.
    pub external_labels: Labels,
    /// The maximum size of a body after decompression, in bytes.
    pub body_size_limit: Option<usize>,
    /// The maximum number of samples in a scrape, after relabelling.
    pub sample_limit: Option<usize>,
    /// The maximum number of targets, after relabelling.
    pub target_limit: Option<usize>,
    /// The maximum number of labels of a series.
    pub label_limit: Option<usize>,
    /// The maximum length of a label name, in bytes.
    pub label_name_length_limit: Option<usize>,
    /// The maximum length of a label value, in bytes.
    pub label_value_length_limit: Option<usize>,
    /// The maximum number of dropped targets that are shown.
    pub keep_dropped_targets: Option<usize>,
    /// Whether native histograms are read.
    pub scrape_native_histograms: bool,
    /// Whether the classic form of a native histogram is read too.
    pub always_scrape_classic_histograms: bool,
    /// Whether classic histograms become native ones with custom buckets.
    pub convert_classic_histograms_to_nhcb: bool,
    /// Whether each scrape also stores the extra series that describe the scrape.
    pub extra_scrape_metrics: bool,
    /// From `native_histogram_bucket_limit` and `native_histogram_min_bucket_factor`.
    pub resolution: Resolution,
}

impl Settings {
    /// Returns these settings, overridden by the keys in `fields`.
    pub(super) fn read(&self, fields: &mut Fields<'_>) -> Settings {
        let mut new = self.clone();
        new.interval_ms = fields.duration_ms("scrape_interval").or(self.interval_ms);
        let timeout_ms = fields.duration_ms("scrape_timeout");
        if let Some(ms) = timeout_ms.filter(|ms| *ms > new.interval_ms()) {
            let timeout = format_duration(ms);
            let interval = format_duration(new.interval_ms());
            fields.error(format!(
                "`scrape_timeout` is longer than `scrape_interval`: {timeout} > {interval}"
            ));
        }
        new.timeout_ms = timeout_ms.or(Some(self.timeout_ms().min(new.interval_ms())));
        let mut protocols = Vec::new();
        for (node, name) in fields.texts("scrape_protocols") {
            match Protocol::parse(name) {
                Ok(known) if protocols.contains(&known) => {
                    fields.diagnostics().at(node, format!("{name} stands here twice"))
                }
                Ok(protocol) => protocols.push(protocol),
                Err(error) => fields.diagnostics().at(node, error.to_string()),
            }
        }
        if !protocols.is_empty() {
            new.protocols = protocols;
        }
        if let Some(scheme) = fields.one_of("metric_name_validation_scheme", &["utf8", "legacy"]) {
            new.validation_scheme = Some(scheme);
            new.escaping_scheme = None;
        }
        let schemes = ["allow-utf-8", "underscores", "dots", "values"];
        new.escaping_scheme = fields
            .one_of("metric_name_escaping_scheme", &schemes)
            .or(new.escaping_scheme);
        if new.has_legacy_names() && new.escaping_scheme == Some("allow-utf-8") {
            fields.error("`allow-utf-8` asks for names that `metric_name_validation_scheme: legacy` refuses");
        }
        let body_size_limit = fields
            .read("body_size_limit", parse_bytes)
            .filter(|bytes| *bytes > 0);
        new.body_size_limit = body_size_limit.or(self.body_size_limit);
        for (key, limit) in [
            ("sample_limit", &mut new.sample_limit),
            ("target_limit", &mut new.target_limit),
            ("label_limit", &mut new.label_limit),
            ("label_name_length_limit", &mut new.label_name_length_limit),
            ("label_value_length_limit", &mut new.label_value_length_limit),
            ("keep_dropped_targets", &mut new.keep_dropped_targets),
        ] {
            *limit = fields.count(key).or(*limit);
        }
        // `scrape_classic_histograms` is the name of this key in Prometheus 2.
        new.always_scrape_classic_histograms |= fields.switch("scrape_classic_histograms") == Some(true);
        for (key, is_on) in [
            ("scrape_native_histograms", &mut new.scrape_native_histograms),
            (
                "always_scrape_classic_histograms",
                &mut new.always_scrape_classic_histograms,
            ),
            (CONVERT, &mut new.convert_classic_histograms_to_nhcb),
            ("extra_scrape_metrics", &mut new.extra_scrape_metrics),
        ] {
            *is_on = fields.switch(key).unwrap_or(*is_on);
        }
        let buckets = fields.read("native_histogram_bucket_limit", |text| {
            parse_unless_off::<usize>(text, "a whole number")
        });
        let factor = fields.read("native_histogram_min_bucket_factor", |text| {
            parse_unless_off::<f64>(text, "a number like 1.1")
        });
        new.resolution = Resolution {
            max_buckets: buckets.flatten().or(self.resolution.max_buckets),
            max_schema: factor
                .flatten()
                .map_or(self.resolution.max_schema, schema_of_factor),
        };
        new
    }

    /// `scrape_interval`, or its default.
    pub fn interval_ms(&self) -> i64 {
        self.interval_ms.unwrap_or(60_000)
    }

    /// `scrape_timeout`, or its default.
    pub fn timeout_ms(&self) -> i64 {
        self.timeout_ms.unwrap_or(10_000)
    }

    /// Whether names may have only letters, digits and `_`.
    #[inline]
    pub fn has_legacy_names(&self) -> bool {
        self.validation_scheme == Some("legacy")
    }

    fn accept(&self) -> String {
        let usual = if self.has_legacy_names() {
            "underscores"
        } else {
            "allow-utf-8"
        };
        let defaults = Protocol::defaults(self.scrape_native_histograms);
        let protocols = if self.protocols.is_empty() {
            &defaults
        } else {
            &self.protocols
        };
        Protocol::accept(protocols, self.escaping_scheme.unwrap_or(usual))
    }
}

/// A scrape job: targets that share their discovery and settings.
pub struct Job {
    /// `job_name`.
    pub name: String,
    /// The normalised YAML of the job, with its secrets.
    pub text: String,
    /// The settings that the job can inherit from `global`.
    pub settings: Settings,
    /// `http` or `https`.
    pub scheme: &'static str,
    /// The path in a target's URL.
    pub metrics_path: String,
    /// The parameters in a target's URL.
    pub params: BTreeMap<String, Vec<String>>,
    /// The header `Accept`.
    pub accept: String,
    /// `fallback_scrape_protocol`.
    pub fallback: Option<Protocol>,
    /// Whether targets are asked for gzip.
    pub enable_compression: bool,
    /// Whether exposed labels win over the target's.
    pub honor_labels: bool,
    /// Whether exposed timestamps are kept.
    pub honor_timestamps: bool,
    /// Whether series with exposed timestamps get stale markers.
    pub track_timestamps_staleness: bool,
    /// `relabel_configs`.
    pub relabelling: Relabelling,
    /// `metric_relabel_configs`.
    pub metric_relabelling: Relabelling,
    /// The client that reaches the targets.
    pub http: HttpClient,
    /// The discovery sources that find the targets.
    pub sources: Vec<Arc<Source>>,
}

impl std::fmt::Debug for Job {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(&self.name)
    }
}

impl PartialEq for Job {
    fn eq(&self, other: &Job) -> bool {
        self.text == other.text && self.settings == other.settings
    }
}

impl Job {
    pub(super) fn read(mut fields: Fields<'_>, global: &Settings, reading: &Reading) -> Job {
        let settings = global.read(&mut fields);
        let relabelling = Relabelling::read(&mut fields, "relabel_configs");
        let job = Job {
            name: fields.text("job_name"),
            text: plain_text(fields.node),
            accept: settings.accept(),
            settings,
            scheme: fields.one_of("scheme", &["http", "https"]).unwrap_or("http"),
            metrics_path: fields.text_or("metrics_path", "/metrics"),
            params: params(&mut fields),
            fallback: fields.read("fallback_scrape_protocol", Protocol::parse),
            enable_compression: fields.switch("enable_compression").unwrap_or(true),
            honor_labels: fields.switch("honor_labels").unwrap_or(false),
            honor_timestamps: fields.switch("honor_timestamps").unwrap_or(true),
            track_timestamps_staleness: fields.switch("track_timestamps_staleness").unwrap_or(false),
            metric_relabelling: Relabelling::read(&mut fields, "metric_relabel_configs"),
            http: HttpClient::read(&mut fields, reading),
            sources: Source::read_all(&mut fields, reading, relabelling.is_empty()),
            relabelling,
        };
        if job.name.is_empty() {
            fields.error("a job needs a `job_name`");
        }
        Source::refuse_rest(fields);
        job
    }
}

fn params(job: &mut Fields<'_>) -> BTreeMap<String, Vec<String>> {
    let Some(node) = job.take("params") else {
        return BTreeMap::new();
    };
    let mut fields = Fields::of(node, job.diagnostics());
    let Value::Mapping(entries) = &node.value else {
        return BTreeMap::new();
    };
    entries
        .iter()
        .map(|(key, _)| (key.name.clone(), fields.strings(&key.name)))
        .collect()
}
