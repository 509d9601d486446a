//! Lists the objects of one kind, and then watches them.

use std::sync::Arc;
use std::time::Duration;

use quorate_scrape::kubernetes::{Api, ApiError, Collection, Event};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::connection::{Connection, RETRY, RequestError};
use crate::object::{Kind, Name, Object};

/// A connection that has died in silence is noticed when its watch doesn't end.
const WATCH_FOR: Duration = Duration::from_secs(60);
/// The shortest time between two watches, if the server ends them at once.
const PAUSE: Duration = Duration::from_secs(1);

/// What one watch covers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Scope {
    pub kind: Kind,
    /// It is empty for the whole cluster.
    pub namespace: String,
}

/// What a reflector has learned.
pub(crate) enum Update {
    /// These are all objects of the scope.
    Listed(Vec<(Name, Object)>),
    /// A watch has begun where the list or the last watch ended, so the objects are current.
    Watching,
    Changed(Vec<Event<(Name, Object)>>),
    Failed(RequestError),
}

pub(crate) struct Reflector {
    pub scope: Scope,
    pub label_selector: String,
    pub connection: Arc<Connection>,
    pub updates: mpsc::Sender<(Scope, Update)>,
}

/// Where a watch continues. A version means nothing to another server.
type Position = (Arc<Api>, String);

impl Reflector {
    /// Never returns.
    pub(crate) async fn run(self) {
        let mut position = None;
        loop {
            let (began, mut pause) = (Instant::now(), PAUSE);
            match self.watch(position.take()).await {
                Ok(end) => position = Some(end),
                Err(RequestError::Api(ApiError::Expired)) => {}
                Err(error) => {
                    self.send(Update::Failed(error)).await;
                    pause = RETRY;
                }
            }
            sleep_until(began + pause).await;
        }
    }

    /// Follows one watch to its end, after a list if there is no position.
    async fn watch(&self, position: Option<Position>) -> Result<Position, RequestError> {
        let (api, kind) = (self.connection.api().await?, self.scope.kind);
        let convert = move |value| Object::new(kind, value);
        let collection = Collection {
            path: kind.path(&self.scope.namespace),
            selector: vec![("labelSelector", self.label_selector.clone())],
            max_bytes: self.connection.max_bytes,
        };
        let version = match position {
            Some((known, version)) if Arc::ptr_eq(&known, &api) => version,
            _ => {
                let (objects, version) = api.list(&collection, convert).await?;
                self.send(Update::Listed(objects)).await;
                version
            }
        };
        let mut watch = api.watch(&collection, version, WATCH_FOR).await?;
        self.send(Update::Watching).await;
        while let Some(events) = watch.events(convert).await? {
            if !events.is_empty() {
                self.send(Update::Changed(events)).await;
            }
        }
        Ok((api, watch.version))
    }

    async fn send(&self, update: Update) {
        // The receiver lives longer than this task.
        let _ = self.updates.send((self.scope.clone(), update)).await;
    }
}
