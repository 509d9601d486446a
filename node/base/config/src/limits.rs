//! The section `limits`, which has a key for each of [`LIMITS`].

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::limits::MAX_QUERY_RANGE;
use quorate_api::{LIMITS, Limit};

use crate::duration;
use crate::local_retention::LocalRetention;
use crate::setting::{Item, Visit};

/// The limits that a new cluster starts with.
#[derive(Debug, Clone, PartialEq)]
pub struct LimitsConfig(BTreeMap<&'static str, u64>);

impl Default for LimitsConfig {
    fn default() -> Self {
        LimitsConfig(LIMITS.iter().map(|limit| (limit.name, limit.default)).collect())
    }
}

impl LimitsConfig {
    /// The configured value of a limit. Durations are in milliseconds.
    pub fn get(&self, limit: &Limit) -> u64 {
        self.0.get(limit.name).copied().unwrap_or(limit.default)
    }
}

impl Visit for LimitsConfig {
    fn visit(&mut self, path: &str, doc: &[&'static str], visitor: &mut dyn FnMut(Item<'_>)) {
        visitor(Item {
            path,
            doc,
            setting: None,
        });
        for limit in LIMITS {
            let key = format!("{path}.{}", limit.name);
            let value = self.0.entry(limit.name).or_insert(limit.default);
            if limit.is_time {
                let mut duration = Duration::from_millis(*value);
                duration.visit(&key, limit.help, visitor);
                *value = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
            } else {
                value.visit(&key, limit.help, visitor);
            }
        }
    }
}

/// The value of a limit as it is written in the configuration.
pub fn show_limit(limit: &Limit, value: u64) -> String {
    if limit.is_time {
        duration::format_ms(value)
    } else {
        value.to_string()
    }
}

/// Formats a limit's value for the command line and the web UI. If 0 turns the limit off, 0 is shown as a word.
pub fn show_limit_to_people(name: &str, is_time: bool, value: u64) -> String {
    match (is_time, value) {
        (true, 0) if name == MAX_QUERY_RANGE.name => "none".to_owned(),
        // A local retention shows "off", because "none" would suggest that no data is kept locally.
        (true, 0) if LocalRetention::named(name).is_some() => "off".to_owned(),
        (true, ms) => duration::format_ms(ms),
        (false, 0) => "none".to_owned(),
        (false, value) => value.to_string(),
    }
}
