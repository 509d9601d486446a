//! Parses series and selectors that are written in PromQL's syntax.

use quorate_promql::parse_selector;
use quorate_series::{Labels, LabelsBuilder, MatchOp, Matcher};
use quorate_yaml::Fields;

/// A list of selectors. It selects a series if any of them does, and all series if it is empty.
#[derive(Debug)]
pub struct Selectors(Vec<Vec<Matcher>>);

impl Selectors {
    /// Reads the selector, or the list of selectors, under a key.
    pub fn read(fields: &mut Fields<'_>, key: &str) -> Selectors {
        let sets = fields.one_or_more(key).into_iter().filter_map(|(node, text)| {
            parse_selector(text)
                .map_err(|error| fields.diagnostics().at(node, format!("`{key}`: {error}")))
                .ok()
        });
        Selectors(sets.collect())
    }

    /// The matchers of each selector.
    pub fn sets(&self) -> &[Vec<Matcher>] {
        &self.0
    }

    /// Whether a series is selected.
    pub fn select(&self, labels: &LabelsBuilder) -> bool {
        let holds = |matcher: &Matcher| matcher.matches(labels.get(matcher.name()).unwrap_or_default());
        self.0.is_empty() || self.0.iter().any(|set| set.iter().all(holds))
    }
}

/// Parses a series like `up{job="node"}`, and returns its labels.
pub fn parse_series(text: &str) -> Result<Labels, SeriesError> {
    let matchers = parse_selector(text)?;
    if let Some(matcher) = matchers.iter().find(|matcher| matcher.op() != MatchOp::Eq) {
        return Err(SeriesError::NotEquality(matcher.to_string()));
    }
    Labels::from_pairs(matchers.iter().map(|matcher| (matcher.name(), matcher.value())))
        .map_err(SeriesError::Labels)
}

/// Why a text doesn't name a series.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SeriesError {
    /// The text is not a selector.
    #[error(transparent)]
    Syntax(#[from] quorate_promql::ParseError),
    /// The given matcher has an operator other than `=`.
    #[error("expected a label and its value, found {0}")]
    NotEquality(String),
    /// The labels are invalid.
    #[error(transparent)]
    Labels(quorate_series::LabelError),
}
