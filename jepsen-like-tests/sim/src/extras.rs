//! Models the exemplars and metadata that a shard must keep. For each tenant, a shard keeps the newest exemplars, and
//! the metadata of the metric families that arrived first, each up to a limit.

use std::collections::BTreeMap;

use quorate_storage::{Shard, StorageError};

use crate::content::{family_name, metadata, trace};
use crate::series::{Catalogue, Series, TENANTS};

/// The number that stands for an exemplar or metadata that no client has sent.
const STRANGE: u32 = u32::MAX;

/// The exemplars and metadata of a shard, in the form in which they are compared.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Extras {
    /// Timestamp and number of each exemplar of a series.
    pub exemplars: BTreeMap<Series, Vec<(i64, u32)>>,
    /// The metadata revision of each family, keyed by the numbers of the tenant and the family.
    pub families: BTreeMap<(usize, u32), u32>,
}

impl Extras {
    /// Reads all exemplars and metadata of a replica.
    pub fn of(shard: &Shard, catalogue: &Catalogue) -> Result<Self, StorageError> {
        let mut all = Self::default();
        for (tenant, name) in TENANTS.iter().enumerate() {
            for found in shard.exemplars(name, &[Vec::new()], i64::MIN, i64::MAX)? {
                let series = catalogue.find(tenant, &found.labels).unwrap_or(STRANGE);
                let exemplars = found.exemplars.iter().map(|exemplar| {
                    let number = exemplar.value as u32;
                    let as_sent = f64::from(number) == exemplar.value && trace(number) == exemplar.labels;
                    (exemplar.timestamp_ms, if as_sent { number } else { STRANGE })
                });
                all.exemplars.insert(series, exemplars.collect());
            }
            for (family, found) in shard.metadata(name, None)? {
                let number = family.strip_prefix("metric_").and_then(|n| n.parse().ok());
                let revision = found.help.strip_prefix("revision ").and_then(|n| n.parse().ok());
                let revision = revision.filter(|revision| metadata(*revision) == found);
                let number = number.filter(|number| family_name(*number) == family);
                let key = (tenant, number.unwrap_or(STRANGE));
                all.families.insert(key, revision.unwrap_or(STRANGE));
            }
        }
        Ok(all)
    }
}

/// An exemplar that is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Exemplar {
    /// The id under which its series was registered.
    pub id: u64,
    /// The series.
    pub series: Series,
    /// The exemplar's timestamp.
    pub t: i64,
    /// The exemplar's value, which is also its trace id.
    pub number: u32,
}

/// The exemplars and metadata that a shard keeps at one index of its log.
#[derive(Debug, Clone, Default)]
pub struct Kept {
    /// The exemplars of each tenant, oldest first.
    exemplars: BTreeMap<usize, Vec<Exemplar>>,
    families: BTreeMap<(usize, u32), u32>,
}

impl Kept {
    /// Adds an exemplar if it sorts after the last exemplar of its series, by timestamp and then by number. Then drops
    /// each tenant's oldest exemplars beyond `max`.
    pub fn push(&mut self, tenant: usize, exemplar: Exemplar, max: u64) {
        let ring = self.exemplars.entry(tenant).or_default();
        let last = ring.iter().rev().find(|other| other.id == exemplar.id);
        let follows = last.is_none_or(|last| (last.t, last.number) < (exemplar.t, exemplar.number));
        if max > 0 && follows {
            ring.push(exemplar);
        }
        self.trim(max);
    }

    /// Drops each tenant's oldest exemplars beyond `max`.
    pub fn trim(&mut self, max: u64) {
        for ring in self.exemplars.values_mut() {
            let surplus = (ring.len() as u64).saturating_sub(max);
            ring.drain(..surplus as usize);
        }
    }

    /// Drops the tenant's exemplars for which `meant` returns true.
    pub fn remove(&mut self, tenant: usize, meant: impl Fn(&Exemplar) -> bool) {
        if let Some(ring) = self.exemplars.get_mut(&tenant) {
            ring.retain(|exemplar| !meant(exemplar));
        }
    }

    /// Whether an exemplar of the series with this id is kept, even if no read shows it.
    pub fn has_exemplar_of(&self, id: u64) -> bool {
        self.exemplars
            .values()
            .flatten()
            .any(|exemplar| exemplar.id == id)
    }

    /// Whether the tenant has metadata of this family.
    pub fn has_family(&self, tenant: usize, family: u32) -> bool {
        self.families.contains_key(&(tenant, family))
    }

    /// Stores the metadata of a family, if the tenant already has that family or has fewer than `max` families.
    pub fn describe(&mut self, tenant: usize, family: u32, revision: u32, max: u64) {
        let known = self.families.keys().filter(|(of, _)| *of == tenant).count() as u64;
        if known < max || self.has_family(tenant, family) {
            self.families.insert((tenant, family), revision);
        }
    }

    /// Returns the expected result of a read. `seen` selects the exemplars that have not expired and whose series isn't
    /// retired.
    pub fn read(&self, seen: impl Fn(usize, &Exemplar) -> bool) -> Extras {
        let mut exemplars: BTreeMap<Series, Vec<(i64, u32)>> = BTreeMap::new();
        for (tenant, ring) in &self.exemplars {
            for exemplar in ring.iter().filter(|exemplar| seen(*tenant, exemplar)) {
                let of_series = exemplars.entry(exemplar.series).or_default();
                of_series.push((exemplar.t, exemplar.number));
            }
        }
        Extras {
            exemplars,
            families: self.families.clone(),
        }
    }
}
