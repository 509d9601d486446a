//! The PromQL engine: plans and evaluates queries over a read trait. The syntax and the values are defined in
//! `query/promql`, and are exported here too.

pub mod eval;
pub mod part;
pub mod promqltest;
pub mod source;
pub mod steps;
pub mod threads;

pub use eval::{eval_instant, eval_part, eval_range};
pub use quorate_promql::{
    Features, ParseError, ast, check_height, parse, parse_duration, parse_selector, parse_selectors,
    parse_with, value,
};
pub use source::{SampleColumns, SelectHints, SelectRequest, SeriesCursor, Source, SourceError};
pub use value::{
    Abort, Annotation, EvalError, EvalOptions, EvalStats, Evaluated, LimitKind, MatrixSeries, Value,
    VectorSample,
};
