//! Queries and their results, in a form that a model can evaluate too.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The read level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// The read sees everything that was acknowledged before it began.
    Linearizable,
    /// The read is stale by at most [`BOUND_US`].
    Bounded,
    /// The read sees whatever the replica has, with no guarantee of freshness.
    Local,
}

/// The maximum staleness that these tests allow for [`Level::Bounded`].
pub const BOUND_US: u64 = 10_000_000;

/// A read from its sending to its response.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Read {
    /// The client session that made the read. A session sends one query at a time, always to the same node.
    pub session: u64,
    /// The node asked.
    pub node: u64,
    /// The level asked for.
    pub level: Level,
    /// When the read was sent, since the history's start.
    pub began_us: u64,
    /// What was asked.
    #[serde(rename = "question")]
    pub query: Query,
    /// What came back.
    #[serde(default, rename = "answer", skip_serializing_if = "Option::is_none")]
    pub response: Option<QueryResult>,
    /// The replicas that were read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<ShardRead>,
    /// Why there is no response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A shard's replica that was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardRead {
    /// The shard.
    pub shard: u32,
    /// The node whose replica was read.
    pub node: u64,
    /// The log index that the replica had applied before it was first read.
    pub before: u64,
    /// The log index that the replica had applied after it was last read.
    pub after: u64,
    /// How stale the replica was at most, if the server knew that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub staleness_ms: Option<u64>,
}

/// A query: one [`Form`] over the series that all matchers select.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// What the query computes from the samples.
    pub form: Form,
    /// The matchers, all of which must hold.
    pub matchers: Vec<Matcher>,
    /// The exclusive start of the window, in milliseconds since the Unix epoch.
    pub after_ms: i64,
    /// The inclusive end of the window.
    pub until_ms: i64,
}

/// The forms of queries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Form {
    /// A raw read: every sample with its bits.
    Raw,
    /// `selector[window]`: every sample but stale markers.
    Samples,
    /// `count_over_time(selector[window])`: a number for each series.
    Count,
    /// `sum(count_over_time(selector[window]))`: one number.
    TotalCount,
    /// `last_over_time(selector[window])`: the newest value of each series.
    Newest,
    /// `sum(last_over_time(selector[window]))` over integers.
    Sum,
    /// `selector` at each step of a range query, looking back one window; see [`Query::steps`].
    Steps,
}

/// The number of steps of a range query. The distance between steps is the query's window divided by this number.
pub const STEPS: i64 = 4;

/// A condition on a label.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Matcher {
    /// The label's name.
    pub label: String,
    /// Whether the matcher selects the values that don't match the pattern.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub negated: bool,
    /// What the value has to be.
    pub pattern: Pattern,
}

/// A condition on a label's value. A label that is missing is empty.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pattern {
    /// The value equals this string.
    Is(String),
    /// The value is one of these strings. It is sent as a regular expression of alternatives.
    OneOf(Vec<String>),
    /// The value begins with this string. It is sent as a regular expression.
    Prefix(String),
    /// The value ends with this string. It is sent as a regular expression.
    Suffix(String),
}

/// What came back.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct QueryResult {
    /// The returned series that belong to writers, each with its points.
    pub series: Vec<SeriesPoints>,
    /// The labels of the returned series that no writer has written, as text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub strangers: Vec<String>,
    /// The value of a result that is a single number without labels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<f64>,
}

/// Points of a series in a response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeriesPoints {
    /// The series' writer.
    pub writer: u32,
    /// The series' number.
    pub number: u32,
    /// Times in milliseconds since the Unix epoch, with bits of the value. The time of a computed value is
    /// that of its evaluation.
    pub points: Vec<(i64, u64)>,
}

impl Matcher {
    /// Whether a series' labels satisfy the matcher.
    pub fn takes<'a>(&self, labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> bool {
        let found = labels.into_iter().find(|(name, _)| *name == self.label);
        let value = found.map_or("", |(_, value)| value);
        let matches = match &self.pattern {
            Pattern::Is(wanted) => value == wanted,
            Pattern::OneOf(wanted) => wanted.iter().any(|one| one == value),
            Pattern::Prefix(start) => value.starts_with(start),
            Pattern::Suffix(end) => value.ends_with(end),
        };
        matches != self.negated
    }
}

impl fmt::Display for Matcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let label = &self.label;
        let operator = match (&self.pattern, self.negated) {
            (Pattern::Is(_), false) => "=",
            (Pattern::Is(_), true) => "!=",
            (_, false) => "=~",
            (_, true) => "!~",
        };
        match &self.pattern {
            Pattern::Is(value) => write!(f, "{label}{operator}\"{value}\""),
            Pattern::OneOf(values) => write!(f, "{label}{operator}\"{}\"", values.join("|")),
            Pattern::Prefix(start) => write!(f, "{label}{operator}\"{start}.*\""),
            Pattern::Suffix(end) => write!(f, "{label}{operator}\".*{end}\""),
        }
    }
}

impl Query {
    /// Whether the query selects a series with these labels.
    pub fn takes(&self, labels: &[(&str, &str)]) -> bool {
        self.matchers
            .iter()
            .all(|matcher| matcher.takes(labels.iter().copied()))
    }

    /// The selector.
    pub fn selector(&self) -> String {
        let matchers: Vec<String> = self.matchers.iter().map(ToString::to_string).collect();
        format!("{{{}}}", matchers.join(","))
    }

    /// Returns the PromQL expression, or the selector for a raw read.
    pub fn expression(&self) -> String {
        let selector = self.selector();
        let window_ms = self.until_ms - self.after_ms;
        match self.form {
            Form::Raw | Form::Steps => selector,
            Form::Samples => format!("{selector}[{window_ms}ms]"),
            Form::Count => format!("count_over_time({selector}[{window_ms}ms])"),
            Form::TotalCount => format!("sum(count_over_time({selector}[{window_ms}ms]))"),
            Form::Newest => format!("last_over_time({selector}[{window_ms}ms])"),
            Form::Sum => format!("sum(last_over_time({selector}[{window_ms}ms]))"),
        }
    }

    fn step_ms(&self) -> i64 {
        ((self.until_ms - self.after_ms) / STEPS).max(1)
    }

    /// Returns this range query, shifted `steps` steps later.
    pub fn moved_by(&self, steps: i64) -> Query {
        let by_ms = steps * self.step_ms();
        Query {
            after_ms: self.after_ms + by_ms,
            until_ms: self.until_ms + by_ms,
            ..self.clone()
        }
    }

    /// Returns the start and the end of the lookback window of each step of a range query. The last step's window is
    /// the query's own window, and each earlier step's window is shifted back by one more step.
    pub fn steps(&self) -> impl Iterator<Item = (i64, i64)> + use<> {
        let after_ms = self.after_ms;
        let until_ms = self.until_ms;
        let step_ms = self.step_ms();
        (0..STEPS)
            .rev()
            .map(move |back| (after_ms - back * step_ms, until_ms - back * step_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matcher(label: &str, negated: bool, pattern: Pattern) -> Matcher {
        Matcher {
            label: label.to_owned(),
            negated,
            pattern,
        }
    }

    #[test]
    fn expressions_are_promql() {
        let query = |form| Query {
            form,
            matchers: vec![
                matcher("job", true, Pattern::Is("load".into())),
                matcher("a", false, Pattern::OneOf(vec!["x".into(), "".into()])),
                matcher("b", true, Pattern::Prefix("y".into())),
                matcher("c", false, Pattern::Suffix("z".into())),
            ],
            after_ms: 1_000,
            until_ms: 3_500,
        };
        let selector = r#"{job!="load",a=~"x|",b!~"y.*",c=~".*z"}"#;
        assert_eq!(query(Form::Raw).expression(), selector);
        assert_eq!(
            query(Form::TotalCount).expression(),
            format!("sum(count_over_time({selector}[2500ms]))")
        );
        let steps: Vec<_> = query(Form::Steps).steps().collect();
        assert_eq!(steps.first(), Some(&(1_000 - 3 * 625, 3_500 - 3 * 625)));
        assert_eq!(steps.last(), Some(&(1_000, 3_500)));
    }

    #[test]
    fn a_missing_label_is_empty() {
        let labels = [("job", "load"), ("series", "17")];
        for (taken, label, negated, pattern) in [
            (true, "job", false, Pattern::Is("load".into())),
            (false, "job", true, Pattern::Is("load".into())),
            (true, "zone", false, Pattern::Is("".into())),
            (true, "zone", true, Pattern::Is("a".into())),
            (true, "zone", false, Pattern::OneOf(vec!["a".into(), "".into()])),
            (true, "series", false, Pattern::Prefix("1".into())),
            (false, "series", true, Pattern::Suffix("7".into())),
        ] {
            let matcher = matcher(label, negated, pattern);
            assert_eq!(matcher.takes(labels), taken, "{matcher}");
        }
    }
}
