//! `quorate.v1.Logs`: reads, deletes and restores log lines.

use std::collections::HashSet;
use std::sync::Arc;

use prost::Message as _;
use quorate_api::ApiError;
use quorate_ingest::lines::{DecodedLines, LineLimits};
use quorate_line::{Direction, Entry, Label, Line, LineStream};
use quorate_logql::{LinePattern, PatternSteps, Times};
use quorate_proto::NO_BACKUP_HEADER;
use quorate_proto::v1;
use quorate_proto::v1::logs_server::Logs;
use quorate_records_api::{LineSearch, LineSelection, MAX_LINES, PatternSearch};
use quorate_runtime::off_worker;
use tonic::{Request, Response, Status};

use super::Frontend;
use super::caller::{caller, flag, grant};
use super::query::{QueryService, value_message};
use super::records::{bad_data, bounded, window};

const DEFAULT_LINES: usize = 100;
/// More lines than this are converted off the worker thread, so that the conversion doesn't delay other connections.
const MANY_LINES: usize = 1_000;

/// The service.
pub(super) struct LogsService(pub(super) Frontend);

#[tonic::async_trait]
impl Logs for LogsService {
    async fn search_lines(
        &self,
        request: Request<v1::SearchLinesRequest>,
    ) -> Result<Response<v1::SearchLinesResponse>, Status> {
        let (_inside, _, caller, read) =
            QueryService(self.0.clone()).enter(&request, request.get_ref().read)?;
        let search = search(request.into_inner())?;
        let page = self.0.apis()?.lines.search(&caller, search, read).await?;
        let response = v1::SearchLinesResponse {
            lines: line_messages(page.entries),
            next_cursor: page.next.unwrap_or_default(),
            position: page.position,
        };
        bounded(response, "lines")
    }

    async fn follow_lines(
        &self,
        request: Request<v1::FollowLinesRequest>,
    ) -> Result<Response<v1::FollowLinesResponse>, Status> {
        let (_inside, _, caller, read) =
            QueryService(self.0.clone()).enter(&request, request.get_ref().read)?;
        let (v1::FollowLinesRequest { query, position, .. }, apis) = (request.into_inner(), self.0.apis()?);
        let arrived = apis.lines.follow(&caller, query, position, read).await?;
        let response = v1::FollowLinesResponse {
            lines: line_messages(arrived.entries),
            position: arrived.position,
            has_more: arrived.has_more,
        };
        bounded(response, "lines")
    }

    async fn query_line_metrics(
        &self,
        request: Request<v1::QueryLineMetricsRequest>,
    ) -> Result<Response<v1::InstantResponse>, Status> {
        let (_inside, _, caller, read) =
            QueryService(self.0.clone()).enter(&request, request.get_ref().read)?;
        let times = times(request.get_ref())?;
        let query = request.into_inner().query;
        let (value, _) = self.0.apis()?.lines.metrics(&caller, query, times, read).await?;
        let response = v1::InstantResponse {
            value: Some(value_message(value, 0, &mut Vec::new())),
            ..v1::InstantResponse::default()
        };
        bounded(response, "series or steps")
    }

    async fn find_patterns(
        &self,
        request: Request<v1::FindPatternsRequest>,
    ) -> Result<Response<v1::FindPatternsResponse>, Status> {
        let (_inside, _, caller, read) =
            QueryService(self.0.clone()).enter(&request, request.get_ref().read)?;
        let wanted = request.into_inner();
        let search = PatternSearch {
            query: wanted.query,
            steps: PatternSteps {
                window: window(Some(wanted.start_ns), Some(wanted.end_ns))?,
                origin_ns: wanted.start_ns,
                step_ns: wanted.step_ns,
            },
            by_service: false,
        };
        let found = self.0.apis()?.lines.patterns(&caller, search, read).await?;
        let response = v1::FindPatternsResponse {
            warnings: found.warnings(),
            patterns: found.patterns.into_iter().map(pattern_message).collect(),
        };
        bounded(response, "lines or steps")
    }

    async fn delete_lines(
        &self,
        request: Request<v1::DeleteLinesRequest>,
    ) -> Result<Response<v1::DeleteLinesResponse>, Status> {
        let _inside = self.0.gate.enter()?;
        let caller = caller(&request, self.0.write_timeout)?;
        let apis = self.0.apis()?;
        let deletion = request.get_ref();
        let selection = LineSelection {
            query: deletion.query.clone(),
            window: window(deletion.start_ns, deletion.end_ns)?,
        };
        let grant = grant(&request)?;
        let no_backup = flag(&request, NO_BACKUP_HEADER)?;
        apis.delete_lines(caller, grant, selection, no_backup).await?;
        Ok(Response::new(v1::DeleteLinesResponse {}))
    }

    async fn get_pending_erasures(
        &self,
        request: Request<v1::GetPendingErasuresRequest>,
    ) -> Result<Response<v1::GetPendingErasuresResponse>, Status> {
        let _inside = self.0.gate.enter()?;
        let caller = caller(&request, self.0.write_timeout)?;
        let apis = self.0.apis()?;
        let pending = apis.lines.pending_erasures(&caller).await?;
        let nodes = pending.iter().map(|pending| v1::PendingErasure {
            node: pending.node,
            deletions: pending.deletions,
        });
        Ok(Response::new(v1::GetPendingErasuresResponse {
            nodes: nodes.collect(),
        }))
    }

    async fn restore_lines(
        &self,
        request: Request<v1::RestoreLinesRequest>,
    ) -> Result<Response<v1::RestoreLinesResponse>, Status> {
        let _inside = self.0.gate.enter()?;
        let caller = caller(&request, self.0.write_timeout)?;
        let apis = self.0.apis()?;
        let budget = self.0.metrics.span_bytes_in_flight();
        let mut charge = budget.charge(request.get_ref().encoded_len() as u64)?;
        let v1::RestoreLinesRequest { lines, dry_run } = request.into_inner();
        let decoded = off_worker(lines.len() > MANY_LINES, || decode(lines))?;
        charge.grow_by_held(decoded.memory_bytes)?;
        let restored = apis.lines.restore(&caller, &decoded, dry_run).await?;
        Ok(Response::new(v1::RestoreLinesResponse {
            added: restored.added,
            existing: (decoded.lines.len() as u64).saturating_sub(restored.added),
            retention_ms: restored.retention_ms,
        }))
    }
}

fn search(request: v1::SearchLinesRequest) -> Result<LineSearch, ApiError> {
    Ok(LineSearch {
        query: request.query,
        window: window(Some(request.start_ns), Some(request.end_ns))?,
        direction: if request.forward {
            Direction::Forward
        } else {
            Direction::Backward
        },
        limit: match request.limit as usize {
            0 => DEFAULT_LINES,
            limit @ ..=MAX_LINES => limit,
            _ => {
                return Err(bad_data(format!(
                    "limit may be at most {MAX_LINES}; use next_cursor for more"
                )));
            }
        },
        cursor: Some(request.cursor).filter(|cursor| !cursor.is_empty()),
    })
}

fn times(request: &v1::QueryLineMetricsRequest) -> Result<Times, ApiError> {
    let start_ms = request.start_ms;
    let end_ms = request.end_ms;
    match request.step_ms {
        0 => Ok(Times::Instant(end_ms)),
        step_ms @ 1.. if start_ms <= end_ms => Ok(Times::Range {
            start_ms,
            end_ms,
            step_ms,
        }),
        _ => Err(bad_data(
            "step_ms must not be negative, nor end_ms before start_ms",
        )),
    }
}

fn pattern_message(one: LinePattern) -> v1::LinePattern {
    let (steps, step_lines) = one.steps.into_iter().unzip();
    v1::LinePattern {
        pattern: one.pattern,
        level: one.level.to_string(),
        services: one.services.iter().map(ToString::to_string).collect(),
        lines: one.lines,
        steps,
        step_lines,
        example: one.example,
    }
}

fn line_messages(entries: Vec<Entry>) -> Vec<v1::LogLine> {
    let labels = |labels: &[Label]| {
        Vec::from_iter(labels.iter().map(|(name, value)| v1::Label {
            name: name.to_string(),
            value: value.to_string(),
        }))
    };
    let message = |entry: Entry| v1::LogLine {
        time_ns: entry.time_ns,
        text: entry.text,
        labels: labels(&entry.labels),
        metadata: labels(&entry.metadata),
        parsed: labels(&entry.parsed),
    };
    off_worker(entries.len() > MANY_LINES, || {
        entries.into_iter().map(message).collect()
    })
}

/// Decodes lines without changing them. The tenant's limits don't apply, because a truncated line would differ from its
/// stored copy.
fn decode(messages: Vec<v1::LogLine>) -> Result<DecodedLines, ApiError> {
    let mut decoded = DecodedLines::default();
    let mut streams = HashSet::<Arc<LineStream>>::new();
    for (at, message) in messages.into_iter().enumerate() {
        let refuse = |why: &str| bad_data(format!("line {} of the request {why}", at + 1));
        let pairs = |labels| named_once(labels).ok_or_else(|| refuse("has an empty or repeated name"));
        let stream = Arc::new(LineStream::new(pairs(message.labels)?, Vec::new()));
        if stream.labels().is_empty() {
            return Err(refuse("has no labels"));
        }
        if !message.parsed.is_empty() {
            return Err(refuse("has parsed labels, which can't be stored"));
        }
        if streams.insert(stream.clone()) {
            decoded.memory_bytes += stream.memory_bytes();
        }
        let line = Line {
            stream: streams.get(&stream).cloned().unwrap_or(stream),
            time_ns: message.time_ns,
            text: message.text,
            metadata: pairs(message.metadata)?,
        };
        if line.memory_bytes() + line.stream.memory_bytes() > LineLimits::MEMORY_BYTES {
            let limit_kib = LineLimits::MEMORY_BYTES >> 10;
            return Err(refuse(&format!(
                "takes more than {limit_kib} KiB with its labels"
            )));
        }
        decoded.memory_bytes += line.memory_bytes();
        decoded.lines.push(line);
    }
    Ok(decoded)
}

/// Converts labels. Returns `None` if a name is empty or repeated.
fn named_once(labels: Vec<v1::Label>) -> Option<Vec<Label>> {
    let mut names = HashSet::from([""]);
    let is_valid = labels.iter().all(|label| names.insert(&label.name));
    let pair = |label: v1::Label| (label.name.into(), label.value.into());
    is_valid.then(|| labels.into_iter().map(pair).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(labels: &[&str], metadata: &[&str], text_bytes: usize) -> v1::LogLine {
        let label = |name: &&str| v1::Label {
            name: (*name).to_owned(),
            value: "v".to_owned(),
        };
        v1::LogLine {
            text: "x".repeat(text_bytes),
            labels: labels.iter().map(label).collect(),
            metadata: metadata.iter().map(label).collect(),
            ..v1::LogLine::default()
        }
    }

    #[test]
    fn restored_lines_share_their_streams_and_fit_into_an_entry() {
        let lines = [["a", "b"], ["a", "c"], ["b", "a"]].map(|labels| line(&labels, &["m"], 1));
        let lines = decode(lines.to_vec()).unwrap().lines;
        assert!(Arc::ptr_eq(&lines[0].stream, &lines[2].stream) && lines[0].stream != lines[1].stream);
        assert_eq!(lines[1].metadata, [("m".into(), "v".into())]);

        let room = LineLimits::MEMORY_BYTES - decode(vec![line(&["a"], &[], 0)]).unwrap().memory_bytes;
        let largest = line(&["a"], &[], room);
        let mut parsed = line(&["a"], &[], 0);
        parsed.parsed = parsed.labels.clone();
        for (wrong, why) in [
            (line(&["a"], &[], room + 1), "takes more than 512 KiB"),
            (line(&[], &[], 0), "has no labels"),
            (line(&[""], &[], 0), "has an empty or repeated name"),
            (line(&["a"], &["m", "m"], 0), "has an empty or repeated name"),
            (parsed, "has parsed labels"),
        ] {
            let refusal = decode(vec![largest.clone(), wrong]).unwrap_err().to_string();
            assert!(
                refusal.contains(&format!("line 2 of the request {why}")),
                "{refusal}"
            );
        }
    }

    #[test]
    fn limits_and_times_are_checked() {
        let limit = |limit| {
            let request = v1::SearchLinesRequest {
                limit,
                ..Default::default()
            };
            search(request).ok().map(|search| search.limit)
        };
        assert_eq!([0, 10_000, 10_001].map(limit), [Some(100), Some(10_000), None]);
        let at = |start_ms, step_ms| {
            let request = v1::QueryLineMetricsRequest {
                start_ms,
                end_ms: 5,
                step_ms,
                ..Default::default()
            };
            times(&request).ok()
        };
        assert_eq!(
            [at(0, 0), at(0, -1), at(6, 1)],
            [Some(Times::Instant(5)), None, None]
        );
        assert!(matches!(at(5, 1), Some(Times::Range { start_ms: 5, .. })));
    }
}
