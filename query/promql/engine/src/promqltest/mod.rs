//! Runs test scripts in Prometheus's format: `clear`, `load`, and `eval instant` and `eval range` with their expected
//! results.
//!
//! As in Prometheus's runner, each instant query is also run as a range query around its time, and at other times with
//! every selector pinned by `@`. That makes up to twelve queries for one line of a script.

mod classic;
mod compare;
mod error;
mod memory;
mod script;
mod shards;
mod starts;
mod variants;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::ast::Expr;
use crate::parse::series::{DescribedValue, SeriesDescription};
use crate::source::Source;
use crate::value::{EvalOptions, Evaluated, Value};
use crate::{Features, eval_instant, eval_range, parse, parse_with};

pub use error::ScriptError;
pub use memory::Memory;
pub use script::EvalTime;
pub use shards::Shards;

use error::{Context as _, Result, bail, ensure};
use quorate_series::{Labels, Matcher, SampleColumns};
use script::{Command, Eval, Load, read_script};

/// The maximum number of samples that a query may hold in memory, as in Prometheus's own test runs.
const MAX_SAMPLES: u64 = 10_000;

/// The storage that a script loads its samples into, and that its queries read from.
pub trait TestStorage {
    /// Forgets all series.
    fn clear(&mut self) -> std::result::Result<(), ScriptError>;

    /// Adds samples, which are in ascending time for each series. A series may already have samples.
    fn append(&mut self, series: &[(Labels, SampleColumns)]) -> std::result::Result<(), ScriptError>;

    /// What queries read from.
    fn source(&self) -> &dyn Source;
}

/// How a script is run.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Which experimental parts of PromQL are on.
    pub features: Features,
}

impl Default for Settings {
    /// Everything is on, as in Prometheus's own runs of its scripts.
    fn default() -> Self {
        Settings {
            features: Features::ALL,
        }
    }
}

/// The outcome of one `eval` of a script, or of a part of the script that can't be read or loaded.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// Line of the script, from 1.
    pub line: usize,
    /// The query, or the line that is at fault.
    pub query: String,
    /// Whether native histograms are selected or expected.
    pub histograms: bool,
    /// How the result differs from what the script expects.
    pub failure: Option<ScriptError>,
}

/// Runs a script over an empty storage. Fails only if the storage does. Wrong results of queries, and parts of the
/// script that can't be read, are reported in the outcomes.
pub fn run_script(
    text: &str,
    storage: &mut dyn TestStorage,
    settings: &Settings,
) -> std::result::Result<Vec<Outcome>, ScriptError> {
    let mut histograms: Vec<Labels> = Vec::new();
    let mut outcomes = Vec::new();
    for command in read_script(text) {
        match command {
            Command::Clear => {
                storage.clear()?;
                histograms.clear();
            }
            Command::Load(load) => {
                if let Err(failure) = run_load(&load, storage, &mut histograms) {
                    outcomes.push(at_fault(load.line, "load".to_owned(), failure));
                }
            }
            Command::Unreadable(part) => outcomes.push(at_fault(part.line, part.text, part.error)),
            Command::Eval(eval) => {
                let selects = parse(&eval.query).is_ok_and(|expr| selects_any(&expr, &histograms));
                outcomes.push(Outcome {
                    line: eval.line,
                    histograms: eval.expect.has_histograms() || selects,
                    failure: run_eval(&eval, storage.source(), settings).err(),
                    query: eval.query,
                });
            }
        }
    }
    Ok(outcomes)
}

fn at_fault(line: usize, text: String, failure: ScriptError) -> Outcome {
    Outcome {
        line,
        query: text,
        histograms: false,
        failure: Some(failure),
    }
}

/// Adds the samples of a `load`, and adds the labels of series with native histograms to `histograms`.
fn run_load(load: &Load, storage: &mut dyn TestStorage, histograms: &mut Vec<Labels>) -> Result<()> {
    let loaded = samples_of(load)?;
    // If the conversion to native histograms fails, the classic series are still stored before the error is returned.
    let native = if load.with_native {
        classic::as_native(&loaded)
    } else {
        Ok(Vec::new())
    };
    storage.append(&loaded)?;
    let native = native?;
    if !native.is_empty() {
        storage.append(&native)?;
    }
    let holds_histograms = loaded
        .iter()
        .chain(&native)
        .filter(|(_, samples)| !samples.histograms.is_empty());
    histograms.extend(holds_histograms.map(|(labels, _)| labels.clone()));
    Ok(())
}

/// Returns the samples that a `load` adds. If a series is described twice, the later description replaces the earlier
/// one.
fn samples_of(load: &Load) -> Result<Vec<(Labels, SampleColumns)>> {
    let mut loaded: BTreeMap<Labels, SampleColumns> = BTreeMap::new();
    for (series, offsets_ms) in &load.series {
        let labels = labels_of(series)?;
        let mut samples = SampleColumns::new();
        for (index, value) in series.values.iter().enumerate() {
            let time = index as i64 * load.step_ms;
            match value {
                Some(DescribedValue::Number(value)) => samples.push(time, *value),
                Some(DescribedValue::Histogram { histogram, .. }) => {
                    samples.push_histogram(time, Arc::clone(histogram));
                }
                None => continue,
            }
            if !offsets_ms.is_empty() {
                let offset_ms = offsets_ms.get(index).copied().flatten();
                samples
                    .starts
                    .push(offset_ms.map_or(0, |offset_ms| time + offset_ms));
            }
        }
        loaded.insert(labels, samples);
    }
    Ok(loaded.into_iter().collect())
}

fn labels_of(series: &SeriesDescription) -> Result<Labels> {
    let pairs = series.labels.iter();
    Labels::from_pairs(pairs.map(|(name, value)| (name.as_str(), value.as_str())))
        .context("labels of a series")
}

fn selects_any(expr: &Expr, series: &[Labels]) -> bool {
    let selects = |matchers: &[Matcher]| series.iter().any(|labels| all_match(labels, matchers));
    let own = match expr {
        Expr::VectorSelector(selector) => selects(&selector.matchers),
        Expr::MatrixSelector(node) => selects(&node.selector.matchers),
        _ => false,
    };
    own || expr
        .children()
        .into_iter()
        .any(|child| selects_any(child, series))
}

/// Whether all matchers hold for a series.
pub fn all_match(labels: &Labels, matchers: &[Matcher]) -> bool {
    matchers
        .iter()
        .all(|matcher| matcher.matches(labels.get(matcher.name()).unwrap_or_default()))
}

fn evaluate(expr: &Expr, source: &dyn Source, settings: &Settings, time: EvalTime) -> Result<Evaluated> {
    let options = EvalOptions {
        max_samples: MAX_SAMPLES,
        delayed_name_removal: settings.features.delayed_name_removal,
        use_start_timestamps: settings.features.use_start_timestamps,
        ..EvalOptions::default()
    };
    let evaluated = match time {
        EvalTime::Instant { at } => eval_instant(expr, source, at, &options),
        EvalTime::Range { start, end, step } => eval_range(expr, source, (start, end, step), &options),
    };
    evaluated.map_err(ScriptError::new)
}

fn run_eval(eval: &Eval, source: &dyn Source, settings: &Settings) -> Result<()> {
    let parsed = parse_with(&eval.query, settings.features).map_err(ScriptError::new);
    if eval.expect.fails {
        return must_fail(
            eval,
            parsed.and_then(|expr| evaluate(&expr, source, settings, eval.time)),
        );
    }
    let expr = parsed?;
    let got = evaluate(&expr, source, settings, eval.time)?;
    compare::check(eval, &eval.query, &got)?;
    let EvalTime::Instant { at } = eval.time else {
        return Ok(());
    };
    as_range(eval, &expr, source, settings, at, &got).context("as a range query")?;
    let Some(pinned) = variants::pinned(&expr, at) else {
        return Ok(());
    };
    if variants::depends_on_range(&expr) {
        return Ok(());
    }
    for other in variants::other_times(at) {
        let context = || format!("pinned with @ and asked at {other} ms");
        let got =
            evaluate(&pinned, source, settings, EvalTime::Instant { at: other }).with_context(context)?;
        compare::check(eval, &eval.query, &got).with_context(context)?;
        as_range(eval, &pinned, source, settings, other, &got).with_context(context)?;
    }
    Ok(())
}

fn must_fail(eval: &Eval, outcome: Result<Evaluated>) -> Result<()> {
    let error = match outcome {
        Err(error) => error.to_string(),
        Ok(got) => bail!("expected a failure, got {:?}", got.value),
    };
    let pattern = eval.expect.fail_text.as_ref();
    ensure!(
        pattern.is_none_or(|pattern| pattern.matches(&error)),
        "failed with another error: {error}"
    );
    Ok(())
}

/// Runs the query as a range query from one minute before to one minute after. Its middle step must equal the result of
/// the instant query.
fn as_range(
    eval: &Eval,
    expr: &Expr,
    source: &dyn Source,
    settings: &Settings,
    at: i64,
    instant: &Evaluated,
) -> Result<()> {
    let comparable = matches!(instant.value, Value::Scalar { .. } | Value::Vector(_));
    if eval.expect.ordered || !comparable || variants::depends_on_range(expr) {
        return Ok(());
    }
    let minute = 60_000;
    let time = EvalTime::Range {
        start: at - minute,
        end: at + minute,
        step: minute,
    };
    compare::check_at_step(eval, at, &evaluate(expr, source, settings, time)?)
}
