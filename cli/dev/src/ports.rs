//! Chooses the ports of the nodes.

use std::net::{Ipv4Addr, TcpListener};

use anyhow::{Context as _, ensure};
use quorate_config::Config;
use quorate_sorting::Order as _;
use serde::{Deserialize, Serialize};

/// A node's addresses on loopback, as `host:port`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Addresses {
    pub(crate) http: String,
    pub(crate) grpc: String,
    /// Further addresses, each with its protocol: `http` or `grpc`.
    pub(crate) also: Vec<(&'static str, String)>,
}

/// The default ports of OpenTelemetry's SDKs.
pub(crate) const OTLP: [(&str, u16); 2] = [("grpc", 4317), ("http", 4318)];

/// Gives the first node each of the `wanted` ports that is free.
pub(crate) fn add_if_free(nodes: &mut [Addresses], wanted: &[(&'static str, u16)]) {
    for (protocol, port) in wanted {
        let address = format!("127.0.0.1:{port}");
        let is_ours = nodes
            .iter()
            .any(|node| node.http == address || node.grpc == address);
        if !is_ours
            && TcpListener::bind(&address).is_ok()
            && let Some(first) = nodes.first_mut()
        {
            first.also.push((protocol, address));
        }
    }
}

/// The distance between the default ports of two successive nodes. If a flag gives the first node's port, the other
/// nodes get consecutive ports instead, unless the HTTP ports would then collide with the gRPC ports.
const STEP: u64 = 10;

/// The ports that a directory's nodes used in earlier starts.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedPorts {
    /// The HTTP ports of each node: its regular port, followed by the fallback that it used if the regular port was
    /// taken.
    http: Vec<Vec<u16>>,
    grpc: Vec<Vec<u16>>,
}

/// The preferred ports of the first node. Each pair has the HTTP port and the gRPC port.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Preferences {
    /// Ports from flags. If they are taken, the start fails.
    pub(crate) given: [Option<u16>; 2],
    /// The defaults for a new directory, used if they are free.
    pub(crate) defaults: Option<[u16; 2]>,
}

/// Returns a server's default ports, which the documentation uses.
pub(crate) fn defaults() -> [u16; 2] {
    let config = Config::default();
    [config.http_listen.port(), config.grpc_listen.port()]
}

/// Returns addresses for `nodes` nodes, and a warning for each preferred port that was taken. Records the choice in
/// `saved`.
pub(crate) fn choose(
    nodes: u64,
    preferences: Preferences,
    saved: &mut SavedPorts,
) -> anyhow::Result<(Vec<Addresses>, Vec<String>)> {
    ensure!(!preferences.given.contains(&Some(0)), "0 is not a port");
    let step = match preferences.given {
        [Some(http), Some(grpc)] if u64::from(http.abs_diff(grpc)) < nodes => STEP,
        _ => 1,
    };
    let nth =
        |first: u16, offset: u64| u16::try_from(u64::from(first) + offset).context("the ports end at 65535");
    let mut slots = Vec::new();
    for (column, known) in [&mut saved.http, &mut saved.grpc].into_iter().enumerate() {
        known.resize(usize::try_from(nodes)?, Vec::new());
        for (node, known) in (0..).zip(known) {
            let given = preferences.given[column]
                .map(|first| nth(first, node * step))
                .transpose()?;
            let defaults = preferences
                .defaults
                .map(|first| nth(first[column], node * STEP))
                .transpose()?;
            let wanted = match given {
                Some(port) => vec![port],
                None if known.is_empty() => defaults.into_iter().collect(),
                None => known.clone(),
            };
            slots.push(Slot {
                column,
                node,
                is_given: given.is_some(),
                wanted,
                known,
                held: None,
            });
        }
    }
    // Bind explicit ports first, then regular ones, then fallbacks, so that no node takes another's port.
    slots.order_by_key(|slot| !slot.is_given);
    for choice in 0..2 {
        for slot in slots.iter_mut().filter(|slot| slot.held.is_none()) {
            let Some(port) = slot.wanted.get(choice) else {
                continue;
            };
            match TcpListener::bind((Ipv4Addr::LOCALHOST, *port)) {
                Err(error) if slot.is_given => {
                    return Err(error).with_context(|| format!("port {port} of 127.0.0.1 is taken"));
                }
                bound => slot.held = bound.ok(),
            }
        }
    }
    let mut columns = [Vec::new(), Vec::new()];
    let mut notes = Vec::new();
    for slot in &mut slots {
        columns[slot.column].push(format!("127.0.0.1:{}", slot.resolve(&mut notes)?));
    }
    let [http, grpc] = columns;
    let addresses = http.into_iter().zip(grpc).map(|(http, grpc)| Addresses {
        http,
        grpc,
        also: Vec::new(),
    });
    Ok((addresses.collect(), notes))
}

/// Returns addresses for the new node `id` while the other nodes are running. Also returns warnings, as [`choose`]
/// does.
pub(crate) fn add(id: u64, saved: &mut SavedPorts) -> anyhow::Result<(Addresses, Vec<String>)> {
    let node = id.saturating_sub(1);
    let mut notes = Vec::new();
    let mut slots = Vec::new();
    for (column, known) in [&mut saved.http, &mut saved.grpc].into_iter().enumerate() {
        let first = defaults()[column];
        let has_defaults = known.first().and_then(|ports| ports.first()) == Some(&first);
        let wanted = u16::try_from(u64::from(first) + node * STEP)
            .ok()
            .filter(|_| has_defaults);
        known.resize(usize::try_from(id)?, Vec::new());
        slots.extend(known.last_mut().map(|known| Slot {
            column,
            node,
            is_given: false,
            wanted: wanted.into_iter().collect(),
            known,
            held: wanted.and_then(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()),
        }));
    }
    let [http, grpc] = &mut slots[..] else {
        anyhow::bail!("there is no node {id}");
    };
    let addresses = Addresses {
        http: format!("127.0.0.1:{}", http.resolve(&mut notes)?),
        grpc: format!("127.0.0.1:{}", grpc.resolve(&mut notes)?),
        also: Vec::new(),
    };
    Ok((addresses, notes))
}

/// One port of one node.
struct Slot<'a> {
    column: usize,
    /// The node's index, from 0.
    node: u64,
    is_given: bool,
    /// The candidate ports, in order of preference.
    wanted: Vec<u16>,
    known: &'a mut Vec<u16>,
    /// Keeps the port bound until all ports are chosen, so that none is chosen twice.
    held: Option<TcpListener>,
}

impl Slot<'_> {
    /// Returns the port that this slot has bound, or binds any free port if it has none. Records the port in `known`,
    /// and adds a warning to `notes` if the preferred port was taken.
    fn resolve(&mut self, notes: &mut Vec<String>) -> anyhow::Result<u16> {
        let held = self
            .held
            .take()
            .map_or_else(|| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)), Ok);
        let port = self
            .held
            .insert(held.context("no port of 127.0.0.1 is free")?)
            .local_addr()?
            .port();
        let taken = self.wanted.first().copied().filter(|wanted| *wanted != port);
        let is_new = self.known.is_empty();
        if let Some(taken) = taken {
            let node = self.node + 1;
            let protocol = ["HTTP", "gRPC"][self.column];
            let until = if is_new { "from now on" } else { "this time" };
            notes.push(format!(
                "port {taken} is taken, so node {node} serves {protocol} at {port} {until}"
            ));
        }
        *self.known = taken.filter(|_| !is_new).into_iter().chain([port]).collect();
        Ok(port)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn choose(nodes: u64, http: Option<u16>, grpc: Option<u16>) -> anyhow::Result<Vec<Addresses>> {
        let preferences = Preferences {
            given: [http, grpc],
            defaults: None,
        };
        Ok(super::choose(nodes, preferences, &mut SavedPorts::default())?.0)
    }

    #[test]
    fn default_ports_are_used_and_saved_and_a_fallback_is_reported() {
        // Stay below the range of ephemeral ports that the kernel assigns.
        let base = 10_000 + (std::process::id() % 400) as u16 * 20;
        let preferences = Preferences {
            given: [None; 2],
            defaults: Some([base, base + 1]),
        };
        let start = |saved: &mut SavedPorts| super::choose(2, preferences, saved).unwrap();
        let mut saved = SavedPorts::default();
        let (first, notes) = start(&mut saved);
        assert_eq!(notes, [""; 0]);
        assert_eq!(first[1].grpc, format!("127.0.0.1:{}", base + 11));

        let other = TcpListener::bind(("127.0.0.1", base)).unwrap();
        let (second, notes) = start(&mut saved);
        let port = second[0].http.rsplit(':').next().unwrap();
        assert_eq!(
            notes,
            [format!(
                "port {base} is taken, so node 1 serves HTTP at {port} this time"
            )]
        );
        assert_eq!((&second[0].grpc, &second[1]), (&first[0].grpc, &first[1]));
        assert_eq!(start(&mut saved).0, second);
        let mut new = SavedPorts::default();
        let (elsewhere, _) = start(&mut new);

        drop(other);
        assert_eq!(start(&mut saved), (first, Vec::new()));
        assert_eq!(start(&mut new), (elsewhere, Vec::new()));
    }

    #[test]
    fn a_taken_port_is_left_out() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut nodes = choose(1, None, None).unwrap();
        add_if_free(
            &mut nodes,
            &[("grpc", taken.local_addr().unwrap().port()), ("http", 0)],
        );
        assert_eq!(nodes[0].also, [("http", "127.0.0.1:0".into())]);
    }

    #[test]
    fn free_ports_are_distinct() {
        let chosen = choose(20, None, None).unwrap();
        let all: BTreeSet<_> = chosen.iter().flat_map(|node| [&node.http, &node.grpc]).collect();
        assert_eq!(all.len(), 40);
    }

    #[test]
    fn given_ports_count_up_and_taken_ones_are_an_error() {
        let base = 20_000 + (std::process::id() % 10_000) as u16;
        let Ok(chosen) = choose(2, None, Some(base)) else {
            return;
        };
        assert_eq!(chosen[1].grpc, format!("127.0.0.1:{}", base + 1));
        let interleaved = choose(2, Some(base), Some(base + 1)).unwrap();
        assert_eq!(interleaved[1].grpc, format!("127.0.0.1:{}", base + 11));
        let error = choose(1, Some(base), Some(base)).unwrap_err();
        assert!(error.to_string().contains("is taken"), "{error}");
        assert!(choose(2, Some(65_535), None).is_err());
        assert!(choose(2, Some(0), None).is_err());
    }
}
