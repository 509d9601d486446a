//! The configuration keys of the push protocols.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ipnet::IpNet;
use quorate_yaml::{Node, Value};

use super::extra_label::ExtraLabel;
use super::setting::{Problem, Setting, leaf, section, wrong};
use super::values::{ByteSize, TranslationStrategy};

section! {
    /// How OpenTelemetry's metrics become series.
    pub struct OtlpConfig {
        /// How metric and label names are translated: UnderscoreEscapingWithSuffixes,
        /// UnderscoreEscapingWithoutSuffixes, NoUTF8EscapingWithSuffixes or NoTranslation.
        pub translation_strategy: TranslationStrategy = TranslationStrategy::EscapingWithSuffixes,
        /// The resource attributes that become labels of every series. Give a list, or separate the values by
        /// commas.
        pub promote_resource_attributes: Names = Names::default(),
        /// Turns all resource attributes into labels of every series, except those in
        /// `otlp.ignore_resource_attributes`.
        pub promote_all_resource_attributes: bool = false,
        /// The resource attributes that `otlp.promote_all_resource_attributes` leaves out. Give a list, or
        /// separate the values by commas.
        pub ignore_resource_attributes: Names = Names::default(),
        /// Keeps `service.name`, `service.namespace` and `service.instance.id` as labels of `target_info`, in
        /// addition to `job` and `instance`.
        pub keep_identifying_resource_attributes: bool = false,
        /// Turns the name, version and attributes of the instrumentation scope into labels that begin with
        /// `otel_scope_`.
        pub promote_scope_metadata: bool = false,
        /// Stores a histogram with explicit bounds as one native histogram instead of one series for each
        /// bucket.
        pub convert_histograms_to_nhcb: bool = false,
    }
}

section! {
    /// Protocols with ports of their own.
    pub struct SocketsConfig {
        /// The TCP and UDP address for Graphite's plaintext protocol. The usual port is 2003.
        pub graphite_listen: Option<SocketAddr> = None,
        /// The TCP address for Graphite's pickle protocol. The usual port is 2004.
        pub graphite_pickle_listen: Option<SocketAddr> = None,
        /// The TCP and UDP address for InfluxDB's line protocol. The usual port is 8089.
        pub influx_listen: Option<SocketAddr> = None,
        /// The TCP and UDP address for OpenTSDB's telnet protocol. The usual port is 4242.
        pub opentsdb_listen: Option<SocketAddr> = None,
        /// The TCP and UDP address for StatsD and DogStatsD. The usual port is 8125.
        pub statsd_listen: Option<SocketAddr> = None,
        /// The TCP address for Zabbix senders and active agents. The usual port is 10051.
        pub zabbix_listen: Option<SocketAddr> = None,
        /// The TCP and UDP address for syslog. The usual port is 514.
        pub syslog_listen: Option<SocketAddr> = None,
        /// The address for syslog over TLS, with the certificate of the HTTP port. The usual port is 6514.
        pub syslog_tls_listen: Option<SocketAddr> = None,
        /// Requires each sender of syslog over TLS to present a certificate of the cluster that permits writing to
        /// `sockets.tenant`. That port then uses `certificates_dir`, even if `web_config_file` is set.
        pub syslog_client_certificates: bool = false,
        /// The time zone for syslog timestamps that don't specify one, such as Europe/Berlin.
        pub syslog_time_zone: String = "UTC".into(),
        /// Labels that every line of syslog gets, such as job=syslog. Give a list, or separate the values by commas.
        pub syslog_labels: List<ExtraLabel> = List(Vec::new()),
        /// The networks that may send in addition to loopback, such as 10.0.0.0/8. Give a list, or separate
        /// the values by commas.
        pub allow_from: List<IpNet> = List(Vec::new()),
        /// The tenant that gets the samples and log lines.
        pub tenant: String = "default".into(),
        /// Maximum number of open connections on all these ports together. Further connections are closed at
        /// once.
        pub max_connections: u32 = 1_024,
        /// A connection that sends nothing for this long is closed.
        pub idle_timeout: Duration = Duration::from_secs(3_600),
        /// How long samples are buffered and retried while the cluster can't store them. Senders of these
        /// protocols never resend. Syslog messages are held without a time limit.
        pub hold_timeout: Duration = Duration::from_secs(600),
        /// How often the aggregated StatsD values are stored.
        pub statsd_flush_interval: Duration = Duration::from_secs(10),
        /// A StatsD series ends when it has received no value for this long.
        pub statsd_forget_after: Duration = Duration::from_secs(3_600),
        /// Maximum memory for aggregating StatsD values. A series needs about 1.5 KiB.
        pub statsd_max_bytes: ByteSize = ByteSize::mib(128),
        /// The item keys that active Zabbix agents are asked to report. Give a list, or separate the values
        /// by commas.
        pub zabbix_items: Names = Names(ZABBIX_ITEMS.map(String::from).into()),
        /// How often active Zabbix agents check their items.
        pub zabbix_interval: Duration = Duration::from_secs(60),
    }
}

section! {
    /// The settings of metric groups that are pushed by the Pushgateway API.
    pub struct PushgatewayConfig {
        /// How often the samples of each pushed group are written again. Keep it below half of
        /// `read.lookback`.
        pub interval: Duration = Duration::from_secs(60),
        /// A group expires when nothing was pushed to it for this long. With 0, it stays until it is deleted.
        pub ttl: Duration = Duration::ZERO,
    }
}

const ZABBIX_ITEMS: [&str; 5] = [
    "agent.ping",
    "system.uptime",
    "system.cpu.load[all,avg1]",
    "vm.memory.size[pavailable]",
    "vfs.fs.size[/,pused]",
];

/// A protocol with a port of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SocketProtocol {
    /// Graphite's lines.
    Graphite,
    /// Graphite's pickle protocol.
    GraphitePickle,
    /// InfluxDB's line protocol.
    Influx,
    /// OpenTSDB's lines.
    OpenTsdb,
    /// StatsD and DogStatsD.
    Statsd,
    /// Zabbix's senders and active agents.
    Zabbix,
    /// Syslog over TCP and UDP.
    Syslog,
    /// Syslog over TLS.
    SyslogTls,
}

impl SocketsConfig {
    /// Returns the enabled protocols, each with its configuration key and address.
    pub fn listeners(&self) -> impl Iterator<Item = (SocketProtocol, &'static str, SocketAddr)> + use<> {
        use SocketProtocol::*;
        let all = [
            (Graphite, "sockets.graphite_listen", self.graphite_listen),
            (
                GraphitePickle,
                "sockets.graphite_pickle_listen",
                self.graphite_pickle_listen,
            ),
            (Influx, "sockets.influx_listen", self.influx_listen),
            (OpenTsdb, "sockets.opentsdb_listen", self.opentsdb_listen),
            (Statsd, "sockets.statsd_listen", self.statsd_listen),
            (Zabbix, "sockets.zabbix_listen", self.zabbix_listen),
            (Syslog, "sockets.syslog_listen", self.syslog_listen),
            (SyslogTls, "sockets.syslog_tls_listen", self.syslog_tls_listen),
        ];
        all.into_iter()
            .filter_map(|(protocol, key, address)| Some((protocol, key, address?)))
    }

    /// Whether this address may send.
    pub fn allows(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        address.is_loopback() || self.allow_from.0.iter().any(|network| network.contains(&address))
    }

    /// How many sockets may be open: two for each port, and the connections.
    pub fn max_open(&self) -> u64 {
        match self.listeners().count() as u64 {
            0 => 0,
            ports => 2 * ports + u64::from(self.max_connections),
        }
    }
}

/// A list of names. When the list is given as a single string, commas outside of brackets separate the names. So
/// `a[1,2],b` has two names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Names(pub Vec<String>);

/// A list of values. When the list is given as a single string, commas separate the values.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct List<T>(pub Vec<T>);

/// A value in a [`List`].
pub(super) trait Listed: Sized + ToString {
    const EXPECTED: &'static str;

    fn read(text: &str) -> Result<Self, String>;
}

leaf!(
    Option<SocketAddr>,
    Names,
    List<IpNet>,
    List<ExtraLabel>,
    List<SocketAddr>
);

impl Setting for Option<SocketAddr> {
    fn set(&mut self, text: &str) -> Result<(), String> {
        let address = (!text.is_empty()).then(|| text.parse());
        *self = address.transpose().map_err(|_| wrong(self.expected(), text))?;
        Ok(())
    }
    fn show(&self) -> String {
        self.as_ref().map(SocketAddr::show).unwrap_or_default()
    }
    fn expected(&self) -> &'static str {
        "an IP address and port like 0.0.0.0:2003, or nothing"
    }
}

impl Setting for Names {
    fn set(&mut self, text: &str) -> Result<(), String> {
        self.0 = items(text).map(String::from).collect();
        Ok(())
    }
    fn show(&self) -> String {
        self.0.join(",")
    }
    fn expected(&self) -> &'static str {
        "a list of names"
    }
    fn set_node(&mut self, node: &Node, problems: &mut Vec<Problem>) {
        problems.extend(set_list(self, node).err());
    }
}

impl Listed for ExtraLabel {
    const EXPECTED: &'static str = "labels like job=syslog";

    fn read(text: &str) -> Result<ExtraLabel, String> {
        ExtraLabel::of(text).ok_or_else(|| wrong(Self::EXPECTED, text))
    }
}

impl Listed for IpNet {
    const EXPECTED: &'static str = "networks like 10.0.0.0/8 or fd00::/8";

    fn read(text: &str) -> Result<Self, String> {
        let single = |_| text.parse::<IpAddr>().map(IpNet::from);
        text.parse()
            .or_else(single)
            .map_err(|_| wrong(Self::EXPECTED, text))
    }
}

impl Listed for SocketAddr {
    const EXPECTED: &'static str = "IP addresses and ports like 0.0.0.0:4318";

    fn read(text: &str) -> Result<Self, String> {
        text.parse().map_err(|_| wrong(Self::EXPECTED, text))
    }
}

impl<T: Listed> Setting for List<T> {
    fn set(&mut self, text: &str) -> Result<(), String> {
        self.0 = items(text).map(T::read).collect::<Result<_, _>>()?;
        Ok(())
    }
    fn show(&self) -> String {
        self.0.iter().map(T::to_string).collect::<Vec<_>>().join(",")
    }
    fn expected(&self) -> &'static str {
        T::EXPECTED
    }
    fn set_node(&mut self, node: &Node, problems: &mut Vec<Problem>) {
        problems.extend(set_list(self, node).err());
    }
}

fn items(text: &str) -> impl Iterator<Item = &str> {
    let mut depth = 0;
    let separates = move |letter| {
        depth += i32::from(letter == '[') - i32::from(letter == ']');
        letter == ',' && depth == 0
    };
    text.split(separates)
        .map(str::trim)
        .filter(|item| !item.is_empty())
}

/// Sets a list from a YAML sequence, or from a single text.
fn set_list(setting: &mut dyn Setting, node: &Node) -> Result<(), Problem> {
    let items = match &node.value {
        Value::Sequence(items) => items,
        _ => std::slice::from_ref(node),
    };
    let wrong = |item: &Node| {
        Problem::at(
            item,
            format!("expected {}, found {}", setting.expected(), item.kind()),
        )
    };
    let texts: Result<Vec<_>, _> = items
        .iter()
        .map(|item| item.scalar().ok_or_else(|| wrong(item)))
        .collect();
    setting
        .set(&texts?.join(","))
        .map_err(|message| Problem::at(node, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_and_the_listed_networks_may_send() {
        let mut sockets = SocketsConfig::default();
        assert!(!sockets.allows("10.1.2.3".parse().unwrap()));
        set_list(
            &mut sockets.allow_from,
            &Node::parse("[10.1.0.0/16, 192.0.2.7]").unwrap(),
        )
        .unwrap();
        let allows = |address: &str| sockets.allows(address.parse().unwrap());
        assert_eq!(
            ["127.0.0.1", "::1", "10.1.2.3", "::ffff:10.1.2.3", "192.0.2.7"].map(allows),
            [true; 5]
        );
        assert_eq!(["10.2.0.0", "192.0.2.8", "fd00::1"].map(allows), [false; 3]);
        assert!(sockets.allow_from.set("10.0.0.0/33").is_err());
    }

    #[test]
    fn commas_in_brackets_belong_to_the_name() {
        assert_eq!(items("a[1,2], b,,").collect::<Vec<_>>(), ["a[1,2]", "b"]);
    }
}
