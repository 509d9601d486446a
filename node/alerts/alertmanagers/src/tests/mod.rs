//! Unit tests of this crate. In addition, `node/tests/scraping/alertmanagers.rs` compares a whole node with Prometheus.

mod due;
mod real;
mod waiting;

use std::sync::Arc;

use quorate_alerting::rules::{ActiveAlert, AlertState};
use quorate_ruler_api::RuleAlerts;
use quorate_series::Labels;

fn labels(instance: &str) -> Labels {
    Labels::from_pairs([("alertname", "Down"), ("instance", instance)]).unwrap()
}

fn firing(instance: &str, fired_at_ms: i64) -> ActiveAlert {
    ActiveAlert {
        labels: labels(instance),
        annotations: Arc::new([("summary".to_owned(), format!("\"{instance}\" is down"))].into()),
        value: 0.0,
        state: AlertState::Firing,
        active_at_ms: fired_at_ms - 1_000,
        fired_at_ms,
        keep_firing_since_ms: 0,
    }
}

/// Returns an evaluation of a rule of the tenant `a`, with an interval of 15 s.
fn evaluation(tick_ms: i64, alerts: impl IntoIterator<Item = ActiveAlert>) -> RuleAlerts {
    RuleAlerts {
        tenant: "a".into(),
        rule: "down".into(),
        tick_ms,
        interval_ms: 15_000,
        generator_url: "http://quorate.invalid/graph".into(),
        alerts: alerts.into_iter().collect(),
        is_deleted: false,
    }
}
