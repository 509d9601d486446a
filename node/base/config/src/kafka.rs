//! The configuration keys of the Kafka consumer.

use std::path::PathBuf;
use std::time::Duration;

use quorate_api::check_tenant;
use quorate_ingest::lines::LineFormat;
use quorate_ingest::push::Format;
use quorate_ingest::spans::SpanFormat;

use super::kafka_lines::LineOptions;
use super::push::{List, Listed};
use super::setting::{leaf, section, wrong};
use super::values::{HostPort, KafkaStart, SaslMechanism};

section! {
    /// Topics of Kafka that the cluster reads.
    pub struct KafkaConfig {
        /// The bootstrap brokers, as host:port. Give a list, or separate the values by commas.
        pub brokers: List<HostPort> = List(Vec::new()),
        /// The topics to consume, as `TOPIC=FORMAT` or `TOPIC=FORMAT@TENANT`. The formats are remote_write,
        /// otlp, otlp_json, influx, graphite, opentsdb, collectd, text and json_lines for samples,
        /// otlp_spans and otlp_spans_json for spans, and otlp_logs, otlp_logs_json, json_logs, text_logs and
        /// syslog for log lines. The last five take options, as in `json_logs[message=msg&labels=host,app]`.
        /// Give a list, or separate the values by commas.
        pub topics: List<KafkaTopic> = List(Vec::new()),
        /// Where to start in a partition that has no stored offset: earliest or latest.
        pub start: KafkaStart = KafkaStart::Earliest,
        /// Raise this number to discard the stored offsets and start again at `kafka.start`.
        pub generation: u32 = 0,
        /// How often offsets are stored. When another node takes over a partition, it rereads the messages after the
        /// last stored offset.
        pub commit_interval: Duration = Duration::from_secs(5),
        /// Maximum number of partitions that this node consumes, each over its own connection. Further
        /// partitions wait.
        pub max_partitions: u32 = 256,
        /// Connects to the brokers with TLS.
        pub tls: bool = false,
        /// The certificate authorities that sign the brokers' certificates. If empty, those of the system are
        /// used.
        pub tls_ca_file: Option<PathBuf> = None,
        /// The client certificate, for brokers that require one.
        pub tls_cert_file: Option<PathBuf> = None,
        /// The key of the client certificate.
        pub tls_key_file: Option<PathBuf> = None,
        /// The name to expect in the brokers' certificates. If empty, it is each broker's host name.
        pub tls_server_name: String = String::new(),
        /// The SASL mechanism: none, PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.
        pub sasl_mechanism: SaslMechanism = SaslMechanism::None,
        /// The SASL user name.
        pub sasl_username: String = String::new(),
        /// The file with the SASL password. Like the certificates, it is read again for each connection.
        pub sasl_password_file: Option<PathBuf> = None,
    }
}

impl KafkaConfig {
    /// The maximum number of brokers that a node asks for metadata in addition to those in `brokers`.
    pub const MAX_DISCOVERED_BROKERS: usize = 16;

    /// How many connections may be open: one for each partition, and one for each broker that is asked for metadata.
    pub fn max_open(&self) -> u64 {
        if self.topics.0.is_empty() {
            return 0;
        }
        u64::from(self.max_partitions) + (self.brokers.0.len() + Self::MAX_DISCOVERED_BROKERS) as u64
    }
}

/// A topic that is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KafkaTopic {
    /// The topic's name in Kafka.
    pub name: String,
    /// The format of its messages.
    pub format: MessageFormat,
    /// The tenant that gets the samples, spans or lines.
    pub tenant: String,
    /// The options for converting the topic's messages to log lines. Formats of samples and spans have no options.
    pub options: LineOptions,
}

/// The format of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MessageFormat {
    /// A request of remote write 1.0.
    RemoteWrite,
    /// The request body of another push protocol.
    Push(Format),
    /// An OTLP request with spans.
    Spans(SpanFormat),
    /// One or more log lines.
    Lines(LineFormat),
}

const FORMATS: [(&str, MessageFormat); 16] = [
    ("remote_write", MessageFormat::RemoteWrite),
    ("otlp", MessageFormat::Push(Format::Otlp)),
    ("otlp_json", MessageFormat::Push(Format::OtlpJson)),
    ("influx", MessageFormat::Push(Format::Influx)),
    ("graphite", MessageFormat::Push(Format::Graphite)),
    ("opentsdb", MessageFormat::Push(Format::OpenTsdb)),
    ("collectd", MessageFormat::Push(Format::Collectd)),
    ("text", MessageFormat::Push(Format::Text)),
    ("json_lines", MessageFormat::Push(Format::JsonLines)),
    ("otlp_spans", MessageFormat::Spans(SpanFormat::Protobuf)),
    ("otlp_spans_json", MessageFormat::Spans(SpanFormat::Json)),
    ("otlp_logs", MessageFormat::Lines(LineFormat::Otlp)),
    ("otlp_logs_json", MessageFormat::Lines(LineFormat::OtlpJson)),
    ("json_logs", MessageFormat::Lines(LineFormat::JsonLines)),
    ("text_logs", MessageFormat::Lines(LineFormat::Text)),
    ("syslog", MessageFormat::Lines(LineFormat::Syslog)),
];
/// Kafka's own limit on the length of a topic's name.
const MAX_TOPIC_BYTES: usize = 249;

leaf!(List<HostPort>, List<KafkaTopic>);

impl Listed for HostPort {
    const EXPECTED: &'static str = "addresses like host-1.example.com:9092";

    fn read(text: &str) -> Result<Self, String> {
        HostPort::parse(text).map_err(|_| wrong(Self::EXPECTED, text))
    }
}

impl Listed for KafkaTopic {
    const EXPECTED: &'static str = "topics like telegraf=influx or otlp_metrics=otlp@team-a";

    fn read(text: &str) -> Result<Self, String> {
        let (name, rest) = text.split_once('=').unwrap_or_default();
        // Split off the options before the tenant, because an option may contain `@`.
        let (rest, options) = match rest
            .split_once('[')
            .map(|(format, rest)| (format, rest.rsplit_once(']')))
        {
            None => (rest.to_owned(), ""),
            Some((format, Some((options, tenant)))) if tenant.is_empty() || tenant.starts_with('@') => {
                (format!("{format}{tenant}"), options)
            }
            Some(_) => return Err(wrong("options like app=json_logs[message=msg]@team-a", text)),
        };
        let (format, tenant) = rest.split_once('@').unwrap_or((&rest, "default"));
        let is_name = name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
        if !is_name || !(1..=MAX_TOPIC_BYTES).contains(&name.len()) || check_tenant(tenant).is_err() {
            return Err(wrong(Self::EXPECTED, text));
        }
        let unknown = || {
            wrong(
                &format!("one of {}", FORMATS.map(|(name, _)| name).join(", ")),
                format,
            )
        };
        let known = FORMATS
            .iter()
            .find(|(known, _)| *known == format)
            .ok_or_else(unknown)?;
        let options = match known.1 {
            MessageFormat::Lines(format) => LineOptions::read(format, options)?,
            _ if options.is_empty() => LineOptions::default(),
            _ => return Err(wrong("options only with a format of log lines", text)),
        };
        Ok(KafkaTopic {
            options,
            name: name.into(),
            format: known.1,
            tenant: tenant.into(),
        })
    }
}

impl std::fmt::Display for KafkaTopic {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let known = FORMATS.iter().find(|(_, format)| *format == self.format);
        write!(
            out,
            "{}={}{}@{}",
            self.name,
            known.map_or("", |known| known.0),
            self.options,
            self.tenant
        )
    }
}
