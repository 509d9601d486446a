//! Writes rule groups as YAML, in the form that the ruler's HTTP API returns.

use std::collections::BTreeMap;

use quorate_promql::parse::format_duration;
use quorate_yaml::scalar;

use super::group::{Rule, RuleGroup, RuleKind};
use super::language::Language;

/// Writes the groups as a rule file.
pub fn write_rules(groups: &[RuleGroup]) -> String {
    write_file(groups, on_one_line)
}

/// Writes the groups as a rule file for people to read, with multi-line texts as YAML blocks.
pub fn write_rules_in_blocks(groups: &[RuleGroup]) -> String {
    write_file(groups, as_block)
}

fn write_file(groups: &[RuleGroup], style: Style) -> String {
    let mut out = String::from("groups:\n");
    for group in groups {
        out.push_str("- ");
        out.push_str(write_group(group, 2, style).trim_start());
    }
    out
}

/// Writes a single group as a YAML mapping, with each line indented by `indent` spaces.
pub fn write_rule_group(group: &RuleGroup, indent: usize) -> String {
    write_group(group, indent, on_one_line)
}

/// Writes the group for people to edit, with multi-line texts as YAML blocks.
pub fn write_rule_group_in_blocks(group: &RuleGroup) -> String {
    write_group(group, 0, as_block)
}

fn write_group(group: &RuleGroup, indent: usize, style: Style) -> String {
    let mut lines = group_lines(group);
    lines.push(
        if group.rules.is_empty() {
            "rules: []"
        } else {
            "rules:"
        }
        .to_owned(),
    );
    lines.extend(group.rules.iter().flat_map(|rule| rule_lines(rule, style)));
    let pad = " ".repeat(indent);
    lines.iter().flat_map(|line| [&pad, line, "\n"]).collect()
}

/// The name and the settings of a group.
pub(super) fn group_lines(group: &RuleGroup) -> Vec<String> {
    let mut lines = vec![format!("name: {}", scalar(&group.name))];
    if group.language != Language::PromQl {
        lines.push(format!("language: {}", group.language.as_str()));
    }
    if group.interval_ms != 0 {
        lines.push(format!("interval: {}", format_duration(group.interval_ms)));
    }
    if let Some(offset_ms) = group.query_offset_ms {
        lines.push(format!("query_offset: {}", format_duration(offset_ms)));
    }
    if group.limit != 0 {
        lines.push(format!("limit: {}", group.limit));
    }
    map(&mut lines, "", "labels", &group.labels, on_one_line);
    lines
}

/// A function that formats a key and its text as lines. The key includes its indentation.
type Style = fn(&str, &str) -> Vec<String>;

fn on_one_line(key: &str, text: &str) -> Vec<String> {
    vec![format!("{key}: {}", scalar(text))]
}

/// Formats a multi-line text as a YAML block, if a block can represent it exactly.
pub(super) fn as_block(key: &str, text: &str) -> Vec<String> {
    let (body, header) = text.strip_suffix('\n').map_or((text, "|-"), |body| (body, "|"));
    if !text.contains('\n')
        || body.is_empty()
        || body.trim() != body
        || body.contains(|c: char| c.is_control() && c != '\n')
    {
        return on_one_line(key, text);
    }
    let pad = " ".repeat(key.len() - key.trim_start().len() + 2);
    let lines = body.lines().map(|line| format!("{pad}{line}"));
    [format!("{key}: {header}")].into_iter().chain(lines).collect()
}

/// A rule as an item of `rules`.
pub(super) fn rule_lines(rule: &Rule, style: Style) -> Vec<String> {
    let kind = match rule.kind {
        RuleKind::Recording => "record",
        RuleKind::Alerting => "alert",
    };
    let mut lines = vec![format!("  - {kind}: {}", scalar(&rule.name))];
    lines.extend(style("    expr", &rule.expr));
    for (name, duration_ms) in [("for", rule.for_ms), ("keep_firing_for", rule.keep_firing_for_ms)] {
        if duration_ms != 0 {
            lines.push(format!("    {name}: {}", format_duration(duration_ms)));
        }
    }
    map(&mut lines, "    ", "labels", &rule.labels, style);
    map(&mut lines, "    ", "annotations", &rule.annotations, style);
    lines
}

fn map(lines: &mut Vec<String>, pad: &str, name: &str, texts: &BTreeMap<String, String>, style: Style) {
    if texts.is_empty() {
        return;
    }
    lines.push(format!("{pad}{name}:"));
    for (name, text) in texts {
        lines.extend(style(&format!("{pad}  {}", scalar(name)), text));
    }
}
