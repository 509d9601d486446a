//! Checks the types of the conditions within braces, and evaluates their constant parts.

use quorate_attribute::{Comparison, Test, Text, Value};
use quorate_series::GoRegex;
use quorate_span::{Field, Kind, SpanId, Status, TraceId};

use super::lexer::Token;
use super::parser::{Node, Shape};
use crate::error::{Position, QueryError, excerpt, within};
use crate::join::joined;
use crate::limits::{MAX_REGEX_BYTES, MAX_REGEXES};
use crate::program::{Arithmetic, Condition, Expression};
use crate::property::{Derived, Property};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Type {
    /// The type depends on the span.
    Attribute,
    Bool,
    Number,
    Duration,
    Text,
    Status,
    Kind,
}

impl Type {
    fn of(property: &Property) -> Type {
        match property {
            Property::Stored(fields) => match fields[..] {
                [Field::Duration] => Type::Duration,
                [Field::Status] => Type::Status,
                [Field::Kind] => Type::Kind,
                [Field::Attribute(..) | Field::Service, ..] => Type::Attribute,
                _ => Type::Text,
            },
            Property::Derived(Derived::RootName | Derived::RootService) => Type::Text,
            Property::Derived(Derived::TraceDuration | Derived::EventTimeSinceStart) => Type::Duration,
            Property::Derived(_) => Type::Number,
        }
    }

    fn compares_with(self, other: Type) -> bool {
        match (self, other) {
            (Type::Status | Type::Kind, _) | (_, Type::Status | Type::Kind) => self == other,
            (Type::Attribute, _) | (_, Type::Attribute) => true,
            (Type::Number | Type::Duration, Type::Number | Type::Duration) => true,
            _ => self == other,
        }
    }

    fn description(self) -> &'static str {
        match self {
            Type::Attribute => "a string in quotes, a number or a boolean",
            Type::Bool => "a condition or a boolean",
            Type::Number => "a number",
            Type::Duration => "a duration such as 100ms",
            Type::Text => "a string in quotes",
            Type::Status => "error, ok or unset, without quotes",
            Type::Kind => "server, client, producer, consumer, internal or unspecified, without quotes",
        }
    }
}

type Typed = (Expression, Type);

pub(super) fn comparison(symbol: &str) -> Option<Comparison> {
    Some(match symbol {
        "=" => Comparison::Equal,
        "!=" => Comparison::NotEqual,
        "<" => Comparison::Less,
        "<=" => Comparison::LessOrEqual,
        ">" => Comparison::Greater,
        ">=" => Comparison::GreaterOrEqual,
        _ => return None,
    })
}

/// Returns the comparison that has the same meaning when the operands are swapped.
pub(super) fn mirrored(comparison: Comparison) -> Comparison {
    match comparison {
        Comparison::Less => Comparison::Greater,
        Comparison::LessOrEqual => Comparison::GreaterOrEqual,
        Comparison::Greater => Comparison::Less,
        Comparison::GreaterOrEqual => Comparison::LessOrEqual,
        symmetric => symmetric,
    }
}

pub(super) fn arithmetic(symbol: &str) -> Option<Arithmetic> {
    Some(match symbol {
        "+" => Arithmetic::Add,
        "-" => Arithmetic::Subtract,
        "*" => Arithmetic::Multiply,
        "/" => Arithmetic::Divide,
        "%" => Arithmetic::Remainder,
        "^" => Arithmetic::Power,
        _ => return None,
    })
}

fn literal(token: &Token<'_>) -> Option<(Value, Type)> {
    Some(match *token {
        Token::Text(ref text) => (Value::Text(text.clone()), Type::Text),
        Token::Int(number) => (Value::Int(number), Type::Number),
        Token::Float(number) => (Value::Float(number), Type::Number),
        Token::DurationNs(duration_ns) => (Value::Int(duration_ns), Type::Duration),
        Token::Word("minInt") => (Value::Int(i64::MIN), Type::Number),
        Token::Word("maxInt") => (Value::Int(i64::MAX), Type::Number),
        Token::Word(word @ ("true" | "false")) => (Value::Bool(word == "true"), Type::Bool),
        Token::Word(word) if Status::from_name(word).is_some() => (word.into(), Type::Status),
        Token::Word(word) if Kind::from_name(word).is_some() => (word.into(), Type::Kind),
        _ => return None,
    })
}

fn is_nil(node: &Node<'_>) -> bool {
    matches!(node.shape, Shape::Leaf(Token::Word("nil")))
}

/// Builds the condition that a boolean expression equals `value`. An attribute is compared with `value` instead of
/// being negated, because it may be neither true nor false.
fn is(expression: Expression, value: bool) -> Condition {
    match expression {
        Expression::Condition(condition) if value => *condition,
        Expression::Condition(condition) => condition.negated(),
        other => Condition::test(other, Test::Compare(Comparison::Equal, value.into())),
    }
}

pub(super) struct Checker<'a> {
    pub(super) query: &'a str,
    /// The properties that the query has named so far, each with the key under which a result shows it.
    pub(super) shown: Vec<(Text, Property)>,
    regexes: usize,
    regex_bytes: usize,
}

impl<'a> Checker<'a> {
    pub(super) fn new(query: &'a str) -> Checker<'a> {
        Checker {
            query,
            shown: Vec::new(),
            regexes: 0,
            regex_bytes: 0,
        }
    }

    pub(super) fn misplaced(&self, node: &Node<'_>, expected: &str) -> QueryError {
        QueryError::Syntax {
            at: Position::of(self.query, node.location.start),
            expected: expected.to_owned(),
            found: excerpt(&self.query[node.location.clone()]),
        }
    }

    pub(super) fn mistyped(&self, node: &Node<'_>, expected: &str) -> QueryError {
        QueryError::Type {
            at: Position::of(self.query, node.location.start),
            expected: expected.to_owned(),
            found: excerpt(&self.query[node.location.clone()]),
        }
    }

    pub(super) fn unsupported(&self, node: &Node<'_>, feature: &str, advice: &'static str) -> QueryError {
        QueryError::Unsupported {
            at: Position::of(self.query, node.location.start),
            feature: feature.to_owned(),
            advice,
        }
    }

    pub(super) fn property(&mut self, node: &Node<'_>) -> Result<Property, QueryError> {
        let property = match &node.shape {
            Shape::Leaf(Token::Attribute(scope, key)) => Some(Property::attribute(*scope, key)),
            Shape::Leaf(Token::ParentAttribute | Token::Word("parent")) => {
                return Err(self.unsupported(node, "the scope `parent`", "write { parent } > { child }"));
            }
            Shape::Leaf(Token::Word(name)) => Property::intrinsic(name),
            _ => None,
        };
        let expected = "an intrinsic such as `name`, or an attribute such as `.key` or `span.key`";
        let property = property.ok_or_else(|| self.misplaced(node, expected))?;
        if let Some(key) = property.key()
            && self.shown.iter().all(|(_, shown)| *shown != property)
        {
            self.shown.push((key.into(), property.clone()));
        }
        Ok(property)
    }

    pub(super) fn condition(&mut self, node: &Node<'_>) -> Result<Condition, QueryError> {
        Ok(joined(self.operand(node)?))
    }

    /// Checks an operand of `&&` or `||`. Unlike `condition`, it doesn't apply `joined`, so that tests in several
    /// operands can still be tied to the same event or link.
    fn operand(&mut self, node: &Node<'_>) -> Result<Condition, QueryError> {
        let (expression, found) = self.unjoined(node)?;
        if !Type::Bool.compares_with(found) {
            return Err(self.mistyped(node, Type::Bool.description()));
        }
        Ok(is(expression, true))
    }

    pub(super) fn of_type(&mut self, node: &Node<'_>, wanted: Type) -> Result<Typed, QueryError> {
        let (expression, found) = self.expression(node)?;
        if !wanted.compares_with(found) {
            return Err(self.mistyped(node, wanted.description()));
        }
        Ok((expression, found))
    }

    pub(super) fn expression(&mut self, node: &Node<'_>) -> Result<Typed, QueryError> {
        Ok(match self.unjoined(node)? {
            (Expression::Condition(condition), found) => {
                (Expression::Condition(Box::new(joined(*condition))), found)
            }
            other => other,
        })
    }

    fn unjoined(&mut self, node: &Node<'_>) -> Result<Typed, QueryError> {
        let condition = match &node.shape {
            Shape::Leaf(token) => return self.leaf(node, token),
            Shape::Unary("!", operand) => is(self.of_type(operand, Type::Bool)?.0, false),
            Shape::Unary(_, operand) => {
                let zero = (Expression::Constant(Value::Int(0)), Type::Number);
                return self.calculation(zero, Arithmetic::Subtract, operand);
            }
            Shape::Chain(symbol @ ("&&" | "||"), operands) => {
                let conditions = operands.iter().map(|operand| self.operand(operand));
                let conditions = conditions.collect::<Result<_, _>>()?;
                match *symbol {
                    "&&" => Condition::All(conditions),
                    _ => Condition::Any(conditions),
                }
            }
            Shape::Binary(left, symbol @ ("=~" | "!~"), right) => self.regex(left, *symbol == "=~", right)?,
            Shape::Binary(left, symbol, right) => match (comparison(symbol), arithmetic(symbol)) {
                (Some(comparison), _) => self.compare(left, comparison, right)?,
                (_, Some(operation)) => {
                    let left = self.of_type(left, Type::Number)?;
                    return self.calculation(left, operation, right);
                }
                _ => return Err(self.misplaced(node, &format!("span sets on both sides of `{symbol}`"))),
            },
            Shape::Chain(..) => return Err(self.misplaced(node, "conditions joined by `&&` or `||`")),
            Shape::Braces(_) | Shape::Call(..) => return Err(self.misplaced(node, "an attribute or a value")),
        };
        Ok((Expression::Condition(Box::new(condition)), Type::Bool))
    }

    fn leaf(&mut self, node: &Node<'_>, token: &Token<'_>) -> Result<Typed, QueryError> {
        if is_nil(node) {
            return Err(self.mistyped(node, "a value (nil goes only with `=` and `!=`)"));
        }
        if let Some((value, found)) = literal(token) {
            return Ok((Expression::Constant(value), found));
        }
        if matches!(token, Token::Word(word) if *word != "parent" && Property::intrinsic(word).is_none()) {
            let expected = "a string in quotes, an intrinsic such as `name`, or an attribute such as `.key`";
            return Err(self.misplaced(node, expected));
        }
        let property = self.property(node)?;
        let found = Type::of(&property);
        Ok((Expression::Property(property), found))
    }

    fn calculation(
        &mut self,
        left: Typed,
        operation: Arithmetic,
        node: &Node<'_>,
    ) -> Result<Typed, QueryError> {
        let (left, left_type) = left;
        let (right, right_type) = self.of_type(node, Type::Number)?;
        let has_duration = left_type == Type::Duration || right_type == Type::Duration;
        let (operation, found) = match operation {
            _ if !has_duration => (operation, Type::Number),
            Arithmetic::Divide if right_type == Type::Duration => (Arithmetic::DivideAsFloats, Type::Number),
            Arithmetic::Divide => (Arithmetic::DivideAsFloats, Type::Duration),
            _ => (operation, Type::Duration),
        };
        let expression = match (&left, &right) {
            (Expression::Constant(left), Expression::Constant(right)) => {
                let value = operation.apply(left, right);
                Expression::Constant(value.ok_or_else(|| self.mistyped(node, "a divisor other than 0"))?)
            }
            _ => Expression::Arithmetic(Box::new(left), operation, Box::new(right)),
        };
        Ok((expression, found))
    }

    fn compare(
        &mut self,
        left: &Node<'_>,
        comparison: Comparison,
        right: &Node<'_>,
    ) -> Result<Condition, QueryError> {
        let is_equality = matches!(comparison, Comparison::Equal | Comparison::NotEqual);
        if is_equality && (is_nil(left) || is_nil(right)) {
            let other = if is_nil(left) { right } else { left };
            if is_nil(other) {
                return Ok(Condition::constant(false));
            }
            let exists = Condition::test(self.expression(other)?.0, Test::Exists);
            return Ok(match comparison {
                Comparison::Equal => exists.negated(),
                _ => exists,
            });
        }
        let (first, first_type) = self.expression(left)?;
        let (second, second_type) = self.of_type(right, first_type)?;
        for (node, found) in [(left, first_type), (right, second_type)] {
            if !is_equality && matches!(found, Type::Bool | Type::Status | Type::Kind) {
                return Err(self.mistyped(node, "a number, a duration or a string, which have an order"));
            }
        }
        let (subject, comparison, mut value, node) = match (first, second) {
            (subject, Expression::Constant(value)) => (subject, comparison, value, right),
            (Expression::Constant(value), subject) => (subject, mirrored(comparison), value, left),
            (first, second) => return Ok(Condition::Compare(first, comparison, second)),
        };
        if is_equality {
            value = with_leading_zeros(&subject, value).map_err(|expected| self.mistyped(node, expected))?;
        }
        Ok(Condition::test(subject, Test::Compare(comparison, value)))
    }

    fn regex(
        &mut self,
        left: &Node<'_>,
        must_match: bool,
        right: &Node<'_>,
    ) -> Result<Condition, QueryError> {
        let (subject, found) = self.expression(left)?;
        if !Type::Text.compares_with(found) {
            return Err(self.mistyped(left, "a string or an attribute before a regular expression"));
        }
        let Shape::Leaf(Token::Text(pattern)) = &right.shape else {
            return Err(self.mistyped(right, "a regular expression in quotes"));
        };
        self.regexes += 1;
        within(self.regexes, MAX_REGEXES, "regular expressions")?;
        let regex = GoRegex::new_anchored(pattern).map_err(|error| QueryError::Regex {
            at: Position::of(self.query, right.location.start),
            reason: error.to_string(),
        })?;
        self.regex_bytes += regex.memory_bytes();
        within(
            self.regex_bytes,
            MAX_REGEX_BYTES,
            "bytes of compiled regular expressions",
        )?;
        let test = if must_match {
            Test::Matches(regex)
        } else {
            Test::DoesNotMatch(regex)
        };
        Ok(Condition::test(subject, test))
    }
}

/// If `subject` is an id, pads `value` with leading zeros to the form in which the field stores it.
fn with_leading_zeros(subject: &Expression, value: Value) -> Result<Value, &'static str> {
    let (Expression::Property(Property::Stored(fields)), Value::Text(text)) = (subject, &value) else {
        return Ok(value);
    };
    let id = match fields[..] {
        [Field::TraceId | Field::LinkTraceId] => {
            let id = text.parse::<TraceId>();
            id.map_err(|_| "a trace id of 1 to 32 hexadecimal digits")?
                .to_string()
        }
        [Field::SpanId | Field::ParentId | Field::LinkSpanId] => {
            let id = text.parse::<SpanId>();
            id.map_err(|_| "a span id of 1 to 16 hexadecimal digits")?
                .to_string()
        }
        _ => return Ok(value),
    };
    Ok(Value::Text(id.into()))
}
