//! Aggregations, and what is known about each.

use super::{Expr, Span, ValueType};

/// What an aggregation does with each group.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
#[allow(missing_docs, reason = "each is named as PromQL names it")]
pub enum AggregateOp {
    Sum,
    Avg,
    Count,
    Min,
    Max,
    Group,
    Stddev,
    Stdvar,
    Topk,
    Bottomk,
    CountValues,
    Quantile,
    Limitk,
    LimitRatio,
}

/// What is known about an aggregation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AggregateSpec {
    /// The name in PromQL.
    pub name: &'static str,
    /// The type of the parameter before the vector, if there is one.
    pub param_type: Option<ValueType>,
    /// Whether Prometheus hides the aggregation behind a feature flag.
    pub experimental: bool,
    /// How the aggregation needs to receive the series of a group.
    pub input: GroupInput,
}

/// How an aggregation needs to receive the series of a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GroupInput {
    /// The series may come one by one in any order, and only the labels of the group are needed. Results from several
    /// shards can be merged.
    AnyOrder,
    /// The series must come in label order, because the last bits of the result depend on it. Results from several
    /// shards can be merged.
    InOrder,
    /// The aggregation needs all series at once, in the order of their labels.
    Whole,
}

impl AggregateOp {
    /// Every operator.
    pub const ALL: [AggregateOp; 14] = [
        AggregateOp::Sum,
        AggregateOp::Avg,
        AggregateOp::Count,
        AggregateOp::Min,
        AggregateOp::Max,
        AggregateOp::Group,
        AggregateOp::Stddev,
        AggregateOp::Stdvar,
        AggregateOp::Topk,
        AggregateOp::Bottomk,
        AggregateOp::CountValues,
        AggregateOp::Quantile,
        AggregateOp::Limitk,
        AggregateOp::LimitRatio,
    ];

    /// Returns what is known about the aggregation.
    #[inline]
    pub const fn spec(self) -> AggregateSpec {
        use GroupInput::{AnyOrder, InOrder, Whole};
        const SCALAR: Option<ValueType> = Some(ValueType::Scalar);
        const STRING: Option<ValueType> = Some(ValueType::String);
        match self {
            AggregateOp::Sum => stable("sum", None, InOrder),
            AggregateOp::Avg => stable("avg", None, InOrder),
            AggregateOp::Count => stable("count", None, AnyOrder),
            AggregateOp::Min => stable("min", None, AnyOrder),
            AggregateOp::Max => stable("max", None, AnyOrder),
            AggregateOp::Group => stable("group", None, AnyOrder),
            AggregateOp::Stddev => stable("stddev", None, Whole),
            AggregateOp::Stdvar => stable("stdvar", None, Whole),
            AggregateOp::Topk => stable("topk", SCALAR, Whole),
            AggregateOp::Bottomk => stable("bottomk", SCALAR, Whole),
            AggregateOp::CountValues => stable("count_values", STRING, Whole),
            AggregateOp::Quantile => stable("quantile", SCALAR, Whole),
            AggregateOp::Limitk => experimental("limitk", SCALAR, Whole),
            AggregateOp::LimitRatio => experimental("limit_ratio", SCALAR, Whole),
        }
    }

    /// The name in PromQL.
    pub const fn as_str(self) -> &'static str {
        self.spec().name
    }

    /// The type of the parameter before the vector, if there is one.
    pub const fn param_type(self) -> Option<ValueType> {
        self.spec().param_type
    }
}

const fn stable(name: &'static str, param_type: Option<ValueType>, input: GroupInput) -> AggregateSpec {
    AggregateSpec {
        name,
        param_type,
        experimental: false,
        input,
    }
}

const fn experimental(name: &'static str, param_type: Option<ValueType>, input: GroupInput) -> AggregateSpec {
    AggregateSpec {
        name,
        param_type,
        experimental: true,
        input,
    }
}

/// Which labels make a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Grouping {
    /// `by (…)`. An aggregation without a clause is `By` with an empty list.
    By(Vec<String>),
    /// `without (…)`.
    Without(Vec<String>),
}

/// `op by (labels) (param, expr)`.
#[derive(Clone, PartialEq, Debug)]
pub struct AggregateExpr {
    /// The operator.
    pub op: AggregateOp,
    /// The vector that is aggregated.
    pub expr: Expr,
    /// `k`, the quantile, the ratio or the label: see [`AggregateOp::param_type`].
    pub param: Option<Expr>,
    /// Which labels make a group.
    pub grouping: Grouping,
    /// Where it was written.
    pub span: Span,
}
