//! Faults in a node's own kernel: a limited sending rate, and reset connections.

use std::fmt::Write as _;

use anyhow::{Context as _, Result};

use super::Peer;
use super::names::Names;
use crate::command;

/// The table of packet filters in a node's namespace.
const TABLE: &str = "inet resets";

/// Runs a tool in the namespace of a node.
pub(super) fn inside(names: &Names, node: u64, tool: &[&str], input: &str) -> Result<String> {
    let namespace = format!("--net={}", names.namespace_path(node).display());
    let arguments = [&[namespace.as_str(), "--"], tool].concat();
    command::feed("nsenter", &arguments, input)
}

fn address(names: &Names, peer: Peer) -> String {
    match peer {
        Peer::Node(node) => names.node_address(node),
        Peer::Clients => names.clients_address(),
    }
}

/// Limits the total rate at which a node sends to these peers to `kbit_per_s`. Excess packets wait in a queue, and are
/// dropped if it is full.
pub(super) fn cap(names: &Names, node: u64, to: &[Peer], kbit_per_s: u32) -> Result<()> {
    // Traffic to other peers has no limit.
    let mut batch = format!(
        "qdisc replace dev eth0 root handle 1: htb\n\
         class add dev eth0 parent 1: classid 1:1 htb rate {kbit_per_s}kbit burst 16k\n"
    );
    for peer in to {
        let _infallible = writeln!(
            batch,
            "filter add dev eth0 parent 1: protocol ip u32 match ip dst {} flowid 1:1",
            address(names, *peer)
        );
    }
    inside(names, node, &["tc", "-batch", "-"], &batch).map(drop)
}

/// Ends [`cap`], and returns how often a packet had to wait.
pub(super) fn uncap(names: &Names, node: u64) -> Result<u64> {
    let classes = inside(names, node, &["tc", "-s", "class", "show", "dev", "eth0"], "")?;
    let Some((_, waited)) = classes.split_once("overlimits ") else {
        return Ok(0);
    };
    inside(names, node, &["tc", "qdisc", "del", "dev", "eth0", "root"], "")?;
    let waited = waited
        .split_whitespace()
        .next()
        .and_then(|number| number.parse().ok());
    waited.context("tc says nothing of what had to wait")
}

/// Answers each packet that a node sends to these peers with a TCP reset. The node learns at once that its connections
/// are gone. A peer learns it when it next uses them.
pub(super) fn reset(names: &Names, node: u64, to: &[Peer]) -> Result<()> {
    let addresses: Vec<String> = to.iter().map(|peer| address(names, *peer)).collect();
    let rules = format!(
        "table {TABLE} {{\n\
         chain outgoing {{\n\
         type filter hook output priority 0\n\
         ip daddr {{ {} }} meta l4proto tcp counter reject with tcp reset\n\
         }}\n\
         }}\n",
        addresses.join(", ")
    );
    inside(names, node, &["nft", "-f", "-"], &rules).map(drop)
}

/// Ends [`reset`], and returns how many packets were answered with a reset.
pub(super) fn connect(names: &Names, node: u64) -> Result<u64> {
    // The table is created first, because nft refuses to list or delete one that doesn't exist.
    inside(names, node, &["nft", "add", "table", TABLE], "")?;
    let table = inside(names, node, &["nft", "list", "table", TABLE], "")?;
    inside(names, node, &["nft", "delete", "table", TABLE], "")?;
    let packets = table.split_once("counter packets ").map(|(_, rest)| rest);
    let packets = packets.and_then(|rest| rest.split_whitespace().next()?.parse().ok());
    Ok(packets.unwrap_or(0))
}
