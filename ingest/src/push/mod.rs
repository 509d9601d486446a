//! The formats that agents push besides remote write. `docs/reference/protocols.md` says which series each one
//! produces.
//!
//! A line or data point that can't be read doesn't affect the others. It goes to [`Batch::refused`].

mod collectd;
mod csv;
mod datadog;
mod events;
mod graphite;
mod import;
mod influx;
pub(crate) mod json;
mod json_repair;
mod labels;
mod opentsdb;
pub mod otlp;
mod pickle;
pub(crate) mod scan;
pub(crate) mod sink;
pub mod statsd;
mod xml;
pub mod zabbix;

use self::sink::Sink;
use crate::canonical::shown;
use crate::{Batch, DecodeError, DecodeLimits};

/// The format of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// OpenTelemetry's `ExportMetricsServiceRequest` as protobuf.
    Otlp,
    /// OpenTelemetry's `ExportMetricsServiceRequest` as JSON.
    OtlpJson,
    /// InfluxDB's line protocol.
    Influx,
    /// The line protocol as InfluxDB 3 reads it, with `\\` standing for one backslash.
    Influx3,
    /// Graphite's lines.
    Graphite,
    /// One message of Graphite's pickle protocol, without its length prefix.
    GraphitePickle,
    /// OpenTSDB's lines.
    OpenTsdb,
    /// The body of OpenTSDB's `/api/put`.
    OpenTsdbJson,
    /// A series on each line, as VictoriaMetrics exports them.
    JsonLines,
    /// Prometheus's text format.
    Text,
    /// A CSV table. The parameter `format` says what its columns are.
    Csv,
    /// JSON objects of any shape, as Fluentd and Logstash send them.
    Events,
    /// Quorate's own XML format.
    Xml,
    /// What collectd's `write_http` sends: JSON, or lines with `PUTVAL`.
    Collectd,
    /// Datadog's series as JSON, version 1 or 2.
    DatadogJson,
    /// Datadog's series as protobuf, version 2.
    Datadog,
    /// Zabbix's `sender data` or `agent data`, without its header.
    Zabbix,
    /// Item values from the connector of a Zabbix server.
    ZabbixConnector,
}

/// How series are named. These settings are the same for all requests of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Naming {
    /// The settings for OpenTelemetry.
    pub otlp: otlp::Translation,
    /// For all other formats: whether `_` replaces characters that PromQL accepts only in quotes.
    pub escape_names: bool,
    /// The keys of the items that Zabbix's agents are asked to send. Newer agents identify an item by its id instead of
    /// its key.
    pub zabbix_items: Vec<String>,
    /// The database names that are listed when an InfluxDB client asks for them.
    pub influx_databases: Vec<String>,
}

/// What a decoder needs besides the body.
#[derive(Debug, Clone, Copy)]
pub struct Context<'a> {
    /// The timestamp for samples that don't have one, in ms since the Unix epoch.
    pub now_ms: i64,
    /// Bounds of the request.
    pub limits: &'a DecodeLimits,
    /// How series are named.
    pub naming: &'a Naming,
    /// Names and values from the URL.
    pub parameters: &'a [(String, String)],
}

impl<'a> Context<'a> {
    fn parameter(&self, name: &str) -> Option<&'a str> {
        let found = self
            .parameters
            .iter()
            .find(|(given, value)| given == name && !value.is_empty());
        found.map(|(_, value)| value.as_str())
    }

    /// Returns the timestamp for samples that don't have one, in the formats that accept the parameter `timestamp`.
    fn given_time_ms(&self) -> Result<i64, DecodeError> {
        self.parameter("timestamp").map_or(Ok(self.now_ms), |given| {
            scan::integer(given.as_bytes()).ok_or_else(|| {
                let found = shown(given.as_bytes());
                DecodeError::Unreadable(format!(
                    "expected timestamp in milliseconds since 1970, found {found}"
                ))
            })
        })
    }
}

/// Facts about a decoded body that are not in the batch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Decoded {
    /// The number of values that were skipped because they are not numbers although the format allows them, such as
    /// texts. Skipped values are not an error of the sender.
    pub skipped: u64,
    /// The number of OpenTelemetry data points. One data point may produce many samples.
    pub points: u64,
    /// The position, counting from 1, of the first line or item that can't be read.
    pub first_unreadable: Option<usize>,
}

impl Format {
    /// Returns the name of the format's protocol in metrics.
    pub const fn protocol(self) -> &'static str {
        match self {
            Format::Otlp | Format::OtlpJson => "otlp",
            Format::Influx | Format::Influx3 => "influx",
            Format::Graphite | Format::GraphitePickle => "graphite",
            Format::OpenTsdb | Format::OpenTsdbJson => "opentsdb",
            Format::JsonLines => "json_lines",
            Format::Text => "text",
            Format::Csv => "csv",
            Format::Events => "events",
            Format::Xml => "xml",
            Format::Collectd => "collectd",
            Format::DatadogJson | Format::Datadog => "datadog",
            Format::Zabbix | Format::ZabbixConnector => "zabbix",
        }
    }

    /// Returns an upper bound on the memory that the parse tree of a body takes. Only a pickle is parsed into a tree,
    /// so this is 0 for the other formats.
    pub const fn tree_bytes(self, body_bytes: usize) -> usize {
        match self {
            Format::GraphitePickle => body_bytes.saturating_mul(pickle::MAX_GROWTH),
            _ => 0,
        }
    }

    /// Decodes a body that is not compressed, and replaces the content of `batch` with the result.
    ///
    /// # Errors
    /// If the body as a whole can't be read, or exceeds a limit. `batch` is empty then.
    pub fn decode(
        self,
        body: &[u8],
        context: &Context<'_>,
        batch: &mut Batch,
    ) -> Result<Decoded, DecodeError> {
        let escape = context.naming.escape_names && !matches!(self, Format::Otlp | Format::OtlpJson);
        Sink::fill(batch, context, escape, |sink| match self {
            Format::Otlp => otlp::decode(body, sink),
            Format::OtlpJson => otlp::decode_json(text(body)?, sink),
            Format::Influx | Format::Influx3 => influx::decode(text(body)?, self == Format::Influx3, sink),
            Format::Graphite => graphite::decode(text(body)?, sink),
            Format::GraphitePickle => pickle::decode(body, sink),
            Format::OpenTsdb => opentsdb::decode(text(body)?, sink),
            Format::OpenTsdbJson => opentsdb::decode_json(text(body)?, sink),
            Format::JsonLines => import::decode_json_lines(text(body)?, sink),
            Format::Text => import::decode_text(text(body)?, sink),
            Format::Csv => csv::decode(text(body)?, sink),
            Format::Events => events::decode(text(body)?, sink),
            Format::Xml => xml::decode(text(body)?, sink),
            Format::Collectd => collectd::decode(text(body)?, sink),
            Format::DatadogJson => datadog::decode_json(text(body)?, sink),
            Format::Datadog => datadog::decode(body, sink),
            Format::Zabbix => zabbix::decode(body, sink),
            Format::ZabbixConnector => zabbix::decode_connector(text(body)?, sink),
        })
    }
}

/// Strips the UTF-8 byte order mark that programs on Windows put at the start of a text. Fails if the body has a byte
/// order mark of UTF-16.
pub(crate) fn text(body: &[u8]) -> Result<&[u8], DecodeError> {
    match body {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Err(DecodeError::Unreadable(
            "the body is UTF-16; send it as UTF-8".into(),
        )),
        [0xef, 0xbb, 0xbf, text @ ..] | text => Ok(text),
    }
}
