//! Finds the parts of a configuration that the releases before format level 6 can't use. This matters during an
//! upgrade, when a node of such a release may be the leader and has to read the stored configuration.

mod keys;

use std::cell::OnceCell;
use std::collections::BTreeSet;

use quorate_go_template::{self as template, Functions, Template};
use quorate_promql::parse::parse_duration;
use quorate_yaml::{Key, Node, Value};

use self::keys::Form;
use super::TemplateFile;

/// The template functions of the older releases, besides Go's own.
const FUNCTIONS: &str = "append base64decode base64encode date dict humanizeDuration join list match now reReplaceAll \
                         safeHtml safeUrl since stringSlice title toJson toLower toUpper trimSpace tz urlUnescape";
/// The default templates that the older releases don't define.
const NEWER_TEMPLATES: &str = "__chat_markdown __common_annotations __email_heading __email_text_alerts __email_time \
                               __firing_and_resolved_markdown __firing_and_resolved_spaced __markdown_pairs \
                               __silenceURL __status_color email.default.text jira.default.description \
                               jira.default.priority jira.default.summary mattermost.default.color slack.default.color";
/// The kinds of integrations that the older releases can parse, but can't send notifications to.
const ONLY_READ: [&str; 3] = ["sns_configs", "jira_configs", "incidentio_configs"];

/// Describes the first part of a configuration that the older releases can't parse or can't send notifications to. The
/// configuration must be valid for this version.
pub fn newer_feature(text: &str, files: &[TemplateFile]) -> Option<String> {
    if let Some(line) = quorate_yaml::line_beyond_defaults(text) {
        return Some(format!("the form of the YAML at line {line}"));
    }
    let root = Node::parse(text).ok()?;
    let global = root.get("global");
    let mut used = BTreeSet::new();
    let of_routes = root.get("route").and_then(|route| in_route(route, &mut used));
    of_routes
        .or_else(|| global.and_then(in_global))
        .or_else(|| {
            items(&root, "receivers")
                .iter()
                .find_map(|receiver| in_receiver(receiver, global, &used))
        })
        .or_else(|| in_intervals(&root))
        .or_else(|| {
            let in_file =
                |file: &TemplateFile| Some(format!("{} in {}", in_template(&file.text)?, file.name));
            files.iter().find_map(in_file)
        })
        .or_else(|| newer_template(&root, files))
}

/// Finds a call of a default template that neither the older releases nor the user's files define.
fn newer_template(root: &Node, files: &[TemplateFile]) -> Option<String> {
    let in_files = |keyword, name| files.iter().any(|file| has_action(&file.text, keyword, name));
    let name = NEWER_TEMPLATES.split(' ').find(|name| {
        (calls(root, name) || in_files("template", *name))
            && !in_files("define", *name)
            && !in_files("block", *name)
    })?;
    Some(format!("the template `{name}`"))
}

fn calls(node: &Node, name: &str) -> bool {
    match &node.value {
        Value::Null => false,
        Value::Scalar(text) => has_action(text, "template", name),
        Value::Sequence(items) => items.iter().any(|item| calls(item, name)),
        Value::Mapping(entries) => entries.iter().any(|(_, value)| calls(value, name)),
    }
}

/// Whether `text` contains `keyword` followed by `name` in quotes, as in `template "name"`.
fn has_action(text: &str, keyword: &str, name: &str) -> bool {
    const QUOTES: [char; 2] = ['"', '`'];
    let rests = text.split(keyword).skip(1);
    let mut rests = rests.filter_map(|rest| rest.trim_start().strip_prefix(QUOTES)?.strip_prefix(name));
    rests.any(|rest| rest.starts_with(QUOTES))
}

pub(super) fn entries(node: &Node) -> &[(Key, Node)] {
    match &node.value {
        Value::Mapping(entries) => entries,
        _ => &[],
    }
}

fn entry<'a>(node: &'a Node, name: &str) -> Option<&'a (Key, Node)> {
    entries(node).iter().find(|(key, _)| key.name == name)
}

pub(super) fn items<'a>(node: &'a Node, name: &str) -> &'a [Node] {
    match node.get(name).map(|list| &list.value) {
        Some(Value::Sequence(items)) => items,
        _ => &[],
    }
}

fn text<'a>(node: &'a Node, name: &str) -> Option<&'a str> {
    node.get(name)?.text().filter(|text| !text.is_empty())
}

fn has_secret(node: &Node, name: &str) -> bool {
    text(node, name).or(text(node, &format!("{name}_file"))).is_some()
}

fn at(what: &str, line: u64) -> String {
    format!("{what} at line {line}")
}

/// Finds a key in a route or its descendants that the older releases don't know. Also adds the receivers of these
/// routes to `used`.
fn in_route<'a>(route: &'a Node, used: &mut BTreeSet<&'a str>) -> Option<String> {
    if let Some((key, _)) = entry(route, "labels").or_else(|| entry(route, "escalations")) {
        return Some(at(&format!("`{}` of a route", key.name), key.line));
    }
    used.extend(text(route, "receiver"));
    items(route, "routes")
        .iter()
        .find_map(|child| in_route(child, used))
}

fn in_global(global: &Node) -> Option<String> {
    if has_secret(global, "slack_api_url") && has_secret(global, "slack_app_token") {
        return Some(at("`slack_api_url` beside `slack_app_token`", global.line));
    }
    in_keys("global", global)
}

fn in_receiver(receiver: &Node, global: Option<&Node>, used: &BTreeSet<&str>) -> Option<String> {
    let is_used = used.contains(text(receiver, "name")?);
    let mut sections = entries(receiver)
        .iter()
        .filter(|(key, _)| key.name.ends_with("_configs"));
    sections.find_map(|(key, _)| {
        let section = key.name.as_str();
        let integrations = items(receiver, &key.name);
        if !keys::is_known(section) || (is_used && ONLY_READ.contains(&section) && !integrations.is_empty()) {
            return Some(at(&format!("sending to `{section}`"), key.line));
        }
        integrations.iter().find_map(|integration| {
            if section == "slack_configs" && updates_by_url(integration, global) {
                return Some(at("`update_message` with `api_url`", integration.line));
            }
            if section == "email_configs" && has_named_port(integration, global) {
                return Some(at("a port by its name in `smarthost`", integration.line));
            }
            in_keys(section, integration)
        })
    })
}

fn updates_by_url(slack: &Node, global: Option<&Node>) -> bool {
    let inherits = !has_secret(slack, "api_url") && !has_secret(slack, "app_token");
    let inherited = global
        .filter(|_| inherits)
        .and_then(|global| text(global, "slack_api_url"));
    slack.get("update_message").and_then(Node::scalar) == Some("true")
        && text(slack, "api_url").or(inherited).is_some()
}

fn has_named_port(email: &Node, global: Option<&Node>) -> bool {
    let smarthost = text(email, "smarthost").or_else(|| text(global?, "smtp_smarthost"));
    let parts = smarthost.and_then(|smarthost| smarthost.rsplit_once(':'));
    parts.is_some_and(|(_, port)| port.parse::<u16>().is_err())
}

fn in_keys(section: &str, node: &Node) -> Option<String> {
    entries(node).iter().find_map(|(key, value)| {
        let name = &key.name;
        let what = match (keys::form(section, name), value.text()) {
            (None, _) => format!("`{name}` of `{section}`"),
            (Some(Form::Templates), _) => format!("{} in `{name}`", in_templates(value)?),
            (_, Some(text)) if name == "max_alerts" && text.contains('_') => format!("`_` in `{name}`"),
            (Some(Form::Duration), Some(text)) if parse_duration(text).is_err() => {
                format!("this form of a duration in `{name}`")
            }
            (Some(Form::Url | Form::SecretUrl), Some(text)) if !is_url(text) => {
                format!("`{name}` without an address")
            }
            _ => return None,
        };
        Some(at(&what, key.line))
    })
}

fn is_url(text: &str) -> bool {
    text.starts_with("http://") || text.starts_with("https://") || text.contains("{{") || text == "<secret>"
}

fn in_intervals(root: &Node) -> Option<String> {
    let named = items(root, "time_intervals")
        .iter()
        .chain(items(root, "mute_time_intervals"));
    let parts = named.flat_map(|named| items(named, "time_intervals"));
    let mut locations = parts.filter_map(|part| part.get("location"));
    let local = locations.find(|location| location.text() == Some("Local"))?;
    Some(at("`location: Local`", local.line))
}

fn in_templates(node: &Node) -> Option<String> {
    match &node.value {
        Value::Null => None,
        Value::Scalar(text) => in_template(text),
        Value::Sequence(items) => items.iter().find_map(in_templates),
        Value::Mapping(entries) => entries.iter().find_map(|(_, value)| in_templates(value)),
    }
}

fn in_template(text: &str) -> Option<String> {
    if let Some(name) = template::words_before_fields(text)
        .iter()
        .find(|word| is_function(word))
    {
        return Some(format!("`{name}.…` in place of `({name}).…`"));
    }
    let functions = OlderFunctions::default();
    Template::parse("", text, &[], &functions).err()?;
    Some(match functions.unknown.into_inner() {
        Some(name) => format!("the template function `{name}`"),
        None => "`{{` outside of a template".to_owned(),
    })
}

fn is_function(name: &str) -> bool {
    FUNCTIONS.split(' ').any(|known| known == name)
}

/// The template functions of the older releases, for parsing only. Remembers the first unknown function that a template
/// calls.
#[derive(Default)]
struct OlderFunctions {
    unknown: OnceCell<String>,
}

impl Functions for OlderFunctions {
    fn knows(&self, name: &str) -> bool {
        let is_known = is_function(name);
        if !is_known {
            self.unknown.get_or_init(|| name.to_owned());
        }
        is_known
    }

    fn call(&self, _: &str, _: &[template::Value]) -> Result<template::Value, template::ExecError> {
        Err(template::ExecError::NotCallable)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notify::NotifyConfig;

    const SLACK: &str = "slack_configs: [{api_url: 'http://h/chat.postMessage'";
    const SNS: &str = "sns_configs: [{topic_arn: a, sigv4: {region: r, access_key: a, secret_key: s}";

    fn found(route: &str, receiver: &str, rest: &str, files: &[TemplateFile]) -> String {
        let text = format!(
            "route: {{receiver: r, {route}}}\nreceivers: [{{name: r}}, {{name: s, {receiver}}}]\n{rest}"
        );
        NotifyConfig::read(&text, files).unwrap();
        newer_feature(&text, files).unwrap_or_default()
    }

    #[test]
    fn what_only_this_version_takes_is_named() {
        let slack = |keys: &str| format!("{SLACK}, {keys}}}]");
        for (route, receiver, rest, expected) in [
            (
                "routes: [{labels: {a: b}}]",
                String::new(),
                "",
                "`labels` of a route at line 1",
            ),
            (
                "routes: [{receiver: s}]",
                format!("{SNS}}}]"),
                "",
                "sending to `sns_configs` at line 2",
            ),
            (
                "",
                format!("{SNS}, use_aws_http_client: true}}]"),
                "",
                "`use_aws_http_client` of",
            ),
            ("", slack("text: '{{ now.Unix }}'"), "", "`(now).…`"),
            (
                "",
                "email_configs: [{to: a@b.c, from: a@b.c}]".to_owned(),
                "global: {smtp_smarthost: 'h:smtp'}",
                "a port by its name",
            ),
            ("", slack("timeout: 1.5s"), "", "a duration in `timeout`"),
            ("", slack("update_message: true"), "", "`update_message` with"),
            (
                "",
                slack("fields: [{title: a, value: '{{ routeLabels `a` }}'}]"),
                "",
                "`routeLabels` in `fields`",
            ),
            (
                "",
                String::new(),
                "time_intervals: [{name: t, time_intervals: [{location: Local}]}]",
                "Local",
            ),
            ("", String::new(), "templates: ['a']#comment", "YAML at line 3"),
        ] {
            let found = found(route, &receiver, rest, &[]);
            assert!(found.contains(expected), "{expected}: {found}");
        }
        let file = TemplateFile {
            name: "a.tmpl".to_owned(),
            text: "{{ define `a` }}{{ toDate `2006` `2026` }}{{ end }}".to_owned(),
        };
        assert_eq!(
            found("", "", "", &[file]),
            "the template function `toDate` in a.tmpl"
        );
    }

    #[test]
    fn a_newer_default_template_is_named_unless_a_file_defines_it() {
        let file = |text: &str| {
            [TemplateFile {
                name: "a.tmpl".to_owned(),
                text: text.to_owned(),
            }]
        };
        let slack = format!("{SLACK}, text: '{{{{ template \"__silenceURL\" . }}}}'}}]");
        assert_eq!(found("", &slack, "", &[]), "the template `__silenceURL`");
        let calling = file("{{ define `a` }}{{ template `__silenceURL` . }}{{ end }}");
        assert_eq!(found("", "", "", &calling), "the template `__silenceURL`");
        assert_eq!(
            found("", &slack, "", &file("{{ define `__silenceURL` }}a{{ end }}")),
            ""
        );
    }

    #[test]
    fn what_the_release_takes_passes() {
        for receiver in [
            format!("{SNS}}}]"),
            format!("{SLACK}, timeout: 5s, text: 'toDate {{{{ now | date `2006` }}}}', http_config: {{}}}}]"),
            "labels: {a: b}, webhook_configs: [{url_file: a, send_resolved: false}]".to_owned(),
        ] {
            let global = "global: {smtp_auth_password_file: a, resolve_timeout: 1m}";
            assert_eq!(
                found("routes: [{match: {labels: a}}]", &receiver, global, &[]),
                "",
                "{receiver}"
            );
        }
    }
}
