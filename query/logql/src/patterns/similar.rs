//! Merges shapes that come from the same logging statement of a program.
//!
//! Shapes with the same punctuation form the rows of a table, with one column per token. The table is repeatedly split
//! by the column with the fewest values, until only columns with many values vary. Those columns become holes. So
//! `connection refused` stays apart from `connection accepted`, however rare it is, while user names are merged.

use std::collections::BTreeMap;

use quorate_sorting::Order as _;

use super::byte_set::ByteSet;
use super::shape::{FIXED, HOLE, MERGED, Shape, Token, VALUE, WORD};
use super::variant::{Variant, join_equal};

/// A column with at least this many values counts as a parameter of the message, and may become a hole.
const MANY: usize = 6;
/// If neighbouring word columns vary, their rows are taken to be different messages and are kept apart, unless each of
/// the varying word columns has at least this many values.
const VERY_MANY: usize = 24;
/// The maximum number of patterns into which one message is split by fields that have few values.
const MAX_COMBINATIONS: usize = 8;

struct Row<'a> {
    variant: &'a Variant,
    tokens: Vec<Token<'a>>,
}

/// Merges similar shapes. The result is sorted by class and shape.
pub(super) fn merge_similar(mut variants: Vec<Variant>) -> Vec<Variant> {
    join_equal(&mut variants);
    let mut merged = Vec::new();
    for class in variants.chunk_by(|one, next| one.class() == next.class()) {
        let mut tables = BTreeMap::<Vec<u8>, Vec<&Variant>>::new();
        for variant in class {
            tables
                .entry(punctuation(&variant.shape))
                .or_default()
                .push(variant);
        }
        for table in tables.into_values() {
            let rows = table.into_iter().map(|variant| Row {
                variant,
                tokens: variant.shape.tokens().collect(),
            });
            divide(&mut Vec::from_iter(rows), &mut merged);
        }
    }
    join_equal(&mut merged);
    merged
}

fn punctuation(shape: &Shape) -> Vec<u8> {
    let mut key = Vec::new();
    for token in shape.tokens() {
        key.push(token.kind);
        if token.kind == FIXED {
            key.extend_from_slice(token.text);
        }
    }
    key
}

fn divide(table: &mut [Row<'_>], merged: &mut Vec<Variant>) {
    let columns = table[0].tokens.iter().enumerate();
    let columns = Vec::from_iter(columns.filter(|(_, token)| token.kind != FIXED).map(|(at, _)| at));
    let mut pending = vec![(table, columns, MAX_COMBINATIONS)];
    while let Some((rows, columns, combinations)) = pending.pop() {
        let varying = columns.iter().map(|column| (variety(rows, *column), *column));
        let varying = Vec::from_iter(varying.filter(|(variety, _)| *variety > 1));
        let columns = Vec::from_iter(varying.iter().map(|(_, column)| *column));
        let Some((column, combinations)) = divider(&rows[0].tokens, &varying, combinations) else {
            merged.extend(merge(rows, &columns));
            continue;
        };
        rows.order_by_key(|row| row.tokens[column].text);
        let parts = rows.chunk_by_mut(|one, next| one.tokens[column].text == next.tokens[column].text);
        pending.extend(parts.map(|part| (part, columns.clone(), combinations)));
    }
}

/// Returns the number of distinct values in a column, counted up to [`VERY_MANY`]. If the values differ and one of them
/// is a merged hole, the column counts as having `VERY_MANY` values.
fn variety(rows: &[Row<'_>], column: usize) -> usize {
    let mut values = Vec::new();
    for text in rows.iter().map(|row| row.tokens[column].text) {
        if values.len() < VERY_MANY && !values.contains(&text) {
            values.push(text);
        }
    }
    match values[..] {
        [_] => 1,
        _ if values.contains(&&[MERGED][..]) => VERY_MANY,
        // A hole stands for several values, so it counts twice.
        _ if values.contains(&&[HOLE][..]) => values.len() + 1,
        _ => values.len(),
    }
}

/// Returns the column by which to split the rows, and the budget of combinations (see `MAX_COMBINATIONS`) that remains
/// for each part. Returns `None` if the rows should be merged instead. `varying` has the number of values and the index
/// of each column that varies.
fn divider(tokens: &[Token<'_>], varying: &[(usize, usize)], combinations: usize) -> Option<(usize, usize)> {
    let of_kind = |kind| {
        varying
            .iter()
            .filter(move |(_, column)| tokens[*column].kind == kind)
    };
    if let Some((variety, column)) = of_kind(WORD).min() {
        let words = Vec::from_iter(of_kind(WORD).map(|(_, column)| *column));
        let is_constant = |(at, token): &(usize, &Token<'_>)| {
            token.kind == WORD && !words.contains(at) && !matches!(token.text, [HOLE | MERGED])
        };
        let constant = tokens.iter().enumerate().filter(is_constant).count();
        let are_adjacent = words.windows(2).any(|pair| pair[1] - pair[0] <= 2);
        let is_unsure = are_adjacent || words.len() > constant;
        if *variety < MANY || (is_unsure && *variety < VERY_MANY) || words.len() > 2 * constant + 1 {
            return Some((*column, combinations));
        }
    }
    let (variety, column) = of_kind(VALUE).min()?;
    (*variety < MANY && *variety <= combinations).then_some((*column, combinations / variety))
}

fn merge(rows: &[Row<'_>], varying: &[usize]) -> Option<Variant> {
    let mut shape = Shape::default();
    for (column, first) in rows.first()?.tokens.iter().enumerate() {
        let tokens = rows.iter().map(|row| row.tokens[column]);
        if varying.contains(&column) {
            let bytes = tokens.map(|token| token.bytes());
            shape.push_merged(first.kind, bytes.fold(ByteSet::default(), ByteSet::with));
            continue;
        }
        let start = shape.holes.len();
        shape.push(*first);
        for token in tokens {
            for (own, other) in shape.holes[start..].iter_mut().zip(token.holes) {
                *own = own.with(*other);
            }
        }
    }
    Variant::joining(shape, rows.iter().map(|row| row.variant))
}
