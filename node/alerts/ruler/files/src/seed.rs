//! The rules and receivers that a new cluster begins with.

use quorate_alerting::rules::Reading;
use quorate_alerting::rules::slo::retention_warning;
use quorate_api::RETENTION;
use quorate_config::Config;
use quorate_ruler_api::RulerRequest;

use crate::notify_file::read_notify_file;
use crate::rule_files::{Naming, RuleSet};

/// Returns the requests for the rules and receivers that a new cluster begins with. Warnings go to the log.
pub fn seed(config: &Config) -> anyhow::Result<Vec<RulerRequest>> {
    let (seed, warnings) = read_seed(config)?;
    for warning in warnings {
        tracing::warn!(
            warning,
            "a part of the rules or receivers to begin with has no effect"
        );
    }
    Ok(seed)
}

/// Like [`seed`], but returns the warnings instead of logging them.
pub fn read_seed(config: &Config) -> anyhow::Result<(Vec<RulerRequest>, Vec<String>)> {
    let mut seed = Vec::new();
    let mut warnings = Vec::new();
    if let Some(file) = &config.alerting.notify_file {
        let file = read_notify_file(file)?;
        seed.push(RulerRequest::PutConfig(file.source));
        warnings.extend(file.warnings);
    }
    if let Some(path) = &config.alerting.rule_files {
        let reading = Reading {
            features: config.query_features(),
            ignores_unknown_keys: false,
            language: None,
        };
        let rules = RuleSet::read(std::slice::from_ref(path), &Naming::default(), reading).checked()?;
        let windows = rules.slos.iter().map(|(_, slo)| (slo.id.as_str(), slo.window_ms));
        let retention_ms = i64::try_from(config.limits.get(&RETENTION)).unwrap_or(i64::MAX);
        warnings.extend(retention_warning(windows, retention_ms));
        if !rules.namespaces.is_empty() {
            let namespaces = rules.namespaces.into_iter();
            seed.push(RulerRequest::ApplyRules {
                namespaces: namespaces
                    .map(|(name, namespace)| (name, namespace.groups))
                    .collect(),
                prune: false,
            });
        }
        warnings.extend(rules.warnings.into_iter().chain(rules.empty));
    }
    Ok((seed, warnings))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_cluster_begins_with_the_rules_of_slos() {
        let tmp = tempfile::tempdir().unwrap();
        let slos = "slos: [{name: shop, errors: a, total: b, target: 99}]";
        std::fs::write(tmp.path().join("slos.yml"), slos).unwrap();
        let mut config = Config::default();
        config.alerting.rule_files = Some(tmp.path().to_owned());
        let (seed, warnings) = read_seed(&config).unwrap();
        let [RulerRequest::ApplyRules { namespaces, .. }] = seed.as_slice() else {
            panic!("{seed:?}")
        };
        assert_eq!(namespaces["slos.yml"][0].name, "slo-burn-shop");
        assert!(warnings[0].contains("samples are kept for 15d"), "{warnings:?}");
    }

    #[test]
    fn a_new_cluster_begins_with_all_files_of_one_name() {
        let tmp = tempfile::tempdir().unwrap();
        for name in ["db/alerts.yml", "web/alerts.yml"] {
            let path = tmp.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "groups: [{name: g}]").unwrap();
        }
        let mut config = Config::default();
        config.alerting.rule_files = Some(tmp.path().join("*/alerts.yml"));
        let seed = seed(&config).unwrap();
        let [RulerRequest::ApplyRules { namespaces, .. }] = seed.as_slice() else {
            panic!("{seed:?}")
        };
        assert_eq!(
            namespaces.keys().collect::<Vec<_>>(),
            ["db/alerts.yml", "web/alerts.yml"]
        );
    }
}
