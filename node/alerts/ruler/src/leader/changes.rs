//! Applies users' changes of rules, posted alerts and the configuration. A change takes effect once it is committed.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use quorate_alerting::notify::{Alert, DeliveryDetails, NotifyConfig, is_of_web_ui, newer_feature};
use quorate_alerting::rules::{Language, RuleGroup};
use quorate_api::ApiError;
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_ruler_api::{
    NotifySource, Precondition, RuleChange, RuleEdit, RulerRequest, RulerResponse, group_revision,
    namespace_revision,
};
use quorate_runtime::off_worker;

use super::accounts::{group_bytes, stored_bytes};
use super::worker::Worker;
use crate::languages::refuse_logql;
use crate::message::Message;
use crate::rows::Formats;
use crate::tenant::{GroupName, Progress, config_bytes, read_config};

/// The maximum size of a tenant's stored rules, regardless of the memory budget. It is needed because all of them may
/// be committed in one change.
const MAX_RULES_BYTES: usize = 64 << 20;
/// The maximum number of alerts in a change that counts as small. A small change is handled directly on Tokio's worker
/// thread.
const FEW: usize = 100;

/// The groups that a change affects, each with its new content, or with `None` if it is deleted.
type NewGroups = BTreeMap<GroupName, Option<RuleGroup>>;

pub(super) fn refuse<T: Into<String>>(what: T) -> ApiError {
    ApiError::new(ErrorCode::BadData, what)
}

pub(super) fn too_large<T: Into<String>>(what: T) -> ApiError {
    ApiError::new(ErrorCode::TooLarge, what)
}

/// Fails unless a precondition holds. Only the leader's check is authoritative, because on the leader no other change
/// can come between the check and the change.
pub(super) fn check(
    precondition: &Precondition,
    object: impl std::fmt::Display,
    stored: Option<u64>,
) -> Result<(), ApiError> {
    if mutant!("precondition_ignored") {
        return Ok(());
    }
    precondition.check(object, stored)
}

impl Worker {
    pub(super) fn handle(&mut self, message: Message) -> Result<RulerResponse, ApiError> {
        match message {
            Message::Request { request, .. } => return self.change(request),
            Message::Outcome {
                intent,
                attempts,
                failure: None,
                ..
            } => self.with_notifications(|notifications, context| {
                notifications.delivered(&intent, attempts, DeliveryDetails::default(), context);
            }),
            // A node of an earlier release also reports failed attempts. Such reports are ignored, because the
            // notification is still pending here and will be sent.
            Message::Outcome { .. } => {}
            Message::Survived { groups, .. } => groups.iter().for_each(|name| self.survived(name)),
            Message::IsQuiet | Message::Packed { .. } => return Err(not_a_change()),
        }
        Ok(RulerResponse::Done)
    }

    pub(super) fn change(&mut self, request: RulerRequest) -> Result<RulerResponse, ApiError> {
        match request {
            RulerRequest::InLanguages(languages, request) => self.change_groups(&languages, *request),
            RulerRequest::PutAlerts(alerts) => off_worker(alerts.len() > FEW, || self.put_alerts(alerts)),
            RulerRequest::PutSilence { id, silence } => self.put_silence(id, silence),
            RulerRequest::ExpireSilence(id) => self.expire_silence(id),
            RulerRequest::Acknowledge(change) => off_worker(true, || self.acknowledge(&change, None)),
            RulerRequest::AcknowledgeFor(change, duration_ms) => {
                off_worker(true, || self.acknowledge(&change, Some(duration_ms)))
            }
            RulerRequest::ChangeOnCall(change) => off_worker(true, || self.change_on_call(change)),
            RulerRequest::ChangeFragments(changes) => Ok(off_worker(true, || self.change_fragments(changes))),
            RulerRequest::PutConfig(source) => off_worker(true, || {
                self.spare_web_ui(&source)?;
                self.put_config(source)
            }),
            RulerRequest::PutConfigIf(source, precondition) => off_worker(true, || {
                let stored = self.tenant.config_revision();
                check(&precondition, "the notification configuration", stored)?;
                self.put_config(source)
            }),
            RulerRequest::PutSilenceIf(id, silence, precondition) => {
                self.check_silence(&id, &precondition)?;
                self.put_silence(Some(id), silence)
            }
            RulerRequest::RestoreSilences(silences) => off_worker(true, || self.restore_silences(silences)),
            request => self.change_groups(&[Language::PromQl], request),
        }
    }

    /// Changes rules. Stored groups in languages other than the given ones are left unchanged.
    fn change_groups(
        &mut self,
        languages: &[Language],
        request: RulerRequest,
    ) -> Result<RulerResponse, ApiError> {
        if self.leadership.log.formats() < Formats::Level7 {
            refuse_logql(&request)?;
        }
        off_worker(true, || {
            let groups = match request {
                RulerRequest::PutRules { namespace, group } => {
                    let name = GroupName {
                        namespace,
                        group: group.name.clone(),
                    };
                    [(name, Some(group))].into()
                }
                RulerRequest::ReplaceRules { namespace, groups } => {
                    self.applied([(namespace, groups)].into(), false)
                }
                RulerRequest::ApplyRules { namespaces, prune } => self.applied(namespaces, prune),
                RulerRequest::ChangeRules(changes) => self.changed(languages, changes)?,
                _ => return Err(not_a_change()),
            };
            let groups = self.without_other_languages(languages, groups)?;
            self.put_rules(groups)
        })
    }

    /// Protects the stored groups whose language is not in `languages`. A deletion of such a group is dropped from the
    /// change. Replacing such a group by a group in a different language is an error.
    fn without_other_languages(
        &self,
        languages: &[Language],
        groups: NewGroups,
    ) -> Result<NewGroups, ApiError> {
        let mut own = NewGroups::new();
        for (name, group) in groups {
            let stored = self.tenant.rules.get(&name).map(|stored| stored.language);
            match (stored.filter(|stored| !languages.contains(stored)), &group) {
                (Some(_), None) => {}
                (Some(stored), Some(new)) if new.language != stored => {
                    return Err(refuse(format!(
                        "the namespace {:?} has a group {:?} in {stored} already; give the group in {} another name or \
                         namespace, or delete the stored one first",
                        name.namespace, name.group, new.language
                    )));
                }
                _ => drop(own.insert(name, group)),
            }
        }
        Ok(own)
    }

    /// Returns the stored groups of a namespace, sorted by name.
    fn groups_of(&self, namespace: &str) -> impl Iterator<Item = (&GroupName, &RuleGroup)> + use<'_> {
        let first_of = |namespace| GroupName {
            namespace,
            group: String::new(),
        };
        let names = first_of(namespace.to_owned())..first_of(format!("{namespace}\0"));
        self.tenant.rules.range(names)
    }

    fn changed(&self, languages: &[Language], changes: Vec<RuleChange>) -> Result<NewGroups, ApiError> {
        let mut groups = BTreeMap::new();
        for RuleChange {
            namespace,
            edit,
            precondition,
        } in changes
        {
            let name_of = |group: &str| GroupName {
                namespace: namespace.clone(),
                group: group.to_owned(),
            };
            let (name, group) = match edit {
                RuleEdit::Put(group) => (name_of(&group.name), Some(group)),
                RuleEdit::Delete(name) => (name_of(&name), None),
                RuleEdit::Replace(new) => {
                    let stored = self.groups_of(&namespace).map(|(_, group)| group);
                    let stored =
                        namespace_revision(stored.filter(|group| languages.contains(&group.language)));
                    // An earlier attempt of the same request may have deleted the namespace already. So deleting a
                    // missing namespace ignores the precondition.
                    if stored.is_some() || !new.is_empty() {
                        check(&precondition, format_args!("the namespace {namespace:?}"), stored)?;
                    }
                    groups.extend(self.groups_of(&namespace).map(|(name, _)| (name.clone(), None)));
                    groups.extend(new.into_iter().map(|group| (name_of(&group.name), Some(group))));
                    continue;
                }
            };
            let stored = self.tenant.rules.get(&name).map(group_revision);
            if stored.is_some() || group.is_some() {
                let object = format_args!("the rule group {:?} of namespace {namespace:?}", name.group);
                check(&precondition, object, stored)?;
            }
            groups.insert(name, group);
        }
        Ok(groups)
    }

    /// Fails if a value is too large for the formats that are allowed before the upgrade is finalised.
    pub(super) fn check_storable(&self, what: &str, value: &impl serde::Serialize) -> Result<(), ApiError> {
        /// The bytes that are reserved for the row's key, which contains the tenant and a name.
        const KEY_BYTES: usize = 512;
        let max = self.leadership.committer.max_row_bytes() - KEY_BYTES;
        if stored_bytes(value) > max {
            return Err(too_large(format!(
                "{what} may have at most {max} bytes until `quorate cluster finalize` has ended the upgrade"
            )));
        }
        Ok(())
    }

    fn applied(&self, namespaces: BTreeMap<String, Vec<RuleGroup>>, prune: bool) -> NewGroups {
        let known = self.tenant.rules.iter().map(|(name, _)| name);
        let gone = known.filter(|name| {
            (prune && quorate_ruler_api::is_prunable(&name.namespace))
                || namespaces.contains_key(&name.namespace)
        });
        let mut groups: NewGroups = gone.map(|name| (name.clone(), None)).collect();
        for (namespace, new) in namespaces {
            for group in new {
                let name = GroupName {
                    namespace: namespace.clone(),
                    group: group.name.clone(),
                };
                groups.insert(name, Some(group));
            }
        }
        groups
    }

    fn put_rules(&mut self, mut groups: NewGroups) -> Result<RulerResponse, ApiError> {
        // Leave unchanged groups out, so that they keep their schedule.
        groups.retain(|name, group| group.as_ref() != self.tenant.rules.get(name));
        self.check_rules(&groups)?;
        self.account_for_rules(&groups)?;
        self.uncommitted.is_large = true;
        for (name, group) in groups {
            let old = self.tenant.rules.remove(&name);
            if let Some(group) = group {
                if self.tenant.progress.get(&name).is_none() {
                    let begins = Progress {
                        last_tick_ms: self.now_ms(),
                        rules: Vec::new(),
                    };
                    self.tenant.progress.put(name.clone(), begins);
                }
                self.tenant.rules.put(name.clone(), group);
            }
            self.replaced(&name, &old.unwrap_or_default());
        }
        Ok(RulerResponse::Done)
    }

    /// Reserves the memory for a change of rule groups. Fails if the tenant has no room for it.
    fn account_for_rules(&mut self, groups: &NewGroups) -> Result<(), ApiError> {
        let mut sizes = Vec::new();
        let mut before_bytes = 0;
        let mut after_bytes = 0;
        for (name, group) in groups {
            let bytes = group.as_ref().map(|group| group_bytes(name, group));
            before_bytes += self.accounts.group_bytes(name);
            after_bytes += bytes.unwrap_or_default();
            sizes.push((name, bytes));
        }
        self.accounts
            .rules
            .grow(after_bytes.saturating_sub(before_bytes))?;
        for (name, bytes) in sizes {
            self.accounts.set_group(name, bytes);
        }
        self.count_rules();
        Ok(())
    }

    /// Checks a change of rule groups against the limits. A change that makes nothing larger is always accepted, even
    /// from a tenant that is over a limit.
    fn check_rules(&self, groups: &NewGroups) -> Result<(), ApiError> {
        let new = || {
            groups
                .iter()
                .filter_map(|(name, group)| Some((name, group.as_ref()?)))
        };
        for (name, group) in new() {
            self.check_storable(&format!("the rule group {:?}", name.group), &(name, group))?;
        }
        let exceeds = |measure: fn((&GroupName, &RuleGroup)) -> usize, limit: usize| {
            let before: usize = self.tenant.rules.iter().map(measure).sum();
            let replaced = groups
                .keys()
                .filter_map(|name| Some((name, self.tenant.rules.get(name)?)));
            let after = before + new().map(measure).sum::<usize>() - replaced.map(measure).sum::<usize>();
            (after > limit.max(before)).then_some(after)
        };
        let max_rules = self.leadership.ruler.options.max_rules;
        // A group without rules counts as one rule, because it is still scheduled.
        if let Some(rules) = exceeds(|(_, group)| group.rules.len().max(1), max_rules) {
            return Err(refuse(format!(
                "there would be {rules} rules, more than {max_rules} (alerting.max_rules)"
            )));
        }
        if let Some(bytes) = exceeds(|named| stored_bytes(&named), MAX_RULES_BYTES) {
            return Err(too_large(format!(
                "the rules would take {bytes} bytes, and those of a tenant may take {} MiB",
                MAX_RULES_BYTES >> 20
            )));
        }
        Ok(())
    }

    /// Stores posted alerts. If the request exceeds a limit, this returns an error but still updates the alerts that
    /// are already known, because otherwise they would time out and resolve. In that case, an alert that would grow
    /// keeps its old annotations and generator URL.
    fn put_alerts(&mut self, mut alerts: Vec<Alert>) -> Result<RulerResponse, ApiError> {
        let checked = self.check_alerts(&alerts);
        if checked.is_err() {
            alerts.retain_mut(|alert| {
                let known = self.tenant.notifications.alerts.get(&alert.labels);
                if let Some(known) = known.filter(|known| known.bytes() < alert.bytes()) {
                    alert.annotations = known.annotations.clone();
                    alert.generator_url = known.generator_url.clone();
                }
                known.is_some()
            });
        }
        self.uncommitted.is_large |= alerts.len() > FEW;
        self.with_notifications(|notifications, context| {
            for alert in alerts {
                notifications.post(alert, context);
            }
        });
        checked.map(|()| RulerResponse::Done)
    }

    /// Checks posted alerts against the limits. Only new alerts and growth count, so that a sender at the limit can
    /// still repeat and resolve its alerts.
    fn check_alerts(&self, alerts: &[Alert]) -> Result<(), ApiError> {
        let options = &self.leadership.ruler.options;
        let notifications = &self.tenant.notifications;
        let now_ms = self.now_ms();
        let mut new = HashSet::new();
        let mut more_bytes = 0;
        for alert in alerts {
            match notifications.alerts.get(&alert.labels) {
                Some(known) => more_bytes += alert.bytes().saturating_sub(known.bytes()),
                None if !alert.is_resolved(now_ms) && new.insert(&alert.labels) => {
                    more_bytes += alert.bytes()
                }
                None => {}
            }
        }
        let refusal = |more: usize, limit: usize, unit: &str| {
            // A request that can never fit gets a code that tells the sender not to retry.
            let code = if more > limit {
                ErrorCode::TooLarge
            } else {
                ErrorCode::Overloaded
            };
            let what = format!(
                "there would be more than {limit} {unit}; only those that were known are updated. Wait until alerts resolve, or raise that limit"
            );
            ApiError::new(code, what)
        };
        if !new.is_empty() && notifications.ending_alerts() + new.len() > options.max_alerts {
            return Err(refusal(
                new.len(),
                options.max_alerts,
                "alerts (alerting.max_alerts)",
            ));
        }
        self.count_alerts();
        let account = &self.accounts.alerts;
        account.grow(more_bytes).map_err(|_| {
            let unit =
                "bytes of alerts (alerting.max_alerts_bytes, or the tenant's share of memory.budget_bytes)";
            refusal(more_bytes, account.limit_bytes(), unit)
        })
    }

    /// Refuses to replace a configuration that is maintained in the web UI, unless the request names its revision. Such
    /// a configuration may exist nowhere else, so a file must not overwrite it by accident. An empty text, which
    /// deletes the configuration, is not refused.
    fn spare_web_ui(&self, new: &NotifySource) -> Result<(), ApiError> {
        let stored = self.tenant.source.get(&());
        let is_lost = stored.is_some_and(|stored| is_of_web_ui(&stored.text) && stored != new);
        if is_lost && !new.text.trim().is_empty() {
            let what = "the notification configuration is maintained in the web UI; export it there if you still need it, \
                        and replace it by `quorate alerts config apply FILE --replace`, or by a request with If-Match";
            return Err(ApiError::new(ErrorCode::Conflict, what));
        }
        Ok(())
    }

    fn put_config(&mut self, source: NotifySource) -> Result<RulerResponse, ApiError> {
        let source = Some(source).filter(|source| !source.text.trim().is_empty());
        let mut alone = None;
        if let Some(source) = &source {
            self.check_storable("the configuration", source)?;
            let read = NotifyConfig::read(&source.text, &source.templates).map_err(|diagnostics| {
                let shown: Vec<String> = diagnostics.iter().take(20).map(ToString::to_string).collect();
                refuse(shown.join("\n"))
            })?;
            alone = Some(Arc::new(read));
        }
        if source.as_ref() == self.tenant.source.get(&()) {
            return Ok(RulerResponse::Done);
        }
        // At format level 3, refuse a configuration that uses newer features. A node of an earlier release may still
        // become the leader. It couldn't read the configuration, and would notify nobody.
        if self.leadership.log.formats() == Formats::Level3
            && let Some(source) = &source
            && let Some(feature) = newer_feature(&source.text, &source.templates)
        {
            return Err(refuse(format!(
                "{feature} needs the newest formats; run `quorate cluster finalize` first"
            )));
        }
        let fragments = &self.tenant.fragments;
        let config = alone.filter(|_| fragments.is_empty());
        let config = config.unwrap_or_else(|| read_config(source.as_ref(), fragments));
        if source.is_some() {
            if let Some(name) = config.shared_names.first() {
                return Err(refuse(format!(
                    "an AlertmanagerConfig of Kubernetes has the name {name:?} already; rename or remove it in the file"
                )));
            }
            let bytes = config_bytes(&config, source.as_ref(), fragments);
            self.accounts
                .rules
                .grow(bytes.saturating_sub(self.accounts.config_bytes))?;
        }
        self.tenant.source_nonce.remove(&());
        if source.is_some()
            && self.leadership.log.formats() >= Formats::Level7
            && !mutant!("secret_keeps_revision")
        {
            self.tenant.source_nonce.put((), rand::random());
        }
        match source {
            Some(source) => self.tenant.source.put((), source),
            None => drop(self.tenant.source.remove(&())),
        }
        self.reconfigure(config);
        Ok(RulerResponse::Done)
    }

    /// Makes `config` the active configuration. It must be the parsed form of the tenant's rows.
    pub(super) fn reconfigure(&mut self, config: Arc<NotifyConfig>) {
        let old = std::mem::replace(&mut self.tenant.config, config);
        self.accounts.config_bytes = self.tenant.config_bytes();
        self.count_rules();
        self.with_notifications(|notifications, context| notifications.reconfigure(&old, context));
        self.revoke_links_of_former_people();
        self.requeue_all();
        self.uncommitted.is_large = true;
    }
}

fn not_a_change() -> ApiError {
    ApiError::new(ErrorCode::Internal, "a read came as a change")
}
