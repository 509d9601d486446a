//! Finds the retentions that a change of limits shortens. Such a change deletes data, so the command line asks for
//! confirmation, and the node makes a backup first.

use quorate_api::Limit;

use crate::local_retention;

/// A retention that a change of limits shortens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shortening {
    /// The name that messages use for this kind of data, such as "samples".
    pub signal: &'static str,
    /// The retention's limit.
    pub limit: &'static Limit,
    /// The retention in force before the change.
    pub before_ms: u64,
    /// The retention in force after the change.
    pub after_ms: u64,
    /// Whether the change removes a tenant's override, so that the shorter default applies.
    pub removes_override: bool,
}

/// Whether `name` is the limit for the retention of samples, spans or lines.
pub fn is_retention(name: &str) -> bool {
    local_retention::ALL
        .iter()
        .any(|local| local.retention.name == name)
}

/// Returns the retentions that `changes` shorten. `in_force` returns a limit's value for the tenant that the changes
/// are for, and `default` its value for tenants without an override. Both return `None` if the cluster lacks the limit.
///
/// A value below the limit's minimum shortens nothing, because the cluster refuses it.
pub fn shortenings(
    changes: &[(String, Option<u64>)],
    in_force: impl Fn(&Limit) -> Option<u64>,
    default: impl Fn(&Limit) -> Option<u64>,
) -> Vec<Shortening> {
    let shortenings = local_retention::ALL.into_iter().filter_map(|local| {
        let limit = local.retention;
        let (_, wanted_ms) = changes.iter().rfind(|(name, _)| name == limit.name)?;
        let shortening = Shortening {
            signal: local.signal,
            limit,
            before_ms: in_force(limit)?,
            after_ms: wanted_ms.or_else(|| default(limit))?,
            removes_override: wanted_ms.is_none(),
        };
        let shorter_values = limit.min..shortening.before_ms;
        shorter_values
            .contains(&shortening.after_ms)
            .then_some(shortening)
    });
    shortenings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;
    const IN_FORCE_MS: u64 = 10 * DAY_MS;

    /// Returns the new value of the retention `name`, if setting it to each of `values` in turn shortens it.
    fn shortened_to(name: &str, values: &[Option<u64>], default_ms: u64) -> Option<u64> {
        let changes = Vec::from_iter(values.iter().map(|value| (name.to_owned(), *value)));
        let mut found = shortenings(&changes, |_| Some(IN_FORCE_MS), |_| Some(default_ms));
        found.pop().map(|shortening| shortening.after_ms)
    }

    #[test]
    fn the_last_value_shortens_a_retention_if_it_is_lower_and_valid() {
        for local in local_retention::ALL {
            let after = |values: &[Option<u64>]| shortened_to(local.retention.name, values, DAY_MS);
            let min_ms = local.retention.min;

            assert_eq!(after(&[Some(IN_FORCE_MS - 1)]), Some(IN_FORCE_MS - 1));
            assert_eq!(after(&[Some(IN_FORCE_MS)]), None);
            assert_eq!(after(&[Some(min_ms)]), Some(min_ms));
            assert_eq!(after(&[Some(min_ms - 1)]), None);
            assert_eq!(after(&[Some(DAY_MS), Some(IN_FORCE_MS)]), None);
            assert_eq!(shortened_to(local.limit.name, &[Some(DAY_MS)], DAY_MS), None);
        }
    }

    #[test]
    fn removing_an_override_shortens_a_retention_if_the_default_is_lower() {
        assert_eq!(shortened_to("line_retention", &[None], DAY_MS), Some(DAY_MS));
        assert_eq!(shortened_to("line_retention", &[None], IN_FORCE_MS), None);
    }
}
