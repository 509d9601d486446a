//! Metric metadata: the type, help and unit of each metric family. If a family is described twice, the later
//! description in the log wins.

use std::collections::BTreeMap;

use quorate_series::varint::{Reader, put_bytes, put_u64};
use quorate_series::{Metadata, MetricType};

/// The maximum size of a family's name, help and unit together.
pub const MAX_METADATA_BYTES: usize = 4096;

/// The metadata of one family, in the form in which it is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetadataRow<'a> {
    /// The name of the metric family.
    pub family: &'a str,
    pub(crate) kind: MetricType,
    pub(crate) help: &'a str,
    pub(crate) unit: &'a str,
}

impl<'a> MetadataRow<'a> {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_bytes(out, self.family.as_bytes());
        out.push(self.kind as u8);
        put_bytes(out, self.help.as_bytes());
        put_bytes(out, self.unit.as_bytes());
    }

    pub(crate) fn decode(reader: &mut Reader<'a>) -> Option<Self> {
        let family = reader.text()?;
        let kind = *MetricType::ALL.get(usize::from(reader.u8()?))?;
        let help = reader.text()?;
        let unit = reader.text()?;
        let fits = !family.is_empty() && family.len() + help.len() + unit.len() <= MAX_METADATA_BYTES;
        fits.then_some(Self {
            family,
            kind,
            help,
            unit,
        })
    }
}

/// The metadata of a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataTable {
    tenants: BTreeMap<Box<str>, BTreeMap<Box<str>, Metadata>>,
}

impl MetadataTable {
    /// Sets a family's metadata. Returns `false` if the family is new and the tenant already has `max` families.
    pub fn set(&mut self, tenant: &str, row: &MetadataRow<'_>, max: u64) -> bool {
        let families = self.tenants.get_mut(tenant);
        let known = families.as_ref().map_or(0, |families| families.len() as u64);
        if let Some(known) = families.and_then(|families| families.get_mut(row.family)) {
            if (known.kind, &*known.help, &*known.unit) != (row.kind, row.help, row.unit) {
                *known = metadata(row);
            }
            return true;
        }
        let room = known < max;
        if room {
            // Add the tenant only together with a family, because a tenant without families would not survive a
            // restart.
            let families = self.tenants.entry(tenant.into()).or_default();
            families.insert(row.family.into(), metadata(row));
        }
        room
    }

    /// A family's metadata.
    pub fn get(&self, tenant: &str, family: &str) -> Option<&Metadata> {
        self.tenants.get(tenant)?.get(family)
    }

    /// All families of a tenant, by name.
    pub fn of_tenant(&self, tenant: &str) -> impl Iterator<Item = (&str, &Metadata)> {
        let families = self.tenants.get(tenant).into_iter().flatten();
        families.map(|(family, metadata)| (&**family, metadata))
    }

    /// Keeps only the families for which `keep` returns true. `keep` gets the tenant and the family's name.
    pub fn retain(&mut self, keep: impl Fn(&str, &str) -> bool) {
        self.tenants.retain(|tenant, families| {
            families.retain(|family, _| keep(tenant, family));
            !families.is_empty()
        });
    }

    /// How many families there are, of all tenants.
    pub fn count(&self) -> u64 {
        self.tenants.values().map(|families| families.len() as u64).sum()
    }

    /// Appends the encoded metadata of all tenants.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_u64(out, self.tenants.len() as u64);
        for (tenant, families) in &self.tenants {
            put_bytes(out, tenant.as_bytes());
            put_u64(out, families.len() as u64);
            for (family, metadata) in families {
                let row = MetadataRow {
                    family,
                    kind: metadata.kind,
                    help: &metadata.help,
                    unit: &metadata.unit,
                };
                row.encode(out);
            }
        }
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let mut table = Self::default();
        for _ in 0..reader.varint()? {
            let tenant = reader.text()?;
            for _ in 0..reader.varint()? {
                table.set(tenant, &MetadataRow::decode(reader)?, u64::MAX);
            }
        }
        Some(table)
    }
}

fn metadata(row: &MetadataRow<'_>) -> Metadata {
    Metadata {
        kind: row.kind,
        help: row.help.to_owned(),
        unit: row.unit.to_owned(),
    }
}
