//! Prometheus's relabelling, with VictoriaMetrics's `if`, `keep_metrics` and `drop_metrics`.

mod rule;
mod selectors;
#[cfg(test)]
mod tests;

pub use rule::Relabelling;
pub use selectors::{Selectors, SeriesError, parse_series};
