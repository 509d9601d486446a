//! `quorate tsdb delete`, and what the dumps of a data directory show afterwards.

use serde_json::{Value, json};

use crate::support::nodes::Nodes;
use crate::support::{now_ms, quorate};

#[test]
fn a_disabled_admin_api_is_reported_before_the_confirmation() {
    let nodes = Nodes::new(&[]).bootstrapped(1, 1);

    for line in [
        "tsdb delete --match m",
        "traces delete 7",
        "logs delete {job=\"a\"}",
    ] {
        nodes.assert_refused(line, "set enable_admin_api");
    }
}

#[test]
fn only_the_named_samples_are_deleted_and_only_after_a_confirmation() {
    let mut nodes = Nodes::new(&["--enable-admin-api".to_owned()]).bootstrapped(1, 1);
    let [early, late] = [600, 60].map(|ago| now_ms() / 1_000 - ago);
    let samples =
        ["new", "old"].map(|job| format!("m{{job=\"{job}\"}} 1 {early}\nm{{job=\"{job}\"}} 2 {late}\n"));
    nodes.apply("import --openmetrics", &(samples.concat() + "# EOF\n"));
    let count = |job: &str| {
        let line = format!("query --json count_over_time(m{{job='{job}'}}[1h])");
        let response: Value = serde_json::from_str(&nodes.run(&line)).unwrap();
        let count = response["data"]["result"][0]["value"][1].as_str();
        count.map_or(0, |count| count.parse().unwrap())
    };
    let counts = || ["new", "old"].map(count);

    let delete = "tsdb delete --match m{job='old'}";
    nodes.assert_refused(delete, "to delete all samples of 1 series, add --yes");
    nodes.assert_refused("tsdb delete --yes --match m{", "--match m{: ");
    for everything in ["{}", "{job!='new'}", "{job=~'.*'}"] {
        nodes.assert_refused(
            &format!("tsdb delete --yes --match {everything}"),
            "lack its labels",
        );
    }
    nodes.assert_refused(&format!("{delete} --yes --start 2 --end 1"), "after the end");
    let elsewhere = nodes.try_run(&format!("{delete} --yes --tenant other"));
    let said = &elsewhere.stderr;
    assert!(said.contains("no series matches within the retention"), "{said}");
    assert!(elsewhere.stdout.starts_with("No series matched."));
    let mistaken = nodes.try_run("series delete m");
    assert!(
        mistaken.stderr.contains("quorate tsdb delete"),
        "{}",
        mistaken.stderr
    );
    assert_eq!(counts(), [2, 2]);

    nodes.run(&format!("{delete} --yes --since 5m"));
    assert_eq!(counts(), [2, 1]);
    let deleted = nodes.run(&format!("{delete} --yes --tenant default"));
    assert_eq!(deleted, "Deleted all samples of 1 series of tenant default.\n");
    assert_eq!(counts(), [2, 0]);

    nodes.stop(1);
    let dump = |line: &str| -> Vec<Value> {
        let output = quorate()
            .args(line.split(' '))
            .arg(nodes.data_dir(1))
            .output()
            .unwrap();
        let rows = serde_json::Deserializer::from_slice(&output.stdout).into_iter();
        rows.map(Result::unwrap).collect()
    };
    let kept = |value, seconds| {
        let labels = json!({"__name__": "m", "job": "new"});
        json!({"tenant": "default", "labels": labels, "timeMs": seconds * 1_000, "value": value})
    };
    assert_eq!(
        dump("storage dump --json --samples"),
        [kept("1", early), kept("2", late)]
    );
    let series = dump("storage dump --json --match {job='new'}");
    assert!(
        series[0]["shard"].is_u64() && series.iter().any(|row| row["lastMs"] == late * 1_000),
        "{series:?}"
    );
    let log = dump("raft-log dump --json --entries --group 0");
    assert_eq!(log.last().unwrap()["entries"], log.len() - 1);
}
