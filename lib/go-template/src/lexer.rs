//! Splits a template into text and actions, and actions into tokens.

use std::sync::Arc;

use crate::error::TemplateError;
use crate::value::Value;

#[derive(Clone, Debug)]
pub(crate) enum Token {
    /// Text outside of actions.
    Outside(Arc<str>),
    /// `{{`.
    Open,
    /// `}}`.
    Close,
    /// `.` alone.
    Dot,
    /// `.name`.
    Field(String),
    /// `$name`, with the dollar sign.
    Variable(String),
    /// A keyword or a function.
    Word(String),
    Constant(Value),
    Pipe,
    Comma,
    /// `:=`.
    Declare,
    /// `=`.
    Assign,
    Left,
    Right,
}

/// A token and its position.
#[derive(Clone, Debug)]
pub(crate) struct Spanned {
    pub(crate) token: Token,
    pub(crate) line: u32,
    /// Whether a space precedes the token: `$x .a` is two values, and `$x.a` is one.
    pub(crate) spaced: bool,
}

pub(crate) struct Lexer<'a> {
    name: &'a str,
    rest: &'a str,
    line: u32,
    tokens: Vec<Spanned>,
}

/// All tokens of a template.
pub(crate) fn tokens(name: &str, text: &str) -> Result<Vec<Spanned>, TemplateError> {
    let mut lexer = Lexer {
        name,
        rest: text,
        line: 1,
        tokens: Vec::new(),
    };
    lexer.outside()?;
    Ok(lexer.tokens)
}

/// Returns each word that is directly followed by a field, such as `now` in `now.Unix` and `if` in `if.Alerts`.
pub fn words_before_fields(text: &str) -> Vec<String> {
    let tokens = tokens("", text).unwrap_or_default();
    let pairs = tokens.iter().zip(tokens.iter().skip(1));
    let words = pairs.filter_map(|(first, next)| match (&first.token, &next.token) {
        (Token::Word(word), Token::Field(_)) if !next.spaced => Some(word.clone()),
        _ => None,
    });
    words.collect()
}

impl<'a> Lexer<'a> {
    fn error(&self, what: impl std::fmt::Display) -> TemplateError {
        TemplateError::at(self.name, self.line, what)
    }

    fn push(&mut self, token: Token, spaced: bool) {
        self.tokens.push(Spanned {
            token,
            line: self.line,
            spaced,
        });
    }

    fn take(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(bytes);
        self.rest = rest;
        let lines = taken.bytes().filter(|byte| *byte == b'\n').count();
        self.line = self.line.saturating_add(u32::try_from(lines).unwrap_or(u32::MAX));
        taken
    }

    fn outside(&mut self) -> Result<(), TemplateError> {
        let mut trims = false;
        while !self.rest.is_empty() {
            let end = self.rest.find("{{").unwrap_or(self.rest.len());
            let trims_before = is_trim_marker(&self.rest[end..], 2);
            let mut text = self.take(end);
            if trims {
                text = text.trim_start_matches(is_space);
            }
            if trims_before {
                text = text.trim_end_matches(is_space);
            }
            if !text.is_empty() {
                self.push(Token::Outside(Arc::from(text)), false);
            }
            if self.rest.is_empty() {
                break;
            }
            self.take(if trims_before { 4 } else { 2 });
            trims = match self.rest.strip_prefix("/*") {
                Some(_) => self.comment()?,
                None => self.action()?,
            };
        }
        Ok(())
    }

    /// Skips a comment, and returns whether the whitespace after it is trimmed.
    fn comment(&mut self) -> Result<bool, TemplateError> {
        let Some(end) = self.rest.find("*/") else {
            return Err(self.error("unclosed comment"));
        };
        self.take(end + 2);
        self.close()
            .ok_or_else(|| self.error("comment ends before closing delimiter"))
    }

    /// Consumes `}}` or ` -}}` if it comes next, and returns whether it had the trim marker.
    fn close(&mut self) -> Option<bool> {
        let trimmed = self.rest.trim_start_matches(is_space);
        let spaces = self.rest.len() - trimmed.len();
        if spaces > 0 && trimmed.starts_with("-}}") {
            self.take(spaces + 3);
            return Some(true);
        }
        self.rest.starts_with("}}").then(|| {
            self.take(2);
            false
        })
    }

    fn action(&mut self) -> Result<bool, TemplateError> {
        self.push(Token::Open, false);
        loop {
            if let Some(trims) = self.close() {
                self.push(Token::Close, false);
                return Ok(trims);
            }
            let trimmed = self.rest.trim_start_matches(is_space);
            let spaces = self.rest.len() - trimmed.len();
            self.take(spaces);
            if spaces > 0 && self.rest.starts_with("}}") {
                continue;
            }
            let Some(next) = self.rest.chars().next() else {
                return Err(self.error("unclosed action"));
            };
            let token = self.token(next)?;
            self.push(token, spaces > 0);
        }
    }

    fn token(&mut self, next: char) -> Result<Token, TemplateError> {
        let single = match next {
            '|' => Some(Token::Pipe),
            ',' => Some(Token::Comma),
            '=' => Some(Token::Assign),
            '(' => Some(Token::Left),
            ')' => Some(Token::Right),
            _ => None,
        };
        if let Some(token) = single {
            self.take(1);
            return Ok(token);
        }
        match next {
            ':' if self.rest.starts_with(":=") => {
                self.take(2);
                Ok(Token::Declare)
            }
            '"' | '`' | '\'' => self.quoted(next),
            '.' if !self.rest[1..].starts_with(|c: char| c.is_ascii_digit()) => {
                self.take(1);
                let name = self.word();
                Ok(if name.is_empty() {
                    Token::Dot
                } else {
                    Token::Field(name.to_owned())
                })
            }
            '$' => {
                self.take(1);
                let name = self.word();
                Ok(Token::Variable(format!("${name}")))
            }
            '0'..='9' | '.' | '+' | '-' => self.number(),
            _ if next == '_' || next.is_alphabetic() => {
                let word = self.word();
                Ok(match word {
                    "true" => Token::Constant(Value::Bool(true)),
                    "false" => Token::Constant(Value::Bool(false)),
                    "nil" => Token::Constant(Value::Nil),
                    _ => Token::Word(word.to_owned()),
                })
            }
            _ => Err(self.error(format!(
                "unexpected {} in command",
                quorate_series::quote::quote(next.to_string().as_bytes())
            ))),
        }
    }

    fn word(&mut self) -> &'a str {
        let end = self
            .rest
            .find(|c: char| c != '_' && !c.is_alphanumeric())
            .unwrap_or(self.rest.len());
        self.take(end)
    }

    fn quoted(&mut self, quote: char) -> Result<Token, TemplateError> {
        let (bytes, length) =
            quorate_series::quote::read_quoted(self.rest).map_err(|error| self.error(error.message))?;
        self.take(length);
        let text = String::from_utf8_lossy(&bytes).into_owned();
        if quote != '\'' {
            return Ok(Token::Constant(Value::from(text)));
        }
        let mut characters = text.chars();
        match (characters.next(), characters.next()) {
            (Some(one), None) => Ok(Token::Constant(Value::Int(i64::from(u32::from(one))))),
            _ => Err(self.error("malformed character constant")),
        }
    }

    fn number(&mut self) -> Result<Token, TemplateError> {
        let mut previous = ' ';
        let is_part = |c: char| {
            let sign = matches!(c, '+' | '-') && matches!(previous, ' ' | 'e' | 'E');
            let part = sign || c == '.' || c == '_' || c.is_ascii_alphanumeric();
            previous = c;
            part
        };
        let mut is_part = is_part;
        let end = self.rest.find(|c: char| !is_part(c)).unwrap_or(self.rest.len());
        let text = self.take(end);
        let digits = text.replace('_', "");
        if let Some(whole) = crate::go::parse_integer(&digits) {
            return Ok(Token::Constant(Value::Int(whole)));
        }
        match digits.parse::<f64>() {
            Ok(number) if number.is_finite() => Ok(Token::Constant(Value::Float(number))),
            _ => Err(self.error(format!("bad number syntax: {text:?}"))),
        }
    }
}

fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\r' | '\n')
}

/// Whether the text has a trim marker at `at`: a `-` and a space, after the opening braces.
fn is_trim_marker(text: &str, at: usize) -> bool {
    let mut next = text.chars().skip(at);
    next.next() == Some('-') && next.next().is_some_and(is_space)
}
