//! What spans cost three nodes, and how long it takes to find them, beside VictoriaTraces and Tempo.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use serde::Serialize;
use serde_json::Value;

use crate::differential::compare::{Answer, difference};
use crate::differential::tempo_api::{Request, Route, TempoApi};
use crate::history::HistoryArgs;
use crate::load::LoadOptions;
use crate::measure::{self, median, now_ms};
use crate::servers::{DataArgs, Product, Running, until};
use crate::spans::{self, GATEWAY, SLOW, TRACE_SPANS, Traces};
use crate::table;

const SAMPLES_PER_SECOND: usize = 50_000;
const HOUR_NS: u64 = 3_600_000_000_000;
/// Fewer traces would have no slow or failed one among them.
const MIN_SPANS: u64 = 100 * TRACE_SPANS;
/// Spans are larger than this on average, so the requests that are prepared for a rate don't run out.
const MIN_SPAN_BYTES: f64 = 300.0;
const WAIT_LIMIT: Duration = Duration::from_secs(300);
const QUIET: Duration = Duration::from_secs(2);
/// How often each read is timed, with other parameters where it has any.
const REPEATS: u64 = 11;
const READS: [&str; 5] = [
    "trace by id",
    "search by operation",
    "search by duration",
    "search by error",
    "search by a rare attribute",
];
/// Few traces or none match these, and no index says which. A search has to look at all spans.
const SCANS: [(&str, Route); 6] = [
    ("{ traceDuration > 2.85s }", Route::Search),
    ("{} | count() > 15", Route::Search),
    ("{ span.http.response.size > 3000 } | count() > 9", Route::Search),
    ("{ span:childCount > 6 }", Route::Search),
    ("{ span.url.scheme = nil }", Route::Search),
    ("{} | rate() by (resource.service.name)", Route::Range(Some(60))),
];
/// How often each of them is timed.
const SCAN_REPEATS: usize = 5;

/// Measure how spans delay writes of samples, what they cost, and how long reads of them take.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The spans that are stored and searched.
    #[arg(long, default_value_t = 1_500_000)]
    spans: u64,
    /// The connections that send spans.
    #[arg(long, default_value_t = 6)]
    connections: usize,
    /// How long samples are written alone, and again beside spans. 0 leaves both out.
    #[arg(long, default_value_t = 30)]
    seconds: u32,
    /// The spans beside the samples, in MB of OTLP per second.
    #[arg(long, default_value_t = 20.0)]
    megabytes: f64,
    /// A program of VictoriaTraces to compare with.
    #[arg(long)]
    peer: Option<PathBuf>,
    /// A program of Tempo 3.0 to compare the queries over all spans with.
    #[arg(long, value_name = "PATH")]
    tempo: Option<PathBuf>,
    #[command(flatten)]
    data: DataArgs,
    #[command(flatten)]
    history: HistoryArgs,
}

/// Remote writes under one load.
#[derive(Debug, Serialize)]
struct Writes {
    p50_ms: f64,
    p99_ms: f64,
    samples_per_second: f64,
    span_megabytes_per_second: f64,
}

/// What the spans cost one product.
#[derive(Debug, Serialize)]
struct Cost {
    product: &'static str,
    spans_per_second: f64,
    /// Of all copies, with span metrics and the last flush.
    cpu_us_per_span: f64,
    bytes_per_span_and_copy: f64,
    /// The sum of the peaks of its processes, until all spans were stored.
    peak_memory_mb: f64,
    /// The highest of these peaks.
    node_peak_memory_mb: f64,
    /// The medians of [`READS`].
    reads_ms: Vec<f64>,
    /// Only Quorate has them.
    scans: Vec<Scan>,
}

/// One of [`SCANS`] on one product.
#[derive(Debug, Serialize)]
struct Scan {
    query: &'static str,
    median_ms: f64,
    /// The number of traces or series.
    results: usize,
    #[serde(skip)]
    answer: Answer,
}

pub(super) fn run(args: &Args) -> Result<()> {
    ensure!(args.spans >= MIN_SPANS, "--spans must be at least {MIN_SPANS}");
    ensure!(args.connections > 0, "--connections must be at least 1");
    ensure!(
        (0.001..=1_000.0).contains(&args.megabytes),
        "--megabytes must be from 0.001 to 1000"
    );
    for (flag, program) in [("--peer", &args.peer), ("--tempo", &args.tempo)] {
        if let Some(program) = program.as_ref().filter(|program| !program.is_file()) {
            bail!("{flag} names {}, which is no file", program.display());
        }
    }
    let writes = (args.seconds > 0).then(|| measure_writes(args)).transpose()?;
    writes.iter().for_each(print_writes);

    let traces = of_last_hour(args.spans / TRACE_SPANS);
    let (requests, spans) = (traces.requests(), traces.count * TRACE_SPANS);
    let otlp_bytes = requests.iter().map(Vec::len).sum::<usize>() as f64 / spans as f64;
    let mut programs = vec![(Product::Quorate, Product::Quorate.program()?)];
    programs.extend(args.peer.clone().map(|peer| (Product::VictoriaTraces, peer)));
    let measure =
        |(product, program): &(Product, PathBuf)| measure_cost(args, (*product, program), &traces, &requests);
    let costs = programs.iter().map(measure).collect::<Result<Vec<_>>>()?;
    println!("{spans} spans, of {otlp_bytes:.0} bytes each in OTLP");
    print_costs(&costs);
    let tempo = args.tempo.as_deref();
    let tempo = tempo
        .map(|program| measure_tempo(args, program, &traces, &requests))
        .transpose()
        // The figures so far took minutes to get.
        .inspect_err(|_| drop(compare_scans(&costs[0].scans, None)))?;
    compare_scans(&costs[0].scans, tempo.as_deref())?;
    let run = serde_json::json!({
        "spans": spans, "otlp_bytes": otlp_bytes, "connections": args.connections, "seconds": args.seconds,
        "writes": writes, "costs": costs, "tempo": tempo,
    });
    args.history.record("traces", &run)
}

fn of_last_hour(count: u64) -> Traces {
    Traces {
        count,
        // Three minutes are left for the slow ones, and the last step of a metrics query, to end.
        start_ns: (now_ms() - 180_000).cast_unsigned() * 1_000_000 - HOUR_NS,
        interval_ns: HOUR_NS / count,
    }
}

/// The URL of each connection that sends spans.
fn span_urls(args: &Args, running: &Running) -> Vec<String> {
    let urls = running.span_urls.iter().cycle().take(args.connections);
    urls.cloned().collect()
}

/// Writes samples at a steady rate: first alone, and then beside spans.
fn measure_writes(args: &Args) -> Result<[Writes; 2]> {
    eprintln!("samples alone, and beside spans ...");
    let rate = args.megabytes * 1e6;
    let spans = rate * f64::from(args.seconds) / MIN_SPAN_BYTES;
    let requests = of_last_hour(spans as u64 / TRACE_SPANS + 100).requests();
    let directory = args.data.directory()?;
    let running = Product::Quorate.start(directory.path())?;
    count_old_spans(&running)?;
    let urls = span_urls(args, &running);
    let mut load = LoadOptions {
        series: SAMPLES_PER_SECOND,
        scrapes: 1,
        interval_ms: 1_000,
        batch: 500,
        connections: 10,
        start_ms: now_ms() - 1_000,
        ..LoadOptions::DEFAULT
    };
    // Series are registered, and the groups of spans bootstrapped, before the clock starts.
    running.send(&load)?;
    spans::send(&requests[..1], &urls, None, &|| false)?;
    let mut beside = |requests: &[Vec<u8>]| {
        load = LoadOptions {
            scrapes: args.seconds,
            start_ms: load.end_ms(),
            rate: Some(SAMPLES_PER_SECOND as f64),
            ..load
        };
        let (is_over, began) = (AtomicBool::new(false), Instant::now());
        let stop = || is_over.load(Ordering::Relaxed);
        let (sent, span_bytes) = std::thread::scope(|scope| {
            let sender = scope.spawn(|| spans::send(requests, &urls, Some(rate), &stop));
            let sent = running.send(&load);
            is_over.store(true, Ordering::Relaxed);
            anyhow::Ok((sent?, sender.join().map_err(|_| anyhow!("a sender panicked"))??))
        })?;
        anyhow::Ok(Writes {
            p50_ms: sent.latency_us.value_at_quantile(0.5) as f64 / 1e3,
            p99_ms: sent.latency_us.value_at_quantile(0.99) as f64 / 1e3,
            samples_per_second: sent.acked as f64 / sent.wall.as_secs_f64(),
            span_megabytes_per_second: span_bytes as f64 / 1e6 / began.elapsed().as_secs_f64(),
        })
    };
    let writes = [beside(&[])?, beside(&requests[1..])?];
    running.stop()?;
    Ok(writes)
}

fn measure_cost(
    args: &Args,
    (product, program): (Product, &Path),
    traces: &Traces,
    requests: &[Vec<u8>],
) -> Result<Cost> {
    eprintln!("spans to {} ...", product.name());
    let (directory, spans) = (args.data.directory()?, (traces.count * TRACE_SPANS) as f64);
    std::fs::create_dir(directory.path().join(product.name()))?;
    let start = || product.start_program(program, directory.path(), |_| {});
    let running = start()?;
    if product == Product::Quorate {
        count_old_spans(&running)?;
    }
    let (before_s, began) = (running.cpu_seconds()?, Instant::now());
    spans::send(requests, &span_urls(args, &running), None, &|| false)?;
    let spans_per_second = spans / began.elapsed().as_secs_f64();
    if product == Product::Quorate {
        await_counts(&running, spans)?;
    }
    running.await_quiet(QUIET)?;
    let peaks = running.pids.iter().map(|pid| measure::peak_memory_bytes(*pid));
    let peak_bytes = peaks.collect::<Result<Vec<u64>>>()?;
    let cpu_s = stop_and_take_cpu_seconds(running)? - before_s;

    let (running, copies) = (start()?, f64::from(product.copies()));
    let (stored, disk_bytes) = match product {
        Product::VictoriaTraces => ("vt_storage_rows", "vt_data_size_bytes"),
        _ => ("quorate_stored_spans", "quorate_span_disk_bytes"),
    };
    until(WAIT_LIMIT, || {
        let found = running.figure(stored)?;
        ensure!(found >= spans * copies, "{stored} is only {found}");
        Ok(())
    })?;
    running.await_quiet(QUIET)?;
    let cost = Cost {
        product: product.name(),
        spans_per_second,
        cpu_us_per_span: cpu_s * 1e6 / spans,
        bytes_per_span_and_copy: running.figure(disk_bytes)? / spans / copies,
        peak_memory_mb: peak_bytes.iter().sum::<u64>() as f64 / 1e6,
        node_peak_memory_mb: peak_bytes.into_iter().fold(0, u64::max) as f64 / 1e6,
        reads_ms: measure_reads(product, &running, traces)?,
        scans: match product {
            Product::VictoriaTraces => Vec::new(),
            _ => measure_scans(product, &running, traces)?,
        },
    };
    running.stop()?;
    Ok(cost)
}

/// The spans are of the last hour, and span metrics would leave most of them out. Earlier releases count them anyway, and
/// refuse the command.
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

/// The CPU time of all its processes until they end, so that the flush of a graceful shutdown counts.
fn stop_and_take_cpu_seconds(running: Running) -> Result<f64> {
    let pids = running.pids.clone();
    let used_s = pids.iter().map(|pid| measure::cpu_seconds(*pid));
    let mut used_s = used_s.collect::<Result<Vec<f64>>>()?;
    let stopping = std::thread::spawn(|| running.stop());
    while !stopping.is_finished() {
        for (pid, used_s) in pids.iter().zip(&mut used_s) {
            *used_s = measure::cpu_seconds(*pid).unwrap_or(*used_s);
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    stopping.join().map_err(|_| anyhow!("the shutdown panicked"))??;
    Ok(used_s.iter().sum())
}

/// The median times of [`READS`], through Jaeger's API. A search returns the newest 20 traces, whole.
fn measure_reads(product: Product, running: &Running, traces: &Traces) -> Result<Vec<f64>> {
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
    let (agent, mut times_ms) = (ureq::agent(), READS.map(|_| Vec::new()));
    for repeat in 0..REPEATS {
        let number = (traces.count * repeat / REPEATS + repeat) % traces.count;
        let urls = [
            format!("{url}/{:032x}", spans::trace_id(number)),
            search("operation", &spans::operation_of(number)),
            search(
                "minDuration",
                &format!("{}ms", SLOW.as_millis() - u128::from(repeat)),
            ),
            search("tags", r#"{"error":"true"}"#),
            search("tags", &format!(r#"{{"user.id":"{}"}}"#, spans::user_of(number))),
        ];
        for (url, times_ms) in urls.iter().zip(&mut times_ms) {
            times_ms.push(time_read(&agent, url).with_context(|| url.clone())?);
        }
    }
    Ok(times_ms.map(median).to_vec())
}

/// Times [`SCANS`] through Tempo's API, once metrics queries count all spans.
fn measure_scans(product: Product, running: &Running, traces: &Traces) -> Result<Vec<Scan>> {
    let (api, start_s) = (TempoApi::new(product, running), traces.start_ns / 1_000_000_000);
    // The last trace has ended by then, and Tempo leaves out only the last 30 seconds.
    let (start_s, end_s) = (start_s - 1, start_s + HOUR_NS / 1_000_000_000 + 10);
    let request = |route| Request {
        route,
        start_s,
        end_s,
    };
    api.await_spans(request(Route::Instant), traces.count * TRACE_SPANS, WAIT_LIMIT)?;
    running.await_quiet(QUIET)?;
    let scan = |(query, route): (&'static str, Route)| {
        let (mut times_ms, mut answers) = (Vec::new(), Vec::new());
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

fn measure_tempo(args: &Args, program: &Path, traces: &Traces, requests: &[Vec<u8>]) -> Result<Vec<Scan>> {
    eprintln!("spans to tempo ...");
    let directory = args.data.directory()?;
    std::fs::create_dir(directory.path().join(Product::Tempo.name()))?;
    let running = Product::Tempo.start_program(program, directory.path(), |_| {})?;
    spans::send(requests, &span_urls(args, &running), None, &|| false)?;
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

/// The time of a read, in milliseconds. It has to return whole traces.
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

fn print_writes(writes: &[Writes; 2]) {
    let head = ["remote writes", "p50, ms", "p99, ms", "samples/s", "spans, MB/s"];
    let mut rows = vec![head.map(String::from).to_vec()];
    for (name, writes) in ["alone", "beside spans"].into_iter().zip(writes) {
        rows.push(vec![
            name.to_owned(),
            format!("{:.1}", writes.p50_ms),
            format!("{:.1}", writes.p99_ms),
            format!("{:.0}", writes.samples_per_second),
            format!("{:.1}", writes.span_megabytes_per_second),
        ]);
    }
    println!("{}", table::render(&rows));
}

fn print_costs(costs: &[Cost]) {
    let names = [
        "spans/s",
        "CPU of all copies, µs a span",
        "bytes a span and copy",
        "peak memory of all nodes, MB",
        "peak memory of one node, MB",
    ];
    let names = names.map(String::from).into_iter();
    let names = names.chain(READS.map(|read| format!("{read}, ms")));
    let figures = |cost: &Cost| {
        let own = [
            cost.spans_per_second,
            cost.cpu_us_per_span,
            cost.bytes_per_span_and_copy,
            cost.peak_memory_mb,
            cost.node_peak_memory_mb,
        ];
        [&own[..], &cost.reads_ms].concat()
    };
    let mut head = vec![String::new()];
    head.extend(costs.iter().map(|cost| cost.product.to_owned()));
    head.extend((costs.len() > 1).then(|| "ratio".to_owned()));
    let mut rows = vec![head];
    for (at, name) in names.enumerate() {
        let values = Vec::from_iter(costs.iter().map(|cost| figures(cost)[at]));
        let mut row = vec![name];
        row.extend(values.iter().map(|value| format!("{value:.1}")));
        if let [own, peer] = values[..] {
            row.push(format!("{:.2}", own / peer));
        }
        rows.push(row);
    }
    println!("{}", table::render(&rows));
}
