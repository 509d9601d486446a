//! The records of a run, for either signal. The content of a record is derived from its number.

use std::fmt::Debug;
use std::ops::Range;

use quorate_attribute::{Filter, Window};
use quorate_records::field::Filter as StoredFilter;
use quorate_records::{Result, Signal, Store, TableBuilder};

use crate::random::Random;

/// The tenants. No deletion applies to the last tenant, so the group never forgets that tenant's recent parts.
pub const TENANTS: [&str; 3] = ["a", "b", "c"];
const NAMES: [&str; 3] = ["get", "put", "scan"];
pub(super) const SHADES: u64 = 5;
/// The number of distinct timestamps that records have.
const SLOTS: u64 = 100;

/// How the records of a signal are generated from their numbers, and how they are read back.
pub trait SimulatedSignal: Debug + Sync {
    /// The signal of the store.
    fn signal(&self) -> &'static Signal;

    /// Whether reads return all copies of equal records. Otherwise they return only the first copy.
    fn keeps_equal_records(&self) -> bool;

    /// Returns a table of the records with these numbers.
    fn table(&self, numbers: &[u64]) -> TableBuilder;

    /// Returns the filter for a deletion of the records that `choice` selects.
    fn stored_filter(&self, choice: &Choice) -> StoredFilter;

    /// Returns the records that were stored by the entries after `entries.0`, up to and including `entries.1`.
    fn arrivals(&self, store: &Store, entries: (u64, u64)) -> Result<Vec<Shown>>;

    /// Returns the value by which a search result identifies the record with this number.
    fn found_as(&self, number: u64) -> u64;

    /// Searches a store for the records that `choice` selects, and returns their `found_as` values.
    fn search(&self, store: &Store, choice: &Choice) -> Result<Vec<u64>>;
}

/// A record that a replica has returned.
#[derive(Debug)]
pub struct Shown {
    /// The record's tenant.
    pub tenant: String,
    /// The record's number.
    pub number: u64,
    /// The index of the entry that stored the record.
    pub index: u64,
    /// The content that was returned, if it differs from the expected record with this number.
    pub altered: Option<String>,
}

pub(super) fn name_of(number: u64) -> &'static str {
    NAMES[number as usize % NAMES.len()]
}

pub(super) fn time_ns_of(number: u64) -> u64 {
    2 * (number % SLOTS) + 1
}

/// Returns a record's shade, an arbitrary attribute that a `Choice` filters on. Some records have no shade, and only a
/// negated `Choice` selects them.
pub(super) fn shade_of(number: u64) -> Option<u64> {
    (!number.is_multiple_of(7)).then_some(number % SHADES)
}

/// The records that a deletion or a search selects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Choice {
    /// The tenant of the records.
    pub tenant: &'static str,
    shade: u64,
    is_negated: bool,
    slots: Range<u64>,
}

impl Choice {
    /// A random choice among the records of one of these tenants.
    pub fn new(random: &mut Random, tenants: &[&'static str]) -> Choice {
        let first = random.below(SLOTS);
        Choice {
            tenant: random.pick::<&str>(tenants),
            shade: random.below(SHADES),
            is_negated: random.permille(400),
            slots: first..first + random.between(1, SLOTS / 2),
        }
    }

    /// Whether the choice selects a record.
    pub fn takes(&self, tenant: &str, number: u64) -> bool {
        tenant == self.tenant
            && self.slots.contains(&(number % SLOTS))
            && (shade_of(number) == Some(self.shade)) != self.is_negated
    }

    /// Returns the choice's filter. `has_shade` builds the filter that matches one shade.
    pub(super) fn filter<F>(&self, has_shade: impl Fn(u64) -> Filter<F>) -> Filter<F> {
        let equal = has_shade(self.shade);
        if self.is_negated {
            Filter::Not(Box::new(equal))
        } else {
            equal
        }
    }

    /// Returns the choice's time slots as a window for the store.
    pub fn window(&self) -> Window {
        Window {
            start_ns: 2 * self.slots.start,
            end_ns: 2 * self.slots.end,
        }
    }
}
