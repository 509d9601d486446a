//! The tree of a query. Regular expressions, patterns and templates in it are compiled.

use std::sync::Arc;

use memchr::memmem::Finder;
use quorate_promql::ast::BinaryOp;
use quorate_series::Matcher;
use quorate_series::regex::{Replacement, Search};
use quorate_sorting::Order as _;
use regex_syntax::hir::Hir;

use crate::template::Format;
use crate::text::ip::IpRange;
use crate::text::json::Step;
use crate::text::pattern::Pattern;
use crate::text::units::Unit;

/// The label that a line gets when a stage fails for it. Its value is the kind of error, such as `JSONParserErr`.
pub(crate) const ERROR: &str = "__error__";
/// The label that says why the stage has failed.
pub(crate) const ERROR_DETAILS: &str = "__error_details__";

/// Something compiled, with the string that it was compiled from.
#[derive(Debug, Clone)]
pub(crate) struct Written<T> {
    pub(crate) source: String,
    pub(crate) compiled: T,
}

/// A selector and its stages.
#[derive(Debug, Clone)]
pub(crate) struct Selection {
    pub(crate) matchers: Vec<Matcher>,
    pub(crate) stages: Vec<Stage>,
}

#[derive(Debug, Clone)]
pub(crate) enum Stage {
    TextFilter(TextFilter),
    Anywhere(Anywhere),
    LabelFilter(Condition),
    Parser(LabelParser),
    Unpack,
    Decolorize,
    LineFormat(Format),
    LabelFormat(Vec<(String, NewLabel)>),
    Drop(Vec<Choice>),
    Keep(Vec<Choice>),
}

impl Stage {
    pub(crate) fn changes_text(&self) -> bool {
        matches!(self, Stage::Unpack | Stage::Decolorize | Stage::LineFormat(_))
    }

    pub(crate) fn makes_labels(&self) -> bool {
        matches!(self, Stage::Parser(_) | Stage::Unpack | Stage::LabelFormat(_))
    }

    pub(crate) fn formats(&self) -> Vec<&Format> {
        match self {
            Stage::LineFormat(format) => vec![format],
            Stage::LabelFormat(labels) => labels.iter().filter_map(|(_, new)| new.format()).collect(),
            _ => Vec::new(),
        }
    }

    pub(crate) fn reads_text(&self) -> bool {
        matches!(
            self,
            Stage::TextFilter(_) | Stage::Parser(_) | Stage::Unpack | Stage::Decolorize
        ) || self.formats().into_iter().any(Format::reads_text)
    }
}

/// Moves comparisons with quantities to the front of the filters that follow a parser, unless the parser lists the
/// labels to extract.
///
/// Loki evaluates these comparisons while it parses. So `| json | __error__="" | took > 1s` also skips lines whose
/// `took` is not a duration.
pub(crate) fn compare_first(stages: &mut [Stage]) {
    let is_filter = |stage: &Stage| matches!(stage, Stage::LabelFilter(_) | Stage::TextFilter(_));
    for run in stages.chunk_by_mut(|_, next| is_filter(next)) {
        let is_in_order = match &run[0] {
            Stage::Parser(LabelParser::JsonPaths(_)) => true,
            Stage::Parser(LabelParser::Logfmt { keys, .. }) => !keys.is_empty(),
            first => !matches!(first, Stage::Parser(_) | Stage::Unpack),
        };
        if !is_in_order {
            run[1..].order_by_key(|stage| !matches!(stage, Stage::LabelFilter(Condition::Compare(..))));
        }
    }
}

/// A line filter. A line passes if any of the tests holds, or if none does and the filter is negated.
#[derive(Debug, Clone)]
pub(crate) struct TextFilter {
    pub(crate) operator: &'static str,
    pub(crate) tests: Vec<Written<TextTest>>,
}

impl TextFilter {
    pub(crate) fn is_negated(&self) -> bool {
        self.operator.starts_with('!')
    }
}

#[derive(Debug, Clone)]
pub(crate) enum TextTest {
    Contains(Arc<Finder<'static>>),
    Regex(Arc<(Search, Hir)>),
    Pattern(Pattern),
    Ip(IpRange),
}

/// The filter `|= anywhere("text")`. It searches for the text, ignoring case, in a line's stored text, its labels and
/// its structured metadata.
#[derive(Debug, Clone)]
pub(crate) struct Anywhere {
    pub(crate) is_negated: bool,
    pub(crate) text: String,
}

/// A label filter.
#[derive(Debug, Clone)]
pub(crate) enum Condition {
    Text(Matcher),
    Compare(String, BinaryOp, Quantity),
    Ip {
        name: String,
        is_negated: bool,
        range: Written<IpRange>,
    },
    And(Box<[Condition; 2]>),
    Or(Box<[Condition; 2]>),
}

impl Condition {
    /// Appends the names of the labels that the condition reads.
    pub(crate) fn add_names<'a>(&'a self, names: &mut Vec<&'a str>) {
        match self {
            Condition::Text(matcher) => names.push(matcher.name()),
            Condition::Compare(name, ..) | Condition::Ip { name, .. } => names.push(name),
            Condition::And(both) | Condition::Or(both) => both.iter().for_each(|one| one.add_names(names)),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Quantity {
    Number(f64),
    DurationNs(i64),
    Bytes(u64),
}

/// A stage that makes labels from the text, and leaves the text as it is.
#[derive(Debug, Clone)]
pub(crate) enum LabelParser {
    Json,
    /// Labels and their paths.
    JsonPaths(Vec<(String, Written<Vec<Step>>)>),
    Logfmt {
        is_strict: bool,
        keeps_empty: bool,
        /// The labels to extract, each with its key. If the list is empty, every key becomes a label.
        keys: Vec<(String, String)>,
    },
    Pattern(Written<Pattern>),
    Regexp(Written<Arc<Search>>),
}

/// Where `label_format` takes a value from.
#[derive(Debug, Clone)]
pub(crate) enum NewLabel {
    Renamed(String),
    Formatted(Format),
}

impl NewLabel {
    pub(crate) fn format(&self) -> Option<&Format> {
        match self {
            NewLabel::Renamed(_) => None,
            NewLabel::Formatted(format) => Some(format),
        }
    }
}

/// A label of `drop` or `keep`.
#[derive(Debug, Clone)]
pub(crate) enum Choice {
    Name(String),
    Matching(Matcher),
}

/// `by (…)` or `without (…)`. The default puts all series into one group.
#[derive(Debug, Clone, Default)]
pub(crate) struct Grouping {
    pub(crate) is_without: bool,
    pub(crate) names: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RangeOp {
    Count,
    Rate,
    Bytes,
    BytesRate,
    Absent,
    RateCounter,
    Sum,
    Avg,
    Min,
    Max,
    First,
    Last,
    Stdvar,
    Stddev,
    Quantile,
}

pub(crate) const RANGE_OPS: [(&str, RangeOp); 15] = [
    ("count_over_time", RangeOp::Count),
    ("rate", RangeOp::Rate),
    ("bytes_over_time", RangeOp::Bytes),
    ("bytes_rate", RangeOp::BytesRate),
    ("absent_over_time", RangeOp::Absent),
    ("rate_counter", RangeOp::RateCounter),
    ("sum_over_time", RangeOp::Sum),
    ("avg_over_time", RangeOp::Avg),
    ("min_over_time", RangeOp::Min),
    ("max_over_time", RangeOp::Max),
    ("first_over_time", RangeOp::First),
    ("last_over_time", RangeOp::Last),
    ("stdvar_over_time", RangeOp::Stdvar),
    ("stddev_over_time", RangeOp::Stddev),
    ("quantile_over_time", RangeOp::Quantile),
];

impl RangeOp {
    /// Whether applying the function to the combined lines of several series gives the sum of its results for each
    /// series.
    pub(crate) fn is_additive(self) -> bool {
        matches!(self, RangeOp::Count | RangeOp::Rate | RangeOp::Sum) || self.counts_bytes()
    }

    pub(crate) fn counts_bytes(self) -> bool {
        matches!(self, RangeOp::Bytes | RangeOp::BytesRate)
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Unwrap {
    pub(crate) name: String,
    pub(crate) conversion: Option<(&'static str, Unit)>,
    pub(crate) filters: Vec<Condition>,
}

/// A range aggregation.
#[derive(Debug)]
pub(crate) struct Range {
    /// The index of this range aggregation among those of the query, in the order of the text.
    pub(crate) number: usize,
    pub(crate) name: &'static str,
    pub(crate) op: RangeOp,
    pub(crate) quantile: Option<f64>,
    pub(crate) selection: Selection,
    pub(crate) unwrap: Option<Unwrap>,
    pub(crate) range_ms: i64,
    pub(crate) offset_ns: i64,
    pub(crate) grouping: Option<Grouping>,
}

/// A vector aggregation, or a sort. PromQL has the same names for them.
#[derive(Debug)]
pub(crate) struct Aggregation {
    pub(crate) name: &'static str,
    /// The parameter of `topk` and `bottomk`.
    pub(crate) count: Option<u32>,
    pub(crate) grouping: Grouping,
    pub(crate) inner: Expr,
}

impl Aggregation {
    pub(crate) fn is_sort(&self) -> bool {
        matches!(self.name, "sort" | "sort_desc")
    }
}

/// `on (…)` or `ignoring (…)`, and what may follow it.
#[derive(Debug, Clone)]
pub(crate) struct Matching {
    pub(crate) keyword: &'static str,
    pub(crate) names: Vec<String>,
    /// `group_left` or `group_right`, and its labels.
    pub(crate) group: Option<(&'static str, Vec<String>)>,
}

#[derive(Debug)]
pub(crate) struct Binary {
    pub(crate) op: BinaryOp,
    pub(crate) returns_bool: bool,
    pub(crate) matching: Option<Matching>,
    pub(crate) left: Expr,
    pub(crate) right: Expr,
}

#[derive(Debug)]
pub(crate) struct LabelReplace {
    pub(crate) inner: Expr,
    /// The destination, the replacement, the source and the regular expression.
    pub(crate) arguments: [String; 4],
    pub(crate) replacement: Replacement,
}

/// An expression that returns samples.
#[derive(Debug)]
pub(crate) enum Expr {
    Number(f64),
    Vector(f64),
    Range(Arc<Range>),
    Aggregation(Box<Aggregation>),
    Binary(Box<Binary>),
    LabelReplace(Box<LabelReplace>),
}

impl Expr {
    /// Returns the value of the expression, if it consists of numbers only.
    pub(crate) fn constant(&self) -> Option<f64> {
        let binary = match self {
            Expr::Number(value) => return Some(*value),
            Expr::Binary(binary) => binary,
            _ => return None,
        };
        let right = binary.right.constant()?;
        let left = binary.left.constant()?;
        Some(match binary.op {
            BinaryOp::Add => left + right,
            BinaryOp::Sub => left - right,
            BinaryOp::Mul => left * right,
            BinaryOp::Div => left / divisor(right),
            BinaryOp::Mod => left % right,
            BinaryOp::Pow => left.powf(right),
            comparison => f64::from(holds(comparison, left, right)),
        })
    }
}

/// Turns a divisor of zero into NaN, because in Loki a division by zero is NaN.
pub(crate) fn divisor(value: f64) -> f64 {
    if value == 0.0 { f64::NAN } else { value }
}

pub(crate) fn holds<T: PartialOrd>(comparison: BinaryOp, left: T, right: T) -> bool {
    match comparison {
        BinaryOp::Ne => left != right,
        BinaryOp::Gt => left > right,
        BinaryOp::Ge => left >= right,
        BinaryOp::Lt => left < right,
        BinaryOp::Le => left <= right,
        _ => left == right,
    }
}
