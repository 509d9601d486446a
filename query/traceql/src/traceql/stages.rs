//! Checks the parts of a query outside of braces: operators on span sets, pipelines and hints.

use quorate_attribute::Comparison;

use super::conditions::{Checker, Type, arithmetic, comparison, mirrored};
use super::lexer::Token;
use super::parser::{Node, Parsed, Shape};
use crate::error::{Position, QueryError, excerpt, within};
use crate::limits::MAX_COMPUTED_ATTRIBUTES;
use crate::program::{Aggregate, Condition, Expression, Form, Label, Program, Relation, Stage};

const STAGE: &str = "a span set in braces such as { status = error }, by(…), select(…), coalesce() or a comparison such as count() > 1";

pub(super) fn check(query: &str, parsed: &Parsed<'_>) -> Result<Program, QueryError> {
    if let Some((name, offset)) = parsed.metrics_function {
        return Err(QueryError::Unsupported {
            at: Position::of(query, offset),
            feature: format!("the metrics function {name}() in a search"),
            advice: "send the query to /tempo/api/metrics/query_range",
        });
    }
    let mut stages = Stages::new(query);
    let stage = stages.stage(&parsed.root)?;
    parsed.hints.iter().try_for_each(|hint| stages.hint(hint))?;
    let shown = stages.checker.shown;
    Ok(Program { stage, shown })
}

fn structural(symbol: &str) -> Option<(Relation, Form)> {
    let (form, symbol) = match symbol.split_at_checked(1)? {
        ("!", rest) => (Form::Negated, rest),
        ("&", rest) => (Form::Union, rest),
        _ => (Form::Plain, symbol),
    };
    let relation = match symbol {
        ">>" => Relation::Descendant,
        "<<" => Relation::Ancestor,
        ">" => Relation::Child,
        "<" => Relation::Parent,
        "~" => Relation::Sibling,
        _ => return None,
    };
    Some((relation, form))
}

/// Whether the node is a number that depends on an aggregate. Next to such a node, `>` and `<` are comparisons.
/// Otherwise they are structural operators.
fn has_aggregate(node: &Node<'_>) -> bool {
    match &node.shape {
        Shape::Call(name, _) => matches!(*name, "count" | "min" | "max" | "sum" | "avg"),
        Shape::Unary(_, operand) => has_aggregate(operand),
        Shape::Binary(left, symbol, right) => {
            arithmetic(symbol).is_some() && (has_aggregate(left) || has_aggregate(right))
        }
        Shape::Chain("|", stages) => stages.last().is_some_and(has_aggregate),
        _ => false,
    }
}

pub(super) struct Stages<'a> {
    pub(super) checker: Checker<'a>,
    labels: usize,
}

impl<'a> Stages<'a> {
    pub(super) fn new(query: &'a str) -> Stages<'a> {
        let checker = Checker::new(query);
        Stages { checker, labels: 0 }
    }

    pub(super) fn hint(&self, hint: &Node<'_>) -> Result<(), QueryError> {
        let Shape::Binary(name, "=", value) = &hint.shape else {
            return Err(self.checker.misplaced(hint, "a hint such as most_recent=true"));
        };
        match (&name.shape, &value.shape) {
            // The hint is ignored, because a search always returns the newest traces. That satisfies both values:
            // `true` asks for the newest traces, and `false` allows any traces.
            (Shape::Leaf(Token::Word("most_recent")), Shape::Leaf(Token::Word("true" | "false"))) => Ok(()),
            (Shape::Leaf(Token::Word("most_recent")), _) => {
                Err(self.checker.mistyped(value, "true or false"))
            }
            (Shape::Leaf(Token::Word(word)), _) => {
                let feature = format!("the hint {}", excerpt(word));
                Err(self.checker.unsupported(name, &feature, "remove it"))
            }
            _ => Err(self.checker.misplaced(name, "the name of a hint")),
        }
    }

    pub(super) fn stage(&mut self, node: &Node<'_>) -> Result<Stage, QueryError> {
        match &node.shape {
            Shape::Braces(None) => Ok(Stage::Spans(Condition::constant(true))),
            Shape::Braces(Some(condition)) => Ok(Stage::Spans(self.checker.condition(condition)?)),
            Shape::Chain(symbol, operands) => {
                let stages = operands.iter().map(|operand| self.stage(operand));
                let stages = stages.collect::<Result<_, _>>()?;
                Ok(match *symbol {
                    "|" => Stage::Pipeline(stages),
                    "&&" => Stage::All(stages),
                    _ => Stage::Any(stages),
                })
            }
            Shape::Binary(left, symbol, right) => match (comparison(symbol), structural(symbol)) {
                (Some(comparison), _) if has_aggregate(left) => self.having(left, comparison, right),
                (Some(comparison), _) if has_aggregate(right) => {
                    self.having(right, mirrored(comparison), left)
                }
                (_, Some((relation, form))) => {
                    let left = self.stage(left)?;
                    let right = self.stage(right)?;
                    Ok(Stage::Structural(Box::new(left), relation, form, Box::new(right)))
                }
                _ => Err(self.checker.misplaced(node, STAGE)),
            },
            Shape::Call(name, arguments) => self.call(node, name, arguments),
            Shape::Leaf(_) | Shape::Unary(..) => Err(self.checker.misplaced(node, STAGE)),
        }
    }

    fn call(&mut self, node: &Node<'_>, name: &str, arguments: &[Node<'_>]) -> Result<Stage, QueryError> {
        match (name, arguments) {
            ("coalesce", []) => Ok(Stage::Coalesce),
            ("select", [_, ..]) => {
                for argument in arguments {
                    self.checker.property(argument)?;
                }
                Ok(Stage::Pipeline(Vec::new()))
            }
            ("by", [argument]) => {
                let (expression, found) = self.checker.expression(argument)?;
                let expression = self.depending_on_span(argument, expression)?;
                Ok(Stage::By(self.label(node, found)?, expression))
            }
            ("by", _) => Err(self
                .checker
                .misplaced(node, "one expression, as in by(.a) | by(.b)")),
            _ => Err(self.checker.misplaced(node, STAGE)),
        }
    }

    fn having(
        &mut self,
        call: &Node<'_>,
        comparison: Comparison,
        bound: &Node<'_>,
    ) -> Result<Stage, QueryError> {
        let advice = "compare one aggregate with a constant, as in { } | count() > 1";
        let (name, arguments) = match &call.shape {
            Shape::Call(name, arguments) => (*name, &arguments[..]),
            Shape::Chain(..) => return Err(self.checker.unsupported(call, "a pipeline as a number", advice)),
            _ => return Err(self.checker.unsupported(call, "arithmetic on aggregates", advice)),
        };
        if has_aggregate(bound) {
            return Err(self
                .checker
                .unsupported(bound, "a comparison of two aggregates", advice));
        }
        let (aggregate, found) = match (name, arguments) {
            ("count", []) => (Aggregate::Count, Type::Number),
            ("count", _) => return Err(self.checker.misplaced(call, "count() without arguments")),
            (_, [argument]) => {
                let (expression, found) = self.checker.of_type(argument, Type::Number)?;
                let expression = self.depending_on_span(argument, expression)?;
                let aggregate = match name {
                    "min" => Aggregate::Min(expression),
                    "max" => Aggregate::Max(expression),
                    "sum" => Aggregate::Sum(expression),
                    _ => Aggregate::Avg(expression),
                };
                (aggregate, found)
            }
            _ => return Err(self.checker.misplaced(call, "one argument, as in avg(duration)")),
        };
        let (Expression::Constant(value), _) = self.checker.of_type(bound, Type::Number)? else {
            return Err(self.checker.mistyped(bound, "a constant"));
        };
        Ok(Stage::Having(
            self.label(call, found)?,
            aggregate,
            comparison,
            value,
        ))
    }

    fn depending_on_span(&self, node: &Node<'_>, expression: Expression) -> Result<Expression, QueryError> {
        match expression {
            Expression::Constant(_) => Err(self.checker.mistyped(node, "an attribute or an intrinsic")),
            expression => Ok(expression),
        }
    }

    fn label(&mut self, call: &Node<'_>, found: Type) -> Result<Label, QueryError> {
        self.labels += 1;
        within(self.labels, MAX_COMPUTED_ATTRIBUTES, "groupings and aggregates")?;
        Ok(Label {
            key: self.checker.query[call.location.clone()].into(),
            is_duration: found == Type::Duration,
        })
    }
}
