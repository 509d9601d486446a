//! Counts the lines of one Raft group by their shapes.

use std::borrow::Cow;
use std::sync::Arc;

use hashbrown::HashMap;
use quorate_attribute::{Text, Window};
use quorate_line::{DETECTED_LEVEL, Label, LineBatch, Needs, SERVICE_NAME};
use serde::{Deserialize, Serialize};

use super::fold::at_most;
use super::reader::ShapeReader;
use super::shape::HOLE;
use super::variant::{Tally, Variant};
use crate::error::QueryError;
use crate::lines::LineQuery;
use crate::stages::{Runner, Stop};
use crate::syntax::tree::Stage;

/// The maximum number of shapes that are counted for one Raft group. When it is reached, the shapes are merged and
/// folded until at most half as many remain.
const MAX_SHAPES: usize = 10_000;
/// The maximum number of steps in the time range of a query.
const MAX_STEPS: u64 = 11_000;

/// Which lines are counted, and in which steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PatternSteps {
    /// The times of the lines.
    pub window: Window,
    /// Where step 0 begins: at the start of the window, or before it.
    pub origin_ns: u64,
    /// The length of a step. With 0, all lines are in step 0.
    pub step_ns: u64,
}

impl PatternSteps {
    /// Fails if the window has too many steps.
    pub fn check(self) -> Result<(), QueryError> {
        // Allow one more step, because the window may begin in the middle of its first step.
        if self.step_of(self.window.end_ns) > MAX_STEPS + 1 {
            let what = format!("a range has at most {MAX_STEPS} steps; use a larger step");
            return Err(QueryError::Invalid(what));
        }
        Ok(())
    }

    fn step_of(self, time_ns: u64) -> u64 {
        let elapsed_ns = time_ns.saturating_sub(self.origin_ns);
        elapsed_ns.checked_div(self.step_ns).unwrap_or(0)
    }
}

/// One group's partial result for the patterns of a query.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Shapes {
    pub(super) variants: Vec<Variant>,
    pub(super) is_folded: bool,
}

impl Shapes {
    /// Estimates the memory that the shapes take, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.variants.iter().map(Variant::memory_bytes).sum()
    }
}

/// Counts the lines of one group by service, level, shape and step.
pub struct PatternCounter {
    stages: Arc<[Stage]>,
    runner: Runner,
    reader: ShapeReader,
    steps: PatternSteps,
    shapes: Shapes,
    /// The index of each variant in `shapes.variants`, keyed by its [`lookup_key`].
    variant_indexes: HashMap<Vec<u8>, usize>,
    key: Vec<u8>,
    bytes: usize,
    max_bytes: usize,
}

fn lookup_key(key: &mut Vec<u8>, (service, level): (&str, &str), shape: &[u8]) {
    key.clear();
    for part in [service.as_bytes(), &[HOLE], level.as_bytes(), &[HOLE], shape] {
        key.extend_from_slice(part);
    }
}

fn value_of<'a>(labels: impl IntoIterator<Item = &'a Label>, wanted: &str) -> Option<&'a Text> {
    let found = labels.into_iter().find(|(name, _)| **name == *wanted);
    found.map(|(_, value)| value)
}

impl PatternCounter {
    /// Creates a counter that fails once it needs more than `max_bytes` of memory.
    pub fn new(
        query: &LineQuery,
        steps: PatternSteps,
        max_bytes: usize,
    ) -> Result<PatternCounter, QueryError> {
        steps.check()?;
        Ok(PatternCounter {
            stages: query.stages(),
            runner: Runner::new(None),
            reader: ShapeReader::default(),
            steps,
            shapes: Shapes::default(),
            variant_indexes: HashMap::new(),
            key: Vec::new(),
            bytes: 0,
            max_bytes,
        })
    }

    /// Sets the callback for cancellation. Once `stop` returns true, slow stages skip their lines, so the caller has to
    /// discard the result.
    #[must_use]
    pub fn stopping(mut self, stop: Stop) -> Self {
        self.runner.stop = Some(stop);
        self
    }

    /// Returns the columns that the counter reads.
    pub fn needs(&self) -> Needs {
        Needs {
            text: true,
            metadata: self.stages.is_empty().then(|| vec![DETECTED_LEVEL.into()]),
        }
    }

    /// Adds lines that are in the window and match the filter of the query.
    pub fn add(&mut self, batch: &LineBatch) -> Result<(), QueryError> {
        let none = Text::from("");
        for (row, (time_ns, stream)) in batch.times_ns.iter().zip(&batch.stream_codes).enumerate() {
            let text = match *self.stages {
                [] => Some(Cow::Borrowed(batch.text(row))),
                _ => self.runner.run(&self.stages, batch, row),
            };
            let Some(text) = text else { continue };
            let stream = &batch.streams[*stream as usize];
            let own = batch
                .metadata_of(row)
                .iter()
                .map(|code| &batch.metadata[*code as usize]);
            let level = value_of(own.chain(stream.metadata()), DETECTED_LEVEL).unwrap_or(&none);
            let service = value_of(stream.labels(), SERVICE_NAME).unwrap_or(&none);
            self.count(service, level, *time_ns, &text);
            if self.shapes.variants.len() >= MAX_SHAPES {
                self.shrink();
            }
            if self.bytes > self.max_bytes {
                return Err(QueryError::TooLarge(format!(
                    "the patterns need more than {} bytes of memory, which follows from \
                     read.max_memory_bytes_per_query; select fewer lines, or use a longer step",
                    self.max_bytes
                )));
            }
        }
        Ok(())
    }

    fn count(&mut self, service: &Text, level: &Text, time_ns: u64, text: &str) {
        let shape = self.reader.read(text);
        let variants = &mut self.shapes.variants;
        lookup_key(&mut self.key, (service, level), &shape.key);
        let index = self.variant_indexes.get(&self.key).copied().unwrap_or_else(|| {
            let variant = Variant {
                service: service.clone(),
                level: level.clone(),
                shape: shape.clone(),
                tally: Tally::EMPTY,
            };
            self.bytes += variant.memory_bytes() + self.key.len();
            self.variant_indexes.insert(self.key.clone(), variants.len());
            variants.push(variant);
            variants.len() - 1
        });
        let variant = &mut variants[index];
        variant.shape.widen(&shape.holes);
        self.bytes -= variant.tally.memory_bytes();
        variant
            .tally
            .add(time_ns, self.steps.step_of(time_ns) as u32, text);
        self.bytes += variant.tally.memory_bytes();
    }

    fn shrink(&mut self) {
        let (variants, is_folded) = at_most(std::mem::take(&mut self.shapes.variants), MAX_SHAPES / 2);
        self.variant_indexes.clear();
        self.bytes = 0;
        for (index, variant) in variants.iter().enumerate() {
            lookup_key(&mut self.key, variant.class(), &variant.shape.key);
            self.variant_indexes.insert(self.key.clone(), index);
            self.bytes += variant.memory_bytes() + self.key.len();
        }
        self.shapes.variants = variants;
        self.shapes.is_folded |= is_folded;
    }

    /// Estimates the memory that the counter holds, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the group's partial result.
    pub fn finish(self) -> Shapes {
        self.shapes
    }
}
