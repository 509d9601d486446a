//! What the requests of a signal mean, and how its records are divided among its groups.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_api::ApiError;
use quorate_attribute::Window;
use quorate_raft_log::GroupId;
use quorate_records::field::Filter;
use quorate_records::{Reader, Store, StoreError, TableBuilder};
use quorate_routing::ReadKind;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::placement::Placement;
use crate::spec::SignalSpec;

/// A part is closed once its records take this much memory. The limit leaves room for one more record of the maximum
/// size, so that the part always fits into a log entry.
const PART_BYTES: usize = 1 << 20;

/// The parts of a request. Each has the id of its group, and its records.
pub type Parts<'a, R> = Vec<(GroupId, Vec<&'a R>)>;

/// A value that nodes send each other, encoded by postcard.
pub trait Message: Serialize + DeserializeOwned + Send + Sync + 'static {}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Message for T {}

/// The requests of a signal, and what they mean for the store of one group.
pub trait GroupSignal: 'static {
    /// The fixed properties of the signal's groups.
    const SPEC: &'static SignalSpec;

    /// One record.
    type Record: Sync;
    /// A read of one group.
    type Query: Message + Clone;
    /// A replica's response to a `Query`.
    type Response: Message;
    /// Says which records are to be deleted.
    type Deletion: Message + Clone;

    /// Returns the key that places a record. A tenant's records with the same key are in the same group, unless groups
    /// were added between their timestamps.
    fn placement_key(record: &Self::Record) -> u128;

    /// Returns the timestamp that the sender gave a record. A resent record has the same timestamp, so it goes to the
    /// same group.
    fn time_ns(record: &Self::Record) -> u64;

    /// Returns the memory that a record takes, without what it shares with `previous`.
    fn memory_bytes(record: &Self::Record, previous: Option<&Self::Record>) -> usize;

    /// Returns how much the records count toward [`SignalSpec::rate`].
    fn rate_units(records: &[Self::Record]) -> u64 {
        records.len() as u64
    }

    /// The records as the rows of a table.
    fn table(records: &[&Self::Record]) -> TableBuilder;

    /// Returns the kind of a read, for the router. Reads that take about equally long should have the same kind.
    fn read_kind(query: &Self::Query) -> ReadKind;

    /// Whether the query evaluates a rule. Such a read doesn't queue behind the reads of clients, because the ruler
    /// limits its own concurrency.
    fn is_for_rule(_query: &Self::Query) -> bool {
        false
    }

    /// Responds to a query from one replica, within `query_bytes` of memory. It blocks.
    fn execute(reader: Reader, query: &Self::Query, query_bytes: u64) -> Result<Self::Response, ApiError>;

    /// Returns the filter and the time range that a deletion matches at format level `level`.
    fn condition(deletion: &Self::Deletion, level: u32) -> Result<(Filter, Window), ApiError>;

    /// Divides records from a backup into the messages for their groups.
    fn split_restored<'a>(
        placement: &Placement,
        tenant: &str,
        records: &'a [Self::Record],
    ) -> Parts<'a, Self::Record>
    where
        Self: Sized,
    {
        split::<Self>(placement, tenant, records)
    }

    /// Compares a [message](quorate_records::decode_message) from a backup with the store. Returns the number of its
    /// records that the tenant lacks, and the part that adds them. This call blocks.
    fn missing(store: &Store, tenant: &str, message: &[u8]) -> Result<(u64, Bytes), StoreError>;
}

/// Divides a request into parts. The parts depend on the request alone, so that a resend has the same fingerprints
/// (TRC-2).
pub fn split<'a, S: GroupSignal>(
    placement: &Placement,
    tenant: &str,
    records: &'a [S::Record],
) -> Parts<'a, S::Record> {
    let mut open: BTreeMap<GroupId, (Vec<&S::Record>, usize)> = BTreeMap::new();
    let mut parts = Vec::new();
    for record in records {
        let group = placement.group_of(tenant, S::placement_key(record), S::time_ns(record));
        let (part, bytes) = open.entry(group).or_default();
        *bytes += S::memory_bytes(record, part.last().copied());
        part.push(record);
        if *bytes >= PART_BYTES {
            parts.extend(open.remove(&group).map(|(part, _)| (group, part)));
        }
    }
    parts.extend(open.into_iter().map(|(group, (part, _))| (group, part)));
    parts
}
