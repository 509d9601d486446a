//! The monitors of `operator.objects_file`, which need no CustomResourceDefinition.

use std::collections::BTreeMap;
use std::path::PathBuf;

use quorate_config::Config;
use serde_json::Value;

use crate::monitor::{self, Owner};
use crate::object::{Key, Kind, Object};
use crate::spec::UNKNOWN;

/// Why `operator.objects_file` can't be used.
#[derive(Debug, thiserror::Error)]
#[error("operator.objects_file {}: {what}", path.display())]
pub struct ObjectsFileError {
    path: PathBuf,
    what: String,
}

/// Fails unless every object of the file is valid. The Secrets that the objects name are not read.
pub fn check_objects_file(config: &Config) -> Result<(), ObjectsFileError> {
    read(config).map(drop)
}

pub(crate) fn read(config: &Config) -> Result<BTreeMap<Key, Object>, ObjectsFileError> {
    let Some(path) = &config.operator.objects_file else {
        return Ok(BTreeMap::new());
    };
    let text = quorate_config::read_file(path).map_err(|error| error.to_string());
    let objects = text.and_then(|text| parse(&text, config));
    objects.map_err(|what| ObjectsFileError {
        path: path.clone(),
        what,
    })
}

fn parse(text: &str, config: &Config) -> Result<BTreeMap<Key, Object>, String> {
    let documents = quorate_yaml::deserialize_all::<Value>(text, "an object of Kubernetes");
    let mut objects = BTreeMap::new();
    for (line, document) in documents.map_err(|error| format!("line {}: {}", error.line, error.message))? {
        if document.is_null() {
            continue;
        }
        let kind = Kind::MONITORS
            .into_iter()
            .find(|kind| document["kind"] == kind.to_string());
        let kind = kind.ok_or_else(|| {
            format!("line {line}: expected the `kind` ServiceMonitor, PodMonitor, Probe or ScrapeConfig")
        })?;
        let (name, object) = Object::new(kind, document);
        if name.namespace.is_empty() || name.name.is_empty() {
            return Err(format!(
                "line {line}: expected metadata.name and metadata.namespace"
            ));
        }
        let location = format!("line {line}: {kind} {name}");
        let key = (kind, name);
        let findings =
            monitor::read(&key, Owner::OF_FILE, object.value()["spec"].take(), config, None).findings;
        // No CRD has validated this file, so an unknown field is a mistake, and counts as an error.
        let unknown = findings
            .warnings
            .into_iter()
            .filter(|what| what.ends_with(UNKNOWN));
        if let Some(what) = findings.errors.into_iter().chain(unknown).next() {
            return Err(format!("{location}: {what}"));
        }
        if objects.insert(key, object).is_some() {
            return Err(format!("{location} is in the file twice"));
        }
    }
    Ok(objects)
}
