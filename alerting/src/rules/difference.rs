//! A diff of two versions of a rule group.

use std::collections::{BTreeMap, BTreeSet};

use super::group::{Rule, RuleGroup, RuleKind};
use super::write::{as_block, group_lines, rule_lines};

/// A diff in YAML, with `-` before removed lines and `+` before added ones. A changed rule is shown whole, and an
/// unchanged one is left out.
pub fn difference(old: Option<&RuleGroup>, new: Option<&RuleGroup>) -> String {
    let mut out = String::new();
    let rule_lines = |rule: &Rule| rule_lines(rule, as_block);
    let settings = |group: Option<&RuleGroup>| group.map(group_lines).unwrap_or_default();
    compare(&mut out, &settings(old), &settings(new));
    let sign = match (old, new) {
        (None, _) => '+',
        (_, None) => '-',
        _ => ' ',
    };
    out.push_str(&format!("{sign} rules:\n"));
    let old = keyed(old);
    let new = keyed(new);
    let mut unmatched: BTreeMap<_, _> = old.iter().enumerate().map(|(at, (key, _))| (*key, at)).collect();
    let mut old_positions = Vec::new();
    for (key, rule) in &new {
        let old_position = unmatched.remove(key);
        old_positions.extend(old_position);
        let before = old_position.and_then(|at| old.get(at)).map(|(_, before)| *before);
        if before != Some(*rule) {
            compare(
                &mut out,
                &before.map(rule_lines).unwrap_or_default(),
                &rule_lines(rule),
            );
        }
    }
    for (_, rule) in old.iter().filter(|(key, _)| unmatched.contains_key(key)) {
        compare(&mut out, &rule_lines(rule), &[]);
    }
    if !old_positions.is_sorted() {
        out.push_str("  # the order of the rules changes\n");
    }
    out
}

/// Identifies a rule by whether it is an alerting rule, by its name, and by its index among the rules of that kind and
/// name.
type RuleKey<'a> = (bool, &'a str, usize);

fn keyed(group: Option<&RuleGroup>) -> Vec<(RuleKey<'_>, &Rule)> {
    let mut seen = BTreeMap::new();
    let rules = group.into_iter().flat_map(|group| &group.rules);
    rules
        .map(|rule| {
            let is_alert = rule.kind == RuleKind::Alerting;
            let count = seen.entry((is_alert, &rule.name)).or_insert(0);
            *count += 1;
            ((is_alert, rule.name.as_str(), *count), rule)
        })
        .collect()
}

/// Appends the diff of two lists of lines to `out`. The YAML keys have the same order in both lists, so a single pass
/// finds the common lines.
fn compare(out: &mut String, old: &[String], new: &[String]) {
    let in_new: BTreeSet<&String> = new.iter().collect();
    let in_old: BTreeSet<&String> = old.iter().collect();
    let mut old = old.iter().peekable();
    let mut new = new.iter().peekable();
    loop {
        let (sign, line) = match (old.peek(), new.peek()) {
            (Some(gone), Some(come)) if gone == come => (' ', old.next().and(new.next())),
            (Some(gone), Some(come)) if in_new.contains(gone) && !in_old.contains(come) => ('+', new.next()),
            (Some(_), _) => ('-', old.next()),
            (None, _) => ('+', new.next()),
        };
        let Some(line) = line else { return };
        out.push_str(&format!("{sign} {line}\n"));
    }
}

#[cfg(test)]
mod tests {
    use quorate_promql::Features;

    use super::*;
    use crate::rules::{Reading, read_rule_group};

    fn group(rest: &str) -> RuleGroup {
        let reading = Reading {
            features: Features::ALL,
            ignores_unknown_keys: false,
            language: None,
        };
        read_rule_group(&format!("{{name: g, {rest}}}"), reading).unwrap()
    }

    #[test]
    fn only_what_changes_is_shown() {
        let old =
            group("rules: [{record: same, expr: a}, {alert: A, expr: a, for: 1m}, {alert: Gone, expr: a}]");
        let new = group("interval: 5s, rules: [{record: same, expr: a}, {alert: A, expr: b, for: 1m}]");
        let expected = "  name: g\n+ interval: 5s\n  rules:\n    - alert: A\n-     expr: a\n+     expr: b\n      for: 1m\n\
                        -   - alert: Gone\n-     expr: a\n";
        assert_eq!(difference(Some(&old), Some(&new)), expected);
    }

    #[test]
    fn another_order_is_a_change() {
        let old = group("rules: [{record: a, expr: x}, {record: b, expr: x}]");
        let new = group("rules: [{record: b, expr: x}, {record: a, expr: x}]");
        assert!(difference(Some(&old), Some(&new)).ends_with("# the order of the rules changes\n"));
    }

    #[test]
    fn a_text_of_several_lines_is_a_block() {
        let old = group(r#"rules: [{record: r, expr: "a\n  or b"}]"#);
        let new = group(r#"rules: [{record: r, expr: "a\n  or c"}]"#);
        let shown = difference(Some(&old), Some(&new));
        assert!(
            shown.ends_with("      expr: |-\n        a\n-         or b\n+         or c\n"),
            "{shown}"
        );
        assert_eq!(as_block("a", "b\n\x1b"), [r#"a: "b\n\u001b""#]);
    }
}
