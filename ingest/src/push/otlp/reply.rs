//! Responses to OTLP requests, as protobuf or JSON.

use serde::Serialize;

use crate::wire::{len_key, put_varint, varint_key};

/// The only field of an export response.
const PARTIAL_SUCCESS: u32 = 1;
/// The fields of a partial success and of a status: a count or a code, and a message.
const NUMBER: u32 = 1;
const TEXT: u32 = 2;

/// An export response in JSON.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ExportResponse {
    #[serde(skip_serializing_if = "Option::is_none")]
    partial_success: Option<PartialSuccess>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PartialSuccess {
    #[serde(flatten)]
    rejected: RejectedCount,
    error_message: String,
}

/// The number of rejected items. The field's name depends on the signal. The number is a string, because protobuf's
/// JSON mapping writes 64-bit integers that way.
#[derive(Serialize)]
enum RejectedCount {
    #[serde(rename = "rejectedDataPoints")]
    DataPoints(String),
    #[serde(rename = "rejectedSpans")]
    Spans(String),
    #[serde(rename = "rejectedLogRecords")]
    LogRecords(String),
}

/// A `google.rpc.Status` in JSON.
#[derive(Serialize)]
struct Status<'a> {
    code: u64,
    message: &'a str,
}

/// Encodes an `ExportMetricsServiceResponse`. `rejected` has the number of points that weren't stored, and the reason.
pub fn response(rejected: Option<(u64, String)>, as_json: bool) -> Vec<u8> {
    export_response(RejectedCount::DataPoints, rejected, as_json)
}

/// Encodes an `ExportTraceServiceResponse`. `rejected` has the number of spans that weren't stored, and the reason. If
/// the number is 0, the message is only a warning.
pub fn spans_response(rejected: Option<(u64, String)>, as_json: bool) -> Vec<u8> {
    export_response(RejectedCount::Spans, rejected, as_json)
}

/// Encodes an `ExportLogsServiceResponse`. No line is rejected, so its partial success can only be a warning.
pub fn lines_response(warning: Option<String>, as_json: bool) -> Vec<u8> {
    export_response(
        RejectedCount::LogRecords,
        warning.map(|warning| (0, warning)),
        as_json,
    )
}

fn export_response(
    to_count: fn(String) -> RejectedCount,
    rejected: Option<(u64, String)>,
    as_json: bool,
) -> Vec<u8> {
    if as_json {
        let partial_success = rejected.map(|(count, why)| PartialSuccess {
            rejected: to_count(count.to_string()),
            error_message: why,
        });
        return to_json(&ExportResponse { partial_success });
    }
    match rejected {
        None => Vec::new(),
        Some((count, why)) => with_field(Vec::new(), PARTIAL_SUCCESS, &number_and_text(count, &why)),
    }
}

/// Encodes a `google.rpc.Status`.
pub fn status(code: u64, message: &str, as_json: bool) -> Vec<u8> {
    if as_json {
        to_json(&Status { code, message })
    } else {
        number_and_text(code, message)
    }
}

fn to_json(message: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(message).expect("all keys are strings")
}

fn number_and_text(number: u64, text: &str) -> Vec<u8> {
    let mut message = vec![varint_key(NUMBER) as u8];
    put_varint(&mut message, number);
    with_field(message, TEXT, text.as_bytes())
}

fn with_field(mut message: Vec<u8>, field: u32, bytes: &[u8]) -> Vec<u8> {
    message.push(len_key(field) as u8);
    put_varint(&mut message, bytes.len() as u64);
    message.extend_from_slice(bytes);
    message
}
