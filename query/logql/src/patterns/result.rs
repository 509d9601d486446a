//! Merges the shapes that all Raft groups have counted into the final patterns.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_attribute::Text;
use quorate_series::quote::quote;
use quorate_sorting::Order as _;

use super::counter::Shapes;
use super::fold::at_most;
use super::variant::Tally;

/// The maximum number of patterns in a result.
pub const MAX_PATTERNS: usize = 5_000;
/// The maximum number of services that are listed for one pattern.
const MAX_SERVICES: usize = 10;

/// The patterns of some lines. Each line is counted under exactly one of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Patterns {
    /// The patterns, the most frequent first.
    pub patterns: Vec<LinePattern>,
    /// Whether the lines had too many patterns, so that some have been shortened and joined.
    pub is_folded: bool,
}

/// The lines of one pattern and level.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinePattern {
    /// The pattern. The filter `|>` with it matches all these lines, and may match others too.
    pub pattern: String,
    /// The `detected_level` of the lines. It is empty if there were too many levels to count them separately.
    pub level: Text,
    /// The alphabetically first ten services of the lines. The list is empty if there were too many services to count
    /// them separately.
    pub services: Vec<Text>,
    /// The number of lines.
    pub lines: u64,
    /// The steps that have lines, in ascending order, each with its number of lines.
    pub steps: Vec<(u32, u64)>,
    /// The time of the oldest line, in nanoseconds since the Unix epoch.
    pub first_ns: u64,
    /// The first KiB of the newest line.
    pub example: String,
}

impl LinePattern {
    /// Returns the LogQL stage that matches the pattern's lines.
    pub fn filter(&self) -> String {
        if self
            .pattern
            .contains(|next: char| next == '`' || next.is_control())
        {
            format!("|> {}", quote(self.pattern.as_bytes()))
        } else {
            format!("|> `{}`", self.pattern)
        }
    }
}

impl Patterns {
    /// Merges the shapes that the Raft groups have counted into patterns. If `by_service` is true, the lines of
    /// different services get separate entries.
    pub fn of(groups: Vec<Shapes>, by_service: bool) -> Patterns {
        let was_folded = groups.iter().any(|group| group.is_folded);
        let variants = groups.into_iter().flat_map(|group| group.variants);
        let (variants, is_folded) = at_most(variants.collect(), MAX_PATTERNS);
        let mut joined = BTreeMap::new();
        for variant in variants {
            let service = by_service.then(|| variant.service.clone());
            let (tally, services) = joined
                .entry((variant.shape.pattern(), variant.level, service))
                .or_insert((Tally::EMPTY, BTreeSet::new()));
            tally.merge(&variant.tally);
            services.extend(Some(variant.service).filter(|service| !service.is_empty()));
        }
        let patterns = joined
            .into_iter()
            .map(|((pattern, level, _), (tally, services))| LinePattern {
                pattern,
                level,
                services: services.into_iter().take(MAX_SERVICES).collect(),
                lines: tally.lines,
                steps: tally.steps,
                first_ns: tally.first_ns,
                example: tally.example,
            });
        let mut patterns = Vec::from_iter(patterns);
        patterns.order_by_key(|pattern| Reverse(pattern.lines));
        Patterns {
            patterns,
            is_folded: was_folded || is_folded,
        }
    }

    /// Returns the warnings for the user about these patterns.
    pub fn warnings(&self) -> Vec<String> {
        let warning = || {
            format!(
                "the lines have more than {MAX_PATTERNS} patterns, so those that begin alike were joined in the services \
                 with the most; select fewer lines to keep them apart"
            )
        };
        Vec::from_iter(self.is_folded.then(warning))
    }
}
