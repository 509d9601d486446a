//! Service level objectives: their definitions in rule files, and the rules that are generated from them.
//!
//! An SLO exists only in its file. The cluster gets ordinary rule groups.

mod burn;
mod definition;
mod events;
mod generate;
mod query;
pub mod series;
mod sloth;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};

use quorate_promql::parse::{format_duration, parse_duration, parse_with};
use quorate_series::{DAY_MS, HOUR_MS};
use quorate_yaml::{Diagnostic, Diagnostics, Fields, Node};

use super::file::{MAX_RULE_BYTES, Reading, errors_of};
use super::group::RuleGroup;
use super::language::Language;

pub(super) use definition::read_slos;
pub(super) use sloth::{read_open_slo, read_service_level, read_sloth_file};

/// Labels or annotations.
type Texts = BTreeMap<String, String>;

/// The maximum length of a name, which is the same as for an object in Kubernetes.
const MAX_NAME_BYTES: usize = 253;
const MINUTE_MS: i64 = 60_000;
const DEFAULT_WINDOW_MS: i64 = 30 * DAY_MS;
const MAX_WINDOW_DAYS: i64 = 366;

/// What commands need to know of an SLO besides its rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slo {
    /// The value of the label [`series::ID`].
    pub id: String,
    /// The time that the error budget covers, in milliseconds.
    pub window_ms: i64,
    /// The names of the SLO's rule groups.
    pub groups: Vec<String>,
}

/// Returns a warning if the window of any SLO is longer than the retention. Each item of `slos` is the id of an SLO and
/// its window in milliseconds.
pub fn retention_warning<'a>(
    slos: impl IntoIterator<Item = (&'a str, i64)>,
    retention_ms: i64,
) -> Option<String> {
    let longer: BTreeMap<&str, i64> = slos.into_iter().filter(|(_, ms)| *ms > retention_ms).collect();
    let (first, longest_ms) = longer.iter().max_by_key(|(_, window_ms)| **window_ms)?;
    let others = match longer.len() - 1 {
        0 => String::new(),
        1 => " and of 1 other SLO".to_owned(),
        more => format!(" and of {more} other SLOs"),
    };
    let kept = show_days(retention_ms);
    let wanted = show_days(*longest_ms);
    Some(format!(
        "samples are kept for {kept}, so the error budget of {first}{others} covers only that time, not {wanted}. \
         To keep them longer: quorate cluster limits set retention={wanted}"
    ))
}

/// Formats a duration in days where that is exact, because people write a window as `28d` rather than `4w`.
pub fn show_days(duration_ms: i64) -> String {
    if duration_ms % DAY_MS == 0 {
        format!("{}d", duration_ms / DAY_MS)
    } else {
        format_duration(duration_ms)
    }
}

/// Collects the SLOs of a file, and reports what is wrong in them.
pub(super) struct SloReader<'a> {
    diagnostics: &'a Diagnostics,
    reading: Reading,
    ids: BTreeSet<String>,
    /// The size of the rules that were generated so far. It is limited, because a short file can generate very many
    /// rules.
    bytes: usize,
    pub(super) slos: Vec<Slo>,
    pub(super) warnings: Vec<Diagnostic>,
}

impl<'a> SloReader<'a> {
    pub(super) fn new(diagnostics: &'a Diagnostics, reading: Reading) -> SloReader<'a> {
        SloReader {
            diagnostics,
            reading,
            ids: BTreeSet::new(),
            bytes: 0,
            slos: Vec::new(),
            warnings: Vec::new(),
        }
    }

    fn is_full(&self) -> bool {
        self.bytes > MAX_RULE_BYTES
    }

    fn warn(&mut self, line: u64, column: u64, what: String) {
        self.warnings.push(Diagnostic { line, column, what });
    }

    /// Validates the rules that were generated for the SLO at `node`, in the same way as rules in a file. Returns the
    /// groups that aren't empty.
    fn accept(
        &mut self,
        node: &Node,
        id: &str,
        window_ms: i64,
        mut groups: Vec<RuleGroup>,
    ) -> Vec<RuleGroup> {
        groups.retain(|group| !group.rules.is_empty());
        let mut wrong = BTreeSet::new();
        if self.reading.language == Some(Language::LogQl) {
            wrong.insert("its rules are in PromQL, but only LogQL is taken here".to_owned());
        }
        if !self.ids.insert(id.to_owned()) {
            wrong.insert("the file has another SLO of this name".to_owned());
        }
        let rules = groups.iter().flat_map(|group| &group.rules);
        let unparsed = rules
            .clone()
            .find_map(|rule| parse_with(&rule.expr, self.reading.features).err());
        wrong.extend(unparsed.map(|error| format!("its rules are no valid PromQL: {}", error.message())));
        for rule in rules {
            wrong.extend(errors_of(rule, Language::PromQl));
            let texts = rule.labels.iter().chain(&rule.annotations);
            self.bytes += rule.expr.len() + texts.map(|(name, text)| name.len() + text.len()).sum::<usize>();
        }
        if self.is_full() {
            wrong.insert(format!(
                "the rules up to here have more than {MAX_RULE_BYTES} bytes; split the file"
            ));
        }
        if let Some(what) = warnings::of_whole_bounds(&groups, self.reading.features) {
            self.warn(node.line, node.column, format!("SLO {id:?}: {what}"));
        }
        for what in wrong {
            self.diagnostics.at(node, format!("SLO {id:?}: {what}"));
        }
        self.slos.push(Slo {
            id: id.to_owned(),
            window_ms,
            groups: groups.iter().map(|group| group.name.clone()).collect(),
        });
        groups
    }
}

/// Why a value of a definition is refused.
#[derive(Debug, thiserror::Error)]
enum ValueError {
    #[error("expected ASCII letters and digits, with `-`, `_` or `.` between them, found {0:?}")]
    Name(String),
    #[error("expected at most {MAX_NAME_BYTES} characters")]
    LongName,
    #[error("expected whole days from 1d to {MAX_WINDOW_DAYS}d, found {0:?}")]
    Window(String),
    #[error("expected a percentage such as 99.9, found {0:?}")]
    Percentage(String),
    #[error("it is in percent, so {0} would let nearly all events fail; write 99.9 for a share of 0.999")]
    Share(String),
    #[error("100 % leaves no error budget; write a lower target, such as 99.99")]
    NoBudget,
    #[error("expected a share above 0 and up to 1, such as 0.999, found {0:?}")]
    NoShare(String),
}

/// Returns whether a key is present, and reports an error if it isn't.
fn require(fields: &Fields<'_>, key: &str) -> bool {
    let is_there = has(fields.node, key);
    if !is_there {
        fields.error(format!("`{key}` is missing"));
    }
    is_there
}

/// Whether a mapping has a value for a key.
fn has(node: &Node, key: &str) -> bool {
    Fields::of(node, &Diagnostics::default()).take(key).is_some()
}

/// Reads a key that must be there.
fn required<T>(fields: &mut Fields<'_>, key: &str, read: fn(&str) -> Result<T, ValueError>) -> Option<T> {
    require(fields, key);
    fields.read(key, read)
}

/// Reads a name as it is written, even if YAML would take it for a number. Names are used in selectors and templates,
/// so they are limited to characters that need no escaping there.
fn read_name(fields: &mut Fields<'_>, key: &str) -> Option<String> {
    require(fields, key);
    let (node, text) = fields.scalar(key)?;
    let is_outer = |c: char| c.is_ascii_alphanumeric();
    let is_inner = |c: char| is_outer(c) || matches!(c, '-' | '_' | '.');
    let error = if text.len() > MAX_NAME_BYTES {
        ValueError::LongName
    } else if text.starts_with(is_outer) && text.ends_with(is_outer) && text.chars().all(is_inner) {
        return Some(text.to_owned());
    } else {
        ValueError::Name(text.to_owned())
    };
    fields.diagnostics().at(node, format!("`{key}`: {error}"));
    None
}

fn parse_window(text: &str) -> Result<i64, ValueError> {
    let fits = |ms: &i64| ms % DAY_MS == 0 && (1..=MAX_WINDOW_DAYS).contains(&(ms / DAY_MS));
    let window_ms = parse_duration(text).ok().filter(fits);
    window_ms.ok_or_else(|| ValueError::Window(text.to_owned()))
}

/// Parses a number above 0 and up to 100, with or without `%`.
fn parse_percentage(text: &str) -> Result<f64, ValueError> {
    let number = text.trim().trim_end_matches('%').trim_end().parse().ok();
    let percent = number.filter(|percent| *percent > 0.0 && *percent <= 100.0);
    percent.ok_or_else(|| ValueError::Percentage(text.to_owned()))
}

/// Merges labels or annotations. Later entries replace earlier ones of the same name.
fn merged<const N: usize>(all: [&Texts; N]) -> Texts {
    all.into_iter().flat_map(Texts::clone).collect()
}

fn texts<const N: usize>(pairs: [(&str, &str); N]) -> Texts {
    pairs
        .map(|(name, text)| (name.to_owned(), text.to_owned()))
        .into()
}

#[cfg(test)]
mod tests;
