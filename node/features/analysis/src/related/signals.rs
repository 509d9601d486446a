//! Asks the stores of lines and of spans whether they have matching records, and which label or attribute values those
//! records have.

use quorate_api::{ApiError, Caller, ReadOptions};
use quorate_attribute::{Value, Window};
use quorate_line::Direction;
use quorate_proto::ErrorCode;
use quorate_records_api::warnings::search_warnings;
use quorate_records_api::{LineApi, LineSearch, LineSelection, Listed, Selection, TraceApi};
use quorate_series::quote::quote;
use quorate_span::{Field, Scope};
use quorate_traceql::{Query, Search};

use super::identity::Aspect;

/// The condition that a label or an attribute has one of the given values, or any value if none are given.
#[derive(Debug, Clone)]
pub(super) struct Condition {
    pub(super) name: String,
    pub(super) values: Vec<String>,
}

impl Condition {
    pub(super) fn one_of(name: &str, values: &[&str]) -> Condition {
        Condition {
            name: name.to_owned(),
            values: values.iter().copied().map(str::to_owned).collect(),
        }
    }

    pub(super) fn exists(name: &str) -> Condition {
        Condition::one_of(name, &[])
    }

    /// The condition as LogQL and TraceQL write it.
    pub(super) fn written(&self) -> String {
        self.with_operators("=", "=~")
    }

    /// The opposite of the condition, as LogQL writes it.
    fn negated(&self) -> String {
        self.with_operators("!=", "!~")
    }

    fn with_operators(&self, for_text: &str, for_pattern: &str) -> String {
        let (operator, operand) = match &self.values[..] {
            [] => (for_pattern, ".+".to_owned()),
            [only] => (for_text, only.clone()),
            several => {
                let alternatives = Vec::from_iter(several.iter().map(|value| regex_syntax::escape(value)));
                (for_pattern, alternatives.join("|"))
            }
        };
        format!("{}{operator}{}", self.name, quote(operand.as_bytes()))
    }
}

/// Whether one of the conditions is on a stream label of `aspect`.
pub(super) fn has_condition_on(aspect: &Aspect, conditions: &[Condition]) -> bool {
    conditions
        .iter()
        .any(|condition| aspect.stream_labels.contains(&&*condition.name))
}

/// The caller, the time range and the options of a read.
#[derive(Clone, Copy)]
pub(crate) struct Scan<'a> {
    pub(crate) caller: &'a Caller,
    pub(crate) window: Window,
    pub(crate) read: ReadOptions,
}

/// Lines or spans.
pub(super) trait Signal: Sync {
    /// Returns the labels or attributes in which this signal's records may have an aspect.
    fn names(&self, aspect: &Aspect) -> Vec<&'static str>;

    /// Whether any record meets all conditions.
    fn has(&self, conditions: &[Condition]) -> impl Future<Output = Result<bool, ApiError>> + Send;

    /// The values of a label or an attribute in the records that meet all conditions.
    fn values(
        &self,
        name: &str,
        conditions: &[Condition],
    ) -> impl Future<Output = Result<Listed<String>, ApiError>> + Send;
}

#[derive(Clone)]
pub(super) struct Lines<'a> {
    api: &'a dyn LineApi,
    scan: Scan<'a>,
    /// The names of the labels that occur in at least one stream. A label that isn't listed needs no request.
    labels: Listed<String>,
    /// A condition that the streams must not meet.
    excluded: Option<Condition>,
    /// The LogQL stages that a line must pass for [`Signal::has`].
    stages: String,
}

impl<'a> Lines<'a> {
    pub(super) async fn open(api: &'a dyn LineApi, scan: Scan<'a>) -> Result<Lines<'a>, ApiError> {
        let all = LineSelection {
            query: Lines::selector(&[]),
            window: scan.window,
        };
        let listed = api.label_names(scan.caller, all, scan.read).await?;
        Ok(Lines {
            api,
            scan,
            labels: texts_of(&listed),
            excluded: None,
            stages: String::new(),
        })
    }

    /// Restricts these lines to those that pass a label filter. The filter also applies to their metadata.
    pub(super) fn passing(&self, filter: &str) -> Lines<'a> {
        Lines {
            stages: format!(" | {filter}"),
            ..self.clone()
        }
    }

    /// Restricts these lines to the streams that don't meet `condition`, if it is given.
    pub(super) fn outside(self, condition: Option<&Condition>) -> Lines<'a> {
        Lines {
            excluded: condition.cloned(),
            ..self
        }
    }

    /// Returns the query for these lines, restricted to the streams that meet all conditions.
    pub(super) fn query(&self, conditions: &[Condition]) -> String {
        let excluded = self.excluded.iter().map(Condition::negated);
        let matchers = Vec::from_iter(conditions.iter().map(Condition::written).chain(excluded));
        format!("{{{}}}{}", matchers.join(", "), self.stages)
    }

    pub(super) fn selector(conditions: &[Condition]) -> String {
        let matchers = Vec::from_iter(conditions.iter().map(Condition::written));
        format!("{{{}}}", matchers.join(", "))
    }

    /// Whether any stream may have the label `name`. This is always true if the list of labels is incomplete.
    pub(super) fn has_label(&self, name: &str) -> bool {
        self.labels.is_incomplete || self.labels.entries.iter().any(|label| label == name)
    }
}

fn texts_of(listed: &Listed<impl ToString>) -> Listed<String> {
    Listed {
        entries: listed.entries.iter().map(ToString::to_string).collect(),
        is_incomplete: listed.is_incomplete,
    }
}

impl Signal for Lines<'_> {
    fn names(&self, aspect: &Aspect) -> Vec<&'static str> {
        let names = aspect.stream_labels.iter().copied();
        names.filter(|name| self.has_label(name)).collect()
    }

    async fn has(&self, conditions: &[Condition]) -> Result<bool, ApiError> {
        let search = LineSearch {
            query: self.query(conditions),
            window: self.scan.window,
            direction: Direction::Backward,
            limit: 1,
            cursor: None,
        };
        let page = self.api.search(self.scan.caller, search, self.scan.read).await?;
        Ok(!page.entries.is_empty())
    }

    async fn values(&self, name: &str, conditions: &[Condition]) -> Result<Listed<String>, ApiError> {
        let Scan { caller, window, read } = self.scan;
        let query = Lines::selector(conditions);
        let selection = LineSelection { query, window };
        let listed = self
            .api
            .label_values(caller, name.to_owned(), selection, read)
            .await?;
        Ok(texts_of(&listed))
    }
}

/// The series labels that name an operation, each with its TraceQL field. All other labels map to resource attributes.
pub(super) const OPERATIONS: [(&str, &str); 2] = [("span_name", "name"), ("http_route", "span.http.route")];

pub(super) struct Spans<'a> {
    pub(super) api: &'a dyn TraceApi,
    pub(super) scan: Scan<'a>,
}

impl Spans<'_> {
    /// The conditions in TraceQL, without braces.
    pub(super) fn filter(conditions: &[Condition]) -> String {
        let written = conditions.iter().map(|one| {
            let is_operation = OPERATIONS.iter().any(|(_, field)| *field == one.name);
            let scope = if is_operation { "" } else { "resource." };
            format!("{scope}{}", one.written())
        });
        Vec::from_iter(written).join(" && ")
    }
}

impl Signal for Spans<'_> {
    fn names(&self, aspect: &Aspect) -> Vec<&'static str> {
        aspect.resource_attributes.to_vec()
    }

    async fn has(&self, conditions: &[Condition]) -> Result<bool, ApiError> {
        let search = Search {
            query: Query::TraceQl(format!("{{ {} }}", Spans::filter(conditions))),
            window: self.scan.window,
            limit: 1,
            spans_per_set: 1,
            wants_only_ids: true,
        };
        let found = self.api.search(self.scan.caller, search, self.scan.read).await?;
        if found.traces.is_empty() && found.searched_back_to_ns.is_some() {
            let message = search_warnings(&found).join("; ");
            return Err(ApiError::new(ErrorCode::Timeout, message));
        }
        Ok(!found.traces.is_empty())
    }

    async fn values(&self, name: &str, conditions: &[Condition]) -> Result<Listed<String>, ApiError> {
        let Scan { caller, window, read } = self.scan;
        let query = Some(format!("{{ {} }}", Spans::filter(conditions)));
        let fields = vec![Field::Attribute(Scope::Resource, name.into())];
        let listed = self
            .api
            .values(caller, fields, Selection { window, query }, read)
            .await?;
        let texts = listed.entries.into_iter().filter_map(|value| match value {
            Value::Text(text) => Some(text.to_string()),
            _ => None,
        });
        Ok(Listed {
            entries: texts.collect(),
            is_incomplete: listed.is_incomplete,
        })
    }
}
