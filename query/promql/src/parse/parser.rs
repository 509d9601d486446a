//! The parser's state: the tokens, the position among them, and the depth. The grammar's parts are in `expression`,
//! `selector`, `duration_expr` and `series`.

use quorate_series::quote::read_quoted;

use crate::ast::{NumberLiteral, Span};
use crate::parse::lexer::{Tokens, tokenize, unquoted_bytes};
use crate::parse::number::parse_number;
use crate::parse::token::{Keyword, Token, TokenKind};
use crate::parse::{
    Features, MAX_NESTING, MAX_QUERY_BYTES, MAX_QUOTED_QUERY_BYTES, ParseError, parse_duration,
};

pub(super) struct Parser<'a> {
    pub(super) input: &'a str,
    tokens: Vec<Token>,
    lex_error: Option<ParseError>,
    at: usize,
    depth: usize,
    /// How many aggregations enclose the current position. Within an aggregation, the message for an unexpected token
    /// says "in aggregation", unless it has a more specific context.
    pub(super) aggregations: usize,
    /// Which experimental parts are accepted.
    pub(super) features: Features,
    /// The memory of the regular expressions that have been compiled so far.
    pub(super) regex_bytes: usize,
}

impl<'a> Parser<'a> {
    pub(super) fn new(input: &'a str) -> Result<Parser<'a>, ParseError> {
        if input.len() > MAX_QUERY_BYTES {
            let unquoted = unquoted_bytes(input);
            let message = if input.len() > MAX_QUOTED_QUERY_BYTES {
                format!(
                    "the query has {} bytes, more than the {MAX_QUOTED_QUERY_BYTES} allowed",
                    input.len()
                )
            } else if unquoted > MAX_QUERY_BYTES {
                format!(
                    "the query has {unquoted} bytes outside of quotes, more than the {MAX_QUERY_BYTES} allowed"
                )
            } else {
                String::new()
            };
            if !message.is_empty() {
                return Err(ParseError::new(input, Span::default(), message));
            }
        }
        let Tokens { tokens, error } = tokenize(input);
        Ok(Parser {
            input,
            tokens,
            lex_error: error,
            at: 0,
            depth: 0,
            aggregations: 0,
            features: Features::ALL,
            regex_bytes: 0,
        })
    }

    /// Returns the current token. The parser never moves past the last token, which is the end or an error.
    pub(super) fn peek(&self) -> Token {
        self.tokens[self.at]
    }

    pub(super) fn peek_kind(&self) -> TokenKind {
        self.peek().kind
    }

    /// Returns the kind of the token after the current one.
    pub(super) fn peek_second_kind(&self) -> TokenKind {
        self.tokens
            .get(self.at + 1)
            .map_or(TokenKind::End, |token| token.kind)
    }

    /// Takes the current token.
    pub(super) fn advance(&mut self) -> Token {
        let token = self.peek();
        if !matches!(token.kind, TokenKind::End | TokenKind::Error) {
            self.at += 1;
        }
        token
    }

    /// Takes the current token if it is of this kind.
    pub(super) fn accept(&mut self, kind: TokenKind) -> Option<Token> {
        (self.peek_kind() == kind).then(|| self.advance())
    }

    pub(super) fn accept_keyword(&mut self, keyword: Keyword) -> Option<Token> {
        self.accept(TokenKind::Keyword(keyword))
    }

    pub(super) fn expect(
        &mut self,
        kind: TokenKind,
        context: &str,
        expected: &str,
    ) -> Result<Token, ParseError> {
        self.accept(kind)
            .ok_or_else(|| self.unexpected(context, expected))
    }

    pub(super) fn expect_end(&mut self) -> Result<(), ParseError> {
        self.expect(TokenKind::End, "", "").map(|_| ())
    }

    /// Returns the offset at which the previous token ends.
    pub(super) fn last_end(&self) -> u32 {
        self.at
            .checked_sub(1)
            .map_or(0, |last| self.tokens[last].span.end)
    }

    pub(super) fn text(&self, span: Span) -> &'a str {
        &self.input[span.start as usize..span.end as usize]
    }

    pub(super) fn error(&self, span: Span, message: impl Into<String>) -> ParseError {
        ParseError::new(self.input, span, message)
    }

    /// Returns the error for an unexpected current token, or the lexer's own error if it stopped there.
    pub(super) fn unexpected(&self, context: &str, expected: &str) -> ParseError {
        let token = self.peek();
        if let (TokenKind::Error, Some(error)) = (token.kind, &self.lex_error) {
            return error.clone();
        }
        let mut message = format!("unexpected {}", token.kind.describe(self.text(token.span)));
        let context = if context.is_empty() && self.aggregations > 0 {
            "aggregation"
        } else {
            context
        };
        if !context.is_empty() {
            message.push_str(" in ");
            message.push_str(context);
        }
        if !expected.is_empty() {
            message.push_str(", expected ");
            message.push_str(expected);
        }
        self.error(token.span, message)
    }

    /// Runs a part of the grammar that may contain itself, and refuses nesting that is too deep.
    pub(super) fn nested<T>(
        &mut self,
        part: impl FnOnce(&mut Self) -> Result<T, ParseError>,
    ) -> Result<T, ParseError> {
        if self.depth == MAX_NESTING {
            let message = format!("the query nests deeper than the {MAX_NESTING} levels allowed");
            return Err(self.error(self.peek().span, message));
        }
        self.depth += 1;
        let result = part(self);
        self.depth -= 1;
        result
    }

    /// Takes a number or a duration, if one is there.
    pub(super) fn accept_number(&mut self) -> Result<Option<NumberLiteral>, ParseError> {
        let token = self.peek();
        let text = self.text(token.span);
        let value = match token.kind {
            TokenKind::Number => parse_number(text)
                .ok_or_else(|| self.error(token.span, format!("error parsing number: {text:?}")))?,
            TokenKind::Duration => {
                let millis =
                    parse_duration(text).map_err(|error| self.error(token.span, error.to_string()))?;
                millis as f64 / 1000.0
            }
            _ => return Ok(None),
        };
        self.advance();
        Ok(Some(NumberLiteral {
            value,
            is_duration: token.kind == TokenKind::Duration,
            span: token.span,
        }))
    }

    /// The bytes a string token stands for.
    pub(super) fn unquote(&self, token: Token) -> Result<Vec<u8>, ParseError> {
        let (value, _) =
            read_quoted(self.text(token.span)).map_err(|error| self.error(token.span, error.message))?;
        Ok(value)
    }

    /// Returns the content of a string token, in a position where it must be valid UTF-8.
    pub(super) fn unquote_utf8(&self, token: Token, what: &str) -> Result<String, ParseError> {
        String::from_utf8(self.unquote(token)?).map_err(|_| {
            self.error(
                token.span,
                format!("invalid UTF-8 in {what} {}", self.text(token.span)),
            )
        })
    }
}
