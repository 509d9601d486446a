//! Argo CD syncs only if an object other than a hook differs. So each value that changes a hook must also change an
//! object that isn't a hook.

use std::fs;

use serde_json::{Value, json};

use super::programs::command;
use super::release::CHART;
use crate::support::commands::succeeded;

const ALL_VALUES: &str = include_str!("all_values.yaml");
/// Further values, which are rendered separately because they conflict with `all_values.yaml`.
const MORE_VALUES: &str =
    "kubeStateMetrics: {existing: {namespace: kube-system, selector: {app: a}, port: 9090}}";
/// Alternative settings for values that depend on each other. Such values can't be reset to their defaults one at a
/// time.
const SECOND_SETTINGS: &str = "
backups: {url: 's3://other', keySecret: other}
gateway: {host: other.example.com, parentRefs: [{name: other}]}
networkPolicy: {clients: [{podSelector: {}}], nodeCidrs: [198.51.100.0/24]}
";

/// A render of the chart, divided into hooks and other objects as Argo CD divides it.
#[derive(PartialEq)]
struct Render {
    hooks: Vec<String>,
    compared: Vec<String>,
}

/// Renders the chart. Returns `None` if it refuses the values.
fn render(values: &Value) -> Option<Render> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, values.to_string()).unwrap();
    let mut helm = command("helm template quorate --namespace quorate --kube-version 1.34.0 --values");
    let text = succeeded(helm.arg(file.path()).arg(CHART))?;
    let objects = text.split("\n---").map(str::to_owned);
    let (hooks, compared) = objects.partition(|object| object.contains("helm.sh/hook:"));
    Some(Render { hooks, compared })
}

/// Returns the JSON pointer of each leaf, which is any value other than a non-empty mapping.
fn leaves(values: &Value, pointer: &str) -> Vec<String> {
    let Some(entries) = values.as_object().filter(|entries| !entries.is_empty()) else {
        return vec![pointer.to_owned()];
    };
    let below =
        |(key, value): (&String, &Value)| leaves(value, &format!("{pointer}/{}", key.replace('/', "~1")));
    entries.iter().flat_map(below).collect()
}

/// Returns the values, with the value at `pointer` replaced by `setting`.
fn with(mut values: Value, pointer: &str, setting: Value) -> Value {
    let mut slot = &mut values;
    for key in pointer.split('/').skip(1) {
        slot = &mut slot[key.replace("~1", "/")];
    }
    *slot = setting;
    values
}

#[test]
#[ignore = "needs programs from conda-forge: make test-conda"]
fn conda_a_change_of_any_value_changes_an_object_that_is_no_hook() {
    let yaml = |text: &str| serde_saphyr::from_str::<Value>(text).unwrap();
    let defaults = yaml(&fs::read_to_string(format!("{CHART}/values.yaml")).unwrap());
    let [all, more, second] = [ALL_VALUES, MORE_VALUES, SECOND_SETTINGS].map(yaml);
    // Many values have an effect only together with others, so each is tried in several releases.
    let releases = [&defaults, &all, &more].map(|values| (values, render(values).unwrap()));
    for (values, rendered) in &releases {
        assert!(
            render(values).as_ref() == Some(rendered),
            "a second render differs"
        );
    }
    let mut unnoticed = Vec::new();
    for pointer in leaves(&defaults, "") {
        let default = defaults.pointer(&pointer).unwrap();
        let mut settings = vec![default.clone()];
        settings.extend(
            [&all, &more, &second]
                .iter()
                .filter_map(|values| values.pointer(&pointer).cloned()),
        );
        settings.extend(other_than(default));
        settings.dedup();
        let mut is_noticed = false;
        for (values, before) in &releases {
            let own = values.pointer(&pointer).unwrap_or(default);
            for setting in settings.iter().filter(|setting| *setting != own) {
                let Some(after) = render(&with((*values).clone(), &pointer, setting.clone())) else {
                    continue;
                };
                let differs = after.compared != before.compared;
                assert!(
                    differs || after.hooks == before.hooks,
                    "{pointer}={setting} changes only a hook"
                );
                is_noticed |= differs;
            }
            if is_noticed {
                break;
            }
        }
        if !is_noticed {
            unnoticed.push(pointer);
        }
    }
    // `enabled` is the only value for which no setting changes an object. It is meant for a parent chart, and this
    // chart refuses to render if `enabled` is false.
    assert_eq!(unnoticed, ["/enabled"]);
}

/// Returns a different setting of the same type, or `None` if there is no simple way to make one.
fn other_than(setting: &Value) -> Option<Value> {
    match setting {
        Value::Bool(is_on) => Some(json!(!is_on)),
        Value::Number(number) => Some(json!(number.as_u64()? + 1)),
        Value::String(text) if text == "auto" => Some(json!(false)),
        Value::String(text) if !text.is_empty() => Some(json!(format!("1{text}"))),
        _ => None,
    }
}
