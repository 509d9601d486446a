//! Takes a line through the stages.

use std::borrow::Cow;
use std::cell::RefCell;
use std::sync::{Arc, LazyLock};

use quorate_attribute::Text;
use quorate_go_template::{MapKind, Searches, Value};
use quorate_line::LineBatch;
use quorate_series::regex::Search;

use super::parsers::Parsers;
use super::row::Row;
use crate::syntax::tree::{Choice, Condition, NewLabel, Quantity, Stage, TextFilter, TextTest, holds};
use crate::template::{Format, LineFunctions};
use crate::text::units;

const FEW_STAGES: usize = 8;
const FILTER_ERROR: &str = "LabelFilterErr";
const TEMPLATE_ERROR: &str = "TemplateFormatErr";

/// ECMA-48's control sequences and operating system commands, and the short escapes of terminals.
static ESCAPES: LazyLock<Search> = LazyLock::new(|| {
    let escapes =
        r"(?:\x1b\[|\x9b)[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)|\x1b[()#][0-9A-Z]|\x1b[=>78cM]";
    Search::new(escapes).expect("the expression is a valid constant")
});

/// A callback that returns true once the query has to stop.
pub type Stop = Arc<dyn Fn() -> bool + Send + Sync>;

pub(crate) struct Runner {
    /// The labels of the last line.
    pub(crate) row: Row,
    parsers: Parsers,
    searches: RefCell<Searches>,
    /// Once this function returns true, a pipeline with slow stages drops every line.
    pub(crate) stop: Option<Stop>,
}

impl Runner {
    /// Creates a runner. `wanted` lists the labels that the stages and the caller read, without duplicates. `None`
    /// means all labels.
    pub(crate) fn new(wanted: Option<Vec<Text>>) -> Runner {
        Runner {
            row: Row::new(wanted),
            parsers: Parsers::default(),
            searches: RefCell::default(),
            stop: None,
        }
    }

    /// Runs the stages on a line, and returns its resulting text. Returns `None` if a filter rejects the line, or if
    /// `stop` has interrupted a slow pipeline.
    pub(crate) fn run<'b>(
        &mut self,
        stages: &[Stage],
        batch: &'b LineBatch,
        line: usize,
    ) -> Option<Cow<'b, str>> {
        // Call `stop` only for pipelines with templates or many stages, which can take long for one line. For other
        // pipelines, the call would only add overhead.
        let is_slow = stages.len() > FEW_STAGES
            || stages
                .iter()
                .any(|stage| matches!(stage, Stage::LineFormat(_) | Stage::LabelFormat(_)));
        if is_slow && self.stop.as_ref().is_some_and(|stop| stop()) {
            return None;
        }
        let mut text = Cow::Borrowed(batch.text(line));
        // Run the leading line filters before loading the labels, because a line that fails them needs no labels.
        let mut stages = stages.iter().peekable();
        while let Some(Stage::TextFilter(filter)) =
            stages.next_if(|stage| matches!(stage, Stage::TextFilter(_)))
        {
            if !text_passes(filter, &text) {
                return None;
            }
        }
        let row = &mut self.row;
        row.load(batch, line);
        for stage in stages {
            row.begin_stage();
            let functions = LineFunctions {
                text: &text,
                time_ns: batch.times_ns[line],
                searches: &self.searches,
            };
            let mut changed = None;
            match stage {
                Stage::TextFilter(filter) => text_passes(filter, &text).then_some(())?,
                Stage::Anywhere(_) => unreachable!("`split` gives this stage to the store"),
                Stage::LabelFilter(condition) => passes(condition, row).then_some(())?,
                Stage::Parser(parser) => self.parsers.run(parser, &text, row),
                Stage::Unpack => changed = self.parsers.unpack(&text, row),
                Stage::Decolorize => {
                    changed = ESCAPES.is_match(&text).then(|| ESCAPES.replace_all(&text, ""))
                }
                Stage::LineFormat(format) => {
                    let written = format.write(&template_data(row, [format].into_iter()), &functions);
                    changed = written.map_err(|error| row.fail(TEMPLATE_ERROR, error)).ok();
                }
                Stage::LabelFormat(labels) => format_labels(labels, &functions, row),
                Stage::Drop(choices) => choices.iter().for_each(|choice| drop_label(choice, row)),
                Stage::Keep(choices) => {
                    row.retain(|name, value| choices.iter().any(|it| chooses(it, name, value)))
                }
            }
            if let Some(changed) = changed {
                text = Cow::Owned(changed);
            }
        }
        Some(text)
    }
}

fn text_passes(filter: &TextFilter, text: &str) -> bool {
    let any_holds = filter.tests.iter().any(|test| match &test.compiled {
        TextTest::Contains(part) => part.find(text.as_bytes()).is_some(),
        TextTest::Regex(regex) => regex.0.is_match(text),
        TextTest::Pattern(pattern) => pattern.matches(text),
        TextTest::Ip(range) => range.occurs_in(text),
    });
    any_holds != filter.is_negated()
}

/// Whether a line passes a label filter. If the label's value can't be parsed for a comparison, the line passes and
/// gets `__error__`, so that the user sees the problem.
pub(crate) fn passes(condition: &Condition, row: &mut Row) -> bool {
    match condition {
        Condition::Text(matcher) => matcher.matches(row.get(matcher.name()).unwrap_or("")),
        Condition::Compare(name, op, quantity) => {
            let Some(value) = row.get(name) else {
                return false;
            };
            let compared = match *quantity {
                Quantity::Number(right) => units::number(value).map(|left| holds(*op, left, right)),
                Quantity::DurationNs(right) => units::duration_ns(value).map(|left| holds(*op, left, right)),
                Quantity::Bytes(right) => units::bytes(value).map(|left| holds(*op, left, right)),
            };
            compared.unwrap_or_else(|error| {
                if row.error().is_none() {
                    row.fail(FILTER_ERROR, error);
                }
                true
            })
        }
        Condition::Ip {
            name,
            is_negated,
            range,
        } => {
            row.error().is_some()
                || row
                    .get(name)
                    .is_some_and(|value| range.compiled.occurs_in(value) != *is_negated)
        }
        // Use `&`, which doesn't short-circuit: as in Loki, the second condition may set an error even if the first is
        // false.
        Condition::And(both) => passes(&both[0], row) & passes(&both[1], row),
        Condition::Or(both) => passes(&both[0], row) || passes(&both[1], row),
    }
}

/// The labels that these templates may read.
fn template_data<'f>(row: &Row, formats: impl Iterator<Item = &'f Format> + Clone) -> Value {
    if formats.clone().any(|format| format.usage.reads_all) {
        return Value::texts(MapKind::Texts, row.labels());
    }
    let names = formats.flat_map(|format| &format.usage.fields);
    Value::texts(
        MapKind::Texts,
        names.filter_map(|name| Some((name, row.get(name)?))),
    )
}

/// Runs `label_format`. All templates of the stage see the labels as they were before the first template ran.
fn format_labels(labels: &[(String, NewLabel)], functions: &LineFunctions<'_>, row: &mut Row) {
    let mut data = None;
    for (name, new) in labels {
        match new {
            NewLabel::Renamed(old) => {
                if let Some(value) = row.get(old).map(str::to_owned) {
                    row.set(name, &value);
                    row.remove(old);
                }
            }
            NewLabel::Formatted(format) => {
                let formats = labels.iter().filter_map(|(_, new)| new.format());
                match format.write(data.get_or_insert_with(|| template_data(row, formats)), functions) {
                    Ok(value) => row.set(name, &value),
                    Err(error) => row.fail(TEMPLATE_ERROR, error),
                }
            }
        }
    }
}

fn chooses(choice: &Choice, name: &str, value: &str) -> bool {
    match choice {
        Choice::Name(chosen) => chosen == name,
        Choice::Matching(matcher) => matcher.name() == name && matcher.matches(value),
    }
}

fn drop_label(choice: &Choice, row: &mut Row) {
    match choice {
        Choice::Name(name) => row.remove(name),
        Choice::Matching(matcher)
            if row
                .get(matcher.name())
                .is_some_and(|value| matcher.matches(value)) =>
        {
            row.remove(matcher.name());
        }
        Choice::Matching(_) => {}
    }
}
