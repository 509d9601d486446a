//! The parts that were applied and not flushed yet.

use std::sync::Arc;

use crate::part::Part;

/// The head keeps its parts in lists of this length. A clone shares the lists, which makes cloning fast.
const LIST_PARTS: usize = 256;

/// Parts in the order of their arrival.
#[derive(Clone, Default)]
pub(crate) struct Head {
    lists: Vec<Arc<Vec<Arc<Part>>>>,
    pub(crate) bytes: u64,
    pub(crate) plain_bytes: u64,
    pub(crate) records: u64,
}

impl Head {
    pub(crate) fn push(&mut self, part: Arc<Part>) {
        self.bytes += part.memory_bytes();
        self.plain_bytes += part.plain_bytes;
        self.records += part.extent.records;
        match self.lists.last_mut() {
            Some(last) if last.len() < LIST_PARTS => Arc::make_mut(last).push(part),
            _ => self.lists.push(Arc::new(vec![part])),
        }
    }

    pub(crate) fn parts(&self) -> impl DoubleEndedIterator<Item = &Arc<Part>> {
        self.lists.iter().flat_map(|list| list.iter())
    }

    /// Returns a head with the parts of the entries after `index`.
    pub(crate) fn after(&self, index: u64) -> Head {
        let later: Vec<_> = self
            .parts()
            .rev()
            .take_while(|part| part.arrival.index > index)
            .collect();
        let mut head = Head::default();
        later.into_iter().rev().for_each(|part| head.push(part.clone()));
        head
    }
}
