//! Memory for open chunks: chains of blocks that are allocated from pages, instead of a heap allocation for each
//! series. In this module, *block* means a piece of memory.
//!
//! A chunk grows by adding a block, and is never reallocated. Reallocation would waste memory: all series grow at about
//! the same pace, so no other chunk would be small enough to reuse the freed allocation. A block begins with a link to
//! the end of the previous block, followed by 64-bit words.

/// The sizes of the first blocks of a chain, in words. All further blocks have the last size in this list.
const BLOCK_WORDS: [u8; 8] = [2, 3, 3, 4, 8, 12, 16, 32];
/// The unit of addresses in the arena. A link takes one cell, and a word two.
type Cell = [u8; 4];
const PAGE_CELLS: u32 = 1 << 14;
/// The number of cells at which the arena counts as full. It is below the end of the address space by more than the
/// size of the longest chunk.
const FULL_CELLS: u32 = u32::MAX - 4 * PAGE_CELLS;

/// The end of a chain of blocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Chain {
    /// The address after the last word.
    end: u32,
    /// The number of words that the last block still has room for.
    room: u8,
    blocks: u8,
}

impl Chain {
    pub(crate) const EMPTY: Self = Self {
        end: 0,
        room: 0,
        blocks: 0,
    };

    #[inline]
    pub(crate) fn is_empty(self) -> bool {
        self.blocks == 0
    }
}

/// Returns the size class of the block with this number in a chain, as an index into [`BLOCK_WORDS`].
fn class_of(number: u8) -> usize {
    usize::from(number).min(BLOCK_WORDS.len() - 1)
}

fn cells_of(words: u8) -> u32 {
    1 + 2 * u32::from(words)
}

/// All blocks of one shard.
#[derive(Debug, Default)]
pub(crate) struct Arena {
    pages: Vec<Box<[Cell]>>,
    /// The first address that was never allocated.
    top: u32,
    /// The addresses of the free blocks of each size class.
    free: [Vec<u32>; BLOCK_WORDS.len()],
}

impl Arena {
    /// Whether the address space of 16 GiB is running out. From then on, only one chain at a time may grow, and it has
    /// to be freed afterwards.
    #[inline]
    pub(crate) fn is_full(&self) -> bool {
        self.top >= FULL_CELLS
    }

    /// Appends a word to a chain.
    #[inline]
    pub(crate) fn push(&mut self, chain: &mut Chain, word: u64) {
        if chain.room == 0 {
            *chain = self.grown(*chain);
        }
        self.cells_mut(chain.end, 2).copy_from_slice(&word.to_be_bytes());
        chain.end += 2;
        chain.room -= 1;
    }

    #[inline(never)]
    fn grown(&mut self, chain: Chain) -> Chain {
        let class = class_of(chain.blocks);
        let room = BLOCK_WORDS[class];
        let address = self.free[class]
            .pop()
            .unwrap_or_else(|| self.allocate(cells_of(room)));
        self.cells_mut(address, 1)
            .copy_from_slice(&chain.end.to_ne_bytes());
        Chain {
            end: address + 1,
            room,
            blocks: chain.blocks + 1,
        }
    }

    fn allocate(&mut self, cells: u32) -> u32 {
        let end = self.pages.len() as u32 * PAGE_CELLS;
        if self.top + cells > end {
            self.pages.push(vec![[0; 4]; PAGE_CELLS as usize].into());
            self.top = end;
        }
        self.top += cells;
        self.top - cells
    }

    #[inline]
    fn cells_mut(&mut self, address: u32, count: usize) -> &mut [u8] {
        let (page, at) = page_of(address);
        self.pages[page][at..at + count].as_flattened_mut()
    }

    /// Removes the last block from `chain`, and returns that block's address and words.
    #[inline]
    fn step_back(&self, chain: &mut Chain) -> Option<(u32, &[u8])> {
        let blocks = chain.blocks.checked_sub(1)?;
        let cells = cells_of(BLOCK_WORDS[class_of(blocks)] - chain.room);
        let address = chain.end - cells;
        let (page, at) = page_of(address);
        let (link, words) = self.pages[page][at..at + cells as usize].split_first()?;
        *chain = Chain {
            end: u32::from_ne_bytes(*link),
            room: 0,
            blocks,
        };
        Some((address, words.as_flattened()))
    }

    /// Returns the words of a chain, followed by `last`, as big-endian bytes.
    pub(crate) fn read(&self, mut chain: Chain, last: u64) -> Vec<u8> {
        let sizes = (0..chain.blocks).map(|number| usize::from(BLOCK_WORDS[class_of(number)]));
        let mut end = (sizes.sum::<usize>() - usize::from(chain.room)) * 8;
        let mut bytes = vec![0; end + 8];
        bytes[end..].copy_from_slice(&last.to_be_bytes());
        while let Some((_, words)) = self.step_back(&mut chain) {
            bytes[end - words.len()..end].copy_from_slice(words);
            end -= words.len();
        }
        bytes
    }

    /// Gives the blocks of a chain back.
    pub(crate) fn free(&mut self, mut chain: Chain) {
        while let Some((address, _)) = self.step_back(&mut chain) {
            self.free[class_of(chain.blocks)].push(address);
        }
    }

    /// Prefetches the memory that the next word of a chain will be written to.
    #[inline]
    pub(crate) fn prefetch(&self, chain: Chain) {
        let (page, at) = page_of(chain.end);
        if let Some(cell) = self.pages.get(page).and_then(|page| page.get(at)) {
            prefetch(cell);
        }
    }

    /// Prefetches whole chains. They are walked in lockstep, so that the cache misses of many links overlap.
    pub(crate) fn prefetch_whole(&self, chains: &mut [Chain]) {
        for _ in 0..chains.iter().map(|chain| chain.blocks).max().unwrap_or(0) {
            for (_, words) in chains.iter_mut().filter_map(|chain| self.step_back(chain)) {
                words.iter().rev().step_by(64).for_each(prefetch);
            }
        }
    }

    /// Forgets all blocks and returns their memory.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Returns the bytes of the blocks in use, plus the ends of pages that were too short for a block.
    pub(crate) fn bytes(&self) -> u64 {
        let classes = self.free.iter().zip(BLOCK_WORDS);
        let free: u32 = classes
            .map(|(free, words)| free.len() as u32 * cells_of(words))
            .sum();
        u64::from(self.top - free) * size_of::<Cell>() as u64
    }
}

#[inline]
fn page_of(address: u32) -> (usize, usize) {
    ((address / PAGE_CELLS) as usize, (address % PAGE_CELLS) as usize)
}

/// Prefetches a cache line without waiting for it. Nearly every sample touches lines that are in no CPU cache.
#[cfg(target_arch = "x86_64")]
#[allow(unsafe_code)]
#[inline]
pub(crate) fn prefetch<T>(target: &T) {
    use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
    // SAFETY: a prefetch is a hint: it changes nothing and can't fault, whatever the address. All x86-64 has it.
    unsafe { _mm_prefetch::<_MM_HINT_T0>(std::ptr::from_ref(target).cast()) }
}

#[cfg(not(target_arch = "x86_64"))]
pub(crate) fn prefetch<T>(_: &T) {}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn chains_that_grow_together_waste_little_and_freed_blocks_are_used_again() {
        let mut arena = Arena::default();
        for _ in 0..3 {
            let mut chains = [Chain::EMPTY; 500];
            for word in 0..100 {
                chains.iter_mut().for_each(|chain| arena.push(chain, word));
            }
            assert!((800..1000).contains(&(arena.bytes() / 500)));
            assert_eq!(arena.pages.len(), 8);
            chains.into_iter().for_each(|chain| arena.free(chain));
            assert!(arena.bytes() < 2000);
        }
    }

    proptest! {
        #[test]
        fn chains_keep_their_words(ops in proptest::collection::vec((0usize..60, 0u64..250), 1..200)) {
            let mut arena = Arena::default();
            let mut held = vec![(Chain::EMPTY, Vec::new()); 60];
            let mut word = 0u64;
            for (at, words) in ops {
                let (chain, bytes) = &mut held[at];
                if words % 5 == 0 {
                    arena.free(std::mem::replace(chain, Chain::EMPTY));
                    bytes.clear();
                }
                for _ in 0..words {
                    word = word.wrapping_add(0x9e37_79b9_7f4a_7c15);
                    arena.push(chain, word);
                    bytes.extend_from_slice(&word.to_be_bytes());
                }
            }
            for (chain, mut bytes) in held {
                bytes.extend(7u64.to_be_bytes());
                prop_assert_eq!(arena.read(chain, 7), bytes);
            }
        }
    }
}
