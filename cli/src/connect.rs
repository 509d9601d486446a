//! Which cluster a command talks to.

use std::time::Duration;

use anyhow::{bail, ensure};
use clap::Args;
use clap::parser::ValueSource;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use quorate_client::{Client, ClientError, ReadLevel};
use quorate_config::Config;
use quorate_config::duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::login::{Login, LoginArgs, Sources, Token};
use crate::{dev, print};

/// How long a node may take to accept a connection before the client is left to wait for it.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const ONLY_ENCRYPTED: &str =
    "takes only encrypted connections; name a folder with the cluster's ca.crt by --certificates-dir";

/// Flags of every command that talks to a cluster.
#[derive(Debug, Clone, Args)]
pub(super) struct ConnectArgs {
    #[command(flatten)]
    sources: Sources,
    #[command(flatten)]
    nodes: NodesArgs,
    /// The tenant. A token or certificate for one tenant means that one, unless you name another.
    #[arg(long, env = "QUORATE_TENANT", default_value = quorate_proto::DEFAULT_TENANT)]
    tenant: String,
}

/// Which nodes to ask, and how long.
#[derive(Debug, Clone, Args)]
pub(super) struct NodesArgs {
    /// gRPC addresses of nodes, host:port[,host:port]. Default: the running development cluster, else this
    /// machine's node.
    #[arg(
        long,
        env = "QUORATE_ENDPOINT",
        value_delimiter = ',',
        value_name = "HOST:PORT"
    )]
    endpoint: Vec<String>,
    #[command(flatten)]
    login: LoginArgs,
    /// Longest time for the command's answer.
    #[arg(long, default_value = "30s", value_parser = parse_duration, value_name = "DURATION")]
    timeout: Duration,
}

impl ConnectArgs {
    /// The client for these flags.
    ///
    /// # Errors
    /// At once, if there is nothing at any of the endpoints. Nodes that are there are waited for.
    pub(super) async fn client(&self) -> anyhow::Result<Client> {
        self.nodes.client_of(self.named_tenant()).await
    }

    /// The client, and the names of its cluster and tenant, by which an interrupted import or export is recognised.
    pub(super) async fn identified(&self) -> anyhow::Result<(Client, String, String)> {
        let client = self.client().await?;
        match client.status().await {
            Ok(status) => Ok((
                client.with_tenant(self.tenant())?,
                status.cluster_id,
                self.tenant().to_owned(),
            )),
            // A login for one tenant may not ask for the cluster's id.
            Err(error) if error.code() == Some(quorate_client::ErrorCode::Forbidden) => {
                let endpoints = client.endpoints().collect::<Vec<_>>().join(",");
                Ok((client, endpoints, self.tenant_or_credential()))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// The longest time for one answer.
    pub(super) fn timeout(&self) -> Duration {
        self.nodes.timeout
    }

    /// The tenant, if a flag or a variable names one.
    fn named_tenant(&self) -> Option<&str> {
        (self.sources.of("tenant") != Some(ValueSource::DefaultValue)).then_some(&self.tenant)
    }

    /// Tells this command's tenant from others, without asking the cluster and without a secret in it.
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

    /// The tenant, for a login that is for all of them.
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
            .build(vec![endpoint], self.named_tenant(), self.nodes.login.choose())?;
        anyone_at(&client).await?;
        Ok(client)
    }
}

impl NodesArgs {
    /// A client for what concerns no tenant, or all.
    ///
    /// # Errors
    /// As [`ConnectArgs::client`].
    pub(super) async fn client(&self) -> anyhow::Result<Client> {
        self.client_of(None).await
    }

    async fn client_of(&self, tenant: Option<&str>) -> anyhow::Result<Client> {
        let endpoints = match self.endpoint.is_empty() {
            true => discover(),
            false => self.endpoint.clone(),
        };
        let login = self.login.choose();
        print::warnings(&login.warnings);
        let client = self.build(endpoints, tenant, login)?;
        if let Err(failures) = anyone_at(&client).await {
            if self.login.has_certificates() {
                bail!("{failures}\ncheck --endpoint and --certificates-dir, and that the node runs");
            }
            ensure!(!failures.to_string().contains(ONLY_ENCRYPTED), failures);
            bail!(
                "no node is there: {failures}\n\
                 start one with `quorate server`, or a cluster to try things out with `quorate dev`; \
                 name one elsewhere with --endpoint HOST:PORT or in QUORATE_ENDPOINT"
            );
        }
        Ok(client)
    }

    fn build(&self, endpoints: Vec<String>, tenant: Option<&str>, login: Login) -> anyhow::Result<Client> {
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
        Ok(builder.connect()?)
    }
}

/// Fails if no node listens at any of the client's endpoints.
///
/// The client would try again until its time is up, which is right for programs that outlive a restart of the node.
async fn anyone_at(client: &Client) -> anyhow::Result<()> {
    let knocks = client.endpoints().map(|address| knock(client, address));
    let mut knocks: FuturesUnordered<_> = knocks.collect();
    let mut failures = Vec::new();
    while let Some(answer) = knocks.next().await {
        match answer {
            None => return Ok(()),
            Some(failure) => failures.push(failure),
        }
    }
    failures.sort();
    bail!("{}", failures.join("; "))
}

/// Why no node is there. Who only takes long may still answer.
async fn knock(client: &Client, address: &str) -> Option<String> {
    let answer = async {
        if let Some(tried) = client.try_certificates(address).await {
            let error = tried.err()?.to_string();
            // The advice behind the fact is about keys of a file, which commands don't have.
            return Some(format!("{address}: {}", error.split(';').next()?));
        }
        // As every HTTP/2 connection begins; the settings are empty.
        let greeted = greet(address, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await;
        match greeted {
            Err(error) => Some(format!("{address}: {error}")),
            // Perhaps it speaks HTTP/1 alone, or it is busy. The HTTP port says so by GOAWAY, after empty settings.
            Ok(answer)
                if answer.is_empty()
                    || matches!(answer[..], [0, 0, 0, 0x4, _, _, _, _, _, _, _, _, 0x7, ..]) =>
            {
                greet(address, b"GET /-/healthy HTTP/1.0\r\n\r\n")
                    .await
                    .is_ok_and(|answer| answer.starts_with(b"HTTP/1"))
                    .then(|| format!("{address}: speaks HTTP, not gRPC, for which a node has another port"))
            }
            // An alert of TLS, which begins with this byte.
            Ok(answer) if answer.starts_with(&[0x15]) => Some(format!("{address}: {ONLY_ENCRYPTED}")),
            Ok(_) => None,
        }
    };
    tokio::time::timeout(CONNECT_TIMEOUT, answer).await.ok()?
}

/// How the answer to this greeting begins, if there is one. Fails if nobody takes the connection.
async fn greet(address: &str, greeting: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut connection = TcpStream::connect(address).await?;
    let mut answer = vec![0; 16];
    // Whoever closes the connection instead has answered, too.
    let _closed = connection.write_all(greeting).await;
    let read = connection.read(&mut answer).await.unwrap_or_default();
    answer.truncate(read);
    Ok(answer)
}

fn discover() -> Vec<String> {
    let cluster = dev::default_dir().ok().and_then(|dir| dev::running_cluster(&dir));
    match cluster {
        Some(cluster) => cluster.nodes.into_iter().map(|node| node.grpc).collect(),
        None => vec![Config::default().grpc_listen.to_string()],
    }
}

/// Flags of every command that reads.
#[derive(Debug, Clone, Args)]
pub(super) struct ReadArgs {
    /// How fresh the answer has to be. Default: what the server is configured for.
    #[arg(long, value_enum)]
    read: Option<Level>,
    /// With `--read bounded`: the oldest data that may be returned.
    #[arg(long, default_value = "10s", value_parser = parse_duration, value_name = "DURATION")]
    max_staleness: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Level {
    /// Sees every write acknowledged before.
    Linearizable,
    /// Sees all but the newest writes.
    Bounded,
    /// Sees what the asked node has.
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

/// The error, in plain words if the node is too old to do `what`.
pub(super) fn needs_newer_node(error: ClientError, what: &str) -> anyhow::Error {
    if error.is_unknown_method() {
        return anyhow::anyhow!("the node runs an older version, which can't {what}");
    }
    error.into()
}

/// For clap: a duration as Prometheus writes it.
pub(super) fn parse_duration(text: &str) -> Result<Duration, String> {
    let parsed = duration::parse(text).filter(|duration| !duration.is_zero());
    parsed.ok_or_else(|| "expected a duration like 15s, 5m or 1h30m".to_owned())
}
