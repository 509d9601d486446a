//! All monitors of mapped namespaces, and the jobs that each tenant gets of them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_config::Config;
use quorate_scrape::Scraper;

use crate::monitor::Monitor;
use crate::object::{Kind, Name, text};
use crate::report::{Findings, Report};
use crate::secrets::Secrets;
use crate::store::{Changes, Store};
use crate::targets::Targets;

#[derive(Default)]
pub(crate) struct Monitors(BTreeMap<(Kind, Name), Entry>);

struct Entry {
    tenant: String,
    /// When the object was created. These texts sort by time.
    created: String,
    monitor: Monitor,
    /// Whether its tenant has no room for its jobs.
    is_over_limit: bool,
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
                is_over_limit: false,
            };
            self.0.insert((kind, name), entry);
        }
        secrets.follow(&self.0.values().flat_map(|entry| &entry.monitor.sources).collect());
        true
    }

    /// Gives each tenant its jobs, and makes `targets` follow their selections.
    pub(crate) fn configure(&mut self, scraper: &Scraper, targets: &mut Targets, config: &Config) {
        let tenants = config.operator.tenants().into_iter();
        let mut by_tenant: BTreeMap<&str, Vec<_>> = tenants.map(|tenant| (tenant, Vec::new())).collect();
        let mut selections = BTreeSet::new();
        // The oldest come first, so that a new monitor can't push another one over the limit.
        let mut entries: Vec<&mut Entry> = self.0.values_mut().collect();
        entries.sort_by(|one, other| one.created.cmp(&other.created));
        for entry in entries {
            let (Some(own), Some(all)) = (&entry.monitor.jobs, by_tenant.get_mut(entry.tenant.as_str()))
            else {
                continue;
            };
            entry.is_over_limit = all.len() + own.jobs.len() > config.operator.max_jobs_per_tenant as usize;
            if !entry.is_over_limit && !own.jobs.is_empty() {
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
        let over_limit = Findings {
            errors: vec![format!(
                "the tenant would have more than operator.max_jobs_per_tenant={max_jobs} jobs"
            )],
            warnings: Vec::new(),
        };
        for ((kind, name), entry) in &self.0 {
            let findings = if entry.is_over_limit {
                &over_limit
            } else {
                &entry.monitor.findings
            };
            report.object(*kind, name, findings, "is not scraped");
        }
    }
}
