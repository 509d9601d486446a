//! Patterns such as `<method> <_> took <time>`, of the parser `pattern` and the filter `|>`.

use memchr::memmem::Finder;
use quorate_sorting::Order as _;

/// The name of a capture that makes no label.
const UNNAMED: &str = "_";

/// Why a pattern is refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PatternError {
    #[error("<{0}> follows another capture; put a text between them")]
    Adjacent(String),
    #[error("the capture <{0}> occurs twice")]
    Repeated(String),
    #[error("at least one named capture is required, such as <status>")]
    NoName,
    #[error("a line filter can't have the named capture <{0}>; write <_>")]
    Named(String),
}

/// A pattern: a leading literal, and then captures that are each followed by a literal. Only the first and the last
/// literal may be empty.
#[derive(Debug, Clone)]
pub(crate) struct Pattern {
    start: String,
    captures: Vec<(String, Finder<'static>)>,
}

/// Splits a text at its first capture. Returns the text before the capture, the capture's name, and the text after it.
pub(crate) fn split_at_capture(text: &str) -> Option<(&str, &str, &str)> {
    text.match_indices('<').find_map(|(at, _)| {
        let rest = &text[at + 1..];
        let (name, after) =
            rest.split_at(rest.find(|next: char| !next.is_ascii_alphanumeric() && next != '_')?);
        let is_name = name.starts_with(|first: char| !first.is_ascii_digit());
        Some((&text[..at], name, after.strip_prefix('>').filter(|_| is_name)?))
    })
}

impl Pattern {
    fn parse(text: &str) -> Result<Pattern, PatternError> {
        let mut next = split_at_capture(text);
        let start = next.map_or(text, |(before, ..)| before).to_owned();
        let mut captures = Vec::new();
        while let Some((_, name, rest)) = next {
            next = split_at_capture(rest);
            if let Some(("", adjacent, _)) = next {
                return Err(PatternError::Adjacent(adjacent.to_owned()));
            }
            let end = next.map_or(rest, |(before, ..)| before);
            captures.push((name.to_owned(), Finder::new(end).into_owned()));
        }
        Ok(Pattern { start, captures })
    }

    fn names(&self) -> impl Iterator<Item = &String> {
        self.captures
            .iter()
            .map(|(name, _)| name)
            .filter(|name| *name != UNNAMED)
    }

    pub(crate) fn of_parser(text: &str) -> Result<Pattern, PatternError> {
        let pattern = Pattern::parse(text)?;
        let mut names: Vec<_> = pattern.names().collect();
        names.order();
        match names.windows(2).find(|pair| pair[0] == pair[1]) {
            Some(pair) => Err(PatternError::Repeated(pair[0].clone())),
            None if names.is_empty() => Err(PatternError::NoName),
            None => Ok(pattern),
        }
    }

    pub(crate) fn of_filter(text: &str) -> Result<Pattern, PatternError> {
        let pattern = Pattern::parse(text)?;
        let named = pattern.names().next().cloned();
        named.map_or(Ok(pattern), |name| Err(PatternError::Named(name)))
    }

    /// The texts that every matching line contains.
    pub(crate) fn literals(&self) -> impl Iterator<Item = &str> {
        let ends = self
            .captures
            .iter()
            .filter_map(|(_, end)| str::from_utf8(end.needle()).ok());
        [self.start.as_str()].into_iter().chain(ends)
    }

    /// Calls `visit` with the name and the value of each named capture in `line`. If the literal after a capture isn't
    /// found, that capture takes the rest of the line, and the later captures are skipped.
    pub(crate) fn extract(&self, line: &str, mut visit: impl FnMut(&str, &str)) {
        let Some(mut rest) = line.strip_prefix(&self.start).filter(|_| !line.is_empty()) else {
            return;
        };
        for (name, end) in &self.captures {
            let found = end.find(rest.as_bytes()).filter(|_| !end.needle().is_empty());
            if name != UNNAMED {
                visit(name, &rest[..found.unwrap_or(rest.len())]);
            }
            let Some(at) = found else { return };
            rest = &rest[at + end.needle().len()..];
        }
    }

    /// Whether a line matches. As in Loki, each literal is matched at its first occurrence, the leading literal may be
    /// anywhere in the line, and no capture may be empty.
    pub(crate) fn matches(&self, line: &str) -> bool {
        let Some((_, mut rest)) = line.split_once(&self.start) else {
            return false;
        };
        for (_, end) in &self.captures {
            match end.find(rest.as_bytes()) {
                _ if end.needle().is_empty() => return !rest.is_empty(),
                None | Some(0) => return false,
                Some(at) => rest = &rest[at + end.needle().len()..],
            }
        }
        rest.is_empty()
    }
}
