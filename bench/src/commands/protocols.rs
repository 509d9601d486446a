//! Measures the CPU time per sample for OpenTelemetry, Influx and Graphite, on three nodes and on VictoriaMetrics.

use std::io::Write as _;
use std::net::{TcpListener, TcpStream};
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};

use crate::measure::now_ms;
use crate::pushes::{HOST_SERIES, LAST_SERIES, Protocol};
use crate::servers::{DataArgs, Product, Running, measure_each, until};
use crate::table;

const INTERVAL_S: u64 = 10;
/// The number of hosts in a request, which gives 5,000 samples.
const HOSTS_PER_REQUEST: u64 = 10;
const OTLP_PATH: &str = "/opentelemetry/v1/metrics";
const WAIT_LIMIT: Duration = Duration::from_secs(120);

/// Measure the CPU time of a sample by protocol. Series are registered before the clock starts.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The protocols to measure, separated by commas.
    #[arg(long, value_delimiter = ',', default_value = "otlp,influx,graphite")]
    protocols: Vec<Protocol>,
    /// The number of senders. Each has one connection and 5,000 series.
    #[arg(long, default_value_t = 18)]
    senders: u64,
    /// Samples of each series.
    #[arg(long, default_value_t = 120)]
    rounds: u64,
    #[command(flatten)]
    data: DataArgs,
}

pub(super) fn run(args: &Args) -> Result<()> {
    ensure!(args.senders > 0 && args.rounds > 0, "nothing to do");
    let head = ["protocol", "quorate, ns a sample", "victoria-metrics", "ratio"];
    let mut cells = vec![head.map(String::from).to_vec()];
    for &protocol in &args.protocols {
        let quorate_ns = measure(args, Product::Quorate, protocol)?.context("this Quorate takes no OTLP")?;
        let peer = measure_each(&[Product::VictoriaMetrics], |peer| measure(args, peer, protocol))?;
        let victoria_metrics_ns = peer.into_iter().flatten().next();
        let [peer, ratio] = match victoria_metrics_ns {
            Some(ns) => [format!("{ns:.0}"), format!("{:.2}", quorate_ns / ns)],
            None => ["missing, or too old".into(), String::new()],
        };
        cells.push(vec![
            format!("{protocol:?}"),
            format!("{quorate_ns:.0}"),
            peer,
            ratio,
        ]);
    }
    println!("{}", table::render(&cells));
    Ok(())
}

fn measure(args: &Args, product: Product, protocol: Protocol) -> Result<Option<f64>> {
    eprintln!("{protocol:?} to {} ...", product.name());
    let directory = args.data.directory()?;
    let peer_graphite = TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string();
    let running = product.start_with(directory.path(), |command| match product {
        Product::VictoriaMetrics => _ = command.arg(format!("-graphiteListenAddr={peer_graphite}")),
        _ => _ = command.env("QUORATE_SOCKETS_GRAPHITE_LISTEN", "127.0.0.1:0"),
    })?;
    let targets = match (protocol, product) {
        (Protocol::Graphite, Product::VictoriaMetrics) => vec![peer_graphite],
        (Protocol::Graphite, _) => running
            .targets
            .iter()
            .map(|http| until(WAIT_LIMIT, || graphite_address(http)))
            .collect::<Result<_>>()?,
        (Protocol::Otlp, _) if post(&ureq::agent(), &running.targets[0], protocol, &[]).is_err() => {
            return Ok(None);
        }
        _ => running.targets.clone(),
    };
    // End the samples well before now, because VictoriaMetrics hides the last half minute from queries.
    let start_s = now_ms().cast_unsigned() / 1_000 - (args.rounds + 10) * INTERVAL_S;
    let load = Load {
        running: &running,
        protocol,
        targets,
        senders: args.senders,
        start_s,
    };
    load.send(0..1)?;
    let before_s = running.cpu_seconds()?;
    load.send(1..args.rounds + 1)?;
    let cpu_s = running.cpu_seconds()? - before_s;
    running.stop()?;
    Ok(Some(
        cpu_s * 1e9 / (args.senders * HOSTS_PER_REQUEST * HOST_SERIES * args.rounds) as f64,
    ))
}

fn graphite_address(http: &str) -> Result<String> {
    let metrics = ureq::get(format!("http://{http}/metrics"))
        .call()?
        .body_mut()
        .read_to_string()?;
    let (_, rest) = metrics
        .split_once("protocol=\"graphite\",address=\"")
        .context("no port for Graphite")?;
    Ok(rest.split('"').next().unwrap_or_default().into())
}

fn post(agent: &ureq::Agent, target: &str, protocol: Protocol, body: &[u8]) -> Result<()> {
    let (path, media) = match protocol {
        Protocol::Otlp => (OTLP_PATH, "application/x-protobuf"),
        _ => ("/write", "text/plain"),
    };
    agent
        .post(format!("http://{target}{path}"))
        .content_type(media)
        .send(body)?
        .body_mut()
        .read_to_vec()?;
    Ok(())
}

struct Load<'a> {
    running: &'a Running,
    protocol: Protocol,
    targets: Vec<String>,
    senders: u64,
    start_s: u64,
}

impl Load<'_> {
    /// Sends these rounds, and waits until their samples can be queried, because Graphite has no acknowledgement.
    fn send(&self, rounds: Range<u64>) -> Result<()> {
        std::thread::scope(|scope| {
            let rounds = &rounds;
            let senders: Vec<_> = (0..self.senders)
                .map(|sender| scope.spawn(move || self.send_as(sender, rounds.clone())))
                .collect();
            senders
                .into_iter()
                .try_for_each(|sender| sender.join().map_err(|_| anyhow!("a sender panicked"))?)
        })?;
        self.await_samples(rounds.end)
    }

    fn send_as(&self, sender: u64, rounds: Range<u64>) -> Result<()> {
        let target = &self.targets[sender as usize % self.targets.len()];
        let stream = (self.protocol == Protocol::Graphite).then(|| TcpStream::connect(target));
        let mut stream = stream.transpose()?;
        let agent = ureq::agent();
        for round in rounds {
            let hosts = sender * HOSTS_PER_REQUEST..(sender + 1) * HOSTS_PER_REQUEST;
            let body = self.protocol.body(hosts, self.start_s + round * INTERVAL_S)?;
            match &mut stream {
                Some(stream) => stream.write_all(&body)?,
                None => until(WAIT_LIMIT, || post(&agent, target, self.protocol, &body))?,
            }
        }
        Ok(())
    }

    /// Waits until the last series of each host has `rounds` samples.
    fn await_samples(&self, rounds: u64) -> Result<()> {
        let query = format!(
            "sum(count_over_time({LAST_SERIES}[{}s]))",
            (rounds + 1) * INTERVAL_S
        );
        let expected = (self.senders * HOSTS_PER_REQUEST * rounds) as f64;
        until(WAIT_LIMIT, || {
            // Poll seldom, because queries cost CPU time too.
            std::thread::sleep(Duration::from_millis(500));
            let found = self
                .running
                .query(&query, (self.start_s + rounds * INTERVAL_S).cast_signed() * 1_000)?;
            ensure!(
                found == [expected],
                "{LAST_SERIES} has {found:?} of {expected} samples"
            );
            Ok(())
        })
    }
}
