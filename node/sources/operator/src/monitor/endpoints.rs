//! The jobs of a ServiceMonitor or a PodMonitor: one for each endpoint.

use super::relabelings::TargetLabels;
use super::{Context, Draft, selectors};
use crate::object::Kind;
use crate::selection::Selection;
use crate::spec::Fields;

/// The maximum number of endpoints of one monitor.
const MAX_ENDPOINTS: usize = 256;

/// The fields of an endpoint that are copied to its job, each with its key in the job.
const OF_ENDPOINT: [(&str, &str); 8] = [
    ("interval", "scrape_interval"),
    ("scrapeTimeout", "scrape_timeout"),
    ("path", "metrics_path"),
    ("scheme", "scheme"),
    ("params", "params"),
    ("honorLabels", "honor_labels"),
    ("honorTimestamps", "honor_timestamps"),
    ("trackTimestampsStaleness", "track_timestamps_staleness"),
];

pub(super) fn read(
    kind: Kind,
    spec: &mut Fields<'_>,
    context: &mut Context<'_>,
) -> (Option<Selection>, Vec<Draft>) {
    let (prefix, list) = match kind {
        Kind::PodMonitor => ("podMonitor", "podMetricsEndpoints"),
        _ => ("serviceMonitor", "endpoints"),
    };
    let selection = selectors::of_endpoints(spec, kind, context);
    let labels = TargetLabels::read(spec, selection.role, context.name);
    let mut endpoints = spec.sections(list);
    if endpoints.len() > MAX_ENDPOINTS {
        spec.error(list, &format!("a monitor may have at most {MAX_ENDPOINTS}"));
        endpoints.clear();
    }
    let drafts = endpoints.into_iter().enumerate().map(|(at, mut endpoint)| {
        let name = format!("{prefix}/{}/{at}", context.name);
        let mut draft = Draft::new(name, &mut endpoint, &OF_ENDPOINT, context);
        draft.relabel(labels.relabelings(&mut endpoint), &mut endpoint, "relabelings");
        endpoint.finish();
        draft
    });
    (Some(selection), drafts.collect())
}
