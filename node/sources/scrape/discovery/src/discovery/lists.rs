//! Static, file and HTTP discovery, which all read lists of target groups.

use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use glob::Pattern;
use quorate_outgoing::MaskedUrl;
use quorate_series::{Labels, LabelsBuilder};
use quorate_yaml::Fields;
use serde::de::{Deserialize, Deserializer, Error as _, MapAccess, Visitor};
use xxhash_rust::xxh3::xxh3_64;

use super::address::{ADDRESS, check_address};
use super::discoverer::{Discoverer, TIMEOUT};
use super::json::JsonError;
use crate::http_client::{HttpClient, HttpError, blocking};
use crate::keys::{FileError, Keys as _, Reading, read_file_within};

/// The maximum time between two reads of the files, whatever `refresh_interval` says. People expect a change of a file
/// to take effect at once.
const FILE_INTERVAL: Duration = Duration::from_secs(5);

/// The description of the expected content of a file or a response, for error messages.
const GROUPS: &str =
    "a list of groups that have only `targets`, a list of texts, and `labels`, a mapping to texts";

/// Why a list of target groups can't be fetched or parsed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ListError {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Json(JsonError),
    #[error("line {line}, column {column}: expected {GROUPS}")]
    Shape { line: usize, column: usize },
    #[error("line {}: {}", .0.line, .0.message)]
    Yaml(quorate_yaml::SyntaxError),
}

/// A [`ListError`] with the file or folder that it is about.
#[derive(Debug, thiserror::Error)]
#[error("{}: {source}", path.display())]
struct FilesError {
    path: PathBuf,
    source: ListError,
}

/// Targets with the same labels.
#[derive(Default)]
struct Group {
    targets: Option<Vec<String>>,
    labels: Option<BTreeMap<String, Option<String>>>,
}

impl<'de> Deserialize<'de> for Group {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Group, D::Error> {
        deserializer.deserialize_map(Group::default())
    }
}

/// Keys are case-insensitive, as in Go. Programs in Go and PowerShell write `Targets`.
impl<'de> Visitor<'de> for Group {
    type Value = Group;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(GROUPS)
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Group, A::Error> {
        while let Some(key) = entries.next_key::<String>()? {
            match key.to_ascii_lowercase().as_str() {
                "targets" if self.targets.is_none() => self.targets = entries.next_value()?,
                "labels" if self.labels.is_none() => self.labels = entries.next_value()?,
                _ => return Err(A::Error::custom(GROUPS)),
            }
        }
        Ok(self)
    }
}

fn from_json(bytes: &[u8]) -> Result<Option<Vec<Group>>, ListError> {
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    serde_json::from_slice(bytes).map_err(|error| match JsonError::from(error) {
        JsonError::Shape { line, column } => ListError::Shape { line, column },
        syntax @ JsonError::Syntax { .. } => ListError::Json(syntax),
    })
}

/// Returns the targets of the groups. `origin` is an additional label for each target.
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
        if is_final && let Err(error) = check_address(address) {
            fields.diagnostics().at(node, error.to_string());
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
            fields.error("expected a `url` with http:// or https://");
        }
        Http {
            url: MaskedUrl::new(url),
            client: HttpClient::read(fields, reading),
            every: fields.refresh_interval(60),
        }
    }

    pub(super) async fn find(&self, discoverer: &Discoverer) -> Result<Vec<Labels>, ListError> {
        let seconds = self.every.as_secs_f64().to_string();
        let headers = [
            ("x-prometheus-refresh-interval-seconds", &*seconds),
            ("accept", "application/json"),
        ];
        let response = self
            .client
            .get(
                self.url.reveal(),
                &headers,
                TIMEOUT,
                discoverer.options.max_body_bytes,
            )
            .await?;
        let groups = blocking(move || from_json(&response.body)).await?;
        Ok(targets_of(
            &groups.unwrap_or_default(),
            Some(("__meta_url", &self.url.to_string())),
        ))
    }
}

/// `file_sd_configs`.
#[derive(Clone)]
pub(super) struct Files {
    /// Folders, each with a pattern for the file names in it.
    patterns: Vec<(PathBuf, Pattern)>,
    every: Duration,
}

/// For each file, the hash and the targets of its last valid content.
type Contents = BTreeMap<PathBuf, (u64, Vec<Labels>)>;

impl Files {
    pub(super) fn read(fields: &mut Fields<'_>, reading: &Reading) -> Files {
        let names = fields.texts("files");
        let mut patterns = Vec::new();
        if names.is_empty() {
            fields.error("expected `files`");
        }
        for (node, name) in names {
            let Some(path) = reading.file(node, name, fields.diagnostics()) else {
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
                _ => fields.diagnostics().at(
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

    pub(super) async fn follow(&self, discoverer: &Discoverer) {
        let mut contents = Contents::new();
        loop {
            let files = self.clone();
            let max_bytes = discoverer.options.max_body_bytes;
            let problem;
            (problem, contents) =
                blocking(move || (files.refresh(&mut contents, max_bytes).err(), contents)).await;
            let targets = contents
                .values()
                .flat_map(|(_, targets)| targets)
                .cloned()
                .collect();
            discoverer.publish_and_wait(targets, problem, self.every).await;
        }
    }

    /// Reads the files again. If a file exists but can't be read, it keeps its last targets, and the other files are
    /// still read. Returns the last error.
    fn refresh(&self, contents: &mut Contents, max_bytes: usize) -> Result<(), FilesError> {
        let mut old = std::mem::take(contents);
        let mut outcome = Ok(());
        for (folder, pattern) in &self.patterns {
            let entries =
                std::fs::read_dir(folder).and_then(|entries| entries.collect::<Result<Vec<_>, _>>());
            let entries = entries.unwrap_or_else(|error| {
                if error.kind() != ErrorKind::NotFound {
                    contents.extend(old.extract_if(.., |path, _| path.parent() == Some(folder)));
                }
                outcome = Err(FilesError {
                    path: folder.clone(),
                    source: FileError::Io(error).into(),
                });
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
                if let Err(source) = read_file(&path, content, max_bytes) {
                    outcome = Err(FilesError { path, source });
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

fn read_file(path: &Path, content: &mut (u64, Vec<Labels>), max_bytes: usize) -> Result<(), ListError> {
    let text = read_file_within(path, max_bytes, "scrape.max_body_bytes=")?;
    let hash = xxh3_64(text.as_bytes());
    if hash == content.0 {
        return Ok(());
    }
    let groups = if ends_in(path, "json") {
        from_json(text.as_bytes())?
    } else {
        quorate_yaml::deserialize(&text, GROUPS).map_err(ListError::Yaml)?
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

#[cfg(test)]
mod tests {
    use super::*;

    fn read(name: &str, bytes: &[u8]) -> Result<Vec<String>, ListError> {
        let folder = tempfile::tempdir().unwrap();
        let mut content = Default::default();
        let path = folder.path().join(name);
        std::fs::write(&path, bytes).unwrap();
        read_file(&path, &mut content, 1_000)?;
        let shown = |target: &Labels| {
            format!(
                "{} {}",
                target.get(ADDRESS).unwrap(),
                target.get("Floor").unwrap()
            )
        };
        Ok(content.1.iter().map(shown).collect())
    }

    #[test]
    fn lists_are_read_as_go_and_windows_write_them() {
        let text = "\u{feff}[{\"Targets\": [\"a:1\"],\r\n\t\"LABELS\": {\"Floor\": \"é\"}}]";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for name in ["a.json", "a.yml"] {
            for bytes in [text.as_bytes(), &utf16] {
                assert_eq!(read(name, bytes).unwrap(), ["a:1 é"]);
            }
        }
        assert_eq!(
            read("a.yml", b"- {targets: [a], labels: {Floor: 1.10}}").unwrap(),
            ["a 1.10"]
        );
    }

    #[test]
    fn a_refusal_names_its_cause() {
        for (name, bytes, words) in [
            ("a.json", &br#"[{"target": []}]"#[..], "only `targets`"),
            ("a.json", br#"[{"targets": [], "Targets": []}]"#, "only `targets`"),
            ("a.json", br#"[{"labels": {"port": 80}}]"#, "a mapping to texts"),
            ("a.yml", b"targets: [a]", "a list of groups"),
            (
                "a.yml",
                b"- targets:\n\t- a",
                "line 2: YAML can't be indented with tabs",
            ),
            ("a.yml", b"# \xfc", "save the text as UTF-8"),
            ("a.yml", &[b' '; 1_001], "scrape.max_body_bytes=1000"),
        ] {
            let error = read(name, bytes).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
