//! Reads one tenant's rules, silences, notification configuration, dashboards, spans and lines from a backup.

use std::io;

use anyhow::Context as _;
use quorate_backup::restore::Download;
use quorate_backup_store::GroupEntry;
use quorate_cli::{OmittedRecords, StoredDashboard, TenantReader, TenantRows, TenantSelection};
use quorate_cluster::meta::RULES_GROUP;
use quorate_cluster::table::Received;
use quorate_line::Line;
use quorate_logs::LINE_GROUPS;
use quorate_records::{Omitted, Signal, Store, StoreError};
use quorate_server::signals::signal_of;
use quorate_span::Span;
use quorate_span_store::{SPANS, Spans};
use tokio_util::sync::CancellationToken;

use super::backup::{REPLICA, scratch_dir};

/// The reader that `quorate backup restore` uses.
pub(crate) const READER: TenantReader = TenantReader { rows, spans, lines };

fn download<'a>(
    selection: &'a TenantSelection,
    entry: &'a GroupEntry,
    stop: &'a CancellationToken,
) -> Download<'a> {
    Download {
        store: &selection.store,
        entry,
        voters: &[REPLICA],
        held_until_ms: 0,
        window_ms: (i64::MIN, i64::MAX),
        stop,
        progress: &|_| {},
    }
}

/// Reads the tenant's rows from the rules group. Only that tenant's rows are kept, and only in memory, so no secret
/// reaches a disk.
fn rows(selection: &TenantSelection) -> anyhow::Result<TenantRows> {
    let Some(entry) = selection
        .manifest
        .groups
        .iter()
        .find(|entry| entry.group == RULES_GROUP)
    else {
        return Ok(TenantRows::default());
    };
    let of_dashboards = quorate_dashboards::tenant_prefix(&selection.tenant);
    let mut prefixes = quorate_ruler::definition_prefixes(&selection.tenant);
    prefixes.push(of_dashboards.clone());
    let is_wanted = |key: &[u8]| prefixes.iter().any(|prefix| key.starts_with(prefix));
    let mut received = Received::default();
    download(selection, entry, &CancellationToken::new())
        .read_chunks(|chunk| Ok(received.add(&chunk, is_wanted).map_err(io::Error::other)?))?;
    let (_, rows) = received.into_state();
    let (dashboards, definitions): (Vec<_>, Vec<_>) = rows
        .into_iter()
        .partition(|(key, _)| key.starts_with(&of_dashboards));
    let dashboards = dashboards.iter().map(|(_, value)| {
        let (summary, packed) = quorate_dashboards::read_row(value)?;
        let bytes = summary.bytes;
        anyhow::Ok(StoredDashboard {
            uid: summary.uid,
            updated_by: summary.updated_by,
            text: Box::new(move || packed.text(bytes)),
        })
    });
    Ok(TenantRows {
        definitions: quorate_ruler::read_definitions(definitions)?,
        dashboards: dashboards.collect::<Result<_, _>>()?,
    })
}

fn spans(
    selection: &TenantSelection,
    from_ms: i64,
    visit: &mut (dyn FnMut(Span) -> bool + '_),
) -> anyhow::Result<OmittedRecords> {
    each_store(selection, &SPANS, &mut |store| {
        Spans::of(store).visit_tenant(&selection.tenant, from_ms, visit)
    })
}

fn lines(
    selection: &TenantSelection,
    from_ms: i64,
    visit: &mut (dyn FnMut(Vec<Line>) -> bool + '_),
) -> anyhow::Result<OmittedRecords> {
    each_store(selection, LINE_GROUPS.signal, &mut |store| {
        quorate_line_store::visit_tenant(store, &selection.tenant, from_ms, visit)
    })
}

/// Visits the groups of a signal. Only one group at a time is unpacked on the disk.
fn each_store(
    selection: &TenantSelection,
    signal: &Signal,
    visit: &mut dyn FnMut(&Store) -> Result<Omitted, StoreError>,
) -> anyhow::Result<OmittedRecords> {
    let mut omitted = OmittedRecords::default();
    for entry in &selection.manifest.groups {
        let Some(spec) = signal_of(entry.group).filter(|spec| spec.signal.id == signal.id) else {
            continue;
        };
        let dir = scratch_dir(&selection.scratch_dir)?;
        let archive = quorate_backup::archive_of(&selection.store, dir.path());
        let (store, machine) = spec.open_detached(&dir.path().join(signal.records), archive)?;
        let failed = || {
            format!(
                "can't read group {} of backup {}",
                entry.group, selection.manifest.id
            )
        };
        download(selection, entry, &CancellationToken::new())
            .install(&machine)
            .with_context(failed)?;
        let left_out = visit(&store).with_context(failed)?;
        omitted.deleted += left_out.hidden;
        omitted.too_old += left_out.too_old;
    }
    Ok(omitted)
}
