//! The implementation of `LineApi`, which frontends call.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use futures_util::future::BoxFuture;
use quorate_api::limits::{LINE_RETENTION, MAX_LINE_BYTES, MAX_LINE_FIELDS};
use quorate_api::{ApiError, Caller, Change, ReadOptions};
use quorate_attribute::{Text, Window};
use quorate_clean::Cleaner;
use quorate_cluster::groups::GroupHandler;
use quorate_fault::mutant;
use quorate_ingest::lines::{DecodedLines, LineLimits};
use quorate_line::{Direction, Label};
use quorate_line_store::{Cursor, PageRequest, Tail, merge_pages};
use quorate_logql::{Partial, Patterns, Shapes, Times};
use quorate_logql_engine::PromQlEngine;
use quorate_metrics::Metrics;
use quorate_promql::value::{Abort, EvalOptions, Value};
use quorate_proto::ErrorCode;
use quorate_read::TenantLimits;
use quorate_record_groups::{
    NodeLogs, NodeServices, Placement, Purpose, RecordGroups, blocking, mismatch, past_ms, replies,
};
use quorate_records_api::{
    Arrived, LineApi, LinePage, LineSearch, LineSelection, Listed, MAX_LINES, MAX_PAGE_BYTES, PatternSearch,
    PendingErasure, Reply, Restored, Scanned, parse_query, query_error,
};
use quorate_sorting::Order as _;

use crate::execute::{line_query, list_filter, metric_plan};
use crate::message::{Aggregated, Paged, ReadQuery, Response};
use crate::metrics::LineMetrics;
use crate::signal::LineSignal;
use crate::token::Token as _;

/// The maximum number of lines, and their maximum total size in bytes, that one call of `follow` returns.
const FOLLOWED: (usize, usize) = (5_000, 4 << 20);

/// The lines of the cluster, as one node serves them.
pub struct Logs {
    groups: Arc<RecordGroups<LineSignal>>,
    metrics: LineMetrics,
    user: User,
}

/// Who calls a [`Logs`].
enum User {
    /// Frontends and sources. Their lines pass through the cleaner before they are stored.
    Clients(OnceLock<Weak<Cleaner>>),
    /// The ruler, which only reads.
    Ruler,
}

impl Logs {
    /// Creates the service and registers its metrics. The node has to run [`Logs::maintain`].
    pub fn new(services: NodeServices, metrics: &Metrics) -> Logs {
        Logs {
            groups: Arc::new(RecordGroups::new(services, metrics)),
            metrics: LineMetrics::new(metrics),
            user: User::Clients(OnceLock::new()),
        }
    }

    /// Returns a handle to the same lines for the ruler. The limits on a tenant's queries don't apply to it, because
    /// the ruler bounds its reads itself.
    pub fn for_rules(&self) -> Logs {
        Logs {
            groups: self.groups.clone(),
            metrics: self.metrics.clone(),
            user: User::Ruler,
        }
    }

    /// Sets the cleaner. No line is stored before this is called, because an uncleaned line might contain a secret.
    pub fn clean_with(&self, cleaner: &Arc<Cleaner>) {
        if let User::Clients(own) = &self.user {
            own.get_or_init(|| Arc::downgrade(cleaner));
        }
    }

    fn is_for_rules(&self) -> bool {
        matches!(self.user, User::Ruler)
    }

    fn cleaned(&self, caller: &Caller, sent: &DecodedLines) -> Result<Option<DecodedLines>, ApiError> {
        let User::Clients(cleaner) = &self.user else {
            return Err(ApiError::new(ErrorCode::Internal, "the ruler can't store lines"));
        };
        let cleaner = cleaner.get().and_then(Weak::upgrade);
        let cleaner = cleaner
            .ok_or_else(|| ApiError::new(ErrorCode::Starting, "the node takes no lines now; retry"))?;
        cleaner.clean_lines(&caller.tenant, sent, caller.deadline)
    }

    /// Serves the requests of other nodes.
    pub fn handler(&self) -> Arc<dyn GroupHandler> {
        self.groups.clone()
    }

    /// Flushes, compacts, expires and erases lines. It never returns.
    pub fn maintain(&self, logs: NodeLogs) -> BoxFuture<'static, ()> {
        self.groups.maintain(logs)
    }

    fn check_range(&self, caller: &Caller, window: Window) -> Result<(), ApiError> {
        if self.is_for_rules() {
            return Ok(());
        }
        TenantLimits::of(&*self.groups.services().view.known()?, &caller.tenant)
            .check_range(|| past_ms(window))
    }

    async fn read_all(
        &self,
        caller: &Caller,
        query: ReadQuery,
        read: ReadOptions,
    ) -> Result<Vec<Response>, ApiError> {
        let query = if self.is_for_rules() {
            ReadQuery::ForRule(Box::new(query))
        } else {
            query
        };
        let route = |placement: Placement| placement.groups().map(|group| (group, query.clone())).collect();
        if self.is_for_rules() {
            self.groups.read_for_rule(caller, route).await
        } else {
            self.groups.read(caller, read, route).await
        }
    }

    async fn list(
        &self,
        caller: &Caller,
        selection: LineSelection,
        query: impl FnOnce(LineSelection) -> ReadQuery,
        read: ReadOptions,
    ) -> Result<Vec<Response>, ApiError> {
        parse_query(&caller.tenant, &selection.query, list_filter).await?;
        self.check_range(caller, selection.window)?;
        self.read_all(caller, query(selection), read).await
    }
}

fn page_request(search: &LineSearch) -> Result<PageRequest, ApiError> {
    let refuse = |what: String| Err(ApiError::new(ErrorCode::BadData, what));
    if !(1..=MAX_LINES).contains(&search.limit) {
        let limit = search.limit;
        return refuse(format!(
            "the limit must be from 1 to {MAX_LINES}, not {limit}; get further lines by the cursor"
        ));
    }
    let cursor = search
        .cursor
        .as_deref()
        .map(<(Direction, Cursor)>::from_text)
        .transpose()?;
    if cursor.is_some_and(|(direction, _)| direction != search.direction) {
        return refuse("the cursor is from a search in the other direction".to_owned());
    }
    Ok(PageRequest {
        window: search.window,
        direction: search.direction,
        after: cursor.map(|(_, cursor)| cursor),
        limit: search.limit,
        max_bytes: MAX_PAGE_BYTES,
    })
}

fn total(each: impl Iterator<Item = Scanned>) -> Scanned {
    each.fold(Scanned::default(), |sum, one| Scanned {
        lines: sum.lines + one.lines,
        bytes: sum.bytes + one.bytes,
    })
}

/// Encodes the position after the lines that the groups have returned. A `Tail` says how far the client has read one
/// group. `before` is the position that the client sent. Its tails for groups that this node doesn't know yet are kept,
/// because the client would otherwise read those groups from their beginning again.
fn position(groups: &[Paged], before: &[Tail]) -> String {
    let unknown = before.iter().skip(groups.len()).copied();
    Vec::from_iter(groups.iter().map(|group| group.tail).chain(unknown)).to_text()
}

impl LineApi for Logs {
    fn limits(&self, tenant: &str) -> LineLimits {
        // The limits don't matter without a view of the cluster, because the write is then refused anyway.
        self.groups
            .services()
            .view
            .get()
            .map_or(LineLimits::DEFAULT, |view| LineLimits {
                line_bytes: view.limit(&MAX_LINE_BYTES, tenant) as usize,
                fields: view.limit(&MAX_LINE_FIELDS, tenant) as usize,
            })
    }

    fn store<'a>(
        &'a self,
        protocol: &'static str,
        caller: &'a Caller,
        request: &'a DecodedLines,
    ) -> Reply<'a, ()> {
        Box::pin(async move {
            let cleaned = self.cleaned(caller, request)?;
            let request = cleaned.as_ref().unwrap_or(request);
            // A request without a fingerprint gets a random one. Then only this node's own retries are recognized as
            // duplicates, and the client's are not.
            let fingerprint = request.fingerprint.filter(|_| !mutant!("line_resend_doubled"));
            let fingerprint = fingerprint.unwrap_or_else(rand::random);
            if request.only_missing {
                self.groups
                    .restore(caller, &request.lines, Purpose::Write)
                    .await?;
            } else {
                self.groups
                    .store(caller, &request.lines, request.memory_bytes, fingerprint)
                    .await?;
            }
            // Only successful requests are counted, because a failed one is sent again.
            let metrics = &self.metrics;
            let labels = [("protocol", protocol)];
            metrics
                .accepted
                .get_or_create(&labels)
                .inc_by(request.lines.len() as u64);
            metrics.truncated.get_or_create(&labels).inc_by(request.truncated);
            metrics.retimed.get_or_create(&labels).inc_by(request.retimed);
            Ok(())
        })
    }

    fn restore<'a>(
        &'a self,
        caller: &'a Caller,
        request: &'a DecodedLines,
        is_dry_run: bool,
    ) -> Reply<'a, Restored> {
        Box::pin(async move {
            let view = self.groups.services().view.known()?;
            let cleaned = self.cleaned(caller, request)?;
            let request = cleaned.as_ref().unwrap_or(request);
            Ok(Restored {
                added: self
                    .groups
                    .restore(caller, &request.lines, Purpose::of_restore(is_dry_run))
                    .await?,
                retention_ms: view.limit(&LINE_RETENTION, &caller.tenant),
            })
        })
    }

    fn search<'a>(
        &'a self,
        caller: &'a Caller,
        search: LineSearch,
        read: ReadOptions,
    ) -> Reply<'a, LinePage> {
        Box::pin(async move {
            parse_query(&caller.tenant, &search.query, line_query).await?;
            let request = page_request(&search)?;
            self.check_range(caller, search.window)?;
            let responses = self
                .read_all(caller, ReadQuery::Page(search.query, request), read)
                .await?;
            let groups: Vec<Paged> = replies!(responses, Response::Page);
            let position = position(&groups, &[]);
            let scanned = total(groups.iter().map(|group| group.scanned));
            let page = merge_pages(&request, groups.into_iter().map(|group| group.page).collect());
            Ok(LinePage {
                next: request
                    .next(&page)
                    .map(|cursor| (request.direction, cursor).to_text()),
                entries: page.lines.into_iter().map(|(_, entry)| entry).collect(),
                position,
                scanned,
            })
        })
    }

    fn follow<'a>(
        &'a self,
        caller: &'a Caller,
        query: String,
        after: String,
        read: ReadOptions,
    ) -> Reply<'a, Arrived> {
        Box::pin(async move {
            let tails = Vec::<Tail>::from_text(&after)?;
            let route = |placement: Placement| {
                let count = placement.count() as usize;
                let of_group = |(number, group)| {
                    let query = query.clone();
                    let tail = tails.get(number).copied().unwrap_or_default();
                    let limits = (FOLLOWED.0 / count, FOLLOWED.1 / count);
                    (group, ReadQuery::Arrived { query, tail, limits })
                };
                placement.groups().enumerate().map(of_group).collect()
            };
            let groups: Vec<Paged> = replies!(self.groups.read(caller, read, route).await?, Response::Page);
            if groups.is_empty() {
                // No replica has validated the query, so do it here.
                parse_query(&caller.tenant, &query, line_query).await?;
            }
            let has_more = groups.iter().any(|group| group.page.is_cut);
            let position = position(&groups, &tails);
            let mut lines: Vec<_> = groups.into_iter().flat_map(|group| group.page.lines).collect();
            lines.order_by_key(|(line_position, _)| line_position.key());
            Ok(Arrived {
                entries: lines.into_iter().map(|(_, entry)| entry).collect(),
                position,
                has_more,
            })
        })
    }

    fn metrics<'a>(
        &'a self,
        caller: &'a Caller,
        query: String,
        times: Times,
        read: ReadOptions,
    ) -> Reply<'a, (Value, Scanned)> {
        Box::pin(async move {
            let plan = parse_query(&caller.tenant, &query, move |text| metric_plan(text, times)).await?;
            plan.ranges()
                .iter()
                .try_for_each(|range| self.check_range(caller, range.window()))?;
            let responses = match plan.ranges() {
                [] => Vec::new(),
                _ => {
                    self.read_all(caller, ReadQuery::Metrics(query, times), read)
                        .await?
                }
            };
            let groups: Vec<Aggregated> = replies!(responses, Response::Metrics);
            let scanned = total(groups.iter().map(|group| group.scanned));
            let held_bytes: usize = groups
                .iter()
                .flat_map(|group| &group.partials)
                .map(Partial::memory_bytes)
                .sum();
            let mut partials: Vec<Vec<Partial>> = plan.ranges().iter().map(|_| Vec::new()).collect();
            for Aggregated {
                partials: of_group, ..
            } in groups
            {
                (of_group.len() == partials.len())
                    .then_some(())
                    .ok_or_else(mismatch)?;
                partials
                    .iter_mut()
                    .zip(of_group)
                    .for_each(|(all, partial)| all.push(partial));
            }
            let services = self.groups.services();
            let deadline = caller.deadline;
            let max_memory_bytes = services
                .config
                .read
                .memory_bytes_per_query(services.memory.bytes());
            let lease = services.query_memory.lease_for_part(&caller.tenant, deadline);
            let _ends_wait_when_dropped = lease.cancel_on_drop();
            blocking(move || {
                let options = EvalOptions {
                    max_memory_bytes,
                    abort: &|| (Instant::now() >= deadline).then_some(Abort::Timeout),
                    ..EvalOptions::default()
                };
                // Reserve twice the memory, because the series that are built from the partial results are about as
                // large as those results.
                lease.grow_to(2 * held_bytes as u64)?;
                Ok((
                    plan.evaluate(partials, &options, &PromQlEngine(Some(lease)))
                        .map_err(query_error)?,
                    scanned,
                ))
            })
            .await?
        })
    }

    fn patterns<'a>(
        &'a self,
        caller: &'a Caller,
        search: PatternSearch,
        read: ReadOptions,
    ) -> Reply<'a, Patterns> {
        Box::pin(async move {
            parse_query(&caller.tenant, &search.query, line_query).await?;
            search.steps.check().map_err(query_error)?;
            self.check_range(caller, search.steps.window)?;
            let query = ReadQuery::Patterns(search.query, search.steps);
            let groups: Vec<Shapes> = replies!(self.read_all(caller, query, read).await?, Response::Patterns);
            let memory = &self.groups.services().query_memory;
            let lease = memory.lease_for_part(&caller.tenant, caller.deadline);
            let _ends_wait_when_dropped = lease.cancel_on_drop();
            blocking(move || {
                // Reserve twice the memory, because merging shapes copies them.
                lease.grow_to(2 * groups.iter().map(Shapes::memory_bytes).sum::<usize>() as u64)?;
                Ok(Patterns::of(groups, search.by_service))
            })
            .await?
        })
    }

    fn label_names<'a>(
        &'a self,
        caller: &'a Caller,
        lines: LineSelection,
        read: ReadOptions,
    ) -> Reply<'a, Listed<Text>> {
        Box::pin(async move {
            let responses = self.list(caller, lines, ReadQuery::LabelNames, read).await?;
            Ok(Listed::merge(replies!(responses, Response::Texts), Ord::cmp))
        })
    }

    fn label_values<'a>(
        &'a self,
        caller: &'a Caller,
        name: String,
        lines: LineSelection,
        read: ReadOptions,
    ) -> Reply<'a, Listed<Text>> {
        Box::pin(async move {
            let responses = self
                .list(caller, lines, |lines| ReadQuery::LabelValues(name, lines), read)
                .await?;
            Ok(Listed::merge(replies!(responses, Response::Texts), Ord::cmp))
        })
    }

    fn streams<'a>(
        &'a self,
        caller: &'a Caller,
        lines: LineSelection,
        read: ReadOptions,
    ) -> Reply<'a, Listed<Vec<Label>>> {
        Box::pin(async move {
            let responses = self.list(caller, lines, ReadQuery::Streams, read).await?;
            Ok(Listed::merge(replies!(responses, Response::Streams), Ord::cmp))
        })
    }

    fn delete<'a>(&'a self, caller: &'a Caller, lines: LineSelection, change: Change) -> Reply<'a, ()> {
        Box::pin(self.groups.delete(caller, lines, change))
    }

    fn pending_erasures<'a>(&'a self, caller: &'a Caller) -> Reply<'a, Vec<PendingErasure>> {
        Box::pin(async move {
            let nodes = self.groups.pending_erasures(caller).await?.into_iter();
            Ok(nodes
                .map(|(node, deletions)| PendingErasure { node, deletions })
                .collect())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_keeps_the_tails_of_groups_that_the_node_does_not_know() {
        let known = || Paged {
            page: quorate_line_store::Page::default(),
            tail: Tail::default(),
            scanned: Scanned::default(),
        };
        let before = vec![Tail::default(); 3];
        for groups in [vec![], vec![known()], vec![known(), known(), known()]] {
            assert_eq!(position(&groups, &before), before.to_text());
        }
    }
}
