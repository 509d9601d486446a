//! Mimir's and Loki's rule APIs have the same form, so they share their handlers. Each API sees only the rule groups of
//! its own query language.

use quorate_alerting::rules::Language;

/// The API that a handler serves.
pub(crate) trait Dialect: Send + 'static {
    const LANGUAGE: Language;
}

/// The API of Prometheus and Mimir.
pub(crate) struct Mimir;

impl Dialect for Mimir {
    const LANGUAGE: Language = Language::PromQl;
}

/// The API of Loki.
pub(crate) struct Loki;

impl Dialect for Loki {
    const LANGUAGE: Language = Language::LogQl;
}
