//! Applies tests to the texts of a table. A substring is first looked for in the templates and the strings, which is
//! often enough to decide the test without building the texts.

use memchr::memmem::Finder;
use quorate_attribute::{Test, ValueRef};
use quorate_fault::mutant;

use super::fields::is_delimiter;
use super::keys::may_be_variable;
use super::templates::Templates;
use super::variables::Texts;
use crate::error::Result;

/// Returns the pieces of the substring `part` that can't belong to a numeric variable. Every text that contains `part`
/// has these pieces in its template, unless they overlap a string.
fn literal_pieces(part: &[u8]) -> Vec<&[u8]> {
    let is_separator = |byte: &u8| b"-:.,".contains(byte);
    let mut is_literal = Vec::with_capacity(part.len());
    for bytes in part.chunk_by(|one, next| one.is_ascii_alphabetic() && next.is_ascii_alphabetic()) {
        let is_sure = match bytes[0] {
            b'A'..=b'Z' | b'a'..=b'z' => !bytes.iter().all(|letter| may_be_variable(*letter)),
            byte => !byte.is_ascii_digit() && !is_separator(&byte),
        };
        is_literal.resize(is_literal.len() + bytes.len(), is_sure);
    }
    // Inside a variable, a separator is always between two digits. So a separator next to a literal byte or to another
    // separator is literal too.
    let is_other = |at: Option<usize>| {
        at.is_some_and(|at| at < part.len() && (is_literal[at] || is_separator(&part[at])))
    };
    let is_sure = |at: usize| {
        is_literal[at] || is_separator(&part[at]) && (is_other(at.checked_sub(1)) || is_other(Some(at + 1)))
    };
    let mut offsets = 0..;
    let pieces = part.split(|_| !offsets.next().is_some_and(is_sure));
    pieces.filter(|piece| !piece.is_empty()).collect()
}

/// The result of a test for all texts that have a given template, as far as the template alone decides it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Fails,
    Passes,
    Undecided,
}

/// Returns `bytes`, or a lower-case copy of them in `buffer` if `ignores_case` is set.
fn folded<'a>(bytes: &'a [u8], ignores_case: bool, buffer: &'a mut Vec<u8>) -> &'a [u8] {
    if !ignores_case {
        return bytes;
    }
    buffer.clear();
    buffer.extend(bytes.iter().map(u8::to_ascii_lowercase));
    buffer
}

/// Returns for each template whether its texts contain the substring `part`, as far as the template shows. If case is
/// ignored, `part` must be in lower case.
fn verdicts(templates: &Templates, part: &[u8], ignores_case: bool) -> Vec<Verdict> {
    let mut buffer = Vec::new();
    let pieces = literal_pieces(part);
    let is_literal = part.is_empty() || pieces == [part];
    let whole_pieces: Vec<Finder<'_>> = pieces.iter().map(Finder::new).collect();
    // A string is always surrounded by delimiters, so a word can't be partly inside a string. A word that occurs in no
    // string must therefore be in the template.
    let strings = folded(templates.strings.joined(), ignores_case, &mut buffer);
    let words = pieces.iter().flat_map(|piece| piece.split(is_delimiter));
    let mut required_words: Vec<Finder<'_>> = words.map(Finder::new).collect();
    required_words.retain(|word| word.find(strings).is_none() || mutant!("line_search_skips_strings"));
    let judge = |(code, template)| {
        let template = folded(template, ignores_case, &mut buffer);
        let has_all = |finders: &[Finder<'_>]| finders.iter().all(|finder| finder.find(template).is_some());
        if has_all(&whole_pieces) {
            if is_literal {
                Verdict::Passes
            } else {
                Verdict::Undecided
            }
        } else if templates.has_strings(code) && has_all(&required_words) {
            Verdict::Undecided
        } else {
            Verdict::Fails
        }
    };
    (0..).zip(templates.dictionary.items()).map(judge).collect()
}

/// Deselects the rows whose text fails a test. `texts` is called only if the templates alone don't decide.
pub(crate) fn keep_passing<'a>(
    templates: &Templates,
    texts: impl FnOnce() -> Result<Texts<'a>>,
    test: &Test,
    selection: &mut [bool],
) -> Result<()> {
    let mut buffer = Vec::new();
    let ignores_case = matches!(test, Test::ContainsIgnoringCase(_));
    let (Test::Contains(part) | Test::ContainsIgnoringCase(part)) = test else {
        let texts = texts()?;
        keep_rows(selection, |row| {
            test.passes(ValueRef::Text(texts.get(row, &mut buffer)))
        });
        return Ok(());
    };
    let part = if ignores_case {
        part.to_ascii_lowercase()
    } else {
        part.to_string()
    };
    let verdicts = verdicts(templates, part.as_bytes(), ignores_case);
    let verdict = |row: usize| verdicts[templates.dictionary.codes[row] as usize];
    let mut is_decided = true;
    keep_rows(selection, |row| {
        is_decided &= verdict(row) != Verdict::Undecided;
        verdict(row) != Verdict::Fails
    });
    if is_decided {
        return Ok(());
    }
    let texts = texts()?;
    let finder = Finder::new(&part);
    keep_rows(selection, |row| {
        if verdict(row) == Verdict::Passes {
            return true;
        }
        buffer.clear();
        texts.write(row, &mut buffer);
        if ignores_case {
            buffer.make_ascii_lowercase();
        }
        finder.find(&buffer).is_some()
    });
    Ok(())
}

fn keep_rows(selection: &mut [bool], mut holds: impl FnMut(usize) -> bool) {
    for (row, is_selected) in selection.iter_mut().enumerate() {
        *is_selected = *is_selected && holds(row);
    }
}
