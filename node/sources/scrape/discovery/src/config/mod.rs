//! Prometheus's configuration file, as far as it is about scraping and about sending alerts.

mod alerting;
mod job;
mod newer;
mod protocol;
mod resolution;
mod variables;

use std::sync::Arc;

use quorate_outgoing::MaskedUrl;
use quorate_series::LabelsBuilder;
use quorate_yaml::{Diagnostic, Diagnostics, Fields, Node, Value};

use alerting::MASK;
pub use alerting::{AlertingConfig, AlertmanagerSet};
pub use job::{Job, Settings};
pub use newer::newer_feature;
pub use protocol::Protocol;
pub use resolution::Resolution;

use crate::discovery::Source;
use crate::keys::{Reading, plain_text, rewrite};

/// The keys, in lower case, whose values are secrets, including all values nested below them. The last four are common
/// in `params`.
const SECRET_KEYS: [&str; 13] = [
    "password",
    "credentials",
    "bearer_token",
    "client_secret",
    "client_certificate_key",
    "key",
    "secret_key",
    "secrets",
    "proxy_connect_header",
    "token",
    "access_token",
    "api_key",
    "apikey",
];
/// The sections that aren't about scraping, each with a hint on what replaces it in Quorate.
const OTHER_SECTIONS: [(&str, &str); 7] = [
    ("rule_files", "`quorate rules apply FILE` takes these files"),
    ("remote_write", "samples go to the cluster"),
    ("remote_read", "queries read the cluster"),
    ("storage", "nodes have their own configuration"),
    ("tracing", "nodes have their own configuration"),
    ("runtime", "nodes have their own configuration"),
    ("otlp", "nodes have their own configuration"),
];
/// The keys of `global` that aren't about scraping, each with a hint on what replaces it in Quorate.
const OTHER_GLOBALS: [(&str, &str); 3] = [
    (
        "evaluation_interval",
        "set `alerting.evaluation_interval` of the nodes, or `interval` of a rule group",
    ),
    (
        "rule_query_offset",
        "set `alerting.query_offset` of the nodes, or `query_offset` of a rule group",
    ),
    ("query_log_file", "nodes have their own configuration"),
];

/// The scrape jobs and the alerting settings of a tenant.
#[derive(Debug, Default)]
pub struct ScrapeConfig {
    /// The entries of `scrape_configs`.
    pub jobs: Vec<Arc<Job>>,
    /// The section `alerting`, with the external labels.
    pub alerting: AlertingConfig,
    /// Warnings about keys that have no effect.
    pub warnings: Vec<Diagnostic>,
    /// The patterns in `scrape_config_files`. The caller reads the files and passes them to [`ScrapeConfig::include`].
    pub includes: Vec<String>,
    /// Whether external labels name variables. If so, nodes must be sent [`ScrapeConfig::text`], in which the variables
    /// are expanded, instead of the original file.
    pub has_variables: bool,
    global: Settings,
    global_text: String,
}

impl ScrapeConfig {
    /// Parses a `prometheus.yml`, and reports all of its errors.
    pub fn read(text: &str, reading: &Reading) -> Result<ScrapeConfig, Vec<Diagnostic>> {
        ScrapeConfig::read_with(text, reading, |config, file| {
            if let Some(node) = file.take("alerting") {
                refuse_masks(node, file.diagnostics());
                let external_labels = config.global.external_labels.clone();
                config.alerting = AlertingConfig::read(
                    Fields::of(node, file.diagnostics()),
                    external_labels,
                    reading,
                    &mut config.warnings,
                );
            }
        })
    }

    /// Parses a configuration that was accepted earlier, or was accepted by a node with different `scrape.folders`.
    /// Errors in `alerting` don't stop scraping: that section is left out, and its errors are returned with the
    /// configuration.
    pub fn read_stored(
        text: &str,
        reading: &Reading,
    ) -> Result<(ScrapeConfig, Vec<Diagnostic>), Vec<Diagnostic>> {
        match ScrapeConfig::read(text, reading) {
            Ok(config) => Ok((config, Vec::new())),
            Err(diagnostics) => Ok((
                ScrapeConfig::read_without_alerting(text, reading, "it has errors")?,
                diagnostics,
            )),
        }
    }

    /// Parses a file, but ignores its section `alerting`, whatever that holds. If the section exists, a warning gives
    /// `why` as the reason.
    pub fn read_without_alerting(
        text: &str,
        reading: &Reading,
        why: &str,
    ) -> Result<ScrapeConfig, Vec<Diagnostic>> {
        ScrapeConfig::read_with(text, reading, |config, file| config.ignore(file, "alerting", why))
    }

    fn read_with(
        text: &str,
        reading: &Reading,
        read_alerting: impl FnOnce(&mut ScrapeConfig, &mut Fields<'_>),
    ) -> Result<ScrapeConfig, Vec<Diagnostic>> {
        Diagnostics::gather(text, |root, diagnostics| {
            let mut config = ScrapeConfig::default();
            let mut fields = Fields::of(root, diagnostics);
            if let Some(node) = fields.take("global") {
                config.read_global(Fields::of(node, diagnostics), reading);
            }
            read_alerting(&mut config, &mut fields);
            for (key, why) in OTHER_SECTIONS {
                config.ignore(&mut fields, key, why);
            }
            config.includes = fields.strings("scrape_config_files");
            config.read_jobs(fields, reading);
            config
        })
    }

    /// Adds the jobs of a file that has only `scrape_configs`.
    pub fn include(mut self, text: &str, reading: &Reading) -> Result<ScrapeConfig, Vec<Diagnostic>> {
        Diagnostics::gather(text, |root, diagnostics| {
            self.read_jobs(Fields::of(root, diagnostics), reading)
        })?;
        Ok(self)
    }

    /// The names of the jobs.
    pub fn job_names(&self) -> Vec<String> {
        self.jobs.iter().map(|job| job.name.clone()).collect()
    }

    /// Whether the configuration has no job and no alerting settings.
    pub fn is_empty(&self) -> bool {
        self.jobs.is_empty() && self.alerting.is_empty()
    }

    /// Returns an equivalent single file, with secrets and without unrelated sections. The text is empty if the
    /// configuration is empty.
    pub fn text(&self) -> String {
        let mut out = String::new();
        if self.is_empty() {
            return out;
        }
        let indented = |text: &str| text.trim_end().replace('\n', "\n  ");
        for (key, text) in [("global", &self.global_text), ("alerting", &self.alerting.text.0)] {
            if !text.is_empty() {
                out.push_str(&format!("{key}:\n  {}\n", indented(text)));
            }
        }
        if !self.jobs.is_empty() {
            out.push_str("scrape_configs:\n");
        }
        out.extend(self.jobs.iter().map(|job| format!("- {}\n", indented(&job.text))));
        out
    }

    fn read_global(&mut self, mut fields: Fields<'_>, reading: &Reading) {
        self.global = Settings::default().read(&mut fields);
        let mut external = LabelsBuilder::new();
        for (name, value) in fields.map("external_labels") {
            // These labels can't be external labels, because they identify a series and its target.
            if ["job", "instance", "__name__", ""].contains(&&*name) {
                fields.error(format!(
                    "`external_labels`: {name:?} can't be job, instance or __name__"
                ));
            }
            external.set(&name, &self.expand(&name, &value, &fields, reading));
        }
        let mut stored = fields.node.clone();
        rewrite(&mut stored, &mut Vec::new(), &mut |keys, _, text| match keys {
            [key, name] if key == "external_labels" => {
                variables::escape(external.get(name).unwrap_or_default())
            }
            _ => text.to_owned(),
        });
        self.global_text = plain_text(&stored);
        self.global.external_labels = external.build();
        self.alerting.external_labels = self.global.external_labels.clone();
        self.ignore_failure_log(&mut fields);
        for (key, why) in OTHER_GLOBALS {
            self.ignore(&mut fields, key, why);
        }
        fields.finish();
    }

    /// Returns the value of an external label with its variables expanded.
    fn expand(&mut self, label: &str, value: &str, global: &Fields<'_>, reading: &Reading) -> String {
        let about = |what: &str| format!("`external_labels`: {label:?}: {what}");
        let expanded = variables::expand(value, |name| {
            self.has_variables = true;
            let Some(environment) = reading.environment else {
                global.error(about(
                    "nodes replace no variables; `quorate scrape apply FILE` does, and $$ stands for $",
                ));
                return String::new();
            };
            environment(name)
                .filter(|value| !value.is_empty())
                .unwrap_or_else(|| {
                    self.warnings.push(Diagnostic {
                        line: global.node.line,
                        column: global.node.column,
                        what: about(&format!(
                            "the variable {name} isn't set here, and counts as empty"
                        )),
                    });
                    String::new()
                })
        });
        expanded
            .map_err(|error| global.error(about(&error.to_string())))
            .unwrap_or_default()
    }

    fn read_jobs(&mut self, mut file: Fields<'_>, reading: &Reading) {
        let diagnostics = file.diagnostics();
        for node in file.list("scrape_configs") {
            refuse_masks(node, diagnostics);
            let mut fields = Fields::of(node, diagnostics);
            self.ignore_failure_log(&mut fields);
            let job = Job::read(fields, &self.global, reading);
            if self.jobs.iter().any(|known| known.name == job.name) {
                diagnostics.at(node, format!("there is a job named {:?} already", job.name));
            }
            self.warnings.extend(Source::warnings(&job.sources));
            self.jobs.push(Arc::new(job));
        }
        file.finish();
    }

    fn ignore_failure_log(&mut self, fields: &mut Fields<'_>) {
        self.ignore(fields, "scrape_failure_log_file", "failures are in the log");
    }

    fn ignore(&mut self, fields: &mut Fields<'_>, key: &str, why: &str) {
        let is_empty = |node: &Node| matches!(&node.value, Value::Sequence(items) if items.is_empty());
        let given = fields.take(key).filter(|node| !is_empty(node));
        self.warnings.extend(given.map(|node| Diagnostic {
            line: node.line,
            column: node.column,
            what: format!("`{key}` is ignored: {why}"),
        }));
    }
}

/// Reports each `<secret>` as an error. `quorate scrape show` prints it in place of secrets, and that output must not
/// be applied unchanged.
fn refuse_masks(node: &Node, diagnostics: &Diagnostics) {
    rewrite(&mut node.clone(), &mut Vec::new(), &mut |_, node, text| {
        if text.contains(MASK) {
            diagnostics.at(
                node,
                format!("{MASK} only hides a secret; write the secret itself"),
            );
        }
        String::new()
    });
}

/// Returns `value` as it may be shown: `<secret>` if the key is known to hold a secret and the value isn't empty, and
/// unchanged otherwise.
pub fn shown<'a>(key: &str, value: &'a str) -> &'a str {
    let is_secret = SECRET_KEYS.iter().any(|secret| secret.eq_ignore_ascii_case(key));
    if is_secret && !value.is_empty() {
        MASK
    } else {
        value
    }
}

/// Returns a configuration's text with `<secret>` in the place of passwords, tokens and keys. Returns an empty text if
/// the configuration isn't valid YAML.
pub fn hide_secrets(text: &str) -> String {
    let Some(mut root) = Node::parse(text)
        .ok()
        .filter(|root| !matches!(root.value, Value::Null))
    else {
        return String::new();
    };
    rewrite(&mut root, &mut Vec::new(), &mut |keys, _, text| {
        let text = keys
            .iter()
            .fold(text, |text, key| shown(key.trim_start_matches("__param_"), text));
        let is_url = text.contains("://") || keys.last().is_some_and(|key| key.ends_with("server"));
        if is_url {
            MaskedUrl::new(text).to_string()
        } else {
            text.to_owned()
        }
    });
    quorate_yaml::write(&root, &|_| None)
}
