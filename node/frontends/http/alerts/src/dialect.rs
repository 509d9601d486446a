//! Mimir's and Loki's APIs of rules have the same form. Each of them sees the rule groups of one language.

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
