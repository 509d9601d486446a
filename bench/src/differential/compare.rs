//! Comparing the query results of two servers.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail};
use serde_json::Value;

/// The tolerance for comparing two numbers, relative to the larger of them or to 1. It is needed because the servers
/// add up sums in different orders.
const TOLERANCE: f64 = 1e-9;

/// What a server answered.
#[derive(Debug, Clone)]
pub(crate) enum Answer {
    /// The query failed, with this error type and message.
    Refused(String, String),
    /// The values, keyed by label set (as JSON text) and then by time. A scalar has no labels.
    Values(BTreeMap<String, BTreeMap<i64, f64>>),
}

impl Answer {
    /// Reads a body of Prometheus's API.
    pub(crate) fn parse(body: &str) -> Result<Answer> {
        let json: Value = serde_json::from_str(body).with_context(|| format!("not JSON: {body:.200}"))?;
        Answer::of(&json)
    }

    /// Like `parse`, but for a body that is already parsed as JSON.
    pub(super) fn of(json: &Value) -> Result<Answer> {
        if json["status"] != "success" {
            let text = |key: &str| json[key].as_str().unwrap_or_default().to_owned();
            return Ok(Answer::Refused(text("errorType"), text("error")));
        }
        let result = &json["data"]["result"];
        let mut values: BTreeMap<String, BTreeMap<i64, f64>> = BTreeMap::new();
        match json["data"]["resultType"].as_str() {
            Some("scalar") => {
                values.entry(String::new()).or_default().extend([sample(result)?]);
            }
            Some("vector" | "matrix") => {
                for series in result.as_array().context("no result")? {
                    let samples = match &series["values"] {
                        Value::Array(samples) => samples.iter().map(sample).collect::<Result<_>>()?,
                        _ => BTreeMap::from([sample(&series["value"])?]),
                    };
                    // The text is the same for equal label sets, because the keys of JSON objects are sorted when they
                    // are parsed.
                    let mut name = series["metric"].to_string();
                    // Make the name unique, so that a second series with the same labels doesn't replace the first.
                    while values.contains_key(&name) {
                        name.push_str(" again");
                    }
                    values.insert(name, samples);
                }
            }
            other => bail!("a result of type {other:?}"),
        }
        Ok(Answer::Values(values))
    }

    /// Whether the answer has no value other than 0.
    pub(crate) fn is_empty(&self) -> bool {
        self.values_by_time()
            .values()
            .flatten()
            .all(|value| *value == 0.0)
    }

    /// Returns the sorted values at each time, without labels. If series tie, as in `topk`, each server may select
    /// different series, so only the values can be compared.
    fn values_by_time(&self) -> BTreeMap<i64, Vec<f64>> {
        let mut by_time: BTreeMap<i64, Vec<f64>> = BTreeMap::new();
        if let Answer::Values(values) = self {
            for (t, value) in values.values().flatten() {
                by_time.entry(*t).or_default().push(*value);
            }
        }
        by_time
            .values_mut()
            .for_each(|values| values.sort_by(f64::total_cmp));
        by_time
    }
}

fn sample(pair: &Value) -> Result<(i64, f64)> {
    let time = pair[0].as_f64().context("no time")?;
    let value = pair[1].as_str().context("no value")?;
    Ok(((time * 1000.0).round() as i64, value.parse()?))
}

/// Describes how `ours` differs from `theirs`, or returns `None` if they are the same. With `values_only`, labels are
/// ignored.
pub(crate) fn difference(ours: &Answer, theirs: &Answer, values_only: bool) -> Option<String> {
    match (ours, theirs) {
        (Answer::Refused(ours, text), Answer::Refused(theirs, other)) => {
            (ours != theirs).then(|| format!("{ours} ({text}) instead of {theirs} ({other})"))
        }
        (Answer::Refused(kind, text), Answer::Values(_)) => Some(format!("refused: {kind}: {text}")),
        (Answer::Values(_), Answer::Refused(kind, text)) => {
            Some(format!("not refused, as there: {kind}: {text}"))
        }
        (Answer::Values(_), Answer::Values(_)) if values_only => {
            let ours = ours.values_by_time();
            let theirs = theirs.values_by_time();
            let same = ours.len() == theirs.len()
                && ours.iter().zip(&theirs).all(|((t, ours), (time, theirs))| {
                    t == time
                        && ours.len() == theirs.len()
                        && ours.iter().zip(theirs).all(|(a, b)| close(*a, *b))
                });
            (!same).then(|| "other values".to_owned())
        }
        (Answer::Values(ours), Answer::Values(theirs)) => values_difference(ours, theirs),
    }
}

pub(crate) type Matrix = BTreeMap<String, BTreeMap<i64, f64>>;

fn values_difference(ours: &Matrix, theirs: &Matrix) -> Option<String> {
    for (labels, expected) in theirs {
        let Some(found) = ours.get(labels) else {
            return Some(format!("{labels} is missing"));
        };
        for (t, value) in expected {
            match found.get(t) {
                None => return Some(format!("{labels} lacks {value} at {t}")),
                Some(found) if !close(*found, *value) => {
                    return Some(format!("{labels} is {found} instead of {value} at {t}"));
                }
                Some(_) => {}
            }
        }
        if let Some((t, value)) = found.iter().find(|(t, _)| !expected.contains_key(t)) {
            return Some(format!("{labels} is {value} instead of nothing at {t}"));
        }
    }
    let more = ours.keys().find(|labels| !theirs.contains_key(*labels));
    more.map(|labels| format!("{labels} should not be there"))
}

fn close(a: f64, b: f64) -> bool {
    a == b || (a.is_nan() && b.is_nan()) || (a - b).abs() <= TOLERANCE * a.abs().max(b.abs()).max(1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vector(value: &str) -> Answer {
        let body = format!(
            r#"{{"status":"success","data":{{"resultType":"vector","result":[{{"metric":{{"b":"1","a":"2"}},"value":[1.5,"{value}"]}}]}}}}"#
        );
        Answer::parse(&body).unwrap()
    }

    #[test]
    fn only_what_matters_is_a_difference() {
        let empty = r#"{"status":"success","data":{"resultType":"vector","result":[]}}"#;
        let empty = Answer::parse(empty).unwrap();
        let refused = r#"{"status":"error","errorType":"execution","error":"no"}"#;
        let refused = Answer::parse(refused).unwrap();
        for values_only in [false, true] {
            let differ = |a: &Answer, b: &Answer| difference(a, b, values_only).is_some();
            assert!(!differ(&vector("1"), &vector("1.0000000000001")));
            assert!(!differ(&vector("NaN"), &vector("NaN")));
            assert!(differ(&vector("1"), &vector("1.001")));
            assert!(differ(&vector("1"), &vector("NaN")));
            assert!(differ(&vector("1"), &empty));
            assert!(differ(&empty, &vector("1")));
            assert!(differ(&empty, &refused));
            assert!(differ(&refused, &empty));
            assert!(!differ(&refused, &refused));
        }
    }
}
