//! Measures writes and queries of recent data during an outage of the store. Meanwhile, a backup and a query of
//! archived days wait for the store.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use quorate_test_support::process::Process;

use super::node::Member;
use super::report::Report;
use super::store::Store;
use crate::commands::months::queries::Question;
use crate::differential::compare::{Answer, difference};
use crate::load::{REQUEST_TIMEOUT, post};
use crate::measure::now_ms;
use crate::tenant::Tenant;
use crate::wire::{encode_labels, put_series};

const INTERVAL: Duration = Duration::from_millis(100);
/// The number of targets in each write. It is enough for every shard to get some.
const TARGETS: u32 = 100;

/// The outcomes of the requests of one kind: writes or queries.
#[derive(Default)]
struct Attempts {
    count: usize,
    succeeded: usize,
    slowest_ms: f64,
}

impl Attempts {
    fn make(&mut self, attempt: impl FnOnce() -> Result<()>) {
        let began = Instant::now();
        let is_flawless = self.succeeded == self.count;
        match attempt() {
            Ok(()) => self.succeeded += 1,
            Err(error) if is_flawless => eprintln!("while the store is down: {error:#}"),
            Err(_) => {}
        }
        self.count += 1;
        self.slowest_ms = self.slowest_ms.max(began.elapsed().as_secs_f64() * 1e3);
    }
}

/// Takes the store down for `seconds`. `recent` is a query of local days, and `old` one of archived days.
pub(super) fn measure(
    member: &mut Member<'_>,
    store: &Store,
    (recent, old): (&Question, &Question),
    seconds: u64,
    report: &mut Report,
) -> Result<()> {
    eprintln!("without the store for {seconds} s ...");
    let client = Tenant::new("default", member.running()?.targets.clone());
    let ask = |question: &Question| Answer::parse(&client.ask("GET", &question.path, "")?);
    let expected_recent = ask(recent)?;
    let expected_old = ask(old)?;
    member.restart()?;
    // A new client is needed, because the restart has closed the connections of the first one.
    let client = Tenant::new("default", member.running()?.targets.clone());
    let ask = |question: &Question| Answer::parse(&client.ask("GET", &question.path, "")?);
    let config = ureq::Agent::config_builder().timeout_global(Some(REQUEST_TIMEOUT));
    let agent: ureq::Agent = config.http_status_as_error(false).build().into();
    let mut writes = Attempts::default();
    let mut queries = Attempts::default();
    let (answer_old, traffic) = std::thread::scope(|scope| {
        let (waiting, traffic) = store.count(|| {
            store.down_during(|| {
                let (backup, log) = (
                    member.node.command("backup create"),
                    member.node.log.with_extension("backup"),
                );
                let _backup = Process::spawn("the backup", backup, &log)?;
                let waiting = scope.spawn(|| ask(old));
                let began = Instant::now();
                while began.elapsed() < Duration::from_secs(seconds) {
                    writes.make(|| write(&agent, &member.node.http));
                    queries.make(|| match difference(&ask(recent)?, &expected_recent, false) {
                        Some(what) => Err(anyhow!("{}: {what}", recent.name)),
                        None => Ok(()),
                    });
                    std::thread::sleep(INTERVAL);
                }
                Ok(waiting)
            })
        })?;
        let answer = waiting.join().map_err(|_| anyhow!("a query has panicked"))?;
        anyhow::Ok((answer, traffic))
    })?;
    let what = format!("the store is down for {seconds} s");
    report.note(
        &format!("requests while {what}"),
        traffic.map(|it| it.requests as f64),
    );
    for (name, attempts) in [("writes", writes), ("recent queries", queries)] {
        report.all_of(
            &format!("{name} that succeed meanwhile"),
            attempts.succeeded,
            attempts.count,
        );
        report.note("the slowest of them, ms", attempts.slowest_ms);
    }
    // The query that was blocked by the outage may fail, but it must not return a partial result as if it were
    // complete.
    for answer in answer_old.into_iter().chain([ask(old)?]) {
        let problem = difference(&answer, &expected_old, false);
        report
            .problems
            .extend(problem.map(|problem| format!("{what}: {}: {problem}", old.name)));
    }
    store.without_delay(|| member.node.run("backup create")).map(drop)
}

/// Sends one write. A write that needs a retry counts as failed.
fn write(agent: &ureq::Agent, address: &str) -> Result<()> {
    let mut body = Vec::new();
    for target in 0..TARGETS {
        let labels = encode_labels([("__name__", "steady"), ("instance", &target.to_string())]);
        put_series(&mut body, &labels, [(now_ms(), 1.0)].into_iter());
    }
    let request = snap::raw::Encoder::new().compress_vec(&body)?;
    let retries = post(agent, &format!("http://{address}/api/v1/write"), &request)?;
    ensure!(retries == 0, "a write was refused {retries} times");
    Ok(())
}
