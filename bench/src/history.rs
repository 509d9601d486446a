//! Files that get a line of JSON for each run, and are kept in git.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result};
use serde::Serialize;

use crate::measure;

/// Whether a run is recorded, and where.
#[derive(Debug, clap::Args)]
pub struct HistoryArgs {
    /// A file that gets a line of JSON for each run. Default: that of the benchmark in bench/history.
    #[arg(long)]
    history: Option<PathBuf>,
    /// Keep no record of this run.
    #[arg(long)]
    no_history: bool,
}

/// What was measured, when and where.
#[derive(Serialize)]
struct Line<'r, R> {
    /// Seconds since the Unix epoch.
    time: u64,
    commit: String,
    /// The name of the file that `QUORATE_BIN` named instead of the usual build.
    #[serde(skip_serializing_if = "Option::is_none")]
    program: Option<String>,
    machine: String,
    cores: usize,
    #[serde(flatten)]
    run: &'r R,
}

impl HistoryArgs {
    /// Adds a line about a run of a benchmark, unless that is not wanted.
    pub fn record(&self, benchmark: &str, run: &impl Serialize) -> Result<()> {
        if self.no_history {
            return Ok(());
        }
        let (machine, cores) = measure::machine();
        let line = Line {
            time: SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs(),
            commit: commit(),
            program: std::env::var_os("QUORATE_BIN")
                .and_then(|path| Some(Path::new(&path).file_name()?.display().to_string())),
            machine,
            cores,
            run,
        };
        let kept = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("history/{benchmark}.jsonl"));
        let path = self.history.as_ref().unwrap_or(&kept);
        append(path, &line).with_context(|| path.display().to_string())
    }
}

/// The commit, with a mark if something was changed since.
fn commit() -> String {
    let described = Command::new("git")
        .args(["describe", "--always", "--dirty"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output();
    let text = described
        .ok()
        .filter(|output| output.status.success())
        .map(|output| output.stdout);
    text.map_or_else(
        || "unknown".to_owned(),
        |text| String::from_utf8_lossy(&text).trim().to_owned(),
    )
}

fn append(path: &Path, line: &impl Serialize) -> Result<()> {
    let mut text = serde_json::to_string(line)?;
    text.push('\n');
    let mut file = std::fs::File::options().create(true).append(true).open(path)?;
    Ok(file.write_all(text.as_bytes())?)
}
