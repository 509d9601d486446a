//! Parses the text of a query into a syntax tree, and formats a tree as text.

mod baseline;
mod check;
mod duration;
mod duration_expr;
mod expression;
mod features;
mod histogram;
mod lexer;
mod number;
mod parser;
mod prettifier;
mod printer;
mod selector;
pub mod series;
mod token;

use std::fmt;

pub use crate::ast::functions;
pub use baseline::unpinned;
pub use duration::{DurationContext, DurationError, DurationExprError, format_duration, parse_duration};
pub use features::{Features, UnknownFeature};
pub use number::parse_number;
pub use prettifier::{MAX_PRETTY_HEIGHT, prettify};
pub use printer::label_text;
pub use quorate_series::number::format_number;
pub use quorate_series::quote::{QuoteError, quote, read_quoted};

use crate::ast::{Expr, Span};
use parser::Parser;
use quorate_series::Matcher;

/// The maximum length of a query in bytes, not counting quoted strings. A tree takes a few hundred times as much memory
/// as its text.
pub const MAX_QUERY_BYTES: usize = 1 << 18;

/// The maximum length of a query in bytes, including its quoted strings. It is large, because a single matcher may list
/// tens of thousands of hosts.
pub const MAX_QUOTED_QUERY_BYTES: usize = 16 << 20;

/// The maximum memory, in bytes, of the compiled regular expressions of one query, or of selectors that are parsed
/// together. This also bounds the time to compile them, which is tens of milliseconds per megabyte.
pub const MAX_REGEX_BYTES: usize = 32 << 20;

/// The maximum nesting depth of parentheses, arguments, right operands and signs. The parser and the tree walkers
/// recurse at most this deep. A chain of left operands is walked without recursion.
pub const MAX_NESTING: usize = 512;

/// Why a text isn't PromQL. Displays as Prometheus does: `1:5: parse error: …`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ParseError {
    span: Span,
    line: usize,
    column: usize,
    message: String,
}

impl ParseError {
    pub(crate) fn new(input: &str, span: Span, message: impl Into<String>) -> ParseError {
        let (line, column) = span.line_column(input);
        ParseError {
            span,
            line,
            column,
            message: message.into(),
        }
    }

    /// The bytes that are wrong.
    pub fn span(&self) -> Span {
        self.span
    }

    /// What is wrong, without the position.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Line and column of the first wrong byte, counted from 1, the column in bytes.
    pub fn line_column(&self) -> (usize, usize) {
        (self.line, self.column)
    }
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: parse error: {}", self.line, self.column, self.message)
    }
}

impl std::error::Error for ParseError {}

/// Reads a PromQL expression and checks its types. All experimental parts are accepted.
pub fn parse(query: &str) -> Result<Expr, ParseError> {
    parse_with(query, Features::ALL)
}

/// Reads a PromQL expression and checks its types. Of the experimental parts, only those in `features` are accepted.
pub fn parse_with(query: &str, features: Features) -> Result<Expr, ParseError> {
    let mut parser = Parser::new(query)?;
    parser.features = features;
    let mut expr = parser.whole_expression()?;
    check::check(query, &mut expr)?;
    Ok(expr)
}

/// Parses a series selector, as in the HTTP API's `match[]`: `metric{label="value"}`. The matcher on the metric name
/// comes last. This doesn't check that at least one matcher rejects the empty string; the caller has to do that.
pub fn parse_selector(selector: &str) -> Result<Vec<Matcher>, ParseError> {
    let mut parser = Parser::new(selector)?;
    let selector = parser.vector_selector()?;
    parser.expect_end()?;
    Ok(selector.matchers)
}

/// Reads several selectors, whose regular expressions share [`MAX_REGEX_BYTES`].
pub fn parse_selectors<T: AsRef<str>>(selectors: &[T]) -> Result<Vec<Vec<Matcher>>, ParseError> {
    let mut regex_bytes = 0;
    let mut sets = Vec::with_capacity(selectors.len());
    for selector in selectors {
        let mut parser = Parser::new(selector.as_ref())?;
        parser.regex_bytes = regex_bytes;
        let read = parser.vector_selector()?;
        parser.expect_end()?;
        regex_bytes = parser.regex_bytes;
        sets.push(read.matchers);
    }
    Ok(sets)
}
