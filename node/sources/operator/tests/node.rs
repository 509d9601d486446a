//! Fakes of the services that a node gives to the operator: a scraper that owns no target, and services for rules,
//! dashboards and lines that only store their input.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use quorate_alerting::notify::{Fragment, NotifyConfig};
use quorate_alerting::rules::RuleGroup;
use quorate_api::ApiError;
use quorate_config::{Config, NamespaceTenant};
use quorate_operator::{Leadership, NodeServices, Operator};
use quorate_proto::ErrorCode;
use quorate_proto::v1::ScrapeTarget;
use quorate_ruler_api::{LoadedGroup, RulerApi, RulerRequest, RulerResponse};
use quorate_scrape::{Backend, BackendError, Refusal, Scraper, Stored, TargetKey};
use quorate_scrape_discovery::ScrapeOptions;
use quorate_series::Labels;
use serde_json::json;
use tokio::sync::watch;

use crate::api_server::ApiServer;
use crate::stores::{StoredDashboards, StoredLines};

const TIMEOUT: Duration = Duration::from_secs(120);

/// Waits until `look` returns what is expected.
#[track_caller]
pub(crate) fn await_eq<T: PartialEq<U> + Debug, U: Debug>(look: impl Fn() -> T, expected: U) {
    let deadline = Instant::now() + TIMEOUT;
    while look() != expected {
        assert!(
            Instant::now() < deadline,
            "expected {expected:#?}, found {:#?}",
            look()
        );
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[derive(Default)]
struct OwnsNothing(watch::Sender<()>);

impl Backend for OwnsNothing {
    fn now_ms(&self) -> i64 {
        0
    }

    fn term(&self, _: &TargetKey) -> Option<u64> {
        None
    }

    fn changes(&self) -> watch::Receiver<()> {
        self.0.subscribe()
    }

    fn stores_targets_whole(&self) -> bool {
        true
    }

    fn admit(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn store<'a>(
        &'a self,
        _: &'a TargetKey,
        _: &'a [u8],
    ) -> BoxFuture<'a, Result<Option<Refusal>, BackendError>> {
        Box::pin(std::future::pending())
    }

    fn read<'a>(
        &'a self,
        _: &'a TargetKey,
        _: &'a Labels,
        _: (i64, i64),
    ) -> BoxFuture<'a, Result<Vec<Stored>, BackendError>> {
        Box::pin(std::future::pending())
    }
}

/// A ruler that stores the groups by tenant and namespace. It refuses a group named `refused`, as if that exceeded a
/// limit. The fragments of all tenants are kept together.
#[derive(Default)]
pub(crate) struct StoredRules(
    pub Mutex<BTreeMap<(String, String), Vec<RuleGroup>>>,
    Mutex<BTreeMap<String, String>>,
);

impl StoredRules {
    pub(crate) fn fragments(&self) -> Vec<Fragment> {
        let all = self.1.lock().clone().into_iter();
        all.map(|(name, text)| Fragment { name, text }).collect()
    }

    fn change_fragments(&self, changes: BTreeMap<String, Option<String>>) -> RulerResponse {
        let mut problems = BTreeMap::new();
        for (name, text) in changes {
            let Some(text) = text else {
                self.1.lock().remove(&name);
                continue;
            };
            let fragment = Fragment { name, text };
            let read = NotifyConfig::read_with_fragments(None, &[], std::slice::from_ref(&fragment));
            problems.extend(read.unwrap().fragment_problems);
            if problems
                .get(&fragment.name)
                .is_none_or(|own| own.errors.is_empty())
            {
                self.1.lock().insert(fragment.name, fragment.text);
            }
        }
        RulerResponse::FragmentProblems(problems)
    }
}

impl RulerApi for StoredRules {
    fn evaluation_settings(
        &self,
        _: &str,
        _: &quorate_alerting::rules::RuleGroup,
    ) -> quorate_ruler_api::EvaluationSettings {
        Default::default()
    }

    fn ask(&self, tenant: Arc<str>, request: RulerRequest) -> BoxFuture<'_, Result<RulerResponse, ApiError>> {
        let mut all = self.0.lock();
        let response = match request {
            RulerRequest::Fragments => Ok(RulerResponse::Fragments(self.fragments(), BTreeMap::new())),
            RulerRequest::ChangeFragments(changes) => Ok(self.change_fragments(changes)),
            RulerRequest::ApplyRules { namespaces, .. }
                if namespaces.values().flatten().any(|group| group.name == "refused") =>
            {
                Err(ApiError::new(ErrorCode::BadData, "too many rules"))
            }
            RulerRequest::ApplyRules { namespaces, .. } => {
                all.extend(
                    namespaces
                        .into_iter()
                        .map(|(name, groups)| ((tenant.to_string(), name), groups)),
                );
                all.retain(|_, groups| !groups.is_empty());
                Ok(RulerResponse::Done)
            }
            _ => {
                let own = all.iter().filter(|(key, _)| *key.0 == *tenant);
                let loaded = own.flat_map(|(key, groups)| {
                    groups.iter().map(|group| LoadedGroup {
                        namespace: key.1.clone(),
                        group: group.clone(),
                        interval_ms: 0,
                        last_tick_ms: 0,
                        rules: Vec::new(),
                    })
                });
                Ok(RulerResponse::Rules(loaded.collect()))
            }
        };
        Box::pin(std::future::ready(response))
    }
}

pub(crate) struct Node {
    pub scraper: Arc<Scraper>,
    pub rules: Arc<StoredRules>,
    pub dashboards: Arc<StoredDashboards>,
    pub lines: Arc<StoredLines>,
    leads: Arc<AtomicBool>,
    leadership: watch::Sender<()>,
    registry: Registry,
    _runtime: tokio::runtime::Runtime,
    _folder: tempfile::TempDir,
}

impl Node {
    /// Starts a node that trusts the namespace `monitoring`, and doesn't lead at first.
    pub(crate) fn start(
        server: &ApiServer,
        tenants: &[(&str, &str)],
        change: impl FnOnce(&mut Config),
    ) -> Node {
        let folder = tempfile::tempdir().unwrap();
        let mut config = Config::default();
        let kubeconfig = json!({
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": {"server": server.server.url("")}}],
            "users": [{"name": "u", "user": {"token": "t"}}],
        });
        let path = folder.path().join("kubeconfig");
        std::fs::write(&path, kubeconfig.to_string()).unwrap();
        config.node_id = 1;
        config.operator.kubeconfig_file = Some(path);
        config.operator.trusted_namespaces.0 = vec!["monitoring".into()];
        config.operator.secret_refresh_interval = Duration::from_millis(200);
        config
            .operator
            .namespaces
            .0
            .extend(tenants.iter().map(|&(namespace, tenant)| NamespaceTenant {
                namespace: namespace.into(),
                tenant: tenant.into(),
            }));
        change(&mut config);
        let scraper = Arc::new(Scraper::new(
            Arc::new(OwnsNothing::default()),
            ScrapeOptions::new(&config, 0),
        ));
        let rules = Arc::new(StoredRules::default());
        let leads = Arc::new(AtomicBool::new(false));
        let leadership = watch::Sender::default();
        let own_lead = leads.clone();
        let dashboards = Arc::<StoredDashboards>::default();
        let lines = Arc::<StoredLines>::default();
        let operator = Operator::new(NodeServices {
            config: Arc::new(config),
            scraper: scraper.clone(),
            ruler: rules.clone(),
            dashboards: dashboards.clone(),
            lines: lines.clone(),
            leadership: Leadership {
                leads: Arc::new(move || own_lead.load(Ordering::SeqCst)),
                changes: leadership.subscribe(),
            },
        });
        let mut registry = Registry::default();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        operator.register(&mut registry);
        runtime.spawn(operator.run());
        Node {
            scraper,
            rules,
            dashboards,
            lines,
            leads,
            leadership,
            registry,
            _runtime: runtime,
            _folder: folder,
        }
    }

    pub(crate) fn lead(&self) {
        self.set_lead(true);
    }

    pub(crate) fn set_lead(&self, leads: bool) {
        self.leads.store(leads, Ordering::SeqCst);
        self.leadership.send_replace(());
    }

    /// Returns the targets of the jobs whose names begin with `job`.
    pub(crate) fn targets(&self, tenant: &str, job: &str) -> Vec<ScrapeTarget> {
        let jobs = self.scraper.targets(tenant, true).jobs.into_iter();
        jobs.filter(|it| it.name.starts_with(job))
            .flat_map(|it| it.targets)
            .collect()
    }

    /// The URL and the sorted labels of each of [`Node::targets`].
    pub(crate) fn lines(&self, tenant: &str, job: &str) -> Vec<String> {
        let targets = self.targets(tenant, job).into_iter().map(|target| {
            let labels: BTreeMap<_, _> = target.labels.into_iter().collect();
            labels
                .iter()
                .fold(target.url, |line, (name, value)| format!("{line} {name}={value}"))
        });
        targets.collect()
    }

    pub(crate) fn pods(&self, tenant: &str, job: &str) -> Vec<String> {
        self.targets(tenant, job)
            .iter()
            .map(|target| target.labels["pod"].clone())
            .collect()
    }

    pub(crate) fn problems(&self, tenant: &str) -> Vec<String> {
        self.scraper.targets(tenant, false).problems
    }

    /// Waits for a problem with these words.
    #[track_caller]
    pub(crate) fn await_problem(&self, tenant: &str, words: &str) {
        let missing = || Some(self.problems(tenant)).filter(|all| !all.iter().any(|it| it.contains(words)));
        await_eq(missing, None);
    }

    /// The text of `/metrics`.
    pub(crate) fn metrics(&self) -> String {
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &self.registry).unwrap();
        text
    }

    /// The value of a series at `/metrics`.
    pub(crate) fn metric(&self, series: &str) -> Option<i64> {
        let text = self.metrics();
        text.lines()
            .find_map(|line| line.strip_prefix(series)?.trim().parse().ok())
    }
}
