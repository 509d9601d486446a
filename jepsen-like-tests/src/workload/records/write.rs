//! A client that sends the rounds of one writer, and repeats each change until it is acknowledged.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::cluster::Node;
use crate::history::{Action, RecordCall, RecordOperation, Recorder, Signal, Stage};
use crate::http::{Http, Response};
use crate::lines;
use crate::spans::{DELETED, PARTS, RequestKey, TRACES, TraceKey, tenant_of};

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY: Duration = Duration::from_millis(100);
/// How long a change may stay unacknowledged once the writer is stopping.
const LAST_CHANGE: Duration = Duration::from_secs(60);
/// The number of recent rounds whose requests may still be resent. Only traces of older rounds are deleted, so a resend
/// never undoes a deletion.
const RESENT_ROUNDS: u32 = 3;

pub(super) struct Writer {
    signal: Signal,
    next: RequestKey,
    /// Whether a deletion comes before the next request.
    is_deletion_due: bool,
    nodes: Vec<(u64, Http)>,
    attempts: usize,
    recorder: Recorder,
    rng: StdRng,
}

impl Writer {
    pub(super) fn new(
        signal: Signal,
        writer: u8,
        nodes: &[Node],
        recorder: &Recorder,
        rng: StdRng,
    ) -> Writer {
        let client = |node: &Node| (node.id, node.http_client(ATTEMPT_TIMEOUT));
        Writer {
            signal,
            next: RequestKey {
                writer,
                round: 0,
                part: 0,
            },
            is_deletion_due: false,
            nodes: nodes.iter().map(client).collect(),
            attempts: writer.into(),
            recorder: recorder.clone(),
            rng,
        }
    }

    /// Makes the next change, which is a write or a deletion, and returns one of the traces that it affects.
    pub(super) fn step(&mut self, is_stopped: &dyn Fn() -> bool) -> Result<TraceKey> {
        let RequestKey { writer, round, part } = self.next;
        let position = self.rng.random_range(0..TRACES);
        let trace = |round| TraceKey {
            writer,
            round,
            position,
        };
        if std::mem::take(&mut self.is_deletion_due) {
            // Half of the deletions choose from all earlier rounds, so their trace may have been flushed long ago.
            let newest = round - RESENT_ROUNDS;
            let oldest = if self.rng.random() { newest } else { 0 };
            let deleted = trace(self.rng.random_range(oldest..=newest));
            self.delete(deleted, is_stopped)?;
            return Ok(deleted);
        }
        if round >= RESENT_ROUNDS && self.rng.random_ratio(1, 6) {
            let round = round - self.rng.random_range(1..RESENT_ROUNDS);
            self.write(RequestKey { round, ..self.next }, is_stopped)?;
        }
        // The parts are sent in a different order in each round, so child spans may arrive before their parents.
        let part = ((u32::from(part) + round) % u32::from(PARTS)) as u8;
        self.write(RequestKey { part, ..self.next }, is_stopped)?;
        self.next.part += 1;
        if self.next.part == PARTS {
            self.next.round = round + 1;
            self.next.part = 0;
            self.is_deletion_due = tenant_of(writer) == DELETED && self.next.round >= RESENT_ROUNDS;
        }
        Ok(trace(round))
    }

    fn write(&mut self, request: RequestKey, is_stopped: &dyn Fn() -> bool) -> Result<()> {
        let (path, (content_type, body)) = match self.signal {
            Signal::Spans => ("/v1/traces", ("application/json", request.body().into_bytes())),
            Signal::Lines => (lines::PUSH, lines::body(request)?),
        };
        let headers = [
            ("content-type", content_type),
            ("x-scope-orgid", tenant_of(request.writer)),
        ];
        // Some requests are sent with `only_missing`. Like `_bulk` requests with ids, such requests have no fingerprint
        // for deduplication, so a delayed attempt would undo a deletion. The tenant with deletions therefore doesn't
        // use the option. Also, only the first request of a round can use it. Later requests have some lines that are
        // equal to lines of the first, and the option would drop those as already stored.
        let is_first = u32::from(request.part) == request.round % u32::from(PARTS);
        let is_compared = self.signal == Signal::Lines && is_first && tenant_of(request.writer) != DELETED;
        let path = format!("{path}{}", if is_compared { "?only_missing=true" } else { "" });
        let send = |node: &Http| node.post(&path, &headers, &body);
        self.repeat(&RecordCall::Write(request), is_stopped, send)
    }

    fn delete(&mut self, trace: TraceKey, is_stopped: &dyn Fn() -> bool) -> Result<()> {
        let path = match self.signal {
            Signal::Spans => format!(
                "/api/v1/admin/traces/delete?no_backup=true&trace_id={}",
                trace.id()
            ),
            Signal::Lines => {
                let query = form_urlencoded::Serializer::new(String::new())
                    .append_pair(
                        "query",
                        &format!(r#"{{writer="{}"}} |= "{}""#, trace.writer, trace.id()),
                    )
                    .append_pair("start", &lines::time_before_s(0).to_string())
                    .append_pair("end", &lines::time_before_s(trace.round + 1).to_string())
                    .finish();
                format!("/loki/api/v1/delete?no_backup=true&{query}")
            }
        };
        let send = |node: &Http| node.post(&path, &[("x-scope-orgid", tenant_of(trace.writer))], &[]);
        self.repeat(&RecordCall::Delete(trace), is_stopped, send)
    }

    /// Tries one node after another until a node acknowledges the change or rejects it permanently.
    fn repeat(
        &mut self,
        call: &RecordCall,
        is_stopped: &dyn Fn() -> bool,
        send: impl Fn(&Http) -> Result<Response>,
    ) -> Result<()> {
        let mut is_first = true;
        let mut stopped_at = None;
        loop {
            self.attempts += 1;
            let at = self.attempts.checked_rem(self.nodes.len());
            let (node, http) = &self.nodes[at.context("there is no node")?];
            let began_us = self.recorder.now_us();
            let record = |stage, error| {
                let operation = RecordOperation {
                    signal: self.signal,
                    node: *node,
                    began_us,
                    call: call.clone(),
                    error,
                };
                self.recorder.record(stage, Action::Records(Box::new(operation)));
            };
            if std::mem::take(&mut is_first) {
                record(Stage::Invoke, None);
            }
            let (stage, error) = outcome(send(http));
            record(stage, error.clone());
            if stage != Stage::Info {
                return Ok(());
            }
            if is_stopped() {
                let waited = stopped_at.get_or_insert_with(Instant::now).elapsed();
                ensure!(waited < LAST_CHANGE, "{call:?} is not acknowledged: {error:?}");
            }
            std::thread::sleep(RETRY);
        }
    }
}

fn outcome(response: Result<Response>) -> (Stage, Option<String>) {
    let response = match response {
        Ok(response) => response,
        Err(error) => return (Stage::Info, Some(format!("{error:#}"))),
    };
    let stage = match response.status {
        200 | 204 if !response.text().contains("rejectedSpans") => return (Stage::Ok, None),
        408 | 429 | 500..=599 => Stage::Info,
        _ => Stage::Fail,
    };
    (stage, Some(format!("{} {}", response.status, response.text())))
}
