//! What can be asked about rules, alerts and notifications.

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

/// A question or a change, of one tenant.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum RulerRequest {
    /// All rule groups and how they are.
    Rules,
    /// Puts a rule group into a namespace, or replaces it.
    PutRules {
        /// As in the ruler's API: the file that it came from.
        namespace: String,
        /// The group.
        group: RuleGroup,
    },
    /// Gives a namespace these groups and no others.
    ReplaceRules {
        /// The namespace.
        namespace: String,
        /// Its groups.
        groups: Vec<RuleGroup>,
    },
    /// All alerts that somebody may be notified of.
    Alerts,
    /// Takes alerts from elsewhere, such as a Prometheus.
    PutAlerts(Vec<Alert>),
    /// All silences.
    Silences,
    /// Makes a silence, or changes it.
    PutSilence {
        /// The one to change.
        id: Option<String>,
        /// What it is to be.
        silence: Silence,
    },
    /// Ends a silence.
    ExpireSilence(String),
    /// The notification configuration.
    Config,
    /// Changes the notification configuration.
    PutConfig(NotifySource),
    /// The last events, the oldest first.
    Events,
    /// Sends a harmless notification to a receiver.
    Test {
        /// Its name.
        receiver: String,
    },
    /// Gives each of these namespaces its groups and no others: all of them, or none.
    ApplyRules {
        /// The groups of each namespace. A namespace without groups is deleted.
        namespaces: BTreeMap<String, Vec<RuleGroup>>,
        /// Whether all other namespaces are deleted.
        prune: bool,
    },
    /// As `Rules`, but the rules need not have their alerts, which can be many.
    RuleGroups,
    /// Acknowledges firing alerts, or takes that back.
    Acknowledge(AcknowledgeChange),
    /// How many alerts fire. The answer may be a few seconds old. It is never sent to another node.
    Counts,
    /// Whether alerting has stopped, as in [`AlertCounts::stoppage`]. It is never sent to another node.
    Health,
    /// As `Config`, with its revision.
    ConfigWithRevision,
    /// Makes all of these changes, or none if a precondition fails.
    ChangeRules(Vec<RuleChange>),
    /// As `PutConfig`, if the precondition holds.
    PutConfigIf(NotifySource, Precondition),
    /// As `PutSilence` with this id, if the precondition holds.
    PutSilenceIf(String, Silence, Precondition),
    /// Stores silences with their ids and times, if all preconditions hold.
    RestoreSilences(Vec<RestoredSilence>),
    /// From format level 7 on: a change of rules that replaces and deletes only the stored groups in these languages. Any
    /// other change of rules touches only those in PromQL.
    InLanguages(Vec<Language>, Box<RulerRequest>),
    /// As `Acknowledge`, for this many milliseconds. This request and those below exist from format level 7 on.
    AcknowledgeFor(AcknowledgeChange, i64),
    /// What decides who is on call.
    OnCall,
    /// The same, if this is the secret of a calendar's link.
    Calendar(LinkHash),
    /// Changes an override or a calendar's link.
    ChangeOnCall(OnCallChange),
    /// The fragments of the notification configuration, with their secrets.
    Fragments,
    /// Gives fragments these texts, and deletes those without one. A text that is refused changes nothing.
    ChangeFragments(BTreeMap<String, Option<String>>),
}

impl RulerRequest {
    /// Makes a change of rules apply to the stored groups in these languages.
    #[must_use]
    pub fn in_languages(self, languages: &[Language]) -> RulerRequest {
        match languages {
            [Language::PromQl] => self,
            _ => RulerRequest::InLanguages(languages.to_vec(), Box::new(self)),
        }
    }

    /// The rule groups that it stores.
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

    /// The request for an acknowledgement, which may have a duration in milliseconds.
    pub fn acknowledge(change: AcknowledgeChange, duration_ms: Option<i64>) -> RulerRequest {
        match duration_ms {
            Some(duration_ms) => RulerRequest::AcknowledgeFor(change, duration_ms),
            None => RulerRequest::Acknowledge(change),
        }
    }

    /// The namespaces into which it stores rule groups, or from which it deletes some by name.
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

    /// `PutConfigIf`, or without a precondition `PutConfig`, which leaders of earlier releases know too.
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
    /// It applies to the group, or for [`RuleEdit::Replace`] to the namespace.
    pub precondition: Precondition,
}

/// What a [`RuleChange`] does.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum RuleEdit {
    /// Adds or replaces one group.
    Put(RuleGroup),
    /// Deletes the group with this name, if it exists.
    Delete(String),
    /// Gives the namespace these groups and no others.
    Replace(Vec<RuleGroup>),
}

impl RuleChange {
    /// The request for this change alone. If possible, it is one that leaders of earlier releases know too.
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

    /// The groups that it stores.
    pub fn groups(&self) -> &[RuleGroup] {
        match &self.edit {
            RuleEdit::Put(group) => std::slice::from_ref(group),
            RuleEdit::Delete(_) => &[],
            RuleEdit::Replace(groups) => groups,
        }
    }

    /// Describes it for the audit log.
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

    /// Whether a change with these [words](RuleChange::words) has stored a group.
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
    /// The silences with their ids, in the order of these.
    pub silences: Vec<(String, Silence)>,
    /// The notification configuration, with its secrets.
    pub config: Option<NotifySource>,
}

/// A silence from a backup.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RestoredSilence {
    /// Its id.
    pub id: String,
    /// Its content.
    pub silence: Silence,
    /// It applies to the silence that has this id now.
    pub precondition: Precondition,
}

/// Alertmanager's configuration with its templates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotifySource {
    /// The file.
    pub text: String,
    /// The template files that it names.
    pub templates: Vec<TemplateFile>,
}

/// The answer to a [`RulerRequest`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum RulerResponse {
    /// The change is made.
    Done,
    /// To `Rules`.
    Rules(Vec<LoadedGroup>),
    /// To `Alerts`.
    Alerts(Vec<DispatchedAlert>),
    /// To `Silences`, by id.
    Silences(BTreeMap<String, Silence>),
    /// To `PutSilence`: the id.
    Silence(String),
    /// To `Config`. `None`: no notifications are sent.
    Config(Option<NotifySource>),
    /// To `Events`.
    Events(Vec<Event>),
    /// To `Test`: what came of each integration.
    Tested(Vec<Tested>),
    /// To `Acknowledge`.
    Acknowledged {
        /// How many firing alerts were selected.
        matched: usize,
        /// How many of them weren't already as the request wants them.
        changed: usize,
    },
    /// To `Counts`.
    Counts(AlertCounts),
    /// To `Health`.
    Health(Option<String>),
    /// To `ConfigWithRevision`. The revision is 0 without a configuration, and `None` below format level 7.
    ConfigWithRevision(Option<NotifySource>, Option<u64>),
    /// To `OnCall`.
    OnCall(OnCallState),
    /// To `Calendar`, with the person whose link it is. `None` if it is nobody's.
    Calendar(Option<(String, OnCallState)>),
    /// To `Fragments`, with their problems. A change of the configuration can give them errors.
    Fragments(Vec<Fragment>, BTreeMap<String, FragmentProblems>),
    /// To `ChangeFragments`: the problems of the new texts. Those with errors are refused.
    FragmentProblems(BTreeMap<String, FragmentProblems>),
}

/// A rule group and how it is.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LoadedGroup {
    /// Its namespace.
    pub namespace: String,
    /// The group.
    pub group: RuleGroup,
    /// How often it is evaluated, milliseconds.
    pub interval_ms: i64,
    /// When it was evaluated last, Unix milliseconds; 0: not yet.
    pub last_tick_ms: i64,
    /// How its rules are, in order.
    pub rules: Vec<LoadedRule>,
}

/// How a rule is.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct LoadedRule {
    /// Why the last evaluation failed; empty if it didn't.
    pub last_error: String,
    /// How long it took, microseconds.
    pub evaluation_us: u64,
    /// Alerts that are pending or fire.
    pub alerts: Vec<ActiveAlert>,
}

/// An alert, with its receivers and the state of its notifications.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DispatchedAlert {
    /// The alert.
    pub alert: Alert,
    /// The receivers that its routes name, each with the labels of the group that it is in there.
    pub receivers: Vec<(String, BTreeMap<String, String>)>,
    /// Ids of silences that keep it quiet.
    pub silenced_by: Vec<String>,
    /// The alert that keeps it quiet.
    pub inhibited_by: Option<u64>,
    /// How far the notification of each integration is. Earlier releases know no such field, so it travels apart.
    #[serde(skip)]
    pub deliveries: Vec<Delivery>,
    /// Who handles it. It travels apart too.
    #[serde(skip)]
    pub acknowledgement: Option<Arc<Acknowledgement>>,
    /// Who is notified next unless it is acknowledged or muted before. It travels apart too.
    #[serde(skip)]
    pub next_escalation: Option<NextEscalation>,
    /// The steps of its escalation that were taken. They travel apart too.
    #[serde(skip)]
    pub escalations: Vec<TakenEscalation>,
}

impl DispatchedAlert {
    /// Whether it is silenced or inhibited.
    pub fn is_suppressed(&self) -> bool {
        !self.silenced_by.is_empty() || self.inhibited_by.is_some()
    }
}

/// What came of a test.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tested {
    /// The kind of the integration, such as `slack`.
    pub integration: String,
    /// Why it failed; `None`: it arrived.
    pub error: Option<String>,
}

/// How a rule group of a tenant would be evaluated.
#[derive(Clone, Default)]
pub struct EvaluationSettings {
    /// The time between two ticks, in milliseconds.
    pub interval_ms: i64,
    /// How far queries lie before their ticks, in milliseconds.
    pub query_offset_ms: i64,
    /// What happens to the labels of its alerts before they are routed.
    pub labeling: Option<Arc<dyn AlertLabeling>>,
}

/// Watches over series: rules, alerts and notifications.
pub trait RulerApi: Send + Sync {
    /// Answers a question or makes a change, wherever in the cluster that happens.
    fn ask(&self, tenant: Arc<str>, request: RulerRequest) -> BoxFuture<'_, Result<RulerResponse, ApiError>>;

    /// How this node would evaluate a group.
    fn evaluation_settings(&self, tenant: &str, group: &RuleGroup) -> EvaluationSettings;
}
