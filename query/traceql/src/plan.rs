//! Queries that are checked and ready to run.

use quorate_attribute::SERVICE_NAME;
use quorate_span::{Field, Filter, Scope};

use crate::error::QueryError;
use crate::necessary::Bounds;
use crate::program::{Program, Stage};
use crate::property::{Derived, Property};
use crate::request::{Query, Search};
use crate::screen::Screen;
use crate::{necessary, simple, traceql};

/// A checked query.
#[derive(Debug)]
pub struct Plan {
    pub(crate) program: Program,
    filter: Filter,
    /// A filter that matches the spans that the query returns. `None` if it would be the same as `filter`.
    pub(crate) returned: Option<Filter>,
    /// Whether every trace that the filter finds is certain to match the query.
    pub(crate) is_exact: bool,
    pub(crate) screen: Screen,
}

impl Plan {
    /// Checks the syntax, the types and the limits of a query, and that all of it is supported.
    pub fn new(query: &Query) -> Result<Plan, QueryError> {
        let program = match query {
            Query::TraceQl(text) => traceql::compile(text)?,
            Query::Simple(query) => simple::compile(query)?,
        };
        if let Ok(filter) = exact_filter(&program) {
            return Ok(Plan {
                program,
                filter,
                returned: None,
                is_exact: true,
                screen: Screen::default(),
            });
        }
        let Bounds { each, some } = necessary::bounds(&program.stage);
        let returns_others = !necessary::is_same(&each, &some);
        Ok(Plan {
            screen: Screen::new(&program.stage),
            program,
            filter: some,
            returned: returns_others.then_some(each),
            is_exact: false,
        })
    }

    /// Returns the filter by which the store finds candidates. Every matching trace has at least one span that matches
    /// this filter.
    pub fn filter(&self) -> &Filter {
        &self.filter
    }

    /// Returns the keys of the span and resource attributes that a search reads. Returns `None` if the search may read
    /// other attributes too, or the instrumentation scope, events, links or the status message.
    pub fn attribute_keys(&self, search: &Search) -> Option<Vec<&str>> {
        if self.needs_evaluation(search) {
            named_keys(&self.program)
        } else {
            Some(vec![SERVICE_NAME])
        }
    }

    /// Whether the query has to be evaluated on the traces that the store finds. For Jaeger's search, it is normally
    /// enough to summarize them. But a search with a maximum duration needs evaluation, because the store also matches
    /// early copies of a span, which were sent before the span ended.
    pub(crate) fn needs_evaluation(&self, search: &Search) -> bool {
        let is_plain = matches!(&search.query, Query::Simple(query) if query.max_duration_ns.is_none());
        !(self.is_exact && search.spans_per_set == 0 && is_plain)
    }
}

/// Like [`Plan::attribute_keys`], for a query that is evaluated. A result shows each attribute that the query names.
pub(crate) fn named_keys(program: &Program) -> Option<Vec<&str>> {
    let mut keys = vec![SERVICE_NAME];
    for (_, property) in &program.shown {
        match property {
            Property::Stored(fields) => fields.iter().try_for_each(|field| add_key(field, &mut keys))?,
            Property::Derived(Derived::EventTimeSinceStart) => return None,
            Property::Derived(_) => {}
        }
    }
    Some(keys)
}

fn add_key<'a>(field: &'a Field, keys: &mut Vec<&'a str>) -> Option<()> {
    match field {
        Field::Attribute(Scope::Span | Scope::Resource, key) => keys.push(key),
        Field::Name | Field::Service | Field::Kind | Field::Status | Field::Duration => {}
        Field::TraceId | Field::SpanId | Field::ParentId => {}
        _ => return None,
    }
    Some(())
}

pub(crate) fn exact_filter(program: &Program) -> Result<Filter, &'static str> {
    match &program.stage {
        Stage::Spans(condition) => necessary::exact(condition),
        _ => Err("it must be one span set in braces, without a pipeline"),
    }
}

/// The filter that matches exactly the spans of one `{ … }`, for a deletion. Any other query is refused.
pub fn span_filter(traceql: &str) -> Result<Filter, QueryError> {
    exact_filter(&traceql::compile(traceql)?).map_err(|reason| QueryError::NotASpanFilter { reason })
}

/// Returns the filter for the spans whose tags are suggested for a query. As in Tempo, only a `{ … }` at the start of
/// the pipeline narrows the suggestions. The filter matches every span that this `{ … }` selects.
pub fn tag_filter(traceql: &str) -> Result<Filter, QueryError> {
    Ok(necessary::of_first_stage(&traceql::compile(traceql)?.stage))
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

#[cfg(test)]
mod tests {
    use quorate_attribute::Window;

    use super::*;

    #[test]
    fn a_search_names_the_attributes_that_it_reads() {
        for (text, expected) in [
            ("{ status = error && duration > 1s }", Some("service.name")),
            ("{ span.a = 1 || resource.b = 2 }", Some("a b service.name")),
            ("{ event.a = 1 }", None),
            ("{ span.a = span.b }", Some("a b service.name")),
            ("{} >> { span.a = 1 }", Some("a service.name")),
            ("{} | select(statusMessage)", None),
        ] {
            let query = Query::TraceQl(text.into());
            let search = Search {
                query,
                window: Window::ALL,
                limit: 1,
                spans_per_set: 1,
                wants_only_ids: false,
            };
            let plan = Plan::new(&search.query).unwrap();
            let keys = plan
                .attribute_keys(&search)
                .map(std::collections::BTreeSet::from_iter);
            assert_eq!(
                keys.map(|keys| Vec::from_iter(keys).join(" ")).as_deref(),
                expected,
                "{text}"
            );
        }
    }
}
