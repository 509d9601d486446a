//! The flags that select a cluster, and the client that is built from them.

use std::time::Duration;

use anyhow::{bail, ensure};
use clap::parser::ValueSource;
use clap::{Args, ValueEnum};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use quorate_client::balance::Strategy;
use quorate_client::{Client, ClientBuilder, ClientError, ErrorCode, ReadLevel};
use quorate_config::Config;
use quorate_config::duration;
use quorate_dev::{default_dir, running_cluster};
use quorate_outgoing::Explanation;
use quorate_proto::with_causes;
use quorate_sorting::Order as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::login::{Login, LoginArgs, Sources, Token};
use crate::print;

const UNKNOWN_OUTCOME: &str = "If this command changes something, the change may still take effect";

/// The timeout for probing whether a node listens at an endpoint. If a node takes longer to respond, the command goes
/// on, and relies on the client's own retries.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// How often `--follow-membership` fetches the list of nodes.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(5);

/// Flags of every command that talks to a cluster.
#[derive(Debug, Clone, Args)]
pub(super) struct ConnectArgs {
    #[command(flatten)]
    sources: Sources,
    #[command(flatten)]
    nodes: NodesArgs,
    /// The tenant. If this is not given, a token or certificate for a single tenant selects that tenant.
    #[arg(long, env = "QUORATE_TENANT", default_value = quorate_proto::DEFAULT_TENANT)]
    tenant: String,
}

/// The nodes to connect to, the credentials and the timeout.
#[derive(Debug, Clone, Args)]
pub struct NodesArgs {
    /// Comma-separated gRPC addresses of nodes. Default: the running development cluster, or else the node on this
    /// machine.
    #[arg(
        long,
        env = "QUORATE_ENDPOINT",
        value_delimiter = ',',
        value_name = "HOST:PORT"
    )]
    endpoint: Vec<String>,
    /// How requests are spread over the nodes.
    #[arg(
        long,
        env = "QUORATE_BALANCE",
        default_value = "round_robin",
        value_name = "POLICY"
    )]
    balance: Balance,
    /// Learn the cluster's active nodes and their weights from the endpoints, and send requests to those.
    #[arg(long)]
    follow_membership: bool,
    #[command(flatten)]
    login: LoginArgs,
    /// The request timeout.
    #[arg(long, default_value = "30s", value_parser = parse_duration, value_name = "DURATION")]
    timeout: Duration,
}

/// The values of `--balance`.
#[derive(Debug, Clone, Copy, ValueEnum)]
#[value(rename_all = "snake_case")]
enum Balance {
    RoundRobin,
    Weighted,
    Random,
    LeastLoaded,
}

impl From<Balance> for Strategy {
    fn from(balance: Balance) -> Strategy {
        match balance {
            Balance::RoundRobin => Strategy::RoundRobin,
            Balance::Weighted => Strategy::Weighted,
            Balance::Random => Strategy::Random,
            Balance::LeastLoaded => Strategy::LeastLoaded,
        }
    }
}

impl ConnectArgs {
    /// Returns the client for these flags.
    ///
    /// Fails immediately if nothing listens at any endpoint. The client waits for nodes that listen but are not ready.
    pub(super) async fn client(&self) -> anyhow::Result<Client> {
        self.nodes.client_of(self.named_tenant()).await
    }

    /// Returns the client with the names of its cluster and tenant, which identify an interrupted import or export.
    pub(super) async fn identified(&self) -> anyhow::Result<(Client, String, String)> {
        let client = self.client().await?;
        match client.status().await {
            Ok(status) => Ok((
                client.with_tenant(self.tenant())?,
                status.cluster_id,
                self.tenant().to_owned(),
            )),
            // Credentials for a single tenant aren't allowed to read the cluster's id, so identify the cluster by its
            // endpoints.
            Err(error) if error.code() == Some(quorate_client::ErrorCode::Forbidden) => {
                let endpoints = client.endpoints().collect::<Vec<_>>().join(",");
                Ok((client, endpoints, self.tenant_or_credential()))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// The request timeout.
    pub(super) fn timeout(&self) -> Duration {
        self.nodes.timeout
    }

    /// The tenant, if a flag or a variable names one.
    pub(super) fn named_tenant(&self) -> Option<&str> {
        (self.sources.of("tenant") != Some(ValueSource::DefaultValue)).then_some(&self.tenant)
    }

    /// Identifies this command's tenant without a request to the cluster, and without revealing a secret.
    fn tenant_or_credential(&self) -> String {
        if let Some(tenant) = self.named_tenant() {
            return tenant.to_owned();
        }
        let Login { tls, token, .. } = self.nodes.login.choose();
        let credential = match (tls.and_then(|tls| tls.cert_file), token) {
            (Some(file), _) | (None, Some(Token::File(file))) => std::fs::read(file).unwrap_or_default(),
            (None, Some(Token::Text(text))) => text.into_bytes(),
            (None, None) => Vec::new(),
        };
        format!("of credential {:08x}", crc32c::crc32c(credential.trim_ascii()))
    }

    /// The tenant to use with credentials that are valid for all tenants.
    pub(super) fn tenant(&self) -> &str {
        &self.tenant
    }

    /// A client with these flags for one other node.
    ///
    /// # Errors
    /// As [`ConnectArgs::client`].
    pub(super) async fn client_for(&self, endpoint: String) -> anyhow::Result<Client> {
        let client = self
            .nodes
            .builder(vec![endpoint], self.named_tenant(), self.nodes.login.choose())?
            .connect()?;
        probe_endpoints(&client).await?;
        Ok(client)
    }

    /// A client with these flags for other nodes, of which some may be down.
    pub(super) fn client_for_all(&self, endpoints: Vec<String>) -> anyhow::Result<Client> {
        let login = self.nodes.login.choose();
        Ok(self
            .nodes
            .builder(endpoints, self.named_tenant(), login)?
            .connect()?)
    }
}

impl NodesArgs {
    /// A client for requests that are not specific to a tenant.
    ///
    /// # Errors
    /// As [`ConnectArgs::client`].
    pub(super) async fn client(&self) -> anyhow::Result<Client> {
        self.client_of(None).await
    }

    /// Returns a client of the development cluster whose nodes are at `endpoints`. Flags and variables may only choose
    /// among these endpoints, so that a forgotten `QUORATE_ENDPOINT` can't direct the command at another cluster.
    pub(super) async fn client_among(mut self, endpoints: Vec<String>) -> anyhow::Result<Client> {
        if let Some(other) = self.endpoint.iter().find(|given| !endpoints.contains(given)) {
            bail!("{other} is no node of the development cluster; unset --endpoint and QUORATE_ENDPOINT");
        }
        if self.endpoint.is_empty() {
            self.endpoint = endpoints;
        }
        self.client().await
    }

    async fn client_of(&self, tenant: Option<&str>) -> anyhow::Result<Client> {
        let endpoints = if self.endpoint.is_empty() {
            discover()
        } else {
            self.endpoint.clone()
        };
        let login = self.login.choose();
        print::warnings(&login.warnings);
        let mut builder = self
            .builder(endpoints, tenant, login)?
            .strategy(self.balance.into());
        if self.follow_membership {
            builder = builder.follow_membership(FOLLOW_INTERVAL);
        }
        let client = builder.connect()?;
        if let Err(failures) = probe_endpoints(&client).await {
            if self.login.has_certificates() {
                bail!("{failures}\ncheck --endpoint and --certificates-dir, and that the node is running");
            }
            ensure!(!failures.needs_tls, failures);
            bail!(
                "no node is reachable: {failures}\n\
                 start one with `quorate server`, or a development cluster with `quorate dev`; \
                 for a remote node, set --endpoint HOST:PORT or QUORATE_ENDPOINT"
            );
        }
        Ok(client)
    }

    fn builder(
        &self,
        endpoints: Vec<String>,
        tenant: Option<&str>,
        login: Login,
    ) -> anyhow::Result<ClientBuilder> {
        let mut builder = Client::builder().endpoints(endpoints).timeout(self.timeout);
        builder = match tenant {
            Some(tenant) => builder.tenant(tenant),
            None => builder.tenant_of_credential(),
        };
        if let Some(tls) = login.tls {
            builder = builder.tls_config(tls);
        }
        builder = match login.token {
            Some(Token::File(file)) => builder.token_file(file)?,
            Some(Token::Text(text)) => builder.token(&text)?,
            None => builder,
        };
        Ok(builder)
    }
}

/// Why no node listens at some endpoints.
#[derive(Debug, thiserror::Error)]
#[error("{}", reasons.join("; "))]
struct Unreachable {
    reasons: Vec<String>,
    /// Whether a node accepts only encrypted connections.
    needs_tls: bool,
}

/// Why no node listens at one endpoint.
#[derive(Debug, thiserror::Error)]
enum ProbeError {
    #[error("{0}")]
    Connection(String),
    #[error("speaks HTTP, not gRPC; use the node's gRPC port")]
    Http,
    #[error(
        "accepts only encrypted connections; pass a directory with the cluster's ca.crt as --certificates-dir"
    )]
    NeedsTls,
}

/// Fails if no node listens at any of the client's endpoints.
///
/// The client alone would retry until its timeout. That suits long-running programs, but a command should fail at once.
async fn probe_endpoints(client: &Client) -> Result<(), Unreachable> {
    let probes = client
        .endpoints()
        .map(async |address| (address, probe(client, address).await));
    let mut probes: FuturesUnordered<_> = probes.collect();
    let mut reasons = Vec::new();
    let mut needs_tls = false;
    while let Some((address, failure)) = probes.next().await {
        let Some(failure) = failure else { return Ok(()) };
        needs_tls |= matches!(failure, ProbeError::NeedsTls);
        reasons.push(format!("{address}: {failure}"));
    }
    reasons.order();
    Err(Unreachable { reasons, needs_tls })
}

/// Returns the reason if there is no node at this address. A peer that is merely slow is assumed to be a node.
async fn probe(client: &Client, address: &str) -> Option<ProbeError> {
    let response = async {
        if let Some(tried) = client.try_certificates(address).await {
            return Some(ProbeError::Connection(Explanation::cause_of(&tried.err()?)));
        }
        // The HTTP/2 connection preface, with empty settings.
        let greeted = greet(address, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await;
        match greeted {
            Err(error) => Some(ProbeError::Connection(error.to_string())),
            // Two responses suggest an HTTP port, so confirm that with an HTTP/1 request. An empty response means that
            // the peer is busy or speaks only HTTP/1. Empty settings followed by GOAWAY are what a node's HTTP port
            // sends.
            Ok(response)
                if response.is_empty()
                    || matches!(response[..], [0, 0, 0, 0x4, _, _, _, _, _, _, _, _, 0x7, ..]) =>
            {
                greet(address, b"GET /-/healthy HTTP/1.0\r\n\r\n")
                    .await
                    .is_ok_and(|response| response.starts_with(b"HTTP/1"))
                    .then_some(ProbeError::Http)
            }
            // A TLS alert starts with this byte.
            Ok(response) if response.starts_with(&[0x15]) => Some(ProbeError::NeedsTls),
            Ok(_) => None,
        }
    };
    tokio::time::timeout(CONNECT_TIMEOUT, response).await.ok()?
}

/// Sends `greeting` and returns the first bytes of the response, if any. Fails if the connection is refused.
async fn greet(address: &str, greeting: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut connection = TcpStream::connect(address).await?;
    let mut response = vec![0; 16];
    // Ignore a failed write, because a peer that has closed the connection is still listening.
    let _closed = connection.write_all(greeting).await;
    let read = connection.read(&mut response).await.unwrap_or_default();
    response.truncate(read);
    Ok(response)
}

fn discover() -> Vec<String> {
    let cluster = default_dir().ok().and_then(|dir| running_cluster(&dir));
    match cluster {
        Some(cluster) => cluster.nodes.into_iter().map(|node| node.grpc).collect(),
        None => vec![Config::default().grpc_listen.to_string()],
    }
}

/// Flags of every command that reads.
#[derive(Debug, Clone, Args)]
pub(super) struct ReadArgs {
    /// The read level: how fresh the result must be. Default: the server's setting.
    #[arg(long, value_enum)]
    read: Option<Level>,
    /// With `--read bounded`, how stale the result may be.
    #[arg(long, default_value = "10s", value_parser = parse_duration, value_name = "DURATION")]
    max_staleness: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Level {
    /// Includes every write that was acknowledged before the query.
    Linearizable,
    /// May miss writes that are newer than --max-staleness.
    Bounded,
    /// Returns what the queried node has, however stale.
    Local,
}

impl ReadArgs {
    pub(super) fn level(&self) -> ReadLevel {
        match self.read {
            None => ReadLevel::ServerDefault,
            Some(Level::Linearizable) => ReadLevel::Linearizable,
            Some(Level::Bounded) => ReadLevel::Bounded(self.max_staleness),
            Some(Level::Local) => ReadLevel::Local,
        }
    }
}

/// Converts the error, with a clear message if the node is too old to do `what`.
pub(super) fn needs_newer_node(error: ClientError, what: &str) -> anyhow::Error {
    if error.is_unknown_method() {
        return anyhow::anyhow!("the node runs an older version, which can't {what}");
    }
    error.into()
}

/// Parses a flag's value as a Prometheus duration.
pub(super) fn parse_duration(text: &str) -> Result<Duration, String> {
    let parsed = duration::parse(text).filter(|duration| !duration.is_zero());
    parsed.ok_or_else(|| "expected a duration like 15s, 5m or 1h30m".to_owned())
}

/// If `error` is a timeout, adds a note that the cluster may have made the change anyway. Without the note, the user
/// would assume that nothing has changed.
pub(crate) fn with_unknown_outcome(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref() {
        Some(ClientError::DeadlineExceeded { .. }) => {
            anyhow::anyhow!("{}. {UNKNOWN_OUTCOME}", with_causes(error.as_ref()))
        }
        _ => error,
    }
}

/// Converts the error of a call for which the cluster may first make a backup. The backup can take longer than the
/// command's timeout, so a timeout error is extended with advice.
pub(crate) fn after_backup(error: ClientError, backs_up: bool) -> anyhow::Error {
    match error {
        late @ ClientError::DeadlineExceeded { .. } if backs_up => anyhow::anyhow!(
            "{late}; if `quorate backup status` shows a running backup, repeat the command when that is done. {UNKNOWN_OUTCOME}"
        ),
        // Leave out the error code. A failed backup has the code `Disabled` only so that clients don't retry it, and
        // printing it would suggest that a feature is turned off. If a feature really is off, the message says so.
        ClientError::Server {
            endpoint,
            code: ErrorCode::Disabled,
            message,
            ..
        } => anyhow::anyhow!("{endpoint}: {message}"),
        error => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_backup_is_not_reported_as_disabled() {
        let in_words = |code: ErrorCode| {
            let error = ClientError::Server {
                endpoint: "a:1".into(),
                code,
                message: "nothing was changed".to_owned(),
                retry_after: None,
            };
            after_backup(error, true).to_string()
        };

        assert_eq!(in_words(ErrorCode::Disabled), "a:1: nothing was changed");
        assert_eq!(
            in_words(ErrorCode::NoQuorum),
            "a:1: no_quorum: nothing was changed"
        );
    }

    #[test]
    fn only_a_timeout_leaves_the_outcome_unknown() {
        let late = ClientError::DeadlineExceeded {
            timeout: Duration::from_secs(1),
            attempts: 1,
            last: None,
        };
        let in_words = |error| format!("{:#}", with_unknown_outcome(error));
        let said = in_words(anyhow::Error::new(late).context("node 2"));
        assert_eq!(
            said,
            format!("node 2: no success within 1s and 1 attempt(s). {UNKNOWN_OUTCOME}")
        );
        assert_eq!(in_words(anyhow::anyhow!("refused")), "refused");
    }
}
