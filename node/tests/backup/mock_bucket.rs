//! A store in a mock bucket.

use std::ops::Deref;

use quorate_mocks::{Bucket, MockServer, Response};
pub(super) use quorate_mocks::{BucketRequest as Request, Refusal};
use serde_json::json;

use super::Store;

#[derive(Clone)]
pub(super) struct MockBucket(Bucket);

impl MockBucket {
    /// Starts a bucket that refuses nothing, and returns it with a store in it.
    pub(super) fn start() -> (MockBucket, Store) {
        MockBucket::behind(|_| None)
    }

    /// Starts a bucket behind a proxy. The proxy may answer a request itself instead of passing it on.
    pub(super) fn behind(
        proxy: impl Fn(&quorate_mocks::Request) -> Option<Response> + Send + Sync + 'static,
    ) -> (MockBucket, Store) {
        let bucket = Bucket::default();
        let served = bucket.clone();
        let server =
            MockServer::start(move |request| proxy(request).unwrap_or_else(|| served.respond(request)));
        let endpoint = server.url("");
        let dir = tempfile::tempdir().unwrap();
        let credentials = dir.path().join("credentials");
        std::fs::write(&credentials, Bucket::CREDENTIALS).unwrap();
        let keys = json!({"endpoint": endpoint, "credentials_file": credentials});
        (MockBucket(bucket), Store::with(dir, Bucket::URL.into(), keys))
    }
}

impl Deref for MockBucket {
    type Target = Bucket;

    fn deref(&self) -> &Bucket {
        &self.0
    }
}
