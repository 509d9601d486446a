//! The bounds of the records in a part, a row group or a block, which are known without reading the records.

use std::collections::BTreeMap;

use quorate_attribute::{Comparison, Test, Text, Window};
use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};

use crate::error::Result;
use crate::field::{Field, FieldLocation, Filter, STREAM, duration_value};
use crate::page::list;
use crate::streams::service_of;
use crate::table::Table;

/// The maximum number of services that a block lists for one tenant. If there are more, the block lists none. The limit
/// exists because the lists stay in memory.
const MAX_SERVICES: usize = 1_000;

/// The least and the greatest of some numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds<T> {
    /// The least.
    pub min: T,
    /// The greatest.
    pub max: T,
}

impl<T: Ord + Copy + Default> Bounds<T> {
    fn of(numbers: impl Iterator<Item = T>) -> Bounds<T> {
        let each = numbers.map(|number| Bounds {
            min: number,
            max: number,
        });
        let min = T::default();
        let max = T::default();
        each.reduce(Bounds::join).unwrap_or(Bounds { min, max })
    }

    fn join(self, other: Bounds<T>) -> Bounds<T> {
        Bounds {
            min: self.min.min(other.min),
            max: self.max.max(other.max),
        }
    }
}

impl Bounds<u64> {
    pub(crate) fn overlaps(self, window: Window) -> bool {
        self.min.max(window.start_ns) <= self.max.min(window.end_ns)
    }

    pub(crate) fn is_within(self, window: Window) -> bool {
        window.contains(self.min) && window.contains(self.max)
    }

    fn put(self, out: &mut Vec<u8>) {
        put_u64(out, self.min);
        put_u64(out, self.max - self.min);
    }

    fn read(reader: &mut Reader<'_>) -> Option<Bounds<u64>> {
        let min = reader.varint()?;
        let max = min.checked_add(reader.varint()?)?;
        Some(Bounds { min, max })
    }
}

/// The number of some records, and the bounds of their starts, durations and arrivals.
#[derive(Debug, Clone, Copy)]
pub struct Extent {
    pub(crate) records: u64,
    /// The bounds of the records' starts.
    pub start_ns: Bounds<u64>,
    pub(crate) duration_ns: Bounds<u64>,
    /// The bounds of the indexes of the entries that wrote the records.
    pub index: Bounds<u64>,
    /// The bounds of the times of those entries.
    pub arrival_ms: Bounds<i64>,
}

impl Extent {
    pub(crate) fn of(table: &Table) -> Result<Extent> {
        let arrivals = table.arrivals()?;
        Ok(Extent {
            records: table.rows as u64,
            start_ns: Bounds::of(table.starts()?.iter().copied()),
            duration_ns: Bounds::of(table.durations()?.iter().copied()),
            index: Bounds::of(arrivals.iter().map(|arrival| arrival.index)),
            arrival_ms: Bounds::of(arrivals.iter().map(|arrival| arrival.time_ms)),
        })
    }

    pub(crate) fn join(self, other: Extent) -> Extent {
        Extent {
            records: self.records.saturating_add(other.records),
            start_ns: self.start_ns.join(other.start_ns),
            duration_ns: self.duration_ns.join(other.duration_ns),
            index: self.index.join(other.index),
            arrival_ms: self.arrival_ms.join(other.arrival_ms),
        }
    }

    /// Whether a record may start in the window and match the filter. Only the bounds are checked, so only `false` is
    /// certain.
    pub(crate) fn may_match(&self, filter: &Filter, window: Window) -> bool {
        self.start_ns.overlaps(window) && self.durations_may_match(filter)
    }

    /// Returns a lower bound on the gap between the window and any record. A record before the window is measured from
    /// its end, and a record after the window from its start.
    pub(crate) fn distance_ns(&self, window: Window) -> u64 {
        let before_ns = window
            .start_ns
            .saturating_sub(self.start_ns.max.saturating_add(self.duration_ns.max));
        before_ns.max(self.start_ns.min.saturating_sub(window.end_ns))
    }

    fn durations_may_match(&self, filter: &Filter) -> bool {
        match filter {
            Filter::All(filters) => filters.iter().all(|filter| self.durations_may_match(filter)),
            Filter::Any(filters) => filters.iter().any(|filter| self.durations_may_match(filter)),
            Filter::Test(
                Field {
                    location: FieldLocation::Duration,
                    ..
                },
                test @ Test::Compare(comparison, _),
            ) => match comparison {
                Comparison::Greater | Comparison::GreaterOrEqual => {
                    test.passes(duration_value(self.duration_ns.max))
                }
                Comparison::Less | Comparison::LessOrEqual => {
                    test.passes(duration_value(self.duration_ns.min))
                }
                Comparison::Equal | Comparison::NotEqual => true,
            },
            Filter::Test(..) | Filter::Not(_) => true,
        }
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        put_u64(out, self.records);
        [self.start_ns, self.duration_ns, self.index]
            .iter()
            .for_each(|bounds| bounds.put(out));
        put_i64(out, self.arrival_ms.min);
        put_i64(out, self.arrival_ms.max);
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Option<Extent> {
        Some(Extent {
            records: reader.varint()?,
            start_ns: Bounds::read(reader)?,
            duration_ns: Bounds::read(reader)?,
            index: Bounds::read(reader)?,
            arrival_ms: Bounds {
                min: reader.varint_i64()?,
                max: reader.varint_i64()?,
            },
        })
    }
}

/// The services of some records, sorted by name, each with the bounds of its records' start times. `None` if there are
/// too many services.
pub(crate) struct Services(pub(crate) Option<Vec<(Text, Bounds<u64>)>>);

impl Services {
    pub(crate) fn of(table: &Table) -> Result<Services> {
        let streams = table.property(STREAM)?;
        let mut starts = vec![
            Bounds {
                min: u64::MAX,
                max: 0
            };
            streams.distinct()
        ];
        for (code, start) in streams.codes.iter().zip(table.starts()?) {
            let bounds = &mut starts[*code as usize];
            *bounds = bounds.join(Bounds {
                min: *start,
                max: *start,
            });
        }
        let names: Vec<&str> = table.intact(streams.items().map(service_of).collect())?;
        Ok(Services::collect(names.into_iter().zip(starts)))
    }

    fn collect<'a>(services: impl Iterator<Item = (&'a str, Bounds<u64>)>) -> Services {
        let mut joined = BTreeMap::new();
        for (name, starts) in services {
            let bounds = joined.entry(name).or_insert(starts);
            *bounds = bounds.join(starts);
        }
        let fits = joined.len() <= MAX_SERVICES;
        Services(fits.then(|| {
            joined
                .into_iter()
                .map(|(name, starts)| (name.into(), starts))
                .collect()
        }))
    }

    pub(crate) fn join(&self, other: &Services) -> Services {
        let (Some(these), Some(others)) = (&self.0, &other.0) else {
            return Services(None);
        };
        Services::collect(
            these
                .iter()
                .chain(others)
                .map(|(name, starts)| (&**name, *starts)),
        )
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.0
            .iter()
            .flatten()
            .map(|service| size_of_val(service) + 32 + service.0.len())
            .sum()
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        put_u64(out, self.0.as_ref().map_or(0, Vec::len) as u64);
        for (name, starts) in self.0.iter().flatten() {
            put_bytes(out, name.as_bytes());
            starts.put(out);
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Option<Services> {
        let services: Vec<_> = list(reader, |reader| {
            Some((reader.text()?.into(), Bounds::read(reader)?))
        })?;
        Some(Services((!services.is_empty()).then_some(services)))
    }
}
