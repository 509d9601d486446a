//! Reports to Kubernetes why an object is refused, both by an Event and in the object's status. Only the leader of the
//! rules group does this.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use quorate_scrape_discovery::kubernetes::{Api, ApiError};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use xxhash_rust::xxh3::xxh3_64;

use crate::connection::{Connection, RETRY, RequestError};
use crate::leadership::Leadership;
use crate::object::{BINDING, GROUP, Identity, Key, Kind, collection_path, in_turns, items};
use crate::store::Store;

/// The `reason` of a refusal. The Prometheus operator uses the same one.
const REASON: &str = "InvalidConfiguration";
/// How often the Event of a refusal is created again, because Kubernetes deletes Events after an hour. While the Event
/// still exists, the request gets a conflict and changes nothing.
const REPEAT: Duration = Duration::from_secs(600);
/// The pause after each object, so that many refusals at once don't overload the API server.
const PAUSE: Duration = Duration::from_millis(200);
/// The size limit for an Event's message.
const MAX_MESSAGE_BYTES: usize = 1_024;

/// What is written to Kubernetes about an object: why it is refused, or that it isn't.
#[derive(Clone, PartialEq)]
pub(crate) struct Verdict {
    identity: Identity,
    refusal: Option<String>,
}

pub(crate) type Verdicts = BTreeMap<Key, Verdict>;

/// Returns verdicts for the objects that are refused, and for the objects whose status still shows an earlier refusal.
pub(crate) fn verdicts(refusals: BTreeMap<Key, Option<String>>, store: &Store) -> Verdicts {
    let verdicts = refusals.into_iter().filter_map(|(key, refusal)| {
        let identity = store.get(key.0, &key.1)?.identity.as_deref()?;
        let identity = (refusal.is_some() || identity.has_binding).then(|| identity.clone())?;
        Some((key, Verdict { identity, refusal }))
    });
    verdicts.collect()
}

pub(crate) struct StatusWriter {
    pub connection: Arc<Connection>,
    pub verdicts: watch::Receiver<Arc<Verdicts>>,
    /// The reason why the last pass couldn't write everything.
    pub failure: watch::Sender<Option<String>>,
}

impl StatusWriter {
    /// Writes the verdicts to Kubernetes while this node leads. Never returns.
    pub(crate) async fn run(mut self, mut leadership: Leadership) {
        loop {
            leadership.during_next_term(self.keep_writing()).await;
            self.failure.send_replace(None);
        }
    }

    async fn keep_writing(&mut self) {
        let mut written: BTreeMap<Key, (Verdict, Instant)> = BTreeMap::new();
        loop {
            let verdicts = self.verdicts.borrow_and_update().clone();
            let mut failure = None;
            written
                .retain(|key, (verdict, time)| verdicts.get(key) == Some(verdict) && time.elapsed() < REPEAT);
            for (key, verdict) in in_turns(verdicts.iter(), |(key, _)| &key.1.namespace) {
                let is_current = self.verdicts.borrow().get(key) == Some(verdict);
                if written.contains_key(key) || !is_current {
                    continue;
                }
                match self.write(key, verdict).await {
                    Ok(()) => drop(written.insert(key.clone(), (verdict.clone(), Instant::now()))),
                    Err(error) => _ = failure.get_or_insert(format!("{} {}: {error}", key.0, key.1)),
                }
                sleep(PAUSE).await;
            }
            let pause = if failure.is_some() { RETRY } else { REPEAT };
            if *self.failure.borrow() != failure {
                self.failure.send_replace(failure);
            }
            tokio::select! {
                Ok(()) = self.verdicts.changed() => {}
                () = sleep(pause) => {}
            }
        }
    }

    async fn write(&self, key: &Key, verdict: &Verdict) -> Result<(), RequestError> {
        let api = self.connection.api().await?;
        let now = Timestamp::now().strftime("%FT%TZ").to_string();
        let mut created = Ok(());
        if let Some(refusal) = &verdict.refusal {
            let events = collection_path("/api/v1", &key.1.namespace, "events");
            created = api
                .create(&events, &event(key, &verdict.identity, refusal, &now))
                .await;
        }
        if key.0 != Kind::ConfigMap {
            match self.bind(&api, key, verdict, &now).await {
                // A 404 is ignored. It means that the object is gone, or that its CRD is too old to have a status.
                Ok(()) | Err(ApiError::NotFound) => {}
                Err(error) => return Err(error.into()),
            }
        }
        match created {
            Err(error) if !error.is_conflict() => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Replaces or removes Quorate's entry in `status.bindings`. The Prometheus operator may have entries there too.
    async fn bind(
        &self,
        api: &Api,
        (kind, name): &Key,
        verdict: &Verdict,
        now: &str,
    ) -> Result<(), ApiError> {
        let path = format!("{}/{}", kind.path(&name.namespace), name.name);
        let object = api.get(&path, self.connection.max_bytes).await?;
        let all = items(&object["status"]["bindings"]).iter().cloned();
        let (own, mut bindings): (Vec<Value>, Vec<Value>) =
            all.partition(|binding| binding["name"] == BINDING);
        let known = own.first().map(|own| &own["conditions"][0]);
        let generation = verdict.identity.generation;
        let said = known.map(|known| (known["message"].as_str(), known["observedGeneration"].as_u64()));
        if said
            == verdict
                .refusal
                .as_deref()
                .map(|refusal| (Some(refusal), Some(generation)))
        {
            return Ok(());
        }
        bindings.extend(verdict.refusal.iter().map(|message| {
            let condition = json!({
                "type": "Accepted", "status": "False", "reason": REASON, "message": message,
                "observedGeneration": generation, "lastTransitionTime": now,
            });
            // The CRDs allow only the Prometheus operator's own resources in the field `resource`, so Quorate can't use
            // its own name there.
            let resource = if *kind == Kind::AlertmanagerConfig { "alertmanagers" } else { "prometheuses" };
            json!({"group": GROUP, "resource": resource, "name": BINDING, "namespace": name.namespace, "conditions": [condition]})
        }));
        let metadata = json!({"resourceVersion": object["metadata"]["resourceVersion"]});
        let patch = json!({"metadata": metadata, "status": {"bindings": bindings}});
        api.patch(&format!("{path}/status"), &patch).await
    }
}

/// Builds the Event for a refusal. The Event's name is derived from its content, so that a new leader doesn't duplicate
/// the Event of a former leader.
fn event((kind, name): &Key, identity: &Identity, refusal: &str, now: &str) -> Value {
    let Identity { uid, generation, .. } = identity;
    let hash = xxh3_64(format!("{uid} {generation} {refusal}").as_bytes());
    let message = &refusal[..refusal.floor_char_boundary(MAX_MESSAGE_BYTES)];
    json!({
        "metadata": {"namespace": name.namespace, "name": format!("{BINDING}.{hash:016x}")},
        "involvedObject": {
            "apiVersion": kind.api_version(), "kind": kind.to_string(),
            "namespace": name.namespace, "name": name.name, "uid": uid,
        },
        "type": "Warning", "reason": REASON, "message": message, "source": {"component": BINDING},
        "count": 1, "firstTimestamp": now, "lastTimestamp": now,
    })
}
