//! Queries of rules: parsed once, and evaluated many at a time.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_promql::ast::Expr;
use quorate_promql::value::Value;
use quorate_promql::{Features, ParseError, parse_with};

use crate::ApiError;

/// A query that can be evaluated here, or sent to other nodes.
#[derive(Debug)]
pub struct ParsedQuery {
    /// The query as it was written.
    pub text: String,
    /// The parsed expression.
    pub expr: Expr,
    /// The experimental PromQL features that the query was parsed with.
    pub features: Features,
}

impl ParsedQuery {
    /// Parses a query. This can be slow if the query has regular expressions.
    pub fn parse(text: String, features: Features) -> Result<ParsedQuery, ParseError> {
        let expr = parse_with(&text, features)?;
        Ok(ParsedQuery { text, expr, features })
    }
}

/// An instant query of a rule.
#[derive(Debug, Clone)]
pub struct RuleQuery {
    /// The expression.
    pub query: Arc<ParsedQuery>,
    /// Unix milliseconds.
    pub time_ms: i64,
    /// How long the evaluation may take.
    pub timeout: Duration,
}

/// The result of a [`RuleQuery`].
#[derive(Debug)]
pub struct RuleQueryResult {
    /// The value, or an error that is the query's own fault: it is wrong, too large or too slow.
    pub value: Result<Value, String>,
    /// How long the evaluation took.
    pub took: Duration,
}

/// Evaluates the queries of rules. They don't wait behind users' queries, so the caller must limit how many run at
/// once.
pub trait RuleQueries: Send + Sync {
    /// The experimental features of PromQL that are enabled.
    fn features(&self) -> Features;

    /// Whether any samples may be in the archive.
    fn has_archive(&self) -> bool {
        false
    }

    /// Whether the query, evaluated at the given time, may read archived samples, and so may have to wait for the
    /// store.
    fn reads_archive(&self, _query: &ParsedQuery, _time_ms: i64) -> bool {
        false
    }

    /// Evaluates each query, and returns the results in the same order. Every query sees all writes that were
    /// acknowledged before the call. An error means that the cluster can't answer at the moment.
    fn evaluate_all(
        &self,
        tenant: Arc<str>,
        queries: Vec<RuleQuery>,
    ) -> BoxFuture<'_, Result<Vec<RuleQueryResult>, ApiError>>;
}
