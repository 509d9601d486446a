//! Exemplars: single observations behind the samples of a series, mostly with the id of a trace.
//!
//! A shard keeps a limited number of exemplars for each tenant: those that came last in its log.

use std::cmp::Ordering;
use std::collections::{BTreeMap, VecDeque};

use hashbrown::HashMap;
use quorate_series::{
    labels::check_canonical,
    varint::{Reader, put_bytes, put_i64, put_u64},
};

/// The maximum size of an exemplar's labels, in canonical bytes. Prometheus allows 128 characters of names and values.
pub const MAX_EXEMPLAR_LABELS_BYTES: usize = 1024;

/// An exemplar, in the form in which it is sent and stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredExemplar {
    /// The id of the exemplar's series. In a part, it is encoded as in `Columns::refs`.
    pub series: u64,
    /// Unix milliseconds.
    pub timestamp_ms: i64,
    /// The bits of the value.
    pub bits: u64,
    /// The exemplar's labels, as canonical bytes.
    pub labels: Box<[u8]>,
}

impl StoredExemplar {
    /// Appends the encoded exemplar.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_u64(out, self.series);
        put_i64(out, self.timestamp_ms);
        out.extend_from_slice(&self.bits.to_le_bytes());
        put_bytes(out, &self.labels);
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let exemplar = Self {
            series: reader.varint()?,
            timestamp_ms: reader.varint_i64()?,
            bits: u64::from_le_bytes(reader.array()?),
            labels: reader
                .bytes()
                .filter(|labels| labels.len() <= MAX_EXEMPLAR_LABELS_BYTES)?
                .into(),
        };
        check_canonical(&exemplar.labels).ok()?;
        Some(exemplar)
    }

    /// Compares this exemplar with `last`, the last exemplar of its series, by timestamp, value and labels. An exemplar
    /// that isn't greater is out of order or a duplicate. As in Prometheus, the exemplars before `last` are not
    /// considered.
    fn order(&self, last: &Self) -> Ordering {
        let value = |exemplar: &Self| f64::from_bits(exemplar.bits);
        let times = self.timestamp_ms.cmp(&last.timestamp_ms);
        let values = value(self).total_cmp(&value(last));
        times.then(values).then(self.labels.cmp(&last.labels))
    }
}

/// The result for one exemplar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExemplarVerdict {
    /// The exemplar was kept.
    Stored,
    /// The exemplar equals the last one of its series.
    Duplicate,
    /// The exemplar sorts before the last one of its series.
    OutOfOrder,
    /// The exemplar is older than the retention, or too far in the future.
    OutOfBounds,
    /// The exemplar's series could not be registered.
    NoSeries,
    /// Exemplar storage is disabled.
    Disabled,
}

/// A ring buffer with the exemplars of one tenant, oldest first.
#[derive(Clone, Debug, Default)]
struct Ring {
    exemplars: VecDeque<StoredExemplar>,
    /// The number of exemplars that were evicted from the ring so far.
    gone: u64,
    /// For each series in the ring, the sequence number of its last exemplar. The numbers count evicted exemplars too.
    last: HashMap<u64, u64>,
}

impl Ring {
    fn push(&mut self, exemplar: StoredExemplar, max: u64) -> ExemplarVerdict {
        match self.last_of(exemplar.series).map(|last| exemplar.order(last)) {
            Some(Ordering::Less) => return ExemplarVerdict::OutOfOrder,
            Some(Ordering::Equal) => return ExemplarVerdict::Duplicate,
            Some(Ordering::Greater) | None => {}
        }
        self.trim(max.saturating_sub(1));
        let number = self.gone + self.exemplars.len() as u64;
        self.last.insert(exemplar.series, number);
        self.exemplars.push_back(exemplar);
        ExemplarVerdict::Stored
    }

    fn trim(&mut self, max: u64) {
        while self.exemplars.len() as u64 > max {
            self.pop();
        }
    }

    fn last_of(&self, series: u64) -> Option<&StoredExemplar> {
        let number = self.last.get(&series)?;
        self.exemplars
            .get(usize::try_from(number.checked_sub(self.gone)?).ok()?)
    }

    fn pop(&mut self) {
        let Some(oldest) = self.exemplars.pop_front() else {
            return;
        };
        if self.last.get(&oldest.series) == Some(&self.gone) {
            self.last.remove(&oldest.series);
        }
        self.gone += 1;
    }
}

/// The exemplars of a shard.
#[derive(Clone, Debug, Default)]
pub struct Exemplars {
    tenants: BTreeMap<Box<str>, Ring>,
}

impl Exemplars {
    /// Stores an exemplar if it sorts after the last exemplar of its series. If the tenant then has more than `max`
    /// exemplars, evicts the oldest. A `max` of 0 disables exemplar storage.
    pub fn push(&mut self, tenant: &str, exemplar: StoredExemplar, max: u64) -> ExemplarVerdict {
        if max == 0 {
            return ExemplarVerdict::Disabled;
        }
        match self.tenants.get_mut(tenant) {
            Some(ring) => ring.push(exemplar, max),
            None => {
                let ring = self.tenants.entry(tenant.into()).or_default();
                ring.push(exemplar, max)
            }
        }
    }

    /// Evicts each tenant's oldest exemplars beyond `max`.
    pub fn trim(&mut self, max: u64) {
        self.tenants.values_mut().for_each(|ring| ring.trim(max));
    }

    /// Returns the exemplars of a tenant, oldest first.
    pub fn of_tenant(&self, tenant: &str) -> impl Iterator<Item = &StoredExemplar> {
        self.tenants
            .get(tenant)
            .into_iter()
            .flat_map(|ring| &ring.exemplars)
    }

    /// Returns all exemplars, grouped by tenant. Each tenant's exemplars are in the order of the log.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &StoredExemplar)> {
        self.tenants
            .iter()
            .flat_map(|(tenant, ring)| ring.exemplars.iter().map(|exemplar| (&**tenant, exemplar)))
    }

    /// Returns the series that have exemplars.
    pub fn series(&self) -> roaring::RoaringBitmap {
        // The cast is lossless, because ids fit in 32 bits (see `SERIES_MAX`).
        self.iter().map(|(_, exemplar)| exemplar.series as u32).collect()
    }

    /// Returns the number of exemplars of all tenants.
    pub fn count(&self) -> u64 {
        self.tenants
            .values()
            .map(|ring| ring.exemplars.len() as u64)
            .sum()
    }

    /// Removes the tenant's exemplars for which `meant` returns true.
    pub fn remove(&mut self, tenant: &str, meant: impl Fn(&StoredExemplar) -> bool) {
        let Some(ring) = self.tenants.get_mut(tenant) else {
            return;
        };
        if !ring.exemplars.iter().any(&meant) {
            return;
        }
        let left = std::mem::take(ring).exemplars.into_iter();
        for exemplar in left.filter(|exemplar| !meant(exemplar)) {
            ring.push(exemplar, u64::MAX);
        }
    }

    /// Appends the encoded exemplars of all tenants.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_u64(out, self.tenants.len() as u64);
        for (tenant, ring) in &self.tenants {
            put_bytes(out, tenant.as_bytes());
            put_u64(out, ring.exemplars.len() as u64);
            ring.exemplars.iter().for_each(|exemplar| exemplar.encode(out));
        }
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let mut all = Self::default();
        for _ in 0..reader.varint()? {
            let tenant = reader.text()?;
            let ring = all.tenants.entry(tenant.into()).or_default();
            for _ in 0..reader.varint()? {
                // Exemplars were stored in the order in which they were accepted, so any verdict other than `Stored`
                // means corruption.
                let verdict = ring.push(StoredExemplar::decode(reader)?, u64::MAX);
                (verdict == ExemplarVerdict::Stored).then_some(())?;
            }
        }
        Some(all)
    }
}
