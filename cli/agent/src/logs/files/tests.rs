use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::{FileExt as _, symlink};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use proptest::prelude::*;
use quorate_line::Line;

use super::Files;
use crate::logs::batch::{Batch, MAX_LINE_BYTES};
use crate::logs::checkpoints::State;
use crate::logs::config::LogsConfig;
use crate::logs::preview::decoded;
use crate::logs::stats::Stats;

/// A temporary directory with an agent's `Files` that follow it, and a clock that the test advances.
struct Host {
    folder: tempfile::TempDir,
    config: &'static LogsConfig,
    stats: &'static Stats,
    max_open: usize,
    files: Files<'static>,
    state: State,
    now: Instant,
    lines: Vec<Line>,
}

static NO_LABELS: BTreeMap<String, String> = BTreeMap::new();

impl Host {
    /// Sets up the directory and the agent's files. Nothing is read before the first round.
    fn new(source: &str, max_open: usize) -> Host {
        let folder = tempfile::tempdir().unwrap();
        let now = Instant::now();
        let config = LogsConfig::read(&format!("files: [{{{source}}}]"), folder.path()).unwrap();
        let config: &LogsConfig = Box::leak(Box::new(config));
        let stats: &Stats = Box::leak(Box::default());
        Host {
            files: Files::new(&config.files, &NO_LABELS, stats, max_open, &State::default(), now),
            folder,
            config,
            stats,
            max_open,
            state: State::default(),
            now,
            lines: Vec::new(),
        }
    }

    fn started(glob: &str) -> Host {
        let mut host = Host::new(&format!("paths: '{glob}'"), 100);
        host.round();
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn append(&self, name: &str, text: impl AsRef<[u8]>) {
        let file = File::options().create(true).append(true).open(self.path(name));
        file.unwrap().write_all(text.as_ref()).unwrap();
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(self.path(from), self.path(to)).unwrap();
    }

    fn copy(&self, from: &str, to: &str) {
        fs::copy(self.path(from), self.path(to)).unwrap();
    }

    fn truncate(&self, name: &str) {
        File::create(self.path(name)).unwrap();
    }

    fn round(&mut self) {
        self.now += Duration::from_secs(4);
        let mut batch = Batch::default();
        self.files.scan_if_due(&mut batch, self.now);
        loop {
            let has_more = self.files.read(&mut batch, self.now);
            self.lines.extend(decoded(batch.encoded()));
            batch.clear();
            if !has_more {
                break;
            }
        }
        self.state.apply(0, self.files.changes());
        self.files.saved();
    }

    fn restart(&mut self) {
        self.files = Files::new(
            &self.config.files,
            &NO_LABELS,
            self.stats,
            self.max_open,
            &self.state,
            self.now,
        );
    }

    /// Lets every timeout of a few seconds pass, and returns the lines that were read since the last call.
    fn settled(&mut self) -> Vec<Line> {
        (0..16).for_each(|_| self.round());
        std::mem::take(&mut self.lines)
    }

    #[track_caller]
    fn expect(&mut self, texts: &str, losses: u64) {
        let mut found = Vec::from_iter(self.settled().into_iter().map(|line| line.text));
        found.sort();
        assert_eq!((&*found.join(" "), self.stats.losses.get()), (texts, losses));
    }
}

#[test]
fn the_lines_of_a_pod_get_its_labels_once_it_is_known_and_keep_them() {
    use quorate_scrape_discovery::kubernetes::Update;

    let pods: &crate::Pods = Box::leak(Box::default());
    let mut host = Host::started("pods/*/*/*.log");
    let file = "pods/shop_cart-1_uid/web/0.log";
    host.files.label_by(Some(pods));
    fs::create_dir_all(host.path(file).parent().unwrap()).unwrap();
    let mut next_labels = || {
        host.append(file, "a\n");
        BTreeMap::from_iter(host.settled()[0].stream.labels().iter().cloned())
    };
    assert!(!next_labels().contains_key("workload"));
    let mut labels = BTreeMap::from_iter((0..70).map(|at| (format!("z{at}"), "v")));
    labels.extend([
        ("app.io/name".into(), "a \"b\""),
        ("pod-template-hash".into(), "5d"),
    ]);
    let pod = serde_json::json!({"metadata": {"namespace": "shop", "name": "cart-1", "labels": labels}});
    pods.apply(Update::Listed(vec![crate::pods::read(&pod)]), Instant::now());
    let labelled = next_labels();
    assert_eq!(
        ["workload", "label_app_io_name"].map(|name| &*labelled[name]),
        ["cart-1", "a \"b\""]
    );
    assert!(!labelled.contains_key("label_pod_template_hash") && (59..=61).contains(&labelled.len()));
    pods.apply(Update::Listed(Vec::new()), Instant::now());
    let other = crate::pods::read(&serde_json::json!({}));
    pods.apply(
        Update::Listed(vec![other]),
        Instant::now() + Duration::from_secs(3_600),
    );
    assert_eq!(next_labels(), labelled);
}

#[test]
fn a_renamed_file_is_read_on_whether_or_not_the_agent_runs() {
    for (glob, is_down) in [("*.log", false), ("*.log", true), ("*", false), ("*", true)] {
        let mut host = Host::started(glob);
        host.append("a.log", "1\n");
        host.expect("1", 0);
        host.append("a.log", "2\n");
        host.rename("a.log", "a.log.2");
        host.append("a.log", "3\n");
        host.rename("a.log", "a.log.1");
        host.append("a.log", "4\n");
        if is_down {
            host.restart();
        }
        host.expect("2 3 4", 0);
        host.append("a.log.2", "late\n");
        let lines = host.settled();
        let filename = ("filename".into(), host.path("a.log").to_str().unwrap().into());
        assert_eq!((lines.len(), &lines[0].stream.labels()[0]), (1, &filename));
    }
}

#[test]
fn rotated_files_are_read_to_their_end_before_later_ones() {
    let mut host = Host::started("*.log");
    host.append("a.log", "0\n");
    host.expect("0", 0);
    // Each file takes several reads. The last one is deleted while it waits for its turn.
    let numbers = Vec::from_iter((0..30_000).map(|number| format!("{number:0100}")));
    for (part, rotated) in numbers
        .chunks(10_000)
        .zip([Some("a.log.2"), Some("a.log.1"), None])
    {
        host.append("a.log", part.join("\n") + "\n");
        rotated.inspect(|name| host.rename("a.log", name));
    }
    host.restart();
    let mut batch = Batch::default();
    host.files.scan_if_due(&mut batch, host.now);
    assert!(host.files.read(&mut batch, host.now));
    host.lines = decoded(batch.encoded());
    fs::remove_file(host.path("a.log")).unwrap();
    let mut lines = host.settled();
    lines.sort_by_key(|line| line.time_ns);
    assert!(lines.iter().map(|line| &line.text).eq(&numbers));
}

#[test]
fn half_a_line_waits_for_the_rest_of_its_writers_buffer() {
    let mut host = Host::started("*.log");
    let half = "x".repeat(4_094);
    host.append("a.log", format!("1\n{half}"));
    host.expect("1", 0);
    host.append("a.log", format!("y\n{half}"));
    host.expect(&format!("{half}y"), 0);
    host.now += Duration::from_hours(1);
    host.expect(&half, 0);
    host.append("a.log", "z".repeat(512));
    host.expect("", 0);
    host.rename("a.log", "a.log.1");
    host.expect(&"z".repeat(512), 0);
}

#[test]
fn half_a_line_also_waits_if_its_writer_appends_to_an_earlier_run() {
    let mut host = Host::started("*.log");
    let half = "x".repeat(4_096);
    host.append("a.log", "1\n");
    host.expect("1", 0);
    host.append("a.log", &half);
    host.expect("", 0);
    host.append("a.log", "y\n");
    host.expect(&format!("{half}y"), 0);
}

#[test]
fn a_line_that_loses_its_time_has_it_as_metadata() {
    let mut host = Host::started("*.log");
    let old = "2019-04-01T10:00:00Z";
    let mut stated_and_time = |text: &str| {
        host.append("a.log", text);
        let line = host.settled().remove(0);
        let stated = line.metadata.iter().find(|(name, _)| &**name == "stated_time");
        (stated.map(|(_, time)| time.to_string()), line.time_ns)
    };
    let (stated, first_ns) = stated_and_time("started\n");
    assert_eq!(stated, None);
    let (stated, time_ns) = stated_and_time(&format!("{old} was the order's date\n"));
    assert_eq!((stated.as_deref(), time_ns > first_ns), (Some(old), true));
}

#[test]
fn a_file_is_found_whose_rotated_name_keeps_the_extension() {
    for (first, second) in [
        ("a-2024-03-05T01-00-00.000.log", "a-2024-03-05T02-00-00.000.log"),
        ("a.2024-03-05.0.log", "a.2024-03-05.1.log"),
        ("a.2.log", "a.1.log"),
    ] {
        for (glob, is_down) in [("a.log", false), ("a.log", true), ("*.log", true)] {
            let mut host = Host::started(glob);
            host.append("a.log", "1\n");
            host.expect("1", 0);
            host.rename("a.log", first);
            host.append("a.log", "2\n");
            host.rename("a.log", second);
            host.append("a.log", "3\n");
            if is_down {
                host.restart();
            }
            host.expect("2 3", 0);
        }
    }
}

#[test]
fn the_checkpoints_of_a_directory_that_is_mounted_late_are_kept() {
    let mut host = Host::started("logs/*.log");
    fs::create_dir(host.path("logs")).unwrap();
    host.append("logs/a.log", "1\n");
    host.expect("1", 0);
    host.append("logs/a.log", "2\n");
    host.rename("logs", "unmounted");
    host.restart();
    host.expect("", 0);
    fs::create_dir(host.path("logs")).unwrap();
    host.expect("", 0);
    host.rename("unmounted", "logs");
    host.expect("2", 0);
}

#[test]
fn a_truncated_file_is_read_on_in_its_copy_even_if_it_has_grown_again() {
    for (glob, copy) in [
        ("*.log", "a.log.1"),
        ("*", "a.log-20240305"),
        ("*.log", "a.1.log"),
        ("a.log", "a.old"),
    ] {
        let mut host = Host::started(glob);
        host.append("a.log", "1\n");
        host.expect("1", 0);
        host.append("a.log", "2\n");
        host.copy("a.log", copy);
        host.truncate("a.log");
        host.append("a.log", "3\n4\n5\n");
        host.expect("2 3 4 5", 0);
    }
}

#[test]
fn a_second_copy_waits_for_its_truncation_if_the_first_went_unnoticed() {
    let mut host = Host::started("*.log");
    host.append("a.log", "1\n");
    host.expect("1", 0);
    host.copy("a.log", "a.log.1");
    host.truncate("a.log");
    host.append("a.log", "2\n");
    host.copy("a.log", "a.log.2");
    host.expect("2", 0);
    host.truncate("a.log");
    host.expect("", 0);
}

#[test]
fn lines_between_copy_and_truncation_count_once_if_they_were_seen() {
    let mut host = Host::started("*");
    host.append("a.log", "1\n");
    host.copy("a.log", "a.log.1");
    host.append("a.log", "2\n3\n");
    host.round();
    host.truncate("a.log");
    host.expect("1 2 3", 0);
}

#[test]
fn a_loss_is_reported_and_a_compressed_file_is_never_sent() {
    let mut host = Host::started("*");
    host.append("a.log", "1\n2\n");
    host.round();
    host.append("a.log.1.gz", b"\x1f\x8b\x08\0garbage\n");
    host.truncate("a.log");
    host.append("a.log", "3\n");
    host.expect("1 2 3", 1);
    assert_eq!(host.stats.unreadable_files.get(), 1);
    fs::remove_file(host.path("a.log")).unwrap();
    host.restart();
    host.expect("", 2);
}

#[test]
fn a_deleted_file_is_read_to_its_end_and_forgotten() {
    let mut host = Host::started("*.log");
    host.append("a.log", "header\n");
    host.expect("header", 0);
    host.append("a.log", "unended");
    fs::remove_file(host.path("a.log")).unwrap();
    host.append("a.log", "header\nnew\n");
    host.expect("header new unended", 0);
    assert_eq!(host.state.files.len(), 1);
}

#[test]
fn a_reused_inode_is_a_new_file_even_without_a_time_of_birth() {
    let mut host = Host::started("*.log");
    host.append("a.log", "1\n");
    host.expect("1", 0);
    host.rename("a.log", "b.log");
    fs::write(host.path("b.log"), "2\n3\n").unwrap();
    host.restart();
    host.expect("2 3", 1);
}

#[test]
fn a_file_that_is_replaced_by_a_longer_version_is_read_on() {
    let mut host = Host::started("*.log");
    host.append("a.log", "line\n".repeat(300));
    assert_eq!(host.settled().len(), 300);
    host.copy("a.log", "new");
    host.append("new", "more\n");
    host.rename("new", "a.log");
    host.expect("more", 0);
}

#[test]
fn equal_files_count_each_and_links_count_once() {
    let mut host = Host::started("**/*.log");
    fs::create_dir_all(host.path("x/y")).unwrap();
    host.append("a.log", "same\n");
    host.append("x/y/b.log", "same\n");
    host.append("x/first.txt", "1\n");
    symlink("a.log", host.path("link.log")).unwrap();
    symlink("x/first.txt", host.path("current.log")).unwrap();
    host.expect("1 same same", 0);
    host.append("x/first.txt", "2\n");
    host.append("x/second.txt", "3\n");
    fs::remove_file(host.path("current.log")).unwrap();
    symlink("x/second.txt", host.path("current.log")).unwrap();
    host.expect("2 3", 0);
}

#[test]
fn only_files_of_the_first_start_begin_at_their_end() {
    for (start, expected) in [("end", "later new"), ("beginning", "later new old")] {
        let mut host = Host::new(&format!("paths: '*.log', start: {start}"), 100);
        host.append("a.log.1", "rotated\n");
        host.append("a.log", "old\n");
        host.round();
        host.append("a.log", "new\n");
        host.append("b.log", "later\n");
        host.restart();
        host.expect(expected, 0);
    }
}

#[test]
fn nuls_after_a_truncation_are_skipped() {
    let mut host = Host::started("*.log");
    let writer = File::create(host.path("a.log")).unwrap();
    for (number, offset) in [(1, 0), (2, 300_001), (3, 900_000)] {
        writer
            .write_all_at(format!("{number}\n").as_bytes(), offset)
            .unwrap();
        host.expect(&number.to_string(), 0);
        host.copy("a.log", &format!("a.log.{number}"));
        host.truncate("a.log");
    }
}

#[test]
fn an_overlong_line_arrives_in_pieces() {
    let mut host = Host::started("*.log");
    let longest = "x".repeat(MAX_LINE_BYTES);
    let long = "€".repeat(1 << 20);
    host.append("a.log", format!("{longest}\n{long}\nlast\n"));
    let texts = Vec::from_iter(host.settled().into_iter().map(|line| line.text));
    assert!(texts[0] == longest && texts[1..].concat() == long + "last");
}

#[test]
fn equal_lines_get_different_times_across_restarts_and_rotations() {
    let mut host = Host::started("*.log");
    let mut times_ns = Vec::new();
    for number in 0..3 {
        host.append(
            "a.log",
            format!("{number}\n{}", "2024-03-05T14:07:09Z same\n".repeat(2)),
        );
        times_ns.extend(host.settled().iter().skip(1).map(|line| line.time_ns));
        host.rename("a.log", &format!("a.log.{number}"));
        host.restart();
    }
    assert!(
        times_ns
            .iter()
            .all(|time_ns| time_ns / 1_000_000 == 1_709_647_629_000)
    );
    assert_eq!(std::collections::BTreeSet::from_iter(times_ns).len(), 6);
}

#[test]
fn files_beyond_the_limit_are_reported() {
    let mut host = Host::new("paths: '*.log'", 0);
    host.files.limit(2);
    (0..3).for_each(|number| host.append(&format!("{number}.log"), "x\n"));
    host.expect("x x", 0);
    assert_eq!(host.stats.unreadable_files.get(), 1);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn each_line_counts_once_in_any_order_of_rotations_and_restarts(
        steps in prop::collection::vec(0..9_u8, 0..40),
        glob in prop::sample::select(&["*.log", "*"][..]),
        max_open in 0..3_usize,
    ) {
        let mut host = Host::new(&format!("paths: '{glob}'"), max_open);
        host.append("a.log", "");
        host.round();
        let mut written = Vec::new();
        let mut rotated = 0;
        let mut is_copied = false;
        for (number, step) in steps.into_iter().chain([5]).enumerate() {
            match step {
                // Don't write between a copy and the truncation, because such lines are lost by design.
                0..=2 if !is_copied => {
                    written.push(format!("line-{number:02}"));
                    host.append("a.log", format!("line-{number:02}\n"));
                }
                3 | 4 if !is_copied => {
                    for old in (1..=rotated).rev() {
                        host.rename(&format!("a.log.{old}"), &format!("a.log.{}", old + 1));
                    }
                    rotated += 1;
                    is_copied = step == 3;
                    if is_copied {
                        host.copy("a.log", "a.log.1");
                    } else {
                        host.rename("a.log", "a.log.1");
                        host.append("a.log", "");
                    }
                }
                ..=5 if is_copied => {
                    host.truncate("a.log");
                    is_copied = false;
                }
                6 => host.restart(),
                _ => host.round(),
            }
        }
        let mut found = Vec::from_iter(host.settled().into_iter().map(|line| line.text));
        found.sort();
        prop_assert_eq!((found, host.stats.losses.get()), (written, 0));
    }
}

#[test]
fn a_link_of_another_user_is_not_followed_to_a_file_that_is_not_theirs() {
    let mut host = Host::started("*.log");
    host.append("a.log", "own\n");
    host.append("secret", "secret\n");
    for name in ["b.log", "a.log.9"] {
        symlink(host.path("secret"), host.path(name)).unwrap();
        if std::os::unix::fs::lchown(host.path(name), Some(4_242), None).is_err() {
            return eprintln!("SKIPPED: only root can give a link to another user");
        }
    }
    let lines = host.settled();
    assert_eq!(Vec::from_iter(lines.iter().map(|line| &line.text)), ["own"]);
    assert_eq!(host.stats.unreadable_files.get(), 1);
}
