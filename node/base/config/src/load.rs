//! Merges the file, the environment and the flags, and collects every error with its location.

use std::collections::BTreeMap;

use super::check;
use super::diagnostic::{Diagnostic, Origin};
use super::setting::{Item, Problem, Visit};
use crate::sections::Config;
use quorate_sorting::Order as _;
use quorate_yaml::{Node, Value};

/// Gives the value of an environment variable.
pub type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Where values come from, besides the defaults.
#[derive(Default)]
pub struct Sources<'a> {
    /// Name and text of the configuration file.
    pub file: Option<(&'a str, &'a str)>,
    /// Looks up an environment variable.
    pub environment: Option<Environment<'a>>,
    /// The values of the flags that were given, indexed by their configuration keys, such as `write.balance`.
    pub flags: BTreeMap<String, String>,
}

/// A configuration and where its values were given.
#[derive(Debug, Clone, PartialEq)]
pub struct Loaded {
    /// The values.
    pub config: Config,
    /// Where each key's value was given. A key without an entry has its default.
    pub origins: BTreeMap<String, Origin>,
    /// Settings that are valid, but probably not intended.
    pub warnings: Vec<Diagnostic>,
}

/// The flag of a key: `write.balance` is `--write-balance`.
pub fn flag(key: &str) -> String {
    format!("--{}", key.replace(['.', '_'], "-"))
}

/// The environment variable of a key: `write.balance` is `QUORATE_WRITE_BALANCE`.
pub fn environment_variable(key: &str) -> String {
    format!("QUORATE_{}", key.replace('.', "_").to_ascii_uppercase())
}

/// Reads a configuration. A failure has at least one error. The errors are sorted by the source of their values, and
/// errors in the file are sorted by their position.
pub fn load(sources: &Sources<'_>) -> Result<Loaded, Vec<Diagnostic>> {
    load_keys(sources, "")
}

/// Like `load`, but only the keys that begin with `prefix` have to be valid.
pub(super) fn load_keys(sources: &Sources<'_>, prefix: &str) -> Result<Loaded, Vec<Diagnostic>> {
    let mut loader = Loader::default();
    let mut config = Config::default();
    if let Some((name, text)) = sources.file {
        loader.file(name, text, &mut config);
    }
    loader.text_sources(sources, &mut config);
    let findings = if loader.unreadable {
        check::Findings::default()
    } else {
        check::check(&config, &loader.origins, &loader.bad)
    };
    loader.errors.extend(findings.errors);
    loader
        .errors
        .retain(|error| error.key.is_empty() || error.key.starts_with(prefix));
    if loader.errors.is_empty() {
        Ok(Loaded {
            config,
            origins: loader.origins,
            warnings: findings.warnings,
        })
    } else {
        loader.errors.order();
        loader.errors.dedup();
        Err(loader.errors)
    }
}

#[derive(Default)]
struct Loader {
    origins: BTreeMap<String, Origin>,
    /// Keys whose given value can't be read; checks that depend on them are skipped.
    bad: Vec<String>,
    /// Whether the file is invalid YAML, in which case no check can run.
    unreadable: bool,
    errors: Vec<Diagnostic>,
}

/// A value in the file that is not yet assigned to a key.
struct Given<'a> {
    origin: Origin,
    node: &'a Node,
}

impl Loader {
    fn file(&mut self, name: &str, text: &str, config: &mut Config) {
        let root = match Node::parse(text) {
            Ok(root) => root,
            Err(error) => {
                self.unreadable = true;
                let origin = Origin::File {
                    file: name.into(),
                    line: error.line,
                    column: error.column,
                };
                self.errors.push(Diagnostic {
                    origin,
                    key: String::new(),
                    message: error.message,
                });
                return;
            }
        };
        let mut given = BTreeMap::new();
        self.flatten(name, "", &root, &sections(), &mut given);
        config.visit("", &[], &mut |Item { path, setting, .. }| {
            let Some((setting, Given { origin, node })) = setting.zip(given.remove(path)) else {
                return;
            };
            let mut problems = Vec::new();
            setting.set_node(node, &mut problems);
            if !problems.is_empty() {
                self.bad.push(path.to_string());
            }
            for Problem {
                path: below,
                line,
                column,
                message,
            } in problems
            {
                let origin = Origin::File {
                    file: name.into(),
                    line,
                    column,
                };
                self.errors.push(Diagnostic {
                    origin,
                    key: format!("{path}{below}"),
                    message,
                });
            }
            self.origins.insert(path.to_string(), origin);
        });
        for (key, Given { origin, .. }) in given {
            let message = unknown_key(&key);
            self.errors.push(Diagnostic { origin, key, message });
        }
    }

    /// Collects the values of the YAML document into `given`, indexed by their full keys, such as `write.balance`.
    /// Recurses into the keys that are sections.
    fn flatten<'a>(
        &mut self,
        file: &str,
        path: &str,
        node: &'a Node,
        sections: &[String],
        given: &mut BTreeMap<String, Given<'a>>,
    ) {
        let entries = match &node.value {
            Value::Mapping(entries) => entries,
            Value::Null => return,
            _ => {
                let origin = Origin::File {
                    file: file.into(),
                    line: node.line,
                    column: node.column,
                };
                let message = format!("expected a mapping of keys, found {}", node.kind());
                self.errors.push(Diagnostic {
                    origin,
                    key: path.to_string(),
                    message,
                });
                return;
            }
        };
        let mut seen: BTreeMap<&str, u64> = BTreeMap::new();
        for (key, value) in entries {
            let below = match path {
                "" => key.name.clone(),
                _ => format!("{path}.{}", key.name),
            };
            let origin = Origin::File {
                file: file.into(),
                line: key.line,
                column: key.column,
            };
            if let Some(line) = seen.insert(&key.name, key.line) {
                let message = format!("expected once, found again after line {line}");
                self.errors.push(Diagnostic {
                    origin,
                    key: below,
                    message,
                });
            } else if sections.contains(&below) {
                self.flatten(file, &below, value, sections, given);
            } else {
                given.insert(below, Given { origin, node: value });
            }
        }
    }

    /// Applies the environment variables, and then the flags, which override them.
    fn text_sources(&mut self, sources: &Sources<'_>, config: &mut Config) {
        config.visit("", &[], &mut |Item { path, setting, .. }| {
            let Some(setting) = setting else { return };
            let variable = environment_variable(path);
            let from_flag = sources
                .flags
                .get(path)
                .map(|text| (Origin::Flag(flag(path)), text.clone()));
            let from_environment = || {
                let text = sources.environment.and_then(|lookup| lookup(&variable))?;
                Some((Origin::Environment(variable.clone()), text))
            };
            let Some((origin, text)) = from_flag.or_else(from_environment) else {
                return;
            };
            match setting.set(&text) {
                Ok(()) => self.bad.retain(|bad| bad != path),
                Err(message) => {
                    self.bad.push(path.to_string());
                    self.errors.push(Diagnostic {
                        origin: origin.clone(),
                        key: path.to_string(),
                        message,
                    });
                }
            }
            self.origins.insert(path.to_string(), origin);
        });
    }
}

/// The paths of all sections but the root.
fn sections() -> Vec<String> {
    let mut sections = Vec::new();
    Config::default().visit("", &[], &mut |item| {
        if item.setting.is_none() && !item.path.is_empty() {
            sections.push(item.path.to_string());
        }
    });
    sections
}

/// The paths of all keys that hold a value.
pub(super) fn keys() -> Vec<String> {
    let mut keys = Vec::new();
    Config::default().visit("", &[], &mut |item| {
        if item.setting.is_some() {
            keys.push(item.path.to_string());
        }
    });
    keys
}

/// If `key` is a top-level key in a file of Prometheus or Alertmanager, returns the command that takes such a file.
fn command_for_foreign_key(key: &str) -> Option<&'static str> {
    match key {
        "scrape_configs" | "scrape_config_files" => Some("quorate scrape apply FILE"),
        "rule_files" | "groups" => Some("quorate rules apply FILE"),
        "route" | "receivers" | "inhibit_rules" => Some("quorate alerts config apply FILE"),
        _ => None,
    }
}

fn unknown_key(key: &str) -> String {
    if let Some(command) = command_for_foreign_key(key) {
        return format!(
            "unknown key, because this is no configuration of a node; start the node without this file, and then run `{command}`"
        );
    }
    if key == "global" {
        return "unknown key, which belongs in a file of Prometheus or Alertmanager".to_owned();
    }
    let section = key.rsplit_once('.').map_or("", |(section, _)| section);
    let siblings: Vec<String> = keys()
        .into_iter()
        .chain(sections())
        .filter(|known| known.rsplit_once('.').map_or("", |(section, _)| section) == section)
        .collect();
    let nearest = siblings.iter().min_by_key(|known| edits(known, key));
    match nearest.filter(|known| edits(known, key) <= 1 + key.len() / 4) {
        Some(known) => format!("unknown key, expected perhaps {known}"),
        None => format!("unknown key, expected one of {}", siblings.join(", ")),
    }
}

/// Returns the Levenshtein distance in bytes. Both arguments are configuration keys, so they are short.
fn edits(left: &str, right: &str) -> usize {
    let mut row: Vec<usize> = (0..=right.len()).collect();
    for (above, from) in left.bytes().enumerate() {
        let mut diagonal = above;
        let mut before = above + 1;
        for (cell, to) in row.iter_mut().skip(1).zip(right.bytes()) {
            let replaced = diagonal + usize::from(from != to);
            diagonal = *cell;
            before = replaced.min(*cell + 1).min(before + 1);
            *cell = before;
        }
        if let Some(first) = row.first_mut() {
            *first = above + 1;
        }
    }
    row.last().copied().unwrap_or(left.len())
}
