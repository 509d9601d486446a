//! Label matchers: `=`, `!=`, `=~`, `!~` of a PromQL selector.

use std::fmt;

use crate::regex::{GoRegex, GoRegexError, Start, Texts};

/// The comparison a matcher makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MatchOp {
    /// `=`: the value is equal.
    Eq,
    /// `!=`: the value differs.
    Ne,
    /// `=~`: the whole value matches a regular expression.
    Re,
    /// `!~`: the whole value does not match a regular expression.
    Nre,
}

impl MatchOp {
    /// The operator as PromQL writes it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Eq => "=",
            Self::Ne => "!=",
            Self::Re => "=~",
            Self::Nre => "!~",
        }
    }
}

/// Why a matcher cannot be built.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("matcher on label {name:?}: {source}")]
pub struct MatcherError {
    /// The label the matcher was for.
    pub name: String,
    /// What is wrong with its regular expression.
    pub source: GoRegexError,
}

/// The values that a matcher lists explicitly.
#[derive(Clone, Copy, Debug)]
pub enum Values<'a> {
    /// A single value.
    One(&'a str),
    /// The values that a regular expression lists.
    Many(&'a Texts),
}

impl<'a> Values<'a> {
    /// Returns the number of values.
    pub fn count(self) -> usize {
        match self {
            Values::One(_) => 1,
            Values::Many(texts) => texts.len(),
        }
    }

    /// Whether `value` is one of the listed values.
    pub fn contains(self, value: &str) -> bool {
        match self {
            Values::One(only) => only == value,
            Values::Many(texts) => texts.contains(value),
        }
    }

    /// Returns each value once.
    pub fn iter(self) -> impl Iterator<Item = &'a str> {
        let (one, many) = match self {
            Values::One(value) => (Some(value), None),
            Values::Many(texts) => (None, Some(texts.iter())),
        };
        one.into_iter().chain(many.into_iter().flatten())
    }
}

/// One condition on one label. A label that a series lacks counts as the empty string.
#[derive(Clone)]
pub struct Matcher {
    name: String,
    op: MatchOp,
    value: String,
    /// The compiled expression. It is set if and only if the operator is `Re` or `Nre`.
    regex: Option<GoRegex>,
}

impl Matcher {
    /// Builds a matcher; for `Re` and `Nre` the value is compiled as `^(?s:value)$`.
    pub fn new(op: MatchOp, name: &str, value: &str) -> Result<Self, MatcherError> {
        let regex = match op {
            MatchOp::Eq | MatchOp::Ne => None,
            MatchOp::Re | MatchOp::Nre => {
                Some(GoRegex::new_anchored(value).map_err(|source| MatcherError {
                    name: name.to_owned(),
                    source,
                })?)
            }
        };
        Ok(Self {
            name: name.to_owned(),
            op,
            value: value.to_owned(),
            regex,
        })
    }

    /// The label's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The comparison.
    pub fn op(&self) -> MatchOp {
        self.op
    }

    /// Returns the text that labels are compared with, or the source of the regular expression.
    pub fn value(&self) -> &str {
        &self.value
    }

    /// Returns the bytes of memory that the matcher's regular expression takes, or 0 if it has none.
    pub fn regex_bytes(&self) -> usize {
        self.regex.as_ref().map_or(0, GoRegex::memory_bytes)
    }

    /// Whether a label with this value passes.
    pub fn matches(&self, value: &str) -> bool {
        match self.op {
            MatchOp::Eq => self.value == value,
            MatchOp::Ne => self.value != value,
            MatchOp::Re => self.regex_matches(value),
            MatchOp::Nre => !self.regex_matches(value),
        }
    }

    /// Whether a series without the label passes.
    pub fn matches_empty(&self) -> bool {
        self.matches("")
    }

    /// Returns all values that pass, if they can be listed. That is the case for `=`, and for `=~` with a list of
    /// values.
    pub fn values(&self) -> Option<Values<'_>> {
        self.positive_values().filter(|_| !self.is_negative())
    }

    /// Returns the values that the positive form of this matcher (`=` for `!=`, `=~` for `!~`) accepts, if they can be
    /// listed.
    pub fn positive_values(&self) -> Option<Values<'_>> {
        match &self.regex {
            None => Some(Values::One(&self.value)),
            Some(regex) => regex.texts().map(Values::Many),
        }
    }

    /// Returns prefixes such that every value that the positive form of this matcher accepts begins with one of them.
    /// Returns `None` unless there are at least two prefixes and fewer than `max`.
    pub fn positive_starts(&self, max: usize) -> Option<impl Iterator<Item = Start<'_>>> {
        self.regex.as_ref().and_then(|regex| regex.starts(max))
    }

    /// Whether the positive form of this matcher accepts `value`.
    pub fn positive_matches(&self, value: &str) -> bool {
        match &self.regex {
            None => self.value == value,
            Some(regex) => regex.is_match(value),
        }
    }

    /// Whether the matcher is `!=` or `!~`.
    pub fn is_negative(&self) -> bool {
        matches!(self.op, MatchOp::Ne | MatchOp::Nre)
    }

    /// Returns a prefix that all values accepted by the positive form have in common. It is often empty.
    pub fn positive_prefix(&self) -> &str {
        match &self.regex {
            None => &self.value,
            Some(regex) => regex.prefix(),
        }
    }

    fn regex_matches(&self, value: &str) -> bool {
        self.regex.as_ref().is_some_and(|regex| regex.is_match(value))
    }
}

impl PartialEq for Matcher {
    fn eq(&self, other: &Self) -> bool {
        self.op == other.op && self.name == other.name && self.value == other.value
    }
}

impl Eq for Matcher {}

impl fmt::Display for Matcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{:?}", self.name, self.op.as_str(), self.value)
    }
}

impl fmt::Debug for Matcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matcher(op: MatchOp, value: &str) -> Matcher {
        Matcher::new(op, "l", value).unwrap()
    }

    #[test]
    fn operators() {
        assert!(matcher(MatchOp::Eq, "a").matches("a"));
        assert!(!matcher(MatchOp::Eq, "a").matches("ab"));
        assert!(matcher(MatchOp::Ne, "a").matches("ab"));
        assert!(matcher(MatchOp::Re, "a.*|b").matches("a\nx"));
        assert!(!matcher(MatchOp::Re, "a").matches("xa"));
        assert!(matcher(MatchOp::Nre, "a+").matches("b"));
        assert!(!matcher(MatchOp::Nre, "a+").matches("aa"));
    }

    #[test]
    fn empty() {
        assert!(matcher(MatchOp::Eq, "").matches_empty());
        assert!(matcher(MatchOp::Re, ".*").matches_empty());
        assert!(!matcher(MatchOp::Re, ".+").matches_empty());
        assert!(!matcher(MatchOp::Nre, ".*").matches_empty());
        assert!(matcher(MatchOp::Ne, "x").matches_empty());
    }

    #[test]
    fn a_bad_expression_names_the_label() {
        let error = Matcher::new(MatchOp::Re, "job", "a(").unwrap_err();
        assert_eq!(error.name, "job");
        assert_eq!(matcher(MatchOp::Nre, "a").to_string(), r#"l!~"a""#);
    }
}
