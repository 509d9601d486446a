//! The life of `quorate server`: bind, start, serve, stop.

mod core;
mod exit;
mod join;
mod logging;
mod notify;
mod panics;
mod returned_errors;
mod shutdown;
mod signals;
mod targets;
mod tasks;

use std::future::Future;
use std::sync::Arc;

use anyhow::Context;
use quorate_access::{AccessControl, Descriptors, GrpcPort, Listeners, Provider, Tls, raise_limit};
use quorate_api::Readiness;
use quorate_proto::with_causes;
use quorate_runtime::SystemClock;
use tokio_util::sync::{CancellationToken, DropGuard};

pub use self::core::{Core, Start};
pub use exit::{exit, exit_status, restart};
pub use tasks::{Kind, Tasks, until};

use quorate_config::{Config, Diagnostic, Loaded, Origin};
use quorate_http::{App, Backend, HttpLimits, serve};
use quorate_metrics::{Metrics, VERSION};
use quorate_sockets::{Services, Sockets};
use shutdown::Shutdown;
use signals::Signals;

/// Whether RocksDB computes checksums with the CPU's special instructions. `.cargo/config.toml` enables them for a
/// build in this repository, but not for `cargo install`.
const FAST_CHECKSUMS: bool = cfg!(not(any(target_arch = "x86_64", target_arch = "aarch64")))
    || cfg!(all(target_feature = "sse4.2", target_feature = "pclmulqdq"))
    || cfg!(all(target_feature = "crc", target_feature = "aes"));

/// Why the server stops.
enum End {
    Signal(&'static str),
    Failure(Arc<anyhow::Error>),
}

impl End {
    fn log(&self) {
        match self {
            End::Signal(name) => tracing::info!(signal = name, "stopping; a second signal exits at once"),
            End::Failure(error) if exit::removal(error).is_some() => {
                tracing::info!("stopping, because this node was removed from the cluster");
            }
            End::Failure(error) => {
                let error: &anyhow::Error = error;
                let reason = with_causes(error.as_ref());
                tracing::error!(reason, "stopping because of a failure")
            }
        }
    }
}

/// Returns the configuration with the actual values of the limits that depend on the memory budget.
fn with_limits_in_force(config: &Config) -> Config {
    let budget = quorate_cluster::memory::MemoryBudget::new(config.memory.budget_bytes.0);
    let mut config = config.clone();
    config.memory.budget_bytes.0 = budget.bytes();
    config.read.max_memory_bytes_per_query.0 = config.read.memory_bytes_per_query(budget.bytes());
    config
}

/// Starts the tasks that keep the declared credentials and the keys of the identity provider up to date.
fn follow_credentials(
    access: &Arc<AccessControl>,
    provider: Option<Arc<Provider>>,
    config: &Config,
    metrics: &Arc<Metrics>,
    tasks: &Tasks,
) -> anyhow::Result<()> {
    if let Some(path) = &config.credentials_dir {
        let follow = access.clone().follow_declared(path.clone())?;
        tasks.spawn("declared credentials", Kind::Essential, move |stop| {
            until(stop, follow)
        });
    }
    if let Some(provider) = provider {
        access.trust(provider.clone());
        let keys = provider.run(metrics.clone());
        tasks.spawn("identity provider", Kind::Essential, move |stop| {
            until(stop, keys)
        });
    }
    Ok(())
}

/// Runs a node until a signal or a failure, then shuts it down in order. `start` creates the core. While `start` runs,
/// the HTTP port responds that the node is starting.
///
/// # Errors
/// If the node couldn't start, if a failure stopped it, or if a phase of the shutdown did not finish in time.
pub async fn run<F>(loaded: Loaded, start: impl FnOnce(Start) -> F) -> anyhow::Result<()>
where
    F: Future<Output = anyhow::Result<Arc<dyn Core>>>,
{
    let config = loaded.config;
    logging::init(&config)?;
    panics::abort_on_panic();
    log_warnings(&loaded.warnings);
    let mut signals = Signals::install().context("can't listen to signals")?;
    let provider = Provider::open(&config)?;
    quorate_operator::check_objects_file(&config)?;
    // The ports are bound first, so that a node never joins with an address that it can't bind.
    let mut listeners = Listeners::bind(&config).await?;
    quorate_backup::recovery::adopt_origin(&config.data_dir)?;
    let node_id = tokio::select! {
        id = join::node_id(&config) => id?,
        _ = signals.next() => return Ok(()),
    };
    let config = Arc::new(Config { node_id, ..config });
    Descriptors::set_members(join::members(&config));
    raise_limit(&config);
    let tls = Arc::new(open_tls(&config, loaded.origins.get("certificates_dir"))?);
    let mut sockets = Sockets::bind(config.clone(), tls.clone()).await?;
    if config.shared_opentsdb_address().is_some() {
        sockets.pass_http_to(listeners.http.share());
    }
    log_start(&config, &listeners);

    let tasks = Tasks::new();
    let metrics = Metrics::new(&with_limits_in_force(&config));
    logging::register(&metrics);
    let watch = tls.clone().watch(metrics.clone());
    tasks.spawn("certificates", Kind::Essential, move |stop| until(stop, watch));
    let access = AccessControl::new(&config, &tls, Arc::new(SystemClock), &metrics);
    follow_credentials(&access, provider, &config, &metrics, &tasks)?;
    let readiness = Arc::new(Readiness::default());
    let backend = Backend::starting(readiness.clone());
    let app = App::new(
        backend.clone(),
        metrics.clone(),
        HttpLimits::new(&config),
        Arc::new(SystemClock),
        access.clone(),
    )
    .with_web_config(tls.web().cloned());
    let http_stop = CancellationToken::new();
    let http = tokio::spawn(serve(listeners.http, tls.clone(), app, http_stop.clone()));

    let start = start(Start {
        config: config.clone(),
        origins: loaded.origins,
        grpc: GrpcPort::new(listeners.grpc, tls, &config, &metrics),
        http_address: listeners.http_address,
        grpc_address: listeners.grpc_address,
        metrics: metrics.clone(),
        tasks: tasks.clone(),
        readiness,
        access,
    });
    let started = tokio::select! {
        started = start => started.map_err(|error| End::Failure(Arc::new(error))),
        signal = signals.next() => Err(End::Signal(signal)),
        failure = tasks.failure() => Err(End::Failure(failure)),
    };
    let (core, end) = match started {
        Ok(core) => {
            backend.open(core.apis());
            let _serving = serve_sockets(sockets, &*core, &backend, &tasks, metrics);
            notify::systemd("READY=1");
            tracing::info!("started");
            let end = tokio::select! {
                signal = signals.next() => End::Signal(signal),
                failure = tasks.failure() => End::Failure(failure),
            };
            (Some(core), end)
        }
        Err(end) => (None, end),
    };

    end.log();
    notify::systemd("STOPPING=1");
    signals.exit_on_next();
    let mut shutdown = Shutdown::begin(config.shutdown_timeout);
    shutdown
        .run(core.as_deref(), &backend, &tasks, http_stop, http)
        .await;
    let unfinished = shutdown.finish();
    panics::closed();
    match end {
        End::Failure(reason) => Err(exit::final_error(&reason)),
        End::Signal(_) if unfinished.is_empty() => Ok(()),
        End::Signal(_) => Err(anyhow::anyhow!("not finished in time: {}", unfinished.join(", "))),
    }
}

fn log_warnings(warnings: &[Diagnostic]) {
    for warning in warnings {
        tracing::warn!("{warning}");
    }
}

/// Reads the certificates. `origin` is where `certificates_dir` was set.
fn open_tls(config: &Config, origin: Option<&Origin>) -> anyhow::Result<Tls> {
    match origin {
        // Name the environment variable in the error. The client commands read the same variable, so an administrator's
        // shell can override the configuration file by accident.
        Some(Origin::Environment(name)) => {
            Tls::open(config).with_context(|| format!("the variable {name} sets certificates_dir"))
        }
        _ => Tls::open(config),
    }
}

fn log_start(config: &Config, listeners: &Listeners) {
    tracing::info!(
        version = VERSION,
        node = config.node_id,
        http = %listeners.http_address,
        grpc = %listeners.grpc_address,
        data_dir = %config.data_dir.display(),
        "starting"
    );

    if !FAST_CHECKSUMS {
        tracing::warn!(
            "this program was built without the CPU's instructions for checksums, which then take up to a quarter of its \
             CPU time; docs/start/install.md says how to install it with them"
        );
    }
}

/// Serves the sockets until the returned guard is dropped. Serving counts as a running request, so a shutdown waits for
/// the sockets' last writes.
fn serve_sockets(
    sockets: Sockets,
    core: &dyn Core,
    backend: &Arc<Backend>,
    tasks: &Tasks,
    metrics: Arc<Metrics>,
) -> DropGuard {
    let stop = CancellationToken::new();
    let running = backend.running("sockets");
    let apis = core.apis();
    let services = Services {
        write: apis.write,
        lines: apis.lines,
        clock: Arc::new(SystemClock),
        metrics,
    };
    let serving = sockets.serve(services, stop.clone());
    tasks.spawn("sockets", Kind::Passing, async move |closing| {
        let _running = running;
        until(closing, serving).await
    });
    stop.drop_guard()
}
