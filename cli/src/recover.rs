//! `quorate cluster recover`: revives a cluster from its survivors.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use clap::Args;
use quorate_backup_store::Choice;
use quorate_client::{Client, PlanRecoveryRequest, RecoveredGroup, RecoveryPlan, StatusResponse};

use crate::backup::store::parse_choice;
use crate::connect::{ConnectArgs, needs_newer_node};
use crate::table::table;
use crate::time::show_time;
use crate::{print, prompt};

const POLL: Duration = Duration::from_millis(500);
/// How long the command waits for the restarted nodes. They may have to download shards.
const RESTART_TIMEOUT: Duration = Duration::from_secs(120);
/// The timeout for planning a recovery. It is long, because the node may have to read terabytes.
const PLAN_TIMEOUT: Duration = Duration::from_secs(12 * 3_600);

/// Flags of `quorate cluster recover`.
#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    /// The ids of the nodes that are permanently lost, separated by commas. All other nodes must be running. Leave this
    /// out if no node is lost, but some nodes can't open their replicas.
    #[arg(long, value_delimiter = ',', value_name = "NODES")]
    lost: Vec<u64>,
    /// Only show what may be missing afterwards.
    #[arg(long)]
    dry_run: bool,
    /// Let groups without a surviving replica begin empty, instead of restoring them from the newest backup.
    #[arg(long)]
    no_backup: bool,
    /// Restore the groups without a surviving replica from the backup with this name, or from the last one that was
    /// finished by this time.
    #[arg(long, value_parser = parse_choice, allow_hyphen_values = true, conflicts_with = "no_backup", value_name = "TIME")]
    at: Option<Choice>,
    /// Don't ask for confirmation.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(crate) async fn run(args: RecoverArgs) -> anyhow::Result<()> {
    let client = args.connect.client().await?;
    let first = client
        .survey()
        .await
        .map_err(|error| needs_newer_node(error, "recover a cluster"))?;
    ensure!(
        !args.lost.contains(&first.node),
        "node {} still answers, so it isn't lost",
        first.node
    );
    let mut survivors = BTreeMap::new();
    let mut surveys = Vec::new();
    let mut origins = BTreeMap::new();
    for (node, address) in first
        .members
        .into_iter()
        .filter(|(node, _)| !args.lost.contains(node))
    {
        let unreachable = || format!("node {node} doesn't respond; start it, or add it to --lost");
        let survivor = args
            .connect
            .client_for(address.clone())
            .await
            .with_context(unreachable)?;
        let survey = survivor.survey().await;
        let survey = survey.with_context(|| format!("can't ask node {node}, which --lost doesn't name"))?;
        ensure!(
            survey.node == node,
            "node {} responds at {address}, the address of node {node}",
            survey.node
        );
        surveys.push(survey.survey);
        origins.insert(node, survey.origin);
        survivors.insert(node, survivor);
    }
    let request = PlanRecoveryRequest {
        lost: args.lost.clone(),
        surveys,
        without_backup: args.no_backup,
        backup: args.at.unwrap_or_default().as_argument(),
    };
    print::note("Planning. For groups without a survivor, this reads their whole backup.");
    let patient = client.with_timeout(PLAN_TIMEOUT.max(args.connect.timeout()));
    let plan = patient.plan_recovery(&request).await?;
    print::line(describe(&plan, &args.lost))?;
    for warning in &plan.warnings {
        print::line(format_args!("WARNING: {warning}."))?;
    }
    if args.dry_run {
        return print::line("This was a dry run, so nothing was changed.");
    }
    if !args.yes && !plan.has_begun {
        prompt::confirm_change("Recover? It can't be undone.")?;
    }
    for node in &plan.nodes {
        let failed = || format!("node {node} has not taken the plan; run the same command again");
        survivors
            .get(node)
            .with_context(failed)?
            .apply_recovery(&plan.plan)
            .await
            .with_context(failed)?;
        print::note(format_args!("Node {node} has stored the plan, and restarts."));
    }
    if args.lost.is_empty() {
        await_groups(&plan, &survivors, &origins).await?;
    }
    await_leaders(&client, &args.lost).await?;
    print::line(
        "If the cluster has backups, the last one before this recovery is held until `quorate backup release BACKUP`.",
    )?;
    if args.lost.is_empty() {
        return print::line(
            "The groups work again. `quorate cluster status` shows how their other replicas are rebuilt. Make a backup.",
        );
    }
    print::line(
        "The cluster works again. Its groups may have only one replica: make a backup, and add nodes with \
         `quorate cluster invite`. Disable the service on the lost nodes, and keep their disks if they may have writes that the survivors lack. With their old \
         peers, empty nodes would bootstrap a new cluster.",
    )
}

fn describe(plan: &RecoveryPlan, lost: &[u64]) -> String {
    if plan.has_begun && plan.nodes.is_empty() {
        return "An earlier recovery has removed these nodes, and all survivors have its plan.".into();
    }
    if plan.has_begun {
        return "An earlier recovery was interrupted. The remaining nodes get its plan.".into();
    }
    let mut rows = table(["group", "continues from", "may lack"], &[]);
    for group in &plan.groups {
        rows.add_row([group.name.clone(), source(group), lack(group)]);
    }
    let loss = match lost {
        [] => {
            "Their other replicas are erased. What only those had is gone, even if it was acknowledged. Every node restarts."
        }
        _ => {
            "What only the lost nodes had is gone, even if it was acknowledged. Those nodes are removed, and can't come back."
        }
    };
    format!("These groups have lost their majority:\n{rows}\n{loss}")
}

fn source(group: &RecoveredGroup) -> String {
    match (group.node, group.backup.as_str()) {
        (Some(node), _) => format!("node {node}"),
        (None, "") => "nothing".into(),
        (None, backup) => format!("backup {backup}"),
    }
}

fn lack(group: &RecoveredGroup) -> String {
    match (group.complete_until_ms, group.node) {
        (Some(time_ms), _) => format!("writes and deletions after {}", show_time(time_ms, true)),
        (None, Some(_)) => "the changes that this node had not received".into(),
        (None, None) => "ALL ITS DATA: no replica has survived, and no backup is used".into(),
    }
}

async fn await_leaders(client: &Client, lost: &[u64]) -> anyhow::Result<()> {
    let works = |status: StatusResponse| {
        status
            .nodes
            .iter()
            .all(|node| node.reachable && !lost.contains(&node.id))
            && status
                .groups
                .iter()
                .all(|group| group.leader_node.is_some_and(|node| !lost.contains(&node)))
    };
    wait(async || client.status().await.is_ok_and(works)).await
}

/// Waits until the nodes have restarted, and until the plan's groups have leaders. A node has restarted when its origin
/// differs from the one in `origins`. The plain cluster status can't be used: it lists no record groups, so it would
/// show neither event if no node was lost.
async fn await_groups(
    plan: &RecoveryPlan,
    survivors: &BTreeMap<u64, Client>,
    origins: &BTreeMap<u64, String>,
) -> anyhow::Result<()> {
    wait(async || {
        let mut led = BTreeSet::new();
        for (node, client) in survivors {
            let (Ok(survey), Ok(members)) = (client.survey().await, client.membership().await) else {
                return false;
            };
            if plan.nodes.contains(node) && origins.get(node) == Some(&survey.origin) {
                return false;
            }
            // Combine the reports of all nodes, because a node may not know the leader of a group of which it has no
            // replica.
            let groups = members.groups.iter();
            led.extend(groups.filter_map(|group| group.leader_node.map(|_| group.group)));
        }
        plan.groups.iter().all(|group| led.contains(&group.group))
    })
    .await
}

/// Polls until `works` returns true, and fails after `RESTART_TIMEOUT`. The nodes are restarting, so `works` has to
/// expect errors.
async fn wait(works: impl AsyncFn() -> bool) -> anyhow::Result<()> {
    let deadline = Instant::now() + RESTART_TIMEOUT;
    loop {
        tokio::time::sleep(POLL).await;
        if works().await {
            return Ok(());
        }
        ensure!(
            Instant::now() < deadline,
            "all survivors have the plan, but not every group has a leader yet; /-/ready of each node says what it waits for"
        );
    }
}
