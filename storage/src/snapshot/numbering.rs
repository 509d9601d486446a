//! Chooses the numbers that a snapshot's blocks get on the receiver, so that the receiver can reuse the blocks that it
//! has staged.
//!
//! The numbers have to ascend as on the sender, because tombstones hide blocks by their numbers. Between two attempts
//! the sender's blocks may change, for example with a new leader: there may be other blocks, or the same blocks in
//! another order.

use hashbrown::HashMap;

use crate::disk::staged::Staged;

/// The distance between new numbers, which leaves room for blocks that a later attempt puts between them.
const SPACING: u64 = 16;

/// A staged block that has the same fingerprint as the sender's block with the index `index`.
struct Candidate {
    index: u64,
    offset: u64,
    /// The maximum number of bytes that can be reused by a sequence of candidates that ends with this one. `previous`
    /// is the candidate before this one in that sequence.
    bytes: u64,
    previous: Option<usize>,
}

/// Returns an offset from the first reserved block number for each of the sender's blocks, which are given by their
/// fingerprints. The offsets ascend, and are chosen so that as many staged bytes as possible keep their block number.
pub(super) fn offsets(fingerprints: &[u64], staged: &Staged) -> Vec<u64> {
    let kept = kept_in_place(fingerprints, staged);
    let last_kept = kept.keys().copied().max();
    let mut next = 0;
    let offset_of = |index| {
        let offset = match kept.get(&index) {
            Some(offset) => *offset,
            None if Some(index) < last_kept => next,
            None => next + SPACING - 1,
        };
        next = offset + 1;
        offset
    };
    (0..fingerprints.len() as u64).map(offset_of).collect()
}

/// Finds the sequence of candidates that reuses the most bytes, while leaving room between them for the sender's other
/// blocks. Returns the offsets of those candidates, keyed by the index of the block.
fn kept_in_place(fingerprints: &[u64], staged: &Staged) -> HashMap<u64, u64> {
    let all = staged.blocks.iter();
    let by_fingerprint: HashMap<_, _> = all
        .map(|(offset, staged)| (staged.fingerprint, (*offset, staged.digest.bytes)))
        .collect();
    let mut candidates: Vec<Candidate> = Vec::new();
    for (index, fingerprint) in (0..).zip(fingerprints) {
        let found = by_fingerprint.get(fingerprint);
        let Some(&(offset, bytes)) = found.filter(|(offset, _)| *offset >= index) else {
            continue;
        };
        let previous = (0..candidates.len())
            .filter(|&at| candidates[at].offset + (index - candidates[at].index) <= offset)
            .max_by_key(|&at| candidates[at].bytes);
        candidates.push(Candidate {
            index,
            offset,
            bytes: bytes.saturating_add(previous.map_or(0, |at| candidates[at].bytes)),
            previous,
        });
    }
    let last = candidates.iter().max_by_key(|candidate| candidate.bytes);
    std::iter::successors(last, |candidate| candidates.get(candidate.previous?))
        .map(|candidate| (candidate.index, candidate.offset))
        .collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::disk::staged::StagedBlock;

    /// Returns staged blocks from pairs of an offset and a fingerprint. The fingerprint is also the block's size in
    /// bytes.
    fn staged(blocks: impl IntoIterator<Item = (u64, u64)>) -> Staged {
        let mut staged = Staged::default();
        for (offset, fingerprint) in blocks {
            let block: &mut StagedBlock = staged.blocks.entry(offset).or_default();
            block.fingerprint = fingerprint;
            block.digest.bytes = fingerprint;
        }
        staged
    }

    #[test]
    fn staged_blocks_stay_in_place_when_others_come_go_or_move() {
        assert_eq!(offsets(&[5, 6, 7], &Staged::default()), [15, 31, 47]);
        let three = staged([(15, 5), (31, 6), (47, 7)]);
        assert_eq!(offsets(&[5, 6, 7, 8], &three), [15, 31, 47, 63]);
        assert_eq!(offsets(&[1, 5, 2, 3, 7], &three), [0, 15, 16, 17, 47]);
        // The two smaller blocks keep their offsets, because together they are larger than the block that has moved
        // before them.
        assert_eq!(offsets(&[7, 5, 6], &three), [0, 15, 31]);
        // The staged offsets are adjacent and leave no room for the block between them, so only one of them is kept.
        assert_eq!(offsets(&[5, 1, 6], &staged([(3, 5), (4, 6)])), [0, 1, 4]);
    }

    proptest! {
        #[test]
        fn offsets_ascend(
            fingerprints in prop::collection::vec(0u64..12, 0..20),
            have in prop::collection::vec((0u64..30, 0u64..12), 0..20),
        ) {
            let offsets = offsets(&fingerprints, &staged(have));
            prop_assert_eq!(offsets.len(), fingerprints.len());
            prop_assert!(offsets.is_sorted_by(|a, b| a < b), "{:?}", offsets);
        }
    }
}
