//! Unit tests of rules, as `promtool test rules` runs them.
//!
//! This is a separate crate because the tests need the PromQL engine, which `alerting` doesn't import.

mod file;
mod input;
mod run;
#[cfg(test)]
mod slo_tests;

pub use file::{Test, TestFile};
use quorate_query::Features;

use quorate_alerting::rules::{Language, RuleGroup, RuleKind};

impl TestFile {
    /// Runs all tests over these rules, and returns a message for each failure. A test can't provide log lines, so
    /// LogQL groups are not evaluated, and a test that expects one of their alerts fails.
    pub fn run(&self, groups: &[RuleGroup], features: Features) -> Vec<String> {
        let (promql, logql): (Vec<_>, Vec<_>) = groups
            .iter()
            .cloned()
            .partition(|group| group.language == Language::PromQl);
        let of_logql = logql.iter().flat_map(|group| &group.rules);
        let untestable: Vec<String> = of_logql
            .filter(|rule| rule.kind == RuleKind::Alerting && self.expects(&rule.name))
            .map(|rule| {
                format!(
                    "    alertname: {}: the rule is in LogQL, and tests can't give it lines",
                    rule.name
                )
            })
            .collect();
        if !untestable.is_empty() {
            return untestable;
        }
        let tests = self.tests.iter();
        tests
            .flat_map(|test| run::run(test, self, &promql, features))
            .collect()
    }

    fn expects(&self, alertname: &str) -> bool {
        let mut cases = self.tests.iter().flat_map(|test| &test.alerts);
        cases.any(|case| case.alertname == alertname)
    }
}
