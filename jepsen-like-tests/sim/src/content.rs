//! The content of log entries, and its encoding.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_series::{Labels, Metadata, MetricType};
use quorate_storage::{
    Deletion, Delta, DeltaSeries, Limits, PartBuilder, Quota, encode_deletion_entry, encode_limits_entry,
    encode_quota_entry, encode_quota_return_entry, encode_retentions_entry, encode_write_entry,
};

use crate::records::orders::RecordOrder;
use crate::records::record::SimulatedSignal;
use crate::series::{Catalogue, Selector, Series, TENANTS};
use crate::value::{Value, histogram_of};

/// How a sample names its series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Named {
    /// By its position among the series that the part sends with labels.
    Labels(usize),
    /// By the id that the outcome of an earlier write has assigned.
    Id(u64),
}

/// A part of a write, before it is encoded.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Part {
    /// Number of the tenant.
    pub tenant: usize,
    /// Whether samples outside the out-of-order window are accepted.
    pub backfill: bool,
    /// Series that come with labels.
    pub series: Vec<Series>,
    /// Series, timestamp, value.
    pub samples: Vec<(Named, i64, Value)>,
    /// The deltas. Each has the sum's series and its hidden series, the timestamp, and the amount to add.
    pub deltas: Vec<([Named; 2], i64, u32)>,
    /// The exemplars. Each has its series, its timestamp, and a number that serves as both its value and its trace id.
    pub exemplars: Vec<(Named, i64, u32)>,
    /// Metric families, by number, with the revision of their metadata.
    pub families: Vec<(u32, u32)>,
}

/// Samples to be deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Erasure {
    /// Selects the series to delete from.
    pub selector: Selector,
    /// The first timestamp.
    pub start_ms: i64,
    /// The last timestamp.
    pub end_ms: i64,
}

impl Erasure {
    /// Whether this deletion covers the sample of `series` at `t`.
    pub fn takes(&self, series: Series, t: i64) -> bool {
        (self.start_ms..=self.end_ms).contains(&t) && self.selector.takes(series)
    }
}

/// A command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Order {
    /// Stores samples, exemplars and metadata.
    Write(Vec<Part>),
    /// Replaces the limits.
    Limits(Limits),
    /// Gives a tenant, by number, a quota of series.
    Quota(usize, Quota),
    /// Gives back the unused part of a tenant's quota. Holds the tenant's number and the quota epoch.
    Return(usize, u64),
    /// Replaces the per-tenant retentions, in milliseconds.
    Retentions(BTreeMap<usize, u64>),
    /// Deletes samples.
    Delete(Erasure),
    /// A command for a record group.
    Records(RecordOrder),
}

/// A log entry, before it is encoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Content {
    /// The leader's clock.
    pub now_ms: i64,
    /// The entry's command.
    pub order: Order,
}

impl Content {
    /// The entry's bytes.
    pub fn encode(&self, catalogue: &Catalogue, signal: &dyn SimulatedSignal) -> Bytes {
        let now_ms = self.now_ms;
        match &self.order {
            Order::Write(parts) => {
                let parts: Vec<Bytes> = parts.iter().map(|part| encode_part(part, catalogue)).collect();
                encode_write_entry(now_ms, &parts)
            }
            Order::Records(order) => order.encode(signal, now_ms),
            Order::Limits(limits) => encode_limits_entry(now_ms, limits),
            Order::Quota(tenant, quota) => encode_quota_entry(now_ms, TENANTS[*tenant], *quota),
            Order::Return(tenant, epoch) => encode_quota_return_entry(now_ms, TENANTS[*tenant], *epoch),
            Order::Retentions(own) => {
                let own = own.iter().map(|(tenant, ms)| (TENANTS[*tenant].to_owned(), *ms));
                encode_retentions_entry(now_ms, &own.collect())
            }
            Order::Delete(erasure) => {
                let deletion = Deletion {
                    tenant: TENANTS[erasure.selector.tenant].to_owned(),
                    matcher_sets: vec![erasure.selector.matchers()],
                    start_ms: erasure.start_ms,
                    end_ms: erasure.end_ms,
                };
                encode_deletion_entry(now_ms, &deletion)
            }
        }
    }
}

fn encode_part(part: &Part, catalogue: &Catalogue) -> Bytes {
    let mut builder = PartBuilder::new(TENANTS[part.tenant], 1);
    if part.backfill {
        builder.backfill();
    }
    for series in &part.series {
        builder.series(catalogue.get(*series).1.as_bytes());
    }
    for (named, t, value) in &part.samples {
        match (*named, *value) {
            (Named::Labels(at), Value::Float(bits)) => {
                builder.sample(at as u32, *t, f64::from_bits(bits));
            }
            (Named::Id(id), Value::Float(bits)) => builder.known(id, *t, f64::from_bits(bits)),
            (Named::Labels(at), Value::Histogram(seed) | Value::Strange(seed)) => {
                builder.histogram(at as u32, *t, &histogram_of(seed));
            }
            (Named::Id(id), Value::Histogram(seed) | Value::Strange(seed)) => {
                builder.known_histogram(id, *t, &histogram_of(seed));
            }
        }
    }
    for (both, t, amount) in &part.deltas {
        let series = match *both {
            [Named::Id(sum), Named::Id(hidden)] => DeltaSeries::Known([sum, hidden]),
            [Named::Labels(sum), Named::Labels(hidden)] => DeltaSeries::New([sum as u32, hidden as u32]),
            _ => unreachable!("a delta names both series in the same way"),
        };
        builder.delta(series, *t, Delta::Float(f64::from(*amount)));
    }
    for (named, t, number) in &part.exemplars {
        let value = f64::from(*number);
        let labels = trace(*number);
        match named {
            Named::Labels(at) => builder.exemplar(*at as u32, *t, value, &labels),
            Named::Id(id) => builder.known_exemplar(*id, *t, value, &labels),
        }
    }
    for (family, revision) in &part.families {
        builder.metadata(&family_name(*family), &metadata(*revision));
    }
    builder.finish()
}

/// Returns the labels of the exemplar with this number. The labels sort in the same order as the numbers.
pub fn trace(number: u32) -> Labels {
    Labels::from_pairs([("trace_id", format!("{number:08x}"))]).unwrap_or_else(|_| Labels::empty())
}

/// Name of a metric family.
pub fn family_name(family: u32) -> String {
    format!("metric_{family}")
}

/// Returns the metric metadata that the given revision number stands for.
pub fn metadata(revision: u32) -> Metadata {
    Metadata {
        kind: MetricType::ALL[revision as usize % MetricType::ALL.len()],
        help: format!("revision {revision}"),
        unit: String::new(),
    }
}
