//! The spans and lines of `bench traces` and `bench logs`, archived in batches that stand for days.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::Setup;
use super::node::{self, ARCHIVED_BYTES, LOCAL_BYTES, Member};
use super::report::{Named, Report};
use super::store::Store;
use crate::batches::{self, Batch};
use crate::commands::logs::reads::{AN_ID, HOUR_S, READS, Read, Reader};
use crate::commands::logs::{last_hour_s, push_urls};
use crate::commands::traces;
use crate::differential::compare::{Answer, Matrix};
use crate::differential::loki_api::LokiApi;
use crate::differential::tempo_api::TempoApi;
use crate::lines::generated::{Generated, RARE};
use crate::lines::{REQUEST_LINES, SECOND_NS, Source as _};
use crate::servers::{MAX_ANSWER, Product, Running};
use crate::spans::{REQUEST_SPANS, TRACE_SPANS, Traces};

const SIGNALS: [&str; 2] = ["spans", "lines"];
const LOCAL_RETENTION: Duration = Duration::from_secs(1);
/// The maximum share of an archived batch that may stay on the local disk. Only the fingerprints of requests should
/// remain there.
const MAX_LOCAL_SHARE: f64 = 0.05;
/// Selects the ids that are looked up. In `bench traces` and `bench logs`, each repetition of a read asks for a
/// different id. These are the numbers of an early, a middle and a late repetition.
const LOOKUPS: [u64; 3] = [1, 5, 10];
const MAX_LOOKUP_S: f64 = 2.0;
const MAX_READ_PERCENT: f64 = 2.0;
const PRODUCT: Product = Product::QuorateServer;

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "The part records")]
pub(super) struct RecordsArgs {
    /// The total number of spans in all batches. Unlike a real day, a batch of less than 8 MiB is merged with other
    /// batches. With --quick: 450000.
    #[arg(
        long,
        default_value_t = 10_500_000,
        default_value_if("quick", "true", "450000")
    )]
    spans: u64,
    /// The total number of lines in all batches. With --quick: 900000.
    #[arg(
        long,
        default_value_t = 13_500_000,
        default_value_if("quick", "true", "900000")
    )]
    lines: u64,
    /// The number of batches. Each is flushed and archived on its own, as a day would be.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    batches: u64,
}

impl RecordsArgs {
    pub(super) fn check(&self) -> Result<()> {
        let min_spans = traces::MIN_SPANS.max((self.batches + 1) * REQUEST_SPANS as u64);
        let min_lines = RARE.max(self.batches * REQUEST_LINES);
        ensure!(
            self.spans >= min_spans && self.lines >= min_lines,
            "with {} batches, --spans must be at least {min_spans} and --lines at least {min_lines}",
            self.batches
        );
        Ok(())
    }

    /// Returns which of `count` requests belong to this batch.
    fn share(&self, batch: u64, count: usize) -> Range<usize> {
        let start_of = |batch: u64| count * batch as usize / self.batches as usize;
        start_of(batch)..start_of(batch + 1)
    }
}

/// The spans and lines that are stored, and from which the queries are derived.
struct Load<'a> {
    traces: Traces,
    lines: Reader<'a>,
}

pub(super) fn measure(args: &RecordsArgs, setup: &Setup<'_>, report: &mut Report) -> Result<()> {
    let start_s = last_hour_s();
    let lines = Generated::new(1, args.lines, start_s * SECOND_NS, HOUR_S * SECOND_NS);
    let load = Load {
        traces: traces::of_last_hour(args.spans / TRACE_SPANS),
        lines: Reader {
            load: &lines,
            start_s,
            peer_keeps_json: false,
        },
    };
    report.load = format!(
        "One node has {} spans and {} lines, in one group each. They age by arrival, so the {2} days are {2} batches, each flushed and\n\
         archived on its own. Every search covers all batches. \"Before\" is a second node that got the same and archives nothing.",
        load.traces.count * TRACE_SPANS,
        args.lines,
        args.batches
    );
    let store = setup.new_store("store")?;
    let groups = ["--shards=1", "--traces-groups=1", "--logs-groups=1"].map(str::to_owned);
    let flags = node::flags(&store, "store-url", &groups);
    let mut member = Member::alone(setup.program, &setup.directory.join("node"), &flags)?;
    let local = Member::alone(setup.program, &setup.directory.join("local"), &groups)?;
    load.store(args, (&member, &store), &local)?;

    eprintln!("asking ...");
    let (of_spans, of_lines) = load.search(local.running()?)?;
    let find_trace = |running: &Running, repeat| load.ask_jaeger(running, 0, repeat);
    let find_line = |running: &Running, repeat| load.ask_loki(running, &AN_ID, repeat);
    let lookups: [(&str, Lookup<'_>); 2] = [
        ("a trace by its id", &find_trace),
        ("an id in the lines", &find_line),
    ];
    for (signal, (what, find)) in SIGNALS.into_iter().zip(lookups) {
        let archived_bytes = member.of_signal(ARCHIVED_BYTES, signal)?;
        report.note_bytes(&format!("archived {signal}"), archived_bytes as u64);
        report.note("in items", member.archived_items(signal)?);
        report.note_bytes(
            &format!("local {signal}"),
            member.of_signal(LOCAL_BYTES, signal)? as u64,
        );
        let mut before = Vec::new();
        let mut after = Vec::new();
        let mut slowest_s = 0.0;
        let mut most_bytes = None;
        let mut most_requests = None;
        for repeat in LOOKUPS {
            before.push(find(local.running()?, repeat)?);
            let (answer, seconds, traffic) = member.cold(&store, |running| find(running, repeat))?;
            after.push(answer);
            slowest_s = seconds.max(slowest_s);
            most_bytes = most_bytes.max(traffic.as_ref().map(|traffic| traffic.read_bytes()));
            most_requests = most_requests.max(traffic.map(|traffic| traffic.requests));
        }
        let count = LOOKUPS.len();
        report.at_most(
            &format!("{what}, cold, the slowest of {count}, s"),
            slowest_s,
            MAX_LOOKUP_S,
        );
        let percent = most_bytes.map(|bytes| 100.0 * bytes as f64 / archived_bytes);
        report.at_most(
            &format!("the most that one reads, % of the archived {signal}"),
            percent,
            MAX_READ_PERCENT,
        );
        report.note(
            "the most requests of one",
            most_requests.map(|count| count as f64),
        );
        report.compare(&format!("for {what}"), &before, &after);
    }
    let ((spans_after, lines_after), ..) = member.cold(&store, |running| load.search(running))?;
    report.compare("of the searches of spans", &of_spans, &spans_after);
    report.compare("of the searches of lines", &of_lines, &lines_after);
    Ok(())
}

/// A function that looks up the id that belongs to one repetition of a read.
type Lookup<'a> = &'a dyn Fn(&Running, u64) -> Result<Named>;

impl Load<'_> {
    /// Sends each batch to both nodes, and waits until `member` has archived it.
    fn store(
        &self,
        args: &RecordsArgs,
        (member, store): (&Member<'_>, &Store),
        local: &Member<'_>,
    ) -> Result<()> {
        let seconds = LOCAL_RETENTION.as_secs();
        member.node.run(&format!(
            "cluster limits set span_local_retention={seconds}s line_local_retention={seconds}s"
        ))?;
        let spans = traces::requests(&self.traces);
        let line_requests = args.lines.div_ceil(REQUEST_LINES) as usize;
        let sizes = |signal| {
            anyhow::Ok((
                member.of_signal(ARCHIVED_BYTES, signal)?,
                member.of_signal(LOCAL_BYTES, signal)?,
            ))
        };
        let mut sizes_before = [(0.0, 0.0); 2];
        for batch in 0..args.batches {
            eprintln!("batch {} of {} ...", batch + 1, args.batches);
            let numbers = args.share(batch, line_requests);
            let lines: Vec<Batch<'_>> = numbers
                .filter_map(|number| self.lines.load.request(number, &|_| true))
                .collect();
            let send = |running: &Running| {
                batches::send_all(&spans[args.share(batch, spans.len())], &running.span_urls)?;
                batches::send_all(&lines, &push_urls(PRODUCT, running))
            };
            send(member.running()?)?;
            send(local.running()?)?;
            member.back_up_until(store, || {
                for (signal, (archived_before, local_before)) in SIGNALS.into_iter().zip(sizes_before) {
                    let (archived, local) = sizes(signal)?;
                    let archived = archived - archived_before;
                    let local = local - local_before;
                    ensure!(
                        archived > 0.0 && local <= archived * MAX_LOCAL_SHARE,
                        "of the batch's {signal}, {archived} bytes are archived and {local} are local"
                    );
                }
                Ok(())
            })?;
            for (signal, before) in SIGNALS.into_iter().zip(&mut sizes_before) {
                *before = sizes(signal)?;
            }
        }
        Ok(())
    }

    /// The answers to all reads of the two benchmarks: those of spans, and those of lines.
    fn search(&self, running: &Running) -> Result<(Vec<Named>, Vec<Named>)> {
        let api = TempoApi::new(PRODUCT, running);
        let reads = (0..traces::READS.len()).map(|read| self.ask_jaeger(running, read, 0));
        let scan = |(query, route): (&str, _)| {
            Ok((
                query.to_owned(),
                api.ask(query, traces::over_all(&self.traces, route))?,
            ))
        };
        let of_spans = reads
            .chain(traces::SCANS.into_iter().map(scan))
            .collect::<Result<_>>()?;
        let of_lines = READS.iter().map(|read| self.ask_loki(running, read, 0));
        Ok((of_spans, of_lines.collect::<Result<_>>()?))
    }

    fn ask_loki(&self, running: &Running, read: &Read, repeat: u64) -> Result<Named> {
        let request = self.lines.request(read, PRODUCT, repeat);
        let response = LokiApi::new(&format!("http://{}", running.targets[0])).ask(&request)?;
        Ok((read.name.to_owned(), response.answer(&request, &|_| {})?))
    }

    /// Runs one read through Jaeger's API. `read` is an index into [`traces::READS`]. Each span becomes a series, whose
    /// value is how often the span occurs.
    fn ask_jaeger(&self, running: &Running, read: usize, repeat: u64) -> Result<Named> {
        let url = &traces::read_urls(PRODUCT, running, &self.traces, repeat)?[read];
        let request = ureq::get(url).config().http_status_as_error(false).build();
        let mut response = request.call().with_context(|| url.clone())?;
        let body = response
            .body_mut()
            .with_config()
            .limit(MAX_ANSWER)
            .read_to_string()?;
        ensure!(
            response.status().is_success(),
            "{url}: {}: {body}",
            response.status()
        );
        let json: Value = serde_json::from_str(&body)?;
        let mut spans = Matrix::new();
        for trace in json["data"].as_array().context("the response has no traces")? {
            for span in trace["spans"].as_array().context("a trace has no spans")? {
                // Replace the process id with the process itself. The ids depend on the order of the spans, which is
                // not defined.
                let mut span = span.clone();
                let process = span["processID"].as_str().context("a span has no process")?;
                span["processID"] = trace["processes"][process].clone();
                *spans.entry(span.to_string()).or_default().entry(0).or_default() += 1.0;
            }
        }
        Ok((traces::READS[read].to_owned(), Answer::Values(spans)))
    }
}
