//! The label index of a tenant, in memory: interned label pairs, the pairs of each series, and the series of each pair.

mod first;
pub mod label_order;
mod pair_ids;
pub mod pair_lists;
pub mod pairs;
pub mod postings;
