//! Reads a pod's zone from its Node, because Kubernetes doesn't tell a pod.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use quorate_cli::print;
use quorate_outgoing::{Client, HttpConfig, Request, TlsConfig};

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const LABEL: &str = "topology.kubernetes.io/zone";
/// The file on the volume that has the last answer.
const FILE: &str = "zone";
const TIMEOUT: Duration = Duration::from_secs(5);
/// More than etcd stores for one object.
const MAX_NODE_BYTES: usize = 4 << 20;

/// The zone of the Node `name`, or else the last one that is known. Monitoring has to start while the API server is down.
pub(super) async fn find(name: &str, volume: &Path) -> String {
    let file = volume.join(FILE);
    let known = std::fs::read_to_string(&file).unwrap_or_default();
    match ask(name).await {
        Ok(zone) => {
            if zone != known
                && let Err(error) = std::fs::write(&file, &zone)
            {
                print::note(format_args!("warning: can't write {}: {error}", file.display()));
            }
            zone
        }
        Err(error) => {
            print::note(format_args!(
                "warning: the zone stays {known:?}, because the Node {name} can't be read: {error:#}"
            ));
            known
        }
    }
}

async fn ask(name: &str) -> anyhow::Result<String> {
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
    let request = Request {
        method: http::Method::GET,
        url: format!("https://{host}:{port}/api/v1/nodes/{name}"),
        headers: http::HeaderMap::new(),
        body: bytes::Bytes::new(),
        timeout: TIMEOUT,
        max_response_bytes: MAX_NODE_BYTES,
    };
    let response = Client::new(&config, account)?.send(request).await?;
    ensure!(
        response.status.is_success(),
        "the API server responds with {}",
        response.status
    );
    let node: serde_json::Value = serde_json::from_slice(&response.body)?;
    let zone = node
        .get("metadata")
        .and_then(|metadata| metadata.get("labels")?.get(LABEL)?.as_str());
    Ok(zone.unwrap_or_default().to_owned())
}
