//! The responses to Tempo's metrics queries. Grafana refuses any field that Tempo's messages lack.

use quorate_traceql::{LabelValue, MetricsResult};
use schemars::JsonSchema;
use serde::{Serialize, Serializer};

/// The exemplar label that Grafana uses to link to the trace.
const TRACE_ID_LABEL: &str = "trace:id";

/// The result of a TraceQL metrics query.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "{S}Response")]
pub(super) struct TempoMetrics<S> {
    series: Vec<S>,
    metrics: TempoStatistics,
    /// The status, which is present only if the result is not exact.
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<TempoStatus>,
    /// Why the result is not exact.
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct TempoStatistics {
    /// How many spans matched.
    inspected_spans: String,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
enum TempoStatus {
    Partial,
}

/// A series with a value for each step.
#[derive(Serialize, JsonSchema)]
pub(super) struct TempoRangeSeries {
    labels: Vec<TempoLabel>,
    /// The samples, oldest first. A step without a value has no sample.
    samples: Vec<TempoSample>,
    /// The exemplars, oldest first.
    exemplars: Vec<TempoExemplar>,
}

/// A series with one value for the whole time range.
#[derive(Serialize, JsonSchema)]
pub(super) struct TempoInstantSeries {
    labels: Vec<TempoLabel>,
    value: TempoNumber,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct TempoSample {
    /// The end of the step, in Unix milliseconds.
    #[serde(serialize_with = "as_text")]
    #[schemars(with = "String")]
    timestamp_ms: u64,
    value: TempoNumber,
}

/// One of the spans that contributed to a sample.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct TempoExemplar {
    /// The only label is `trace:id`.
    labels: Vec<TempoLabel>,
    /// The span's own value, or that of the sample if the function counts spans.
    value: TempoNumber,
    /// The start of the span, in Unix milliseconds.
    timestamp_ms: String,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct TempoLabel {
    pub(super) key: String,
    pub(super) value: TempoValue,
}

/// OTLP's `AnyValue`.
#[derive(Serialize, JsonSchema)]
pub(super) enum TempoValue {
    #[serde(rename = "stringValue")]
    Text(String),
    #[serde(rename = "boolValue")]
    Bool(bool),
    #[serde(rename = "intValue")]
    Int(String),
    #[serde(rename = "doubleValue")]
    Double(TempoNumber),
}

/// A number, or the string `Infinity`, `-Infinity` or `NaN`.
#[derive(JsonSchema)]
pub(super) struct TempoNumber(#[schemars(schema_with = "number_schema")] pub(super) f64);

impl Serialize for TempoNumber {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        super::otlp::double(self.0).serialize(out)
    }
}

fn number_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({"anyOf": [{"type": "number"}, {"type": "string"}]})
}

/// Protobuf's JSON writes integers of 64 bits as strings.
fn as_text<S: Serializer>(number: &u64, out: S) -> Result<S::Ok, S::Error> {
    out.collect_str(number)
}

fn labels(series: &quorate_traceql::Series) -> Vec<TempoLabel> {
    let label = |(key, value): &(quorate_attribute::Text, LabelValue)| TempoLabel {
        key: key.to_string(),
        value: match value {
            LabelValue::Nil => TempoValue::Text("nil".to_owned()),
            LabelValue::Text(text) => TempoValue::Text(text.to_string()),
            LabelValue::Bool(value) => TempoValue::Bool(*value),
            LabelValue::Int(number) => TempoValue::Int(number.to_string()),
            LabelValue::Float(bits) => TempoValue::Double(TempoNumber(f64::from_bits(*bits))),
        },
    };
    series.labels.iter().map(label).collect()
}

fn response<S>(
    result: MetricsResult,
    convert: impl Fn(quorate_traceql::Series) -> Option<S>,
) -> TempoMetrics<S> {
    let message = (!result.warnings.is_empty()).then(|| result.warnings.join("; "));
    TempoMetrics {
        series: result.series.into_iter().filter_map(convert).collect(),
        metrics: TempoStatistics {
            inspected_spans: result.matched_spans.to_string(),
        },
        status: message.is_some().then_some(TempoStatus::Partial),
        message,
    }
}

pub(super) fn range(result: MetricsResult) -> TempoMetrics<TempoRangeSeries> {
    response(result, |series| {
        let samples = series.samples.iter().map(|&(time_ns, value)| TempoSample {
            timestamp_ms: time_ns / 1_000_000,
            value: TempoNumber(value),
        });
        let exemplars = series.exemplars.iter().map(|exemplar| TempoExemplar {
            labels: vec![TempoLabel {
                key: TRACE_ID_LABEL.to_owned(),
                value: TempoValue::Text(exemplar.trace_id.to_string()),
            }],
            value: TempoNumber(exemplar.value),
            timestamp_ms: (exemplar.start_ns / 1_000_000).to_string(),
        });
        Some(TempoRangeSeries {
            labels: labels(&series),
            samples: samples.collect(),
            exemplars: exemplars.collect(),
        })
    })
}

pub(super) fn instant(result: MetricsResult) -> TempoMetrics<TempoInstantSeries> {
    response(result, |series| {
        Some(TempoInstantSeries {
            labels: labels(&series),
            value: TempoNumber(series.samples.first()?.1),
        })
    })
}
