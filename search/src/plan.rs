//! Queries that are checked and ready to run.

use quorate_span::{Field, Filter};

use crate::error::QueryError;
use crate::program::{Program, Stage};
use crate::property::Property;
use crate::request::Query;
use crate::{necessary, simple, traceql};

/// A checked query.
#[derive(Debug)]
pub struct Plan {
    pub(crate) program: Program,
    filter: Filter,
    /// Whether each trace that the filter finds matches.
    pub(crate) is_exact: bool,
}

impl Plan {
    /// Checks the syntax, the types and the limits of a query, and that all of it is supported.
    pub fn new(query: &Query) -> Result<Plan, QueryError> {
        let program = match query {
            Query::TraceQl(text) => traceql::compile(text)?,
            Query::Simple(query) => simple::compile(query)?,
        };
        let exact = exact_filter(&program).ok();
        Ok(Plan {
            is_exact: exact.is_some(),
            filter: exact.unwrap_or_else(|| necessary::filter(&program.stage)),
            program,
        })
    }

    /// Every matching trace has at least one span that matches this filter.
    pub fn filter(&self) -> &Filter {
        &self.filter
    }
}

fn exact_filter(program: &Program) -> Result<Filter, &'static str> {
    match &program.stage {
        Stage::Spans(condition) => necessary::exact(condition),
        _ => Err("it must be one span set in braces, without a pipeline"),
    }
}

/// The filter that matches exactly the spans of one `{ … }`, for a deletion. Any other query is refused.
pub fn span_filter(traceql: &str) -> Result<Filter, QueryError> {
    exact_filter(&traceql::compile(traceql)?).map_err(|reason| QueryError::NotASpanFilter { reason })
}

/// The fields that hold the values of a tag, such as `resource.service.name`, `.x` or `span:status`.
///
/// The list is empty for an intrinsic that is computed and not stored, such as `rootName`.
pub fn parse_field(name: &str) -> Result<Vec<Field>, QueryError> {
    Ok(match traceql::property(name)? {
        Property::Stored(fields) => fields,
        Property::Derived(_) => Vec::new(),
    })
}
