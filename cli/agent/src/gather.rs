//! Collects metrics once, on blocking threads, with a timeout.

use std::future::Future;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use tokio::task::JoinHandle;

use super::points::Points;
use super::process::Target;
use super::{host, process};

/// A source of metrics whose reads may block. At most one read is in flight. If that read hangs, only the metrics of
/// this source are missing.
#[derive(Debug)]
pub(super) struct BlockingSource<T>(Option<JoinHandle<T>>);

impl<T: Send + 'static> BlockingSource<T> {
    pub(super) fn new() -> Self {
        Self(None)
    }

    /// Returns the result of `read`, or `None` if that takes longer than `timeout`. If an earlier read has timed out,
    /// `read` isn't called: the call waits up to `timeout` for the earlier read, and returns `None`.
    pub(super) async fn read(
        &mut self,
        timeout: Duration,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let fresh = self.0.is_none();
        let running = self.0.get_or_insert_with(|| tokio::task::spawn_blocking(read));
        let ended = within(timeout, running).await?;
        self.0 = None;
        // The result of an earlier read is out of date, so it is discarded.
        ended.ok().filter(|_| fresh)
    }
}

async fn within<F: Future>(timeout: Duration, future: F) -> Option<F::Output> {
    tokio::time::timeout(timeout, pin!(future)).await.ok()
}

/// The labels of the host's metrics, and where the host's root directory is mounted.
#[derive(Debug, Clone)]
pub struct Host {
    /// The label `instance`.
    pub instance: String,
    /// The label `job`.
    pub job: String,
    /// The label `node`, if the host is a Kubernetes Node.
    pub node: Option<String>,
    /// Where the host's root directory is mounted, if the agent runs in a container.
    pub root: Option<PathBuf>,
}

impl Host {
    /// Describes the machine that the process runs on, with node_exporter's usual `job` label.
    pub fn new(instance: String) -> Host {
        Host {
            instance,
            job: "node".into(),
            node: None,
            root: None,
        }
    }
}

/// Collects the metrics of the host and of all targets, with `job`, `instance` and `up`.
pub(super) struct Gatherer {
    pub(super) settings: Host,
    host: BlockingSource<(Points, Points)>,
    file_systems: BlockingSource<Points>,
}

impl Gatherer {
    pub(super) fn new(settings: Host) -> Self {
        Self {
            settings,
            host: BlockingSource::new(),
            file_systems: BlockingSource::new(),
        }
    }

    pub(super) async fn gather(&mut self, targets: &[Target], now_ms: i64, timeout: Duration) -> Points {
        let targets = targets.to_vec();
        let read = self.host.read(timeout, move || {
            let mut points = Points::default();
            for target in targets {
                points.extend(of_node(&target));
            }
            (host::gather(now_ms), points)
        });
        let root = self.settings.root.clone();
        let file_systems = self
            .file_systems
            .read(timeout, move || host::gather_file_systems(root.as_deref()));
        let (host, file_systems) = tokio::join!(read, file_systems);
        let mut all = Points::default();
        let mut own = Points::default();
        own.plain("up", f64::from(u8::from(host.is_some())));
        if let Some((host, nodes)) = host {
            own.extend(host);
            all.extend(nodes);
        }
        if let Some(file_systems) = file_systems {
            own.extend(file_systems);
        }
        let Host {
            instance, job, node, ..
        } = &self.settings;
        all.extend(own.of_target(job, instance).on_node(node.as_deref()));
        all
    }
}

fn of_node(target: &Target) -> Points {
    let metrics = target.pid.and_then(process::gather);
    let mut points = Points::default();
    points.plain("up", f64::from(u8::from(metrics.is_some())));
    points.extend(metrics.unwrap_or_default());
    points.of_target("quorate", &target.instance)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    const SHORT: Duration = Duration::from_millis(20);
    const LONG: Duration = Duration::from_secs(20);

    #[tokio::test]
    async fn a_source_that_hangs_is_read_once_and_recovers() {
        let (release, blocked) = mpsc::channel::<()>();
        let mut source = BlockingSource::new();
        let hang = move || {
            blocked.recv().unwrap();
            1
        };
        assert_eq!(source.read(SHORT, hang).await, None);
        assert_eq!(source.read(SHORT, || 2).await, None, "the first read still runs");
        release.send(()).unwrap();
        assert_eq!(source.read(LONG, || 3).await, None, "the late result is dropped");
        assert_eq!(source.read(LONG, || 4).await, Some(4));
    }

    #[tokio::test]
    async fn every_target_has_up_and_a_dead_one_nothing_else() {
        let targets = [
            Target {
                instance: "127.0.0.1:1".into(),
                pid: Some(std::process::id()),
            },
            Target {
                instance: "127.0.0.1:2".into(),
                pid: None,
            },
        ];
        let mut gatherer = Gatherer::new(Host::new("here:9100".into()));
        let points = gatherer.gather(&targets, 5, LONG).await;
        let of = |instance: &str| {
            let wanted = ("instance", instance.to_owned());
            let names = points.iter().filter(|(name, _)| name.labels.contains(&wanted));
            names
                .map(|(name, value)| (name.metric.clone(), value))
                .collect::<Vec<_>>()
        };
        assert_eq!(of("127.0.0.1:2"), [("up".to_owned(), 0.0)]);
        assert!(of("127.0.0.1:1").contains(&("up".to_owned(), 1.0)));
        assert!(
            of("127.0.0.1:1")
                .iter()
                .any(|(metric, _)| metric == "process_written_bytes_total")
        );
        assert!(of("here:9100").contains(&("up".to_owned(), 1.0)));
        assert!(
            points
                .iter()
                .all(|(name, _)| name.labels.iter().any(|(label, _)| *label == "job"))
        );
    }
}
