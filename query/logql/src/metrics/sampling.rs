//! How a line becomes a value of a series, and which parts of the line are needed for that.

use quorate_attribute::Text;
use quorate_go_template::cut;
use quorate_line::{EXTRACTED, LineBatch, LineStream, Needs};
use quorate_series::varint::put_bytes;

use crate::error::QueryError;
use crate::stages::{Row, Runner, passes};
use crate::syntax::tree::{
    ERROR, ERROR_DETAILS, Grouping, NewLabel, Range, RangeOp, Stage, Unwrap, compare_first,
};
use crate::text::units::Unit;

/// What a query does with the result of a range aggregation.
#[derive(Debug, Clone, Copy)]
pub(super) enum Enclosing<'a> {
    /// A `sum` with this grouping is computed together with the range aggregation.
    Sum(&'a Grouping),
    /// A `max` or `min` with this grouping is computed together with the range aggregation.
    Extreme(&'a Grouping),
    /// The query needs each series of the range aggregation.
    Other,
}

#[derive(Debug)]
pub(super) struct Sampling {
    stages: Vec<Stage>,
    unwrap: Option<Unwrap>,
    pub(super) counts_bytes: bool,
    /// The grouping of the series. Its names are sorted and distinct.
    grouping: Grouping,
    /// The grouping of an enclosing `max` or `min`, which only removes labels from the finished series. It is kept
    /// apart from `grouping`, because `grouping` also decides how far parsers read, and thus which lines have an error.
    outer_grouping: Option<Grouping>,
    /// The labels that the query reads. `None` means that any label may be needed: the series are not grouped with
    /// `by`, or a template reads all labels.
    pub(super) wanted: Option<Vec<Text>>,
    /// Whether lines are counted even if a parser has failed on them. As in Loki, they are counted if the query names
    /// `__error__` and groups its series with `by`.
    counts_parser_errors: bool,
}

impl Sampling {
    /// Plans the sampling. `stages` are the stages that remain after the filter that line groups apply as they read.
    pub(super) fn new(range: &Range, mut stages: Vec<Stage>, enclosing: Enclosing<'_>) -> Sampling {
        let (sum, outer_grouping) = match enclosing {
            Enclosing::Sum(grouping) => (Some(grouping), None),
            Enclosing::Extreme(grouping) => (None, Some(grouping.clone())),
            Enclosing::Other => (None, None),
        };
        let mut grouping = sum.or(range.grouping.as_ref()).cloned().unwrap_or(Grouping {
            is_without: range.op != RangeOp::Absent,
            names: Vec::new(),
        });
        if grouping.is_without {
            grouping
                .names
                .extend(range.unwrap.iter().map(|unwrap| unwrap.name.clone()));
        }
        // Loki runs filters in their written order only if the query groups `by` at least one label. Otherwise it runs
        // comparisons first.
        if grouping.is_without || grouping.names.is_empty() {
            compare_first(&mut stages);
        }
        grouping.names.sort();
        grouping.names.dedup();
        let mut sampling = Sampling {
            stages,
            unwrap: range.unwrap.clone(),
            counts_bytes: range.op.counts_bytes(),
            grouping,
            outer_grouping,
            wanted: None,
            counts_parser_errors: false,
        };
        sampling.omit_unread_texts(|stage| matches!(stage, Stage::LineFormat(_) | Stage::Decolorize));
        if !sampling.grouping.is_without {
            let names = sampling.names_read();
            sampling.counts_parser_errors = names.iter().any(|name| **name == *ERROR);
            let reads_all = sampling
                .stages
                .iter()
                .flat_map(Stage::formats)
                .any(|format| format.usage.reads_all);
            sampling.wanted = (!reads_all).then_some(names);
        }
        if sampling.wanted.as_ref().is_some_and(Vec::is_empty) {
            sampling.stages.retain(|stage| !matches!(stage, Stage::Parser(_)));
            sampling.omit_unread_texts(Stage::changes_text);
        }
        sampling
    }

    /// Removes the stages whose only effect is to change the line's text, if nothing reads the text after them.
    fn omit_unread_texts(&mut self, only_makes_text: fn(&Stage) -> bool) {
        let mut is_read = self.counts_bytes;
        self.stages.reverse();
        self.stages.retain(|stage| {
            let stays = is_read || !only_makes_text(stage);
            is_read |= stays && stage.reads_text();
            stays
        });
        self.stages.reverse();
    }

    fn names_read(&self) -> Vec<Text> {
        let mut names: Vec<&str> = self.grouping.names.iter().map(String::as_str).collect();
        for stage in &self.stages {
            names.extend(
                stage
                    .formats()
                    .into_iter()
                    .flat_map(|format| &format.usage.fields)
                    .map(String::as_str),
            );
            match stage {
                Stage::LabelFilter(condition) => condition.add_names(&mut names),
                Stage::LabelFormat(labels) => names.extend(labels.iter().filter_map(|(_, new)| match new {
                    NewLabel::Renamed(old) => Some(old.as_str()),
                    NewLabel::Formatted(_) => None,
                })),
                _ => {}
            }
        }
        if let Some(unwrap) = &self.unwrap {
            names.push(&unwrap.name);
            unwrap
                .filters
                .iter()
                .for_each(|filter| filter.add_names(&mut names));
        }
        let with_originals = names
            .into_iter()
            .flat_map(|name| [name, name.strip_suffix(EXTRACTED).unwrap_or(name)]);
        let mut names: Vec<Text> = with_originals.map(Text::from).collect();
        names.sort();
        names.dedup();
        names
    }

    pub(super) fn needs(&self) -> Needs {
        Needs {
            text: self.counts_bytes || self.stages.iter().any(Stage::reads_text),
            metadata: self.wanted.clone(),
        }
    }

    /// Whether the stages neither read nor change a line's text, and don't read its time. Lines with the same stream
    /// and metadata then belong to the same series.
    pub(super) fn depends_only_on_labels(&self) -> bool {
        let reads_time = |stage: &Stage| stage.formats().iter().any(|format| format.reads_time());
        !self
            .stages
            .iter()
            .any(|stage| stage.reads_text() || stage.changes_text() || reads_time(stage))
    }

    /// Runs the stages on a line. Returns the line's value, and writes the canonical bytes of its series to `labels`.
    /// Returns `None` if the line is filtered out or lacks the label to unwrap. Fails if the line has `__error__`,
    /// unless that is a parser error that the query counts.
    pub(super) fn sample(
        &self,
        runner: &mut Runner,
        (batch, line): (&LineBatch, usize),
        labels: &mut Vec<u8>,
    ) -> Result<Option<f64>, QueryError> {
        let Some(text) = runner.run(&self.stages, batch, line) else {
            return Ok(None);
        };
        let row = &mut runner.row;
        let value = match &self.unwrap {
            Some(unwrap) => unwrapped(unwrap, row),
            None if self.counts_bytes => Some(text.len() as f64),
            None => Some(1.0),
        };
        if value.is_none() {
            return Ok(None);
        }
        if let Some(error) = row
            .error()
            .filter(|_| !(self.counts_parser_errors && row.has_parser_error()))
        {
            let stream = &batch.streams[batch.stream_codes[line] as usize];
            return Err(pipeline_error(
                error,
                row.get(ERROR_DETAILS).unwrap_or(""),
                stream,
            ));
        }
        self.write_series(row, labels);
        Ok(value)
    }

    fn write_series(&self, row: &mut Row, labels: &mut Vec<u8>) {
        labels.clear();
        let put = |(name, value): (&str, &str)| {
            let keeps =
                |outer: &Grouping| outer.names.iter().any(|listed| listed == name) != outer.is_without;
            if !value.is_empty() && self.outer_grouping.as_ref().is_none_or(keeps) {
                put_bytes(labels, name.as_bytes());
                put_bytes(labels, value.as_bytes());
            }
        };
        let names = &self.grouping.names;
        if !self.grouping.is_without {
            return names
                .iter()
                .filter_map(|name| Some((name.as_str(), row.get(name)?)))
                .for_each(put);
        }
        // As in Loki, `__error_details__` is kept only in series that keep all labels, so any `without` list removes
        // it.
        if !names.is_empty() {
            row.remove(ERROR_DETAILS);
        }
        names.iter().for_each(|name| row.remove(name));
        row.sort();
        row.labels().for_each(put);
    }
}

fn unwrapped(unwrap: &Unwrap, row: &mut Row) -> Option<f64> {
    let text = row.get(&unwrap.name).filter(|text| !text.is_empty())?;
    let value = unwrap
        .conversion
        .map_or(Unit::Number, |(_, unit)| unit)
        .read(text);
    let value = value
        .map_err(|error| row.fail("SampleExtractionErr", error))
        .unwrap_or(0.0);
    unwrap
        .filters
        .iter()
        .all(|filter| passes(filter, row))
        .then_some(value)
}

fn pipeline_error(error: &str, details: &str, stream: &LineStream) -> QueryError {
    let labels: Vec<_> = stream
        .labels()
        .iter()
        .map(|(name, value)| format!("{name}={value:?}"))
        .collect();
    let error = cut(error, 100);
    let details = cut(details, 200);
    let labels = cut(&labels.join(", "), 1000);
    QueryError::Invalid(format!(
        "pipeline error: {error:?} for a line of {{{labels}}}: {details:?}. To skip such lines, add \
         | __error__=\"\" after the stage that fails, which may be unwrap; to count them, add | drop __error__"
    ))
}
