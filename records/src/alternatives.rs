//! Simplifies a filter that tests both a record's text and its attributes.
//!
//! A row group may have to be read for its attributes, although the index shows that none of its texts can match. For
//! that row group, the test of the text is replaced with `false`.

use std::borrow::Cow;

use crate::block::RowGroup;
use crate::error::Result;
use crate::field::{FieldLocation, Filter};
use crate::index::lookup_of;
use crate::scan::{Scanner, Source};

/// The number of index lookups that a read caches. A read works on a few blocks at a time, and looks up a few texts in
/// each.
const CACHED_LOOKUPS: usize = 24;

impl Scanner {
    /// Returns a filter that selects the same rows of `source` as `filter`. It is simplified only if `filter` tests
    /// `FieldLocation::AnyAttribute` and `source` is a row group that isn't archived. In that case, a test of the text
    /// is replaced with `false` if the index shows that no row passes it.
    pub(crate) fn simplified<'a>(&self, filter: &'a Filter, source: &Source) -> Result<Cow<'a, Filter>> {
        match source {
            // Skip archived blocks, because reading their index would cost more requests to the object store.
            Source::RowGroup(block, row_group)
                if tests_any_attribute(filter) && !self.view.is_archived(*block) =>
            {
                Ok(Cow::Owned(self.without_absent_texts(filter, *block, row_group)?))
            }
            _ => Ok(Cow::Borrowed(filter)),
        }
    }

    fn without_absent_texts(&self, filter: &Filter, block: usize, row_group: &RowGroup) -> Result<Filter> {
        let simplify = |inner: &Filter| self.without_absent_texts(inner, block, row_group);
        let each = |filters: &[Filter]| filters.iter().map(simplify).collect::<Result<Vec<Filter>>>();
        Ok(match filter {
            Filter::All(filters) => Filter::all(each(filters)?),
            Filter::Any(filters) => Filter::any(each(filters)?),
            Filter::Not(inner) => Filter::Not(Box::new(simplify(inner)?)),
            Filter::Test(field, _)
                if field.location == FieldLocation::Text && !self.may_have(filter, block, row_group)? =>
            {
                Filter::Any(Vec::new())
            }
            Filter::Test(..) => filter.clone(),
        })
    }

    fn may_have(&self, filter: &Filter, block: usize, row_group: &RowGroup) -> Result<bool> {
        let lookup = lookup_of(self.signal, filter);
        let look_up = || {
            let open = self.block(block)?;
            let numbers = open.block.summary.index.row_groups_for(&open.file, &lookup)?;
            let all = open.row_groups()?;
            Ok(Vec::from_iter(
                numbers.iter().map(|number| all[*number as usize].offset),
            ))
        };
        let offsets = self
            .looked_up
            .get((block, lookup.clone()), CACHED_LOOKUPS, look_up)?;
        Ok(offsets.contains(&row_group.offset))
    }
}

fn tests_any_attribute(filter: &Filter) -> bool {
    match filter {
        Filter::All(filters) | Filter::Any(filters) => filters.iter().any(tests_any_attribute),
        Filter::Not(inner) => tests_any_attribute(inner),
        Filter::Test(field, _) => field.location == FieldLocation::AnyAttribute,
    }
}
