//! A node that takes log lines.

use parking_lot::Mutex;
use quorate_api::{ApiError, Caller};
use quorate_ingest::lines::{DecodedLines, LineLimits};
use quorate_records_api::{LineApi, Reply};

/// Records the lines that it is given. Its `max_line_bytes` is 256.
#[derive(Default)]
pub struct StoredLines {
    /// The protocol, the tenant and the lines of each request that has succeeded.
    pub requests: Mutex<Vec<(&'static str, String, DecodedLines)>>,
    /// If this is set, all requests fail with this error.
    pub failure: Mutex<Option<ApiError>>,
}

impl StoredLines {
    /// Removes the requests, and returns the protocol and the text of each line.
    pub fn take(&self) -> Vec<(&'static str, String)> {
        let requests = std::mem::take(&mut *self.requests.lock()).into_iter();
        requests
            .flat_map(|(protocol, _, decoded)| {
                decoded.lines.into_iter().map(move |line| (protocol, line.text))
            })
            .collect()
    }
}

impl LineApi for StoredLines {
    fn limits(&self, _: &str) -> LineLimits {
        LineLimits {
            line_bytes: 256,
            ..LineLimits::DEFAULT
        }
    }

    fn store<'a>(
        &'a self,
        protocol: &'static str,
        caller: &'a Caller,
        lines: &'a DecodedLines,
    ) -> Reply<'a, ()> {
        let failure = self.failure.lock().clone();
        if failure.is_none() {
            self.requests
                .lock()
                .push((protocol, caller.tenant.to_string(), lines.clone()));
        }
        Box::pin(async { failure.map_or(Ok(()), Err) })
    }
}
