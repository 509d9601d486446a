//! The commands in the log.

use bytes::Bytes;
use quorate_archive::ItemRef;
use quorate_attribute::{Comparison, Test, Window};
use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};
use quorate_series::{GoRegex, show_time_ms};

use crate::archive_entry::{ArchiveCommand, Change};
use crate::field::Filter;
use crate::page::{list, option, put_option, seal, whole};
use crate::signal::Signal;
use crate::values::{put_value, value};

const ENTRY: &[u8; 4] = b"QREN";
const WRITE: u8 = 1;
const WATERMARK: u8 = 2;
const DELETE: u8 = 3;
const CHECKPOINT: u8 = 4;
const SET_BACK: u8 = 5;
pub(crate) const OPEN: u8 = 6;
pub(crate) const LIST: u8 = 7;
pub(crate) const DISCARD: u8 = 8;
const EVICT: u8 = 9;

/// The flags of a checkpoint.
const PENDING: u8 = 1;
const EXTENDED: u8 = 2;
const OF_LEVEL_8: u8 = 4;

const ALL: u8 = 0;
const ANY: u8 = 1;
const EXISTS: u8 = 2;
const MATCHES: u8 = 3;
const DOES_NOT_MATCH: u8 = 4;
/// The tag of the first of [`COMPARISONS`]. The others follow in order.
const COMPARE: u8 = 5;
const COMPARISONS: [Comparison; 6] = [
    Comparison::Equal,
    Comparison::NotEqual,
    Comparison::Less,
    Comparison::LessOrEqual,
    Comparison::Greater,
    Comparison::GreaterOrEqual,
];
/// This tag and the following ones require format level 7.
const NOT: u8 = 11;
const CONTAINS: u8 = 12;
const CONTAINS_IGNORING_CASE: u8 = 13;
/// The maximum nesting depth of a filter. An entry with a deeper filter is malformed.
const MAX_FILTER_DEPTH: usize = 128;

/// The position of an entry in the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The term of the leader that appended the entry.
    pub term: u64,
    /// The index of the entry.
    pub index: u64,
}

/// Records how far the leader has processed the records, for example by computing metrics from them. The leader does
/// that in *steps*, each of which covers a range of entries. The store keeps only the furthest checkpoint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// The index of the last entry that is processed.
    pub index: u64,
    /// The time of the last finished step.
    pub time_ms: i64,
    /// The index and time of a step that has begun but not finished.
    pub pending: Option<(u64, i64)>,
    /// More state of the latest step. Only present from format level 7 on.
    pub extension: Option<Extension>,
}

/// The additional state that a [`Checkpoint`] has about the latest step, which may be pending.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Extension {
    /// The index of the last entry whose delayed work was done by earlier steps. An example of delayed work is counting
    /// unanswered calls.
    pub delayed_after_index: u64,
    /// The index of the last entry whose delayed work will be done when this step has finished.
    pub delayed_through_index: u64,
    /// The revision of the meta group's documents from which the step takes its settings.
    pub revision: u64,
    /// The entries after this index are processed by the rules of format level 8. `None` before that level.
    pub level_8_after_index: Option<u64>,
}

impl Checkpoint {
    /// Whether this checkpoint is further than `other`. This is false for a stale checkpoint from a former leader.
    pub(crate) fn is_after(self, other: Checkpoint) -> bool {
        (self.index, self.pending.is_some()) > (other.index, other.pending.is_some())
            || quorate_fault::mutant!("span_checkpoint_goes_back")
    }
}

/// What an entry does.
#[derive(Debug, Clone)]
pub enum Command {
    /// Stores parts that [`encode_part`](crate::encode_part) has made.
    Write(Vec<Bytes>),
    /// Hides the records of all earlier entries up to and including `through_index`.
    Watermark {
        /// The tenant whose records are hidden, or `None` for all tenants.
        tenant: Option<String>,
        /// The last entry whose records are hidden.
        through_index: u64,
    },
    /// Hides the matching records of earlier entries.
    Delete {
        /// The tenant whose records are deleted.
        tenant: String,
        /// The condition that the records match. It may be nested at most 128 deep.
        filter: Filter,
        /// The time range in which the records start.
        window: Window,
    },
    /// Replaces the stored checkpoint if this one is further ahead.
    Checkpoint(Checkpoint),
    /// Sets the log's time back to the time of this entry. Requires format level 7.
    SetBack,
    /// Hides the records of earlier entries up to the given index, unless they are in the archive. Only from format
    /// level 7 on.
    Evict(u64),
}

/// Encodes an entry from the tag and the encoded fields of its command.
pub(crate) fn entry_of(signal: &Signal, now_ms: i64, tag: u8, fields: &[u8]) -> Bytes {
    let mut out = signal.header(ENTRY);
    put_i64(&mut out, now_ms);
    out.push(tag);
    out.extend_from_slice(fields);
    seal(out).into()
}

/// Encodes a command, with the leader's time in milliseconds since the Unix epoch.
pub fn encode_entry(signal: &Signal, now_ms: i64, command: &Command) -> Bytes {
    let mut out = signal.header(ENTRY);
    put_i64(&mut out, now_ms);
    match command {
        Command::Write(parts) => {
            out.reserve(parts.iter().map(|part| part.len() + 5).sum::<usize>() + 16);
            out.push(WRITE);
            put_u64(&mut out, parts.len() as u64);
            parts.iter().for_each(|part| put_bytes(&mut out, part));
        }
        Command::Watermark {
            tenant,
            through_index,
        } => {
            out.push(WATERMARK);
            put_option(&mut out, tenant.as_ref(), |out, tenant| {
                put_bytes(out, tenant.as_bytes())
            });
            put_u64(&mut out, *through_index);
        }
        Command::Delete {
            tenant,
            filter,
            window,
        } => {
            out.push(DELETE);
            put_deletion(&mut out, tenant, filter, *window);
        }
        Command::Checkpoint(checkpoint) => {
            out.push(CHECKPOINT);
            put_checkpoint(&mut out, checkpoint);
        }
        Command::SetBack => out.push(SET_BACK),
        Command::Evict(through_index) => {
            out.push(EVICT);
            put_u64(&mut out, *through_index);
        }
    }
    seal(out).into()
}

/// A decoded [`Command`] that borrows its parts from the entry instead of copying them.
pub(crate) enum Decoded<'a> {
    Write(Vec<&'a [u8]>),
    Watermark(Option<&'a str>, u64),
    Delete(&'a str, Filter, Window),
    Checkpoint(Checkpoint),
    SetBack,
    Archive(ArchiveCommand),
}

pub(crate) fn decode_entry<'a>(signal: &Signal, bytes: &'a [u8]) -> Option<(i64, Decoded<'a>)> {
    whole(signal.content(ENTRY, bytes, "an entry").ok()?, |reader| {
        let now_ms = reader.varint_i64()?;
        let command = match reader.u8()? {
            WRITE => Decoded::Write(list(reader, Reader::bytes)?),
            WATERMARK => Decoded::Watermark(option(reader, Reader::text)?, reader.varint()?),
            DELETE => deletion(signal, reader)
                .map(|(tenant, filter, window)| Decoded::Delete(tenant, filter, window))?,
            CHECKPOINT => Decoded::Checkpoint(checkpoint(reader)?),
            SET_BACK => Decoded::SetBack,
            OPEN => Decoded::Archive(ArchiveCommand::Open),
            LIST => Decoded::Archive(ArchiveCommand::List(list(reader, Change::read)?)),
            DISCARD => Decoded::Archive(ArchiveCommand::Discard(list(reader, ItemRef::decode)?)),
            EVICT => Decoded::Archive(ArchiveCommand::Evict(reader.varint()?)),
            _ => return None,
        };
        Some((now_ms, command))
    })
}

/// Describes an entry, for people who inspect a log. Returns `None` if it can't be decoded.
pub fn describe_entry(signal: &Signal, bytes: &[u8]) -> Option<String> {
    let (now_ms, command) = decode_entry(signal, bytes)?;
    let records = signal.records;
    let what = match command {
        Decoded::Write(parts) => format!("write of {records}, {} parts", parts.len()),
        Decoded::Watermark(_, through_index) => format!("expiry of {records} through entry {through_index}"),
        Decoded::Delete(..) => format!("deletion of {records}"),
        Decoded::Checkpoint(checkpoint) => {
            format!("metrics from {records} through entry {}", checkpoint.index)
        }
        Decoded::SetBack => "correction of the time".to_owned(),
        Decoded::Archive(ArchiveCommand::Open) => format!("start of archiving {records}"),
        Decoded::Archive(ArchiveCommand::List(changes)) => {
            format!("end of archiving {records}, {} changes", changes.len())
        }
        Decoded::Archive(ArchiveCommand::Discard(lost)) => {
            format!(
                "removal of lost {records} from the archive, {} blocks",
                lost.len()
            )
        }
        Decoded::Archive(ArchiveCommand::Evict(through_index)) => {
            format!("expiry of local {records} through entry {through_index}")
        }
    };
    Some(format!(
        "{what} at {}, {} bytes",
        show_time_ms(now_ms),
        bytes.len()
    ))
}

pub(crate) fn put_checkpoint(out: &mut Vec<u8>, checkpoint: &Checkpoint) {
    let put = |out: &mut Vec<u8>, (index, time_ms)| {
        put_u64(out, index);
        put_i64(out, time_ms);
    };
    put(out, (checkpoint.index, checkpoint.time_ms));
    let level_8_after_index = checkpoint
        .extension
        .and_then(|extension| extension.level_8_after_index);
    let mut flags = checkpoint.pending.map_or(0, |_| PENDING);
    flags |= checkpoint.extension.map_or(0, |_| EXTENDED);
    flags |= level_8_after_index.map_or(0, |_| OF_LEVEL_8);
    out.push(flags);
    if let Some(pending) = checkpoint.pending {
        put(out, pending);
    }
    if let Some(extension) = checkpoint.extension {
        put_u64(out, extension.delayed_after_index);
        put_u64(out, extension.delayed_through_index);
        put_u64(out, extension.revision);
    }
    if let Some(index) = level_8_after_index {
        put_u64(out, index);
    }
}

pub(crate) fn checkpoint(reader: &mut Reader<'_>) -> Option<Checkpoint> {
    let mut checkpoint = Checkpoint {
        index: reader.varint()?,
        time_ms: reader.varint_i64()?,
        ..Checkpoint::default()
    };
    let flags = reader
        .u8()
        .filter(|flags| *flags <= (PENDING | EXTENDED | OF_LEVEL_8))?;
    if flags & PENDING != 0 {
        checkpoint.pending = Some((reader.varint()?, reader.varint_i64()?));
    }
    if flags & EXTENDED != 0 {
        checkpoint.extension = Some(Extension {
            delayed_after_index: reader.varint()?,
            delayed_through_index: reader.varint()?,
            revision: reader.varint()?,
            level_8_after_index: None,
        });
    }
    if flags & OF_LEVEL_8 != 0 {
        checkpoint.extension.as_mut()?.level_8_after_index = Some(reader.varint()?);
    }
    Some(checkpoint)
}

pub(crate) fn put_deletion(out: &mut Vec<u8>, tenant: &str, filter: &Filter, window: Window) {
    put_bytes(out, tenant.as_bytes());
    put_u64(out, window.start_ns);
    put_u64(out, window.end_ns);
    put_filter(out, filter);
}

pub(crate) fn deletion<'a>(signal: &Signal, reader: &mut Reader<'a>) -> Option<(&'a str, Filter, Window)> {
    let tenant = reader.text()?;
    let start_ns = reader.varint()?;
    let end_ns = reader.varint()?;
    Some((tenant, filter(signal, reader, 0)?, Window { start_ns, end_ns }))
}

fn put_filter(out: &mut Vec<u8>, filter: &Filter) {
    let (field, test) = match filter {
        Filter::All(filters) | Filter::Any(filters) => {
            out.push(if matches!(filter, Filter::All(_)) {
                ALL
            } else {
                ANY
            });
            put_u64(out, filters.len() as u64);
            return filters.iter().for_each(|filter| put_filter(out, filter));
        }
        Filter::Not(filter) => {
            out.push(NOT);
            return put_filter(out, filter);
        }
        Filter::Test(field, test) => (field.borrowed(), test),
    };
    match test {
        Test::Exists => out.push(EXISTS),
        Test::Matches(regex) | Test::DoesNotMatch(regex) => {
            out.push(if matches!(test, Test::Matches(_)) {
                MATCHES
            } else {
                DOES_NOT_MATCH
            });
            put_bytes(out, regex.pattern().as_bytes());
        }
        Test::Contains(part) => {
            out.push(CONTAINS);
            put_bytes(out, part.as_bytes());
        }
        Test::ContainsIgnoringCase(part) => {
            out.push(CONTAINS_IGNORING_CASE);
            put_bytes(out, part.as_bytes());
        }
        Test::Compare(comparison, value) => {
            out.push(
                COMPARE
                    + COMPARISONS
                        .iter()
                        .take_while(|other| *other != comparison)
                        .count() as u8,
            );
            put_value(out, value, 0);
        }
    }
    out.push(field.number);
    put_bytes(out, field.key.as_bytes());
}

fn filter(signal: &Signal, reader: &mut Reader<'_>, depth: usize) -> Option<Filter> {
    let inner = |reader: &mut Reader<'_>| filter(signal, reader, depth + 1);
    let test = match reader.u8()? {
        ALL if depth < MAX_FILTER_DEPTH => return list(reader, inner).map(Filter::All),
        ANY if depth < MAX_FILTER_DEPTH => return list(reader, inner).map(Filter::Any),
        NOT if depth < MAX_FILTER_DEPTH => return inner(reader).map(Box::new).map(Filter::Not),
        EXISTS => Test::Exists,
        MATCHES => Test::Matches(GoRegex::new_anchored(reader.text()?).ok()?),
        DOES_NOT_MATCH => Test::DoesNotMatch(GoRegex::new_anchored(reader.text()?).ok()?),
        CONTAINS => Test::Contains(reader.text()?.into()),
        CONTAINS_IGNORING_CASE => Test::ContainsIgnoringCase(reader.text()?.into()),
        tag => Test::Compare(
            *COMPARISONS.get(usize::from(tag.checked_sub(COMPARE)?))?,
            value(reader, 0)?,
        ),
    };
    let number = reader.u8()?;
    let key = reader.text()?;
    Some(Filter::Test(signal.field(number, key)?, test))
}
