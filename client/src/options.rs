//! How a client is configured.

use crate::balance::{BackoffOptions, Policy, Strategy};
use crate::call::{CallOptions, Client, tenant_value};
use crate::endpoints::Endpoints;
use crate::error::ClientError;
use crate::follow::follow_membership;
use crate::token::Bearer;
use quorate_outgoing::{Dialer, Secret, TlsConfig};
use quorate_proto::DEFAULT_TENANT;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Configures and makes a [`Client`].
#[derive(Debug, Clone)]
pub struct ClientBuilder {
    endpoints: Vec<(String, f64)>,
    strategy: Strategy,
    follow_interval: Option<Duration>,
    tenant: Option<String>,
    timeout: Duration,
    attempt_timeout: Duration,
    connect_timeout: Duration,
    max_attempts: u32,
    max_response_bytes: usize,
    backoff: BackoffOptions,
    tls: Option<TlsConfig>,
    token: Option<Arc<Bearer>>,
}

impl Default for ClientBuilder {
    fn default() -> Self {
        Self {
            endpoints: Vec::new(),
            strategy: Strategy::RoundRobin,
            follow_interval: None,
            tenant: Some(DEFAULT_TENANT.to_owned()),
            timeout: Duration::from_secs(30),
            attempt_timeout: Duration::from_secs(10),
            connect_timeout: Duration::from_secs(2),
            max_attempts: u32::MAX,
            max_response_bytes: 64 * 1024 * 1024,
            backoff: BackoffOptions {
                initial_ms: 50,
                max_ms: 2_000,
                ..BackoffOptions::default()
            },
            tls: None,
            token: None,
        }
    }
}

impl Client {
    /// Configures a client.
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }
}

impl ClientBuilder {
    /// Adds an endpoint, `host:port` or `http://host:port`.
    #[must_use]
    pub fn endpoint(self, endpoint: impl Into<String>) -> Self {
        self.weighted_endpoint(endpoint, 1.0)
    }

    /// Adds several endpoints.
    #[must_use]
    pub fn endpoints<S: Into<String>>(self, endpoints: impl IntoIterator<Item = S>) -> Self {
        endpoints
            .into_iter()
            .fold(self, |builder, endpoint| builder.endpoint(endpoint))
    }

    /// Adds an endpoint with a weight. Every [`Strategy`] except round robin uses the weights.
    #[must_use]
    pub fn weighted_endpoint(mut self, endpoint: impl Into<String>, weight: f64) -> Self {
        self.endpoints.push((endpoint.into(), weight));
        self
    }

    /// Enables TLS, and trusts only servers with a certificate from these PEM-encoded authorities.
    #[must_use]
    pub fn authorities(mut self, pem: impl AsRef<[u8]>) -> Self {
        let known = self.tls.get_or_insert_default().ca.get_or_insert_default();
        known.push_str(&String::from_utf8_lossy(pem.as_ref()));
        known.push('\n');
        self
    }

    /// Authenticates with this PEM-encoded client certificate and key over TLS.
    #[must_use]
    pub fn certificate(mut self, certificate: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Self {
        let tls = self.tls.get_or_insert_default();
        tls.cert = Some(String::from_utf8_lossy(certificate.as_ref()).into_owned());
        tls.key = Some(Secret::new(String::from_utf8_lossy(key.as_ref())));
        self
    }

    /// Encrypts connections with settings in the form of Prometheus's `tls_config`. The files that these settings name
    /// are read for each new connection.
    ///
    /// All encrypted connections go through the proxy that `HTTPS_PROXY` names, unless `NO_PROXY` excludes their host.
    #[must_use]
    pub fn tls_config(mut self, config: TlsConfig) -> Self {
        self.tls = Some(config);
        self
    }

    /// Authenticates with a token from `quorate access token add`.
    pub fn token(mut self, token: &str) -> Result<Self, ClientError> {
        self.token = Some(Arc::new(Bearer::fixed(token)?));
        Ok(self)
    }

    /// Authenticates with the token in a file. A changed file takes effect within a second.
    pub fn token_file(mut self, path: impl Into<PathBuf>) -> Result<Self, ClientError> {
        self.token = Some(Arc::new(Bearer::in_file(path.into())?));
        Ok(self)
    }

    /// Like [`strategy`](Self::strategy), but offers only round robin and the weighted strategy.
    #[must_use]
    pub fn policy(self, policy: Policy) -> Self {
        self.strategy(policy.into())
    }

    /// How calls are spread over the endpoints. Default: round robin.
    #[must_use]
    pub fn strategy(mut self, strategy: Strategy) -> Self {
        self.strategy = strategy;
        self
    }

    /// Makes the client ask the cluster for its nodes at this interval (at least 100 ms), and spread calls over the
    /// active nodes with the cluster's weights. The client must be able to reach the addresses that the nodes use among
    /// themselves. The configured endpoints are used until the cluster has responded, and whenever no active node
    /// responds. Default: off.
    #[must_use]
    pub fn follow_membership(mut self, interval: Duration) -> Self {
        self.follow_interval = Some(interval);
        self
    }

    /// The tenant, see [`Client::with_tenant`]. Default: `default`.
    #[must_use]
    pub fn tenant(mut self, tenant: impl Into<String>) -> Self {
        self.tenant = Some(tenant.into());
        self
    }

    /// Sends no tenant. The cluster then uses the tenant of a single-tenant token or certificate, and otherwise
    /// `default`.
    #[must_use]
    pub fn tenant_of_credential(mut self) -> Self {
        self.tenant = None;
        self
    }

    /// The deadline of each call with all its attempts. Default: 30 s.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets the time after which an attempt of a write or status call is abandoned and retried at another endpoint.
    /// This timeout doesn't apply to queries, because a slow query could then never finish. Default: 10 s.
    #[must_use]
    pub fn attempt_timeout(mut self, timeout: Duration) -> Self {
        self.attempt_timeout = timeout;
        self
    }

    /// Sets the timeout for opening a connection. Default: 2 s.
    #[must_use]
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = timeout;
        self
    }

    /// The maximum number of attempts of a call; 1 means no retries. Default: as many as the deadline allows.
    #[must_use]
    pub fn max_attempts(mut self, attempts: u32) -> Self {
        self.max_attempts = attempts.max(1);
        self
    }

    /// The size limit of a response message, in bytes. Default: 64 MiB.
    #[must_use]
    pub fn max_response_bytes(mut self, bytes: usize) -> Self {
        self.max_response_bytes = bytes;
        self
    }

    /// Sets the pauses between attempts, and how long a failing endpoint is avoided. Default: 50 ms to 2 s.
    #[must_use]
    pub fn backoff(mut self, backoff: BackoffOptions) -> Self {
        self.backoff = backoff;
        self
    }

    /// Builds the client. Connections are opened on first use. Requires a tokio runtime.
    pub fn connect(self) -> Result<Client, ClientError> {
        let tenant = self.tenant.as_deref().map(tenant_value).transpose()?;
        let dialer = self.tls.as_ref().map(Dialer::new).transpose();
        let dialer = dialer.map_err(|error| ClientError::InvalidCredentials(error.to_string()))?;
        let endpoints = Endpoints::new(
            self.endpoints,
            self.strategy,
            self.backoff,
            self.connect_timeout,
            dialer,
        )?;
        let options = CallOptions {
            tenant,
            credential: self.token,
            timeout: self.timeout,
            credential_timeout: None,
            attempt_timeout: self.attempt_timeout,
            max_attempts: self.max_attempts,
            backoff: self.backoff,
        };
        let endpoints = Arc::new(endpoints);
        let max_response_bytes = self.max_response_bytes;
        let client = move |endpoints| Client::new(endpoints, options.clone(), max_response_bytes);
        if let Some(interval) = self.follow_interval {
            tokio::spawn(follow_membership(
                Arc::downgrade(&endpoints),
                interval,
                client.clone(),
            ));
        }
        Ok(client(endpoints))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn wrong_configuration_is_refused() {
        assert!(matches!(
            ClientBuilder::default().connect(),
            Err(ClientError::NoEndpoints)
        ));
        for endpoint in ["", "http://", "https://a:1", "no port", "::::"] {
            let error = ClientBuilder::default().endpoint(endpoint).connect().err();
            assert!(
                matches!(error, Some(ClientError::InvalidEndpoint { .. })),
                "{endpoint:?}: {error:?}"
            );
        }
        for tenant in ["", "two words", "ünï", &"x".repeat(129)] {
            let error = ClientBuilder::default()
                .endpoint("a:1")
                .tenant(tenant)
                .connect()
                .err();
            assert!(
                matches!(error, Some(ClientError::InvalidTenant(_))),
                "{tenant:?}: {error:?}"
            );
        }
    }
}
