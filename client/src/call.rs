//! The client, and the retry loop that its calls share.

use crate::balance::BackoffOptions;
use crate::endpoints::{Endpoints, Picked};
use crate::error::ClientError;
use crate::token::Bearer;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quorate_proto::v1::alerts_client::AlertsClient;
use quorate_proto::v1::backups_client::BackupsClient;
use quorate_proto::v1::cleaning_client::CleaningClient;
use quorate_proto::v1::cluster_client::ClusterClient;
use quorate_proto::v1::dashboards_client::DashboardsClient;
use quorate_proto::v1::invitations_client::InvitationsClient;
use quorate_proto::v1::logs_client::LogsClient;
use quorate_proto::v1::membership_client::MembershipClient;
use quorate_proto::v1::query_client::QueryClient;
use quorate_proto::v1::recovery_client::RecoveryClient;
use quorate_proto::v1::scrape_client::ScrapeClient;
use quorate_proto::v1::traces_client::TracesClient;
use quorate_proto::{BACKFILL_HEADER, ErrorCode, NO_BACKUP_HEADER, TENANT_HEADER};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

/// The maximum length of a tenant's name.
const MAX_TENANT_BYTES: usize = 128;

/// The settings that apply to every call of a client.
#[derive(Debug, Clone)]
pub(crate) struct CallOptions {
    /// The tenant. If it is `None`, the cluster derives the tenant from the credential.
    pub(crate) tenant: Option<MetadataValue<Ascii>>,
    pub(crate) credential: Option<Arc<Bearer>>,
    /// The timeout of a call, including all its attempts.
    pub(crate) timeout: Duration,
    /// How long a call is retried while the cluster rejects its credential. `None` means until the deadline.
    pub(crate) credential_timeout: Option<Duration>,
    /// The timeout of one attempt of a write or status call. Queries may take the whole `timeout`.
    pub(crate) attempt_timeout: Duration,
    pub(crate) max_attempts: u32,
    pub(crate) backoff: BackoffOptions,
}

/// Converts a tenant's name to a metadata value.
pub(crate) fn tenant_value(tenant: &str) -> Result<MetadataValue<Ascii>, ClientError> {
    let fits = (1..=MAX_TENANT_BYTES).contains(&tenant.len());
    tenant
        .parse()
        .ok()
        .filter(|_| fits && tenant.bytes().all(|byte| byte.is_ascii_graphic()))
        .ok_or_else(|| ClientError::InvalidTenant(tenant.to_owned()))
}

/// A client of one cluster. Clones are cheap and share connections.
#[derive(Debug, Clone)]
pub struct Client {
    endpoints: Arc<Endpoints>,
    options: CallOptions,
    max_response_bytes: usize,
    backfill: bool,
    no_backup: bool,
}

/// One attempt of a call at one endpoint.
#[derive(Debug, Clone)]
pub(crate) struct Attempt {
    pub(crate) endpoint: Arc<str>,
    pub(crate) channel: Channel,
    /// The time that is left for this attempt.
    pub(crate) timeout: Duration,
    max_response_bytes: usize,
}

impl Attempt {
    pub(crate) fn query(&self) -> QueryClient<Channel> {
        QueryClient::new(self.channel.clone()).max_decoding_message_size(self.max_response_bytes)
    }

    pub(crate) fn cluster(&self) -> ClusterClient<Channel> {
        ClusterClient::new(self.channel.clone()).max_decoding_message_size(self.max_response_bytes)
    }

    pub(crate) fn alerts(&self) -> AlertsClient<Channel> {
        AlertsClient::new(self.channel.clone()).max_decoding_message_size(self.max_response_bytes)
    }

    pub(crate) fn invitations(&self) -> InvitationsClient<Channel> {
        InvitationsClient::new(self.channel.clone())
    }

    pub(crate) fn cleaning(&self) -> CleaningClient<Channel> {
        CleaningClient::new(self.channel.clone()).max_decoding_message_size(self.max_response_bytes)
    }

    pub(crate) fn dashboards(&self) -> DashboardsClient<Channel> {
        DashboardsClient::new(self.channel.clone()).max_decoding_message_size(self.max_response_bytes)
    }

    pub(crate) fn membership(&self) -> MembershipClient<Channel> {
        MembershipClient::new(self.channel.clone()).max_decoding_message_size(self.max_response_bytes)
    }

    pub(crate) fn backups(&self) -> BackupsClient<Channel> {
        BackupsClient::new(self.channel.clone()).max_decoding_message_size(self.max_response_bytes)
    }

    pub(crate) fn recovery(&self) -> RecoveryClient<Channel> {
        RecoveryClient::new(self.channel.clone()).max_decoding_message_size(self.max_response_bytes)
    }

    pub(crate) fn scrape(&self) -> ScrapeClient<Channel> {
        ScrapeClient::new(self.channel.clone()).max_decoding_message_size(self.max_response_bytes)
    }

    pub(crate) fn traces(&self) -> TracesClient<Channel> {
        TracesClient::new(self.channel.clone()).max_decoding_message_size(self.max_response_bytes)
    }

    pub(crate) fn logs(&self) -> LogsClient<Channel> {
        LogsClient::new(self.channel.clone()).max_decoding_message_size(self.max_response_bytes)
    }

    pub(crate) fn error(&self, status: &Status) -> ClientError {
        ClientError::from_status(&self.endpoint, status)
    }
}

/// An attempt that has started.
type Running<'a> = BoxFuture<'a, Result<(), ClientError>>;

/// Starts an attempt.
type Start<'a> = dyn Fn(Attempt) -> Running<'a> + Sync + 'a;

/// How long one attempt may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AttemptLimit {
    /// The configured attempt timeout, after which another endpoint is tried.
    Attempt,
    /// The attempt may take all the time until the call's deadline, because the work itself may be slow.
    WholeCall,
}

impl Client {
    pub(crate) fn new(endpoints: Arc<Endpoints>, options: CallOptions, max_response_bytes: usize) -> Self {
        Self {
            endpoints,
            options,
            max_response_bytes,
            backfill: false,
            no_backup: false,
        }
    }

    /// Returns a copy of this client for another tenant.
    pub fn with_tenant(&self, tenant: &str) -> Result<Self, ClientError> {
        let mut client = self.clone();
        client.options.tenant = Some(tenant_value(tenant)?);
        Ok(client)
    }

    /// Returns a copy of this client with a different timeout for each call, including all its attempts.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        let mut client = self.clone();
        client.options.timeout = timeout;
        client
    }

    /// Returns a copy of this client whose calls give up after this many attempts, even if they have time left. At
    /// least one attempt is made.
    #[must_use]
    pub fn with_max_attempts(&self, attempts: u32) -> Self {
        let mut client = self.clone();
        client.options.max_attempts = attempts.max(1);
        client
    }

    /// Returns a copy of this client whose calls give up after `timeout` if their token is rejected. By default, a
    /// write with a rejected token is retried until its deadline, because the token may be replaced meanwhile. Write
    /// streams always retry until the deadline.
    #[must_use]
    pub fn with_credential_timeout(&self, timeout: Duration) -> Self {
        let mut client = self.clone();
        client.options.credential_timeout = Some(timeout);
        client
    }

    /// Returns a copy of this client whose writes are backfills: a sample may be arbitrarily older than the newest of
    /// its series. The retention still applies, and a stored sample never changes. A cluster below format level 6
    /// rejects such samples as `out_of_order`.
    #[must_use]
    pub fn with_backfill(&self) -> Self {
        let mut client = self.clone();
        client.backfill = true;
        client
    }

    /// Returns a copy of this client for which the cluster makes no backup before it deletes series or shortens a
    /// retention.
    #[must_use]
    pub fn without_backup(&self) -> Self {
        let mut client = self.clone();
        client.no_backup = true;
        client
    }

    /// The endpoints that the client was built with, as `host:port`.
    pub fn endpoints(&self) -> impl Iterator<Item = &str> {
        self.endpoints.names().map(|name| &**name)
    }

    /// Returns the active nodes as `host:port`, as last learned by
    /// [`follow_membership`](crate::ClientBuilder::follow_membership). The list is empty if that option is off, or if
    /// the cluster hasn't responded yet.
    pub fn members(&self) -> Vec<String> {
        self.endpoints.members()
    }

    pub(crate) fn pool(&self) -> &Endpoints {
        &self.endpoints
    }

    pub(crate) fn options(&self) -> &CallOptions {
        &self.options
    }

    /// Checks whether this client and the node at `host:port` accept each other's certificates. Returns `None` if the
    /// client doesn't use TLS.
    pub async fn try_certificates(&self, address: &str) -> Option<std::io::Result<()>> {
        Some(self.pool().dialer.as_ref()?.knock(address).await)
    }

    /// Builds a request with this client's tenant, token and flags as metadata, and with `timeout` as its gRPC timeout.
    pub(crate) fn request<T>(&self, message: T, timeout: Option<Duration>) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(tenant) = &self.options.tenant {
            request.metadata_mut().insert(TENANT_HEADER, tenant.clone());
        }
        for (key, is_set) in [
            (BACKFILL_HEADER, self.backfill),
            (NO_BACKUP_HEADER, self.no_backup),
        ] {
            if is_set {
                request
                    .metadata_mut()
                    .insert(key, MetadataValue::from_static("true"));
            }
        }
        if let Some(credential) = &self.options.credential {
            request
                .metadata_mut()
                .insert("authorization", credential.header());
        }
        if let Some(timeout) = timeout {
            request.set_timeout(timeout);
        }
        request
    }

    /// Sends `message` by the method `send`, with the retries of [`call`](Self::call).
    pub(crate) async fn unary<M: Clone + Sync, R: Send, Fut>(
        &self,
        limit: AttemptLimit,
        message: M,
        send: impl Fn(Attempt, Request<M>) -> Fut + Sync,
    ) -> Result<R, ClientError>
    where
        Fut: Future<Output = Result<Response<R>, Status>> + Send,
    {
        self.unary_with(limit, |_| message.clone(), send).await
    }

    /// Like `unary`, but builds the message from the time that is left for the attempt.
    pub(crate) async fn unary_with<M, R: Send, Fut>(
        &self,
        limit: AttemptLimit,
        message: impl Fn(Duration) -> M + Sync,
        send: impl Fn(Attempt, Request<M>) -> Fut + Sync,
    ) -> Result<R, ClientError>
    where
        Fut: Future<Output = Result<Response<R>, Status>> + Send,
    {
        self.call(limit, |attempt| {
            let reply = send(
                attempt.clone(),
                self.request(message(attempt.timeout), Some(attempt.timeout)),
            );
            async move { Ok(reply.await.map_err(|status| attempt.error(&status))?.into_inner()) }
        })
        .await
    }

    /// Runs `attempt` until it succeeds, fails permanently, or runs out of time or attempts.
    pub(crate) async fn call<R: Send, Fut>(
        &self,
        limit: AttemptLimit,
        attempt: impl Fn(Attempt) -> Fut + Sync,
    ) -> Result<R, ClientError>
    where
        Fut: Future<Output = Result<R, ClientError>> + Send,
    {
        // The reply is passed through this variable, so that the retry loop isn't generic over its type. The loop is
        // then compiled once instead of once for each method.
        let reply = Mutex::new(None);
        let keep_reply = |at: Attempt| -> Running<'_> {
            let running = attempt(at);
            Box::pin(async {
                let received = running.await?;
                *reply.lock() = Some(received);
                Ok(())
            })
        };
        self.retry(limit, &keep_reply).await?;
        let received = reply.lock().take();
        Ok(received.expect("the attempt that succeeded has kept its reply"))
    }

    /// The retry loop of [`call`](Self::call).
    ///
    /// If the endpoint itself has failed, the next attempt goes to an untried endpoint at once. Otherwise the loop
    /// pauses first. The pause grows exponentially with jitter, and is at least as long as the server asks for.
    async fn retry(&self, limit: AttemptLimit, attempt: &Start<'_>) -> Result<(), ClientError> {
        let started = Instant::now();
        let deadline = started + self.options.timeout;
        let mut tried = Vec::new();
        let mut pauses = 0;
        let mut last: Option<ClientError> = None;
        for attempts in 1..=self.options.max_attempts {
            let pick = self.endpoints.pick(&tried);
            let began = Instant::now();
            let outcome = self.attempt(&pick, limit, deadline, attempt).await;
            self.endpoints.report(&pick, outcome.as_ref().err());
            self.endpoints
                .observe(&pick, outcome.as_ref().err(), began.elapsed());
            tried.push(pick.target.name.clone());
            // Drop `pick` before any pause, because the balancer counts the attempt as in flight until then.
            drop(pick);
            let error = match outcome {
                Ok(()) => return Ok(()),
                Err(error) if !error.is_retryable() || attempts == self.options.max_attempts => {
                    return Err(error);
                }
                Err(error) => error,
            };
            tracing::debug!(%error, attempts, "attempt failed");
            let more_endpoints = tried.len() < self.endpoints.len();
            let mut pause = if error.blames_endpoint() && more_endpoints {
                Duration::ZERO
            } else {
                tried.clear();
                pauses += 1;
                self.pause(pauses, &error)
            };
            if let Some(timeout) = self.options.credential_timeout
                && error.code() == Some(ErrorCode::CredentialRefused)
            {
                let Some(left) = timeout.checked_sub(started.elapsed()) else {
                    return Err(error);
                };
                pause = pause.min(left);
            }
            last = Some(ClientError::most_informative(last, error));
            if Instant::now() + pause >= deadline {
                return Err(ClientError::DeadlineExceeded {
                    timeout: self.options.timeout,
                    attempts,
                    last: last.map(Box::new),
                });
            }
            tokio::time::sleep(pause).await;
        }
        let timeout = self.options.timeout;
        let attempts = self.options.max_attempts;
        Err(ClientError::DeadlineExceeded {
            timeout,
            attempts,
            last: last.map(Box::new),
        })
    }

    async fn attempt(
        &self,
        pick: &Picked,
        limit: AttemptLimit,
        deadline: Instant,
        attempt: &Start<'_>,
    ) -> Result<(), ClientError> {
        let endpoint = &pick.target;
        let left = deadline.saturating_duration_since(Instant::now());
        let timeout = match limit {
            AttemptLimit::Attempt => left.min(self.options.attempt_timeout),
            AttemptLimit::WholeCall => left,
        };
        let name = endpoint.name.clone();
        let running = attempt(Attempt {
            endpoint: name.clone(),
            channel: endpoint.channel.clone(),
            timeout,
            max_response_bytes: self.max_response_bytes,
        });
        tokio::time::timeout(timeout, running).await.unwrap_or_else(|_| {
            Err(ClientError::Transport {
                endpoint: name,
                message: format!("no answer within {timeout:?}"),
            })
        })
    }

    /// Returns the pause before the next attempt. It is a random time between half of the exponential backoff and the
    /// full backoff, but at least as long as the server asks for.
    pub(crate) fn pause(&self, pauses: u32, error: &ClientError) -> Duration {
        let own = self.options.backoff.pause_ms(pauses, rand::random::<f64>());
        Duration::from_millis(own).max(error.retry_after().unwrap_or_default())
    }
}
