//! The rules group: one Raft group of the cluster owns rules, alerts and notifications. Its leader evaluates rules, and
//! decides and sends notifications; any node answers requests.

mod alert_lines;
mod api;
mod backend;
mod counts;
mod dashboards;
mod definitions;
mod diagnoses;
mod evaluate;
mod group;
mod health;
mod job;
mod languages;
mod leader;
mod logql;
mod message;
mod metrics;
mod no_majority;
mod plan;
mod pools;
mod reads;
mod record;
mod rows;
mod rule_step;
mod ruler;
mod run;
mod schedule;
mod send;
mod slots;
mod succession;
mod tenant;
#[cfg(test)]
mod tests;
mod transition;

pub use definitions::{definition_prefixes, read_definitions};
pub use group::{RULES_TABLE, group_kind};
pub use metrics::RulerMetrics;
pub use pools::Pools;
pub use ruler::{Ruler, RulerOptions};
