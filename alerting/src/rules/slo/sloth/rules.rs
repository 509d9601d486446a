//! The rules that Sloth generates. Thresholds are computed in the same order of operations as in Sloth, so that they
//! have the same last digits.
//!
//! The expressions and the two default annotations must be those of Sloth, which is under the Apache License 2.0.

use quorate_promql::parse::format_duration;

use super::{Alert, Indicator, Objective, Queries};
use crate::rules::group::{Rule, RuleKind};
use crate::rules::slo::burn::{Condition, Conditions, SHORTEST_MS};
use crate::rules::slo::series::{
    self, ID, NAME, SERVICE, WINDOW, error_ratio, matchers, record, window_label,
};
use crate::rules::slo::{Texts, merged, texts};

/// The prefix of the metric for the traffic in a range, divided by the usual traffic. The range is appended to it.
const CORRECTION: &str = "slo:numerator_correction:ratio";

impl Objective {
    pub(super) fn id_labels(&self) -> Texts {
        texts([(ID, &self.id()), (SERVICE, &self.service), (NAME, &self.name)])
    }

    pub(super) fn series_labels(&self) -> Texts {
        merged([&self.id_labels(), &self.labels])
    }

    fn selector(&self, metric: &str) -> String {
        format!("{metric}{}", matchers(&self.id_labels()))
    }

    /// Returns the rules for the error ratio of each range.
    ///
    /// With `averages_window`, the ratio of the whole window is computed by averaging the ratio of the shortest range
    /// over time. With `is_corrected`, errors in the ranges other than the window count for less while there is little
    /// traffic.
    pub(super) fn ratio_rules(&self, averages_window: bool, is_corrected: bool) -> Vec<Rule> {
        let ranges = Conditions::of_sloth(self.window_ms).ranges().into_iter();
        let rule = |range_ms: i64| {
            let range = format_duration(range_ms);
            let is_window = range_ms == self.window_ms;
            let expr = match &self.indicator {
                _ if is_window && averages_window => {
                    let ratios = format!("{}[{range}]", self.selector(&error_ratio(SHORTEST_MS)));
                    format!("sum_over_time({ratios})\n/ ignoring ({WINDOW})\ncount_over_time({ratios})\n")
                }
                Indicator::Events { errors, total } if is_corrected && !is_window => {
                    let correction = self.selector(&format!("{CORRECTION}{range}"));
                    let errors = &errors[&range_ms];
                    let total = &total[&range_ms];
                    format!("(\n{correction}\n* on()\n{errors}\n)\n/\n({total})\n")
                }
                Indicator::Events { errors, total } => {
                    format!("({})\n/\n({})\n", errors[&range_ms], total[&range_ms])
                }
                Indicator::Ratio(ratio) => format!("({})", ratio[&range_ms]),
            };
            let labels = merged([&window_label(range_ms), &self.series_labels()]);
            record(&error_ratio(range_ms), expr, labels)
        };
        ranges.chain([self.window_ms]).map(rule).collect()
    }

    /// Returns the rules that record, for each range, the factor by which a corrected ratio multiplies its errors.
    pub(super) fn correction_rules(&self, total: &Queries) -> Vec<Rule> {
        let rule = |range_ms: i64| {
            let name = format!("{CORRECTION}{}", format_duration(range_ms));
            let expr = format!("({})/({})", total[&range_ms], total[&self.window_ms]);
            record(&name, expr, self.series_labels())
        };
        Conditions::of_sloth(self.window_ms)
            .ranges()
            .into_iter()
            .map(rule)
            .collect()
    }

    pub(super) fn metadata_rules(&self) -> Vec<Rule> {
        let labels = self.series_labels();
        let target = self.percent / 100.0;
        let plain = |name, expr| record(name, expr, labels.clone());
        let burn_rate = |range_ms| {
            let ratio = self.selector(&error_ratio(range_ms));
            let budget = self.selector(series::ERROR_BUDGET);
            format!("{ratio}\n/ on({ID}, {NAME}, {SERVICE}) group_left\n{budget}\n")
        };
        vec![
            plain(series::OBJECTIVE, format!("vector({target})")),
            plain(series::ERROR_BUDGET, format!("vector(1-{target})")),
            series::days_rule(self.window_ms, &labels),
            plain(series::CURRENT_BURN_RATE, burn_rate(SHORTEST_MS)),
            plain(series::PERIOD_BURN_RATE, burn_rate(self.window_ms)),
            plain(
                series::REMAINING_BUDGET,
                format!("1 - {}", self.selector(series::PERIOD_BURN_RATE)),
            ),
            series::info_rule(&labels, self.percent, self.origin.0, self.origin.1),
        ]
    }

    pub(super) fn alert_rules(&self) -> Vec<Rule> {
        let Conditions { page, ticket } = Conditions::of_sloth(self.window_ms);
        let both = [("page", &self.page, page), ("ticket", &self.ticket, ticket)];
        both.into_iter()
            .filter_map(|(kind, alert, conditions)| Some(self.alert_rule(kind, alert.as_ref()?, conditions)))
            .collect()
    }

    fn alert_rule(&self, kind: &str, alert: &Alert, conditions: [Condition; 2]) -> Rule {
        let budget = (100.0 - self.percent) / 100.0;
        let holds = |condition: Condition| {
            let [short, long] = [condition.short_ms, condition.long_ms].map(|range_ms| {
                let ratio = self.selector(&error_ratio(range_ms));
                let rate = condition.rate;
                format!("max({ratio} > ({rate} * {budget})) without ({WINDOW})")
            });
            format!("(\n    {short}\n    and\n    {long}\n)\n")
        };
        // These texts must be exactly Sloth's, because receivers' templates and users' rule tests rely on them.
        let subject = "{{$labels.sloth_service}} {{$labels.sloth_slo}} SLO error budget burn rate is";
        let usual = texts([
            ("title", &format!("({kind}) {subject} too fast.")),
            ("summary", &format!("{subject} over expected.")),
        ]);
        Rule {
            kind: RuleKind::Alerting,
            name: alert.name.clone(),
            expr: conditions.map(holds).join("or\n"),
            labels: merged([&texts([(series::SEVERITY, kind)]), &alert.labels]),
            annotations: merged([&usual, &alert.annotations]),
            ..Rule::default()
        }
    }
}
