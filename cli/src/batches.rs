//! Gathers records into batches of bounded size, and sends them to a cluster. The cluster skips records that it already
//! has.

use quorate_client::{Client, ClientError};
use quorate_terminal::progress::Progress;
use tokio::sync::mpsc;

use crate::connect::needs_newer_node;
use crate::print::counted;

/// The size at which a batch is sent. A batch can exceed this size by one record, and fits into a request even if that
/// record has the maximum size.
pub(crate) const REQUEST_BYTES: usize = 1 << 20;
/// The maximum number of batches that have been read and wait to be sent.
const QUEUED_BATCHES: usize = 2;

/// A unit that is never split between requests: a span, or lines that belong together.
pub(crate) trait Record: Sized + Send + 'static {
    /// What a record is called in messages and in the names of limits.
    const NOUN: &str;

    /// Returns an upper bound on the record's size in a request, not counting what it shares with the previous record.
    fn bytes(&self, previous: Option<&Self>) -> usize;

    /// Sends one request, which may be empty.
    async fn store(client: &Client, batch: Vec<Self>, dry_run: bool) -> Result<Stored, ClientError>;
}

/// The outcome of storing some spans or lines.
#[derive(Debug, Default)]
pub(crate) struct Stored {
    pub(crate) added: u64,
    pub(crate) existing: u64,
    pub(crate) rejected: u64,
    pub(crate) truncated: u64,
    /// How long the tenant keeps records of this kind.
    pub(crate) retention_ms: u64,
}

/// The records that are gathered for one request, or for one line of a file.
pub(crate) struct Batch<R> {
    pub(crate) records: Vec<R>,
    bytes: usize,
}

impl<R> Default for Batch<R> {
    fn default() -> Self {
        Batch {
            records: Vec::new(),
            bytes: 0,
        }
    }
}

impl<R: Record> Batch<R> {
    /// Adds a record. If the records then take at least `full_bytes`, returns them and empties the batch.
    pub(crate) fn push(&mut self, record: R, full_bytes: usize) -> Option<Vec<R>> {
        self.bytes += record.bytes(self.records.last());
        self.records.push(record);
        (self.bytes >= full_bytes).then(|| std::mem::take(self).records)
    }
}

/// Like [`Record::store`], with a clear message if the node is too old.
pub(crate) async fn store<R: Record>(
    client: &Client,
    batch: Vec<R>,
    dry_run: bool,
) -> anyhow::Result<Stored> {
    let stored = R::store(client, batch, dry_run).await;
    stored.map_err(|error| needs_newer_node(error, &format!("import or restore {}s", R::NOUN)))
}

/// Stores the records that `read` passes to its callback, except for records that the tenant already has. Returns the
/// sum of the counts in the responses. `read` may block, and must stop when the callback returns false. If `read`
/// fails, the records that it has passed so far are still stored.
pub(crate) async fn store_missing<R: Record, T: Send + 'static>(
    client: &Client,
    dry_run: bool,
    read: impl FnOnce(&mut dyn FnMut(R) -> bool) -> T + Send + 'static,
) -> anyhow::Result<(Stored, T)> {
    let (out, mut batches) = mpsc::channel(QUEUED_BATCHES);
    // This is a plain thread and not `spawn_blocking`, because the runtime waits for its own blocking threads when it
    // shuts down. After an error, the shutdown would hang if the reader is blocked on a pipe.
    let reading = std::thread::spawn(move || {
        let send = |records: Vec<R>| out.blocking_send(records).is_ok();
        let mut batch = Batch::default();
        let outcome = read(&mut |record| batch.push(record, REQUEST_BYTES).is_none_or(send));
        if !batch.records.is_empty() {
            send(batch.records);
        }
        outcome
    });
    let mut total = Stored::default();
    let mut progress = Progress::default();
    while let Some(batch) = batches.recv().await {
        let response = store(client, batch, dry_run).await;
        let response = response.inspect_err(|_| progress.end())?;
        total.added += response.added;
        total.existing += response.existing;
        total.rejected += response.rejected;
        total.truncated += response.truncated;
        total.retention_ms = response.retention_ms;
        progress.show_text(None, &counted(total.added + total.existing, R::NOUN));
    }
    progress.end();
    let outcome = reading.join();
    Ok((
        total,
        outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
    ))
}
