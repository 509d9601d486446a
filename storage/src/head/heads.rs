//! The per-series data that writes and selections look up by id, stored in pages. A page whose series are all retired
//! takes no memory. Here *retired* means removed from memory, as in `SeriesTable`.

use crate::head::Head;

/// The number of series in one page.
const PAGE_SERIES: usize = 256;

#[derive(Debug, Default)]
struct Page {
    heads: Vec<Head>,
    /// A lower bound of each series' timestamps; `i64::MAX` while it has no sample.
    oldest_ms: Vec<i64>,
    /// The number of series that are not retired.
    live: usize,
}

/// The heads of all series of a shard, indexed by slot. A series' slot is its id minus 1.
#[derive(Debug, Default)]
pub(crate) struct Heads {
    pages: Vec<Page>,
    /// The number of slots that are used or skipped.
    len: usize,
    live: u64,
}

impl Heads {
    /// Returns the number of slots that are used or skipped, including those of retired series.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Returns the number of series that are not retired.
    pub(crate) fn live(&self) -> u64 {
        self.live
    }

    /// Adds a series in the next slot.
    pub(crate) fn push(&mut self, head: Head) {
        let number = self.len / PAGE_SERIES;
        if number == self.pages.len() {
            self.pages.push(Page {
                heads: Vec::with_capacity(PAGE_SERIES),
                oldest_ms: Vec::with_capacity(PAGE_SERIES),
                live: 0,
            });
        }
        let page = &mut self.pages[number];
        // Fill the slots that were skipped, and those of a page that was freed.
        page.heads.resize_with(self.len % PAGE_SERIES, Head::retired);
        page.oldest_ms.resize(self.len % PAGE_SERIES, i64::MAX);
        page.heads.push(head);
        page.oldest_ms.push(i64::MAX);
        page.live += 1;
        self.live += 1;
        self.len += 1;
    }

    /// Skips the slots before `slot`, as if their series had been retired.
    pub(crate) fn skip_to(&mut self, slot: usize) {
        self.len = self.len.max(slot);
        // Add only the pages before the next slot. That slot's page is created when a series needs it.
        let pages = self.pages.len().max(self.len / PAGE_SERIES);
        self.pages.resize_with(pages, Page::default);
    }

    /// The head of a slot, which may be retired.
    #[inline]
    pub(crate) fn get(&self, slot: usize) -> Option<&Head> {
        self.pages.get(slot / PAGE_SERIES)?.heads.get(slot % PAGE_SERIES)
    }

    /// The head of a slot, which may be retired.
    #[inline]
    pub(crate) fn get_mut(&mut self, slot: usize) -> Option<&mut Head> {
        let page = self.pages.get_mut(slot / PAGE_SERIES)?;
        page.heads.get_mut(slot % PAGE_SERIES)
    }

    /// Returns the lower bound of a slot's timestamps.
    #[inline]
    pub(crate) fn oldest_ms(&self, slot: usize) -> Option<i64> {
        let page = self.pages.get(slot / PAGE_SERIES)?;
        page.oldest_ms.get(slot % PAGE_SERIES).copied()
    }

    /// Like `oldest_ms`, but returns a mutable reference.
    pub(crate) fn oldest_ms_mut(&mut self, slot: usize) -> Option<&mut i64> {
        let page = self.pages.get_mut(slot / PAGE_SERIES)?;
        page.oldest_ms.get_mut(slot % PAGE_SERIES)
    }

    /// Retires a series, whose head must be empty.
    pub(crate) fn retire(&mut self, slot: usize) {
        let Some(page) = self.pages.get_mut(slot / PAGE_SERIES) else {
            return;
        };
        let Some(head) = page
            .heads
            .get_mut(slot % PAGE_SERIES)
            .filter(|head| !head.is_retired())
        else {
            return;
        };
        *head = Head::retired();
        page.live -= 1;
        self.live -= 1;
        if page.live == 0 {
            *page = Page::default();
        }
    }

    /// The series that are not retired, by slot.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (usize, &Head)> {
        let pages = self.pages.iter().enumerate();
        pages
            .flat_map(|(number, page)| (number * PAGE_SERIES..).zip(&page.heads))
            .filter(|(_, head)| !head.is_retired())
    }

    /// Like `iter`, but returns mutable heads.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (usize, &mut Head)> {
        let pages = self.pages.iter_mut().enumerate();
        pages
            .flat_map(|(number, page)| (number * PAGE_SERIES..).zip(&mut page.heads))
            .filter(|(_, head)| !head.is_retired())
    }

    /// Returns the memory of the pages in bytes, not counting the samples of the heads.
    pub(crate) fn memory_bytes(&self) -> u64 {
        let of = |page: &Page| {
            size_of::<Page>() + page.heads.capacity() * size_of::<Head>() + page.oldest_ms.capacity() * 8
        };
        self.pages.iter().map(of).sum::<usize>() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        #[test]
        fn slots_stay_where_they_are(
            ops in proptest::collection::vec((0u8..10, 0usize..2000), 1..600),
        ) {
            let mut heads = Heads::default();
            let mut live = BTreeSet::new();
            let mut len = 0;
            for (op, at) in ops {
                match op {
                    0 => {
                        heads.skip_to(at);
                        len = len.max(at);
                    }
                    1..4 => {
                        heads.retire(at);
                        live.remove(&at);
                    }
                    4 => {
                        (0..at).for_each(|slot| heads.retire(slot));
                        live = live.split_off(&at);
                    }
                    _ => {
                        heads.push(Head::new(7, len as u32));
                        *heads.oldest_ms_mut(len).unwrap() = len as i64;
                        live.insert(len);
                        len += 1;
                    }
                }
                prop_assert_eq!((heads.len(), heads.live()), (len, live.len() as u64));
                prop_assert_eq!(heads.iter().map(|(slot, _)| slot).collect::<BTreeSet<_>>(), live.clone());
                prop_assert_eq!(heads.iter_mut().map(|(slot, _)| slot).collect::<BTreeSet<_>>(), live.clone());
            }
            for slot in 0..len + 3 {
                let found = heads.get(slot).filter(|head| !head.is_retired());
                prop_assert_eq!(found.map(|head| head.hash as usize), live.get(&slot).copied());
                if live.contains(&slot) {
                    prop_assert_eq!(heads.oldest_ms(slot), Some(slot as i64));
                }
            }
            (0..len).for_each(|slot| heads.retire(slot));
            prop_assert_eq!(heads.memory_bytes(), (heads.pages.len() * size_of::<Page>()) as u64);
        }
    }
}
