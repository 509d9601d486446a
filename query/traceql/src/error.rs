//! Why a query is refused.

use std::fmt;

/// A position in a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// The line, from 1.
    pub line: usize,
    /// The character within it, from 1.
    pub column: usize,
}

impl Position {
    /// The position of the character that starts at `offset`.
    pub(crate) fn of(query: &str, offset: usize) -> Position {
        let before = query.get(..offset).unwrap_or(query);
        let last_line = before.rsplit('\n').next().unwrap_or_default();
        Position {
            line: before.matches('\n').count() + 1,
            column: last_line.chars().count() + 1,
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}:{}", self.line, self.column)
    }
}

/// Why a query is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The text is not TraceQL.
    #[error("syntax error at {at}: expected {expected}, found {found}")]
    Syntax {
        /// The position of the error.
        at: Position,
        /// What was expected at that position.
        expected: String,
        /// What was found instead.
        found: String,
    },
    /// An operand has the wrong type or an impossible value.
    #[error("type error at {at}: expected {expected}, found {found}")]
    Type {
        /// The position of the operand.
        at: Position,
        /// What was expected at that position.
        expected: String,
        /// What was found instead.
        found: String,
    },
    /// A regular expression can't be compiled.
    #[error("invalid regular expression at {at}: {reason}")]
    Regex {
        /// The position of the expression.
        at: Position,
        /// Why the expression can't be compiled.
        reason: String,
    },
    /// The query uses a part of TraceQL that isn't evaluated.
    #[error("unsupported at {at}: {feature}; {advice}")]
    Unsupported {
        /// The position of the unsupported part.
        at: Position,
        /// The name of the unsupported part.
        feature: String,
        /// What to do instead.
        advice: &'static str,
    },
    /// The query is too large.
    #[error("the query exceeds the limit of {limit} {what}; simplify it")]
    Limit {
        /// What is counted.
        what: &'static str,
        /// The maximum that is allowed.
        limit: usize,
    },
    /// The query can't be used for a deletion, because it does more than test the stored fields of single spans.
    #[error("this query can't select the spans to delete: {reason}")]
    NotASpanFilter {
        /// Why the query can't be used for a deletion.
        reason: &'static str,
    },
}

/// Refuses a `count` above its limit.
pub(crate) fn within(count: usize, limit: usize, what: &'static str) -> Result<(), QueryError> {
    if count > limit {
        return Err(QueryError::Limit { what, limit });
    }
    Ok(())
}

/// Quotes a part of the query for an error message, truncated to 40 characters. An empty part is described as the end
/// of the query.
pub(crate) fn excerpt(text: &str) -> String {
    const CHARACTERS: usize = 40;
    match text.char_indices().nth(CHARACTERS) {
        _ if text.is_empty() => "the end of the query".to_owned(),
        Some((end, _)) => format!("`{}…`", &text[..end]),
        None => format!("`{text}`"),
    }
}
