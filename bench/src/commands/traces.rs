//! Measures what spans cost three nodes and how long it takes to find them, compared with VictoriaTraces and Tempo.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;

use super::records::{self, Cost, QUIET, Signal, WAIT_LIMIT};
use crate::batches::{self, Batch};
use crate::differential::compare::{Answer, difference};
use crate::differential::tempo_api::{Request, Route, TempoApi};
use crate::measure::{median, now_ms};
use crate::servers::{Product, Running, check_program, until};
use crate::spans::{self, GATEWAY, SLOW, TRACE_SPANS, Traces};
use crate::table;

const SPANS: Signal = Signal {
    record: "span",
    peer_metrics: "vt",
    urls: |running| running.span_urls.clone(),
    prepare: count_old_spans,
};
const HOUR_NS: u64 = 3_600_000_000_000;
/// The minimum number of spans. A smaller load would contain no slow or failed trace.
pub(super) const MIN_SPANS: u64 = 100 * TRACE_SPANS;
/// A lower bound on the mean size of a span. It is used to prepare enough requests to sustain a given rate.
const MIN_SPAN_BYTES: f64 = 300.0;
/// How many times each read is timed. A read that has parameters gets different ones each time.
const REPEATS: u64 = 11;
pub(super) const READS: [&str; 5] = [
    "trace by id",
    "search by operation",
    "search by duration",
    "search by error",
    "search by a rare attribute",
];
/// Searches that have to scan all spans, because few or no traces match them and no index can find those traces.
pub(super) const SCANS: [(&str, Route); 6] = [
    ("{ traceDuration > 2.85s }", Route::Search),
    ("{} | count() > 15", Route::Search),
    ("{ span.http.response.size > 3000 } | count() > 9", Route::Search),
    ("{ span:childCount > 6 }", Route::Search),
    ("{ span.url.scheme = nil }", Route::Search),
    ("{} | rate() by (resource.service.name)", Route::Range(Some(60))),
];
/// How often each scan is timed.
const SCAN_REPEATS: usize = 5;

/// Measure how spans delay writes of samples, what they cost, and how long reads of them take.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The spans that are stored and searched.
    #[arg(long, default_value_t = 1_500_000)]
    spans: u64,
    /// A program of VictoriaTraces to compare with.
    #[arg(long)]
    peer: Option<PathBuf>,
    /// A program of Tempo 3.0 to compare the queries over all spans with.
    #[arg(long, value_name = "PATH")]
    tempo: Option<PathBuf>,
    #[command(flatten)]
    shared: records::Args,
}

/// One of [`SCANS`] on one product.
#[derive(Debug)]
struct Scan {
    query: &'static str,
    median_ms: f64,
    /// The number of traces or series.
    results: usize,
    answer: Answer,
}

pub(super) fn run(args: &Args) -> Result<()> {
    ensure!(args.spans >= MIN_SPANS, "--spans must be at least {MIN_SPANS}");
    args.shared.check()?;
    check_program("--peer", args.peer.as_deref())?;
    check_program("--tempo", args.tempo.as_deref())?;
    args.shared.measure_writes(&SPANS, |bytes| {
        requests(&of_last_hour((bytes / MIN_SPAN_BYTES) as u64 / TRACE_SPANS + 100))
    })?;

    let traces = of_last_hour(args.spans / TRACE_SPANS);
    let requests = requests(&traces);
    let spans = traces.count * TRACE_SPANS;
    let otlp_bytes = requests.iter().map(|batch| batch.size_bytes).sum::<usize>() as f64 / spans as f64;
    let cluster = args.shared.cluster();
    let (own, scans) = measure_cost(args, (cluster, &cluster.program()?), &traces, &requests)?;
    let mut costs = vec![own];
    if let Some(peer) = &args.peer {
        costs.push(measure_cost(args, (Product::VictoriaTraces, peer), &traces, &requests)?.0);
    }
    println!("{spans} spans, of {otlp_bytes:.0} bytes each in OTLP");
    records::print_costs(&SPANS, &READS, &costs);
    let tempo = args.tempo.as_deref();
    let tempo = tempo
        .map(|program| measure_tempo(args, program, &traces, &requests))
        .transpose()
        // Print Quorate's figures even if Tempo fails, because they took minutes to measure.
        .inspect_err(|_| drop(compare_scans(&scans, None)))?;
    compare_scans(&scans, tempo.as_deref())
}

pub(super) fn of_last_hour(count: u64) -> Traces {
    Traces {
        count,
        // The traces end three minutes ago, which leaves time for the slow ones and for the last step of a metrics
        // query to finish.
        start_ns: (now_ms() - 180_000).cast_unsigned() * 1_000_000 - HOUR_NS,
        interval_ns: HOUR_NS / count,
    }
}

pub(super) fn requests(traces: &Traces) -> Vec<Batch<'static>> {
    traces.requests().into_iter().map(Batch::plain).collect()
}

/// Measures one product. The list of scans is empty except for Quorate.
fn measure_cost(
    args: &Args,
    (product, program): (Product, &Path),
    traces: &Traces,
    requests: &[Batch<'_>],
) -> Result<(Cost, Vec<Scan>)> {
    eprintln!("spans to {} ...", product.name());
    let directory = args.shared.data.directory()?;
    let spans = traces.count * TRACE_SPANS;
    let start = || product.start_program(program, directory.path(), |_| {});
    let running = start()?;
    let is_quorate = product == args.shared.cluster();
    if is_quorate {
        count_old_spans(&running)?;
    }
    let send = |running: &Running| batches::send_all(requests, &args.shared.connections(&running.span_urls));
    let finish = |running: &Running| {
        if is_quorate {
            await_counts(running, spans as f64)
        } else {
            Ok(())
        }
    };
    let mut cost = Cost::of_storing((product, running), spans, send, finish)?;

    let running = start()?;
    cost.bytes_per_record_and_copy = records::bytes_at_rest(&SPANS, (product, &running), spans, QUIET)?;
    cost.reads_ms = measure_reads(product, &running, traces)?;
    let scans = if is_quorate {
        measure_scans(product, &running, traces)?
    } else {
        Vec::new()
    };
    running.stop()?;
    Ok((cost, scans))
}

/// Makes span metrics count spans of any age. The spans cover the last hour, so most would be left out otherwise. The
/// command's exit status is ignored: earlier releases refuse the command, but they already count spans of any age.
fn count_old_spans(running: &Running) -> Result<()> {
    let arguments = ["traces", "span-metrics", "set", "--max-age=0"];
    running.command()?.args(arguments).output()?;
    Ok(())
}

/// Waits until span metrics have counted all spans.
fn await_counts(running: &Running, spans: f64) -> Result<()> {
    until(WAIT_LIMIT, || {
        // Poll seldom, because queries cost CPU time too.
        std::thread::sleep(Duration::from_secs(1));
        let found = running.query("sum(traces_spanmetrics_calls_total)", now_ms())?;
        ensure!(found == [spans], "span metrics count {found:?} of {spans} spans");
        Ok(())
    })
}

/// The URLs of [`READS`] in Jaeger's API, which differ for each repeat. A search returns the newest 20 traces, whole.
pub(super) fn read_urls(
    product: Product,
    running: &Running,
    traces: &Traces,
    repeat: u64,
) -> Result<[String; 5]> {
    let prefix = match product {
        Product::VictoriaTraces => "/select",
        _ => "",
    };
    let target = running.targets.first().context("no target")?;
    let url = format!("http://{target}{prefix}/jaeger/api/traces");
    let search = |name: &str, value: &str| {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.extend_pairs([("service", GATEWAY), ("limit", "20"), (name, value)]);
        query.append_pair("start", &(traces.start_ns / 1_000).to_string());
        query.append_pair("end", &(now_ms() * 1_000).to_string());
        format!("{url}?{}", query.finish())
    };
    let number = (traces.count * repeat / REPEATS + repeat) % traces.count;
    Ok([
        format!("{url}/{:032x}", spans::trace_id(number)),
        search("operation", &spans::operation_of(number)),
        search(
            "minDuration",
            &format!("{}ms", SLOW.as_millis() - u128::from(repeat)),
        ),
        search("tags", r#"{"error":"true"}"#),
        search("tags", &format!(r#"{{"user.id":"{}"}}"#, spans::user_of(number))),
    ])
}

/// The median times of [`READS`].
fn measure_reads(product: Product, running: &Running, traces: &Traces) -> Result<Vec<f64>> {
    let agent = ureq::agent();
    let mut times_ms = READS.map(|_| Vec::new());
    for repeat in 0..REPEATS {
        let urls = read_urls(product, running, traces, repeat)?;
        for (url, times_ms) in urls.iter().zip(&mut times_ms) {
            times_ms.push(time_read(&agent, url).with_context(|| url.clone())?);
        }
    }
    Ok(times_ms.map(median).to_vec())
}

/// A request over the time of all these traces.
pub(super) fn over_all(traces: &Traces, route: Route) -> Request {
    let start_s = traces.start_ns / 1_000_000_000;
    Request {
        route,
        start_s: start_s - 1,
        // This end is late enough to include the last trace, and early enough to avoid the most recent 30 seconds,
        // which Tempo leaves out.
        end_s: start_s + HOUR_NS / 1_000_000_000 + 10,
    }
}

/// Waits until metrics queries count all spans, and then times [`SCANS`] through Tempo's API.
fn measure_scans(product: Product, running: &Running, traces: &Traces) -> Result<Vec<Scan>> {
    let api = TempoApi::new(product, running);
    let request = |route| over_all(traces, route);
    api.await_spans(request(Route::Instant), traces.count * TRACE_SPANS, WAIT_LIMIT)?;
    running.await_quiet(QUIET)?;
    let scan = |(query, route): (&'static str, Route)| {
        let mut times_ms = Vec::new();
        let mut answers = Vec::new();
        for _ in 0..SCAN_REPEATS {
            let began = Instant::now();
            answers.push(api.ask(query, request(route))?);
            times_ms.push(began.elapsed().as_secs_f64() * 1e3);
        }
        let mut differences = answers
            .iter()
            .map(|answer| difference(answer, &answers[0], false));
        if let Some(what) = differences.find_map(|what| what) {
            bail!("{} answers {query} differently each time: {what}", product.name());
        }
        let (results, answer) = match answers.swap_remove(0) {
            Answer::Values(values) => (values.len(), Answer::Values(values)),
            Answer::Refused(status, text) => bail!("{} refuses {query}: {status}: {text}", product.name()),
        };
        Ok(Scan {
            query,
            median_ms: median(times_ms),
            results,
            answer,
        })
    };
    SCANS.into_iter().map(scan).collect()
}

fn measure_tempo(args: &Args, program: &Path, traces: &Traces, requests: &[Batch<'_>]) -> Result<Vec<Scan>> {
    eprintln!("spans to tempo ...");
    let directory = args.shared.data.directory()?;
    let running = Product::Tempo.start_program(program, directory.path(), |_| {})?;
    batches::send_all(requests, &args.shared.connections(&running.span_urls))?;
    measure_scans(Product::Tempo, &running, traces)
}

/// Prints the times, and fails if Tempo has answered differently.
fn compare_scans(ours: &[Scan], theirs: Option<&[Scan]>) -> Result<()> {
    let head = [
        "over all spans",
        "traces or series",
        "quorate, ms",
        "tempo, ms",
        "ratio",
    ];
    let mut rows = vec![Vec::from_iter(
        head.map(String::from)
            .into_iter()
            .take(3 + 2 * usize::from(theirs.is_some())),
    )];
    for (at, own) in ours.iter().enumerate() {
        let mut row = vec![
            own.query.to_owned(),
            own.results.to_string(),
            format!("{:.0}", own.median_ms),
        ];
        if let Some(tempo_ms) = theirs.map(|theirs| theirs[at].median_ms) {
            row.extend([
                format!("{tempo_ms:.0}"),
                format!("{:.2}", own.median_ms / tempo_ms),
            ]);
        }
        rows.push(row);
    }
    println!("{}", table::render(&rows));
    for (own, tempo) in ours.iter().zip(theirs.unwrap_or_default()) {
        if let Some(what) = difference(&own.answer, &tempo.answer, false) {
            bail!("Tempo answers {} differently: {what}", own.query);
        }
    }
    Ok(())
}

/// Returns the time of a read, in milliseconds. Fails unless the read returns whole traces.
fn time_read(agent: &ureq::Agent, url: &str) -> Result<f64> {
    let began = Instant::now();
    let body = agent.get(url).call()?.body_mut().read_to_vec()?;
    let took = began.elapsed();
    let answer: Value = serde_json::from_slice(&body)?;
    let traces = answer["data"].as_array().filter(|traces| !traces.is_empty());
    for trace in traces.context("no trace was found")? {
        let spans = trace["spans"].as_array().map_or(0, Vec::len) as u64;
        ensure!(spans == TRACE_SPANS, "a trace has {spans} of {TRACE_SPANS} spans");
    }
    Ok(took.as_secs_f64() * 1e3)
}
