//! The result tables of a run. Each is printed as soon as its figures are known.

use crate::table;

/// A row of a table, from cells of any types that can be displayed.
macro_rules! row {
    ($($cell:expr),* $(,)?) => { vec![$($cell.to_string()),*] };
}
pub(super) use row;

pub(super) fn print(rows: &[Vec<String>]) {
    println!("{}", table::render(rows));
}

/// Prints a table of results and their targets (*bars*). Each row has a name, the measured figure, the bar, and whether
/// the figure meets the bar.
pub(super) fn print_bars(bars: &[(&str, String, String, bool)]) {
    let mut rows = vec![row!["", "measured", "bar", "met"]];
    for (name, figure, bar, is_met) in bars {
        rows.push(row![name, figure, bar, if *is_met { "yes" } else { "NO" }]);
    }
    print(&rows);
}

pub(super) fn percent(share: f64) -> String {
    format!("{:.1} %", share * 100.0)
}

pub(super) fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}
