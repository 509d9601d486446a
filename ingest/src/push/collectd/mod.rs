//! Reads what collectd's plugin `write_http` sends, as JSON or `PUTVAL`. The series are named as collectd's plugin
//! `write_prometheus` names them.

mod sources;

use super::json::Json;
use super::labels::LabelSet;
use super::scan::{ms_of_seconds, number};
use super::sink::{PushError, Sink};
use crate::DecodeError;

pub(super) fn decode(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    match body.trim_ascii_start() {
        [b'[' | b'{', ..] => Json::parse(body)?.records(sink, value_list),
        _ => sink.lines(body, command),
    }
}

/// What the values of one reading have in common.
struct Identifier {
    family: String,
    labels: LabelSet,
}

impl Identifier {
    /// Builds the identifier. The plugin and the type are each given as a pair of name and instance.
    fn new(
        host: &str,
        (plugin, plugin_instance): (&str, &str),
        (type_name, type_instance): (&str, &str),
    ) -> Identifier {
        let mut labels = LabelSet::default();
        labels.push(plugin, plugin_instance);
        labels.push(
            if plugin_instance.is_empty() {
                plugin
            } else {
                "type"
            },
            type_instance,
        );
        labels.push("instance", host);
        let family = if plugin == type_name {
            format!("collectd_{plugin}")
        } else {
            format!("collectd_{plugin}_{type_name}")
        };
        Identifier { family, labels }
    }

    fn series(&self, source: &str, suffix: &str, sink: &mut Sink<'_>) -> Result<(), PushError> {
        let joint = if source.is_empty() { "" } else { "_" };
        sink.series(
            &[&self.family, joint, source, suffix].map(str::as_bytes),
            &self.labels,
        )
    }
}

/// Reads a line such as `PUTVAL host/plugin-instance/type-instance interval=10 1700000000.5:1:2`.
fn command(sink: &mut Sink<'_>, line: &[u8]) -> Result<(), PushError> {
    const SHAPE: &str = "expected PUTVAL host/plugin/type time:value";
    let mut rest = std::str::from_utf8(line).map_err(|_| "it is not UTF-8")?;
    let verb = word(&mut rest);
    let path = word(&mut rest);
    let mut parts = path.splitn(3, '/').filter(|part| !part.is_empty());
    let [Some(host), Some(plugin), Some(kind)] = std::array::from_fn(|_| parts.next()) else {
        return Err(SHAPE.into());
    };
    let [plugin, kind] = [plugin, kind].map(|part| part.split_once('-').unwrap_or((part, "")));
    let endings = sources::endings(kind.0);
    let mut samples = Vec::new();
    while !rest.is_empty() {
        let reading = word(&mut rest);
        if reading.contains('=') {
            // Skip an option, such as the interval.
            continue;
        }
        let (time, values) = reading.split_once(':').ok_or(SHAPE)?;
        let timestamp_ms = match time {
            "N" => sink.context.now_ms,
            _ => number(time.as_bytes())
                .and_then(ms_of_seconds)
                .ok_or("the time is not a number")?,
        };
        if values.split(':').count() != endings.len() {
            return Err("its type is not known to have these values; `Format \"JSON\"` names them".into());
        }
        for (ending, value) in endings.iter().zip(values.split(':')) {
            let value = number(value.as_bytes()).or((value == "U").then_some(f64::NAN));
            samples.push((ending, timestamp_ms, value.ok_or("a value is not a number")?));
        }
        sink.has_room_for(samples.len())?;
    }
    if samples.is_empty() || !verb.eq_ignore_ascii_case("PUTVAL") {
        return Err(SHAPE.into());
    }
    let identifier = Identifier::new(host, plugin, kind);
    for (ending, timestamp_ms, value) in samples {
        if value.is_finite() {
            identifier.series(ending, "", sink)?;
            sink.sample(timestamp_ms, value)?;
        } else {
            // Skip the value, to be consistent with the JSON decoder. In JSON, collectd sends `null` for a value that
            // isn't finite.
            sink.decoded.skipped += 1;
        }
    }
    Ok(())
}

/// Takes the next word. A quoted word may contain blanks, and characters that are escaped with a backslash.
fn word(rest: &mut &str) -> String {
    let mut word = String::new();
    let mut is_quoted = false;
    let mut characters = rest.chars();
    while let Some(character) = characters.next() {
        match character {
            '"' => is_quoted = !is_quoted,
            '\\' if is_quoted => word.extend(characters.next()),
            ' ' | '\t' if !is_quoted => break,
            _ => word.push(character),
        }
    }
    *rest = characters.as_str().trim_ascii_start();
    word
}

fn value_list(sink: &mut Sink<'_>, item: Json<'_>) -> Result<(), PushError> {
    let [values, kinds, sources, time, texts @ ..] = item.get([
        "values",
        "dstypes",
        "dsnames",
        "time",
        "host",
        "plugin",
        "plugin_instance",
        "type",
        "type_instance",
    ])?;
    let [host, plugin, plugin_instance, type_name, type_instance] =
        texts.map(|text| text.text().unwrap_or_default());
    let values = values.column(sink)?;
    let kinds = kinds.column(sink)?;
    let sources = sources.column(sink)?;
    if plugin.is_empty()
        || type_name.is_empty()
        || values.len() != kinds.len()
        || values.len() != sources.len()
    {
        return Err("expected `plugin`, `type`, and as many `values` as `dstypes` and `dsnames`".into());
    }
    let timestamp_ms = time
        .number()
        .and_then(ms_of_seconds)
        .ok_or("the time is not a number")?;
    let identifier = Identifier::new(&host, (&plugin, &plugin_instance), (&type_name, &type_instance));
    for ((value, kind), source) in values.into_iter().zip(kinds).zip(sources) {
        let Some(value) = value.number() else {
            sink.decoded.skipped += 1;
            continue;
        };
        let source = source
            .text()
            .filter(|source| source != "value")
            .unwrap_or_default();
        let suffix = match kind.text().as_deref() {
            Some("counter" | "derive") => "_total",
            _ => "",
        };
        identifier.series(&source, suffix, sink)?;
        sink.sample(timestamp_ms, value)?;
    }
    Ok(())
}
