//! Converts syslog messages to lines.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::IpAddr;

use super::message::{Message, without_bom};
use super::times::{Times, Zone};
use super::{rfc3164, rfc5424};
use crate::DecodeError;
use crate::lines::builder::{Builder, Source};
use crate::lines::decoded::{DecodedLines, LineContext};
use crate::lines::level::{self, LEVELS, SEVERITIES};
use crate::lines::prefixes::split_priority;

/// The names of the facilities, indexed by their numbers.
const FACILITIES: [&str; 24] = [
    "kern",
    "user",
    "mail",
    "daemon",
    "auth",
    "syslog",
    "lpr",
    "news",
    "uucp",
    "cron",
    "authpriv",
    "ftp",
    "ntp",
    "security",
    "console",
    "solaris-cron",
    "local0",
    "local1",
    "local2",
    "local3",
    "local4",
    "local5",
    "local6",
    "local7",
];

/// The `detected_level` of a severity from 0 to 7.
pub fn level_of_severity(severity: usize) -> Option<&'static str> {
    Some(LEVELS[level::of_severity(severity as u64)? as usize])
}

/// A syslog message as it has arrived, before it is parsed.
#[derive(Debug, Clone, Copy)]
pub struct Frame<'a> {
    /// The message, without its length prefix.
    pub message: &'a [u8],
    /// How many bytes were cut from the end of the message.
    pub cut_bytes: usize,
    /// The address that the message came from. It also serves as the host of a message that names none.
    pub sender: Option<IpAddr>,
}

/// Converts each message that isn't blank to a line, and adds `labels` to it. The result has no fingerprint, because
/// senders never repeat a batch.
///
/// # Errors
/// Only if the lines take more than [`LineContext::max_memory_bytes`].
pub fn decode<'a>(
    frames: &[Frame<'_>],
    zone: &Zone,
    labels: impl IntoIterator<Item = &'a (String, String)>,
    context: &LineContext<'_>,
) -> Result<DecodedLines, DecodeError> {
    let mut builder = Builder::new(context, frames.iter().map(|frame| frame.message.len()).sum());
    builder.add_to_streams(labels)?;
    read(frames, &Times::new(zone, context.now_ns), &mut builder)?;
    Ok(DecodedLines {
        fingerprint: None,
        ..builder.finish(|| 0)
    })
}

/// Reads a body that is one message. The parameter `time_zone` names the [`Zone`].
pub(in crate::lines) fn decode_one(
    message: &[u8],
    context: &LineContext<'_>,
    builder: &mut Builder,
) -> Result<(), DecodeError> {
    let named = context.parameters.iter().rfind(|(name, _)| name == "time_zone");
    let zone = named.map_or(Ok(Zone::UTC), |(_, zone)| Zone::named(zone))?;
    let frame = Frame {
        message,
        cut_bytes: 0,
        sender: None,
    };
    read(&[frame], &Times::new(&zone, context.now_ns), builder)
}

fn read(frames: &[Frame<'_>], times: &Times<'_>, builder: &mut Builder) -> Result<(), DecodeError> {
    let mut sources = HashMap::new();
    let mut addresses = HashMap::new();
    for frame in frames {
        let last = frame.message.iter().rposition(|byte| !b"\n\r\0".contains(byte));
        let whole = without_bom(&frame.message[..last.map_or(0, |last| last + 1)]);
        if whole.trim_ascii().is_empty() {
            continue;
        }
        let (priority, message) = parse(whole, times);
        let facility = priority.map_or("", |priority| FACILITIES[priority / 8]);
        let address: &str = addresses.entry(frame.sender).or_insert_with(|| {
            let sender = frame.sender.map(|sender| sender.to_canonical().to_string());
            sender.unwrap_or_default()
        });
        let unnamed_sender = frame.sender.filter(|_| message.host.is_empty());
        let source = match sources.entry((message.host, unnamed_sender, message.app, facility)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(source(&message, address, facility, builder)?),
        };
        rfc5424::add_fields(message.structured_data, builder)?;
        let severity = priority.map(|priority| SEVERITIES[priority % 8]);
        let header: [(&[u8], &[u8]); 7] = [
            (b"sender_address", address.as_bytes()),
            (b"node_id", message.node_id),
            (b"uptime", message.uptime),
            (b"sequence", message.sequence),
            (b"msgid", message.msgid),
            (b"procid", message.procid),
            (b"severity", severity.unwrap_or_default().as_bytes()),
        ];
        let mut preferred = 0;
        for (name, value) in header.into_iter().filter(|(_, value)| !value.is_empty()) {
            builder.field(name, value)?;
            preferred += 1;
        }
        let mut text = builder.text(message.text, message.text.len());
        text.truncated_bytes = text.truncated_bytes.saturating_add(frame.cut_bytes);
        builder.add(source, message.time, text, preferred)?;
    }
    Ok(())
}

/// Parses a message. Returns its priority, which is less than 192, and its other parts.
fn parse<'a>(whole: &'a [u8], times: &Times<'_>) -> (Option<usize>, Message<'a>) {
    let (priority, rest) = match split_priority(whole) {
        Some((priority, rest)) => (Some(priority as usize), rest),
        None => (None, whole),
    };
    let message = match rest.strip_prefix(b"1 ") {
        Some(rest) => rfc5424::parse(rest, times).unwrap_or_else(|| Message::of_text(whole)),
        None => rfc3164::parse(rest, priority.is_some(), times),
    };
    (priority, message)
}

fn source(
    message: &Message<'_>,
    address: &str,
    facility: &str,
    builder: &mut Builder,
) -> Result<Source, DecodeError> {
    let host = match message.host {
        [] => address.as_bytes(),
        named => named,
    };
    let labels = vec![
        builder.label(b"host", host)?,
        builder.label(b"app", message.app)?,
        builder.label(b"facility", facility.as_bytes())?,
    ];
    builder.source(labels, Vec::new())
}
