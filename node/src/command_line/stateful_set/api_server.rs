//! Requests to the Kubernetes API server, with the pod's service account.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Method};
use quorate_outgoing::{Client, HttpConfig, Request, Response, TlsConfig};
use serde_json::Value;

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const TIMEOUT: Duration = Duration::from_secs(5);
/// More than etcd stores for one object.
const MAX_OBJECT_BYTES: usize = 4 << 20;

/// Sends a request for `path` below `/api/v1`. The body of a `PATCH` is a merge patch.
pub(super) async fn send(method: Method, path: &str, body: Option<&Value>) -> anyhow::Result<Response> {
    let variable = |name: &str| std::env::var(name).with_context(|| format!("{name} isn't set"));
    let (host, port) = (
        variable("KUBERNETES_SERVICE_HOST")?,
        variable("KUBERNETES_SERVICE_PORT")?,
    );
    let host = if host.contains(':') {
        format!("[{host}]")
    } else {
        host
    };
    let account = Path::new(ACCOUNT);
    let config = HttpConfig {
        bearer_token_file: Some(account.join("token")),
        tls_config: Some(TlsConfig {
            ca_file: Some(account.join("ca.crt")),
            ..TlsConfig::default()
        }),
        ..HttpConfig::default()
    };
    let media = match method {
        Method::PATCH => "application/merge-patch+json",
        _ => "application/json",
    };
    let request = Request {
        method,
        url: format!("https://{host}:{port}/api/v1/{path}"),
        headers: HeaderMap::from_iter(body.map(|_| (CONTENT_TYPE, HeaderValue::from_static(media)))),
        body: body.map(Value::to_string).unwrap_or_default().into(),
        timeout: TIMEOUT,
        max_response_bytes: MAX_OBJECT_BYTES,
    };
    Ok(Client::new(&config, account)?.send(request).await?)
}

/// The object in a response that must be a success.
pub(super) fn object(response: &Response) -> anyhow::Result<Value> {
    ensure!(
        response.status.is_success(),
        "the API server responds with {}",
        response.status
    );
    Ok(serde_json::from_slice(&response.body)?)
}
