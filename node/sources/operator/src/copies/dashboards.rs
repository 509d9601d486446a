//! Copies the dashboards of labelled ConfigMaps. A copy is recognised by the name of its last editor.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use quorate_api::{ApiError, Grant};
use quorate_dashboard_format::Dashboard;
use quorate_dashboards_api::{CONFIG_MAP_EDITOR, DashboardApi, Summary};
use serde_json::Value;
use tokio::sync::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use super::{Contents, Destination, Differences, Problems, differences, refusal};
use crate::entries::{Inputs, Parsed};
use crate::object::{Kind, Name, items, text};
use crate::report::Findings;

/// The prefix of the standard dashboards' uids, which ConfigMaps must not use. The Helm chart stores those dashboards,
/// and would fail if one of them were a read-only copy.
const STANDARD: &str = "quorate-";

/// Returns the ConfigMap from which a stored dashboard was copied, if any.
pub(crate) fn config_map_of(summary: &Summary) -> Option<Name> {
    Name::parse(summary.updated_by.strip_prefix(CONFIG_MAP_EDITOR)?)
}

/// The dashboards of one ConfigMap.
pub(crate) struct Files {
    /// The texts of the valid dashboards with their hashes, by uid.
    valid: BTreeMap<String, (String, u64)>,
    /// Whether the ConfigMap has an invalid entry. If so, no copy from this ConfigMap is deleted. The uid of the
    /// invalid entry is unknown, so any of the copies may be that entry's last good version.
    has_invalid: bool,
}

impl Files {
    fn keeps(&self, uid: &str) -> bool {
        self.has_invalid || self.valid.contains_key(uid)
    }
}

pub(crate) struct Dashboards {
    api: Arc<dyn DashboardApi>,
    /// A cache of the hash of each copy's text, by tenant and revision, so that a comparison doesn't have to read all
    /// copies.
    hashes: Mutex<HashMap<String, HashMap<u64, u64>>>,
}

impl Dashboards {
    pub(crate) fn new(api: Arc<dyn DashboardApi>) -> Dashboards {
        let hashes = Mutex::default();
        Dashboards { api, hashes }
    }
}

fn editor(tenant: &str, name: &Name) -> Grant {
    Grant {
        who: format!("{CONFIG_MAP_EDITOR}{name}").into(),
        is_admin: false,
        reads_all: false,
        from: None,
        tenant: tenant.into(),
    }
}

impl Destination for Dashboards {
    const KIND: Kind = Kind::ConfigMap;
    type Content = Files;

    fn read(_: &Name, spec: Value, _: &Inputs<'_>) -> Parsed<Files> {
        let mut files = BTreeMap::new();
        let mut findings = Findings::default();
        let mut unused = Vec::from_iter(
            items(&spec["binary"])
                .iter()
                .map(|key| format!("binaryData.{}", text(key))),
        );
        for (key, value) in spec["data"].as_object().into_iter().flatten() {
            if !key.to_lowercase().ends_with(".json") {
                unused.push(format!("data.{key}"));
                continue;
            }
            let json = text(value);
            match Dashboard::parse(json) {
                Ok(dashboard) if dashboard.uid().starts_with(STANDARD) => {
                    let what = format!(
                        "the uids that begin with {STANDARD} are those of the standard dashboards; set another"
                    );
                    findings.errors.push(format!("data.{key}: {what}"));
                }
                Ok(dashboard) => {
                    let uid = dashboard.uid();
                    let file = (json.to_owned(), xxh3_64(json.as_bytes()));
                    if files.insert(uid.to_owned(), file).is_some() {
                        findings
                            .errors
                            .push(format!("data.{key}: another entry has the uid {uid} too"));
                    }
                }
                Err(error) => findings.errors.push(format!("data.{key}: {error}")),
            }
        }
        let warning = |path| {
            format!("{path}: it has no effect, because only the entries *.json of `data` are dashboards")
        };
        findings.warnings.extend(unused.into_iter().map(warning));
        let files = Files {
            valid: files,
            has_invalid: !findings.errors.is_empty(),
        };
        Parsed {
            value: Some(files),
            findings,
            sources: Default::default(),
        }
    }

    async fn compare(
        &self,
        tenant: &str,
        wanted: &Contents<Files>,
    ) -> Result<(Differences<Files>, Problems), ApiError> {
        let known = self.hashes.lock().await.remove(tenant).unwrap_or_default();
        let mut hashes = HashMap::new();
        let mut copies = BTreeMap::<Name, BTreeMap<String, u64>>::new();
        for summary in self.api.list(tenant).await? {
            let Some(name) = config_map_of(&summary) else {
                continue;
            };
            let (revision, hash) = match known.get(&summary.revision) {
                Some(hash) => (summary.revision, *hash),
                None => {
                    let (stored, json) = self.api.get(tenant, &summary.uid).await?;
                    (stored.revision, xxh3_64(json.as_bytes()))
                }
            };
            hashes.insert(revision, hash);
            copies.entry(name).or_default().insert(summary.uid, hash);
        }
        self.hashes.lock().await.insert(tenant.to_owned(), hashes);
        let changes = differences(wanted, &copies, |files, copy| {
            let stored = |uid: &str| copy.and_then(|copy| copy.get(uid));
            files
                .valid
                .iter()
                .all(|(uid, (_, hash))| stored(uid) == Some(hash))
                && copy.into_iter().flatten().all(|(uid, _)| files.keeps(uid))
        });
        Ok((changes, Problems::new()))
    }

    async fn apply(&self, tenant: &str, changes: Differences<Files>) -> Result<Problems, ApiError> {
        let changes = BTreeMap::from_iter(changes);
        let mut stored = HashMap::new();
        // All deletions come first, so that a dashboard can move to another ConfigMap.
        for summary in self.api.list(tenant).await? {
            let owner = config_map_of(&summary);
            match owner.as_ref().and_then(|name| changes.get_key_value(name)) {
                Some((name, files)) if files.as_ref().is_none_or(|files| !files.keeps(&summary.uid)) => {
                    let by = editor(tenant, name);
                    self.api.delete(&by, &summary.uid, Some(summary.revision)).await?;
                }
                _ => drop(stored.insert(summary.uid.clone(), summary)),
            }
        }
        let mut refused = Problems::new();
        for (name, files) in &changes {
            let by = editor(tenant, name);
            for (uid, (json, _)) in files.iter().flat_map(|files| &files.valid) {
                let why = match stored.get(uid) {
                    // Don't overwrite a dashboard that somebody else has stored, because it may be the only copy.
                    Some(other) if *other.updated_by != *by.who => Some(format!(
                        "{} has stored a dashboard with the uid {uid}; delete that one, or set another uid, since a missing one is made of the title",
                        other.updated_by
                    )),
                    own => {
                        let saved = self
                            .api
                            .save(&by, json, Some(own.map_or(0, |own| own.revision)))
                            .await;
                        refusal(saved.map(|saved| stored.insert(uid.clone(), saved.summary)))?
                    }
                };
                if let Some(why) = why {
                    refused.entry(name.clone()).or_default().errors.push(why);
                }
            }
        }
        Ok(refused)
    }
}
