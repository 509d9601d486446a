//! Compares generated text with the file in the repository, or overwrites the file with the text.

use std::path::PathBuf;

/// The first line of a generated page.
pub(super) const NOTICE: &str = "<!-- Generated from the code by `make reference`. Don't edit this page. -->";

pub(super) fn repository() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Fails unless the file has this text. With `QUORATE_REGENERATE=1` it writes the file instead.
pub(super) fn check(path: &str, text: &str) {
    let file = repository().join(path);
    if std::env::var("QUORATE_REGENERATE").is_ok_and(|value| value == "1") {
        return std::fs::write(file, text).unwrap();
    }
    let stored = std::fs::read_to_string(file).unwrap();
    let difference = stored.lines().zip(text.lines()).find(|(old, new)| old != new);
    assert!(
        stored == text,
        "{path} is out of date: run `make reference`. First difference: {difference:#?}"
    );
}

/// Converts help text to Markdown, by escaping the markup characters outside of code spans.
pub(super) fn prose(text: &str) -> String {
    let escape = |(at, part): (usize, &str)| {
        if at % 2 == 1 {
            return part.to_owned();
        }
        part.replace('<', "&lt;")
            .replace('*', "\\*")
            .replace("](", "]\\(")
    };
    text.split('`')
        .enumerate()
        .map(escape)
        .collect::<Vec<_>>()
        .join("`")
}

/// Formats a row of a Markdown table. The cells must already be Markdown.
pub(super) fn row(cells: &[&str]) -> String {
    let cell = |text: &&str| {
        text.split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
            .replace('|', "\\|")
    };
    format!("| {} |\n", cells.iter().map(cell).collect::<Vec<_>>().join(" | "))
}

/// The first two lines of a table.
pub(super) fn table_head(titles: &[&str]) -> String {
    format!("{}|{}\n", row(titles), "---|".repeat(titles.len()))
}
