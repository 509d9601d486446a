use std::path::Path;
use std::time::Duration;

use proptest::prelude::*;
use quorate_alerting::rules::Rule;
use quorate_query::parse_selector;
use serde_json::{Value, json};

use super::*;

const METRICS: [&str; 7] = ["a", "a.b", "b", "db_lag", "db_size", "job:a:rate5m", "web_lag"];

fn resolved(mentions: Mentions, names: &[&str]) -> (Uses, Vec<String>) {
    let names = names.iter().map(|name| (*name).to_owned()).collect();
    let (uses, selectors) = Uses::of(mentions, &names, Instant::now() + Duration::from_secs(600)).unwrap();
    let selectors: Vec<String> = selectors.into_iter().map(|(selector, _)| selector).collect();
    (uses, selectors)
}

fn of_file(mut file: Value) -> (Uses, Vec<String>) {
    file["title"] = "T".into();
    if file["panels"].is_null() {
        file["panels"] = json!([]);
    }
    let mut mentions = Mentions::default();
    mentions.add_dashboard("t", &file.to_string()).unwrap();
    resolved(mentions, &METRICS)
}

fn of_query(query: &str) -> (Uses, Vec<String>) {
    let variables = json!([
        {"name": "listed", "type": "custom", "query": "a, Size : db_size"},
        {"name": "db", "type": "constant", "query": "db"},
        {"name": "nested", "type": "custom", "query": "${db}_lag"},
        {"name": "cycle", "type": "custom", "query": "$cycle$cycle"},
        {"name": "code", "type": "custom", "query": "rate(a[1m]) / b"},
        {"name": "filter", "type": "constant", "query": "user=\"1\""},
        {"name": "named", "type": "constant", "query": "__name__=\"b\""},
        {"name": "group", "type": "custom", "query": "user,zone"},
        {"name": "step", "type": "interval", "query": "30s,5m"},
        {"name": "limit", "type": "textbox", "query": "0.5"},
        {"name": "open", "type": "query"},
        {"name": "saved", "type": "query", "current": {"value": ["b"]}},
    ]);
    of_file(json!({"templating": {"list": variables}, "panels": [{"targets": [{"expr": query}]}]}))
}

/// Lists the metrics that are used, followed by `?` if some query may read any metric.
fn used(uses: &Uses) -> String {
    let used = METRICS
        .into_iter()
        .filter(|metric| uses.of_metric(metric).is_some());
    Vec::from_iter(used.chain((!uses.doubt().is_empty()).then_some("?"))).join(" ")
}

#[test]
fn a_query_uses_its_metrics_whatever_variables_and_errors_it_has() {
    for (query, expected) in [
        (
            "sum by (b) (rate(a{b='db_lag'}[$__rate_interval])) # web_lag",
            "a",
        ),
        (
            "a{x=~\"${open:regex}\", y='[[open]]', z=$open}[[[step]]] offset $open",
            "a",
        ),
        ("topk($limit, job:a:rate5m) * $__range_s > $limit", "job:a:rate5m"),
        ("$open by (x) (a) / on (x) group_left (db_lag) $open(b)", "a b"),
        ("{\"a.b\", x='1'} or {'__name__'=`b`}", "a.b b"),
        (r#"{__name__=~"db_.*|a\\.b"}"#, "a.b db_lag db_size"),
        ("rate($listed{x='1'}[5m])", "a db_size"),
        ("{__name__=~'${listed:pipe}'}", "a db_size"),
        ("${db}_lag + [[db]]_size", "db_lag db_size"),
        ("$nested", "db_lag"),
        ("${open}_lag", "db_lag web_lag"),
        ("{__name__='db_$open'}", "db_lag db_size"),
        ("job:$undefined:rate5m", "job:a:rate5m"),
        ("sum($code)", "a b"),
        ("{$named}", "b ?"),
        ("a{$open}", "a"),
        ("rate(a[[step]])", "a"),
        ("rate($saved[5m])", "b ?"),
        ("$cycle", "?"),
        ("count({__name__=~'.+'})", "?"),
        ("{__name__=~'a('}", "?"),
        ("sum(rate(a{x='1'[5m) + b", "a b"),
        ("a{x=\"1} + b{y=\"2\"}", "a b"),
        ("sum by (x a{y='1'}", "a"),
        ("label_values(a{x='1',y='2'}, b)", "a"),
        ("label_values(b)", ""),
        ("query_result(topk(5, db_lag))", "db_lag"),
        ("metrics(_lag$)", "db_lag web_lag"),
    ] {
        assert_eq!(used(&of_query(query).0), expected, "{query}");
    }
}

#[test]
fn a_selector_without_a_name_is_left_to_the_index() {
    for (query, matchers, expected) in [
        ("b or {job='x.y', pod='$open'}", r#""job"=~"x\\.y""#, "b"),
        (
            "$open{job=~'$listed', x!='1'}",
            r#""job"=~"a|db_size","x"!="1""#,
            "",
        ),
        ("{job='$saved'}", r#""job"=~"b""#, "?"),
        ("{__name__!~'go_.*'}", r#""__name__"!~"go_.*""#, ""),
    ] {
        let (uses, selectors) = of_query(query);
        assert_eq!(selectors, [format!("{{{matchers},__name__!=\"\"}}")], "{query}");
        assert_eq!(used(&uses), expected, "{query}");
        parse_selector(&selectors[0]).unwrap();
    }
}

#[test]
fn a_label_is_needed_unless_the_query_only_adds_up_its_values() {
    for (query, is_needed) in [
        ("sum(a)", false),
        (
            "sum by (zone) (rate(a{x='user'}[5m])) / sum(increase(a[1h])) by (zone)",
            false,
        ),
        ("label_values(a, zone)", false),
        ("label_values(a, user)", true),
        ("sum(a{user!='1'})", true),
        ("sum(a) by (zone, \"user\")", true),
        ("sum by ($group) (a)", true),
        ("sum by ($open) (a)", true),
        ("sum(a{$filter})", true),
        ("sum without (zone) (a)", true),
        ("sum(rate(a[5m]) > 1)", true),
        ("count(a)", true),
        ("rate(a[5m])", true),
        ("sum by (user) ($open)", true),
    ] {
        let (uses, _) = of_query(query);
        assert_eq!(uses.user_of_label("a", "user").is_some(), is_needed, "{query}");
    }
    let filtered = json!({
        "templating": {"list": [{"name": "f", "type": "adhoc", "filters": [{"key": "user"}]}]},
        "panels": [{"targets": [{"expr": "sum(a)"}]}],
    });
    assert_eq!(
        of_file(filtered).0.user_of_label("a", "user"),
        Some("the dashboard \"T\" (t)")
    );
}

#[test]
fn a_short_fixed_range_needs_its_samples() {
    for (query, is_needed) in [
        ("rate(a[2m]) / rate(a[$__rate_interval])", false),
        ("rate(b[1m])", false),
        ("rate(a[1m])", true),
        ("max_over_time(a[$step:])", true),
        ("count_over_time(a[1d])", true),
    ] {
        let (uses, _) = of_query(query);
        assert_eq!(
            uses.user_of_shorter_range("a", 120_000).is_some(),
            is_needed,
            "{query}"
        );
    }
}

#[test]
fn queries_count_wherever_the_file_has_them() {
    let loki = json!({"type": "loki"});
    let target = json!([{"expr": "a", "hide": true}]);
    for (file, expected) in [
        (
            json!({"panels": [{"type": "row", "collapsed": true, "panels": [{"targets": target}]}]}),
            "a",
        ),
        (json!({"rows": [{"panels": [{"targets": target}]}]}), "a"),
        (json!({"__elements": {"x": {"model": {"targets": target}}}}), "a"),
        (
            json!({"annotations": {"list": [{"enable": false, "expr": "a"}, {"target": {"expr": "b"}}]}}),
            "a b",
        ),
        (
            json!({"templating": {"list": [{"name": "v", "query": {"query": "label_values(a, x)"}}]}}),
            "a",
        ),
        (
            json!({"templating": {"list": [{"name": "v", "type": "custom", "query": "a,b"}]}}),
            "",
        ),
        (json!({"panels": [{"libraryPanel": {"uid": "elsewhere"}}]}), "?"),
        (
            json!({"panels": [{"datasource": loki, "targets": [{"expr": "{job='$x'} |= 'a'"}]}]}),
            "",
        ),
        (
            json!({"panels": [{"datasource": {"type": "plugin"}, "targets": target}]}),
            "a",
        ),
        (
            json!({"panels": [{"datasource": loki, "panels": [{"targets": [{"expr": "db_$x"}]}]}]}),
            "db_lag db_size",
        ),
        (
            json!({"panels": [{"targets": [{"datasource": {"uid": "__expr__"}, "expression": "$A + $B"}]}]}),
            "",
        ),
    ] {
        assert_eq!(used(&of_file(file.clone()).0), expected, "{file}");
    }
}

#[test]
fn templates_use_what_their_queries_may_become() {
    for (expr, template, expected) in [
        (
            "up",
            r#"b {{ query "{\"a.b\"}" | first | value | printf "%.2f" }}"#,
            "a.b",
        ),
        (
            "up",
            r#"{{ with printf "%s_lag{x=%q}" $a $b | query }}"#,
            "db_lag web_lag",
        ),
        (
            "up",
            "{{/* don't */}}{{ query (print `db_` $labels.kind) }}",
            "db_lag db_size",
        ),
        ("up", "{{ query $labels.expr }}", "?"),
        ("up", r#"A slow query: {{ printf "a" }}"#, ""),
        ("count({__name__=~'.+'})", "", "?"),
    ] {
        let rule = ParsedRule::of(Rule {
            expr: expr.into(),
            annotations: [("text".into(), template.into())].into(),
            ..Rule::default()
        });
        let mut mentions = Mentions::default();
        mentions.add_templates(&rule).unwrap();
        assert_eq!(used(&resolved(mentions, &METRICS).0), expected, "{template}");
    }
}

#[test]
fn too_many_combinations_become_a_doubt_and_too_many_names_an_error() {
    let values = Vec::from_iter((0..1_000).map(|at| format!("v{at}"))).join(",");
    let variables = json!({"list": [{"name": "v", "type": "custom", "query": values}]});
    let file = json!({"templating": variables, "panels": [{"targets": [{"expr": "$v$v$v + a"}]}]});
    assert_eq!(used(&of_file(file).0), "a ?");

    let names = Vec::from_iter((0..MAX_BYTES / SELECTION_BYTES).map(|at| format!("m{at}"))).join("+");
    let file = json!({"title": "T", "panels": [{"targets": [{"expr": names}]}]});
    let error = Mentions::default()
        .add_dashboard("t", &file.to_string())
        .unwrap_err();
    assert!(error.message.contains("more than 32 MiB"), "{error}");
    let error = Mentions::default().add_dashboard("t", "{").unwrap_err();
    assert!(error.message.starts_with("\"t\": "), "{error}");
}

/// Adds the words of TypeScript files that look like the metrics of an exporter.
fn add_metrics_below(path: &Path, found: &mut BTreeSet<String>) {
    const PREFIXES: [&str; 7] = [
        "node_",
        "windows_",
        "container_",
        "process_",
        "kube_",
        "quorate_",
        "target_info",
    ];
    const OTHERS: [&str; 4] = [
        "node_exporter",
        "windows_exporter",
        "node_not_ready",
        "node_filesystem_",
    ];
    if path.is_dir() {
        let entries = std::fs::read_dir(path).unwrap();
        return entries.for_each(|entry| add_metrics_below(&entry.unwrap().path(), found));
    }
    // Skip the types of the HTTP API, because they are generated and exist only after `make check`.
    if path.ends_with("openapi.d.ts") {
        return;
    }
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let is_metric = |word: &&str| {
        let is_charted = path.ends_with("standard_charts.ts")
            && ["_total", "_bytes", "_seconds", "_bucket"]
                .iter()
                .any(|end| word.ends_with(end));
        (is_charted || PREFIXES.iter().any(|prefix| word.starts_with(prefix)))
            && !word.starts_with('_')
            && !OTHERS.contains(word)
    };
    let words = text.split(|sign: char| !sign.is_ascii_alphanumeric() && sign != '_');
    found.extend(words.filter(is_metric).map(str::to_owned));
}

#[test]
fn every_metric_that_the_web_ui_names_is_used() {
    let mut found = BTreeSet::new();
    add_metrics_below(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../ui/src"),
        &mut found,
    );
    let mut names: Vec<&str> = found.iter().map(String::as_str).collect();
    assert!(names.len() > 30, "{names:?}");
    let (uses, _) = resolved(Mentions::of_web_ui(), &names);
    names.retain(|name| uses.of_metric(name).is_none());
    assert!(names.is_empty(), "add these to web_ui.rs: {names:?}");
}

proptest! {
    #[test]
    fn no_text_around_a_name_hides_it(
        before in r#"([a-c é$\[\]{}(),:%\\]|=~|\$\{|\$open|\$code|\[\[db\]\]| by | offset ){0,12}"#,
        after in r#"([a-c é$\[\]{}(),:%\\"'`#]|=~|\$\{|\$open|\$code|\[\[db\]\]| by ){0,12}"#,
    ) {
        let query = format!("{before} }}]) + web_lag{{x='1'}} {after}");
        prop_assert!(of_query(&query).0.of_metric("web_lag").is_some());
        template::readings(&format!("{{{{ query {after}"));
    }
}

#[test]
fn a_variable_in_a_name_may_have_other_values_than_the_saved_number() {
    let variables = json!([{"name": "range", "type": "query", "current": {"value": "1h"}}]);
    for (query, expected) in [
        ("job:a:rate$range", "job:a:rate5m"),
        ("rate(a[$range]) offset $range", "a"),
    ] {
        let panels = json!([{"targets": [{"expr": query}]}]);
        let (uses, _) = of_file(json!({"templating": {"list": variables}, "panels": panels}));
        assert_eq!(used(&uses), expected);
    }
}

#[test]
fn an_expression_of_grafana_reads_no_metric() {
    let math = json!({"refId": "C", "datasource": {"name": "Expression", "type": "__expr__"}, "expression": "$A/$B"});
    let panel = json!({"datasource": {"type": "prometheus"}, "targets": [{"expr": "a"}, math]});
    assert_eq!(used(&of_file(json!({"panels": [panel]})).0), "a");
}
