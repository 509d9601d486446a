//! Delivers notifications to receivers, one attempt at a time. When to try, and how often, is decided by the caller.

mod mail;

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue, Method};
use parking_lot::Mutex;
use quorate_alerting::notify::{
    Integration, Message, Notification, NotifyConfig, Request, TextWriter, TokenFrom, Verdict,
};
use quorate_outgoing::{Client, Error as HttpError, HttpConfig, Request as HttpRequest};
use serde_json::Value as Json;

/// A longer answer of a receiver is none.
const MAX_ANSWER_BYTES: usize = 64 << 10;
/// Clients for configurations that are used no more are forgotten beyond this number.
const MAX_CLIENTS: usize = 256;

/// One attempt to deliver a notification.
#[derive(Clone, Copy, Debug)]
pub struct Attempt<'a> {
    /// The configuration that the integration is a part of.
    pub config: &'a NotifyConfig,
    /// Where the notification goes.
    pub integration: &'a Integration,
    /// What is sent.
    pub notification: &'a Notification,
    /// How long the attempt may take, unless the integration's own `timeout` is shorter.
    pub timeout: Duration,
    /// Unix milliseconds, for signatures.
    pub now_ms: i64,
}

/// What came of an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Whether it arrived.
    pub verdict: Verdict,
    /// What the next notification of the group needs, as [`Notification::receipt`]: at most 1 KiB, and no secret.
    pub receipt: Option<String>,
    /// What people should know although something was sent: a template is broken, or alerts were left out.
    pub warning: Option<String>,
}

/// Sends by HTTP and mail. Connections and tokens are used again.
pub struct Notifier {
    /// Where relative paths in configurations begin.
    folder: PathBuf,
    clients: Mutex<HashMap<String, Client>>,
    tokens: Mutex<HashMap<String, String>>,
}

impl Notifier {
    /// Relative paths in configurations begin at `folder`.
    pub fn new(folder: PathBuf) -> Notifier {
        Notifier {
            folder,
            clients: Mutex::default(),
            tokens: Mutex::default(),
        }
    }

    /// Renders a notification and tries once to deliver it.
    pub async fn attempt(&self, attempt: Attempt<'_>) -> Outcome {
        let Attempt {
            integration,
            notification,
            ..
        } = attempt;
        let message = Message {
            receiver: &notification.receiver,
            group_key: &notification.group_key,
            group_labels: &notification.group_labels,
            alerts: notification.alerts.iter().map(|alert| &**alert).collect(),
            external_url: &notification.external_url,
            now_ms: notification.decided_at_ms,
        };
        let (texts, warning) = TextWriter::new(&message, &attempt.config.templates).write(integration);
        let own = integration
            .timeout_ms()
            .filter(|ms| *ms > 0)
            .map(Duration::from_millis);
        let timeout = own.map_or(attempt.timeout, |own| own.min(attempt.timeout));
        let delivery = self.deliver(integration, texts, &notification.id, timeout, attempt.now_ms);
        let verdict = tokio::time::timeout(timeout, delivery).await;
        Outcome {
            verdict: verdict.unwrap_or_else(|_| Verdict::Unknown(format!("no answer within {timeout:?}"))),
            receipt: None,
            warning,
        }
    }

    async fn deliver(
        &self,
        integration: &Integration,
        texts: Json,
        id: &str,
        timeout: Duration,
        now_ms: i64,
    ) -> Verdict {
        let folder = &self.folder;
        let read = |file: &str| {
            let path = folder.join(file);
            std::fs::read_to_string(&path).map_err(|error| format!("can't read {}: {error}", path.display()))
        };
        let request = match integration.request(&texts, id, now_ms, &read) {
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
                let verdict = post(&client, integration, now_ms, url, headers, body, timeout).await;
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
    now_ms: i64,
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
            verdict.retry_after(header.unwrap_or_default(), now_ms)
        }
        // What can't be reached today may be tomorrow, wrong certificates too.
        Err(error @ (HttpError::Broken { .. } | HttpError::Timeout { .. })) => {
            Verdict::Unknown(error.to_string())
        }
        Err(error) => Verdict::Later(error.to_string()),
    }
}
