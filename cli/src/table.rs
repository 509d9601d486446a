//! Human-readable tables and numbers.

use std::collections::BTreeSet;

use comfy_table::{CellAlignment, ContentArrangement, Table, presets};
use quorate_client::ReadReport;

use crate::print::{self, counted};

/// The line width if stdout is not a terminal.
const DEFAULT_WIDTH: u16 = 100;

/// Returns an empty table with a header, in the style that all commands use. The columns whose indexes are in `right`
/// are right-aligned.
pub(super) fn table<const N: usize>(header: [&str; N], right: &[usize]) -> Table {
    let mut table = Table::new();
    // The snapshots of tests must not depend on the terminal.
    #[cfg(test)]
    table.force_no_tty();
    table.load_style(presets::UTF8_BORDERS_ONLY);
    table.set_content_arrangement(ContentArrangement::Dynamic);
    set_usable_width(&mut table);
    table.set_header(header);
    for at in right {
        if let Some(column) = table.column_mut(*at) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table
}

/// Gives a table the default width if its terminal reports a width of 0. For example, the terminal of `script` does
/// that in a pipeline.
fn set_usable_width(table: &mut Table) {
    if table.width() == Some(0) {
        table.set_width(DEFAULT_WIDTH);
    }
}

/// The terminal's width in characters, or a default.
pub(super) fn terminal_width() -> usize {
    let mut table = Table::new();
    set_usable_width(&mut table);
    let width = table.width().unwrap_or(DEFAULT_WIDTH);
    usize::from(width).clamp(40, 400)
}

/// Labels for a cell, sorted: `job=node path="/a b"`.
pub(super) fn show_labels<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let mut labels: Vec<_> = labels.into_iter().collect();
    labels.sort_unstable();
    let shown = labels.into_iter().map(|(name, value)| {
        if value.contains([' ', '"']) {
            format!("{name}={value:?}")
        } else {
            format!("{name}={value}")
        }
    });
    print::one_line(&shown.collect::<Vec<_>>().join(" "))
}

/// Formats a value as Prometheus does: the shortest decimal that parses back to the same value.
pub(super) fn show_value(value: f64) -> String {
    if value.is_nan() {
        "NaN".to_owned()
    } else if value.is_infinite() {
        if value > 0.0 {
            "+Inf".to_owned()
        } else {
            "-Inf".to_owned()
        }
    } else {
        value.to_string()
    }
}

/// Formats a value for an axis or a summary, with about four digits and an SI prefix. Very small and very large values
/// get an exponent instead.
pub(super) fn show_rounded(value: f64) -> String {
    const PREFIXES: [(f64, &str); 5] = [(1e12, "T"), (1e9, "G"), (1e6, "M"), (1e3, "k"), (1.0, "")];
    if !value.is_finite() {
        return show_value(value);
    }
    let size = value.abs();
    if size != 0.0 && !(1e-3..1e15).contains(&size) {
        return format!("{value:.3e}");
    }
    let (unit, prefix) = PREFIXES
        .into_iter()
        .find(|(unit, _)| size >= *unit)
        .unwrap_or((1.0, ""));
    let scaled = value / unit;
    let decimals = match scaled.abs() {
        100.0.. => 1,
        10.0.. => 2,
        1.0.. => 3,
        _ => 4,
    };
    let text = format!("{scaled:.decimals$}");
    let text = if text.contains('.') {
        text.trim_end_matches('0').trim_end_matches('.')
    } else {
        &text
    };
    format!("{text}{prefix}")
}

/// Formats a read report as one line, with the read level, the number of shards, the nodes and the staleness.
pub(super) fn show_report(report: &ReadReport) -> String {
    let level = if report.level.is_empty() {
        "unstated"
    } else {
        report.level
    };
    let shards: BTreeSet<u32> = report.shards.iter().map(|shard| shard.shard).collect();
    let nodes: BTreeSet<u64> = report.shards.iter().map(|shard| shard.node).collect();
    let nodes: Vec<String> = nodes.iter().map(u64::to_string).collect();
    let mut text = format!("read: {level}, {}", counted(shards.len() as u64, "shard"));
    match nodes.as_slice() {
        [] => {}
        [node] => text.push_str(&format!(" at node {node}")),
        nodes => text.push_str(&format!(" at nodes {}", nodes.join(" "))),
    }
    let stalest = report.shards.iter().filter_map(|shard| shard.staleness).max();
    if let Some(stalest) = stalest.filter(|stalest| !stalest.is_zero()) {
        text.push_str(&format!(", at most {} ms old", stalest.as_millis()));
    }
    text
}

/// Prints warnings and infos to stderr, so that they stay out of piped output.
pub(super) fn show_notes(warnings: &[String], infos: &[String]) {
    for warning in warnings {
        print::note(format_args!("warning: {warning}"));
    }
    for info in infos {
        print::note(format_args!("info: {info}"));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorate_client::ShardRead;

    use super::*;

    #[test]
    fn numbers() {
        for (value, exact, rounded) in [
            (0.0, "0", "0"),
            (-1.5, "-1.5", "-1.5"),
            (1_234_567.0, "1234567", "1.235M"),
            (0.25, "0.25", "0.25"),
            (1e-9, "0.000000001", "1.000e-9"),
            (f64::INFINITY, "+Inf", "+Inf"),
            (f64::NEG_INFINITY, "-Inf", "-Inf"),
            (f64::NAN, "NaN", "NaN"),
            (100.0, "100", "100"),
            (1_500.0, "1500", "1.5k"),
        ] {
            assert_eq!(
                (show_value(value).as_str(), show_rounded(value).as_str()),
                (exact, rounded)
            );
        }
    }

    #[test]
    fn reports() {
        let shard = |shard, node, staleness_ms: Option<u64>| ShardRead {
            shard,
            node,
            applied_before: 1,
            applied_after: 1,
            staleness: staleness_ms.map(Duration::from_millis),
        };
        let shards = vec![
            shard(1, 3, Some(40)),
            shard(2, 1, Some(250)),
            shard(2, 3, Some(10)),
            shard(3, 3, None),
        ];
        let report = ReadReport {
            level: "bounded",
            shards,
        };
        assert_eq!(
            show_report(&report),
            "read: bounded, 3 shards at nodes 1 3, at most 250 ms old"
        );
        assert_eq!(show_report(&ReadReport::default()), "read: unstated, 0 shards");
    }

    #[test]
    fn only_a_terminal_without_a_size_gets_the_default_width() {
        for (reported, used) in [(0, DEFAULT_WIDTH), (30, 30)] {
            let mut table = Table::new();
            table.set_width(reported);
            set_usable_width(&mut table);
            assert_eq!(table.width(), Some(used));
        }
    }
}
