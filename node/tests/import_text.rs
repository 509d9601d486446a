//! Importing and exporting text, either completely or not at all: `quorate write`, `import --openmetrics` and `export`.

use std::path::Path;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use crate::support::commands::{output, said, with_input};
use crate::support::{Cluster, assert_contains, data, instant_value, is_missing, now_ms, quorate, say};

/// Runs a command against the cluster, with `input` on stdin.
fn run(cluster: &Cluster, arguments: &[&str], input: &[u8]) -> Output {
    with_input(
        quorate().args(arguments).env("QUORATE_ENDPOINT", cluster.grpc(0)),
        input,
    )
}

fn succeeds(cluster: &Cluster, arguments: &[&str], input: &[u8]) -> String {
    let output = run(cluster, arguments, input);
    assert!(output.status.success(), "{arguments:?}: {}", said(&output));
    said(&output)
}

fn fails(cluster: &Cluster, arguments: &[&str], input: &[u8]) -> String {
    let output = run(cluster, arguments, input);
    assert_eq!(output.status.code(), Some(1), "{arguments:?}: {}", said(&output));
    said(&output)
}

/// Returns the number of stored samples that a selector matches.
fn count(cluster: &Cluster, selector: &str) -> u64 {
    let query = format!("sum(count_over_time({selector}[1d]))");
    instant_value(cluster.http(0), &query).unwrap_or_default() as u64
}

fn utf16(text: &str) -> Vec<u8> {
    let units = std::iter::once(0xfeff).chain(text.encode_utf16());
    units.flat_map(u16::to_le_bytes).collect()
}

#[test]
fn text_is_taken_whole_or_refused_aloud() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(&directory.path().join("dev"), 1);
    let now = now_ms() / 1_000 - 60;
    let file = directory.path().join("nightly.om");
    let path = file.to_str().unwrap();
    let import = ["import", "--openmetrics", path];

    // The text as Windows saves it.
    let room = "room{city=\"Zürich\",path=\"C:\\Apps\\x\"} 21.5\r\n";
    for (form, at) in [
        room.as_bytes().to_vec(),
        format!("\u{feff}{room}").into_bytes(),
        utf16(room),
    ]
    .iter()
    .zip([now, now + 1, now + 2])
    {
        succeeds(&cluster, &["write", "--time", &at.to_string()], form);
    }
    let same = r#"room{city="Zürich",path="C:\\Apps\\x"}"#;
    assert_eq!(count(&cluster, same), 3);
    std::fs::write(
        &file,
        utf16(&format!("room{{city=\"Bern\"}} 1 {now}\r\n# EOF\r\n")),
    )
    .unwrap();
    succeeds(&cluster, &import, b"");
    assert_eq!(count(&cluster, "room{city=\"Bern\"}"), 1);

    // Two files joined with cat.
    let joined = format!("first 1 {now}\n# EOF\nsecond 2 {now}\n# EOF\n");
    succeeds(&cluster, &["import", "--openmetrics", "-"], joined.as_bytes());
    assert_eq!((count(&cluster, "first"), count(&cluster, "second")), (1, 1));

    // An import fails halfway because its file is truncated. Later, a different file has the same path.
    let start = now - 9_000;
    let text = |metric: &str, end: &str| -> String {
        let line = |at: i64| format!("{metric}{{s=\"{}\"}} {at} {}\n", at % 60, start + at / 60);
        (0..101_000).map(line).collect::<String>() + end
    };
    std::fs::write(&file, text("yesterday", "")).unwrap();
    let cut = fails(&cluster, &import, b"");
    assert_contains!(cut, "100000 new samples were stored", "# EOF");
    std::fs::write(&file, text("today", "# EOF\n")).unwrap();
    let other = succeeds(&cluster, &import, b"");
    assert_contains!(other, "has changed since the interrupted import");
    assert_eq!(count(&cluster, "today"), 101_000);
    // The import is interrupted again, and then the same file is completed. Only its missing part is sent.
    std::fs::write(&file, text("yesterday", "")).unwrap();
    fails(&cluster, &import, b"");
    std::fs::write(&file, text("yesterday", "# EOF\n")).unwrap();
    let rest = succeeds(&cluster, &import, b"");
    assert!(
        rest.starts_with("1000 new samples were stored, 0 already existed"),
        "{rest}"
    );
    assert_eq!(count(&cluster, "yesterday"), 101_000);

    // All samples are too old. The error shows times as dates.
    let old = fails(
        &cluster,
        &["import", "--openmetrics", "-"],
        b"a 1 1000000000\n# EOF\n",
    );
    assert_contains!(old, "all 1 samples were refused");
    assert!(
        old.contains("at 2001-09-09T01:46:40Z") && !old.contains("1000000000000"),
        "{old}"
    );
    cluster.stop();
}

/// An inactive series accepts old samples by its id, but the shard asks for its labels at the first recent sample. The
/// old samples must not then be resent and reported as duplicates.
#[test]
fn samples_that_reactivate_a_series_are_counted_once() {
    let cluster = Cluster::temporary(1, &[]);
    let now_s = now_ms() / 1_000;
    let lines = (0..12_000).map(|at| format!("k {at} {}\n", now_s - (12_000 - at) * 60));
    let text = lines.collect::<String>() + "# EOF\n";
    let said = succeeds(&cluster, &["import", "--openmetrics", "-"], text.as_bytes());
    assert_contains!(said, "12000 new samples were stored, 0 already existed");
}

fn metadata(cluster: &Cluster) -> serde_json::Value {
    data(cluster.http(0), "/api/v1/metadata", &[])
}

fn exemplars(cluster: &Cluster) -> serde_json::Value {
    data(
        cluster.http(0),
        "/api/v1/query_exemplars",
        &[("query", "{__name__=~\".+\"}")],
    )
}

#[test]
fn an_export_is_what_prometheus_reads_and_comes_back_whole() {
    let directory = tempfile::tempdir().unwrap();
    let one = directory.path().join("one");
    let other = directory.path().join("other");
    let one = Cluster::start(&one, 1);
    let other = Cluster::start(&other, 1);
    let now = now_ms() / 1_000 - 60;
    let text = format!(
        "# TYPE requests counter\n# HELP requests Says \\\"hi\\\",\\nand C:\\\\x.\n\
         requests_total{{path=\"C:\\Apps\"}} 5 {now} # {{trace_id=\"ab c\"}} 0.5 {now}\n\
         # TYPE took_seconds histogram\n# UNIT took_seconds seconds\n# HELP took_seconds Time.\n\
         took_seconds_bucket{{le=\"1.0\"}} 3 {now} # {{}} 0.25\ntook_seconds_bucket{{le=\"+Inf\"}} 4 {now}\n\
         took_seconds_count 4 {now}\ntook_seconds_sum 7.5 {now}\n\
         # TYPE build info\nbuild_info{{version=\"1\"}} 1 {now}\ntook_secondhand 1 {now}\n# EOF\n"
    );
    succeeds(&one, &["import", "--openmetrics", "-"], text.as_bytes());
    assert_eq!(metadata(&one)["requests_total"][0]["type"], "counter");
    assert_eq!(metadata(&one)["took_seconds"][0]["unit"], "seconds");
    assert_eq!(exemplars(&one).as_array().unwrap().len(), 2);

    let file = directory.path().join("exported.om");
    let file = file.to_str().unwrap();
    succeeds(&one, &["export", "--openmetrics", file], b"");
    succeeds(&other, &["import", "--openmetrics", file], b"");
    assert_eq!(metadata(&one), metadata(&other));
    assert_eq!(exemplars(&one), exemplars(&other));
    let exported = |cluster: &Cluster| {
        let output = run(cluster, &["export", "--openmetrics", "-"], b"");
        String::from_utf8(output.stdout).unwrap()
    };
    // Sort the lines, because the series of a metric come in the order in which the shards respond.
    let sorted = |text: &str| {
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };
    let written = exported(&one);
    assert_eq!(sorted(&written), sorted(&exported(&other)));
    for part in [
        "# TYPE requests counter\n",
        "# UNIT took_seconds seconds\n",
        "# TYPE build info\n",
    ] {
        assert!(written.contains(part), "{part} is not in\n{written}");
    }
    create_blocks(Path::new(file), &directory.path().join("blocks"));
    one.stop();
    other.stop();
}

/// Checks that `promtool` can turn an exported text into blocks.
fn create_blocks(text: &Path, blocks: &Path) {
    if is_missing("exports for Prometheus", &["promtool"]) {
        return;
    }
    let command = ["tsdb", "create-blocks-from", "openmetrics"];
    output(Command::new("promtool").args(command).args([text, blocks]));
    say("promtool reads what is exported");
}

#[test]
fn a_reader_that_has_seen_enough_is_no_reason_to_panic() {
    let cluster = Cluster::temporary(1, &[]);
    succeeds(&cluster, &["write"], b"# TYPE m gauge\nm 1\n");
    for arguments in [
        &["check", "example"][..],
        &["labels"],
        &["series", "m"],
        &["query", "m"],
        &["query", "m", "--range", "5m"],
        &["query", "--json", "m"],
        &["tsdb", "analyze"],
        &["cluster", "status"],
        &["cluster", "checksums"],
        &["cluster", "limits", "get"],
        &["export", "--openmetrics", "-"],
        &["--help"],
    ] {
        let (read, write) = std::io::pipe().unwrap();
        drop(read);
        let output = quorate()
            .args(arguments)
            .env("QUORATE_ENDPOINT", cluster.grpc(0))
            .stdout(write.try_clone().unwrap())
            .stderr(write)
            .output()
            .unwrap();
        assert!(output.status.success(), "{arguments:?}: {}", output.status);
    }
    let wrong_port = fails(&cluster, &["labels", "--endpoint", cluster.http(0)], b"");
    assert_contains!(wrong_port, "speaks HTTP, not gRPC");
    cluster.stop();
}

#[test]
fn a_node_that_is_not_there_is_missed_at_once() {
    let address = crate::support::free_address();
    for arguments in [
        &["query", "up"][..],
        &["cluster", "status"],
        &["cluster", "limits", "get"],
    ] {
        let started = Instant::now();
        let output = quorate()
            .args(arguments)
            .args(["--endpoint", &address])
            .output()
            .unwrap();
        let said = said(&output);
        assert!(
            started.elapsed() < Duration::from_secs(5),
            "{:?}",
            started.elapsed()
        );
        assert_eq!(output.status.code(), Some(1));
        assert!(
            said.contains(&address) && said.contains("quorate server"),
            "{said}"
        );
    }
}
