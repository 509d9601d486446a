//! Makes the scrape jobs of a monitor, with the names and labels that the operator gives them.

mod endpoints;
mod probe;
mod relabelings;
mod scrape_config;
mod selectors;

use std::cell::RefCell;

use quorate_config::{Config, OperatorConfig};
use quorate_proto::DEFAULT_TENANT;
use quorate_scrape_discovery::kubernetes::ACCOUNT;
use quorate_scrape_discovery::{FedJob, Reading};
use serde_json::{Value, json};

use self::relabelings::{OF_RULE, own_relabelings};
use crate::entries::Parsed;
use crate::object::{Key, Kind, Name, to_yaml};
use crate::report::Findings;
use crate::secrets::Secrets;
use crate::selection::Selection;
use crate::spec::{Fields, Keys, References};

/// The fields of the spec that are copied to each of the monitor's jobs, each with its key in the job.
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

/// The jobs of a monitor, which all have the same targets before relabelling.
#[derive(Default)]
pub(crate) struct Jobs {
    /// `None` if the jobs find their targets themselves.
    pub selection: Option<Selection>,
    pub jobs: Vec<FedJob>,
}

/// The tenant that a monitor belongs to, and whether the monitor is trusted.
#[derive(Clone, Copy)]
pub(crate) struct Owner<'a> {
    pub tenant: &'a str,
    /// Whether the monitor may name files, and select targets of other tenants.
    pub is_trusted: bool,
}

impl Owner<'_> {
    /// The owner of the objects in `operator.objects_file`.
    pub(crate) const OF_FILE: Owner<'static> = Owner {
        tenant: DEFAULT_TENANT,
        is_trusted: true,
    };
}

/// The context that is needed to read the fields of a monitor.
struct Context<'a> {
    name: &'a Name,
    owner: Owner<'a>,
    config: &'a OperatorConfig,
    references: References<'a>,
    /// The keys that all of the monitor's jobs have.
    shared: Keys,
}

pub(crate) fn read(
    (kind, name): &Key,
    owner: Owner<'_>,
    spec: Value,
    config: &Config,
    secrets: Option<&Secrets>,
) -> Parsed<Jobs> {
    let findings = RefCell::new(Findings::default());
    let mut spec = Fields::new("spec".into(), spec, &findings);
    let mut context = Context {
        name,
        owner,
        config: &config.operator,
        references: References::new(&name.namespace, owner.is_trusted, secrets),
        shared: shared_keys(&mut spec),
    };
    let (selection, drafts) = match kind {
        Kind::Probe => probe::read(&mut spec, &mut context),
        Kind::ScrapeConfig => (None, vec![scrape_config::read(&mut spec, &mut context)]),
        _ => endpoints::read(*kind, &mut spec, &mut context),
    };
    spec.finish();
    context.references.finish(findings.into_inner(), |findings| {
        let mut jobs = Vec::new();
        for draft in drafts {
            match read_job(&draft.job, config, owner.is_trusted) {
                Ok((job, warnings)) => {
                    jobs.push(job);
                    findings
                        .warnings
                        .extend(warnings.into_iter().map(|what| format!("{}: {what}", draft.path)));
                }
                Err(found) => findings.errors.extend(draft.locate(found, config)),
            }
        }
        Jobs { selection, jobs }
    })
}

/// A job that has been generated, but not validated yet.
struct Draft {
    /// The path of the job's fields in the monitor.
    path: String,
    job: Keys,
    /// The monitor's fields that are copied to the job, each with its key in the job.
    names: &'static [(&'static str, &'static str)],
    /// The relabeling rules of the job that are written in the monitor, each with its path in the monitor.
    rules: Vec<(String, Value)>,
}

impl Draft {
    /// Creates a job from the fields in `names`, the fields of the HTTP client, and `metricRelabelings`.
    fn new(
        name: String,
        fields: &mut Fields<'_>,
        names: &'static [(&'static str, &'static str)],
        context: &mut Context<'_>,
    ) -> Draft {
        let mut draft = Draft {
            path: fields.path.clone(),
            job: context.shared.clone(),
            names,
            rules: Vec::new(),
        };
        draft.job.insert("job_name".into(), name.into());
        fields.rename(names, &mut draft.job);
        context.references.http(fields, &mut draft.job);
        let rules = draft.own_rules(fields, "metricRelabelings");
        draft.job.insert("metric_relabel_configs".into(), rules.into());
        draft
    }

    fn own_rules(&mut self, fields: &mut Fields<'_>, field: &str) -> Vec<Value> {
        let own = own_relabelings(fields, field);
        let rules = own.iter().map(|(_, rule)| rule.clone()).collect();
        self.rules.extend(own);
        rules
    }

    /// Sets `relabel_configs` to the `generated` rules, followed by the rules in the monitor's `field`.
    fn relabel(&mut self, generated: Vec<Value>, fields: &mut Fields<'_>, field: &str) {
        let first = json!({"source_labels": ["job"], "target_label": "__tmp_prometheus_job_name"});
        let all = [vec![first], generated, self.own_rules(fields, field)].concat();
        self.job.insert("relabel_configs".into(), all.into());
    }

    /// Rewrites the job's errors to use the paths and the names of the monitor's fields.
    fn locate(&self, mut errors: Vec<String>, config: &Config) -> Vec<String> {
        let mut located = Vec::new();
        // Errors have no positions, so each rule is parsed alone to find out which errors belong to it.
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
        for (field, key) in OF_SPEC.iter().chain(self.names).chain(&OF_RULE) {
            error = error.replace(&format!("`{key}`"), &format!("`{field}`"));
        }
        error
    }
}

fn shared_keys(spec: &mut Fields<'_>) -> Keys {
    let mut keys = Keys::new();
    spec.rename(&OF_SPEC, &mut keys);
    if let Some(factor) = spec.take("nativeHistogramMinBucketFactor") {
        // The factor is a Kubernetes quantity, so 1.1 is written as 1100m.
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

fn read_job(job: &Keys, config: &Config, may_name_files: bool) -> Result<(FedJob, Vec<String>), Vec<String>> {
    let interval = config.operator.scrape_interval;
    let timeout = config.operator.scrape_timeout;
    let global = json!({
        "scrape_interval": format!("{}ms", interval.as_millis()),
        "scrape_timeout": format!("{}ms", timeout.min(interval).as_millis()),
    });
    let mut folders = Vec::new();
    if may_name_files {
        folders = config.scrape.folders();
    }
    // Allow the service account's folder, which `kubernetes_sd_configs` needs. This is safe even for an untrusted
    // object, because an earlier check made sure that none of the object's own fields names a file.
    if may_name_files || job.contains_key("kubernetes_sd_configs") {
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
