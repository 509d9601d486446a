//! Turns spans into the rows of a table, and back.

use bytes::Bytes;
use quorate_attribute::Text;
use quorate_records::{
    Decoded, Numbers, Result, RowDecoder, Table, TableBuilder, decode_message, encode_message,
};
use quorate_span::{Kind, Span, SpanId, Status, TraceId};

use crate::fields::{PARENT_IDS, SPAN_IDS, SPANS, property};
use crate::items::{self, Details};

/// Builds a table with one row for each span.
pub fn span_table(spans: &[&Span]) -> TableBuilder {
    table_of(spans, false)
}

pub(crate) fn table_of(spans: &[&Span], are_restored: bool) -> TableBuilder {
    let mut table = TableBuilder::new(&SPANS);
    for span in spans {
        table.push_stream(&span.stream);
        table.push_property(property::NAME, |item| {
            item.extend_from_slice(span.name.as_bytes())
        });
        table.push_property(property::KIND, |item| item.push(span.kind as u8));
        table.push_property(property::STATUS, |item| {
            item.push(span.status as u8);
            item.extend_from_slice(span.status_message.as_bytes());
        });
        table.push_property(property::DETAILS, |item| {
            items::put_details(item, span, are_restored)
        });
        table.push_property(property::EVENTS, |item| items::put_events(item, span));
        table.push_property(property::LINKS, |item| items::put_links(item, span));
        table.push_attributes(&span.attributes);
        let numbers = Numbers {
            run_key: span.trace_id.0,
            start_ns: span.start_ns,
            duration_ns: span.duration_ns,
        };
        table.end_row(numbers, [span.span_id.0, span.parent_id.map_or(0, |id| id.0)]);
    }
    table
}

/// Encodes spans for another node, in their order. They must take less than 3 GiB. A parent id of 0 is decoded as no
/// parent.
pub fn encode_spans(spans: &[&Span]) -> Vec<u8> {
    encode_message(span_table(spans))
}

/// The reverse of [`encode_spans`].
pub fn decode_spans(bytes: &[u8]) -> Result<Vec<Span>> {
    let table = decode_message(&SPANS, bytes)?;
    let mut decoder = SpanDecoder::new(&table, None, &vec![true; table.rows])?;
    (0..table.rows).map(|row| decoder.span(row)).collect()
}

/// Encodes spans for [`Command::Write`](quorate_records::Command::Write). Equal input gives equal bytes, so the store
/// recognizes a repeated part and stores it only once.
pub fn encode_part(tenant: &str, spans: &[&Span]) -> Bytes {
    quorate_records::encode_part(tenant, span_table(spans), 0)
}

/// Decodes rows into spans, which share their streams and texts.
pub(crate) struct SpanDecoder<'a> {
    records: RowDecoder<'a>,
    names: Decoded<Text>,
    statuses: Decoded<(Status, Text)>,
    details: Decoded<Details>,
    is_whole: bool,
}

impl<'a> SpanDecoder<'a> {
    /// Like [`RowDecoder::new`]. With `only`, spans also have no events, links, trace state or status message.
    pub(crate) fn new(
        table: &'a Table,
        only: Option<&'a [&'a str]>,
        selection: &[bool],
    ) -> Result<SpanDecoder<'a>> {
        Ok(SpanDecoder {
            records: RowDecoder::new(table, only, selection)?,
            names: Decoded::default(),
            statuses: Decoded::default(),
            details: Decoded::default(),
            is_whole: only.is_none(),
        })
    }

    pub(crate) fn span(&mut self, row: usize) -> Result<Span> {
        let span = self.decode(row);
        self.records.rows.table.intact(span)
    }

    fn decode(&mut self, row: usize) -> Option<Span> {
        let stream = self.records.stream(row)?;
        let attributes = self.records.attributes(row)?;
        let rows = &self.records.rows;
        let is_whole = self.is_whole;
        let numbers = rows.numbers(row);
        let columns = &rows.properties;
        let parent_id = rows.ids[PARENT_IDS][row];
        let text = |item: &[u8]| str::from_utf8(item).ok().map(Text::from);
        let (events, links) = if is_whole {
            (
                items::events(columns[property::EVENTS].of_row(row), numbers.start_ns)?,
                items::links(columns[property::LINKS].of_row(row))?,
            )
        } else {
            (Vec::new(), Vec::new())
        };
        let (status, status_message) = self.statuses.of_row(columns[property::STATUS], row, |item| {
            let (status, message) = item.split_first()?;
            Some((
                Status::from_number((*status).into())?,
                text(if is_whole { message } else { &[] })?,
            ))
        })?;
        let details = self
            .details
            .of_row(columns[property::DETAILS], row, items::details)?;
        Some(Span {
            stream,
            trace_id: TraceId(numbers.run_key),
            span_id: SpanId(rows.ids[SPAN_IDS][row]),
            parent_id: (parent_id != 0).then_some(SpanId(parent_id)),
            trace_state: if is_whole {
                details.trace_state
            } else {
                Text::default()
            },
            flags: details.flags,
            name: self.names.of_row(columns[property::NAME], row, text)?,
            kind: Kind::from_number((*columns[property::KIND].of_row(row).first()?).into())?,
            start_ns: numbers.start_ns,
            duration_ns: numbers.duration_ns,
            status,
            status_message,
            attributes,
            dropped_attributes: details.dropped_attributes,
            events,
            dropped_events: details.dropped_events,
            links,
            dropped_links: details.dropped_links,
        })
    }
}
