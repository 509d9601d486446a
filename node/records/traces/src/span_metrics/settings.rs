//! A tenant's settings for the metrics from spans, and the document of the meta group that holds them.

use std::collections::BTreeSet;
use std::time::Instant;

use quorate_api::{ApiError, Caller, Change};
use quorate_cluster::meta::{DocumentBody, DocumentChange, DocumentKind, DocumentOutcome, Documents};
use quorate_cluster::{DocumentStore, framed, level};
use quorate_proto::ErrorCode;
use quorate_proto::v1::{SetSpanMetricsSettingsRequest, SpanMetricsSettings};
use serde::{Deserialize, Serialize};

const KIND: DocumentKind = DocumentKind::WriteRules;
const NAME: &str = "span-metrics";
const MAGIC: &[u8; 4] = b"QSPM";
const VERSION: u8 = 1;

const MAX_LABELS: usize = 10;
const MAX_KEY_BYTES: usize = 128;
/// The maximum number of buckets. Each bucket is written as deltas, and so costs two stored series. An operation has
/// one histogram, and an edge has two.
const MAX_BUCKETS: usize = 32;
/// The number of earlier versions of the settings that are kept. A step that is repeated needs the settings under which
/// it began, and finds them unless they have changed more often than this since then.
const MAX_EARLIER: usize = 8;
/// The built-in labels of the series, whose names a tenant's custom labels must not take.
const OWN_LABELS: [&str; 8] = [
    "service",
    "span_name",
    "span_kind",
    "status_code",
    "client",
    "server",
    "connection_type",
    "le",
];

/// A tenant's settings for span metrics. The fields are stored in this order, so they must not be reordered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Settings {
    /// The keys of the attributes that become additional labels.
    pub(super) labels: Vec<String>,
    /// The upper bounds of the buckets, ascending.
    pub(super) buckets_ns: Vec<u64>,
    /// The maximum time between the end of a span and its arrival. A span that arrives later is not counted. 0 means no
    /// limit.
    pub(super) max_age_ms: u64,
}

/// Only a new format level may change the defaults, because a node of another release may repeat a step.
impl Default for Settings {
    fn default() -> Settings {
        Settings {
            labels: Vec::new(),
            // Tempo's buckets for operations, from 2 ms to 16 s. Edges use them too, because Tempo's buckets for edges
            // begin at 100 ms.
            buckets_ns: (0..14).map(|doubled| 2_000_000 << doubled).collect(),
            // Longer than Tempo's 30 s, because senders retry for minutes while they get 503.
            max_age_ms: 5 * 60_000,
        }
    }
}

/// The name of the label for an attribute, as in Tempo.
pub(super) fn label_name(key: &str) -> String {
    let is_kept = |at: usize, sign: char| sign.is_ascii_alphabetic() || at > 0 && sign.is_ascii_digit();
    key.char_indices()
        .map(|(at, sign)| if is_kept(at, sign) { sign } else { '_' })
        .collect()
}

impl Settings {
    /// Returns the settings that a tenant had when the documents were at `revision`. If those settings are no longer
    /// kept, returns the oldest ones that are.
    pub(super) fn at(documents: &Documents, tenant: &str, revision: u64) -> Result<Settings, ApiError> {
        let (since, Stored { current, earlier }) = Stored::read(documents, tenant)?;
        let in_force = earlier.iter().rfind(|(since, _)| *since <= revision);
        let replaced = in_force.or(earlier.first()).filter(|_| since > revision);
        Ok(replaced.map_or(current, |(_, settings)| settings.clone()))
    }

    pub(super) fn bucket_of(&self, duration_ns: u64) -> usize {
        self.buckets_ns.partition_point(|bound| *bound < duration_ns)
    }

    fn changed(&self, request: SetSpanMetricsSettingsRequest) -> Result<Settings, ApiError> {
        let changed = Settings {
            labels: request
                .labels
                .map_or_else(|| self.labels.clone(), |labels| labels.keys),
            buckets_ns: match request.buckets {
                None => self.buckets_ns.clone(),
                Some(buckets) if buckets.bounds_ns.is_empty() => Settings::default().buckets_ns,
                Some(buckets) => buckets.bounds_ns,
            },
            max_age_ms: request.max_age_ms.unwrap_or(self.max_age_ms),
        };
        match changed.mistake() {
            Some(mistake) => Err(ApiError::new(ErrorCode::BadData, mistake)),
            None => Ok(changed),
        }
    }

    fn mistake(&self) -> Option<String> {
        let labels = self.labels.len();
        let buckets = self.buckets_ns.len();
        if labels > MAX_LABELS {
            return Some(format!("labels: expected at most {MAX_LABELS}, found {labels}"));
        }
        if buckets > MAX_BUCKETS {
            return Some(format!(
                "buckets: expected at most {MAX_BUCKETS}, found {buckets}"
            ));
        }
        // Labels show the bounds as floats, so the bounds have to differ as floats.
        if !self
            .buckets_ns
            .is_sorted_by(|a, b| (*a as f64 / 1e9) < (*b as f64 / 1e9))
        {
            return Some("buckets: each bound has to be greater than the one before it".into());
        }
        let mut names = BTreeSet::from(OWN_LABELS.map(String::from));
        self.labels.iter().find_map(|key| {
            if !(1..=MAX_KEY_BYTES).contains(&key.len()) {
                return Some(format!(
                    "labels: expected keys of 1 to {MAX_KEY_BYTES} bytes, found one of {}",
                    key.len()
                ));
            }
            let name = label_name(key);
            (name.starts_with("__") || !names.insert(name.clone())).then(|| {
                format!("labels: {key:?} would be the label {name}, which is reserved or taken; leave it out")
            })
        })
    }

    fn into_message(self) -> SpanMetricsSettings {
        SpanMetricsSettings {
            labels: self.labels,
            buckets_ns: self.buckets_ns,
            max_age_ms: self.max_age_ms,
        }
    }
}

/// The stored form of a tenant's settings. The document is never removed, because a step may need the earlier settings.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Stored {
    current: Settings,
    /// The earlier settings, oldest first, each with the revision from which it was in force.
    earlier: Vec<(u64, Settings)>,
}

fn unreadable(tenant: &str, why: &str) -> ApiError {
    let what = format!("this version can't handle the settings of span metrics of tenant {tenant}: {why}");
    ApiError::new(ErrorCode::Internal, what)
}

impl Stored {
    /// Returns the revision and the content of a tenant's document. The revision is 0 if the tenant has never set
    /// anything.
    fn read(documents: &Documents, tenant: &str) -> Result<(u64, Stored), ApiError> {
        let Some(document) = documents.get(KIND, tenant, NAME) else {
            return Ok((0, Stored::default()));
        };
        let stored = framed::decode(MAGIC, VERSION, &document.body.0);
        Ok((document.revision, stored.map_err(|why| unreadable(tenant, &why))?))
    }
}

/// Returns the settings that result from a request, and the document change that stores them.
pub(super) fn change(
    documents: &Documents,
    tenant: &str,
    request: SetSpanMetricsSettingsRequest,
) -> Result<(Settings, DocumentChange), ApiError> {
    let (revision, mut stored) = Stored::read(documents, tenant)?;
    let changed = stored.current.changed(request)?;
    if changed != stored.current {
        let replaced = std::mem::replace(&mut stored.current, changed);
        stored.earlier.push((revision, replaced));
        stored
            .earlier
            .drain(..stored.earlier.len().saturating_sub(MAX_EARLIER));
    }
    let body = framed::encode(MAGIC, VERSION, &stored).map_err(|why| unreadable(tenant, &why))?;
    let change = DocumentChange {
        kind: KIND,
        tenant: tenant.into(),
        name: NAME.into(),
        body: Some(DocumentBody(body.into())),
        expected: Some(revision),
    };
    Ok((stored.current, change))
}

pub(crate) async fn get(store: &DocumentStore, caller: &Caller) -> Result<SpanMetricsSettings, ApiError> {
    let (_, stored) = Stored::read(&*store.latest().await?, &caller.tenant)?;
    Ok(stored.current.into_message())
}

pub(crate) async fn set(
    store: &DocumentStore,
    caller: &Caller,
    request: SetSpanMetricsSettingsRequest,
    record: Change,
) -> Result<SpanMetricsSettings, ApiError> {
    store.require_level(level::SPAN_METRIC_SETTINGS, "changing the metrics from spans")?;
    while Instant::now() < caller.deadline {
        let (settings, change) = change(&*store.latest().await?, &caller.tenant, request.clone())?;
        match store.compare_and_set(change, Some(record.clone())).await? {
            DocumentOutcome::Stored(revision) => {
                store.catch_up(revision).await;
                return Ok(settings.into_message());
            }
            DocumentOutcome::Full(why) => return Err(ApiError::new(ErrorCode::TooLarge, why)),
            DocumentOutcome::Conflict(_) => {}
        }
    }
    Err(ApiError::new(
        ErrorCode::Timeout,
        "the settings of span metrics were not changed in time; retry",
    ))
}

#[cfg(test)]
pub(super) mod tests {
    use proptest::prelude::*;
    use quorate_proto::v1::set_span_metrics_settings_request::{Buckets, Labels};

    use super::*;

    pub(in crate::span_metrics) fn labels(keys: &[&str]) -> SetSpanMetricsSettingsRequest {
        let keys = keys.iter().map(ToString::to_string).collect();
        SetSpanMetricsSettingsRequest {
            labels: Some(Labels { keys }),
            ..Default::default()
        }
    }

    fn buckets(bounds_ns: impl IntoIterator<Item = u64>) -> SetSpanMetricsSettingsRequest {
        let bounds_ns = bounds_ns.into_iter().collect();
        SetSpanMetricsSettingsRequest {
            buckets: Some(Buckets { bounds_ns }),
            ..Default::default()
        }
    }

    pub(in crate::span_metrics) fn choose(
        documents: &mut Documents,
        request: SetSpanMetricsSettingsRequest,
    ) -> Settings {
        let (settings, change) = change(documents, "a", request).unwrap();
        assert!(matches!(documents.change(change), DocumentOutcome::Stored(_)));
        settings
    }

    #[test]
    fn mistakes_are_refused_and_the_limits_are_reached() {
        let mistake = |request| {
            Settings::default()
                .changed(request)
                .err()
                .map(|error| error.message)
        };
        let keys: Vec<String> = (0..=MAX_LABELS).map(|number| format!("k{number}")).collect();
        let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
        let long = "k".repeat(MAX_KEY_BYTES + 1);
        for right in [labels(&keys[1..]), labels(&[&long[1..]]), buckets(1..=32)] {
            assert_eq!(mistake(right), None);
        }
        for (wrong, expected) in [
            (labels(&keys), "at most 10"),
            (labels(&[&long]), "one of 129"),
            (labels(&[""]), "one of 0"),
            (labels(&["span.kind"]), "label span_kind"),
            (labels(&["a.b", "a-b"]), "label a_b"),
            (labels(&["1.delta"]), "label __delta"),
            (buckets(0..=32), "at most 32"),
            (buckets([2, 1]), "greater"),
            (buckets([u64::MAX - 1, u64::MAX]), "greater"),
        ] {
            assert!(mistake(wrong).unwrap().contains(expected), "{expected}");
        }
    }

    #[test]
    fn a_change_keeps_the_other_settings_and_has_stable_bytes() {
        let mut documents = Documents::default();
        choose(&mut documents, buckets([5]));
        let body = &documents.get(KIND, "a", NAME).unwrap().body.0;
        let hex = body.iter().map(|byte| format!("{byte:02x}"));
        let golden = "5153504d0134af43d7000105e0a7120100000e80897a8092f40180a4e80380c8d0078090a10f\
                      80a0c21e80c0843d8080897a808092f4018080a4e8038080c8d007808090a10f8080a0c21e8080c0843de0a712";
        assert_eq!(Vec::from_iter(hex).concat(), golden);
        assert_eq!(choose(&mut documents, labels(&["env"])).buckets_ns, [5]);
        let settings = choose(&mut documents, buckets([]));
        assert_eq!(settings.labels, ["env"]);
        assert_eq!(
            [0, 2_000_000, 2_000_001, u64::MAX].map(|ns| settings.bucket_of(ns)),
            [0, 0, 1, 14]
        );
        assert_eq!(
            Settings::at(&documents, "b", u64::MAX).unwrap(),
            Settings::default()
        );
    }

    proptest! {
        #[test]
        fn a_revision_finds_its_settings_after_later_changes(bounds in prop::collection::vec(any::<u64>(), 1..20)) {
            let mut documents = Documents::default();
            let mut history = vec![(0, Settings::default())];
            for bound in bounds {
                let settings = choose(&mut documents, buckets([bound]));
                history.push((documents.revision(), settings));
            }
            prop_assert!(Stored::read(&documents, "a").unwrap().1.earlier.len() <= MAX_EARLIER);
            for (revision, settings) in history.into_iter().rev().take(MAX_EARLIER + 1) {
                prop_assert_eq!(Settings::at(&documents, "a", revision).unwrap(), settings);
            }
        }
    }
}
