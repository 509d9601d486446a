//! The faults that a testbed injects, besides killing nodes.

use anyhow::{Context as _, Result};
use rustix::process::Resource;

use super::network::Network;
use super::{
    Clock, DiskFault, Disturbance, Faked, Peer, Refusal, Rot, Switched, Tear, Testbed, Wal, at_once, damage,
    firewall, sending,
};
use crate::history::ResolverFault;

/// Resource limits.
impl Testbed {
    /// Limits a node to `percent` of one processor. The limit lasts across restarts.
    pub fn starve_cpu(&self, id: u64, percent: u32) -> Result<()> {
        let mut state = self.host(id)?.lock();
        let pid = state.running_pid(id)?;
        state.cpu.limit(pid, percent)
    }

    /// Ends [`Testbed::starve_cpu`].
    pub fn restore_cpu(&self, id: u64) -> Result<()> {
        self.host(id)?.lock().cpu.lift()
    }

    /// Returns how many times the CPU limit has throttled the node.
    pub fn throttled(&self, id: u64) -> Result<u64> {
        self.host(id)?.lock().cpu.throttled()
    }

    /// Limits the node's process to file descriptors below `max`. With a small `max`, it can't open any file. The limit
    /// ends with the process.
    pub fn limit_files(&self, id: u64, max: u64) -> Result<()> {
        self.host(id)?.lock().limit(id, Resource::Nofile, Some(max))
    }

    /// Ends [`Testbed::limit_files`].
    pub fn unlimit_files(&self, id: u64) -> Result<()> {
        self.host(id)?.lock().limit(id, Resource::Nofile, None)
    }

    /// Returns the number of files that the node's process has open.
    pub fn open_files(&self, id: u64) -> Result<u64> {
        let pid = self.host(id)?.lock().running_pid(id)?;
        Ok(std::fs::read_dir(format!("/proc/{pid}/fd"))?.count() as u64)
    }

    /// The bytes that the node has sent to other hosts, with the headers of their packets.
    pub fn sent_bytes(&self, id: u64) -> Result<u64> {
        /// The index of the column with the sent bytes. In a device's line, it follows the device's name and eight
        /// columns about received traffic.
        const SENT_BYTES_COLUMN: usize = 9;
        let pid = self.host(id)?.lock().running_pid(id)?;
        let devices = std::fs::read_to_string(format!("/proc/{pid}/net/dev"))?;
        let mut sum = 0;
        for line in devices.lines().skip(2) {
            let columns: Vec<&str> = line.split([' ', ':']).filter(|text| !text.is_empty()).collect();
            if columns.first() != Some(&"lo") {
                let bytes = columns
                    .get(SENT_BYTES_COLUMN)
                    .context("too few columns in net/dev")?;
                sum += bytes.parse::<u64>()?;
            }
        }
        Ok(sum)
    }

    /// Limits the address space of the node's process to its present size plus `headroom_bytes`. The limit ends with
    /// the process.
    pub fn limit_memory(&self, id: u64, headroom_bytes: u64) -> Result<()> {
        let mut state = self.host(id)?.lock();
        let pid = state.running_pid(id)?;
        let size_bytes = crate::process::status_bytes(pid, "VmSize")?;
        state.limit(id, Resource::As, Some(size_bytes + headroom_bytes))
    }

    /// Ends [`Testbed::limit_memory`].
    pub fn unlimit_memory(&self, id: u64) -> Result<()> {
        self.host(id)?.lock().limit(id, Resource::As, None)
    }

    /// Fills the disk until about `leave_bytes` are free.
    pub fn fill_disk(&self, id: u64, leave_bytes: u64) -> Result<()> {
        self.host(id)?.lock().disk.fill(leave_bytes)
    }

    /// Ends [`Testbed::fill_disk`].
    pub fn free_disk(&self, id: u64) -> Result<()> {
        self.host(id)?.lock().disk.free()
    }

    /// Free space of a node's disk.
    pub fn free_bytes(&self, id: u64) -> Result<u64> {
        self.host(id)?.lock().disk.free_bytes()
    }
}

/// Power and damage.
impl Testbed {
    /// Cuts the power of these nodes at once, so that they lose all data that they haven't synced. That includes the
    /// page cache of nodes that were already down. The disks are mounted again, but the nodes aren't started.
    pub fn power_cut(&self, ids: &[u64]) -> Result<()> {
        let hosts = self.hosts(ids)?;
        let mut states: Vec<_> = hosts.iter().map(|host| (host.id, host.lock())).collect();
        // First pause all processes, and wait until none is inside a system call. Otherwise a node could tell another
        // node about data that is about to be lost. Also, a sync that overlaps the shutdown of the file system may
        // report success.
        for (id, state) in &mut states {
            if state.running_pid(*id).is_ok() {
                state.pause(*id)?;
            }
        }
        states.iter().try_for_each(|(_, state)| state.disk.power_off())?;
        states.iter_mut().try_for_each(|(_, state)| state.kill())?;
        drop(states);
        at_once(&hosts, |host| host.lock().disk.power_on()).map(|_| ())
    }

    /// Mounts a disk with ext4's default options from now on, instead of with `noauto_da_alloc`. The node must be down.
    pub fn mount_by_default(&self, id: u64) -> Result<()> {
        let mut state = self.host(id)?.lock();
        state.ensure_down(id)?;
        state.disk.mount_by_default()
    }

    /// Replaces a disk by an empty one. The node must be down.
    pub fn wipe(&self, id: u64) -> Result<()> {
        let mut state = self.host(id)?.lock();
        state.ensure_down(id)?;
        state.disk.wipe()
    }

    /// Deletes both copies of the file that names the data's cluster, and keeps all other files. The node must be down.
    pub fn lose_identity(&self, id: u64) -> Result<()> {
        let host = self.host(id)?;
        let mut state = host.lock();
        state.ensure_down(id)?;
        let remove = |file| std::fs::remove_file(host.data(&state).join(file));
        Ok(["IDENTITY", "db/NODE"].into_iter().try_for_each(remove)?)
    }

    /// Leaves a partial record at the end of the newest log, as if the rest had never reached the disk. Returns a
    /// description of the damage. The node must be down.
    pub fn tear_log_tail(&self, id: u64, wal: Wal, tear: Tear) -> Result<String> {
        let host = self.host(id)?;
        let mut state = host.lock();
        state.ensure_down(id)?;
        damage::tear_log_tail(&host.data(&state), wal, tear)
    }

    /// Flips bits in a file, and returns a description of the damage. The seed determines the bits. The node must be
    /// down.
    pub fn rot(&self, id: u64, what: Rot, seed: u64) -> Result<String> {
        let host = self.host(id)?;
        let mut state = host.lock();
        state.ensure_down(id)?;
        damage::rot(&host.data(&state), what, seed)
    }
}

/// The network.
impl Testbed {
    /// Drops all packets from the first peer of each pair to the second, in that direction only. Earlier cuts remain.
    pub fn cut(&self, pairs: &[(Peer, Peer)]) -> Result<()> {
        self.network()?.cut(pairs)
    }

    /// Ends the cuts between these pairs. Other cuts remain.
    pub fn heal(&self, pairs: &[(Peer, Peer)]) -> Result<()> {
        self.network()?.heal(pairs)
    }

    /// Ends all cuts and brings all links up.
    pub fn heal_network(&self) -> Result<()> {
        self.network()?.heal_all()
    }

    /// Unplugs a node.
    pub fn link_down(&self, id: u64) -> Result<()> {
        self.network()?.set_link(self.host(id)?.id, false)
    }

    /// Plugs a node in again. Cuts of the node's links remain.
    pub fn link_up(&self, id: u64) -> Result<()> {
        self.network()?.set_link(self.host(id)?.id, true)
    }

    /// Limits the total rate at which a node sends to these peers, in kbit/s. Traffic to other peers has no limit.
    pub fn cap_rate(&self, id: u64, to: &[Peer], kbit_per_s: u32) -> Result<()> {
        sending::cap(&self.names, self.host(id)?.id, to, kbit_per_s)
    }

    /// Ends [`Testbed::cap_rate`], and returns how often a packet had to wait.
    pub fn uncap_rate(&self, id: u64) -> Result<u64> {
        sending::uncap(&self.names, self.host(id)?.id)
    }

    /// Resets a node's TCP connections to these peers, both open and new, as soon as the node sends anything on them.
    pub fn reset_connections(&self, id: u64, to: &[Peer]) -> Result<()> {
        sending::reset(&self.names, self.host(id)?.id, to)
    }

    /// Ends [`Testbed::reset_connections`], and returns how many packets were answered with a reset.
    pub fn allow_connections(&self, id: u64) -> Result<u64> {
        sending::connect(&self.names, self.host(id)?.id)
    }

    /// Closes the gRPC port of node `to` for node `from`. The other direction stays open.
    pub fn refuse(&self, from: u64, to: u64, refusal: Refusal) -> Result<()> {
        firewall::refuse_peer(&self.names, self.host(from)?.id, self.host(to)?.id, refusal)
    }

    /// Drops the packets from node `from` to node `to` that have more than 1,400 bytes.
    pub fn drop_large(&self, from: u64, to: u64) -> Result<()> {
        firewall::drop_large(&self.names, self.host(from)?.id, self.host(to)?.id)
    }

    /// Closes a port at [`Testbed::clients_address`] for one node, also across its restarts.
    pub fn refuse_server(&self, id: u64, port: u16) -> Result<()> {
        firewall::refuse_server(&self.names, self.host(id)?.id, port)
    }

    /// Ends [`Testbed::refuse`] and [`Testbed::drop_large`] for packets to this node, and [`Testbed::refuse_server`]
    /// for packets from it.
    pub fn open_ports(&self, id: u64) -> Result<()> {
        firewall::open(&self.names, self.host(id)?.id)
    }

    /// Disturbs one link or all links, and replaces any earlier disturbance of the same links. This works only with
    /// [`Wire::Switch`](super::Wire::Switch).
    pub fn disturb(&self, links: Disturbance) -> Result<()> {
        self.network()?.disturb(links)
    }

    /// Ends all disturbances.
    pub fn calm(&self) -> Result<()> {
        self.network()?.calm();
        Ok(())
    }

    /// Returns the counts of frames that the switch has disturbed so far. With [`Wire::Bridge`](super::Wire::Bridge),
    /// all counts are 0.
    pub fn switched(&self) -> Switched {
        match &self.network {
            Some(Network::Switch(switch)) => switch.counts(),
            _ => Switched::default(),
        }
    }
}

/// Faked clocks and system calls.
impl Testbed {
    /// Sets a node's clock. It takes effect at once, also while the node is down, and lasts across restarts.
    pub fn clock(&self, id: u64, clock: Clock) -> Result<()> {
        self.host(id)?.lock().control.set_clock(clock)
    }

    /// Sets what happens to a node's syncs and writes, at once, also while it is down and after restarts.
    pub fn disk_fault(&self, id: u64, fault: DiskFault) -> Result<()> {
        let mut state = self.host(id)?.lock();
        let device = state.disk.number()?;
        state.control.set_device(device)?;
        state.control.set_disk(fault)
    }

    /// Sets what happens when a node looks up a peer, also after restarts. It needs [`super::TestbedOptions::named_peers`].
    pub fn resolver_fault(&self, id: u64, fault: Option<ResolverFault>) -> Result<()> {
        self.host(id)?.lock().control.set_resolver(fault)
    }

    /// Returns how many of a node's syncs and writes have been affected by disk faults so far.
    pub fn faked(&self, id: u64) -> Result<Faked> {
        self.host(id)?.lock().control.faked()
    }
}
