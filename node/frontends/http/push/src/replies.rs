//! The responses of each write protocol. Anything that a retry may still store gets a 503 with `Retry-After`, the only
//! status after which the senders of all protocols retry (ACK-5).

use axum::Json;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use quorate_api::{ApiError, WriteReport};
use quorate_http_server::response::{add_retry_after, plain, status_of};
use quorate_ingest::push::otlp;
use quorate_proto::ErrorCode;
use serde_json::{Value, json};

/// The version of InfluxDB that has both APIs for writing. Clients look for the header.
pub(super) const INFLUX_VERSION: (&str, &str) = ("x-influxdb-version", "1.8.10");

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    Otlp,
    Influx1,
    Influx2,
    Influx3,
    OpenTsdb,
    Datadog,
    Zabbix,
    Plain,
    /// Like `Plain`, but for senders that treat 204 as an error: collectd, and clients of the Pushgateway.
    Plain200,
}

/// The first line that can't be read, for clients of InfluxDB 3.
pub(super) struct WrongLine {
    number: usize,
    text: String,
}

impl WrongLine {
    const MAX_BYTES: usize = 1 << 10;

    pub(super) fn of(body: &[u8], number: usize) -> WrongLine {
        let line = body.split(|byte| *byte == b'\n').nth(number.saturating_sub(1));
        let line = line.unwrap_or_default().trim_ascii();
        let text = String::from_utf8_lossy(&line[..line.len().min(Self::MAX_BYTES)]).into_owned();
        WrongLine { number, text }
    }

    fn described(&self, message: &str) -> Value {
        json!({"error_message": message, "line_number": self.number, "original_line": self.text})
    }
}

pub(super) struct Reply {
    pub(super) dialect: Dialect,
    /// For OpenTelemetry: whether the response is JSON rather than protobuf, like the request. `points` is the number
    /// of data points in the request.
    pub(super) is_json: bool,
    pub(super) points: u64,
    /// For OpenTSDB: whether the response counts successes and failures.
    pub(super) wants_counts: bool,
    pub(super) wrong_line: Option<WrongLine>,
}

impl Reply {
    /// Returns the reply for a request with spans or lines, which has no data points.
    pub(super) fn to_records(dialect: Dialect, is_json: bool) -> Reply {
        Reply {
            dialect,
            is_json,
            points: 0,
            wants_counts: false,
            wrong_line: None,
        }
    }

    /// Returns the response to a write in which every sample is either stored or refused for good.
    pub(super) fn resolved(&self, report: &WriteReport) -> Response {
        match (self.dialect, report.refusals()) {
            (Dialect::Otlp, _) => self.otlp(
                StatusCode::OK,
                otlp::response(report.rejected_points(self.points), self.is_json),
            ),
            (Dialect::Datadog, why) => (
                StatusCode::ACCEPTED,
                Json(json!({"status": "ok", "errors": why.as_slice()})),
            )
                .into_response(),
            (Dialect::OpenTsdb, why) if self.wants_counts => {
                let status = if why.is_some() {
                    StatusCode::BAD_REQUEST
                } else {
                    StatusCode::OK
                };
                let errors: Vec<_> = report
                    .rejections
                    .iter()
                    .map(|refused| json!({"error": refused.first}))
                    .collect();
                let counts = json!({"success": report.stored + report.duplicates, "failed": report.refused_samples(), "errors": errors});
                (status, Json(counts)).into_response()
            }
            (Dialect::Influx1 | Dialect::Influx2 | Dialect::Influx3, None) => {
                (StatusCode::NO_CONTENT, [INFLUX_VERSION]).into_response()
            }
            // The words "partial write" tell Telegraf that it must not send the batch again.
            (Dialect::Influx1 | Dialect::Influx2, Some(why)) => {
                self.error(StatusCode::BAD_REQUEST, format!("partial write: {why}"))
            }
            // Clients of InfluxDB 3 recognize a partial write by exactly these words.
            (Dialect::Influx3, Some(why)) => {
                let line = self.wrong_line.as_ref().map(|line| line.described(&why));
                let data = [line.unwrap_or_else(|| json!({"error_message": why}))];
                let body = json!({"error": "partial write of line protocol occurred", "data": data});
                (StatusCode::BAD_REQUEST, Json(body)).into_response()
            }
            (Dialect::Plain200, None) => StatusCode::OK.into_response(),
            (Dialect::Zabbix, None) => Json(json!({"response": "success"})).into_response(),
            (_, None) => StatusCode::NO_CONTENT.into_response(),
            (_, Some(why)) => self.error(StatusCode::BAD_REQUEST, why),
        }
    }

    pub(super) fn failed(&self, error: &ApiError) -> Response {
        let status = status_of(error);
        let mut response = match (self.dialect, &self.wrong_line) {
            (Dialect::Influx3, Some(line)) if error.code == ErrorCode::BadData => {
                let data = line.described(&error.to_string());
                let body = json!({"error": "parsing failed for write_lp endpoint", "data": data});
                (status, Json(body)).into_response()
            }
            (Dialect::Otlp, _) => self.otlp(
                status,
                otlp::status(error.code.grpc() as u64, &error.to_string(), self.is_json),
            ),
            _ => self.error(status, error.to_string()),
        };
        add_retry_after(&mut response, error);
        response
    }

    fn error(&self, status: StatusCode, message: String) -> Response {
        let body = match self.dialect {
            Dialect::Otlp | Dialect::Plain | Dialect::Plain200 => return plain(status, message),
            Dialect::Influx1 | Dialect::Influx3 | Dialect::Zabbix => json!({"error": message}),
            Dialect::Influx2 => {
                let code = match status {
                    StatusCode::SERVICE_UNAVAILABLE => "unavailable",
                    StatusCode::PAYLOAD_TOO_LARGE => "request too large",
                    _ => "invalid",
                };
                json!({"code": code, "message": message})
            }
            Dialect::OpenTsdb => json!({"error": {"code": status.as_u16(), "message": message}}),
            Dialect::Datadog => json!({"errors": [message]}),
        };
        (status, Json(body)).into_response()
    }

    pub(super) fn otlp(&self, status: StatusCode, body: Vec<u8>) -> Response {
        let media = if self.is_json {
            "application/json"
        } else {
            "application/x-protobuf"
        };
        (status, [(CONTENT_TYPE, media)], body).into_response()
    }
}
