//! Checks that the engine does what the table of functions says about each function. A wrong fact in the table gives
//! wrong answers: an evaluation is skipped, or is pushed down to a shard that has only some of the series that it
//! needs.

use std::sync::Mutex;

use quorate_query::ast::{AggregateOp, Boundary, ValueType};
use quorate_query::parse::functions::{
    FUNCTIONS, FunctionSpec, HistogramUse, Results, SelectorUse, StartTimeUse, TimeUse, Variadic,
};
use quorate_query::promqltest::{Memory, Settings, Shards, TestStorage, run_script};
use quorate_query::value::{EvalOptions, Evaluated, Value};
use quorate_query::{SampleColumns, SelectRequest, SeriesCursor, Source, SourceError};
use quorate_query::{eval_instant, eval_range, parse};
use quorate_series::{Labels, Matcher};

/// The series, in the order of their labels. The values of `m` decrease before the window of 5m at [`NOW_MS`], and its
/// last sample is of a counter that was reset. The buckets of `h` change while its count and its sum stay the same.
const SERIES: [&str; 9] = [
    "b{le=\"+Inf\"} 4x10",
    "b{le=\"0.3\"} 1x10",
    "b{le=\"0.6\"} 3x10",
    "h{a=\"1\"} {{schema:0 count:4 sum:2 offset:-1 buckets:[2 1 1]}}x8 \
     {{schema:0 count:4 sum:2 offset:-1 buckets:[1 2 1]}}x1",
    "h{a=\"2\"} {{schema:0 count:5 sum:3 offset:-1 buckets:[2 2 1]}}x10",
    "m{a=\"10\",instance=\"i\",job=\"j\"}@st -1m-1mx9 -30s
     m{a=\"10\",instance=\"i\",job=\"j\"} 1 2 3 4 6 8 1 2 3 4 5",
    "m{a=\"8\",instance=\"i\",job=\"j\"}@st -1m-1mx9 -30s
     m{a=\"8\",instance=\"i\",job=\"j\"} 1 2 3 4 6 8 1 2 4 6 9",
    "m{a=\"9\",instance=\"i\",job=\"j\"}@st -1m-1mx9 -30s
     m{a=\"9\",instance=\"i\",job=\"j\"} 1 2 3 4 6 8 0 0.5 1 1.5 2",
    "target_info{data=\"x\",instance=\"i\",job=\"j\"} 1x10",
];

/// Half a minute after the last samples.
const NOW_MS: i64 = 630_000;

fn load(storage: &mut dyn TestStorage, series: &[&str]) {
    let text = format!("load 1m\n  {}\n", series.join("\n  "));
    let outcomes = run_script(&text, storage, &Settings::default()).unwrap();
    assert!(outcomes.is_empty(), "{outcomes:?}");
}

fn memory(series: &[&str]) -> Memory {
    let mut memory = Memory::default();
    if !series.is_empty() {
        load(&mut memory, series);
    }
    memory
}

/// Returns a call of the function with this vector or range vector. `with_optional` adds the optional arguments.
fn call(func: &FunctionSpec, vector: &str, range: &str, with_optional: bool) -> String {
    let required = match func.variadic {
        Variadic::UpTo(_) if !with_optional => func.arg_types.len() - 1,
        _ => func.arg_types.len(),
    };
    let mut strings = ["\"a\"", "\"\"", "\".*\"", "\".*\""].into_iter();
    let mut scalars = ["0.25", "0.5"].into_iter();
    let mut vectors = [vector, "{data=~\".+\"}"].into_iter();
    let args = func.arg_types[..required].iter().map(|kind| match kind {
        ValueType::Matrix => range,
        ValueType::Vector => vectors.next().unwrap(),
        ValueType::Scalar => scalars.next().unwrap(),
        ValueType::String => strings.next().unwrap(),
    });
    format!("{}({})", func.name, args.collect::<Vec<_>>().join(", "))
}

/// Each aggregation of a vector.
fn aggregations(vector: &str) -> impl Iterator<Item = String> {
    AggregateOp::ALL.into_iter().map(move |op| {
        let parameter = match op.param_type() {
            Some(ValueType::String) => "\"v\", ",
            Some(_) => "1, ",
            None => "",
        };
        format!("{} by (job) ({parameter}{vector})", op.as_str())
    })
}

fn takes(func: &FunctionSpec, kind: ValueType) -> bool {
    func.arg_types.contains(&kind)
}

fn evaluate(
    source: &dyn Source,
    query: &str,
    time_ms: i64,
    use_start_timestamps: bool,
) -> Result<Evaluated, String> {
    let options = EvalOptions {
        use_start_timestamps,
        ..EvalOptions::default()
    };
    let expr = parse(query).unwrap_or_else(|error| panic!("{query}: {error}"));
    eval_instant(&expr, source, time_ms, &options).map_err(|error| error.to_string())
}

/// The samples of a result in their order, formatted so that every bit is compared.
type Samples = Result<Vec<(Labels, String)>, String>;

fn samples(evaluated: Evaluated) -> Vec<(Labels, String)> {
    match evaluated.value {
        Value::Scalar { value, .. } => vec![(Labels::empty(), format!("{value:?}"))],
        Value::Vector(vector) => vector
            .into_iter()
            .map(|sample| {
                (
                    sample.labels,
                    format!("{:?} {:?}", sample.value, sample.histogram),
                )
            })
            .collect(),
        other => panic!("{other:?}"),
    }
}

fn ask(source: &dyn Source, query: &str, time_ms: i64) -> Samples {
    evaluate(source, query, time_ms, true).map(samples)
}

/// What a range query gives at one of its steps.
fn ask_range(source: &dyn Source, query: &str, times: (i64, i64, i64), time_ms: i64) -> Samples {
    let expr = parse(query).unwrap();
    let evaluated =
        eval_range(&expr, source, times, &EvalOptions::default()).map_err(|error| error.to_string())?;
    let Value::Matrix(matrix) = evaluated.value else {
        panic!("{query}: {:?}", evaluated.value)
    };
    let at_time = matrix.into_iter().filter_map(|series| {
        let index = series.timestamps_ms.binary_search(&time_ms).ok()?;
        Some((series.labels, format!("{:?}", series.values[index])))
    });
    Ok(at_time.collect())
}

#[test]
fn time_matters_where_the_table_says_so() {
    let source = memory(&SERIES);
    for func in FUNCTIONS {
        let range = "m{a=\"8\"}[5m] @ 600";
        let queries = [
            call(func, "m{a=\"8\"} @ 600", range, true),
            call(func, "-m{a=\"8\"} @ 600", range, true),
            call(func, "m{a=\"8\"} @ 600", range, false),
        ];
        // The two times differ in every part of their dates, so that each date function gives a different result.
        let changes_by_step = queries.iter().any(|query| {
            let early = ask(&source, query, 1_000_000);
            assert!(early.is_ok(), "{query}: {early:?}");
            early != ask(&source, query, 1_000_000_000_000)
        });
        let changes_by_query = queries.iter().any(|query| {
            let one = ask_range(&source, query, (600_000, 1_200_000, 60_000), 900_000);
            one != ask_range(&source, query, (300_000, 2_100_000, 150_000), 900_000)
        });
        let seen = match (changes_by_query, changes_by_step) {
            (true, _) => TimeUse::Query,
            (false, true) => TimeUse::Step,
            (false, false) => TimeUse::Nothing,
        };
        assert_eq!(func.facts.time, seen, "{}", func.name);
    }
}

#[test]
fn functions_of_each_series_give_the_same_series_by_series() {
    let whole = memory(&SERIES);
    let mut apart: Vec<Memory> = SERIES.iter().map(|series| memory(&[series])).collect();
    // Add a shard that has none of the series.
    apart.push(memory(&[]));
    for func in FUNCTIONS {
        let mut is_same = true;
        let mut named = Vec::new();
        for name in ["m", "h", "b"] {
            let query = call(func, name, &format!("{name}[5m]"), true);
            let of_all = ask(&whole, &query, NOW_MS);
            let of_each: Result<Vec<_>, _> = apart.iter().map(|one| ask(one, &query, NOW_MS)).collect();
            is_same &= of_all == of_each.map(|samples| samples.concat());
            let labels = of_all.unwrap_or_default().into_iter().map(|(labels, _)| labels);
            named.extend(labels.map(|labels| labels.get("__name__").is_some()));
        }
        match func.facts.results {
            Results::Each { keeps_name } => {
                assert!(is_same, "{}", func.name);
                assert!(!named.is_empty(), "{}", func.name);
                assert!(named.iter().all(|named| *named == keeps_name), "{}", func.name);
            }
            Results::Compared => assert!(!named.contains(&true), "{}", func.name),
            _ => assert!(!is_same, "{}", func.name),
        }
    }
}

#[test]
fn queries_give_the_same_in_parts_as_whole() {
    let whole = memory(&SERIES);
    let mut shards = Shards::new(4);
    load(&mut shards, &SERIES);
    let calls = FUNCTIONS
        .iter()
        .flat_map(|func| ["m", "h", "b"].map(|name| call(func, name, &format!("{name}[5m]"), true)));
    for query in calls.chain(aggregations("m")) {
        let in_parts = ask(&shards, &query, NOW_MS);
        assert_eq!(ask(&whole, &query, NOW_MS), in_parts, "{query}");
    }
}

#[test]
fn ranges_have_the_forms_that_the_table_lists() {
    let source = memory(&SERIES);
    for func in FUNCTIONS.iter().filter(|func| takes(func, ValueType::Matrix)) {
        let plain = ask(&source, &call(func, "", "m[5m]", true), NOW_MS);
        for boundary in [Boundary::Anchored, Boundary::Smoothed] {
            let query = call(func, "", &format!("m[5m] {}", boundary.as_str()), true);
            let extended = ask(&source, &query, NOW_MS);
            let is_listed = func.facts.boundaries.contains(&boundary);
            assert_eq!(extended.is_ok(), is_listed, "{query}: {extended:?}");
            assert_ne!(extended, plain, "{query}");
        }
    }
}

#[test]
fn starts_of_counters_matter_where_the_table_says_so() {
    let source = memory(&SERIES);
    for func in FUNCTIONS {
        let mut forms = vec![("m[5m]".to_owned(), func.facts.start_times != StartTimeUse::Never)];
        for boundary in func.facts.boundaries {
            let range = format!("m[5m] {}", boundary.as_str());
            forms.push((range, func.facts.start_times == StartTimeUse::Always));
        }
        for (range, expected) in forms {
            let query = call(func, "m", &range, true);
            let with = evaluate(&source, &query, NOW_MS, true).map(samples);
            let without = evaluate(&source, &query, NOW_MS, false).map(samples);
            assert_eq!(with != without, expected, "{query}: {with:?}, {without:?}");
        }
    }
}

#[test]
fn a_metric_that_is_no_counter_gets_an_annotation() {
    let source = memory(&SERIES);
    for func in FUNCTIONS {
        let query = call(func, "m{a=\"8\"}", "m[5m]", true);
        let infos = evaluate(&source, &query, NOW_MS, true).unwrap().infos;
        let is_reported = infos
            .iter()
            .any(|info| info.message().contains("might not be a counter"));
        assert_eq!(is_reported, func.facts.expects_counters, "{query}: {infos:?}");
    }
}

#[test]
fn buckets_matter_where_the_table_says_so() {
    let source = memory(&SERIES);
    let without_buckets = memory(&["h{a=\"1\"} {{schema:0 count:4 sum:2}}x10"]);
    for func in FUNCTIONS
        .iter()
        .filter(|func| func.return_type == ValueType::Vector)
    {
        let query = call(func, "h{a=\"1\"}", "h{a=\"1\"}[5m]", true);
        let is_same = ask(&source, &query, NOW_MS) == ask(&without_buckets, &query, NOW_MS);
        match func.facts.histograms {
            HistogramUse::Totals => assert!(is_same, "{query}"),
            HistogramUse::Buckets => assert!(!is_same, "{query}"),
            HistogramUse::AsResult => {}
        }
        // In these evaluations, the engine drops the buckets unless the table says that they are needed.
        for query in [format!("h{{a=\"1\"}} * scalar({query})"), query] {
            let Value::Vector(whole) = evaluate(&source, &query, NOW_MS, true).unwrap().value else {
                panic!("{query} is no vector")
            };
            let histograms = whole.iter().filter_map(|sample| sample.histogram.as_ref());
            let expected: Vec<String> = histograms
                .map(|histogram| format!("{:?} None", histogram.count))
                .collect();
            let counts = ask(&source, &format!("histogram_count({query})"), NOW_MS).unwrap();
            let counts: Vec<String> = counts.into_iter().map(|(_, count)| count).collect();
            assert_eq!(counts, expected, "{query}");
        }
    }
}

#[test]
fn selectors_are_asked_for_times_where_the_table_says_so() {
    let source = memory(&SERIES);
    for func in FUNCTIONS.iter().filter(|func| takes(func, ValueType::Vector)) {
        let of_selector = ask(&source, &call(func, "m", "", true), NOW_MS);
        let of_values = ask(&source, &call(func, "m and m", "", true), NOW_MS);
        let asks_for_times = func.facts.selectors == SelectorUse::Times;
        assert_eq!(of_selector != of_values, asks_for_times, "{}", func.name);
    }
}

/// A source that records what is selected.
struct Noting {
    source: Memory,
    selected: Mutex<Vec<Vec<Matcher>>>,
}

impl Source for Noting {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        self.selected.lock().unwrap().push(request.matchers.to_vec());
        self.source.select(request)
    }
}

#[test]
fn nothing_is_read_but_what_the_expression_says() {
    let source = Noting {
        source: memory(&SERIES),
        selected: Mutex::default(),
    };
    for func in FUNCTIONS {
        for with_optional in [true, false] {
            let query = call(func, "m{a=\"8\"}", "m[5m]", with_optional);
            ask(&source, &query, NOW_MS).unwrap();
            let expr = parse(&query).unwrap();
            let reads = expr.reads();
            for selected in source.selected.lock().unwrap().drain(..) {
                let is_said = reads
                    .iter()
                    .any(|read| read.iter().all(|matcher| selected.contains(matcher)));
                assert!(is_said, "{query} reads {selected:?}");
            }
        }
    }
}

/// A source that uses the hint of which labels are needed: it leaves out the other labels, and returns the series in
/// any order.
struct Reduced(Memory);

struct ReducedSeries {
    labels: Labels,
    series: Box<dyn SeriesCursor>,
}

impl SeriesCursor for ReducedSeries {
    fn labels(&self) -> &Labels {
        &self.labels
    }

    fn samples(&mut self, out: &mut SampleColumns) -> Result<(), SourceError> {
        self.series.samples(out)
    }
}

impl Source for Reduced {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let selected = self.0.select(request)?;
        let Some(needed) = request.hints.needs.labels else {
            return Ok(selected);
        };
        let reduced = selected.into_iter().rev().map(|series| {
            let labels = series.labels().iter();
            let labels = labels.filter(|(name, _)| needed.iter().any(|needed| needed == name));
            let labels = Labels::from_pairs(labels).unwrap();
            Box::new(ReducedSeries { labels, series }) as Box<dyn SeriesCursor>
        });
        Ok(reduced.collect())
    }
}

#[test]
fn aggregations_see_what_they_need() {
    // The sum of these series depends on their order.
    let series = [
        "x{a=\"1\",job=\"j\"} 1e308x10",
        "x{a=\"2\",job=\"j\"} 1e308x10",
        "x{a=\"3\",job=\"j\"} -1e308x10",
    ];
    let whole = memory(&series);
    let reduced = Reduced(memory(&series));
    for query in aggregations("x") {
        let expected = ask(&whole, &query, NOW_MS);
        assert!(expected.is_ok(), "{query}: {expected:?}");
        assert_eq!(ask(&reduced, &query, NOW_MS), expected, "{query}");
    }
}

/// A source in which each series stands for three series, if the query only counts series.
struct Thrice(Memory);

struct ThriceSeries(Box<dyn SeriesCursor>);

impl SeriesCursor for ThriceSeries {
    fn labels(&self) -> &Labels {
        self.0.labels()
    }

    fn stands_for(&self) -> u32 {
        3
    }

    fn samples(&mut self, out: &mut SampleColumns) -> Result<(), SourceError> {
        self.0.samples(out)
    }
}

impl Source for Thrice {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let selected = self.0.select(request)?.into_iter();
        let wrap = |series| {
            if request.hints.needs.count_only {
                Box::new(ThriceSeries(series)) as Box<dyn SeriesCursor>
            } else {
                series
            }
        };
        Ok(selected.map(wrap).collect())
    }
}

#[test]
fn only_a_count_takes_several_series_for_one() {
    let series = ["x{a=\"1\"} 5x10", "x{a=\"2\"} 7x10"];
    let plain = memory(&series);
    let thrice = Thrice(memory(&series));
    for (query, same) in [
        ("count(x)", "3 * count(x)"),
        ("count by (a) ((x))", "3 * count by (a) (x)"),
        ("count(x) + sum(x)", "count(x) + sum(x)"),
        ("count without (a) (x)", "count(x)"),
        ("max(x)", "max(x)"),
    ] {
        let expected = ask(&plain, same, NOW_MS);
        assert!(expected.is_ok(), "{query}: {expected:?}");
        assert_eq!(ask(&thrice, query, NOW_MS), expected, "{query}");
    }
}
