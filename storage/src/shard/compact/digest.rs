//! The digest of a day's local samples, by which replicas compare a day before they drop it for the archive.

use quorate_archive::Digest;
use quorate_series::SampleColumns;
use roaring::RoaringBitmap;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::merge::{Inputs, TIMES_BYTES_MAX};
use crate::disk::archived::{spanning, window_of};
use crate::disk::row_group::{RowGroupScan, Source};
use crate::disk::rows::RowGroupKind;
use crate::error::StorageError;
use crate::head::histogram_head::encoded;

/// Returns a hash of the state that can change a day's samples after the opening entry, such as backfills, deletions
/// and watermarks.
///
/// `retired` has the day's retired series. The replica no longer knows their tenants, and so can't leave their expired
/// samples out of the digest. Their ids are therefore part of the hash if any watermark has reached the day.
fn basis(inputs: &Inputs<'_>, day: i64, retired: &RoaringBitmap) -> u64 {
    let meta = inputs.meta;
    let window_ms = window_of(day);
    let archived = &meta.archived;
    let watermarks = meta
        .retentions
        .watermarks(&meta.clock)
        .map(|(_, watermark_ms)| watermark_ms);
    let expiring = watermarks
        .chain([meta.clock.watermark_ms])
        .filter(|ms| *ms > window_ms.0)
        .count();
    let unknown = retired.iter().filter(|_| expiring > 0);
    let facts = [
        archived.opened,
        archived.backfilled.get(&day).copied().unwrap_or(0),
        archived
            .tombstones
            .highest_bound(&[spanning(0, window_ms)])
            .max(archived.opened),
        archived.days.get(&day).map_or(0, |listed| listed.as_of),
        expiring as u64,
        unknown.fold(0, |hash, id| xxh3_64_with_seed(&id.to_le_bytes(), hash)),
    ];
    xxh3_64(facts.map(u64::to_le_bytes).as_flattened())
}

/// Computes the digest of a day, or returns `None` if `stop` returns true. The digest is the sum of a hash of each
/// sample, so it doesn't depend on how the samples are split into blocks. Tenants whose watermark is past the start of
/// the day are left out, because the watermark moves all the time.
pub(super) fn of_day(
    inputs: &Inputs<'_>,
    day: i64,
    retired: &RoaringBitmap,
    stop: &dyn Fn() -> bool,
) -> Result<Option<Digest>, StorageError> {
    let shard = inputs.shard;
    let mut sum = 0_u64;
    let mut retired_here = RoaringBitmap::new();
    let mut floats = SampleColumns::new();
    let mut histograms = Vec::new();
    for (block, kind) in inputs
        .blocks
        .iter()
        .flat_map(|block| RowGroupKind::ALL.map(|kind| (block.number, kind)))
    {
        let mut scan = RowGroupScan::new(
            Source::Local(&shard.db),
            shard.key,
            (block, kind),
            TIMES_BYTES_MAX,
        )?;
        while let Some(series) = scan.peek().map(|column| column.series) {
            if stop() {
                return Ok(None);
            }
            if inputs.flushed.series_key(series).is_none() || inputs.watermark_ms(series) > window_of(day).0 {
                scan.skip()?;
                continue;
            }
            retired_here.extend(u32::try_from(series).ok().filter(|id| retired.contains(*id)));
            floats.clear();
            match kind {
                RowGroupKind::Values => scan.take(&mut floats)?,
                RowGroupKind::Histograms => scan.take_histograms(&mut histograms)?,
            };
            let of_floats = floats.iter().map(|(t, value)| (t, value.to_bits()));
            let of_histograms = histograms
                .drain(..)
                .map(|(t, histogram)| (t, xxh3_64(&encoded(&histogram))));
            let mask = inputs.mask(series);
            for (t, bits) in of_floats
                .chain(of_histograms)
                .filter(|(t, _)| !mask.hides(block, *t))
            {
                let sample = [t.to_le_bytes(), bits.to_le_bytes()];
                sum = sum.wrapping_add(xxh3_64_with_seed(sample.as_flattened(), series));
            }
        }
    }
    Ok(Some(Digest {
        basis: basis(inputs, day, &retired_here),
        sum,
    }))
}
