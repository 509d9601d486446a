//! The tenant that floods the cluster, and the quiet tenant whose data must not be affected.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use rand::RngExt as _;
use rand::distr::Alphanumeric;
use rand::rngs::StdRng;
use serde_json::{Value, json};

use super::kinds::Signal;
use crate::http::{Http, Response};
use crate::remote_write::{self, TimeSeries};
use crate::workload::now_ms;

/// The names of the flooding tenant and its service. They are the names that the runbooks use in their examples.
const FLOODING_TENANT: &str = "team-a";
const FLOODING_SERVICE: &str = "batch";
const QUIET: &str = "quiet";
const TENANT_HEADER: &str = "x-scope-orgid";
/// The length of each text in a flood. The texts are random, so that compression doesn't shrink them much.
const TEXT_BYTES: usize = 1_000;
/// The number of items that make a request of about 1 MB.
pub(super) const LARGE_REQUEST_ITEMS: usize = 1_000;

/// A series, a span or a line.
struct Item {
    number: u64,
    text: String,
}

fn send(
    http: &Http,
    (tenant, service): (&str, &str),
    signal: Signal,
    items: &[Item],
    at_ms: i64,
) -> Result<Response> {
    let at_ns = (at_ms * 1_000_000).to_string();
    let post_json = |path: &str, body: Value| {
        let headers = [("content-type", "application/json"), (TENANT_HEADER, tenant)];
        http.post(path, &headers, body.to_string().as_bytes())
    };
    match signal {
        Signal::Samples => {
            let series = items.iter().map(|item| {
                let number = item.number.to_string();
                let labels = [
                    ("__name__", "item"),
                    ("instance", &number),
                    ("job", service),
                    ("text", &item.text),
                ];
                TimeSeries::new(labels, [(at_ms, 1.0)])
            });
            let headers = [
                ("content-type", "application/x-protobuf"),
                ("content-encoding", "snappy"),
                (TENANT_HEADER, tenant),
            ];
            http.post(
                "/api/v1/write",
                &headers,
                &remote_write::encode(series.collect())?,
            )
        }
        Signal::Spans => {
            let spans = items.iter().map(|item| {
                json!({
                    "traceId": trace_id(item.number), "spanId": "0000000000000001", "name": "item",
                    "startTimeUnixNano": at_ns, "endTimeUnixNano": at_ns,
                    "attributes": [{"key": "text", "value": {"stringValue": item.text}}],
                })
            });
            let resource =
                json!({"attributes": [{"key": "service.name", "value": {"stringValue": service}}]});
            let scopes = json!([{"spans": Vec::from_iter(spans)}]);
            post_json(
                "/v1/traces",
                json!({"resourceSpans": [{"resource": resource, "scopeSpans": scopes}]}),
            )
        }
        Signal::Lines => {
            let values = Vec::from_iter(items.iter().map(|item| json!([at_ns, item.text])));
            let stream = json!({"stream": {"service_name": service}, "values": values});
            post_json("/loki/api/v1/push", json!({"streams": [stream]}))
        }
    }
}

fn trace_id(number: u64) -> String {
    format!("{number:032x}")
}

pub(super) fn is_stored(response: &Response) -> bool {
    (200..300).contains(&response.status)
}

/// The tenant that fills the resource.
pub(super) struct Flood {
    pub(super) signal: Signal,
    rng: StdRng,
    sent: u64,
}

impl Flood {
    pub(super) fn new(signal: Signal, rng: StdRng) -> Flood {
        Flood { signal, rng, sent: 0 }
    }

    /// Sends `count` new items with the current time as their timestamp.
    pub(super) fn send(&mut self, http: &Http, count: usize) -> Result<Response> {
        self.send_at(http, count, now_ms())
    }

    pub(super) fn send_at(&mut self, http: &Http, count: usize, at_ms: i64) -> Result<Response> {
        let mut items = Vec::new();
        for _ in 0..count {
            self.sent += 1;
            let characters = (&mut self.rng).sample_iter(Alphanumeric).take(TEXT_BYTES);
            items.push(Item {
                number: self.sent,
                text: characters.map(char::from).collect(),
            });
        }
        send(
            http,
            (FLOODING_TENANT, FLOODING_SERVICE),
            self.signal,
            &items,
            at_ms,
        )
    }
}

/// The tenant that sends little, and must lose nothing.
#[derive(Default)]
pub(super) struct Quiet {
    sent: u64,
    pub(super) acknowledged: BTreeSet<(Signal, u64)>,
}

impl Quiet {
    /// Sends one span, one line, or one sample for each of 16 new series. There are several series so that the write
    /// reaches every shard.
    pub(super) fn write(&mut self, http: &Http, signal: Signal) -> Result<Response> {
        let count = if signal == Signal::Samples { 16 } else { 1 };
        let numbers = self.sent + 1..=self.sent + count;
        self.sent += count;
        let item = |number: u64| Item {
            number,
            text: number.to_string(),
        };
        let items: Vec<Item> = numbers.clone().map(item).collect();
        let response = send(http, (QUIET, QUIET), signal, &items, now_ms())?;
        if is_stored(&response) {
            self.acknowledged.extend(numbers.map(|number| (signal, number)));
        }
        Ok(response)
    }

    /// Sends one item with an old time, as a sender with a backlog would. The item is not read back.
    pub(super) fn write_late(http: &Http, signal: Signal, at_ms: i64) -> Result<Response> {
        let item = Item {
            number: u64::MAX,
            text: "late".to_owned(),
        };
        send(http, (QUIET, QUIET), signal, &[item], at_ms)
    }

    /// Queries the quiet tenant's series at the linearizable level.
    pub(super) fn query(http: &Http) -> Result<Response> {
        let path = "/api/v1/query?query=last_over_time(item%5B1h%5D)&read=linearizable";
        http.get_with(path, &[(TENANT_HEADER, QUIET)])
    }

    /// Returns the acknowledged items that the node doesn't return.
    pub(super) fn missing(&self, http: &Http) -> Result<Vec<(Signal, u64)>> {
        let headers = [(TENANT_HEADER, QUIET)];
        let mut missing = self.acknowledged.clone();
        for series in results(&Quiet::query(http)?)? {
            missing.remove(&(Signal::Samples, number_in(&series["metric"]["instance"])));
        }
        let path = "/loki/api/v1/query_range?query=%7Bservice_name%3D%22quiet%22%7D&since=1h&limit=5000";
        for stream in results(&http.get_with(path, &headers)?)? {
            for entry in stream["values"].as_array().into_iter().flatten() {
                missing.remove(&(Signal::Lines, number_in(&entry[1])));
            }
        }
        for &(signal, number) in self
            .acknowledged
            .iter()
            .filter(|(signal, _)| *signal == Signal::Spans)
        {
            let response = http.get_with(&format!("/tempo/api/traces/{}", trace_id(number)), &headers)?;
            ensure!(
                matches!(response.status, 200 | 404),
                "{} {}",
                response.status,
                response.text()
            );
            if response.status == 200 {
                missing.remove(&(signal, number));
            }
        }
        Ok(missing.into_iter().collect())
    }
}

fn results(response: &Response) -> Result<Vec<Value>> {
    ensure!(response.status == 200, "{} {}", response.status, response.text());
    let mut body: Value = serde_json::from_slice(&response.body)?;
    Ok(serde_json::from_value(body["data"]["result"].take())?)
}

/// Returns the item number in a text, or 0 if there is none. No item has the number 0.
fn number_in(text: &Value) -> u64 {
    text.as_str()
        .and_then(|text| text.parse().ok())
        .unwrap_or_default()
}
