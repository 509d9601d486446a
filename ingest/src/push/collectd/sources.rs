//! The names of the values that each of collectd's types has. A `PUTVAL` line doesn't include these names.

/// Returns a metric name suffix for each value of a type. The table covers the types that collectd 5.12 comes with.
/// Most types have a single value, which is a gauge.
#[rustfmt::skip]
pub(super) fn endings(type_name: &str) -> &'static [&'static str] {
    match type_name {
        "apache_bytes" | "apache_requests" | "ath_stat" | "cache_eviction" | "cache_operation"
        | "cache_result" | "ceph_rate" | "commands" | "connections" | "contextswitch" | "cookies" | "counter"
        | "cpu" | "derive" | "disk_ops_complex" | "dns_answer" | "dns_notify" | "dns_opcode" | "dns_qtype"
        | "dns_query" | "dns_question" | "dns_rcode" | "dns_reject" | "dns_request" | "dns_resolver"
        | "dns_response" | "dns_transfer" | "dns_update" | "dns_zops" | "dpdk_telemetry" | "drbd_resource"
        | "errors" | "evicted_keys" | "expired_keys" | "filter_result" | "fork_rate" | "fscache_stat"
        | "hash_collisions" | "http_request_methods" | "http_requests" | "http_response_codes" | "ib_errors"
        | "ib_link_error_recovery" | "ib_xmit_wait" | "if_collisions" | "if_multicast" | "if_rx_dropped"
        | "if_rx_errors" | "if_rx_nohandler" | "if_rx_octets" | "if_rx_packets" | "if_tx_dropped"
        | "if_tx_errors" | "if_tx_octets" | "if_tx_packets" | "invocations" | "ipt_bytes" | "ipt_packets"
        | "irq" | "job_stats" | "memcached_command" | "memcached_ops" | "memory_bandwidth"
        | "memory_throttle_count" | "mutex_operations" | "mysql_bpool_counters" | "mysql_commands"
        | "mysql_handler" | "mysql_innodb_data" | "mysql_innodb_dblwr" | "mysql_innodb_log"
        | "mysql_innodb_pages" | "mysql_innodb_row_lock" | "mysql_innodb_rows" | "mysql_locks"
        | "mysql_log_position" | "mysql_select" | "mysql_slow_queries" | "mysql_sort"
        | "mysql_sort_merge_passes" | "mysql_sort_rows" | "nfs_procedure" | "nginx_requests" | "node_stat"
        | "operations" | "packets" | "perf" | "pf_counters" | "pf_limits" | "pf_source" | "pf_state"
        | "pg_blks" | "pg_n_tup_c" | "pg_scan" | "pg_xact" | "protocol_counter" | "redis_command_cputime"
        | "slurm_backfilled_jobs" | "slurm_cycle_depth" | "slurm_cycle_duration" | "slurm_cycles"
        | "slurm_job_stats" | "slurm_queue_length" | "swap_io" | "total_bytes" | "total_connections"
        | "total_events" | "total_objects" | "total_operations" | "total_requests" | "total_sessions"
        | "total_threads" | "total_time_in_ms" | "total_values" | "transitions" | "virt_cpu_total"
        | "virt_vcpu" | "vmpage_action" => &["total"],
        "ib_octets" | "ib_packets" | "if_dropped" | "if_errors" | "if_octets" | "if_packets" | "io_octets"
        | "io_packets" | "memcached_octets" | "mysql_octets" | "node_octets" | "serial_octets"
        => &["rx_total", "tx_total"],
        "arc_l2_bytes" | "disk_merged" | "disk_octets" | "disk_ops" | "disk_time" | "io_ops"
        | "ps_disk_octets" | "ps_disk_ops" => &["read_total", "write_total"],
        "vf_bytes" | "vf_dropped" | "vf_packets" => &["vf_rx_total", "vf_tx_total"],
        "ps_pagefaults" | "vmpage_faults" => &["minflt_total", "majflt_total"],
        "vf_broadcast" | "vf_multicast" => &["vf_value_total"],
        "compression" => &["uncompressed_total", "compressed_total"],
        "df" => &["used", "free"],
        "disk_io_time" => &["io_time_total", "weighted_io_time_total"],
        "disk_latency" => &["read", "write"],
        "dns_octets" => &["queries_total", "responses_total"],
        "domain_state" => &["state", "reason"],
        "duration" => &["seconds"],
        "load" => &["shortterm", "midterm", "longterm"],
        "ps_count" => &["processes", "threads"],
        "ps_cputime" => &["user_total", "syst_total"],
        "smart_attribute" => &["current", "worst", "threshold", "pretty"],
        "vf_link_info" => &["vf_value"],
        "vmpage_io" => &["in_total", "out_total"],
        "voltage_threshold" => &["", "threshold"],
        "arc_counts"
        => &["demand_data_total", "demand_metadata_total", "prefetch_data_total", "prefetch_metadata_total"],
        "arc_size" => &["current", "target", "minlimit", "maxlimit"],
        "mysql_qcache"
        => &["hits_total", "inserts_total", "not_cached_total", "lowmem_prunes_total", "queries_in_cache"],
        "mysql_threads" => &["running", "connected", "cached", "created_total"],
        _ => &[""],
    }
}
