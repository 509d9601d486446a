//! One running copy of the shop, the simulated system of services into which faults are injected, with its visitors.

use std::collections::BTreeMap;
use std::f64::consts::TAU;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Seek as _, SeekFrom, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use clap::ValueEnum as _;

use super::http::Client;
use super::logger::LINES_FILE;
use super::service::{SERVICES, Switch};
use crate::random::Random;

const REQUESTS_PER_SECOND: f64 = 10.0;

/// A running shop. Its processes end when it is dropped. They also end if this process dies, because that closes their
/// standard input.
#[derive(Debug)]
pub(super) struct Shop {
    folder: PathBuf,
    processes: BTreeMap<&'static str, Child>,
    pub(super) addresses: BTreeMap<&'static str, SocketAddr>,
    /// How much of the file of lines has been read.
    read_bytes: u64,
    /// The simulated visitors keep sending requests for as long as this value is held.
    _visitors: Option<Arc<Client>>,
}

impl Shop {
    pub(super) fn start(folder: &Path, random: &mut Random) -> Result<Shop> {
        let mut shop = Shop {
            folder: folder.to_owned(),
            processes: BTreeMap::new(),
            addresses: BTreeMap::new(),
            read_bytes: 0,
            _visitors: None,
        };
        for name in SERVICES {
            let mut command = Command::new(std::env::current_exe()?);
            command
                .args(["analysis", "service", name])
                .arg(folder.join(name))
                .arg(random.bits().to_string());
            command.args(
                shop.addresses
                    .iter()
                    .map(|(name, address)| format!("{name}={address}")),
            );
            let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
            let mut address = String::new();
            BufReader::new(process.stdout.take().context("no standard output")?).read_line(&mut address)?;
            shop.processes.insert(name, process);
            shop.addresses.insert(
                name,
                address
                    .trim()
                    .parse()
                    .with_context(|| format!("{name} didn't start"))?,
            );
        }
        shop._visitors = Some(visit(shop.addresses["frontend"], Random::new(random.bits())));
        Ok(shop)
    }

    fn process(&mut self, service: &str) -> Result<&mut Child> {
        self.processes.get_mut(service).context("no such service")
    }

    pub(super) fn toggle(&mut self, service: &str, switch: Switch) -> Result<()> {
        let name = switch.to_possible_value().context("the switch has no name")?;
        self.command(service, name.get_name())
    }

    /// Turns on a fault in a service, by writing the name of a `Switch` or of a `Cause` to the service's standard
    /// input.
    pub(super) fn command(&mut self, service: &str, name: &str) -> Result<()> {
        let input = self
            .process(service)?
            .stdin
            .as_mut()
            .context("no standard input")?;
        writeln!(input, "{name}").with_context(|| format!("{service} has ended"))
    }

    /// Returns the complete lines that the services have logged since the last call.
    pub(super) fn new_lines(&mut self) -> Result<String> {
        let mut file = File::open(self.folder.join(LINES_FILE))?;
        let mut lines = String::new();
        file.seek(SeekFrom::Start(self.read_bytes))?;
        file.read_to_string(&mut lines)?;
        lines.truncate(lines.rfind('\n').map_or(0, |at| at + 1));
        self.read_bytes += lines.len() as u64;
        Ok(lines)
    }

    pub(super) fn kill(&mut self, service: &str) -> Result<()> {
        Ok(self.process(service)?.kill()?)
    }

    pub(super) fn remove_data(&self, service: &str) -> Result<()> {
        let folder = self.folder.join(service);
        Ok(std::fs::rename(folder.join("data"), folder.join("lost"))?)
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        for process in self.processes.values_mut() {
            let _killed = process.kill();
            let _reaped = process.wait();
        }
    }
}

/// Sends requests at random times, at a rate that rises and falls. The rate doesn't depend on how quickly the requests
/// are answered.
fn visit(frontend: SocketAddr, mut random: Random) -> Arc<Client> {
    let client = Arc::new(Client::new(frontend, "visitor"));
    let weak = Arc::downgrade(&client);
    let began = Instant::now();
    let period_s = 40.0 + 60.0 * random.unit();
    let phase = random.unit();
    std::thread::spawn(move || {
        while let Some(client) = weak.upgrade() {
            let path = *random.pick(&["/browse", "/browse", "/search", "/checkout"]);
            std::thread::spawn(move || client.get(path));
            let wave = (TAU * (began.elapsed().as_secs_f64() / period_s + phase)).sin();
            let rate = REQUESTS_PER_SECOND * (1.0 + 0.35 * wave);
            std::thread::sleep(Duration::from_secs_f64(-(1.0 - random.unit()).ln() / rate));
        }
    });
    client
}
