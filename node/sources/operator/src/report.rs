//! Reports each problem in three places: beside the targets of the affected tenant, once in the log, and in metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use quorate_config::Config;
use quorate_proto::DEFAULT_TENANT;
use quorate_scrape::Scraper;

use crate::object::{Key, Kind, Name, in_turns};

/// The maximum number of problems that are shown to a tenant.
const MAX_PROBLEMS: usize = 100;
/// The maximum number of errors or warnings that are shown for one object.
const MAX_PER_OBJECT: usize = 5;
/// The maximum number of characters that are shown of one error or warning. The message may quote a value of any
/// length.
const MAX_CHARACTERS: usize = 500;
const STATES: [&str; 3] = ["used", "refused", "unmapped"];

/// What is wrong with one object.
#[derive(Default, Clone, PartialEq)]
pub(crate) struct Findings {
    /// The errors. An object that has any is refused.
    pub errors: Vec<String>,
    pub warnings: Vec<String>,
}

impl Findings {
    pub(crate) fn refusal(errors: Vec<String>) -> Findings {
        let warnings = Vec::new();
        Findings { errors, warnings }
    }
}

/// A snapshot of all current problems.
pub(crate) struct Report<'a> {
    config: &'a Config,
    /// The problems by tenant, in the order in which they were found.
    problems: BTreeMap<&'a str, Vec<String>>,
    /// The refusals of objects, as tenant, namespace and message.
    refused: Vec<(String, String, String)>,
    /// The warnings of objects, as tenant and message. They are listed last, so that they can't push a refusal beyond
    /// `MAX_PROBLEMS`.
    warnings: Vec<(String, String)>,
    objects: BTreeMap<(Kind, &'static str), i64>,
    missing_kinds: BTreeSet<Kind>,
    unmapped_namespaces: BTreeSet<String>,
    failures: i64,
    /// For each object whose outcome is known, the reason why it is refused, or `None` if it is accepted.
    pub refusals: BTreeMap<Key, Option<String>>,
}

impl<'a> Report<'a> {
    pub(crate) fn new(config: &'a Config) -> Report<'a> {
        let tenants = config.operator.tenants().into_iter().chain([DEFAULT_TENANT]);
        Report {
            config,
            problems: tenants.map(|tenant| (tenant, Vec::new())).collect(),
            refused: Vec::new(),
            warnings: Vec::new(),
            objects: BTreeMap::new(),
            missing_kinds: BTreeSet::new(),
            unmapped_namespaces: BTreeSet::new(),
            failures: 0,
            refusals: BTreeMap::new(),
        }
    }

    /// Reports the findings for an object of a tenant. `consequence` describes the effect of the object's errors.
    /// Returns the problem if the object is refused.
    pub(crate) fn object(
        &mut self,
        ((kind, name), tenant): (&Key, &str),
        findings: &Findings,
        consequence: &str,
    ) -> Option<String> {
        let refusal = (!findings.errors.is_empty())
            .then(|| format!("{kind} {name} {consequence}: {}", list(&findings.errors)));
        let state = if refusal.is_some() { "refused" } else { "used" };
        *self.objects.entry((*kind, state)).or_default() += 1;
        if let Some(refusal) = &refusal {
            self.refused
                .push((tenant.to_owned(), name.namespace.clone(), refusal.clone()));
        } else if !findings.warnings.is_empty() {
            let warning = format!("{kind} {name}: {}", list(&findings.warnings));
            self.warnings.push((tenant.to_owned(), warning));
        }
        refusal
    }

    pub(crate) fn unmapped(&mut self, kind: Kind, name: &Name) {
        *self.objects.entry((kind, "unmapped")).or_default() += 1;
        self.unmapped_namespaces.insert(name.namespace.clone());
    }

    /// Reports a kind whose CRD is missing. A cluster need not have all of the operator's kinds, so this doesn't count
    /// as a failure. Nothing is reported for an optional kind, or if `operator.objects_file` is set, in which case no
    /// CRDs are expected.
    pub(crate) fn missing_kind(&mut self, kind: Kind) {
        let is_expected = !kind.is_optional() && self.config.operator.objects_file.is_none();
        if is_expected && self.missing_kinds.insert(kind) {
            self.add_problem(
                "",
                format!(
                    "Kubernetes doesn't know the kind {kind}; to use it, install its CustomResourceDefinition"
                ),
            );
        }
    }

    /// Reports a kind that the account may not list. This doesn't count as a failure, because a role that was written
    /// for fewer kinds must not make an upgraded node fail.
    pub(crate) fn forbidden_kind(&mut self, kind: Kind, namespace: &str) {
        let path = kind.path(namespace);
        let problem = format!("no {kind} is used, because the account lacks `list` and `watch` for {path}");
        self.add_problem(namespace, problem);
    }

    /// Like `forbidden_kind`, but for a kind that is watched only for the states of its objects.
    pub(crate) fn forbidden_states(&mut self, kind: Kind, namespace: &str) {
        let path = kind.path(namespace);
        let problem = format!(
            "the standard alerts don't know the state of any {kind}, because the account lacks `list` and `watch` for {path}"
        );
        self.problem_of_tenant(DEFAULT_TENANT, problem);
    }

    /// Reports that `operator.selector` matches no object of the Prometheus operator's kinds. Does nothing if the
    /// selector is empty.
    pub(crate) fn nothing_selected(&mut self) {
        let config = &self.config.operator;
        if config.selector.is_empty() {
            return;
        }
        let scope = if config.watched_namespaces.0.is_empty() {
            ""
        } else {
            " in operator.watched_namespaces"
        };
        let problem = format!(
            "no ServiceMonitor, PodMonitor or PrometheusRule{scope} matches operator.selector={}; compare it with their labels",
            config.selector
        );
        self.add_problem("", problem);
    }

    /// Reports a namespace that `operator.namespaces` names explicitly, but that isn't watched.
    pub(crate) fn unwatched(&mut self, namespace: &str) {
        let problem = format!(
            "the objects of namespace {namespace} are not used: it is in operator.namespaces, but not in operator.watched_namespaces"
        );
        self.add_problem(namespace, problem);
    }

    pub(crate) fn failed_watch(&mut self, kind: Kind, namespace: &str, error: &dyn Display) {
        self.failure(
            namespace,
            &format!(
                "can't watch {}, and keeps what it knew: {error}",
                kind.path(namespace)
            ),
        );
    }

    /// Reports something that this node fails to do for a namespace, or for all namespaces if `namespace` is empty.
    pub(crate) fn failure(&mut self, namespace: &str, what: &str) {
        self.failures += 1;
        self.add_problem(namespace, format!("node {} {what}", self.config.node_id));
    }

    /// Reports something that this node fails to do for a tenant.
    pub(crate) fn failure_of_tenant(&mut self, tenant: &str, what: &str) {
        self.failures += 1;
        self.problem_of_tenant(tenant, format!("node {} {what}", self.config.node_id));
    }

    pub(crate) fn problem_of_tenant(&mut self, tenant: &str, problem: String) {
        if let Some(problems) = self.problems.get_mut(tenant) {
            problems.push(problem);
        }
    }

    /// Reports a problem to the tenant of `namespace`, or to all tenants if `namespace` is empty. If the namespace has
    /// no tenant, the default tenant gets the problem.
    fn add_problem(&mut self, namespace: &str, problem: String) {
        let own = self
            .config
            .operator
            .tenant_of(namespace)
            .unwrap_or(DEFAULT_TENANT);
        for (tenant, problems) in &mut self.problems {
            if namespace.is_empty() || *tenant == own {
                problems.push(problem.clone());
            }
        }
    }
}

fn list(all: &[String]) -> String {
    let mut shown: Vec<String> = all
        .iter()
        .take(MAX_PER_OBJECT)
        .map(|one| one.chars().take(MAX_CHARACTERS).collect())
        .collect();
    if all.len() > MAX_PER_OBJECT {
        shown.push(format!("and {} more", all.len() - MAX_PER_OBJECT));
    }
    shown.join("; ")
}

/// Publishes reports.
#[derive(Default)]
pub(crate) struct Reporter {
    logged: BTreeSet<String>,
    objects: Family<[(&'static str, String); 2], Gauge>,
    failures: Gauge,
}

impl Reporter {
    /// Returns a reporter that has all its series, for the reference of metrics.
    pub(crate) fn example() -> Reporter {
        let reporter = Reporter::default();
        reporter.count(&BTreeMap::new());
        reporter
    }

    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register(
            "quorate_operator_objects",
            "The operator's objects, and ConfigMaps with dashboards, that are used, refused, or in a namespace without a tenant",
            self.objects.clone(),
        );
        registry.register(
            "quorate_operator_failures",
            "Watches of Kubernetes, reads of Secrets and ConfigMaps, copies of objects, and writes of events and statuses that are failing",
            self.failures.clone(),
        );
    }

    fn count(&self, objects: &BTreeMap<(Kind, &'static str), i64>) {
        for kind in Kind::of_tenants() {
            for state in STATES {
                let labels = [("kind", kind.to_string()), ("state", state.to_owned())];
                let count = objects.get(&(kind, state)).copied().unwrap_or(0);
                self.objects.get_or_create(&labels).set(count);
            }
        }
    }

    pub(crate) fn publish(&mut self, mut report: Report<'_>, scraper: &Scraper) {
        for namespace in std::mem::take(&mut report.unmapped_namespaces) {
            let problem = format!(
                "the objects of namespace {namespace} are not used: operator.namespaces maps it to no tenant"
            );
            report.add_problem(&namespace, problem);
        }
        let refused = in_turns(std::mem::take(&mut report.refused), |(_, namespace, _)| namespace);
        let refused = refused.into_iter().map(|(tenant, _, problem)| (tenant, problem));
        for (tenant, problem) in refused.chain(std::mem::take(&mut report.warnings)) {
            report.problem_of_tenant(&tenant, problem);
        }
        self.count(&report.objects);
        self.failures.set(report.failures);
        let all: BTreeSet<String> = report.problems.values().flatten().cloned().collect();
        for problem in all.difference(&self.logged) {
            tracing::warn!(problem, "there is a problem with the operator's objects");
        }
        self.logged = all;
        for (tenant, mut problems) in report.problems {
            if problems.len() > MAX_PROBLEMS {
                // The message that is appended below doesn't say how many problems were left out. That way its text is
                // the same on all nodes, and it appears only once when their problems are merged.
                problems.truncate(MAX_PROBLEMS);
                problems.push("more problems with the operator's objects are in the log".into());
            }
            scraper.report(tenant, problems);
        }
    }
}
