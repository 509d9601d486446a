//! Regular expressions with the syntax and meaning of Go's `regexp` (RE2), as Prometheus uses them:
//! anchored at both ends, with `.` matching newlines (`^(?s:re)$`).
//!
//! Go's syntax is parsed here into an HIR that `regex-automata` compiles. The `regex` crate's own
//! parser is not used: it accepts syntax that Go refuses and gives other meanings to shared syntax.

mod alternatives;
mod build;
mod class;
mod error;
mod escape;
mod expand;
mod frame;
mod list;
mod parse;
mod replace;
mod search;
mod shape;
mod texts;

use std::fmt;
use std::sync::Arc;

use regex_automata::meta;
use regex_syntax::hir::{Hir, Look};

pub use alternatives::Start;
use build::ToHir;
pub use error::GoRegexError;
use list::Lister;
use parse::Parsed;
pub use replace::Replacement;
pub use search::Search;
use shape::Shape;
pub use texts::Texts;

/// The maximum length of an expression, in bytes. At worst, parsing an expression takes about fifty times its length in
/// memory.
pub const MAX_PATTERN_BYTES: usize = 2 << 20;
/// The maximum length of an expression that needs an automaton, in bytes. A plain list of alternatives needs no
/// automaton.
pub const MAX_AUTOMATON_PATTERN_BYTES: usize = 128 << 10;
/// The maximum memory that the compiled automaton of one expression may take.
const NFA_BYTES_MAX: usize = 8 << 20;
/// The size of the lazy DFA's cache. Each thread that searches has its own.
const HYBRID_CACHE_BYTES: usize = 1 << 20;

/// A compiled expression; a clone shares it.
#[derive(Clone)]
pub struct GoRegex {
    inner: Arc<Inner>,
}

struct Inner {
    pattern: String,
    shape: Shape,
}

impl GoRegex {
    /// Compiles `^(?s:pattern)$`.
    pub fn new_anchored(pattern: &str) -> Result<Self, GoRegexError> {
        if pattern.len() > MAX_PATTERN_BYTES {
            return Err(GoRegexError::TooLong(pattern.len()));
        }
        let inner = Inner {
            pattern: pattern.to_owned(),
            shape: match as_list(pattern)? {
                Some(shape) => shape,
                None => as_automaton(pattern)?,
            },
        };
        Ok(Self {
            inner: Arc::new(inner),
        })
    }

    /// The source text, without the anchors.
    pub fn pattern(&self) -> &str {
        &self.inner.pattern
    }

    /// Returns the memory that the expression takes, in bytes. The time to compile it is proportional to this.
    pub fn memory_bytes(&self) -> usize {
        self.inner.shape.memory_bytes() + self.inner.pattern.len()
    }

    /// Whether the whole of `text` matches.
    pub fn is_match(&self, text: &str) -> bool {
        match &self.inner.shape {
            Shape::Any => true,
            Shape::NonEmpty => !text.is_empty(),
            Shape::Texts(texts) => texts.contains(text),
            Shape::Alternatives(alternatives) => alternatives.is_match(text),
            Shape::Automaton { regex, prefix } => text.starts_with(prefix) && regex.is_match(text),
        }
    }

    /// Prepares to replace matching texts with `template`. `$1`, `${name}` and `$$` have the same meaning as in Go.
    pub fn replacement(&self, template: &str) -> Result<Replacement, GoRegexError> {
        Replacement::new(self.clone(), template)
    }

    /// Returns all texts that match, if the expression is just a list of texts.
    pub fn texts(&self) -> Option<&Texts> {
        match &self.inner.shape {
            Shape::Texts(texts) => Some(texts),
            _ => None,
        }
    }

    /// Returns the possible prefixes of matching texts. Returns `None` unless the expression is matched as a list of
    /// sequences (`Shape::Alternatives`) that must begin at the start of the text, and the list has at least two and
    /// fewer than `max` sequences.
    pub fn starts(&self, max: usize) -> Option<impl Iterator<Item = Start<'_>>> {
        match &self.inner.shape {
            Shape::Alternatives(alternatives) if (2..max).contains(&alternatives.starts_max()) => {
                alternatives.starts()
            }
            _ => None,
        }
    }

    /// A prefix that every match has.
    pub fn prefix(&self) -> &str {
        match &self.inner.shape {
            Shape::Automaton { prefix, .. } => prefix,
            Shape::Alternatives(alternatives) => alternatives.prefix(),
            Shape::Any | Shape::NonEmpty | Shape::Texts(_) => "",
        }
    }
}

/// Compiles `pattern` to a form that needs no automaton, if the expression allows it.
fn as_list(pattern: &str) -> Result<Option<Shape>, GoRegexError> {
    let mut lister = Lister::new();
    let parsed = parse::parse(pattern, &mut lister)?;
    let list = Lister::list(parsed.piece);
    Ok(list.and_then(|list| Shape::of_list(&list, lister.classes)))
}

fn as_automaton(pattern: &str) -> Result<Shape, GoRegexError> {
    let parsed = parse_hir(pattern)?;
    let prefix = shape::prefix(&parsed.piece).to_owned();
    let regex = Box::new(compile(parsed.piece)?);
    Ok(Shape::Automaton { regex, prefix })
}

fn parse_hir(pattern: &str) -> Result<Parsed<Hir>, GoRegexError> {
    if pattern.len() > MAX_AUTOMATON_PATTERN_BYTES {
        return Err(GoRegexError::TooComplex(pattern.len()));
    }
    parse::parse(pattern, &mut ToHir)
}

/// Compiles the automaton that matches whole texts.
fn compile(hir: Hir) -> Result<meta::Regex, GoRegexError> {
    compile_part(&Hir::concat(vec![
        Hir::look(Look::Start),
        hir,
        Hir::look(Look::End),
    ]))
}

/// Compiles an unanchored automaton, which can match any part of a text.
fn compile_part(hir: &Hir) -> Result<meta::Regex, GoRegexError> {
    let config = meta::Config::new()
        .nfa_size_limit(Some(NFA_BYTES_MAX))
        .hybrid_cache_capacity(HYBRID_CACHE_BYTES)
        .onepass_size_limit(Some(NFA_BYTES_MAX));
    let regex = meta::Builder::new().configure(config).build_from_hir(hir);
    regex.map_err(|_| GoRegexError::TooLarge)
}

impl fmt::Debug for GoRegex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "GoRegex({:?})", self.inner.pattern)
    }
}

#[cfg(test)]
mod tests;
