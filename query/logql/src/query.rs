//! Parses a text into a log query or a metric query.

use std::fmt;

use crate::error::QueryError;
use crate::lines::LineQuery;
use crate::metrics::MetricQuery;
use crate::syntax::{self, Root};

/// A query. It displays as Loki formats it.
#[derive(Debug, Clone)]
pub enum Query {
    /// A query that returns lines.
    Lines(LineQuery),
    /// A query that returns samples.
    Metrics(MetricQuery),
}

impl fmt::Display for Query {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Query::Lines(query) => query.fmt(out),
            Query::Metrics(query) => query.fmt(out),
        }
    }
}

/// Parses a query.
pub fn parse(text: &str) -> Result<Query, QueryError> {
    Ok(match syntax::parse(text, false)? {
        Root::Lines(selection) => Query::Lines(LineQuery::new(selection)?),
        Root::Metrics(expr) => Query::Metrics(MetricQuery::new(expr)),
    })
}

/// Parses a query that returns lines. If `may_match_all` is true, the selector may be empty or match every stream.
pub fn parse_lines(text: &str, may_match_all: bool) -> Result<LineQuery, QueryError> {
    match syntax::parse(text, may_match_all)? {
        Root::Lines(selection) => LineQuery::new(selection),
        Root::Metrics(_) => Err(QueryError::Invalid(
            "this is a metric query; give a selector and its stages, such as {app=\"shop\"} |= \"error\""
                .to_owned(),
        )),
    }
}
