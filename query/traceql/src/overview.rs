//! Summarizes a trace.

use std::collections::{BTreeMap, HashSet};

use quorate_span::{Span, Status};

use crate::summary::{ServiceSummary, TraceSummary};

/// Summarizes the spans of one trace. If several spans have no parent, the earliest of them is taken as the root.
pub fn summarize(spans: &[Span]) -> TraceSummary {
    let Some(first) = spans.iter().min_by_key(|span| span.start_ns) else {
        return TraceSummary::default();
    };
    let end_ns = spans.iter().map(Span::end_ns).fold(first.start_ns, u64::max);
    let roots = spans.iter().filter(|span| span.parent_id.is_none());
    let root = roots.min_by_key(|span| (span.start_ns, span.span_id));
    let ids: HashSet<_> = spans.iter().map(|span| span.span_id).collect();
    let parents = spans.iter().filter_map(|span| span.parent_id);

    let mut counts: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for span in spans {
        let (all, errors) = counts.entry(span.service()).or_default();
        *all += 1;
        *errors += u64::from(span.status == Status::Error);
    }
    let services = counts.into_iter().map(|(name, (spans, errors))| ServiceSummary {
        name: name.into(),
        spans,
        errors,
    });
    TraceSummary {
        trace_id: first.trace_id,
        root: root.map(|span| (span.service().into(), span.name.clone())),
        start_ns: first.start_ns,
        duration_ns: end_ns - first.start_ns,
        orphans: parents.filter(|parent| !ids.contains(parent)).count() as u64,
        services: services.collect(),
    }
}
