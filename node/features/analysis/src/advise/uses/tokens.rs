//! Splits a query into tokens, whatever variables and errors it has.

use quorate_dashboard_format::reference_at;
use quorate_series::MatchOp;
use quorate_series::quote::read_quoted;

use super::variables::ANY;

#[derive(Debug, PartialEq)]
pub(super) enum Token<'q> {
    /// A name, a keyword or a number. It may contain references to variables.
    Word(&'q str),
    /// The value of a string.
    Text(String),
    /// The text between square brackets.
    Range(&'q str),
    Match(MatchOp),
    Sign(char),
    /// A quote that is never closed. The quotes may be paired wrongly, so any earlier string may have been meant as
    /// code.
    StrayQuote,
}

pub(super) fn tokens(mut query: &str) -> Vec<Token<'_>> {
    const MATCHES: [MatchOp; 4] = [MatchOp::Re, MatchOp::Nre, MatchOp::Ne, MatchOp::Eq];
    let mut tokens = Vec::new();
    let mut has_strings = true;
    loop {
        query = query.trim_start();
        let Some(first) = query.chars().next() else {
            return tokens;
        };
        let word = length_of(query, |sign| {
            sign.is_alphanumeric() || ['_', ':', '.', ANY].contains(&sign)
        });
        let (token, length) = if word > 0 {
            (Token::Word(&query[..word]), word)
        } else if first == '#' {
            query = query.split_once('\n').map_or("", |(_, rest)| rest);
            continue;
        } else if has_strings && is_quote(first) {
            let string = string_at(query);
            has_strings = string.is_some();
            string.map_or((Token::StrayQuote, 1), |(text, length)| {
                (Token::Text(text), length)
            })
        } else if let Some(range) = range_at(query) {
            (Token::Range(range), range.len() + 2)
        } else if let Some(op) = MATCHES.into_iter().find(|op| query.starts_with(op.as_str())) {
            (Token::Match(op), op.as_str().len())
        } else {
            (Token::Sign(first), first.len_utf8())
        };
        tokens.push(token);
        query = &query[length..];
    }
}

pub(super) fn is_quote(sign: char) -> bool {
    matches!(sign, '"' | '\'' | '`')
}

/// Returns the length in bytes of the prefix of `text` that consists of variable references and accepted characters.
fn length_of(text: &str, accepts: impl Fn(char) -> bool) -> usize {
    let mut at = 0;
    while let Some(sign) = text[at..].chars().next() {
        at += match reference_at(&text[at..]) {
            Some((_, length)) => length,
            None if accepts(sign) => sign.len_utf8(),
            None => break,
        };
    }
    at
}

fn range_at(query: &str) -> Option<&str> {
    let inside = query.strip_prefix('[')?;
    let (range, rest) = inside.split_at(length_of(inside, |sign| !"[]{}".contains(sign)));
    rest.starts_with(']').then_some(range)
}

/// Returns the value and the length of the string literal at the start of `text`. PromQL and Go have the same syntax
/// for strings.
pub(super) fn string_at(text: &str) -> Option<(String, usize)> {
    let mut signs = text.char_indices();
    let (_, quote) = signs.next().filter(|(_, sign)| is_quote(*sign))?;
    let end = loop {
        match signs.next()? {
            (at, sign) if sign == quote => break at,
            (_, '\\') if quote != '`' => _ = signs.next(),
            _ => {}
        }
    };
    // A string with an invalid escape is taken literally, because it still contains the names that its author meant.
    let value = match read_quoted(&text[..=end]) {
        Ok((value, _)) => String::from_utf8_lossy(&value).into_owned(),
        Err(_) => text[1..end].to_owned(),
    };
    Some((value, end + 1))
}
