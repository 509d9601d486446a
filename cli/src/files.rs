//! Files of Prometheus and Alertmanager: rules and who is told of alerts.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use quorate_alerting::Mistake;
use quorate_alerting::notify::{NotifyConfig, TemplateFile};
use quorate_alerting::rules::{Reading, RuleGroup, read_rules};
use quorate_api::{NotifySource, WatchRequest};
use quorate_config::Config;

/// The groups of a rule file. An error names every mistake with its line.
pub fn read_rule_file(file: &Path, reading: Reading) -> anyhow::Result<Vec<RuleGroup>> {
    let text = quorate_config::read_file(file)?;
    read_rules(&text, reading).map_err(|mistakes| wrong(file, &mistakes))
}

/// The configuration in a file with the templates that it names, checked.
pub fn read_notify_file(file: &Path) -> anyhow::Result<(String, Vec<TemplateFile>, NotifyConfig)> {
    let text = quorate_config::read_file(file)?;
    let config = NotifyConfig::read(&text, &[]).map_err(|mistakes| wrong(file, &mistakes))?;
    let folder = file.parent().unwrap_or(Path::new("."));
    let mut templates = Vec::new();
    for pattern in &config.template_patterns {
        // As in Alertmanager, a pattern may match nothing.
        for path in matching(&folder.join(pattern)).unwrap_or_default() {
            if path.exists() {
                templates.push(TemplateFile {
                    text: quorate_config::read_file(&path)?,
                    name: name_of(&path),
                });
            }
        }
    }
    let config = NotifyConfig::read(&text, &templates).map_err(|mistakes| wrong(file, &mistakes))?;
    Ok((text, templates, config))
}

/// Rules and receivers that a new cluster begins with.
pub fn seed(config: &Config) -> anyhow::Result<Vec<WatchRequest>> {
    let mut seed = Vec::new();
    if let Some(file) = &config.alerting.notify_file {
        let (text, templates, _) = read_notify_file(file)?;
        seed.push(WatchRequest::PutConfig(NotifySource { text, templates }));
    }
    let reading = Reading {
        features: config.query_features(),
        ignores_unknown_keys: false,
    };
    let pattern = config.alerting.rule_files.as_deref();
    for file in pattern.map(matching).transpose()?.unwrap_or_default() {
        seed.push(WatchRequest::ReplaceRules {
            namespace: name_of(&file),
            groups: read_rule_file(&file, reading)?,
        });
    }
    Ok(seed)
}

/// The files that a pattern names, whose last part may have `*` and `?`.
pub fn matching(pattern: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let name = name_of(pattern);
    if !name.contains(['*', '?']) {
        return Ok(vec![pattern.to_owned()]);
    }
    let folder = pattern.parent().unwrap_or(Path::new("."));
    let entries = std::fs::read_dir(folder).with_context(|| format!("can't list {}", folder.display()))?;
    let mut found = Vec::new();
    for entry in entries {
        let path = entry?.path();
        let own = name_of(&path);
        if is_like(name.as_bytes(), own.as_bytes()) {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

fn is_like(pattern: &[u8], name: &[u8]) -> bool {
    match (pattern.split_first(), name.split_first()) {
        (None, None) => true,
        (Some((b'*', rest)), _) => {
            is_like(rest, name) || name.split_first().is_some_and(|(_, name)| is_like(pattern, name))
        }
        (Some((b'?', pattern)), Some((_, name))) => is_like(pattern, name),
        (Some((expected, pattern)), Some((found, name))) => expected == found && is_like(pattern, name),
        _ => false,
    }
}

/// A file's name without its folder.
pub fn name_of(path: &Path) -> String {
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

    #[test]
    fn patterns_match_as_in_a_shell() {
        for (pattern, name, matches) in [
            ("*.yml", "a.yml", true),
            ("*.yml", "a.yaml", false),
            ("a?c*", "abcde", true),
            ("a?c*", "ac", false),
            ("*", "", true),
        ] {
            assert_eq!(
                is_like(pattern.as_bytes(), name.as_bytes()),
                matches,
                "{pattern} {name}"
            );
        }
    }
}
