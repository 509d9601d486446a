//! The signals whose records a node stores.

use quorate_record_groups::SignalSpec;

/// The node makes a kind of group of each, and the offline tools read their replicas.
pub static SIGNALS: &[&SignalSpec] = &[&quorate_traces::SPAN_GROUPS];

/// The signal that a group stores, if it is a record group.
pub fn signal_of(group: u32) -> Option<&'static SignalSpec> {
    SIGNALS.iter().copied().find(|spec| spec.groups.contains(&group))
}
