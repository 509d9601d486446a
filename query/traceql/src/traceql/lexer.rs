//! Splits a query into tokens.

use std::ops::Range;

use quorate_attribute::Text;
use quorate_span::Scope;

use super::literals;
use crate::error::{Position, QueryError, excerpt, within};
use crate::limits::{MAX_QUERY_BYTES, MAX_TOKENS};

/// The operators and punctuation. A symbol is listed before any shorter symbol that is its prefix, so that the longest
/// match is found first.
const SYMBOLS: &[&str] = &[
    "!>>", "!<<", "&>>", "&<<", "&&", "||", "!=", "=~", "!~", ">=", "<=", ">>", "<<", "!>", "!<", "&>", "&<",
    "&~", "{", "}", "(", ")", ",", "=", ">", "<", "+", "-", "*", "/", "%", "^", "!", "|", "~",
];

/// The characters, apart from whitespace, that end an unquoted key.
pub(super) const KEY_ENDS: &str = "{}()=~!<>&|^,";

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Token<'a> {
    Symbol(&'static str),
    /// A keyword or an intrinsic, with its scope if it has one.
    Word(&'a str),
    Attribute(Option<Scope>, Text),
    /// An attribute with the prefix `parent.`.
    ParentAttribute,
    Text(Text),
    Int(i64),
    Float(f64),
    DurationNs(i64),
    End,
}

/// The result of scanning: a token and its length, or a description of what was expected.
type Scanned<'a> = Result<(Token<'a>, usize), &'static str>;

/// Returns the tokens with their byte ranges. The last one is [`Token::End`].
pub(super) fn tokens(query: &str) -> Result<Vec<(Token<'_>, Range<usize>)>, QueryError> {
    within(query.len(), MAX_QUERY_BYTES, "bytes")?;
    let mut tokens = Vec::new();
    let mut rest = skip_blanks(query);
    while !rest.is_empty() {
        let start = query.len() - rest.len();
        let (token, length) = scan(rest).map_err(|expected| QueryError::Syntax {
            at: Position::of(query, start),
            expected: expected.to_owned(),
            found: excerpt(rest),
        })?;
        tokens.push((token, start..start + length));
        within(tokens.len(), MAX_TOKENS, "tokens")?;
        rest = skip_blanks(&rest[length..]);
    }
    tokens.push((Token::End, query.len()..query.len()));
    Ok(tokens)
}

fn skip_blanks(mut text: &str) -> &str {
    loop {
        text = text.trim_start();
        if let Some(comment) = text.strip_prefix("//") {
            text = comment.split_once('\n').map_or("", |(_, rest)| rest);
        } else if let Some((_, rest)) = text
            .strip_prefix("/*")
            .and_then(|comment| comment.split_once("*/"))
        {
            text = rest;
        } else {
            return text;
        }
    }
}

fn scan(text: &str) -> Scanned<'_> {
    match text.as_bytes() {
        [b'/', b'*', ..] => Err("a comment that ends with `*/`"),
        [b'"' | b'`', ..] => literals::string(text).map(|(text, length)| (Token::Text(text.into()), length)),
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => number(text),
        [b'.', ..] => attribute(None, text, 1),
        [b'a'..=b'z' | b'A'..=b'Z' | b'_', ..] => word(text),
        _ => {
            let symbol = SYMBOLS.iter().find(|symbol| text.starts_with(**symbol));
            let token = symbol.map(|symbol| (Token::Symbol(symbol), symbol.len()));
            token.ok_or("an operator, a name, a number or a string in double quotes")
        }
    }
}

fn length_while(text: &str, belongs: impl Fn(char) -> bool) -> usize {
    text.find(|c| !belongs(c)).unwrap_or(text.len())
}

fn number(text: &str) -> Scanned<'_> {
    let belongs = |c: char| c.is_alphanumeric() || c == '.';
    let mut length = length_while(text, belongs);
    if text[..length].ends_with(['e', 'E']) && text[length..].starts_with(['+', '-']) {
        length += 1 + length_while(&text[length + 1..], belongs);
    }
    let number = &text[..length];
    let token = if number.bytes().all(|byte| byte.is_ascii_digit()) {
        Token::Int(number.parse().map_err(|_| "an integer of at most 64 bits")?)
    } else if let Some(float) = number.parse().ok().filter(|float: &f64| float.is_finite()) {
        Token::Float(float)
    } else {
        let duration_ns = literals::duration_ns(number);
        Token::DurationNs(duration_ns.ok_or("a number, or a duration such as 1.5s of at most 292 years")?)
    };
    Ok((token, length))
}

fn word(text: &str) -> Scanned<'_> {
    let length = length_while(text, |c| c.is_alphanumeric() || c == '_' || c == ':');
    let (word, rest) = text.split_at(length);
    if !rest.starts_with('.') {
        return Ok((Token::Word(word), length));
    }
    match Scope::ALL.into_iter().find(|scope| scope.name() == word) {
        Some(scope) => attribute(Some(scope), text, length + 1),
        None if word == "parent" => {
            attribute(None, text, length + 1).map(|(_, length)| (Token::ParentAttribute, length))
        }
        None => Err("`.`, `span.`, `resource.`, `event.`, `link.` or `instrumentation.` before an attribute"),
    }
}

/// Scans an attribute whose key begins at the offset `start`. As in Tempo, the key may contain quoted parts and
/// characters such as `-` and `/`.
fn attribute(scope: Option<Scope>, text: &str, start: usize) -> Scanned<'_> {
    let mut key = String::new();
    let mut is_quoted = false;
    let mut characters = text[start..].char_indices();
    let mut length = text.len();
    while let Some((at, character)) = characters.next() {
        match character {
            '"' => is_quoted = !is_quoted,
            '\\' if is_quoted => match characters.next() {
                Some((_, escaped @ ('"' | '\\'))) => key.push(escaped),
                _ => return Err("a quoted key with no other escapes than \\\" and \\\\"),
            },
            _ if !is_quoted && (character.is_whitespace() || KEY_ENDS.contains(character)) => {
                length = start + at;
                break;
            }
            _ => key.push(character),
        }
    }
    if is_quoted {
        return Err("a key with a closing quote");
    }
    if length == start {
        return Err("the key of an attribute after the dot");
    }
    Ok((Token::Attribute(scope, key.into()), length))
}
