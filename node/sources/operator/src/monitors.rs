//! All monitors, including Probes and ScrapeConfigs, and the jobs that each tenant gets from them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_config::Config;
use quorate_proto::DEFAULT_TENANT;
use quorate_scrape::Scraper;
use quorate_sorting::Order as _;

use crate::entries::{Demand, Entries, Inputs, Parsed};
use crate::monitor::{self, Jobs, Owner};
use crate::object::{Key, Kind, Object};
use crate::report::{Findings, Report};
use crate::targets::Targets;

const CONSEQUENCE: &str = "is not scraped";

#[derive(Default)]
pub(crate) struct Monitors {
    /// The objects of `operator.objects_file`.
    file: BTreeMap<Key, Object>,
    of_file: Entries<Jobs>,
    of_server: Entries<Jobs>,
    /// The monitors whose jobs exceed their tenant's limit.
    too_many: BTreeSet<Key>,
}

impl Monitors {
    pub(crate) fn new(file: BTreeMap<Key, Object>) -> Monitors {
        Monitors {
            file,
            ..Monitors::default()
        }
    }

    /// Rereads the monitors that have changed, or whose sources have changed. Returns whether any monitor was reread.
    pub(crate) fn update(&mut self, inputs: &Inputs<'_>) -> bool {
        let config = inputs.config;
        let secrets = Some(inputs.secrets);
        let rotated = self.of_file.naming(inputs.rotated);
        let mut has_changed = false;
        for (key, object) in &self.file {
            if rotated.contains(key) || !self.of_file.0.contains_key(key) {
                let read = |spec| monitor::read(key, Owner::OF_FILE, spec, config, secrets);
                self.of_file.put(key, DEFAULT_TENANT, object, read);
                has_changed = true;
            }
        }
        has_changed
            | self
                .of_server
                .update(&Kind::MONITORS, inputs, |key, tenant, spec| {
                    if self.file.contains_key(key) {
                        let why = "operator.objects_file has one of this name; rename it";
                        return Parsed::new(Jobs::default(), Findings::refusal(vec![why.into()]));
                    }
                    let is_trusted = config.operator.trusts(&key.1.namespace);
                    monitor::read(key, Owner { tenant, is_trusted }, spec, config, secrets)
                })
    }

    pub(crate) fn demands(&mut self) -> impl Iterator<Item = Demand<'_>> {
        self.of_file.demands().chain(self.of_server.demands())
    }

    /// Passes each tenant's jobs to the scraper, and makes `targets` track the objects that these jobs select.
    pub(crate) fn configure(&mut self, scraper: &Scraper, targets: &mut Targets, config: &Config) {
        let tenants = config.operator.tenants().into_iter().chain([DEFAULT_TENANT]);
        let mut by_tenant: BTreeMap<&str, Vec<_>> = tenants.map(|tenant| (tenant, Vec::new())).collect();
        let mut selections = BTreeSet::new();
        // The oldest monitors come first, so that a new monitor can't push an existing monitor over the limit.
        let mut by_age = Vec::from_iter(self.of_file.0.iter().chain(&self.of_server.0));
        by_age.order_by_key(|(_, entry)| &entry.created);
        self.too_many.clear();
        for (key, entry) in by_age {
            let (Some(own), Some(all)) = (entry.value(), by_tenant.get_mut(entry.tenant.as_str())) else {
                continue;
            };
            if all.len() + own.jobs.len() > config.operator.max_jobs_per_tenant as usize {
                self.too_many.insert(key.clone());
            } else if !own.jobs.is_empty() {
                let feed = own.selection.as_ref().map(|selection| targets.feed(selection));
                all.extend(own.jobs.iter().map(|job| (job.clone(), feed.clone())));
                selections.extend(&own.selection);
            }
        }
        targets.retain(&selections);
        for (tenant, jobs) in by_tenant {
            scraper.feed(tenant, &jobs);
        }
    }

    pub(crate) fn report(&self, report: &mut Report<'_>, config: &Config) {
        let max_jobs = config.operator.max_jobs_per_tenant;
        for (entries, is_of_server) in [(&self.of_file, false), (&self.of_server, true)] {
            for (key, entry) in &entries.0 {
                let mut findings = entry.findings();
                if self.too_many.contains(key) {
                    findings.errors.push(format!(
                        "the tenant would have more than operator.max_jobs_per_tenant={max_jobs} jobs"
                    ));
                }
                let refusal = report.object((key, &entry.tenant), &findings, CONSEQUENCE);
                if is_of_server && !entry.is_waiting() {
                    report.refusals.insert(key.clone(), refusal);
                }
            }
        }
    }
}
