//! Exposes metrics that show what is wrong with Nodes and pods, and which volume claims are read-only. The standard
//! alerts use these metrics.
//!
//! An object in its ordinary state has no series. Every node reports all series, so a change of the leader leaves no
//! gap.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use quorate_proto::DEFAULT_TENANT;
use quorate_scrape_discovery::kubernetes::Resource;

use crate::condition::{Condition, Intent};
use crate::object::{Kind, Name, in_turns};
use crate::report::Report;
use crate::store::{Changes, Store};

const NODE: Kind = Kind::Core(Resource::Node);
const POD: Kind = Kind::Core(Resource::Pod);
/// The kinds that have to be watched.
pub(crate) const KINDS: [Kind; 3] = [NODE, POD, Kind::PersistentVolumeClaim];
/// The label that holds the name of a PersistentVolumeClaim in the kubelets' metrics.
const CLAIM_LABEL: &str = "persistentvolumeclaim";
/// The maximum number of series of each metric.
const MAX_SERIES: usize = 5_000;
/// The longest `own_metrics_interval` with which the standard alerts work. They look back for a minute, which has to
/// span two samples.
const MAX_INTERVAL: Duration = Duration::from_secs(30);

/// The labels of one series. Their values are names of objects, which need no escapes.
type Labels = Vec<(&'static str, String)>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Metric {
    NodeNotReady,
    PodOnNodeNotReady,
    PodNotScheduled,
    ClaimReadOnly,
}

impl Metric {
    const ALL: [Metric; 4] = [
        Metric::NodeNotReady,
        Metric::PodOnNodeNotReady,
        Metric::PodNotScheduled,
        Metric::ClaimReadOnly,
    ];

    fn name(self) -> &'static str {
        match self {
            Metric::NodeNotReady => "quorate_kubernetes_node_not_ready",
            Metric::PodOnNodeNotReady => "quorate_kubernetes_pod_on_node_not_ready",
            Metric::PodNotScheduled => "quorate_kubernetes_pod_not_scheduled",
            Metric::ClaimReadOnly => "quorate_kubernetes_claim_read_only",
        }
    }

    fn help(self) -> &'static str {
        match self {
            Metric::NodeNotReady => {
                "1 for each Node that is not ready. That is planned if the Node is drained, and cordoned or being removed."
            }
            Metric::PodOnNodeNotReady => "1 for each pod of a Node that is not ready.",
            Metric::PodNotScheduled => "1 for each pod for which the scheduler finds no Node.",
            Metric::ClaimReadOnly => {
                "1 for each PersistentVolumeClaim whose only access mode is ReadOnlyMany."
            }
        }
    }
}

/// The series of all metrics. Clones share the same series.
#[derive(Debug, Clone, Default)]
pub(crate) struct States(Arc<Mutex<Series>>);

#[derive(Debug, Default)]
struct Series {
    by_metric: BTreeMap<Metric, Vec<Labels>>,
    /// The metrics whose series were truncated to `MAX_SERIES`.
    cut: BTreeSet<Metric>,
    /// Whether it is known which pods run on each Node.
    knows_pods: bool,
    /// Whether the Nodes and pods are up to date with the API server. It is `None` while these metrics are turned off.
    is_current: Option<bool>,
}

impl States {
    /// Returns states with one series of each metric, for the reference of metrics.
    pub(crate) fn example() -> States {
        let name = Name::new("shop", "cart");
        let series = BTreeMap::from([
            (Metric::NodeNotReady, vec![of_node(&name, false)]),
            (Metric::PodOnNodeNotReady, vec![of_pod_on(&name, &name)]),
            (Metric::PodNotScheduled, vec![of_object("pod", &name)]),
            (Metric::ClaimReadOnly, vec![of_object(CLAIM_LABEL, &name)]),
        ]);
        let states = States::default();
        states.0.lock().by_metric = series;
        states.0.lock().is_current = Some(true);
        states
    }

    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register_collector(Box::new(self.clone()));
    }

    pub(crate) fn update(&self, store: &Store, changes: &Changes) {
        let mut watches = store.watches(NODE).chain(store.watches(POD));
        let is_current = Some(watches.all(|(_, watch)| watch.is_current));
        let knows_pods = store.watches(POD).all(|(_, watch)| watch.is_listed);
        let has_changed = changes.iter().any(|(kind, _)| KINDS.contains(kind));
        if !has_changed && self.0.lock().knows_pods == knows_pods {
            self.0.lock().is_current = is_current;
            return;
        }
        let mut series = Series {
            knows_pods,
            is_current,
            ..Series::default()
        };
        for (metric, all) in find(store, knows_pods) {
            if all.len() > MAX_SERIES {
                series.cut.insert(metric);
            }
            // Take the series round-robin by namespace, so that one namespace with many pending pods can't hide the
            // pods of other namespaces.
            let all = in_turns(all, |(name, _)| &name.namespace).into_iter();
            let kept = all.take(MAX_SERIES).map(|(_, labels)| labels);
            series.by_metric.insert(metric, kept.collect());
        }
        *self.0.lock() = series;
    }

    pub(crate) fn clear(&self) {
        *self.0.lock() = Series::default();
    }

    pub(crate) fn report(&self, report: &mut Report<'_>, own_metrics_interval: Duration) {
        if own_metrics_interval > MAX_INTERVAL {
            let seconds = MAX_INTERVAL.as_secs();
            let problem = format!(
                "the standard alerts on Nodes and pods can't fire reliably; set own_metrics_interval to at most {seconds}s"
            );
            report.problem_of_tenant(DEFAULT_TENANT, problem);
        }
        for metric in &self.0.lock().cut {
            let name = metric.name();
            let problem =
                format!("{name} has only {MAX_SERIES} of its series, so alerts miss the other objects");
            report.problem_of_tenant(DEFAULT_TENANT, problem);
        }
    }
}

impl Collector for States {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> std::fmt::Result {
        let series = self.0.lock();
        for metric in Metric::ALL {
            let mut family =
                encoder.encode_descriptor(metric.name(), metric.help(), None, MetricType::Gauge)?;
            for labels in series.by_metric.get(&metric).into_iter().flatten() {
                ConstGauge::new(1_i64).encode(family.encode_family(labels)?)?;
            }
        }
        if let Some(is_current) = series.is_current {
            let help = "1 if this node knows the current states of Nodes and pods, and 0 if it shows the last that it knew.";
            let gauge = encoder.encode_descriptor(
                "quorate_kubernetes_states_current",
                help,
                None,
                MetricType::Gauge,
            )?;
            ConstGauge::new(i64::from(is_current)).encode(gauge)?;
        }
        Ok(())
    }
}

/// The series of each metric, with the names of their objects.
fn find(store: &Store, knows_pods: bool) -> BTreeMap<Metric, Vec<(&Name, Labels)>> {
    let mut found: BTreeMap<Metric, Vec<_>> = BTreeMap::new();
    let mut add = |metric, name, labels| found.entry(metric).or_default().push((name, labels));
    // Maps the hash of each Node that is not ready to the Node's name, its `Intent`, and whether its outage is planned.
    // Pods are matched to these entries by their only `related` hash, which is the hash of their Node.
    let mut not_ready = BTreeMap::new();
    for (name, node) in store.all(NODE) {
        if let Condition::NotReady(intent) = node.condition {
            let is_planned = intent != Intent::Keep && knows_pods;
            not_ready.insert(name.hash(Resource::Node), (name, intent, is_planned));
        }
    }
    for (name, pod) in store.all(POD) {
        if pod.condition == Condition::NotScheduled {
            add(Metric::PodNotScheduled, name, of_object("pod", name));
        }
        let node = pod.related.first().and_then(|node| not_ready.get_mut(node));
        if let Some((node, intent, is_planned)) = node {
            // A cordon alone doesn't make an outage planned, because an application pod that is still on the Node goes
            // down with the Node. A removal counts as planned even without a drain, as with a spot instance, unless the
            // Node has a pod whose replacement has to wait for that Node.
            let is_replaced = *intent == Intent::Remove && pod.condition == Condition::Replaceable;
            *is_planned &= is_replaced || pod.condition == Condition::StaysInDrain;
            add(Metric::PodOnNodeNotReady, name, of_pod_on(name, node));
        }
    }
    let nodes = not_ready
        .into_values()
        .map(|(name, _, is_planned)| (name, is_planned));
    for (name, is_planned) in BTreeSet::from_iter(nodes) {
        add(Metric::NodeNotReady, name, of_node(name, is_planned));
    }
    for (name, claim) in store.all(Kind::PersistentVolumeClaim) {
        if claim.condition == Condition::ReadOnly {
            add(Metric::ClaimReadOnly, name, of_object(CLAIM_LABEL, name));
        }
    }
    found
}

fn of_node(node: &Name, is_planned: bool) -> Labels {
    vec![("node", node.name.clone()), ("planned", is_planned.to_string())]
}

fn of_object(label: &'static str, name: &Name) -> Labels {
    vec![("namespace", name.namespace.clone()), (label, name.name.clone())]
}

fn of_pod_on(pod: &Name, node: &Name) -> Labels {
    let mut labels = of_object("pod", pod);
    labels.push(("node", node.name.clone()));
    labels
}
