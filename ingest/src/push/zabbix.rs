//! What Zabbix's senders and active agents say to a server.

use std::borrow::Cow;

use xxhash_rust::xxh3::xxh3_64;

use super::json::{Json, of_request};
use super::labels::LabelSet;
use super::sink::Sink;
use crate::DecodeError;

/// What a message is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Request {
    /// It brings values: [`super::Format::Zabbix`] reads them.
    Data,
    /// An agent asks which items it should send.
    ActiveChecks,
    /// An agent says that it lives, and expects no answer.
    Heartbeat,
}

impl Request {
    /// Of a message without its header.
    ///
    /// # Errors
    /// If it is no JSON, or a request of another kind, as proxies send them.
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

/// The id of an item. It follows from the key, so it is the same on every node and after every restart.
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
        // In state 1 the agent doesn't support the item, and the value says why.
        let Some(value) = value.number().filter(|_| state.integer() != Some(1)) else {
            sink.decoded.skipped += 1;
            return Ok(());
        };
        let timestamp_ms = match clock.integer() {
            Some(seconds) => seconds
                .saturating_mul(1_000)
                .saturating_add(ns.integer().unwrap_or(0) / 1_000_000),
            None if clock.is_null() => sink.context.now_ms,
            None => return Err("`clock` is not a whole number".into()),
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
