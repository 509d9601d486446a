//! The commands of `quorate cluster` that drain, remove and change nodes, and that move replicas.

mod can_stop;
mod describe;
mod hooks;
mod kinds;
mod progress;
mod resize;
mod scrub;
mod settings;
mod wait;

pub(crate) use self::describe::{show_bytes, show_seconds};
pub use self::hooks::{HookCommand, ID_STEP, MAX_PODS, pod_of, read_replicas, write_admin_certificate};
pub(crate) use self::kinds::RecordKind;

use std::time::Duration;

use anyhow::ensure;
use clap::{Args, Subcommand};
use quorate_client::{Client, MembershipStatus, PlanMovesRequest, SetSettingsRequest, StatusResponse};
use quorate_config::duration;
use serde_json::Value;

use crate::connect::{ConnectArgs, needs_newer_node, parse_duration};
use crate::print::{self, counted};
use describe::name_nodes;
use progress::Goal;
use settings::{Assignment, Changes};

/// From this format level on, the membership of a cluster can change.
pub(crate) const MEMBERS_LEVEL: u32 = 6;

#[derive(Debug, Subcommand)]
pub(crate) enum MembershipCommand {
    /// Check whether nodes can be stopped now. Fails if they can't, or if that is unknown.
    ///
    /// Every group must keep a majority of voters that respond and are up to date. The command names the groups that
    /// wouldn't. It reserves nothing, so don't let two scripts stop nodes at once.
    CanStop(can_stop::CanStopArgs),
    /// Move all replicas off nodes, which stay members.
    ///
    /// Nothing changes if a replica has nowhere to go. If you interrupt the command, the cluster continues.
    Drain(DrainArgs),
    /// Let drained nodes hold replicas again, or cancel a drain or a removal.
    Undrain {
        /// The ids of the nodes.
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<u64>,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Drain nodes, and then remove them from the cluster for good.
    ///
    /// A node that is down can be removed too. A removed node exits, and can't rejoin with its data. If you interrupt
    /// the command, the cluster continues.
    Remove(DrainArgs),
    /// Shrink the cluster to a number of nodes, by removing drained ones and then those with the highest ids.
    ///
    /// An unfinished removal of one of the remaining nodes is cancelled. To add nodes, use `quorate cluster invite`.
    Resize {
        /// The number of nodes that remain.
        #[arg(value_parser = clap::value_parser!(u16).range(1..))]
        size: u16,
        /// Show the moves, and change nothing.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Announce that a node will be down, so that its replicas aren't rebuilt elsewhere.
    Maintenance {
        /// The id of the node.
        node: u64,
        /// The length of the window from now, at most 30d.
        #[arg(long = "duration", alias = "for", value_parser = parse_duration, value_name = "DURATION", required_unless_present = "cancel")]
        length: Option<Duration>,
        /// End the window now.
        #[arg(long, alias = "end", conflicts_with = "length")]
        cancel: bool,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Change the replication factor, healing, balancing and the number of record groups, or the zone and weight of a node.
    #[command(long_about = settings::help())]
    Set {
        /// The new values.
        #[arg(required = true, value_parser = settings::parse, value_name = "KEY=VALUE")]
        values: Vec<Assignment>,
        /// The node to change. The values override its configuration.
        #[arg(long, value_name = "NODE")]
        node: Option<u64>,
        /// Lower the replication factor without asking.
        #[arg(long, short)]
        yes: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Even out replicas and leaders by the weights of the nodes.
    ///
    /// This also turns the setting rebalance on. If you interrupt the command, the cluster continues.
    Rebalance {
        /// Show the moves, and change nothing.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Verify the checksums of all replicas now, and repair damaged replicas from intact ones.
    ///
    /// The command fails if damage remains, or if a node is down. If you interrupt it, the cluster continues.
    #[command(mut_arg("no_wait", |flag| flag.help("Return as soon as the scrub has started, without waiting for its result")))]
    Scrub(WaitArgs),
}

#[derive(Debug, Args)]
pub(crate) struct DrainArgs {
    /// The ids of the nodes.
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<u64>,
    /// Show the moves, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

/// The flags of the commands that move replicas.
#[derive(Debug, Args)]
pub(crate) struct WaitArgs {
    /// Return as soon as the change is stored, without waiting for the moves.
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// A client that knows all members, so that it keeps working after the node that it first connected to is removed.
struct Session {
    client: Client,
    /// The status before any change.
    before: MembershipStatus,
    waits: bool,
}

impl Session {
    async fn open(args: &WaitArgs) -> anyhow::Result<Session> {
        let first = args.connect.client().await?;
        let before = first.membership().await;
        let before = before.map_err(|error| needs_newer_node(error, "change nodes"))?;
        let mut endpoints: Vec<String> = first.endpoints().map(str::to_owned).collect();
        for member in before.members.iter().filter(|member| member.up) {
            if !endpoints.contains(&member.grpc) {
                endpoints.push(member.grpc.clone());
            }
        }
        Ok(Session {
            client: args.connect.client_for_all(endpoints)?,
            before,
            waits: !args.no_wait,
        })
    }

    /// Prints the moves that a change would cause.
    async fn show_plan(&self, change: PlanMovesRequest) -> anyhow::Result<()> {
        print::text(describe::plan(&self.client.plan_moves(&change).await?))
    }

    /// Prints the warnings that will apply after the nodes are gone, and begins to remove the nodes. Returns the index
    /// of the change in the meta group's log.
    async fn remove(&self, nodes: &[u64]) -> anyhow::Result<u64> {
        let change = PlanMovesRequest {
            drain: nodes.to_vec(),
            ..PlanMovesRequest::default()
        };
        // Ignore a failure to plan. Either the removal below reports the same error, or the nodes are already removed,
        // which is not an error.
        if let Ok(plan) = self.client.plan_moves(&change).await {
            describe::warnings(&plan).for_each(print::note);
        }
        Ok(self.client.remove_nodes(nodes).await?)
    }

    /// Prints a note if rebalancing is off. Call this for a change that takes effect only through rebalancing.
    fn note_if_unbalanced(&self) {
        if self.before.settings.is_some_and(|settings| !settings.rebalance) {
            print::note(
                "No replica moves for this, because the setting rebalance is off. `quorate cluster rebalance` turns it on.",
            );
        }
    }

    /// Waits for the moves of the change at `meta_index`, unless the user doesn't want that.
    async fn follow(&self, goal: Goal, meta_index: u64) -> anyhow::Result<()> {
        if self.waits {
            wait::until(&self.client, &goal, meta_index).await
        } else {
            print::line("The change is stored. `quorate cluster status` shows the moves.")
        }
    }
}

/// Runs a command.
pub(crate) async fn run(command: MembershipCommand) -> anyhow::Result<()> {
    match command {
        MembershipCommand::CanStop(args) => can_stop::run(&args).await,
        MembershipCommand::Drain(args) | MembershipCommand::Remove(args) if args.dry_run => {
            let change = PlanMovesRequest {
                drain: args.nodes,
                ..PlanMovesRequest::default()
            };
            Session::open(&args.wait).await?.show_plan(change).await
        }
        MembershipCommand::Drain(DrainArgs { nodes, wait, .. }) => {
            let session = Session::open(&wait).await?;
            let meta_index = session.client.drain_nodes(&nodes).await?;
            session.follow(Goal::Drained(nodes), meta_index).await
        }
        MembershipCommand::Remove(DrainArgs { nodes, wait, .. }) => {
            let session = Session::open(&wait).await?;
            let meta_index = session.remove(&nodes).await?;
            session.follow(Goal::Removed(nodes), meta_index).await
        }
        MembershipCommand::Undrain { nodes, wait } => {
            let session = Session::open(&wait).await?;
            let meta_index = session.client.undrain_nodes(&nodes).await?;
            print::line(format_args!("Replicas may move to {} again.", name_nodes(&nodes)))?;
            session.note_if_unbalanced();
            session.follow(Goal::Settled, meta_index).await
        }
        MembershipCommand::Resize { size, dry_run, wait } => {
            resize(&Session::open(&wait).await?, size.into(), dry_run).await
        }
        MembershipCommand::Maintenance {
            node,
            length,
            connect,
            ..
        } => maintenance(&connect, node, length).await,
        MembershipCommand::Set {
            values,
            node,
            yes,
            wait,
        } => {
            let changes = Changes::new(values, node)?;
            set(&Session::open(&wait).await?, changes, yes).await
        }
        MembershipCommand::Scrub(wait) => {
            let session = Session::open(&wait).await?;
            let meta_index = session.client.start_scrub().await?;
            if session.waits {
                scrub::follow(&session.client, meta_index).await
            } else {
                print::line("The scrub has started. `quorate cluster status` shows its result.")
            }
        }
        MembershipCommand::Rebalance { dry_run, wait } => {
            rebalance(&Session::open(&wait).await?, dry_run).await
        }
    }
}

/// Removes nodes, shows the progress, and returns when they are no longer members.
pub(crate) async fn remove_and_wait(client: &Client, nodes: &[u64]) -> anyhow::Result<()> {
    let meta_index = client.remove_nodes(nodes).await?;
    wait::until(client, &Goal::Removed(nodes.to_vec()), meta_index).await
}

async fn resize(session: &Session, size: usize, dry_run: bool) -> anyhow::Result<()> {
    let change = resize::change(&session.before.members, size)?;
    if dry_run {
        return session.show_plan(change).await;
    }
    if !change.undrain.is_empty() {
        // The change takes two calls, so plan it first, and make neither call unless both can succeed.
        session.client.plan_moves(&change).await?;
        session.client.undrain_nodes(&change.undrain).await?;
        print::line(format_args!(
            "The removal of {} is cancelled.",
            name_nodes(&change.undrain)
        ))?;
    }
    if change.drain.is_empty() {
        return print::line(format_args!("The cluster has {}.", counted(size as u64, "node")));
    }
    let meta_index = session.remove(&change.drain).await?;
    print::note(format_args!("Removing {}.", name_nodes(&change.drain)));
    session.follow(Goal::Removed(change.drain), meta_index).await
}

async fn maintenance(connect: &ConnectArgs, node: u64, length: Option<Duration>) -> anyhow::Result<()> {
    let client = connect.client().await?;
    let stored = client.set_maintenance(node, length.unwrap_or_default()).await;
    stored.map_err(|error| needs_newer_node(error, "announce maintenance"))?;
    match length.map(duration::format) {
        Some(length) => print::line(format_args!(
            "For {length}, the replicas of node {node} aren't rebuilt elsewhere when it is down."
        )),
        None => print::line(format_args!("Node {node} isn't in maintenance any more.")),
    }
}

async fn set(session: &Session, changes: Changes, yes: bool) -> anyhow::Result<()> {
    let moves_replicas = changes.may_move_replicas();
    let meta_index = match changes {
        Changes::Node(change) => {
            let meta_index = session.client.set_node(&change).await?;
            session.note_if_unbalanced();
            meta_index
        }
        Changes::Cluster(mut change) => {
            let from = session.before.settings.unwrap_or_default().replication_factor;
            let lowered = change.replication_factor.filter(|to| (1..from).contains(to));
            if let Some(to) = lowered.filter(|_| !yes) {
                ensure!(settings::confirm_lowering(from, to)?, "nothing was changed");
            }
            change.allow_fewer_replicas = yes || lowered.is_some();
            let notes = settings::added_groups(&session.before, &change);
            let meta_index = session.client.set_settings(change).await?;
            notes.iter().for_each(print::note);
            meta_index
        }
    };
    if moves_replicas {
        session.follow(Goal::Settled, meta_index).await
    } else {
        print::line("The change is stored.")
    }
}

async fn rebalance(session: &Session, dry_run: bool) -> anyhow::Result<()> {
    if dry_run {
        let change = PlanMovesRequest {
            rebalance: true,
            ..PlanMovesRequest::default()
        };
        return session.show_plan(change).await;
    }
    let change = SetSettingsRequest {
        rebalance: Some(true),
        ..SetSettingsRequest::default()
    };
    let meta_index = session.client.set_settings(change).await?;
    if session
        .before
        .settings
        .is_some_and(|settings| !settings.rebalance)
    {
        print::note("The setting rebalance was off, and is on now.");
    }
    session.follow(Goal::Settled, meta_index).await
}

/// The part of `quorate cluster status` about node states and moves. It is empty until an upgrade is finalized.
pub(crate) struct MembershipSection(Option<MembershipStatus>);

impl MembershipSection {
    /// Fetches the membership of the cluster that has responded with `status`. A failure is only a warning, because the
    /// rest of the status is needed most when the cluster is unhealthy.
    pub(crate) async fn fetch(client: &Client, status: &StatusResponse) -> MembershipSection {
        if status.format_level < MEMBERS_LEVEL {
            return MembershipSection(None);
        }
        let found = client.membership().await.inspect_err(|error| {
            print::note(format_args!(
                "warning: the states of nodes and the moves are unknown: {error}"
            ));
        });
        MembershipSection(found.ok())
    }

    /// Formats the section. `up_nodes` are shown as running, even if the responding node can't connect to them and so
    /// considers them down.
    pub(crate) fn text(&self, up_nodes: &[u64]) -> String {
        let Some(mut status) = self.0.clone() else {
            return String::new();
        };
        describe::count_as_up(&mut status, up_nodes);
        describe::status(&status)
    }

    /// Adds the field `membership` to the JSON of the status.
    pub(crate) fn add_to(&self, mut status: Value) -> Value {
        status["membership"] = serde_json::json!(self.0);
        status
    }
}
