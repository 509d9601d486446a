//! Reads what a node holds of the tenants whose samples are deleted and whose series are limited.

use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate_client::LabelOptions;

use crate::cluster::{Node, client_of};
use crate::history::{Kept, Level, Recorder};
use crate::retention::{self, ACTIVE_MS, Extent, LIMITED, TENANTS};
use crate::workload::{now_ms, read_level};

const EVERYTHING: &str = "{__name__!=\"\"}";
const END_MS: i64 = i64::MAX / 2;

/// Reads the samples and the list of series from a node. `limit` is the timeout of each request. `recorder` is only
/// used as a clock.
pub async fn read_kept(
    node: &Node,
    level: Level,
    extent: Extent,
    limit: Duration,
    recorder: &Recorder,
) -> Result<Kept> {
    let began_us = recorder.now_us();
    let at_ms = now_ms();
    let (tenants, selector, start_ms) = match &extent {
        Extent::All => (TENANTS.to_vec(), EVERYTHING.to_owned(), 0),
        Extent::Active => (vec![LIMITED], EVERYTHING.to_owned(), at_ms - ACTIVE_MS),
        Extent::Series(series) => {
            let tenant = retention::tenant_of(*series.first().context("a read without series")?);
            (vec![tenant], retention::selector_of(series), 0)
        }
    };
    let listing = LabelOptions {
        matches: vec![selector.clone()],
        start_ms,
        end_ms: END_MS,
        read: read_level(level),
        ..LabelOptions::default()
    };
    let mut samples = Vec::new();
    let mut listed = Vec::new();
    for tenant in tenants {
        let location = || format!("tenant {tenant} at node {}", node.id);
        let client = client_of(node)?.with_timeout(limit).with_tenant(tenant)?;
        let response = client.read(&selector, start_ms, END_MS, read_level(level)).await;
        for series in response.with_context(location)?.series {
            let own = retention::read(&series);
            samples.extend(own.with_context(|| format!("nobody writes {}", series.labels))?);
        }
        // The client merges pieces of a response that have the same labels, so only this list reveals a series that is
        // stored twice.
        let (series, _) = client.series(&listing).await.with_context(location)?;
        listed.extend(series.iter().filter_map(retention::number_of));
    }
    Ok(Kept {
        node: node.id,
        level,
        extent,
        began_us,
        at_ms: now_ms(),
        samples,
        listed,
    })
}
