//! The order in which recording rules are backfilled: each after the rules whose series it reads.

use std::collections::{BTreeMap, BTreeSet};

use quorate_alerting::rules::{Rule, RuleGroup};
use quorate_query::{Features, parse_with};
use quorate_series::Matcher;

type GroupRule<'a> = (&'a RuleGroup, &'a Rule);

/// Returns the rules in dependency order, and the name of at least one rule of each cycle.
pub(super) fn by_dependency<'a>(rules: &[GroupRule<'a>]) -> (Vec<GroupRule<'a>>, BTreeSet<&'a str>) {
    let mut by_name: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (at, (_, rule)) in rules.iter().enumerate() {
        by_name.entry(&rule.name).or_default().push(at);
    }
    let mut inputs: Vec<_> = rules
        .iter()
        .map(|(_, rule)| inputs(rule, rules, &by_name).into_iter())
        .collect();
    let mut begun = vec![false; rules.len()];
    let mut done = vec![false; rules.len()];
    let mut order = Vec::new();
    let mut circular = BTreeSet::new();
    for first in 0..rules.len() {
        let mut path = vec![first];
        while let Some(&at) = path.last().filter(|at| !done[**at]) {
            begun[at] = true;
            match inputs[at].find(|input| !done[*input]) {
                Some(input) if begun[input] => drop(circular.insert(rules[at].1.name.as_str())),
                Some(input) => path.push(input),
                None => {
                    done[at] = true;
                    order.push(rules[at]);
                    path.pop();
                }
            }
        }
    }
    (order, circular)
}

/// Returns the indexes of the rules whose series `rule` may read.
fn inputs(rule: &Rule, rules: &[GroupRule<'_>], by_name: &BTreeMap<&str, Vec<usize>>) -> Vec<usize> {
    let Ok(expr) = parse_with(&rule.expr, Features::ALL) else {
        return Vec::new();
    };
    let mut found = Vec::new();
    for selector in expr.reads() {
        let mut names = selector.iter().filter(|matcher| matcher.name() == "__name__");
        let candidates: Vec<usize> = match names.find_map(Matcher::values) {
            Some(names) => names
                .iter()
                .filter_map(|name| by_name.get(name))
                .flatten()
                .copied()
                .collect(),
            None => (0..rules.len()).collect(),
        };
        found.extend(
            candidates
                .into_iter()
                .filter(|at| may_select(selector, rules[*at])),
        );
    }
    found
}

fn may_select(selector: &[Matcher], (group, rule): GroupRule<'_>) -> bool {
    selector.iter().all(|matcher| {
        let fixed = match matcher.name() {
            "__name__" => Some(&rule.name),
            name => rule.labels.get(name).or_else(|| group.labels.get(name)),
        };
        fixed.is_none_or(|value| matcher.matches(value))
    })
}

#[cfg(test)]
mod tests {
    use quorate_alerting::rules::{Reading, read_rule_group};

    use super::*;

    #[test]
    fn inputs_come_first_and_circles_are_named() {
        let text = "name: g\nrules:\n- {record: top, expr: 'mid + 1'}\n- {record: mid, expr: '{__name__=~\"lo.\"}'}\n\
                    - {record: low, expr: 'low{span=\"1m\"}', labels: {span: 1h}}\n- {record: own, expr: own or up}\n";
        let reading = Reading {
            features: Features::ALL,
            ignores_unknown_keys: false,
            language: None,
        };
        let group = read_rule_group(text, reading).unwrap();
        let rules: Vec<_> = group.rules.iter().map(|rule| (&group, rule)).collect();
        let (order, circular) = by_dependency(&rules);
        let names: Vec<&str> = order.iter().map(|(_, rule)| rule.name.as_str()).collect();
        assert_eq!(names, ["low", "mid", "top", "own"]);
        assert_eq!(circular, BTreeSet::from(["own"]));
    }
}
