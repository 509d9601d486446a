//! `quorate cert`: the certificates of a cluster.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::{Args, Subcommand};
use quorate_access::{ADMIN, Authority, Holder, Issued};
use quorate_api::Scope;

use super::print;

const DAY: Duration = Duration::from_secs(86_400);

/// Make certificates.
#[derive(Debug, Args)]
pub struct CertArgs {
    #[command(subcommand)]
    command: CertCommand,
}

#[derive(Debug, Subcommand)]
enum CertCommand {
    /// Make an authority for a cluster, a folder for each node, and one for the administrator.
    Init {
        /// The nodes, each with a name or address by which clients reach it: 1=host-1,2=host-2,3=host-3
        #[arg(long, required = true, value_delimiter = ',', value_name = "ID=HOST")]
        nodes: Vec<String>,
        /// Where the folders are made.
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
        /// The id of a cluster that exists already, as `quorate cluster status` shows it.
        #[arg(long, value_name = "ID")]
        cluster_id: Option<String>,
        /// For how long the certificates of nodes and administrator count.
        #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3_650))]
        days: u32,
    },
    /// Make a node's certificate anew, or that of another node. A running node takes it over by itself.
    Node {
        /// The node, with the names and addresses by which clients reach it: 1=host-1,10.0.0.1
        #[arg(value_name = "ID=HOST")]
        node: String,
        #[command(flatten)]
        issue: IssueArgs,
    },
    /// End all certificates that a node or a client has so far. Copy the list that this writes, crl.pem, beside the
    /// certificates of all nodes: they close the connections of revoked certificates, and take no new ones.
    Revoke {
        /// A node's id, a client's name, or `admin`.
        who: String,
        /// The folder `authority` that `cert init` has made.
        #[arg(long, value_name = "DIR")]
        authority: PathBuf,
    },
    /// Make a certificate by which a program or a person logs in.
    Client {
        /// Who it is for.
        name: String,
        /// What it allows, as for tokens: write@team-a, read@*. May be repeated.
        #[arg(long = "role", required = true, value_name = "ROLE@TENANT")]
        roles: Vec<Scope>,
        #[command(flatten)]
        issue: IssueArgs,
    },
    /// Make the administrator's certificate anew. It may do everything.
    Admin {
        #[command(flatten)]
        issue: IssueArgs,
    },
}

#[derive(Debug, Args)]
struct IssueArgs {
    /// The folder `authority` that `cert init` has made.
    #[arg(long, value_name = "DIR")]
    authority: PathBuf,
    /// The folder for the certificate. What is in it is replaced.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// For how long it counts.
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3_650))]
    days: u32,
}

impl IssueArgs {
    /// Has the authority make a certificate, and writes both.
    fn run(&self, make: impl FnOnce(&mut Authority) -> anyhow::Result<Issued>) -> anyhow::Result<()> {
        let mut authority = Authority::open(&self.authority)?;
        let issued = make(&mut authority)?;
        authority.save(&self.authority)?;
        authority.save_issued(&issued, &self.out)?;
        print::line(format_args!(
            "{} has a new certificate for {}",
            self.out.display(),
            crate::table::counted(self.days.into(), "day")
        ))
    }
}

/// Runs `quorate cert`.
///
/// # Errors
/// What can't be read or written, or isn't a node.
pub fn run(args: CertArgs) -> anyhow::Result<()> {
    match args.command {
        CertCommand::Init {
            nodes,
            out,
            cluster_id,
            days,
        } => init(&nodes, &out, cluster_id, days),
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
            let holder = match who.parse() {
                Ok(node) => Holder::Node { cluster, node },
                Err(_) => Holder::User {
                    cluster,
                    name: who.clone(),
                },
            };
            let revoked = authority.revoke(&holder);
            ensure!(
                revoked > 0,
                "{who} has no certificate of this authority that still counts"
            );
            authority.save(&folder)?;
            let list = folder.join("crl.pem");
            print::line(format_args!(
                "revoked {revoked}; copy {} to the certificates of all nodes",
                list.display()
            ))
        }
        CertCommand::Admin { issue } => issue.run(|authority| authority.user(ADMIN, &[], DAY * issue.days)),
        CertCommand::Client { name, roles, issue } => {
            ensure!(
                name != ADMIN && name.parse::<u64>().is_err(),
                "numbers stand for nodes, and {ADMIN} may do everything: choose another name than `{name}`"
            );
            issue.run(|authority| authority.user(&name, &roles, DAY * issue.days))
        }
    }
}

fn init(nodes: &[String], out: &Path, cluster_id: Option<String>, days: u32) -> anyhow::Result<()> {
    let folder = out.join("authority");
    ensure!(
        !folder.exists(),
        "{} exists already; make more certificates by it, with `cert node`, or choose another folder",
        folder.display()
    );
    let nodes = nodes
        .iter()
        .map(|node| parse(node))
        .collect::<anyhow::Result<Vec<_>>>()?;
    let ids: BTreeSet<_> = nodes.iter().map(|(id, _)| id).collect();
    ensure!(ids.len() == nodes.len(), "--nodes has an id twice");
    let cluster_id = cluster_id.unwrap_or_else(|| format!("{:032x}", rand::random::<u128>()));
    let is_id = cluster_id.len() == 32 && cluster_id.bytes().all(|byte| byte.is_ascii_hexdigit());
    ensure!(
        is_id,
        "expected the 32 hexadecimal digits of a cluster's id, found `{cluster_id}`"
    );
    let mut authority = Authority::new(&cluster_id)?;
    for (id, hosts) in &nodes {
        let issued = authority.node(*id, hosts, days)?;
        authority.save_issued(&issued, &out.join(format!("node-{id}")))?;
    }
    let admin = authority.user(ADMIN, &[], DAY * days)?;
    authority.save_issued(&admin, &out.join(ADMIN))?;
    authority.save(&folder)?;
    let shown = out.display();
    print::text(format_args!(
        "{shown}/node-ID     copy each to its node, and name it there as certificates_dir\n\
         {shown}/admin       is your own login: name it as --certificates-dir\n\
         {shown}/authority   makes more certificates; keep it where no node is\n"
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
