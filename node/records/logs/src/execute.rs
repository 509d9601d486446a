//! Executes a request on the store of one replica. All functions here block.

use quorate_api::ApiError;
use quorate_line::{LineBatch, LineFilter, LineStream};
use quorate_line_store::{LINES, Lines, Page, PageRequest, Stages};
use quorate_logql::{LineQuery, MetricPlan, PatternCounter, PatternSteps, Query, Shapes, Times, parse_lines};
use quorate_proto::ErrorCode;
use quorate_record_groups::read_error;
use quorate_records::{Listing, Reader, StoreError};
use quorate_records_api::{LineSelection, Listed, MAX_LISTED, Scanned, query_error};

use crate::message::{Aggregated, Paged, ReadQuery, Response};

/// The query memory that a read needs per byte of its result. It is more than 1, because the read also holds row groups
/// and encodes its response.
const QUERY_BYTES_PER_RESULT_BYTE: u64 = 4;

fn failed(error: StoreError) -> ApiError {
    read_error(&LINES, &error)
}

pub(crate) fn metric_plan(query: &str, times: Times) -> Result<MetricPlan, ApiError> {
    match quorate_logql::parse(query).map_err(query_error)? {
        Query::Metrics(query) => query.plan(times).map_err(query_error),
        Query::Lines(_) => Err(ApiError::new(
            ErrorCode::BadData,
            "the query returns lines, and this request needs samples; put it into a function such as count_over_time",
        )),
    }
}

pub(crate) fn line_query(text: &str) -> Result<LineQuery, ApiError> {
    parse_lines(text, false).map_err(query_error)
}

pub(crate) fn list_filter(text: &str) -> Result<LineFilter, ApiError> {
    let query = parse_lines(text, true);
    query.and_then(|query| query.exact_filter()).map_err(query_error)
}

fn count(scanned: &mut Scanned, batch: &LineBatch) {
    scanned.lines += batch.times_ns.len() as u64;
    scanned.bytes += batch.texts.len() as u64;
}

pub(crate) fn execute(reader: Reader, query: &ReadQuery, query_bytes: u64) -> Result<Response, ApiError> {
    respond(&Lines::new(reader), query, query_bytes)
}

fn respond(lines: &Lines, query: &ReadQuery, query_bytes: u64) -> Result<Response, ApiError> {
    let max_bytes = (query_bytes / QUERY_BYTES_PER_RESULT_BYTE) as usize;
    Ok(match query {
        ReadQuery::ForRule(query) => respond(lines, query, query_bytes)?,
        ReadQuery::Page(query, request) => {
            let max_bytes = max_bytes.min(request.max_bytes);
            let request = PageRequest {
                max_bytes,
                ..*request
            };
            let (page, scanned) = with_stages(lines, query, |filter, stages| {
                lines.page(filter, &request, stages)
            })?;
            let tail = lines.tail();
            Response::Page(Paged { page, tail, scanned })
        }
        ReadQuery::Arrived { query, tail, limits } => {
            let mut tail = *tail;
            let limits = (limits.0, limits.1.min(max_bytes));
            let (page, scanned) = with_stages(lines, query, |filter, stages| {
                lines.arrived(filter, &mut tail, limits, stages)
            })?;
            Response::Page(Paged { page, tail, scanned })
        }
        ReadQuery::Metrics(query, times) => Response::Metrics(aggregate(
            lines,
            &metric_plan(query, *times)?,
            query_bytes as usize,
        )?),
        ReadQuery::Patterns(query, steps) => Response::Patterns(shapes(lines, query, *steps, max_bytes)?),
        ReadQuery::LabelNames(selection) => Response::Texts(list(lines, selection, |stream, found| {
            for (name, _) in stream.labels() {
                found.add(&[name.as_bytes()], || name.clone());
            }
        })?),
        ReadQuery::LabelValues(wanted, selection) => {
            Response::Texts(list(lines, selection, |stream, found| {
                for (_, value) in stream.labels().iter().filter(|(name, _)| **name == **wanted) {
                    found.add(&[value.as_bytes()], || value.clone());
                }
            })?)
        }
        ReadQuery::Streams(selection) => Response::Streams(list(lines, selection, |stream, found| {
            // The byte 0xff is a safe separator, because UTF-8 never contains it.
            let pieces = stream
                .labels()
                .iter()
                .flat_map(|(name, value)| [name.as_bytes(), &[0xff], value.as_bytes(), &[0xff]]);
            found.add(&Vec::from_iter(pieces), || stream.labels().to_vec());
        })?),
    })
}

/// Calls `read` with the filter and the stages of a query.
fn with_stages(
    lines: &Lines,
    query: &str,
    read: impl FnOnce(&LineFilter, &mut Stages<'_>) -> Result<Page, StoreError>,
) -> Result<(Page, Scanned), ApiError> {
    let query = line_query(query)?;
    let mut pipeline = query.pipeline().stopping(lines.stop());
    let mut scanned = Scanned::default();
    let page = read(&query.filter(), &mut |batch, visit| {
        count(&mut scanned, batch);
        pipeline.run(batch, visit);
    });
    let page = page.map_err(failed)?;
    if page.has_lost_cursor {
        let what = "lines with the time at which the last page ended were deleted since; search again from that time";
        return Err(ApiError::new(ErrorCode::BadData, what));
    }
    Ok((page, scanned))
}

fn aggregate(lines: &Lines, plan: &MetricPlan, max_bytes: usize) -> Result<Aggregated, ApiError> {
    let mut all = Aggregated::default();
    let mut held_bytes = 0;
    for range in plan.ranges() {
        let mut aggregator = range
            .aggregator(max_bytes.saturating_sub(held_bytes))
            .stopping(lines.stop());
        let mut added = Ok(());
        let read = lines.scan(&range.filter(), range.window(), &range.needs(), &mut |batch| {
            count(&mut all.scanned, batch);
            added = aggregator.add(batch);
            added.is_ok().then(|| held_bytes + aggregator.memory_bytes())
        });
        added.map_err(query_error)?;
        read.map_err(failed)?;
        held_bytes += aggregator.memory_bytes();
        all.partials.push(aggregator.finish());
    }
    Ok(all)
}

fn shapes(lines: &Lines, query: &str, steps: PatternSteps, max_bytes: usize) -> Result<Shapes, ApiError> {
    let query = line_query(query)?;
    let counter = PatternCounter::new(&query, steps, max_bytes).map_err(query_error)?;
    let mut counter = counter.stopping(lines.stop());
    let mut added = Ok(());
    let read = lines.scan(&query.filter(), steps.window, &counter.needs(), &mut |batch| {
        added = counter.add(batch);
        // Report twice the memory, because merging shapes copies them.
        added.is_ok().then(|| 2 * counter.memory_bytes())
    });
    added.map_err(query_error)?;
    read.map_err(failed)?;
    Ok(counter.finish())
}

fn list<T>(
    lines: &Lines,
    selection: &LineSelection,
    add: impl Fn(&LineStream, &mut Listing<T>),
) -> Result<Listed<T>, ApiError> {
    let listed = lines.list(&list_filter(&selection.query)?, selection.window, MAX_LISTED, add);
    let (entries, is_incomplete) = listed.map_err(failed)?;
    Ok(Listed {
        entries,
        is_incomplete,
    })
}
