//! Reads OpenSLO v1alpha as Sloth does: each objective is an SLO, and has no alerts.

use quorate_yaml::{Fields, Node};

use super::plugins::Chain;
use super::{Indicator, Objective, Queries, section};
use crate::rules::group::RuleGroup;
use crate::rules::slo::{
    DEFAULT_WINDOW_MS, SloReader, Texts, ValueError, parse_window, read_name, require, required,
};

/// Reads a document of the kind `SLO`, and returns its rule groups. Keys for other tools are ignored.
pub(in crate::rules) fn read_open_slo(node: &Node, reader: &mut SloReader<'_>) -> Vec<RuleGroup> {
    let mut fields = Fields::of(node, reader.diagnostics);
    let name = read_name(&mut section(&mut fields, "metadata"), "name");
    let mut spec = section(&mut fields, "spec");
    let service = read_name(&mut spec, "service");
    let window_ms = read_window(&mut spec).unwrap_or(DEFAULT_WINDOW_MS);
    let items = spec.list("objectives");
    if items.is_empty() {
        spec.error("`objectives` needs at least one objective");
    }
    let mut groups = Vec::new();
    for (at, node) in items.iter().enumerate() {
        if reader.is_full() {
            break;
        }
        let mut objective = Fields::of(node, reader.diagnostics);
        let share = required(&mut objective, "target", parse_share);
        let ratio = read_ratio(&mut objective, window_ms, reader);
        let (Some(service), Some(name), Some(share), Some(ratio)) = (&service, &name, share, ratio) else {
            continue;
        };
        let slo = Objective {
            service: service.clone(),
            name: format!("{name}-{at}"),
            percent: share * 100.0,
            window_ms,
            labels: Texts::new(),
            indicator: Indicator::Ratio(ratio),
            page: None,
            ticket: None,
            origin: ("cli-gen-openslo", "openslo/v1alpha"),
        };
        let generated = Chain::default().run(&slo, reader.diagnostics);
        groups.extend(reader.accept(node, &slo.id(), window_ms, generated));
    }
    groups
}

fn parse_share(text: &str) -> Result<f64, ValueError> {
    let share = text.parse().ok().filter(|share| *share > 0.0 && *share <= 1.0);
    share.ok_or_else(|| ValueError::NoShare(text.to_owned()))
}

fn read_window(spec: &mut Fields<'_>) -> Option<i64> {
    let windows = spec.list("timeWindows");
    if let Some(second) = windows.get(1) {
        spec.diagnostics().at(second, "an SLO has only one time window");
    }
    let mut window = Fields::of(windows.first()?, spec.diagnostics());
    if !window.text("unit").eq_ignore_ascii_case("day") {
        window.error("the time window needs `unit: Day`");
        return None;
    }
    required(&mut window, "count", |days| parse_window(&format!("{days}d")))
}

fn read_ratio(objective: &mut Fields<'_>, window_ms: i64, reader: &SloReader<'_>) -> Option<Queries> {
    if !require(objective, "ratioMetrics") {
        return None;
    }
    let mut metrics = section(objective, "ratioMetrics");
    let [good, total] = ["good", "total"].map(|key| {
        let mut metric = section(&mut metrics, key);
        let source = metric.text("source");
        if !matches!(source.as_str(), "prometheus" | "sloth") || metric.text("queryType") != "promql" {
            metric.error(format!(
                "`{key}` needs `source: prometheus` and `queryType: promql`"
            ));
            return None;
        }
        require(&metric, "query");
        metric.scalar("query").map(|(_, text)| text)
    });
    let text = format!("1 - (\n(\n{}\n)\n/\n(\n{}\n)\n)", good?, total?);
    reader.queries(metrics.node, "ratioMetrics", &text, window_ms)
}
