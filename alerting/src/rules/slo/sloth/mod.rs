//! The three formats that Sloth reads: its plain file, its Kubernetes object, and OpenSLO. Their SLOs get the series,
//! labels, alerts and groups that Sloth 0.16 generates.

mod open_slo;
mod plugins;
mod rules;
mod sli_plugins;
mod spec;

use std::collections::BTreeMap;

use quorate_promql::parse_with;
use quorate_yaml::{Fields, Node};

use super::burn::{Conditions, SHORTEST_MS};
use super::query::{Query, QueryError};
use super::{SloReader, Texts};

pub(in crate::rules) use open_slo::read_open_slo;
pub(in crate::rules) use spec::{read_service_level, read_sloth_file};

/// An SLO of any of the formats.
struct Objective {
    service: String,
    name: String,
    percent: f64,
    window_ms: i64,
    labels: Texts,
    indicator: Indicator,
    page: Option<Alert>,
    ticket: Option<Alert>,
    /// The labels `sloth_mode` and `sloth_spec`.
    origin: (&'static str, &'static str),
}

impl Objective {
    fn id(&self) -> String {
        format!("{}-{}", self.service, self.name)
    }
}

/// The rendered queries, keyed by their range in milliseconds. There is one for each range that the alerts use, and one
/// for the SLO's window.
type Queries = BTreeMap<i64, String>;

/// How an SLO measures failures: by queries for the failed events and for all events, or by a query for their ratio.
enum Indicator {
    Events { errors: Queries, total: Queries },
    Ratio(Queries),
}

struct Alert {
    name: String,
    labels: Texts,
    annotations: Texts,
}

impl SloReader<'_> {
    /// Renders the query `text` for each range that an SLO with this window uses. An error is reported at `node`, with
    /// `key` in its message, and the result is then `None`.
    fn queries(&self, node: &Node, key: &str, text: &str, window_ms: i64) -> Option<Queries> {
        let write = || -> Result<Queries, QueryError> {
            let query = Query::parse(text)?;
            parse_with(&query.over(SHORTEST_MS)?, self.reading.features)?;
            let ranges = Conditions::of_sloth(window_ms).ranges().into_iter();
            let ranges = ranges.chain([window_ms]);
            ranges
                .map(|range_ms| Ok((range_ms, query.over(range_ms)?)))
                .collect()
        };
        let report = |error| self.diagnostics.at(node, format!("`{key}`: {error}"));
        write().map_err(report).ok()
    }

    /// Warns of the keys that weren't read, because they may be typos. They aren't errors, because Sloth ignores
    /// unknown keys, and some files that work with Sloth have such keys.
    fn warn_of_rest(&mut self, fields: Fields<'_>) {
        if self.reading.ignores_unknown_keys {
            return;
        }
        for (key, _) in fields.rest() {
            let what = format!("{} has no effect, as in Sloth", key.unknown());
            self.warn(key.line, key.column, what);
        }
    }
}

/// The entries of the mapping under a key, or none if the key is absent.
fn section<'a>(fields: &mut Fields<'a>, key: &str) -> Fields<'a> {
    match fields.take(key) {
        Some(node) => Fields::of(node, fields.diagnostics()),
        None => Fields::none(fields.node, fields.diagnostics()),
    }
}
