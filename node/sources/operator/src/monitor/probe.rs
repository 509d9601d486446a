//! The job of a Probe. It asks a prober, such as the blackbox exporter, about each target.

use serde_json::{Value, json};

use super::relabelings::{copy, meta};
use super::{Context, Draft, selectors};
use crate::selection::Selection;
use crate::spec::{Fields, Keys};

const OF_PROBE: [(&str, &str); 2] = [
    ("interval", "scrape_interval"),
    ("scrapeTimeout", "scrape_timeout"),
];
const OF_PROBER: [(&str, &str); 2] = [("path", "metrics_path"), ("scheme", "scheme")];

pub(super) fn read(spec: &mut Fields<'_>, context: &mut Context<'_>) -> (Option<Selection>, Vec<Draft>) {
    let mut draft = Draft::new(format!("probe/{}", context.name), spec, &OF_PROBE, context);
    draft.job.insert("params".into(), parameters(spec).into());
    let address = prober(spec, &mut draft.job, context);
    let job = spec.text("jobName");
    let job = job.map(|job| json!({"target_label": "job", "replacement": job}));
    let rules = |of_target: Vec<Value>| {
        let to_prober = [
            json!({"source_labels": ["__param_target"], "target_label": "instance"}),
            json!({"target_label": "__address__", "replacement": address}),
        ];
        Vec::from_iter(job.into_iter().chain(of_target).chain(to_prober))
    };
    let mut listed = None;
    let mut ingress = None;
    let mut selection = None;
    if let Some(mut targets) = spec.section("targets") {
        listed = targets.section("staticConfig");
        ingress = targets.section("ingress");
        targets.finish();
    }
    if let Some(mut listed) = listed {
        if ingress.is_some() {
            spec.warn("targets.ingress", "it has no effect beside `staticConfig`");
        }
        let mut labels = listed.take("labels").unwrap_or_else(|| json!({}));
        if let Some(labels) = labels.as_object_mut() {
            let namespace = labels.entry("namespace");
            namespace.or_insert_with(|| context.name.namespace.as_str().into());
        }
        let group = json!({"targets": listed.texts("static"), "labels": labels});
        draft.job.insert("static_configs".into(), json!([group]));
        let target = json!({"source_labels": ["__address__"], "target_label": "__param_target"});
        draft.relabel(rules(vec![target]), &mut listed, "relabelingConfigs");
        listed.finish();
    } else if let Some(mut ingress) = ingress {
        selection = Some(selectors::of_ingresses(&mut ingress, context));
        draft.relabel(rules(of_ingress()), &mut ingress, "relabelingConfigs");
        ingress.finish();
    } else {
        spec.error("targets", "expected `staticConfig` or `ingress`");
    }
    (selection, vec![draft])
}

fn of_ingress() -> Vec<Value> {
    let url = json!({
        "source_labels": [meta("ingress_scheme"), "__address__", meta("ingress_path")],
        "regex": "(.+);(.+);(.+)",
        "target_label": "__param_target",
        "replacement": "${1}://${2}${3}",
    });
    let host = json!({"source_labels": ["__address__"], "target_label": "__tmp_ingress_address"});
    vec![
        url,
        copy("namespace", "namespace"),
        copy("ingress_name", "ingress"),
        host,
    ]
}

fn parameters(spec: &mut Fields<'_>) -> Keys {
    let mut all = Keys::new();
    for mut parameter in spec.sections("params") {
        all.insert(
            parameter.text("name").unwrap_or_default(),
            parameter.texts("values").into(),
        );
        parameter.finish();
    }
    all.extend(
        spec.text("module")
            .map(|module| ("module".to_owned(), json!([module]))),
    );
    all
}

/// Adds the prober's keys to the job, and returns its address.
fn prober(spec: &mut Fields<'_>, job: &mut Keys, context: &mut Context<'_>) -> String {
    job.insert("metrics_path".into(), "/probe".into());
    let mut address = String::new();
    if let Some(mut prober) = spec.section("prober") {
        address = prober.text("url").unwrap_or_default();
        prober.rename(&OF_PROBER, job);
        context.references.connection(&mut prober, job);
        prober.finish();
    }
    let is_allowed = |found: char| found.is_alphanumeric() || "-._:[]".contains(found);
    if address.is_empty() || !address.chars().all(is_allowed) {
        let what = format!("expected HOST or HOST:PORT without a scheme or a path, found {address:?}");
        spec.error("prober.url", &what);
    }
    address
}
