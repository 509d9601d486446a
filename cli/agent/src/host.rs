//! Collects the host's metrics, with the names, labels and filters of node_exporter.

use std::fs::read_to_string;
use std::path::Path;

use procfs::net::DeviceStatus;
use procfs::{Current, DiskStat, FromRead as _, MountEntry};
use rustix::system::uname;

use super::points::Points;
use super::{host_clock, host_network, proc_text};

const SECTOR_BYTES: f64 = 512.0;
const MS_PER_SECOND: f64 = 1_000.0;

/// File systems that hold no data of their own.
const PSEUDO_FILE_SYSTEMS: [&str; 27] = [
    "autofs",
    "binfmt_misc",
    "bpf",
    "cgroup",
    "cgroup2",
    "configfs",
    "debugfs",
    "devpts",
    "devtmpfs",
    "efivarfs",
    "erofs",
    "fusectl",
    "hugetlbfs",
    "iso9660",
    "mqueue",
    "nsfs",
    "overlay",
    "proc",
    "procfs",
    "pstore",
    "ramfs",
    "rpc_pipefs",
    "securityfs",
    "selinuxfs",
    "squashfs",
    "sysfs",
    "tracefs",
];

/// Mount points that node_exporter leaves out by default, along with everything below them. Debian's package also
/// leaves out `/mnt` and `/media`, but many machines have their data there.
const SYSTEM_MOUNTS: [&str; 3] = ["/dev", "/proc", "/sys"];
/// Directories with one mount for each container or service.
const TRANSIENT_MOUNTS: [&str; 3] = [
    "/run/credentials/",
    "/var/lib/docker/",
    "/var/lib/containers/storage/",
];
/// Substrings of the paths of the mounts that Kubernetes creates for each pod. These mounts are left out if the agent
/// runs in a container and reads the host's mounts.
const POD_MOUNTS: [&str; 4] = [
    "/kubelet/pods/",
    "/kubelet/plugins/",
    "/run/containerd/",
    "/run/k3s/containerd/",
];

/// The equivalent of a node_exporter collector. It returns `None` if its source can't be read.
type Source = fn(&mut Points) -> Option<()>;

/// All sources except the file systems, which are read separately because reading them can block.
const SOURCES: [(&str, Source); 14] = [
    ("stat", read_stat),
    ("meminfo", read_meminfo),
    ("loadavg", read_load),
    ("diskstats", read_disks),
    ("netdev", read_network),
    ("filefd", read_file_handles),
    ("vmstat", read_vmstat),
    ("uname", read_uname),
    ("pressure", read_pressure),
    ("netclass", host_network::read_devices),
    ("netstat", host_network::read_netstat),
    ("sockstat", host_network::read_sockstat),
    ("softnet", host_network::read_softnet),
    ("timex", host_clock::read_timex),
];

/// Reads everything but the file systems. A source that can't be read is left out, and its
/// `node_scrape_collector_success` is 0.
pub(super) fn gather(now_ms: i64) -> Points {
    let mut points = Points::default();
    for (name, source) in SOURCES {
        let readable = source(&mut points).is_some();
        success(&mut points, name, readable);
    }
    points.plain("node_time_seconds", now_ms as f64 / MS_PER_SECOND);
    success(&mut points, "time", true);
    points
}

/// Reads the metrics of the file systems. Blocks for as long as a network file system doesn't respond. `root` is where
/// the host's root directory is mounted, if the agent runs in a container.
pub(super) fn gather_file_systems(root: Option<&Path>) -> Points {
    let mut points = Points::default();
    let readable = read_file_systems(&mut points, root).is_some();
    success(&mut points, "filesystem", readable);
    points
}

fn success(points: &mut Points, collector: &str, readable: bool) {
    let labels = vec![("collector", collector.to_owned())];
    points.add(
        "node_scrape_collector_success",
        labels,
        f64::from(u8::from(readable)),
    );
}

fn read_stat(points: &mut Points) -> Option<()> {
    let stat = proc_text::stat(&read_to_string("/proc/stat").ok()?);
    let columns = [
        ("node_cpu_seconds_total", stat.cpu_seconds),
        ("node_cpu_guest_seconds_total", stat.guest_seconds),
    ];
    for (metric, seconds) in columns {
        for (cpu, mode, value) in seconds {
            points.add(metric, vec![("cpu", cpu), ("mode", mode.to_owned())], value);
        }
    }
    for (metric, value) in stat.totals {
        points.plain(metric, value);
    }
    Some(())
}

fn read_meminfo(points: &mut Points) -> Option<()> {
    for (metric, value) in proc_text::meminfo(&read_to_string("/proc/meminfo").ok()?) {
        points.plain(metric, value);
    }
    Some(())
}

fn read_load(points: &mut Points) -> Option<()> {
    let load = procfs::LoadAverage::current().ok()?;
    for (metric, value) in [
        ("node_load1", load.one),
        ("node_load5", load.five),
        ("node_load15", load.fifteen),
    ] {
        // Converting through text gives the shortest decimal of the `f32`, which is the number that the kernel printed.
        points.plain(metric, value.to_string().parse().unwrap_or(f64::from(value)));
    }
    Some(())
}

fn read_file_handles(points: &mut Points) -> Option<()> {
    let (allocated, maximum) = proc_text::file_nr(&read_to_string("/proc/sys/fs/file-nr").ok()?)?;
    points.plain("node_filefd_allocated", allocated);
    points.plain("node_filefd_maximum", maximum);
    Some(())
}

/// Reads the time during which some tasks, or all of them, have waited for a resource.
fn read_pressure(points: &mut Points) -> Option<()> {
    let seconds = |record: procfs::PressureRecord| record.total as f64 / 1e6;
    let cpu = procfs::CpuPressure::current().ok()?;
    let io = procfs::IoPressure::current().ok()?;
    let memory = procfs::MemoryPressure::current().ok()?;
    for (name, record) in [
        ("cpu_waiting", cpu.some),
        ("io_waiting", io.some),
        ("io_stalled", io.full),
        ("memory_waiting", memory.some),
        ("memory_stalled", memory.full),
    ] {
        points.plain(format!("node_pressure_{name}_seconds_total"), seconds(record));
    }
    Some(())
}

fn read_vmstat(points: &mut Points) -> Option<()> {
    for (key, value) in procfs::vmstat().ok()? {
        if is_wanted_vmstat(&key) {
            points.plain(format!("node_vmstat_{key}"), value as f64);
        }
    }
    Some(())
}

/// Whether `key` matches node_exporter's default filter, `^(oom_kill|pgpg|pswp|pg.*fault).*`.
fn is_wanted_vmstat(key: &str) -> bool {
    let faults = key.strip_prefix("pg").is_some_and(|rest| rest.contains("fault"));
    faults
        || ["oom_kill", "pgpg", "pswp"]
            .iter()
            .any(|prefix| key.starts_with(prefix))
}

fn read_uname(points: &mut Points) -> Option<()> {
    let names = uname();
    let text = |part: &std::ffi::CStr| part.to_string_lossy().into_owned();
    let labels = vec![
        ("sysname", text(names.sysname())),
        ("release", text(names.release())),
        ("version", text(names.version())),
        ("machine", text(names.machine())),
        ("nodename", text(names.nodename())),
        ("domainname", text(names.domainname())),
    ];
    points.add("node_uname_info", labels, 1.0);
    Some(())
}

fn read_disks(points: &mut Points) -> Option<()> {
    for disk in procfs::diskstats()
        .ok()?
        .iter()
        .filter(|disk| is_whole_disk(&disk.name))
    {
        for (metric, value) in disk_metrics(disk) {
            if let Some(value) = value {
                points.add(
                    format!("node_disk_{metric}"),
                    vec![("device", disk.name.clone())],
                    value,
                );
            }
        }
    }
    Some(())
}

fn disk_metrics(disk: &DiskStat) -> [(&'static str, Option<f64>); 17] {
    let count = |value: u64| Some(value as f64);
    let seconds = |ms: u64| Some(ms as f64 / MS_PER_SECOND);
    [
        ("reads_completed_total", count(disk.reads)),
        ("reads_merged_total", count(disk.merged)),
        ("read_bytes_total", Some(disk.sectors_read as f64 * SECTOR_BYTES)),
        ("read_time_seconds_total", seconds(disk.time_reading)),
        ("writes_completed_total", count(disk.writes)),
        ("writes_merged_total", count(disk.writes_merged)),
        (
            "written_bytes_total",
            Some(disk.sectors_written as f64 * SECTOR_BYTES),
        ),
        ("write_time_seconds_total", seconds(disk.time_writing)),
        ("io_now", count(disk.in_progress)),
        ("io_time_seconds_total", seconds(disk.time_in_progress)),
        (
            "io_time_weighted_seconds_total",
            seconds(disk.weighted_time_in_progress),
        ),
        ("discards_completed_total", disk.discards.and_then(count)),
        ("discards_merged_total", disk.discards_merged.and_then(count)),
        ("discarded_sectors_total", disk.sectors_discarded.and_then(count)),
        (
            "discard_time_seconds_total",
            disk.time_discarding.and_then(seconds),
        ),
        ("flush_requests_total", disk.flushes.and_then(count)),
        (
            "flush_requests_time_seconds_total",
            disk.time_flushing.and_then(seconds),
        ),
    ]
}

/// Whether `device` is neither a partition nor a memory disk. This is the negation of node_exporter's filter
/// `^(z?ram|loop|fd|(h|s|v|xv)d[a-z]|nvme\d+n\d+p)\d+$`.
fn is_whole_disk(device: &str) -> bool {
    let stem = device.trim_end_matches(|c: char| c.is_ascii_digit());
    if stem.len() == device.len() {
        return true;
    }
    let is_letter_disk = ["hd", "sd", "vd", "xvd"].iter().any(|kind| {
        stem.strip_prefix(kind)
            .is_some_and(|rest| rest.len() == 1 && rest.bytes().all(|b| b.is_ascii_lowercase()))
    });
    let is_nvme_partition = stem
        .strip_prefix("nvme")
        .and_then(|rest| rest.strip_suffix('p'))
        .is_some();
    !(matches!(stem, "ram" | "zram" | "loop" | "fd") || is_letter_disk || is_nvme_partition)
}

fn read_network(points: &mut Points) -> Option<()> {
    for device in procfs::net::dev_status().ok()?.values() {
        for (metric, value) in network_metrics(device) {
            let labels = vec![("device", device.name.clone())];
            points.add(format!("node_network_{metric}_total"), labels, value as f64);
        }
    }
    Some(())
}

fn network_metrics(device: &DeviceStatus) -> [(&'static str, u64); 16] {
    [
        ("receive_bytes", device.recv_bytes),
        ("receive_packets", device.recv_packets),
        ("receive_errs", device.recv_errs),
        ("receive_drop", device.recv_drop),
        ("receive_fifo", device.recv_fifo),
        ("receive_frame", device.recv_frame),
        ("receive_compressed", device.recv_compressed),
        ("receive_multicast", device.recv_multicast),
        ("transmit_bytes", device.sent_bytes),
        ("transmit_packets", device.sent_packets),
        ("transmit_errs", device.sent_errs),
        ("transmit_drop", device.sent_drop),
        ("transmit_fifo", device.sent_fifo),
        ("transmit_colls", device.sent_colls),
        ("transmit_carrier", device.sent_carrier),
        ("transmit_compressed", device.sent_compressed),
    ]
}

fn read_file_systems(points: &mut Points, root: Option<&Path>) -> Option<()> {
    let mounts = match root {
        Some(root) => Vec::<MountEntry>::from_file(root.join("proc/1/mounts")),
        None => procfs::mounts(),
    };
    for mount in mounts.ok()? {
        let mount_point = with_spaces(&mount.fs_file);
        let is_of_pod = root.is_some() && POD_MOUNTS.iter().any(|part| mount_point.contains(part));
        if is_of_pod || !holds_data(&mount.fs_vfstype, &mount_point) {
            continue;
        }
        let read_only = mount.fs_mntops.contains_key("ro");
        let stat = rustix::fs::statvfs(
            root.unwrap_or(Path::new("/"))
                .join(mount_point.trim_start_matches('/')),
        );
        let labels = vec![
            ("device", with_spaces(&mount.fs_spec)),
            ("fstype", mount.fs_vfstype),
            ("mountpoint", mount_point),
        ];
        let mut add =
            |metric: &str, value: f64| points.add(format!("node_filesystem_{metric}"), labels.clone(), value);
        add("device_error", f64::from(u8::from(stat.is_err())));
        add("readonly", f64::from(u8::from(read_only)));
        if let Ok(stat) = stat {
            let block_bytes = stat.f_frsize as f64;
            add("size_bytes", stat.f_blocks as f64 * block_bytes);
            add("free_bytes", stat.f_bfree as f64 * block_bytes);
            add("avail_bytes", stat.f_bavail as f64 * block_bytes);
            add("files", stat.f_files as f64);
            add("files_free", stat.f_ffree as f64);
        }
    }
    Some(())
}

fn holds_data(file_system: &str, mount_point: &str) -> bool {
    let below = |parent: &&str| {
        mount_point
            .strip_prefix(*parent)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    !PSEUDO_FILE_SYSTEMS.contains(&file_system)
        && !SYSTEM_MOUNTS.iter().any(below)
        && !TRANSIENT_MOUNTS
            .iter()
            .any(|parent| mount_point.starts_with(parent))
}

/// Restores the spaces in a name. The kernel writes a space in `/proc/mounts` as `\040`, and `procfs` doesn't unescape
/// it.
fn with_spaces(name: &str) -> String {
    name.replace(r"\040", " ")
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::io::{BufRead as _, BufReader, Read as _};
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn partitions_and_memory_disks_are_left_out() {
        for whole in ["sda", "vda", "nvme0n1", "dm-0", "md127", "sr0", "mmcblk0"] {
            assert!(is_whole_disk(whole), "{whole}");
        }
        for part in ["sda1", "xvdb12", "nvme0n1p2", "ram0", "zram0", "loop7", "fd0"] {
            assert!(!is_whole_disk(part), "{part}");
        }
    }

    #[test]
    fn pseudo_file_systems_and_system_mounts_are_left_out() {
        for (file_system, mount) in [
            ("ext4", "/"),
            ("xfs", "/devices"),
            ("xfs", "/mnt/data"),
            ("vfat", "/media/me/My Disk"),
            ("tmpfs", "/run"),
            ("ext4", "/var/lib/docker"),
        ] {
            assert!(holds_data(file_system, mount), "{file_system} at {mount}");
        }
        for (file_system, mount) in [
            ("proc", "/x"),
            ("tmpfs", "/dev/shm"),
            ("ramfs", "/x"),
            ("tmpfs", "/run/credentials/systemd-journald.service"),
            ("ext4", "/var/lib/docker/a"),
        ] {
            assert!(!holds_data(file_system, mount), "{file_system} at {mount}");
        }
    }

    #[test]
    fn a_container_reports_the_mounts_of_its_host_without_those_of_pods() {
        let root = tempfile::tempdir().unwrap();
        for directory in ["proc/1", "only/on/host"] {
            std::fs::create_dir_all(root.path().join(directory)).unwrap();
        }
        let mounts =
            "/dev/a /only/on/host ext4 rw 0 0\ntmpfs /var/lib/kubelet/pods/1/volumes/a tmpfs rw 0 0\n";
        std::fs::write(root.path().join("proc/1/mounts"), mounts).unwrap();
        let points = gather_file_systems(Some(root.path()));
        let errors = points
            .iter()
            .filter(|(name, _)| name.metric == "node_filesystem_device_error");
        let errors = Vec::from_iter(errors.map(|(name, value)| (name.labels[2].1.as_str(), value)));
        assert_eq!(errors, [("/only/on/host", 0.0)]);
    }

    #[test]
    fn a_mount_point_has_its_spaces() {
        assert_eq!(with_spaces(r"/media/me/My\040Disk"), "/media/me/My Disk");
    }

    /// The sets of label names that each metric occurs with, keyed by the metric's name.
    type Shapes = BTreeMap<String, BTreeSet<Vec<String>>>;

    fn own_shapes() -> Shapes {
        let mut points = gather(1_700_000_000_000);
        points.extend(gather_file_systems(None));
        let mut shapes = Shapes::new();
        for (name, _) in points.iter() {
            let mut labels: Vec<String> = name.labels.iter().map(|(label, _)| (*label).to_owned()).collect();
            labels.sort();
            shapes.entry(name.metric.clone()).or_default().insert(labels);
        }
        shapes
    }

    #[test]
    fn every_required_metric_is_there() {
        let shapes = own_shapes();
        for metric in [
            "node_cpu_seconds_total",
            "node_memory_MemTotal_bytes",
            "node_memory_MemAvailable_bytes",
            "node_memory_Buffers_bytes",
            "node_memory_Cached_bytes",
            "node_memory_SwapTotal_bytes",
            "node_network_receive_bytes_total",
            "node_network_transmit_drop_total",
            "node_load1",
            "node_load15",
            "node_boot_time_seconds",
            "node_time_seconds",
            "node_uname_info",
            "node_context_switches_total",
            "node_intr_total",
            "node_forks_total",
            "node_procs_running",
            "node_procs_blocked",
            "node_filefd_maximum",
            "node_vmstat_pgfault",
            "node_sockstat_TCP_inuse",
            "node_netstat_Tcp_RetransSegs",
            "node_softnet_processed_total",
            "node_timex_sync_status",
        ] {
            assert!(shapes.contains_key(metric), "{metric} is missing");
        }
    }

    /// Starts a real node_exporter on a free port and reads its metrics. Returns `None` if it isn't installed.
    fn exporter_metrics() -> Option<String> {
        let address = {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            listener.local_addr().unwrap().to_string()
        };
        let mut child = Command::new("prometheus-node-exporter")
            .arg(format!("--web.listen-address={address}"))
            .stderr(Stdio::piped())
            .spawn()
            .ok()?;
        let mut log = BufReader::new(child.stderr.take().unwrap());
        let mut line = String::new();
        while log.read_line(&mut line).unwrap() > 0 && !line.contains("TLS is disabled") {
            line.clear();
        }
        let mut text = String::new();
        // Retry, because the log line is printed just before the port is bound.
        for _ in 0..1_000 {
            if let Ok(mut response) = ureq::get(format!("http://{address}/metrics")).call() {
                response.body_mut().as_reader().read_to_string(&mut text).unwrap();
                break;
            }
            std::thread::yield_now();
        }
        child.kill().unwrap();
        child.wait().unwrap();
        Some(text)
    }

    fn exporter_shapes(text: &str) -> Shapes {
        let mut shapes = Shapes::new();
        for sample in quorate_ingest::parse_text(text, 0).unwrap() {
            let mut metric = String::new();
            let mut labels = Vec::new();
            for (name, value) in sample.label_pairs() {
                match name {
                    "__name__" => metric = value.to_owned(),
                    name => labels.push(name.to_owned()),
                }
            }
            labels.sort();
            shapes.entry(metric).or_default().insert(labels);
        }
        shapes
    }

    #[test]
    fn names_and_labels_are_those_of_the_real_exporter() {
        let Some(text) = exporter_metrics() else {
            eprintln!("prometheus-node-exporter isn't installed: nothing to compare with");
            return;
        };
        let own = own_shapes();
        let real = exporter_shapes(&text);
        assert!(
            real.contains_key("node_cpu_seconds_total"),
            "no metrics came: {text}"
        );
        // Debian 12's node_exporter is too old to have these metrics.
        let newer = [
            "_TCPOFOQueue",
            "_TCPRcvQDrop",
            "_received_rps_total",
            "_flow_limit_count_total",
        ];
        for (metric, labels) in own
            .iter()
            .filter(|(metric, _)| !newer.iter().any(|end| metric.ends_with(end)))
        {
            assert_eq!(
                real.get(metric),
                Some(labels),
                "{metric} is not as node_exporter has it"
            );
        }
        // The agent must export all of node_exporter's metrics in the families that it covers, except those that need
        // netlink or udev.
        let families = [
            "node_cpu_",
            "node_memory_",
            "node_disk_",
            "node_filesystem_",
            "node_load",
            "node_vmstat_",
            "node_filefd_",
            "node_network_receive_",
            "node_network_transmit_",
            "node_procs_",
            "node_netstat_",
            "node_sockstat_",
            "node_softnet_",
            "node_timex_",
        ];
        let elsewhere = [
            "node_disk_info",
            "node_network_receive_nohandler_total",
            "node_network_transmit_queue_length",
        ];
        for metric in real
            .keys()
            .filter(|name| families.iter().any(|family| name.starts_with(family)))
        {
            assert!(
                own.contains_key(metric) || elsewhere.contains(&metric.as_str()),
                "{metric} is missing"
            );
        }
    }
}
