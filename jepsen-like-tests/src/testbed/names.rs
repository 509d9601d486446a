//! The names of a testbed's resources. All are derived from the testbed's number, so the clean-up needs only that
//! number.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};

use crate::command;

/// The range of testbed numbers. They have 14 bits, so each testbed gets its own /24 in 10.192.0.0/10.
const NUMBERS: std::ops::Range<u16> = 0..0x4000;
const ATTEMPTS: usize = 100;
/// The last byte of the orchestrator's IP address, which is also the address of every client.
const CLIENTS: u8 = 254;

/// The names of one testbed, and its directory.
#[derive(Debug, Clone)]
pub(super) struct Names {
    number: u16,
    pub(super) directory: PathBuf,
}

impl Names {
    /// Takes a number that no other testbed of this machine has, by creating its directory.
    pub(super) fn reserve() -> Result<Names> {
        let routes = command::run("ip", &["-4", "route", "show"])?;
        let links = command::run("ip", &["-o", "link", "show"])?;
        for _ in 0..ATTEMPTS {
            let number = rand::random_range(NUMBERS);
            let directory = std::env::temp_dir().join(format!("quorate-bed-{number:04x}"));
            let names = Names { number, directory };
            let network = names.address(0);
            let network = network.trim_end_matches('0');
            if routes.lines().any(|line| line.starts_with(network)) || links.contains(&names.bridge()) {
                continue;
            }
            match std::fs::create_dir(&names.directory) {
                Ok(()) => return Ok(names),
                Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(error).with_context(|| names.directory.display().to_string()),
            }
        }
        bail!(
            "no free number for a testbed: too many directories {}",
            std::env::temp_dir().join("quorate-bed-*").display()
        )
    }

    /// Returns the name of the testbed's network interface on the host: `qb` and the testbed's number. The interface is
    /// the bridge or, if the testbed uses a switch instead, the orchestrator's link to that switch.
    pub(super) fn bridge(&self) -> String {
        format!("qb{:04x}", self.number)
    }

    /// Returns the name of the interface at the end of a node's link that is outside the node's namespace.
    pub(super) fn port(&self, node: u64) -> String {
        format!("{}v{node}", self.bridge())
    }

    pub(super) fn namespace(&self, node: u64) -> String {
        format!("{}n{node}", self.bridge())
    }

    pub(super) fn namespace_path(&self, node: u64) -> PathBuf {
        Path::new("/run/netns").join(self.namespace(node))
    }

    /// The table of packet filters.
    pub(super) fn table(&self) -> String {
        format!("quorate_{}", self.bridge())
    }

    fn address(&self, last: u64) -> String {
        format!("{}.{last}", self.network())
    }

    /// Returns the first three bytes of the testbed's IP addresses, in dotted form.
    pub(super) fn network(&self) -> String {
        format!("10.{}.{}", 192 + (self.number >> 8), self.number & 0xff)
    }

    pub(super) fn node_address(&self, node: u64) -> String {
        self.address(node)
    }

    pub(super) fn clients_address(&self) -> String {
        self.address(u64::from(CLIENTS))
    }

    /// Returns the hardware address of a node, or that of the orchestrator for `None`.
    pub(super) fn hardware_address(&self, node: Option<u64>) -> [u8; 6] {
        let [high, low] = self.number.to_be_bytes();
        let last = node.and_then(|node| u8::try_from(node).ok()).unwrap_or(CLIENTS);
        // The first byte, 0x02, marks the address as locally administered.
        [0x02, b'q', b'b', high, low, last]
    }

    /// Returns the directory of the disk images if the disks are in memory.
    pub(super) fn in_memory(&self) -> PathBuf {
        Path::new("/dev/shm").join(self.base())
    }

    /// Returns the directory of the disk images if the disks are on a real disk. `/tmp` isn't used, because it may be
    /// in memory.
    pub(super) fn on_disk(&self) -> PathBuf {
        Path::new("/var/tmp").join(self.base())
    }

    pub(super) fn base(&self) -> String {
        format!("quorate-bed-{:04x}", self.number)
    }

    /// A file of a node in the testbed's directory.
    pub(super) fn file(&self, node: u64, what: &str) -> PathBuf {
        self.directory.join(format!("node-{node}{what}"))
    }

    /// Where a node's disk is mounted.
    pub(super) fn mountpoint(&self, node: u64) -> PathBuf {
        self.file(node, "")
    }
}

/// A hardware address in the form that tools expect.
pub(super) fn in_hex(hardware_address: [u8; 6]) -> String {
    hardware_address.map(|byte| format!("{byte:02x}")).join(":")
}
