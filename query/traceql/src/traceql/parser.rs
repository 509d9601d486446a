//! Parses tokens into a tree. Span sets, aggregates and conditions share their operators and precedences, so one
//! grammar reads all of them. The checks that run after parsing decide what is allowed where.

use std::ops::Range;

use super::lexer::{Token, tokens};
use crate::error::{Position, QueryError, excerpt, within};
use crate::limits::MAX_DEPTH;

/// The functions that make time series.
pub(super) const METRICS_FUNCTIONS: &[&str] = &[
    "avg_over_time",
    "bottomk",
    "compare",
    "count_over_time",
    "histogram_over_time",
    "max_over_time",
    "min_over_time",
    "quantile_over_time",
    "rate",
    "sum_over_time",
    "topk",
];

pub(super) struct Parsed<'a> {
    pub(super) root: Node<'a>,
    /// The arguments of `with(…)`.
    pub(super) hints: Vec<Node<'a>>,
    /// The first of [`METRICS_FUNCTIONS`] in the query, with its offset.
    pub(super) metrics_function: Option<(&'a str, usize)>,
}

#[derive(Debug)]
pub(super) struct Node<'a> {
    pub(super) shape: Shape<'a>,
    /// The node's byte range in the query.
    pub(super) location: Range<usize>,
    depth: usize,
}

#[derive(Debug)]
pub(super) enum Shape<'a> {
    Leaf(Token<'a>),
    Braces(Option<Box<Node<'a>>>),
    Call(&'a str, Vec<Node<'a>>),
    Unary(&'static str, Box<Node<'a>>),
    /// A binary operation. `rate() by(name)` is represented as one too: the operator is `by`, and the operands are the
    /// calls `rate()` and `by(name)`.
    Binary(Box<Node<'a>>, &'static str, Box<Node<'a>>),
    /// Operands of `|`, of `&&` or of `||`.
    Chain(&'static str, Vec<Node<'a>>),
}

const LOWEST: u8 = 1;
const PRODUCT: u8 = 5;
const POWER: u8 = 6;

/// Returns the precedence of an operator. As in Tempo, `&&` binds no tighter than `||`.
fn precedence(symbol: &str) -> Option<u8> {
    match symbol {
        "{" | "}" | "(" | ")" | "," | "!" => None,
        "|" => Some(LOWEST),
        "&&" | "||" => Some(2),
        "+" | "-" => Some(4),
        "*" | "/" | "%" => Some(PRODUCT),
        "^" => Some(POWER),
        _ => Some(3),
    }
}

pub(super) fn parse(query: &str) -> Result<Parsed<'_>, QueryError> {
    let mut parser = Parser {
        query,
        tokens: tokens(query)?,
        next: 0,
        metrics_function: None,
    };
    let root = parser.expression(LOWEST, 1)?;
    let mut hints = Vec::new();
    while parser.take(&Token::Word("with")) {
        hints.extend(parser.arguments(1)?);
    }
    if *parser.peek() != Token::End {
        return Err(parser.expected("an operator or the end of the query"));
    }
    Ok(Parsed {
        root,
        hints,
        metrics_function: parser.metrics_function,
    })
}

struct Parser<'a> {
    query: &'a str,
    tokens: Vec<(Token<'a>, Range<usize>)>,
    /// The index of the next token. It never passes [`Token::End`].
    next: usize,
    metrics_function: Option<(&'a str, usize)>,
}

impl<'a> Parser<'a> {
    fn peek(&self) -> &Token<'a> {
        &self.tokens[self.next].0
    }

    fn take(&mut self, token: &Token<'a>) -> bool {
        let is_next = self.peek() == token;
        self.next += usize::from(is_next);
        is_next
    }

    fn require(&mut self, symbol: &'static str, expected: &str) -> Result<(), QueryError> {
        if self.take(&Token::Symbol(symbol)) {
            return Ok(());
        }
        Err(self.expected(expected))
    }

    fn expected(&self, expected: &str) -> QueryError {
        let location = self.tokens[self.next].1.clone();
        QueryError::Syntax {
            at: Position::of(self.query, location.start),
            expected: expected.to_owned(),
            found: excerpt(&self.query[location]),
        }
    }

    /// Builds a node that ends with the last token that was taken. The node's depth is checked here, because a chain
    /// such as `a + b + c` is parsed in a loop, and so makes the tree deeper without recursion.
    fn node(&self, start: usize, shape: Shape<'a>) -> Result<Node<'a>, QueryError> {
        let depth = 1 + match &shape {
            Shape::Leaf(_) | Shape::Braces(None) => 0,
            Shape::Braces(Some(inner)) | Shape::Unary(_, inner) => inner.depth,
            Shape::Binary(left, _, right) => left.depth.max(right.depth),
            Shape::Call(_, nodes) | Shape::Chain(_, nodes) => {
                nodes.iter().map(|node| node.depth).max().unwrap_or(0)
            }
        };
        within(depth, MAX_DEPTH, "levels of nesting")?;
        let location = start..self.tokens[self.next - 1].1.end;
        Ok(Node {
            shape,
            location,
            depth,
        })
    }

    fn expression(&mut self, min: u8, depth: usize) -> Result<Node<'a>, QueryError> {
        within(depth, MAX_DEPTH, "levels of nesting")?;
        let start = self.tokens[self.next].1.start;
        let mut left = self.operand(start, depth)?;
        while let Token::Symbol(symbol) = *self.peek()
            && let Some(level) = precedence(symbol).filter(|level| *level >= min)
        {
            self.next += 1;
            let right = self.expression(if level == POWER { level } else { level + 1 }, depth + 1)?;
            let shape = if matches!(symbol, "|" | "&&" | "||") {
                let mut operands = vec![left, right];
                while self.take(&Token::Symbol(symbol)) {
                    operands.push(self.expression(level + 1, depth + 1)?);
                }
                Shape::Chain(symbol, operands)
            } else {
                Shape::Binary(Box::new(left), symbol, Box::new(right))
            };
            left = self.node(start, shape)?;
        }
        Ok(left)
    }

    fn operand(&mut self, start: usize, depth: usize) -> Result<Node<'a>, QueryError> {
        let token = self.peek().clone();
        if matches!(token, Token::End)
            || matches!(token, Token::Symbol(symbol) if !matches!(symbol, "(" | "{" | "!" | "-"))
        {
            return Err(self.expected("a span set, an attribute or a value"));
        }
        self.next += 1;
        let shape = match token {
            Token::Symbol("(") => {
                let inner = self.expression(LOWEST, depth + 1)?;
                self.require(")", "an operator or `)`")?;
                return Ok(inner);
            }
            Token::Symbol("{") if self.take(&Token::Symbol("}")) => Shape::Braces(None),
            Token::Symbol("{") => {
                let inner = self.expression(LOWEST, depth + 1)?;
                self.require("}", "an operator or `}`")?;
                Shape::Braces(Some(Box::new(inner)))
            }
            Token::Symbol(symbol) => {
                let min = if symbol == "!" { PRODUCT } else { POWER };
                Shape::Unary(symbol, Box::new(self.expression(min, depth + 1)?))
            }
            Token::Word(name) if *self.peek() == Token::Symbol("(") => self.call(name, start, depth)?,
            token => Shape::Leaf(token),
        };
        self.node(start, shape)
    }

    fn call(&mut self, name: &'a str, start: usize, depth: usize) -> Result<Shape<'a>, QueryError> {
        let call = Shape::Call(name, self.arguments(depth)?);
        if METRICS_FUNCTIONS.contains(&name) {
            self.metrics_function.get_or_insert((name, start));
            if *self.peek() == Token::Word("by") {
                let call = self.node(start, call)?;
                let by_start = self.tokens[self.next].1.start;
                self.next += 1;
                let by = Shape::Call("by", self.arguments(depth)?);
                return Ok(Shape::Binary(
                    Box::new(call),
                    "by",
                    Box::new(self.node(by_start, by)?),
                ));
            }
        }
        Ok(call)
    }

    fn arguments(&mut self, depth: usize) -> Result<Vec<Node<'a>>, QueryError> {
        self.require("(", "`(`")?;
        let mut arguments = Vec::new();
        while !self.take(&Token::Symbol(")")) {
            if !arguments.is_empty() {
                self.require(",", "an operator, `,` or `)`")?;
            }
            arguments.push(self.expression(LOWEST, depth + 1)?);
        }
        Ok(arguments)
    }
}
