//! Finds targets. Each node does so by itself, so it knows a target before it has to take it over.

mod consul;
mod dns;
mod docker;
mod ec2;
mod inventory;
mod kubernetes;
mod lists;
mod meta;

use std::sync::Arc;
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use quorate_series::Labels;
use quorate_yaml::{Diagnostic, Fields};
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::backend::ScrapeOptions;
use crate::http_client::{HttpClient, blocking};
use crate::keys::{Reading, plain_text};

/// The label with a target's host and port.
pub(crate) const ADDRESS: &str = "__address__";
/// Longest wait for an answer.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Longest pause after a failure: a node that has just started has no targets until then.
const RETRY: Duration = Duration::from_secs(5);

/// An entry of `static_configs` or of some `*_sd_configs`.
pub(crate) struct Source {
    key: &'static str,
    /// Sources with the same text find the same.
    pub text: String,
    kind: Kind,
    /// What it says in vain, or lacks.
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
    /// The sources of a job. `is_final`: no relabelling follows, so static targets have to be addresses.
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

    /// What these sources say in vain.
    pub(crate) fn warnings(sources: &[Arc<Source>]) -> impl Iterator<Item = Diagnostic> {
        sources.iter().flat_map(|source| source.warnings.clone())
    }

    /// Notes the keys that nobody asked for, with advice for other kinds of discovery.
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

/// What a source has found. After a failure, it has the targets from before.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Finding {
    pub targets: Vec<Labels>,
    pub problem: Option<String>,
}

/// A source that is followed until this is dropped.
pub(crate) struct Discovery {
    /// That of its source.
    pub text: String,
    findings: watch::Sender<Option<Arc<Finding>>>,
    _task: AbortOnDropHandle<()>,
}

impl Discovery {
    pub(crate) fn start(source: Arc<Source>, options: ScrapeOptions, failures: Counter) -> Arc<Discovery> {
        let (findings, text) = (watch::Sender::default(), source.text.clone());
        let seeker = Seeker {
            key: source.key,
            options,
            findings: findings.clone(),
            failures,
        };
        let task = tokio::spawn(async move {
            match &source.kind {
                Kind::Static(targets) => seeker.tell(targets.clone(), None),
                Kind::Files(files) => Box::pin(files.follow(&seeker)).await,
                Kind::Http(http) => Box::pin(seeker.poll(http.every, || http.find(&seeker))).await,
                Kind::Dns(dns) => Box::pin(dns.follow(&seeker)).await,
                Kind::Consul(consul) => Box::pin(seeker.poll(consul.every, || consul.find(&seeker))).await,
                Kind::Kubernetes(kubernetes) => Box::pin(kubernetes.follow(&seeker)).await,
                Kind::Ec2(ec2) => Box::pin(seeker.poll(ec2.every, || ec2.find(&seeker))).await,
                Kind::Docker(docker) => Box::pin(seeker.poll(docker.every, || docker.find(&seeker))).await,
            }
        });
        Arc::new(Discovery {
            text,
            findings,
            _task: AbortOnDropHandle::new(task),
        })
    }

    /// `None` until the source has answered or failed.
    pub(crate) fn findings(&self) -> watch::Receiver<Option<Arc<Finding>>> {
        self.findings.subscribe()
    }
}

/// What every kind of source works with.
struct Seeker {
    key: &'static str,
    options: ScrapeOptions,
    findings: watch::Sender<Option<Arc<Finding>>>,
    failures: Counter,
}

impl Seeker {
    fn tell(&self, targets: Vec<Labels>, problem: Option<String>) {
        self.failures.inc_by(u64::from(problem.is_some()));
        let new = Finding {
            targets,
            problem: problem.map(|why| format!("{}: {why}", self.key)),
        };
        if self.findings.borrow().as_deref() == Some(&new) {
            return;
        }
        if let Some(error) = &new.problem {
            tracing::warn!(error, "discovery failed; its last targets stay");
        }
        self.findings.send_replace(Some(Arc::new(new)));
    }

    async fn poll<F: Future<Output = Result<Vec<Labels>, String>>>(
        &self,
        every: Duration,
        find: impl Fn() -> F,
    ) {
        let mut targets = Vec::new();
        loop {
            let problem = find().await.map(|found| targets = found).err();
            self.tell_and_pause(targets.clone(), problem, every).await;
        }
    }

    async fn tell_and_pause(&self, targets: Vec<Labels>, problem: Option<String>, every: Duration) {
        let pause = if problem.is_some() {
            every.min(RETRY)
        } else {
            every
        };
        self.tell(targets, problem);
        tokio::time::sleep(pause).await;
    }

    async fn json<T: DeserializeOwned + Send + 'static>(
        &self,
        client: &HttpClient,
        url: &str,
        headers: &[(&'static str, &str)],
    ) -> Result<T, String> {
        let headers = [headers, &[("accept", "application/json")]].concat();
        let answer = client
            .get(url, &headers, TIMEOUT, self.options.max_body_bytes)
            .await?;
        blocking(move || serde_json::from_slice(&answer.body).map_err(|error| unexpected_json(&error))).await
    }
}

/// Without the parser's words, which quote what it has read.
fn unexpected_json(error: &serde_json::Error) -> String {
    let what = if error.is_data() {
        "JSON of another shape than expected"
    } else {
        "no valid JSON"
    };
    format!("line {}, column {}: {what}", error.line(), error.column())
}

/// Fails unless it is a host, perhaps with a port.
pub(crate) fn check_address(address: &str) -> Result<(), String> {
    if address.parse::<http::uri::Authority>().is_ok() && !address.contains('@') {
        return Ok(());
    }
    let shown = quorate_outgoing::MaskedUrl::new(address);
    Err(format!(
        "the target \"{shown}\" is no host:port; scheme, path and login have keys of their own"
    ))
}
