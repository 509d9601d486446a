//! Reads the messages that Zabbix's senders and active agents send to a server, and the values that a Zabbix server
//! forwards through a connector.

use std::borrow::Cow;

use xxhash_rust::xxh3::xxh3_64;

use super::datadog::joined;
use super::json::{self, Json, of_request};
use super::labels::LabelSet;
use super::sink::Sink;
use crate::DecodeError;

/// What a message is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Request {
    /// The message carries values, which [`super::Format::Zabbix`] reads.
    Data,
    /// An agent asks which items it should send.
    ActiveChecks,
    /// An agent's heartbeat, which expects no response.
    Heartbeat,
}

impl Request {
    /// Classifies a message without its header.
    ///
    /// # Errors
    /// If it is not JSON, or is another kind of request, such as those that proxies send.
    pub fn of(body: &[u8]) -> Result<Request, DecodeError> {
        let [request] = Json::parse(body)?.get(["request"]).map_err(of_request)?;
        match request.text().as_deref() {
            Some("sender data" | "agent data") => Ok(Request::Data),
            Some("active checks") => Ok(Request::ActiveChecks),
            Some("active check heartbeat") => Ok(Request::Heartbeat),
            _ => Err(of_request(
                "expected the request `sender data`, `agent data` or `active checks`".into(),
            )),
        }
    }
}

/// Returns the id of an item. It is derived from the key, so it is the same on every node and after every restart.
pub fn item_id(key: &str) -> i64 {
    (xxh3_64(key.as_bytes()) >> 16).cast_signed() + 1
}

pub(super) fn decode(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let [data, host] = Json::parse(body)?.get(["data", "host"]).map_err(of_request)?;
    if data.is_null() {
        return Ok(());
    }
    let common_host = host.text().unwrap_or_default();
    let items = sink.context.naming.zabbix_items.iter();
    let items: Vec<_> = items.map(|key| (item_id(key), key)).collect();
    let mut labels = LabelSet::default();
    data.records(sink, |sink, item| {
        let [host, key, id, value, clock, ns, state] =
            item.get(["host", "key", "itemid", "value", "clock", "ns", "state"])?;
        let id = id.integer();
        let by_id = || {
            items
                .iter()
                .find(|item| Some(item.0) == id)
                .map(|item| Cow::from(item.1))
        };
        let key = key
            .text()
            .or_else(by_id)
            .ok_or("expected `key`, or the `itemid` of one of sockets.zabbix_items")?;
        // State 1 means that the agent doesn't support the item. The value is then an error message, so it is skipped.
        let Some(value) = value.number().filter(|_| state.integer() != Some(1)) else {
            sink.decoded.skipped += 1;
            return Ok(());
        };
        let timestamp_ms = if clock.is_null() {
            sink.context.now_ms
        } else {
            time_ms(clock, ns)?
        };
        let (name, parameters) = key
            .strip_suffix(']')
            .and_then(|key| key.split_once('['))
            .unwrap_or((&key, ""));
        labels.clear();
        labels.push("host", host.text().as_deref().unwrap_or(&common_host));
        labels.push("params", parameters);
        sink.series(&[name.as_bytes()], &labels)?;
        sink.sample(timestamp_ms, value)
    })
}

/// Reads the item values that a Zabbix connector sends, one on each line. Series are named as in VictoriaMetrics.
pub(super) fn decode_connector(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let [of_groups, of_empty_tags] =
        ["groups", "empty_tags"].map(|name| sink.context.parameter(name).unwrap_or_default());
    json::records(body, sink, |sink, item| {
        let [kind, name, value, clock, ns, host, groups, tags] = item.get([
            "type",
            "name",
            "value",
            "clock",
            "ns",
            "host",
            "groups",
            "item_tags",
        ])?;
        // Only the types 0 (float) and 3 (whole number) are stored. The other types are texts, logs and bytes, which
        // are skipped.
        if !matches!(
            kind.integer().ok_or("expected an item value with its `type`")?,
            0 | 3
        ) {
            sink.decoded.skipped += 1;
            return Ok(());
        }
        let [host, hostname] = host.get(["host", "name"])?;
        let [Some(name), Some(host), Some(hostname)] = [name, host, hostname].map(Json::text) else {
            return Err("expected `name`, and a `host` with `host` and `name`".into());
        };
        let mut labels = LabelSet::default();
        labels.push("host", &*host);
        labels.push("hostname", &*hostname);
        let mut push = |prefix: &str, name: Json<'_>, value: &str| {
            if let Some(name) = name.text() {
                labels.push(format!("{prefix}{name}"), value);
            }
            Ok(sink.spend(value.len())?)
        };
        groups.items(|group| push("group_", group, of_groups))?;
        tags.items(|tag| {
            let [name, value] = tag.get(["tag", "value"])?;
            let value = value.text().filter(|value| !value.is_empty());
            push("tag_", name, value.as_deref().unwrap_or(of_empty_tags))
        })?;
        let timestamp_ms = time_ms(clock, ns)?;
        let value = value.number().ok_or("the value is not a number")?;
        sink.series(&[name.as_bytes()], &joined(&labels)?)?;
        sink.sample(timestamp_ms, value)
    })
}

fn time_ms(clock: Json<'_>, ns: Json<'_>) -> Result<i64, &'static str> {
    let seconds = clock.integer().ok_or("`clock` is not a whole number")?;
    let ns = ns
        .integer()
        .or(ns.is_null().then_some(0))
        .ok_or("`ns` is not a whole number")?;
    Ok(seconds.saturating_mul(1_000).saturating_add(ns / 1_000_000))
}
