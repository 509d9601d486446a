//! The commands that the Helm chart runs before and after it changes its StatefulSet.
//!
//! Nodes are drained before their pods go, and removed only afterwards. So an upgrade that is given up has changed nothing
//! for good, and no pod sees its own removal and joins again.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use clap::{Args, Subcommand};
use quorate_access::{ADMIN, Authority};
use quorate_client::member::State;
use quorate_client::{Client, Member, MembershipStatus, SetSettingsRequest};

use super::describe::name_nodes;
use super::progress::Goal;
use super::wait;
use crate::connect::{ConnectArgs, parse_duration};
use crate::print;

/// The pods of a StatefulSet count from 1 to this. It is the most nodes of a cluster.
pub const MAX_PODS: u64 = 256;
/// Ids are never used again, so a pod whose node was removed adds this to its id.
pub const ID_STEP: u64 = 1_000;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The number of the pod that runs a node.
pub fn pod_of(node: u64) -> u64 {
    node % ID_STEP
}

/// Reads the file in which the chart keeps the number of pods. It is no argument, because changing one restarts all pods.
pub fn read_replicas(file: &Path) -> anyhow::Result<u64> {
    let text = std::fs::read_to_string(file).with_context(|| format!("can't read {}", file.display()))?;
    let replicas = text
        .trim()
        .parse()
        .ok()
        .filter(|count| (1..=MAX_PODS).contains(count));
    replicas.with_context(|| format!("{}: expected a number from 1 to {MAX_PODS}", file.display()))
}

/// Issues the administrator's certificate into `folder`.
pub fn write_admin_certificate(authority: &mut Authority, folder: &Path) -> anyhow::Result<()> {
    let issued = authority.user(ADMIN, &[], Authority::JOINED_LIFETIME)?;
    authority.save_issued(&issued, folder)
}

/// A step of a hook.
#[derive(Debug, Subcommand)]
pub enum HookCommand {
    /// Issue the administrator's certificate, for the other steps of a hook.
    Login {
        /// A directory with the certificate and key of the cluster's authority (tls.crt, tls.key).
        #[arg(long, value_name = "DIR")]
        authority: PathBuf,
        /// The directory to write the certificate to.
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
    },
    /// Before a change: drain the nodes whose pods will go, and check that the others can be restarted.
    Prepare(PrepareArgs),
    /// After a change: remove the nodes whose pods are gone, and undrain the others.
    Settle(HookArgs),
}

/// Flags of the steps that talk to the cluster.
#[derive(Debug, Args)]
pub struct HookArgs {
    /// The number of pods after the change.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=MAX_PODS))]
    replicas: u64,
    /// How long to wait for nodes to start or stop. It doesn't limit a drain.
    #[arg(long, default_value = "2m", value_parser = parse_duration, value_name = "DURATION")]
    wait: Duration,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Flags of `quorate stateful-set prepare`.
#[derive(Debug, Args)]
pub struct PrepareArgs {
    /// A file with the number of pods before the change. If it doesn't exist, there are none.
    #[arg(long, value_name = "FILE")]
    replicas_file: PathBuf,
    /// Go on even if nodes are down, so that a restart may take the majority.
    #[arg(long)]
    allow_down: bool,
    #[command(flatten)]
    hook: HookArgs,
}

impl HookCommand {
    /// Runs the step.
    pub async fn run(self) -> anyhow::Result<()> {
        match self {
            HookCommand::Login { authority, out } => {
                write_admin_certificate(&mut Authority::open_foreign(&authority)?, &out)
            }
            HookCommand::Prepare(args) => prepare(&args).await,
            HookCommand::Settle(args) => settle(&args).await,
        }
    }
}

async fn connect(args: &HookArgs) -> anyhow::Result<(Client, MembershipStatus)> {
    let client = args.connect.client().await?;
    let status = client.membership().await?;
    Ok((client, status))
}

fn ids(members: &[Member], is_chosen: impl Fn(&Member) -> bool) -> Vec<u64> {
    let chosen = members.iter().filter(|member| is_chosen(member));
    chosen.map(|member| member.id).collect()
}

async fn prepare(args: &PrepareArgs) -> anyhow::Result<()> {
    if !args.replicas_file.exists() {
        return print::line("There are no pods yet.");
    }
    let (before, replicas) = (read_replicas(&args.replicas_file)?, args.hook.replicas);
    let (client, status) = match connect(&args.hook).await {
        Ok(connected) => connected,
        // The change may be the one that mends the cluster.
        Err(error) if before <= replicas => {
            return print::line(format_args!(
                "No pod goes, so the change goes on without the cluster: {error:#}"
            ));
        }
        Err(error) => {
            return Err(
                error.context("no node can be drained; keep replicas as it is until the cluster works")
            );
        }
    };
    if !args.allow_down {
        let down = await_none(&client, args.hook.wait, |members| in_the_way(members, replicas)).await?;
        ensure!(
            down.is_empty(),
            "restarting a pod could take the majority, because of {}: down for {:?}. Bring the pods back, or set the value \
             upgrade.allowDown",
            name_nodes(&down),
            args.hook.wait
        );
    }
    let leaving = ids(&status.members, |member| pod_of(member.id) > replicas);
    if leaving.is_empty() {
        return print::line("No node has to be drained.");
    }
    print::note(format_args!("Draining {}.", name_nodes(&leaving)));
    let meta_index = client.drain_nodes(&leaving).await?;
    wait::until(&client, &Goal::Drained(leaving), meta_index).await
}

/// The nodes that are down, and that a rolling update wouldn't wait for: it begins with the last pod, and looks only at
/// the pods that it has passed. If the majority is gone already, nothing is left to protect.
fn in_the_way(members: &[Member], replicas: u64) -> Vec<u64> {
    let holding = ids(members, |member| member.state() != State::Drained);
    let down = ids(members, |member| !member.up && holding.contains(&member.id));
    if down.len() * 2 >= holding.len() {
        return Vec::new();
    }
    let last = holding.iter().map(|node| pod_of(*node)).max().unwrap_or_default();
    down.into_iter()
        .filter(|node| pod_of(*node) < last.min(replicas))
        .collect()
}

async fn settle(args: &HookArgs) -> anyhow::Result<()> {
    let (client, status) = await_cluster(args).await;
    let goes = |member: &Member| pod_of(member.id) > args.replicas;
    let drained = ids(&status.members, |member| {
        !goes(member) && matches!(member.state(), State::Draining | State::Drained)
    });
    if !drained.is_empty() {
        client.undrain_nodes(&drained).await?;
        print::line(format_args!(
            "Replicas may move to {} again.",
            name_nodes(&drained)
        ))?;
    }
    let running = await_none(&client, args.wait, |members| {
        ids(members, |member| goes(member) && member.up)
    })
    .await?;
    if !running.is_empty() {
        bail!(
            "can't remove {}: still up after {:?}. Check that the StatefulSet has {} replicas, and upgrade again",
            name_nodes(&running),
            args.wait,
            args.replicas
        );
    }
    let gone = ids(&client.membership().await?.members, goes);
    if !gone.is_empty() {
        super::remove_and_wait(&client, &gone).await?;
    }
    // The founder placed the shards before it knew the zones of the others, and they stay so unless somebody asks.
    if status.settings.is_some_and(|settings| settings.rebalance) {
        let change = SetSettingsRequest {
            rebalance: Some(true),
            ..SetSettingsRequest::default()
        };
        client.set_settings(change).await?;
    }
    print::line(format_args!("The cluster is set up for {} pods.", args.replicas))
}

/// Waits without a limit, because volumes and images can take any time. The hook's Job has a deadline.
async fn await_cluster(args: &HookArgs) -> (Client, MembershipStatus) {
    let mut said = String::new();
    loop {
        let reason = match connect(args).await {
            Ok(connected) => return connected,
            Err(error) => format!("{error:#}"),
        };
        if reason != said {
            print::note(format_args!("Waiting for the cluster: {reason}"));
            said = reason;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Waits until `find` finds no member. Returns those that it still finds after `limit`.
async fn await_none(
    client: &Client,
    limit: Duration,
    find: impl Fn(&[Member]) -> Vec<u64>,
) -> anyhow::Result<Vec<u64>> {
    let began = Instant::now();
    loop {
        let found = find(&client.membership().await?.members);
        if found.is_empty() || began.elapsed() >= limit {
            return Ok(found);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_is_down_stops_an_update_unless_the_update_waits_for_it() {
        for (nodes, down, replicas, expected) in [
            (&[1, 2, 3][..], &[][..], 3, &[][..]),
            (&[1, 2, 3], &[1], 3, &[1]),
            (&[1, 2, 3], &[3], 3, &[]),
            (&[1, 2, 3], &[3], 5, &[]),
            (&[1, 2, 3], &[1, 2], 3, &[]),
            (&[1, 2, 3, 5, 1004], &[1004], 5, &[1004]),
            (&[1, 2, 3, 5, 1004], &[1004], 3, &[]),
        ] {
            let member = |&id: &u64| Member {
                id,
                state: State::Active.into(),
                up: !down.contains(&id),
                ..Member::default()
            };
            let members: Vec<Member> = nodes.iter().map(member).collect();
            assert_eq!(in_the_way(&members, replicas), expected, "{down:?} of {nodes:?}");
        }
    }
}
