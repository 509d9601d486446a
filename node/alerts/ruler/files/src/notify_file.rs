//! Reads Alertmanager's configuration with its templates, and formats the diagnostics of files.

use std::collections::BTreeSet;
use std::path::Path;

use quorate_alerting::notify::{NotifyConfig, TemplateFile};
use quorate_config::file_errors;
use quorate_config::patterns::matching;
use quorate_ruler_api::NotifySource;
use quorate_runtime::{Clock as _, SystemClock};

/// An Alertmanager configuration file that has been read and validated.
pub struct NotifyFile {
    /// The text of the file, and the templates that it names, in the order in which they are defined.
    pub source: NotifySource,
    /// The parsed configuration.
    pub config: NotifyConfig,
    /// Warnings about settings that have no effect.
    pub warnings: Vec<String>,
}

/// Reads and checks the configuration in a file, with the templates that it names.
pub fn read_notify_file(file: &Path) -> anyhow::Result<NotifyFile> {
    let text = quorate_config::read_file(file)?;
    let config =
        NotifyConfig::read_stored(&text, &[]).map_err(|diagnostics| file_errors(file, &diagnostics))?;
    let folder = file.parent().unwrap_or(Path::new("."));
    let mut paths = Vec::new();
    let mut warnings = Vec::new();
    for pattern in &config.template_patterns {
        let mut found = matching(folder, Path::new(pattern))?;
        found.retain(|path| path.exists() && !path.is_dir());
        // As in Alertmanager, a pattern that matches no template file is not an error.
        if found.is_empty() {
            warnings.push(format!("{}: no template file matches {pattern}", file.display()));
        }
        paths.extend(found);
    }
    // In Go, a template file name refers to the last file with that name. So the last file keeps the plain name, and
    // earlier ones are named by their paths.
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
    let config =
        NotifyConfig::read(&text, &templates).map_err(|diagnostics| file_errors(file, &diagnostics))?;
    warnings.extend(
        config
            .warnings_at(SystemClock.now_ms())
            .iter()
            .map(|warning| format!("{}:{warning}", file.display())),
    );
    Ok(NotifyFile {
        source: NotifySource { text, templates },
        config,
        warnings,
    })
}

/// A file's name without its folder.
pub(crate) fn name_of(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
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
}
