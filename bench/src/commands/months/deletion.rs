//! Measures how much disk space a node frees when four out of five pods are deleted.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::{mebibytes, yes_or_no};
use crate::churn::{Churn, REPLICAS};
use crate::measure::{disk_bytes, disk_bytes_of};
use crate::servers::{Running, ask};
use crate::table;

const MIN_FREED_PERCENT: f64 = 70.0;

#[derive(Debug)]
pub(crate) struct Deletion {
    before: State,
    /// The sizes after `clean_tombstones` has returned.
    cleaned: State,
    at_rest: State,
    /// How long `clean_tombstones` took.
    took_s: f64,
    deleted_percent: f64,
}

#[derive(Debug)]
struct State {
    disk_mib: f64,
    /// The part of the data folder that is in RocksDB's tables. The rest is logs, and space that is reserved for them.
    tables_mib: f64,
    /// Anonymous resident memory.
    memory_mib: f64,
}

/// Deletes all pods but the first of each service.
pub(crate) fn measure(node: &Running, churn: &Churn, quiet: Duration) -> Result<Deletion> {
    let window_ms = i64::from(churn.scrapes) * churn.interval_ms;
    let count = |matcher: &str| -> Result<f64> {
        let query = format!("count(last_over_time(kube_pod_info{{{matcher}}}[{window_ms}ms]))");
        Ok(node.query(&query, churn.end_ms)?.iter().sum())
    };
    let matcher = format!("pod=~\".+-[1-{}]\"", REPLICAS - 1);
    let pods = count("")?;
    let deleted = count(&matcher)?;
    let before = State::of(node)?;
    let began = Instant::now();
    let selector = format!("{{{matcher}}}");
    for (call, parameters) in [
        ("delete_series", &[("match[]", selector.as_str())][..]),
        ("clean_tombstones", &[]),
    ] {
        let answer = ask(&node.targets[0], &format!("admin/tsdb/{call}"), parameters)?;
        ensure!(answer.is_empty(), "{call} failed: {answer}");
    }
    let took_s = began.elapsed().as_secs_f64();
    let cleaned = State::of(node)?;
    node.await_quiet(quiet)?;
    let at_rest = State::of(node)?;
    let left = count("")?;
    ensure!(
        left == pods - deleted,
        "{left} of {pods} pods are left after {deleted} were deleted"
    );
    Ok(Deletion {
        before,
        cleaned,
        at_rest,
        took_s,
        deleted_percent: 100.0 * deleted / pods,
    })
}

impl State {
    fn of(node: &Running) -> Result<State> {
        Ok(State {
            disk_mib: mebibytes(disk_bytes(&node.directory)),
            tables_mib: mebibytes(disk_bytes_of(&node.directory, ".sst")),
            memory_mib: mebibytes(node.anonymous_memory_bytes()?),
        })
    }
}

impl Deletion {
    pub(crate) fn show(&self) -> String {
        let figures = |name: &str, state: &State| {
            vec![
                name.to_owned(),
                format!("{:.0}", state.memory_mib),
                format!("{:.1}", state.tables_mib),
                format!("{:.1}", state.disk_mib),
            ]
        };
        let compared = |name: &str, state: &State| {
            let freed_percent = 100.0 * (1.0 - state.disk_mib / self.before.disk_mib);
            let verdict = [
                format!("{freed_percent:.0} %"),
                yes_or_no(freed_percent >= MIN_FREED_PERCENT),
            ];
            [&figures(name, state), &verdict[..]].concat()
        };
        let title = format!("{:.0} % of the series deleted", self.deleted_percent);
        let bar = format!("at least {MIN_FREED_PERCENT} %");
        table::render(&[
            [
                &title,
                "memory, MiB",
                "SST files, MiB",
                "data folder, MiB",
                "came back",
                &bar,
            ]
            .map(str::to_owned)
            .to_vec(),
            figures("before", &self.before),
            compared(
                &format!("after clean_tombstones, {:.1} s", self.took_s),
                &self.cleaned,
            ),
            compared("at rest", &self.at_rest),
        ])
    }
}
