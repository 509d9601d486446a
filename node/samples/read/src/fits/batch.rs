//! Restricts an expression to some of its series, so that their history can be read without reading the history of the
//! other series.
//!
//! The data that is read for one series depends only on that series' labels, and a batch reads at least the data of
//! each of its series. So if an expression succeeds for a batch, it would also succeed for each series alone. Gaps in a
//! history therefore don't depend on how series are batched.

use std::collections::{BTreeMap, BTreeSet};

use quorate_query::ast::functions::{Results, SelectorUse};
use quorate_query::ast::{Expr, Grouping};
use quorate_series::{Labels, MatchOp, Matcher};

/// The maximum length of a matcher's list of label values. A longer matcher is omitted. Then more series are read than
/// needed, but the result is the same.
const MAX_PATTERN_BYTES: usize = 32 << 10;
/// The maximum number of labels that are used to distinguish series. Each of them adds a matcher to every selector.
const MAX_LABELS: usize = 16;

/// Splits the output series of an expression into groups that can be evaluated separately. It uses the labels that the
/// output series take over from their input series.
pub(super) struct Splitter<'a> {
    expr: &'a Expr,
    names: BTreeSet<&'a str>,
}

impl<'a> Splitter<'a> {
    pub(super) fn new(expr: &'a Expr, series: impl Iterator<Item = &'a Labels>) -> Splitter<'a> {
        let names: BTreeSet<&str> = series.flatten().map(|(name, _)| name).collect();
        let names = names.into_iter().filter(|name| separates(expr, name));
        Splitter {
            expr,
            names: names.collect(),
        }
    }

    /// The names of the labels that distinguish a series from others.
    pub(super) fn names_of<'s>(&self, labels: &'s Labels) -> Vec<&'s str> {
        let names = labels.into_iter().map(|(name, _)| name);
        names
            .filter(|name| self.names.contains(*name))
            .take(MAX_LABELS)
            .collect()
    }

    /// Divides the series with these `numbers` into groups. The series of a group can only be evaluated together. In
    /// the result, groups that are distinguished by the same label names are adjacent.
    pub(super) fn groups(&self, series: &[Labels], numbers: impl Iterator<Item = usize>) -> Vec<Vec<usize>> {
        let mut groups = BTreeMap::<_, Vec<usize>>::new();
        for number in numbers {
            let names = self.names_of(&series[number]);
            let values = Vec::from_iter(names.iter().map(|name| series[number].get(name)));
            groups.entry((names, values)).or_default().push(number);
        }
        groups.into_values().collect()
    }

    /// Returns a narrower expression that yields the same values for `series`. If all of `series` are distinguished by
    /// the same label names, that expression yields few other series.
    pub(super) fn restricted(&self, series: &[&Labels]) -> Expr {
        let names = series.iter().map(|labels| self.names_of(labels));
        let shared = names.reduce(|mut shared, names| {
            shared.retain(|name| names.contains(name));
            shared
        });
        let matcher = |name: &str| {
            let values: BTreeSet<&str> = series.iter().filter_map(|labels| labels.get(name)).collect();
            let pattern = values.into_iter().map(literal).collect::<Vec<_>>().join("|");
            (pattern.len() <= MAX_PATTERN_BYTES).then(|| Matcher::new(MatchOp::Re, name, &pattern).ok())?
        };
        let matchers: Vec<Matcher> = shared.into_iter().flatten().filter_map(matcher).collect();
        let mut expr = self.expr.clone();
        let mut left = vec![&mut expr];
        while let Some(next) = left.pop() {
            let selector = match next {
                Expr::VectorSelector(selector) => selector.as_mut(),
                Expr::MatrixSelector(matrix) => &mut matrix.selector,
                other => {
                    left.extend(other.children_mut());
                    continue;
                }
            };
            selector.matchers.splice(0..0, matchers.iter().cloned());
        }
        expr
    }
}

/// Returns a regular expression that matches exactly `text`.
fn literal(text: &str) -> String {
    let escape = |character: char| r"\.+*?()|[]{}^$".contains(character).then_some('\\');
    text.chars()
        .flat_map(|character| escape(character).into_iter().chain([character]))
        .collect()
}

/// Whether each output series of the expression depends only on the stored series that share its value of the label
/// `name`.
fn separates(expr: &Expr, name: &str) -> bool {
    let is_in = |names: &[String]| names.iter().any(|other| other == name);
    let writes = |label: Option<&Expr>| matches!(label.map(Expr::without_parens), Some(Expr::String(label)) if label.value == name.as_bytes());
    expr.descendants().all(|inner| match inner {
        Expr::Aggregate(aggregate) if writes(aggregate.param.as_ref()) => false,
        Expr::Aggregate(aggregate) => match &aggregate.grouping {
            Grouping::By(names) => is_in(names),
            Grouping::Without(names) => !is_in(names),
        },
        Expr::Binary(binary) => binary
            .matching
            .as_ref()
            .is_none_or(|matching| matching.on == is_in(&matching.labels)),
        Expr::Call(call) if call.func.facts.selectors == SelectorUse::LookUp => false,
        Expr::Call(call) => match call.func.facts.results {
            Results::Each { .. } | Results::Sorted => true,
            Results::Relabelled => !writes(call.args.get(1)),
            Results::Gathered => name != "le" && !writes(call.args.get(1)),
            Results::One | Results::Compared => inner.selectors().next().is_none(),
        },
        _ => true,
    })
}

#[cfg(test)]
mod tests {
    use quorate_query::{Features, parse_with};

    use super::*;

    #[test]
    fn selectors_get_the_labels_that_pass_through() {
        let series = [
            Labels::from_pairs([("a", "x.y"), ("b", "1")]).unwrap(),
            Labels::from_pairs([("a", "z"), ("b", "2"), ("c", "3")]).unwrap(),
        ];
        let restricted = |query: &str| {
            let expr = parse_with(query, Features::ALL).unwrap();
            Splitter::new(&expr, series.iter()).restricted(&series.each_ref())
        };
        assert_eq!(
            restricted("rate(m[5m])").to_string(),
            r#"rate(m{a=~"x\\.y|z",b=~"1|2"}[5m])"#
        );
        for (query, expected) in [
            ("m / n * time()", "a b"),
            ("sum by (a) (m)", "a"),
            ("topk without (a) (1, m)", "b"),
            ("m / on (b) group_left (a) n", "b"),
            ("m unless ignoring (b) n", "a"),
            ("histogram_quantile(0.9, sum by (a, le) (m))", "a"),
            ("label_replace(m, \"a\", \"$1\", \"b\", \"(.*)\")", "b"),
            ("count_values without () (\"a\", m)", "b"),
            ("m / scalar(n)", ""),
            ("topk(1, m)", ""),
            ("info(m)", ""),
            ("outlier_score(m[1h])", ""),
        ] {
            let expr = restricted(query);
            for selector in expr.selectors() {
                let names = selector
                    .matchers
                    .iter()
                    .map(Matcher::name)
                    .filter(|name| *name != "__name__");
                assert_eq!(names.collect::<Vec<_>>().join(" "), expected, "{query}");
            }
        }
    }
}
