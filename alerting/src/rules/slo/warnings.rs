//! Warns of queries that are valid, but probably make an SLO report wrong results without any error.

use quorate_promql::{Features, parse_with};
use quorate_series::{COUNTER_SUFFIXES, MatchOp};

use crate::rules::group::RuleGroup;

/// Warns of a matcher such as `le="1"`. A scrape stores that bound as `1.0`, as Prometheus 3 does, so the selector
/// finds no good events.
pub(super) fn of_whole_bounds(groups: &[RuleGroup], features: Features) -> Option<String> {
    let rules = groups.iter().flat_map(|group| &group.rules);
    let bound = rules.filter(|rule| rule.expr.contains("le")).find_map(|rule| {
        let expr = parse_with(&rule.expr, features).ok()?;
        let mut matchers = expr.selectors().flat_map(|selector| &selector.matchers);
        let whole = matchers.find(|matcher| {
            (matcher.name(), matcher.op()) == ("le", MatchOp::Eq) && matcher.value().parse::<u32>().is_ok()
        });
        whole.map(|matcher| matcher.value().to_owned())
    })?;
    Some(format!(
        "scraped histograms have le=\"{bound}.0\", which le=\"{bound}\" doesn't match; le=~\"{bound}([.]0)?\" matches both"
    ))
}

/// Warns if a selector's metric isn't named like a counter. The rate of a gauge doesn't count events. For example, the
/// gauge of a probe that always fails has a rate of 0.
pub(super) fn of_gauge(key: &str, selector: &str) -> Option<String> {
    let name = selector.split('{').next().filter(|name| !name.is_empty())?;
    (!COUNTER_SUFFIXES.iter().any(|ending| name.ends_with(ending))).then(|| {
        format!(
            "`{key}`: {name} isn't named like a counter. For a gauge such as `up`, write \
             sum_over_time({name}[{{{{.window}}}}]) for good events and count_over_time for all; for a counter, \
             rate({name}[{{{{.window}}}}]) ends this warning"
        )
    })
}
