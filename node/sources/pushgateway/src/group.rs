//! A pushed group: its stored form, how a change applies to it, and its samples.

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::{ApiError, GroupingKey};
use quorate_cluster::framed;
use quorate_cluster::meta::DocumentBody;
use quorate_ingest::{Batch, DecodeError, DecodeLimits, MAX_REQUEST_BYTES, METRIC_NAME_LABEL};
use quorate_proto::ErrorCode;
use quorate_series::{MAX_CLOCK_LAG_MS, STALE_NAN_BITS};
use serde::{Deserialize, Serialize};

use crate::histogram::Histogram;

const MAGIC: &[u8; 4] = b"QPGR";
const VERSION: u8 = 1;
/// The metrics that every group gets.
pub(crate) const PUSH_TIMES: [&str; 2] = ["push_time_seconds", "push_failure_time_seconds"];
/// The limits for data that was accepted earlier. A limit that has been lowered since must not keep a series from
/// getting its stale marker.
pub(crate) const WIDEST_LIMITS: DecodeLimits = DecodeLimits {
    max_decompressed_bytes: MAX_REQUEST_BYTES,
    ..DecodeLimits::DEFAULT
};

/// A series without the labels of its group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Series {
    pub name: String,
    /// The labels, sorted by name.
    pub labels: Vec<(String, String)>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Value {
    Float(f64),
    Histogram(Box<Histogram>),
}

/// The series of one metric. A POST replaces them together.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Family {
    pub pushed_ms: i64,
    pub samples: Vec<(Series, Value)>,
}

pub(crate) type Families = BTreeMap<String, Family>;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Group {
    pub key: GroupingKey,
    /// The time of the last change. It grows with each change, even if a node's clock lags. It is set back only if it
    /// is more than `MAX_CLOCK_LAG_MS` ahead of the clock.
    pub time_ms: i64,
    pub ttl_ms: Option<i64>,
    /// The group's metrics. A deleted group has none.
    pub families: Families,
    /// The series that were removed from the group, and whose stale markers may not be stored yet.
    pub ended: BTreeSet<Series>,
}

#[derive(Clone, Copy)]
pub(crate) enum Change<'a> {
    Push {
        families: &'a Families,
        keeps_others: bool,
        ttl_ms: Option<i64>,
    },
    /// A push was refused.
    Failure,
    Delete,
}

/// The name of a group's document.
pub(crate) fn name(key: &GroupingKey) -> String {
    let texts = key.iter().flat_map(|(name, value)| [name, value]);
    texts.map(|text| format!("{}:{text}", text.len())).collect()
}

impl Group {
    pub(crate) fn decode(body: &DocumentBody) -> Result<Group, ApiError> {
        framed::decode(MAGIC, VERSION, &body.0).map_err(internal)
    }

    pub(crate) fn encode(&self) -> Result<DocumentBody, ApiError> {
        Ok(DocumentBody(
            framed::encode(MAGIC, VERSION, self).map_err(internal)?.into(),
        ))
    }

    /// Applies a change. Fails with [`ErrorCode::Rejected`] if the group would have a series twice.
    pub(crate) fn after(mut self, change: Change<'_>, now_ms: i64) -> Result<Group, ApiError> {
        self.time_ms = if self.is_ahead_of(now_ms) {
            now_ms
        } else {
            now_ms.max(self.time_ms + 1)
        };
        let mut ended = std::mem::take(&mut self.ended);
        ended.extend(self.samples().map(|(series, _)| series.clone()));
        let [pushed_ms, failed_ms] = self.push_times_ms();
        match change {
            Change::Push {
                families,
                keeps_others,
                ttl_ms,
            } => {
                if !keeps_others {
                    (self.families, self.ttl_ms) = Default::default();
                }
                self.ttl_ms = ttl_ms.or(self.ttl_ms);
                for (name, family) in families {
                    self.families.insert(
                        name.clone(),
                        Family {
                            pushed_ms: self.time_ms,
                            ..family.clone()
                        },
                    );
                }
                self.set_push_times([self.time_ms, failed_ms]);
            }
            Change::Failure => self.set_push_times([pushed_ms, self.time_ms]),
            Change::Delete => (self.families, self.ttl_ms) = Default::default(),
        }
        let mut live = BTreeSet::new();
        for (series, _) in self.samples() {
            if !live.insert(series) {
                let what = format!(
                    "the group would have {:.200} twice with the same labels",
                    series.name
                );
                return Err(ApiError::new(ErrorCode::Rejected, what));
            }
            ended.remove(series);
        }
        Ok(Group { ended, ..self })
    }

    /// The times of the last push and of the last failure, as in [`PUSH_TIMES`]. 0 means never.
    pub(crate) fn push_times_ms(&self) -> [i64; 2] {
        PUSH_TIMES.map(|name| self.families.get(name).map_or(0, |family| family.pushed_ms))
    }

    /// Returns the start of the time to live: the last successful push, or the last failure if no push succeeded.
    pub(crate) fn since_ms(&self) -> i64 {
        let [pushed_ms, failed_ms] = self.push_times_ms();
        if pushed_ms > 0 { pushed_ms } else { failed_ms }
    }

    /// Whether the group's time is more than `MAX_CLOCK_LAG_MS` ahead of `now_ms`, as happens if the clock was set back
    /// after the last change.
    pub(crate) fn is_ahead_of(&self, now_ms: i64) -> bool {
        self.time_ms > now_ms + MAX_CLOCK_LAG_MS && !quorate_fault::mutant!("pushed_group_stays_ahead")
    }

    /// Sets the group's time to `now_ms`, and lowers all later push times to `now_ms`.
    pub(crate) fn set_back(&mut self, now_ms: i64) {
        self.time_ms = now_ms;
        self.set_push_times(self.push_times_ms().map(|time_ms| time_ms.min(now_ms)));
        for family in self.families.values_mut() {
            family.pushed_ms = family.pushed_ms.min(now_ms);
        }
    }

    pub(crate) fn has_expired(&self, default_ttl_ms: i64, now_ms: i64) -> bool {
        let ttl_ms = self.ttl_ms.unwrap_or(default_ttl_ms);
        !self.families.is_empty() && ttl_ms > 0 && now_ms - self.since_ms() >= ttl_ms
    }

    fn set_push_times(&mut self, times_ms: [i64; 2]) {
        for (name, pushed_ms) in PUSH_TIMES.into_iter().zip(times_ms) {
            let series = Series {
                name: name.into(),
                labels: Vec::new(),
            };
            let samples = vec![(series, Value::Float(pushed_ms as f64 / 1_000.0))];
            self.families.insert(name.into(), Family { pushed_ms, samples });
        }
    }

    fn samples(&self) -> impl Iterator<Item = &(Series, Value)> {
        self.families.values().flat_map(|family| &family.samples)
    }

    /// Replaces the content of `batch` by the group's samples at the argument `time_ms`, followed by its stale markers
    /// at `self.time_ms`. `limits` bound only the samples.
    pub(crate) fn fill(
        &self,
        batch: &mut Batch,
        time_ms: i64,
        limits: &DecodeLimits,
    ) -> Result<(), DecodeError> {
        batch.clear();
        for (series, value) in self.samples() {
            match value {
                Value::Float(value) => batch.push_series(self.labels(series), [(time_ms, *value)], limits)?,
                Value::Histogram(histogram) => {
                    batch.push_series(self.labels(series), [], limits)?;
                    histogram.at(time_ms, |histogram| batch.push_histogram(histogram, limits))?;
                }
            }
        }
        let marker = [(self.time_ms, f64::from_bits(STALE_NAN_BITS))];
        self.ended
            .iter()
            .try_for_each(|series| batch.push_series(self.labels(series), marker, &WIDEST_LIMITS))
    }

    fn labels<'a>(&'a self, series: &'a Series) -> impl Iterator<Item = (&'a str, &'a str)> {
        let own = series.labels.iter().map(|(name, value)| (&**name, &**value));
        let of_group = self.key.iter().map(|(name, value)| (&**name, &**value));
        [(METRIC_NAME_LABEL, &*series.name)]
            .into_iter()
            .chain(of_group)
            .chain(own)
    }
}

fn internal(what: String) -> ApiError {
    ApiError::new(
        ErrorCode::Internal,
        format!("the document of a pushed group: {what}"),
    )
}
