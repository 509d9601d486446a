//! The meta state is made durable from time to time, and the log behind it purged.

use std::time::Duration;

use quorate_replica::{KEEP_ENTRIES, RaftLog};

use crate::MetaReplica;

const FLUSH_INTERVAL: Duration = Duration::from_secs(60);

/// Flushes the meta state for ever, and gives back the disk space of what all logs purged.
pub async fn run_meta_flushes(meta: MetaReplica, log: RaftLog) {
    loop {
        tokio::time::sleep(FLUSH_INTERVAL).await;
        flush_meta(&meta).await;
        // Asking costs a walk over RocksDB's files, and flushes are minutes apart.
        if let Err(e) = log.reclaim().await {
            tracing::warn!(error = %e, "disk space of the purged log is not given back yet");
        }
    }
}

/// Makes the meta state durable and purges its log. It is small, so it needs no schedule of its own.
pub async fn flush_meta(meta: &MetaReplica) {
    let machine = meta.machine.clone();
    match tokio::task::spawn_blocking(move || machine.flush()).await {
        Ok(Ok(Some(index))) => {
            if let Err(e) = meta.group.purge(index.saturating_sub(KEEP_ENTRIES)).await {
                tracing::warn!(error = %e, "the meta log was not purged; the next flush tries again");
            }
        }
        Ok(Ok(None)) | Err(_) => {}
        Ok(Err(e)) => {
            tracing::error!(error = %e, "the meta state can't be written; stopping so that nothing is lost");
            std::process::abort();
        }
    }
}
