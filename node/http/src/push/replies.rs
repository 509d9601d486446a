//! What each kind of sender is answered. Whatever may still be stored is a 503 with `Retry-After`: the one status
//! after which all of them send again (ACK-5).

use axum::Json;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use quorate_api::{ApiError, WriteReport};
use quorate_ingest::push::otlp;
use serde_json::json;

use crate::write::{add_retry_after, plain};

/// The version of InfluxDB that has both APIs for writing. Clients look for the header.
pub(super) const INFLUX_VERSION: (&str, &str) = ("x-influxdb-version", "1.8.10");

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    Otlp,
    Influx1,
    Influx2,
    OpenTsdb,
    Datadog,
    Zabbix,
    Plain,
}

pub(super) struct Reply {
    pub(super) dialect: Dialect,
    /// Of OpenTelemetry: the answer is written as the request was, and counts its data points.
    pub(super) is_json: bool,
    pub(super) points: u64,
    /// Of OpenTSDB.
    pub(super) wants_counts: bool,
}

impl Reply {
    /// Every sample is stored or refused for good.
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
            (Dialect::Influx1 | Dialect::Influx2, None) => {
                (StatusCode::NO_CONTENT, [INFLUX_VERSION]).into_response()
            }
            // Telegraf knows by these words that it must not send the batch again.
            (Dialect::Influx1 | Dialect::Influx2, Some(why)) => {
                self.error(StatusCode::BAD_REQUEST, format!("partial write: {why}"))
            }
            (Dialect::Zabbix, None) => Json(json!({"response": "success"})).into_response(),
            (_, None) => StatusCode::NO_CONTENT.into_response(),
            (_, Some(why)) => self.error(StatusCode::BAD_REQUEST, why),
        }
    }

    pub(super) fn failed(&self, error: &ApiError) -> Response {
        let status = StatusCode::from_u16(error.code.http()).unwrap_or(StatusCode::SERVICE_UNAVAILABLE);
        let mut response = match self.dialect {
            Dialect::Otlp => self.otlp(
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
            Dialect::Otlp | Dialect::Plain => return plain(status, message),
            Dialect::Influx1 | Dialect::Zabbix => json!({"error": message}),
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

    fn otlp(&self, status: StatusCode, body: Vec<u8>) -> Response {
        let media = if self.is_json {
            "application/json"
        } else {
            "application/x-protobuf"
        };
        (status, [(CONTENT_TYPE, media)], body).into_response()
    }
}
