//! Supports restoring a tenant's lines: reads them from one store, and finds the lines that another store lacks.

use std::cmp::Reverse;
use std::sync::Arc;

use bytes::Bytes;
use hashbrown::{HashMap, HashSet};
use quorate_attribute::Window;
use quorate_fault::mutant;
use quorate_line::{
    Direction, EXTRACTED, Entry, Label, Line, LineBatch, LineField, LineFilter, LineStream, Needs,
    SERVICE_NAME,
};
use quorate_records::field::{EVERY_RECORD, Filter};
use quorate_records::select::selected;
use quorate_records::{Omitted, Result, Store, StoreError, Table, decode_message, encode_part};
use quorate_sorting::Order as _;

use crate::batches::{Batches, StreamCache};
use crate::page::{PageRequest, read_page};
use crate::signal::{LINES, line_table, stored_filter};

/// The maximum number of lines, and of bytes, in one page that is read. Pages are large, because a row group is decoded
/// again for each page that has lines from it.
const PAGE: (usize, usize) = (100_000, 64 << 20);
/// The maximum number of time windows that the search for missing lines reads.
const MAX_WINDOWS: usize = 16;
/// The search for missing lines merges time windows that are at most this far apart.
const MIN_GAP_NS: u64 = 60_000_000_000;
/// The maximum number of services that the search for missing lines filters by. With more services it uses no filter,
/// because the filter would cost more than it saves.
const MAX_SERVICES: usize = 16;

/// Returns the stream of a row, and all metadata of the row, sorted by name. The metadata include those of the stream,
/// because a restore doesn't distinguish the two kinds. As in query results, a name that is also a label of the stream
/// gets the suffix `EXTRACTED`, so that a line from an export equals the stored line.
fn whole_line(batch: &LineBatch, row: usize) -> (&Arc<LineStream>, Vec<Label>) {
    let stream = &batch.streams[batch.stream_codes[row] as usize];
    let own = batch
        .metadata_of(row)
        .iter()
        .map(|code| &batch.metadata[*code as usize]);
    let shown = |(name, value): &Label| {
        let is_label = stream.labels().iter().any(|(label, _)| label == name);
        (
            if is_label {
                format!("{name}{EXTRACTED}").into()
            } else {
                name.clone()
            },
            value.clone(),
        )
    };
    (stream, by_name(own.chain(stream.metadata()).map(shown).collect()))
}

fn by_name(mut labels: Vec<Label>) -> Vec<Label> {
    labels.order_by(|one, other| one.0.cmp(&other.0));
    labels.dedup_by(|later, earlier| later.0 == earlier.0);
    labels
}

fn entry(batch: &LineBatch, row: usize) -> Entry {
    let (stream, metadata) = whole_line(batch, row);
    Entry {
        time_ns: batch.times_ns[row],
        text: batch.text(row).to_owned(),
        labels: stream.labels().to_vec(),
        metadata,
        parsed: Vec::new(),
    }
}

/// Visits every line of a batch. It serves as the `Stages` of a query that has no stages.
pub fn unchanged(batch: &LineBatch, visit: &mut dyn FnMut(usize, Entry) -> bool) {
    for row in 0..batch.times_ns.len() {
        if !visit(row, entry(batch, row)) {
            return;
        }
    }
}

/// Converts an entry to a line. Equal streams share one `Arc`, so that a table or a request contains each stream only
/// once.
fn to_line(entry: Entry, streams: &mut HashMap<Vec<Label>, Arc<LineStream>>) -> Line {
    let new = |labels: &Vec<Label>| Arc::new(LineStream::new(labels.clone(), Vec::new()));
    Line {
        stream: streams.entry(entry.labels).or_insert_with_key(new).clone(),
        time_ns: entry.time_ns,
        text: entry.text,
        metadata: entry.metadata,
    }
}

/// Visits the lines of a tenant that arrived from `from_ms` on, ordered by timestamp. Each call of `visit` gets the
/// lines that have the same stream and timestamp. The metadata of a stream are merged into the metadata of each of its
/// lines. Fails with [`StoreError::Stopped`] if `visit` returns false.
pub fn visit_tenant(
    store: &Store,
    tenant: &str,
    from_ms: i64,
    visit: &mut dyn FnMut(Vec<Line>) -> bool,
) -> Result<Omitted> {
    let mut first_index = u64::MAX;
    let omitted = store.visit_tenant(tenant, from_ms, &mut |table, selection| {
        let arrivals = table.arrivals()?;
        first_index = selected(selection)
            .map(|row| arrivals[row].index)
            .fold(first_index, u64::min);
        Ok(())
    })?;
    let reader = store.reader(tenant, Arc::new(|| false));
    let mut together = Vec::<Line>::new();
    let mut request = PageRequest {
        window: Window::ALL,
        direction: Direction::Forward,
        after: None,
        limit: PAGE.0,
        max_bytes: PAGE.1,
    };
    let mut give = |lines: Vec<Line>| {
        (lines.is_empty() || visit(lines))
            .then_some(())
            .ok_or(StoreError::Stopped)
    };
    loop {
        let page = read_page(
            &reader,
            EVERY_RECORD,
            first_index..=u64::MAX,
            &request,
            &mut unchanged,
        )?;
        let mut streams = HashMap::new();
        request.after = request.next(&page);
        for (position, entry) in page.lines {
            if together
                .last()
                .is_some_and(|last| (last.time_ns, last.stream.key()) != (position.time_ns, position.stream))
            {
                give(std::mem::take(&mut together))?;
            }
            together.push(to_line(entry, &mut streams));
        }
        if request.after.is_none() {
            return give(together).map(|()| omitted);
        }
    }
}

fn each_entry(
    table: &Table,
    mut rows: &[usize],
    streams: &mut StreamCache,
    mut visit: impl FnMut(Entry),
) -> Result<()> {
    if rows.is_empty() {
        return Ok(());
    }
    let mut batches = Batches::new(table, &Needs::ALL)?;
    while !rows.is_empty() {
        let count = batches.fill(rows, streams)?;
        (0..count).for_each(|row| visit(entry(&batches.batch, row)));
        rows = &rows[count..];
    }
    Ok(())
}

/// Returns disjoint windows that together contain all of `times_ns`, but leave out the longest gaps between these
/// times. With a single window, one line with an old timestamp would make a request read all lines since that
/// timestamp.
fn windows(mut times_ns: Vec<u64>) -> Vec<Window> {
    times_ns.sort_unstable();
    let mut gaps_ns = Vec::from_iter(times_ns.windows(2).map(|pair| pair[1] - pair[0]));
    gaps_ns.sort_unstable_by_key(|gap_ns| Reverse(*gap_ns));
    let max_gap_ns = MIN_GAP_NS.max(gaps_ns.get(MAX_WINDOWS - 1).copied().unwrap_or(0));
    let close = times_ns.chunk_by(|earlier, later| later - earlier <= max_gap_ns);
    Vec::from_iter(close.map(|times_ns| Window {
        start_ns: times_ns[0],
        end_ns: times_ns[times_ns.len() - 1],
    }))
}

/// Returns a filter that all of `entries` pass, and that lets the index skip other services.
fn of_their_services(entries: &[Entry]) -> Filter {
    let services = entries.iter().map(|entry| {
        let label = entry.labels.iter().find(|(name, _)| **name == *SERVICE_NAME);
        label.map(|(_, service)| &**service)
    });
    let services: Option<HashSet<&str>> = services.collect();
    let equal = |service| LineFilter::equal(LineField::Label(SERVICE_NAME.into()), service);
    services
        .filter(|services| services.len() <= MAX_SERVICES)
        .map_or(Filter::All(Vec::new()), |services| {
            stored_filter(&LineFilter::any(services.into_iter().map(equal)))
        })
}

/// Finds the lines in a [message](decode_message) that the tenant lacks in `store`. Returns their number, and an
/// encoded part that adds them. A line that the message has three times and the store once counts as missing twice.
pub fn missing_part(store: &Store, tenant: &str, message: &[u8]) -> Result<(u64, Bytes)> {
    let sent = decode_message(&LINES, message)?;
    let mut cache = StreamCache::default();
    let mut entries = Vec::new();
    let mut streams_and_times = HashSet::new();
    let starts = sent.starts()?;
    each_entry(&sent, &Vec::from_iter(0..sent.rows), &mut cache, |entry| {
        entries.push(entry)
    })?;
    for run in sent.runs()? {
        streams_and_times.extend(run.rows.clone().map(|row| (run.key, starts[row])));
    }
    let mut stored: HashMap<&Entry, u64> = entries.iter().map(|entry| (entry, 0)).collect();
    let reader = store.reader(tenant, Arc::new(|| false));
    let filter = of_their_services(&entries);
    for window in windows(starts.to_vec()) {
        reader.scan(&filter, window)?.run(&mut |matches| {
            let table = matches.table;
            let mut rows = Vec::new();
            for &row in &matches.rows {
                rows.extend(
                    streams_and_times
                        .contains(&(table.run_key(row)?, table.starts()?[row]))
                        .then_some(row),
                );
            }
            each_entry(table, &rows, &mut cache, |entry| {
                stored.get_mut(&entry).into_iter().for_each(|count| *count += 1);
            })
        })?;
    }
    let mut is_stored = |entry: &Entry| {
        if let Some(count) = stored.get_mut(entry)
            && *count > 0
        {
            *count -= 1;
            return !mutant!("restored_lines_doubled");
        }
        false
    };
    let mut seen = HashSet::new();
    let mut streams = HashMap::new();
    let missing = entries.iter().filter(|entry| !is_stored(entry));
    let missing = missing.filter(|entry| !mutant!("restored_copies_dropped") || seen.insert(*entry));
    let lines: Vec<Line> = missing
        .map(|entry| to_line(entry.clone(), &mut streams))
        .collect();
    // Use a new salt, so that the part isn't dropped as a duplicate of an earlier part with the same lines. These lines
    // are known to be missing now.
    let salt = reader.scanner.applied_index();
    let part = encode_part(tenant, line_table(&Vec::from_iter(&lines)), salt);
    Ok((lines.len() as u64, part))
}
