//! The facts that must be completely known before any advice is given that would lose samples.

use std::collections::BTreeSet;

use quorate_api::ApiError;
use quorate_backend::Apis;

use super::rules::Rules;
use super::run::{AdviceRun, DAY_MS};
use super::sources::Sources;
use super::uses::Uses;

/// A tenant's metrics, where they come from, and what uses them.
pub(super) struct Inventory<'a> {
    /// The metrics of the last day.
    pub names: BTreeSet<String>,
    pub sources: Sources,
    pub rules: &'a Rules,
    pub uses: Uses,
}

impl<'a> Inventory<'a> {
    pub(super) async fn read(
        run: &AdviceRun<'_>,
        apis: &Apis,
        rules: &'a Rules,
    ) -> Result<Inventory<'a>, ApiError> {
        let names = run.metrics_between(run.now_ms - DAY_MS, run.now_ms).await?;
        let uses = Uses::read(run, &*apis.dashboards, rules, &names).await;
        Ok(Inventory {
            uses: uses.map_err(|error| unreadable("dashboards", &error))?,
            sources: Sources::read(run, apis, rules).await?,
            names,
            rules,
        })
    }
}

pub(super) fn unreadable(what: &str, error: &ApiError) -> ApiError {
    let message = format!(
        "the tenant's {what} can't be read, so no drop is proposed ({})",
        error.message
    );
    ApiError::new(error.code, message)
}
