//! The fingerprints of recent parts, by which the state machine recognizes duplicates. The fingerprints are numbered in
//! the order of their arrival, so that a flush can write only the new ones.

use std::collections::{BTreeMap, VecDeque};
use std::hash::BuildHasher;
use std::ops::Range;
use std::sync::Arc;

use hashbrown::{DefaultHashBuilder, HashTable};
use quorate_series::varint::{Reader, put_i64, put_u64};
use xxhash_rust::xxh3::xxh3_64;

use crate::error::{Result, StoreError};
use crate::files::Pinned;
use crate::page::{list, seal, whole};
use crate::signal::Signal;

const FINGERPRINTS: &[u8; 4] = b"QRFP";
/// How long the fingerprint of a part is remembered, measured by the timestamps of the log's entries.
const REMEMBERED_MS: i64 = 60 * 60 * 1_000;
/// A flush joins files of fingerprints only if the result has at most this many fingerprints.
const MAX_JOINED: u64 = 65_536;

/// A fingerprint, and when it arrived.
pub(crate) type Stamped = ([u8; 16], i64);

/// Which fingerprints are still valid.
#[derive(Clone, Default)]
pub(crate) struct Validity {
    /// The numbers of the fingerprints that are remembered.
    pub(crate) numbers: Range<u64>,
    /// Maps the hash of a tenant to the number of the first fingerprint after that tenant's last deletion. The tenant's
    /// fingerprints with lower numbers are invalid.
    pub(crate) cleared_before: BTreeMap<u64, u64>,
}

/// A file with consecutive fingerprints.
#[derive(Clone)]
pub(crate) struct Segment {
    pub(crate) file: Arc<Pinned>,
    pub(crate) numbers: Range<u64>,
}

#[derive(Default)]
pub(crate) struct Fingerprints {
    pub(crate) validity: Validity,
    queue: VecDeque<Stamped>,
    numbers: HashTable<u64>,
    hasher: DefaultHashBuilder,
}

impl Fingerprints {
    pub(crate) fn load(validity: &Validity, segments: &[Segment]) -> Result<Fingerprints> {
        let mut loaded = Fingerprints::default();
        loaded.validity.numbers = validity.numbers.start..validity.numbers.start;
        loaded.validity.cleared_before = validity.cleared_before.clone();
        for Segment { file, numbers } in segments {
            let bytes = file.open()?.read(0, file.id.bytes as usize)?;
            let mut time_ms = 0i64;
            let stamped = |reader: &mut Reader<'_>| {
                time_ms = time_ms.wrapping_add(reader.varint_i64()?);
                Some((reader.array()?, time_ms))
            };
            let content = file.signal().content(FINGERPRINTS, &bytes, file.path.display())?;
            let all: Vec<Stamped> = whole(content, |reader| list(reader, stamped)).unwrap_or_default();
            for (number, stamped) in numbers.clone().zip(all) {
                if number == loaded.validity.numbers.end {
                    loaded.push(stamped);
                }
            }
        }
        if quorate_fault::mutant!("span_fingerprints_not_loaded") {
            loaded.numbers.clear();
        }
        if loaded.validity.numbers == validity.numbers {
            Ok(loaded)
        } else {
            Err(StoreError::damaged(
                "a file of fingerprints",
                "it lacks some that the manifest names",
            ))
        }
    }

    pub(crate) fn contains(&self, tenant: &str, fingerprint: [u8; 16]) -> bool {
        let cleared = self.validity.cleared_before.get(&xxh3_64(tenant.as_bytes()));
        let is_it = |number: &u64| {
            self.queue[(number - self.validity.numbers.start) as usize].0 == fingerprint
                && cleared.is_none_or(|before| number >= before)
        };
        self.numbers
            .find(self.hasher.hash_one(fingerprint), is_it)
            .is_some()
    }

    pub(crate) fn push(&mut self, stamped: Stamped) {
        let Range { start, end } = self.validity.numbers;
        self.queue.push_back(stamped);
        self.validity.numbers.end += 1;
        let hash = |number: &u64| self.hasher.hash_one(self.queue[(number - start) as usize].0);
        self.numbers.insert_unique(hash(&end), end, hash);
    }

    /// Forgets the fingerprints that are too old, and then the oldest ones until at most `max` remain.
    pub(crate) fn expire(&mut self, now_ms: i64, max: usize) {
        while let Some((fingerprint, time_ms)) = self.queue.front()
            && (self.queue.len() > max || now_ms.saturating_sub(*time_ms).saturating_abs() > REMEMBERED_MS)
        {
            let first = self.validity.numbers.start;
            if let Ok(entry) = self
                .numbers
                .find_entry(self.hasher.hash_one(fingerprint), |number| *number == first)
            {
                entry.remove();
            }
            self.queue.pop_front();
            self.validity.numbers.start += 1;
        }
    }

    /// Forgets the fingerprints of a tenant.
    pub(crate) fn clear(&mut self, tenant: &str) {
        let Validity {
            numbers,
            cleared_before,
        } = &mut self.validity;
        cleared_before.insert(xxh3_64(tenant.as_bytes()), numbers.end);
        cleared_before.retain(|_, before| *before > numbers.start);
    }

    /// Removes expired segments from `segments`, and returns the fingerprints that the remaining segments lack. The
    /// caller writes these as a new segment.
    ///
    /// Trailing segments that are no larger than the new one are removed too, and their fingerprints are included in
    /// the result, up to `MAX_JOINED` fingerprints. So there are few files, and a fingerprint is seldom written again.
    pub(crate) fn unsaved(&self, segments: &mut Vec<Segment>) -> Vec<Stamped> {
        let Range { start, end } = self.validity.numbers;
        segments.retain(|segment| segment.numbers.end > start);
        let mut from = segments.last().map_or(start, |last| last.numbers.end);
        while let Some(last) = segments.last()
            && from - last.numbers.start <= end - from
            && end - last.numbers.start <= MAX_JOINED
        {
            from = last.numbers.start.max(start);
            segments.pop();
        }
        self.queue.range((from - start) as usize..).copied().collect()
    }
}

pub(crate) fn encode_segment(signal: &Signal, fingerprints: &[Stamped]) -> Vec<u8> {
    let mut out = signal.header(FINGERPRINTS);
    let mut before_ms = 0;
    put_u64(&mut out, fingerprints.len() as u64);
    for (fingerprint, time_ms) in fingerprints {
        put_i64(&mut out, time_ms.wrapping_sub(before_ms));
        out.extend(fingerprint);
        before_ms = *time_ms;
    }
    seal(out)
}
