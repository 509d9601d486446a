//! `quorate stateful-set`: the commands of the Helm chart. All pods get the same arguments, so each finds out by itself
//! which node it is, and whether it bootstraps a cluster or joins one. Then it runs an ordinary server.

mod certificates;
mod grow;
mod hooks;
mod plan;
mod pod;
mod state;
mod volume;
mod zone;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, Subcommand};
use quorate_access::Authority;
use quorate_cli::{HookCommand, ID_STEP, MAX_PODS, print, read_replicas};
use quorate_config::{Loaded, REMOVED_EXIT_STATUS, ServerArgs};
use quorate_proto::with_causes;
use quorate_server::{node, server};

use self::certificates::{Certificates, Secret};
use self::grow::GrowArgs;
use self::hooks::{LoginArgs, ObjectArgs, PublishArgs, RecordArgs, TokenArgs};
use self::plan::{Plan, reported_clusters};
use self::pod::{GRPC_PORT, HTTP_PORT, Pod};
use self::volume::Volume;

/// How often a pod that belongs to no cluster yet checks its plan.
const REPLAN_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Subcommand)]
pub(super) enum StatefulSetCommand {
    /// Run the node of a pod. It bootstraps a cluster only if all pods are empty, and joins otherwise.
    Node(Box<NodeArgs>),
    /// Before a change: check that a pod would accept the new configuration file.
    Check(CheckArgs),
    /// Before a change: create the Secret with the cluster's CA, unless it exists.
    CreateCa(ObjectArgs),
    /// Before a change: create a Secret with a random token and its roles, unless it exists.
    CreateToken(TokenArgs),
    /// Before a change: write the certificate of the cluster's CA into a ConfigMap, for clients.
    PublishCa(PublishArgs),
    /// Before a change: enlarge the volumes. If their size changes, also delete the StatefulSet but keep its pods.
    Grow(GrowArgs),
    /// Issue the administrator's certificate, for the other steps of a hook.
    Login(LoginArgs),
    /// After a change: record in the ConfigMap that the cluster exists, so that empty pods never bootstrap another.
    Record(RecordArgs),
    #[command(flatten)]
    Hook(Box<HookCommand>),
}

#[derive(Debug, Args)]
pub(super) struct CheckArgs {
    /// The configuration file that all pods share.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// The first pod's name in the DNS.
    #[arg(long, value_name = "HOST")]
    pod: Pod,
    /// The number of pods after the change.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=MAX_PODS))]
    replicas: u64,
}

#[derive(Debug, Args)]
pub(super) struct NodeArgs {
    /// The configuration file that all pods share.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// The pod's name in the DNS, such as quorate-1.quorate-nodes.monitoring.svc.cluster.local. Pods count from 1.
    #[arg(long, value_name = "HOST")]
    pod: Pod,
    /// The pod's addresses, separated by commas. The node listens on all addresses of the same IP versions.
    #[arg(long, value_delimiter = ',', value_name = "IP")]
    pod_ips: Vec<IpAddr>,
    /// A file with the number of pods.
    #[arg(long, value_name = "FILE")]
    replicas_file: PathBuf,
    /// The pod's persistent volume. The node's data is in its subdirectory node-ID.
    #[arg(long, value_name = "DIR")]
    volume: PathBuf,
    /// A directory with the entries of the chart's ConfigMap, which say whether empty pods may bootstrap a cluster.
    #[arg(long = "state-dir", alias = "state", value_name = "DIR")]
    state: Option<PathBuf>,
    #[command(flatten)]
    secret: Secret,
    /// The directory in which the pod issues and renews its certificates, as `node` and `admin`.
    #[arg(long, value_name = "DIR")]
    certificates: PathBuf,
    /// Another name for the node's certificate, such as that of a Service. Can be repeated.
    #[arg(long = "host", value_name = "HOST")]
    hosts: Vec<String>,
    /// The Kubernetes Node whose label topology.kubernetes.io/zone is this node's zone.
    #[arg(long, value_name = "NAME")]
    zone_of: Option<String>,
    /// Delete the data directories of this pod's earlier nodes, if the cluster has moved their data and removed them.
    #[arg(long)]
    erase_removed: bool,
}

impl NodeArgs {
    fn allows_bootstrap(&self) -> anyhow::Result<bool> {
        self.state.as_deref().map_or(Ok(true), state::allows_bootstrap)
    }

    /// Returns the CA that this pod signs with while it has no data.
    async fn signer_for_empty(&self, replicas: u64) -> anyhow::Result<Authority> {
        let others = (1..=replicas).filter(|other| *other != self.pod.number);
        let others: Vec<String> = others.map(|other| self.pod.grpc_of(other)).collect();
        self.secret.open_for_empty(&reported_clusters(&others).await)
    }
}

/// What a pod has decided.
#[derive(Debug, PartialEq, Eq)]
struct Decision {
    plan: Plan,
    cluster: String,
    allows_bootstrap: bool,
}

pub(super) async fn run(command: StatefulSetCommand) -> anyhow::Result<()> {
    match command {
        StatefulSetCommand::Node(args) => run_node(Arc::from(args)).await,
        StatefulSetCommand::Check(args) => check(&args),
        StatefulSetCommand::CreateCa(args) => hooks::create_ca(&args).await,
        StatefulSetCommand::CreateToken(args) => hooks::create_token(&args).await,
        StatefulSetCommand::PublishCa(args) => hooks::publish_ca(&args).await,
        StatefulSetCommand::Grow(args) => grow::grow(&args).await,
        StatefulSetCommand::Login(args) => hooks::login(&args).await,
        StatefulSetCommand::Record(args) => hooks::record(&args).await,
        StatefulSetCommand::Hook(command) => command.run().await,
    }
}

/// Loads the configuration file that all pods share, and adds the keys that differ among the pods.
fn load(
    config: &Path,
    pod: &Pod,
    id: u64,
    plan: &Plan,
    own: Vec<(&'static str, String)>,
) -> anyhow::Result<Loaded> {
    let host = pod.host_of(id);
    let names = [
        ("node_id", id.to_string()),
        ("grpc_advertise", format!("{host}:{GRPC_PORT}")),
        ("http_advertise", format!("{host}:{HTTP_PORT}")),
    ];
    let flags = names.into_iter().chain(plan.keys(pod)).chain(own);
    let flags: BTreeMap<_, _> = flags.map(|(key, value)| (key.to_owned(), value)).collect();
    let config = Some(config.to_owned());
    let mut loaded = ServerArgs { config, flags }.load()?;
    if matches!(plan, Plan::Join(_)) {
        // Drop the warnings about keys that only a bootstrap uses. The initial nodes share this file, and each of them joins
        // after a restart.
        let is_for_bootstrap = |key: &str| ["shards", "spread", "replication_factor"].contains(&key);
        loaded.warnings.retain(|warning| !is_for_bootstrap(&warning.key));
    }
    Ok(loaded)
}

/// Returns the configuration keys for listening on all addresses of a pod. An IPv6 socket accepts IPv4 too, but is used
/// only if the pod has an IPv6 address, because some kernels lack IPv6.
fn listen_keys(pod_ips: &[IpAddr]) -> [(&'static str, String); 2] {
    let any = if pod_ips.iter().any(IpAddr::is_ipv6) {
        IpAddr::from(Ipv6Addr::UNSPECIFIED)
    } else {
        IpAddr::from(Ipv4Addr::UNSPECIFIED)
    };
    [("http_listen", HTTP_PORT), ("grpc_listen", GRPC_PORT)]
        .map(|(key, port)| (key, SocketAddr::new(any, port).to_string()))
}

fn check(args: &CheckArgs) -> anyhow::Result<()> {
    let plan = Plan::Form((1..=args.replicas).collect());
    // Placeholder paths suffice, because loading the configuration opens no directory.
    let mut own = vec![
        ("data_dir", "/data".into()),
        ("certificates_dir", "/certificates".into()),
    ];
    own.extend(listen_keys(&[]));
    load(&args.config, &args.pod, args.pod.number, &plan, own).map(drop)
}

async fn run_node(args: Arc<NodeArgs>) -> anyhow::Result<()> {
    let volume = Volume::new(&args.volume, args.pod.number);
    let zone = match &args.zone_of {
        Some(name) => Some(zone::find(name, &args.volume).await),
        None => None,
    };
    let (id, decision, certificates) = decide(&args, &volume).await?;
    // A failure is only a warning, because a volume that was written under another user id may be accessible only
    // through its group permissions.
    if let Err(error) = volume.close_to_others(id) {
        print::note(format_args!("warning: {}", with_causes(error.as_ref())));
    }
    let mut own = vec![
        ("data_dir", volume.data_dir(id).display().to_string()),
        ("certificates_dir", certificates.of_node().display().to_string()),
    ];
    own.extend(zone.map(|zone| ("zone", zone)));
    if !args.pod_ips.is_empty() {
        own.extend(listen_keys(&args.pod_ips));
    }
    if !decision.allows_bootstrap {
        own.push(("allow_bootstrap", "false".into()));
    }
    let loaded = load(&args.config, &args.pod, id, &decision.plan, own)?;

    tokio::spawn(await_cluster(
        args,
        volume.clone(),
        id,
        decision,
        certificates.of_node(),
    ));
    let start = |start: server::Start| {
        tokio::spawn(certificates.renew(start.grpc.tls().clone()));
        node::start(start)
    };
    let outcome = server::run(loaded, start).await;
    if outcome
        .as_ref()
        .is_err_and(|error| server::exit_status(error) == REMOVED_EXIT_STATUS)
    {
        volume.begin(id + ID_STEP)?;
        tracing::info!(
            node = id + ID_STEP,
            "at its next start, this pod joins as a new node by itself"
        );
    }
    outcome
}

/// Decides which node this pod is and how it finds its cluster. Returns the node's id, the decision and the node's
/// certificates.
async fn decide(args: &NodeArgs, volume: &Volume) -> anyhow::Result<(u64, Decision, Certificates)> {
    let mut id = volume.newest()?;
    loop {
        let replicas = read_replicas(&args.replicas_file)?;
        let identity = volume.identity(id)?;
        let signer = match &identity {
            Some(identity) => args.secret.open(&identity.cluster_id)?,
            None => args.signer_for_empty(replicas).await?,
        };
        let hosts = std::iter::once(args.pod.host_of(id)).chain(args.hosts.iter().cloned());
        let certificates =
            Certificates::issue(&args.secret, signer, &args.certificates, id, hosts.collect())?;
        let plan = match identity {
            Some(identity) => Some(Plan::of_member(&volume.data_dir(id), &identity, replicas)?),
            None => Plan::of_empty(&args.pod, replicas, &certificates.of_node()).await?,
        };
        if let Some(plan) = plan {
            let decision = Decision {
                plan,
                cluster: certificates.cluster().to_owned(),
                allows_bootstrap: args.allows_bootstrap()?,
            };
            return Ok((id, decision, certificates));
        }
        id += ID_STEP;
    }
}

/// Returns what an empty pod would decide now, or `None` if a node with its id was removed.
async fn decide_again(args: &NodeArgs, certificates: &Path) -> anyhow::Result<Option<Decision>> {
    let replicas = read_replicas(&args.replicas_file)?;
    let cluster = args.signer_for_empty(replicas).await?.cluster().to_owned();
    let allows_bootstrap = args.allows_bootstrap()?;
    let plan = Plan::of_empty(&args.pod, replicas, certificates).await?;
    Ok(plan.map(|plan| Decision {
        plan,
        cluster,
        allows_bootstrap,
    }))
}

/// Restarts an empty node whose decision is outdated, because other pods have started, or the ConfigMap or the CA has
/// changed. A restart is safe, because bootstrapping and joining may be interrupted at any point. After the node has
/// become a member, this function erases the data of the pod's removed nodes, if that is allowed.
async fn await_cluster(
    args: Arc<NodeArgs>,
    volume: Volume,
    id: u64,
    decision: Decision,
    certificates: PathBuf,
) {
    let identity = loop {
        tokio::time::sleep(REPLAN_INTERVAL).await;
        if let Ok(Some(identity)) = volume.identity(id) {
            break identity;
        }
        let is_empty = || matches!(volume.identity(id), Ok(None));
        if is_empty()
            && let Ok(newer) = decide_again(&args, &certificates).await
            && newer.as_ref() != Some(&decision)
            && is_empty()
        {
            tracing::info!(
                ?decision,
                ?newer,
                "the other pods or the release have changed, so this empty node starts again"
            );
            server::restart();
        }
    };
    if args.erase_removed {
        let erasing = tokio::task::spawn_blocking(move || volume.erase_removed(&identity));
        if let Ok(Err(error)) = erasing.await {
            tracing::warn!(
                error = with_causes(error.as_ref()),
                "can't erase the data of a removed node"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_check_refuses_what_a_pod_would_refuse() {
        let dir = tempfile::tempdir().unwrap();
        let args = CheckArgs {
            config: dir.path().join("quorate.yaml"),
            pod: "quorate-1.nodes".parse().unwrap(),
            replicas: 3,
        };
        let check_with = |line: &str| {
            std::fs::write(&args.config, line).unwrap();
            check(&args).map_err(|error| error.to_string())
        };
        check_with("shards: 3").unwrap();
        assert!(check_with("shrads: 3").unwrap_err().contains("shrads"));
    }

    #[test]
    fn a_pod_listens_on_ipv6_if_it_has_such_an_address() {
        let http = |ips: &str| {
            listen_keys(&Vec::from_iter(ips.split(',').map(|ip| ip.parse().unwrap())))[0]
                .1
                .clone()
        };
        assert_eq!(
            ["10.0.0.1", "fd00::1", "10.0.0.1,fd00::1"].map(http),
            ["0.0.0.0:7400", "[::]:7400", "[::]:7400"]
        );
    }

    #[test]
    fn a_pod_that_joins_is_not_warned_of_the_number_of_shards() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "http_listen: 0.0.0.0:7400\ngrpc_listen: 0.0.0.0:7401\nshards: 32\n";
        std::fs::write(&file, text).unwrap();
        let own = vec![
            ("data_dir", "/data".into()),
            ("certificates_dir", "/certificates".into()),
        ];
        let loaded = load(
            file.path(),
            &"quorate-1.nodes".parse().unwrap(),
            1,
            &Plan::Join(3),
            own,
        )
        .unwrap();
        assert!(loaded.warnings.is_empty(), "{:?}", loaded.warnings);
    }
}
