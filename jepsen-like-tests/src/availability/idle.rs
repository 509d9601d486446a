//! What nodes send each other while no client uses them.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::Options;
use crate::testbed::{Testbed, TestbedOptions};

const NODES: usize = 3;
const PAIRS: usize = NODES * (NODES - 1) / 2;
/// The time in which a new cluster balances its leaders, and its groups go quiet.
const SETTLING: Duration = Duration::from_secs(25);
const MEASURED: Duration = Duration::from_secs(60);

/// The bytes a second between two of three nodes, in both directions together. The testbed turns their own metrics off.
pub fn idle_bytes_per_second(options: &Options) -> Result<f64> {
    let testbed = Testbed::start(TestbedOptions {
        nodes: NODES,
        binary: options.binary.clone(),
        settings: vec![("shards".to_owned(), "8".to_owned())],
        seed: options.seed,
        ..TestbedOptions::default()
    })?;
    let sent_bytes = || -> Result<u64> { testbed.ids().into_iter().map(|id| testbed.sent_bytes(id)).sum() };
    std::thread::sleep(SETTLING);
    let began = Instant::now();
    let before = sent_bytes()?;
    std::thread::sleep(MEASURED);
    let bytes = sent_bytes()? - before;
    let seconds = began.elapsed().as_secs_f64();
    testbed.stop()?;
    Ok(bytes as f64 / seconds / PAIRS as f64)
}
