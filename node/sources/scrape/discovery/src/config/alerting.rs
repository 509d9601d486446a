//! The section `alerting`: how alerts are relabelled, and which Alertmanagers get them.

use std::sync::Arc;
use std::time::Duration;

use quorate_relabel::Relabelling;
use quorate_series::Labels;
use quorate_yaml::{Diagnostic, Fields};

use crate::discovery::Source;
use crate::http_client::HttpClient;
use crate::keys::{Keys as _, Reading, duration, plain_text};

/// What is shown in place of a secret.
pub(super) const MASK: &str = "<secret>";

/// Prometheus's default of `timeout`.
const TIMEOUT_MS: i64 = 10_000;

/// The alerting settings of a configuration.
#[derive(Debug, Default, Clone)]
pub struct AlertingConfig {
    /// The external labels, from `global`.
    pub external_labels: Labels,
    /// `alert_relabel_configs`.
    pub relabelling: Arc<Relabelling>,
    /// `alertmanagers`, without repeated entries.
    pub sets: Vec<Arc<AlertmanagerSet>>,
    /// The text of the section, with its secrets. It is empty if the section has no Alertmanagers and no relabelling.
    pub(super) text: SecretText,
}

/// Normalised YAML with secrets. Two sections with equal texts are equivalent.
#[derive(Default, Clone, PartialEq, Eq)]
pub(super) struct SecretText(pub String);

impl std::fmt::Debug for SecretText {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(MASK)
    }
}

impl PartialEq for AlertingConfig {
    fn eq(&self, other: &AlertingConfig) -> bool {
        self.text == other.text && self.external_labels == other.external_labels
    }
}

impl AlertingConfig {
    /// Whether these settings have no effect: alerts keep their labels and go to no Alertmanager.
    pub fn is_empty(&self) -> bool {
        self.external_labels.is_empty() && self.text.0.is_empty()
    }

    pub(super) fn read(
        mut fields: Fields<'_>,
        external_labels: Labels,
        reading: &Reading,
        warnings: &mut Vec<Diagnostic>,
    ) -> AlertingConfig {
        let mut config = AlertingConfig {
            external_labels,
            relabelling: Arc::new(Relabelling::read(&mut fields, "alert_relabel_configs")),
            ..AlertingConfig::default()
        };
        for node in fields.list("alertmanagers") {
            let mut entry = Fields::of(node, fields.diagnostics());
            if let Some(why) = unsupported(&mut entry) {
                warnings.push(Diagnostic {
                    line: node.line,
                    column: node.column,
                    what: format!("this entry of `alertmanagers` is skipped and gets no alerts: {why}"),
                });
                continue;
            }
            let set = Arc::new(AlertmanagerSet::read(entry, reading));
            warnings.extend(Source::warnings(&set.sources));
            if !config.sets.contains(&set) {
                config.sets.push(set);
            }
        }
        if !config.sets.is_empty() || !config.relabelling.is_empty() {
            config.text = SecretText(plain_text(fields.node));
        }
        fields.finish();
        config
    }
}

/// One entry of `alertmanagers`: Alertmanagers that share their discovery and HTTP settings.
pub struct AlertmanagerSet {
    /// The entry's own `alert_relabel_configs`, which run after those of the section.
    pub alert_relabelling: Relabelling,
    text: SecretText,
    pub(crate) scheme: &'static str,
    /// The URL path to which alerts are posted.
    pub(crate) path: String,
    pub(crate) timeout: Duration,
    pub(crate) relabelling: Relabelling,
    pub(crate) http: HttpClient,
    pub(crate) sources: Vec<Arc<Source>>,
}

impl std::fmt::Debug for AlertmanagerSet {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("AlertmanagerSet")
    }
}

impl PartialEq for AlertmanagerSet {
    fn eq(&self, other: &AlertmanagerSet) -> bool {
        self.text == other.text
    }
}

impl AlertmanagerSet {
    fn read(mut fields: Fields<'_>, reading: &Reading) -> AlertmanagerSet {
        let relabelling = Relabelling::read(&mut fields, "relabel_configs");
        let set = AlertmanagerSet {
            alert_relabelling: Relabelling::read(&mut fields, "alert_relabel_configs"),
            text: SecretText(plain_text(fields.node)),
            scheme: fields.one_of("scheme", &["http", "https"]).unwrap_or("http"),
            path: alerts_path(&fields.text("path_prefix")),
            timeout: duration(fields.duration_ms("timeout").unwrap_or(TIMEOUT_MS)),
            http: HttpClient::read(&mut fields, reading),
            sources: Source::read_all(&mut fields, reading, relabelling.is_empty()),
            relabelling,
        };
        Source::refuse_rest(fields);
        set
    }
}

/// Returns the reason if an entry is unsupported in Quorate although some version of Prometheus accepts it.
fn unsupported(entry: &mut Fields<'_>) -> Option<&'static str> {
    if entry.one_of("api_version", &["v1", "v2"]) == Some("v1") {
        return Some("`api_version: v1` is not supported; write v2, which Alertmanager has since 0.16");
    }
    entry
        .section("sigv4")
        .map(|_| "`sigv4` is not supported; send through a proxy that signs requests")
}

/// Returns the path that alerts are posted to, cleaned as in Prometheus: it has no empty parts, no `.` and no `..`.
fn alerts_path(prefix: &str) -> String {
    let mut parts = Vec::new();
    for part in prefix.split('/') {
        match part {
            "" | "." => {}
            ".." => _ = parts.pop(),
            _ => parts.push(part),
        }
    }
    parts.push("api/v2/alerts");
    format!("/{}", parts.join("/"))
}
