//! The telemetry signals that a node stores as records: spans and log lines.

use std::path::Path;
use std::sync::Arc;

use quorate_archive::Archive;
use quorate_cluster::groups::GroupKind;
use quorate_record_groups::SignalSpec;

/// All signals. The node makes a kind of group for each, and the offline tools read their replicas.
pub static SIGNALS: &[&SignalSpec] = &[&quorate_traces::SPAN_GROUPS, &quorate_logs::LINE_GROUPS];

/// The signal that a group stores, if it is a record group.
pub fn signal_of(group: u32) -> Option<&'static SignalSpec> {
    SIGNALS.iter().copied().find(|spec| spec.groups.contains(&group))
}

pub(crate) fn group_kinds(
    database_dir: &Path,
    archive: Arc<dyn Archive>,
) -> impl Iterator<Item = Arc<dyn GroupKind>> {
    SIGNALS
        .iter()
        .map(move |spec| spec.group_kind(database_dir, archive.clone()))
}
