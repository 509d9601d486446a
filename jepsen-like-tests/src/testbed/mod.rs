//! The testbed: real nodes, each in its own network namespace, with its data on its own disk that can lose power, and
//! with a clock and an `fsync` that can be faked.
//!
//! The orchestrator, which is the test's process, stays outside of the namespaces and reaches the nodes as
//! [`Peer::Clients`]. Whatever it made is removed when the [`Testbed`] is dropped, and also when the orchestrator is
//! killed: a shell that outlives it cleans up. Two testbeds can be in use side by side.

mod bridge;
mod capability;
mod cgroup;
pub(crate) mod damage;
mod disk;
mod faults;
mod firewall;
mod host;
mod interfaces;
mod names;
mod network;
mod options;
mod reaper;
mod sending;
mod shim;
mod switch;
mod tap;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result};
use rustix::process::Signal;

use self::cgroup::CpuGroup;
use self::disk::{Disk, Image};
use self::host::{Host, Launch, State};
use self::names::Names;
use self::network::Network;
use self::reaper::Reaper;
use self::shim::Control;
use crate::certificates::{self, Login};
use crate::cluster::Node;
use crate::process;

pub use self::disk::power_off;
pub use self::options::{
    Clock, DiskFault, Disturbance, Faked, Medium, Peer, Refusal, Rot, Switched, Tear, TestbedOptions, Wal,
    Wire,
};

/// Every node has an address of its own, so all use the same ports.
const HTTP_PORT: u16 = 7400;
const GRPC_PORT: u16 = 7401;
/// How long a graceful shutdown of all nodes may take.
const STOP: Duration = Duration::from_secs(60);

/// A cluster on its testbed.
#[derive(Debug)]
pub struct Testbed {
    login: Option<Login>,
    hosts: Vec<Host>,
    network: Option<Network>,
    names: Names,
    binary: PathBuf,
    reaper: Reaper,
}

impl Testbed {
    /// Returns the reason why no testbed can be created on this machine, or `None` if one can.
    pub fn missing() -> Option<String> {
        capability::missing()
    }

    /// Creates the namespaces, the network and the disks, and starts the nodes. Doesn't wait until they are ready.
    pub fn start(options: TestbedOptions) -> Result<Testbed> {
        let testbed = Testbed::prepare(&options)?;
        testbed.start_all()?;
        Ok(testbed)
    }

    /// Like [`Testbed::start`], but starts no node.
    pub fn prepare(options: &TestbedOptions) -> Result<Testbed> {
        options.check()?;
        let binary = if options.binary.as_os_str().is_empty() {
            process::quorate_binary()?
        } else {
            options.binary.clone()
        };
        let ids: Vec<u64> = (1..).take(options.nodes).collect();
        let names = Names::reserve()?;
        let images = match options.medium {
            Medium::Memory => names.in_memory(),
            Medium::Disk => names.on_disk(),
        };
        let mut testbed = Testbed {
            hosts: Vec::new(),
            network: None,
            login: None,
            reaper: Reaper::start(&names, &ids, &images, options.keep)?,
            binary,
            names,
        };
        // If a later step fails, dropping the testbed removes everything that was created.
        std::fs::create_dir(&images).with_context(|| images.display().to_string())?;
        let library = shim::compile(&testbed.names.directory)?;
        if options.certificates {
            testbed.login = Some(make_certificates(&testbed.binary, &ids, &testbed.names)?);
        }
        testbed.network = Some(Network::create(
            &testbed.names,
            &ids,
            options.network,
            options.seed,
        )?);
        testbed.hosts = at_once(&ids, |id| {
            host(*id, &ids, &testbed.names, &images, &library, options)
        })?;
        Ok(testbed)
    }

    /// Shuts down all running nodes gracefully, which must succeed, and removes everything.
    pub fn stop(mut self) -> Result<()> {
        let running = self.hosts.iter().filter(|host| self.is_running(host.id));
        let running: Vec<&Host> = running.collect();
        // Stop all nodes at the same time, because otherwise the last one would be left without a majority.
        at_once(&running, |host| host.stop(STOP))?;
        self.remove()
    }

    /// The nodes as clients see them.
    pub fn nodes(&self) -> Vec<Node> {
        let node = |host: &Host| {
            let state = host.lock();
            Node {
                id: host.id,
                pid: state.pid,
                http: host.http.clone(),
                grpc: host.grpc.clone(),
                dir: host.data(&state),
                login: self.login.clone(),
            }
        };
        self.hosts.iter().map(node).collect()
    }

    /// Ids of the nodes, from 1.
    pub fn ids(&self) -> Vec<u64> {
        self.hosts.iter().map(|host| host.id).collect()
    }

    /// The address at which nodes reach servers in the orchestrator's process.
    pub fn clients_address(&self) -> String {
        self.names.clients_address()
    }

    /// Adds a variable to the environment of every node that starts from now on.
    pub fn set_variable(&mut self, name: &str, value: &str) {
        for host in &mut self.hosts {
            host.launch.environment.push((name.to_owned(), value.to_owned()));
        }
    }

    /// Adds configuration keys and their values to every node that starts from now on.
    pub fn add_settings(&mut self, settings: &[(String, String)]) {
        for host in &mut self.hosts {
            host.launch.arguments.extend(settings.iter().map(flag));
        }
    }

    /// Returns the directory that holds the nodes' logs and the mount points of their disks.
    pub fn directory(&self) -> &Path {
        &self.names.directory
    }

    /// Returns the last lines of each node's log.
    pub fn logs(&self) -> String {
        let log = |host: &Host| format!("--- node {}\n{}\n", host.id, process::tail(&host.log));
        self.hosts.iter().map(log).collect()
    }

    /// The path of a node's log.
    pub fn log(&self, id: u64) -> Result<PathBuf> {
        Ok(self.host(id)?.log.clone())
    }

    /// The network namespace that a node lives in.
    pub fn namespace(&self, id: u64) -> Result<PathBuf> {
        Ok(self.host(id)?.launch.namespace.clone())
    }

    /// Where a node's disk is mounted.
    pub fn mountpoint(&self, id: u64) -> Result<PathBuf> {
        Ok(self.host(id)?.lock().disk.mountpoint().to_owned())
    }

    fn host(&self, id: u64) -> Result<&Host> {
        let host = self.hosts.iter().find(|host| host.id == id);
        host.with_context(|| format!("no node {id}"))
    }

    fn hosts(&self, ids: &[u64]) -> Result<Vec<&Host>> {
        ids.iter().map(|id| self.host(*id)).collect()
    }

    fn network(&self) -> Result<&Network> {
        self.network.as_ref().context("the testbed has no network")
    }

    fn remove(&mut self) -> Result<()> {
        for host in &self.hosts {
            host.lock().kill()?;
        }
        if let Some(network) = &self.network {
            network.stop();
        }
        self.reaper.finish()
    }
}

/// Stopping and starting nodes.
impl Testbed {
    /// Sends SIGKILL, and returns when the process is gone. Does nothing if it is gone already.
    pub fn kill(&self, id: u64) -> Result<()> {
        self.host(id)?.lock().kill()
    }

    /// Sends SIGKILL to all nodes at once, and returns when all have exited.
    pub fn kill_all(&self) -> Result<()> {
        let hosts: Vec<&Host> = self.hosts.iter().collect();
        at_once(&hosts, |host| host.lock().kill()).map(|_| ())
    }

    /// Starts all nodes of a prepared testbed. Doesn't wait for them.
    pub fn start_all(&self) -> Result<()> {
        self.hosts
            .iter()
            .try_for_each(|host| host.start(&self.binary, &[]))
    }

    /// Starts a node that doesn't run. Doesn't wait for it.
    pub fn start_node(&self, id: u64) -> Result<()> {
        self.start_node_with(id, &[])
    }

    /// Like [`Testbed::start_node`], with more environment variables for this start only.
    pub fn start_node_with(&self, id: u64, environment: &[(String, String)]) -> Result<()> {
        self.host(id)?.start(&self.binary, environment)
    }

    /// Starts another program instead of the node, with the node's address and disk. See [`Testbed::nodes`].
    pub fn start_program(&self, id: u64, program: &Path, arguments: &[String]) -> Result<()> {
        self.host(id)?.start_program(program, arguments)
    }

    /// Sends SIGTERM to a node. Fails unless its process ends with status 0 within `limit`.
    pub fn stop_node(&self, id: u64, limit: Duration) -> Result<()> {
        self.host(id)?.stop(limit)
    }

    /// Whether a node's process is still alive. A paused process counts as alive.
    pub fn is_running(&self, id: u64) -> bool {
        self.host(id)
            .is_ok_and(|host| host.lock().running_pid(id).is_ok())
    }

    /// Describes how the node's last process exited. Returns `None` while the node runs.
    pub fn exit_of(&self, id: u64) -> Option<String> {
        let mut state = self.host(id).ok()?.lock();
        state.look();
        state.last_exit.map(host::describe)
    }

    /// Waits until a node's process has exited by itself, and returns a description of its exit status.
    pub fn await_exit(&self, id: u64, limit: Duration) -> Result<String> {
        Ok(host::describe(self.host(id)?.await_end(limit)?))
    }

    /// Sends SIGSTOP to a node, and returns when none of its threads runs.
    pub fn pause(&self, id: u64) -> Result<()> {
        self.host(id)?.lock().pause(id)
    }

    /// Sends SIGCONT to a node.
    pub fn resume(&self, id: u64) -> Result<()> {
        self.host(id)?.lock().signal(id, Signal::CONT)
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.logs());
        }
        if let Err(error) = self.remove() {
            eprintln!("{error:#}");
        }
    }
}

/// Makes a node's disk and files.
fn host(
    id: u64,
    ids: &[u64],
    names: &Names,
    images: &Path,
    library: &Path,
    options: &TestbedOptions,
) -> Result<Host> {
    let image = Image::path_in(images, id);
    let disk = Disk::create(&image, names.mountpoint(id), options.medium, options.disk_mib)?;
    let control_path = names.file(id, ".faults");
    let address = |port| format!("{}:{port}", names.node_address(id));
    let mut environment = options.environment.clone();
    environment.push(("LD_PRELOAD".to_owned(), library.display().to_string()));
    environment.push(("QUORATE_SHIM_NETWORK".to_owned(), names.network()));
    // Nodes store no metrics of their own, because checkers have to know every stored series and sample.
    environment.push(("QUORATE_OWN_METRICS_INTERVAL".to_owned(), "0".to_owned()));
    environment.push((
        "QUORATE_SHIM_CONTROL".to_owned(),
        control_path.display().to_string(),
    ));
    let state = State {
        control: Control::create(&control_path)?,
        cpu: CpuGroup::new(&names.base(), id),
        running: None,
        pid: 0,
        last_exit: None,
        disk,
    };
    let launch = Launch {
        namespace: names.namespace_path(id),
        arguments: arguments(id, ids, names, options),
        environment,
    };
    let addresses = (address(HTTP_PORT), address(GRPC_PORT));
    Ok(Host::new(id, addresses, names.file(id, ".log"), launch, state))
}

fn certificates(names: &Names) -> PathBuf {
    names.directory.join("certificates")
}

fn make_certificates(binary: &Path, ids: &[u64], names: &Names) -> Result<Login> {
    let nodes: Vec<String> = ids
        .iter()
        .map(|id| format!("{id}={}", names.node_address(*id)))
        .collect();
    certificates::make(
        binary,
        &["init", "--nodes", &nodes.join(",")],
        &certificates(names),
    )?;
    Login::read(&certificates(names).join("admin"))
}

fn arguments(id: u64, ids: &[u64], names: &Names, options: &TestbedOptions) -> Vec<String> {
    let at = |node, port| format!("{}:{port}", names.node_address(node));
    let peer = |id: &u64| {
        if options.named_peers {
            format!("{id}=node-{id}.testbed.test:{GRPC_PORT}")
        } else {
            format!("{id}={}", at(*id, GRPC_PORT))
        }
    };
    let peers: Vec<String> = ids.iter().map(peer).collect();
    let data = names.mountpoint(id).join("data");
    let mut settings = vec![
        ("node_id".to_owned(), id.to_string()),
        ("peers".to_owned(), peers.join(",")),
        ("http_listen".to_owned(), at(id, HTTP_PORT)),
        ("grpc_listen".to_owned(), at(id, GRPC_PORT)),
        ("data_dir".to_owned(), data.display().to_string()),
        ("insecure".to_owned(), (!options.certificates).to_string()),
    ];
    let given = |key: &str| options.settings.iter().any(|(name, _)| name == key);
    // With this spread, the few targets of a test reach every shard.
    if !given("spread") {
        settings.push(("spread".to_owned(), "8".to_owned()));
    }
    if !given("replication_factor") {
        settings.push(("replication_factor".to_owned(), ids.len().min(3).to_string()));
    }
    // The default reserve is as large as a whole disk of the testbed, so a smaller one is set.
    if !given("disk_reserve_bytes") {
        settings.push((
            "disk_reserve_bytes".to_owned(),
            format!("{}", options.disk_mib << 20 >> 4),
        ));
    }
    if options.certificates {
        let folder = certificates(names).join(format!("node-{id}"));
        settings.push(("certificates_dir".to_owned(), folder.display().to_string()));
    }
    settings.extend(options.settings.iter().cloned());
    std::iter::once("server".to_owned())
        .chain(settings.iter().map(flag))
        .collect()
}

/// The flag that sets a key of the configuration.
pub(crate) fn flag((key, value): &(String, String)) -> String {
    format!("--{}={value}", key.replace(['.', '_'], "-"))
}

/// Calls `act` for all items in parallel, and returns the results in the order of the items.
fn at_once<T: Sync, R: Send>(all: &[T], act: impl Fn(&T) -> Result<R> + Sync) -> Result<Vec<R>> {
    std::thread::scope(|scope| {
        let running: Vec<_> = all.iter().map(|one| scope.spawn(|| act(one))).collect();
        let outcomes = running.into_iter().map(|thread| match thread.join() {
            Ok(outcome) => outcome,
            Err(panic) => std::panic::resume_unwind(panic),
        });
        // Wait for all threads before returning the first error.
        outcomes.collect::<Vec<_>>().into_iter().collect()
    })
}
