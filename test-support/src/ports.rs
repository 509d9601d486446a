//! Ports on loopback that are reserved until this process ends.
//!
//! Tests run in several processes, and the port of a stopped node looks free. So a process reserves a port by binding
//! an abstract Unix socket that is named after it. The kernel releases that name however the process ends.

use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use anyhow::{Result, bail};

/// The ports to choose from. They are below the kernel's range for outgoing connections, so that no outgoing connection
/// takes a port between its reservation and its use.
const RANGE: std::ops::Range<u16> = 20_000..32_000;
const ATTEMPTS: usize = 1_000;

/// Reserves a free port.
pub fn free() -> Result<u16> {
    consecutive(1)
}

/// Reserves a free port, and returns it as an address of `127.0.0.1`.
pub fn free_address() -> Result<String> {
    Ok(format!("127.0.0.1:{}", free()?))
}

/// Reserves `count` consecutive free ports, and returns the first.
pub(crate) fn consecutive(count: u16) -> Result<u16> {
    for _ in 0..ATTEMPTS {
        let first = rand::random_range(RANGE.start..RANGE.end - count);
        if let Some(reservations) = (first..first + count).map(reserve).collect::<Option<Vec<_>>>() {
            std::mem::forget(reservations);
            return Ok(first);
        }
    }
    bail!("loopback has no {count} consecutive free ports in {RANGE:?}; check `ulimit -n` too")
}

fn reserve(port: u16) -> Option<UnixDatagram> {
    let name = SocketAddr::from_abstract_name(format!("quorate-test-port-{port}")).ok()?;
    let reservation = UnixDatagram::bind_addr(&name).ok()?;
    TcpListener::bind(("127.0.0.1", port)).ok().map(|_| reservation)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_port_is_given_twice() {
        let blocks = (0..50).map(|_| consecutive(3).unwrap());
        let ports: BTreeSet<u16> = blocks.flat_map(|first| first..first + 3).collect();
        assert_eq!(ports.len(), 150);
        assert!(ports.into_iter().all(|port| reserve(port).is_none()));
    }
}
