//! Code and documents don't use the words in `retired-words.txt`.

use crate::repository::{files, read, root, shown};

const LIST: &str = include_str!("../retired-words.txt");
/// The files that are exempt, because they quote the words or describe the past.
const EXEMPT: &[&str] = &["CHANGELOG.md", "CONTRIBUTING.md", file!()];

/// The words of a text in lower case, each between spaces. Names are split at underscores and before capitals.
fn words(text: &str) -> String {
    let mut words = String::from(" ");
    let mut follows_lower_case = false;
    for character in text.chars().chain([' ']) {
        let is_boundary = !character.is_alphabetic() || follows_lower_case && character.is_uppercase();
        if is_boundary && !words.ends_with(' ') {
            words.push(' ');
        }
        if character.is_alphabetic() {
            words.push(character.to_ascii_lowercase());
        }
        follows_lower_case = character.is_lowercase();
    }
    words
}

/// The retired words in a text, with their replacements.
fn retired(text: &str) -> Vec<(&'static str, &'static str)> {
    let rows = LIST.lines().filter(|row| !row.starts_with('#'));
    let kept_names = rows.clone().filter(|row| !row.contains(": "));
    let words = words(&kept_names.fold(text.to_owned(), |text, name| text.replace(name, "")));
    rows.filter_map(|row| row.split_once(": "))
        .filter(|(word, _)| words.contains(&format!(" {word} ")))
        .collect()
}

#[test]
fn retired_words_are_not_used() {
    let mut found = Vec::new();
    for path in ["rs", "md"].map(|extension| files(&root(), extension)).concat() {
        let file = shown(&path);
        let text = read(&path);
        if EXEMPT.contains(&file.as_str()) {
            continue;
        }
        for (word, replacement) in retired(&text) {
            let line = text
                .lines()
                .position(|line| retired(line).contains(&(word, replacement)));
            // If no single line has the phrase, it spans a line break, so report only the file.
            let location = line.map_or(file.clone(), |line| format!("{file}:{}", line + 1));
            found.push(format!("{location}: instead of \"{word}\", write {replacement}"));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn words_are_found_in_names_and_sentences() {
    for text in ["fn is_told()", "NODE_PATIENCE", "VoteInquiry", "So\n/// many."] {
        assert_eq!(retired(text).len(), 1, "{text}");
    }
    assert_eq!(retired("also many, untold, v1::ToldAlert, `told_twice`"), []);
}
