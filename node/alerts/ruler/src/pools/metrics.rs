//! What `/metrics` shows of the pools.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use quorate_api::{HolderReport, PoolReport};

use super::Pools;

/// A gauge's name, its help text, and the function that reads its value from a `T`.
type Gauge<T> = (&'static str, &'static str, fn(&T) -> u64);

const OF_POOLS: [Gauge<PoolReport>; 2] = [
    (
        "quorate_tenant_pool_bytes",
        "Memory that all tenants share for rules, alerts, notifications, history, silences or dashboards; exposed by the node that evaluates rules",
        |pool| pool.total_bytes,
    ),
    (
        "quorate_tenant_pool_used_bytes",
        "What all tenants hold of a pool",
        |pool| pool.used_bytes,
    ),
];

const OF_HOLDERS: [Gauge<HolderReport>; 2] = [
    (
        "quorate_tenant_memory_bytes",
        "What a tenant holds of a pool, for the 20 tenants that hold the most",
        |holder| holder.bytes,
    ),
    (
        "quorate_tenant_memory_limit_bytes",
        "What a tenant may hold of a pool, beside what the others hold",
        |holder| holder.limit_bytes,
    ),
];

impl Collector for Pools {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let pools = self.report();
        if pools.is_empty() {
            return Ok(());
        }
        for (name, help, read) in OF_POOLS {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for pool in &pools {
                let labels = [("pool", pool.kind.as_str())];
                ConstGauge::new(read(pool)).encode(family.encode_family(&labels)?)?;
            }
        }
        for (name, help, read) in OF_HOLDERS {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for pool in &pools {
                for holder in &pool.holders {
                    let labels = [("pool", pool.kind.as_str()), ("tenant", holder.tenant.as_str())];
                    ConstGauge::new(read(holder)).encode(family.encode_family(&labels)?)?;
                }
            }
        }
        Ok(())
    }
}
