//! Explains values with one PromQL query, so the scores are those of `anomaly_score`. Nodes and `quorate explain` both run it.

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::ApiError;
use quorate_promql::ast::{Expr, ValueType};
use quorate_promql::{Features, check_height, parse_with};
use quorate_proto::ErrorCode;
use quorate_series::Labels;
use quorate_sorting::Order as _;

use crate::explain::{Explanation, Explanations};

/// The label that says which function a series of the query comes from.
const FUNCTION_LABEL: &str = "__explained__";
const FUNCTIONS: [&str; 4] = [
    "anomaly_score",
    "anomaly_expected",
    "anomaly_lower",
    "anomaly_upper",
];

/// Builds the query that fetches values, scores and bounds. `text` is either an expression of type instant vector, or
/// an expression that calls anomaly functions on an instant vector.
pub fn query(text: &str) -> Result<String, ApiError> {
    let bad = |message: String| ApiError::new(ErrorCode::BadData, message);
    let expr = parse_with(text, Features::ALL).map_err(|error| bad(error.to_string()))?;
    check_height(&expr).map_err(|error| bad(error.to_string()))?;
    let mut arguments = expr.descendants().filter_map(|inner| match inner {
        Expr::Call(call) if FUNCTIONS.contains(&call.func.name) => {
            call.args.first().map(Expr::without_parens)
        }
        _ => None,
    });
    let subject = arguments.next().unwrap_or(&expr);
    if subject.value_type() != ValueType::Vector {
        let found = subject.value_type().documented();
        return Err(bad(format!(
            "only an instant vector can be explained, and this is a {found}"
        )));
    }
    let forecast = subject.descendants().find_map(|inner| match inner {
        Expr::Call(call) if call.func.name == "forecast" => call.args.first(),
        _ => None,
    });
    if let Some(argument) = forecast {
        return Err(bad(format!(
            "a forecast can't be explained; explain {argument} instead"
        )));
    }
    let subject = subject.to_string();
    // The expression to explain is parsed here first. An error from the node would refer to a function and a position
    // that the user didn't write.
    parse_with(&format!("anomaly_score({subject})"), Features::ALL).map_err(|error| {
        bad(error
            .message()
            .replace("the argument of anomaly_score", "what is explained"))
    })?;
    if let Some(other) = arguments.map(Expr::to_string).find(|other| *other != subject) {
        return Err(bad(format!(
            "it scores both {subject} and {other}; explain one of them at a time"
        )));
    }
    let marked =
        |name| format!("label_replace({name}({subject}), \"{FUNCTION_LABEL}\", \"{name}\", \"\", \"\")");
    Ok(format!("({subject}) or {}", FUNCTIONS.map(marked).join(" or ")))
}

/// What the query returned for one series.
#[derive(Default)]
struct SeriesResult {
    /// The labels including the metric's name, if the series has a value now.
    labels: Option<Labels>,
    value: Option<f64>,
    /// The result of each function, in the order of [`FUNCTIONS`].
    results: [Option<f64>; 4],
}

/// Builds the explanations from the result of [`query`]. In `samples`, `None` stands for a native histogram. `notes`
/// are the query's warnings and infos. At most `limit` series are returned, or all if `limit` is 0, with the largest
/// absolute score first.
pub fn explanations(
    samples: impl Iterator<Item = (Labels, Option<f64>)>,
    notes: impl Iterator<Item = String>,
    limit: usize,
) -> Explanations {
    let mut all: BTreeMap<Labels, SeriesResult> = BTreeMap::new();
    let dropped = ["__name__", "__type__", "__unit__", FUNCTION_LABEL].map(str::as_bytes);
    for (labels, value) in samples {
        let found = all
            .entry(labels.filter(|name| !dropped.contains(&name)))
            .or_default();
        match FUNCTIONS
            .iter()
            .position(|name| labels.get(FUNCTION_LABEL) == Some(name))
        {
            Some(function) => found.results[function] = value,
            None => (found.labels, found.value) = (Some(labels), value),
        }
    }
    let mut all = Vec::from_iter(all);
    let size = |found: &SeriesResult| found.results[0].map_or(-1.0, f64::abs);
    all.order_by(|a, b| size(&b.1).total_cmp(&size(&a.1)));
    let explain = |(labels, found): &(Labels, SeriesResult)| {
        let labels = found.labels.as_ref().unwrap_or(labels).iter();
        Explanation {
            metric: labels
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            score: found.results[0],
            sentence: sentence(found),
        }
    };
    // `anomaly_expected`, `anomaly_lower` and `anomaly_upper` repeat the notes of `anomaly_score`, so the notes of
    // those three are dropped.
    let notes = notes.filter(|note| !FUNCTIONS[1..].iter().any(|name| note.contains(name)));
    Explanations {
        series: all
            .iter()
            .take(if limit == 0 { usize::MAX } else { limit })
            .map(explain)
            .collect(),
        total: all.len(),
        warnings: Vec::from_iter(notes.map(without_position).collect::<BTreeSet<_>>()),
    }
}

/// Strips the position from a note, because it refers to a query that the user didn't write.
fn without_position(mut note: String) -> String {
    if let Some(at) = note.rfind(" (").filter(|_| note.starts_with("PromQL ")) {
        note.truncate(at);
    }
    note
}

fn sentence(found: &SeriesResult) -> String {
    if found.labels.is_some() && found.value.is_none() {
        return "There is no score, because it is a native histogram; apply histogram_quantile or histogram_count first.".into();
    }
    let [score, Some(expected), Some(lower), Some(upper)] = found.results else {
        return "There is no score, because the expression has too little history. It needs 12 values, and 25 to 27 hours \
                since the first. NaN and values beyond 1e300 don't count, nor do those that a filter such as == 0 removes."
            .into();
    };
    let Some(score) = score else {
        return "There is no score, because the value is NaN.".into();
    };
    let value = found.value.map_or("The last sample".into(), rounded);
    let verdict = match score {
        score if score > 1.0 => "unusually high",
        score if score < -1.0 => "unusually low",
        _ => "usual",
    };
    let expected = rounded(expected);
    let band = [lower, upper].map(rounded);
    if lower == upper {
        format!("{value} is {verdict}: the series has been {expected} nearly all the time.")
    } else {
        format!(
            "{value} is {verdict}: about {expected} is expected at this time, and its history makes {} to {} usual.",
            band[0], band[1]
        )
    }
}

/// Formats a value with four significant digits.
fn rounded(value: f64) -> String {
    let value: f64 = format!("{value:.3e}").parse().unwrap_or(value);
    if value == 0.0 || (1e-4..1e7).contains(&value.abs()) {
        value.to_string()
    } else {
        format!("{value:e}")
    }
}

#[cfg(test)]
mod tests {
    use quorate_query::promqltest::{Memory, Settings, run_script};
    use quorate_query::{EvalOptions, Value, eval_instant, parse};

    use super::*;

    #[test]
    fn each_series_gets_a_sentence() {
        let script = r#"load 5m
            m_total{case="low"} 100x599 50
            m_total{case="nan"} 1x599 NaN
            m_total{case="native"} {{count:1 sum:1}}x600
            m_total{case="usual"} 100x599 101.00001
            m_total{case="young"} _x500 1x100
            m_total{case="zero"} 0x599 3e9"#;
        let mut memory = Memory::default();
        run_script(script, &mut memory, &Settings::default()).unwrap();
        let query = query("abs(anomaly_score(m_total)) > 1 # A comment.").unwrap();
        let evaluated = eval_instant(
            &parse(&query).unwrap(),
            &memory,
            180_000_000,
            &EvalOptions::default(),
        )
        .unwrap();
        let Value::Vector(samples) = evaluated.value else {
            panic!("no vector")
        };
        let samples = samples
            .into_iter()
            .map(|one| (one.labels, one.histogram.is_none().then_some(one.value)));
        let notes = || evaluated.infos.iter().map(|info| info.render(&query));
        let found = explanations(samples.clone(), notes(), 0);
        let expected = [
            (
                Some(1e6),
                "3e9 is unusually high: the series has been 0 nearly all the time.",
            ),
            (
                Some(-25.0),
                "50 is unusually low: about 100 is expected at this time, and its history makes 98 to 102",
            ),
            (Some((101.00001 - 100.0) / 2.0), "101 is usual"),
            (None, "NaN"),
            (None, "native histogram"),
            (None, "too little history"),
        ];
        assert_eq!(found.series.len(), expected.len());
        for (one, (score, words)) in found.series.iter().zip(expected) {
            assert!(one.score == score && one.sentence.contains(words), "{one:?}");
        }
        assert!(
            found
                .warnings
                .iter()
                .any(|note| note.ends_with("anomaly_score: \"m_total\"")),
            "{found:?}"
        );
        let first = explanations(samples, notes(), 1);
        assert_eq!((first.series.as_slice(), first.total), (&found.series[..1], 6));
    }

    #[test]
    fn there_is_one_subject() {
        assert_eq!(
            query("x > anomaly_upper((x)) or x < anomaly_lower(x)"),
            query("x")
        );
        for (text, reason) in [
            ("anomaly_score(x) > anomaly_score(y)", "both x and y"),
            ("x[5m]", "range vector"),
            ("forecast(x, 3600) < 0", "can't be explained; explain x instead"),
            ("x @ 1 + y", "what is explained must have the same @"),
            ("x +", "parse error"),
            (&["x"; 5000].join("+"), "nested too deeply"),
        ] {
            assert!(query(text).unwrap_err().message.contains(reason), "{reason}");
        }
    }
}
