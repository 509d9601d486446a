//! Decides whether a trace is looked up in the archive. The decision depends on the trace's local spans, so that
//! reading a recent trace doesn't wait for the object store.

use hashbrown::HashSet;
use quorate_attribute::Window;
use quorate_records::select::{Selection, selected};
use quorate_records::{Reader, Result, Source, StoreError, Table};
use quorate_span::TraceId;
use quorate_traceql::TRACE_REACH_NS;

use crate::fields::{PARENT_IDS, SPAN_IDS};

/// Whether a read looks for *far spans*: archived spans of a trace that are far in time from the trace's local spans.
/// Usually there are no far spans, and a missing parent just hasn't ended yet or wasn't sampled. But a consumer may
/// continue a trace days after its producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FarSpans {
    /// Far spans are not looked for, since a search follows a trace only for [`TRACE_REACH_NS`].
    Ignored,
    /// Far spans are looked for if a parent is missing and the reader [may read the archive](Reader::may_read_archive).
    /// Otherwise the reader [records](Reader::has_skipped_archive) that it has skipped the archive.
    Wanted,
    /// Far spans are always looked for.
    Required,
}

/// Selects the visible rows of a source that belong to a trace.
pub(crate) fn rows_of_trace(
    reader: &Reader,
    source: &Source,
    table: &Table,
    id: TraceId,
) -> Result<Selection> {
    let mut selection = vec![false; table.rows];
    for run in table.runs()?.iter().filter(|run| run.key == id.0) {
        selection[run.rows.clone()].fill(true);
    }
    reader.scanner.mask(source).keep_visible(table, &mut selection)?;
    Ok(selection)
}

/// Whether the archive is searched for a trace with these local sources.
pub(crate) fn needs_archive(reader: &Reader, id: TraceId, local: &[Source], far: FarSpans) -> Result<bool> {
    if !reader.archive_may_touch(Window::ALL) {
        return Ok(false);
    }
    if far == FarSpans::Required {
        return Ok(true);
    }
    let mut start_ns = u64::MAX;
    let mut end_ns = 0;
    let mut ids = HashSet::new();
    let mut parents = HashSet::new();
    for source in local {
        StoreError::unless(&|| reader.must_stop(ids.allocation_size() + parents.allocation_size()))?;
        let table = reader.scanner.table(source)?;
        for row in selected(&rows_of_trace(reader, source, &table, id)?) {
            start_ns = start_ns.min(table.starts()?[row]);
            end_ns = end_ns.max(table.starts()?[row].saturating_add(table.durations()?[row]));
            if far == FarSpans::Wanted {
                ids.insert(table.ids(SPAN_IDS)?[row]);
                parents.insert(table.ids(PARENT_IDS)?[row]);
            }
        }
    }
    let around = Window {
        start_ns: start_ns.saturating_sub(TRACE_REACH_NS),
        end_ns: end_ns.saturating_add(TRACE_REACH_NS),
    };
    if start_ns > end_ns || reader.archive_may_touch(around) {
        return Ok(true);
    }
    let lacks_parent = parents.iter().any(|parent| *parent != 0 && !ids.contains(parent));
    if far == FarSpans::Wanted && !lacks_parent {
        reader.skip_archive();
    }
    Ok(lacks_parent && reader.may_read_archive())
}

/// Visits the parts and row groups that may have spans of a trace, oldest first.
pub(crate) fn each_source_of_trace(
    reader: &Reader,
    id: TraceId,
    far: FarSpans,
    mut visit: impl FnMut(&Source) -> Result<()>,
) -> Result<()> {
    let mut sources = reader.local_sources_of_run(id.0)?;
    if needs_archive(reader, id, &sources, far)? {
        sources.splice(0..0, reader.archived_sources_of_runs(&[id.0], Window::ALL)?);
    }
    for (index, source) in sources.iter().enumerate() {
        reader.scanner.read_ahead(&sources[index..])?;
        visit(source)?;
    }
    Ok(())
}
