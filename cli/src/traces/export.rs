//! `quorate traces export`.

use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use clap::Args;
use futures_util::future::try_join_all;
use quorate_client::search_traces_request::Query;
use quorate_client::{
    Client, ErrorCode, GetTracePageResponse, ListTraceIdsRequest, ReadLevel, SearchTracesRequest,
};
use quorate_ingest::spans::encode_json;
use quorate_span::{Span, TraceId};
use quorate_terminal::progress::{Progress, warn};

use crate::batches::Batch;
use crate::connect::needs_newer_node;
use crate::export_args::RecordExportArgs;
use crate::output_file::Output;
use crate::print::counted;
use crate::span_batches;
use crate::time::now_ms;
use crate::time_range::show_time_ns;

/// A line of the output ends once its spans take this much memory, so that it stays below the 1 MiB that the Collector
/// reads by default.
const LINE_BYTES: usize = 256 << 10;
/// How many traces are asked for at once.
const CONCURRENT_TRACES: usize = 8;
/// The maximum number of traces that a node returns for a search. It limits the search at each end of the time range.
const MAX_TRACES_AT_EDGE: u32 = 2_000;

/// Export traces.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// The ids of the traces to export.
    #[arg(value_name = "ID", required_unless_present = "query", conflicts_with_all = ["query", "start", "end", "since"])]
    ids: Vec<TraceId>,
    /// Export the traces that a TraceQL query finds, each with all its spans. '{}' finds all.
    #[arg(long = "match", value_name = "SELECTOR", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    query: Option<String>,
    #[command(flatten)]
    shared: RecordExportArgs,
}

pub(super) async fn run(args: ExportArgs) -> anyhow::Result<()> {
    let (start_ns, end_ns) = args.shared.range.bounds_ns(now_ms())?;
    let client = args.shared.connect.client().await?;
    let mut export = Export {
        client,
        read: args.shared.read.level(),
        out: args.shared.open()?,
        progress: Progress::default(),
        traces: 0,
        spans: 0,
    };
    let outcome = match args.query {
        Some(traceql) => {
            let list = ListTraceIdsRequest {
                traceql,
                start_ns,
                end_ns,
                ..ListTraceIdsRequest::default()
            };
            export.matching(list).await
        }
        None => export.named(&args.ids).await,
    };
    export.progress.end();
    let done = export.done();
    export.out.end_export(outcome, &done)
}

struct Export {
    client: Client,
    read: ReadLevel,
    out: Output,
    progress: Progress,
    traces: u64,
    spans: u64,
}

impl Export {
    fn done(&self) -> String {
        format!(
            "{} of {}",
            counted(self.spans, "span"),
            counted(self.traces, "trace")
        )
    }

    async fn named(&mut self, ids: &[TraceId]) -> anyhow::Result<()> {
        let unknown = self
            .traces(&Vec::from_iter(ids.iter().map(ToString::to_string)))
            .await?;
        ensure!(
            unknown.is_empty(),
            "the tenant has no trace {}",
            unknown.join(", ")
        );
        Ok(())
    }

    async fn matching(&mut self, mut list: ListTraceIdsRequest) -> anyhow::Result<()> {
        let (at_edges, crowded_edge_ns) = self.at_edges(&list).await?;
        self.traces(&Vec::from_iter(at_edges.iter().cloned())).await?;
        let mut is_truncated = false;
        loop {
            let page = self.client.list_trace_ids(&list, self.read).await;
            let mut page = page.map_err(|error| needs_newer_node(error, "export traces"))?;
            page.trace_ids.retain(|id| !at_edges.contains(id));
            // Ignore the ids that are unknown now. Those traces were deleted or have expired since the search.
            self.traces(&page.trace_ids).await?;
            is_truncated |= page.truncated_traces > 0;
            list.page_token = page.next_page_token;
            if list.page_token.is_empty() {
                break;
            }
        }
        // This is only a warning, because a match is rarely missed: if a very large trace matches at all, its first
        // spans usually match.
        if is_truncated {
            warn("the query was evaluated on only the first spans of some traces, so matches may be missing");
        }
        if let Some(edge) = crowded_edge_ns.map(show_time_ns) {
            bail!(
                "traces that run across {edge} may be missing if they match by spans outside of the range; widen it"
            );
        }
        Ok(())
    }

    /// Returns the ids of the matching traces that cross the start or the end of the range, because the paged listing
    /// may miss them. If too many traces cross one of these times to find them all, also returns that time.
    async fn at_edges(&self, list: &ListTraceIdsRequest) -> anyhow::Result<(BTreeSet<String>, Option<u64>)> {
        let mut ids = BTreeSet::new();
        let mut crowded_ns = None;
        for edge_ns in [list.start_ns, list.end_ns].into_iter().flatten() {
            let search = SearchTracesRequest {
                query: Some(Query::Traceql(list.traceql.clone())),
                start_ns: Some(edge_ns),
                end_ns: Some(edge_ns),
                limit: MAX_TRACES_AT_EDGE,
                ..SearchTracesRequest::default()
            };
            let found = self.client.search_traces(&search, self.read).await?;
            if found.searched_back_to_ns.or(found.outside_reach_ns).is_some()
                || found.traces.len() >= MAX_TRACES_AT_EDGE as usize
            {
                crowded_ns = Some(edge_ns);
            }
            ids.extend(found.traces.into_iter().map(|trace| trace.trace_id));
        }
        Ok((ids, crowded_ns))
    }

    /// Writes these traces whole, and returns the ids that are unknown.
    async fn traces(&mut self, ids: &[String]) -> anyhow::Result<Vec<String>> {
        let mut unknown = Vec::new();
        // Wait for all concurrent calls of a chunk before writing any of its traces. Otherwise, a call that is still
        // pending while the output blocks would time out.
        for ids in ids.chunks(CONCURRENT_TRACES) {
            let firsts = try_join_all(ids.iter().map(|id| self.page(id, &[]))).await?;
            for (id, first) in ids.iter().zip(firsts) {
                match first {
                    Some(first) => self.trace(id, first).await?,
                    None => unknown.push(id.clone()),
                }
            }
        }
        self.out.flush()?;
        Ok(unknown)
    }

    async fn page(&self, id: &str, token: &[u8]) -> anyhow::Result<Option<GetTracePageResponse>> {
        match self.client.trace_page(id, token, self.read).await {
            Ok(page) => Ok(Some(page)),
            Err(error) if error.code() == Some(ErrorCode::NotFound) => Ok(None),
            Err(error) => Err(needs_newer_node(error, "export traces")),
        }
    }

    async fn trace(&mut self, id: &str, mut page: GetTracePageResponse) -> anyhow::Result<()> {
        let mut line = Batch::default();
        loop {
            for span in span_batches::decode(&page.otlp)? {
                if let Some(spans) = line.push(span, LINE_BYTES) {
                    self.write(&spans)?;
                }
            }
            if page.next_page_token.is_empty() {
                break;
            }
            match self.page(id, &page.next_page_token).await? {
                Some(next) => page = next,
                None => bail!("the rest of trace {id} was deleted or has expired meanwhile"),
            }
        }
        if !line.records.is_empty() {
            self.write(&line.records)?;
        }
        self.traces += 1;
        Ok(())
    }

    fn write(&mut self, spans: &[Span]) -> anyhow::Result<()> {
        self.spans += spans.len() as u64;
        self.out.line(encode_json(spans))?;
        if !matches!(self.out, Output::Terminal) {
            self.progress.show_text(None, &self.done());
        }
        Ok(())
    }
}
