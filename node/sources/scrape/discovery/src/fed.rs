//! Jobs that don't come from a `prometheus.yml`, and whose targets the caller may supply.

use std::sync::Arc;

use quorate_series::Labels;
use tokio::sync::watch;

use crate::config::{Job, ScrapeConfig};
use crate::discovery::{Discovered, Discovery};
use crate::keys::Reading;

/// A job that gets its targets from a [`TargetFeed`], from its own discovery, or from both.
#[derive(Debug, Clone)]
pub struct FedJob(pub Arc<Job>);

impl FedJob {
    /// Reads a `prometheus.yml` with one job, and returns the job and its warnings. Warnings and errors show no
    /// secrets. They have no line and column, because users never see the generated file. No file is opened.
    pub fn read(text: &str, reading: &Reading) -> Result<(FedJob, Vec<String>), Vec<String>> {
        let config = ScrapeConfig::read(text, reading)
            .map_err(|diagnostics| diagnostics.into_iter().map(|it| it.what).collect::<Vec<_>>())?;
        let [job] = config.jobs.as_slice() else {
            return Err(vec!["expected one job".into()]);
        };
        job.http.config.check().map_err(|error| vec![error.to_string()])?;
        let warnings = config.warnings.iter().map(|warning| warning.what.clone());
        Ok((FedJob(job.clone()), warnings.collect()))
    }
}

/// Supplies the targets of any number of [`FedJob`]s. Until the feed publishes for the first time, a job that has
/// changed keeps its previous targets.
#[derive(Clone)]
pub struct TargetFeed {
    updates: watch::Sender<Option<Arc<Discovered>>>,
    /// The discovery that a job subscribes to in order to get these targets.
    pub discovery: Arc<Discovery>,
}

impl Default for TargetFeed {
    fn default() -> TargetFeed {
        let updates = watch::Sender::default();
        TargetFeed {
            discovery: Discovery::fed_by(updates.clone()),
            updates,
        }
    }
}

impl TargetFeed {
    /// Replaces the targets. Their labels are those before relabelling.
    pub fn publish(&self, targets: Vec<Labels>) {
        self.updates.send_replace(Some(Arc::new(Discovered {
            targets,
            ..Discovered::default()
        })));
    }
}
