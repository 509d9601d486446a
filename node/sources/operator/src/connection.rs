//! The connection to the API server, which all watches and reads share.

use std::sync::Arc;
use std::time::Duration;

use quorate_config::Config;
use quorate_scrape_discovery::kubernetes::{
    Api, ApiError, ApiServer, Collection, Reflector, SetupError, Update,
};
use serde_json::Value;
use tokio::sync::{Mutex, mpsc};
use tokio_util::task::AbortOnDropHandle;

/// The pause before a failed read or copy is retried.
pub(crate) const RETRY: Duration = Duration::from_secs(5);

/// Why the API server gave no objects.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error("this node runs in no pod; set operator.kubeconfig_file")]
    NotInCluster,
    #[error(transparent)]
    Setup(SetupError),
    #[error(transparent)]
    Api(#[from] ApiError),
}

pub(crate) struct Connection {
    server: ApiServer,
    api: Mutex<Option<Arc<Api>>>,
    /// The maximum size of a response.
    pub max_bytes: usize,
}

impl Connection {
    pub(crate) fn new(config: &Config) -> Connection {
        Connection {
            server: ApiServer::new(config.operator.kubeconfig_file.clone()),
            api: Mutex::default(),
            max_bytes: config.scrape.max_body_bytes.bytes(),
        }
    }

    /// The objects at a path that match a label selector.
    pub(crate) fn collection(&self, path: String, label_selector: &str) -> Collection {
        Collection {
            path,
            selector: vec![("labelSelector", label_selector.to_owned())],
            max_bytes: self.max_bytes,
        }
    }

    /// Sends the changes of a collection to `updates`, until the handle is dropped.
    pub(crate) fn follow<K: Clone + Send + Sync + 'static, T: Send + 'static>(
        self: &Arc<Self>,
        (key, collection): (K, Collection),
        updates: mpsc::Sender<(K, Update<T, RequestError>)>,
        convert: impl Fn(Value) -> T + Copy + Send + 'static,
    ) -> AbortOnDropHandle<()> {
        let reflector = Reflector {
            key,
            collection,
            updates,
        };
        let connection = self.clone();
        let connect = move || {
            let connection = connection.clone();
            async move { connection.api().await }
        };
        AbortOnDropHandle::new(tokio::spawn(reflector.run(connect, convert)))
    }

    /// Returns a client for the server and the login that are configured now. The same `Arc` is returned until that
    /// configuration changes.
    pub(crate) async fn api(&self) -> Result<Arc<Api>, RequestError> {
        let mut api = self.api.lock().await;
        match self.server.renew(&mut api).await {
            Ok(_) => Ok(api.clone().expect("a renewal that succeeds leaves an API")),
            Err(SetupError::NotInCluster { .. }) => Err(RequestError::NotInCluster),
            Err(error) => Err(RequestError::Setup(error)),
        }
    }
}
