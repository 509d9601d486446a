//! Overrides, by which a person takes over a schedule for some time.

use serde::{Deserialize, Serialize};

use super::OnCall;
use crate::rows::Rows;

/// The overrides of a tenant, by id.
pub type Overrides = Rows<String, Override>;

/// An override: a person is on call for some time, regardless of the schedule's layers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Override {
    /// The receiver that has the schedule.
    pub schedule: String,
    /// Who is on call.
    pub person: String,
    /// When the override begins, in Unix milliseconds.
    pub starts_at_ms: i64,
    /// When the override ends, in Unix milliseconds, exclusive.
    pub ends_at_ms: i64,
    /// The override's precedence. Where overrides overlap, the one with the higher number wins. Creation times can't
    /// decide that, because the clocks of two leaders may differ.
    pub number: u64,
    /// Who created the override.
    pub created_by: String,
    /// When the override was created, in Unix milliseconds.
    pub created_at_ms: i64,
    /// A comment, which may be empty.
    pub comment: String,
}

impl Override {
    /// Returns why the override has no effect with this configuration, or `None` if it is effective.
    pub fn why_unused(&self, on_call: &OnCall) -> Option<String> {
        if !on_call.schedules.contains_key(&self.schedule) {
            return Some(format!(
                "there is no receiver {:?} with a schedule",
                self.schedule
            ));
        }
        (!on_call.people.contains_key(&self.person)).then(|| format!("there is no person {:?}", self.person))
    }
}
