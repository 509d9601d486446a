//! The requests about rules, alerts and notifications, and their responses.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_alerting::notify::{
    Acknowledgement, Alert, Delivery, Event, Fragment, FragmentProblems, NextEscalation, Silence,
    TakenEscalation, TemplateFile,
};
use quorate_alerting::rules::{ActiveAlert, Language, RuleGroup};
use quorate_api::ApiError;
use serde::{Deserialize, Serialize};

use crate::acknowledge::AcknowledgeChange;
use crate::counts::AlertCounts;
use crate::external_alerting::AlertLabeling;
use crate::on_call::{LinkHash, OnCallChange, OnCallState};
use crate::revision::Precondition;

/// A read or a change for one tenant.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum RulerRequest {
    /// Reads all rule groups with their status.
    Rules,
    /// Puts a rule group into a namespace, or replaces it.
    PutRules {
        /// The namespace. As in the ruler's API, it stands for the file that the group came from.
        namespace: String,
        /// The group.
        group: RuleGroup,
    },
    /// Replaces all groups of a namespace.
    ReplaceRules {
        /// The namespace.
        namespace: String,
        /// The new groups of the namespace.
        groups: Vec<RuleGroup>,
    },
    /// Reads all alerts that somebody may be notified of.
    Alerts,
    /// Posts alerts from elsewhere, such as a Prometheus.
    PutAlerts(Vec<Alert>),
    /// Reads all silences.
    Silences,
    /// Makes a silence, or changes it.
    PutSilence {
        /// The id of the silence to change.
        id: Option<String>,
        /// The new content of the silence.
        silence: Silence,
    },
    /// Ends a silence.
    ExpireSilence(String),
    /// Reads the notification configuration.
    Config,
    /// Changes the notification configuration.
    PutConfig(NotifySource),
    /// Reads the most recent events, oldest first.
    Events,
    /// Sends a harmless notification to a receiver.
    Test {
        /// The name of the receiver.
        receiver: String,
    },
    /// Replaces all groups of each of these namespaces. Either all namespaces are changed, or none.
    ApplyRules {
        /// The groups of each namespace. A namespace without groups is deleted.
        namespaces: BTreeMap<String, Vec<RuleGroup>>,
        /// Whether all other namespaces are deleted, except those of Kubernetes and of the web UI.
        prune: bool,
    },
    /// Like `Rules`, but the response may leave out the alerts of the rules, which can be many.
    RuleGroups,
    /// Acknowledges firing alerts, or removes their acknowledgement.
    Acknowledge(AcknowledgeChange),
    /// Reads how many alerts fire. The response may be a few seconds old. This request is never sent to another node.
    Counts,
    /// Reads whether alerting has stopped, as in [`AlertCounts::stoppage`]. This request is never sent to another node.
    Health,
    /// Like `Config`, but also reads the revision.
    ConfigWithRevision,
    /// Makes all of these changes, or none if a precondition fails.
    ChangeRules(Vec<RuleChange>),
    /// Like `PutConfig`, but only if the precondition holds.
    PutConfigIf(NotifySource, Precondition),
    /// Like `PutSilence` with this id, but only if the precondition holds.
    PutSilenceIf(String, Silence, Precondition),
    /// Stores silences with their ids and times, if all preconditions hold.
    RestoreSilences(Vec<RestoredSilence>),
    /// Wraps a change of rules, and names the languages of the stored groups that it may replace or delete. A change
    /// without this wrapper affects only PromQL groups. This request needs format level 7.
    InLanguages(Vec<Language>, Box<RulerRequest>),
    /// Like `Acknowledge`, but the acknowledgement expires after this many milliseconds. This request and all requests
    /// below it need format level 7.
    AcknowledgeFor(AcknowledgeChange, i64),
    /// Reads the state that decides who is on call.
    OnCall,
    /// Like `OnCall`, but for a calendar link. The response has the state only if the secret of some link has this
    /// hash.
    Calendar(LinkHash),
    /// Changes an override or a calendar's link.
    ChangeOnCall(OnCallChange),
    /// Reads the fragments of the notification configuration, with their secrets.
    Fragments,
    /// Sets the texts of fragments, and deletes the fragments whose text is `None`. If a text is refused, its fragment
    /// stays unchanged.
    ChangeFragments(BTreeMap<String, Option<String>>),
}

impl RulerRequest {
    /// Makes a change of rules apply to the stored groups in these query languages.
    #[must_use]
    pub fn in_languages(self, languages: &[Language]) -> RulerRequest {
        match languages {
            [Language::PromQl] => self,
            _ => RulerRequest::InLanguages(languages.to_vec(), Box::new(self)),
        }
    }

    /// Returns the rule groups that the request stores.
    pub fn groups(&self) -> Vec<&RuleGroup> {
        match self {
            RulerRequest::PutRules { group, .. } => vec![group],
            RulerRequest::ReplaceRules { groups, .. } => groups.iter().collect(),
            RulerRequest::ApplyRules { namespaces, .. } => namespaces.values().flatten().collect(),
            RulerRequest::ChangeRules(changes) => changes.iter().flat_map(RuleChange::groups).collect(),
            RulerRequest::InLanguages(_, request) => request.groups(),
            _ => Vec::new(),
        }
    }

    /// Returns the request for an acknowledgement, which expires after `duration_ms` if that is given.
    pub fn acknowledge(change: AcknowledgeChange, duration_ms: Option<i64>) -> RulerRequest {
        match duration_ms {
            Some(duration_ms) => RulerRequest::AcknowledgeFor(change, duration_ms),
            None => RulerRequest::Acknowledge(change),
        }
    }

    /// Returns the namespaces that the request names in order to store or delete rule groups. Namespaces that `prune`
    /// would delete aren't included.
    pub fn namespaces(&self) -> Vec<&str> {
        match self {
            RulerRequest::PutRules { namespace, .. } | RulerRequest::ReplaceRules { namespace, .. } => {
                vec![namespace]
            }
            RulerRequest::ApplyRules { namespaces, .. } => namespaces.keys().map(String::as_str).collect(),
            RulerRequest::ChangeRules(changes) => {
                changes.iter().map(|change| change.namespace.as_str()).collect()
            }
            RulerRequest::InLanguages(_, request) => request.namespaces(),
            _ => Vec::new(),
        }
    }

    /// Returns a `PutConfigIf` request. If the precondition is empty it returns `PutConfig` instead, which leaders of
    /// earlier releases understand too.
    pub fn put_config(source: NotifySource, precondition: Precondition) -> RulerRequest {
        if precondition.is_empty() {
            return RulerRequest::PutConfig(source);
        }
        RulerRequest::PutConfigIf(source, precondition)
    }
}

/// A change within one namespace.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RuleChange {
    /// The namespace.
    pub namespace: String,
    /// What is changed.
    pub edit: RuleEdit,
    /// The precondition. It applies to the group, or to the whole namespace in the case of [`RuleEdit::Replace`].
    pub precondition: Precondition,
}

/// What a [`RuleChange`] does.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum RuleEdit {
    /// Adds or replaces one group.
    Put(RuleGroup),
    /// Deletes the group with this name, if it exists.
    Delete(String),
    /// Replaces all groups of the namespace.
    Replace(Vec<RuleGroup>),
}

impl RuleChange {
    /// Returns a request that makes only this change. If possible, it is a request that leaders of earlier releases
    /// understand too.
    pub fn into_request(self) -> RulerRequest {
        let namespace = self.namespace.clone();
        match self.edit {
            RuleEdit::Put(group) if self.precondition.is_empty() => {
                RulerRequest::PutRules { namespace, group }
            }
            RuleEdit::Replace(groups) if self.precondition.is_empty() => {
                RulerRequest::ReplaceRules { namespace, groups }
            }
            _ => RulerRequest::ChangeRules(vec![self]),
        }
    }

    /// Returns the groups that the change stores.
    pub fn groups(&self) -> &[RuleGroup] {
        match &self.edit {
            RuleEdit::Put(group) => std::slice::from_ref(group),
            RuleEdit::Delete(_) => &[],
            RuleEdit::Replace(groups) => groups,
        }
    }

    /// Describes the change for the audit log.
    pub fn words(&self) -> String {
        let namespace = &self.namespace;
        match &self.edit {
            RuleEdit::Put(group) => RuleChange::words_of_put(namespace, &group.name),
            RuleEdit::Delete(name) => format!("delete rule groups {name} from namespace {namespace:?}"),
            RuleEdit::Replace(groups) => {
                let start = RuleChange::words_of_replace(namespace);
                format!("{start} {} groups", groups.len())
            }
        }
    }

    /// Returns whether a change stored the group `name` in `namespace`, or replaced that whole namespace. `words` is
    /// the change's [description](RuleChange::words).
    pub fn has_stored(words: &str, namespace: &str, name: &str) -> bool {
        words == RuleChange::words_of_put(namespace, name)
            || words.starts_with(&RuleChange::words_of_replace(namespace))
    }

    fn words_of_put(namespace: &str, name: &str) -> String {
        format!("put rule group {name:?} into namespace {namespace:?}")
    }

    fn words_of_replace(namespace: &str) -> String {
        format!("replace the rules of namespace {namespace:?} by")
    }
}

/// What the users of a tenant have defined.
#[derive(Debug, Default)]
pub struct Definitions {
    /// The rule groups, each with its namespace.
    pub groups: Vec<(String, RuleGroup)>,
    /// The silences with their ids, sorted by id.
    pub silences: Vec<(String, Silence)>,
    /// The notification configuration, with its secrets.
    pub config: Option<NotifySource>,
}

/// A silence from a backup.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RestoredSilence {
    /// The id of the silence.
    pub id: String,
    /// The content of the silence.
    pub silence: Silence,
    /// The precondition on the currently stored silence with this id.
    pub precondition: Precondition,
}

/// Alertmanager's configuration with its templates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotifySource {
    /// The text of the configuration file.
    pub text: String,
    /// The template files that the configuration names.
    pub templates: Vec<TemplateFile>,
}

/// The answer to a [`RulerRequest`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum RulerResponse {
    /// The change has been made.
    Done,
    /// The response to `Rules`.
    Rules(Vec<LoadedGroup>),
    /// The response to `Alerts`.
    Alerts(Vec<DispatchedAlert>),
    /// The response to `Silences`, keyed by the ids of the silences.
    Silences(BTreeMap<String, Silence>),
    /// The response to `PutSilence`: the id.
    Silence(String),
    /// The response to `Config`. `None` means that there is no configuration, so no notifications are sent.
    Config(Option<NotifySource>),
    /// The response to `Events`.
    Events(Vec<Event>),
    /// The response to `Test`: the result for each integration.
    Tested(Vec<Tested>),
    /// The response to `Acknowledge`.
    Acknowledged {
        /// How many firing alerts were selected.
        matched: usize,
        /// How many of the selected alerts weren't in the requested state already.
        changed: usize,
    },
    /// The response to `Counts`.
    Counts(AlertCounts),
    /// The response to `Health`.
    Health(Option<String>),
    /// The response to `ConfigWithRevision`. The revision is 0 without a configuration, and `None` below format level
    /// 7.
    ConfigWithRevision(Option<NotifySource>, Option<u64>),
    /// The response to `OnCall`.
    OnCall(OnCallState),
    /// The response to `Calendar`: the person who owns the link, and the state. It is `None` if no link has this hash.
    Calendar(Option<(String, OnCallState)>),
    /// The response to `Fragments`: the fragments and their problems. A stored fragment can have errors if the
    /// configuration has changed since it was stored.
    Fragments(Vec<Fragment>, BTreeMap<String, FragmentProblems>),
    /// The response to `ChangeFragments`: the problems of the new texts. A text that has errors is refused.
    FragmentProblems(BTreeMap<String, FragmentProblems>),
}

/// A rule group with its status.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LoadedGroup {
    /// The namespace of the group.
    pub namespace: String,
    /// The group.
    pub group: RuleGroup,
    /// How often the group is evaluated, in milliseconds.
    pub interval_ms: i64,
    /// When the group was last evaluated, in Unix milliseconds, or 0 if it hasn't been yet.
    pub last_tick_ms: i64,
    /// The status of each rule, in order.
    pub rules: Vec<LoadedRule>,
}

/// The status of a rule.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct LoadedRule {
    /// Why the last evaluation failed; empty if it didn't.
    pub last_error: String,
    /// How long the last evaluation took, in microseconds.
    pub evaluation_us: u64,
    /// Alerts that are pending or fire.
    pub alerts: Vec<ActiveAlert>,
}

/// An alert, with its receivers and the state of its notifications.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DispatchedAlert {
    /// The alert.
    pub alert: Alert,
    /// The receivers to which the alert is routed, each with the labels of the alert's group for that receiver.
    pub receivers: Vec<(String, BTreeMap<String, String>)>,
    /// The ids of the silences that mute the alert.
    pub silenced_by: Vec<String>,
    /// The fingerprint of the alert that inhibits this one.
    pub inhibited_by: Option<u64>,
    /// The delivery status at each integration. Earlier releases don't know this field, so it is serialised separately.
    #[serde(skip)]
    pub deliveries: Vec<Delivery>,
    /// The acknowledgement, which says who handles the alert. Like `deliveries`, it is serialised separately.
    #[serde(skip)]
    pub acknowledgement: Option<Arc<Acknowledgement>>,
    /// Who is notified next, unless the alert is acknowledged or muted first. Like `deliveries`, this is serialised
    /// separately.
    #[serde(skip)]
    pub next_escalation: Option<NextEscalation>,
    /// The escalation steps that were taken. Like `deliveries`, they are serialised separately.
    #[serde(skip)]
    pub escalations: Vec<TakenEscalation>,
}

impl DispatchedAlert {
    /// Whether the alert is silenced or inhibited.
    pub fn is_suppressed(&self) -> bool {
        !self.silenced_by.is_empty() || self.inhibited_by.is_some()
    }
}

/// The result of a test notification to one integration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tested {
    /// The kind of the integration, such as `slack`.
    pub integration: String,
    /// Why the notification failed, or `None` if it arrived.
    pub error: Option<String>,
}

/// How a rule group of a tenant would be evaluated.
#[derive(Clone, Default)]
pub struct EvaluationSettings {
    /// The time between two evaluations, in milliseconds.
    pub interval_ms: i64,
    /// The offset by which the time of the queries lies before the time of the evaluation, in milliseconds.
    pub query_offset_ms: i64,
    /// The external labels and the relabelling that are applied to the group's alerts before they are routed, if there
    /// are any.
    pub labeling: Option<Arc<dyn AlertLabeling>>,
}

/// The ruler's interface for rules, alerts and notifications.
pub trait RulerApi: Send + Sync {
    /// Handles a read or a change, on whichever node of the cluster can do that.
    fn ask(&self, tenant: Arc<str>, request: RulerRequest) -> BoxFuture<'_, Result<RulerResponse, ApiError>>;

    /// Returns how this node would evaluate a group.
    fn evaluation_settings(&self, tenant: &str, group: &RuleGroup) -> EvaluationSettings;
}
