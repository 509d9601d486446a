//! The language of a rule group, and how it is detected from the group's expressions.

use std::fmt;
use std::str::FromStr;

use quorate_logql::{Query, QueryError};
use quorate_promql::{Features, ParseError, parse_with};
use serde::{Deserialize, Serialize};

use crate::text::{chart_link, escape_query};

/// The language of a rule group's expressions. Variants are serialised by position, so add new ones only at the end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Language {
    /// Queries of series.
    #[default]
    PromQl,
    /// Metric queries of log lines.
    LogQl,
}

/// A text that names no language.
#[derive(Debug, thiserror::Error)]
#[error("expected promql or logql, found {0:?}")]
pub struct UnknownLanguage(String);

impl Language {
    /// All languages.
    pub const ALL: [Language; 2] = [Language::PromQl, Language::LogQl];

    /// Returns the name as it is written in the `language` key of a file and the `language` field of the API. `Display`
    /// gives the spelling for use in a sentence.
    pub fn as_str(self) -> &'static str {
        match self {
            Language::PromQl => "promql",
            Language::LogQl => "logql",
        }
    }

    /// The URL at which the web UI shows an expression.
    pub fn link(self, external_url: &str, expr: &str) -> String {
        match self {
            Language::PromQl => chart_link(external_url, expr),
            Language::LogQl => {
                let server = external_url.trim_end_matches('/');
                format!("{server}/logs?query={}", escape_query(expr.trim()))
            }
        }
    }
}

impl fmt::Display for Language {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Language::PromQl => "PromQL",
            Language::LogQl => "LogQL",
        })
    }
}

impl FromStr for Language {
    type Err = UnknownLanguage;

    fn from_str(text: &str) -> Result<Language, UnknownLanguage> {
        let mut all = Language::ALL.into_iter();
        all.find(|language| language.as_str().eq_ignore_ascii_case(text))
            .ok_or_else(|| UnknownLanguage(text.to_owned()))
    }
}

/// The result of parsing an expression as LogQL.
enum AsLogQl {
    Samples,
    Lines,
    Invalid(QueryError),
}

/// The results of parsing an expression in both languages. Some expressions, such as `rate({app="shop"}[5m])`, are
/// valid in both.
pub(super) struct Validity {
    promql: Result<(), ParseError>,
    logql: AsLogQl,
    /// Whether a `|` follows a selector, as in a pipeline.
    has_pipe: bool,
    /// Whether the expression has braces and no `__name__`. If the expression is also valid LogQL, this means that none
    /// of its selectors names a metric.
    is_nameless: bool,
}

impl Validity {
    pub(super) fn of(expr: &str, features: Features) -> Validity {
        Validity {
            promql: parse_with(expr, features).map(drop),
            logql: match quorate_logql::parse(expr) {
                Ok(Query::Metrics(_)) => AsLogQl::Samples,
                Ok(Query::Lines(_)) => AsLogQl::Lines,
                Err(error) => AsLogQl::Invalid(error),
            },
            has_pipe: expr
                .split('}')
                .skip(1)
                .any(|rest| rest.trim_start().starts_with('|')),
            is_nameless: expr.contains('{') && !expr.contains("__name__"),
        }
    }

    /// Returns the language that the expression was written in, or `None` if it fits both or neither. An invalid
    /// expression with a pipeline counts as LogQL.
    pub(super) fn language(&self) -> Option<Language> {
        match (&self.promql, &self.logql) {
            (Ok(()), AsLogQl::Samples) => None,
            (Ok(()), _) => Some(Language::PromQl),
            (Err(_), AsLogQl::Invalid(_)) => self.has_pipe.then_some(Language::LogQl),
            (Err(_), _) => Some(Language::LogQl),
        }
    }

    /// Whether the expression is valid in both languages, and would be unusual in PromQL.
    pub(super) fn is_likely_logql(&self) -> bool {
        self.is_nameless && self.promql.is_ok() && matches!(self.logql, AsLogQl::Samples)
    }

    /// Returns what is wrong with the expression in a group of this language.
    pub(super) fn error(&self, language: Language) -> Option<String> {
        match (language, &self.promql, &self.logql) {
            (Language::PromQl, Ok(()), _) | (Language::LogQl, _, AsLogQl::Samples) => None,
            (Language::PromQl, Err(error), AsLogQl::Invalid(_)) => {
                Some(format!("could not parse expression: {error}"))
            }
            (Language::PromQl, Err(_), _) => Some(
                "the expression is LogQL, but its group is read as PromQL; put it into a group of LogQL rules, and \
                 load that with `quorate rules apply` or through /loki/api/v1/rules"
                    .to_owned(),
            ),
            (Language::LogQl, _, AsLogQl::Lines) => Some(
                "the expression returns lines, and a rule needs numbers; count the lines, as in \
                 sum(count_over_time({app=\"shop\"} |= \"error\" [5m]))"
                    .to_owned(),
            ),
            (Language::LogQl, Ok(()), AsLogQl::Invalid(error)) => Some(format!(
                "the expression is PromQL, but its group is read as LogQL ({error}); put it into a group of PromQL \
                 rules, and load that with `quorate rules apply` or through /config/v1/rules"
            )),
            (Language::LogQl, Err(_), AsLogQl::Invalid(error)) => {
                Some(format!("could not parse expression as LogQL: {error}"))
            }
        }
    }
}
