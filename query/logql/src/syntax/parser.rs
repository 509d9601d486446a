//! The parser's position among the tokens, its errors and its limits.

use std::fmt::Display;

use quorate_go_template::cut;
use quorate_promql::ast::Span;
use quorate_promql::parse::MAX_REGEX_BYTES;

use super::lexer::{Lexeme, Token, lexemes};
use super::tree::{Quantity, Written};
use crate::error::QueryError;

/// The maximum length of a query, as in Loki.
const MAX_QUERY_BYTES: usize = 128 << 10;
/// How deep parentheses and operands may nest.
const MAX_NESTING: usize = 100;
/// How many stages, filters, formats and operators a query may have. This also bounds the height of its tree.
const MAX_TERMS: usize = 500;

pub(super) type Parsed<T> = Result<T, QueryError>;

pub(super) struct Parser<'a> {
    query: &'a str,
    lexemes: Vec<Lexeme<'a>>,
    next: usize,
    nesting: usize,
    terms: usize,
    regex_bytes: usize,
    pub(super) ranges: usize,
    pub(super) may_match_all: bool,
}

fn error_at(query: &str, at: usize, message: impl Display) -> QueryError {
    let (line, column) = Span::new(at as u32, at as u32).line_column(query);
    QueryError::Invalid(format!("parse error at line {line}, col {column}: {message}"))
}

pub(super) fn within(count: usize, max: usize, what: &str) -> Parsed<()> {
    if count > max {
        return Err(QueryError::TooLarge(format!(
            "the query has more than {max} {what}; simplify or split it"
        )));
    }
    Ok(())
}

impl<'a> Parser<'a> {
    pub(super) fn new(query: &'a str, may_match_all: bool) -> Parsed<Parser<'a>> {
        within(query.len(), MAX_QUERY_BYTES, "bytes")?;
        Ok(Parser {
            query,
            lexemes: lexemes(query).map_err(|(at, message)| error_at(query, at, message))?,
            next: 0,
            nesting: 0,
            terms: 0,
            regex_bytes: 0,
            ranges: 0,
            may_match_all,
        })
    }

    pub(super) fn ahead(&self, count: usize) -> &Lexeme<'a> {
        &self.lexemes[(self.next + count).min(self.lexemes.len() - 1)]
    }

    pub(super) fn peek(&self) -> &Token {
        &self.ahead(0).token
    }

    /// The byte at which the next token begins.
    pub(super) fn at(&self) -> usize {
        self.ahead(0).at
    }

    pub(super) fn advance(&mut self) {
        self.next += 1;
    }

    pub(super) fn error(&self, at: usize, message: impl Display) -> QueryError {
        error_at(self.query, at, message)
    }

    pub(super) fn unexpected(&self, expected: &str) -> QueryError {
        let found = match self.peek() {
            Token::End => "end of the query".to_owned(),
            _ => cut(self.ahead(0).text, 40),
        };
        self.error(
            self.at(),
            format_args!("syntax error: unexpected {found}, expecting {expected}"),
        )
    }

    /// Whether this sign or keyword is next. Keywords may have any case.
    pub(super) fn sees(&self, text: &str) -> bool {
        self.ahead(0).text.eq_ignore_ascii_case(text)
    }

    pub(super) fn takes(&mut self, text: &str) -> bool {
        let sees = self.sees(text);
        self.next += usize::from(sees);
        sees
    }

    pub(super) fn take_any(&mut self, texts: &[&'static str]) -> Option<&'static str> {
        texts.iter().copied().find(|text| self.takes(text))
    }

    pub(super) fn expect(&mut self, text: &str) -> Parsed<()> {
        if self.takes(text) {
            Ok(())
        } else {
            Err(self.unexpected(text))
        }
    }

    pub(super) fn name(&mut self) -> Parsed<String> {
        if *self.peek() != Token::Word {
            return Err(self.unexpected("the name of a label"));
        }
        let name = self.ahead(0).text.to_owned();
        self.advance();
        Ok(name)
    }

    pub(super) fn string(&mut self) -> Parsed<String> {
        let Token::String(string) = self.peek().clone() else {
            return Err(self.unexpected("a string"));
        };
        self.advance();
        Ok(string)
    }

    /// Consumes a string and compiles it. An error points at the string.
    pub(super) fn compiled<T, E: Display>(
        &mut self,
        compile: impl FnOnce(&str) -> Result<T, E>,
    ) -> Parsed<Written<T>> {
        let at = self.at();
        let source = self.string()?;
        let compiled = compile(&source).map_err(|error| self.error(at, error))?;
        Ok(Written { source, compiled })
    }

    /// Consumes a quantity with its sign, if `accept` returns `Some` for it.
    pub(super) fn quantity<T>(&mut self, expected: &str, accept: fn(Quantity) -> Option<T>) -> Parsed<T> {
        let is_negative = self.take_any(&["-", "+"]) == Some("-");
        let quantity = match *self.peek() {
            Token::Quantity(quantity) if !is_negative => Some(quantity),
            Token::Quantity(Quantity::Number(value)) => Some(Quantity::Number(-value)),
            Token::Quantity(Quantity::DurationNs(value)) => Some(Quantity::DurationNs(-value)),
            _ => None,
        };
        let accepted = quantity
            .and_then(accept)
            .ok_or_else(|| self.unexpected(expected))?;
        self.advance();
        Ok(accepted)
    }

    /// Parses a comma-separated list of one or more items.
    pub(super) fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.takes(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    pub(super) fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        self.nesting += 1;
        within(self.nesting, MAX_NESTING, "levels of nesting")?;
        let read = read(self);
        self.nesting -= 1;
        read
    }

    pub(super) fn count_term(&mut self) -> Parsed<()> {
        self.terms += 1;
        within(self.terms, MAX_TERMS, "stages, filters and operators")
    }

    pub(super) fn count_regex(&mut self, bytes: usize) -> Parsed<()> {
        self.regex_bytes += bytes;
        within(
            self.regex_bytes,
            MAX_REGEX_BYTES,
            "bytes of compiled regular expressions",
        )
    }
}
