//! `quorate agent`: collects where no node is, and keeps samples while the cluster can't be reached.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args;
use quorate_collect::{Agent, AgentOptions, Receivers};
use quorate_config::Config;
use quorate_outgoing::{Client, HttpConfig};
use tokio::signal::unix::{SignalKind, signal};

use super::connect::parse_duration;
use super::scrape;

/// Flags of `quorate agent`.
#[derive(Debug, Args)]
pub struct AgentArgs {
    /// HTTP addresses of nodes, with http:// or https:// and separated by commas. Samples go to one that answers.
    #[arg(long, required = true, value_delimiter = ',', value_parser = write_url, value_name = "URL")]
    url: Vec<String>,
    /// Login and certificates: a file with the keys of Prometheus's http_config.
    #[arg(long, value_name = "FILE")]
    http_config: Option<PathBuf>,
    /// The tenant. Default: the one that the token is for, else `default`.
    #[arg(long, env = "QUORATE_TENANT")]
    tenant: Option<String>,
    /// Scrape as this configuration file of Prometheus says. SIGHUP reads it again.
    #[arg(long, value_name = "FILE")]
    scrape: Option<PathBuf>,
    /// Where samples wait until the cluster has them.
    #[arg(long, value_name = "DIR")]
    buffer_dir: PathBuf,
    /// Size of the buffer in MiB. When it is full, the oldest samples are dropped.
    #[arg(long, default_value_t = 1_024, value_parser = clap::value_parser!(u32).range(1..), value_name = "MIB")]
    buffer_mib: u32,
    /// How often this machine's metrics are gathered.
    #[arg(long, default_value = "15s", value_parser = parse_duration, value_name = "DURATION")]
    interval: Duration,
    /// Their label `instance`. Default: HOSTNAME:9100, as for node_exporter.
    #[arg(long, value_name = "NAME")]
    instance: Option<String>,
    /// Leave this machine's metrics out.
    #[arg(long)]
    no_host: bool,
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
    let read = || args.scrape.as_deref().map(scrape::read_jobs).transpose();
    let config = read()?.unwrap_or_default();
    let (mut hangup, mut interrupt, mut terminate) = (
        signal(SignalKind::hangup())?,
        signal(SignalKind::interrupt())?,
        signal(SignalKind::terminate())?,
    );
    let hostname = || format!("{}:9100", rustix::system::uname().nodename().to_string_lossy());
    // Each target takes a connection.
    quorate_access::raise_limit(&Config::default());
    let options = AgentOptions {
        buffer_dir: args.buffer_dir.clone(),
        max_buffer_bytes: u64::from(args.buffer_mib) << 20,
        instance: args.instance.clone().unwrap_or_else(hostname),
        interval: args.interval,
        gathers_host: !args.no_host,
        scrape: scrape::options(&Config::default()),
    };
    let agent = Agent::start(options, receivers(&args)?);
    let agent = agent.with_context(|| format!("can't open the buffer in {}", args.buffer_dir.display()))?;
    agent.configure(&config);
    tracing::info!(jobs = ?config.job_names(), "the agent runs");
    loop {
        tokio::select! {
            _ = hangup.recv() => match read() {
                Ok(config) => agent.configure(&config.unwrap_or_default()),
                Err(error) => tracing::error!("the jobs stay as they are: {error:#}"),
            },
            _ = interrupt.recv() => break,
            _ = terminate.recv() => break,
        }
    }
    agent.stop().await;
    Ok(())
}

fn receivers(args: &AgentArgs) -> anyhow::Result<Receivers> {
    let (file, tenant) = (args.http_config.as_deref(), args.tenant.as_deref());
    let mut config = match file {
        Some(file) => HttpConfig::from_yaml(&quorate_config::read_file(file)?)
            .map_err(anyhow::Error::msg)
            .with_context(|| file.display().to_string())?,
        None => HttpConfig::default(),
    };
    // A redirect to a login page would end in a 200, with nothing stored.
    config.follow_redirects = false;
    tenant.map(quorate_api::check_tenant).transpose()?;
    let mut urls = args.url.clone();
    // Agents with the same list begin at different nodes.
    urls.rotate_left(rand::random_range(0..args.url.len()));
    Ok(Receivers {
        client: Client::new(&config, file.and_then(Path::parent).unwrap_or(Path::new("")))?,
        urls,
        tenant: tenant.map(str::parse).transpose()?,
    })
}
