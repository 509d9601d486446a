//! The types of configuration values other than numbers, strings and durations, such as sizes, addresses and choices.

use std::fmt;
use std::net::SocketAddr;

use quorate_api::ReadLevel;
use quorate_promql::Features;
use quorate_series::GoRegex;

use super::setting::{Setting, leaf, wrong};

leaf!(
    ByteSize,
    Option<HostPort>,
    Balance,
    ReadBalance,
    ReadLevel,
    LogFormat,
    TranslationStrategy,
    KafkaStart,
    SaslMechanism,
    LogFilter,
    QueryFeatures,
    OriginPattern,
    OptionalSha256,
    Secret
);

/// A text that is never shown.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.show())
    }
}

impl Setting for Secret {
    fn set(&mut self, text: &str) -> Result<(), String> {
        text.clone_into(&mut self.0);
        Ok(())
    }
    fn show(&self) -> String {
        if self.0.is_empty() { "" } else { "<secret>" }.to_owned()
    }
    fn expected(&self) -> &'static str {
        "text"
    }
}

/// A hash, written as 64 hexadecimal digits, or none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OptionalSha256(pub Option<[u8; 32]>);

impl fmt::Display for OptionalSha256 {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = self.0.iter().flatten();
        bytes.try_for_each(|byte| write!(out, "{byte:02x}"))
    }
}

impl Setting for OptionalSha256 {
    fn set(&mut self, text: &str) -> Result<(), String> {
        let byte = |pair: &[u8]| {
            let digit = |at| char::from(*pair.get(at)?).to_digit(16);
            u8::try_from(digit(0_usize)? * 16 + digit(1)?).ok()
        };
        let bytes: Option<Vec<u8>> = text.as_bytes().chunks(2).map(byte).collect();
        let hash = bytes.and_then(|bytes| bytes.try_into().ok());
        if hash.is_none() && !text.is_empty() {
            // The message doesn't repeat the text, because the user may have given the token itself instead of its
            // hash.
            return Err(format!("expected {}", self.expected()));
        }
        self.0 = hash;
        Ok(())
    }
    fn show(&self) -> String {
        self.to_string()
    }
    fn expected(&self) -> &'static str {
        "64 hexadecimal digits"
    }
}

/// A number of bytes. It is written with a unit, such as `64MiB`, or as a plain number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ByteSize(pub u64);

const BYTE_UNITS: [(&str, u64); 9] = [
    ("TiB", 1 << 40),
    ("GiB", 1 << 30),
    ("MiB", 1 << 20),
    ("KiB", 1 << 10),
    ("TB", 1_000_000_000_000),
    ("GB", 1_000_000_000),
    ("MB", 1_000_000),
    ("KB", 1_000),
    ("B", 1),
];

impl ByteSize {
    /// `count` mebibytes.
    pub const fn mib(count: u64) -> ByteSize {
        ByteSize(count << 20)
    }

    /// Reads a size like `64MiB`, `500MB` or `1024`.
    pub fn parse(text: &str) -> Option<ByteSize> {
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        let (number, unit) = text.split_at(digits);
        let unit = match unit.trim_start() {
            "" => Some(1),
            name => BYTE_UNITS
                .iter()
                .find(|(unit, _)| *unit == name)
                .map(|(_, bytes)| *bytes),
        };
        let bytes = number
            .parse::<u64>()
            .ok()
            .zip(unit)
            .and_then(|(number, unit)| number.checked_mul(unit));
        bytes.map(ByteSize)
    }

    /// Returns the size as a `usize`, for APIs that count memory.
    pub fn bytes(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }
}

impl fmt::Display for ByteSize {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let exact = BYTE_UNITS
            .iter()
            .take(4)
            .find(|(_, unit)| self.0 != 0 && self.0.is_multiple_of(*unit));
        match exact {
            Some((name, unit)) => write!(out, "{}{name}", self.0 / unit),
            None => write!(out, "{}", self.0),
        }
    }
}

impl Setting for ByteSize {
    fn set(&mut self, text: &str) -> Result<(), String> {
        *self = ByteSize::parse(text).ok_or_else(|| wrong(self.expected(), text))?;
        Ok(())
    }
    fn show(&self) -> String {
        self.to_string()
    }
    fn expected(&self) -> &'static str {
        "a size like 64MiB, 1GiB or 500MB"
    }
}

/// A host name or IP address with a port, as others dial it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPort {
    /// Name or IP address; an IPv6 address without its brackets.
    pub host: String,
    /// The port, which is never 0.
    pub port: u16,
}

/// The description of what [`HostPort::parse`] accepts, for error messages.
pub(super) const HOST_PORT: &str =
    "an address that others can dial, like quorate-1.example.com:7401 or 10.0.0.1:7401";

impl HostPort {
    /// Whether only this machine can reach the address.
    pub fn is_loopback(&self) -> bool {
        self.host == "localhost"
            || self
                .host
                .parse::<std::net::IpAddr>()
                .is_ok_and(|ip| ip.is_loopback())
    }

    /// Reads `host:port` or `[ipv6]:port`. The host must be one that can be dialled: not `0.0.0.0`.
    pub fn parse(text: &str) -> Result<HostPort, String> {
        let parts = match text.strip_prefix('[') {
            Some(rest) => rest
                .split_once("]:")
                .filter(|(host, _)| host.parse::<std::net::Ipv6Addr>().is_ok()),
            None => text.rsplit_once(':').filter(|(host, _)| is_host(host)),
        };
        let (host, port) = parts.ok_or_else(|| wrong(HOST_PORT, text))?;
        let port = port
            .parse::<u16>()
            .ok()
            .filter(|port| *port != 0)
            .ok_or_else(|| wrong(HOST_PORT, text))?;
        if host
            .parse::<std::net::IpAddr>()
            .is_ok_and(|ip| ip.is_unspecified())
        {
            return Err(format!(
                "{}: {host} is every address, nobody can dial it",
                wrong(HOST_PORT, text)
            ));
        }
        Ok(HostPort {
            host: host.to_string(),
            port,
        })
    }
}

/// Whether `host` can be a DNS name or an IPv4 address.
fn is_host(host: &str) -> bool {
    let digits_and_dots = host.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let label_ok = |label: &str| {
        !label.is_empty()
            && label.len() <= 63
            && !label.starts_with('-')
            && label
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_')
    };
    host.len() <= 253
        && host.trim_end_matches('.').split('.').all(label_ok)
        && (!digits_and_dots || host.parse::<std::net::Ipv4Addr>().is_ok())
}

impl fmt::Display for HostPort {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(out, "[{}]:{}", self.host, self.port)
        } else {
            write!(out, "{}:{}", self.host, self.port)
        }
    }
}

impl From<SocketAddr> for HostPort {
    fn from(address: SocketAddr) -> Self {
        HostPort {
            host: address.ip().to_string(),
            port: address.port(),
        }
    }
}

impl Setting for Option<HostPort> {
    fn set(&mut self, text: &str) -> Result<(), String> {
        *self = match text {
            "" => None,
            _ => Some(HostPort::parse(text)?),
        };
        Ok(())
    }
    fn show(&self) -> String {
        self.as_ref().map(ToString::to_string).unwrap_or_default()
    }
    fn expected(&self) -> &'static str {
        HOST_PORT
    }
}

/// Implements parsing and formatting for a type whose values have names.
macro_rules! named {
    ($name:ident, $expected:literal) => {
        impl Setting for $name {
            fn set(&mut self, text: &str) -> Result<(), String> {
                *self = $name::from_name(text).ok_or_else(|| wrong($expected, text))?;
                Ok(())
            }
            fn show(&self) -> String {
                self.as_str().to_string()
            }
            fn expected(&self) -> &'static str {
                $expected
            }
        }
    };
}

/// Declares a value with a fixed list of names.
macro_rules! choice {
    ($(#[doc = $about:literal])+ $name:ident, $expected:literal, $( $(#[doc = $doc:literal])+ $variant:ident = $text:literal, )+) => {
        $(#[doc = $about])+
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $name {
            $( $(#[doc = $doc])+ $variant, )+
        }

        impl $name {
            /// The name in files, flags and request parameters.
            pub const fn as_str(self) -> &'static str {
                match self { $($name::$variant => $text,)+ }
            }

            /// Returns the value that has this name.
            pub fn from_name(text: &str) -> Option<$name> {
                match text { $($text => Some($name::$variant),)+ _ => None }
            }
        }

        named!($name, $expected);
    };
}

choice! {
    /// How a node chooses among peers that could all serve a request.
    Balance, "round_robin, weighted, random or least_loaded",
    /// Each in turn.
    RoundRobin = "round_robin",
    /// In proportion to the nodes' weights.
    Weighted = "weighted",
    /// In proportion to the nodes' weights, in random order.
    Random = "random",
    /// The less loaded of two random nodes.
    LeastLoaded = "least_loaded",
}

choice! {
    /// How a node chooses among replicas that may serve a read.
    ReadBalance, "local_first, round_robin, weighted, random or least_loaded",
    /// This node's own replica if it is fresh enough for the read level, and otherwise the other replicas in turn.
    LocalFirst = "local_first",
    /// Each in turn.
    RoundRobin = "round_robin",
    /// In proportion to the nodes' weights.
    Weighted = "weighted",
    /// In proportion to the nodes' weights, in random order.
    Random = "random",
    /// The less loaded of two random nodes.
    LeastLoaded = "least_loaded",
}

choice! {
    /// How the names of OpenTelemetry's metrics are changed.
    TranslationStrategy,
    "UnderscoreEscapingWithSuffixes, UnderscoreEscapingWithoutSuffixes, NoUTF8EscapingWithSuffixes or NoTranslation",
    /// `http_duration_seconds`
    EscapingWithSuffixes = "UnderscoreEscapingWithSuffixes",
    /// `http_duration`
    Escaping = "UnderscoreEscapingWithoutSuffixes",
    /// `http.duration_seconds`
    Suffixes = "NoUTF8EscapingWithSuffixes",
    /// `http.duration`
    Nothing = "NoTranslation",
}

choice! {
    /// The end of a Kafka partition at which consuming starts.
    KafkaStart, "earliest or latest",
    /// The partition's oldest message.
    Earliest = "earliest",
    /// The next message that arrives.
    Latest = "latest",
}

choice! {
    /// How a node logs in to Kafka.
    SaslMechanism, "none, PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512",
    /// No SASL. A client certificate may still identify the node.
    None = "none",
    /// The node sends the password.
    Plain = "PLAIN",
    /// The node proves that it knows the password without sending it, using SHA-256.
    ScramSha256 = "SCRAM-SHA-256",
    /// The node proves that it knows the password without sending it, using SHA-512.
    ScramSha512 = "SCRAM-SHA-512",
}

named!(ReadLevel, "linearizable, bounded or local");

choice! {
    /// How log lines look.
    LogFormat, "text or json",
    /// Plain text.
    Text = "text",
    /// One JSON object per line.
    Json = "json",
}

/// A level, or levels by module: `info,quorate_node=debug`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogFilter(pub String);

impl Setting for LogFilter {
    fn set(&mut self, text: &str) -> Result<(), String> {
        let levels = ["off", "error", "warn", "info", "debug", "trace"];
        // Check the levels here, because `EnvFilter` treats any unknown word as a module's name. A misspelt level would
        // silence the log.
        let known = text.split(',').all(|part| match part.rsplit_once('=') {
            Some((_, level)) => levels.contains(&level),
            None => levels.contains(&part),
        });
        if !known || tracing_subscriber::EnvFilter::try_new(text).is_err() {
            return Err(wrong(self.expected(), text));
        }
        *self = LogFilter(text.to_string());
        Ok(())
    }
    fn show(&self) -> String {
        self.0.clone()
    }
    fn expected(&self) -> &'static str {
        "off, error, warn, info, debug or trace, or levels by module like info,quorate_node=debug"
    }
}

/// The names of experimental PromQL features, separated by commas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueryFeatures(pub Features);

impl Setting for QueryFeatures {
    fn set(&mut self, text: &str) -> Result<(), String> {
        let names: Vec<&str> = text
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty())
            .collect();
        *self = QueryFeatures(Features::from_names(&names).map_err(|_| wrong(self.expected(), text))?);
        Ok(())
    }
    fn show(&self) -> String {
        self.0.names().join(",")
    }
    fn expected(&self) -> &'static str {
        "names like promql-experimental-functions or promql-extended-range-selectors, separated by commas"
    }
}

/// A regular expression that matches the origins of web pages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OriginPattern(pub String);

impl Setting for OriginPattern {
    fn set(&mut self, text: &str) -> Result<(), String> {
        GoRegex::new_anchored(text).map_err(|error| format!("{}: {error}", wrong(self.expected(), text)))?;
        *self = OriginPattern(text.to_string());
        Ok(())
    }
    fn show(&self) -> String {
        self.0.clone()
    }
    fn expected(&self) -> &'static str {
        "a regular expression, such as https://grafana\\.example\\.org"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes() {
        let mut size = ByteSize(0);
        for (text, bytes) in [
            ("64MiB", 64 << 20),
            ("64 MiB", 64 << 20),
            ("1000", 1000),
            ("5KB", 5000),
            ("0", 0),
        ] {
            assert_eq!(size.set(text), Ok(()), "{text}");
            assert_eq!(size, ByteSize(bytes), "{text}");
        }
        for text in ["", "MiB", "-1", "1.5GiB", "64mib", "64 parsecs", "99999999TiB"] {
            assert!(size.set(text).is_err(), "{text}");
        }
        assert_eq!(ByteSize(64 << 20).to_string(), "64MiB");
        assert_eq!(ByteSize(1000).to_string(), "1000");
        assert_eq!(ByteSize(0).to_string(), "0");
    }

    #[test]
    fn addresses() {
        for text in [
            "localhost:1",
            "10.0.0.1:65535",
            "[::1]:80",
            "a-b.c_d.example:7401",
        ] {
            assert_eq!(HostPort::parse(text).unwrap().to_string(), text);
        }
        for text in [
            "",
            "host",
            "host:",
            ":80",
            "host:0",
            "host:70000",
            "0.0.0.0:80",
            "[::]:80",
            "::1:80",
            "1.2.3:80",
            "-a:80",
            "a b:80",
            "[x]:80",
            "http://a:80",
        ] {
            assert!(HostPort::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn log_filters() {
        let mut filter = LogFilter("info".into());
        assert!(filter.set("info,quorate_node=debug").is_ok());
        for text in ["", "inof", "info,quorate_node=loud"] {
            assert!(filter.set(text).is_err(), "{text}");
        }
    }
}
