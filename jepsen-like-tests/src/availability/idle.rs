//! Measures the traffic between nodes while no client uses them.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tokio::runtime::Runtime;

use super::Options;
use crate::history::Recorder;
use crate::nemesis::context::FaultContext;
use crate::testbed::{Testbed, TestbedOptions};
use crate::wait;

const NODES: usize = 3;
const PAIRS: usize = NODES * (NODES - 1) / 2;
const SHARDS: usize = 8;
const BALANCED_WITHIN: Duration = Duration::from_secs(120);
const MEASURED: Duration = Duration::from_secs(60);

/// Measures the bytes per second between two of three idle nodes, in both directions together. The nodes store their
/// own metrics every `own_metrics_interval`.
pub fn idle_bytes_per_second(options: &Options, own_metrics_interval: &str) -> Result<f64> {
    let settings = [
        ("shards", SHARDS.to_string()),
        // Set the default explicitly, because the testbed would otherwise use a different value.
        ("spread", "1".to_owned()),
        ("own_metrics_interval", own_metrics_interval.to_owned()),
    ];
    let testbed = Testbed::start(TestbedOptions {
        nodes: NODES,
        binary: options.binary.clone(),
        settings: Vec::from(settings.map(|(key, value)| (key.to_owned(), value))),
        seed: options.seed,
        ..TestbedOptions::default()
    })?;
    await_balanced_leaders(&testbed)?;
    let sent_bytes = || -> Result<u64> { testbed.ids().into_iter().map(|id| testbed.sent_bytes(id)).sum() };
    let began = Instant::now();
    let before = sent_bytes()?;
    std::thread::sleep(MEASURED);
    let bytes = sent_bytes()? - before;
    let seconds = began.elapsed().as_secs_f64();
    testbed.stop()?;
    Ok(bytes as f64 / seconds / PAIRS as f64)
}

fn await_balanced_leaders(testbed: &Testbed) -> Result<()> {
    let runtime = Runtime::new()?;
    let context = FaultContext::new(testbed, Recorder::default(), runtime.handle().clone())?;
    wait::until("the leaders to be balanced", BALANCED_WITHIN, || {
        for id in context.ids() {
            let led = context.led(id).len();
            ensure!(led >= SHARDS / NODES, "node {id} leads {led} of {SHARDS} shards");
        }
        Ok(())
    })
}
