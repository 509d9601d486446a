//! The JSON of collectd's `write_http`, under the names that its `write_prometheus` gives.

use super::json::Json;
use super::labels::LabelSet;
use super::scan::ms_of_seconds;
use super::sink::{Flaw, Sink};
use crate::DecodeError;

pub(super) fn decode(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    if body.starts_with(b"PUTVAL") {
        let what = "PUTVAL doesn't name its values; add `Format \"JSON\"` to the node of write_http";
        return Err(DecodeError::Unreadable(what.into()));
    }
    Json::parse(body)?.records(sink, value_list)
}

fn value_list(sink: &mut Sink<'_>, item: Json<'_>) -> Result<(), Flaw> {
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
    let (values, kinds, sources) = (values.column(sink)?, kinds.column(sink)?, sources.column(sink)?);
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
    let mut labels = LabelSet::default();
    labels.push(&*plugin, &*plugin_instance);
    labels.push(
        if plugin_instance.is_empty() {
            &*plugin
        } else {
            "type"
        },
        &*type_instance,
    );
    labels.push("instance", &*host);
    let family = match plugin == type_name {
        true => format!("collectd_{plugin}"),
        false => format!("collectd_{plugin}_{type_name}"),
    };
    for ((value, kind), source) in values.into_iter().zip(kinds).zip(sources) {
        let Some(value) = value.number() else {
            sink.decoded.skipped += 1;
            continue;
        };
        let source = source
            .text()
            .filter(|source| source != "value")
            .unwrap_or_default();
        let joint = if source.is_empty() { "" } else { "_" };
        let suffix = match kind.text().as_deref() {
            Some("counter" | "derive") => "_total",
            _ => "",
        };
        sink.series(&[&family, joint, &source, suffix].map(str::as_bytes), &labels)?;
        sink.sample(timestamp_ms, value)?;
    }
    Ok(())
}
