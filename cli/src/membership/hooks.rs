//! The commands that the Helm chart runs before and after it changes its StatefulSet.
//!
//! Nodes are drained before their pods are deleted, and removed from the cluster only afterwards. So an abandoned
//! upgrade has made no permanent change, and no pod sees its own removal and joins again.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use clap::{Args, Subcommand};
use futures_util::future::join_all;
use quorate_access::{ADMIN, Authority};
use quorate_client::member::State;
use quorate_client::{Client, Member, MembershipStatus, SetSettingsRequest};
use quorate_proto::with_causes;

use super::describe::name_nodes;
use super::progress::Goal;
use super::wait;
use crate::connect::{ConnectArgs, parse_duration};
use crate::{poll, print};

/// The highest pod number of a StatefulSet, counting from 1. This is also the maximum number of nodes of a cluster.
pub const MAX_PODS: u64 = 256;
/// The amount by which a pod increases its node id after its node was removed, because node ids are never reused.
pub const ID_STEP: u64 = 1_000;
/// How long nodes must stay ready. This exceeds the chart's `preStop`, during which a deleted pod still reports that it
/// is ready.
const STEADY_FOR: Duration = Duration::from_secs(5);
const READY_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the number of the pod that runs a node.
pub fn pod_of(node: u64) -> u64 {
    node % ID_STEP
}

/// Reads the file in which the chart keeps the number of pods. The number is not passed as an argument, because
/// changing an argument restarts all pods.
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
    /// Continue even if nodes aren't ready. A restart may then cost a group its quorum.
    #[arg(long)]
    allow_down: bool,
    /// The value of upgrade.allowDown that would let this change pass. It is not given for a rollback.
    #[arg(long, value_name = "NAME")]
    change: Option<String>,
    #[command(flatten)]
    hook: HookArgs,
}

impl HookCommand {
    /// Runs the step.
    pub async fn run(self) -> anyhow::Result<()> {
        match self {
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
    let before = read_replicas(&args.replicas_file)?;
    let replicas = args.hook.replicas;
    match connect(&args.hook).await {
        Ok((client, status)) => drain(&client, &status.members, replicas).await?,
        Err(error) if before > replicas => {
            return Err(
                error.context("no node can be drained; keep replicas as it is until the cluster works")
            );
        }
        Err(error) => print::note(format_args!(
            "The cluster doesn't respond: {}",
            with_causes(error.as_ref())
        )),
    }
    if args.allow_down {
        return Ok(());
    }
    // Check readiness last, because a drain can take hours, and nodes may fail meanwhile.
    let advice = match &args.change {
        Some(change) => format!("To go on anyway, set upgrade.allowDown={change}"),
        None => {
            "To go on anyway, see \"Repair pods that can't start\" in docs/operate/kubernetes.md".to_owned()
        }
    };
    let check = async || check_ready(&args.hook).await;
    if let Err(error) = poll::until_steady(STEADY_FOR, args.hook.wait, check).await {
        bail!(
            "restarting a pod could take the majority: {}\n{advice}.",
            with_causes(error.as_ref())
        );
    }
    print::line("The pods can be restarted.")
}

async fn drain(client: &Client, members: &[Member], replicas: u64) -> anyhow::Result<()> {
    let leaving = ids(members, |member| pod_of(member.id) > replicas);
    if leaving.is_empty() {
        return print::line("No node has to be drained.");
    }
    print::note(format_args!("Draining {}.", name_nodes(&leaving)));
    let meta_index = client.drain_nodes(&leaving).await?;
    wait::until(client, &Goal::Drained(leaving), meta_index).await
}

/// Returns the nodes that a rolling update wouldn't wait for. The update begins with the last pod, and waits only for
/// the pods that it has already restarted.
fn unguarded(members: &[Member], replicas: u64) -> Vec<&Member> {
    let holding = members.iter().filter(|member| member.state() != State::Drained);
    let last = holding.clone().map(|member| pod_of(member.id)).max();
    let last = last.unwrap_or_default().min(replicas);
    holding.filter(|member| pod_of(member.id) < last).collect()
}

/// Fails unless all `unguarded` nodes are ready. Each node is asked directly, because a node can be up and still unable
/// to vote while it copies its data. A cluster that doesn't respond fails the check too, because it may be working and
/// only be unreachable for the hook. `CheckStop` can't be used, because the nodes may still run 0.6.0.
async fn check_ready(args: &HookArgs) -> anyhow::Result<()> {
    let (_, status) = connect(args).await?;
    let checks = unguarded(&status.members, args.replicas)
        .into_iter()
        .map(async |member| {
            let client = args.connect.client_for_all(vec![member.grpc.clone()])?;
            let is_ready = client.with_timeout(READY_TIMEOUT).is_ready().await;
            let is_ready = is_ready.with_context(|| format!("node {} doesn't respond", member.id))?;
            ensure!(is_ready, "node {} isn't ready; its log says why", member.id);
            anyhow::Ok(())
        });
    join_all(checks).await.into_iter().collect()
}

async fn settle(args: &HookArgs) -> anyhow::Result<()> {
    let (client, status) = await_cluster(args).await?;
    ensure_drained(&status.members, args.replicas)?;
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
    let have_stopped = async || match client.membership().await {
        Ok(status) if status.members.iter().any(|member| goes(member) && member.up) => Err(status),
        other => Ok(other),
    };
    let members = poll::until(args.wait, have_stopped)
        .await
        .unwrap_or_else(Ok)?
        .members;
    let running = ids(&members, |member| goes(member) && member.up);
    if !running.is_empty() {
        bail!(
            "can't remove {}: still up after {:?}. Check that the StatefulSet has {} replicas, and upgrade again",
            name_nodes(&running),
            args.wait,
            args.replicas
        );
    }
    ensure_drained(&members, args.replicas)?;
    let gone = ids(&members, goes);
    if !gone.is_empty() {
        super::remove_and_wait(&client, &gone).await?;
    }
    // Request a rebalance by setting `rebalance` again. The first node placed the shards before it knew the zones of
    // the other nodes, and the shards don't move without a request.
    if status.settings.is_some_and(|settings| settings.rebalance) {
        let change = SetSettingsRequest {
            rebalance: Some(true),
            ..SetSettingsRequest::default()
        };
        client.set_settings(change).await?;
    }
    print::line(format_args!("The cluster is set up for {} pods.", args.replicas))
}

/// Fails if a node beyond the first `replicas` pods is still active. Such a node loses its pod without a drain, which
/// can happen if the chart is installed over existing volumes, or changed without hooks.
fn ensure_drained(members: &[Member], replicas: u64) -> anyhow::Result<()> {
    let active = ids(members, |member| {
        pod_of(member.id) > replicas && member.state() == State::Active
    });
    if let Some(last) = active.iter().map(|node| pod_of(*node)).max() {
        bail!(
            "{replicas} pods leave out {}, without a drain. Upgrade with replicas={last}, and scale down afterwards",
            name_nodes(&active)
        );
    }
    Ok(())
}

/// Waits for the cluster to respond. There is no time limit, because volumes and images can take arbitrarily long. The
/// hook's Job has its own deadline.
async fn await_cluster(args: &HookArgs) -> anyhow::Result<(Client, MembershipStatus)> {
    let mut shown = String::new();
    let attempt = async || {
        connect(args).await.inspect_err(|error| {
            let reason = with_causes(error.as_ref());
            if reason != shown {
                print::note(format_args!(
                    "Waiting for the cluster: {reason}\nIf pods can't start, upgrade with corrected values, and then delete \
                     those pods: Kubernetes replaces only the last one."
                ));
                shown = reason;
            }
        })
    };
    poll::until(Duration::MAX, attempt).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(nodes: &[u64], drained: &[u64]) -> Vec<Member> {
        let member = |&id: &u64| Member {
            id,
            state: if drained.contains(&id) {
                State::Drained.into()
            } else {
                State::Active.into()
            },
            ..Member::default()
        };
        nodes.iter().map(member).collect()
    }

    #[test]
    fn all_nodes_must_be_ready_that_an_update_does_not_wait_for() {
        for (nodes, drained, replicas, expected) in [
            (&[1, 2, 3][..], &[][..], 3, &[1, 2][..]),
            (&[1, 2, 3], &[], 5, &[1, 2]),
            (&[1, 2, 3, 5, 1004], &[], 5, &[1, 2, 3, 1004]),
            (&[1, 2, 3, 5, 1004], &[5, 1004], 3, &[1, 2]),
            (&[1, 2, 3, 4], &[1], 4, &[2, 3]),
        ] {
            let members = members(nodes, drained);
            let found = unguarded(&members, replicas);
            let found: Vec<u64> = found.iter().map(|member| member.id).collect();
            assert_eq!(found, expected, "{nodes:?} in {replicas} pods");
        }
    }

    #[test]
    fn only_drained_nodes_are_removed() {
        let nodes = [1, 2, 3, 5, 1004];
        ensure_drained(&members(&nodes, &[]), 5).unwrap();
        ensure_drained(&members(&nodes, &[5, 1004]), 3).unwrap();
        let error = ensure_drained(&members(&nodes, &[]), 3).unwrap_err().to_string();
        assert!(
            error.contains("nodes 5, 1004") && error.contains("replicas=5"),
            "{error}"
        );
    }
}
