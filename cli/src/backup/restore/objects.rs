//! Restores rule groups, silences, the notification configuration and dashboards.
//!
//! An object is stored only if it still has the revision that it had when it was compared with the backup. So a
//! concurrent change is never overwritten.

use std::collections::HashMap;

use quorate_alerting::notify::{Silence, show_matcher};
use quorate_alerting::rules::{RuleGroup, write_rule_group};
use quorate_client::{Client, RestoredSilence, RuleChange, SearchRulesRequest, SilenceMatcher, TemplateFile};
use quorate_dashboards_api::CONFIG_MAP_EDITOR;
use quorate_ruler_api::{KUBERNETES_PREFIX, NotifySource, group_revision, silence_revision};

use super::report::{Current, Report};
use super::source::StoredDashboard;
use crate::time::{now_ms, show_second};

/// The size limit of a request.
const BATCH_BYTES: usize = 4 << 20;

/// Messages that are sent together, so that they take one commit and one record in the audit log.
struct Batch<T> {
    messages: Vec<T>,
    bytes: usize,
}

impl<T: prost::Message> Batch<T> {
    fn new() -> Batch<T> {
        Batch {
            messages: Vec::new(),
            bytes: 0,
        }
    }

    fn push(&mut self, message: T) {
        self.bytes += message.encoded_len();
        self.messages.push(message);
    }

    /// Removes and returns the messages if adding `more_bytes` would make the batch exceed `BATCH_BYTES`. Returns
    /// `None` if the batch is empty, or if `more_bytes` still fit.
    fn take_before(&mut self, more_bytes: usize) -> Option<Vec<T>> {
        let is_due = !self.messages.is_empty() && self.bytes.saturating_add(more_bytes) > BATCH_BYTES;
        is_due.then(|| std::mem::replace(self, Batch::new()).messages)
    }
}

pub(super) async fn rules(
    client: &Client,
    groups: &[(String, RuleGroup)],
    report: &mut Report,
) -> anyhow::Result<()> {
    let stored = client.search_rules(&SearchRulesRequest::default()).await?;
    let stored: HashMap<_, _> = stored
        .iter()
        .map(|group| ((&group.namespace, &group.name), group.revision))
        .collect();
    let mut batch = Batch::new();
    for (namespace, group) in groups {
        let name = format!("{namespace}/{}", group.name);
        if !report.selects(&[namespace, &name]) {
            continue;
        }
        let object = format!("rule group {name}");
        if namespace.starts_with(KUBERNETES_PREFIX) {
            report.skip(
                &object,
                "it is the copy of a PrometheusRule; restore that in Kubernetes",
            )?;
            continue;
        }
        let yaml = write_rule_group(group, 0);
        if let Some(changes) = batch.take_before(yaml.len()) {
            client.edit_rules(changes).await?;
            report.confirm()?;
        }
        let revision = stored.get(&(namespace, &group.name)).copied();
        if let Some(revision) =
            report.decide(&object, Current::by_revision(revision, group_revision(group)))?
        {
            batch.push(RuleChange {
                namespace: namespace.clone(),
                group: group.name.clone(),
                yaml,
                revision: Some(revision),
            });
        }
    }
    if let Some(changes) = batch.take_before(usize::MAX) {
        client.edit_rules(changes).await?;
        report.confirm()?;
    }
    report.end_kind("rule group")
}

pub(super) async fn silences(
    client: &Client,
    silences: &[(String, Silence)],
    report: &mut Report,
) -> anyhow::Result<()> {
    let stored = client.silences().await?;
    let revisions: HashMap<_, _> = stored.iter().map(|other| (&other.id, other.revision)).collect();
    let mut by_matchers: HashMap<_, Vec<_>> = HashMap::new();
    for other in &stored {
        by_matchers
            .entry(sorted(other.matchers.clone()))
            .or_default()
            .push(other);
    }
    let mut batch = Batch::new();
    let now_ms = now_ms();
    for (id, silence) in silences {
        if !report.selects(&[id]) {
            continue;
        }
        let compiled = silence
            .matchers
            .iter()
            .filter_map(|matcher| matcher.compile().ok());
        let matchers = sorted(compiled.map(|matcher| show_matcher(&matcher)).collect());
        let object = format!("silence {id} ({})", matchers.join(" "));
        let current = Current::by_revision(revisions.get(id).copied(), silence_revision(silence));
        // Somebody may have recreated a lost silence by hand. Look for such a silence: it isn't in the backup, has the
        // same matchers, and covers the remaining time.
        let twin = by_matchers.get(&matchers).into_iter().flatten().find(|other| {
            let is_from_backup = silences.binary_search_by_key(&&other.id, |(id, _)| id).is_ok();
            !is_from_backup
                && other.starts_at_ms <= silence.starts_at_ms.max(now_ms)
                && other.ends_at_ms >= silence.ends_at_ms
        });
        if current != Current::Equal && silence.ends_at_ms <= now_ms {
            report.skip(
                &object,
                &format!("it ended at {}", show_second(silence.ends_at_ms)),
            )?;
            continue;
        }
        if let Some(twin) = twin.filter(|_| current != Current::Equal) {
            report.skip(&object, &format!("silence {} covers it", twin.id))?;
            continue;
        }
        if let Some(silences) = batch.take_before(silence.bytes()) {
            client.set_restored_silences(silences).await?;
            report.confirm()?;
        }
        if let Some(revision) = report.decide(&object, current)? {
            batch.push(restored(id, silence, revision));
        }
    }
    if let Some(silences) = batch.take_before(usize::MAX) {
        client.set_restored_silences(silences).await?;
        report.confirm()?;
    }
    report.end_kind("silence")
}

fn sorted(mut matchers: Vec<String>) -> Vec<String> {
    matchers.sort_unstable();
    matchers
}

fn restored(id: &str, silence: &Silence, revision: u64) -> RestoredSilence {
    let matchers = silence.matchers.iter().map(|matcher| SilenceMatcher {
        name: matcher.name.clone(),
        value: matcher.value.clone(),
        is_regex: matcher.is_regex,
        is_equal: matcher.is_equal,
    });
    RestoredSilence {
        id: id.to_owned(),
        matchers: matchers.collect(),
        starts_at_ms: silence.starts_at_ms,
        ends_at_ms: silence.ends_at_ms,
        created_by: silence.created_by.clone(),
        comment: silence.comment.clone(),
        revision,
    }
}

pub(super) async fn receivers(
    client: &Client,
    source: Option<&NotifySource>,
    report: &mut Report,
) -> anyhow::Result<()> {
    if let Some(source) = source.filter(|_| report.selects(&[])) {
        let templates = source.templates.iter().map(|file| TemplateFile {
            name: file.name.clone(),
            text: file.text.clone(),
        });
        let templates: Vec<_> = templates.collect();
        let compared = client
            .compare_notify_files(&source.text, templates.clone())
            .await?;
        let current = match compared.revision {
            0 => Current::Missing,
            _ if compared.is_equal => Current::Equal,
            revision => Current::Different(revision),
        };
        if let Some(revision) = report.decide("the notification configuration", current)? {
            client
                .set_notify_files_at(revision, &source.text, templates)
                .await?;
            report.confirm()?;
        }
    }
    report.end_kind("notification configuration")
}

pub(super) async fn dashboards(
    client: &Client,
    dashboards: &[StoredDashboard],
    report: &mut Report,
) -> anyhow::Result<()> {
    let stored = client.dashboards().await?;
    for StoredDashboard {
        uid,
        updated_by,
        text,
    } in dashboards
    {
        if !report.selects(&[uid]) {
            continue;
        }
        if updated_by.starts_with(CONFIG_MAP_EDITOR) {
            report.skip(
                &format!("dashboard {uid}"),
                "it is the copy of a ConfigMap; restore that in Kubernetes",
            )?;
            continue;
        }
        let json = text()?;
        let mut current = Current::Missing;
        if stored.iter().any(|other| other.uid == *uid) {
            let other = client.dashboard(uid).await?;
            let revision = other.summary.unwrap_or_default().revision;
            current = if other.json == json {
                Current::Equal
            } else {
                Current::Different(revision)
            };
        }
        if let Some(revision) = report.decide(&format!("dashboard {uid}"), current)? {
            client.save_dashboard(&json, Some(revision)).await?;
            report.confirm()?;
        }
    }
    report.end_kind("dashboard")
}
