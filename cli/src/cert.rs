//! `quorate cert`: the certificates of a cluster.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::{Args, Subcommand};
use quorate_access::{ADMIN, Authority, Issued, Subject};
use quorate_api::Scope;
use serde_json::{Value, json};

use super::print;

const DAY: Duration = Duration::from_secs(86_400);

/// Create and revoke TLS certificates.
#[derive(Debug, Args)]
pub struct CertArgs {
    #[command(subcommand)]
    command: CertCommand,
}

#[derive(Debug, Subcommand)]
enum CertCommand {
    /// Create a certificate authority (CA) for a cluster, and certificates for its nodes and its administrator.
    ///
    /// With --cluster-id, the new CA is for an existing cluster, which keeps its data. The old CA isn't needed for
    /// that.
    Init {
        /// The nodes, each with a host name or address that clients use: 1=host-1,2=host-2,3=host-3
        #[arg(
            long = "hosts",
            alias = "nodes",
            required_unless_present = "secret",
            value_delimiter = ',',
            value_name = "ID=HOST"
        )]
        nodes: Vec<String>,
        /// The directory in which to create the authority and the certificates.
        #[arg(long, required_unless_present = "secret", value_name = "DIR")]
        out: Option<PathBuf>,
        /// For the Helm chart: print a Kubernetes Secret of this name with the CA and its key, and write no files.
        #[arg(long, conflicts_with_all = ["nodes", "out", "days"], value_name = "NAME")]
        secret: Option<String>,
        /// The id of an existing cluster, as shown by `quorate cluster status`, or by a node that refuses its
        /// certificates.
        #[arg(long, value_name = "ID")]
        cluster_id: Option<String>,
        /// How many days the node and administrator certificates are valid.
        #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3_650))]
        days: u32,
    },
    /// Issue or renew a node's certificate. A running node reloads it automatically.
    Node {
        /// The node, with the host names and addresses that clients use: 1=host-1,10.0.0.1
        #[arg(value_name = "ID=HOST")]
        node: String,
        #[command(flatten)]
        issue: IssueArgs,
    },
    /// Revoke all existing certificates of a node or client.
    ///
    /// This writes crl.pem. Copy it into the certificates directory of every node. Nodes then close the connections
    /// that use a revoked certificate, and refuse new ones.
    Revoke {
        /// A node's id, a client's name, or `admin`.
        who: String,
        /// The `authority` directory that `cert init` created.
        #[arg(long, value_name = "DIR")]
        authority: PathBuf,
    },
    /// Issue a client certificate for a program or a person.
    Client {
        /// The client's name.
        name: String,
        /// A role to grant, such as write@team-a or read@*. Can be repeated.
        #[arg(long = "role", required = true, value_name = "ROLE@TENANT")]
        roles: Vec<Scope>,
        #[command(flatten)]
        issue: IssueArgs,
    },
    /// Renew the administrator's certificate, which has all permissions.
    Admin {
        #[command(flatten)]
        issue: IssueArgs,
    },
}

#[derive(Debug, Args)]
struct IssueArgs {
    /// The `authority` directory that `cert init` created.
    #[arg(long, value_name = "DIR")]
    authority: PathBuf,
    /// The directory to write the certificate to. An existing certificate is replaced.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// How many days the certificate is valid.
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3_650))]
    days: u32,
}

impl IssueArgs {
    /// Issues a certificate, and saves it and the authority.
    fn run(&self, make: impl FnOnce(&mut Authority) -> anyhow::Result<Issued>) -> anyhow::Result<()> {
        let mut authority = Authority::open(&self.authority)?;
        let issued = make(&mut authority)?;
        authority.save(&self.authority)?;
        authority.save_issued(&issued, &self.out)?;
        print::line(format_args!(
            "{} has a new certificate for {}",
            self.out.display(),
            crate::print::counted(self.days.into(), "day")
        ))
    }
}

/// Runs `quorate cert`.
///
/// Fails if a file can't be read or written, or if a node is not given as `ID=HOST`.
pub fn run(args: CertArgs) -> anyhow::Result<()> {
    match args.command {
        CertCommand::Init {
            nodes,
            out,
            secret,
            cluster_id,
            days,
        } => {
            let authority = new_authority(cluster_id)?;
            match secret {
                Some(name) => print::line(format_args!("{:#}", secret_of(&authority, &name))),
                None => init(authority, &nodes, &out.context("expected --out")?, days),
            }
        }
        CertCommand::Node { node, issue } => {
            let (id, hosts) = parse(&node)?;
            issue.run(|authority| authority.node(id, &hosts, issue.days))
        }
        CertCommand::Revoke {
            who,
            authority: folder,
        } => {
            let mut authority = Authority::open(&folder)?;
            let cluster = authority.cluster().to_owned();
            let subject = match who.parse() {
                Ok(node) => Subject::Node { cluster, node },
                Err(_) => Subject::User {
                    cluster,
                    name: who.clone(),
                },
            };
            let revoked = authority.revoke(&subject);
            ensure!(revoked > 0, "{who} has no valid certificate from this authority");
            authority.save(&folder)?;
            let list = folder.join("crl.pem");
            print::line(format_args!(
                "revoked {revoked}; copy {} into the certificates directory of every node",
                list.display()
            ))
        }
        CertCommand::Admin { issue } => issue.run(|authority| authority.user(ADMIN, &[], DAY * issue.days)),
        CertCommand::Client { name, roles, issue } => {
            ensure!(
                name != ADMIN && name.parse::<u64>().is_err(),
                "`{name}` is reserved: numbers stand for nodes, and {ADMIN} for the administrator; choose another name"
            );
            issue.run(|authority| authority.user(&name, &roles, DAY * issue.days))
        }
    }
}

/// Returns an id for a new cluster.
pub fn new_cluster_id() -> String {
    format!("{:032x}", rand::random::<u128>())
}

fn new_authority(cluster_id: Option<String>) -> anyhow::Result<Authority> {
    let cluster_id = cluster_id.unwrap_or_else(new_cluster_id);
    let is_id = cluster_id.len() == 32 && cluster_id.bytes().all(|byte| byte.is_ascii_hexdigit());
    ensure!(
        is_id,
        "expected the 32 hexadecimal digits of a cluster's id, found `{cluster_id}`"
    );
    Authority::new(&cluster_id.to_ascii_lowercase())
}

/// Returns the annotations that keep Helm and Argo CD from deleting a Secret.
pub fn kept_secret_annotations() -> Value {
    json!({
        "helm.sh/resource-policy": "keep",
        "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
    })
}

/// Returns the Kubernetes Secret from which pods read a CA.
pub fn secret_of(authority: &Authority, name: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "annotations": kept_secret_annotations()},
        "type": "kubernetes.io/tls",
        "stringData": {"tls.crt": authority.certificate(), "tls.key": authority.private_key()},
    })
}

fn init(mut authority: Authority, nodes: &[String], out: &Path, days: u32) -> anyhow::Result<()> {
    let folder = out.join("authority");
    ensure!(
        !folder.exists(),
        "{} exists already; issue more certificates with `cert node`, or choose another directory",
        folder.display()
    );
    let nodes = nodes
        .iter()
        .map(|node| parse(node))
        .collect::<anyhow::Result<Vec<_>>>()?;
    let ids: BTreeSet<_> = nodes.iter().map(|(id, _)| id).collect();
    ensure!(ids.len() == nodes.len(), "--hosts has an id twice");
    for (id, hosts) in &nodes {
        let issued = authority.node(*id, hosts, days)?;
        authority.save_issued(&issued, &out.join(format!("node-{id}")))?;
    }
    let admin = authority.user(ADMIN, &[], DAY * days)?;
    authority.save_issued(&admin, &out.join(ADMIN))?;
    authority.save(&folder)?;
    let shown = out.display();
    print::text(format_args!(
        "{shown}/node-ID     copy each to its node, and set certificates_dir to it\n\
         {shown}/admin       is your own login: pass it as --certificates-dir\n\
         {shown}/authority   issues more certificates; keep it offline, or set authority_dir on one node\n"
    ))
}

fn parse(node: &str) -> anyhow::Result<(u64, Vec<String>)> {
    let parts = node.split_once('=').filter(|(_, host)| !host.is_empty());
    let (id, host) = parts.with_context(|| format!("expected a node like 1=host-1, found `{node}`"))?;
    let id = id.trim().parse().ok().filter(|id| *id > 0);
    let id = id.with_context(|| format!("expected a node id from 1, found `{node}`"))?;
    let hosts: Vec<String> = host.split(',').map(str::to_owned).collect();
    let in_name = |c: char| c.is_ascii_alphanumeric() || "-_.*".contains(c);
    for host in &hosts {
        ensure!(
            host.parse::<IpAddr>().is_ok() || (!host.is_empty() && host.chars().all(in_name)),
            "expected a host's name or address, without a port, found `{host}`"
        );
    }
    Ok((id, hosts))
}
