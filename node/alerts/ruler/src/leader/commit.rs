//! Commits the changes of all tenants to the log, whatever their size (ALR-2).
//!
//! A large change is split into parts. A tenant has at most one part waiting at a time, and parts are taken in order.
//! So a change of any size delays another tenant's change by at most one Raft entry.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_api::ApiError;
use quorate_cluster::table::{Change, Row, decode_reply, stage};
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_runtime::off_worker;
use tokio::sync::{mpsc, oneshot};

use crate::backend::Log;
use crate::rows::Formats;

/// The maximum size of a part is the maximum size of a Raft entry divided by this.
const PARTS_OF_ENTRY: usize = 8;
/// The bytes that an entry needs besides its rows.
const FRAME_BYTES: usize = 64;

/// Rows that are committed in the same entry.
struct RowBatch {
    rows: Vec<Row>,
    unpack: Option<u64>,
    committed: oneshot::Sender<()>,
}

fn bytes_of(rows: &[Row]) -> usize {
    rows.iter().map(Row::bytes).sum()
}

fn internal(what: String) -> ApiError {
    ApiError::new(ErrorCode::Internal, what)
}

pub(super) struct Committer {
    log: Arc<dyn Log>,
    parts: mpsc::UnboundedSender<RowBatch>,
    next_id: AtomicU64,
}

impl Committer {
    /// Returns a committer, and a future that proposes its entries until one fails. `number` is the current version
    /// number of the table's state. Each entry names the version that it expects, and fails if the table has a
    /// different one.
    pub(super) fn new(
        log: Arc<dyn Log>,
        number: u64,
    ) -> (Committer, impl Future<Output = Result<(), ApiError>>) {
        let (parts, waiting) = mpsc::unbounded_channel();
        let committer = Committer {
            log: log.clone(),
            parts,
            next_id: AtomicU64::new(0),
        };
        (committer, propose_all(log, number, waiting))
    }

    /// Returns the size of the largest row that can be stored at the current format level.
    pub(super) fn max_row_bytes(&self) -> usize {
        match self.log.formats() {
            Formats::Level3 => self.log.max_entry_bytes() - FRAME_BYTES,
            Formats::Level6 | Formats::Level7 => usize::MAX,
        }
    }

    /// Commits rows. From format level 6 on, the change is atomic, however large it is.
    pub(super) async fn commit(&self, rows: Vec<Row>) -> Result<(), ApiError> {
        let part_bytes = self.log.max_entry_bytes() / PARTS_OF_ENTRY;
        if rows.is_empty() {
            return Ok(());
        }
        if bytes_of(&rows) <= part_bytes || mutant!("oversized_change_retried") {
            return self.send(rows, None).await;
        }
        if self.log.formats() == Formats::Level3 {
            return self.commit_in_turn(rows).await;
        }
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let mut parts = off_worker(true, || stage(id, rows, part_bytes))
            .map_err(internal)?
            .into_iter();
        while let Some(part) = parts.next() {
            self.send(vec![part], (parts.len() == 0).then_some(id)).await?;
        }
        Ok(())
    }

    /// Commits a large change as several independent entries, because format level 3 has no atomic change that spans
    /// entries. A new leader repairs a change that is half done. A row that doesn't fit into an entry is deleted
    /// instead of stored.
    async fn commit_in_turn(&self, rows: Vec<Row>) -> Result<(), ApiError> {
        let max = self.log.max_entry_bytes() - FRAME_BYTES;
        let mut entry = Vec::new();
        let mut bytes = 0;
        for mut row in rows {
            if row.bytes() > max {
                tracing::warn!(
                    bytes = row.bytes(),
                    "the alerts of a rule or group are too many to be stored before `quorate cluster finalize`; they \
                     are sent, but another leader would send them again"
                );
                row.value = None;
            }
            if row.bytes() > max {
                continue;
            }
            if bytes + row.bytes() > max {
                self.send(std::mem::take(&mut entry), None).await?;
                bytes = 0;
            }
            bytes += row.bytes();
            entry.push(row);
        }
        self.send(entry, None).await
    }

    async fn send(&self, rows: Vec<Row>, unpack: Option<u64>) -> Result<(), ApiError> {
        let (committed, done) = oneshot::channel();
        // If the send fails, `committed` is dropped with the batch, which causes the error below.
        let _ = self.parts.send(RowBatch {
            rows,
            unpack,
            committed,
        });
        let failed = |_| {
            ApiError::new(
                ErrorCode::NoLeader,
                "a change of rules and alerts was not committed",
            )
        };
        done.await.map_err(failed)
    }
}

async fn propose_all(
    log: Arc<dyn Log>,
    mut number: u64,
    mut waiting: mpsc::UnboundedReceiver<RowBatch>,
) -> Result<(), ApiError> {
    let mut next = waiting.recv().await;
    while let Some(first) = next.take() {
        let mut bytes = bytes_of(&first.rows);
        let mut parts = vec![first];
        while let Ok(part) = waiting.try_recv() {
            bytes += bytes_of(&part.rows);
            if bytes > log.max_entry_bytes() / 4 {
                next = Some(part);
                break;
            }
            parts.push(part);
        }
        let change = Change {
            from: number,
            rows: parts
                .iter_mut()
                .flat_map(|part| std::mem::take(&mut part.rows))
                .collect(),
            unpack: parts.iter().filter_map(|part| part.unpack).collect(),
        };
        let reply = log.propose(change.encode().map_err(internal)?).await;
        let reply = reply
            .inspect_err(|error| tracing::warn!(%error, "a change of rules and alerts is not committed"))?;
        number = decode_reply(&reply).map_err(|found| {
            ApiError::new(
                ErrorCode::NotLeader,
                format!("the state has changed from {number} to {found}"),
            )
        })?;
        for part in parts {
            let _ = part.committed.send(());
        }
        if next.is_none() {
            next = waiting.recv().await;
        }
    }
    Ok(())
}
