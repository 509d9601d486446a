//! Tests the commands that apply rules from git, try out a configuration, and evaluate rules over past data.

use std::process::Output;

use crate::support::commands::said;
use crate::support::{Cluster, JSON, assert_contains, data, now_ms, post, remote_write, series, wait_until};
use quorate_proto::v1::{BucketSpan, Histogram, histogram::Count};
use serde_json::{Value, json};

/// A node, and a folder in which commands run.
struct Desk {
    cluster: Cluster,
    folder: tempfile::TempDir,
}

impl Desk {
    fn start() -> Desk {
        let folder = tempfile::tempdir().unwrap();
        let cluster = Cluster::start(&folder.path().join("cluster"), 1);
        let desk = Desk { cluster, folder };
        // The group that holds rules is added a moment after the start.
        wait_until("the rules", || desk.run("alerts config delete").status.success());
        desk
    }

    fn put(&self, name: &str, text: &str) {
        let path = self.folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    fn run(&self, line: &str) -> Output {
        self.cluster
            .command(line)
            .current_dir(&self.folder)
            .output()
            .unwrap()
    }

    /// Runs a command that must succeed, and returns its stdout and its stderr.
    fn ok(&self, line: &str) -> (String, String) {
        let output = self.run(line);
        let [out, notes] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(output.status.success(), "{line}: {out}{notes}");
        (out, notes)
    }

    /// Runs a command that must fail, and returns everything that it printed.
    fn fails(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(!output.status.success(), "{line}");
        said(&output)
    }

    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(line).0).unwrap()
    }

    /// Returns `NAMESPACE:GROUP` for each rule group that the cluster has.
    fn groups(&self) -> String {
        let groups = self.json("rules list --json");
        let groups = groups.as_array().unwrap().iter();
        let name = |group: &Value| {
            [&group["namespace"], &group["name"]]
                .map(|part| part.as_str().unwrap())
                .join(":")
        };
        groups.map(name).collect::<Vec<_>>().join(" ")
    }

    /// Stores the series `load` with one value per minute, starting three hours ago. Returns the first timestamp, in
    /// Unix seconds.
    fn store_load(&self, values: &[u32]) -> i64 {
        let start = (now_ms() / 60_000 - 180) * 60;
        let lines = (0..)
            .zip(values)
            .map(|(at, value)| format!("load{{host=\"a\"}} {value} {}\n", start + 60 * at));
        self.put("load.om", &(lines.collect::<String>() + "# EOF\n"));
        self.ok("import --openmetrics load.om");
        start
    }
}

fn rules(group: &str, expr: &str) -> String {
    format!("groups: [{{name: {group}, rules: [{{alert: Down, expr: {expr}}}]}}]")
}

#[test]
fn a_folder_is_applied_as_a_whole_or_not_at_all() {
    let desk = Desk::start();
    desk.put("old.yml", &rules("old", "up"));
    desk.put("git/db/alerts.yml", &rules("db", "up"));
    desk.put("git/web/alerts.yml", &rules("web", "up"));
    let manifest = format!(
        "kind: PrometheusRule\nmetadata: {{namespace: ops, name: k}}\nspec: {{{}}}",
        rules("k", "up")
    );
    desk.put("git/k.yaml", &manifest);
    // A development cluster begins with rules of its own, so prune them first.
    desk.ok("rules apply old.yml --prune");

    assert_contains!(
        desk.fails("rules apply git/db/alerts.yml git/web/alerts.yml"),
        "--root"
    );
    // The command itself finds the first mistake. Only the node can detect the second.
    for (expr, location) in [("up ==", "git/z.yml:1:"), ("info(up)", "z.yml:1:")] {
        desk.put("git/z.yml", &rules("z", expr));
        assert!(desk.fails("rules apply git --prune").contains(location));
    }
    std::fs::remove_file(desk.folder.path().join("git/z.yml")).unwrap();
    assert_contains!(
        desk.fails("rules apply git/*.rules --prune"),
        "names no rule file"
    );
    let (plan, _) = desk.ok("rules apply git --prune --dry-run");
    assert!(
        plan.ends_with("would add 3 groups, change 0 and remove 1; nothing is applied\n"),
        "{plan}"
    );
    assert_eq!(desk.groups(), "old.yml:old");

    let (_, notes) = desk.ok("rules apply git --prune");
    assert_eq!(notes, "old.yml: removed group old (1 rule)\n");
    assert_eq!(desk.groups(), "db/alerts.yml:db ops/k:k web/alerts.yml:web");
    assert_eq!(
        desk.ok("rules apply git --prune --dry-run").0,
        "nothing would change\n"
    );
    desk.put("git/db/alerts.yml", &rules("db", "down"));
    let (plan, _) = desk.ok("rules apply --root git git/db/alerts.yml --dry-run");
    assert_contains!(plan, "-     expr: up\n+     expr: down\n");

    desk.ok("rules apply git/db/alerts.yml");
    let (_, notes) = desk.ok("rules apply git/web/alerts.yml");
    assert_contains!(notes, "removed group db", "another file of this name");
    desk.ok("rules delete alerts.yml");
    assert_contains!(desk.fails("rules delete alerts.yml"), "there are no rules");
}

#[test]
fn a_file_may_be_larger_than_a_usual_grpc_message() {
    let desk = Desk::start();
    let rule = format!(
        "{{alert: A, expr: up == 0, annotations: {{text: {}}}}}",
        "x".repeat(5_000)
    );
    let groups = (0..1_000).map(|at| format!("- {{name: g{at}, interval: 1h, rules: [{rule}]}}\n"));
    desk.put("large.yml", &format!("groups:\n{}", groups.collect::<String>()));
    assert_eq!(
        desk.ok("rules apply large.yml").0,
        "large.yml: 1000 rules in 1000 groups\n"
    );
    assert_eq!(
        desk.ok("rules apply large.yml --dry-run").0,
        "nothing would change\n"
    );
}

#[test]
fn the_past_is_backfilled_and_replayed() {
    let desk = Desk::start();
    let start = desk.store_load(&[1, 9, 1, 9, 9, 9, 9, 1, 1, 1, 1, 9]);
    desk.put(
        "r.yml",
        "groups:\n- name: g\n  rules:\n  - {record: doubled, expr: high * 2}\n  - {record: high, expr: load > 5}\n  \
         - {record: own_time, expr: load @ end()}\n  - {alert: High, expr: high, for: 2m, keep_firing_for: 1m}\n",
    );
    let span = format!("r.yml --start {start} --end {}", start + 11 * 60);
    desk.ok(&format!("rules backfill {span}"));
    let minutes = |query: &str| {
        let first = start.to_string();
        let last = (start + 11 * 60).to_string();
        let parameters = [
            ("query", query),
            ("start", &first),
            ("end", &last),
            ("step", "60"),
        ];
        let answer = data(desk.cluster.http(0), "/api/v1/query_range", &parameters);
        let points = answer["result"][0]["values"].as_array().unwrap().iter();
        points
            .map(|point| (point[0].as_i64().unwrap() - start) / 60)
            .collect::<Vec<_>>()
    };
    assert_eq!(minutes("doubled == 18"), [1, 3, 4, 5, 6, 11]);
    assert_eq!(minutes("own_time == load").len(), 12);
    let (again, _) = desk.ok(&format!("rules backfill {span}"));
    assert!(
        again.starts_with("high: 0 new samples were stored, 8 already existed\n"),
        "{again}"
    );

    let (replayed, _) = desk.ok(&format!("rules replay {span} --json"));
    let episodes = replayed.lines().map(|line| {
        let episode: Value = serde_json::from_str(line).unwrap();
        ["activeAtMs", "firedAtMs", "endedAtMs"]
            .map(|key| episode[key].as_i64().map(|ms| (ms / 1_000 - start) / 60))
    });
    let expected = [
        [Some(1), None, Some(2)],
        [Some(3), Some(5), Some(8)],
        [Some(11), None, None],
    ];
    assert_eq!(episodes.collect::<Vec<_>>(), expected);
    assert_eq!(desk.ok("alerts history --json").0, "");

    // Backfill two rules: the series of `live` already has a recent sample, and `clash` fails while the load is high.
    desk.put(
        "live.om",
        &format!("live{{host=\"a\"}} 1 {}\n# EOF\n", now_ms() / 1_000),
    );
    desk.ok("import --openmetrics live.om");
    desk.put(
        "r.yml",
        "groups:\n- name: g\n  rules:\n  - {record: live, expr: load}\n  \
         - {record: clash, expr: 'load + on() {__name__=~\"load|high\"}'}\n",
    );
    let said = desk.fails(&format!("rules backfill {span}"));
    for part in ["live: 12 new samples were stored", "6 evaluations failed"] {
        assert!(said.contains(part), "{said}");
    }
    assert_eq!(minutes("timestamp(clash) == time()"), [0, 2, 7, 8, 9, 10]);
    assert_eq!(minutes("live == load").len(), 12);
}

#[test]
fn histograms_are_backfilled_as_histograms() {
    let desk = Desk::start();
    let start = (now_ms() / 60_000 - 180) * 60;
    let histogram = Histogram {
        timestamp: start * 1_000,
        count: Some(Count::CountFloat(4.0)),
        sum: Some(6.0),
        positive_spans: vec![BucketSpan { offset: 1, length: 1 }],
        positive_counts: vec![4.0],
        ..Histogram::default()
    };
    let latency = series(&[("__name__", "latency")], Vec::new(), vec![histogram]);
    assert_eq!(remote_write(desk.cluster.http(0), vec![latency]).0, 204);
    desk.put(
        "r.yml",
        "groups: [{name: g, rules: [{record: twice, expr: latency * 2}]}]",
    );
    desk.ok(&format!("rules backfill r.yml --start {start}"));
    let count = |minute: i64| {
        let time = (start + 60 * minute).to_string();
        let parameters = [("query", "histogram_count(twice)"), ("time", &time)];
        data(desk.cluster.http(0), "/api/v1/query", &parameters)["result"][0]["value"][1].clone()
    };
    assert_eq!([count(4), count(5)], [json!("8"), Value::Null]);
}

const CONFIG: &str = "templates: [z.tmpl, a.tmpl]\nreceivers: [{name: rest}, {name: db}]\n\
    time_intervals: [{name: past, time_intervals: [{years: ['2001']}]}]\n\
    route: {receiver: rest, routes: [{receiver: db, matchers: [team=db], group_by: [team], mute_time_intervals: [past]}]}\n";

#[test]
fn a_file_and_the_cluster_route_and_render_alike() {
    let desk = Desk::start();
    desk.put("am.yml", CONFIG);
    desk.put("z.tmpl", r#"{{ define "title" }}overridden{{ end }}"#);
    desk.put("a.tmpl", r#"{{ define "title" }}{{ .Receiver }} {{ .Status }} {{ .GroupLabels.team }} {{ .CommonLabels.x }}{{ end }}"#);
    desk.ok("alerts config apply am.yml");
    for source in ["", " --config am.yml"] {
        let routes = desk.json(&format!(
            "alerts route Down team=db --json --time 1000000000{source}"
        ));
        assert_eq!(routes[0]["groupLabels"], json!({"team": "db"}));
        assert_eq!(routes[0]["muted"], "in the time interval past");
        desk.ok(&format!("alerts route Down team=db --expect db{source}"));
        assert_contains!(
            desk.fails(&format!("alerts route Down --expect db{source}")),
            "found rest"
        );
        let render = |rest: &str| {
            desk.ok(&format!("alerts render title team=db x=<{rest}{source}"))
                .0
        };
        assert_eq!(render(""), "db firing db <\n");
        assert_eq!(render(" --html --resolved"), "db resolved db &lt;\n");
        assert_contains!(desk.fails(&format!("alerts render misspelt{source}")), "misspelt");
    }
}

#[test]
fn alerts_are_filtered_and_silenced() {
    let desk = Desk::start();
    let alerts = (0..150).map(|at| json!({"labels": {"alertname": "Many", "at": at.to_string()}}));
    let odd = json!({"labels": {"alertname": "Odd", "text": "\u{1b}[2J\t"}});
    let body = alerts.chain([odd]).collect::<Value>().to_string();
    assert_eq!(
        post(desk.cluster.http(0), "/alertmanager/api/v2/alerts", &[JSON], body).0,
        200
    );

    let (all, _) = desk.ok("alerts");
    assert_contains!(all, "151 alerts", "the first 100 are shown");
    assert_eq!(desk.json("alerts --json").as_array().unwrap().len(), 151);
    for command in [
        "alerts Odd",
        "alerts list alertname=Odd",
        "alerts history Odd --kind fired",
    ] {
        let (shown, _) = desk.ok(command);
        assert!(
            shown.contains(r"text=\u001b[2J\t") && !shown.contains("Many"),
            "{shown}"
        );
    }

    let (id, notes) = desk.ok("silence add Many at=~1. text!=\"\ta\" --start +1h --duration 2h");
    assert_contains!(notes, "matches 10 firing alerts");
    assert_eq!(
        desk.ok(&format!("silence extend {} --duration 30m", id.trim())).0,
        id
    );
    let silence = &desk.json("silence list --json")[0];
    let length_ms = silence["endsAtMs"].as_i64().unwrap() - silence["startsAtMs"].as_i64().unwrap();
    assert_eq!((length_ms, &silence["state"]), (150 * 60_000, &json!("pending")));
}

#[test]
fn an_slo_is_applied_listed_shown_and_removed() {
    let desk = Desk::start();
    // For twenty minutes, 1 of 200 requests has failed: five times what the target allows.
    let start = (now_ms() / 60_000 - 20) * 60;
    let counter = |name: &'static str, step: i64| {
        (0..=20).map(move |at| {
            format!(
                "{name}{{region=\"eu\"}} {} {}\n",
                900 + step * at,
                start + 60 * at
            )
        })
    };
    let samples: String = counter("all", 200).chain(counter("failed", 1)).collect();
    desk.put("events.om", &(samples + "# EOF\n"));
    desk.ok("import --openmetrics events.om");
    let slo = "slos: [{name: shop, errors: failed, total: all, target: 99.9, by: region}]";
    desk.put("slos.yml", slo);
    desk.ok("rules backfill slos.yml --start -10m");
    assert_contains!(
        desk.ok("rules replay slos.yml --start -5m").0,
        "sloth_severity=ticket"
    );

    let (_, notes) = desk.ok("rules apply slos.yml --prune");
    assert_contains!(notes, "quorate cluster limits set retention=30d");
    assert_eq!(desk.groups(), "slos.yml:slo-budget-shop slos.yml:slo-burn-shop");
    let listed = &desk.json("slos list --json")[0];
    assert_eq!(
        (&listed["id"], &listed["by"]),
        (&json!("shop"), &json!({"region": "eu"}))
    );
    for (key, expected) in [("burnRate", 5.0), ("remainingBudget", -4.0), ("target", 0.999)] {
        assert!(
            (listed[key].as_f64().unwrap() - expected).abs() < 1e-6,
            "{listed}"
        );
    }
    assert_contains!(desk.ok("slos list").0, "h of 30d");

    let generated = desk.ok("slos generate slos.yml").0;
    let dashboard = include_str!("../../deploy/dashboards/slos.json");
    let words = dashboard.split(|c: char| !c.is_ascii_alphanumeric() && !"_:".contains(c));
    for metric in words.filter(|word| word.starts_with("slo:")) {
        assert_contains!(generated, &format!("record: \"{metric}\""));
    }
    desk.put("generated.yml", &generated);
    assert_contains!(desk.ok("rules apply generated.yml").0, "19 rules");
    desk.ok("cluster limits set retention=30d");
    let (_, notes) = desk.ok("rules apply slos.yml");
    assert!(
        notes.contains("namespace generated.yml has the rules of the SLO shop")
            && !notes.contains("retention")
    );

    desk.put("slos.yml", "slos: []");
    assert_contains!(
        desk.ok("rules apply slos.yml --prune").1,
        "slos.yml: removed group slo-burn-shop"
    );
    assert_eq!(desk.groups(), "");
}
