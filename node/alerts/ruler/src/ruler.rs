//! The ruler of a node: its options, and what its parts share.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_alerting::notify::{Context, Limits, Load, NotifyConfig};
use quorate_alerting::rules::{Language, RuleGroup};
use quorate_cluster::groups::{GroupClient, Replicas};
use quorate_cluster::memory::MemoryBudget;
use quorate_cluster::{CurrentView, Peers};
use quorate_proto::DEFAULT_TENANT;
use quorate_ruler_api::{AlertDiagnoser, ExternalAlerting, RulerRequest};
use quorate_runtime::{Bound, Clock, FairQueue, QueueOptions};
use tokio::sync::mpsc;

use crate::backend::{LocalReplica, Notifier};
use crate::counts::CountsCache;
use crate::diagnoses::Diagnoses;
use crate::group::RULES_TABLE;
use crate::message::{Call, DashboardCall};
use crate::metrics::RulerMetrics;
use crate::pools::{Kind, Pools};
use crate::slots::Slots;

/// Critical alerts may exceed a tenant's memory limit for routing by `1 / ROUTED_PER_CRITICAL` of the limit.
const ROUTED_PER_CRITICAL: usize = 8;

/// The maximum number of changes that may wait for the leader's loop.
const MAX_CALLS: usize = 256;
/// The queue that limits how many large responses are built at a time.
const LARGE_RESPONSES: QueueOptions = QueueOptions {
    max_running: Bound::fixed(2),
    max_waiting_per_tenant: Bound::fixed(256),
    ..QueueOptions::new("alert_lists", "large lists of rules and alerts")
};

/// The ruler's settings and limits.
#[derive(Debug, Clone)]
pub struct RulerOptions {
    /// The external URL of the web UI. For a tenant other than the default one, `/tenants/` and the tenant's name are
    /// appended.
    pub external_url: Arc<str>,
    /// The interval of rule groups that set none, in milliseconds.
    pub evaluation_interval_ms: i64,
    /// The query offset of PromQL groups that set none, in milliseconds.
    pub query_offset_ms: i64,
    /// The query offset of LogQL groups that set none, in milliseconds.
    pub logql_query_offset_ms: i64,
    /// The memory budget of the node. The state of all tenants may take a part of it.
    pub memory: Arc<MemoryBudget>,
    /// The maximum number of rules of one tenant.
    pub max_rules: usize,
    /// The maximum number of alerts of one rule. It also limits the alerts that clients post for one tenant.
    pub max_alerts: usize,
    /// The memory that all alerts of a tenant may take.
    pub max_alerts_bytes: usize,
    /// The maximum number of routed (alert, integration) pairs of one tenant.
    pub max_routed: usize,
    /// Whether this node evaluates rules when it leads.
    pub evaluates_rules: bool,
    /// The maximum number of silences of one tenant.
    pub max_silences: usize,
    /// The maximum number of events that are kept for one tenant.
    pub max_events: usize,
    /// The maximum number of PromQL groups that are evaluated at once. Each tenant has one more slot of its own.
    pub max_concurrent: usize,
    /// The maximum number of LogQL groups that are evaluated at once. Each tenant has one more slot of its own.
    pub max_concurrent_logql: usize,
    /// How long this node must be without a majority before it sends `QuorateNoMajority`. `None` disables that alert.
    pub no_majority_after: Option<Duration>,
    /// The base of relative paths in configurations.
    pub folder: PathBuf,
    /// The requests that set up the default tenant in a new cluster.
    pub seed: Vec<RulerRequest>,
}

/// Evaluates rules and sends notifications while this node leads the rules group, and answers requests on every node.
pub struct Ruler {
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) view: Arc<CurrentView>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) options: RulerOptions,
    /// This node's replica of the rules group, or `None` while it has none.
    pub(crate) replica: Mutex<Option<LocalReplica>>,
    pub(crate) calls: mpsc::Sender<Call>,
    /// The receiving end of `calls`, until [`Ruler::run`] takes it.
    pub(crate) inbox: Mutex<Option<mpsc::Receiver<Call>>>,
    /// The channel that receives changes of dashboards while this node leads.
    pub(crate) dashboard_inbox: Mutex<Option<mpsc::Sender<DashboardCall>>>,
    /// The notifications that this node is sending, each given as its tenant and its id.
    pub(crate) sending: Mutex<HashSet<(Arc<str>, String)>>,
    pub(crate) pools: Arc<Pools>,
    pub(crate) slots: Slots,
    pub(crate) large_responses: FairQueue,
    pub(crate) counts: CountsCache,
    pub(crate) notifier: Arc<dyn Notifier>,
    /// The tenants' alerting settings and their own Alertmanagers. This is set when the ruler starts to run.
    pub(crate) external: OnceLock<Arc<dyn ExternalAlerting>>,
    pub(crate) diagnoses: Diagnoses,
    pub(crate) client: GroupClient,
    pub(crate) metrics: RulerMetrics,
}

impl Ruler {
    /// Creates the ruler of a node. `replicas` has to know the [kind of its group](crate::group_kind).
    pub fn new(
        replicas: Arc<Replicas>,
        peers: Arc<Peers>,
        view: Arc<CurrentView>,
        clock: Arc<dyn Clock>,
        options: RulerOptions,
    ) -> Ruler {
        let (calls, inbox) = mpsc::channel(MAX_CALLS);
        let budget_bytes = options.memory.bytes().try_into().unwrap_or(usize::MAX);
        Ruler {
            pools: Arc::new(Pools::new(budget_bytes)),
            slots: Slots::new(options.max_concurrent, options.max_concurrent_logql),
            notifier: Arc::new(quorate_notifier::NetworkNotifier::new(options.folder.clone())),
            client: GroupClient::new(RULES_TABLE.group, &replicas, peers, view.clone()),
            replicas,
            view,
            clock,
            options,
            replica: Mutex::default(),
            calls,
            inbox: Mutex::new(Some(inbox)),
            dashboard_inbox: Mutex::default(),
            sending: Mutex::default(),
            large_responses: FairQueue::new(LARGE_RESPONSES),
            counts: CountsCache::default(),
            external: OnceLock::new(),
            diagnoses: Diagnoses::default(),
            metrics: RulerMetrics::default(),
        }
    }

    /// Sets the diagnoser that fills in the annotation `diagnosis` of notifications. The reference is weak, because the
    /// diagnoser holds the ruler to look up alerts.
    pub fn diagnose_with(&self, diagnoser: Weak<dyn AlertDiagnoser>) {
        self.diagnoses.set_diagnoser(diagnoser);
    }

    /// Returns the ruler's queues, for metrics.
    pub fn queues(&self) -> [&FairQueue; 6] {
        let [promql, logql, slow_logql, archive, fitting] = self.slots.queues();
        [promql, logql, slow_logql, archive, fitting, &self.large_responses]
    }

    /// The memory that tenants hold here while this node leads the rules group.
    pub fn pools(&self) -> &Arc<Pools> {
        &self.pools
    }

    /// Returns the ruler's metrics.
    pub fn metrics(&self) -> &RulerMetrics {
        &self.metrics
    }

    pub(crate) fn context<'a>(&self, config: &'a NotifyConfig, external_url: &'a str) -> Context<'a> {
        Context {
            config,
            external_url,
            now_ms: self.clock.now_ms(),
            max_events: self.options.max_events,
        }
    }

    /// Whether the cluster was restored and hasn't been resumed yet. Until then it evaluates no rules and sends no
    /// notifications.
    pub(crate) fn is_quiet(&self) -> bool {
        self.view.get().is_some_and(|view| view.is_quiet())
    }

    pub(crate) fn notification_limits(&self, tenant: &str) -> Limits {
        let share = self.pools.share(Kind::Notifications, tenant);
        Limits {
            max_routed: Load {
                pairs: self.options.max_routed,
                // Alerts that are already routed stay routed, even if other tenants' usage has lowered this tenant's
                // limit.
                bytes: share.limit_bytes.max(share.held_bytes),
            },
            // Critical alerts get extra room, so that a storm of warnings can't keep them from being routed.
            max_critical_bytes: share.limit_bytes + share.limit_bytes / ROUTED_PER_CRITICAL,
            max_bytes: self.options.max_alerts_bytes,
        }
    }

    /// The external URL of the tenant's web UI.
    pub(crate) fn url_of(&self, tenant: &str) -> Arc<str> {
        if tenant == DEFAULT_TENANT {
            return self.options.external_url.clone();
        }
        // Escape everything except letters, digits, `-`, `_` and `.`, because other characters in a tenant's name could
        // end a link in Markdown.
        const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
        let tenant = utf8_percent_encode(tenant, ESCAPED);
        format!("{}/tenants/{tenant}", self.options.external_url).into()
    }

    /// How often a rule group is evaluated.
    pub(crate) fn interval_ms(&self, group: &RuleGroup) -> i64 {
        match group.interval_ms {
            0 => self.options.evaluation_interval_ms,
            own => own,
        }
    }

    /// Returns a rule group's query offset: how long before the scheduled time of an evaluation its queries are
    /// evaluated. The resulting samples get that earlier timestamp too.
    pub(crate) fn query_offset_ms(&self, group: &RuleGroup) -> i64 {
        group.query_offset_ms.unwrap_or(match group.language {
            Language::PromQl => self.options.query_offset_ms,
            Language::LogQl => self.options.logql_query_offset_ms,
        })
    }
}
