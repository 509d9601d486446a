//! Lists the objects of one kind, and then watches them.

use std::sync::Arc;
use std::time::Duration;

use quorate_scrape::kubernetes::{Api, ApiError, Collection, Event};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use crate::connection::{Connection, RequestError};
use crate::object::{Kind, Name, Object};

/// A connection that has died in silence is noticed when its watch doesn't end.
const WATCH_FOR: Duration = Duration::from_secs(60);
/// The shortest time between two watches, if the server ends them at once.
const PAUSE: Duration = Duration::from_secs(1);
/// The pause after a failure begins at [`PAUSE`], and doubles up to this.
const MAX_PAUSE: Duration = Duration::from_secs(30);
/// After a watch that has lasted so long, the pauses begin anew.
const STABLE: Duration = Duration::from_secs(10);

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

/// What one attempt leaves to the next.
#[derive(Default)]
struct Progress {
    /// Where a watch continues. A version means nothing to another server.
    position: Option<(Arc<Api>, String)>,
    /// When the attempt's watch began, if it did.
    watching_since: Option<Instant>,
}

impl Reflector {
    /// Never returns.
    pub(crate) async fn run(self) {
        let (mut progress, mut pause) = (Progress::default(), PAUSE);
        loop {
            let (began, resumes) = (Instant::now(), progress.position.is_some());
            let result = self.watch(&mut progress).await;
            if progress
                .watching_since
                .take()
                .is_some_and(|since| since.elapsed() >= STABLE)
            {
                pause = PAUSE;
            }
            let Err(error) = result else {
                sleep_until(began + PAUSE).await;
                continue;
            };
            // A list of all pods is expensive, and every node would ask for one when an API server restarts.
            if matches!(&error, RequestError::Api(error) if !error.is_passing()) {
                progress.position = None;
            }
            // Versions expire now and then. It is a problem only if new lists don't help.
            if !(matches!(error, RequestError::Api(ApiError::Expired)) && (resumes || pause == PAUSE)) {
                self.send(Update::Failed(error)).await;
            }
            sleep(pause.mul_f64(rand::random_range(0.5..1.0))).await;
            pause = (pause * 2).min(MAX_PAUSE);
        }
    }

    /// Follows one watch to its end, after a list if there is no position.
    async fn watch(&self, progress: &mut Progress) -> Result<(), RequestError> {
        let (api, kind) = (self.connection.api().await?, self.scope.kind);
        let convert = move |value| Object::new(kind, value);
        let collection = Collection {
            path: kind.path(&self.scope.namespace),
            selector: vec![("labelSelector", self.label_selector.clone())],
            max_bytes: self.connection.max_bytes,
        };
        let version = match &progress.position {
            Some((known, version)) if Arc::ptr_eq(known, &api) => version.clone(),
            _ => {
                let (objects, version) = api.list(&collection, convert).await?;
                self.send(Update::Listed(objects)).await;
                progress.position = Some((api.clone(), version.clone()));
                version
            }
        };
        let mut watch = api.watch(&collection, version, WATCH_FOR).await?;
        progress.watching_since = Some(Instant::now());
        self.send(Update::Watching).await;
        while let Some(events) = watch.events(convert).await? {
            progress.position = Some((api.clone(), watch.version.clone()));
            if !events.is_empty() {
                self.send(Update::Changed(events)).await;
            }
        }
        Ok(())
    }

    async fn send(&self, update: Update) {
        // The receiver lives longer than this task.
        let _ = self.updates.send((self.scope.clone(), update)).await;
    }
}
