//! The PromQL syntax tree.
//!
//! Every node records its byte range in the query, so that errors and annotations can point at it.
//!
//! The parser limits the nesting of parentheses, calls and brackets (see `parse::MAX_NESTING`). But a chain `a + a + …`
//! is a left-deep tree, whose height grows with the length of the query. Dropping, cloning, comparing and printing walk
//! such a chain without recursion. Any other walker that recurses into `BinaryExpr::lhs` must first refuse trees whose
//! [`Expr::height`] is more than its stack allows.

mod aggregate;
mod binary;
pub mod functions;

use quorate_series::Matcher;

pub use aggregate::{AggregateExpr, AggregateOp, AggregateSpec, GroupInput, Grouping};
pub use binary::{BinaryExpr, BinaryOp, Cardinality, VectorMatching};

use functions::{FunctionSpec, SelectorUse};

/// A half-open range of bytes in the query text.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Hash)]
pub struct Span {
    /// First byte.
    pub start: u32,
    /// One past the last byte.
    pub end: u32,
}

impl Span {
    /// A span from `start` up to, not including, `end`.
    pub fn new(start: u32, end: u32) -> Span {
        Span { start, end }
    }

    /// Returns the smallest span that covers both `self` and `other`.
    pub fn to(self, other: Span) -> Span {
        Span {
            start: self.start.min(other.start),
            end: self.end.max(other.end),
        }
    }

    /// Returns the line and the column at which the span starts in `query`. As in Prometheus, both are counted from 1,
    /// and the column is in bytes.
    pub fn line_column(self, query: &str) -> (usize, usize) {
        let at = (self.start as usize).min(query.len());
        let before = &query.as_bytes()[..at];
        let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
        let line_start = before
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |position| position + 1);
        (line, at - line_start + 1)
    }
}

/// What an expression evaluates to.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum ValueType {
    /// One float.
    Scalar,
    /// One string.
    String,
    /// At most one sample for each series, all at the evaluation time.
    Vector,
    /// Many samples for each series.
    Matrix,
}

impl ValueType {
    /// The type's name in Prometheus's documentation and error texts.
    pub fn documented(self) -> &'static str {
        match self {
            ValueType::Scalar => "scalar",
            ValueType::String => "string",
            ValueType::Vector => "instant vector",
            ValueType::Matrix => "range vector",
        }
    }

    /// The type's name in the HTTP API (`resultType`).
    pub fn api_name(self) -> &'static str {
        match self {
            ValueType::Scalar => "scalar",
            ValueType::String => "string",
            ValueType::Vector => "vector",
            ValueType::Matrix => "matrix",
        }
    }
}

/// A PromQL expression.
#[derive(Clone, PartialEq, Debug)]
pub enum Expr {
    /// `1.5`, `0x1f`, `Inf`, `1h30m`.
    Number(NumberLiteral),
    /// `"text"`.
    String(StringLiteral),
    /// `metric{label="value"} offset 5m @ end()`.
    VectorSelector(Box<VectorSelector>),
    /// `metric[5m]`.
    MatrixSelector(Box<MatrixSelector>),
    /// `expr[1h:5m]`.
    Subquery(Box<Subquery>),
    /// `sum by (job) (expr)`.
    Aggregate(Box<AggregateExpr>),
    /// `rate(metric[5m])`.
    Call(Box<Call>),
    /// `lhs + on (job) rhs`.
    Binary(Box<BinaryExpr>),
    /// `-expr`.
    Unary(Box<UnaryExpr>),
    /// `(expr)`.
    Paren(Box<ParenExpr>),
}

/// A number in the query.
#[derive(Clone, Debug)]
pub struct NumberLiteral {
    /// The value, in seconds if it was written as a duration.
    pub value: f64,
    /// Whether the number was written as a duration (`1h`), and so prints as one.
    pub is_duration: bool,
    /// Where it was written.
    pub span: Span,
}

impl PartialEq for NumberLiteral {
    /// Compares bitwise, so that a tree that holds NaN equals itself.
    fn eq(&self, other: &Self) -> bool {
        self.value.to_bits() == other.value.to_bits()
            && self.is_duration == other.is_duration
            && self.span == other.span
    }
}

/// A string in the query, unquoted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StringLiteral {
    /// The bytes of the string. An escape such as `"\xff"` makes them invalid UTF-8.
    pub value: Vec<u8>,
    /// Where it was written, with its quotes.
    pub span: Span,
}

impl StringLiteral {
    /// The string as text, or nothing if it isn't UTF-8.
    pub fn as_str(&self) -> Option<&str> {
        std::str::from_utf8(&self.value).ok()
    }
}

/// A length of time in a range, a subquery step or an offset.
#[derive(Clone, PartialEq, Debug)]
pub enum DurationValue {
    /// Known when parsed, in milliseconds. Ranges and steps are above zero, offsets may be negative.
    Millis(i64),
    /// A duration that depends on the evaluation (`step()`, `range()`), or that was written as arithmetic. See
    /// [`DurationExpr::resolve_ms`].
    Expr(Box<DurationExpr>),
}

/// Arithmetic over durations, `[step() + 1m]`.
#[derive(Clone, PartialEq, Debug)]
pub enum DurationExpr {
    /// A number of seconds.
    Number(NumberLiteral),
    /// `step()`.
    Step(Span),
    /// `range()`: the end of the query minus its start.
    Range(Span),
    /// `-duration` or `+duration`; `negative` says which.
    Unary {
        /// Whether the sign is a minus.
        negative: bool,
        /// The operand of the sign.
        expr: Box<DurationExpr>,
        /// The position of the sign and its operand.
        span: Span,
    },
    /// `lhs op rhs`.
    Binary {
        /// The operator.
        op: DurationOp,
        /// Left operand.
        lhs: Box<DurationExpr>,
        /// Right operand.
        rhs: Box<DurationExpr>,
    },
    /// `min_of(lhs, rhs)`.
    MinOf {
        /// First argument.
        lhs: Box<DurationExpr>,
        /// Second argument.
        rhs: Box<DurationExpr>,
        /// The whole call.
        span: Span,
    },
    /// `max_of(lhs, rhs)`.
    MaxOf {
        /// First argument.
        lhs: Box<DurationExpr>,
        /// Second argument.
        rhs: Box<DurationExpr>,
        /// The whole call.
        span: Span,
    },
    /// `(expr)`.
    Paren {
        /// What the parentheses hold.
        expr: Box<DurationExpr>,
        /// The position, including the parentheses.
        span: Span,
    },
}

/// The operators of [`DurationExpr::Binary`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum DurationOp {
    /// `+`
    Add,
    /// `-`
    Sub,
    /// `*`
    Mul,
    /// `/`
    Div,
    /// `%`
    Mod,
    /// `^`
    Pow,
}

impl DurationOp {
    /// The operator as it is written.
    pub fn as_str(self) -> &'static str {
        match self {
            DurationOp::Add => "+",
            DurationOp::Sub => "-",
            DurationOp::Mul => "*",
            DurationOp::Div => "/",
            DurationOp::Mod => "%",
            DurationOp::Pow => "^",
        }
    }
}

/// The `@` modifier.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum At {
    /// `@ 1609746000`. The query gives the time in seconds, and the field holds it in milliseconds.
    Timestamp(i64),
    /// `@ start()`.
    Start,
    /// `@ end()`.
    End,
}

/// Selects series and, for each, its latest sample.
#[derive(Clone, PartialEq, Debug)]
pub struct VectorSelector {
    /// The metric name, if it was written before the braces. `matchers` also has a matcher for it.
    pub name: Option<String>,
    /// All matchers. If `name` is set, its matcher on `__name__` comes last.
    pub matchers: Vec<Matcher>,
    /// The `offset`, which is how far to look into the past. `None` if it isn't written.
    pub offset: Option<DurationValue>,
    /// The time that replaces the evaluation time.
    pub at: Option<At>,
    /// The modifier `anchored` or `smoothed`, if one is written.
    pub boundary: Option<Boundary>,
    /// Where it was written, modifiers included.
    pub span: Span,
}

/// The modifiers that define the values at the bounds of a range, where there usually is no sample.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Boundary {
    /// `anchored`: the last sample before the range is used as the value at its start.
    Anchored,
    /// `smoothed`: values are interpolated between the samples on both sides of a bound.
    Smoothed,
}

impl Boundary {
    /// The modifier as it is written.
    pub fn as_str(self) -> &'static str {
        match self {
            Boundary::Anchored => "anchored",
            Boundary::Smoothed => "smoothed",
        }
    }
}

/// Selects series and, for each, the samples of a range.
#[derive(Clone, PartialEq, Debug)]
pub struct MatrixSelector {
    /// The series, with `offset` and `@`.
    pub selector: VectorSelector,
    /// The length of the range.
    pub range: DurationValue,
    /// Where it was written, modifiers included.
    pub span: Span,
}

/// An instant vector evaluated at the steps of a range.
#[derive(Clone, PartialEq, Debug)]
pub struct Subquery {
    /// What is evaluated.
    pub expr: Expr,
    /// The length of the range.
    pub range: DurationValue,
    /// The distance between the subquery's steps. `None` means the engine's default.
    pub step: Option<DurationValue>,
    /// The `offset`, which is how far to look into the past. `None` if it isn't written.
    pub offset: Option<DurationValue>,
    /// The time that replaces the evaluation time.
    pub at: Option<At>,
    /// Where it was written, modifiers included.
    pub span: Span,
}

/// A call of a function. The number and the types of its arguments have been checked.
#[derive(Clone, PartialEq, Debug)]
pub struct Call {
    /// The function.
    pub func: &'static FunctionSpec,
    /// The arguments in order.
    pub args: Vec<Expr>,
    /// Where it was written.
    pub span: Span,
}

/// The operators before an expression.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum UnaryOp {
    /// `+`, which changes nothing.
    Plus,
    /// `-`, which drops the metric name.
    Minus,
}

/// `-expr`.
#[derive(Clone, PartialEq, Debug)]
pub struct UnaryExpr {
    /// The operator.
    pub op: UnaryOp,
    /// The operand.
    pub expr: Expr,
    /// The operator and its operand.
    pub span: Span,
}

/// `(expr)`.
#[derive(Clone, PartialEq, Debug)]
pub struct ParenExpr {
    /// What the parentheses hold.
    pub expr: Expr,
    /// The position, including the parentheses.
    pub span: Span,
}

impl Expr {
    /// Where the expression was written.
    pub fn span(&self) -> Span {
        match self {
            Expr::Number(node) => node.span,
            Expr::String(node) => node.span,
            Expr::VectorSelector(node) => node.span,
            Expr::MatrixSelector(node) => node.span,
            Expr::Subquery(node) => node.span,
            Expr::Aggregate(node) => node.span,
            Expr::Call(node) => node.span,
            Expr::Binary(node) => node.span(),
            Expr::Unary(node) => node.span,
            Expr::Paren(node) => node.span,
        }
    }

    /// First byte of the expression, found without recursion.
    fn start(&self) -> u32 {
        let mut expr = self;
        while let Expr::Binary(node) = expr {
            expr = &node.lhs;
        }
        expr.span().start
    }

    /// What the expression evaluates to.
    pub fn value_type(&self) -> ValueType {
        match self {
            Expr::Number(_) => ValueType::Scalar,
            Expr::String(_) => ValueType::String,
            Expr::VectorSelector(_) | Expr::Aggregate(_) => ValueType::Vector,
            Expr::MatrixSelector(_) | Expr::Subquery(_) => ValueType::Matrix,
            Expr::Call(node) => node.func.return_type,
            Expr::Binary(_) => self.binary_type(),
            Expr::Unary(node) => node.expr.value_type(),
            Expr::Paren(node) => node.expr.value_type(),
        }
    }

    /// Returns the type of a binary expression. A chain of operators is a scalar only if every operand is.
    fn binary_type(&self) -> ValueType {
        let mut expr = self;
        while let Expr::Binary(node) = expr {
            if node.rhs.value_type() != ValueType::Scalar {
                return ValueType::Vector;
            }
            expr = &node.lhs;
        }
        match expr.value_type() {
            ValueType::Scalar => ValueType::Scalar,
            _ => ValueType::Vector,
        }
    }

    /// The operands, from left to right.
    pub fn children(&self) -> Vec<&Expr> {
        match self {
            Expr::Number(_) | Expr::String(_) | Expr::VectorSelector(_) | Expr::MatrixSelector(_) => {
                Vec::new()
            }
            Expr::Subquery(node) => vec![&node.expr],
            Expr::Aggregate(node) => node.param.iter().chain([&node.expr]).collect(),
            Expr::Call(node) => node.args.iter().collect(),
            Expr::Binary(node) => vec![&node.lhs, &node.rhs],
            Expr::Unary(node) => vec![&node.expr],
            Expr::Paren(node) => vec![&node.expr],
        }
    }

    /// Returns mutable references to the operands, from left to right.
    pub fn children_mut(&mut self) -> Vec<&mut Expr> {
        match self {
            Expr::Number(_) | Expr::String(_) | Expr::VectorSelector(_) | Expr::MatrixSelector(_) => {
                Vec::new()
            }
            Expr::Subquery(node) => vec![&mut node.expr],
            Expr::Aggregate(node) => node.param.iter_mut().chain([&mut node.expr]).collect(),
            Expr::Call(node) => node.args.iter_mut().collect(),
            Expr::Binary(node) => vec![&mut node.lhs, &mut node.rhs],
            Expr::Unary(node) => vec![&mut node.expr],
            Expr::Paren(node) => vec![&mut node.expr],
        }
    }

    /// Whether the expression calls a function for which `is` returns true.
    pub fn calls(&self, is: fn(&FunctionSpec) -> bool) -> bool {
        self.descendants()
            .any(|expr| matches!(expr, Expr::Call(call) if is(call.func)))
    }

    /// Returns the expression and all its subexpressions, parents first, without recursion.
    pub fn descendants(&self) -> impl Iterator<Item = &Expr> {
        let mut left = vec![self];
        std::iter::from_fn(move || {
            let next = left.pop()?;
            left.extend(next.children().into_iter().rev());
            Some(next)
        })
    }

    /// Returns every selector that is written in the expression. An evaluation may read more series than these select:
    /// see [`Expr::reads`].
    pub fn selectors(&self) -> impl Iterator<Item = &VectorSelector> {
        self.descendants().filter_map(|expr| match expr {
            Expr::VectorSelector(selector) => Some(selector.as_ref()),
            Expr::MatrixSelector(matrix) => Some(&matrix.selector),
            _ => None,
        })
    }

    /// Returns sets of matchers that cover everything an evaluation may read: each series that it reads passes all
    /// matchers of at least one set. An empty set stands for any series. That is needed because `info` looks up series
    /// that no selector names.
    pub fn reads(&self) -> Vec<&[Matcher]> {
        let looks_up = |expr: &Expr| matches!(expr, Expr::Call(call) if call.func.facts.selectors == SelectorUse::LookUp);
        if self.descendants().any(looks_up) {
            return vec![&[]];
        }
        self.selectors()
            .map(|selector| selector.matchers.as_slice())
            .collect()
    }

    /// Returns the number of levels of the tree, without recursion. Code that walks the tree recursively must check the
    /// height first.
    pub fn height(&self) -> usize {
        let mut highest = 0;
        let mut open = vec![(self, 1)];
        while let Some((expr, level)) = open.pop() {
            highest = highest.max(level);
            open.extend(expr.children().into_iter().map(|child| (child, level + 1)));
        }
        highest
    }

    /// Returns the expression without any enclosing parentheses.
    pub fn without_parens(&self) -> &Expr {
        let mut expr = self;
        while let Expr::Paren(node) = expr {
            expr = &node.expr;
        }
        expr
    }
}

#[cfg(test)]
mod tests {
    use crate::parse;

    #[test]
    fn selectors_are_found_where_they_are_written() {
        let expr =
            parse("sum(rate(a[5m])) / on (x) topk(scalar(b), max_over_time(c[1h:1m])) + info(d, {e=\"1\"})");
        let expr = expr.unwrap();
        let found: Vec<String> = expr.selectors().map(ToString::to_string).collect();
        assert_eq!(found, ["a", "b", "c", "d", "{e=\"1\"}"]);
    }

    #[test]
    fn what_looks_up_series_may_read_any() {
        let reads = |query: &str| {
            let expr = parse(query).unwrap();
            let reads = expr.reads();
            reads.iter().map(|matchers| matchers.len()).collect::<Vec<_>>()
        };
        assert_eq!(reads("a{b=\"1\"} - rate(c[5m])"), [2, 1]);
        assert_eq!(reads("a + abs(info(b, {c=\"1\"}))"), [0]);
        assert_eq!(reads("time()"), [0; 0]);
    }
}
