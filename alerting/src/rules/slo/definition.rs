//! Reads SLOs in Quorate's own format.

use std::collections::BTreeMap;

use quorate_yaml::{Fields, Node, Value};

use super::burn::Conditions;
use super::events::Events;
use super::generate::{Counted, Definition, groups};
use super::query::QueryError;
use super::{
    DEFAULT_WINDOW_MS, SloReader, Texts, ValueError, has, parse_percentage, parse_window, read_name, require,
    required, warnings,
};
use crate::rules::group::RuleGroup;

/// Reads the items of the key `slos`, and returns their rule groups.
pub(in crate::rules) fn read_slos(items: &[Node], reader: &mut SloReader<'_>) -> Vec<RuleGroup> {
    let mut all = Vec::new();
    for node in items {
        if reader.is_full() {
            break;
        }
        if has(node, "sli") {
            let what = "this SLO is in Sloth's format, so its file needs `version: prometheus/v1`";
            reader.diagnostics.at(node, what);
        } else if let Some(slo) = read(node, reader) {
            warn_of_silent_alerts(node, &slo, reader);
            warn_of_gauges(node, reader);
            all.extend(reader.accept(node, &slo.id(), slo.window_ms, groups(&slo)));
        }
    }
    all
}

fn read(node: &Node, reader: &SloReader<'_>) -> Option<Definition> {
    let mut fields = Fields::of(node, reader.diagnostics);
    let name = read_name(&mut fields, "name");
    let service = has(node, "service").then(|| read_name(&mut fields, "service"));
    let percent = required(&mut fields, "target", parse_target);
    let window_ms = fields.read("window", parse_window).unwrap_or(DEFAULT_WINDOW_MS);
    let labels = fields.map("labels");
    let annotations = fields.map("annotations");
    let page = read_alert(&mut fields, "page");
    let ticket = read_alert(&mut fields, "ticket");
    let given_by = has(node, "by").then(|| fields.one_or_more("by"));

    let counted = match (has(node, "good"), has(node, "errors")) {
        (true, false) => Some(Counted::Good),
        (false, true) => Some(Counted::Errors),
        _ => {
            fields.error("an SLO needs either `good` or `errors`");
            None
        }
    };
    require(&fields, "total");
    let [good, errors, total] = ["good", "errors", "total"].map(|key| {
        let (node, text) = fields.scalar(key)?;
        let location = QueryLocation { key, node, reader };
        let events = location.or_report(Events::parse(text, reader.reading.features))?;
        Some((location, events))
    });
    if !reader.reading.ignores_unknown_keys {
        fields.finish();
    }

    let ((part_location, part), (total_location, total)) = good.or(errors).zip(total)?;
    let wrong = |what: String| reader.diagnostics.at(node, what);
    if part.is_increase() != total.is_increase() {
        let key = part_location.key;
        wrong(format!(
            "only one of `{key}` and `total` uses `increase`, so their units differ; use `rate` in both"
        ));
    }
    let by = match given_by {
        Some(by) => by.into_iter().map(|(_, label)| label.to_owned()).collect(),
        None => total.grouping(),
    };
    for label in by.iter().chain(labels.keys()) {
        if label.is_empty() || label == "__name__" || label.starts_with("sloth_") {
            wrong(format!("the label {label:?} is reserved; choose another name"));
        }
    }
    for label in by.iter().filter(|label| label.contains(',')) {
        wrong(format!(
            "`by` has the single label {label:?}; write a list, as in `by: [{label}]`"
        ));
    }
    for label in by.iter().filter(|label| labels.contains_key(*label)) {
        wrong(format!(
            "`labels` would overwrite {label:?}, which `by` needs to distinguish its series"
        ));
    }
    let conditions = Conditions::of(window_ms);
    let summands = |location: &QueryLocation<'_>, events: &Events| {
        let ranges = conditions.ranges().into_iter();
        let all = ranges.map(|range_ms| Ok((range_ms, events.summands(range_ms, &by)?)));
        location.or_report(all.collect::<Result<BTreeMap<_, _>, QueryError>>())
    };
    let (part, total) = summands(&part_location, &part).zip(summands(&total_location, &total))?;
    if part == total {
        wrong(format!("`{}` and `total` are the same", part_location.key));
    }
    Some(Definition {
        name: name?,
        service: service.flatten(),
        percent: percent?,
        window_ms,
        conditions,
        counted: counted?,
        part,
        total,
        by,
        labels,
        annotations,
        page,
        ticket,
    })
}

/// Where a query is written.
struct QueryLocation<'a> {
    key: &'a str,
    node: &'a Node,
    reader: &'a SloReader<'a>,
}

impl QueryLocation<'_> {
    fn or_report<T>(&self, result: Result<T, QueryError>) -> Option<T> {
        let report = |error| {
            self.reader
                .diagnostics
                .at(self.node, format!("`{}`: {error}", self.key))
        };
        result.map_err(report).ok()
    }
}

fn parse_target(text: &str) -> Result<f64, ValueError> {
    match parse_percentage(text)? {
        100.0.. => Err(ValueError::NoBudget),
        ..=1.0 if !text.contains('%') => Err(ValueError::Share(text.to_owned())),
        percent => Ok(percent),
    }
}

/// Reads the key `page` or `ticket`. Returns the labels of that alert, or `None` if the alert is turned off.
fn read_alert(fields: &mut Fields<'_>, key: &str) -> Option<Texts> {
    let is_flag = matches!(&fields.node.value, Value::Mapping(entries)
        if entries.iter().any(|(name, value)| name.name == key && value.text().is_some()));
    if is_flag {
        fields.flag(key)?.then(Texts::new)
    } else {
        Some(fields.map(key))
    }
}

/// Warns if the target is so low that even a total outage doesn't reach the burn rates at which the SLO pages.
fn warn_of_silent_alerts(node: &Node, slo: &Definition, reader: &mut SloReader<'_>) {
    let mut conditions = slo.conditions.page.iter();
    if slo.page.is_some() && conditions.all(|condition| condition.rate * slo.budget() >= 1.0) {
        let what = format!(
            "SLO {:?} never pages, because even an outage burns the budget of {} % too slowly; raise the target, or \
             write `page: false`",
            slo.id(),
            slo.percent
        );
        reader.warn(node.line, node.column, what);
    }
}

fn warn_of_gauges(node: &Node, reader: &mut SloReader<'_>) {
    let mut fields = Fields::of(node, reader.diagnostics);
    let warning = ["good", "errors", "total"].into_iter().find_map(|key| {
        let (node, text) = fields.scalar(key)?;
        let Ok(Events::Counter(selector)) = Events::parse(text, reader.reading.features) else {
            return None;
        };
        Some((node.line, node.column, warnings::of_gauge(key, &selector)?))
    });
    if let Some((line, column, what)) = warning {
        reader.warn(line, column, what);
    }
}
