//! `quorate agent`: collects metrics and logs on a machine without a node, and buffers them while the cluster is unreachable.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use quorate_access::Descriptors;
use quorate_agent::{Agent, AgentOptions, Host, LogsConfig, LogsOptions, Pods, RemoteWrite, preview_logs};
use quorate_config::Config;
use quorate_outgoing::{Client, HttpConfig, Secret};
use quorate_proto::with_causes;
use quorate_scrape_discovery::ScrapeOptions;
use quorate_scrape_discovery::kubernetes::ApiServer;
use rustix::process::{Resource, getrlimit};
use tokio::signal::unix::{SignalKind, signal};

use super::connect::parse_duration;
use super::login::{LoginArgs, Token};
use super::{print, scrape};

/// The maximum number of log files that stay open. Log files get a quarter of the file descriptor limit, and scrape
/// targets get the rest.
const MAX_OPEN_LOG_FILES: u64 = 8_192;

/// Flags of `quorate agent`.
#[derive(Debug, Args)]
pub struct AgentArgs {
    /// Comma-separated HTTP URLs of nodes, such as http://node-1:7400. Data is sent to one that is reachable.
    #[arg(long, required_unless_present = "logs_dry_run", value_delimiter = ',', value_parser = write_url, value_name = "URL")]
    url: Vec<String>,
    /// A file with credentials and TLS settings in the format of Prometheus's http_config. Its credentials override
    /// those from the environment.
    #[arg(long = "http-config-file", alias = "http-config", value_name = "FILE")]
    http_config: Option<PathBuf>,
    #[command(flatten)]
    login: LoginArgs,
    /// The tenant to write to. Default: the token's tenant, or else `default`.
    #[arg(long, env = "QUORATE_TENANT")]
    tenant: Option<String>,
    /// Scrape the targets in this Prometheus configuration file. SIGHUP reloads it.
    #[arg(long, value_name = "FILE")]
    scrape: Option<PathBuf>,
    /// The directory in which samples and log lines are buffered until the cluster has stored them.
    #[arg(long, required_unless_present = "logs_dry_run", value_name = "DIR")]
    buffer_dir: Option<PathBuf>,
    /// Size of the buffer of samples in MiB. When it is full, the oldest samples are dropped.
    #[arg(long, default_value_t = 1_024, value_parser = clap::value_parser!(u32).range(1..), value_name = "MIB")]
    buffer_mib: u32,
    /// How often to collect host metrics.
    #[arg(long, default_value = "15s", value_parser = parse_duration, value_name = "DURATION")]
    interval: Duration,
    /// The `instance` label of host metrics and logs. Default: HOSTNAME:9100, as for node_exporter.
    #[arg(long, value_name = "NAME")]
    instance: Option<String>,
    /// Don't collect host metrics.
    #[arg(long)]
    no_host: bool,
    /// The `job` label of host metrics. Default: node.
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new(), conflicts_with = "no_host")]
    host_job: Option<String>,
    /// The `job` label of the agent's own metrics. Two agents on one host need different ones.
    #[arg(long, default_value = "quorate-agent", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    own_job: String,
    /// Where the host's root directory is mounted in a container, for the metrics of its file systems.
    #[arg(long, value_name = "DIR", conflicts_with = "no_host")]
    host_root: Option<PathBuf>,
    /// The Kubernetes Node on which the agent's pod runs. Its name becomes the label `node`, and the agent adds each
    /// pod's workload and labels from the API server to the pod's log lines.
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    kubernetes_node: Option<String>,
    /// Follow the log files that match this glob, such as '/var/log/*.log'. Quote it, so that files which appear later
    /// match too. Can be repeated.
    #[arg(long, value_name = "GLOB")]
    logs: Vec<String>,
    /// Follow systemd's journal.
    #[arg(long)]
    journal: bool,
    /// A YAML file with log files and the journal to follow, and their labels, formats and encodings.
    #[arg(long, value_name = "FILE")]
    logs_config_file: Option<PathBuf>,
    /// Size of the buffer of log lines in MiB. When it is full, reading stops.
    #[arg(long, default_value_t = 1_024, value_parser = clap::value_parser!(u32).range(1..), value_name = "MIB")]
    logs_buffer_mib: u32,
    /// Print the time, labels, metadata and text of each line in the log files as JSON, and exit. Nothing is sent or
    /// stored, and the journal is not read.
    #[arg(long)]
    logs_dry_run: bool,
}

impl AgentArgs {
    fn instance(&self) -> String {
        self.instance
            .clone()
            .unwrap_or_else(|| format!("{}:9100", hostname()))
    }

    fn host(&self) -> anyhow::Result<Host> {
        if let Some(root) = &self.host_root {
            let mounts = root.join("proc/1/mounts");
            std::fs::File::open(&mounts).with_context(|| {
                format!(
                    "--host-root: can't read {}; mount the host's / there, with its submounts",
                    mounts.display()
                )
            })?;
        }
        let usual = Host::new(self.instance());
        Ok(Host {
            job: self.host_job.clone().unwrap_or(usual.job),
            node: self.kubernetes_node.clone(),
            root: self.host_root.clone(),
            ..usual
        })
    }

    fn logs(&self) -> anyhow::Result<LogsOptions> {
        let mut config = LogsConfig::default();
        if let Some(file) = &self.logs_config_file {
            let folder = file.parent().unwrap_or(Path::new(""));
            config = LogsConfig::read(&quorate_config::read_file(file)?, folder).map_err(|errors| {
                let lines = errors.iter().map(|error| format!("{}:{error}", file.display()));
                anyhow!(Vec::from_iter(lines).join("\n"))
            })?;
        }
        for glob in &self.logs {
            config.add_files(glob).context("--logs")?;
        }
        if self.journal {
            config.add_journal();
        }
        let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let mut labels = BTreeMap::from([("host".into(), hostname()), ("instance".into(), self.instance())]);
        labels.extend(self.kubernetes_node.clone().map(|node| ("node".into(), node)));
        Ok(LogsOptions {
            config,
            labels,
            pods: None,
            max_buffer_bytes: u64::from(self.logs_buffer_mib) << 20,
            max_open_files: (descriptors / 4).min(MAX_OPEN_LOG_FILES) as usize,
        })
    }
}

fn hostname() -> String {
    rustix::system::uname().nodename().to_string_lossy().into()
}

/// A line as `--logs-dry-run` prints it.
#[derive(serde::Serialize)]
struct PrintedLine<'a> {
    time: String,
    labels: BTreeMap<&'a str, &'a str>,
    metadata: BTreeMap<&'a str, &'a str>,
    text: &'a str,
}

fn by_name(labels: &[quorate_line::Label]) -> BTreeMap<&str, &str> {
    labels.iter().map(|(name, value)| (&**name, &**value)).collect()
}

fn print_logs(logs: &LogsOptions) -> anyhow::Result<()> {
    ensure!(
        !logs.config.is_empty(),
        "--logs-dry-run needs --logs or --logs-config-file"
    );
    let unreadable = preview_logs(&logs.config, &logs.labels, |line| {
        print::line(serde_json::to_string(&PrintedLine {
            time: jiff::Timestamp::from_nanosecond(line.time_ns.into())?.to_string(),
            labels: by_name(line.stream.labels()),
            metadata: by_name(&line.metadata),
            text: &line.text,
        })?)
    })?;
    ensure!(
        unreadable == 0,
        "{} can't be read",
        print::counted(unreadable, "file")
    );
    Ok(())
}

fn write_url(text: &str) -> Result<String, &'static str> {
    let url = text
        .parse::<http::Uri>()
        .ok()
        .filter(|url| matches!(url.scheme_str(), Some("http" | "https")));
    Ok(
        match url
            .ok_or("expected http://HOST:PORT or https://HOST:PORT")?
            .path()
        {
            "/" => format!("{}/api/v1/write", text.trim_end_matches('/')),
            _ => text.to_owned(),
        },
    )
}

/// Runs `quorate agent` until a signal ends it.
pub async fn run(args: AgentArgs) -> anyhow::Result<()> {
    ensure!(!args.interval.is_zero(), "--interval has to be longer than 0");
    let Some(buffer_dir) = args.buffer_dir.as_ref().filter(|_| !args.logs_dry_run) else {
        return print_logs(&args.logs()?);
    };
    let read = || args.scrape.as_deref().map(scrape::read_jobs).transpose();
    let config = read()?.unwrap_or_default();
    let mut hangup = signal(SignalKind::hangup())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    // Raise the limit on open files, because each target needs a file descriptor for its connection.
    let defaults = Config::default();
    quorate_access::raise_limit(&defaults);
    let options = AgentOptions {
        buffer_dir: buffer_dir.clone(),
        max_buffer_bytes: u64::from(args.buffer_mib) << 20,
        host: args.host()?,
        own_job: args.own_job.clone(),
        interval: args.interval,
        gathers_host: !args.no_host,
        scrape: ScrapeOptions::new(&defaults, Descriptors::of(&defaults).tables),
    };
    let mut logs = args.logs()?;
    let remote_write = remote_write(&args)?;
    if let Some(node) = args.kubernetes_node.as_ref().filter(|_| !logs.config.is_empty()) {
        let api = ApiServer::of_pod().map_err(|_| anyhow!("--kubernetes-node works only in a pod"))?;
        logs.pods = Some(Pods::follow(api, node).await);
    }
    let agent = match Agent::start(options, logs, remote_write) {
        Err(error) if error.kind() == std::io::ErrorKind::InvalidInput => return Err(error.into()),
        agent => agent.with_context(|| format!("can't open the buffer in {}", buffer_dir.display()))?,
    };
    agent.configure(&config);
    tracing::info!(jobs = ?config.job_names(), "the agent is running");
    loop {
        tokio::select! {
            _ = hangup.recv() => match read() {
                Ok(config) => agent.configure(&config.unwrap_or_default()),
                Err(error) => tracing::error!("reload failed, keeping the previous jobs: {}", with_causes(error.as_ref())),
            },
            _ = interrupt.recv() => break,
            _ = terminate.recv() => break,
        }
    }
    agent.stop().await;
    Ok(())
}

fn remote_write(args: &AgentArgs) -> anyhow::Result<RemoteWrite> {
    let file = args.http_config.as_deref();
    let tenant = args.tenant.as_deref();
    let mut config = match file {
        Some(file) => HttpConfig::from_yaml(&quorate_config::read_file(file)?)
            .map_err(anyhow::Error::msg)
            .with_context(|| file.display().to_string())?,
        None => HttpConfig::default(),
    };
    add_login(&mut config, args)?;
    // Don't follow redirects. A redirect to a login page would end in a 200, although nothing was stored.
    config.follow_redirects = false;
    tenant.map(quorate_api::check_tenant).transpose()?;
    let mut urls = args.url.clone();
    // Start at a random URL, so that agents with the same list spread over the nodes.
    urls.rotate_left(rand::random_range(0..args.url.len()));
    Ok(RemoteWrite {
        client: Client::new(&config, file.and_then(Path::parent).unwrap_or(Path::new("")))?,
        urls,
        tenant: tenant.map(str::parse).transpose()?,
    })
}

/// Adds credentials and certificates from flags and environment variables, unless `--http-config-file` already sets
/// them.
fn add_login(config: &mut HttpConfig, args: &AgentArgs) -> anyhow::Result<()> {
    let tls = config.tls_config.as_ref();
    let has_certificate = tls.is_some_and(|tls| tls.cert.is_some() || tls.cert_file.is_some());
    let has_authority = tls.is_some_and(|tls| tls.ca.is_some() || tls.ca_file.is_some());
    let has_user = |url: &String| url.split('/').nth(2).is_some_and(|host| host.contains('@'));
    let has_header = config.basic_auth.is_some()
        || config.authorization.is_some()
        || config.oauth2.is_some()
        || config.bearer_token.is_some()
        || config.bearer_token_file.is_some()
        || config
            .http_headers
            .iter()
            .flatten()
            .any(|(name, _)| name.eq_ignore_ascii_case("authorization"))
        || args.url.iter().any(has_user);
    if has_certificate && has_header {
        print::note(
            "warning: there are two logins; a node uses the certificate if it has roles, and otherwise the other credentials",
        );
    }
    let login = args.login.choose();
    let names_certificate =
        args.login.names_certificates() && login.tls.as_ref().is_some_and(|tls| tls.cert_file.is_some());
    ensure!(
        !(has_authority && args.login.names_certificates()),
        "both --http-config-file and --certificates-dir specify a certificate authority; use only one"
    );
    if has_certificate || has_header {
        ensure!(
            !args.login.names_token() && !names_certificate,
            "--http-config-file or --url has a login, and --token-file or --certificates-dir specifies another; use only one"
        );
        // `--http-config-file` or a URL has its own credentials, so those in the environment are ignored. Continue only
        // if `--certificates-dir` was given as a flag, to use its certificate authority.
        if !args.login.names_certificates() {
            return Ok(());
        }
    } else {
        print::warnings(&login.warnings);
        match login.token {
            Some(Token::File(file)) => config.bearer_token_file = Some(std::path::absolute(file)?),
            Some(Token::Text(text)) => config.bearer_token = Some(Secret::new(text.trim())),
            None => {}
        }
    }
    if let Some(given) = login.tls {
        // Make the paths absolute, because relative ones would be resolved against the directory of --http-config-file.
        let absolute = |path: Option<PathBuf>| path.map(std::path::absolute).transpose();
        let tls = config.tls_config.get_or_insert_default();
        if !has_authority {
            tls.ca_file = absolute(given.ca_file)?;
        }
        if given.cert_file.is_some() {
            (tls.cert_file, tls.key_file) = (absolute(given.cert_file)?, absolute(given.key_file)?);
        }
    }
    Ok(())
}
