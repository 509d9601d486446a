//! Formats query results as the JSON of Prometheus's HTTP API. The additional field `read` reports the read level and
//! the replicas that were read.

use quorate_api::histogram_message;
use quorate_client::{
    Answer, Histogram, LabelSet, ReadReport, Sample, SeriesAnswer, SeriesData, Value as QueryValue,
};
use quorate_series::histogram::push_point;
use serde_json::{Map, Value, json};

use super::table::show_value;

/// The result of an instant query.
pub(super) fn answer(response: &Answer) -> Value {
    let (kind, result) = match &response.value {
        QueryValue::Scalar(scalar) => ("scalar", sample(*scalar)),
        QueryValue::Vector(vector) => {
            let element =
                |(labels, at): &(LabelSet, Sample)| json!({"metric": metric(labels), "value": sample(*at)});
            let histograms = response
                .histograms
                .iter()
                .map(|(labels, sent)| json!({"metric": metric(labels), "histogram": histogram(sent)}));
            ("vector", vector.iter().map(element).chain(histograms).collect())
        }
        QueryValue::Matrix(matrix) => ("matrix", matrix.iter().map(series).collect()),
        QueryValue::String(time_ms, text) => ("string", json!([seconds(*time_ms), text])),
    };
    success(
        json!({"resultType": kind, "result": result}),
        &response.warnings,
        &response.infos,
        &response.report,
    )
}

/// The result of a range query.
pub(super) fn matrix(response: &SeriesAnswer) -> Value {
    let result: Value = response.series.iter().map(series).collect();
    success(
        json!({"resultType": "matrix", "result": result}),
        &response.warnings,
        &response.infos,
        &response.report,
    )
}

/// The envelope of a successful response.
pub(super) fn success(data: Value, warnings: &[String], infos: &[String], report: &ReadReport) -> Value {
    let shard = |shard: &quorate_client::ShardRead| {
        json!({
            "shard": shard.shard,
            "node": shard.node,
            "appliedBefore": shard.applied_before,
            "appliedAfter": shard.applied_after,
            "stalenessMs": shard.staleness.map(|staleness| staleness.as_millis() as u64),
        })
    };
    let shards: Value = report.shards.iter().map(shard).collect();
    let mut out = json!({"status": "success", "data": data});
    // The report is empty for reads of spans and lines, and is then left out.
    if *report != ReadReport::default() {
        out["read"] = json!({"level": report.level, "shards": shards});
    }
    for (key, notes) in [("warnings", warnings), ("infos", infos)] {
        if !notes.is_empty() {
            out[key] = notes.into();
        }
    }
    out
}

/// A label set.
pub(super) fn metric(labels: &LabelSet) -> Value {
    labels
        .iter()
        .map(|(name, value)| (name.to_owned(), Value::from(value)))
        .collect::<Map<_, _>>()
        .into()
}

fn series(series: &SeriesData) -> Value {
    let values: Value = series.samples().map(sample).collect();
    let mut out = json!({"metric": metric(&series.labels)});
    if !series.values.is_empty() || series.histograms.is_empty() {
        out["values"] = values;
    }
    if !series.histograms.is_empty() {
        out["histograms"] = series.histograms.iter().map(histogram).collect();
    }
    out
}

/// A native histogram with its time.
pub(super) fn histogram(sent: &Histogram) -> Value {
    let mut text = String::new();
    push_point(&mut text, sent.timestamp, &histogram_message::histogram(sent));
    serde_json::from_str(&text).unwrap_or_default()
}

fn sample(sample: Sample) -> Value {
    json!([seconds(sample.timestamp_ms), show_value(sample.value)])
}

/// Converts a time to Unix seconds as Prometheus writes them, with a fraction only if it isn't zero.
fn seconds(timestamp_ms: i64) -> Value {
    match timestamp_ms % 1_000 {
        0 => (timestamp_ms / 1_000).into(),
        _ => (timestamp_ms as f64 / 1_000.0).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_have_the_shape_of_prometheus() {
        let labels: LabelSet = [("__name__", "up")].into_iter().collect();
        let series = SeriesData {
            labels: labels.clone(),
            timestamps_ms: vec![1_000, 1_500],
            values: vec![1.0, f64::NAN],
            histograms: vec![],
        };
        let range = SeriesAnswer {
            series: vec![series],
            warnings: vec!["w".into()],
            report: ReadReport {
                level: "local",
                shards: Vec::new(),
            },
            ..SeriesAnswer::default()
        };
        assert_eq!(
            matrix(&range).to_string(),
            r#"{"data":{"result":[{"metric":{"__name__":"up"},"values":[[1,"1"],[1.5,"NaN"]]}],"resultType":"matrix"},"read":{"level":"local","shards":[]},"status":"success","warnings":["w"]}"#
        );
        let value = QueryValue::Vector(vec![(
            labels,
            Sample {
                timestamp_ms: 2_000,
                value: 0.5,
            },
        )]);
        let one = Histogram {
            count: Some(quorate_client::histogram::Count::CountFloat(2.0)),
            sum: Some(1.5),
            positive_spans: vec![quorate_client::BucketSpan { offset: 1, length: 1 }],
            positive_counts: vec![2.0],
            timestamp: 2_000,
            ..Histogram::default()
        };
        let histograms = vec![(LabelSet::default(), one)];
        let instant = Answer {
            value,
            histograms,
            warnings: vec![],
            infos: vec![],
            report: ReadReport::default(),
        };
        assert_eq!(answer(&instant).get("read"), None);
        assert_eq!(
            answer(&instant)["data"]["result"][0]["value"].to_string(),
            r#"[2,"0.5"]"#
        );
        assert_eq!(
            answer(&instant)["data"]["result"][1]["histogram"].to_string(),
            r#"[2,{"buckets":[[0,"1","2","2"]],"count":"2","sum":"1.5"}]"#
        );
    }
}
