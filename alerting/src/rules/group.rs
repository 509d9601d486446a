//! Rule groups and their binary encoding. The encoding is used to store a group, to send it, and to compute its
//! revision.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::language::Language;

/// Rules that are evaluated together, one after the other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleGroup {
    /// The name of the group.
    pub name: String,
    /// The language of the group's expressions.
    pub language: Language,
    /// The evaluation interval in milliseconds, or 0 for the default.
    pub interval_ms: i64,
    /// The query offset in milliseconds, or `None` for the default.
    pub query_offset_ms: Option<i64>,
    /// The maximum number of series or alerts that one rule may produce. 0 means no limit.
    pub limit: u64,
    /// The labels that are added to every rule of the group.
    pub labels: BTreeMap<String, String>,
    /// The rules in order.
    pub rules: Vec<Rule>,
}

/// A rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    /// Whether the rule records series or raises alerts.
    pub kind: RuleKind,
    /// The name of the recorded metric, or of the alert.
    pub name: String,
    /// The expression as it was written, in the language of the group.
    pub expr: String,
    /// How long the expression has to hold before the alert fires, in milliseconds.
    pub for_ms: i64,
    /// How long the alert keeps firing after the expression has stopped holding, in milliseconds.
    pub keep_firing_for_ms: i64,
    /// The labels to add. In an alerting rule they are templates.
    pub labels: BTreeMap<String, String>,
    /// The annotations, which are templates.
    pub annotations: BTreeMap<String, String>,
}

/// The kinds of rules.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RuleKind {
    /// A recording rule.
    #[default]
    Recording,
    /// An alerting rule.
    Alerting,
}

/// The language and the query offset of a group, as they are serialised. In postcard, the first two variants are
/// encoded like the `Option<i64>` that format level 6 has in this position. So the bytes and the revision of a PromQL
/// group are the same as at level 6, and an earlier release can't mistake LogQL for PromQL.
#[derive(Serialize, Deserialize)]
enum Querying {
    PromQl,
    PromQlWithOffset(i64),
    /// A LogQL group with its query offset, from format level 7 on.
    LogQl(Option<i64>),
}

#[derive(Serialize, Deserialize)]
struct Encoded<'a> {
    name: Cow<'a, str>,
    interval_ms: i64,
    querying: Querying,
    limit: u64,
    labels: Cow<'a, BTreeMap<String, String>>,
    rules: Cow<'a, [Rule]>,
}

impl Serialize for RuleGroup {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let encoded = Encoded {
            name: Cow::Borrowed(&self.name),
            interval_ms: self.interval_ms,
            querying: match (self.language, self.query_offset_ms) {
                (Language::PromQl, None) => Querying::PromQl,
                (Language::PromQl, Some(offset_ms)) => Querying::PromQlWithOffset(offset_ms),
                (Language::LogQl, offset_ms) => Querying::LogQl(offset_ms),
            },
            limit: self.limit,
            labels: Cow::Borrowed(&self.labels),
            rules: Cow::Borrowed(&self.rules),
        };
        encoded.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RuleGroup {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RuleGroup, D::Error> {
        let encoded = Encoded::deserialize(deserializer)?;
        let (language, query_offset_ms) = match encoded.querying {
            Querying::PromQl => (Language::PromQl, None),
            Querying::PromQlWithOffset(offset_ms) => (Language::PromQl, Some(offset_ms)),
            Querying::LogQl(offset_ms) => (Language::LogQl, offset_ms),
        };
        Ok(RuleGroup {
            name: encoded.name.into_owned(),
            language,
            interval_ms: encoded.interval_ms,
            query_offset_ms,
            limit: encoded.limit,
            labels: encoded.labels.into_owned(),
            rules: encoded.rules.into_owned(),
        })
    }
}
