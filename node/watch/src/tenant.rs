//! What the rows of the watch group mean.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_alerting::Rows;
use quorate_alerting::notify::{Alert, Event, Group, GroupId, Intent, Notifications, NotifyConfig, Silence};
use quorate_alerting::rules::{ActiveAlert, RuleGroup};
use quorate_api::{NotifySource, WatchRequest};
use quorate_fault::mutant;
use quorate_series::Labels;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::table;

/// Of every value; a new one comes with a new format level.
const VALUE_VERSION: u8 = 1;

/// Who is told if nobody says so: nobody. Alerts can be seen all the same.
const NOBODY: &str = "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n";

/// A rule group's name in its tenant.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct GroupName {
    pub(crate) namespace: String,
    pub(crate) group: String,
}

/// How far a rule group is.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The last tick that counts, Unix milliseconds.
    pub(crate) last_tick_ms: i64,
    /// Of each rule: why it failed, or nothing, and how long it took, microseconds.
    pub(crate) rules: Vec<(String, u64)>,
}

/// What a row is about. Numbers are the order of this list: append only.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum About {
    Rules(GroupName),
    Progress(GroupName),
    Active(GroupName, u32),
    Source,
    Alert(Vec<u8>),
    Group(GroupId),
    Silence(String),
    Intent(String),
    Event(u64),
}

/// A key of the table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Key {
    tenant: String,
    about: About,
}

/// All that belongs to a tenant.
#[derive(Debug, Clone)]
pub(crate) struct Tenant {
    pub(crate) rules: Rows<GroupName, RuleGroup>,
    pub(crate) progress: Rows<GroupName, Progress>,
    /// The alerts of each rule, by its place in the group.
    pub(crate) active: Rows<(GroupName, u32), Vec<ActiveAlert>>,
    pub(crate) source: Rows<(), NotifySource>,
    pub(crate) notifications: Notifications,
    /// Follows from the source.
    pub(crate) config: Arc<NotifyConfig>,
}

impl Default for Tenant {
    fn default() -> Self {
        Tenant {
            rules: Rows::default(),
            progress: Rows::default(),
            active: Rows::default(),
            source: Rows::default(),
            notifications: Notifications::default(),
            config: read_config(None),
        }
    }
}

/// The configuration in force.
pub(crate) fn read_config(source: Option<&NotifySource>) -> Arc<NotifyConfig> {
    let (text, templates) = match source {
        Some(source) => (source.text.as_str(), source.templates.as_slice()),
        None => (NOBODY, [].as_slice()),
    };
    match NotifyConfig::read_stored(text, templates) {
        Ok(config) => Arc::new(config),
        // It was checked when it came. Another version may know more than this one.
        Err(mistakes) => {
            let first = mistakes.first().map(ToString::to_string).unwrap_or_default();
            tracing::error!(
                error = first,
                "the stored notification configuration can't be read; nobody is told"
            );
            NotifyConfig::read(NOBODY, &[])
                .map(Arc::new)
                .unwrap_or_else(|_| unreachable!("it is constant"))
        }
    }
}

/// All tenants, as they are stored.
pub(crate) fn load(rows: &table::Rows) -> Result<BTreeMap<String, Tenant>, String> {
    let mut stored: BTreeMap<String, Vec<(About, &Bytes)>> = BTreeMap::new();
    for (key, value) in rows {
        let key: Key = postcard::from_bytes(key).map_err(|error| format!("a key: {error}"))?;
        stored.entry(key.tenant).or_default().push((key.about, value));
    }
    let tenants = stored.into_iter();
    tenants
        .map(|(name, rows)| Ok((name, Tenant::load(rows)?)))
        .collect()
}

/// What the keys of a tenant begin with, and those of no other.
pub(crate) fn prefix(tenant: &str) -> Vec<u8> {
    postcard::to_allocvec(tenant).unwrap_or_default()
}

/// As much of a tenant as a question needs, from the rows of this tenant.
pub(crate) fn load_for(rows: &table::Rows, question: &WatchRequest) -> Result<Tenant, String> {
    let mut stored = Vec::new();
    for (key, value) in rows {
        let key: Key = postcard::from_bytes(key).map_err(|error| format!("a key: {error}"))?;
        let is_needed = match key.about {
            About::Rules(_) | About::Progress(_) | About::Active(..) => {
                matches!(question, WatchRequest::Rules)
            }
            About::Alert(_) => matches!(question, WatchRequest::Alerts),
            About::Event(_) => matches!(question, WatchRequest::Events),
            About::Source | About::Silence(_) => true,
            About::Group(_) | About::Intent(_) => false,
        };
        if is_needed {
            stored.push((key.about, value));
        }
    }
    Tenant::load(stored)
}

impl Tenant {
    fn load(stored: Vec<(About, &Bytes)>) -> Result<Tenant, String> {
        let (mut rules, mut progress, mut active, mut source) = (vec![], vec![], vec![], vec![]);
        let (mut alerts, mut groups, mut silences) = (vec![], vec![], vec![]);
        let (mut intents, mut events) = (vec![], vec![]);
        for (about, value) in stored {
            match about {
                About::Rules(name) => rules.push((name, decode::<RuleGroup>(value)?)),
                About::Progress(name) => progress.push((name, decode::<Progress>(value)?)),
                About::Active(..) if mutant!("ends_forgotten_at_restart") => {}
                About::Active(name, rule) => active.push(((name, rule), decode::<Vec<ActiveAlert>>(value)?)),
                About::Source => source.push(((), decode::<NotifySource>(value)?)),
                About::Alert(labels) => {
                    let labels = Labels::from_canonical(&labels).map_err(|error| error.to_string())?;
                    alerts.push((labels, decode::<Alert>(value)?));
                }
                About::Group(id) => groups.push((id, decode::<Group>(value)?)),
                About::Silence(id) => silences.push((id, decode::<Silence>(value)?)),
                About::Intent(id) => intents.push((id, decode::<Intent>(value)?)),
                About::Event(number) => events.push((number, decode::<Event>(value)?)),
            }
        }
        let source = Rows::stored(source);
        Ok(Tenant {
            config: read_config(source.get(&())),
            rules: Rows::stored(rules),
            progress: Rows::stored(progress),
            active: Rows::stored(active),
            source,
            notifications: Notifications::stored(alerts, groups, silences, intents, events),
        })
    }

    /// Appends the rows that changed since the last call.
    pub(crate) fn take_changes(&mut self, tenant: &str, out: &mut Vec<(Vec<u8>, Option<Vec<u8>>)>) {
        let mut save = Saver { tenant, out };
        save.rows(&mut self.rules, About::Rules);
        save.rows(&mut self.progress, About::Progress);
        save.rows(&mut self.active, |(name, rule)| About::Active(name, rule));
        save.rows(&mut self.source, |()| About::Source);
        let notifications = &mut self.notifications;
        save.rows(&mut notifications.alerts, |labels| {
            About::Alert(labels.as_bytes().to_vec())
        });
        save.rows(&mut notifications.groups, About::Group);
        save.rows(&mut notifications.silences, About::Silence);
        save.rows(&mut notifications.intents, About::Intent);
        save.rows(&mut notifications.events, About::Event);
    }
}

struct Saver<'a> {
    tenant: &'a str,
    out: &'a mut Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Saver<'_> {
    fn rows<K: Ord + Clone, V: PartialEq + Serialize>(
        &mut self,
        rows: &mut Rows<K, V>,
        about: impl Fn(K) -> About,
    ) {
        for (key, value) in rows.take_changes() {
            let key = Key {
                tenant: self.tenant.to_owned(),
                about: about(key),
            };
            // Neither can fail: both hold only what postcard knows.
            let key = postcard::to_allocvec(&key).unwrap_or_default();
            self.out.push((key, value.map(encode)));
        }
    }
}

fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    postcard::to_extend(value, vec![VALUE_VERSION]).unwrap_or_default()
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    match bytes.split_first() {
        Some((&VALUE_VERSION, value)) => postcard::from_bytes(value).map_err(|error| error.to_string()),
        _ => Err("a value has another version".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenants_are_loaded_as_they_were_saved() {
        let name = |group: &str| GroupName {
            namespace: "file".into(),
            group: group.into(),
        };
        let mut tenant = Tenant::default();
        tenant.rules.put(name("a"), RuleGroup::default());
        tenant.progress.put(name("a"), Progress::default());
        let mut changes = Vec::new();
        tenant.take_changes("x", &mut changes);
        tenant.take_changes("x", &mut changes);
        assert_eq!(changes.len(), 2);
        tenant.take_changes("xy", &mut changes);
        let rows = changes
            .iter()
            .map(|(key, value)| (key.clone().into(), value.clone().unwrap().into()));
        let rows: table::Rows = rows.collect();
        let all = load(&rows).unwrap();
        assert_eq!(all.len(), 1);
        assert_eq!(all["x"].rules.iter().count(), 1);
        assert_eq!(load_for(&rows, &WatchRequest::Rules).unwrap().progress.len(), 1);
        assert!(rows.keys().all(|key| key.starts_with(&prefix("x"))));
        assert!(!prefix("xy").starts_with(&prefix("x")));
        tenant.rules.remove(&name("a"));
        changes.clear();
        tenant.take_changes("x", &mut changes);
        assert_eq!(changes, [(rows.keys().next().unwrap().to_vec(), None)]);
    }

    #[test]
    fn rows_have_the_same_bytes_for_ever() {
        let key = Key {
            tenant: "t".into(),
            about: About::Silence("id".into()),
        };
        assert_eq!(postcard::to_allocvec(&key).unwrap(), [1, b't', 6, 2, b'i', b'd']);
        let event = Event {
            at_ms: -1,
            kind: quorate_alerting::notify::EventKind::Notified,
            subject: "s".into(),
            receiver: String::new(),
            detail: String::new(),
        };
        assert_eq!(encode(&event), [1, 1, 3 - 1, 1, b's', 0, 0]);
    }
}
