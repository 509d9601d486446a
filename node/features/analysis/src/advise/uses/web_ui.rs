//! The metrics that the views of the web UI query by themselves, without a user naming them.

/// Each view of the web UI, with regular expressions for the names of the metrics that it reads. A test compares them
/// with `ui/src`.
pub(super) const READERS: [(&str, &[&str]); 6] = [
    (
        "the built-in dashboard Hosts",
        &[
            "node_(cpu_seconds_total|load1|boot_time_seconds|uname_info)",
            "node_memory_Mem(Available|Total)_bytes",
            "node_filesystem_(avail|free|size)_bytes",
            "node_disk_(io_time_seconds|written_bytes)_total",
            "node_network_(receive|transmit)_bytes_total",
        ],
    ),
    (
        "the built-in dashboard Windows",
        &["windows_(cpu_time_total|logical_disk_(free|size)_bytes|net_bytes_total)"],
    ),
    (
        "the built-in dashboard Containers",
        &[
            "container_cpu_(usage|cfs_throttled)_seconds_total",
            "container_(memory_working_set_bytes|network_receive_bytes_total)",
        ],
    ),
    (
        "the built-in dashboard Processes",
        &["process_(cpu_seconds_total|resident_memory_bytes|(open|max)_fds|start_time_seconds)"],
    ),
    // Grafana's service graph and Jaeger's dependency view read these metrics too, whether Quorate or another program
    // computes them.
    ("the service map", &["traces_(spanmetrics|service_graph)_.*"]),
    ("the web UI", &["quorate_.*", "target_info"]),
];
