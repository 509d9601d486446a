//! Shows the lines that a node would store for the files, without sending anything or saving read positions.

use std::collections::BTreeMap;
use std::time::Instant;

use quorate_ingest::lines::{LineContext, LineFormat, LineLimits};
use quorate_line::Line;

use super::batch::Batch;
use super::checkpoints::State;
use super::config::LogsConfig;
use super::files::Files;
use super::stats::Stats;

/// Reads the files of `config` once, from beginning to end, and passes their lines to `show`. Stops if `show` fails.
/// `labels` are added to all streams. Returns the number of files and directories that can't be read.
pub fn preview_logs<E>(
    config: &LogsConfig,
    labels: &BTreeMap<String, String>,
    mut show: impl FnMut(&Line) -> Result<(), E>,
) -> Result<u64, E> {
    let stats = Stats::default();
    let mut batch = Batch::default();
    let now = Instant::now();
    let mut files = Files::new(&config.files, labels, &stats, 0, &State::default(), now);
    files.expect_no_growth();
    files.scan_if_due(&mut batch, now);
    loop {
        let has_more = files.read(&mut batch, now);
        decoded(batch.encoded()).iter().try_for_each(&mut show)?;
        batch.clear();
        if !has_more {
            return Ok(stats.unreadable_files.get());
        }
    }
}

/// Returns the lines of a request that a [`Batch`] has encoded.
pub(super) fn decoded(request: &[u8]) -> Vec<Line> {
    let context = LineContext {
        limits: LineLimits::DEFAULT,
        max_memory_bytes: usize::MAX / 2,
        now_ns: 0,
        parameters: &[],
    };
    let decoded = LineFormat::Loki.decode(request, &context);
    decoded.expect("a batch is a valid request").lines
}
