//! Metrics queries, which compute time series from spans.
//!
//! Each source [`aggregate`]s its spans into a [`PartialMetrics`], and [`finish`] merges those into series.

mod aggregate;
mod compare;
mod error;
mod plan;
mod series;
mod steps;
mod table;

pub use aggregate::aggregate;
pub use error::MetricsError;
pub use plan::{MetricsPlan, MetricsQuery};
pub use series::{Exemplar, MetricsResult, Series, finish, finishing_bytes};
pub use steps::Step;
pub use table::{LabelValue, PartialMetrics};
