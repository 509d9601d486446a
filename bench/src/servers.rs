//! The servers compared: each fresh, on loopback, with its data in a directory of its own, and gone at the end.

use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;

use crate::load::{LoadOptions, Sent};
use crate::measure;

/// How long a server may take to show what it acknowledged.
const VISIBLE: Duration = Duration::from_secs(60);
/// Longer than the month that a dashboard may show.
const RETENTION: &str = "45d";
const START: Duration = Duration::from_secs(120);
const STOP: Duration = Duration::from_secs(300);
/// The largest response, in bytes.
const MAX_ANSWER: u64 = 1 << 30;
/// The polling interval. It is short compared with a restart, which it times.
const POLL: Duration = Duration::from_millis(10);
/// A server that uses less than this share of a core is neither flushing nor compacting.
const QUIET_CORES: f64 = 0.05;
const QUIET: Duration = Duration::from_secs(1_200);

/// What can be measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Product {
    /// Three nodes, three copies.
    Quorate,
    /// Three nodes with certificates.
    #[value(name = "quorate-tls")]
    QuorateEncrypted,
    /// Five nodes, three copies: no node has every series.
    #[value(name = "quorate-5")]
    QuorateOfFive,
    /// Debian's Prometheus with its remote-write receiver.
    Prometheus,
    /// Debian's VictoriaMetrics, single node.
    VictoriaMetrics,
    /// One node.
    #[value(skip)]
    QuorateAlone,
    /// One node without `quorate dev` around it, whose polling would blur the time of a start.
    #[value(skip)]
    QuorateServer,
    /// Debian's Alertmanager, with the `alertmanager.yml` of the directory that it is started below.
    #[value(skip)]
    Alertmanager,
    /// VictoriaTraces, single node. Debian lacks it, so it is started by [`Product::start_program`].
    #[value(skip)]
    VictoriaTraces,
    /// Debian's node_exporter, as a source of real pages.
    #[value(skip)]
    NodeExporter,
}

/// Where servers keep their data while they are measured.
#[derive(Debug, clap::Args)]
pub struct DataArgs {
    /// Where the servers keep their data meanwhile. Default: the system's temporary directory.
    #[arg(long)]
    dir: Option<PathBuf>,
}

impl DataArgs {
    /// A new directory, which is deleted when the value is dropped.
    pub fn directory(&self) -> std::io::Result<tempfile::TempDir> {
        let mut builder = tempfile::Builder::new();
        builder.prefix("quorate-bench-");
        match &self.dir {
            Some(parent) => builder.tempdir_in(parent),
            None => builder.tempdir(),
        }
    }
}

/// Measures one product after another; peers that are not installed are left out.
pub fn measure_each<T>(
    products: &[Product],
    mut measure: impl FnMut(Product) -> Result<T>,
) -> Result<Vec<T>> {
    let mut results = Vec::new();
    for product in products {
        match product.program() {
            Ok(_) => results.push(measure(*product)?),
            Err(missing) if product.copies() == 1 => eprintln!("SKIPPED {}: {missing}", product.name()),
            Err(missing) => return Err(missing),
        }
    }
    Ok(results)
}

/// A running server or cluster.
#[derive(Debug)]
pub struct Running {
    main: Child,
    /// `host:port` of each HTTP endpoint.
    pub targets: Vec<String>,
    /// Every process that serves.
    pub pids: Vec<u32>,
    /// Where its data is.
    pub directory: PathBuf,
    /// The gRPC address of the first node, if `quorate dev` has announced it.
    endpoint: Option<String>,
}

#[derive(Deserialize)]
struct Announcement {
    nodes: Vec<AnnouncedNode>,
}

#[derive(Deserialize)]
struct AnnouncedNode {
    pid: u32,
    http: String,
    grpc: String,
}

impl Product {
    /// Its name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Product::Quorate => "quorate",
            Product::QuorateEncrypted => "quorate-tls",
            Product::QuorateOfFive => "quorate-5",
            Product::Prometheus => "prometheus",
            Product::VictoriaMetrics => "victoria-metrics",
            Product::QuorateAlone => "quorate-1",
            Product::QuorateServer => "quorate-server",
            Product::Alertmanager => "alertmanager",
            Product::VictoriaTraces => "victoria-traces",
            Product::NodeExporter => "node-exporter",
        }
    }

    /// Copies of each sample.
    pub fn copies(self) -> u32 {
        match self {
            Product::Quorate | Product::QuorateEncrypted | Product::QuorateOfFive => 3,
            Product::Prometheus
            | Product::VictoriaMetrics
            | Product::QuorateAlone
            | Product::QuorateServer
            | Product::VictoriaTraces
            | Product::NodeExporter
            | Product::Alertmanager => 1,
        }
    }

    /// The path of its program, or an error that says how to install it.
    pub fn program(self) -> Result<PathBuf> {
        let (path, hint) = match self {
            Product::Quorate
            | Product::QuorateEncrypted
            | Product::QuorateOfFive
            | Product::QuorateAlone
            | Product::QuorateServer => (quorate_path()?, "cargo build -p quorate-node"),
            Product::Prometheus => ("/usr/bin/prometheus".into(), "apt-get install prometheus"),
            Product::Alertmanager => (
                "/usr/bin/prometheus-alertmanager".into(),
                "apt-get install prometheus-alertmanager",
            ),
            Product::VictoriaMetrics => (
                "/usr/bin/victoria-metrics".into(),
                "apt-get install victoria-metrics",
            ),
            Product::NodeExporter => (
                "/usr/bin/prometheus-node-exporter".into(),
                "apt-get install prometheus-node-exporter",
            ),
            Product::VictoriaTraces => bail!("VictoriaTraces has no usual path; name its program"),
        };
        ensure!(path.is_file(), "{} not found: {hint}", path.display());
        Ok(path)
    }

    /// Starts it below `directory` and waits until it takes writes.
    pub fn start(self, directory: &Path) -> Result<Running> {
        std::fs::create_dir(directory.join(self.name()))?;
        self.start_again(directory)
    }

    /// Starts it over what an earlier one left below `directory`, and waits until it takes writes.
    pub fn start_again(self, directory: &Path) -> Result<Running> {
        self.start_with(directory, |_| {})
    }

    /// The same with more flags or variables.
    pub fn start_with(self, directory: &Path, more: impl FnOnce(&mut Command)) -> Result<Running> {
        self.start_program(&self.program()?, directory, more)
    }

    /// The same with another build of it.
    pub fn start_program(
        self,
        program: &Path,
        directory: &Path,
        more: impl FnOnce(&mut Command),
    ) -> Result<Running> {
        let data = directory.join(self.name());
        let mut command = child_command(program);
        let mut addresses = free_addresses();
        let mut free_address = || addresses.next().context("no free port on loopback");
        let address = free_address()?;
        match self {
            Product::Quorate | Product::QuorateEncrypted | Product::QuorateOfFive | Product::QuorateAlone => {
                let nodes = match self {
                    Product::QuorateAlone => "1",
                    Product::QuorateOfFive => "5",
                    _ => "3",
                };
                let certificates = data.join("certificates");
                if self == Product::QuorateEncrypted && !certificates.exists() {
                    let mut make = Command::new(program);
                    let nodes = "1=127.0.0.1,2=127.0.0.1,3=127.0.0.1";
                    make.args(["cert", "init", "--nodes", nodes, "--out"])
                        .arg(certificates);
                    ensure!(make.stdout(Stdio::null()).status()?.success(), "{make:?} failed");
                }
                // Leave room for the shards that `dev` starts with.
                command.env("QUORATE_ALERTING_MAX_RULES", "1000000");
                command.env("QUORATE_LIMITS_RETENTION", RETENTION);
                command
                    .args(["dev", "--nodes", nodes, "--no-collector", "--json", "--dir"])
                    .arg(&data);
            }
            Product::QuorateServer => {
                command.args(["server", "--node-id", "1", "--replication-factor", "1"]);
                command.args(["--http-listen", &address]);
                command
                    .args(["--grpc-listen", &free_address()?, "--data-dir"])
                    .arg(&data);
            }
            Product::Prometheus => {
                let config = directory.join("prometheus.yml");
                if !config.exists() {
                    std::fs::write(&config, "rule_files: [rules-*.yml]\n")?;
                }
                command.arg(format!("--config.file={}", config.display()));
                command.arg(format!("--storage.tsdb.path={}", data.display()));
                command.arg(format!("--web.listen-address={address}"));
                command.arg("--web.enable-remote-write-receiver");
                command.arg(format!("--storage.tsdb.retention.time={RETENTION}"));
            }
            Product::Alertmanager => {
                command.arg(format!(
                    "--config.file={}",
                    directory.join("alertmanager.yml").display()
                ));
                command.arg(format!("--storage.path={}", data.display()));
                command.arg(format!("--web.listen-address={address}"));
                command.arg("--cluster.listen-address=");
            }
            Product::VictoriaMetrics | Product::VictoriaTraces => {
                command.arg(format!("-storageDataPath={}", data.display()));
                command.arg(format!("-httpListenAddr={address}"));
                command.arg(format!("-retentionPeriod={RETENTION}"));
            }
            Product::NodeExporter => {
                command.arg(format!("--web.listen-address={address}"));
                // Only Debian's build turns this on, and it would call the system's bus.
                command.arg("--no-collector.systemd");
            }
        }
        more(&mut command);
        let (out, errors) = (data.with_extension("out"), data.with_extension("err"));
        let mut running = Running::spawn(command, address, data)?;
        let started = match self {
            Product::Quorate | Product::QuorateEncrypted | Product::QuorateOfFive | Product::QuorateAlone => {
                running.await_announcement(&out)
            }
            Product::QuorateServer | Product::Prometheus | Product::Alertmanager => {
                running.await_ok("/-/ready")
            }
            Product::VictoriaMetrics | Product::VictoriaTraces => running.await_ok("/health"),
            Product::NodeExporter => running.await_ok("/metrics"),
        };
        started.with_context(|| std::fs::read_to_string(&errors).unwrap_or_default())?;
        if let Some(file) = std::env::var_os("QUORATE_BENCH_CLEANING").filter(|_| self == Product::Quorate) {
            let mut apply = running.command()?;
            apply.args(["cleaning", "apply"]).arg(file);
            ensure!(apply.status()?.success(), "{apply:?} failed");
        }
        Ok(running)
    }
}

/// Starts three nodes below `directory`, with default settings but for the number of shards, which `quorate dev` fixes.
pub fn start_nodes(directory: &Path, shards: u32) -> Result<Vec<Running>> {
    let addresses: Vec<String> = free_addresses().take(6).collect();
    let (http, grpc) = addresses
        .split_at_checked(3)
        .filter(|(_, grpc)| grpc.len() == 3)
        .context("no free ports on loopback")?;
    let peers: Vec<String> = (1..=3)
        .zip(grpc)
        .map(|(id, grpc)| format!("{id}={grpc}"))
        .collect();
    let mut nodes = Vec::new();
    for (id, (http, grpc)) in (1..=3).zip(http.iter().zip(grpc)) {
        let data = directory.join(format!("node-{id}"));
        let mut command = child_command(&Product::Quorate.program()?);
        command.args([
            "server",
            "--node-id",
            &format!("{id}"),
            "--peers",
            &peers.join(","),
        ]);
        command
            .arg("--http-listen")
            .arg(http)
            .arg("--grpc-listen")
            .arg(grpc);
        command
            .args(["--shards", &shards.to_string(), "--data-dir"])
            .arg(&data);
        nodes.push(Running::spawn(command, http.clone(), data)?);
    }
    for node in &mut nodes {
        let errors = node.directory.with_extension("err");
        node.await_ok("/-/ready")
            .with_context(|| std::fs::read_to_string(&errors).unwrap_or_default())?;
    }
    Ok(nodes)
}

/// The kernel kills the program when the thread that starts it ends, however that happens.
fn child_command(program: &Path) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).arg(program);
    command
}

impl Running {
    /// Starts a server. Its output goes to files beside the directory of its `data`.
    fn spawn(mut command: Command, address: String, data: PathBuf) -> Result<Running> {
        command
            .stdin(Stdio::null())
            .stdout(File::create(data.with_extension("out"))?)
            .stderr(File::create(data.with_extension("err"))?);
        let main = command
            .spawn()
            .with_context(|| format!("can't start {command:?}"))?;
        Ok(Running {
            pids: vec![main.id()],
            main,
            targets: vec![address],
            directory: data,
            endpoint: None,
        })
    }

    /// The `quorate` command, directed at this cluster.
    pub fn command(&self) -> Result<Command> {
        let mut command = Command::new(quorate_path()?);
        command.env(
            "QUORATE_ENDPOINT",
            self.endpoint.as_ref().context("no node was announced")?,
        );
        Ok(command)
    }

    /// Sends it a load, encrypted if it has certificates.
    pub fn send(&self, load: &LoadOptions) -> Result<Sent> {
        load.send_trusting(&self.targets, self.authority()?.as_deref())
    }

    /// The certificate of its authority in PEM, if it has one.
    pub fn authority(&self) -> Result<Option<Vec<u8>>> {
        let file = self.directory.join("certificates/authority/ca.crt");
        Ok(file.exists().then(|| std::fs::read(file)).transpose()?)
    }

    /// Waits until it returns the samples that it acknowledged. A measurement without them would mean nothing.
    pub fn await_samples(&self, load: &LoadOptions) -> Result<()> {
        let window_s = i64::from(load.scrapes) * load.interval_ms / 1_000 + 1;
        let query = format!("sum(count_over_time(node_load1[{window_s}s]))");
        let expected = load.hosts() as f64 * f64::from(load.scrapes);
        until(VISIBLE, || {
            let found = self.query(&query, load.end_ms())?;
            ensure!(
                found == [expected],
                "node_load1 has {found:?} of {expected} samples"
            );
            Ok(())
        })
    }

    /// CPU time that all its processes have used so far, user and system, in seconds.
    pub fn cpu_seconds(&self) -> Result<f64> {
        self.pids.iter().map(|pid| measure::cpu_seconds(*pid)).sum()
    }

    /// Anonymous resident memory of all its processes, in bytes.
    pub fn anonymous_memory_bytes(&self) -> Result<u64> {
        self.pids
            .iter()
            .map(|pid| measure::anonymous_memory_bytes(*pid))
            .sum()
    }

    /// Waits until it has been almost idle for a whole `period`.
    pub fn await_quiet(&self, period: Duration) -> Result<()> {
        until(QUIET, || {
            let before_s = self.cpu_seconds()?;
            std::thread::sleep(period);
            let used_s = self.cpu_seconds()? - before_s;
            ensure!(used_s <= QUIET_CORES * period.as_secs_f64(), "it is still busy");
            Ok(())
        })
    }

    /// The value of a metric at `/metrics`, summed over all processes and labels.
    pub fn figure(&self, name: &str) -> Result<f64> {
        let mut sum = 0.0;
        for target in &self.targets {
            let url = format!("http://{target}/metrics");
            let text = ureq::get(&url).call()?.body_mut().read_to_string()?;
            let found = text.lines().filter_map(|line| {
                line.strip_prefix(name)
                    .filter(|rest| rest.starts_with([' ', '{']))
            });
            let values: Vec<&str> = found.filter_map(|rest| rest.rsplit(' ').next()).collect();
            ensure!(!values.is_empty(), "no {name}");
            for value in values {
                sum += value.parse::<f64>()?;
            }
        }
        Ok(sum)
    }

    /// The values of an instant vector.
    pub fn query(&self, query: &str, time_ms: i64) -> Result<Vec<f64>> {
        let time = format!("{}.{:03}", time_ms / 1_000, time_ms % 1_000);
        let target = self.targets.first().context("no target")?;
        let body = ask(target, "query", &[("query", query), ("time", &time)])?;
        let json: serde_json::Value = serde_json::from_str(&body)?;
        let result = json["data"]["result"].as_array().context("no result")?.iter();
        result
            .map(|series| Ok(series["value"][1].as_str().context("no value")?.parse()?))
            .collect()
    }

    /// Applies rule groups, each in the format of Prometheus's rule files.
    pub fn apply_rules(&self, product: Product, groups: &[serde_json::Value]) -> Result<()> {
        if product == Product::Prometheus {
            let file = serde_json::json!({ "groups": groups });
            std::fs::write(self.directory.with_file_name("rules-1.yml"), file.to_string())?;
            return signal(self.main.id(), Signal::HUP);
        }
        let target = self.targets.first().context("no target")?;
        for group in groups {
            ureq::post(format!("http://{target}/prometheus/config/v1/rules/bench"))
                .send(group.to_string())?;
        }
        Ok(())
    }

    /// Kills the first node of a cluster, starts it again, and waits until it is ready.
    pub fn restart_first_node(&mut self) -> Result<()> {
        signal(self.pids[0], Signal::KILL)?;
        let mut restart = Command::new(quorate_path()?);
        restart
            .args(["dev", "restart", "1", "--dir"])
            .arg(&self.directory);
        let said = String::from_utf8(restart.stderr(Stdio::inherit()).output()?.stdout)?;
        let pid = said.split(", ").find_map(|part| part.strip_prefix("pid "));
        self.pids[0] = pid.with_context(|| format!("{restart:?} failed"))?.parse()?;
        self.await_ok("/-/ready")
    }

    /// Kills the node at this index of [`Running::pids`].
    pub fn kill_node(&self, index: usize) -> Result<()> {
        signal(*self.pids.get(index).context("no such node")?, Signal::KILL)
    }

    /// Ends all its processes at once, as a crash would.
    pub fn kill(mut self) -> Result<()> {
        let gone = |pid: &u32| !Path::new(&format!("/proc/{pid}")).exists();
        for pid in self.pids.iter().filter(|pid| !gone(pid)) {
            signal(*pid, Signal::KILL)?;
        }
        self.main.kill()?;
        self.main.wait()?;
        until(STOP, || {
            ensure!(self.pids.iter().all(gone), "a killed process is still there");
            Ok(())
        })
    }

    /// Shuts it down gracefully.
    pub fn stop(mut self) -> Result<()> {
        signal(self.main.id(), Signal::TERM)?;
        let status = until(STOP, || self.main.try_wait()?.context("it runs still"))?;
        ensure!(status.success(), "ended with {status}");
        Ok(())
    }

    fn await_announcement(&mut self, out: &Path) -> Result<()> {
        let announcement: Announcement = until(START, || {
            if let Some(status) = self.main.try_wait()? {
                return Ok(Err(anyhow!("quorate dev ended with {status}")));
            }
            let text = std::fs::read_to_string(out)?;
            let (line, _) = text.split_once('\n').context("it has not said that it runs")?;
            Ok(serde_json::from_str(line).map_err(Into::into))
        })??;
        self.endpoint = announcement.nodes.first().map(|node| node.grpc.clone());
        self.pids = announcement.nodes.iter().map(|node| node.pid).collect();
        self.targets = announcement.nodes.into_iter().map(|node| node.http).collect();
        Ok(())
    }

    fn await_ok(&mut self, path: &str) -> Result<()> {
        let url = format!("http://{}{path}", self.targets.first().context("no target")?);
        until(START, || {
            if let Some(status) = self.main.try_wait()? {
                return Ok(Err(anyhow!("ended with {status}")));
            }
            ureq::get(&url).call()?;
            Ok(Ok(()))
        })?
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // After a graceful shutdown, none of this finds a process. `quorate dev` stops its nodes when it gets the
        // signal.
        if matches!(self.main.try_wait(), Ok(None)) {
            let _told = signal(self.main.id(), Signal::TERM);
            let _ended = until(STOP, || self.main.try_wait()?.context("it runs still"));
        }
        let _killed = self.main.kill();
        let _reaped = self.main.wait();
    }
}

/// The whole response of Prometheus's API at an address, whatever its status.
pub fn ask(target: &str, path: &str, parameters: &[(&str, &str)]) -> Result<String> {
    let form = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(parameters)
        .finish();
    let agent: ureq::Agent = ureq::Agent::config_builder()
        .http_status_as_error(false)
        .build()
        .into();
    let mut response = agent
        .post(format!("http://{target}/api/v1/{path}"))
        .header("content-type", "application/x-www-form-urlencoded")
        .send(form)?;
    Ok(response
        .body_mut()
        .with_config()
        .limit(MAX_ANSWER)
        .read_to_string()?)
}

fn signal(pid: u32, signal: Signal) -> Result<()> {
    let pid = i32::try_from(pid)
        .ok()
        .and_then(Pid::from_raw)
        .context("no process id")?;
    Ok(kill_process(pid, signal)?)
}

/// Repeats `check` until it succeeds.
pub fn until<T>(limit: Duration, mut check: impl FnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + limit;
    loop {
        match check() {
            Ok(value) => return Ok(value),
            Err(error) if Instant::now() >= deadline => {
                return Err(error.context(format!("waited {limit:?}")));
            }
            Err(_) => std::thread::sleep(POLL),
        }
    }
}

fn quorate_path() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("QUORATE_BIN") {
        return Ok(path.into());
    }
    let own = std::env::current_exe()?;
    Ok(own.with_file_name("quorate"))
}

/// Ports below the kernel's range for outgoing connections, so that none of those takes them.
fn free_addresses() -> impl Iterator<Item = String> {
    let addresses = (21_000..32_000).map(|port| format!("127.0.0.1:{port}"));
    addresses.filter(|address| TcpListener::bind(address).is_ok())
}
