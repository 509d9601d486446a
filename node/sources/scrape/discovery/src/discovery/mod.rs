//! Service discovery. Each node runs it, so that a node already knows a target when it has to take the target over.

mod address;
mod consul;
mod discoverer;
mod dns;
mod docker;
mod ec2;
mod health;
mod inventory;
mod json;
pub mod kubernetes;
mod lists;
mod meta;

use std::sync::Arc;

use prometheus_client::metrics::counter::Counter;
use quorate_series::Labels;
use quorate_yaml::{Diagnostic, Fields};

use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use xxhash_rust::xxh3::xxh3_64;

pub use self::address::{ADDRESS, AddressError, check_address};
pub use self::discoverer::Discovered;
use self::discoverer::Discoverer;
pub use self::health::{DiscoveryHealth, FailingProviders, ProviderHealth};
use crate::options::ScrapeOptions;

use crate::keys::{Reading, plain_text};

/// An entry of `static_configs` or of some `*_sd_configs`.
pub struct Source {
    key: &'static str,
    /// The normalised YAML. Sources with equal texts discover the same targets.
    pub text: String,
    kind: Kind,
    /// Warnings about keys that have no effect or are missing.
    warnings: Vec<Diagnostic>,
}

enum Kind {
    Static(Vec<Labels>),
    Files(lists::Files),
    Http(lists::Http),
    Dns(dns::Dns),
    Consul(consul::Consul),
    Kubernetes(Box<kubernetes::Kubernetes>),
    Ec2(Box<ec2::Ec2>),
    Docker(Box<docker::Docker>),
}

impl Kind {
    fn warnings(&self) -> &[String] {
        match self {
            Kind::Kubernetes(kubernetes) => &kubernetes.warnings,
            Kind::Ec2(ec2) => &ec2.warnings,
            Kind::Docker(docker) => &docker.warnings,
            _ => &[],
        }
    }
}

impl Source {
    /// Reads the sources of a job. `is_final` says that no relabelling follows, so static targets have to be addresses.
    pub(crate) fn read_all(job: &mut Fields<'_>, reading: &Reading, is_final: bool) -> Vec<Arc<Source>> {
        let mut sources = Vec::new();
        let mut read = |key, kind: &dyn Fn(&mut Fields<'_>) -> Kind| {
            for node in job.list(key) {
                let mut fields = Fields::of(node, job.diagnostics());
                if matches!(node.value, quorate_yaml::Value::Null) {
                    fields.error(format!("an entry of `{key}` is empty"));
                }
                let kind = kind(&mut fields);
                let warnings = kind.warnings().iter().map(|what| Diagnostic {
                    line: node.line,
                    column: node.column,
                    what: format!("`{key}`: {what}"),
                });
                sources.push(Arc::new(Source {
                    key,
                    text: format!("{key}\n{}", plain_text(node)),
                    warnings: warnings.collect(),
                    kind,
                }));
                fields.finish();
            }
        };
        read("static_configs", &|it| {
            Kind::Static(lists::read_static(it, is_final))
        });
        read("file_sd_configs", &|it| {
            Kind::Files(lists::Files::read(it, reading))
        });
        read("http_sd_configs", &|it| {
            Kind::Http(lists::Http::read(it, reading))
        });
        read("dns_sd_configs", &|it| Kind::Dns(dns::Dns::read(it)));
        read("consul_sd_configs", &|it| {
            Kind::Consul(consul::Consul::read(it, reading))
        });
        read("kubernetes_sd_configs", &|it| {
            Kind::Kubernetes(Box::new(kubernetes::Kubernetes::read(it, reading)))
        });
        read("ec2_sd_configs", &|it| {
            Kind::Ec2(Box::new(ec2::Ec2::read(it, reading)))
        });
        read("docker_sd_configs", &|it| {
            Kind::Docker(Box::new(docker::Docker::read(it, reading)))
        });
        sources
    }

    /// The warnings of these sources.
    pub(crate) fn warnings(sources: &[Arc<Source>]) -> impl Iterator<Item = Diagnostic> {
        sources.iter().flat_map(|source| source.warnings.clone())
    }

    /// Reports the unknown keys, with advice for unsupported discovery mechanisms.
    pub(crate) fn refuse_rest(fields: Fields<'_>) {
        let diagnostics = fields.diagnostics();
        for (key, _) in fields.rest() {
            let what = if key.name.ends_with("_sd_configs") {
                format!(
                    "`{}` is not supported; have a program list these targets for `http_sd_configs` or `file_sd_configs`",
                    key.name
                )
            } else {
                key.unknown()
            };
            diagnostics.at_key(key, what);
        }
    }
}

/// A running discovery source. It stops when this value is dropped.
pub struct Discovery {
    /// The [`Source::text`] of the source.
    pub text: String,
    updates: watch::Sender<Option<Arc<Discovered>>>,
    _task: Option<AbortOnDropHandle<()>>,
}

impl Discovery {
    /// Follows a source on a task of its own. `failures` counts the attempts that fail.
    pub fn start(
        source: Arc<Source>,
        options: ScrapeOptions,
        failures: Counter,
        health: &DiscoveryHealth,
    ) -> Arc<Discovery> {
        let updates = watch::Sender::default();
        let text = source.text.clone();
        let discoverer = Discoverer {
            key: source.key,
            options,
            updates: updates.clone(),
            failures,
            health: health.clone(),
            provider: health.add_provider().into(),
            started: Instant::now(),
            phase: xxh3_64(text.as_bytes()),
        };
        let task = tokio::spawn(async move {
            match &source.kind {
                Kind::Static(targets) => discoverer.publish(targets.clone(), None::<!>),
                Kind::Files(files) => Box::pin(files.follow(&discoverer)).await,
                Kind::Http(http) => Box::pin(discoverer.poll(http.every, || http.find(&discoverer))).await,
                Kind::Dns(dns) => Box::pin(dns.follow(&discoverer)).await,
                Kind::Consul(consul) => {
                    Box::pin(discoverer.poll(consul.every, || consul.find(&discoverer))).await
                }
                Kind::Kubernetes(kubernetes) => Box::pin(kubernetes.follow(&discoverer)).await,
                Kind::Ec2(ec2) => Box::pin(discoverer.poll(ec2.every, || ec2.find(&discoverer))).await,
                Kind::Docker(docker) => {
                    Box::pin(discoverer.poll(docker.every, || docker.find(&discoverer))).await
                }
            }
        });
        Arc::new(Discovery {
            text,
            updates,
            _task: Some(AbortOnDropHandle::new(task)),
        })
    }

    /// A discovery without a source, whose targets are sent through `updates`.
    pub(crate) fn fed_by(updates: watch::Sender<Option<Arc<Discovered>>>) -> Arc<Discovery> {
        Arc::new(Discovery {
            text: String::new(),
            updates,
            _task: None,
        })
    }

    /// Subscribes to the targets, which are `None` until the source has responded or failed.
    pub fn updates(&self) -> watch::Receiver<Option<Arc<Discovered>>> {
        self.updates.subscribe()
    }
}
