//! The two ways into pandas: `quorate query --csv`, and the example that plots over gRPC.

use std::path::Path;
use std::process::Command;

use crate::support::{Cluster, commands, float_series, is_missing, not_run, now_ms, quorate, store};

/// The path of Debian's Python. Debian's Python packages are visible only to this interpreter.
const PYTHON: &str = "/usr/bin/python3";
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const ROOM: &str = "a,\"b\"\n$ü$";
const READ_CSV: &str = r#"
import json, pandas
frame = pandas.read_csv("result.csv", parse_dates=["timestamp"], float_precision="round_trip")
print(json.dumps([[row.timestamp.value // 10**6, row.room, repr(row.value)] for row in frame.itertuples()]))
"#;

fn output(command: &mut Command, dir: &Path) -> String {
    commands::output(command.current_dir(dir).env("PYTHONPATH", dir))
}

#[test]
fn pandas_reads_csv_and_the_example_plots_a_query() {
    if is_missing("pandas", &["protoc"]) {
        return;
    }
    let modules =
        "import importlib.util as u; assert all(map(u.find_spec, ['grpc', 'matplotlib', 'pandas']))";
    if !Command::new(PYTHON)
        .args(["-c", modules])
        .output()
        .is_ok_and(|found| found.status.success())
    {
        return not_run("pandas", "Python's packages not found; run scripts/setup.sh");
    }
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let last_ms = now_ms() - 60_000;
    let cluster = Cluster::start(&dir.join("cluster"), 1);
    let of = |name, values: &[f64]| {
        let times = (1 - values.len() as i64..).map(|step| last_ms + step * 60_000);
        float_series(
            &[("__name__", name), ("room", ROOM)],
            times.zip(values.iter().copied()),
        )
    };
    let odd = [0.1 + 0.2, 1e-300, f64::NAN, f64::INFINITY, f64::NEG_INFINITY];
    store(
        cluster.http(0),
        vec![of("odd", &odd), of("celsius", &[20.5, 23.25, 21.0])],
    );

    let csv = output(
        quorate().args(["query", "--csv", "odd[1h]", "--endpoint", cluster.grpc(0)]),
        dir,
    );
    std::fs::write(dir.join("result.csv"), csv).unwrap();
    let rows = output(Command::new(PYTHON).args(["-c", READ_CSV]), dir);
    let values = ["0.30000000000000004", "1e-300", "nan", "inf", "-inf"];
    let expected = (-4..)
        .zip(values)
        .map(|(step, value)| (last_ms + step * 60_000, ROOM.to_owned(), value.to_owned()));
    assert_eq!(
        serde_json::from_str::<Vec<(i64, String, String)>>(&rows).unwrap(),
        Vec::from_iter(expected)
    );

    let protoc = [
        &format!("-I{ROOT}/proto/proto"),
        "--python_out=.",
        "quorate/v1/write.proto",
        "quorate/v1/query.proto",
    ];
    output(Command::new("protoc").args(protoc), dir);
    let example = [
        &format!("{ROOT}/examples/python/plot.py"),
        "celsius",
        "--endpoint",
        cluster.grpc(0),
    ];
    let summary = output(Command::new(PYTHON).args(example), dir);
    let row = summary.lines().nth(1).unwrap();
    let words: Vec<&str> = row.split_whitespace().collect();
    assert_eq!(
        (words[0], words[1], words[3]),
        (r#"celsius{room="a,\"b\"\n$ü$"}"#, "20.5", "23.25"),
        "{summary}"
    );
    assert!(
        std::fs::read(dir.join("plot.png"))
            .unwrap()
            .starts_with(b"\x89PNG")
    );
}
