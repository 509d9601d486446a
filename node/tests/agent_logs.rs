//! `quorate agent` follows files that are written and rotated while it is killed again and again.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use quorate_test_support::process::{Process, status_bytes};
use quorate_test_support::wait;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::logs::ALL;
use crate::support::nodes::Nodes;
use crate::support::{
    TIMEOUT, free_address, instant_value, is_missing, not_run, quorate, quorate_with_files, say, wait_until,
};

const MAX_MEMORY_KIB: u64 = 100 << 10;
/// Half of the files are found by their own names, and half by a glob that also matches the rotated names.
const FOLDERS: [(&str, &str); 2] = [("plain", "*.log"), ("all", "*")];

/// Programs that write and rotate their logs.
struct Writers {
    /// Each file, and how often it was rotated.
    files: Vec<(PathBuf, usize)>,
    /// How often each id was written.
    written: BTreeMap<u64, usize>,
    rng: StdRng,
}

impl Writers {
    fn write(&mut self, path: &Path) {
        let mut text = String::new();
        for _ in 0..self.rng.random_range(1..8) {
            // Some lines are written twice with the same time, and some lines are stack traces.
            let id = self.written.len() as u64;
            let kind = self.rng.random_range(0..8);
            let time = jiff::Timestamp::now().strftime("%FT%TZ");
            let frames = if kind == 0 {
                "\n\tat shop.Cart.add(Cart.java:7)"
            } else {
                ""
            };
            let times = if kind == 1 { 2 } else { 1 };
            text += &format!("{time} INFO an order was placed id={id};{frames}\n").repeat(times);
            self.written.insert(id, times);
        }
        let file = File::options().create(true).append(true).open(path);
        file.unwrap().write_all(text.as_bytes()).unwrap();
    }

    /// Writes to some of the files, and rotates a file after one write in five.
    fn step(&mut self) {
        for _ in 0..8 + self.files.len() / 50 {
            let number = self.rng.random_range(0..self.files.len());
            let (path, rotations) = self.files[number].clone();
            let rotated = |generation: usize| path.with_extension(format!("log.{generation}"));
            self.write(&path);
            if !self.rng.random_ratio(1, 5) {
                continue;
            }
            self.files[number].1 += 1;
            for old in (1..=rotations).rev() {
                fs::rename(rotated(old), rotated(old + 1)).unwrap();
            }
            if self.rng.random() {
                fs::rename(&path, rotated(1)).unwrap();
                File::create(&path).unwrap();
                self.write(&rotated(1));
            } else {
                let size = fs::copy(&path, rotated(1)).unwrap();
                File::create(&path).unwrap();
                while fs::metadata(&path).unwrap().len() <= size.min(2_048) {
                    self.write(&path);
                }
            }
        }
    }
}

fn requests(buffer: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(buffer).unwrap().map(|entry| entry.unwrap().path());
    let mut requests =
        Vec::from_iter(paths.filter(|path| path.extension().is_some_and(|end| end == "request")));
    requests.sort();
    requests
}

fn peak_memory_kib(pid: u32) -> u64 {
    status_bytes(pid, "VmHWM").unwrap() / 1_024
}

/// How often each id is stored.
fn stored(nodes: &Nodes) -> BTreeMap<u64, usize> {
    let mut stored = BTreeMap::new();
    for line in nodes.run(&format!("logs export {ALL}")).lines() {
        let id = line
            .split_once("Z INFO an order was placed id=")
            .and_then(|(_, rest)| rest.split_once(';'));
        let (id, _) = id.unwrap_or_else(|| panic!("no such line was written: {line}"));
        *stored.entry(id.parse().unwrap()).or_default() += 1;
    }
    stored
}

fn each_line_counts_once(files: usize, kills: u32) {
    let seed =
        std::env::var("QUORATE_TEST_SEED").map_or_else(|_| rand::random(), |seed| seed.parse().unwrap());
    say(format_args!("QUORATE_TEST_SEED={seed}"));
    let nodes = Nodes::bootstrap(1);
    let dir = tempfile::tempdir().unwrap();
    let nobody = free_address();
    let buffer = dir.path().join("buffer/logs");
    let log = dir.path().join("agent.log");
    for (folder, _) in FOLDERS {
        fs::create_dir(dir.path().join(folder)).unwrap();
    }
    let path = |number: usize| {
        dir.path()
            .join(format!("{}/app{number}.log", FOLDERS[number % 2].0))
    };
    let mut writers = Writers {
        files: (0..files).map(|number| (path(number), 0)).collect(),
        written: BTreeMap::new(),
        rng: StdRng::seed_from_u64(seed),
    };
    let start = |address: &str| {
        // With this limit of open files, the agent can't keep all files open.
        let mut command = quorate_with_files(1_024);
        command.args([
            "agent",
            "--no-host",
            "--interval=1s",
            &format!("--url=http://{address}"),
        ]);
        command.arg("--buffer-dir").arg(dir.path().join("buffer"));
        for (folder, glob) in FOLDERS {
            command.arg("--logs").arg(dir.path().join(folder).join(glob));
        }
        Process::spawn("the agent", command, &log).unwrap()
    };
    let assert_no_loss_is_reported = || {
        let said = fs::read_to_string(&log).unwrap();
        assert!(!said.contains("lost") && !said.contains("can't read"), "{said}");
    };
    let mut agent = start(nodes.http(1));
    let mut peak_kib = 0;
    let mut sent_before = Vec::new();
    wait_until("the first scan", || buffer.join("places").exists());
    for kill in 1..=kills {
        let is_cut_off = kill % 5 == 2;
        let lifetime = Duration::from_millis(writers.rng.random_range(100..3_000));
        let began = Instant::now();
        while began.elapsed() < lifetime || is_cut_off && requests(&buffer).len() < 2 {
            agent.check_running().unwrap();
            writers.step();
            std::thread::sleep(Duration::from_millis(200));
        }
        peak_kib = peak_kib.max(peak_memory_kib(agent.pid()));
        agent.kill().unwrap();
        assert_no_loss_is_reported();
        if is_cut_off {
            // Save the buffered requests, to put them back later. The newest request is skipped, because its file
            // positions may not be stored yet.
            let committed = requests(&buffer).into_iter().rev().skip(1).take(4);
            sent_before = committed.map(|path| (fs::read(&path).unwrap(), path)).collect();
        } else if kill % 5 == 0 {
            // Put the sent requests back, as if their removal was lost in a power cut and the machine stayed off for a
            // day.
            for (content, path) in sent_before.drain(..) {
                fs::write(&path, content).unwrap();
                let yesterday = SystemTime::now() - Duration::from_secs(86_400);
                File::open(path).unwrap().set_modified(yesterday).unwrap();
            }
        }
        writers.step();
        agent = start(if kill % 5 == 1 && kill < kills {
            &nobody
        } else {
            nodes.http(1)
        });
    }
    let what = "every line, once";
    let all_once = wait::until_every(Duration::from_secs(1), what, TIMEOUT, || {
        anyhow::ensure!(requests(&buffer).is_empty(), "requests are waiting");
        let stored = stored(&nodes);
        let repeated = stored
            .iter()
            .find(|(id, times)| writers.written.get(id) < Some(times));
        assert_eq!(repeated, None, "a line is stored too often");
        let missing = writers
            .written
            .iter()
            .filter(|(id, times)| stored.get(id) != Some(times));
        anyhow::ensure!(stored == writers.written, "{} ids are missing", missing.count());
        Ok(())
    });
    all_once.unwrap();
    wait_until("the agent's metrics", || {
        instant_value(
            nodes.http(1),
            "quorate_agent_log_files > 0 and quorate_agent_log_losses_total == 0",
        )
        .is_some()
    });
    peak_kib = peak_kib.max(peak_memory_kib(agent.pid()));
    agent.terminate(TIMEOUT).unwrap();
    assert_no_loss_is_reported();
    assert!(stored(&nodes) == writers.written);
    let lines: usize = writers.written.values().sum();
    let rotations: usize = writers.files.iter().map(|(_, rotations)| rotations).sum();
    say(format_args!(
        "{lines} lines, {rotations} rotations, {kills} kills, at most {} MiB",
        peak_kib >> 10
    ));
    assert!(peak_kib < MAX_MEMORY_KIB);
}

#[test]
fn lines_of_rotated_files_count_once_across_kills() {
    each_line_counts_once(40, 6);
}

#[test]
#[ignore = "long: make test-long"]
fn lines_of_a_thousand_files_count_once_across_a_hundred_kills() {
    each_line_counts_once(1_000, 100);
}

/// Starts a real journald whose `/run` is `dir`. Returns the process and a socket that is connected to it.
fn journald(dir: &Path, boot: u32) -> (Process, UnixDatagram) {
    fs::write(
        dir.join("boot"),
        format!("{boot:08x}-0000-4000-8000-000000000000\n"),
    )
    .unwrap();
    fs::create_dir_all(dir.join("systemd/journal")).unwrap();
    fs::create_dir_all(dir.join("systemd/journald.conf.d")).unwrap();
    let settings = "[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=\nForwardToWall=no\nRateLimitBurst=0\n";
    fs::write(dir.join("systemd/journald.conf.d/test.conf"), settings).unwrap();
    fs::write(dir.join("id"), "0123456789abcdef0123456789abcdef\n").unwrap();
    let script = "mount --bind \"$0/id\" /etc/machine-id && mount --bind \"$0/boot\" /proc/sys/kernel/random/boot_id \
                  && mount --bind \"$0\" /run && exec /lib/systemd/systemd-journald";
    let mut command = Command::new("unshare");
    command.args(["--mount", "--net", "sh", "-c", script]).arg(dir);
    let mut journald = Process::spawn("journald", command, &dir.join("journald.log")).unwrap();
    let socket = UnixDatagram::unbound().unwrap();
    let connect = || Ok(socket.connect(dir.join("systemd/journal/socket"))?);
    journald.await_that("its socket", TIMEOUT, connect).unwrap();
    (journald, socket)
}

#[test]
#[ignore = "long: make test-long"]
fn entries_of_the_journal_count_once_across_kills_and_boots() {
    let test = "entries_of_the_journal_count_once_across_kills_and_boots";
    if is_missing(test, &["journalctl", "unshare"]) {
        return;
    }
    if !rustix::process::geteuid().is_root() {
        return not_run(test, "it needs root");
    }
    let nodes = Nodes::bootstrap(1);
    let dir = tempfile::tempdir().unwrap();
    let (mut process, mut socket) = journald(dir.path(), 0);
    let config = dir.path().join("logs.yml");
    fs::write(
        &config,
        "journal: {directory: log/journal, matches: SYSLOG_IDENTIFIER=shop}",
    )
    .unwrap();
    let mut written = BTreeMap::new();
    let mut write = |socket: &UnixDatagram| {
        for id in written.len() as u64..written.len() as u64 + 500 {
            // A message of two lines has to be sent in journald's binary form.
            let message = format!("Z INFO an order was placed id={id};\nin two lines");
            let length = (message.len() as u64).to_le_bytes();
            let fields = b"PRIORITY=3\nSYSLOG_IDENTIFIER=shop\nMESSAGE\n";
            socket
                .send(&[&fields[..], &length, message.as_bytes(), b"\n"].concat())
                .unwrap();
            written.insert(id, 1);
        }
        written.clone()
    };
    for boot in 1..=3 {
        // The machine restarts before the agent has read these messages.
        let last = format!("id={};", write(&socket).len() - 1);
        let mut journalctl = Command::new("journalctl");
        journalctl
            .args(["--lines=1", "--directory"])
            .arg(dir.path().join("log/journal"));
        wait_until("the last entry", || {
            String::from_utf8_lossy(&journalctl.output().unwrap().stdout).contains(&last)
        });
        process.terminate(TIMEOUT).unwrap();
        (process, socket) = journald(dir.path(), boot);
        let mut command = quorate();
        command.args(["agent", "--no-host", &format!("--url=http://{}", nodes.http(1))]);
        command.arg("--buffer-dir").arg(dir.path().join("buffer"));
        command.arg("--logs-config-file").arg(&config);
        let mut agent = Process::spawn("the agent", command, &dir.path().join("agent.log")).unwrap();
        let written = write(&socket);
        wait_until("every entry, once", || stored(&nodes) == written);
        agent.kill().unwrap();
        assert!(!agent.log_tail().contains("WARN"), "{}", agent.log_tail());
    }
    let errors = r#"logs search {job="journal",service_name="shop"}|detected_level="error" --limit 1 --raw"#;
    assert!(nodes.run(errors).ends_with("id=2999;\nin two lines\n"));
}

#[test]
fn a_dry_run_prints_the_time_and_the_metadata_of_each_line() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.log");
    fs::write(&path, "2024-03-05T14:07:09Z ERROR a\n240305 140710 b\n").unwrap();
    let mut command = quorate();
    command.args(["agent", "--logs-dry-run", "--logs"]).arg(&path);
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let printed = serde_json::Deserializer::from_slice(&output.stdout).into_iter();
    let lines: Vec<serde_json::Value> = printed.map(Result::unwrap).collect();
    assert_eq!(lines[0]["time"], "2024-03-05T14:07:09.000000001Z");
    assert_eq!(lines[0]["metadata"]["detected_level"], "error");
    assert_eq!(lines[1]["metadata"]["time_from"], "previous_line");
}
