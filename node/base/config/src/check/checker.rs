//! Collects the errors and warnings of checks, each with the location where its key was given.

use std::collections::BTreeMap;

use crate::diagnostic::{Diagnostic, Origin};
use crate::setting::Setting;

/// What the checks found.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) errors: Vec<Diagnostic>,
    pub(crate) warnings: Vec<Diagnostic>,
}

pub(super) struct Checker<'a> {
    pub(super) origins: &'a BTreeMap<String, Origin>,
    pub(super) bad: &'a [String],
    pub(super) findings: Findings,
}

impl Checker<'_> {
    /// Reports `message` as an error unless `holds` is true. The error points at the first of `keys` that was given
    /// anywhere. Nothing is reported if one of `keys` is in `bad`, which lists the keys whose values can't be read.
    pub(super) fn require(&mut self, keys: &[&str], holds: bool, message: impl FnOnce() -> String) {
        if let Some(error) = self.error_unless(keys, holds, message) {
            self.findings.errors.push(error);
        }
    }

    /// Like [`Checker::require`], but reports a warning.
    pub(super) fn advise(&mut self, keys: &[&str], holds: bool, message: impl FnOnce() -> String) {
        if let Some(error) = self.error_unless(keys, holds, message) {
            self.findings.warnings.push(error);
        }
    }

    pub(super) fn error_unless(
        &self,
        keys: &[&str],
        holds: bool,
        message: impl FnOnce() -> String,
    ) -> Option<Diagnostic> {
        if holds || keys.iter().any(|key| self.bad.iter().any(|bad| bad == key)) {
            return None;
        }
        let given = keys.iter().find_map(|key| self.origins.get_key_value(*key));
        let (key, origin) = match given {
            Some((key, origin)) => (key.clone(), origin.clone()),
            None => (
                keys.first().copied().unwrap_or_default().to_string(),
                Origin::Default,
            ),
        };
        Some(Diagnostic {
            origin,
            key,
            message: message(),
        })
    }

    /// Returns where a key was given, phrased as a parenthetical remark for a message.
    pub(super) fn location(&self, key: &str) -> String {
        match self.origins.get(key) {
            Some(origin) => format!(" ({origin})"),
            None => " (default)".to_string(),
        }
    }

    /// Reports an error if `small` is above `large`. If `strict`, equal values are an error too.
    pub(super) fn ordered<T: PartialOrd + Setting>(
        &mut self,
        small: (&str, &T),
        large: (&str, &T),
        strict: bool,
    ) {
        let holds = if strict {
            small.1 < large.1
        } else {
            small.1 <= large.1
        };
        let relation = if strict { "less than" } else { "at most" };
        let location_small = self.location(small.0);
        let location_large = self.location(large.0);
        self.require(&[small.0, large.0], holds, || {
            format!(
                "expected {} to be {relation} {}, found {}{location_small} and {}{location_large}",
                small.0,
                large.0,
                small.1.show(),
                large.1.show(),
            )
        });
    }

    pub(super) fn at_least<T: PartialOrd + Setting>(&mut self, key: &str, value: &T, min: T) {
        self.require(&[key], *value >= min, || {
            format!("expected at least {}, found {}", min.show(), value.show())
        });
    }

    pub(super) fn at_most<T: PartialOrd + Setting>(&mut self, key: &str, value: &T, max: T) {
        self.require(&[key], *value <= max, || {
            format!("expected at most {}, found {}", max.show(), value.show())
        });
    }
}
