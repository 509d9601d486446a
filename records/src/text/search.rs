//! Tests the texts of a table. A substring is first looked for in the templates, which often decides.

use memchr::memmem::Finder;
use quorate_attribute::{Test, ValueRef};

use super::keys::may_be_variable;
use super::templates::Templates;
use super::variables::Texts;
use crate::error::Result;

/// Returns the pieces of the substring `part` that must be in the template of every text that contains it.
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
    // In a variable, a separator is between two digits.
    let is_other = |at: Option<usize>| {
        at.is_some_and(|at| at < part.len() && (is_literal[at] || is_separator(&part[at])))
    };
    let is_sure = |at: usize| {
        is_literal[at] || is_separator(&part[at]) && (is_other(at.checked_sub(1)) || is_other(Some(at + 1)))
    };
    let mut places = 0..;
    let pieces = part.split(|_| !places.next().is_some_and(is_sure));
    pieces.filter(|piece| !piece.is_empty()).collect()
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
    let pieces = literal_pieces(part.as_bytes());
    let dictionary = &templates.dictionary;
    let finders: Vec<Finder<'_>> = pieces.iter().map(Finder::new).collect();
    let has_pieces = Vec::from_iter(dictionary.items().map(|template| {
        if ignores_case {
            buffer.clear();
            buffer.extend(template.iter().map(u8::to_ascii_lowercase));
            return finders.iter().all(|finder| finder.find(&buffer).is_some());
        }
        finders.iter().all(|finder| finder.find(template).is_some())
    }));
    for (is_selected, code) in selection.iter_mut().zip(&dictionary.codes) {
        *is_selected &= has_pieces[*code as usize];
    }
    if part.is_empty() || pieces == [part.as_bytes()] || !selection.contains(&true) {
        return Ok(());
    }
    let texts = texts()?;
    let finder = Finder::new(&part);
    keep_rows(selection, |row| {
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
