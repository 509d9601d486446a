//! Reading exemplars and metadata.

use std::collections::BTreeMap;

use quorate_series::{Exemplar, Labels, Matcher, Metadata, SeriesExemplars};
use quorate_sorting::Order as _;

use crate::error::StorageError;
use crate::exemplars::StoredExemplar;
use crate::shard::{Shard, State};

impl Shard {
    /// A tenant's metadata, of one metric family or of all, sorted by name.
    pub fn metadata(
        &self,
        tenant: &str,
        family: Option<&str>,
    ) -> Result<BTreeMap<String, Metadata>, StorageError> {
        self.check_poison()?;
        let state = self.state.read();
        let table = &state.metadata;
        Ok(match family {
            Some(family) => {
                let found = table.get(tenant, family);
                found
                    .map(|found| (family.to_owned(), found.clone()))
                    .into_iter()
                    .collect()
            }
            None => {
                let all = table.of_tenant(tenant);
                all.map(|(family, metadata)| (family.to_owned(), metadata.clone()))
                    .collect()
            }
        })
    }

    /// The exemplars, within the inclusive window, of the series that pass all matchers of any set, in order of
    /// labels.
    pub fn exemplars(
        &self,
        tenant: &str,
        matcher_sets: &[Vec<Matcher>],
        start_ms: i64,
        end_ms: i64,
    ) -> Result<Vec<SeriesExemplars>, StorageError> {
        self.check_poison()?;
        let state = self.state.read();
        let window = start_ms.max(state.watermark_ms(tenant))..=end_ms;
        let mut found: BTreeMap<u64, Vec<&StoredExemplar>> = BTreeMap::new();
        for exemplar in state.exemplars.of_tenant(tenant) {
            if window.contains(&exemplar.timestamp_ms) {
                found.entry(exemplar.series).or_default().push(exemplar);
            }
        }
        let series = found.into_iter().filter_map(|(id, exemplars)| {
            let labels = series_labels(&state, tenant, id)?;
            let value_of = |name: &str| labels.get(name).unwrap_or_default();
            let meant = |set: &Vec<Matcher>| set.iter().all(|m| m.matches(value_of(m.name())));
            if !matcher_sets.iter().any(meant) {
                return None;
            }
            let exemplar = |stored: &StoredExemplar| Exemplar {
                timestamp_ms: stored.timestamp_ms,
                value: f64::from_bits(stored.bits),
                labels: Labels::from_canonical(&stored.labels).unwrap_or_else(|_| Labels::empty()),
            };
            let exemplars = exemplars.into_iter().map(exemplar).collect();
            Some(SeriesExemplars { labels, exemplars })
        });
        let mut series: Vec<SeriesExemplars> = series.collect();
        drop(state);
        series.order_by(|a, b| a.labels.cmp(&b.labels));
        // Merge series with equal labels. After the log's time was set back, one label set can have exemplars under two
        // ids.
        series.dedup_by(|later, kept| {
            let is_same = later.labels == kept.labels;
            if is_same {
                kept.exemplars.append(&mut later.exemplars);
                kept.exemplars.order_by_key(|exemplar| exemplar.timestamp_ms);
            }
            is_same
        });
        Ok(series)
    }
}

/// Returns the labels of a series. Returns `None` if the series is no longer in memory, or belongs to another tenant.
pub(crate) fn series_labels(state: &State, tenant: &str, id: u64) -> Option<Labels> {
    let number = state.table.tenant_of(id)?;
    (state.table.tenant_name(number) == tenant).then(|| state.table.labels(id))?
}
