//! The records of a run, whatever their signal. Every record follows from its number.

use std::fmt::Debug;
use std::ops::Range;

use quorate_attribute::{Filter, Window};
use quorate_records::field::Filter as StoredFilter;
use quorate_records::{Result, Signal, Store, TableBuilder};

use crate::random::Random;

/// Nothing of the last one is deleted, so the group never forgets its recent parts.
pub const TENANTS: [&str; 3] = ["a", "b", "c"];
const NAMES: [&str; 3] = ["get", "put", "scan"];
pub(super) const SHADES: u64 = 5;
/// Records have one of this many times.
const SLOTS: u64 = 100;

/// How the records of a signal are made from numbers, and read.
pub trait SimulatedSignal: Debug + Sync {
    /// The signal of the store.
    fn signal(&self) -> &'static Signal;

    /// Whether reads return each of several equal records. Otherwise they return the first.
    fn keeps_equal_records(&self) -> bool;

    /// The records with these numbers.
    fn table(&self, numbers: &[u64]) -> TableBuilder;

    /// The condition of a deletion.
    fn stored_filter(&self, choice: &Choice) -> StoredFilter;

    /// The records of the entries after the first index through the second.
    fn arrivals(&self, store: &Store, entries: (u64, u64)) -> Result<Vec<Shown>>;

    /// What a search returns for a record.
    fn found_as(&self, number: u64) -> u64;

    /// Searches a store.
    fn search(&self, store: &Store, choice: &Choice) -> Result<Vec<u64>>;
}

/// A record that a replica has returned.
#[derive(Debug)]
pub struct Shown {
    /// Whose it is.
    pub tenant: String,
    /// Its number.
    pub number: u64,
    /// The entry that has brought it.
    pub index: u64,
    /// What was returned, if it isn't the record with this number.
    pub altered: Option<String>,
}

pub(super) fn name_of(number: u64) -> &'static str {
    NAMES[number as usize % NAMES.len()]
}

pub(super) fn time_ns_of(number: u64) -> u64 {
    2 * (number % SLOTS) + 1
}

/// Some records have no shade, and only a negation selects them.
pub(super) fn shade_of(number: u64) -> Option<u64> {
    (!number.is_multiple_of(7)).then_some(number % SHADES)
}

/// The records that a deletion or a search selects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Choice {
    /// Whose they are.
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

    /// Whether it selects a record.
    pub fn takes(&self, tenant: &str, number: u64) -> bool {
        tenant == self.tenant
            && self.slots.contains(&(number % SLOTS))
            && (shade_of(number) == Some(self.shade)) != self.is_negated
    }

    /// Its condition, given that for a shade.
    pub(super) fn filter<F>(&self, has_shade: impl Fn(u64) -> Filter<F>) -> Filter<F> {
        let equal = has_shade(self.shade);
        if self.is_negated {
            Filter::Not(Box::new(equal))
        } else {
            equal
        }
    }

    /// Its time slots, for the store.
    pub fn window(&self) -> Window {
        Window {
            start_ns: 2 * self.slots.start,
            end_ns: 2 * self.slots.end,
        }
    }
}
