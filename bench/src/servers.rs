//! Starts and stops the servers that are compared. Each starts empty, listens on loopback, and has its own data
//! directory, which is removed at the end.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use quorate_test_support::process::{self, Process, quorate_binary};
use quorate_test_support::{DevCluster, Server, ports, wait};
use rustix::process::Signal;

use crate::load::{LoadOptions, Sent};
use crate::{loki, measure, tempo};

/// How long to wait for a server to make acknowledged samples visible to queries.
const VISIBLE: Duration = Duration::from_secs(60);
/// The retention of the servers. It is longer than the month that a dashboard may show.
const RETENTION: &str = "45d";
const START: Duration = Duration::from_secs(120);
const STOP: Duration = Duration::from_secs(300);
/// The largest response, in bytes.
pub(crate) const MAX_ANSWER: u64 = 1 << 30;
/// The polling interval. Restarts are timed by polling, so the interval is much shorter than a restart.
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
    /// Six nodes, three copies: no node has every series.
    #[value(name = "quorate-6")]
    QuorateOfSix,
    /// Debian's Prometheus with its remote-write receiver.
    Prometheus,
    /// Debian's VictoriaMetrics, single node.
    VictoriaMetrics,
    /// One node.
    #[value(skip)]
    QuorateAlone,
    /// One node without `quorate dev`, whose polling would make the measured startup time imprecise.
    #[value(skip)]
    QuorateServer,
    /// Debian's Alertmanager. It reads `alertmanager.yml` from the directory that is passed when it is started.
    #[value(skip)]
    Alertmanager,
    /// VictoriaTraces, single node. Debian lacks it, so it is started by [`Product::start_program`].
    #[value(skip)]
    VictoriaTraces,
    /// Tempo as one process, which is also started by [`Product::start_program`].
    #[value(skip)]
    Tempo,
    /// VictoriaLogs, single node, which is also started by [`Product::start_program`].
    #[value(skip)]
    VictoriaLogs,
    /// Loki as one process, which is also started by [`Product::start_program`].
    #[value(skip)]
    Loki,
    /// VictoriaMetrics's agent, which is also started by [`Product::start_program`].
    #[value(skip)]
    Vmagent,
    /// Debian's node_exporter, as a source of real pages.
    #[value(skip)]
    NodeExporter,
}

/// Where servers keep their data while they are measured.
#[derive(Debug, clap::Args)]
pub struct DataArgs {
    /// The directory in which the servers keep their data during the benchmark. Default: the system's temporary
    /// directory.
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

/// Fails unless the program that a flag names is a file.
pub fn check_program(flag: &str, program: Option<&Path>) -> Result<()> {
    match program.filter(|program| !program.is_file()) {
        Some(program) => bail!("{flag} names {}, which is no file", program.display()),
        None => Ok(()),
    }
}

/// Measures one product after another; peers that are not installed are left out.
pub fn measure_each<T>(products: &[Product], measure: impl FnMut(Product) -> Result<T>) -> Result<Vec<T>> {
    installed(products, Product::program)?
        .into_iter()
        .map(measure)
        .collect()
}

/// The `wanted` products without the peers that have no `program`.
pub(crate) fn installed(
    wanted: &[Product],
    program: impl Fn(Product) -> Result<PathBuf>,
) -> Result<Vec<Product>> {
    let mut installed = Vec::new();
    for &product in wanted {
        match program(product) {
            Ok(_) => installed.push(product),
            Err(missing) if product.copies() == 1 => eprintln!("SKIPPED {}: {missing}", product.name()),
            Err(missing) => return Err(missing),
        }
    }
    Ok(installed)
}

/// A running server or cluster.
#[derive(Debug)]
pub struct Running {
    main: Main,
    /// `host:port` of each HTTP endpoint.
    pub targets: Vec<String>,
    /// The URLs that take spans in OTLP.
    pub span_urls: Vec<String>,
    /// The ids of all server processes.
    pub pids: Vec<u32>,
    /// The server's data directory.
    pub directory: PathBuf,
}

/// What was started.
#[derive(Debug)]
enum Main {
    Cluster(DevCluster),
    Single(Process),
    /// A process that is killed at the end. Tempo may not finish its shutdown, and Loki's is slow.
    Killed(Process),
}

impl Product {
    /// Returns the product's name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Product::Quorate => "quorate",
            Product::QuorateEncrypted => "quorate-tls",
            Product::QuorateOfSix => "quorate-6",
            Product::Prometheus => "prometheus",
            Product::VictoriaMetrics => "victoria-metrics",
            Product::QuorateAlone => "quorate-1",
            Product::QuorateServer => "quorate-server",
            Product::Alertmanager => "alertmanager",
            Product::VictoriaTraces => "victoria-traces",
            Product::Tempo => "tempo",
            Product::VictoriaLogs => "victoria-logs",
            Product::Loki => "loki",
            Product::Vmagent => "vmagent",
            Product::NodeExporter => "node-exporter",
        }
    }

    /// Returns how many copies of each sample the product stores.
    pub fn copies(self) -> u32 {
        match self {
            Product::Quorate | Product::QuorateEncrypted | Product::QuorateOfSix => 3,
            Product::Prometheus
            | Product::VictoriaMetrics
            | Product::QuorateAlone
            | Product::QuorateServer
            | Product::VictoriaTraces
            | Product::Tempo
            | Product::VictoriaLogs
            | Product::Loki
            | Product::Vmagent
            | Product::NodeExporter
            | Product::Alertmanager => 1,
        }
    }

    /// Returns the path of the product's program, or an error that says how to install it.
    pub fn program(self) -> Result<PathBuf> {
        let (path, hint): (PathBuf, _) = match self {
            Product::Quorate
            | Product::QuorateEncrypted
            | Product::QuorateOfSix
            | Product::QuorateAlone
            | Product::QuorateServer => return quorate_binary(),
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
            Product::VictoriaTraces
            | Product::Tempo
            | Product::VictoriaLogs
            | Product::Loki
            | Product::Vmagent => {
                bail!("{} has no usual path; name its program", self.name())
            }
        };
        ensure!(path.is_file(), "{} not found: {hint}", path.display());
        Ok(path)
    }

    /// Starts the product below `directory`, and waits until it accepts writes.
    pub fn start(self, directory: &Path) -> Result<Running> {
        std::fs::create_dir(directory.join(self.name()))?;
        self.start_with(directory, |_| {})
    }

    /// Like `start`, but `more` can add flags or environment variables.
    pub fn start_with(self, directory: &Path, more: impl FnOnce(&mut Command)) -> Result<Running> {
        self.start_program(&self.program()?, directory, more)
    }

    /// Like `start_with`, but runs `program`, which may be another build of the product.
    pub fn start_program(
        self,
        program: &Path,
        directory: &Path,
        more: impl FnOnce(&mut Command),
    ) -> Result<Running> {
        let data = directory.join(self.name());
        std::fs::create_dir_all(&data)?;
        let mut command = Command::new(program);
        let address = ports::free_address()?;
        let mut otlp = address.clone();
        match self {
            Product::Quorate | Product::QuorateEncrypted | Product::QuorateOfSix | Product::QuorateAlone => {
                let nodes = match self {
                    Product::QuorateAlone => 1,
                    Product::QuorateOfSix => 6,
                    _ => 3,
                };
                return self.start_cluster(program, data, nodes, more);
            }
            Product::QuorateServer => {
                let server = Server {
                    http: address.clone(),
                    data_dir: data.clone(),
                    ..Server::new(directory, 1)?
                };
                command = server.command(command);
                command.args(["--node-id=1", "--replication-factor=1"]);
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
            Product::VictoriaMetrics | Product::VictoriaTraces | Product::VictoriaLogs => {
                command.arg(format!("-storageDataPath={}", data.display()));
                command.arg(format!("-httpListenAddr={address}"));
                command.arg(format!("-retentionPeriod={RETENTION}"));
            }
            Product::Vmagent => {
                command.arg(format!("-remoteWrite.tmpDataPath={}", data.display()));
                command.arg(format!("-httpListenAddr={address}"));
            }
            Product::Loki => loki::configure(&mut command, &data, &address)?,
            Product::Tempo => otlp = tempo::configure(&mut command, &data, &address)?,
            Product::NodeExporter => {
                command.arg(format!("--web.listen-address={address}"));
                // Turn off the systemd collector, which would call D-Bus. Only Debian's build has it on by default.
                command.arg("--no-collector.systemd");
            }
        }
        more(&mut command);
        let mut process = Process::spawn(self.name(), command, &data.with_extension("log"))?;
        let path = match self {
            Product::VictoriaMetrics | Product::VictoriaTraces | Product::VictoriaLogs | Product::Vmagent => {
                "/health"
            }
            Product::NodeExporter => "/metrics",
            Product::Tempo | Product::Loki => "/ready",
            _ => "/-/ready",
        };
        process.await_ok(&address, path, START)?;
        if self == Product::VictoriaTraces {
            otlp += "/insert/opentelemetry";
        }
        Ok(Running {
            pids: vec![process.pid()],
            main: match self {
                Product::Tempo | Product::Loki => Main::Killed(process),
                _ => Main::Single(process),
            },
            targets: vec![address],
            span_urls: vec![span_url(&otlp)],
            directory: data,
        })
    }

    fn start_cluster(
        self,
        program: &Path,
        data: PathBuf,
        nodes: usize,
        more: impl FnOnce(&mut Command),
    ) -> Result<Running> {
        let certificates = data.join("certificates");
        if self == Product::QuorateEncrypted && !certificates.exists() {
            let mut make = Command::new(program);
            let nodes = "1=127.0.0.1,2=127.0.0.1,3=127.0.0.1";
            make.args(["cert", "init", "--nodes", nodes, "--out"])
                .arg(certificates);
            ensure!(make.stdout(Stdio::null()).status()?.success(), "{make:?} failed");
        }
        let cluster = DevCluster::start(Command::new(program), &data, nodes, |command| {
            // Raise the limit on rules, so that it doesn't restrict the benchmarks.
            command.env("QUORATE_ALERTING_MAX_RULES", "1000000");
            more(
                command
                    .env("QUORATE_LIMITS_RETENTION", RETENTION)
                    .arg("--no-collector"),
            );
        })?;
        let running = Running {
            targets: cluster.nodes.iter().map(|node| node.http.clone()).collect(),
            span_urls: cluster.nodes.iter().map(|node| span_url(&node.http)).collect(),
            pids: cluster.nodes.iter().map(|node| node.pid).collect(),
            main: Main::Cluster(cluster),
            directory: data,
        };
        if let Some(file) = std::env::var_os("QUORATE_BENCH_CLEANING").filter(|_| self == Product::Quorate) {
            let mut apply = running.command()?;
            apply.args(["cleaning", "apply"]).arg(file);
            ensure!(apply.status()?.success(), "{apply:?} failed");
        }
        Ok(running)
    }
}

/// Starts `quorate dev` with this many nodes in `directory`.
pub fn start_cluster(directory: &Path, nodes: usize) -> Result<Running> {
    Product::Quorate.start_cluster(&quorate_binary()?, directory.to_owned(), nodes, |_| {})
}

fn span_url(address: &str) -> String {
    format!("http://{address}/v1/traces")
}

/// Starts three nodes below `directory`, with `shards` shards and otherwise default settings. `quorate dev` can't be
/// used, because its number of shards is fixed.
pub fn start_nodes(directory: &Path, shards: u32) -> Result<Vec<Running>> {
    let servers = (1..=3)
        .map(|id| Server::new(directory, id))
        .collect::<Result<Vec<_>>>()?;
    let start = |server: &Server| {
        let flags = [
            format!("--node-id={}", server.id),
            format!("--shards={shards}"),
            Server::peers_flag(&servers),
        ];
        server.start(Command::new(quorate_binary()?), &flags)
    };
    let processes = servers.iter().map(start).collect::<Result<Vec<_>>>()?;
    let await_ready = |(server, mut process): (Server, Process)| {
        process.await_ok(&server.http, "/-/ready", START)?;
        Ok(Running::single(process, server.http, server.data_dir))
    };
    servers.into_iter().zip(processes).map(await_ready).collect()
}

impl Running {
    /// A server that is one process, whose HTTP is at `address`.
    pub(crate) fn single(process: Process, address: String, directory: PathBuf) -> Running {
        Running {
            pids: vec![process.pid()],
            main: Main::Single(process),
            span_urls: vec![span_url(&address)],
            targets: vec![address],
            directory,
        }
    }

    fn process(&mut self) -> &mut Process {
        match &mut self.main {
            Main::Cluster(cluster) => &mut cluster.supervisor,
            Main::Single(process) | Main::Killed(process) => process,
        }
    }

    /// The `quorate` command, directed at this cluster.
    pub fn command(&self) -> Result<Command> {
        let Main::Cluster(cluster) = &self.main else {
            bail!("only a cluster of `quorate dev` takes commands");
        };
        let mut command = Command::new(quorate_binary()?);
        command.env("QUORATE_ENDPOINT", &cluster.nodes[0].grpc);
        Ok(command)
    }

    /// Sends a load to the server, over TLS if it has certificates.
    pub fn send(&self, load: &LoadOptions) -> Result<Sent> {
        load.send_trusting(&self.targets, self.authority()?.as_deref())
    }

    /// Returns the certificate of the server's authority in PEM, if it has one.
    pub fn authority(&self) -> Result<Option<Vec<u8>>> {
        let file = self.directory.join("certificates/authority/ca.crt");
        Ok(file.exists().then(|| std::fs::read(file)).transpose()?)
    }

    /// Waits until the server returns the samples that it acknowledged. A measurement without them would mean nothing.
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

    /// Returns the user and system CPU time that all processes of the server have used so far, in seconds.
    pub fn cpu_seconds(&self) -> Result<f64> {
        self.pids.iter().map(|pid| measure::cpu_seconds(*pid)).sum()
    }

    /// Returns the anonymous resident memory of all processes of the server, in bytes.
    pub fn anonymous_memory_bytes(&self) -> Result<u64> {
        self.pids
            .iter()
            .map(|pid| measure::anonymous_memory_bytes(*pid))
            .sum()
    }

    /// Waits until the server has been almost idle for a whole `period`.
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
        self.figure_with(name, "")
    }

    /// Like `figure`, but only for the series that have a label, which is written as `name="value"`.
    pub fn figure_with(&self, name: &str, label: &str) -> Result<f64> {
        let mut sum = 0.0;
        for target in &self.targets {
            let url = format!("http://{target}/metrics");
            let text = ureq::get(&url).call()?.body_mut().read_to_string()?;
            let found = text.lines().filter_map(|line| {
                line.strip_prefix(name)
                    .filter(|rest| rest.starts_with([' ', '{']) && rest.contains(label))
            });
            let values: Vec<&str> = found.filter_map(|rest| rest.rsplit(' ').next()).collect();
            ensure!(!values.is_empty(), "no {name} {label}");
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
        let result = json["data"]["result"].as_array();
        let result = result.with_context(|| format!("{query} has no result: {body:.500}"))?;
        result
            .iter()
            .map(|series| Ok(series["value"][1].as_str().context("no value")?.parse()?))
            .collect()
    }

    /// Applies rule groups, each in the format of Prometheus's rule files.
    pub fn apply_rules(&self, product: Product, groups: &[serde_json::Value]) -> Result<()> {
        if product == Product::Prometheus {
            let file = serde_json::json!({ "groups": groups });
            std::fs::write(self.directory.with_file_name("rules-1.yml"), file.to_string())?;
            return process::send(self.pids[0], Signal::HUP);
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
        self.kill_node(0)?;
        let Main::Cluster(cluster) = &mut self.main else {
            bail!("only `quorate dev` restarts a node");
        };
        cluster.restart(&[1])?;
        self.pids[0] = cluster.nodes[0].pid;
        cluster.supervisor.await_ok(&self.targets[0], "/-/ready", START)
    }

    /// Kills the node at this index of [`Running::pids`].
    pub fn kill_node(&self, index: usize) -> Result<()> {
        process::send(*self.pids.get(index).context("no such node")?, Signal::KILL)
    }

    /// Kills all processes of the server at once, as a crash would.
    pub fn kill(mut self) -> Result<()> {
        let gone = |pid: &u32| !Path::new(&format!("/proc/{pid}")).exists();
        for pid in self.pids.iter().filter(|pid| !gone(pid)) {
            process::send(*pid, Signal::KILL)?;
        }
        self.process().kill()?;
        until(STOP, || {
            ensure!(self.pids.iter().all(gone), "a killed process is still there");
            Ok(())
        })
    }

    /// Shuts the server down gracefully.
    pub fn stop(mut self) -> Result<()> {
        self.process().terminate(STOP)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Try a graceful shutdown first, because a binary that records a profile writes it only then.
        if !matches!(self.main, Main::Killed(_)) && self.process().check_running().is_ok() {
            let _stopped = self.process().terminate(STOP);
        }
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

/// Repeats `check` until it succeeds.
pub fn until<T>(limit: Duration, check: impl FnMut() -> Result<T>) -> Result<T> {
    wait::until_every(POLL, "the server", limit, check)
}
