//! The lines that the senders read from their files, and how many times each line is stored in the cluster.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use quorate_jepsen_like_tests::http::Http;

const NUMBER_KEY: &str = "order=";
const DIGITS: usize = 5;
/// The maximum number of lines that a query returns. A sender needs a quarter of an hour to write this many.
const MAX_LINES: usize = 10_000;

/// Returns the text of a line. Its quotes, backslash and non-ASCII letter have to survive the templates in each
/// sender's example configuration.
pub(super) fn text(sender: &str, number: usize) -> String {
    format!(r#"sender={sender} {NUMBER_KEY}{number:0DIGITS$} path="C:\tmp" city=Zürich"#)
}

/// Returns the line numbers that occur in a text or in the body of a request.
pub(super) fn numbers_in(text: &str) -> impl Iterator<Item = usize> {
    let rests = text.split(NUMBER_KEY).skip(1);
    rests.filter_map(|rest| rest.get(..DIGITS)?.parse().ok())
}

/// Returns how many times each line of a sender is stored, by line number.
pub(super) fn stored(node: &Http, sender: &str) -> Result<BTreeMap<usize, usize>> {
    newest(node, sender, MAX_LINES)
}

/// Like `stored`, but only for the sender's newest `limit` lines.
pub(super) fn newest(node: &Http, sender: &str, limit: usize) -> Result<BTreeMap<usize, usize>> {
    let query = format!(r#"{{service_name="shop"}} |= "sender={sender} ""#);
    let parameters = [("query", query.as_str()), ("limit", &limit.to_string())];
    let data = node.api("/loki/api/v1/query_range", &parameters)?;
    let mut counts = BTreeMap::new();
    for stream in data["result"].as_array().context("no result")? {
        for value in stream["values"].as_array().context("no values")? {
            let found = value[1].as_str().context("no text")?;
            let number = numbers_in(found).next().context("no number")?;
            // pino-loki sends a JSON object as the text.
            let object = serde_json::from_str::<serde_json::Value>(found).unwrap_or_default();
            let message = object["msg"].as_str().unwrap_or(found);
            ensure!(
                message.trim() == text(sender, number),
                "a line is stored as {found:?}"
            );
            *counts.entry(number).or_default() += 1;
        }
    }
    Ok(counts)
}
