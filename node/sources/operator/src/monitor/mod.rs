//! Makes scrape jobs of a ServiceMonitor or a PodMonitor: one for each endpoint, with the operator's name and labels.

mod fields;
mod http;
mod relabelings;
mod selectors;

use std::cell::RefCell;
use std::collections::BTreeSet;

use quorate_config::Config;
use quorate_scrape::kubernetes::ACCOUNT;
use quorate_scrape::{FedJob, Reading};
use serde_json::{Value, json};

use self::fields::{Fields, Keys};
use self::http::HttpReader;
use self::relabelings::{OF_RULE, TargetLabels, own_relabelings};
use crate::object::{Kind, Name, to_yaml};
use crate::report::Findings;
use crate::secrets::{Secrets, Source};
use crate::selection::Selection;

/// The most endpoints of one monitor.
const MAX_ENDPOINTS: usize = 256;

/// Fields of the spec that each of its jobs has, under another name.
const OF_SPEC: [(&str, &str); 13] = [
    ("sampleLimit", "sample_limit"),
    ("targetLimit", "target_limit"),
    ("labelLimit", "label_limit"),
    ("labelNameLengthLimit", "label_name_length_limit"),
    ("labelValueLengthLimit", "label_value_length_limit"),
    ("keepDroppedTargets", "keep_dropped_targets"),
    ("bodySizeLimit", "body_size_limit"),
    ("scrapeProtocols", "scrape_protocols"),
    ("fallbackScrapeProtocol", "fallback_scrape_protocol"),
    ("scrapeNativeHistograms", "scrape_native_histograms"),
    ("scrapeClassicHistograms", "always_scrape_classic_histograms"),
    (
        "convertClassicHistogramsToNHCB",
        "convert_classic_histograms_to_nhcb",
    ),
    ("nativeHistogramBucketLimit", "native_histogram_bucket_limit"),
];
/// Fields of an endpoint that its job has, under another name.
const OF_ENDPOINT: [(&str, &str); 8] = [
    ("interval", "scrape_interval"),
    ("scrapeTimeout", "scrape_timeout"),
    ("path", "metrics_path"),
    ("scheme", "scheme"),
    ("params", "params"),
    ("honorLabels", "honor_labels"),
    ("honorTimestamps", "honor_timestamps"),
    ("trackTimestampsStaleness", "track_timestamps_staleness"),
];

/// The jobs of a monitor, which all have the same targets before relabelling.
pub(crate) struct Jobs {
    pub selection: Selection,
    pub jobs: Vec<FedJob>,
}

/// What has come of a monitor.
pub(crate) struct Monitor {
    /// `None` if it has errors, or waits for one of its sources to be read.
    pub jobs: Option<Jobs>,
    pub findings: Findings,
    /// The Secrets and ConfigMaps that it names.
    pub sources: BTreeSet<Source>,
}

impl Monitor {
    pub(crate) fn read(kind: Kind, name: &Name, spec: Value, config: &Config, secrets: &Secrets) -> Monitor {
        let findings = RefCell::new(Findings::default());
        let mut spec = Fields::new("spec".into(), spec, &findings);
        let (prefix, list) = match kind {
            Kind::PodMonitor => ("podMonitor", "podMetricsEndpoints"),
            _ => ("serviceMonitor", "endpoints"),
        };
        let selection = selectors::read(&mut spec, kind, &name.namespace, &config.operator);
        let labels = TargetLabels::read(&mut spec, selection.role, name);
        let shared = shared_keys(&mut spec);
        let mut endpoints = spec.sections(list);
        if endpoints.len() > MAX_ENDPOINTS {
            spec.error(list, &format!("a monitor may have at most {MAX_ENDPOINTS}"));
            endpoints.clear();
        }
        spec.finish();
        let mut http = HttpReader {
            namespace: &name.namespace,
            may_name_files: config.operator.trusts(&name.namespace),
            secrets,
            sources: BTreeSet::new(),
            is_waiting: false,
        };
        let mut written = Vec::new();
        for (at, mut endpoint) in endpoints.into_iter().enumerate() {
            let mut job = shared.clone();
            job.insert("job_name".into(), format!("{prefix}/{name}/{at}").into());
            endpoint.rename(&OF_ENDPOINT, &mut job);
            http.read(&mut endpoint, &mut job);
            let mut rules = Vec::new();
            for (field, key, mut all) in [
                (
                    "relabelings",
                    "relabel_configs",
                    labels.relabelings(&mut endpoint),
                ),
                ("metricRelabelings", "metric_relabel_configs", Vec::new()),
            ] {
                let own = own_relabelings(&mut endpoint, field);
                all.extend(own.iter().map(|(_, rule)| rule.clone()));
                job.insert(key.into(), all.into());
                rules.extend(own);
            }
            written.push(Endpoint {
                path: endpoint.path.clone(),
                job,
                rules,
            });
            endpoint.finish();
        }
        let (mut findings, mut jobs) = (findings.into_inner(), Vec::new());
        if findings.errors.is_empty() && !http.is_waiting {
            for endpoint in written {
                match read_job(&endpoint.job, config, http.may_name_files) {
                    Ok(job) => jobs.push(job),
                    Err(errors) => findings.errors.extend(endpoint.locate(errors, config)),
                }
            }
        }
        Monitor {
            jobs: (findings.errors.is_empty() && !http.is_waiting).then_some(Jobs { selection, jobs }),
            findings,
            sources: http.sources,
        }
    }
}

/// An endpoint whose job is written, but not yet checked.
struct Endpoint {
    path: String,
    job: Keys,
    /// The monitor's own relabelings in the job, each after its path.
    rules: Vec<(String, Value)>,
}

impl Endpoint {
    /// The errors of its job, with the paths and the names of the monitor's fields.
    fn locate(&self, mut errors: Vec<String>, config: &Config) -> Vec<String> {
        let mut located = Vec::new();
        // Errors have no positions, so each rule is read alone.
        for (path, rule) in &self.rules {
            let mut alone = Keys::new();
            alone.insert("job_name".into(), "rule".into());
            alone.insert("relabel_configs".into(), json!([rule]));
            for error in read_job(&alone, config, false).err().unwrap_or_default() {
                errors.retain(|other| *other != error);
                located.push(format!("{path}: {}", self.with_field_names(error)));
            }
        }
        for error in errors {
            located.push(format!("{}: {}", self.path, self.with_field_names(error)));
        }
        located
    }

    fn with_field_names(&self, mut error: String) -> String {
        if !self.job.contains_key("scrape_interval") {
            error = error.replace(
                "`scrape_interval`",
                "the default interval, operator.scrape_interval",
            );
        }
        for (field, key) in OF_SPEC.iter().chain(&OF_ENDPOINT).chain(&OF_RULE) {
            error = error.replace(&format!("`{key}`"), &format!("`{field}`"));
        }
        error
    }
}

fn shared_keys(spec: &mut Fields<'_>) -> Keys {
    let mut keys = Keys::new();
    spec.rename(&OF_SPEC, &mut keys);
    if let Some(factor) = spec.take("nativeHistogramMinBucketFactor") {
        // It is a quantity, which Kubernetes writes as 1100m for 1.1.
        let thousandths = factor
            .as_str()
            .and_then(|text| text.strip_suffix('m')?.parse::<f64>().ok());
        let factor = thousandths.map_or(factor, |thousandths| (thousandths / 1000.0).into());
        keys.insert("native_histogram_min_bucket_factor".into(), factor);
    }
    if spec.take("scrapeClass").is_some() {
        spec.error(
            "scrapeClass",
            "scrape classes are not supported; write the settings of the class into the monitor",
        );
    }
    keys
}

fn read_job(job: &Keys, config: &Config, may_name_files: bool) -> Result<FedJob, Vec<String>> {
    let (interval, timeout) = (config.operator.scrape_interval, config.operator.scrape_timeout);
    let global = json!({
        "scrape_interval": format!("{}ms", interval.as_millis()),
        "scrape_timeout": format!("{}ms", timeout.min(interval).as_millis()),
    });
    let mut folders = Vec::new();
    if may_name_files {
        folders = config.scrape.folders();
        folders.push(ACCOUNT.into());
    }
    let reading = Reading {
        folder: folders.first().cloned().unwrap_or_default(),
        allowed: Some(folders),
        ..Reading::default()
    };
    FedJob::read(
        &to_yaml(&json!({"global": global, "scrape_configs": [job]})),
        &reading,
    )
}
