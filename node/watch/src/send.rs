//! Sends notifications, again and again until they arrive or somebody decides anew.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use parking_lot::Mutex;
use quorate_alerting::notify::{
    Alert, Context, Fate, Integration, Intent, Notifications, NotifyConfig, Request, TokenFrom, Verdict,
};
use quorate_api::{ApiError, Clock, Tested};
use quorate_outgoing::{Client, Error as HttpError, HttpConfig, Request as HttpRequest};
use quorate_proto::ErrorCode;
use quorate_series::Labels;
use serde_json::Value as Json;
use tokio::time::Instant;

use crate::ask::Ask;
use crate::ground::{Log, Post};
use crate::{Watch, mail};

/// After this, an attempt is given up. A new leader waits at most as long for the old one.
pub(crate) const LONGEST_ATTEMPT: Duration = Duration::from_secs(10);
/// First and longest wait between two attempts.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// `Retry-After` is obeyed up to this: a wrong header must not keep people from being told for hours.
const LONGEST_REST: Duration = Duration::from_secs(600);
/// How long after its end a notification may still be said to have arrived.
const REPORT_MS: i64 = 60_000;
/// How long it may take to find out whether this node still leads.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);
/// A longer answer of a receiver is none.
const MAX_ANSWER_BYTES: usize = 64 << 10;
/// Clients for configurations that are used no more are forgotten beyond this number.
const MAX_CLIENTS: usize = 256;

/// Sends by HTTP and mail. Connections and tokens are used again.
pub(crate) struct Internet {
    /// Where relative paths in configurations begin.
    folder: PathBuf,
    clock: Arc<dyn Clock>,
    clients: Mutex<HashMap<String, Client>>,
    tokens: Mutex<HashMap<String, String>>,
}

/// An id for a notification.
pub(crate) fn new_id() -> String {
    format!("{:032x}", rand::random::<u128>())
}

/// The right to send a notification from this node.
pub(crate) struct Turn {
    watch: Arc<Watch>,
    /// Tenant and id.
    key: (String, String),
}

impl Turn {
    /// `None`: the notification is on its way already, even if this node has begun anew since.
    pub(crate) fn take(watch: &Arc<Watch>, key: (String, String)) -> Option<Turn> {
        let is_free = watch.sending.lock().insert(key.clone());
        watch.metrics.sending.inc_by(is_free.into());
        is_free.then(|| Turn {
            watch: watch.clone(),
            key,
        })
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.watch.sending.lock().remove(&self.key);
        self.watch.metrics.sending.dec();
    }
}

/// A notification on its way.
pub(crate) struct Sending {
    pub(crate) turn: Turn,
    pub(crate) log: Arc<dyn Log>,
    pub(crate) term: u64,
    pub(crate) intent: Intent,
    /// `None`: the configuration has changed, and has none in this place.
    pub(crate) integration: Option<Integration>,
}

impl Sending {
    pub(crate) async fn run(self) {
        let watch = &self.turn.watch;
        let Some(integration) = &self.integration else {
            return self
                .report(0, Some((Fate::Failed, "its integration is gone".to_owned())))
                .await;
        };
        let (receiver, kind) = (&self.intent.group.receiver, integration.kind());
        let place = (self.turn.key.0.clone(), receiver.clone(), self.intent.integration);
        let (mut attempts, mut backoff, mut has_new_token) = (0, Duration::ZERO, false);
        let (mut fate, mut why) = (Fate::Failed, "the receiver asked for a pause".to_owned());
        loop {
            let rest = watch
                .resting
                .lock()
                .get(&place)
                .map(|until| *until - Instant::now());
            let wait = backoff.max(rest.unwrap_or_default());
            if !wait.is_zero() {
                let wait_ms = i64::try_from(wait.as_millis()).unwrap_or_default();
                if watch.clock.now_ms() + wait_ms >= self.intent.expires_at_ms {
                    return self
                        .report(attempts, Some((fate, format!("{why}; {attempts} tries"))))
                        .await;
                }
                // A new leader waits until this node has let go.
                if tokio::time::timeout(wait, self.log.changed(Some(self.term)))
                    .await
                    .is_ok()
                {
                    return;
                }
            }
            let latest = Instant::now() + LONGEST_ATTEMPT;
            // Who was deposed finds out here, and leaves it to the new leader.
            if self.log.catch_up(CONFIRM_TIMEOUT).await.is_err() || self.log.lead_term() != Some(self.term) {
                return;
            }
            attempts += 1;
            let attempt = watch
                .post
                .attempt(integration, &self.intent.texts, &self.turn.key.1);
            let verdict = tokio::time::timeout_at(latest, attempt).await;
            let verdict =
                verdict.unwrap_or_else(|_| Verdict::Unknown(format!("no answer within {LONGEST_ATTEMPT:?}")));
            watch.metrics.attempt(kind, verdict == Verdict::Delivered);
            why = match verdict {
                Verdict::Delivered => return self.report(attempts, None).await,
                Verdict::Never(why) => return self.report(attempts, Some((fate, why))).await,
                Verdict::OldToken if !has_new_token => {
                    has_new_token = true;
                    continue;
                }
                Verdict::OldToken => "the receiver refuses each token".to_owned(),
                Verdict::Later(why) => why,
                Verdict::RetryAfter(why, rest) => {
                    let (mut resting, now) = (watch.resting.lock(), Instant::now());
                    resting.retain(|_, until| *until > now);
                    resting.insert(place.clone(), now + rest.min(LONGEST_REST));
                    why
                }
                Verdict::Unknown(why) => {
                    fate = Fate::Unknown;
                    why
                }
            };
            tracing::warn!(receiver, kind, attempts, why, "a notification waits");
            backoff = (backoff * 2).clamp(BACKOFF.0, BACKOFF.1);
        }
    }

    /// Tells whoever leads now.
    async fn report(&self, attempts: u32, failure: Option<(Fate, String)>) {
        let watch = &self.turn.watch;
        let (tenant, intent) = self.turn.key.clone();
        let ask = Ask::Outcome {
            tenant,
            intent,
            attempts,
            failure,
        };
        while watch.clock.now_ms() < self.intent.expires_at_ms + REPORT_MS {
            match watch.call(ask.clone()).await {
                Ok(_) => return,
                Err(error) => tracing::warn!(%error, "the outcome of a notification isn't noted yet"),
            }
            tokio::time::sleep(BACKOFF.0).await;
        }
    }
}

impl Post for Internet {
    fn attempt<'a>(
        &'a self,
        integration: &'a Integration,
        texts: &'a str,
        id: &'a str,
    ) -> BoxFuture<'a, Verdict> {
        let own = integration.timeout_ms().map(Duration::from_millis);
        let timeout = own.unwrap_or(LONGEST_ATTEMPT).min(LONGEST_ATTEMPT);
        async move {
            let attempt = self.deliver(integration, texts, id, timeout);
            match tokio::time::timeout(timeout, attempt).await {
                Ok(verdict) => verdict,
                Err(_) => Verdict::Unknown(format!("no answer within {timeout:?}")),
            }
        }
        .boxed()
    }
}

impl Internet {
    pub(crate) fn new(folder: PathBuf, clock: Arc<dyn Clock>) -> Internet {
        Internet {
            folder,
            clock,
            clients: Mutex::default(),
            tokens: Mutex::default(),
        }
    }

    async fn deliver(&self, integration: &Integration, texts: &str, id: &str, timeout: Duration) -> Verdict {
        let texts: Json = serde_json::from_str(texts).unwrap_or_default();
        let folder = &self.folder;
        let read = |file: &str| {
            let path = folder.join(file);
            std::fs::read_to_string(&path).map_err(|error| format!("can't read {}: {error}", path.display()))
        };
        let request = match integration.request(&texts, id, self.clock.now_ms(), &read) {
            Ok(request) => request,
            // A file can be mended.
            Err(why) => return Verdict::Later(why),
        };
        match request {
            Request::Mail(mail) => mail::send(*mail, folder, timeout).await,
            Request::Http {
                url,
                headers,
                body,
                token,
            } => {
                let client = match self.client(integration, folder) {
                    Ok(client) => client,
                    Err(why) => return Verdict::Later(why),
                };
                let url = match &token {
                    None => url,
                    Some(from) => match self.token(&client, from, timeout).await {
                        Ok(token) => format!("{url}?access_token={token}"),
                        Err(why) => return Verdict::Later(why),
                    },
                };
                let verdict = post(&client, integration, &*self.clock, url, headers, body, timeout).await;
                if let (Verdict::OldToken, Some(from)) = (&verdict, &token) {
                    self.tokens.lock().remove(&from.url);
                }
                verdict
            }
        }
    }

    fn client(&self, integration: &Integration, folder: &Path) -> Result<Client, String> {
        let config = integration.http_config.as_ref();
        let key = config.map(Json::to_string).unwrap_or_default();
        if let Some(client) = self.clients.lock().get(&key) {
            return Ok(client.clone());
        }
        let config = match config {
            Some(config) => {
                serde_json::from_value(config.clone()).map_err(|error| format!("http_config: {error}"))?
            }
            None => HttpConfig::default(),
        };
        let client = Client::new(&config, folder).map_err(|error| error.to_string())?;
        let mut clients = self.clients.lock();
        if clients.len() >= MAX_CLIENTS {
            clients.clear();
        }
        clients.insert(key, client.clone());
        Ok(client)
    }

    async fn token(&self, client: &Client, from: &TokenFrom, timeout: Duration) -> Result<String, String> {
        if let Some(token) = self.tokens.lock().get(&from.url) {
            return Ok(token.clone());
        }
        let request = HttpRequest {
            method: Method::GET,
            url: from.url.clone(),
            headers: HeaderMap::new(),
            body: Vec::new().into(),
            timeout,
            max_answer_bytes: MAX_ANSWER_BYTES,
        };
        let answer = client.send(request).await.map_err(|error| error.to_string())?;
        let answer: Json = serde_json::from_slice(&answer.body).unwrap_or_default();
        match answer["access_token"].as_str() {
            Some(token) => {
                self.tokens.lock().insert(from.url.clone(), token.to_owned());
                Ok(token.to_owned())
            }
            None => Err(format!("no token: {}", answer["errmsg"])),
        }
    }
}

async fn post(
    client: &Client,
    integration: &Integration,
    clock: &dyn Clock,
    url: String,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
    timeout: Duration,
) -> Verdict {
    let mut map = HeaderMap::new();
    for (name, value) in headers {
        match (name.parse::<HeaderName>(), HeaderValue::from_str(&value)) {
            (Ok(name), Ok(value)) => drop(map.insert(name, value)),
            _ => return Verdict::Never(format!("the header {name} can't be sent")),
        }
    }
    let request = HttpRequest {
        method: Method::POST,
        url,
        headers: map,
        body: body.into(),
        timeout,
        max_answer_bytes: MAX_ANSWER_BYTES,
    };
    match client.send(request).await {
        Ok(answer) => {
            let verdict = integration.judge(answer.status.as_u16(), &String::from_utf8_lossy(&answer.body));
            let header = answer
                .headers
                .get(http::header::RETRY_AFTER)
                .and_then(|header| header.to_str().ok());
            verdict.retry_after(header.unwrap_or_default(), clock.now_ms())
        }
        // What can't be reached today may be tomorrow, wrong certificates too.
        Err(error @ (HttpError::Broken { .. } | HttpError::Timeout { .. })) => {
            Verdict::Unknown(error.to_string())
        }
        Err(error) => Verdict::Later(error.to_string()),
    }
}

/// Sends a harmless notification to each integration of a receiver.
pub(crate) async fn test(
    watch: &Watch,
    config: &NotifyConfig,
    receiver: &str,
) -> Result<Vec<Tested>, ApiError> {
    let Some(integrations) = config.receivers.get(receiver) else {
        let known: Vec<&str> = config.receivers.keys().map(String::as_str).collect();
        let what = format!(
            "there is no receiver {receiver:?}; there are {}",
            known.join(", ")
        );
        return Err(ApiError::new(ErrorCode::NotFound, what));
    };
    let now_ms = watch.clock.now_ms();
    let labels = Labels::from_pairs([("alertname", "QuorateTest"), ("severity", "none")]);
    let alert = Alert {
        labels: labels.map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?,
        annotations: [(
            "summary".to_owned(),
            "This is a test. Nothing is wrong.".to_owned(),
        )]
        .into(),
        starts_at_ms: now_ms,
        ends_at_ms: 0,
        updated_at_ms: now_ms,
        generator_url: watch.options.external_url.to_string(),
    };
    let context: Context<'_> = watch.context(config, now_ms);
    let mut tested = Vec::new();
    for integration in integrations {
        let texts = Notifications::texts(receiver, &alert, integration, context);
        let id = new_id();
        let error = match watch.post.attempt(integration, &texts, &id).await {
            Verdict::Delivered => None,
            Verdict::Later(why)
            | Verdict::RetryAfter(why, _)
            | Verdict::Unknown(why)
            | Verdict::Never(why) => Some(why),
            Verdict::OldToken => Some("the token was refused".to_owned()),
        };
        tested.push(Tested {
            integration: integration.kind().to_owned(),
            error,
        });
    }
    Ok(tested)
}
