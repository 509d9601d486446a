//! Tests that people write for their rules, as `promtool test rules` runs them.

mod file;
mod input;
mod run;

pub use file::{Test, TestFile};
use quorate_query::Features;

use crate::rules::RuleGroup;

impl TestFile {
    /// Runs all tests over these rules. Each failure is a text for people; none means that all is as expected.
    pub fn run(&self, groups: &[RuleGroup], features: Features) -> Vec<String> {
        let tests = self.tests.iter();
        tests
            .flat_map(|test| run::run(test, self, groups, features))
            .collect()
    }
}
