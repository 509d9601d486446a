//! Sets up the network interfaces of the nodes and of the orchestrator, for both a bridge and a switch.

use anyhow::Result;

use super::names::Names;
use crate::command;

/// Sets up `eth0`, the end of a node's link inside its namespace. The neighbour entries are static, so that a cut is
/// silent. With ARP, the kernel would notice the cut and report it to the node.
pub(super) fn set_up_inner_end(names: &Names, node: u64, nodes: &[u64]) -> Result<()> {
    let mut batch = format!(
        "link set lo up\nlink set eth0 addrgenmode none\naddr add {}/24 dev eth0\nlink set eth0 up\n",
        names.node_address(node)
    );
    for peer in nodes.iter().filter(|peer| **peer != node) {
        batch.push_str(&neighbour(
            &names.node_address(*peer),
            names.hardware_address(Some(*peer)),
            "eth0",
        ));
    }
    batch.push_str(&neighbour(
        &names.clients_address(),
        names.hardware_address(None),
        "eth0",
    ));
    ip_inside(names, node, &batch).map(|_| ())
}

/// Runs commands for `ip -batch` in a node's namespace, and returns what they print.
pub(super) fn ip_inside(names: &Names, node: u64, batch: &str) -> Result<String> {
    // `ip -netns` isn't used, because it would hold copies of all mounts for a moment, and keep disks from being
    // unmounted.
    let namespace = format!("--net={}", names.namespace_path(node).display());
    command::feed("nsenter", &[&namespace, "--", "ip", "-batch", "-"], batch)
}

/// Commands for `ip -batch` that set up the orchestrator's end.
pub(super) fn outer_end(names: &Names, nodes: &[u64]) -> String {
    let device = names.bridge();
    let mut batch = format!(
        "link set {device} addrgenmode none\naddr add {}/24 dev {device}\nlink set {device} up\n",
        names.clients_address()
    );
    for node in nodes {
        batch.push_str(&neighbour(
            &names.node_address(*node),
            names.hardware_address(Some(*node)),
            &device,
        ));
    }
    batch
}

fn neighbour(address: &str, hardware_address: [u8; 6], device: &str) -> String {
    format!(
        "neigh add {address} lladdr {} nud permanent dev {device}\n",
        super::names::in_hex(hardware_address)
    )
}
