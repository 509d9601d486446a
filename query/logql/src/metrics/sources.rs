//! Finds the log lines from which one series of a metric query was computed, for the notifications of an alert.

use quorate_attribute::Window;
use quorate_promql::ast::BinaryOp;
use quorate_series::Labels;
use quorate_series::quote::quote;

use crate::syntax::tree::{Expr, Grouping, Range, RangeOp};

/// A log query that returns the lines from which a sample was computed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LineSource {
    /// A selector and its stages.
    pub query: String,
    /// The times of the lines.
    pub window: Window,
}

/// What the operators above an expression do to the labels of its series.
#[derive(Clone, Default)]
struct Above<'a> {
    /// Whether the operators may have removed labels.
    has_removed: bool,
    /// The labels that the result is grouped by. If the resulting series lacks such a label, the lines that it was
    /// computed from lack the label too.
    grouped: &'a [String],
    /// The labels that don't come from the lines.
    added: Vec<&'a str>,
}

impl<'a> Above<'a> {
    fn group(&mut self, grouping: &'a Grouping) {
        if !self.has_removed && !grouping.is_without {
            self.grouped = &grouping.names;
        }
        self.has_removed = true;
    }
}

/// Returns the sources of one result series at `time_ms`, in the order in which the query names them.
pub(super) fn sources(expr: &Expr, series: &Labels, time_ms: i64) -> Vec<LineSource> {
    let mut ranges = Vec::new();
    find(expr, Above::default(), &mut ranges);
    let source = |(range, above): (&Range, Above<'_>)| LineSource {
        query: query(range, &above, series),
        window: window(range, time_ms),
    };
    ranges.into_iter().map(source).collect()
}

fn find<'a>(expr: &'a Expr, mut above: Above<'a>, found: &mut Vec<(&'a Range, Above<'a>)>) {
    match expr {
        Expr::Number(_) | Expr::Vector(_) => {}
        Expr::Range(range) if range.op == RangeOp::Absent => {}
        Expr::Range(range) => {
            if let Some(grouping) = &range.grouping {
                above.group(grouping);
            }
            found.push((range, above));
        }
        Expr::Aggregation(it) => {
            if !it.is_sort() && it.count.is_none() {
                above.group(&it.grouping);
            }
            find(&it.inner, above, found);
        }
        Expr::LabelReplace(it) => {
            above.added.push(&it.arguments[0]);
            find(&it.inner, above, found);
        }
        Expr::Binary(it) => {
            above.has_removed |= it.matching.is_some();
            let mut first = &it.left;
            let mut second = &it.right;
            if let Some((side, names)) = it.matching.as_ref().and_then(|matching| matching.group.as_ref()) {
                above.added.extend(names.iter().map(String::as_str));
                if *side == "group_right" {
                    (first, second) = (second, first);
                }
            }
            let before = found.len();
            find(first, above.clone(), found);
            // Both sides of `or` and `+` are sources. With any other operator, such as a ratio or a comparison, the
            // second side is only a reference for the first, and counts only if the first side has no source.
            if matches!(it.op, BinaryOp::Or | BinaryOp::Add) || found.len() == before {
                find(second, above, found);
            }
        }
    }
}

fn query(range: &Range, above: &Above<'_>, series: &Labels) -> String {
    let mut query = range.selection.to_string();
    if let Some(unwrap) = &range.unwrap {
        query += &format!(" | {}!=\"\"", unwrap.name);
        for filter in &unwrap.filters {
            query += &format!(" | {filter}");
        }
    }
    let absent = above.grouped.iter().filter(|name| series.get(name).is_none());
    let labels = series.iter().chain(absent.map(|name| (name.as_str(), "")));
    for (name, value) in labels.filter(|(name, _)| !above.added.contains(name)) {
        query += &format!(" | {name}={}", quote(value.as_bytes()));
    }
    query
}

/// Returns the time window of a range at `time_ms`. A range includes its end, but not its start.
fn window(range: &Range, time_ms: i64) -> Window {
    let to_ns = |millis: i64| i128::from(millis) * 1_000_000;
    let clamped = |time_ns: i128| u64::try_from(time_ns.max(0)).unwrap_or(u64::MAX);
    let end_ns = to_ns(time_ms) - i128::from(range.offset_ns);
    Window {
        start_ns: clamped(end_ns - to_ns(range.range_ms) + 1),
        end_ns: clamped(end_ns),
    }
}
