//! Tests that templates give the same output as in Go, and that no template exceeds its budget.

mod budget;
mod go;
mod language;

use quorate_alerting::notify::NotifyFunctions;
use quorate_go_template::{Bounds, ListKind, MapKind, Template, TemplateError, Templates, Value};

/// 2026-03-04 05:06:07.089 UTC, a Wednesday.
const STARTS_AT_MS: i64 = 1_772_600_767_089;
const FUNCTIONS: NotifyFunctions = NotifyFunctions {
    now_ms: STARTS_AT_MS + 90_000,
};
const LABELS: [(&str, &str); 3] = [
    ("a", "salt&pepper+1 <b>"),
    ("alertname", "Cold"),
    ("stage", "PROD"),
];

/// A group of alerts; every second one is resolved.
fn group(alerts: usize) -> Value {
    let labels = Value::texts(MapKind::Labels, LABELS);
    let alert = |at: usize| {
        let status = ["firing", "resolved"][at % 2];
        let values = [
            status.into(),
            labels.clone(),
            Value::time_ms(STARTS_AT_MS),
            "".into(),
        ];
        Value::structure(&["Status", "Labels", "StartsAt", "GeneratorURL"], values)
    };
    let alerts = Value::list(ListKind::Alerts, (0..alerts).map(alert).collect());
    Value::structure(&["Alerts", "CommonLabels"], [alerts, labels])
}

fn text(source: &str, data: &Value, bounds: Bounds) -> Result<String, TemplateError> {
    Template::parse("t", source, &[], &FUNCTIONS)?.text(&Templates::default(), data, &[], &FUNCTIONS, bounds)
}

fn html(source: &str, data: &Value, bounds: Bounds) -> Result<String, TemplateError> {
    Template::parse("t", source, &[], &FUNCTIONS)?.html(&Templates::default(), data, &FUNCTIONS, bounds)
}
