//! Drops log lines, and redacts secrets in them.

mod redaction;
mod selection;

use std::sync::Arc;
use std::time::Instant;

use hashbrown::HashMap;
use quorate_ingest::lines::DecodedLines;
use quorate_line::{Label, Line, LineStream};
use quorate_yaml::{Fields, Node};

use self::redaction::Redaction;
use self::selection::{Selection, Selector};

/// The maximum number of rules of each kind. Every line is tested against all of them, and the redactions that apply to
/// a line are kept as the bits of a `u64`.
const MAX_RULES: usize = u64::BITS as usize;
/// The maximum number of bytes that replacements may add to a line, so that the line still fits into a Raft log entry.
/// The same limit applies separately to the line's stream.
const MAX_GROWTH_BYTES: usize = 4 << 10;

/// The section `lines` of a cleaning file.
#[derive(Debug)]
pub(crate) struct LineRules {
    drops: Vec<Selection>,
    redactions: Vec<Redaction>,
}

/// What remains of a request after the rules have run.
#[derive(Debug)]
pub(crate) struct Cleaned {
    pub request: DecodedLines,
    /// The number of lines that redaction has changed.
    pub redacted: u64,
}

impl LineRules {
    pub(crate) fn read(mut fields: Fields<'_>) -> LineRules {
        let diagnostics = fields.diagnostics();
        let drops = fields.texts("drop");
        let redactions = fields.list("redact");
        match drops.len().max(redactions.len()) {
            0 => fields.error("`lines` needs rules under `drop` or `redact`"),
            1..=MAX_RULES => {}
            _ => fields.error(format!("`drop` and `redact` take up to {MAX_RULES} rules each")),
        }
        fields.finish();
        let drop = |(node, text): (&Node, &str)| {
            let parsed = Selection::parse(text);
            parsed
                .map_err(|error| diagnostics.at(node, format!("`drop`: {error}")))
                .ok()
        };
        let redaction = |node| Redaction::read(Fields::of(node, diagnostics));
        LineRules {
            drops: drops.into_iter().take(MAX_RULES).filter_map(drop).collect(),
            redactions: redactions.iter().take(MAX_RULES).map(redaction).collect(),
        }
    }

    /// Drops and redacts the lines of a request. All conditions test a line as it was sent. Returns `None` if the
    /// deadline passes.
    pub(crate) fn apply(&self, sent: &DecodedLines, deadline: Option<Instant>) -> Option<Cleaned> {
        let mut drops = Vec::from_iter(self.drops.iter().map(Selection::selector));
        let conditions = self
            .redactions
            .iter()
            .map(|rule| rule.condition.as_ref().map(Selection::selector));
        let mut conditions: Vec<Option<Selector<'_>>> = conditions.collect();
        let mut lines = Vec::new();
        let mut redacted = 0;
        let mut truncated = sent.truncated;
        let mut streams = HashMap::new();
        for line in &sent.lines {
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return None;
            }
            // If a stage of a condition can't parse a line, the safe choice is made: a drop rule doesn't apply, and a
            // redaction does.
            if drops.iter_mut().any(|drop| drop.selects(line) == Some(true)) {
                continue;
            }
            let applying = (0..).zip(&mut conditions).map(|(bit, condition)| {
                u64::from(
                    condition
                        .as_mut()
                        .is_none_or(|condition| condition.selects(line) != Some(false)),
                ) << bit
            });
            let mut pass = Pass::new(&self.redactions, applying.sum());
            let stream: &Arc<LineStream> = streams
                .entry((Arc::as_ptr(&line.stream), pass.applying))
                .or_insert_with(|| Pass::new(&self.redactions, pass.applying).stream(&line.stream));
            lines.push(Line {
                stream: stream.clone(),
                time_ns: line.time_ns,
                text: pass.value(None, &line.text).unwrap_or_else(|| line.text.clone()),
                metadata: pass.labels(&line.metadata),
            });
            redacted += u64::from(pass.has_changed || !Arc::ptr_eq(stream, &line.stream));
            truncated += u64::from(pass.has_truncated);
        }
        let request = DecodedLines {
            truncated: truncated.min(lines.len() as u64),
            retimed: sent.retimed.min(lines.len() as u64),
            lines,
            fingerprint: sent.fingerprint,
            only_missing: sent.only_missing,
            memory_bytes: sent.memory_bytes,
        };
        Some(Cleaned { request, redacted })
    }
}

/// The redaction of one line, or of one stream.
struct Pass<'a> {
    rules: &'a [Redaction],
    /// A bit for each rule, which is set if the rule applies.
    applying: u64,
    spare_bytes: usize,
    has_changed: bool,
    has_truncated: bool,
}

impl<'a> Pass<'a> {
    fn new(rules: &'a [Redaction], applying: u64) -> Pass<'a> {
        Pass {
            rules,
            applying,
            spare_bytes: MAX_GROWTH_BYTES,
            has_changed: false,
            has_truncated: false,
        }
    }

    /// Returns the redacted value, or `None` if it is unchanged.
    fn value(&mut self, name: Option<&str>, sent: &str) -> Option<String> {
        let mut changed = None::<String>;
        let max_bytes = sent.len() + self.spare_bytes;
        for (_, rule) in (0..)
            .zip(self.rules)
            .filter(|(bit, _)| self.applying >> bit & 1 == 1)
        {
            if let Some(mut new) =
                rule.apply(name, changed.as_deref().unwrap_or(sent), &mut self.has_truncated)
            {
                self.has_truncated |= new.len() > max_bytes;
                new.truncate(new.floor_char_boundary(max_bytes));
                changed = Some(new);
            }
        }
        let mut changed = changed.filter(|changed| changed != sent)?;
        changed.shrink_to_fit();
        self.has_changed = true;
        self.spare_bytes = max_bytes - changed.len();
        Some(changed)
    }

    fn labels(&mut self, sent: &[Label]) -> Vec<Label> {
        let redacted = |(name, value): &Label| {
            let changed = self.value(Some(name), value);
            (name.clone(), changed.map_or_else(|| value.clone(), Into::into))
        };
        sent.iter().map(redacted).collect()
    }

    fn stream(mut self, sent: &Arc<LineStream>) -> Arc<LineStream> {
        let labels = self.labels(sent.labels());
        let metadata = self.labels(sent.metadata());
        if self.has_changed {
            Arc::new(LineStream::new(labels, metadata))
        } else {
            sent.clone()
        }
    }
}
