//! Joins a running cluster. This happens before anything else starts, because the rest of the server needs the node's
//! id and certificate.
//!
//! It is safe to kill the node at any step. The node stores its nonce and its key before the first request, the cluster
//! answers a repeated request with the same response, and the identity is written last.

use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use quorate_access::{JoinDialer, JoinToken, NodeCertificate, NodeKey};
use quorate_cluster::{DataDir, Identity, MemberList, PendingJoin, level};
use quorate_config::{Config, read_file};
use quorate_fault::mutant;
use quorate_proto::internal::join_client::JoinClient;
use quorate_proto::internal::{AdmitRequest, AdmitResponse, GetAuthoritiesRequest, GetAuthoritiesResponse};
use quorate_proto::{ErrorCode, code_of, with_causes};
use quorate_transport::connect_to_join;
use tonic::transport::Channel;
use tonic::{Code, Status};

/// The timeout of one attempt, which includes two reads and a command of the meta group.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(15);
/// The pause before all addresses are asked again, if none of them has admitted the node.
const PAUSE: Duration = Duration::from_millis(500);

/// The credential with which the node asks to be admitted.
enum Credential {
    Token(JoinToken),
    Certificate(NodeCertificate),
}

/// Why the server at an address hasn't admitted the node.
enum Failure {
    /// No address will admit the node until the operator changes something.
    Refused(anyhow::Error),
    /// The node won't be admitted at this address, but may be at another.
    WrongAddress(anyhow::Error),
    /// The node may be admitted at this address later.
    Unavailable(anyhow::Error),
}

impl From<Status> for Failure {
    fn from(status: Status) -> Failure {
        let error = anyhow!("{}", status.message());
        match code_of(&status) {
            _ if status.code() == Code::Unimplemented => Failure::WrongAddress(anyhow!(
                "it runs an older version, which admits no nodes; upgrade the cluster"
            )),
            ErrorCode::Disabled => Failure::WrongAddress(error),
            code if code.retryable() => Failure::Unavailable(error),
            _ => Failure::Refused(error),
        }
    }
}

/// Returns the id of this node. If `join` is set and the data directory is empty, the node joins first.
pub(super) async fn node_id(config: &Config) -> anyhow::Result<u64> {
    if config.join.0.is_empty() {
        return Ok(config.node_id);
    }
    let dir = DataDir::open(&config.data_dir)?;
    if let Some(identity) = dir.identity(config.node_id)? {
        return Ok(identity.node_id);
    }
    let pending = PendingJoin::open(&dir)?;
    let (credential, request) = prepare(config, &pending)?;
    let response = retry_until_admitted(config, &credential, &request).await?;

    let node_id = response.node_id;
    let member_list = MemberList::decode(&response.roster)
        .map_err(|what| anyhow!("the list of members that the cluster has sent can't be read: {what}"))?;
    let meta_replica = member_list.meta_replicas.get(&node_id).copied();
    let identity = Identity {
        cluster_id: response.cluster_id,
        origin: response.origin,
        node_id,
        meta_replica: Some(meta_replica.context("the node was removed while it joined")?),
        meta_replicas: member_list.meta_replicas.clone().into_iter().collect(),
        bootstrap_progress: None,
        database: false,
    };
    if let Some(folder) = &config.certificates_dir {
        NodeKey::certify(
            folder,
            &response.certificate,
            &response.authorities,
            &response.revoked,
        )?;
    }
    pending.finish(&dir, &identity, &member_list)?;
    tracing::info!(
        node = node_id,
        cluster = identity.cluster_id,
        "joined the cluster"
    );
    Ok(node_id)
}

/// Returns how many members the data directory knows of, or 0 if the directory can't be read. A later step of the start
/// reports that error.
pub(super) fn members(config: &Config) -> u64 {
    let read = || {
        let identity = Identity::read(&config.data_dir, config.node_id).ok()??;
        MemberList::read(&DataDir::open(&config.data_dir).ok()?, &identity).ok()?
    };
    read().map_or(0, |member_list| member_list.nodes.len() as u64)
}

/// Chooses the credential, and makes the request.
fn prepare(config: &Config, pending: &PendingJoin) -> anyhow::Result<(Credential, AdmitRequest)> {
    let mut request = AdmitRequest {
        nonce: pending.nonce.to_vec().into(),
        node_id: config.node_id,
        grpc: config.advertised_grpc().to_string(),
        http: config.advertised_http().to_string(),
        zone: config.zone(),
        weight: config.weight(),
        highest_level: level::HIGHEST,
        ..AdmitRequest::default()
    };
    let folder = config.certificates_dir.as_deref();
    // A node that was killed after it had stored its certificate takes this branch too, and gets new replica ids.
    if let Some(folder) = folder.filter(|folder| NodeKey::is_certified(folder)) {
        let location = || format!("certificates_dir {}", folder.display());
        let certificate = NodeCertificate::open(folder).with_context(location)?;
        let node = certificate.node;
        ensure!(
            [0, node].contains(&config.node_id),
            "{}: the certificate is for node {node}, and node_id is {}",
            location(),
            config.node_id
        );
        tracing::info!(
            node,
            "joining with the certificate in certificates_dir, which needs no token"
        );
        request.node_id = node;
        return Ok((Credential::Certificate(certificate), request));
    }
    let token = token(config)?;
    ensure!(
        folder.is_some() || !token.needs_certificates(),
        "the cluster uses certificates; set certificates_dir to an empty directory, where this node keeps its own"
    );
    if let Some(folder) = folder {
        ensure!(
            token.needs_certificates(),
            "the token is for a cluster without certificates; unset certificates_dir"
        );
        request.public_key = NodeKey::open(folder)?.public().to_vec().into();
    }
    token.secret().clone_into(&mut request.secret);
    Ok((Credential::Token(token), request))
}

fn token(config: &Config) -> anyhow::Result<JoinToken> {
    let text = match &config.join_token_file {
        Some(file) => read_file(file).context("join_token_file")?,
        None => config.join_token.0.clone(),
    };
    ensure!(
        !text.trim().is_empty(),
        "this node has no data and no certificate, so it needs join_token or join_token_file; `quorate cluster invite` \
         makes a token"
    );
    JoinToken::parse(text.trim())
        .context("the join token is mistyped, or isn't one of `quorate cluster invite`")
}

/// Asks the addresses in turn, for as long as one of them may still admit the node.
async fn retry_until_admitted(
    config: &Config,
    credential: &Credential,
    request: &AdmitRequest,
) -> anyhow::Result<AdmitResponse> {
    let mut logged = String::new();
    loop {
        let mut reasons = Vec::new();
        let mut may_succeed = false;
        for address in config.join.0.iter().map(ToString::to_string) {
            let asked = tokio::time::timeout(ATTEMPT_TIMEOUT, ask(&address, credential, request)).await;
            let late = |_| {
                Err(Failure::Unavailable(anyhow!(
                    "no response within {ATTEMPT_TIMEOUT:?}"
                )))
            };
            let error = match asked.unwrap_or_else(late) {
                Ok(response) => return Ok(response),
                Err(Failure::Refused(error)) => return Err(error.context(format!("can't join at {address}"))),
                Err(Failure::WrongAddress(error)) => error,
                Err(Failure::Unavailable(error)) => {
                    may_succeed = true;
                    error
                }
            };
            reasons.push(format!("{address}: {}", with_causes(error.as_ref())));
        }
        let reasons = reasons.join("; ");
        ensure!(may_succeed, "can't join at {reasons}");
        if reasons != logged {
            tracing::warn!(reasons, "this node is not admitted yet; it keeps asking");
            logged = reasons;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn ask(
    address: &str,
    credential: &Credential,
    request: &AdmitRequest,
) -> Result<AdmitResponse, Failure> {
    let dialer = match credential {
        Credential::Token(token) if !token.needs_certificates() => JoinDialer::plain(),
        _ => verifying(credential, introduction(address).await?).map_err(Failure::WrongAddress)?,
    };
    let response = client(dialer, address).await?.admit(request.clone()).await?;
    Ok(response.into_inner())
}

/// Asks the server at `address` for its identity and its certificate authorities, without verifying the response.
async fn introduction(address: &str) -> Result<GetAuthoritiesResponse, Failure> {
    let mut client = client(JoinDialer::unverified().map_err(Failure::Refused)?, address).await?;
    // The responding server is unauthenticated, so a refusal from it must not keep the node from asking the other
    // addresses.
    match client
        .get_authorities(GetAuthoritiesRequest {})
        .await
        .map_err(Failure::from)
    {
        Ok(response) => Ok(response.into_inner()),
        Err(Failure::Refused(error)) => Err(Failure::WrongAddress(error)),
        Err(failure) => Err(failure),
    }
}

/// Returns a dialer that connects only if the server proves the identity that it has claimed, and belongs to the
/// credential's cluster.
fn verifying(credential: &Credential, server: GetAuthoritiesResponse) -> anyhow::Result<JoinDialer> {
    match credential {
        Credential::Token(token) => {
            ensure!(
                token.is_for(&server.authorities) || mutant!("secret_sent_unverified"),
                "its ca.crt isn't the one that the token is for, so the token wasn't sent; check the address, and that \
                 all nodes have the same ca.crt"
            );
            JoinDialer::trusting(&server.authorities, server.cluster_id, server.node_id)
        }
        Credential::Certificate(own) => {
            ensure!(
                own.cluster == server.cluster_id,
                "it belongs to another cluster than {}, which the certificate in certificates_dir is for",
                own.cluster
            );
            own.dialer(server.node_id)
        }
    }
}

async fn client(dialer: JoinDialer, address: &str) -> Result<JoinClient<Channel>, Failure> {
    match connect_to_join(dialer, address).await {
        Ok(channel) => Ok(JoinClient::new(channel)),
        // Only the root cause is shown, because the errors that wrap it all say the same.
        Err(error) => Err(Failure::Unavailable(anyhow!(
            "{}",
            anyhow::Error::new(error).root_cause()
        ))),
    }
}
