//! Limits on the size of the program's crates and functions.

use std::path::{Path, PathBuf};

use crate::crates::{IMPORTS, folder_of};

const MAX_CRATE_LINES: usize = 20_000;
const MAX_FUNCTION_LINES: usize = 100;
/// Crates that are no part of the program.
const TOOLS: &[&str] = &[
    "checks",
    "features",
    "jepsen-like-tests",
    "fault-programs",
    "sim",
    "bench",
];

/// Returns the path and the code of each Rust file in a folder and below it, without tests.
fn sources(folder: &Path) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.file_stem().unwrap().to_string_lossy().ends_with("tests") {
            continue;
        }
        if path.is_dir() {
            found.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).unwrap();
            let code = text.split("mod tests {").next().unwrap().to_owned();
            found.push((path, code));
        }
    }
    found
}

/// The first line and the length of each function. rustfmt ends a function in the column where it begins.
fn functions(code: &str) -> Vec<(&str, usize)> {
    let lines: Vec<&str> = code.lines().collect();
    let column = |line: &str| line.len() - line.trim_start().len();
    let is_qualifier = |word: &str| word.starts_with("pub") || ["const", "async", "unsafe"].contains(&word);
    let mut found = Vec::new();
    for (at, first) in lines.iter().enumerate() {
        if first.split_whitespace().find(|word| !is_qualifier(word)) == Some("fn") {
            let is_last = |line: &&str| column(line) == column(first) && line.ends_with(['}', ';']);
            found.push((first.trim(), lines[at..].iter().position(is_last).unwrap() + 1));
        }
    }
    found
}

#[test]
fn crates_and_functions_of_the_program_stay_small() {
    let example = "fn a();\npub async fn b(\n) {\n    if c {\n    }\n}\n";
    assert_eq!(functions(example), [("fn a();", 1), ("pub async fn b(", 5)]);
    let mut large = Vec::new();
    for name in IMPORTS.keys().filter(|name| !TOOLS.contains(&name.as_str())) {
        let sources = sources(&folder_of(name).join("src"));
        let lines: usize = sources.iter().map(|(_, code)| code.lines().count()).sum();
        if lines > MAX_CRATE_LINES {
            large.push(format!("{name}: {lines} lines"));
        }
        for (path, code) in &sources {
            let long = functions(code)
                .into_iter()
                .filter(|(_, lines)| *lines > MAX_FUNCTION_LINES);
            large.extend(long.map(|(first, lines)| format!("{}: {first}: {lines} lines", path.display())));
        }
    }
    assert!(large.is_empty(), "{large:#?}");
}
