//! Parsing and evaluation of rules.

mod difference;
mod documents;
mod error;
mod evaluate;
mod file;
mod functions;
mod group;
mod language;
mod lines;
mod replay;
mod schedule;
pub mod slo;
mod write;

pub use difference::difference;
pub use documents::{RuleDocument, RuleFile, read_rule_file};
pub use error::RuleError;
pub use evaluate::{
    ActiveAlert, Admit, AlertState, AlertsSize, Compiled, Evaluation, GroupContext, RuleResult, STALE,
    series_of_alerts,
};
pub use file::{MAX_RULE_BYTES, Reading, duplicates, read_rule_group, read_rules};
pub use functions::{QueryError, QueryFn, RuleFunctions};
pub use group::{Rule, RuleGroup, RuleKind};
pub use language::{Language, UnknownLanguage};
pub use lines::{AlertLine, LinesBySeries, MAX_ALERT_LINES, inert};
pub use replay::{ActivePeriod, Replay, reads_alerts, sees_the_range};
pub use schedule::{next_tick, offset_ms};
pub use write::{write_rule_group, write_rule_group_in_blocks, write_rules, write_rules_in_blocks};

#[cfg(test)]
mod tests;
