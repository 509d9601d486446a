//! Splits a query into tokens.

use quorate_promql::parse_duration;
use quorate_series::quote::read_quoted;

use super::tree::Quantity;
use crate::text::units;

/// The operators and punctuation. Longer signs come first.
const SIGNS: [&str; 28] = [
    "--keep-empty",
    "--strict",
    "|=",
    "|~",
    "|>",
    "!=",
    "!~",
    "!>",
    "=~",
    "==",
    ">=",
    "<=",
    "|",
    "=",
    ">",
    "<",
    "{",
    "}",
    "(",
    ")",
    ",",
    "+",
    "-",
    "*",
    "/",
    "%",
    "^",
    ".",
];

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Token {
    /// A name or a keyword.
    Word,
    Sign(&'static str),
    String(String),
    Quantity(Quantity),
    RangeMs(i64),
    End,
}

/// A token with its source text and its byte offset.
#[derive(Debug)]
pub(super) struct Lexeme<'a> {
    pub(super) token: Token,
    pub(super) text: &'a str,
    pub(super) at: usize,
}

/// Splits a query into tokens, the last of which is [`Token::End`]. An error has its byte offset and its message.
pub(super) fn lexemes(query: &str) -> Result<Vec<Lexeme<'_>>, (usize, String)> {
    let mut lexemes = Vec::new();
    let mut rest = query;
    loop {
        rest = skip_comments(rest);
        let at = query.len() - rest.len();
        let (token, length) = token(rest).map_err(|message| (at, message))?;
        let text;
        (text, rest) = rest.split_at(length);
        lexemes.push(Lexeme { token, text, at });
        if length == 0 {
            return Ok(lexemes);
        }
    }
}

fn skip_comments(mut text: &str) -> &str {
    loop {
        text = text.trim_start();
        if text.starts_with('#') || text.starts_with("//") {
            text = text.split_once('\n').map_or("", |(_, rest)| rest);
        } else if let Some((_, rest)) = text.strip_prefix("/*").and_then(|inner| inner.split_once("*/")) {
            text = rest;
        } else {
            return text;
        }
    }
}

fn length_while(text: &str, belongs: impl Fn(char) -> bool) -> usize {
    text.find(|next| !belongs(next)).unwrap_or(text.len())
}

/// The first token and its length.
fn token(text: &str) -> Result<(Token, usize), String> {
    let Some(first) = text.chars().next() else {
        return Ok((Token::End, 0));
    };
    match first {
        '"' | '`' => {
            let (bytes, length) = read_quoted(text).map_err(|_| {
                "this string isn't closed, or has an invalid escape; within backticks, a backslash needs no escape"
            })?;
            let string = String::from_utf8(bytes).map_err(|_| "this string isn't valid UTF-8")?;
            Ok((Token::String(string), length))
        }
        '[' => {
            let (inner, _) = text[1..]
                .split_once(']')
                .ok_or("missing closing ']' in duration")?;
            match parse_duration(inner.trim()).map_err(|error| error.to_string())? {
                0 => Err("a range must be longer than 0".to_owned()),
                range_ms => Ok((Token::RangeMs(range_ms), inner.len() + 2)),
            }
        }
        _ if text
            .strip_prefix('.')
            .unwrap_or(text)
            .starts_with(|next: char| next.is_ascii_digit()) =>
        {
            quantity(text)
        }
        _ if first.is_alphabetic() || first == '_' => Ok((
            Token::Word,
            length_while(text, |next| next.is_alphanumeric() || next == '_'),
        )),
        _ => match SIGNS.into_iter().find(|sign| text.starts_with(sign)) {
            Some(sign) if !text.starts_with("/*") => Ok((Token::Sign(sign), sign.len())),
            Some(_) => Err("this comment isn't closed".to_owned()),
            None => Err(format!("syntax error: unexpected {first:?}")),
        },
    }
}

fn quantity(text: &str) -> Result<(Token, usize), String> {
    let belongs = |next: char| next.is_alphanumeric() || next == '.';
    let mut length = length_while(text, belongs);
    if text[..length].ends_with(['e', 'E']) && text[length..].starts_with(['+', '-']) {
        length += 1 + length_while(&text[length + 1..], belongs);
    }
    let written = &text[..length];
    let of_prometheus = || parse_duration(written).ok()?.checked_mul(1_000_000);
    let duration = || of_prometheus().or_else(|| units::duration_ns(written).ok());
    let quantity = units::number(written)
        .ok()
        .map(Quantity::Number)
        .or_else(|| duration().map(Quantity::DurationNs))
        .or_else(|| units::bytes(written).ok().map(Quantity::Bytes))
        .ok_or("this is no number, duration or size")?;
    Ok((Token::Quantity(quantity), length))
}
