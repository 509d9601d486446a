//! Reads a file of spans. The file is a sequence of JSON values, each on one or several lines. Only one value is in
//! memory at a time.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Read};
use std::ops::Range;

use anyhow::{Context as _, anyhow, bail};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_attribute::Value;
use quorate_config::text_input::TextInput;
use quorate_ingest::spans::{DecodedSpans, SpanFormat, decode_jaeger};
use serde::Deserialize as _;
use serde_json::value::RawValue;

use crate::span_batches::{MAX_MEMORY_BYTES, NO_LIMITS};

/// The size limit of one JSON value.
pub(super) const MAX_VALUE_BYTES: u64 = 256 << 20;
/// The fields in which the APIs of Tempo and Jaeger wrap a trace, from the outermost to the innermost.
const WRAPPERS: [&str; 3] = ["trace", "result", "batches"];
const ID_FIELDS: [&str; 3] = [r#""traceId""#, r#""spanId""#, r#""parentSpanId""#];
const EXPECTED: &str =
    "expected OTLP's JSON, a trace from Tempo's API, a download of Jaeger's UI, or a list of Zipkin's spans";

pub(super) struct SpanFile<R> {
    input: BufReader<TextInput<R>>,
    max_value_bytes: u64,
    /// The line number of the next byte, counting from 1.
    line: usize,
}

impl<R: Read> SpanFile<R> {
    pub(super) fn new(input: R, max_value_bytes: u64) -> SpanFile<R> {
        SpanFile {
            input: BufReader::new(TextInput::new(input)),
            max_value_bytes,
            line: 1,
        }
    }

    /// Reads the next JSON value. Returns the number of the line at which the value begins, and the value's spans.
    /// Returns `None` at the end of the file.
    pub(super) fn next(&mut self) -> anyhow::Result<Option<(usize, DecodedSpans)>> {
        if !self.skip_space()? {
            return Ok(None);
        }
        let line = self.line;
        let decoded = self.value().and_then(|value| decode(value.get()));
        Ok(Some((line, decoded.with_context(|| format!("line {line}"))?)))
    }

    /// Skips whitespace, and returns whether another value follows.
    fn skip_space(&mut self) -> anyhow::Result<bool> {
        loop {
            match self.input.fill_buf()?.first() {
                None => return Ok(false),
                Some(b'\n') => self.line += 1,
                // Byte order marks are skipped too, because the input may be several concatenated files that each begin
                // with one.
                Some(b' ' | b'\t' | b'\r' | 0xef | 0xbb | 0xbf) => {}
                Some(b'{' | b'[') => return Ok(true),
                Some(_) => bail!("line {}: {EXPECTED}", self.line),
            }
            self.input.consume(1);
        }
    }

    fn value(&mut self) -> anyhow::Result<Box<RawValue>> {
        let mut limited = self.input.by_ref().take(self.max_value_bytes);
        match Box::<RawValue>::deserialize(&mut serde_json::Deserializer::from_reader(&mut limited)) {
            Ok(value) => {
                self.line += value.get().matches('\n').count();
                Ok(value)
            }
            Err(error) if error.is_eof() && limited.limit() == 0 => bail!(
                "the JSON value has more than {} bytes; split it into several",
                self.max_value_bytes
            ),
            Err(error) if error.is_eof() => bail!("the input ends within a JSON value"),
            Err(error) if error.is_io() => Err(std::io::Error::from(error).into()),
            Err(error) => {
                // The parser counts lines from the start of the value, so convert its line number to a line of the
                // file.
                let text = error.to_string();
                let line = self.line + error.line().saturating_sub(1);
                let what = text.split(" at line ").next().unwrap_or_default();
                bail!("invalid JSON at line {line}, column {}: {what}", error.column())
            }
        }
    }
}

/// Decodes the spans of a JSON value. The format is recognized by the value's fields.
fn decode(value: &str) -> anyhow::Result<DecodedSpans> {
    let read = |format: SpanFormat| Ok(format.decode(value.as_bytes(), &NO_LIMITS, MAX_MEMORY_BYTES)?);
    if value.starts_with('[') {
        return read(SpanFormat::Zipkin);
    }
    let fields = fields_of(value)?;
    let has = |names: &[&str]| names.iter().any(|name| fields.contains_key(*name));
    match fields.keys().next() {
        _ if has(&["data", "spans"]) => Ok(decode_jaeger(value.as_bytes(), &NO_LIMITS, MAX_MEMORY_BYTES)?),
        _ if has(&WRAPPERS) || has_base64_ids(value) => {
            let otlp = as_otlp(value)?;
            Ok(SpanFormat::Json.decode(otlp.as_bytes(), &NO_LIMITS, MAX_MEMORY_BYTES)?)
        }
        Some(other) if !has(&["resourceSpans", "resource_spans"]) => {
            Err(anyhow!("{EXPECTED}, found an object with the field {other:.64}"))
        }
        _ => read(SpanFormat::Json),
    }
}

/// Whether the first trace id is in base64, as Tempo writes it. The base64 form of a 16-byte id ends with `==`, and the
/// hexadecimal form never does.
fn has_base64_ids(value: &str) -> bool {
    let after_key = value.split_once("\"traceId\"").map(|(_, rest)| rest);
    let id = after_key.and_then(|rest| rest.split('"').nth(1));
    id.is_some_and(|id| id.ends_with("=="))
}

/// Turns a trace from the APIs of Tempo or Jaeger into OTLP's JSON. This edits the text, because a parsed tree would
/// take many times as much memory as the text.
fn as_otlp(mut value: &str) -> anyhow::Result<String> {
    for wrapper in WRAPPERS {
        if value.starts_with('{') {
            value = fields_of(value)?.get(wrapper).map_or(value, |inner| inner.get());
        }
    }
    let (before, after) = if value.starts_with('{') {
        ("", "")
    } else {
        (r#"{"resourceSpans":"#, "}")
    };
    let mut otlp = before.to_owned();
    let mut copied = 0;
    for (range, id) in base64_ids(value) {
        write!(otlp, "{}\"{id}\"", &value[copied..range.start])?;
        copied = range.end;
    }
    Ok(otlp + &value[copied..] + after)
}

/// Returns the base64 ids in `value`, each with its byte range. User data is never mistaken for an id field: quotes
/// within a string are escaped, and in this format the names of attributes are JSON values and not JSON keys.
fn base64_ids(value: &str) -> impl Iterator<Item = (Range<usize>, Value)> {
    value.match_indices("Id\"").filter_map(|(at, end_of_key)| {
        let (before, rest) = value.split_at(at + end_of_key.len());
        let is_id = ID_FIELDS.iter().any(|field| before.ends_with(field));
        let rest = rest.trim_start().strip_prefix(':').filter(|_| is_id)?;
        let mut texts = serde_json::Deserializer::from_str(rest).into_iter::<String>();
        let text = texts.next()?.ok().filter(|text| text.ends_with('='))?;
        let id = BASE64_STANDARD.decode(text).ok()?;
        let start = value.len() - rest.len();
        Some((start..start + texts.byte_offset(), Value::Bytes(id.into())))
    })
}

fn fields_of(object: &str) -> serde_json::Result<BTreeMap<String, &RawValue>> {
    serde_json::from_str(object)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OTLP: &str = r#"{"resourceSpans":[{"scopeSpans":[{"spans":[{"traceId":"00000000000000000000000000000001","spanId":"0000000000000002","name":"otlp"}]}]}]}"#;
    const ZIPKIN: &str = r#"[{"traceId":"1","id":"3","name":"zipkin"}]"#;
    const JAEGER: &str = "{\"data\": [{\n\"processes\": {\"p1\": {}},\n\"spans\": [{\"traceID\": \"1\", \"spanID\": \"4\", \
                          \"operationName\": \"jaeger\", \"processID\": \"p1\"}]}]}";

    /// Returns the line number and the name of each span.
    fn read(text: &[u8], max_value_bytes: usize) -> Result<Vec<String>, String> {
        let mut file = SpanFile::new(text, max_value_bytes as u64);
        let mut found = Vec::new();
        while let Some((line, decoded)) = file.next().map_err(|error| format!("{error:#}"))? {
            found.extend(decoded.spans.iter().map(|span| format!("{line} {}", span.name)));
        }
        Ok(found)
    }

    #[test]
    fn formats_and_layouts_can_be_mixed() {
        let text = format!("{OTLP}\r\n\r\n\u{feff}{JAEGER}{{}}\n {ZIPKIN}{OTLP}");
        let utf16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
        for bytes in [text.as_bytes(), &utf16] {
            assert_eq!(
                read(bytes, 999).unwrap(),
                ["1 otlp", "3 jaeger", "6 zipkin", "6 otlp"]
            );
        }
    }

    #[test]
    fn traces_from_the_apis_of_tempo_and_jaeger_are_read() {
        let tempo = OTLP.replace("00000000000000000000000000000001", "AAAAAAAAAAAAAAAAAAAAAQ==");
        let tempo = tempo.replace("0000000000000002", "AAAAAAAAAAI=");
        for text in [
            tempo.replace("resourceSpans", "batches"),
            format!(r#"{{"trace":{tempo},"metrics":{{}}}}"#),
            format!(r#"{{"result":{OTLP}}}"#),
            format!(r#"{{"trace": {}}}"#, tempo.replace("resourceSpans", "batches"))
                .replace(':', " : ")
                .replace("I=", r"I\u003d"),
            tempo.clone(),
        ] {
            assert_eq!(
                decode(&text).unwrap().spans,
                decode(OTLP).unwrap().spans,
                "{text}"
            );
        }
    }

    #[test]
    fn a_text_that_looks_like_an_id_is_kept() {
        for name in ["spanId", r#""spanId":"AAAAAAAAAAI=""#] {
            let otlp = OTLP.replace(r#""otlp""#, &serde_json::to_string(name).unwrap());
            let spans = decode(&format!(r#"{{"result":{otlp}}}"#)).unwrap().spans;
            assert_eq!(&*spans[0].name, name);
        }
    }

    #[test]
    fn what_is_not_understood_is_an_error_with_its_line() {
        for (rest, error) in [
            ("name,id", "line 2: expected OTLP's JSON"),
            (r#"{"resourceLogs":[]}"#, "with the field resourceLogs"),
            (r#"{"data":null}"#, "expected Jaeger's traces"),
            (&OTLP[..40], "line 2: the input ends within a JSON value"),
            ("{\n\"a\" 1}", "line 2: invalid JSON at line 3, column 5"),
        ] {
            let found = read(format!("{OTLP}\n{rest}").as_bytes(), 999).unwrap_err();
            assert!(found.starts_with("line 2: ") && found.contains(error), "{found}");
        }
    }

    #[test]
    fn the_limit_is_for_each_value() {
        let text = [OTLP; 3].join("\n");
        assert_eq!(read(text.as_bytes(), OTLP.len()).unwrap().len(), 3);
        let error = read(text.as_bytes(), OTLP.len() - 1).unwrap_err();
        assert!(error.contains("split it"), "{error}");
    }
}
