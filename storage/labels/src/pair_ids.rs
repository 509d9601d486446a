//! The ids of the series that carry one label pair.

use roaring::{MultiOps, RoaringBitmap};
use smallvec::SmallVec;

/// The maximum number of ids that are stored as a plain list, which takes less memory than a bitmap.
const LIST_MAX: usize = 24;

/// Builds a bitmap from ids in any order. Inserting them one by one would move the bitmap's content again and again.
fn set_of(mut ids: Vec<u32>) -> RoaringBitmap {
    let bytes = ids.iter().max().map_or(0, |max| *max as usize / 8 + 1);
    if bytes > 16 * ids.len() {
        ids.sort_unstable();
        return ids.into_iter().collect();
    }
    let mut bits = vec![0u8; bytes];
    ids.iter().for_each(|id| bits[*id as usize / 8] |= 1 << (id % 8));
    RoaringBitmap::from_lsb0_bytes(0, &bits)
}

/// The ids of the series that carry one label pair. Small sets are stored compactly, because most pairs of a churning
/// label belong to few series.
#[derive(Debug)]
pub(crate) enum Postings {
    /// A single id, or 0 for none, because ids begin at 1.
    One(u32),
    /// A few ids, ascending.
    List(Box<SmallVec<u32, 6>>),
    Many(Box<Many>),
}

#[derive(Debug)]
pub(crate) struct Many {
    set: RoaringBitmap,
    /// The newest ids, ascending and above those in `set`. They are buffered, because adding them to the set one by one
    /// would account for a third of the cost of registering a series.
    newest: SmallVec<u32, LIST_MAX>,
}

impl Postings {
    /// Adds an id higher than all before it.
    #[inline]
    pub(crate) fn push(&mut self, id: u32) {
        match self {
            Self::Many(many) => {
                if many.newest.len() == LIST_MAX {
                    let appended = many.set.append(many.newest.iter().copied());
                    appended.expect("ids are given out in ascending order");
                    many.newest.clear();
                }
                many.newest.push(id);
            }
            Self::One(0) => *self = Self::One(id),
            Self::One(first) => *self = Self::List(Box::new(SmallVec::from([*first, id]))),
            Self::List(ids) if ids.len() < LIST_MAX => ids.push(id),
            Self::List(ids) => {
                let set = ids.iter().collect();
                let newest = SmallVec::from([id]);
                *self = Self::Many(Box::new(Many { set, newest }));
            }
        }
    }

    /// The ids that are not in [`Self::set`].
    #[inline]
    fn list(&self) -> &[u32] {
        match self {
            Self::One(0) => &[],
            Self::One(id) => std::slice::from_ref(id),
            Self::List(ids) => ids,
            Self::Many(many) => &many.newest,
        }
    }

    #[inline]
    fn set(&self) -> Option<&RoaringBitmap> {
        match self {
            Self::Many(many) => Some(&many.set),
            Self::One(_) | Self::List(_) => None,
        }
    }

    pub(crate) fn len(&self) -> u64 {
        self.set().map_or(0, RoaringBitmap::len) + self.list().len() as u64
    }

    /// Whether any of these ids is in `within` and is accepted by `wanted`.
    pub(crate) fn any_within(&self, within: &RoaringBitmap, wanted: impl Fn(u32) -> bool) -> bool {
        // Try the newest ids first, because they are the most likely to be wanted.
        self.list().iter().any(|id| within.contains(*id) && wanted(*id))
            || self
                .set()
                .is_some_and(|set| (set & within).iter().rev().any(wanted))
    }

    /// Returns the union of `all`, restricted to `within` if that is given. The sets are joined in one step, because
    /// joining them one by one would copy the partial result each time.
    pub(crate) fn union(all: &[&Self], within: Option<&RoaringBitmap>) -> RoaringBitmap {
        let sets = all.iter().filter_map(|postings| postings.set());
        let ids = || all.iter().map(|postings| postings.len()).sum::<u64>();
        let mut found = match within {
            Some(within) if within.len() < ids() / 2 => sets.map(|set| set & within).union(),
            Some(within) => sets.union() & within,
            None => sets.union(),
        };
        let listed = set_of(all.iter().flat_map(|postings| postings.list()).copied().collect());
        found |= match within {
            Some(within) => listed & within,
            None => listed,
        };
        found
    }

    pub(crate) fn intersects(&self, other: &RoaringBitmap) -> bool {
        self.list().iter().any(|id| other.contains(*id))
            || self.set().is_some_and(|set| !set.is_disjoint(other))
    }

    pub(crate) fn len_within(&self, within: &RoaringBitmap) -> u64 {
        let listed = self.list().iter().filter(|id| within.contains(**id)).count();
        listed as u64 + self.set().map_or(0, |set| set.intersection_len(within))
    }

    pub(crate) fn memory_bytes(&self) -> u64 {
        let boxed = match self {
            Self::One(_) => 0,
            Self::List(ids) => {
                size_of::<SmallVec<u32, 6>>() + if ids.spilled() { ids.capacity() * 4 } else { 0 }
            }
            Self::Many(many) => size_of::<Many>() + many.set.serialized_size() + 40,
        };
        (size_of::<Self>() + boxed) as u64
    }
}
