//! The state of this machine's network stack, as node_exporter reports it.

use std::fs::read_to_string;

use super::points::Points;

/// The counters of `/proc/net/{netstat,snmp,snmp6}` that node_exporter keeps by default, in addition to every
/// `InErrors` and `InErrs`. A name that ends in `*` is a prefix.
const NETSTAT_FIELDS: [(&[&str], &[&str]); 6] = [
    (&["Ip"], &["Forwarding"]),
    (&["Ip6", "IpExt"], &["InOctets", "OutOctets"]),
    (&["Icmp", "Icmp6"], &["InMsgs", "OutMsgs"]),
    (
        &["TcpExt"],
        &[
            "Listen*",
            "Syncookies*",
            "TCPSynRetrans",
            "TCPTimeouts",
            "TCPOFOQueue",
            "TCPRcvQDrop",
        ],
    ),
    (
        &["Tcp"],
        &[
            "ActiveOpens",
            "InSegs",
            "OutSegs",
            "OutRsts",
            "PassiveOpens",
            "RetransSegs",
            "CurrEstab",
        ],
    ),
    (
        &["Udp", "Udp6"],
        &[
            "InDatagrams",
            "OutDatagrams",
            "NoPorts",
            "RcvbufErrors",
            "SndbufErrors",
        ],
    ),
];

/// The columns of `/proc/net/softnet_stat` that are counters.
const SOFTNET_COLUMNS: [(usize, &str); 5] = [
    (0, "node_softnet_processed_total"),
    (1, "node_softnet_dropped_total"),
    (2, "node_softnet_times_squeezed_total"),
    (9, "node_softnet_received_rps_total"),
    (10, "node_softnet_flow_limit_count_total"),
];
/// The column with the number of the CPU, which exists since Linux 5.10. The line number can't be used instead, because
/// an offline CPU has no line.
const SOFTNET_CPU_COLUMN: usize = 12;

/// Returns the content of a file, or an empty string if it can't be read. A kernel without IPv6 lacks the files for
/// IPv6.
fn read_if_present(path: &str) -> String {
    read_to_string(path).unwrap_or_default()
}

pub(super) fn read_sockstat(points: &mut Points) -> Option<()> {
    let text = read_to_string("/proc/net/sockstat").ok()? + &read_if_present("/proc/net/sockstat6");
    sockstat(points, &text, rustix::param::page_size() as f64);
    Some(())
}

/// Adds the socket statistics in `text`, which has lines such as `TCP: inuse 6 orphan 0 mem 3`.
fn sockstat(points: &mut Points, text: &str, page_bytes: f64) {
    for (protocol, rest) in text.lines().filter_map(|line| line.split_once(':')) {
        let words: Vec<&str> = rest.split_ascii_whitespace().collect();
        for [field, value] in words.as_chunks().0 {
            let Ok(value) = value.parse::<f64>() else { continue };
            points.plain(format!("node_sockstat_{protocol}_{field}"), value);
            if *field == "mem" {
                points.plain(format!("node_sockstat_{protocol}_mem_bytes"), value * page_bytes);
            }
        }
    }
}

pub(super) fn read_netstat(points: &mut Points) -> Option<()> {
    let tables = read_to_string("/proc/net/netstat").ok()? + &read_to_string("/proc/net/snmp").ok()?;
    netstat(points, &tables, &read_if_present("/proc/net/snmp6"));
    Some(())
}

/// Adds the protocol counters. `tables` has a line of names and a line of values for each protocol. `ipv6` has lines
/// such as `Ip6InOctets 7`.
fn netstat(points: &mut Points, tables: &str, ipv6: &str) {
    let mut add = |protocol: &str, field: &str, value: &str| {
        if let (true, Ok(value)) = (is_wanted_netstat(protocol, field), value.trim().parse()) {
            points.plain(format!("node_netstat_{protocol}_{field}"), value);
        }
    };
    let lines: Vec<_> = tables.lines().filter_map(|line| line.split_once(':')).collect();
    for [(protocol, fields), (_, values)] in lines.as_chunks().0 {
        for (field, value) in fields
            .split_ascii_whitespace()
            .zip(values.split_ascii_whitespace())
        {
            add(protocol, field, value);
        }
    }
    for (name, value) in ipv6
        .lines()
        .filter_map(|line| line.split_once(char::is_whitespace))
    {
        if let Some(six) = name.find('6') {
            add(&name[..=six], &name[six + 1..], value);
        }
    }
}

fn is_wanted_netstat(protocol: &str, field: &str) -> bool {
    let names_field = |name: &&str| {
        name.strip_suffix('*')
            .map_or(*name == field, |start| field.starts_with(start))
    };
    matches!(field, "InErrors" | "InErrs")
        || NETSTAT_FIELDS
            .iter()
            .any(|(protocols, fields)| protocols.contains(&protocol) && fields.iter().any(names_field))
}

pub(super) fn read_softnet(points: &mut Points) -> Option<()> {
    softnet(points, &read_to_string("/proc/net/softnet_stat").ok()?);
    Some(())
}

fn softnet(points: &mut Points, text: &str) {
    for (number, line) in (0..).zip(text.lines()) {
        let columns = line.split_ascii_whitespace();
        let columns: Vec<u32> = columns
            .map_while(|hex| u32::from_str_radix(hex, 16).ok())
            .collect();
        let cpu = columns.get(SOFTNET_CPU_COLUMN).unwrap_or(&number);
        for (column, metric) in SOFTNET_COLUMNS {
            if let Some(value) = columns.get(column) {
                points.add(metric, vec![("cpu", cpu.to_string())], f64::from(*value));
            }
        }
    }
}

/// Reads the state of each network device. A device that is down has no carrier and no speed.
pub(super) fn read_devices(points: &mut Points) -> Option<()> {
    for device in std::fs::read_dir("/sys/class/net").ok()?.flatten() {
        let read = |file: &str| read_to_string(device.path().join(file)).ok();
        let number = |file: &str| read(file)?.trim().parse::<f64>().ok();
        let values = [
            (
                "node_network_up",
                read("operstate").map(|state| f64::from(state.trim() == "up")),
            ),
            ("node_network_carrier", number("carrier")),
            ("node_network_mtu_bytes", number("mtu")),
            (
                "node_network_speed_bytes",
                number("speed").map(|megabits| megabits * 1e6 / 8.0),
            ),
        ];
        for (metric, value) in values {
            if let Some(value) = value {
                let name = device.file_name().to_string_lossy().into_owned();
                points.add(metric, vec![("device", name)], value);
            }
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(read: impl FnOnce(&mut Points)) -> Vec<String> {
        let mut points = Points::default();
        read(&mut points);
        let line = |(name, value): (&crate::points::SeriesName, f64)| {
            let labels: String = name.labels.iter().map(|(_, value)| format!(" {value}")).collect();
            format!("{}{labels} = {value}", name.metric)
        };
        points.iter().map(line).collect()
    }

    #[test]
    fn the_memory_of_sockets_is_also_given_in_bytes() {
        assert_eq!(
            lines(|points| sockstat(points, "sockets: used 30\nUDP: inuse x mem 2 odd\n", 4096.0)),
            [
                "node_sockstat_UDP_mem = 2",
                "node_sockstat_UDP_mem_bytes = 8192",
                "node_sockstat_sockets_used = 30"
            ]
        );
    }

    #[test]
    fn only_the_default_counters_of_protocols_are_kept() {
        let tables = "TcpExt: ListenDrops TW\nTcpExt: 3 4\nTcp: MaxConn InErrs\nTcp: -1 5\n";
        assert_eq!(
            lines(|points| netstat(points, tables, "Ip6InOctets   \t7\nIp6InReceives \t8\n")),
            [
                "node_netstat_Ip6_InOctets = 7",
                "node_netstat_TcpExt_ListenDrops = 3",
                "node_netstat_Tcp_InErrs = 5"
            ]
        );
    }

    #[test]
    fn a_line_of_softnet_names_its_cpu_in_newer_kernels() {
        let found = lines(|points| softnet(points, "ff 0 1\n10 0 0 0 0 0 0 0 0 2 0 0 3\n"));
        for line in [
            "processed_total 0 = 255",
            "processed_total 3 = 16",
            "received_rps_total 3 = 2",
        ] {
            assert!(found.contains(&format!("node_softnet_{line}")), "{found:?}");
        }
    }
}
