//! The timed reads of the generated lines, in LogQL and in the LogsQL of VictoriaLogs.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;

use crate::differential::loki_api::{LokiApi, Request, Response};
use crate::lines::Source as _;
use crate::lines::generated::{Generated, JSON_SERVICE, RARE_PART, RARE_WORD};
use crate::measure::median;
use crate::servers::{Product, Running};

pub(crate) const HOUR_S: u64 = 3_600;
/// How many times a read is timed. A slow read is repeated less often: it stops after it has run [`MIN_REPEATS`] times
/// and has taken [`ENOUGH`] in total.
const REPEATS: u64 = 11;
const MIN_REPEATS: u64 = 3;
const ENOUGH: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shape {
    Newest,
    /// Returns all lines that match. The query for VictoriaLogs has no limit, because a limit would make it look for
    /// the newest lines.
    Search,
    ByMinute,
    Total,
}

/// One query in both languages. Placeholders, which are `$` and a word in capitals, are filled in.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Read {
    pub(crate) name: &'static str,
    shape: Shape,
    logql: &'static str,
    /// The query in LogsQL, in two variants: for a VictoriaLogs that stores JSON as fields, and for one that stores
    /// JSON as text.
    logsql: [&'static str; 2],
}

pub(crate) const AN_ID: Read = Read {
    name: "an id",
    shape: Shape::Search,
    logql: r#"$ALL |= "$ID""#,
    logsql: [r#"trace_id:"$ID""#, r#""$ID""#],
};

pub(crate) const GROUPED: Read = Read {
    name: "a JSON field, grouped",
    shape: Shape::Total,
    logql: "sum by (status) (count_over_time($SERVICE | json [1h]))",
    logsql: [
        "$SERVICE | stats by (status) count() n",
        "$SERVICE | unpack_json fields (status) | stats by (status) count() n",
    ],
};

/// The reads that are timed. The LogsQL queries search for a whole word wherever that finds the same lines as the LogQL
/// query. [`GROUPED`] is the last read.
pub(crate) const READS: [Read; 9] = [
    Read {
        name: "the newest 100 of a service",
        shape: Shape::Newest,
        logql: "$SERVICE",
        logsql: ["$SERVICE"; 2],
    },
    AN_ID,
    Read {
        name: "an id, also in metadata",
        logql: r#"$ALL |= anywhere("$ID")"#,
        ..AN_ID
    },
    Read {
        name: "a rare word",
        shape: Shape::Search,
        logql: r#"$ALL |= "$WORD""#,
        logsql: ["$WORD"; 2],
    },
    Read {
        name: "a part of a word",
        shape: Shape::Search,
        logql: r#"$ALL |= "$PART_OF_WORD""#,
        logsql: [r#"~"$PART_OF_WORD""#; 2],
    },
    Read {
        name: "a part of an id",
        shape: Shape::Search,
        logql: r#"$ALL |= "$PART_OF_ID""#,
        logsql: [r#"trace_id:~"$PART_OF_ID""#, r#"~"$PART_OF_ID""#],
    },
    Read {
        name: "\"error\" by minute and service",
        shape: Shape::ByMinute,
        logql: r#"sum by (service_name) (count_over_time($ALL |= "error" [1m]))"#,
        logsql: [
            "(error OR level:error) | stats by (_time:1m, service_name) count() n",
            "error | stats by (_time:1m, service_name) count() n",
        ],
    },
    Read {
        name: "a count by minute and service",
        shape: Shape::ByMinute,
        logql: "sum by (service_name) (count_over_time($ALL [1m]))",
        logsql: ["* | stats by (_time:1m, service_name) count() n"; 2],
    },
    GROUPED,
];

/// The result of timing one read on one product.
#[derive(Debug)]
pub(crate) struct Timed {
    pub(crate) name: &'static str,
    pub(crate) median_ms: f64,
    /// The number of lines that the read returned or counted.
    lines: u64,
}

impl Timed {
    /// Fails unless the other product has found the same number of lines.
    pub(crate) fn check(&self, theirs: &Timed, peer: Product) -> Result<()> {
        let name = self.name;
        let peer = peer.name();
        let own = self.lines;
        let theirs = theirs.lines;
        ensure!(
            own == theirs,
            "for {name}, quorate finds {own} lines and {peer} {theirs}"
        );
        Ok(())
    }
}

/// Reads the hour of lines that begins at `start_s`.
pub(crate) struct Reader<'a> {
    pub(crate) load: &'a Generated,
    pub(crate) start_s: u64,
    pub(crate) peer_keeps_json: bool,
}

impl Reader<'_> {
    pub(crate) fn time(&self, read: &Read, product: Product, running: &Running) -> Result<Timed> {
        let api = LokiApi::new(&format!("http://{}", running.targets[0]));
        let began = Instant::now();
        let mut times_ms = Vec::new();
        let mut counts = Vec::new();
        for repeat in (0..REPEATS).take_while(|repeat| *repeat < MIN_REPEATS || began.elapsed() < ENOUGH) {
            let request = self.request(read, product, repeat);
            let asked = Instant::now();
            let response = api.ask(&request)?;
            times_ms.push(asked.elapsed().as_secs_f64() * 1e3);
            let lines = count_lines(read, product, &response);
            counts.push(lines.with_context(|| format!("{} was asked {request}", product.name()))?);
        }
        let name = read.name;
        let lines = counts[0];
        ensure!(
            lines > 0 && counts.iter().all(|count| *count == lines),
            "for {name}, {} finds {counts:?} lines, which should be the same each time and not 0",
            product.name()
        );
        Ok(Timed {
            name,
            median_ms: median(times_ms),
            lines,
        })
    }

    /// Builds the request for a read. Each repeat looks for a different id.
    pub(crate) fn request(&self, read: &Read, product: Product, repeat: u64) -> Request {
        let is_logsql = product == Product::VictoriaLogs;
        let id = self.load.id_from(self.load.count() * repeat / REPEATS);
        let query = if is_logsql {
            read.logsql[usize::from(self.peer_keeps_json)]
        } else {
            read.logql
        };
        let query = query
            .replace("$SERVICE", &format!(r#"{{service_name="{JSON_SERVICE}"}}"#))
            .replace("$ALL", r#"{namespace="shop"}"#)
            .replace("$ID", &id)
            .replace("$WORD", RARE_WORD)
            .replace("$PART_OF_WORD", RARE_PART)
            .replace("$PART_OF_ID", &id[5..25]);
        let end_s = self.start_s + HOUR_S;
        let range = Request::range(&query, self.start_s, end_s);
        let request = match read.shape {
            Shape::Newest => range.with("limit", 100),
            _ if is_logsql => range,
            Shape::Search => range.with("limit", 5_000),
            Shape::ByMinute => range.with("step", 60),
            Shape::Total => Request::instant(&query, end_s),
        };
        if is_logsql {
            Request {
                path: "/select/logsql/query".to_owned(),
                ..request
            }
        } else {
            request
        }
    }
}

fn count_lines(read: &Read, product: Product, response: &Response) -> Result<u64> {
    let body = match response {
        Response::Answered(body) => body,
        Response::Refused(text) => bail!("it refused: {text}"),
    };
    let is_count = matches!(read.shape, Shape::ByMinute | Shape::Total);
    let count = |value: &Value| match value.as_str() {
        _ if !is_count => Ok(1),
        Some(number) => Ok(number.parse::<u64>()?),
        None => bail!("{value} is no count"),
    };
    if product == Product::VictoriaLogs {
        return body
            .lines()
            .map(|row| count(&serde_json::from_str::<Value>(row)?["n"]))
            .sum();
    }
    let json: Value = serde_json::from_str(body)?;
    let result = json["data"]["result"].as_array().context("no result")?;
    let values = result.iter().flat_map(|series| match &series["values"] {
        Value::Array(values) => values,
        _ => std::slice::from_ref(&series["value"]),
    });
    values.map(|pair| count(&pair[1])).sum()
}
