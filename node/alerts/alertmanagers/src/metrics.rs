//! What `/metrics` shows of the tenants' Alertmanagers. The series of an Alertmanager disappear when it is removed.

use std::collections::BTreeMap;
use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

use crate::Tenants;
use crate::sender::Counts;
use crate::tenant::Tenant;

type Values = BTreeMap<Vec<(&'static str, String)>, u64>;

pub(crate) struct Metrics(pub Tenants);

impl fmt::Debug for Metrics {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Metrics")
    }
}

impl Metrics {
    fn by_tenant(&self, read: fn(&Tenant) -> u64) -> Values {
        let tenants = self.0.read();
        let values = tenants
            .iter()
            .map(|(name, tenant)| (vec![("tenant", name.clone())], read(tenant)));
        values.collect()
    }

    /// Returns one count for each Alertmanager. Two entries of `alertmanagers` may discover the same URL, in which case
    /// their counts are added up.
    fn by_alertmanager(&self, read: fn(Counts) -> u64) -> Values {
        let mut values = Values::new();
        for (name, tenant) in self.0.read().iter() {
            for sender in tenant.senders() {
                let labels = vec![("tenant", name.clone()), ("alertmanager", sender.url.clone())];
                *values.entry(labels).or_default() += read(sender.counts());
            }
        }
        values
    }
}

impl Collector for Metrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for (name, help, values) in [
            (
                "quorate_alertmanagers_discovered",
                "Alertmanagers that get the alerts of a tenant",
                self.by_tenant(|tenant| tenant.senders().len() as u64),
            ),
            (
                "quorate_alertmanager_queued_alerts",
                "Alerts that are queued for an Alertmanager",
                self.by_alertmanager(|counts| counts.queued),
            ),
        ] {
            encode(&mut encoder, (name, help), &values, ConstGauge::new)?;
        }
        for (name, help, values) in [
            (
                "quorate_alertmanager_sent_alerts",
                "Alerts that an Alertmanager has accepted",
                self.by_alertmanager(|counts| counts.sent),
            ),
            (
                "quorate_alertmanager_failed_alerts",
                "Alerts in requests to an Alertmanager that failed",
                self.by_alertmanager(|counts| counts.failed),
            ),
            (
                "quorate_alertmanager_dropped_alerts",
                "Alerts that were dropped because an Alertmanager rejected them, its queue was full, or they expired there",
                self.by_alertmanager(|counts| counts.dropped),
            ),
            (
                "quorate_alertmanager_skipped_evaluations",
                "Evaluations that a later one replaced before their alerts were queued",
                self.by_tenant(|tenant| tenant.skipped_evaluations.get()),
            ),
        ] {
            encode(&mut encoder, (name, help), &values, ConstCounter::new)?;
        }
        Ok(())
    }
}

fn encode<M: EncodeMetric>(
    encoder: &mut DescriptorEncoder<'_>,
    (name, help): (&str, &str),
    values: &Values,
    metric: fn(u64) -> M,
) -> fmt::Result {
    if values.is_empty() {
        return Ok(());
    }
    let mut family = encoder.encode_descriptor(name, help, None, metric(0).metric_type())?;
    for (labels, value) in values {
        metric(*value).encode(family.encode_family(labels)?)?;
    }
    Ok(())
}
