//! Which API server to ask, and how to log in.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_outgoing::{HttpConfig, TlsConfig};

use super::api::Api;
use super::kubeconfig::Kubeconfig;
use crate::discovery::meta::host_port;
use crate::http_client::{HttpClient, blocking};
use crate::keys::Reading;

/// The directory with the credentials of a pod's service account.
pub const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Why it is unknown which API server or which namespace to ask.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// The kubeconfig can't be used.
    #[error("{}: {source}", path.display())]
    Kubeconfig {
        /// The file.
        path: PathBuf,
        /// What is wrong with the file.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The process doesn't run in a pod.
    #[error("{variable} isn't set; outside of Kubernetes, give an `api_server`")]
    NotInCluster {
        /// The missing variable of the environment.
        variable: &'static str,
    },
    /// The pod's namespace can't be read.
    #[error("{ACCOUNT}/namespace: {source}")]
    OwnNamespace {
        /// The operating system's error.
        source: std::io::Error,
    },
}

/// Where an API server is found.
pub struct ApiServer {
    /// The address of the server. If it is empty and there is no `kubeconfig`, the in-cluster configuration is used.
    pub(super) address: String,
    pub(super) kubeconfig: Option<Kubeconfig>,
    pub(super) client: HttpClient,
}

/// The login of the service account whose files are in a directory.
pub(super) fn account_login(account: &Path) -> HttpConfig {
    HttpConfig {
        bearer_token_file: Some(account.join("token")),
        tls_config: Some(TlsConfig {
            ca_file: Some(account.join("ca.crt")),
            ..TlsConfig::default()
        }),
        ..HttpConfig::default()
    }
}

impl ApiServer {
    /// Returns the server that a kubeconfig names. The kubeconfig is trusted, so it may refer to any file. Without a
    /// kubeconfig, returns the server of the pod's own cluster.
    pub fn new(kubeconfig_file: Option<PathBuf>) -> ApiServer {
        ApiServer {
            address: String::new(),
            kubeconfig: kubeconfig_file.map(|path| Kubeconfig::new(path, &Reading::default())),
            client: HttpClient::new(account_login(Path::new(ACCOUNT))),
        }
    }

    /// The server of the pod's own cluster, with the pod's service account.
    pub fn of_pod() -> Result<Api, SetupError> {
        let server = ApiServer::new(None);
        Ok(Api {
            url: server.url()?,
            client: server.client,
        })
    }

    /// Reads the kubeconfig again, and replaces `api` if the server or the login has changed. Returns whether `api` was
    /// replaced.
    pub async fn renew(&self, api: &mut Option<Arc<Api>>) -> Result<bool, SetupError> {
        let (url, client) = match self.kubeconfig.clone() {
            Some(kubeconfig) => {
                let path = kubeconfig.path.clone();
                let read = blocking(move || kubeconfig.read()).await;
                let (url, config) = read.map_err(|source| SetupError::Kubeconfig {
                    path,
                    source: source.into(),
                })?;
                (url, HttpClient::new(config))
            }
            None => (self.url()?, self.client.clone()),
        };
        let is_new = api
            .as_ref()
            .is_none_or(|old| old.url != url || old.client.config != client.config);
        if is_new {
            *api = Some(Arc::new(Api { url, client }));
        }
        Ok(is_new)
    }

    fn url(&self) -> Result<String, SetupError> {
        let variable = |name| std::env::var(name).map_err(|_| SetupError::NotInCluster { variable: name });
        Ok(match self.address.trim_end_matches('/') {
            "" => format!(
                "https://{}",
                host_port(
                    &variable("KUBERNETES_SERVICE_HOST")?,
                    &variable("KUBERNETES_SERVICE_PORT")?
                )
            ),
            url if url.contains("://") => url.to_owned(),
            host if self.client.config.tls_config.is_some() => format!("https://{host}"),
            host => format!("http://{host}"),
        })
    }
}
