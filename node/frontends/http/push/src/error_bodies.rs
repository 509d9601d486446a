//! The JSON in which write protocols report errors.

use serde::Serialize;

/// An error of InfluxDB 1, InfluxDB 3 or Zabbix. It is also an entry of `errors` in OpenTSDB's response with counts.
#[derive(Serialize)]
pub(super) struct ErrorMessage<'a> {
    pub(super) error: &'a str,
}

/// An error of InfluxDB 2, whose code is a word, or of OpenTSDB, whose code is the HTTP status.
#[derive(Serialize)]
pub(super) struct CodedError<'a, C> {
    pub(super) code: C,
    pub(super) message: &'a str,
}

#[derive(Serialize)]
pub(super) struct OpenTsdbError<'a> {
    pub(super) error: CodedError<'a, u16>,
}

#[derive(Serialize)]
pub(super) struct DatadogErrors<'a> {
    pub(super) errors: [&'a str; 1],
}

/// An error of InfluxDB 3 that says which lines are wrong. `data` is one [`LineError`] or an array of them.
#[derive(Serialize)]
pub(super) struct Influx3Error<D> {
    pub(super) error: &'static str,
    pub(super) data: D,
}

#[derive(Serialize)]
pub(super) struct LineError<'a> {
    pub(super) error_message: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) line_number: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) original_line: Option<&'a str>,
}
