//! The samples of `bench quarter`, before and after most days are archived, after a restore into more shards, and after a move.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::node::{self, ARCHIVED_BYTES, Member};
use super::proxy::Traffic;
use super::report::{Named, Report};
use super::store::Store;
use super::{Setup, outage};
use crate::commands::months::queries::{self, Question};
use crate::commands::months::{quarter, yes_or_no};
use crate::differential::compare::Answer;
use crate::large_node::{DAY_MS, Node};
use crate::measure::{disk_bytes, median};
use crate::peer::version;
use crate::servers::{Running, check_program};
use crate::table;
use crate::tenant::Tenant;

const SHARDS: u32 = 8;
const SHARDS_AFTER_SPLIT: u32 = 32;
/// The share of the data that may stay on the local disk in addition to the local days and the day that is only partly
/// due. With 35 of 90 days local, the total is 45 %.
const LOCAL_SLACK: f64 = 0.05;
/// The largest allowed size of the store, the restored node and the target of a move, as a multiple of one local copy.
const MAX_SIZE_RATIO: f64 = 1.1;
/// The longest range of a range selector, which is also the lookback of an instant selector.
const LOOKBACK_S: i64 = 300;

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "The part samples")]
pub(super) struct SamplesArgs {
    /// The number of services. Each has five pods at a time, with 30 series each. With --quick: 4.
    #[arg(long, default_value_t = 20, default_value_if("quick", "true", "4"), value_parser = clap::value_parser!(u32).range(1..))]
    services: u32,
    /// Days of samples, two minutes apart.
    #[arg(long, default_value_t = 90, value_parser = clap::value_parser!(u32).range(3..=90))]
    days: u32,
    /// The local retention, in days.
    #[arg(long, default_value_t = 35, value_parser = clap::value_parser!(u32).range(1..))]
    local_days: u32,
    /// How many times each query runs, after one run to warm up. Slow queries run fewer times. With --quick: 3.
    #[arg(long, default_value_t = 15, default_value_if("quick", "true", "3"), value_parser = clap::value_parser!(u32).range(1..))]
    times: u32,
    /// How long the store is down. With --quick: 20.
    #[arg(long, default_value_t = 600, default_value_if("quick", "true", "20"))]
    down_seconds: u64,
    /// The path of a VictoriaMetrics program, to compare with the queries that have a warm cache.
    #[arg(long, value_name = "PATH")]
    peer: Option<PathBuf>,
}

impl SamplesArgs {
    pub(super) fn check(&self) -> Result<()> {
        ensure!(
            self.local_days <= self.days - 2,
            "--local-days must be at least 2 less than --days, or no whole day would be archived"
        );
        check_program("--peer", self.peer.as_deref())
    }
}

/// The state that the steps of the benchmark share.
struct Run<'a> {
    args: &'a SamplesArgs,
    setup: &'a Setup<'a>,
    store: Store,
    questions: Vec<Question>,
    /// The answers before anything was archived.
    expected: Vec<Named>,
    /// The paths of the objects with archived samples, from which queries read byte ranges. The directory objects of
    /// days are not included: they are read whole, and a restore needs them to check that all objects exist.
    archived_paths: BTreeSet<String>,
}

/// The measurements of a query that runs with an empty cache.
struct Cold {
    ms: f64,
    requests: Option<u64>,
}

pub(super) fn measure(args: &SamplesArgs, setup: &Setup<'_>, report: &mut Report) -> Result<()> {
    let churn = quarter::up_to_now(args.services, args.days);
    let store = setup.new_store("store")?;
    report.load = format!(
        "One node with {SHARDS} shards has {} days of {} pods, with a local retention of {}d.",
        args.days, churn.pods, args.local_days
    );
    let own = [
        format!("--shards={SHARDS}"),
        format!("--limits-retention={}", quarter::RETENTION),
    ];
    let flags = node::flags(&store, "store-url", &own);
    let mut member = Member::alone(setup.program, &setup.directory.join("node"), &flags)?;
    let start_peer = |program| quarter::start_peer(program, setup.directory);
    let peer = args.peer.as_deref().map(start_peer).transpose()?;
    quarter::write(churn, member.running()?, peer.as_ref())?;
    member.await_rest()?;

    eprintln!("asking ...");
    let questions = queries::questions(churn.end_ms, "");
    let mut run = Run {
        expected: ask_all(&questions, member.running()?)?,
        args,
        setup,
        store,
        questions,
        archived_paths: BTreeSet::new(),
    };
    let before_ms = run.time([member.running()?])?;
    run.archive(&mut member, report)?;
    let cold = run.ask_cold(&mut member, report)?;
    run.ask_warm(&member, peer, (&before_ms, &cold), report)?;
    // A failure is only noted, because the later steps don't depend on this one.
    let split = run.split(&member, report);
    report.note_failure(split);
    let recent = &run.questions[0];
    let old = run.questions.iter().find(|it| !run.is_local(it));
    let old = old.context("no query reads archived days")?;
    outage::measure(&mut member, &run.store, (recent, old), args.down_seconds, report)?;
    run.move_away(&member, report)
}

fn client(running: &Running) -> Tenant {
    Tenant::new("default", running.targets.clone())
}

/// Parses a response. In a list of label values, each value becomes a series whose value is its position in the list.
fn parse(question: &Question, body: &str) -> Result<Answer> {
    if !question.is_about_labels() {
        return Answer::parse(body);
    }
    let json: Value = serde_json::from_str(body)?;
    let values = json["data"]
        .as_array()
        .context("the response has no list")?
        .iter();
    let series = |(value, position): (&Value, u32)| (value.to_string(), [(0, f64::from(position))].into());
    Ok(Answer::Values(values.zip(1..).map(series).collect()))
}

fn ask_all(questions: &[Question], running: &Running) -> Result<Vec<Named>> {
    let client = client(running);
    let ask = |it: &Question| Ok((it.name.clone(), parse(it, &client.ask("GET", &it.path, "")?)?));
    questions.iter().map(ask).collect()
}

impl Run<'_> {
    /// Whether the query can be answered from the local disk alone.
    fn is_local(&self, question: &Question) -> bool {
        let local_s = i64::from(self.args.local_days) * DAY_MS / 1_000;
        question.is_about_labels() || question.length_s + LOOKBACK_S <= local_s
    }

    /// The median milliseconds of each query, on each server.
    fn time<const N: usize>(&self, servers: [&Running; N]) -> Result<Vec<Vec<f64>>> {
        let clients = servers.map(client);
        let time = |question: &Question| {
            let timings = question.time(&clients, self.args.times).into_iter();
            timings.map(|timing| Ok(timing?.median_ms)).collect()
        };
        self.questions.iter().map(time).collect()
    }

    /// Returns how many bytes `traffic` has read from objects with archived samples.
    fn archived_bytes_in(&self, traffic: Option<&Traffic>) -> Option<f64> {
        let reads = traffic?.read_by_path.iter();
        let archived = reads.filter(|(path, _)| self.archived_paths.contains(*path));
        Some(archived.map(|(_, bytes)| bytes).sum::<u64>() as f64)
    }

    /// Makes a backup, as a schedule would have done by now. Then archives the old days, and compares the sizes before
    /// and after.
    fn archive(&self, member: &mut Member<'_>, report: &mut Report) -> Result<()> {
        const UPLOADED: &str = "quorate_backup_uploaded_bytes_total";
        self.store.without_delay(|| member.node.run("backup create"))?;
        let before = member.table_bytes()?;
        let folder_before = disk_bytes(&member.node.data_dir);
        let uploaded = member.node.metric(UPLOADED)?;
        member.archive_samples(&self.store, self.args.local_days)?;
        let uploaded = member.node.metric(UPLOADED)? - uploaded;
        let after = member.table_bytes()?;
        let folder_after = disk_bytes(&member.node.data_dir);
        let index = member.index_bytes()?;
        report.note_bytes("data folder before", folder_before);
        report.note_bytes("data folder after archiving", folder_after);
        report.note_bytes("SST files before", before);
        report.note_bytes("SST files after archiving", after);
        report.note_bytes("of them the index", index);
        let local_share = f64::from(self.args.local_days + 1) / f64::from(self.args.days);
        report.at_most(
            "the rest, % of the SST files before",
            100.0 * after.saturating_sub(index) as f64 / before as f64,
            (100.0 * (local_share + LOCAL_SLACK)).round(),
        );
        report.note_bytes("archived", member.of_signal(ARCHIVED_BYTES, "samples")? as u64);
        report.note_bytes("uploaded for that, after a backup", uploaded as u64);
        let named = self.store.without_delay(|| self.newest_backup_bytes(member))?;
        report.note_bytes("objects that the newest backup names", named);
        report.at_most(
            "those, to the SST files before",
            named as f64 / before as f64,
            MAX_SIZE_RATIO,
        );
        Ok(())
    }

    /// Makes a backup and returns its size. The store's own size can't be used, because garbage collection waits for a
    /// day. So this copies the new backup alone to an empty directory.
    fn newest_backup_bytes(&self, member: &Member<'_>) -> Result<u64> {
        member.node.run("backup create")?;
        let run = |line: &str, more: &[&str]| {
            let mut command = member.node.command(line);
            let output = command
                .arg(&self.store.url)
                .args(&self.store.flags)
                .args(more)
                .output()?;
            let errors = String::from_utf8_lossy(&output.stderr);
            ensure!(output.status.success(), "{line}: {errors}");
            Ok(output.stdout)
        };
        let backups: Vec<Value> = serde_json::from_slice(&run("backup list --json", &[])?)?;
        let newest = backups.last().and_then(|newest| newest["backup"].as_str());
        let copy = tempfile::tempdir_in(self.setup.directory)?;
        let to = copy.path().display().to_string();
        run(
            "backup copy",
            &["--at", newest.context("there is no backup")?, "--to", &to],
        )?;
        Ok(disk_bytes(copy.path()))
    }

    /// Asks each query with an empty cache.
    fn ask_cold(&mut self, member: &mut Member<'_>, report: &mut Report) -> Result<Vec<Cold>> {
        eprintln!("asking with an empty cache ...");
        let requests = |traffic: &Option<Traffic>| traffic.as_ref().map(|traffic| traffic.requests);
        let (_, of_start) = self.store.count(|| member.restart())?;
        let mut answers = Vec::new();
        let mut all = Vec::new();
        for question in &self.questions {
            let ask = |running: &Running| client(running).ask("GET", &question.path, "");
            let (body, seconds, traffic) = member.cold(&self.store, ask)?;
            answers.push((question.name.clone(), parse(question, &body)?));
            all.push(Cold {
                ms: seconds * 1e3,
                requests: requests(&traffic),
            });
            let paths = traffic.into_iter().flat_map(|traffic| traffic.ranged_paths);
            self.archived_paths.extend(paths);
        }
        report.compare("after archiving, cold", &self.expected, &answers);
        let requests_of = |is_counted: &dyn Fn(&Question) -> bool| {
            let counted = self.questions.iter().zip(&all).filter(|(it, _)| is_counted(it));
            counted
                .map(|(_, cold)| cold.requests.map(|count| count as f64))
                .sum::<Option<f64>>()
        };
        report.at_most(
            "requests of a start",
            requests(&of_start).map(|count| count as f64),
            0.0,
        );
        report.at_most(
            "requests of label queries",
            requests_of(&Question::is_about_labels),
            0.0,
        );
        let of_local_days = requests_of(&|it| self.is_local(it) && !it.is_about_labels());
        report.at_most("requests of queries of local days", of_local_days, 0.0);
        let of_archived_days = requests_of(&|it| !self.is_local(it));
        ensure!(
            of_archived_days.is_none() || !self.archived_paths.is_empty(),
            "queries of archived days have read no range of an object, so they were not cold"
        );
        report.note("requests of the other queries", of_archived_days);
        Ok(all)
    }

    /// Runs the queries with a warm cache, and prints all times. Each query must keep up with the slower of two times:
    /// the peer's, and its own before archiving.
    fn ask_warm(
        &self,
        member: &Member<'_>,
        peer: Option<Running>,
        (before_ms, cold): (&[Vec<f64>], &[Cold]),
        report: &mut Report,
    ) -> Result<()> {
        eprintln!("asking with a warm cache ...");
        let running = member.running()?;
        ask_all(&self.questions, running)?;
        report.compare(
            "after archiving, warm",
            &self.expected,
            &ask_all(&self.questions, running)?,
        );
        let warm_ms = match &peer {
            Some(peer) => self.time([running, peer])?,
            None => self.time([running])?,
        };
        let mut head = Vec::from(["ms", "before", "cold", "its requests", "warm"].map(str::to_owned));
        head.extend(self.args.peer.as_deref().map(version).transpose()?);
        head.push(queries::bar());
        let mut rows = vec![head];
        let mut keeping_up = 0;
        let mut ratios = Vec::new();
        for (at, question) in self.questions.iter().enumerate() {
            let before_ms = before_ms[at][0];
            let cold = &cold[at];
            let warm_ms = &warm_ms[at];
            let bar_ms = warm_ms
                .get(1)
                .map_or(before_ms, |peer_ms| before_ms.max(*peer_ms));
            let keeps_up = queries::keeps_up(warm_ms[0], bar_ms);
            keeping_up += usize::from(keeps_up);
            ratios.extend((!self.is_local(question)).then_some(warm_ms[0] / before_ms));
            let mut row = vec![
                question.name.clone(),
                format!("{before_ms:.1}"),
                format!("{:.1}", cold.ms),
            ];
            row.push(cold.requests.map(|count| count.to_string()).unwrap_or_default());
            row.extend(warm_ms.iter().map(|ms| format!("{ms:.1}")));
            row.push(yes_or_no(keeps_up));
            rows.push(row);
        }
        println!("{}", table::render(&rows));
        report.all_of("warm queries within their bar", keeping_up, self.questions.len());
        report.note("warm to before, median of those of archived days", median(ratios));
        Ok(())
    }

    /// Restores the newest backup into more shards.
    fn split(&self, source: &Member<'_>, report: &mut Report) -> Result<()> {
        eprintln!("restoring into {SHARDS_AFTER_SPLIT} shards ...");
        let flags = node::flags(
            &self.store,
            "restore-from",
            &[format!("--shards={SHARDS_AFTER_SPLIT}")],
        );
        let (restored, traffic) = self.store.count(|| {
            let restored = Member::alone(self.setup.program, &self.setup.directory.join("restored"), &flags)?;
            restored.await_compaction()?;
            Ok(restored)
        })?;
        let last_shard = format!("group=\"{}\"", SHARDS_AFTER_SPLIT - 1);
        let series = restored
            .running()?
            .figure_with("quorate_group_series", &last_shard);
        series.with_context(|| format!("the restored node has fewer than {SHARDS_AFTER_SPLIT} shards"))?;
        let what = format!("in {SHARDS_AFTER_SPLIT} shards");
        report.note_bytes(
            &format!("read by a restore {what}"),
            traffic.as_ref().map(Traffic::read_bytes),
        );
        report.at_most(
            "of that, bytes of archived samples",
            self.archived_bytes_in(traffic.as_ref()),
            0.0,
        );
        report.at_most(
            &format!("SST files {what} after compaction, to those in {SHARDS}"),
            restored.table_bytes()? as f64 / source.table_bytes()? as f64,
            MAX_SIZE_RATIO,
        );
        report.compare(
            &what,
            &self.expected,
            &ask_all(&self.questions, restored.running()?)?,
        );
        Ok(())
    }

    /// Moves all shards to a second node.
    fn move_away(&self, source: &Member<'_>, report: &mut Report) -> Result<()> {
        eprintln!("moving ...");
        let flags = node::flags(&self.store, "store-url", &source.node.invite()?);
        let before = source.table_bytes()?;
        let (target, traffic) = self.store.count(|| {
            let target = Member::start(Node::new(self.setup.program, self.setup.directory, 2)?, flags)?;
            source.node.run("cluster drain 1")?;
            target.await_rest()?;
            Ok(target)
        })?;
        let sent = source.node.metric("quorate_snapshot_sent_bytes_total")?;
        report.note_bytes("snapshots of a move of all shards", sent as u64);
        report.at_most(
            "bytes of archived samples that it reads",
            self.archived_bytes_in(traffic.as_ref()),
            0.0,
        );
        report.at_most(
            "SST files of its target, to those of its source",
            target.table_bytes()? as f64 / before as f64,
            MAX_SIZE_RATIO,
        );
        report.compare(
            "after the move",
            &self.expected,
            &ask_all(&self.questions, target.running()?)?,
        );
        Ok(())
    }
}
