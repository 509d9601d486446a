//! Moves history in from a Prometheus that keeps writing, and out to another Prometheus: `import`, backfills and
//! `export`.

use std::fmt::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};

use crate::support::commands::{output, said};
use crate::support::{
    Cluster, Prometheus, alike, assert_contains, data, instant_value, is_missing, now_ms, post, quorate,
    wait_for,
};
use quorate_mocks::{MockServer, Response};
use serde_json::Value;

const HOUR: i64 = 3_600;
const DAY: i64 = 24 * HOUR;
const RECEIVER: &str = "--web.enable-remote-write-receiver";
const KEEPS_ALL: &str = "--storage.tsdb.retention.time=100d";

/// A cluster, and a folder for files and states.
struct Desk {
    cluster: Cluster,
    dir: tempfile::TempDir,
}

impl Desk {
    fn start(settings: &[(&str, &str)]) -> Desk {
        let dir = tempfile::tempdir().unwrap();
        let cluster = Cluster::start_with(&dir.path().join("quorate"), 1, settings);
        Desk { cluster, dir }
    }

    fn prepare<'a>(&self, command: &'a mut Command, line: &str) -> &'a mut Command {
        command
            .args(line.split(' '))
            .current_dir(self.dir.path())
            .env("QUORATE_ENDPOINT", self.cluster.grpc(0))
            .env("XDG_STATE_HOME", self.dir.path())
    }

    fn ends_with(&self, code: i32, line: &str) -> String {
        let output = self.prepare(&mut quorate(), line).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}: {}", said(&output));
        said(&output)
    }

    fn put(&self, name: &str, lines: &str) {
        std::fs::write(self.dir.path().join(name), format!("{lines}# EOF\n")).unwrap();
    }

    fn import(&self, lines: &str) {
        self.put("in.om", lines);
        self.ends_with(0, "import --openmetrics in.om");
    }
}

/// The series of an answer, in order of their labels.
fn ask(address: &str, path: &str, parameters: &[(&str, &str)]) -> Value {
    let mut series = data(address, path, parameters)["result"].take();
    let labels = |one: &Value| one["metric"].to_string();
    series.as_array_mut().unwrap().sort_by_key(labels);
    series
}

#[test]
fn the_past_is_filled_in_and_what_is_refused_fails_the_import() {
    let desk = Desk::start(&[]);
    let now = now_ms() / 1_000;
    desk.import(&format!("orders 0 {now}\n"));
    let days = (1..=20)
        .rev()
        .map(|day| format!("orders {day} {}\n", now - day * DAY + HOUR));
    desk.put("old.om", &days.collect::<String>());
    let refused = desk.ends_with(1, "import --openmetrics old.om");
    for part in [
        "15 new samples were stored",
        "5 were refused as too_old",
        "raise `retention`",
        "--start",
    ] {
        assert_contains!(refused, part);
    }
    let skipped = desk.ends_with(0, "import --openmetrics old.om --start now-14d --end now-2d");
    assert_contains!(skipped, "0 new samples were stored, 12 already existed");
    assert_contains!(skipped, "left out by --start or --end: 8 samples");
    desk.put("other.om", &format!("orders 99 {}\n", now - DAY + HOUR));
    assert_contains!(
        desk.ends_with(1, "import --openmetrics other.om"),
        "duplicate_timestamp",
    );

    let late = format!("orders 7 {}\n", (now - 2 * HOUR) * 1_000);
    let import = |query: &str| {
        post(
            desk.cluster.http(0),
            &format!("/api/v1/import/prometheus{query}"),
            &[],
            &late,
        )
    };
    for (query, advice) in [
        ("", "backfill=true"),
        ("?backfill=false", "quorate import"),
        ("?backfill=1", "true or false"),
    ] {
        let (status, text) = import(query);
        assert_eq!(status, 400, "{text}");
        assert_contains!(text, advice);
    }
    assert_eq!(import("?backfill=true").0, 204);
    assert_eq!(
        instant_value(desk.cluster.http(0), "count_over_time(orders[30d])"),
        Some(17.0)
    );
}

/// Writes sixty days of history as Prometheus blocks into `data`. It has one target that stays, and pods that are
/// replaced daily. Each day has samples for two hours only, which keeps the export short.
fn make_history(desk: &Desk, target: &str, until: i64, data: &Path) {
    let mut text = String::new();
    for step in 0..60 * 24 {
        let time = until - 60 * DAY + step / 24 * DAY + step % 24 * 300 + step % 7;
        let labels = format!("instance=\"{target}\",job=\"node\"");
        writeln!(text, "up{{{labels}}} {} {time}", i64::from(step % 50 > 0)).unwrap();
        writeln!(
            text,
            "scrape_duration_seconds{{{labels}}} {} {time}",
            (step as f64).sin().abs()
        )
        .unwrap();
        for pod in 0..3 {
            let day = (step + pod * 5) / 24;
            let age = (step + pod * 5) % 24;
            writeln!(
                text,
                "requests_total{{pod=\"web-{day}-{pod}\"}} {} {time}",
                age * age
            )
            .unwrap();
        }
    }
    desk.put("history.om", &text);
    let mut promtool = Command::new("promtool");
    let line = "tsdb create-blocks-from openmetrics --max-block-duration=162h history.om";
    output(desk.prepare(&mut promtool, line).arg(data));
}

#[test]
#[ignore = "long: make test-long"]
fn sixty_days_move_in_while_prometheus_writes_and_out_to_another() {
    if is_missing("sixty days", &["prometheus", "promtool"]) {
        return;
    }
    let desk = Desk::start(&[("QUORATE_SHARDS", "2")]);
    let ours = desk.cluster.http(0);
    let began = now_ms() / 1_000;
    let old = desk.dir.path().join("old");
    make_history(&desk, ours, began, &old.join("data"));
    let config = format!(
        "scrape_configs:\n- {{job_name: node, scrape_interval: 200ms, static_configs: [{{targets: ['{ours}']}}], \
         metric_relabel_configs: [{{action: drop}}]}}\n\
         remote_write:\n- {{url: 'http://{ours}/api/v1/write', queue_config: {{batch_send_deadline: 100ms}}}}\n"
    );
    // Prometheus must not merge the blocks while they are read.
    let old = Prometheus::start(
        &old,
        &config,
        &[KEEPS_ALL, "--storage.tsdb.max-block-duration=2h"],
    );
    wait_for("a live sample", || instant_value(ours, "up"));
    desk.ends_with(0, "cluster limits set retention=100d");
    let imported = desk.ends_with(0, "import --prometheus-tsdb old/data");
    assert_contains!(imported, "7200 new samples were stored, 0 already existed\n");

    let end = now_ms() / 1_000 + 1;
    let oldest_newest =
        "min(timestamp(up) or label_replace(timestamp(scrape_duration_seconds), 'a', 'b', '', ''))";
    wait_for("later samples", || {
        instant_value(ours, oldest_newest).filter(|time| *time > end as f64)
    });
    // The long block duration keeps this Prometheus from compacting, because Prometheus can lose the first sample of a
    // series that begins during a head compaction. The test about lost responses uses the default duration instead,
    // with which Prometheus refuses samples that are an hour behind.
    let flags = [RECEIVER, KEEPS_ALL, "--storage.tsdb.min-block-duration=100d"];
    let new = Prometheus::start(&desk.dir.path().join("new"), "", &flags);
    desk.ends_with(
        0,
        &format!(
            "export --remote-write http://{}/api/v1/write --end {end}",
            new.address
        ),
    );

    let start = (end - 61 * DAY).to_string();
    let end = end.to_string();
    let steps = [("start", start.as_str()), ("end", &end), ("step", "6h")];
    for (path, query, times) in [
        ("/api/v1/query", "up[61d]", &[("time", end.as_str())][..]),
        ("/api/v1/query", "scrape_duration_seconds[61d]", &[("time", &end)]),
        ("/api/v1/query", "requests_total[61d]", &[("time", &end)]),
        ("/api/v1/query_range", "avg_over_time(up[1d])", &steps),
        (
            "/api/v1/query_range",
            "sum(max_over_time(requests_total[6h]))",
            &steps,
        ),
        (
            "/api/v1/query_range",
            "count(count_over_time(requests_total[7d]))",
            &steps,
        ),
    ] {
        let parameters = [&[("query", query)], times].concat();
        let expected = ask(&old.address, path, &parameters);
        assert_ne!(expected, Value::Array(Vec::new()), "{query}");
        for address in [ours, &new.address] {
            let found = ask(address, path, &parameters);
            assert!(
                alike(&found, &expected),
                "{query} at {address}:\n{found}\n{expected}"
            );
        }
    }
}

/// Starts a proxy that passes each request on, and reports the server's status to the test. It responds with the status
/// that the test sends back, and hangs up if it gets none.
fn start_proxy(to: &str) -> (MockServer, Receiver<(u16, Sender<u16>)>) {
    let to = to.to_owned();
    let (report, reports) = channel();
    let proxy = MockServer::start(move |request| {
        let (status, text) = post(&to, "/api/v1/write", &[], &request.body);
        let (respond, chosen) = channel();
        report.send((status, respond)).unwrap();
        chosen
            .recv()
            .map_or_else(|_| Response::hang_up(), |status| Response::new(status, text))
    });
    (proxy, reports)
}

#[test]
#[ignore = "long: make test-long"]
fn prometheus_gets_everything_in_spite_of_lost_answers_and_a_killed_export() {
    if is_missing("interrupted remote write", &["prometheus"]) {
        return;
    }
    let desk = Desk::start(&[]);
    let first = (now_ms() / 1_000 / HOUR - 5) * HOUR;
    let mut text =
        format!("# TYPE orders counter\norders_total 1 {first} # {{trace_id=\"4be1\"}} 1 {first}\n");
    for (tank, step) in (0..100).flat_map(|tank| (0..4 * 240).map(move |step| (tank, step))) {
        writeln!(text, "litres{{tank=\"{tank}\"}} {step} {}", first + step * 15).unwrap();
    }
    desk.import(&text);
    let flags = [RECEIVER, "--enable-feature=exemplar-storage"];
    let prometheus = Prometheus::start(&desk.dir.path().join("prometheus"), "", &flags);
    let (proxy, passed_on) = start_proxy(&prometheus.address);
    let line = format!("export --remote-write {} --start now-1d", proxy.url("/"));

    let mut requests = 0;
    let mut refused = 0;
    let mut runs = Vec::new();
    for _ in 0..3 {
        let mut export = desk
            .prepare(&mut quorate(), &line)
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        wait_for("the export's end", || {
            let Ok((status, respond)) = passed_on.try_recv() else {
                return export.try_wait().unwrap().map(drop);
            };
            requests += 1;
            refused += usize::from(status == 400);
            // Kill the export at the 8th and at the 13th request. The first request has the metadata, each hour takes
            // three requests, and each refused request is followed by two probes.
            if [8, 13].contains(&requests) {
                return export.kill().ok();
            }
            respond.send(if requests == 3 { 502 } else { status }).unwrap();
            None
        });
        runs.push(export.wait_with_output().unwrap());
    }
    let last = said(&runs[2]);
    assert!(runs[2].status.success(), "{last}");
    assert_contains!(said(&runs[0]), "502 Bad Gateway");
    assert_contains!(last, "resuming an interrupted export");
    assert_eq!(refused, 9, "three requests are sent twice, and probed");
    assert_eq!(
        instant_value(&prometheus.address, "sum(count_over_time(litres[1d]))"),
        Some(96_000.0)
    );
    let exemplars = data(
        &prometheus.address,
        "/api/v1/query_exemplars",
        &[("query", "orders_total")],
    );
    assert_eq!(exemplars[0]["exemplars"][0]["labels"]["trace_id"], "4be1");

    // The export is complete, so the next one starts over, with samples that Prometheus no longer accepts.
    let direct = format!("export --remote-write http://{}/api/v1/write", prometheus.address);
    assert_contains!(desk.ends_with(1, &direct), "out_of_order_time_window");
}

#[test]
fn another_cluster_gets_metadata_and_exemplars() {
    let old = Desk::start(&[]);
    let new = Desk::start(&[]);
    let time = now_ms() / 1_000 - 60;
    // The exemplar of the gauge is later than its last sample.
    old.import(&format!(
        "# TYPE orders counter\n# HELP orders Orders taken.\norders_total 7 {time} # {{trace_id=\"a\"}} 1 {time}\n\
         # TYPE room_celsius gauge\n# UNIT room_celsius celsius\nroom_celsius 21 {time} # {{trace_id=\"b\"}} 1 {}\n\
         room_celsius{{__start_timestamp__=\"ms\"}} 5 {time}\n",
        time + 1
    ));
    let sent = old.ends_with(
        0,
        &format!(
            "export --remote-write http://{}/api/v1/write",
            new.cluster.http(0)
        ),
    );
    assert_contains!(
        sent,
        "2 samples of 2 series\nthe start timestamps of 1 metric were left out",
    );
    let all = [("query", "{__name__=~\".+\"}")];
    for (path, parameters) in [("/api/v1/metadata", &[][..]), ("/api/v1/query_exemplars", &all)] {
        let [before, after] = [&old, &new].map(|desk| data(desk.cluster.http(0), path, parameters));
        assert!(before.to_string().contains("orders") && before.to_string().contains("room"));
        assert_eq!(after, before);
    }
    assert_contains!(
        old.ends_with(0, "export --openmetrics -"),
        "1 exemplars were left out",
    );
}

#[test]
fn a_file_that_was_cut_off_is_completed() {
    let desk = Desk::start(&[]);
    let first = now_ms() / 1_000 - 10 * DAY;
    // The names are long, so that the list of names takes several pieces.
    let name = "long_".repeat(20);
    let mut text = String::new();
    for family in 0..150 {
        writeln!(text, "# TYPE {name}{family} summary").unwrap();
        for (suffix, day) in ["count", "sum"]
            .iter()
            .flat_map(|suffix| (0..10).map(move |day| (suffix, day)))
        {
            writeln!(text, "{name}{family}_{suffix} {day} {}", first + day * DAY).unwrap();
        }
    }
    desk.import(&text);
    let read = |name: &str| std::fs::read_to_string(desk.dir.path().join(name));
    assert_contains!(
        desk.ends_with(0, "export --openmetrics whole.om"),
        "3000 samples of 300 series\n",
    );
    let whole = read("whole.om").unwrap();

    let line = "export --openmetrics cut.om";
    let cut_off = || {
        // `ulimit -f` counts blocks of 512 bytes.
        let script = format!("ulimit -f {} && exec \"$0\" \"$@\"", whole.len() * 2 / 3 / 512);
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).arg(crate::support::binary());
        assert!(!desk.prepare(&mut shell, line).output().unwrap().status.success());
    };
    cut_off();
    assert_contains!(desk.ends_with(0, line), "before the interruption");
    assert_eq!(read("cut.om").unwrap(), whole);
    assert!(read("cut.om.quorate-export").is_err());

    // This time, another file has replaced the file that was truncated.
    cut_off();
    desk.put("cut.om", &"x".repeat(whole.len()));
    assert_eq!(desk.ends_with(0, line), "3000 samples of 300 series\n");
    assert_eq!(read("cut.om").unwrap(), whole);
}
