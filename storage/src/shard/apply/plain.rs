//! The fast path, which nearly every sample takes: an in-order float of a known, active series.

use quorate_fault::mutant;

use super::Rules;
use crate::entry::Columns;
use crate::head::series::SeriesTable;
use crate::index::activity::in_two_spans;
use crate::shard::changes::Changes;

/// The end of a series' open chunk is prefetched this many samples ahead. The series' head holds the address of that
/// end, so the head is prefetched twice as far ahead.
const LOOK_AHEAD: usize = 12;

/// Stores the samples from index `from` on, up to the first that needs the slow path. Returns how many it stored.
#[inline(never)]
pub(super) fn append_plain(
    table: &mut SeriesTable,
    changes: &mut Changes,
    rules: Rules,
    tenant: u32,
    columns: &Columns,
    from: usize,
) -> usize {
    // Treat all references as ids. That is safe, because a reference that is an ordinal matches no head, and so takes
    // the slow path.
    let ids = &columns.refs[..];
    let timestamps = &columns.timestamps[..ids.len()];
    let values = &columns.values[..ids.len()];
    // If an ended series may have a sample at the same time, the two must be compared, so leave that to the slow path.
    let rules = Rules {
        watermark_ms: rules.watermark_ms.max(rules.ended_ms.saturating_add(1)),
        ..rules
    };
    if from == 0 {
        ids.iter()
            .take(2 * LOOK_AHEAD)
            .for_each(|id| table.prefetch_head(*id));
    }
    let mut at = from;
    while let Some(id) = ids.get(at) {
        if let Some(later) = ids.get(at + 2 * LOOK_AHEAD) {
            table.prefetch_head(*later);
        }
        if let Some(later) = ids.get(at + LOOK_AHEAD) {
            table.prefetch(*later);
        }
        let Some((head, arena)) = table.head_of(Some(tenant), *id) else {
            break;
        };
        while ids.get(at) == Some(id) {
            let timestamp_ms = timestamps[at];
            if !rules.in_order(timestamp_ms, head.newest_ms) || is_newly_active(timestamp_ms, head.newest_ms)
            {
                return at - from;
            }
            head.append(arena, timestamp_ms, bits_of(values[at]));
            changes.mark(timestamp_ms);
            at += 1;
        }
    }
    at - from
}

/// Whether a sample makes its series active in a new span. A series is already active in the span of its newest sample.
#[inline]
pub(super) fn is_newly_active(timestamp_ms: i64, newest_ms: i64) -> bool {
    newest_ms == i64::MIN || in_two_spans(timestamp_ms, newest_ms)
}

/// Returns the bits that are stored for a value.
#[inline]
pub(super) fn bits_of(value: f64) -> u64 {
    if mutant!("canonical_nan") {
        canonical_bits(value)
    } else {
        value.to_bits()
    }
}

/// Maps all NaNs to the same NaN, and negative zero to zero. Only a planted bug (`mutant!`) calls this.
fn canonical_bits(value: f64) -> u64 {
    if value.is_nan() {
        return f64::NAN.to_bits();
    }
    (value + 0.0).to_bits()
}
