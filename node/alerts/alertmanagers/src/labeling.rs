//! External labels and `alert_relabel_configs`.

use std::collections::BTreeMap;

use quorate_relabel::Relabelling;
use quorate_ruler_api::AlertLabeling;
use quorate_scrape_discovery::AlertingConfig;
use quorate_series::{Labels, LabelsBuilder};

/// The settings of a tenant.
pub(crate) struct Settings {
    pub config: AlertingConfig,
    external_labels: BTreeMap<String, String>,
}

impl Settings {
    pub(crate) fn new(config: &AlertingConfig) -> Settings {
        let labels = config.external_labels.iter();
        Settings {
            config: config.clone(),
            external_labels: labels.map(|(name, value)| (name.into(), value.into())).collect(),
        }
    }

    pub(crate) fn changes_labels(&self) -> bool {
        !self.external_labels.is_empty() || !self.config.relabelling.is_empty()
    }
}

impl AlertLabeling for Settings {
    fn external_labels(&self) -> &BTreeMap<String, String> {
        &self.external_labels
    }

    fn apply(&self, labels: &Labels) -> Option<Labels> {
        relabel(labels, &self.config.external_labels, &self.config.relabelling)
    }
}

/// Adds the external labels that an alert lacks, and then relabels it. Returns `None` if relabelling drops the alert or
/// removes all its labels, because Alertmanager refuses an alert without labels.
pub(crate) fn relabel(labels: &Labels, external: &Labels, relabelling: &Relabelling) -> Option<Labels> {
    if external.is_empty() && relabelling.is_empty() {
        return Some(labels.clone());
    }
    let mut builder = LabelsBuilder::from(labels);
    for (name, value) in external {
        if builder.get(name).is_none() {
            builder.set(name, value);
        }
    }
    let kept = relabelling.apply(&mut builder).then(|| builder.build());
    kept.filter(|labels| !labels.is_empty())
}
