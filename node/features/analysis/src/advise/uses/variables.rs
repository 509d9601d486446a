//! Expands a part of a query into the texts that it can become when the variables of its dashboard are filled in.

use std::cell::Cell;
use std::collections::HashMap;

use quorate_dashboard_format::{Variable, reference_at};
use quorate_query::parse_duration;

/// Stands for a text that is not known.
pub(super) const ANY: char = '\u{ffff}';
/// The value that stands for Grafana's built-in variables, which are numbers and durations that depend on the time
/// range.
const BUILT_IN: &str = "0";
/// The maximum depth to which nested variables are expanded. The limit is needed because variables can contain each
/// other, even in a cycle.
const MAX_DEPTH: usize = 4;
/// The memory limit for all expanded texts of one dashboard. Beyond it, the dashboard's variables count as unknown.
const MAX_BYTES: usize = 8 << 20;

pub(super) struct Variables<'a> {
    by_name: HashMap<&'a str, &'a Variable<'a>>,
    bytes_left: Cell<usize>,
}

impl<'a> Variables<'a> {
    pub(super) fn new(variables: &'a [Variable<'a>]) -> Variables<'a> {
        Variables {
            by_name: variables.iter().map(|one| (one.name, one)).collect(),
            bytes_left: Cell::new(MAX_BYTES),
        }
    }

    /// Expands `text` with every combination of values. The results have no references, but may contain [`ANY`].
    pub(super) fn expand(&self, text: &str) -> Vec<String> {
        // If all known values make the text a number or a duration, it is a threshold or a range, and unknown values
        // don't matter. Otherwise it may be a name, so it is expanded again with `ANY` for the unknown values.
        let is_numeric = |text: &String| text.split(':').all(|part| part.is_empty() || is_number(part));
        let expanded = has_reference(text).then(|| {
            let numbers = self
                .combine(text, 0, true)
                .filter(|all| all.iter().all(is_numeric));
            numbers.or_else(|| self.combine(text, 0, false))
        });
        let expanded = expanded.flatten();
        expanded.unwrap_or_else(|| {
            let flat = pieces(text).map(|piece| match piece {
                Piece::Literal(text) => text.to_owned(),
                Piece::Reference(_) => ANY.to_string(),
            });
            vec![flat.collect()]
        })
    }

    /// Returns `text` with every combination of the values of its variables, or `None` if that exceeds `MAX_BYTES`.
    /// With `closes_numbers`, a variable whose known values are all numbers is assumed to have no other values.
    fn combine(&self, text: &str, depth: usize, closes_numbers: bool) -> Option<Vec<String>> {
        let mut all = vec![String::new()];
        for piece in pieces(text) {
            let ends = match piece {
                Piece::Literal(text) => vec![text.to_owned()],
                Piece::Reference(name) => self.values(name, depth, closes_numbers)?,
            };
            let mut longer = Vec::new();
            for start in &all {
                for end in &ends {
                    self.spend(start.len() + end.len())?;
                    longer.push(format!("{start}{end}"));
                }
            }
            all = longer;
        }
        Some(all)
    }

    fn values(&self, name: &str, depth: usize, closes_numbers: bool) -> Option<Vec<String>> {
        let Some(variable) = self.by_name.get(name).filter(|_| depth < MAX_DEPTH) else {
            let is_built_in = name.starts_with("__");
            return Some(vec![if is_built_in { BUILT_IN.into() } else { ANY.into() }]);
        };
        let mut values = Vec::new();
        for value in &variable.values {
            self.spend(value.len())?;
            values.extend(self.combine(value, depth + 1, closes_numbers)?);
        }
        let is_closed = !variable.is_open || (closes_numbers && values.iter().all(|value| is_number(value)));
        if values.is_empty() || !is_closed {
            values.push(ANY.into());
        }
        Some(values)
    }

    fn spend(&self, bytes: usize) -> Option<()> {
        let left = self.bytes_left.get().checked_sub(bytes + size_of::<String>());
        self.bytes_left.set(left.unwrap_or(0));
        left.map(drop)
    }
}

fn is_number(text: &str) -> bool {
    text.parse::<f64>().is_ok() || parse_duration(text).is_ok()
}

pub(super) enum Piece<'t> {
    Literal(&'t str),
    /// The name of a variable.
    Reference(&'t str),
}

pub(super) fn pieces(mut text: &str) -> impl Iterator<Item = Piece<'_>> {
    std::iter::from_fn(move || {
        if let Some((name, length)) = reference_at(text) {
            text = &text[length..];
            return Some(Piece::Reference(name));
        }
        let mut marks = text.match_indices(['$', '[']).map(|(at, _)| at);
        let end = marks.find(|at| reference_at(&text[*at..]).is_some());
        let (literal, rest) = text.split_at(end.unwrap_or(text.len()));
        text = rest;
        (!literal.is_empty()).then_some(Piece::Literal(literal))
    })
}

pub(super) fn has_reference(text: &str) -> bool {
    pieces(text).any(|piece| matches!(piece, Piece::Reference(_)))
}
