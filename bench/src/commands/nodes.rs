//! Measures what more nodes cost and save, by sending the same samples and requests to clusters of several sizes.
//!
//! In a cluster of three nodes, each node holds every shard. In a larger cluster, a node has to read some shards from
//! other nodes.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::load::LoadOptions;
use crate::measure::now_ms;
use crate::servers::{DataArgs, Running, start_cluster};
use crate::table;
use crate::tenant::Tenant;

/// The tenant that a request gets if it doesn't name one. The benchmark's writes name no tenant.
const TENANT: &str = "default";
/// The number of scrapes. They cover ten minutes, which is enough for a rate over five minutes.
const SCRAPES: u32 = 40;
/// The metric that counts the bytes which nodes send each other for queries.
const RECEIVED_BYTES: &str = "quorate_read_received_bytes_total";
/// How long the nodes must be idle before the requests begin.
const QUIET_PERIOD: Duration = Duration::from_secs(3);

/// A request to Prometheus's API.
struct Request {
    name: &'static str,
    /// The path below `/api/v1/`.
    path: &'static str,
    parameters: &'static [(&'static str, &'static str)],
}

impl Request {
    /// Sends the request for the time of `load`, and fails unless the response has a result.
    fn send(&self, client: &Tenant, load: &LoadOptions) -> Result<()> {
        let start = (load.start_ms / 1_000).to_string();
        let end = (load.end_ms() / 1_000).to_string();
        let mut parameters = self.parameters.to_vec();
        if self.path == "query" {
            parameters.push(("time", &end));
        } else {
            parameters.extend([("start", start.as_str()), ("end", end.as_str())]);
        }
        let data: Value = client.get(self.path, &parameters)?;
        let result = data.get("result").unwrap_or(&data);
        ensure!(result.get(0).is_some(), "the result is empty: {data}");
        Ok(())
    }
}

const REQUESTS: [Request; 8] = [
    Request {
        name: "the values of a label",
        path: "label/cluster/values",
        parameters: &[],
    },
    Request {
        name: "the names of all metrics",
        path: "label/__name__/values",
        parameters: &[],
    },
    Request {
        name: "the hosts of a metric",
        path: "label/instance/values",
        parameters: &[("match[]", "node_load1")],
    },
    Request {
        name: "ten series",
        path: "series",
        parameters: &[("match[]", "{job=\"node\"}"), ("limit", "10")],
    },
    Request {
        name: "count by name",
        path: "query",
        parameters: &[("query", "count by (__name__) ({job=\"node\"})")],
    },
    Request {
        name: "topk",
        path: "query",
        parameters: &[("query", "topk(5, rate(node_cpu_seconds_total[5m]))")],
    },
    Request {
        name: "absent",
        path: "query",
        parameters: &[("query", "absent(node_cpu_seconds_total) or vector(0)")],
    },
    Request {
        name: "a sum of ratios",
        path: "query",
        parameters: &[(
            "query",
            "sum(rate(node_cpu_seconds_total[5m]) / node_cpu_seconds_total)",
        )],
    },
];

/// Measure the CPU time, memory and network traffic of one load on clusters of several sizes.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The sizes of the clusters.
    #[arg(long, value_delimiter = ',', default_value = "3,6,9")]
    nodes: Vec<usize>,
    /// Series, each with ten minutes of samples, 15 s apart.
    #[arg(long, default_value_t = 192_000)]
    series: usize,
    /// How often each request is sent. The nodes take turns to receive it.
    #[arg(long, default_value_t = 36)]
    times: usize,
    #[command(flatten)]
    data: DataArgs,
}

/// The figures of one cluster.
struct Costs {
    nodes: usize,
    /// The CPU time of all nodes for one sample, in microseconds.
    sample_cpu_us: f64,
    /// The anonymous memory of all nodes after the writes.
    memory_bytes: u64,
    /// The cost of each of [`REQUESTS`].
    requests: Vec<RequestCost>,
}

/// The mean cost of one request, summed over all nodes.
struct RequestCost {
    cpu_ms: f64,
    bytes_between_nodes: f64,
}

pub(super) fn run(args: &Args) -> Result<()> {
    ensure!(args.series > 0 && args.times > 0, "nothing to do");
    let costs = args.nodes.iter().map(|nodes| measure_cluster(*nodes, args));
    let costs: Vec<Costs> = costs.collect::<Result<_>>()?;
    println!("{}", show(&costs));
    Ok(())
}

fn measure_cluster(nodes: usize, args: &Args) -> Result<Costs> {
    eprintln!("{nodes} nodes ...");
    let directory = args.data.directory()?;
    let running = start_cluster(directory.path(), nodes)?;
    let load = LoadOptions {
        series: args.series,
        scrapes: SCRAPES,
        start_ms: now_ms() - i64::from(SCRAPES) * LoadOptions::DEFAULT.interval_ms,
        // Each node gets a share of the writes.
        connections: running.targets.len(),
        ..LoadOptions::DEFAULT
    };
    let before_s = running.cpu_seconds()?;
    let sent = running.send(&load)?;
    running.await_samples(&load)?;
    let writes_s = running.cpu_seconds()? - before_s;
    running.await_quiet(QUIET_PERIOD)?;
    let memory_bytes = running.anonymous_memory_bytes()?;

    let requests = REQUESTS
        .iter()
        .map(|request| measure_request(&running, request, &load, args.times));
    let requests = requests.collect::<Result<_>>()?;
    running.stop()?;
    Ok(Costs {
        nodes,
        sample_cpu_us: writes_s * 1e6 / sent.acked as f64,
        memory_bytes,
        requests,
    })
}

fn measure_request(
    running: &Running,
    request: &Request,
    load: &LoadOptions,
    times: usize,
) -> Result<RequestCost> {
    let client_of = |target: &String| Tenant::new(TENANT, vec![target.clone()]);
    let clients: Vec<Tenant> = running.targets.iter().map(client_of).collect();
    let send = |client: &Tenant| request.send(client, load).context(request.name);
    // Warm up each client, so that opening connections isn't measured.
    clients.iter().try_for_each(send)?;
    let before_bytes = running.figure(RECEIVED_BYTES)?;
    let before_s = running.cpu_seconds()?;
    clients.iter().cycle().take(times).try_for_each(send)?;
    let cpu_s = running.cpu_seconds()? - before_s;
    let bytes = running.figure(RECEIVED_BYTES)? - before_bytes;
    Ok(RequestCost {
        cpu_ms: cpu_s * 1e3 / times as f64,
        bytes_between_nodes: bytes / times as f64,
    })
}

/// Returns a table with a column for each cluster.
fn show(costs: &[Costs]) -> String {
    let row = |name: &str, cell: &dyn Fn(&Costs) -> String| {
        let mut row = vec![name.to_owned()];
        row.extend(costs.iter().map(cell));
        row
    };
    let mut rows = vec![
        row("nodes", &|costs| costs.nodes.to_string()),
        row("CPU per sample, all nodes, µs", &|costs| {
            format!("{:.2}", costs.sample_cpu_us)
        }),
        row("CPU per sample, one node, µs", &|costs| {
            format!("{:.2}", costs.sample_cpu_us / costs.nodes as f64)
        }),
        row("anonymous memory of one node, MB", &|costs| {
            format!("{:.0}", costs.memory_bytes as f64 / 1e6 / costs.nodes as f64)
        }),
    ];
    for (index, request) in REQUESTS.iter().enumerate() {
        let name = format!("{}: CPU ms (kB between nodes)", request.name);
        rows.push(row(&name, &|costs| {
            let cost = &costs.requests[index];
            format!("{:.1} ({:.1})", cost.cpu_ms, cost.bytes_between_nodes / 1e3)
        }));
    }
    table::render(&rows)
}
