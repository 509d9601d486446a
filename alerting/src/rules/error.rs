//! The errors of an evaluation.

/// Why the evaluation of a rule failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    /// The expression returns a range vector or a string.
    #[error("rule result is not a vector or scalar")]
    NoVector,
    /// Several samples of the result lead to the same series or the same alert.
    #[error("vector contains metrics with the same labelset after applying {0} labels")]
    Duplicate(&'static str),
    /// The limit of the group is exceeded.
    #[error("exceeded limit of {limit} with {found} {what}")]
    Limit {
        /// The limit.
        limit: u64,
        /// How many series or alerts the rule has.
        found: usize,
        /// What is counted: series or alerts.
        what: &'static str,
    },
    /// The rule has more alerts than `alerting.max_alerts` allows.
    #[error(
        "the rule has {found} alerts, more than the limit of {limit} (alerting.max_alerts); aggregate in its expression"
    )]
    TooManyAlerts {
        /// The limit.
        limit: usize,
        /// How many alerts the rule has.
        found: usize,
    },
    /// The alerts of the tenant would be too large.
    #[error(
        "the alerts of this tenant would take more than {0} bytes (alerting.max_alerts_bytes, or the tenant's share of \
         memory.budget_bytes); make fewer alerts, or shorter annotations"
    )]
    TooLarge(usize),
    /// The rule's templates take too long.
    #[error(
        "the templates of the rule's alerts took more than {0:?}; make them simpler, or make fewer alerts"
    )]
    TooSlow(std::time::Duration),
}
