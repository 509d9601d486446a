//! The keys and values of the rules group's rows, and their encoding.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use quorate_alerting::notify::{
    Alert, Episode, Group, GroupId, Intent, IntentState, Notifications, Reason, Silences,
};
use quorate_alerting::rules::{ActiveAlert, Language, RuleGroup};
use quorate_alerting::{Annotations, Rows};
use quorate_cluster::table::{self, Blob, Row, STAGED, Table};
use quorate_fault::mutant;
use quorate_series::{LabelError, Labels};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::message::PostcardError;
use crate::tenant::{GroupName, Tenant, read_config};

/// The first version of a value's encoding.
const FIRST: u8 = 1;
/// The second version of a value's encoding. From format level 6 on, it is used for alert groups, where it adds their
/// delivery details, and for intents (notifications that are to be sent), where it omits their texts. From level 7 on,
/// it is also used for episodes whose acknowledgement expires.
const SECOND: u8 = 2;
/// The value of `texts` that marks a [`FirstIntent`] as open, which means still to be sent.
const OPEN: &str = "open";

/// Why the rows of a tenant can't be decoded, for example because a newer version has written them.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoadError {
    #[error("a key: {0}")]
    Key(PostcardError),
    #[error("the labels in a key: {0}")]
    Labels(LabelError),
    #[error("a value has another version")]
    Version,
    #[error(transparent)]
    Value(PostcardError),
}

/// Keys with their values.
pub(crate) type Stored = Vec<(Bytes, Bytes)>;

/// Which formats may be written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Formats {
    /// The formats of level 3, because a node of an earlier release may be the next leader.
    Level3,
    /// The formats of level 6.
    Level6,
    /// The formats of level 7.
    Level7,
}

/// The key of a row within its tenant. A variant is serialised as its index, so new variants must be added at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum RowKey {
    Rules(GroupName),
    Progress(GroupName),
    Active(GroupName, u32),
    Source,
    Alert(Blob),
    Group(GroupId),
    Silence(String),
    Intent(String),
    Event(u64),
    /// The count of a group's unfinished evaluations. This row needs format level 6.
    Unfinished(GroupName),
    /// The episode of the alert with these labels. This row needs format level 6.
    Episode(Blob),
    /// The random number in the revision of the notification configuration. This row needs format level 7.
    SourceNonce,
    /// The override with this id. This row needs format level 7.
    Override(String),
    /// The calendar link of this person. This row needs format level 7.
    CalendarLink(String),
    /// The fragment with this name. This row needs format level 7.
    Fragment(String),
}

/// The number of each kind of [`RowKey`]. In an encoded key, this number follows the tenant.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    Rules = 0,
    Progress = 1,
    Active = 2,
    Source = 3,
    Alert = 4,
    Group = 5,
    Silence = 6,
    Intent = 7,
    Event = 8,
    Episode = 10,
    SourceNonce = 11,
    Override = 12,
    CalendarLink = 13,
    Fragment = 14,
}

/// An intent (a notification that is to be sent) in the format of level 3.
///
/// For an open intent, which is still to be sent, an earlier release would send the stored `texts`. This release
/// doesn't store texts, so it writes an open intent with the state [`IntentState::Unknown`]. The earlier release then
/// decides anew whether to notify, at the alert group's next flush.
#[derive(Debug, Serialize, Deserialize)]
struct FirstIntent {
    group: GroupId,
    integration: u32,
    texts: String,
    firing: BTreeSet<u64>,
    resolved: BTreeSet<u64>,
    created_at_ms: i64,
    expires_at_ms: i64,
    state: IntentState,
}

impl From<&Intent> for FirstIntent {
    fn from(intent: &Intent) -> FirstIntent {
        let is_open = intent.state == IntentState::Open;
        FirstIntent {
            group: intent.group.clone(),
            integration: intent.integration,
            texts: if is_open { OPEN } else { "" }.to_owned(),
            firing: intent.firing.clone(),
            resolved: intent.resolved.clone(),
            created_at_ms: intent.created_at_ms,
            expires_at_ms: intent.created_at_ms,
            state: if is_open || intent.is_in_doubt {
                IntentState::Unknown
            } else {
                IntentState::Failed
            },
        }
    }
}

impl From<FirstIntent> for Intent {
    fn from(first: FirstIntent) -> Intent {
        let state = if first.texts == OPEN {
            IntentState::Open
        } else {
            first.state
        };
        Intent {
            reason: if first.firing.is_empty() {
                Reason::AllResolved
            } else {
                Reason::First
            },
            group: first.group,
            integration: first.integration,
            firing: first.firing,
            resolved: first.resolved,
            created_at_ms: first.created_at_ms,
            is_in_doubt: state == IntentState::Unknown,
            state,
            error: if state == IntentState::Open {
                ""
            } else {
                "the last attempt failed"
            }
            .to_owned(),
            is_claimed: false,
            was_tried: false,
            alerts: None,
        }
    }
}

/// Returns the prefix that all keys of a tenant have, and no key of another tenant.
fn prefix(tenant: &str) -> Vec<u8> {
    postcard::to_vec(tenant).unwrap_or_default()
}

/// Groups the rows by tenant, leaving out dashboards. Also returns the keys of staged parts, which are left over from a
/// large change that a leader did not finish committing.
pub(crate) fn by_tenant(rows: table::Rows) -> (BTreeMap<String, Stored>, Vec<Bytes>) {
    let mut tenants = BTreeMap::<String, Vec<_>>::new();
    let mut staged = Vec::new();
    for (key, value) in rows {
        if key.starts_with(STAGED) {
            staged.push(key);
        } else if !quorate_dashboards::is_own_key(&key)
            && let Ok(name) = postcard::from_bytes::<&str>(&key)
        {
            match tenants.get_mut(name) {
                Some(rows) => rows.push((key, value)),
                None => drop(tenants.insert(name.to_owned(), vec![(key.clone(), value)])),
            }
        }
    }
    (tenants, staged)
}

/// Returns a tenant's rows of the given kinds, all from the same state of the table.
pub(crate) fn of_kinds(table: &Table, tenant: &str, kinds: &[Kind]) -> Stored {
    table.rows_with(&prefixes(tenant, kinds))
}

/// Returns the key prefixes of these kinds of a tenant's rows.
pub(crate) fn prefixes(tenant: &str, kinds: &[Kind]) -> Vec<Vec<u8>> {
    let of_kind = |kind: &Kind| [prefix(tenant), vec![*kind as u8]].concat();
    kinds.iter().map(of_kind).collect()
}

/// Deduplicates texts while rows are loaded. The same texts occur in the row of a rule, in the row of the rule's alert,
/// and in the row of that alert's group, and the rows are loaded in this order. The loaded values share the texts in
/// memory, as they did on the leader that wrote them.
#[derive(Default)]
struct Shared {
    of_rules: HashMap<Labels, Annotations>,
    last_url: Arc<str>,
}

impl Shared {
    fn active(&mut self, alerts: Arc<[ActiveAlert]>) -> Arc<[ActiveAlert]> {
        self.of_rules.extend(
            alerts
                .iter()
                .map(|alert| (alert.labels.clone(), alert.annotations.clone())),
        );
        alerts
    }

    fn alert(&mut self, mut alert: Alert) -> Alert {
        let known = self.of_rules.get_key_value(&alert.labels);
        if let Some((labels, annotations)) =
            known.filter(|(_, annotations)| **annotations == alert.annotations)
        {
            alert.labels = labels.clone();
            alert.annotations = annotations.clone();
        }
        if self.last_url != alert.generator_url {
            self.last_url = alert.generator_url;
        }
        alert.generator_url = self.last_url.clone();
        alert
    }

    fn group(&self, mut group: Group) -> Group {
        if let Some((labels, _)) = self.of_rules.get_key_value(&group.labels) {
            group.labels = labels.clone();
        }
        group
    }
}

/// Decodes the state of a tenant from its rows.
pub(crate) fn load(rows: Stored, now_ms: i64) -> Result<Tenant, LoadError> {
    let mut rules = vec![];
    let mut progress = vec![];
    let mut active = vec![];
    let mut source = vec![];
    let mut alerts = vec![];
    let mut groups = vec![];
    let mut silences = vec![];
    let mut intents = vec![];
    let mut events = vec![];
    let mut unfinished = vec![];
    let mut shared = Shared::default();
    let mut episodes = vec![];
    let mut source_nonce = vec![];
    let mut overrides = vec![];
    let mut calendar_links = vec![];
    let mut fragments = vec![];
    for (key, value) in &rows {
        let (_, about): (&str, RowKey) = postcard::from_bytes(key).map_err(LoadError::Key)?;
        match about {
            RowKey::Rules(name) => {
                let mut group: RuleGroup = decode(FIRST, value)?;
                if mutant!("rule_language_forgotten") {
                    group.language = Language::PromQl;
                }
                rules.push((name, group));
            }
            RowKey::Progress(name) => progress.push((name, decode(FIRST, value)?)),
            RowKey::Active(..) | RowKey::Alert(_) if mutant!("ends_forgotten_at_restart") => {}
            RowKey::Active(name, rule) => active.push(((name, rule), shared.active(decode(FIRST, value)?))),
            RowKey::Source => source.push(((), decode(FIRST, value)?)),
            RowKey::SourceNonce => source_nonce.push(((), decode(FIRST, value)?)),
            RowKey::Alert(_) => {
                let alert = shared.alert(decode(FIRST, value)?);
                alerts.push((alert.labels.clone(), Arc::new(alert)));
            }
            RowKey::Group(id) if value.starts_with(&[FIRST]) => {
                groups.push((id, shared.group(decode(FIRST, value)?)))
            }
            RowKey::Group(id) => {
                let (group, details) = decode(SECOND, value)?;
                groups.push((id, shared.group(Group { details, ..group })));
            }
            RowKey::Silence(id) => silences.push((id, decode(FIRST, value)?)),
            RowKey::Intent(id) if value.starts_with(&[FIRST]) => {
                intents.push((id, decode::<FirstIntent>(FIRST, value)?.into()));
            }
            RowKey::Intent(id) => intents.push((id, decode(SECOND, value)?)),
            RowKey::Event(number) => events.push((number, decode(FIRST, value)?)),
            RowKey::Unfinished(name) => unfinished.push((name, decode(FIRST, value)?)),
            RowKey::Override(_) if mutant!("override_forgotten") => {}
            RowKey::Override(id) => overrides.push((id, decode(FIRST, value)?)),
            RowKey::CalendarLink(person) => calendar_links.push((person, decode(FIRST, value)?)),
            RowKey::Fragment(_) if mutant!("fragment_forgotten") => {}
            RowKey::Fragment(name) => fragments.push((name, decode(FIRST, value)?)),
            RowKey::Episode(Blob(labels)) => {
                let mut episode = decode_episode(value)?;
                if mutant!("escalation_wait_forgotten") {
                    episode.waits.clear();
                }
                episodes.push((
                    Labels::from_canonical(&labels).map_err(LoadError::Labels)?,
                    episode,
                ));
            }
        }
    }
    let source = Rows::stored(source);
    let silences = Silences::stored(silences, now_ms);
    let mut notifications = Notifications::stored(alerts, episodes, groups, silences, intents, events);
    notifications.overrides = Rows::stored(overrides);
    let fragments = Rows::stored(fragments);
    Ok(Tenant {
        config: read_config(source.get(&()), &fragments),
        fragments,
        rules: Rows::stored(rules),
        progress: Rows::stored(progress),
        active: Rows::stored(active),
        unfinished: Rows::stored(unfinished),
        source,
        source_nonce: Rows::stored(source_nonce),
        calendar_links: Rows::stored(calendar_links),
        notifications,
    })
}

fn decode_episode(value: &[u8]) -> Result<Episode, LoadError> {
    if value.starts_with(&[FIRST]) {
        return decode(FIRST, value);
    }
    let (mut episode, expires_at_ms): (Episode, i64) = decode(SECOND, value)?;
    if let Some(acknowledgement) = &mut episode.acknowledgement {
        Arc::make_mut(acknowledgement).expires_at_ms = Some(expires_at_ms);
    }
    Ok(episode)
}

/// Returns the rows of a tenant that have changed since the last call.
pub(crate) fn take_changes(tenant: &mut Tenant, name: &str, formats: Formats) -> Vec<Row> {
    let mut out = Changes {
        tenant: name,
        rows: Vec::new(),
    };
    let is_level_6 = formats >= Formats::Level6;
    out.add(tenant.rules.take_changes(), RowKey::Rules, first);
    out.add(tenant.progress.take_changes(), RowKey::Progress, first);
    out.add(
        tenant.active.take_changes(),
        |(name, rule)| RowKey::Active(name, rule),
        first,
    );
    out.add(tenant.source.take_changes(), |()| RowKey::Source, first);
    out.add(
        tenant.source_nonce.take_changes(),
        |()| RowKey::SourceNonce,
        first,
    );
    out.add(tenant.calendar_links.take_changes(), RowKey::CalendarLink, first);
    out.add(tenant.fragments.take_changes(), RowKey::Fragment, first);
    let unfinished = tenant.unfinished.take_changes();
    if is_level_6 {
        out.add(unfinished, RowKey::Unfinished, first);
    }
    let notifications = &mut tenant.notifications;
    let blob = |labels: Labels| Blob(Bytes::copy_from_slice(labels.as_bytes()));
    out.add(
        notifications.alerts.take_changes(),
        |labels| RowKey::Alert(blob(labels)),
        first,
    );
    // Episodes need no check of the format level. Below level 6 there are none, because acknowledgements and routes
    // with escalations are refused.
    out.add(
        notifications.episodes.take_changes(),
        |labels| RowKey::Episode(blob(labels)),
        |episode| match episode.expires_at_ms() {
            Some(expires_at_ms) => encode(SECOND, &(episode, expires_at_ms)),
            None => first(episode),
        },
    );
    out.add(notifications.overrides.take_changes(), RowKey::Override, first);
    out.add(notifications.groups.take_changes(), RowKey::Group, |group| {
        if is_level_6 && !group.details.is_empty() {
            encode(SECOND, &(group, &group.details))
        } else {
            first(group)
        }
    });
    out.add(notifications.silences.take_changes(), RowKey::Silence, first);
    out.add(notifications.intents.take_changes(), RowKey::Intent, |intent| {
        if is_level_6 {
            encode(SECOND, intent)
        } else {
            first(&FirstIntent::from(intent))
        }
    });
    out.add(notifications.events.take_changes(), RowKey::Event, first);
    out.rows
}

struct Changes<'a> {
    tenant: &'a str,
    rows: Vec<Row>,
}

impl Changes<'_> {
    fn add<K, V>(
        &mut self,
        changes: Vec<(K, Option<&V>)>,
        about: impl Fn(K) -> RowKey,
        encode: impl Fn(&V) -> Bytes,
    ) {
        for (key, value) in changes {
            // Encoding can't fail, because the key and the value hold only types that postcard supports.
            let key = postcard::to_vec(&(self.tenant, about(key))).unwrap_or_default();
            self.rows.push(Row::new(key, value.map(&encode)));
        }
    }
}

fn first<T: Serialize>(value: &T) -> Bytes {
    encode(FIRST, value)
}

fn encode<T: Serialize>(version: u8, value: &T) -> Bytes {
    postcard::to_vec(&(version, value)).unwrap_or_default().into()
}

fn decode<T: DeserializeOwned>(version: u8, bytes: &[u8]) -> Result<T, LoadError> {
    let value = bytes.strip_prefix(&[version]).ok_or(LoadError::Version)?;
    postcard::from_bytes(value).map_err(LoadError::Value)
}

#[cfg(test)]
mod tests;
