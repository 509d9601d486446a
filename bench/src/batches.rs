//! Sends batches of spans or lines over several connections.

use std::borrow::Cow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};

use crate::load::{REQUEST_TIMEOUT, post_with};

/// The body of a request, in protobuf.
#[derive(Debug)]
pub(crate) struct Batch<'a> {
    pub(crate) body: Cow<'a, [u8]>,
    /// The size with which the batch counts towards a rate.
    pub(crate) size_bytes: usize,
}

impl Batch<'_> {
    /// A body that is not compressed.
    pub(crate) fn plain(body: Vec<u8>) -> Batch<'static> {
        Batch {
            size_bytes: body.len(),
            body: body.into(),
        }
    }

    pub(crate) fn borrowed(&self) -> Batch<'_> {
        Batch {
            body: Cow::Borrowed(&self.body),
            size_bytes: self.size_bytes,
        }
    }
}

/// Sends all batches as fast as the servers accept them.
pub(crate) fn send_all(batches: &[Batch<'_>], urls: &[String]) -> Result<()> {
    send(|number| batches.get(number).map(Batch::borrowed), urls, None).map(drop)
}

/// Sends the batches in the order of their numbers until none is left, over one connection to each URL. Returns the
/// acknowledged bytes. `rate` is in bytes per second.
pub(crate) fn send<'a>(
    batches: impl Fn(usize) -> Option<Batch<'a>> + Sync,
    urls: &[String],
    rate: Option<f64>,
) -> Result<usize> {
    let next = AtomicUsize::new(0);
    let taken_bytes = AtomicUsize::new(0);
    let began = Instant::now();
    let connection = |url: &str| {
        let config = ureq::Agent::config_builder().timeout_global(Some(REQUEST_TIMEOUT));
        let agent: ureq::Agent = config.http_status_as_error(false).build().into();
        let mut acked_bytes = 0;
        while let Some(batch) = batches(next.fetch_add(1, Ordering::Relaxed)) {
            let before_bytes = taken_bytes.fetch_add(batch.size_bytes, Ordering::Relaxed);
            let due = Duration::from_secs_f64(rate.map_or(0.0, |rate| before_bytes as f64 / rate));
            std::thread::sleep(due.saturating_sub(began.elapsed()));
            post_with(&agent, url, &[], &batch.body)?;
            acked_bytes += batch.size_bytes;
        }
        Ok(acked_bytes)
    };
    std::thread::scope(|scope| {
        let threads = Vec::from_iter(urls.iter().map(|url| scope.spawn(|| connection(url))));
        let joined = threads.into_iter().map(|thread| thread.join());
        joined
            .map(|sent| sent.map_err(|_| anyhow!("a sender panicked"))?)
            .sum()
    })
}
