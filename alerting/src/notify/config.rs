//! Alertmanager's configuration file.

use std::collections::{BTreeMap, BTreeSet};

use quorate_query::parse::parse_duration;
use quorate_yaml::{Fields, Mistake, Mistakes, Node, Value};

use super::functions::NotifyFunctions;
use super::inhibit::InhibitRule;
use super::intervals::Interval;
use super::receivers::{Globals, Integration, is_secret};
use super::route::Routes;
use crate::template::Templates;

/// The templates that every configuration has.
const DEFAULT_TEMPLATES: &str = include_str!("default.tmpl");

/// Who is told of what, when, and in which words.
#[derive(Clone, Debug)]
pub struct NotifyConfig {
    /// The tree of routes.
    pub routes: Routes,
    /// The ways to tell each receiver.
    pub receivers: BTreeMap<String, Vec<Integration>>,
    /// Which alerts keep others quiet.
    pub inhibit_rules: Vec<InhibitRule>,
    /// Named parts of the time.
    pub intervals: BTreeMap<String, Vec<Interval>>,
    /// Templates by name.
    pub templates: Templates,
    /// Patterns of template files, as written.
    pub template_patterns: Vec<String>,
    /// After how long an alert counts as resolved that nobody repeats, milliseconds.
    pub resolve_timeout_ms: i64,
}

/// A template file that comes with a configuration.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct TemplateFile {
    /// Its name, for messages.
    pub name: String,
    /// Its content.
    pub text: String,
}

impl NotifyConfig {
    /// Reads a configuration and the template files that it names. The mistakes are all that are in them.
    pub fn read(text: &str, files: &[TemplateFile]) -> Result<NotifyConfig, Vec<Mistake>> {
        Mistakes::gather(text, |root, mistakes| {
            let mut fields = Fields::of(root, mistakes);
            let (globals, resolve_timeout_ms) = read_global(&mut fields);
            let mut no_route = root.clone();
            no_route.value = quorate_yaml::Value::Null;
            let config = NotifyConfig {
                receivers: read_receivers(&mut fields, &globals),
                inhibit_rules: {
                    let rules = fields.list("inhibit_rules").iter();
                    rules.map(|rule| InhibitRule::read(rule, mistakes)).collect()
                },
                intervals: read_intervals(&mut fields),
                template_patterns: {
                    let patterns = fields.texts("templates").into_iter();
                    patterns.map(|(_, pattern)| pattern.to_owned()).collect()
                },
                templates: read_templates(root, files, mistakes),
                routes: match fields.take("route") {
                    Some(route) => Routes::read(route, mistakes),
                    None => {
                        mistakes.at(root, "no route provided in config");
                        Routes::read(&no_route, &Mistakes::default())
                    }
                },
                resolve_timeout_ms,
            };
            // Of no use here, but no mistakes.
            fields.take("tracing");
            fields.take("event_recorder");
            config.check_names(root, mistakes);
            fields.finish();
            config
        })
    }

    fn check_names(&self, root: &Node, mistakes: &Mistakes) {
        let mut told = BTreeSet::new();
        for route in self.routes.iter() {
            if !route.receiver.is_empty() && !self.receivers.contains_key(&route.receiver) {
                told.insert(format!("undefined receiver {:?} used in route", route.receiver));
            }
            let intervals = route
                .mute_time_intervals
                .iter()
                .chain(&route.active_time_intervals);
            for name in intervals.filter(|name| !self.intervals.contains_key(*name)) {
                told.insert(format!("undefined time interval {name:?} used in route"));
            }
        }
        for what in told {
            mistakes.at(root, what);
        }
    }

    /// Receivers that routes use but that nothing can be sent to.
    pub fn unreachable(&self) -> Vec<String> {
        let used: BTreeSet<&str> = self.routes.iter().map(|route| route.receiver.as_str()).collect();
        let used = used.into_iter();
        let kinds = used.flat_map(|name| {
            let all = self.receivers.get(name).into_iter().flatten();
            let only_read = all.filter(|integration| integration.is_only_read());
            only_read.map(move |integration| {
                format!(
                    "receiver {name:?}: {}_configs can be read, but not sent to yet",
                    integration.kind()
                )
            })
        });
        kinds.collect()
    }
}

/// A configuration without its secrets, for people. What can't be read isn't shown.
pub fn mask_secrets(text: &str) -> String {
    match Node::parse(text) {
        Ok(root) if !text.trim().is_empty() => {
            quorate_yaml::write(&root, &|key| is_secret(key).then_some("<secret>"))
        }
        _ => String::new(),
    }
}

/// The first key of a configuration that makes nodes read a file of theirs.
pub fn file_key(text: &str) -> Option<String> {
    fn find(node: &Node, is_root: bool) -> Option<String> {
        match &node.value {
            Value::Sequence(items) => items.iter().find_map(|item| find(item, false)),
            Value::Mapping(entries) => entries.iter().find_map(|(key, value)| match key.name.as_str() {
                // Labels are keys there.
                "route" | "inhibit_rules" if is_root => None,
                name if name == "files" || name.ends_with("_file") => Some(name.to_owned()),
                _ => find(value, false),
            }),
            Value::Null | Value::Scalar(_) => None,
        }
    }
    find(&Node::parse(text).ok()?, true)
}

fn read_global(fields: &mut Fields<'_>) -> (Globals, i64) {
    let mistakes = fields.mistakes();
    let mut resolve_timeout_ms = 300_000;
    let Some(node) = fields.take("global") else {
        return (Globals::default(), resolve_timeout_ms);
    };
    let mut global = Fields::of(node, mistakes);
    let globals = Globals::read(&mut global);
    if let Some(text) = globals.text("resolve_timeout") {
        match parse_duration(text) {
            Ok(timeout_ms) => resolve_timeout_ms = timeout_ms,
            Err(error) => mistakes.at(node, format!("`resolve_timeout`: {error}")),
        }
    }
    global.finish();
    (globals, resolve_timeout_ms)
}

fn read_receivers(fields: &mut Fields<'_>, globals: &Globals) -> BTreeMap<String, Vec<Integration>> {
    let mistakes = fields.mistakes();
    let mut receivers = BTreeMap::new();
    for node in fields.list("receivers") {
        let mut receiver = Fields::of(node, mistakes);
        let name = receiver.text("name");
        receiver.map("labels");
        let integrations = Integration::read_all(&mut receiver, globals);
        receiver.finish();
        if name.is_empty() {
            mistakes.at(node, "missing name in receiver");
        }
        if receivers.insert(name.clone(), integrations).is_some() {
            mistakes.at(node, format!("notification config name {name:?} is not unique"));
        }
    }
    receivers
}

fn read_intervals(fields: &mut Fields<'_>) -> BTreeMap<String, Vec<Interval>> {
    let mistakes = fields.mistakes();
    let mut named = BTreeMap::new();
    for key in ["mute_time_intervals", "time_intervals"] {
        for node in fields.list(key) {
            let mut interval = Fields::of(node, mistakes);
            let name = interval.text("name");
            let parts = interval.list("time_intervals").iter();
            let parts = parts.map(|part| Interval::read(part, mistakes)).collect();
            interval.finish();
            if name.is_empty() {
                mistakes.at(node, "missing name in time interval");
            }
            if named.insert(name.clone(), parts).is_some() {
                mistakes.at(node, format!("time interval {name:?} is not unique"));
            }
        }
    }
    named
}

fn read_templates(root: &Node, files: &[TemplateFile], mistakes: &Mistakes) -> Templates {
    let mut templates = Templates::default();
    let functions = NotifyFunctions { now_ms: 0 };
    let own = [("default.tmpl", DEFAULT_TEMPLATES)].into_iter();
    let all = own.chain(files.iter().map(|file| (file.name.as_str(), file.text.as_str())));
    for (name, text) in all {
        if let Err(error) = templates.define(name, text, &functions) {
            mistakes.at(root, error.to_string());
        }
    }
    templates
}
