//! The errors of parsing and compiling a regular expression.

use super::{MAX_AUTOMATON_PATTERN_BYTES, MAX_PATTERN_BYTES, NFA_BYTES_MAX};

/// Why an expression is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GoRegexError {
    /// The text is not Go regexp syntax. `reason` uses Go's wording.
    #[error("error parsing regexp: {reason}: `{fragment}`")]
    Syntax {
        /// What is wrong, in Go's words.
        reason: &'static str,
        /// The part of the expression that the error refers to.
        fragment: String,
    },
    /// The text is longer than [`MAX_PATTERN_BYTES`].
    #[error("the regular expression has {0} bytes, more than {MAX_PATTERN_BYTES}; shorten it")]
    TooLong(usize),
    /// The text is longer than [`MAX_AUTOMATON_PATTERN_BYTES`] and needs an automaton.
    #[error(
        "the regular expression has {0} bytes; more than {MAX_AUTOMATON_PATTERN_BYTES} may only have one that lists \
         alternatives, without repetitions within them"
    )]
    TooComplex(usize),
    /// The automaton would take too much memory.
    #[error(
        "the regular expression needs more than {NFA_BYTES_MAX} bytes of memory once compiled; use fewer repetitions"
    )]
    TooLarge,
}

pub(super) fn syntax(reason: &'static str, fragment: &str) -> GoRegexError {
    GoRegexError::Syntax {
        reason,
        fragment: fragment.to_owned(),
    }
}
