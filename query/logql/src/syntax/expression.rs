//! Parses whole queries, and the expressions that return samples.

use std::sync::Arc;

use quorate_promql::ast::BinaryOp;
use quorate_series::GoRegex;

use super::lexer::Token;
use super::parser::{Parsed, Parser, within};
use super::tree::{
    Aggregation, Binary, Expr, Grouping, LabelReplace, Matching, Quantity, RANGE_OPS, Range, RangeOp,
    Selection,
};

/// The maximum number of range aggregations in a query. Each of them reads the store.
const MAX_RANGES: usize = 64;
const AGGREGATIONS: [&str; 11] = [
    "sum",
    "avg",
    "min",
    "max",
    "count",
    "stddev",
    "stdvar",
    "topk",
    "bottomk",
    "sort",
    "sort_desc",
];
/// The binary operators, from the lowest precedence to the highest.
const PRECEDENCE: [&[BinaryOp]; 6] = [
    &[BinaryOp::Or],
    &[BinaryOp::And, BinaryOp::Unless],
    &[
        BinaryOp::Eq,
        BinaryOp::Ne,
        BinaryOp::Gt,
        BinaryOp::Ge,
        BinaryOp::Lt,
        BinaryOp::Le,
    ],
    &[BinaryOp::Add, BinaryOp::Sub],
    &[BinaryOp::Mul, BinaryOp::Div, BinaryOp::Mod],
    &[BinaryOp::Pow],
];

/// A whole query.
pub(crate) enum Root {
    Lines(Selection),
    Metrics(Expr),
}

pub(crate) fn parse(text: &str, may_match_all: bool) -> Parsed<Root> {
    let mut parser = Parser::new(text, may_match_all)?;
    let parentheses = (0..).take_while(|count| parser.ahead(*count).text == "(").count();
    let root = if parser.ahead(parentheses).text == "{" {
        (0..parentheses).try_for_each(|_| parser.expect("("))?;
        let matchers = parser.selector()?;
        let stages = parser.stages()?;
        (0..parentheses).try_for_each(|_| parser.expect(")"))?;
        Root::Lines(Selection { matchers, stages })
    } else {
        Root::Metrics(parser.expression(0)?)
    };
    match parser.peek() {
        Token::End => Ok(root),
        _ => Err(parser.unexpected("the end of the query")),
    }
}

impl Parser<'_> {
    fn expression(&mut self, min_precedence: usize) -> Parsed<Expr> {
        self.nested(|parser| {
            let mut left = parser.operand()?;
            loop {
                let at = parser.at();
                let Some((precedence, op)) = parser.operator(min_precedence) else {
                    return Ok(left);
                };
                parser.count_term()?;
                let returns_bool = parser.takes("bool");
                let matching = parser.matching()?;
                let right = parser.expression(precedence + usize::from(op != BinaryOp::Pow))?;
                if op.is_set() && left.constant().or(right.constant()).is_some() {
                    let message = format!("{} takes no number; write vector(0) in place of 0", op.as_str());
                    return Err(parser.error(at, message));
                }
                left = Expr::Binary(Box::new(Binary {
                    op,
                    returns_bool,
                    matching,
                    left,
                    right,
                }));
            }
        })
    }

    fn operator(&mut self, min_precedence: usize) -> Option<(usize, BinaryOp)> {
        let levels = PRECEDENCE.into_iter().enumerate().skip(min_precedence);
        let mut operators = levels.flat_map(|(precedence, ops)| ops.iter().map(move |op| (precedence, *op)));
        operators.find(|(_, op)| self.takes(op.as_str()))
    }

    fn names(&mut self) -> Parsed<Vec<String>> {
        self.expect("(")?;
        let names = if self.sees(")") {
            Vec::new()
        } else {
            self.list(Self::name)?
        };
        self.expect(")").map(|()| names)
    }

    fn matching(&mut self) -> Parsed<Option<Matching>> {
        let Some(keyword) = self.take_any(&["on", "ignoring"]) else {
            return Ok(None);
        };
        let names = self.names()?;
        let group = match self.take_any(&["group_left", "group_right"]) {
            Some(side) if self.sees("(") => Some((side, self.names()?)),
            side => side.map(|side| (side, Vec::new())),
        };
        Ok(Some(Matching {
            keyword,
            names,
            group,
        }))
    }

    fn grouping(&mut self) -> Parsed<Option<Grouping>> {
        let Some(keyword) = self.take_any(&["by", "without"]) else {
            return Ok(None);
        };
        let is_without = keyword == "without";
        let names = self.names()?;
        Ok(Some(Grouping { is_without, names }))
    }

    fn number(&mut self, expected: &str) -> Parsed<f64> {
        self.quantity(expected, |quantity| match quantity {
            Quantity::Number(value) => Some(value),
            _ => None,
        })
    }

    fn operand(&mut self) -> Parsed<Expr> {
        let at = self.at();
        if self.takes("(") {
            let inner = self.expression(0)?;
            self.expect(")").map(|()| inner)
        } else if let Some((name, op)) = RANGE_OPS.into_iter().find(|(name, _)| self.takes(name)) {
            self.range_aggregation(at, name, op)
        } else if let Some(name) = self.take_any(&AGGREGATIONS) {
            self.aggregation(at, name)
        } else if self.takes("label_replace") {
            self.label_replace()
        } else if self.takes("vector") {
            self.expect("(")?;
            let value = self.number("a number")?;
            self.expect(")").map(|()| Expr::Vector(value))
        } else if let Some(name) = self.take_any(&["approx_topk", "variants"]) {
            let instead = if name == "variants" {
                "send a query for each variant"
            } else {
                "use topk"
            };
            Err(self.error(at, format_args!("{name} is not supported; {instead}")))
        } else {
            self.number("a number, or a function such as count_over_time")
                .map(Expr::Number)
        }
    }

    fn aggregation(&mut self, at: usize, name: &'static str) -> Parsed<Expr> {
        self.count_term()?;
        let before = self.grouping()?;
        self.expect("(")?;
        let mut count = None;
        if matches!(name, "topk" | "bottomk") {
            count = Some(
                self.quantity("a whole number above 0", |quantity| match quantity {
                    Quantity::Number(count) if count >= 1.0 && count.fract() == 0.0 => Some(count as u32),
                    _ => None,
                })?,
            );
            self.expect(",")?;
        }
        let inner = self.expression(0)?;
        self.expect(")")?;
        let grouping = match before {
            Some(grouping) => grouping,
            None => self.grouping()?.unwrap_or_default(),
        };
        let aggregation = Aggregation {
            name,
            count,
            grouping,
            inner,
        };
        if aggregation.is_sort() && !aggregation.grouping.names.is_empty() {
            return Err(self.error(at, format_args!("grouping not allowed for {name}")));
        }
        Ok(Expr::Aggregation(Box::new(aggregation)))
    }

    fn label_replace(&mut self) -> Parsed<Expr> {
        self.count_term()?;
        self.expect("(")?;
        let inner = self.expression(0)?;
        let mut argument = || self.expect(",").and_then(|()| self.string());
        let destination = argument()?;
        let template = argument()?;
        let source = argument()?;
        self.expect(",")?;
        let at = self.at();
        let regex = self.compiled(GoRegex::new_anchored)?;
        // Count the memory twice, because a replacement that refers to groups compiles the regular expression a second
        // time.
        self.count_regex(2 * regex.compiled.memory_bytes())?;
        let replacement = regex
            .compiled
            .replacement(&template)
            .map_err(|error| self.error(at, error))?;
        self.expect(")")?;
        let arguments = [destination, template, source, regex.source];
        Ok(Expr::LabelReplace(Box::new(LabelReplace {
            inner,
            arguments,
            replacement,
        })))
    }

    fn range_aggregation(&mut self, at: usize, name: &'static str, op: RangeOp) -> Parsed<Expr> {
        let number = self.ranges;
        self.ranges += 1;
        within(self.ranges, MAX_RANGES, "range aggregations")?;
        self.expect("(")?;
        let mut quantile = None;
        if op == RangeOp::Quantile {
            quantile = Some(self.number("the quantile, such as 0.99")?);
            self.expect(",")?;
        }
        let mut open = std::iter::from_fn(|| self.take_any(&["("])).count();
        let matchers = self.selector()?;
        let mut stages = self.stages()?;
        let mut unwrap = self.unwrap_stage()?;
        while open > 0 && self.takes(")") {
            open -= 1;
        }
        let (range_ms, offset_ns) = self.range_and_offset()?;
        if stages.is_empty() && unwrap.is_none() {
            (stages, unwrap) = (self.stages()?, self.unwrap_stage()?);
        }
        (0..=open).try_for_each(|_| self.expect(")"))?;
        let grouping = self.grouping()?;
        if grouping.is_some() && (op.is_additive() || matches!(op, RangeOp::Absent | RangeOp::RateCounter)) {
            let message = format!("grouping not allowed for {name} aggregation; put sum by (…) around it");
            return Err(self.error(at, message));
        }
        let counts = op == RangeOp::Count || op.counts_bytes();
        if !matches!(op, RangeOp::Rate | RangeOp::Absent) && counts == unwrap.is_some() {
            let how = if counts { "with" } else { "without" };
            return Err(self.error(at, format_args!("invalid aggregation {name} {how} unwrap")));
        }
        let selection = Selection { matchers, stages };
        let range = Range {
            number,
            name,
            op,
            quantile,
            selection,
            unwrap,
            range_ms,
            offset_ns,
            grouping,
        };
        Ok(Expr::Range(Arc::new(range)))
    }

    fn range_and_offset(&mut self) -> Parsed<(i64, i64)> {
        let Token::RangeMs(range_ms) = *self.peek() else {
            return Err(self.unexpected("a stage, or a range such as [5m]"));
        };
        self.advance();
        if !self.takes("offset") {
            return Ok((range_ms, 0));
        }
        let offset_ns = self.quantity("a duration", |quantity| match quantity {
            Quantity::DurationNs(offset_ns) => Some(offset_ns),
            _ => None,
        });
        Ok((range_ms, offset_ns?))
    }
}
