//! The responses of each write protocol. A failed request that may succeed if it is retried gets a 503 with
//! `Retry-After`. That is the only status after which the senders of all protocols retry (ACK-5).

use axum::Json;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use quorate_api::{ApiError, WriteReport};
use quorate_http_server::response::{add_retry_after, plain, status_of};
use quorate_ingest::push::otlp;
use quorate_proto::ErrorCode;
use serde::Serialize;

use super::error_bodies::{CodedError, DatadogErrors, ErrorMessage, Influx3Error, LineError, OpenTsdbError};

/// The header with the reported version of InfluxDB, which clients look for. This version has the write APIs of both
/// InfluxDB 1 and 2.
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
}

#[derive(Serialize)]
struct DatadogAccepted<'a> {
    status: &'static str,
    errors: &'a [String],
}

#[derive(Serialize)]
struct OpenTsdbCounts<'a> {
    success: u64,
    failed: u64,
    errors: Vec<ErrorMessage<'a>>,
}

#[derive(Serialize)]
struct ZabbixAccepted {
    response: &'static str,
}

pub(super) struct Reply {
    pub(super) dialect: Dialect,
    /// For OpenTelemetry: whether the request was JSON rather than protobuf. The response has the same format.
    pub(super) is_json: bool,
    /// For OpenTelemetry: the number of data points in the request.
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
            (Dialect::Datadog, why) => {
                let body = DatadogAccepted {
                    status: "ok",
                    errors: why.as_slice(),
                };
                json_response(StatusCode::ACCEPTED, body)
            }
            (Dialect::OpenTsdb, why) if self.wants_counts => {
                let status = if why.is_some() {
                    StatusCode::BAD_REQUEST
                } else {
                    StatusCode::OK
                };
                let errors = report.rejections.iter().map(|refused| ErrorMessage {
                    error: &refused.first,
                });
                let counts = OpenTsdbCounts {
                    success: report.stored + report.duplicates,
                    failed: report.refused_samples(),
                    errors: errors.collect(),
                };
                json_response(status, counts)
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
                let body = Influx3Error {
                    error: "partial write of line protocol occurred",
                    data: [self.line_error(&why)],
                };
                json_response(StatusCode::BAD_REQUEST, body)
            }
            (Dialect::Plain200, None) => StatusCode::OK.into_response(),
            (Dialect::Zabbix, None) => json_response(StatusCode::OK, ZabbixAccepted { response: "success" }),
            (_, None) => StatusCode::NO_CONTENT.into_response(),
            (_, Some(why)) => self.error(StatusCode::BAD_REQUEST, why),
        }
    }

    pub(super) fn failed(&self, error: &ApiError) -> Response {
        let status = status_of(error);
        let message = error.to_string();
        let mut response = match self.dialect {
            Dialect::Influx3 if error.code == ErrorCode::BadData && self.wrong_line.is_some() => {
                let body = Influx3Error {
                    error: "parsing failed for write_lp endpoint",
                    data: self.line_error(&message),
                };
                json_response(status, body)
            }
            Dialect::Otlp => self.otlp(
                status,
                otlp::status(error.code.grpc() as u64, &message, self.is_json),
            ),
            _ => self.error(status, message),
        };
        add_retry_after(&mut response, error);
        response
    }

    fn line_error<'a>(&'a self, message: &'a str) -> LineError<'a> {
        LineError {
            error_message: message,
            line_number: self.wrong_line.as_ref().map(|line| line.number),
            original_line: self.wrong_line.as_ref().map(|line| line.text.as_str()),
        }
    }

    fn error(&self, status: StatusCode, message: String) -> Response {
        match self.dialect {
            Dialect::Otlp | Dialect::Plain | Dialect::Plain200 => plain(status, message),
            Dialect::Influx1 | Dialect::Influx3 | Dialect::Zabbix => {
                json_response(status, ErrorMessage { error: &message })
            }
            Dialect::Influx2 => {
                let code = match status {
                    StatusCode::SERVICE_UNAVAILABLE => "unavailable",
                    StatusCode::PAYLOAD_TOO_LARGE => "request too large",
                    _ => "invalid",
                };
                json_response(
                    status,
                    CodedError {
                        code,
                        message: &message,
                    },
                )
            }
            Dialect::OpenTsdb => {
                let error = CodedError {
                    code: status.as_u16(),
                    message: &message,
                };
                json_response(status, OpenTsdbError { error })
            }
            Dialect::Datadog => json_response(status, DatadogErrors { errors: [&message] }),
        }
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

fn json_response(status: StatusCode, body: impl Serialize) -> Response {
    (status, Json(body)).into_response()
}
