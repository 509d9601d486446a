//! Queries with `{{.window}}` in place of their range.

use quorate_go_template::{Bounds, MapKind, Template, TemplateError, Templates, Value};
use quorate_promql::ParseError;
use quorate_promql::parse::{MAX_QUERY_BYTES, format_duration};

use crate::rules::functions::RuleFunctions;

const FIELD: &str = "window";

/// Why a query of an SLO is refused.
#[derive(Debug, thiserror::Error)]
pub(super) enum QueryError {
    #[error(transparent)]
    Template(#[from] TemplateError),
    #[error("the template has no field .{0}, only .window")]
    UnknownField(String),
    #[error("write [{{{{.window}}}}] as the range, because the query is evaluated over several")]
    NoWindow,
    #[error("could not parse expression: {0}")]
    Parse(#[from] ParseError),
    #[error("expected the selector of a counter, or a rate such as rate(requests_total[{{{{.window}}}}])")]
    NoRate,
    #[error("the expression must return an instant vector")]
    NoVector,
    #[error("name the labels to keep in the key `by`, in place of `without`")]
    Without,
    #[error("an aggregation in it drops the label {0:?}, which `by` needs")]
    DropsLabel(String),
}

/// A query template that can be rendered for any range.
pub(super) struct Query(Template);

impl Query {
    pub(super) fn parse(text: &str) -> Result<Query, QueryError> {
        let template = Template::parse("query", text, &[], &RuleFunctions::for_reading())?;
        let fields = template.usage().fields;
        if let Some(unknown) = fields.iter().find(|field| *field != FIELD) {
            return Err(QueryError::UnknownField(unknown.clone()));
        }
        if fields.is_empty() {
            return Err(QueryError::NoWindow);
        }
        Ok(Query(template))
    }

    pub(super) fn over(&self, range_ms: i64) -> Result<String, QueryError> {
        let data = Value::texts(MapKind::Texts, [(FIELD, format_duration(range_ms))]);
        let bounds = Bounds {
            output_bytes: MAX_QUERY_BYTES,
            ..Bounds::default()
        };
        let functions = RuleFunctions::for_reading();
        Ok(self
            .0
            .text(&Templates::default(), &data, &[], &functions, bounds)?)
    }
}
