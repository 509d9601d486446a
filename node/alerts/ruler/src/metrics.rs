//! What `/metrics` shows of rules and notifications.

use std::sync::atomic::AtomicU64;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::job::Job;

/// The kind of an integration, and whether the attempt succeeded.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Attempt {
    integration: String,
    outcome: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfOutcome {
    outcome: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfTenant {
    tenant: String,
}

/// Counters of this node.
#[derive(Debug, Default)]
pub struct RulerMetrics {
    pub(crate) leading: Gauge,
    ticks: Counter,
    pub(crate) failed_ticks: Counter,
    pub(crate) missed_ticks: Counter,
    rules: Counter,
    failed_rules: Counter,
    delay_seconds: Counter<f64, AtomicU64>,
    pub(crate) sending: Gauge,
    attempts: Family<Attempt, Counter>,
    diagnoses: Family<OfOutcome, Counter>,
    pub(crate) not_stored: Counter,
    pub(crate) not_routed: Counter,
    pub(crate) broken_templates: Counter,
    failing_rules: Family<OfTenant, Gauge>,
    suspended_groups: Family<OfTenant, Gauge>,
}

impl RulerMetrics {
    pub(crate) fn tick(&self, job: &Job, now_ms: i64) {
        let failed = job.rules.iter().filter(|rule| !rule.error.is_empty());
        self.ticks.inc();
        self.rules.inc_by(job.rules.len() as u64);
        self.failed_rules.inc_by(failed.count() as u64);
        self.delay_seconds
            .inc_by((now_ms - job.tick_ms).max(0) as f64 / 1e3);
    }

    /// Sets how many rules of a tenant fail, and how many of its groups are suspended. `None` means that the tenant has
    /// no rules.
    pub(crate) fn set_rules(&self, tenant: &str, counts: Option<(usize, usize)>) {
        let labels = OfTenant {
            tenant: tenant.to_owned(),
        };
        let (failing, suspended) = counts.unzip();
        for (family, count) in [
            (&self.failing_rules, failing),
            (&self.suspended_groups, suspended),
        ] {
            match count {
                Some(count) => drop(
                    family
                        .get_or_create(&labels)
                        .set(count.try_into().unwrap_or(i64::MAX)),
                ),
                None => drop(family.remove(&labels)),
            }
        }
    }

    /// Clears the metrics that only the leader has. The next leader exports them.
    pub(crate) fn lead_ended(&self) {
        self.leading.set(0);
        self.failing_rules.clear();
        self.suspended_groups.clear();
    }

    pub(crate) fn attempt(&self, integration: &str, is_delivered: bool) {
        let attempt = Attempt {
            integration: integration.to_owned(),
            outcome: if is_delivered { "delivered" } else { "failed" },
        };
        self.attempts.get_or_create(&attempt).inc();
    }

    pub(crate) fn diagnosis(&self, outcome: &'static str) {
        self.diagnoses.get_or_create(&OfOutcome { outcome }).inc();
    }

    /// Registers these metrics with those of the process.
    pub fn register(&self, registry: &mut Registry) {
        registry.register(
            "quorate_rules_evaluating",
            "1 while this node evaluates the rules of the cluster",
            self.leading.clone(),
        );
        registry.register(
            "quorate_rule_group_evaluations",
            "Completed evaluations of rule groups",
            self.ticks.clone(),
        );
        registry.register(
            "quorate_rule_group_evaluations_postponed",
            "Evaluations of rule groups that are retried because the cluster could not answer their queries",
            self.failed_ticks.clone(),
        );
        registry.register(
            "quorate_rule_group_evaluations_missed",
            "Evaluations of rule groups that were skipped because the group is slower than its interval, or they were too long overdue",
            self.missed_ticks.clone(),
        );
        registry.register(
            "quorate_rule_group_delay_seconds",
            "Time from the scheduled evaluation of a rule group to its result, summed over all evaluations",
            self.delay_seconds.clone(),
        );
        registry.register(
            "quorate_rule_evaluations",
            "Evaluations of single rules",
            self.rules.clone(),
        );
        registry.register(
            "quorate_notifications_sending",
            "Notifications that this node is sending",
            self.sending.clone(),
        );
        registry.register(
            "quorate_rules_failing",
            "Rules whose last evaluation failed; exposed by the node that evaluates rules",
            self.failing_rules.clone(),
        );
        registry.register(
            "quorate_rule_groups_suspended",
            "Rule groups that are not evaluated because nodes died while evaluating them",
            self.suspended_groups.clone(),
        );
        registry.register(
            "quorate_rule_samples_not_stored",
            "Samples of recording rules and of ALERTS that could not be stored",
            self.not_stored.clone(),
        );
        registry.register(
            "quorate_rule_template_failures",
            "Alerts that began to fire with a template error in a label or an annotation",
            self.broken_templates.clone(),
        );
        registry.register(
            "quorate_alerts_not_routed",
            "Alerts whose routing was delayed by the limit alerting.max_routed",
            self.not_routed.clone(),
        );
        registry.register(
            "quorate_rule_evaluation_failures",
            "Evaluations of single rules that failed because of the rule",
            self.failed_rules.clone(),
        );
        registry.register(
            "quorate_notification_attempts",
            "Attempts to deliver notifications, by kind of receiver and outcome",
            self.attempts.clone(),
        );
        // The counters begin at 0, so that `increase` sees the first failure.
        for outcome in ["included", "failed", "skipped"] {
            self.diagnoses.get_or_create(&OfOutcome { outcome }).inc_by(0);
        }
        registry.register(
            "quorate_notification_diagnoses",
            "Attempts to deliver notifications that asked for a diagnosis, by outcome: included, failed or skipped",
            self.diagnoses.clone(),
        );
    }
}
