//! The status of the archive as text.

use quorate_client::{ArchiveReads, ArchiveStatus, ArchivedSignal};
use quorate_config::duration::format_ms;

use crate::membership::show_bytes;
use crate::print::{counted, one_line};
use crate::table::table;

const UNUSED: &str = "This cluster has no archive: all data stays on the nodes' disks.\n\
                      To move older data to the store of backups, set local_retention, span_local_retention or\n\
                      line_local_retention with `quorate cluster limits set`.";

const FALLBACKS: &str = "An older backup named here is held until released. The commands backup export and backup restore write its data back,\n\
                         as the manual says under \"If archived data is lost\".";

/// Formats the whole status.
pub(super) fn status(status: &ArchiveStatus) -> String {
    if !status.is_used {
        return UNUSED.to_owned();
    }
    let mut lines = vec![location(status), signals(&status.signals)];
    lines.push("The sizes are those of one copy. Data that isn't flushed yet is not counted.".to_owned());
    lines.extend(status.signals.iter().flat_map(remarks));
    if !status.reads.is_empty() {
        lines.push(format!(
            "\nReads of the archive since the start of each node:\n{}",
            reads(&status.reads)
        ));
    }
    if status.lost_items > 0 {
        lines.push(format!("\n{}", lost(status)));
        lines.push(
            "Queries that need this data fail, and nothing more is archived. Bring the objects back from a copy of the\n\
             store and run `quorate backup create`, or give the data up with `quorate archive discard-lost`."
                .to_owned(),
        );
    }
    lines.join("\n")
}

/// Returns a sentence with the archived and local sizes, followed by any problems.
pub(super) fn summary(status: &ArchiveStatus) -> String {
    let sum = |bytes: fn(&ArchivedSignal) -> u64| show_bytes(status.signals.iter().map(bytes).sum());
    let mut lines = vec![format!(
        "The archive has {}, and one copy of the local data {}. `quorate archive status` has the details.",
        sum(|signal| signal.archived_bytes),
        sum(|signal| signal.local_bytes)
    )];
    lines.extend(status.signals.iter().flat_map(remarks));
    lines.extend((status.lost_items > 0).then(|| format!("{}.", lost_heading(status))));
    lines.join("\n")
}

/// Lists the lost items.
pub(super) fn lost(status: &ArchiveStatus) -> String {
    let mut lines = vec![format!("{}:", lost_heading(status))];
    lines.extend(status.lost.iter().map(|item| {
        let size = show_bytes(item.bytes);
        one_line(&format!("  {} ({size}): {}", item.name, item.problem))
    }));
    let more = status.lost_items.saturating_sub(status.lost.len() as u64);
    lines.extend((more > 0).then(|| format!("  and {more} more")));
    lines.push(FALLBACKS.to_owned());
    lines.join("\n")
}

fn lost_heading(status: &ArchiveStatus) -> String {
    format!(
        "Objects are missing or damaged in {} ({})",
        counted(status.lost_items, "archived item"),
        show_bytes(status.lost_bytes)
    )
}

fn location(status: &ArchiveStatus) -> String {
    match (status.store.as_str(), status.interval_ms) {
        ("", _) => "This node can't read the archive, because store.url is not set.".to_owned(),
        (store, 0) => format!("The archive is in {store}. No backups are scheduled to move data there."),
        (store, interval_ms) => format!(
            "The archive is in {store}. Backups move data there every {}.",
            format_ms(interval_ms)
        ),
    }
}

/// Formats a duration, rounded down to seconds, minutes or hours depending on its length.
fn roughly(ms: u64) -> String {
    let unit_ms = match ms {
        ..600_000 => 1_000,
        600_000..86_400_000 => 60_000,
        _ => 3_600_000,
    };
    format_ms(ms / unit_ms * unit_ms)
}

fn signals(signals: &[ArchivedSignal]) -> String {
    let header = [
        "signal",
        "local retention",
        "local",
        "archived",
        "items",
        "due for",
        "deletions to rewrite",
    ];
    let mut rows = table(header, &[1, 2, 3, 4, 5, 6]);
    for signal in signals {
        rows.add_row([
            signal.signal.clone(),
            match signal.local_retention_ms {
                0 => "off".to_owned(),
                ms => format_ms(ms),
            },
            show_bytes(signal.local_bytes),
            show_bytes(signal.archived_bytes),
            signal.items.to_string(),
            match signal.overdue_ms {
                0 => "-".to_owned(),
                ms => roughly(ms),
            },
            signal.pending_deletions.to_string(),
        ]);
    }
    rows.to_string()
}

fn remarks(signal: &ArchivedSignal) -> Vec<String> {
    let name = &signal.signal;
    let mut remarks = Vec::new();
    if signal.is_behind {
        remarks.push(format!(
            "Archiving is behind: {name} have been due for {}. The next backup moves them, if it succeeds.",
            roughly(signal.overdue_ms)
        ));
    }
    if !signal.missing_groups.is_empty() {
        remarks.push(format!(
            "The figures of {name} lack {}, of which no replica has responded.",
            counted(signal.missing_groups.len() as u64, "group")
        ));
    }
    remarks
}

fn reads(nodes: &[ArchiveReads]) -> String {
    let header = [
        "node",
        "requests",
        "failed",
        "read",
        "lost reads",
        "cache",
        "cache hits",
    ];
    let mut rows = table(header, &[1, 2, 3, 4, 5, 6]);
    for node in nodes {
        let lookups = node.cache_hits.saturating_add(node.cache_misses);
        let hits = node.cache_hits.saturating_mul(100).checked_div(lookups);
        rows.add_row([
            node.node.to_string(),
            node.requests.to_string(),
            node.failed_requests.to_string(),
            show_bytes(node.read_bytes),
            node.lost_reads.to_string(),
            format!(
                "{} of {}",
                show_bytes(node.cache_bytes),
                show_bytes(node.cache_capacity_bytes)
            ),
            hits.map_or_else(|| "-".to_owned(), |percent| format!("{percent} %")),
        ]);
    }
    rows.to_string()
}

#[cfg(test)]
mod tests {
    use quorate_client::LostItem;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_status_has_the_sizes_the_reads_and_what_is_wrong() {
        let samples = ArchivedSignal {
            signal: "samples".into(),
            local_retention_ms: 30 * 86_400_000,
            local_bytes: 12_400_000_000,
            archived_bytes: 138_000_000_000,
            items: 2_680,
            overdue_ms: 11_123_456,
            is_behind: true,
            pending_deletions: 8,
            missing_groups: Vec::new(),
        };
        let lines = ArchivedSignal {
            signal: "lines".into(),
            local_bytes: 5_000_000,
            missing_groups: vec![131_136],
            ..ArchivedSignal::default()
        };
        let busy = ArchiveReads {
            node: 1,
            requests: 4_200,
            failed_requests: 3,
            read_bytes: 900_000_000,
            cache_hits: 900,
            cache_misses: 100,
            cache_bytes: 700_000_000,
            lost_reads: 2,
            cache_capacity_bytes: 16_000_000_000,
        };
        let idle = ArchiveReads {
            node: 2,
            cache_capacity_bytes: 16_000_000_000,
            ..ArchiveReads::default()
        };
        let found = ArchiveStatus {
            is_used: true,
            store: "s3://backups/prod".into(),
            interval_ms: 3_600_000,
            signals: vec![samples, lines],
            lost: vec![LostItem {
                group: 3,
                name: "2026-03-01 of shard 3".into(),
                bytes: 51_000_000,
                problem: "the object data/3/5f0c is missing".into(),
            }],
            lost_items: 2,
            lost_bytes: 99_000_000,
            lost_hash: 1,
            reads: vec![busy, idle],
        };
        let unused = status(&ArchiveStatus::default());
        let text = [status(&found), summary(&found), unused].join("\n\n");
        assert_listing!("status", text, json!(found));
    }
}
