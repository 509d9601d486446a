//! Invites nodes, admits those that ask to join, and renews the certificates that they get.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_access::{Authority, JoinToken, Remote, Subject, Tls, hash_secret};
use quorate_api::{ApiError, Change, Grant};
use quorate_cluster::groups::ReadIndexes;
use quorate_cluster::meta::{AdmissionCommand, AdmissionError, Admit, Command, Invitation, Reply};
use quorate_cluster::{Audit, Identity, MemberList, NodeInfo, check_replacement, level};
use quorate_config::HostPort;
use quorate_proto::internal::{AdmitRequest, AdmitResponse, RenewResponse};
use quorate_proto::v1::{InviteRequest, InviteResponse};
use quorate_proto::{ErrorCode, with_causes};
use quorate_runtime::{Clock as _, SystemClock};
use tokio::sync::Mutex;

const LIFETIME_MS: i64 = 60 * 60 * 1_000;
/// The maximum number of member addresses that an invitation names.
const MAX_ADDRESSES: usize = 3;
const MAX_ZONE_BYTES: usize = 253;
/// The timeout for this node's replica of the meta group to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);

/// The admission of nodes to this node's cluster.
pub struct Invitations {
    /// The meta group, with its audit log.
    pub audit: Audit,
    /// The read indexes, which are used to check whether groups have a quorum.
    pub indexes: Arc<ReadIndexes>,
    /// The identity that this node is bound to.
    pub identity: Identity,
    /// The certificates of this node.
    pub tls: Arc<Tls>,
    /// The value of `authority_dir`. It is locked while a certificate is signed, which rewrites a file there.
    pub authority_dir: Option<Arc<Mutex<PathBuf>>>,
    /// Whether `quorate dev` runs this node.
    pub is_development: bool,
}

fn refused(why: impl ToString) -> ApiError {
    ApiError::new(ErrorCode::BadData, why.to_string())
}

fn describe(error: impl AsRef<dyn Error + 'static>) -> String {
    with_causes(error.as_ref())
}

fn is_loopback(address: &str) -> bool {
    HostPort::parse(address).is_ok_and(|address| address.is_loopback())
}

/// Returns the host names for a node's certificate.
fn hosts(node: &NodeInfo) -> Result<Vec<String>, ApiError> {
    let grpc = HostPort::parse(&node.grpc).map_err(|why| refused(format!("grpc_advertise: {why}")))?;
    let http = HostPort::parse(&node.http).map_err(|why| refused(format!("http_advertise: {why}")))?;
    let mut hosts = vec![grpc.host, http.host];
    hosts.dedup();
    Ok(hosts)
}

impl Invitations {
    /// Makes an invitation. Fails if no node could join with it.
    pub async fn invite(&self, request: InviteRequest, grant: &Grant) -> Result<InviteResponse, ApiError> {
        self.check_level()?;
        let is_loopback = self.check_host(&request.host)?;
        if let Some(node) = request.node_id {
            self.check_unreachable(node)
                .map_err(|error| refused(error.message))?;
        }
        let join = self.addresses()?;
        let trusted = self.tls.trust_files();
        let token = JoinToken::random(trusted.as_ref().map(|files| files.authorities.as_slice()));
        let now_ms = SystemClock.now_ms();
        let invitation = Invitation {
            expires_ms: now_ms.saturating_add(LIFETIME_MS),
            for_member: request.node_id,
            used_by: None,
        };
        let record = grant.asks(match request.node_id {
            Some(node) => format!("invite node {node} to come back with an empty disk"),
            None => "invite a new node".into(),
        });
        let hash = hash_secret(token.secret());
        self.propose(
            record,
            AdmissionCommand::Invite {
                hash,
                invitation,
                now_ms,
            },
        )
        .await?;
        Ok(InviteResponse {
            token: token.text(),
            join,
            expires_ms: invitation.expires_ms,
            has_certificates: trusted.is_some(),
            is_loopback,
        })
    }

    fn check_level(&self) -> Result<(), ApiError> {
        if self.audit.view.known()?.level >= level::MEMBERS {
            Ok(())
        } else {
            Err(refused(
                "no node can join while an upgrade isn't finished; run `quorate cluster finalize` first",
            ))
        }
    }

    /// Fails if the members and a node on `host` couldn't reach each other. Returns whether they use loopback
    /// addresses.
    fn check_host(&self, host: &str) -> Result<bool, ApiError> {
        let address = if host.contains(':') {
            format!("[{host}]:1")
        } else {
            format!("{host}:1")
        };
        if !host.is_empty() && HostPort::parse(&address).is_err() {
            return Err(refused(
                "expected the name or address of the new machine, without a port",
            ));
        }
        let is_local = is_loopback(&address) || (host.is_empty() && self.is_development);
        let nodes = self.audit.peers.nodes();
        match nodes.iter().find(|node| is_loopback(&node.grpc)) {
            Some(node) if !is_local => Err(refused(format!(
                "node {} is at {}, which no other machine can reach; give it a grpc_listen and a grpc_advertise that \
                 others can reach, with certificates_dir (the command `cert init` makes it), and restart it. For a node on the \
                 same machine, pass --host 127.0.0.1",
                node.id, node.grpc
            ))),
            None if is_loopback(&address) => Err(refused(
                "the members can't reach a node on loopback; pass the name of its machine as --host",
            )),
            on_loopback => Ok(on_loopback.is_some()),
        }
    }

    /// Fails while a process still responds as `node`, because replacing that node would lose its replicas.
    fn check_unreachable(&self, node: u64) -> Result<(), ApiError> {
        let peers = &self.audit.peers;
        match peers.info(node).filter(|_| peers.reachable(node)) {
            Some(NodeInfo { grpc, .. }) => Err(ApiError::new(
                ErrorCode::Starting,
                format!("node {node} still answers at {grpc}; stop it before another takes its place"),
            )),
            None => Ok(()),
        }
    }

    /// Returns the addresses of up to `MAX_ADDRESSES` nodes that respond. If the new node needs a certificate, only
    /// nodes that can sign one are included.
    fn addresses(&self) -> Result<Vec<String>, ApiError> {
        let peers = &self.audit.peers;
        let admits = |node: &NodeInfo| {
            peers.reachable(node.id) && (self.tls.cluster().is_none() || peers.has_authority(node.id))
        };
        let nodes = peers.nodes().into_iter().filter(admits).take(MAX_ADDRESSES);
        let addresses: Vec<String> = nodes.map(|node| node.grpc).collect();
        if addresses.is_empty() {
            return Err(refused(
                "no node that answers can sign a certificate; set authority_dir on one node to the directory `authority` \
                 that the command `cert init` created, and restart it. Or issue the certificate yourself with \
                 `cert node`: with it, a node joins without a token",
            ));
        }
        Ok(addresses)
    }

    /// Admits a node. An error that isn't retryable means that the same request will never be admitted.
    pub async fn admit(&self, request: AdmitRequest, remote: &Remote) -> Result<AdmitResponse, ApiError> {
        let admit = self.read_request(&request, remote)?;
        let hosts = self.check_node(&admit.node)?;
        let needs_certificate = admit.invitation.is_some() && self.tls.cluster().is_some();
        if needs_certificate {
            Authority::check_request(&hosts, &request.public_key).map_err(refused)?;
            self.authority_dir()?;
        }
        self.audit.meta.catch_up(CATCH_UP_TIMEOUT).await?;
        // Anybody may send this request. So it is checked here first, and only a request that will succeed reaches the
        // Raft log.
        let checked = self.check(&admit).inspect_err(|error| {
            self.tls
                .refusals()
                .note(remote.address, "", "joining the cluster", &error.message);
        });
        let (node, is_admitted) = checked?;
        self.check_level()?;
        if needs_certificate {
            self.check_not_revoked(node, &admit).await?;
        }
        if !is_admitted {
            self.check_unreachable(node)?;
            let Audit { meta, peers, .. } = &self.audit;
            check_replacement(meta, peers, &self.indexes, (node, admit.nonce)).await?;
            let record = Change {
                time_ms: admit.now_ms,
                who: if admit.invitation.is_some() {
                    "join token".into()
                } else {
                    format!("node {node}")
                },
                from: remote
                    .address
                    .map(|address| address.to_string())
                    .unwrap_or_default(),
                what: format!("admit the node at {}", admit.node.grpc),
            };
            self.propose(record, AdmissionCommand::Admit(admit.clone()))
                .await?;
            self.audit.meta.catch_up(CATCH_UP_TIMEOUT).await?;
        }
        // The id is read again, because another joining node may have taken the one that the first check predicted.
        let (node_id, _) = self.check(&admit)?;
        let roster = self
            .audit
            .meta
            .machine
            .read(|index, state| MemberList::of(index, state.cluster.as_ref()?));
        let mut response = AdmitResponse {
            node_id,
            cluster_id: self.identity.cluster_id.clone(),
            origin: self.identity.origin.clone(),
            roster: roster.map(|roster| roster.encode()).unwrap_or_default().into(),
            ..AdmitResponse::default()
        };
        if needs_certificate {
            let trusted = self.tls.trust_files().unwrap_or_default();
            let key = request.public_key;
            let lifetime = Authority::JOINED_LIFETIME;
            let signed = self.sign(move |authority| authority.sign_node(node_id, &hosts, &key, lifetime));
            response.certificate = signed.await?.into();
            response.authorities = trusted.authorities.into();
            response.revoked = trusted.revoked.into();
        }
        Ok(response)
    }

    /// Signs a new certificate for the key in a member's current certificate.
    pub async fn renew(&self, node: u64, certificate: &[u8]) -> Result<RenewResponse, ApiError> {
        self.authority_dir()?;
        let renewable = self.tls.renewable(node, certificate, SystemClock.now_ms());
        let renewable = renewable.map_err(|error| refused(describe(error)))?;
        // Catch up first, because the member may have been removed by a change that this node hasn't applied yet.
        self.audit.meta.catch_up(CATCH_UP_TIMEOUT).await?;
        let member = self
            .audit
            .meta
            .machine
            .read(|_, state| state.cluster.as_ref()?.nodes.get(&node).cloned());
        let member = member.ok_or_else(|| refused(AdmissionError::NotMember(node)))?;
        let hosts = hosts(&member)?;
        let clock = self.audit.view.removal_clock(SystemClock.now_ms());
        let clock_error = Duration::from_millis(clock.delay_ms().unsigned_abs());
        let certificate = self
            .sign(move |authority| renewable.renew(authority, &hosts, clock_error))
            .await?;
        tracing::info!(node, "renewed the certificate of a node");
        Ok(RenewResponse {
            certificate: certificate.into(),
        })
    }

    /// Fails if the node's certificates were revoked after it was invited, because the old token must not obtain a new
    /// certificate.
    async fn check_not_revoked(&self, node: u64, admit: &Admit) -> Result<(), ApiError> {
        let expires_ms = self.audit.meta.machine.read(|_, state| {
            let invitations = &state.cluster.as_ref()?.members.invitations;
            Some(invitations.get(admit.invitation.as_ref()?)?.expires_ms)
        });
        let invited_ms = expires_ms.map_or(0, |expires_ms| expires_ms.saturating_sub(LIFETIME_MS));
        let is_revoked =
            self.with_authority(move |authority, _| Ok(authority.has_revoked_since(node, invited_ms)));
        if is_revoked.await? {
            let what = format!(
                "the certificate of node {node} was revoked after this token was made; `quorate cluster invite --node \
                 {node}` makes a new one"
            );
            return Err(ApiError::new(ErrorCode::Unauthenticated, what));
        }
        Ok(())
    }

    /// Builds the admission command. The request must have an invitation's secret, or come with a node certificate.
    fn read_request(&self, request: &AdmitRequest, remote: &Remote) -> Result<Admit, ApiError> {
        let invitation = match &remote.subject {
            Some(Subject::Node { cluster, node })
                if Some(cluster.as_str()) == self.tls.cluster() && *node == request.node_id && *node != 0 =>
            {
                None
            }
            _ if request.secret.is_empty() => {
                let what = "a node joins with a token, or with its own certificate of this cluster";
                return Err(ApiError::new(ErrorCode::Unauthenticated, what));
            }
            _ => Some(hash_secret(&request.secret)),
        };
        // The nonce includes the public key, so a request with another key counts as a different request. A used token
        // therefore can't get a second key signed.
        let [a, b, c, d, e, f, g, h, ..] =
            hash_secret(&format!("{:x} {:x}", request.nonce, request.public_key));
        Ok(Admit {
            node: NodeInfo {
                id: request.node_id,
                grpc: request.grpc.clone(),
                http: request.http.clone(),
                zone: request.zone.clone(),
                weight: request.weight,
            },
            invitation,
            nonce: u64::from_le_bytes([a, b, c, d, e, f, g, h]),
            highest_level: request.highest_level,
            now_ms: SystemClock.now_ms(),
        })
    }

    /// Checks the addresses, weight and zone of a node that wants to join. Returns the host names for its certificate.
    fn check_node(&self, node: &NodeInfo) -> Result<Vec<String>, ApiError> {
        let hosts = hosts(node)?;
        let grpc = &node.grpc;
        if !(node.weight.is_finite() && node.weight > 0.0) || node.zone.len() > MAX_ZONE_BYTES {
            return Err(refused(format!(
                "expected a weight above 0, and a zone of at most {MAX_ZONE_BYTES} bytes"
            )));
        }
        let members = self.audit.peers.nodes();
        if members.iter().any(|member| is_loopback(&member.grpc)) != is_loopback(grpc) {
            return Err(refused(format!(
                "the members and a node at {grpc} can't reach each other, because only one side is on loopback; change \
                 grpc_listen and grpc_advertise"
            )));
        }
        Ok(hosts)
    }

    /// Checks the admission against the meta state. Returns the node's id, and whether the state already records the
    /// node with this address and nonce.
    fn check(&self, admit: &Admit) -> Result<(u64, bool), ApiError> {
        self.audit.meta.machine.read(|_, state| {
            let forming = || ApiError::new(ErrorCode::Starting, "the cluster is still forming; retry");
            let cluster = state.cluster.as_ref().ok_or_else(forming)?;
            let id = admit.check(cluster).map_err(|error| match error {
                AdmissionError::UnknownToken | AdmissionError::Expired | AdmissionError::Used(_) => {
                    ApiError::new(ErrorCode::Unauthenticated, error.to_string())
                }
                error => refused(error),
            })?;
            let has_address = cluster
                .nodes
                .get(&id)
                .is_some_and(|known| known.grpc == admit.node.grpc);
            Ok((id, has_address && cluster.joins.get(&id) == Some(&admit.nonce)))
        })
    }

    async fn propose(&self, record: Change, command: AdmissionCommand) -> Result<(), ApiError> {
        let command = self.audit.recorded(record, Command::Admission(command)).await?;
        match self.audit.meta.command(&self.audit.peers, &command).await? {
            Reply::Refused(why) => Err(refused(why)),
            _ => Ok(()),
        }
    }

    fn authority_dir(&self) -> Result<&Arc<Mutex<PathBuf>>, ApiError> {
        self.authority_dir.as_ref().ok_or_else(|| {
            let own = self.identity.node_id;
            let others = self.addresses();
            let advice = others.map_or_else(
                |error| error.message,
                |others| format!("join at {}", others.join(",")),
            );
            ApiError::new(
                ErrorCode::Disabled,
                format!("node {own} has no authority_dir: {advice}"),
            )
        })
    }

    /// Makes a certificate with `sign`, and records it.
    async fn sign<E: AsRef<dyn Error + 'static>>(
        &self,
        sign: impl FnOnce(&mut Authority) -> Result<String, E> + Send + 'static,
    ) -> Result<String, ApiError> {
        let signed = self.with_authority(move |authority, folder| {
            let certificate = sign(authority).map_err(describe)?;
            authority.save_signed(folder).map_err(describe)?;
            Ok(certificate)
        });
        signed.await
    }

    async fn with_authority<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Authority, &Path) -> Result<T, String> + Send + 'static,
    ) -> Result<T, ApiError> {
        let folder = self.authority_dir()?.clone().lock_owned().await;
        // The authority is read from disk each time, because `quorate cert` may have changed it.
        let done = tokio::task::spawn_blocking(move || {
            work(&mut Authority::open(&folder).map_err(describe)?, &folder)
        });
        let why = match done.await {
            Ok(Ok(result)) => return Ok(result),
            Ok(Err(why)) => why,
            Err(error) => error.to_string(),
        };
        let what = format!(
            "node {} can't sign with its authority_dir: {why}",
            self.identity.node_id
        );
        Err(ApiError::new(ErrorCode::Internal, what))
    }
}
