//! A label that a source adds to all its log lines.

/// An extra label as name and value. It is written as `NAME=VALUE`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExtraLabel(pub (String, String));

impl ExtraLabel {
    pub(super) fn of(text: &str) -> Option<ExtraLabel> {
        pair(text).map(ExtraLabel)
    }
}

impl std::fmt::Display for ExtraLabel {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}={}", self.0.0, self.0.1)
    }
}

/// Splits `NAME=VALUE`. Returns `None` if the name or the value is missing.
pub(super) fn pair(text: &str) -> Option<(String, String)> {
    let (name, value) = text.split_once('=')?;
    (!name.is_empty() && !value.is_empty()).then(|| (name.into(), value.into()))
}
