//! The keys of the consumer of Kafka.

use std::path::PathBuf;
use std::time::Duration;

use quorate_api::check_tenant;
use quorate_ingest::push::Format;

use super::push::{List, Listed};
use super::slot::{leaf, section, wrong};
use super::values::{HostPort, KafkaStart, SaslMechanism};

section! {
    /// Topics of Kafka that the cluster reads.
    pub struct KafkaConfig {
        /// Brokers that are asked for the others, as host:port: a list, or separated by commas.
        pub brokers: List<HostPort> = List(Vec::new()),
        /// What is read, as TOPIC=FORMAT or TOPIC=FORMAT@TENANT: a list, or separated by commas. Formats: remote_write, otlp,
        /// otlp_json, influx, graphite, opentsdb, collectd, text, json_lines.
        pub topics: List<KafkaTopic> = List(Vec::new()),
        /// Where a partition without a stored offset begins: earliest or latest.
        pub start: KafkaStart = KafkaStart::Earliest,
        /// Raise it to forget the stored offsets.
        pub generation: u32 = 0,
        /// How often an offset is stored. After a takeover, the messages since then are read again.
        pub commit_interval: Duration = Duration::from_secs(5),
        /// Most partitions that this node reads, each by a connection of its own. Further ones wait.
        pub max_partitions: u32 = 256,
        /// Connections to brokers are encrypted.
        pub tls: bool = false,
        /// The authorities of the brokers' certificates. Empty: those of the system.
        pub tls_ca_file: Option<PathBuf> = None,
        /// The certificate that this node shows, if brokers want one…
        pub tls_cert_file: Option<PathBuf> = None,
        /// …and its key.
        pub tls_key_file: Option<PathBuf> = None,
        /// The name in the brokers' certificates. Empty: each one's host.
        pub tls_server_name: String = String::new(),
        /// How this node logs in: none, PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.
        pub sasl_mechanism: SaslMechanism = SaslMechanism::None,
        /// As whom.
        pub sasl_username: String = String::new(),
        /// The file with the password. Like the certificates, it is read for each connection.
        pub sasl_password_file: Option<PathBuf> = None,
    }
}

impl KafkaConfig {
    /// How many connections may be open: one for each partition, and one that looks for partitions.
    pub fn most_open(&self) -> u64 {
        match self.topics.0.is_empty() {
            true => 0,
            false => u64::from(self.max_partitions) + 1,
        }
    }
}

/// A topic that is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KafkaTopic {
    /// Its name in Kafka.
    pub name: String,
    /// What its messages are.
    pub format: MessageFormat,
    /// Who gets the samples.
    pub tenant: String,
}

/// What a message is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MessageFormat {
    /// A request of remote write 1.0.
    RemoteWrite,
    /// The body of another push.
    Push(Format),
}

const FORMATS: [(&str, MessageFormat); 9] = [
    ("remote_write", MessageFormat::RemoteWrite),
    ("otlp", MessageFormat::Push(Format::Otlp)),
    ("otlp_json", MessageFormat::Push(Format::OtlpJson)),
    ("influx", MessageFormat::Push(Format::Influx)),
    ("graphite", MessageFormat::Push(Format::Graphite)),
    ("opentsdb", MessageFormat::Push(Format::OpenTsdb)),
    ("collectd", MessageFormat::Push(Format::Collectd)),
    ("text", MessageFormat::Push(Format::Text)),
    ("json_lines", MessageFormat::Push(Format::JsonLines)),
];
/// Kafka's own bound.
const MAX_TOPIC_BYTES: usize = 249;

leaf!(List<HostPort>, List<KafkaTopic>);

impl Listed for HostPort {
    const EXPECTED: &'static str = "addresses like kafka-1.example.com:9092";

    fn read(text: &str) -> Result<Self, String> {
        HostPort::parse(text).map_err(|_| wrong(Self::EXPECTED, text))
    }
}

impl Listed for KafkaTopic {
    const EXPECTED: &'static str = "topics like telegraf=influx or otlp_metrics=otlp@team-a";

    fn read(text: &str) -> Result<Self, String> {
        let (name, rest) = text.split_once('=').unwrap_or_default();
        let (format, tenant) = rest.split_once('@').unwrap_or((rest, "default"));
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
        Ok(KafkaTopic {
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
            "{}={}@{}",
            self.name,
            known.map_or("", |known| known.0),
            self.tenant
        )
    }
}
