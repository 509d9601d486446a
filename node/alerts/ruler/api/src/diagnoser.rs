//! What the ruler needs of the analyzer.

use futures_util::future::BoxFuture;
use quorate_api::{ApiError, Caller};
use quorate_series::Labels;

/// Summarizes which series changed together with an alert. The text goes into the alert's notifications.
pub trait AlertDiagnoser: Send + Sync {
    /// Returns a few lines of text about the firing alert with these labels.
    fn summarize(&self, caller: Caller, labels: Labels) -> BoxFuture<'_, Result<String, ApiError>>;
}
