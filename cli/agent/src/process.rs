//! Collects metrics about the processes of nodes, but only those metrics that the nodes don't store themselves. The
//! metrics are named as in Prometheus's client libraries.

use procfs::process::Process;

use super::points::Points;

/// A node process to monitor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// The node's HTTP address, which becomes the `instance` label.
    pub instance: String,
    /// The node's process id, or `None` while it is down.
    pub pid: Option<u32>,
}

/// Returns the metrics of a process, or `None` if it is gone or a zombie.
pub(super) fn gather(pid: u32) -> Option<Points> {
    let process = Process::new(i32::try_from(pid).ok()?).ok()?;
    process.stat().ok().filter(|stat| stat.state != 'Z')?;
    let mut points = Points::default();
    if let Ok(io) = process.io() {
        points.plain("process_read_bytes_total", io.read_bytes as f64);
        points.plain("process_written_bytes_total", io.write_bytes as f64);
    }
    Some(points)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_living_process_has_metrics_and_a_dead_one_none() {
        let points = gather(std::process::id()).unwrap();
        let value = |metric: &str| {
            points
                .iter()
                .find(|(name, _)| name.metric == metric)
                .map(|(_, value)| value)
        };
        assert!(value("process_written_bytes_total").unwrap() >= 0.0);

        let mut child = std::process::Command::new("true").spawn().unwrap();
        let pid = child.id();
        child.wait().unwrap();
        assert!(gather(pid).is_none());
    }
}
