//! The texts that a part of a query can become when the variables of its dashboard are filled in.

use std::cell::Cell;
use std::collections::HashMap;

use quorate_dashboard_format::Variable;
use quorate_query::parse_duration;

/// Stands for a text that is not known.
pub(super) const ANY: char = '\u{ffff}';
/// What Grafana's own variables become. They are numbers and durations that follow the time range.
const BUILT_IN: &str = "0";
/// Variables can contain each other, also in a cycle.
const MAX_DEPTH: usize = 4;
/// What the texts of one dashboard may take together. Beyond that, its variables count as unknown.
const MAX_BYTES: usize = 8 << 20;
/// The longest reference, with its format.
const MAX_REFERENCE_BYTES: usize = 256;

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

    /// Every combination of values. The results have no references, but may have [`ANY`].
    pub(super) fn expand(&self, text: &str) -> Vec<String> {
        let expanded = has_reference(text).then(|| self.combine(text, 0)).flatten();
        expanded.unwrap_or_else(|| {
            let flat = pieces(text).map(|piece| match piece {
                Piece::Literal(text) => text.to_owned(),
                Piece::Reference(_) => ANY.to_string(),
            });
            vec![flat.collect()]
        })
    }

    fn combine(&self, text: &str, depth: usize) -> Option<Vec<String>> {
        let mut all = vec![String::new()];
        for piece in pieces(text) {
            let ends = match piece {
                Piece::Literal(text) => vec![text.to_owned()],
                Piece::Reference(name) => self.values(name, depth)?,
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

    fn values(&self, name: &str, depth: usize) -> Option<Vec<String>> {
        let Some(variable) = self.by_name.get(name).filter(|_| depth < MAX_DEPTH) else {
            let is_built_in = name.starts_with("__");
            return Some(vec![if is_built_in { BUILT_IN.into() } else { ANY.into() }]);
        };
        let mut values = Vec::new();
        for value in &variable.values {
            self.spend(value.len())?;
            values.extend(self.combine(value, depth + 1)?);
        }
        // A threshold or a range stays one, whatever its other values are.
        let is_number = |value: &String| value.parse::<f64>().is_ok() || parse_duration(value).is_ok();
        if values.is_empty() || (variable.is_open && !values.iter().all(is_number)) {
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

/// The name and the length of the `$a`, `${a}`, `${a:format}`, `[[a]]` or `[[a:format]]` with which a text begins.
pub(super) fn reference_at(text: &str) -> Option<(&str, usize)> {
    let mut forms = [("${", "}"), ("[[", "]]"), ("$", "")].into_iter();
    let (open, close) = forms.find(|(open, _)| text.starts_with(open))?;
    let rest = &text[open.len()..];
    let is_in_name = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let (name, rest) = rest.split_at(rest.bytes().take_while(is_in_name).count());
    let format = rest[..rest.floor_char_boundary(MAX_REFERENCE_BYTES)].find(close)?;
    let is_valid = !name.is_empty() && (format == 0 || rest.starts_with([':', '.']));
    is_valid.then_some((name, open.len() + name.len() + format + close.len()))
}
