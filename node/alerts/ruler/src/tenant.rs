//! The complete state of one tenant in the rules group.

use std::sync::{Arc, LazyLock};

use quorate_alerting::Rows;
use quorate_alerting::notify::{Fragment, Notifications, NotifyConfig};
use quorate_alerting::rules::{ActiveAlert, AlertState, RuleGroup};
use quorate_ruler_api::on_call::LinkHash;
use quorate_ruler_api::{NotifySource, config_revision};
use serde::{Deserialize, Serialize};

/// The empty configuration, shared by all tenants that have no configuration of their own.
static NOBODY: LazyLock<Arc<NotifyConfig>> = LazyLock::new(|| {
    let config = NotifyConfig::read_with_fragments(None, &[], &[]);
    Arc::new(config.expect("the text is constant, and right"))
});

/// A rule group's name in its tenant.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct GroupName {
    pub(crate) namespace: String,
    pub(crate) group: String,
}

/// The progress of a rule group's evaluations.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The scheduled time of the last completed evaluation, in Unix milliseconds.
    pub(crate) last_tick_ms: i64,
    /// For each rule, its error (empty if there was none) and its duration in microseconds.
    pub(crate) rules: Vec<(String, u64)>,
}

/// The complete state of one tenant.
#[derive(Debug, Clone)]
pub(crate) struct Tenant {
    pub(crate) rules: Rows<GroupName, RuleGroup>,
    pub(crate) progress: Rows<GroupName, Progress>,
    /// The alerts of each rule, keyed by the rule's group and its index in the group.
    pub(crate) active: Rows<(GroupName, u32), Arc<[ActiveAlert]>>,
    /// For each group, how many evaluations in a row were started and never finished.
    pub(crate) unfinished: Rows<GroupName, u32>,
    pub(crate) source: Rows<(), NotifySource>,
    /// The random number that is hashed into the revision of `source`. It is missing until `source` is changed at
    /// format level 7 or later.
    pub(crate) source_nonce: Rows<(), u64>,
    /// The texts of the fragments that are added to `source`, keyed by their names.
    pub(crate) fragments: Rows<String, String>,
    /// The hash of each calendar link's secret, keyed by the person who owns the calendar.
    pub(crate) calendar_links: Rows<String, LinkHash>,
    pub(crate) notifications: Notifications,
    /// The parsed form of `source` and `fragments`.
    pub(crate) config: Arc<NotifyConfig>,
}

impl Default for Tenant {
    fn default() -> Self {
        Tenant {
            rules: Rows::default(),
            progress: Rows::default(),
            active: Rows::default(),
            unfinished: Rows::default(),
            source: Rows::default(),
            source_nonce: Rows::default(),
            fragments: Rows::default(),
            calendar_links: Rows::default(),
            notifications: Notifications::default(),
            config: NOBODY.clone(),
        }
    }
}

impl Tenant {
    /// The revision of the notification configuration, if there is one.
    pub(crate) fn config_revision(&self) -> Option<u64> {
        let source = self.source.get(&())?;
        let nonce = self.source_nonce.get(&()).copied();
        Some(config_revision(&source.text, &source.templates, nonce))
    }

    /// Returns the approximate memory of the notification configuration with its fragments.
    pub(crate) fn config_bytes(&self) -> usize {
        config_bytes(&self.config, self.source.get(&()), &self.fragments)
    }

    /// Corrects the state of rules after the clock was set back: every stored time that is later than `latest_ms`
    /// becomes `now_ms`. The exception is a firing alert's `active_at_ms`, which keeps its distance from `fired_at_ms`.
    pub(crate) fn set_rules_back(&mut self, now_ms: i64, latest_ms: i64) {
        let set_back = |time_ms: &mut i64| {
            if *time_ms > latest_ms {
                *time_ms = now_ms;
            }
        };
        self.progress
            .change_all(|progress| set_back(&mut progress.last_tick_ms));
        let is_later = |alert: &ActiveAlert| {
            alert
                .active_at_ms
                .max(alert.fired_at_ms)
                .max(alert.keep_firing_since_ms)
                > latest_ms
        };
        self.active.change_all(|alerts| {
            if alerts.iter().any(is_later) {
                for alert in Arc::make_mut(alerts) {
                    let waited_ms = alert.fired_at_ms - alert.active_at_ms;
                    set_back(&mut alert.active_at_ms);
                    set_back(&mut alert.fired_at_ms);
                    set_back(&mut alert.keep_firing_since_ms);
                    // Preserve how long a firing alert was pending. If that duration fell below its `for`, the alert
                    // would become pending again.
                    if alert.state == AlertState::Firing {
                        alert.active_at_ms = alert.fired_at_ms - waited_ms;
                    }
                }
            }
        });
    }
}

/// Returns the approximate memory of a configuration, and of the texts that it was read from.
pub(crate) fn config_bytes(
    config: &NotifyConfig,
    source: Option<&NotifySource>,
    fragments: &Rows<String, String>,
) -> usize {
    if source.is_none() && fragments.is_empty() {
        return 0;
    }
    let texts = fragments.iter().map(|(_, text)| text);
    let text_bytes: usize = texts
        .chain(source.map(|source| &source.text))
        .map(String::len)
        .sum();
    // The leader holds each text twice: encoded in the group's table, and decoded in `Tenant`.
    config.memory_bytes() + 2 * text_bytes
}

/// Parses the stored configuration, so that it can be made the active one.
pub(crate) fn read_config(
    source: Option<&NotifySource>,
    fragments: &Rows<String, String>,
) -> Arc<NotifyConfig> {
    if source.is_none() && fragments.is_empty() {
        return NOBODY.clone();
    }
    let (text, files) = source.map(|source| (&*source.text, &*source.templates)).unzip();
    match NotifyConfig::read_with_fragments(text, files.unwrap_or_default(), &listed(fragments)) {
        Ok(config) => Arc::new(config),
        // The configuration was validated when it was stored, but parsing can still fail here if a newer release did
        // that validation.
        Err(diagnostics) => {
            let error = diagnostics.first().map(ToString::to_string).unwrap_or_default();
            tracing::error!(
                error,
                "the stored notification configuration can't be read; nobody is notified"
            );
            NOBODY.clone()
        }
    }
}

/// Returns the fragments, sorted by name.
pub(crate) fn listed(fragments: &Rows<String, String>) -> Vec<Fragment> {
    let fragment = |(name, text): (&String, &String)| Fragment {
        name: name.clone(),
        text: text.clone(),
    };
    fragments.iter().map(fragment).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_firing_alert_keeps_how_long_it_has_waited_when_the_clock_is_set_back() {
        let alert = |state, active_at_ms, fired_at_ms| ActiveAlert {
            labels: quorate_series::Labels::empty(),
            annotations: Default::default(),
            value: 1.0,
            state,
            active_at_ms,
            fired_at_ms,
            keep_firing_since_ms: 0,
        };
        let mut tenant = Tenant::default();
        let rule = (
            GroupName {
                namespace: "n".into(),
                group: "g".into(),
            },
            0,
        );
        let alerts = [
            alert(AlertState::Firing, 9_000, 9_300),
            alert(AlertState::Pending, 9_000, 0),
        ];
        tenant.active.put(rule.clone(), alerts.into());
        tenant.set_rules_back(1_000, 2_000);
        let expected = [
            alert(AlertState::Firing, 700, 1_000),
            alert(AlertState::Pending, 1_000, 0),
        ];
        assert_eq!(**tenant.active.get(&rule).unwrap(), expected);
    }
}
