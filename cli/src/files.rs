//! Files of Prometheus and Alertmanager: rules and who is told of alerts.

use std::collections::BTreeSet;
use std::path::Path;

use quorate_alerting::Mistake;
use quorate_alerting::notify::{NotifyConfig, TemplateFile};
use quorate_alerting::rules::Reading;
use quorate_api::{NotifySource, WatchRequest};
use quorate_config::Config;

use crate::patterns::matching;
use crate::rules::sources::{Naming, RuleSet};

/// Alertmanager's configuration file, checked.
pub(crate) struct NotifyFile {
    /// Its text, and the templates that it names in the order in which they are defined.
    pub(crate) source: NotifySource,
    pub(crate) config: NotifyConfig,
    /// What has no effect in it.
    pub(crate) warnings: Vec<String>,
}

/// The configuration in a file with the templates that it names.
pub(crate) fn read_notify_file(file: &Path) -> anyhow::Result<NotifyFile> {
    let text = quorate_config::read_file(file)?;
    let config = NotifyConfig::read_stored(&text, &[]).map_err(|mistakes| wrong(file, &mistakes))?;
    let folder = file.parent().unwrap_or(Path::new("."));
    let (mut paths, mut warnings) = (Vec::new(), Vec::new());
    for pattern in &config.template_patterns {
        let mut found = matching(folder, Path::new(pattern))?;
        found.retain(|path| path.exists() && !path.is_dir());
        // As in Alertmanager, this is no mistake.
        if found.is_empty() {
            warnings.push(format!("{}: no template file matches {pattern}", file.display()));
        }
        paths.extend(found);
    }
    // In Go, the name of a file stands for the last one that has it.
    let mut names = BTreeSet::new();
    let mut templates = Vec::new();
    for path in paths.iter().rev() {
        let below = path.strip_prefix(folder).unwrap_or(path);
        let candidates = [name_of(path), below.display().to_string()];
        if let Some(name) = candidates.into_iter().find(|name| names.insert(name.clone())) {
            let text = quorate_config::read_file(path)?;
            templates.push(TemplateFile { name, text });
        }
    }
    templates.reverse();
    let config = NotifyConfig::read(&text, &templates).map_err(|mistakes| wrong(file, &mistakes))?;
    warnings.extend(
        config
            .warnings
            .iter()
            .map(|warning| format!("{}:{warning}", file.display())),
    );
    Ok(NotifyFile {
        source: NotifySource { text, templates },
        config,
        warnings,
    })
}

/// Rules and receivers that a new cluster begins with. Warnings go to the log.
pub fn seed(config: &Config) -> anyhow::Result<Vec<WatchRequest>> {
    let (seed, warnings) = read_seed(config)?;
    for warning in warnings {
        tracing::warn!(
            warning,
            "a part of the rules or receivers to begin with has no effect"
        );
    }
    Ok(seed)
}

/// What [`seed`] gives, and the warnings.
pub(crate) fn read_seed(config: &Config) -> anyhow::Result<(Vec<WatchRequest>, Vec<String>)> {
    let (mut seed, mut warnings) = (Vec::new(), Vec::new());
    if let Some(file) = &config.alerting.notify_file {
        let file = read_notify_file(file)?;
        seed.push(WatchRequest::PutConfig(file.source));
        warnings.extend(file.warnings);
    }
    if let Some(path) = &config.alerting.rule_files {
        let reading = Reading {
            features: config.query_features(),
            ignores_unknown_keys: false,
        };
        let rules = RuleSet::read(std::slice::from_ref(path), &Naming::default(), reading).checked()?;
        if !rules.namespaces.is_empty() {
            let namespaces = rules.namespaces.into_iter();
            seed.push(WatchRequest::ApplyRules {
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

/// A file's name without its folder.
pub(crate) fn name_of(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

pub(crate) fn wrong(file: &Path, mistakes: &[Mistake]) -> anyhow::Error {
    let told = mistakes
        .iter()
        .map(|mistake| format!("{}:{mistake}", file.display()));
    anyhow::anyhow!(told.collect::<Vec<_>>().join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(folder: &Path, name: &str, text: &str) {
        let path = folder.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    #[test]
    fn templates_of_one_name_are_all_kept_in_the_order_of_their_patterns() {
        let tmp = tempfile::tempdir().unwrap();
        for name in ["z.tmpl", "texts/chat/a.tmpl", "texts/mail/a.tmpl"] {
            put(tmp.path(), name, "");
        }
        let text =
            "templates: [z.tmpl, 'texts/*/*.tmpl', 'none/*']\nroute: {receiver: a}\nreceivers: [{name: a}]";
        put(tmp.path(), "am.yml", text);
        let file = read_notify_file(&tmp.path().join("am.yml")).unwrap();
        let names: Vec<&str> = file
            .source
            .templates
            .iter()
            .map(|file| file.name.as_str())
            .collect();
        assert_eq!(names, ["z.tmpl", "texts/chat/a.tmpl", "a.tmpl"]);
        assert!(file.warnings[0].ends_with("no template file matches none/*"));
    }

    #[test]
    fn a_new_cluster_begins_with_all_files_of_one_name() {
        let tmp = tempfile::tempdir().unwrap();
        for name in ["db/alerts.yml", "web/alerts.yml"] {
            put(tmp.path(), name, "groups: [{name: g}]");
        }
        let mut config = Config::default();
        config.alerting.rule_files = Some(tmp.path().join("*/alerts.yml"));
        let seed = seed(&config).unwrap();
        let [WatchRequest::ApplyRules { namespaces, .. }] = seed.as_slice() else {
            panic!("{seed:?}")
        };
        assert_eq!(
            namespaces.keys().collect::<Vec<_>>(),
            ["db/alerts.yml", "web/alerts.yml"]
        );
    }
}
