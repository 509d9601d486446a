//! The keys of `http_config`, which jobs and kinds of discovery have among their own, and the client made of them.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use quorate_outgoing::{Client, Error, HttpConfig, Request, Response};
use quorate_yaml::{Fields, Node, Value};
use serde_json::{Map, Value as Json, json};
use tokio::sync::OnceCell;

use crate::keys::{Reading, parse_flag, rewrite};

const KEYS: [&str; 13] = [
    "basic_auth",
    "authorization",
    "oauth2",
    "bearer_token",
    "bearer_token_file",
    "tls_config",
    "follow_redirects",
    "enable_http2",
    "http_headers",
    "proxy_url",
    "no_proxy",
    "proxy_from_environment",
    "proxy_connect_header",
];
const FLAGS: [&str; 4] = [
    "follow_redirects",
    "enable_http2",
    "proxy_from_environment",
    "insecure_skip_verify",
];

/// Made when it is first needed, and again after a failure: its certificates may come later.
#[derive(Debug, Clone)]
pub(crate) struct HttpClient {
    pub config: HttpConfig,
    folder: PathBuf,
    client: OnceCell<Client>,
}

impl HttpClient {
    pub(crate) fn read(fields: &mut Fields<'_>, reading: &Reading) -> HttpClient {
        let mistakes = fields.mistakes();
        let (mut all, mut may_read) = (Map::new(), true);
        for key in KEYS {
            let Some(node) = fields.take(key) else { continue };
            let value = as_json(key, node);
            // Alone, so that a mistake has its line.
            if let Err(error) = serde_json::from_value::<HttpConfig>(json!({key: value})) {
                mistakes.at(node, format!("`{key}`: {}", without_text(&error.to_string())));
                continue;
            }
            all.insert(key.into(), value);
            rewrite(
                &mut node.clone(),
                &mut vec![key.into()],
                &mut |keys, node, text| {
                    if keys
                        .last()
                        .is_some_and(|key| key == "files" || (key.ends_with("_file") && !text.is_empty()))
                    {
                        may_read &= reading.file(node, text, mistakes).is_some();
                    }
                    String::new()
                },
            );
        }
        let is_checked = reading.checks_logins && may_read && !all.is_empty();
        let config = serde_json::from_value(Json::Object(all)).unwrap_or_default();
        // A file may be missing here and be on the nodes.
        if is_checked && let Err(Error::Config(what)) = Client::new(&config, &reading.folder) {
            fields.mistake(what);
        }
        HttpClient {
            config,
            folder: reading.folder.clone(),
            client: OnceCell::new(),
        }
    }

    /// For a configuration whose paths are resolved and allowed.
    pub(crate) fn new(config: HttpConfig) -> HttpClient {
        HttpClient {
            config,
            folder: PathBuf::new(),
            client: OnceCell::new(),
        }
    }

    /// The answer, if its status is 200. An error never shows the body: who sees it may not be allowed to ask there.
    pub(crate) async fn get(
        &self,
        url: &str,
        headers: &[(&'static str, &str)],
        timeout: Duration,
        max_answer_bytes: usize,
    ) -> Result<Response, String> {
        let client = self.client.get_or_try_init(async || {
            let (config, folder) = (self.config.clone(), self.folder.clone());
            blocking(move || Client::new(&config, &folder)).await
        });
        let client = client.await.map_err(|error| error.to_string())?;
        let mut request = Request {
            method: Method::GET,
            url: url.to_owned(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
            timeout,
            max_answer_bytes,
        };
        for (name, value) in headers {
            let value = HeaderValue::from_str(value).map_err(|error| format!("{name}: {error}"))?;
            request.headers.insert(*name, value);
        }
        let response = client.send(request).await.map_err(|error| error.to_string())?;
        match response.status {
            StatusCode::OK => Ok(response),
            status => Err(format!("server returned HTTP status {status}")),
        }
    }
}

/// Serde quotes a text that stands in the wrong place, as in `authorization: TOKEN`.
fn without_text(error: &str) -> String {
    match error.split_once(" \"").zip(error.rsplit_once('"')) {
        Some(((before, _), (_, behind))) => format!("{before}{behind}"),
        None => error.into(),
    }
}

fn as_json(key: &str, node: &Node) -> Json {
    let text = node.text().unwrap_or_default();
    match &node.value {
        Value::Null => Json::Null,
        Value::Scalar(_) if FLAGS.contains(&key) => parse_flag(text).map_or_else(|_| text.into(), Json::Bool),
        Value::Scalar(_) => text.into(),
        // Serde takes a list for a section too, by position. Its files and secrets would have no keys to be found by.
        Value::Sequence(items) => {
            let is_list = matches!(key, "values" | "secrets" | "files" | "scopes");
            if is_list {
                items.iter().map(|item| as_json("", item)).collect()
            } else {
                "a list".into()
            }
        }
        Value::Mapping(entries) => {
            let given = entries
                .iter()
                .filter(|(_, value)| !matches!(value.value, Value::Null));
            let entries = given.map(|(inner, value)| {
                // Names of headers are the user's, and no keys.
                let kind = match key {
                    "proxy_connect_header" => "secrets",
                    "http_headers" | "endpoint_params" => "",
                    _ => &inner.name,
                };
                (inner.name.clone(), as_json(kind, value))
            });
            Json::Object(entries.collect())
        }
    }
}

/// `base` with parameters.
pub(crate) fn with_query<'a>(base: &str, parameters: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    match form_urlencoded::Serializer::new(String::new())
        .extend_pairs(parameters)
        .finish()
    {
        query if query.is_empty() => base.to_owned(),
        query => format!("{base}?{query}"),
    }
}

/// A path as it stands in a URL.
pub(crate) fn escape_path(path: &str) -> String {
    let escape = |byte: u8| match byte.is_ascii_alphanumeric() || b"-_.~$&+,/:;=@".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    path.bytes().map(escape).collect()
}

/// Does what takes long or waits for a disk, aside: heartbeats run on the same workers.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| error.try_into_panic())
    {
        Ok(done) => done,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime stops.
        Err(Err(_)) => std::future::pending().await,
    }
}
