//! Generates the rules of an SLO in Quorate's own format.
//!
//! Alerts are computed from the user's counters, so they are exact from the first evaluation on. The budget is computed
//! from two recorded series, so its cost doesn't depend on how many series count the events.

use std::collections::BTreeMap;

use quorate_go_template::go::format_significant;
use quorate_promql::parse::{format_duration, label_text, quote};

use super::burn::{Condition, Conditions, SHORTEST_MS, ranges};
use super::series::{self, error_ratio, matchers, record, window_label};
use super::{MINUTE_MS, Texts, merged, show_days, texts};
use crate::rules::group::{Rule, RuleGroup, RuleKind};

const ALERT: &str = "ErrorBudgetBurn";
/// The recorded metrics for all events and for the failed ones, per second.
const EVENTS: &str = "slo:sli_events:rate5m";
const ERRORS: &str = "slo:sli_errors:rate5m";

/// The evaluation interval of the rules that read days of samples. Queries stop seeing a series five minutes after its
/// last sample. So this interval, a query offset and one skipped evaluation must together fit into five minutes.
const SLOW_INTERVAL_MS: i64 = 2 * MINUTE_MS;

/// Which events an SLO counts besides the total.
#[derive(Clone, Copy)]
pub(super) enum Counted {
    Good,
    Errors,
}

/// The validated definition of an SLO.
pub(super) struct Definition {
    pub(super) name: String,
    pub(super) service: Option<String>,
    pub(super) percent: f64,
    pub(super) window_ms: i64,
    pub(super) conditions: Conditions,
    pub(super) counted: Counted,
    /// The expression for the rate of the events that `counted` names, keyed by each range of the conditions.
    pub(super) part: BTreeMap<i64, String>,
    /// The expression for the rate of all events, keyed by each range of the conditions.
    pub(super) total: BTreeMap<i64, String>,
    pub(super) by: Vec<String>,
    pub(super) labels: Texts,
    pub(super) annotations: Texts,
    /// The labels of the page alert, or `None` if it is turned off. `ticket` holds the same for the ticket alert.
    pub(super) page: Option<Texts>,
    pub(super) ticket: Option<Texts>,
}

/// The texts that differ between the page alert and the ticket alert.
struct Urgency {
    kind: &'static str,
    severity: &'static str,
    pace: &'static str,
}

const PAGE: Urgency = Urgency {
    kind: "page",
    severity: "critical",
    pace: "fast",
};
const TICKET: Urgency = Urgency {
    kind: "ticket",
    severity: "warning",
    pace: "steadily",
};

/// Returns two rule groups. The first has the rules that are needed for paging. The second has the rules over long
/// ranges, which are separate so that they can't delay a page.
pub(super) fn groups(slo: &Definition) -> Vec<RuleGroup> {
    let labels = slo.series_labels();
    let budget = slo.budget();
    let plain = |name, expr| record(name, expr, labels.clone());
    let quick_ranges = ranges(&slo.conditions.page);
    let current = error_ratio(SHORTEST_MS);
    let period = error_ratio(slo.window_ms);

    let mut quick = vec![plain(EVENTS, slo.sum(&slo.total[&SHORTEST_MS]))];
    quick.extend(quick_ranges.iter().map(|range_ms| slo.ratio_rule(*range_ms)));
    quick.extend(slo.alert(&PAGE, slo.page.as_ref(), &slo.conditions.page));
    let target = format_significant(slo.percent / 100.0, 12);
    quick.extend([
        // The error rate is derived from the ratio. So it is 0 if there is no error series, and never exceeds the rate
        // of all events.
        plain(ERRORS, format!("{}\n* {}", slo.read(&current), slo.read(EVENTS))),
        plain(
            series::CURRENT_BURN_RATE,
            format!("{} / {budget}", slo.read(&current)),
        ),
        plain(series::OBJECTIVE, format!("vector({target})")),
        plain(series::ERROR_BUDGET, format!("vector({budget})")),
        series::days_rule(slo.window_ms, &labels),
        series::info_rule(&labels, slo.percent, "quorate", "quorate"),
    ]);

    let mut slow = Vec::new();
    if slo.ticket.is_some() {
        let ticket_ranges = ranges(&slo.conditions.ticket);
        let missing = ticket_ranges.difference(&quick_ranges);
        slow.extend(missing.map(|range_ms| slo.ratio_rule(*range_ms)));
    }
    slow.extend(slo.alert(&TICKET, slo.ticket.as_ref(), &slo.conditions.ticket));
    slow.extend([
        slo.period_rule(),
        plain(
            series::PERIOD_BURN_RATE,
            format!("{} / {budget}", slo.read(&period)),
        ),
        plain(
            series::REMAINING_BUDGET,
            format!("1 - {}", slo.read(series::PERIOD_BURN_RATE)),
        ),
    ]);

    let group = |part: &str, interval_ms, rules| RuleGroup {
        name: format!("slo-{part}-{}", slo.id()),
        interval_ms,
        rules,
        ..RuleGroup::default()
    };
    vec![group("burn", 0, quick), group("budget", SLOW_INTERVAL_MS, slow)]
}

impl Definition {
    pub(super) fn id(&self) -> String {
        match &self.service {
            Some(service) => format!("{service}-{}", self.name),
            None => self.name.clone(),
        }
    }

    /// The share of events that may fail, without the rounding error of the subtraction.
    pub(super) fn budget(&self) -> f64 {
        let budget = (100.0 - self.percent) / 100.0;
        format_significant(budget, 8).parse().unwrap_or(budget)
    }

    fn id_label(&self) -> Texts {
        texts([(series::ID, &self.id())])
    }

    fn series_labels(&self) -> Texts {
        let service = self.service.as_ref().unwrap_or(&self.name);
        let names = texts([(series::SERVICE, service), (series::NAME, &self.name)]);
        merged([&self.labels, &self.id_label(), &names])
    }

    fn selector(&self, metric: &str) -> String {
        format!("{metric}{}", matchers(&self.id_label()))
    }

    fn aggregate(&self, operator: &str, expr: &str) -> String {
        let by: Vec<String> = self.by.iter().map(|label| label_text(label)).collect();
        match by.as_slice() {
            [] => format!("{operator}({expr})"),
            by => format!("{operator} by ({}) ({expr})", by.join(", ")),
        }
    }

    fn sum(&self, expr: &str) -> String {
        self.aggregate("sum", expr)
    }

    /// Returns an expression that reads a recorded series with only the labels of `by`. The expression aggregates,
    /// because right after the SLO's `labels` have changed, each series exists twice: with the old and with the new
    /// labels.
    fn read(&self, metric: &str) -> String {
        self.aggregate("max", &self.selector(metric))
    }

    fn record_ratio(&self, range_ms: i64, expr: String) -> Rule {
        let labels = merged([&self.series_labels(), &window_label(range_ms)]);
        record(&error_ratio(range_ms), expr, labels)
    }

    /// Returns the rule for the share of failed events. The share is between 0 and 1, and is 0 without traffic.
    fn ratio_rule(&self, range_ms: i64) -> Rule {
        let part = self.sum(&self.part[&range_ms]);
        let total = self.sum(&self.total[&range_ms]);
        let expr = match self.counted {
            // If there are events but no series of good events, all events count as failed.
            Counted::Good => format!("clamp_min(1 - {part}\n  / ({total} > 0), 0)\nor {total} > bool 0"),
            Counted::Errors => {
                let events = self.read(EVENTS);
                format!("clamp_max({part}\n  / ({total} > 0), 1)\nor 0 * {events}")
            }
        };
        self.record_ratio(range_ms, expr)
    }

    /// Returns the rule that divides the failed events in the window by all events in the window. It uses subqueries
    /// with a fixed step, so that each event has the same weight no matter how often the rules were evaluated or
    /// backfilled.
    fn period_rule(&self) -> Rule {
        let [window, step] = [self.window_ms, SLOW_INTERVAL_MS].map(format_duration);
        let [errors, events] =
            [ERRORS, EVENTS].map(|metric| format!("sum_over_time({}[{window}:{step}])", self.read(metric)));
        let expr = format!("{errors}\n  / ({events} > 0)\nor 0 * {}", self.read(EVENTS));
        self.record_ratio(self.window_ms, expr)
    }

    fn alert(&self, urgency: &Urgency, own: Option<&Texts>, conditions: &[Condition; 2]) -> Option<Rule> {
        let holds = |condition: Condition| {
            let [long, short] = [condition.long_ms, condition.short_ms].map(|range_ms| {
                let ratio = self.selector(&error_ratio(range_ms));
                let rate = condition.rate;
                let budget = self.budget();
                format!("max without ({}) ({ratio}) > {rate} * {budget}", series::WINDOW)
            });
            // The short range comes first, because the alert gets the value of the left operand, and the short range
            // shows the current error ratio.
            format!("(\n  {short}\n  and\n  {long}\n)")
        };
        let mut labels = merged([&self.id_label(), &texts([(series::SEVERITY, urgency.kind)])]);
        // The alert inherits the SLO's labels from its series. So the default `severity` is set only if the SLO has no
        // such label.
        if !self.labels.contains_key("severity") {
            labels.insert("severity".to_owned(), urgency.severity.to_owned());
        }
        let values = self.by.iter().map(|label| quote(label.as_bytes()));
        let values: String = values
            .map(|label| format!(" {{{{ index $labels {label} }}}}"))
            .collect();
        let summary = format!(
            "{}{values} is burning its error budget {}",
            self.id(),
            urgency.pace
        );
        let description = format!(
            "{{{{ $value | humanizePercentage }}}} of the recent events have failed. The target is {}% in {}.",
            self.percent,
            show_days(self.window_ms)
        );
        let usual = texts([("summary", &summary), ("description", &description)]);
        Some(Rule {
            kind: RuleKind::Alerting,
            name: ALERT.to_owned(),
            expr: conditions.map(holds).join(" or "),
            labels: merged([&labels, own?]),
            annotations: merged([&usual, &self.annotations]),
            ..Rule::default()
        })
    }
}
