//! Tests which rules are generated from SLO files, and which files are refused. The crate `rule-tests` evaluates the
//! generated rules.

use quorate_promql::Features;

use super::*;
use crate::rules::{Rule, RuleFile, duplicates, read_rule_file, read_rules, write_rules_in_blocks};

const READING: Reading = Reading {
    features: Features::ALL,
    ignores_unknown_keys: false,
    language: None,
};

const OWN: &str = "\
slos:
  - name: shop
    errors: requests_total{code='500'}
    total: requests_total
    target: 99.9
";

const SLOTH: &str = "\
version: prometheus/v1
service: shop
labels: {team: web}
slos:
  - name: orders
    objective: 99.5
    sli:
      events:
        error_query: sum(rate(failed_total[{{.window}}]))
        total_query: sum(rate(orders_total[{{ .window }}]))
    alerting:
      name: OrdersFail
      labels: {tier: 1}
      page_alert: {labels: {severity: high}}
";

const OPEN_SLO: &str = "\
apiVersion: openslo/v1alpha
kind: SLO
metadata: {name: orders}
spec:
  service: shop
  timeWindows: [{count: 28, unit: Day}]
  objectives:
    - target: 0.99
      ratioMetrics:
        good: {source: prometheus, queryType: promql, query: 'sum(rate(good_total[{{.window}}]))'}
        total: {source: prometheus, queryType: promql, query: 'sum(rate(orders_total[{{.window}}]))'}
";

fn read(text: &str) -> RuleFile {
    read_rule_file(text, READING).unwrap()
}

fn groups(text: &str) -> Vec<RuleGroup> {
    let documents = read(text).documents.into_iter();
    documents.flat_map(|document| document.groups).collect()
}

fn rules(text: &str, name: &str) -> Vec<Rule> {
    let all = groups(text).into_iter().flat_map(|group| group.rules);
    all.filter(|rule| rule.name == name).collect()
}

fn assert_refused(text: &str, expected: &str) {
    let errors = read_rule_file(text, READING).unwrap_err();
    let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
    assert!(
        errors.len() == 1 && errors[0].starts_with(expected),
        "{expected}: {errors:?}"
    );
}

/// The ranges of the recorded error ratios.
fn ranges(text: &str) -> String {
    let all = groups(text).into_iter().flat_map(|group| group.rules);
    let ranges: Vec<String> = all
        .filter_map(|mut rule| rule.labels.remove(series::WINDOW))
        .collect();
    ranges.join(" ")
}

/// [`SLOTH`] as a Kubernetes object.
fn manifest() -> String {
    let spec = SLOTH.replace("_query", "Query").replace("_alert", "Alert");
    let spec: String = spec.lines().skip(1).flat_map(|line| ["  ", line, "\n"]).collect();
    format!("kind: PrometheusServiceLevel\nmetadata: {{name: shop, namespace: web}}\nspec:\n{spec}")
}

#[test]
fn generated_rules_read_back_as_a_file_of_prometheus() {
    let second = OWN.replace("shop", "cart").replace("errors", "good") + "    by: [k8s.zone, region]\n";
    let text = [OWN, &second, SLOTH, OPEN_SLO].join("---\n");
    let file = read(&text);
    let groups = groups(&text);
    assert_eq!(
        read_rules(&write_rules_in_blocks(&groups), READING).unwrap(),
        groups
    );
    assert_eq!(duplicates(&groups), []);
    let ids: Vec<&str> = file.slos.iter().map(|slo| slo.id.as_str()).collect();
    assert_eq!(ids, ["shop", "cart", "shop-orders", "shop-orders-0"]);
    assert_eq!(file.warnings, []);
    // SLO files are not plain rule files, because a node must get the generated rules and not the definition.
    assert!(!read(OWN).is_plain && !read(SLOTH).is_plain && !read("slos: []").is_plain);
    assert!(
        read_rules(OWN, READING).unwrap_err()[0]
            .what
            .contains("quorate rules apply")
    );
}

#[test]
fn short_windows_have_shorter_ranges() {
    for (window, expected) in [
        ("30d", "5m 30m 1h 6h 2h 1d 3d 30d"),
        ("28d", "5m 30m 1h 6h 2h 1d 3d 4w"),
        ("366d", "5m 30m 1h 6h 2h 1d 3d 366d"),
        ("1w", "5m 7m 14m 1h24m 28m 5h36m 16h48m 1w"),
        ("1d", "5m 10m 12m 48m 2h24m 1d"),
    ] {
        assert_eq!(ranges(&format!("{OWN}    window: {window}\n")), expected);
    }
    for days in 1..=MAX_WINDOW_DAYS / 10 {
        assert_eq!(duplicates(&groups(&format!("{OWN}    window: {days}d\n"))), []);
    }
}

#[test]
fn alerts_can_be_relabelled_or_turned_off() {
    let severities = |keys: &str| {
        let alerts = rules(&format!("{OWN}    {keys}\n"), "ErrorBudgetBurn").into_iter();
        Vec::from_iter(alerts.map(|mut alert| alert.labels.remove("severity").unwrap_or_default()))
    };
    assert_eq!(severities(""), ["critical", "warning"]);
    assert_eq!(severities("page: {severity: p1}"), ["p1", "warning"]);
    assert_eq!(severities("page: false"), ["warning"]);
    assert_eq!(severities("labels: {severity: low}"), ["", ""]);
    assert_eq!(ranges(&format!("{OWN}    ticket: no\n")), "5m 30m 1h 6h 30d");
    let low = read(&OWN.replace("99.9", "80%"));
    assert!(low.warnings[0].what.contains("never pages"));
}

#[test]
fn mistakes_are_reported_at_their_line() {
    let total = "total: requests_total";
    for (from, to, expected) in [
        ("99.9", "0.999", "5:13: `target`: it is in percent"),
        ("99.9", "100", "5:13: `target`: 100 % leaves no error budget"),
        ("99.9", "99,9", "5:13: `target`: expected a percentage"),
        ("    target: 99.9\n", "", "2:5: `target` is missing"),
        (
            "99.9",
            "99.9\n    window: 367d",
            "6:13: `window`: expected whole days",
        ),
        (
            "99.9",
            "99.9\n    window: 36h",
            "6:13: `window`: expected whole days",
        ),
        ("99.9", "99.9\n    windw: 7d", "6:5: unknown key `windw`"),
        ("99.9", "99.9\n    good: ok_total", "2:5: an SLO needs either"),
        (
            "99.9",
            "99.9\n    by: a\n    labels: {a: b}",
            "2:5: `labels` would overwrite",
        ),
        (
            "99.9",
            "99.9\n    labels: {sloth_id: b}",
            "2:5: the label \"sloth_id\" is reserved",
        ),
        (
            "99.9",
            "99.9\n    annotations: {a: '{{ x }}'}",
            "2:5: SLO \"shop\": annotation \"a\"",
        ),
        ("shop", "a\"b", "2:11: `name`: expected ASCII letters"),
        ("{code='500'}", "", "2:5: `errors` and `total` are the same"),
        (total, "total: a{", "4:12: `total`: could not parse"),
        (
            total,
            "total: sum(a)",
            "4:12: `total`: expected the selector of a counter",
        ),
        (total, "total: rate(a[5m])", "4:12: `total`: write [{{.window}}]"),
        (
            total,
            "total: rate(a[{{.range}}])",
            "4:12: `total`: the template has no field .range",
        ),
        (
            total,
            "total: a[{{.window}}]",
            "4:12: `total`: the expression must return",
        ),
        (total, "total: increase(a[{{.window}}])", "2:5: only one of"),
        (
            total,
            "total: sum without (b) (rate(a[{{.window}}]))",
            "4:12: `total`: name the labels",
        ),
        (
            total,
            "total: 2 * sum(rate(a[{{.window}}]))\n    by: b",
            "4:12: `total`: an aggregation in it drops",
        ),
    ] {
        assert_refused(&OWN.replace(from, to), expected);
    }
    assert_refused(
        &[OWN, OWN].join("---\n"),
        "8:5: SLO \"shop\": the file has another",
    );
    for (from, to, expected) in [
        (
            "version: prometheus/v1",
            "version: 2",
            "1:10: `version`: expected prometheus/v1",
        ),
        ("{{ .window }}", "5m", "10:22: `total_query`: write [{{.window}}]"),
        ("      name: OrdersFail\n", "", "12:7: `alerting` needs a `name`"),
        (
            "    sli:",
            "    sli:\n      raw: {}",
            "8:7: `sli` needs exactly one",
        ),
        (
            "99.5",
            "99.5\n    plugins: {chain: [{id: mine}]}",
            "7:23: the plugin \"mine\" is not built in",
        ),
    ] {
        assert_refused(&SLOTH.replace(from, to), expected);
    }
    assert_refused(
        &OPEN_SLO.replace("0.99", "99"),
        "8:15: `target`: expected a share",
    );
    assert_refused(&OPEN_SLO.replace("Day", "Week"), "6:17: the time window needs");
}

/// If such a file were skipped, `--prune` would delete its rules.
#[test]
fn a_misspelt_file_of_slos_is_never_skipped() {
    assert_refused(
        &manifest().replace("ServiceLevel", "ServiceLevels"),
        "1:1: a manifest with `slos`",
    );
    assert_refused(&OWN.replace("slos", "slo"), "1:1: unknown key `slo`");
    let errors = read_rule_file(&SLOTH.replace("version", "#"), READING).unwrap_err();
    assert!(
        errors
            .iter()
            .any(|error| error.what.contains("needs `version: prometheus/v1`"))
    );
    let newer = read(&OPEN_SLO.replace("v1alpha", "v1"));
    assert!(newer.skipped[0].what.contains("only openslo/v1alpha"));
}

#[test]
fn a_short_file_cannot_stand_for_unbounded_rules() {
    let long = "x".repeat(100_000);
    let slo = |at| format!("- {{name: s{at}, errors: a, total: b, target: 99, labels: *long}}\n");
    let file = |count| format!("slos:\n{}", (0..count).map(slo).collect::<String>());
    let file = |count| file(count).replacen("*long", &format!("&long {{a: {long}}}"), 1);
    assert_eq!(read(&file(9)).slos.len(), 9);
    assert_refused(
        &file(20),
        "11:3: SLO \"s9\": the rules up to here have more than 16777216 bytes",
    );
    let chain = |count| {
        let plugins = vec!["{id: sloth.dev/core/alert_rules/v1}"; count].join(", ");
        format!("{SLOTH}slo_plugins: {{chain: [{plugins}]}}")
    };
    assert_eq!(groups(&chain(32)), groups(SLOTH));
    assert_refused(&chain(33), "15:14: an SLO can have at most 32 plugins");
}

#[test]
fn sloths_formats_have_its_groups_labels_and_thresholds() {
    let names: Vec<String> = groups(SLOTH).into_iter().map(|group| group.name).collect();
    let parts = ["sli-recordings", "meta-recordings", "alerts"];
    assert_eq!(names, parts.map(|part| format!("sloth-slo-{part}-shop-orders")));
    assert_eq!(ranges(SLOTH), "5m 30m 1h 2h 6h 1d 3d 30d");
    let hour = &rules(SLOTH, "slo:sli_error:ratio_rate1h")[0];
    assert_eq!(
        hour.expr,
        "(sum(rate(failed_total[1h])))\n/\n(sum(rate(orders_total[1h])))\n"
    );
    assert_eq!(
        series::matchers(&hour.labels),
        r#"{sloth_id="shop-orders", sloth_service="shop", sloth_slo="orders", sloth_window="1h", team="web"}"#
    );
    let alerts = rules(SLOTH, "OrdersFail");
    assert_eq!(
        alerts[0].labels,
        texts([("severity", "high"), ("sloth_severity", "page"), ("tier", "1")])
    );
    assert!(alerts[0].expr.contains("> (14.4 * 0.005)") && alerts[1].expr.contains("> (1 * 0.005)"));
    let four_weeks = rules(&format!("{SLOTH}window: 28d"), "OrdersFail");
    assert!(four_weeks[0].expr.contains("> (13.44 * 0.005)"));
    assert_eq!(
        rules(
            &format!("{SLOTH}      ticket_alert: {{disable: true}}"),
            "OrdersFail"
        ),
        alerts[..1]
    );

    assert_eq!(
        read(&manifest()).documents[0].namespace.as_deref(),
        Some("web/shop")
    );
    assert_eq!(rules(&manifest(), "OrdersFail"), alerts);
    let misspelt = read(&manifest().replace("pageAlert", "page_alert"));
    assert_eq!(
        misspelt.warnings[0].what,
        "unknown key `page_alert` has no effect, as in Sloth"
    );
    assert_eq!(
        (groups(OPEN_SLO).len(), ranges(OPEN_SLO)),
        (2, "5m 30m 1h 2h 6h 1d 3d 4w".to_owned())
    );
}

#[test]
fn sloths_plugins_run_in_the_order_of_their_priority() {
    let with = |plugins: &str| format!("{SLOTH}    plugins: {plugins}\n");
    let remove = |priority| {
        with(&format!(
            "{{chain: [{{id: sloth.dev/contrib/remove_labels/v1, priority: {priority}}}]}}"
        ))
    };
    let has_team = |text: &str, name| rules(text, name)[0].labels.contains_key("team");
    assert!(has_team(&remove(-1), series::DAYS) && !has_team(&remove(0), series::DAYS));
    assert!(has_team(&remove(0), series::INFO));

    let exact = with(
        "{overridePrevious: true, chain: [{id: sloth.dev/core/sli_rules/v1, config: {disableOptimized: true}}, \
         {id: sloth.dev/contrib/rule_intervals/v1, config: {interval: {default: 2m, alert: 1m}}}, \
         {id: sloth.dev/contrib/error_budget_exhausted_alert/v1, config: {threshold: 0.1}}]}",
    );
    let intervals: Vec<i64> = groups(&exact).iter().map(|group| group.interval_ms).collect();
    assert_eq!(intervals, [120_000, 60_000]);
    assert!(
        rules(&exact, "slo:sli_error:ratio_rate30d")[0]
            .expr
            .contains("failed_total[30d]")
    );
    assert!(
        rules(&exact, "ErrorBudgetExhausted")[0]
            .expr
            .ends_with("team=\"web\"} <= 0.1")
    );
}

#[test]
fn common_sli_plugins_are_built_in_and_others_are_named() {
    let with = |plugin: &str| {
        let (head, rest) = SLOTH.split_once("      events:").unwrap();
        format!(
            "{head}      plugin: {plugin}\n{}",
            &rest[rest.find("    alerting").unwrap()..]
        )
    };
    let text = with(
        "{id: sloth-common/traefik/v2/latency, options: {service_name_regex: a.*, bucket: 0.50, filter: '{b=\"c\"}'}}",
    );
    let expr = &rules(&text, "slo:sli_error:ratio_rate2h")[0].expr;
    assert!(
        expr.contains(r#"_bucket{ b="c",service=~"a.*",le="0.50" }[2h]"#),
        "{expr}"
    );
    assert_refused(
        &with("{id: sloth-common/coredns/latency}"),
        "8:15: this plugin needs the option `bucket`",
    );
    assert_refused(
        &with("{id: mine}"),
        "8:15: the SLI plugin \"mine\" is not built in",
    );
}

#[test]
fn a_window_beyond_the_retention_is_named() {
    let slos = [("a", 30 * DAY_MS), ("b", 7 * DAY_MS), ("c", 28 * DAY_MS)];
    assert_eq!(retention_warning(slos, 30 * DAY_MS), None);
    let warning = retention_warning(slos, 15 * DAY_MS).unwrap();
    assert!(warning.contains("kept for 15d, so the error budget of a and of 1 other SLO covers only"));
    assert!(warning.ends_with("retention=30d"));
}

#[test]
fn queries_that_would_make_an_slo_wrong_in_silence_get_a_warning() {
    let warnings =
        |text: &str| Vec::from_iter(read(text).warnings.into_iter().map(|one| one.what)).join("\n");
    for (text, expected) in [
        (
            OWN.replace("requests_total{code='500'}", "seconds_bucket{le='1'}"),
            "le=~\"1([.]0)?\"",
        ),
        (
            SLOTH.replace("failed_total", "seconds_bucket{le='250'}"),
            "le=\"250.0\"",
        ),
        (
            OWN.replace("total: requests_total", "total: up{job='a'}"),
            "sum_over_time(up[{{.window}}])",
        ),
    ] {
        assert!(warnings(&text).contains(expected), "{}", warnings(&text));
    }
    assert_eq!(warnings(&OWN.replace("code='500'", "le='0.5'")), "");
}

#[test]
fn a_name_is_bounded_and_by_is_no_text_of_several_labels() {
    let named = |length| OWN.replace("shop", &"x".repeat(length));
    assert_eq!(read(&named(MAX_NAME_BYTES)).slos.len(), 1);
    for (text, expected) in [
        (named(MAX_NAME_BYTES + 1), "at most 253"),
        (format!("{OWN}    by: job, code\n"), "`by: [job, code]`"),
    ] {
        let errors = read_rule_file(&text, READING).unwrap_err();
        assert!(errors[0].what.contains(expected), "{errors:?}");
    }
}

#[test]
fn the_slos_of_other_tools_are_skipped() {
    for text in [
        &OPEN_SLO.replace("source: prometheus", "source: datadog"),
        "kind: ServiceLevels\nspec: {slos: []}",
    ] {
        let file = read(text);
        assert_eq!((file.documents.len(), file.skipped.len()), (0, 1), "{text}");
    }
}

#[test]
fn all_recorded_metrics_are_known_as_generated() {
    for group in [OWN, SLOTH, OPEN_SLO].into_iter().flat_map(groups) {
        for rule in group.rules.iter().filter(|rule| rule.name.contains([':', '_'])) {
            assert!(series::is_generated(&rule.name), "{}", rule.name);
        }
    }
    assert!(!series::is_generated("slo:of_the_user"));
}
