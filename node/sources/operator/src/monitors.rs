//! All monitors of mapped namespaces, and the jobs that each tenant gets of them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_config::Config;
use quorate_scrape::Scraper;

use crate::monitor::Monitor;
use crate::object::{Kind, Name, text};
use crate::report::{Findings, Report};
use crate::secrets::{Secrets, Source};
use crate::store::{Changes, Store};
use crate::targets::Targets;

/// The most Secrets and ConfigMaps of one tenant. Every node reads each of them again and again, also for refused monitors.
const MAX_SOURCES_PER_TENANT: usize = 1024;

#[derive(Default)]
pub(crate) struct Monitors(BTreeMap<(Kind, Name), Entry>);

struct Entry {
    tenant: String,
    /// When the object was created. These texts sort by time.
    created: String,
    monitor: Monitor,
    /// The limit of its tenant that leaves no room for it.
    exceeds: Option<Limit>,
}

#[derive(Clone, Copy, PartialEq)]
enum Limit {
    Sources,
    Jobs,
}

impl Monitors {
    /// Reads the monitors again that have changed, or whose sources have. Returns whether there were any.
    pub(crate) fn update(
        &mut self,
        store: &Store,
        changes: &Changes,
        secrets: &mut Secrets,
        config: &Config,
    ) -> bool {
        let sources = secrets.take_changes();
        let changed = changes
            .iter()
            .filter(|(kind, _)| matches!(kind, Kind::ServiceMonitor | Kind::PodMonitor));
        let rotated = self
            .0
            .iter()
            .filter(|(_, entry)| !entry.monitor.sources.is_disjoint(&sources));
        let keys: BTreeSet<(Kind, Name)> = changed.chain(rotated.map(|(key, _)| key)).cloned().collect();
        if keys.is_empty() {
            return false;
        }
        for key in keys {
            let (old, (kind, name)) = (self.0.remove(&key), key);
            let (Some(object), Some(tenant)) =
                (store.get(kind, &name), config.operator.tenant_of(&name.namespace))
            else {
                continue;
            };
            let mut value = object.value();
            let mut monitor = Monitor::read(kind, &name, value["spec"].take(), config, secrets);
            // While a new Secret is being read, the old jobs go on.
            if monitor.jobs.is_none() && monitor.findings.errors.is_empty() {
                monitor.jobs = old.and_then(|old| old.monitor.jobs);
            }
            let entry = Entry {
                tenant: tenant.to_owned(),
                created: text(&value["created"]).to_owned(),
                monitor,
                exceeds: None,
            };
            self.0.insert((kind, name), entry);
        }
        self.follow_sources(secrets);
        true
    }

    /// The oldest come first, so that a new monitor can't push another one over a limit.
    fn by_age(&mut self) -> Vec<&mut Entry> {
        let mut entries: Vec<&mut Entry> = self.0.values_mut().collect();
        entries.sort_by(|one, other| one.created.cmp(&other.created));
        entries
    }

    fn follow_sources(&mut self, secrets: &mut Secrets) {
        let mut by_tenant: BTreeMap<&str, BTreeSet<&Source>> = BTreeMap::new();
        for entry in self.by_age() {
            let (all, own) = (
                by_tenant.entry(&entry.tenant).or_default(),
                &entry.monitor.sources,
            );
            let more = own.iter().filter(|source| !all.contains(source)).count();
            entry.exceeds = (all.len() + more > MAX_SOURCES_PER_TENANT).then_some(Limit::Sources);
            if entry.exceeds.is_none() {
                all.extend(own);
            }
        }
        secrets.follow(&by_tenant);
    }

    /// Gives each tenant its jobs, and makes `targets` follow their selections.
    pub(crate) fn configure(&mut self, scraper: &Scraper, targets: &mut Targets, config: &Config) {
        let tenants = config.operator.tenants().into_iter();
        let mut by_tenant: BTreeMap<&str, Vec<_>> = tenants.map(|tenant| (tenant, Vec::new())).collect();
        let mut selections = BTreeSet::new();
        for entry in self.by_age() {
            if entry.exceeds == Some(Limit::Sources) {
                continue;
            }
            let (Some(own), Some(all)) = (&entry.monitor.jobs, by_tenant.get_mut(entry.tenant.as_str()))
            else {
                continue;
            };
            let is_over = all.len() + own.jobs.len() > config.operator.max_jobs_per_tenant as usize;
            entry.exceeds = is_over.then_some(Limit::Jobs);
            if !is_over && !own.jobs.is_empty() {
                let feed = targets.feed(&own.selection);
                all.extend(own.jobs.iter().map(|job| (job.clone(), feed.clone())));
                selections.insert(&own.selection);
            }
        }
        targets.retain(&selections);
        for (tenant, jobs) in by_tenant {
            scraper.feed(tenant, &jobs);
        }
    }

    pub(crate) fn report(&self, report: &mut Report<'_>, config: &Config) {
        let max_jobs = config.operator.max_jobs_per_tenant;
        let over = |limit: String| Findings {
            errors: vec![format!("the tenant would have more than {limit}")],
            warnings: Vec::new(),
        };
        let jobs = over(format!("operator.max_jobs_per_tenant={max_jobs} jobs"));
        let sources = over(format!(
            "{MAX_SOURCES_PER_TENANT} Secrets and ConfigMaps in its monitors"
        ));
        for ((kind, name), entry) in &self.0 {
            let findings = match entry.exceeds {
                Some(Limit::Jobs) => &jobs,
                Some(Limit::Sources) => &sources,
                None => &entry.monitor.findings,
            };
            report.object(*kind, name, findings, "is not scraped");
        }
    }
}
