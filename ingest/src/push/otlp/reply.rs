//! Responses to OTLP requests, as protobuf or JSON.

use serde_json::json;

use crate::wire::{len_key, put_varint, varint_key};

/// The only field of an export response.
const PARTIAL_SUCCESS: u32 = 1;
/// The fields of a partial success and of a status: a count or a code, and a message.
const NUMBER: u32 = 1;
const TEXT: u32 = 2;

/// Encodes an `ExportMetricsServiceResponse`. `rejected` is the number of points that aren't stored, and why.
pub fn response(rejected: Option<(u64, String)>, as_json: bool) -> Vec<u8> {
    export_response("rejectedDataPoints", rejected, as_json)
}

/// Encodes an `ExportTraceServiceResponse`. `rejected` is the number of spans that aren't stored, and why. With the
/// number 0, the message is a warning.
pub fn spans_response(rejected: Option<(u64, String)>, as_json: bool) -> Vec<u8> {
    export_response("rejectedSpans", rejected, as_json)
}

/// Encodes an `ExportLogsServiceResponse`. No line is rejected, so its partial success can only be a warning.
pub fn lines_response(warning: Option<String>, as_json: bool) -> Vec<u8> {
    export_response("rejectedLogRecords", warning.map(|warning| (0, warning)), as_json)
}

fn export_response(count_name: &str, rejected: Option<(u64, String)>, as_json: bool) -> Vec<u8> {
    match rejected {
        None if as_json => "{}".into(),
        None => Vec::new(),
        Some((count, why)) if as_json => {
            json!({"partialSuccess": {count_name: count.to_string(), "errorMessage": why}})
                .to_string()
                .into()
        }
        Some((count, why)) => with_field(Vec::new(), PARTIAL_SUCCESS, &number_and_text(count, &why)),
    }
}

/// Encodes a `google.rpc.Status`.
pub fn status(code: u64, message: &str, as_json: bool) -> Vec<u8> {
    if as_json {
        json!({"code": code, "message": message}).to_string().into()
    } else {
        number_and_text(code, message)
    }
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
