//! A complete signal in one file: notes. A note is a text with a stream and a time. Notes have no ids and are sorted by
//! stream. The index has their words.

use std::sync::Arc;

use bytes::Bytes;
use quorate_api::ApiError;
use quorate_api::limits::{MAX_SPANS_PER_SECOND, SPAN_RETENTION};
use quorate_attribute::{Comparison, Stream, Test, Value, ValueRef, Window};
use quorate_cluster::level;
use quorate_record_groups::{GroupSignal, SignalConfig, SignalSpec, read_error};
use quorate_records::field::{EVERY_RECORD, Field, FieldLocation, FieldRef, Filter, SERVICE, VisitField};
use quorate_records::select::selected;
use quorate_records::{
    FieldKeys, Items, Lookup, Numbers, Order, Reader, Result, RowDecoder, Signal, Store, Table, TableBuilder,
    decode_message, encode_part,
};
use quorate_routing::ReadKind;
use quorate_runtime::QueueOptions;
use xxhash_rust::xxh3::xxh3_128;

const BODY_PROPERTY: usize = 1;
const BODY_FIELD: u8 = 0;

static NOTES: Signal = Signal {
    id: 200,
    records: "notes",
    properties: &["body"],
    ids: &[],
    has_text: false,
    hides_copies: false,
    order: Order::RunKey,
    fields: &[(BODY_FIELD, FieldLocation::Property(BODY_PROPERTY))],
    items: &Words,
};

/// Notes reuse the limits of spans. A real signal would declare its own.
pub(crate) static NOTE_GROUPS: SignalSpec = SignalSpec {
    signal: &NOTES,
    record: "note",
    group_name: "note group",
    groups: 0x2_ff00..=0x2_ff0f,
    level: level::HIGHEST,
    retention: &SPAN_RETENTION,
    local_retention: None,
    rate: &MAX_SPANS_PER_SECOND,
    disk_key: "notes.max_disk_bytes",
    config: |_| SignalConfig {
        groups: 2,
        max_disk_bytes: 0,
        requests: QueueOptions::new("note_requests", "requests for notes"),
        replica_reads: QueueOptions::new("note_reads", "reads of notes"),
        archive_reads: QueueOptions::new("archive_note_reads", "reads of archived notes"),
    },
};

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Note {
    pub(crate) stream: Arc<Stream>,
    pub(crate) time_ns: u64,
    pub(crate) body: String,
}

struct Words;

fn word_keys<'a>(field: FieldRef<'_>, text: &'a str) -> impl Iterator<Item = u32> + use<'a> {
    let keys = FieldKeys::of(field);
    text.split(' ').map(move |word| keys.text(word.as_bytes()))
}

impl Items for Words {
    fn walk(&self, _: usize, item: &[u8], visit: &mut VisitField<'_>) -> Option<()> {
        visit(
            FieldRef::intrinsic(BODY_FIELD),
            ValueRef::Text(str::from_utf8(item).ok()?),
        );
        Some(())
    }

    fn put_keys(&self, field: FieldRef<'_>, value: ValueRef<'_>, keys: &mut Vec<u32>) {
        if let ValueRef::Text(text) = value {
            keys.extend(word_keys(field, text));
        }
    }

    fn lookup(&self, field: FieldRef<'_>, test: &Test) -> Lookup {
        Lookup::All(match test {
            Test::Compare(Comparison::Equal, Value::Text(text)) => {
                word_keys(field, text).map(Lookup::Key).collect()
            }
            _ => Vec::new(),
        })
    }
}

fn field(number: u8) -> Field {
    NOTES.field(number, "").unwrap()
}

fn decode(table: &Table, selection: &[bool], out: &mut Vec<Note>) -> Result<()> {
    let mut decoder = RowDecoder::new(table, None, selection)?;
    for row in selected(selection) {
        out.push(Note {
            stream: table.intact(decoder.stream(row))?,
            time_ns: table.starts()?[row],
            body: String::from_utf8_lossy(table.property(BODY_PROPERTY)?.of_row(row)).into(),
        });
    }
    Ok(())
}

/// The notes of a tenant, in the order of storage.
pub(crate) fn stored(store: &Store, tenant: &str) -> Result<Vec<Note>> {
    let mut notes = Vec::new();
    store.visit_tenant(tenant, i64::MIN, &mut |table, selection| {
        decode(table, selection, &mut notes)
    })?;
    Ok(notes)
}

pub(crate) struct Notes;

impl GroupSignal for Notes {
    const SPEC: &'static SignalSpec = &NOTE_GROUPS;

    type Record = Note;
    /// Selects the notes with this body, or all notes if it is `None`.
    type Query = Option<String>;
    /// The time, service and body of each note.
    type Response = Vec<(u64, String, String)>;
    /// Deletes the notes of this service.
    type Deletion = String;

    fn placement_key(note: &Note) -> u128 {
        xxh3_128(note.stream.service().as_bytes())
    }

    fn time_ns(note: &Note) -> u64 {
        note.time_ns
    }

    fn memory_bytes(note: &Note, _: Option<&Note>) -> usize {
        size_of::<Note>() + note.body.len()
    }

    fn table(notes: &[&Note]) -> TableBuilder {
        let mut table = TableBuilder::new(&NOTES);
        for note in notes {
            table.push_stream(&note.stream);
            table.push_property(BODY_PROPERTY, |item| item.extend(note.body.as_bytes()));
            let numbers = Numbers {
                run_key: Notes::placement_key(note),
                start_ns: note.time_ns,
                duration_ns: 0,
            };
            table.end_row(numbers, []);
        }
        table
    }

    fn read_kind(_: &Option<String>) -> ReadKind {
        ReadKind::Search
    }

    fn execute(reader: Reader, body: &Option<String>, _: u64) -> Result<Self::Response, ApiError> {
        let filter = body
            .as_deref()
            .map_or(EVERY_RECORD, |body| Filter::equal(field(BODY_FIELD), body));
        let mut found = Vec::new();
        let scanned = reader.scan(&filter, Window::ALL).and_then(|scan| {
            scan.run(&mut |matches| {
                let columns = [
                    matches.column(&field(SERVICE))?,
                    matches.column(&field(BODY_FIELD))?,
                ];
                for (row, time_ns) in matches.starts_ns()?.into_iter().enumerate() {
                    let values = columns
                        .each_ref()
                        .map(|column| &column.values[column.codes[row] as usize]);
                    let [service, body] = values.map(|value| value.as_ref().unwrap().to_string());
                    found.push((time_ns, service, body));
                }
                Ok(())
            })
        });
        scanned
            .map(|()| found)
            .map_err(|error| read_error(&NOTES, &error))
    }

    fn condition(service: &String, _: u32) -> Result<(Filter, Window), ApiError> {
        Ok((Filter::equal(field(SERVICE), service.as_str()), Window::ALL))
    }

    fn missing(store: &Store, tenant: &str, message: &[u8]) -> Result<(u64, Bytes)> {
        let table = decode_message(&NOTES, message)?;
        let present = stored(store, tenant)?;
        let mut notes = Vec::new();
        decode(&table, &vec![true; table.rows], &mut notes)?;
        let missing = Vec::from_iter(notes.iter().filter(|note| !present.contains(note)));
        let part = encode_part(tenant, Notes::table(&missing), store.restore_salt(tenant));
        Ok((missing.len() as u64, part))
    }
}
