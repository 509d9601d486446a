//! Tests of metric queries: vector operators, lines that cause errors, the lines that a range reads, and limits.

use std::sync::Arc;

use quorate_line::{Line, Needs};
use quorate_logql::{MetricPlan, Query, QueryError, Times, parse};
use quorate_logql_checks::{batch, line, samples};
use quorate_logql_engine::PromQlEngine;
use quorate_promql::value::{Abort, EvalOptions, SourceError, Value};
use quorate_query::source::Reservation;

const NOW: Times = Times::Instant(10_000);
const STEPS: Times = Times::Range {
    start_ms: 0,
    end_ms: 6_000,
    step_ms: 2_000,
};

/// Plans a query in which `S` stands for a selector of all streams, and `C` for `count_over_time(S[10s])`.
fn plan(query: &str, times: Times) -> MetricPlan {
    let query = query
        .replace('C', "count_over_time(S[10s])")
        .replace('S', "{app=~`.+`}");
    let Query::Metrics(query) = parse(&query).unwrap() else {
        unreachable!()
    };
    query.plan(times).unwrap()
}

fn lines() -> [Line; 4] {
    [
        line("app=a,env=x", "", 1_000, r#"{"n":5,"took":"1.5s","k":"u"}"#),
        line("app=a,env=x", "", 2_000, r#"{"n":8,"took":"soon","k":"v"}"#),
        line("app=a,env=x", "", 3_000, r#"{"n":2,"k":"v","cut"#),
        line("app=b,env=x", "level=warn", 6_000, r#"{"n":0,"app":"c"}"#),
    ]
}

fn result(query: &str, times: Times) -> Result<String, QueryError> {
    let series: Vec<_> = match samples(&plan(query, times), &[&lines()], 3, &EvalOptions::default())? {
        Value::Vector(samples) => samples
            .iter()
            .map(|it| format!("{} {}", it.labels, it.value))
            .collect(),
        Value::Matrix(all) => all
            .iter()
            .map(|it| format!("{} {:?} {:?}", it.labels, it.timestamps_ms, it.values))
            .collect(),
        Value::Scalar { value, .. } => vec![value.to_string()],
        Value::String { .. } => unreachable!(),
    };
    Ok(series.join("; ").replace('"', ""))
}

#[test]
fn instant_queries() {
    for (query, expected) in [
        ("1 + 2 > 2", "1"),
        ("vector(1) + vector(1)", "{} 2"),
        ("sum(2)", "{} 2"),
        ("C", "{app=a, env=x} 3; {app=b, env=x, level=warn} 1"),
        ("sum by (level) (C)", "{} 3; {level=warn} 1"),
        ("avg by (env) (C)", "{env=x} 2"),
        ("stddev without (app, level) (C)", "{env=x} 1"),
        ("sort(sum by (app) (C)) * 2", "{app=b} 2; {app=a} 6"),
        ("topk(2, 0 - sum by (app) (C))", "{app=a} -3; {app=b} -1"),
        ("bottomk(1, sum by (app) (C))", "{app=b} 1"),
        ("2 < sum by (app) (C)", "{app=a} 3"),
        ("sum by (app) (C) > bool on (x) 2", "{app=a} 1; {app=b} 0"),
        ("sum(C) / 0", "{} NaN"),
        ("6 / (sum by (app) (C) - 1)", "{app=a} 3; {app=b} NaN"),
        (
            "sum by (app) (C) / on () group_left (env) sum by (env) (C)",
            "{app=a, env=x} 0.75; {app=b, env=x} 0.25",
        ),
        ("sum by (app) (C) unless ignoring (env) C", "{app=b} 1"),
        ("sum(C) > 9 or on () vector(0)", "{} 0"),
        (
            "sum by (app) (label_replace(sum by (app) (C), `app`, `all`, `app`, `a|b`))",
            "{app=all} 4",
        ),
        (
            "label_replace(sum by (env) (C), `new`, `$1$1`, `env`, `(.)`)",
            "{env=x, new=xx} 4",
        ),
        (
            "absent_over_time({app=`z`, env=~`x`, a=`1`, a=`2`}[1m])",
            "{app=z} 1",
        ),
        ("absent_over_time(S | json [1m])", ""),
        // A parser stops once it has the fields that the query uses, so it doesn't notice that a line is truncated.
        ("sum(count_over_time(S | json [10s]))", "{} 4"),
        (
            "sum by (k) (count_over_time(S | json [10s]))",
            "{} 1; {k=u} 1; {k=v} 2",
        ),
        (
            "sum by (app_extracted) (count_over_time(S | json | drop __error__ [10s]))",
            "{} 3; {app_extracted=c} 1",
        ),
        (
            "sum by (__error__) (count_over_time(S | json [10s]))",
            "{} 3; {__error__=JSONParserErr} 1",
        ),
        (
            "sum by (x) (count_over_time(S | json | label_format x=`{{ index . \"k\" }}` | __error__=`` [10s]))",
            "{} 1; {x=u} 1; {x=v} 1",
        ),
        (
            "sum by (x) (count_over_time(S | label_format x=`{{ __timestamp__ | unixEpoch }}` [8s]))",
            "{x=3} 1; {x=6} 1",
        ),
        ("sum(bytes_over_time(S | line_format `{{.app}}!` [10s]))", "{} 8"),
        (
            "sum(sum_over_time(S | json | unwrap duration(took) | __error__=`` [10s]))",
            "{} 1.5",
        ),
        // The counter gains 5 in two seconds. Extrapolating by one second before and half a second after gives 8.75.
        (
            "rate_counter({app=`a`} | json n | unwrap n [10s]) > bool 0.87499 < 2",
            "{app=a, env=x} 1",
        ),
        (
            "rate_counter({app=`a`} | json n | unwrap n [10s]) < bool 0.87501",
            "{app=a, env=x} 1",
        ),
    ] {
        assert_eq!(result(query, NOW), Ok(expected.to_owned()), "{query}");
    }
}

#[test]
fn range_queries() {
    for (query, expected) in [
        ("2", "{} [0, 2000, 4000, 6000] [2.0, 2.0, 2.0, 2.0]"),
        ("sum(count_over_time(S[1s])) * 2", "{} [2000, 6000] [2.0, 2.0]"),
        ("absent_over_time({app=`a`}[2s])", "{app=a} [0, 6000] [1.0, 1.0]"),
        (
            "sum(count_over_time(S[1s])) or vector(0)",
            "{} [0, 2000, 4000, 6000] [0.0, 1.0, 0.0, 1.0]",
        ),
        (
            "label_replace(sum by (app) (count_over_time(S[1s])), `app`, ``, `app`, `.*`)",
            "{} [2000, 6000] [1.0, 1.0]",
        ),
    ] {
        assert_eq!(result(query, STEPS), Ok(expected.to_owned()), "{query}");
    }
}

#[test]
fn an_extreme_that_groups_compute_is_that_of_all_series() {
    for outer in [
        "max",
        "min",
        "max by (k, app)",
        "min by (n)",
        "max without (k, took)",
    ] {
        for range in [
            "max_over_time(S | json | __error__=`` | unwrap n [3s])",
            "min_over_time(S | json | __error__=`` | unwrap n [3s])",
            "max_over_time(S | json | unwrap n [3s]) by (k, env)",
            "min_over_time(S | json | drop __error__ | unwrap n [3s]) without (app)",
            // The truncated line fails these queries, although it has every field that they use.
            "max_over_time(S | json | unwrap n [3s])",
            "min_over_time(S | json | unwrap n [3s])",
        ] {
            let query = format!("{outer} ({range})");
            let apart = format!("{outer} ({range} * 1)");
            assert_eq!(result(&query, STEPS), result(&apart, STEPS), "{query}");
        }
    }
}

#[test]
fn groups_send_only_the_series_of_an_extreme_and_older_ones_may_send_all() {
    let of_pod = |pod| line(&format!("app=a,pod={pod}"), &format!("n={pod}"), 1_000, "");
    let lines = Vec::from_iter((0..1000).map(of_pod));
    let partial = |query: &str, lines: &[Line]| {
        let mut aggregator = plan(query, NOW).ranges()[0].aggregator(1 << 30);
        aggregator.add(&batch(lines, &Needs::ALL)).unwrap();
        aggregator.finish()
    };
    for (name, expected) in [("max", 999.0), ("min", 0.0)] {
        let range = format!("{name}_over_time(S | unwrap n [10s])");
        let query = format!("{name} by (app) ({range})");
        let grouped = partial(&query, &lines[..500]);
        assert!(grouped.memory_bytes() < 200, "{}", grouped.memory_bytes());
        let partials = vec![vec![grouped, partial(&range, &lines[500..])]];
        let value = plan(&query, NOW).evaluate(partials, &EvalOptions::default(), &PromQlEngine::default());
        let Ok(Value::Vector(samples)) = value else {
            panic!("{value:?}")
        };
        let found = Vec::from_iter(samples.iter().map(|it| (it.labels.to_string(), it.value)));
        assert_eq!(found, [(r#"{app="a"}"#.to_owned(), expected)]);
    }
}

#[test]
fn errors_say_what_to_do() {
    for (query, parts) in [
        (
            "count_over_time(S | json [10s])",
            ["JSONParserErr", "| __error__=\"\""],
        ),
        (
            "sum(sum_over_time(S | json took | unwrap duration(took) [10s]))",
            ["SampleExtractionErr", "soon"],
        ),
        ("C + on (env) sum by (env) (C)", ["many-to-one", "group_left"]),
        (
            "label_replace(sum by (app) (C), `app`, `z`, `app`, `.*`)",
            ["label_replace", "sum by"],
        ),
    ] {
        let error = result(query, STEPS).unwrap_err().to_string();
        assert!(parts.iter().all(|part| error.contains(part)), "{query}: {error}");
    }
}

#[test]
fn a_range_reads_only_what_it_uses() {
    for (query, text, metadata) in [
        (
            "sum(count_over_time(S |= `a` |~ `(?i)b|error` | json | line_format `{{.a}}` [1m]))",
            false,
            Some(""),
        ),
        (
            "sum by (level) (rate(S | pod=`p` [1m]))",
            false,
            Some("level pod"),
        ),
        (
            "sum by (a_extracted) (rate(S | json [1m]))",
            true,
            Some("a a_extracted"),
        ),
        ("max_over_time(S | unwrap n [1m]) by ()", false, Some("n")),
        ("sum(bytes_rate(S[1m]))", true, Some("")),
        ("sum without (a) (C)", false, None),
    ] {
        let metadata = metadata.map(|names| names.split_whitespace().map(Into::into).collect());
        assert_eq!(
            plan(query, NOW).ranges()[0].needs(),
            Needs { text, metadata },
            "{query}"
        );
    }
}

#[test]
fn memory_is_limited_and_series_are_not() {
    let lines: Vec<_> = (0..1000)
        .map(|pod| line(&format!("app=a,pod={pod}"), "", 1_000, ""))
        .collect();
    let batch = batch(&lines, &Needs::ALL);
    let add = |query| plan(query, NOW).ranges()[0].aggregator(10_000).add(&batch);
    assert_eq!(add("sum by (app) (C)"), Ok(()));
    let names_the_key = |error| matches!(error, QueryError::TooLarge(message) if message.contains("read.max_memory_bytes_per_query"));
    assert!(names_the_key(add("C").unwrap_err()));

    let many = Times::Range {
        start_ms: 0,
        end_ms: 10_000,
        step_ms: 1,
    };
    let run = |query, options| samples(&plan(query, many), &[&lines[..10]], 10, &options).unwrap_err();
    let options = EvalOptions::default();
    assert!(names_the_key(run(
        "C",
        EvalOptions {
            max_memory_bytes: 1 << 20,
            ..options
        }
    )));
    assert!(names_the_key(run(
        "C * 2",
        EvalOptions {
            max_memory_bytes: 2 << 20,
            ..options
        }
    )));
    assert!(
        run(
            "C",
            EvalOptions {
                max_steps: 10_000,
                ..options
            }
        )
        .to_string()
        .contains("max_steps=10000")
    );
    assert_eq!(
        run(
            "C",
            EvalOptions {
                abort: &|| Some(Abort::Timeout),
                ..options
            }
        ),
        QueryError::Aborted
    );
}

/// A reservation that grants requests of up to this many bytes, and refuses larger ones.
#[derive(Debug)]
struct Grant(u64);

impl Reservation for Grant {
    fn reserve(&self, bytes: u64) -> Result<(), SourceError> {
        (bytes <= self.0)
            .then_some(())
            .ok_or_else(|| SourceError::new("others have the memory"))
    }
}

#[test]
fn what_operators_make_is_reserved() {
    let long = format!(
        r#"label_replace(vector(1), "a", "{}", "a", "")"#,
        "x".repeat(1_000)
    );
    let longer = format!(
        r#"label_replace({long}, "a", "{}", "a", "(.*)")"#,
        "$1".repeat(50)
    );
    let many = Times::Range {
        start_ms: 0,
        end_ms: 999,
        step_ms: 1,
    };
    for (query, times, enough, too_little) in [
        (&*long, NOW, 2_000, 10),
        (&*longer, NOW, 60_000, 40_000),
        ("vector(1) + vector(2)", many, 1 << 20, 33_000),
    ] {
        let run = |bytes| {
            plan(query, times).evaluate(
                Vec::new(),
                &EvalOptions::default(),
                &PromQlEngine(Some(Arc::new(Grant(bytes)))),
            )
        };
        assert!(run(enough).is_ok(), "{query}");
        let refused = run(too_little).unwrap_err();
        assert!(
            matches!(refused, QueryError::Refused(why) if why.contains("others have")),
            "{query}"
        );
    }
}
