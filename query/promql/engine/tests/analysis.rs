//! Quorate's own functions in queries. The tests of `quorate-statistics` check their mathematics.

use quorate_query::promqltest::{Memory, Settings, Shards, TestStorage, run_script};
use quorate_query::value::{EvalOptions, Evaluated, Value};
use quorate_query::{SampleColumns, Source, eval_instant, eval_range, parse};
use quorate_series::Labels;
use quorate_statistics::scattered;

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
/// The time of the last samples of [`fleet`].
const NOW_MS: i64 = 50 * HOUR_MS;

/// Loads noisy series `m` and `n` of very different magnitudes, so that the order of summation matters. Their values
/// triple an hour before the end, and some series of `n` begin only then.
fn fleet(storage: &mut dyn TestStorage) {
    for (name, host) in ["m", "n"]
        .into_iter()
        .flat_map(|name| (0..6).map(move |host| (name, host)))
    {
        let labels = [
            ("__name__", name),
            ("host", &host.to_string()),
            ("instance", &host.to_string()),
            ("job", ["a", "b"][host % 2]),
        ];
        let mut samples = SampleColumns::new();
        let first_ms = if name == "n" && host == 1 {
            NOW_MS - HOUR_MS
        } else {
            0
        };
        for time_ms in (first_ms..=NOW_MS).step_by(4 * MINUTE_MS as usize) {
            let noise = (scattered(time_ms as u64 + host as u64) % 1000) as f64 / 7001.0;
            let factor = if time_ms > NOW_MS - HOUR_MS { 3.0 } else { 1.0 };
            samples.push(time_ms, (factor + noise) * 7.1f64.powi(host as i32));
        }
        storage
            .append(&[(Labels::from_pairs(labels).unwrap(), samples)])
            .unwrap();
    }
}

fn loaded(script: &str) -> Memory {
    let mut memory = Memory::default();
    assert!(
        run_script(script, &mut memory, &Settings::default())
            .unwrap()
            .is_empty()
    );
    memory
}

fn evaluate(source: &dyn Source, query: &str, time_ms: i64) -> Result<Evaluated, String> {
    let evaluated = eval_instant(&parse(query).unwrap(), source, time_ms, &EvalOptions::default());
    evaluated.map_err(|error| error.to_string())
}

fn ask(source: &dyn Source, query: &str, time_ms: i64) -> Vec<(Labels, f64)> {
    match evaluate(source, query, time_ms).unwrap().value {
        Value::Vector(vector) => vector
            .into_iter()
            .map(|sample| (sample.labels, sample.value))
            .collect(),
        other => panic!("{other:?}"),
    }
}

fn values(source: &dyn Source, query: &str, time_ms: i64) -> Vec<f64> {
    ask(source, query, time_ms)
        .into_iter()
        .map(|(_, value)| value)
        .collect()
}

fn info(source: &dyn Source, query: &str, time_ms: i64) -> String {
    let infos = evaluate(source, query, time_ms).unwrap().infos;
    infos.iter().map(|info| info.message()).collect()
}

#[test]
fn results_depend_neither_on_placement_nor_on_steps() {
    let mut whole = Memory::default();
    let mut shards = Shards::new(3);
    fleet(&mut whole);
    fleet(&mut shards);
    let plain =
        |source: &dyn Source| Vec::from_iter((1..30).map(|hour| values(source, "avg(m)", hour * HOUR_MS)));
    assert_ne!(plain(&whole), plain(&shards), "elsewhere the last bits differ");
    for query in [
        "anomaly_score(m{job=\"a\"})",
        "anomaly_score(avg(m))",
        "anomaly_upper(avg(n or m)) - anomaly_lower(avg(n or m))",
        "sum(m) - anomaly_expected(sum(m))",
        "forecast(sum by (job) (m offset 7m), time() / 100)",
        "max_over_time(anomaly_score(sum(m))[20m:7m] offset 3m)",
        "outlier_score(n[30m])",
        "correlation_over_time(m[1h], n[1h])",
    ] {
        let times = (NOW_MS - 100 * MINUTE_MS - 1, NOW_MS, 33 * MINUTE_MS);
        let range = eval_range(&parse(query).unwrap(), &shards, times, &EvalOptions::default());
        let Value::Matrix(matrix) = range.unwrap().value else {
            panic!("{query}")
        };
        for time_ms in (times.0..=times.1).step_by(times.2 as usize) {
            let at_step = matrix.iter().filter_map(|series| {
                let at = series.timestamps_ms.binary_search(&time_ms).ok()?;
                Some((series.labels.clone(), series.values[at]))
            });
            let instant = ask(&whole, query, time_ms);
            assert!(!instant.is_empty(), "{query}");
            assert_eq!(at_step.collect::<Vec<_>>(), instant, "{query} at {time_ms}");
        }
    }
}

#[test]
fn modifiers_move_the_history_too() {
    let mut source = Shards::new(2);
    fleet(&mut source);
    let now = ask(&source, "anomaly_score(sum(m))", NOW_MS);
    assert!(now[0].1 > 5.0, "{now:?}");
    assert_eq!(
        values(&source, "anomaly_score(sum(m))", NOW_MS - 2 * HOUR_MS).len(),
        1
    );
    assert_eq!(
        ask(&source, "anomaly_score(sum(m offset 1d))", NOW_MS + 24 * HOUR_MS),
        now
    );
    assert_eq!(ask(&source, "anomaly_score(sum(m @ 180000))", 5), now);
    assert_eq!(ask(&source, "anomaly_score(sum(m @ end()))", NOW_MS), now);
    for (query, refusal) in [
        ("anomaly_score(m - m @ 5)", "the same @"),
        ("anomaly_score(max_over_time((m @ 5)[5m:]))", "the same @"),
        ("anomaly_score(rate(m[step() + 5m]))", "step()"),
        ("forecast(anomaly_score(m), 60)", "recording rule"),
    ] {
        let error = parse(query).unwrap_err();
        assert!(error.message().contains(refusal), "{query}: {error}");
        assert_eq!(error.line_column(), (1, query.find('(').unwrap() + 2), "{query}");
    }
    for time_ms in [i64::MIN / 4 + 1, i64::MAX / 4] {
        assert_eq!(values(&source, "forecast(vector(2), 1e300)", time_ms), [2.0]);
    }
}

#[test]
fn what_has_no_score_has_an_info() {
    let source = loaded(
        "load 5m
          young _x400 1x200
          broken 1x599 NaN
          infinite 1x300 Inf 1x297 -Inf
          latency {{count:1 sum:1}}x600
          requests_total 0+10x500 0+10x99",
    );
    for (query, expected) in [
        ("anomaly_score(young)", "less than a day of history"),
        ("forecast(young, 60)", "less than a day of history"),
        ("anomaly_score(broken)", "not finite"),
        ("forecast(infinite, 60)", "not finite"),
        ("anomaly_upper(latency)", "native histograms"),
        ("outlier_score(latency[1h])", "native histograms"),
        ("outlier_score(young[1h])", "fewer than 2 others"),
        (
            "correlation_over_time(young[1h], missing[1h])",
            "without a partner",
        ),
    ] {
        assert_eq!(values(&source, query, NOW_MS), [0.0; 0], "{query}");
        assert!(info(&source, query, NOW_MS).contains(expected), "{query}");
    }
    assert_eq!(values(&source, "anomaly_expected(broken)", NOW_MS), [1.0]);
    assert_eq!(values(&source, "anomaly_score(infinite)", NOW_MS), [-1e6]);
    assert!(info(&source, "anomaly_score(requests_total)", NOW_MS).contains("apply rate"));
    let after_reset = "anomaly_score(rate(requests_total[20m]))";
    assert!(values(&source, after_reset, 510 * 5 * MINUTE_MS)[0].abs() < 0.01);
    assert_eq!(info(&source, after_reset, NOW_MS), "");
}

#[test]
fn only_a_sparse_series_has_a_score_between_its_samples() {
    let source = loaded("load 1h\n  hourly 10x49 20\n\nload 5m\n  dense 10x599 20");
    for (minutes, hourly, dense) in [(1, 1, 1), (6, 1, 0), (59, 1, 0), (61, 0, 0)] {
        let scores = |query| values(&source, query, NOW_MS + minutes * MINUTE_MS);
        assert_eq!(
            scores("anomaly_score(sum(hourly))"),
            vec![50.0; hourly],
            "{minutes}"
        );
        assert_eq!(scores("anomaly_score(dense)"), vec![50.0; dense], "{minutes}");
    }
}

#[test]
fn series_are_paired_by_labels_or_with_the_only_one() {
    let source = loaded(
        "load 1m
          a{x=\"1\"} 1 2 4 8 3
          a{x=\"2\"} 8 4 2 1 6
          b{x=\"1\"} 2 4 8 16 6
          b{x=\"2\"} -8 -4 -2 -1 -6
          late _ 1 2 4 8 3",
    );
    let at = |query| values(&source, query, 4 * MINUTE_MS);
    assert_eq!(at("correlation_over_time(a[5m], b[5m])"), [1.0, -1.0]);
    assert_eq!(at("correlation_over_time(a[5m], b{x=\"2\"}[5m]) < 0"), [-1.0]);
    assert_eq!(at("correlation_over_time(a[5m], late[5m] offset -1m) > 0"), [1.0]);
    let error = at("covariance_over_time(a[5m], a[5m]) - stdvar_over_time(a[5m])");
    assert!(error.len() == 2 && error.iter().all(|error| error.abs() < 1e-12));
    let ambiguous = evaluate(
        &source,
        "covariance_over_time(a[5m], {x=\"1\"}[5m])",
        4 * MINUTE_MS,
    );
    assert!(ambiguous.unwrap_err().contains("same labelset"));
}

#[test]
fn histories_and_windows_count_for_the_limits() {
    let mut source = Memory::default();
    fleet(&mut source);
    let options = EvalOptions {
        max_memory_bytes: 60_000,
        ..EvalOptions::default()
    };
    for query in ["anomaly_score(m)", "outlier_score(m[2d])"] {
        let error = eval_instant(&parse(query).unwrap(), &source, NOW_MS, &options).unwrap_err();
        assert!(error.to_string().contains("max_memory_bytes"), "{query}: {error}");
    }
}

#[test]
fn a_past_point_at_which_the_argument_fails_is_a_gap() {
    // The second series of `info` lives for an hour yesterday, and again shortly before the end.
    let source =
        loaded("load 5m\n m 1+1x600\n info{v=\"1\"} 1x600\n info{v=\"2\"} _x300 1x11 _x285 1 stale\n");
    let failing = "m * on () group_left () info";
    let with_gaps = "m unless on () info{v=\"2\"}";
    assert!(evaluate(&source, failing, NOW_MS - 15 * MINUTE_MS).is_err());
    for call in ["anomaly_upper(_)", "forecast(_, 600)"] {
        let found = values(&source, &call.replace("(_", &format!("({failing}")), NOW_MS);
        assert_eq!(found.len(), 1);
        assert_eq!(
            found,
            values(&source, &call.replace("(_", &format!("({with_gaps}")), NOW_MS)
        );
    }
    let now_failing = evaluate(
        &source,
        &format!("anomaly_score({failing})"),
        NOW_MS - 15 * MINUTE_MS,
    );
    assert!(now_failing.unwrap_err().contains("duplicate series"));
}
