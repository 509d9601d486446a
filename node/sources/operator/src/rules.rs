//! The PrometheusRules of mapped namespaces. Every node reads them, so that a new leader can copy them at once.

use std::collections::BTreeMap;

use quorate_alerting::rules::{Language, Reading, read_rule_file};
use quorate_config::Config;
use serde_json::{Value, json};

use crate::copier::{Groups, Outcome, Wanted};
use crate::object::{Kind, Name, Object, to_yaml};
use crate::report::{Findings, Report};
use crate::store::{Changes, Store};

const KIND: Kind = Kind::PrometheusRule;

#[derive(Default)]
pub(crate) struct Rules(BTreeMap<Name, Entry>);

struct Entry {
    tenant: String,
    digest: u64,
    /// `None` if it has errors.
    groups: Option<Groups>,
    findings: Findings,
}

impl Entry {
    fn read(name: &Name, object: &Object, tenant: &str, config: &Config) -> Entry {
        let mut spec = object.value()["spec"].take();
        drop_empty_durations(&mut spec);
        let manifest =
            to_yaml(&json!({"kind": KIND.to_string(), "metadata": {"name": name.name}, "spec": spec}));
        let read = |ignores_unknown_keys| {
            let reading = Reading {
                features: config.query_features(),
                ignores_unknown_keys,
                language: Some(Language::PromQl),
            };
            read_rule_file(&manifest, reading)
        };
        // Unknown keys are only warnings: a newer definition may give every object a new field.
        let file = read(false).or_else(|unknown| {
            read(true).map(|mut file| {
                file.warnings.extend(unknown);
                file
            })
        });
        let (mut groups, mut findings) = (None, Findings::default());
        // The positions are left out, because nobody has seen this text.
        match file {
            Ok(file) => {
                groups = Some(
                    file.documents
                        .into_iter()
                        .flat_map(|document| document.groups)
                        .collect(),
                );
                findings
                    .warnings
                    .extend(file.warnings.into_iter().map(|warning| warning.what));
            }
            Err(errors) => findings.errors.extend(errors.into_iter().map(|error| error.what)),
        }
        Entry {
            tenant: tenant.to_owned(),
            digest: object.digest(),
            groups,
            findings,
        }
    }
}

/// The definition allows an empty `interval` and `for`, and the operator leaves them out.
fn drop_empty_durations(spec: &mut Value) {
    fn each<'a>(parent: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
        parent
            .get_mut(key)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
    }
    let drop_empty = |parent: &mut Value, key: &str| {
        if let Some(value) = parent.get_mut(key).filter(|value| **value == "") {
            *value = Value::Null;
        }
    };
    for group in each(spec, "groups") {
        drop_empty(group, "interval");
        each(group, "rules").for_each(|rule| drop_empty(rule, "for"));
    }
}

impl Rules {
    pub(crate) fn update(&mut self, store: &Store, changes: &Changes, config: &Config) {
        for (_, name) in changes.iter().filter(|(kind, _)| *kind == KIND) {
            match store
                .get(KIND, name)
                .zip(config.operator.tenant_of(&name.namespace))
            {
                Some((object, tenant)) => self
                    .0
                    .insert(name.clone(), Entry::read(name, object, tenant, config)),
                None => self.0.remove(name),
            };
        }
    }

    pub(crate) fn wanted(&self, store: &Store, config: &Config) -> Wanted {
        let mut wanted = Wanted::default();
        for tenant in config.operator.tenants() {
            wanted.tenants.insert(tenant.to_owned(), BTreeMap::new());
        }
        for (name, entry) in &self.0 {
            let objects = wanted.tenants.entry(entry.tenant.clone()).or_default();
            objects.insert(name.clone(), entry.groups.clone());
            wanted.digests.insert(name.clone(), entry.digest);
        }
        let uncertain = store.watches(KIND).filter(|(_, watch)| !watch.is_current);
        wanted
            .uncertain
            .extend(uncertain.map(|(namespace, _)| namespace.to_owned()));
        // Without any response, even the copies of namespaces that are no longer watched stay.
        if store.watches(KIND).all(|(_, watch)| !watch.is_current) {
            wanted.uncertain.insert(String::new());
        }
        wanted
    }

    pub(crate) fn report(&self, report: &mut Report<'_>, outcome: &Outcome) {
        for (tenant, why) in &outcome.failed {
            report.failure_of_tenant(tenant, &format!("can't copy PrometheusRules: {why}"));
        }
        for (name, entry) in &self.0 {
            let refusal = outcome.refused.get(name).map(|why| Findings {
                errors: vec![why.clone()],
                warnings: Vec::new(),
            });
            let findings = refusal.as_ref().unwrap_or(&entry.findings);
            report.object(
                KIND,
                name,
                findings,
                "is refused (if an earlier version is still loaded, it stays in force)",
            );
        }
    }
}
