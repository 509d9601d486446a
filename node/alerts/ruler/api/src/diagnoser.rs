//! What the ruler needs of the analyzer.

use futures_util::future::BoxFuture;
use quorate_api::{ApiError, Caller};
use quorate_series::Labels;

/// Says what changed with an alert, for its notifications.
pub trait AlertDiagnoser: Send + Sync {
    /// Returns a few lines of text about the firing alert with these labels.
    fn summarize(&self, caller: Caller, labels: Labels) -> BoxFuture<'_, Result<String, ApiError>>;
}
