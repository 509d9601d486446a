//! Exports lines as they arrive, and saves its progress.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use anyhow::ensure;
use quorate_client::{LogLine, SearchLinesRequest};
use quorate_sorting::Order as _;
use quorate_terminal::progress::Progress;
use quorate_transfer::state_file::StateFile;
use serde::{Deserialize, Serialize};

use super::document::{Id, Ids};
use super::numbered::{NumberedPages, numbered};
use super::writer::Writer;
use crate::logs::follow::{Follower, Retrying};
use crate::logs::pages::{Reader, Source as _};
use crate::print;

const STATE_VERSION: u32 = 1;
/// How often the position is saved while it advances but no lines are exported.
const IDLE_SAVE_INTERVAL: Duration = Duration::from_secs(10);
/// When `write_arrived` searches for the copies of lines, timestamps that are at most this far apart are covered by a
/// single search.
const MAX_GAP_NS: u64 = 1_000_000_000;

/// The content of the state file. The progress is saved only after the lines before it have been sent to the index.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct State {
    version: u32,
    /// A hash of the cluster, the tenant, the query, the server and the index.
    export: u64,
    /// A position in the order in which lines arrive at the cluster. The export follows the lines after it.
    position: String,
    /// The timestamp that the export of the backlog has reached. The backlog consists of the lines that arrived before
    /// `position`. `None` when the whole backlog is exported.
    earlier_from_ns: Option<u64>,
}

/// Exports the existing lines of `search`, and then new lines as they arrive. Resumes from the state file if there is
/// one. Returns only if an error occurs.
pub(super) async fn follow(
    reader: &Reader,
    search: &SearchLinesRequest,
    (export, file): (u64, &StateFile),
    writer: &mut Writer,
    progress: &mut Progress,
) -> anyhow::Result<()> {
    let source = Retrying(reader);
    let mut state = match file.load::<State>("an export of lines")? {
        Some(state) => {
            ensure!(
                (state.version, state.export) == (STATE_VERSION, export),
                "the state file is that of another cluster, tenant, query, server or index; remove it, or give another \
                 with --state-file"
            );
            print::note("Resuming where the last run has stopped.");
            state
        }
        None => State {
            version: STATE_VERSION,
            export,
            position: source
                .page(&SearchLinesRequest {
                    limit: 1,
                    ..search.clone()
                })
                .await?
                .position,
            earlier_from_ns: Some(search.start_ns),
        },
    };
    file.save(&state)?;
    if let Some(start_ns) = state.earlier_from_ns {
        let mut pages = NumberedPages::new(
            &source,
            SearchLinesRequest {
                start_ns,
                ..search.clone()
            },
        );
        while let Some(lines) = pages.next().await? {
            writer.write(&lines).await?;
            // A resumed run starts at this timestamp and reads all of its lines again, so that equal lines get the same
            // copy numbers as before.
            state.earlier_from_ns = lines.last().map(|(id, _)| id.time_ns).or(state.earlier_from_ns);
            file.save(&state)?;
            progress.show_text(None, &writer.done());
        }
        state.earlier_from_ns = None;
        file.save(&state)?;
    }
    let mut follower = Follower::new(reader, &search.query, state.position.clone());
    let mut saved = Instant::now();
    loop {
        let lines = follower.next().await?;
        let has_lines = !lines.is_empty();
        if has_lines {
            write_arrived(&source, search, lines, writer).await?;
            progress.show_text(None, &writer.done());
        }
        if state.position != follower.position && (has_lines || saved.elapsed() >= IDLE_SAVE_INTERVAL) {
            state.position.clone_from(&follower.position);
            file.save(&state)?;
            saved = Instant::now();
        }
    }
}

/// Writes lines that have just arrived.
///
/// If a line's id already exists in the index, the document is either this very line or an equal line that arrived
/// earlier. Only the cluster knows how many equal lines there are. So this function searches the cluster for them, and
/// sends any copies that the index lacks.
async fn write_arrived(
    source: &Retrying<'_>,
    search: &SearchLinesRequest,
    mut lines: Vec<LogLine>,
    writer: &mut Writer,
) -> anyhow::Result<()> {
    lines.order_by_key(|line| line.time_ns);
    let lines = numbered(lines, &mut Ids::default())?;
    let existing = writer.write(&lines).await?;
    let doubtful: HashSet<u128> = existing.iter().map(|id| id.content).collect();
    let last_sent: HashMap<u128, u32> = lines.iter().map(|(id, _)| (id.content, id.copy)).collect();
    let is_unsent = |id: &Id| doubtful.contains(&id.content) && id.copy > last_sent[&id.content];
    for near in existing.chunk_by(|one, next| next.time_ns - one.time_ns <= MAX_GAP_NS) {
        let search = SearchLinesRequest {
            start_ns: near[0].time_ns,
            end_ns: near[near.len() - 1].time_ns,
            ..search.clone()
        };
        let mut pages = NumberedPages::new(source, search);
        while let Some(mut copies) = pages.next().await? {
            copies.retain(|(id, _)| is_unsent(id));
            writer.write(&copies).await?;
        }
    }
    Ok(())
}
