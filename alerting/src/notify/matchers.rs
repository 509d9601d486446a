//! Matchers as Alertmanager writes them: `severity="critical"`, `team=~"a|b"`, also without quotes.

use std::collections::BTreeMap;

use quorate_series::{Labels, MatchOp, Matcher, MatcherError};
use quorate_sorting::Order as _;
use quorate_yaml::{Fields, Node, Value};

/// Why a matcher can't be parsed.
#[derive(Debug, thiserror::Error)]
pub enum ParseMatcherError {
    /// The matcher has no name or no operator. The message is Alertmanager's.
    #[error("bad matcher format: {0}")]
    Format(String),
    /// The name is quoted incorrectly.
    #[error("{}", .0.message)]
    QuotedName(quorate_promql::parse::QuoteError),
    /// The value is quoted incorrectly. The message is Alertmanager's.
    #[error("matcher value contains unescaped double quote: {0}")]
    UnescapedQuote(String),
    /// The regular expression is invalid.
    #[error(transparent)]
    Regex(#[from] MatcherError),
    /// The entry of `match_re` for this label has no value.
    #[error("`{0}` needs a regular expression")]
    MissingRegex(String),
    /// An entry of `match` or `match_re` is a list or a mapping.
    #[error("`{name}` takes a single value, found {found}")]
    NotScalar {
        /// The name of the label.
        name: String,
        /// The kind of YAML value.
        found: &'static str,
    },
}

/// Whether all matchers match the labels. An absent label counts as empty.
pub fn all_match(matchers: &[Matcher], labels: &Labels) -> bool {
    matchers
        .iter()
        .all(|matcher| matcher.matches(labels.get(matcher.name()).unwrap_or_default()))
}

/// Parses a comma-separated list of matchers, with or without surrounding braces.
pub fn parse_matchers(text: &str) -> Result<Vec<Matcher>, ParseMatcherError> {
    let trimmed = text.trim();
    let inner = trimmed.strip_prefix('{').unwrap_or(trimmed);
    let inner = inner.strip_suffix('}').unwrap_or(inner);
    let mut matchers = Vec::new();
    for part in split(inner) {
        matchers.push(parse_matcher(part)?);
    }
    Ok(matchers)
}

/// Splits the text at the commas that are outside of quotes.
fn split(text: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut in_quotes = false;
    let mut escaped = false;
    for (at, character) in text.char_indices() {
        match character {
            '"' if !escaped => in_quotes = !in_quotes,
            ',' if !in_quotes => {
                parts.push(&text[start..at]);
                start = at + 1;
            }
            _ => {}
        }
        escaped = character == '\\' && !escaped;
    }
    if !text[start..].trim().is_empty() {
        parts.push(&text[start..]);
    }
    parts
}

fn parse_matcher(text: &str) -> Result<Matcher, ParseMatcherError> {
    let text = text.trim();
    let bad = || ParseMatcherError::Format(text.to_owned());
    let (name, rest) = match text.strip_prefix('"') {
        Some(_) => {
            let (name, length) =
                quorate_promql::parse::read_quoted(text).map_err(ParseMatcherError::QuotedName)?;
            (
                String::from_utf8(name).map_err(|_| bad())?,
                text[length..].trim_start(),
            )
        }
        None => {
            let end = text.find(['=', '!']).ok_or_else(bad)?;
            (text[..end].trim().to_owned(), &text[end..])
        }
    };
    let operators = [
        ("=~", MatchOp::Re),
        ("!~", MatchOp::Nre),
        ("!=", MatchOp::Ne),
        ("=", MatchOp::Eq),
    ];
    let found = operators
        .iter()
        .find_map(|(sign, op)| Some((*op, rest.strip_prefix(sign)?)));
    let (op, value) = found.ok_or_else(bad)?;
    if name.is_empty() || name.contains(char::is_whitespace) {
        return Err(bad());
    }
    let value =
        unquote(value.trim()).ok_or_else(|| ParseMatcherError::UnescapedQuote(value.trim().to_owned()))?;
    Matcher::new(op, &name, &value).map_err(ParseMatcherError::Regex)
}

/// Parses a value with or without quotes. A backslash that escapes nothing is kept literally. Returns `None` if the
/// value contains an unescaped quote or lacks its closing quote.
fn unquote(text: &str) -> Option<String> {
    let inner = match text.strip_prefix('"') {
        Some(rest) => rest.strip_suffix('"')?,
        None => text,
    };
    let mut value = String::new();
    let mut characters = inner.chars().peekable();
    while let Some(character) = characters.next() {
        match (character, characters.peek()) {
            ('\\', Some('n')) => {
                characters.next();
                value.push('\n');
            }
            ('\\', Some(escaped @ ('"' | '\\'))) => {
                value.push(*escaped);
                characters.next();
            }
            ('"', _) => return None,
            _ => value.push(character),
        }
    }
    // An odd number of backslashes escapes the closing quote, so the quoted value is never closed.
    let backslashes = inner.len() - inner.trim_end_matches('\\').len();
    (!text.starts_with('"') || backslashes % 2 == 0).then_some(value)
}

/// Formats a matcher as text that [`parse_matchers`] accepts.
pub fn show_matcher(matcher: &Matcher) -> String {
    let name = matcher.name();
    let value = quorate_promql::parse::quote(matcher.value().as_bytes());
    format!("{name}{}{value}", matcher.op().as_str())
}

/// Reads the matchers under the keys `match`, `match_re` and `matchers`, each with `prefix` before it, and returns them
/// sorted.
pub(super) fn read_matchers(fields: &mut Fields<'_>, prefix: &str) -> Vec<Matcher> {
    let diagnostics = fields.diagnostics();
    let mut matchers = Vec::new();
    let mut add = |at: &Node, matcher: Result<Matcher, ParseMatcherError>| match matcher {
        Ok(matcher) => matchers.push(matcher),
        Err(error) => diagnostics.at(at, error.to_string()),
    };
    for (key, op) in [("match", MatchOp::Eq), ("match_re", MatchOp::Re)] {
        let Some(map) = fields.take(&format!("{prefix}{key}")) else {
            continue;
        };
        let entries: BTreeMap<&str, &Node> = Fields::of(map, diagnostics)
            .rest()
            .into_iter()
            .map(|(key, value)| (key.name.as_str(), value))
            .collect();
        for (name, value) in entries {
            let matcher = match &value.value {
                // The expression is anchored exactly as Alertmanager writes it in group keys. The keys must be the
                // same, because PagerDuty identifies open incidents by them.
                Value::Scalar(text) if op == MatchOp::Re => {
                    Matcher::new(op, name, &format!("^(?:{text})$")).map_err(ParseMatcherError::Regex)
                }
                Value::Scalar(text) => Matcher::new(op, name, text).map_err(ParseMatcherError::Regex),
                // A missing expression is refused, because it would match every alert without this label.
                Value::Null if op == MatchOp::Re => Err(ParseMatcherError::MissingRegex(name.to_owned())),
                Value::Null => Matcher::new(op, name, "").map_err(ParseMatcherError::Regex),
                _ => Err(ParseMatcherError::NotScalar {
                    name: name.to_owned(),
                    found: value.kind(),
                }),
            };
            add(value, matcher);
        }
    }
    for (at, text) in fields.texts(&format!("{prefix}matchers")) {
        match parse_matchers(text) {
            Ok(all) => all.into_iter().for_each(|matcher| add(at, Ok(matcher))),
            Err(error) => add(at, Err(error)),
        }
    }
    matchers.order_by(|a, b| (a.name(), a.value()).cmp(&(b.name(), b.value())));
    matchers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matchers_are_read_as_alertmanager_reads_them() {
        for (text, expected) in [
            (
                "{foo = \"bar\", dings != \"bums\", }",
                "foo=\"bar\",dings!=\"bums\"",
            ),
            ("foo=bar,dings!~bums", "foo=\"bar\",dings!~\"bums\""),
            (
                "quote=\"She said: \\\"Hi, ladies!\\\"\"",
                "quote=\"She said: \\\"Hi, ladies!\\\"\"",
            ),
            ("statuscode=~\"5..\"", "statuscode=~\"5..\""),
            ("a=", "a=\"\""),
            ("a=b\\c", "a=\"b\\\\c\""),
            ("", ""),
        ] {
            let matchers = parse_matchers(text).unwrap();
            let shown: Vec<String> = matchers.iter().map(show_matcher).collect();
            assert_eq!(shown.join(","), expected, "{text}");
        }
        for text in ["foo", "=a", "a=\"b", "a=b\"", "a=~\"(\"", "a b=c", "a=\"b\\\""] {
            assert!(parse_matchers(text).is_err(), "{text}");
        }
    }
}
