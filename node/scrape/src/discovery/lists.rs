//! Lists of targets that somebody has written down: in the configuration, in files, or behind a URL.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use glob::Pattern;
use quorate_outgoing::MaskedUrl;
use quorate_series::{Labels, LabelsBuilder};
use quorate_yaml::Fields;
use serde::Deserialize;
use xxhash_rust::xxh3::xxh3_64;

use super::{ADDRESS, Seeker, check_address, unexpected_json};
use crate::http_client::{HttpClient, blocking};
use crate::keys::{Keys as _, Reading};

/// Files are read at least this often, since people expect a change to count at once.
const FILE_INTERVAL: Duration = Duration::from_secs(5);

/// Targets with the same labels.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Group {
    targets: Option<Vec<String>>,
    labels: Option<BTreeMap<String, Option<String>>>,
}

/// `origin` is one more label.
fn targets_of(groups: &[Group], origin: Option<(&str, &str)>) -> Vec<Labels> {
    let mut targets = Vec::new();
    for group in groups {
        let mut labels = LabelsBuilder::new();
        let own = group
            .labels
            .iter()
            .flatten()
            .map(|(name, value)| (&**name, value.as_deref().unwrap_or_default()));
        for (name, value) in own.chain(origin) {
            labels.set(name, value);
        }
        targets.extend(
            group
                .targets
                .iter()
                .flatten()
                .map(|address| labels.set(ADDRESS, address).build()),
        );
    }
    targets
}

pub(super) fn read_static(fields: &mut Fields<'_>, is_final: bool) -> Vec<Labels> {
    let mut targets = Vec::new();
    for (node, address) in fields.texts("targets") {
        if is_final && let Err(what) = check_address(address) {
            fields.mistakes().at(node, what);
        }
        targets.push(address.to_owned());
    }
    let labels = fields
        .map("labels")
        .into_iter()
        .map(|(name, value)| (name, Some(value)));
    targets_of(
        &[Group {
            targets: Some(targets),
            labels: Some(labels.collect()),
        }],
        None,
    )
}

/// `http_sd_configs`.
pub(super) struct Http {
    url: MaskedUrl,
    client: HttpClient,
    pub every: Duration,
}

impl Http {
    pub(super) fn read(fields: &mut Fields<'_>, reading: &Reading) -> Http {
        let url = fields.text("url");
        if !url
            .parse::<http::Uri>()
            .is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")))
        {
            fields.mistake("expected a `url` with http:// or https://");
        }
        Http {
            url: MaskedUrl::new(url),
            client: HttpClient::read(fields, reading),
            every: fields.refresh_interval(60),
        }
    }

    pub(super) async fn find(&self, seeker: &Seeker) -> Result<Vec<Labels>, String> {
        let seconds = self.every.as_secs_f64().to_string();
        let headers = [("x-prometheus-refresh-interval-seconds", &*seconds)];
        let groups: Option<Vec<Group>> = seeker.json(&self.client, self.url.reveal(), &headers).await?;
        Ok(targets_of(
            &groups.unwrap_or_default(),
            Some(("__meta_url", &self.url.to_string())),
        ))
    }
}

/// `file_sd_configs`.
#[derive(Clone)]
pub(super) struct Files {
    /// Folders, and names in them.
    patterns: Vec<(PathBuf, Pattern)>,
    every: Duration,
}

/// Of each file, the hash and the targets of the last content that could be read.
type Contents = BTreeMap<PathBuf, (u64, Vec<Labels>)>;

impl Files {
    pub(super) fn read(fields: &mut Fields<'_>, reading: &Reading) -> Files {
        let (names, mut patterns) = (fields.texts("files"), Vec::new());
        if names.is_empty() {
            fields.mistake("expected `files`");
        }
        for (node, name) in names {
            let Some(path) = reading.file(node, name, fields.mistakes()) else {
                continue;
            };
            let folder = path
                .parent()
                .filter(|folder| !folder.to_string_lossy().contains('*'));
            let pattern = path
                .file_name()
                .and_then(|name| Pattern::new(name.to_str()?).ok());
            match folder.zip(pattern) {
                Some((folder, pattern)) if ["json", "yml", "yaml"].iter().any(|end| ends_in(&path, end)) => {
                    patterns.push((folder.to_owned(), pattern))
                }
                _ => fields.mistakes().at(
                    node,
                    "expected a path that ends in .json, .yml or .yaml, with * only in its last part",
                ),
            }
        }
        Files {
            patterns,
            every: fields.refresh_interval(300).min(FILE_INTERVAL),
        }
    }

    pub(super) async fn follow(&self, seeker: &Seeker) {
        let mut contents = Contents::new();
        loop {
            let (files, max_bytes) = (self.clone(), seeker.options.max_body_bytes);
            let problem;
            (problem, contents) =
                blocking(move || (files.refresh(&mut contents, max_bytes).err(), contents)).await;
            let targets = contents
                .values()
                .flat_map(|(_, targets)| targets)
                .cloned()
                .collect();
            seeker.tell_and_pause(targets, problem, self.every).await;
        }
    }

    /// A file that can't be read keeps its targets, and doesn't keep others from being read.
    fn refresh(&self, contents: &mut Contents, max_bytes: usize) -> Result<(), String> {
        let (mut old, mut outcome) = (std::mem::take(contents), Ok(()));
        for (folder, pattern) in &self.patterns {
            let entries =
                std::fs::read_dir(folder).and_then(|entries| entries.collect::<Result<Vec<_>, _>>());
            let entries = entries.unwrap_or_else(|error| {
                if error.kind() != ErrorKind::NotFound {
                    contents.extend(old.extract_if(.., |path, _| path.parent() == Some(folder)));
                }
                outcome = Err(format!("{}: {error}", folder.display()));
                Vec::new()
            });
            for entry in entries
                .iter()
                .filter(|entry| pattern.matches(&entry.file_name().to_string_lossy()))
            {
                let path = entry.path();
                let content = contents
                    .entry(path.clone())
                    .or_insert_with(|| old.remove(&path).unwrap_or_default());
                if let Err(why) = read_file(&path, content, max_bytes) {
                    outcome = Err(format!("{}: {why}", path.display()));
                }
            }
        }
        outcome
    }
}

fn ends_in(path: &Path, extension: &str) -> bool {
    path.extension()
        .is_some_and(|own| own.eq_ignore_ascii_case(extension))
}

fn read_file(path: &Path, content: &mut (u64, Vec<Labels>), max_bytes: usize) -> Result<(), String> {
    let about = path.metadata().map_err(|error| error.to_string())?;
    if !about.is_file() || about.len() > max_bytes as u64 {
        return Err(format!(
            "expected a file of at most scrape.max_body_bytes={max_bytes}"
        ));
    }
    let text = std::fs::read_to_string(path).map_err(|error| error.to_string())?;
    let (hash, text) = (xxh3_64(text.as_bytes()), text.trim_start_matches('\u{feff}'));
    if hash == content.0 {
        return Ok(());
    }
    let groups: Option<Vec<Group>> = match ends_in(path, "json") {
        true => serde_json::from_str(text).map_err(|error| unexpected_json(&error))?,
        false => quorate_yaml::deserialize(text, "a list of `targets` and `labels` in YAML")
            .map_err(|error| format!("line {}: {}", error.line, error.message))?,
    };
    *content = (
        hash,
        targets_of(
            &groups.unwrap_or_default(),
            Some(("__meta_filepath", &path.to_string_lossy())),
        ),
    );
    Ok(())
}
