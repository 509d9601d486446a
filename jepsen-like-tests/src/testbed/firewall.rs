//! Packet filters in a node's own kernel that refuse connections to a port, or drop large packets.

use anyhow::Result;

use super::names::Names;
use super::sending::inside;
use super::{GRPC_PORT, Refusal};

const TABLE: &str = "inet firewall";
const REJECT: &str = "reject with tcp reset";

fn filter(names: &Names, node: u64, hook: &str, packets: &str, verdict: &str) -> Result<()> {
    let rules = format!(
        "table {TABLE} {{\n\
         chain on_{hook} {{\n\
         type filter hook {hook} priority 0\n\
         {packets} {verdict}\n\
         }}\n\
         }}\n"
    );
    inside(names, node, &["nft", "-f", "-"], &rules).map(drop)
}

/// Closes the gRPC port of node `to` for node `from`. Connections that `to` has opened use other ports, so they keep
/// working.
pub(super) fn refuse_peer(names: &Names, from: u64, to: u64, refusal: Refusal) -> Result<()> {
    let flags = match refusal {
        Refusal::Dials => "tcp flags & (syn | ack) == syn",
        Refusal::DialsAndConnections => "",
    };
    let source = names.node_address(from);
    let packets = format!("ip saddr {source} tcp dport {GRPC_PORT} {flags}");
    filter(names, to, "input", &packets, REJECT)
}

/// Closes a port of the orchestrator (the test's process) for one node, and resets the node's connections to that port.
pub(super) fn refuse_server(names: &Names, node: u64, port: u16) -> Result<()> {
    let packets = format!("ip daddr {} tcp dport {port}", names.clients_address());
    filter(names, node, "output", &packets, REJECT)
}

/// Drops the large packets from node `from` to node `to`, without the ICMP message that would tell the sender.
pub(super) fn drop_large(names: &Names, from: u64, to: u64) -> Result<()> {
    let packets = format!("ip saddr {} meta length > 1400", names.node_address(from));
    filter(names, to, "input", &packets, "drop")
}

/// Removes all filters that this module has added to a node.
pub(super) fn open(names: &Names, node: u64) -> Result<()> {
    // The table is added first, because nft refuses to delete a table that doesn't exist.
    let script = format!("add table {TABLE}\ndelete table {TABLE}\n");
    inside(names, node, &["nft", "-f", "-"], &script).map(drop)
}
