//! Reads Prometheus's test scripts: `clear`, `load`, `eval instant`, `eval range` and what each is expected to give.

use quorate_series::GoRegex;

use super::error::{Context as _, Result, ScriptError, bail};
use super::starts::{Starts, read_starts};
use crate::ast::Expr;
use crate::parse::parse_number;
use crate::parse::series::{DescribedValue, SeriesDescription, parse_series};
use crate::{parse, parse_duration};

/// One step of a script.
pub(super) enum Command {
    /// Forgets all series.
    Clear,
    /// Adds samples.
    Load(Load),
    /// Asks a query.
    Eval(Box<Eval>),
    /// A part that can't be read. The rest of the script still runs.
    Unreadable(Unreadable),
}

/// A part of a script that can't be read.
pub(super) struct Unreadable {
    /// Line of the script, from 1.
    pub(super) line: usize,
    /// The line.
    pub(super) text: String,
    /// Why the line can't be read.
    pub(super) error: ScriptError,
}

/// Samples to add.
pub(super) struct Load {
    /// Line of the script, from 1.
    pub(super) line: usize,
    /// The time between consecutive values of a series.
    pub(super) step_ms: i64,
    /// The series, each with the offsets of its start timestamps from its samples, in milliseconds.
    pub(super) series: Vec<(SeriesDescription, Vec<Option<i64>>)>,
    /// Whether the classic histograms among `series` are also stored as native histograms.
    pub(super) with_native: bool,
}

/// A query and what it must give.
#[derive(Clone)]
pub(super) struct Eval {
    /// Line of the script, from 1.
    pub(super) line: usize,
    /// PromQL.
    pub(super) query: String,
    /// When the query is evaluated.
    pub(super) time: EvalTime,
    /// The expected result.
    pub(super) expect: Expect,
}

/// When a query is evaluated, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub enum EvalTime {
    /// Once.
    Instant {
        /// The time of the evaluation.
        at: i64,
    },
    /// At equal distances.
    Range {
        /// First time.
        start: i64,
        /// The upper limit of the times, inclusive.
        end: i64,
        /// Distance of the times.
        step: i64,
    },
}

/// What a query must give.
#[derive(Clone, Default)]
pub(super) struct Expect {
    pub(super) ordered: bool,
    pub(super) fails: bool,
    pub(super) fail_text: Option<Pattern>,
    pub(super) warnings: Vec<Pattern>,
    pub(super) infos: Vec<Pattern>,
    /// Whether the query must give at least one warning, with any text (`eval_warn`, `expect warn`).
    pub(super) some_warning: bool,
    pub(super) some_info: bool,
    pub(super) no_warning: bool,
    pub(super) no_info: bool,
    pub(super) scalar: Option<f64>,
    pub(super) string: Option<Vec<u8>>,
    /// The first time and the step of the range vector that an instant query must return.
    pub(super) range_vector: Option<(i64, i64)>,
    pub(super) series: Vec<SeriesDescription>,
}

impl Expect {
    /// Whether the expected result shows native histograms.
    pub(super) fn has_histograms(&self) -> bool {
        let mut values = self.series.iter().flat_map(|series| &series.values).flatten();
        values.any(|value| matches!(value, DescribedValue::Histogram { .. }))
    }
}

/// The expected text of an error or an annotation.
#[derive(Clone)]
pub(super) enum Pattern {
    /// Any text.
    Any,
    /// Exactly this text.
    Text(String),
    /// A regular expression that must match somewhere in the text.
    Regex(GoRegex),
}

impl Pattern {
    pub(super) fn matches(&self, text: &str) -> bool {
        match self {
            Pattern::Any => true,
            Pattern::Text(expected) => expected == text,
            Pattern::Regex(regex) => regex.is_match(text),
        }
    }
}

/// Reads a whole script.
pub(super) fn read_script(text: &str) -> Vec<Command> {
    let lines: Vec<&str> = text
        .lines()
        .map(str::trim)
        .map(|line| if line.starts_with('#') { "" } else { line })
        .collect();
    let mut commands = Vec::new();
    let mut at = 0;
    while at < lines.len() {
        if lines[at].is_empty() {
            at += 1;
            continue;
        }
        let length = lines[at..].iter().position(|line| line.is_empty());
        let block = &lines[at..length.map_or(lines.len(), |length| at + length)];
        at += read_command(at + 1, block, &mut commands);
    }
    commands
}

/// Reads the command at the start of `block`, which holds all lines up to an empty one. Returns how many lines belong
/// to the command.
fn read_command(line: usize, block: &[&str], commands: &mut Vec<Command>) -> usize {
    let head = block[0];
    let (name, rest) = word(head);
    let unreadable = |error| {
        let text = head.to_owned();
        Command::Unreadable(Unreadable { line, text, error })
    };
    match name.to_ascii_lowercase().as_str() {
        // `clear` has no further lines, so the next command may follow directly.
        "clear" => {
            commands.push(Command::Clear);
            1
        }
        "load" | "load_with_nhcb" => {
            read_load(line, rest, &block[1..], name == "load_with_nhcb", commands)
                .unwrap_or_else(|error| commands.push(unreadable(error)));
            block.len()
        }
        other if other.starts_with("eval") => {
            // An expected number or failure is the last line of an `eval`, so the next command may follow directly.
            let last = block[1..].iter().position(|line| ends_eval(line));
            let length = last.map_or(block.len(), |last| last + 2);
            let eval = read_eval(line, head, &block[1..length]);
            commands.push(eval.map_or_else(unreadable, |eval| Command::Eval(Box::new(eval))));
            length
        }
        other => {
            commands.push(unreadable(ScriptError::new(format_args!(
                "unknown command {other:?}"
            ))));
            block.len()
        }
    }
}

fn ends_eval(line: &str) -> bool {
    matches!(word(line).0, "expected_fail_message" | "expected_fail_regexp") || number(line).is_some()
}

/// Reads the series of a `load`; those that can't be read are left out and reported.
fn read_load(
    line: usize,
    step: &str,
    body: &[&str],
    with_native: bool,
    commands: &mut Vec<Command>,
) -> Result<()> {
    let step_ms = duration(step)?;
    let mut series = Vec::new();
    let mut starts: Option<Starts> = None;
    for (number, text) in (line + 1..).zip(body) {
        match read_line_of_load(text, &mut starts) {
            Ok(described) => series.extend(described),
            Err(error) => commands.push(Command::Unreadable(Unreadable {
                line: number,
                text: (*text).to_owned(),
                error,
            })),
        }
    }
    commands.push(Command::Load(Load {
        line,
        step_ms,
        series,
        with_native,
    }));
    Ok(())
}

/// Reads one line of a `load`. A line of start timestamps is kept in `starts`. A series is returned with the start
/// timestamps of the line before it.
fn read_line_of_load(
    line: &str,
    starts: &mut Option<Starts>,
) -> Result<Option<(SeriesDescription, Vec<Option<i64>>)>> {
    if let Some(read) = read_starts(line)? {
        *starts = Some(read);
        return Ok(None);
    }
    let described = parse_series(line).context("series")?;
    let offsets_ms = match starts.take() {
        None => Vec::new(),
        Some(starts) if starts.series.labels == described.labels => starts.offsets_ms,
        Some(_) => bail!("the start timestamps before it are of another series"),
    };
    Ok(Some((described, offsets_ms)))
}

/// Splits the first word off.
fn word(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    let end = text.find(char::is_whitespace).unwrap_or(text.len());
    (&text[..end], text[end..].trim_start())
}

fn keyword<'a>(text: &'a str, expected: &str) -> Result<&'a str> {
    match word(text) {
        (found, rest) if found == expected => Ok(rest),
        (found, _) => bail!("expected {expected:?}, found {found:?}"),
    }
}

fn read_eval(line: usize, head: &str, body: &[&str]) -> Result<Eval> {
    let (command, rest) = word(head);
    let (kind, rest) = word(rest);
    let (time, query) = match kind {
        "instant" => {
            let (at, query) = match word(rest) {
                ("at", rest) => word(rest),
                _ => ("0", rest),
            };
            (EvalTime::Instant { at: duration(at)? }, query)
        }
        "range" => {
            let (start, rest) = word(keyword(rest, "from")?);
            let (end, rest) = word(keyword(rest, "to")?);
            let (step, query) = word(keyword(rest, "step")?);
            let start = duration(start)?;
            let end = duration(end)?;
            let step = duration(step)?;
            (EvalTime::Range { start, end, step }, query)
        }
        other => bail!("unknown kind of evaluation {other:?}"),
    };
    let mut expect = Expect::default();
    match command {
        "eval" => {}
        "eval_fail" => expect.fails = true,
        "eval_warn" => expect.some_warning = true,
        "eval_info" => expect.some_info = true,
        "eval_ordered" => expect.ordered = true,
        other => bail!("unknown command {other:?}"),
    }
    for line in body {
        read_expectation(line, &mut expect).with_context(|| format!("expectation {line:?}"))?;
    }
    Ok(Eval {
        line,
        query: query.to_owned(),
        time,
        expect,
    })
}

fn read_expectation(line: &str, expect: &mut Expect) -> Result<()> {
    let (first, rest) = word(line);
    match first {
        "expect" => read_expect_line(rest, expect),
        "expected_fail_message" => {
            expect.fail_text = Some(Pattern::Text(rest.to_owned()));
            Ok(())
        }
        "expected_fail_regexp" => {
            expect.fail_text = Some(Pattern::Regex(regex(rest)?));
            Ok(())
        }
        _ => {
            if let Some(value) = number(line) {
                expect.scalar = Some(value);
            } else {
                expect.series.push(parse_series(line).context("series")?);
            }
            Ok(())
        }
    }
}

fn duration(text: &str) -> Result<i64> {
    parse_duration(text).context("duration")
}

/// Compiles a regular expression in Go's syntax that may match anywhere in a text.
fn regex(text: &str) -> Result<GoRegex> {
    GoRegex::new_anchored(&format!("(?s:.*)(?-s:{text})(?s:.*)")).context("regular expression")
}

fn number(text: &str) -> Option<f64> {
    match text.strip_prefix('-') {
        Some(unsigned) => parse_number(unsigned).map(|value| -value),
        None => parse_number(text.strip_prefix('+').unwrap_or(text)),
    }
}

fn read_expect_line(rest: &str, expect: &mut Expect) -> Result<()> {
    let (kind, rest) = word(rest);
    let pattern = || -> Result<Option<Pattern>> {
        Ok(if let Some(text) = rest.strip_prefix("msg:") {
            Some(Pattern::Text(text.trim().to_owned()))
        } else if let Some(text) = rest.strip_prefix("regex:") {
            Some(Pattern::Regex(regex(text.trim())?))
        } else if rest.is_empty() {
            None
        } else {
            bail!("unknown pattern {rest:?}")
        })
    };
    match kind {
        "ordered" => expect.ordered = true,
        "no_warn" => expect.no_warning = true,
        "no_info" => expect.no_info = true,
        "fail" => {
            expect.fails = true;
            expect.fail_text = pattern()?;
        }
        "warn" => {
            expect.some_warning = true;
            expect.warnings.push(pattern()?.unwrap_or(Pattern::Any));
        }
        "info" => {
            expect.some_info = true;
            expect.infos.push(pattern()?.unwrap_or(Pattern::Any));
        }
        "string" => match parse(rest) {
            Ok(Expr::String(string)) => expect.string = Some(string.value),
            _ => bail!("not a string: {rest:?}"),
        },
        "range" => {
            let rest = keyword(rest, "vector")?;
            let (start, rest) = word(keyword(rest, "from")?);
            let (_, rest) = word(keyword(rest, "to")?);
            let (step, _) = word(keyword(rest, "step")?);
            expect.range_vector = Some((duration(start)?, duration(step)?));
        }
        other => bail!("unknown expectation {other:?}"),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_cannot_be_read_does_not_end_the_rest() {
        let script = "load 1m\n  good 1\n  bad one\n\nnonsense\n\neval never 5\n\neval instant at 0 good\n  good x\n\n\
                      load 1x\n  good 1\n\neval instant at 0 1\n  1\nclear\neval instant at 0 good";
        let commands = read_script(script);
        let lines = commands.iter().map(|command| match command {
            Command::Clear => "clear".to_owned(),
            Command::Load(load) => format!("load {} of line {}", load.series.len(), load.line),
            Command::Eval(eval) => format!("eval of line {}", eval.line),
            Command::Unreadable(part) => format!("line {}: {}", part.line, part.text),
        });
        let expected = [
            "line 3: bad one",
            "load 1 of line 1",
            "line 5: nonsense",
            "line 7: eval never 5",
            "line 9: eval instant at 0 good",
            "line 12: load 1x",
            "eval of line 15",
            "clear",
            "eval of line 18",
        ];
        assert_eq!(lines.collect::<Vec<_>>(), expected);
    }
}
