//! Parsers for the values that occur throughout a Prometheus configuration.

use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use quorate_config::text_input::read_text;
use quorate_yaml::{Diagnostics, Fields, MAX_FILE_BYTES, Node, Value};

/// Why the value of a key can't be parsed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ValueError {
    #[error("expected {expected}, found {found:?}")]
    Malformed { expected: &'static str, found: String },
    #[error("expected one of {}, found {found:?}", names.join(", "))]
    UnknownName { names: Vec<&'static str>, found: String },
}

impl ValueError {
    pub(crate) fn expected(expected: &'static str, found: &str) -> ValueError {
        ValueError::Malformed {
            expected,
            found: found.to_owned(),
        }
    }
}

/// The error for a path that nodes may not read. Its message is worded to follow the path or the key that names it.
#[derive(Debug, thiserror::Error)]
#[error(
    "is outside of the folders that nodes read for scraping, {allowed:?}; move it, or add its folder to `scrape.folders` on every node"
)]
pub(crate) struct ForbiddenPath {
    allowed: Vec<PathBuf>,
}

/// Why a file that the configuration names can't be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FileError {
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The file is too large, or not a regular file.
    #[error("expected a file of at most {limit}{max_bytes} bytes")]
    Unsuitable { limit: &'static str, max_bytes: usize },
}

/// How a configuration is read.
#[derive(Debug, Clone, Default)]
pub struct Reading {
    /// The base folder of relative paths.
    pub folder: PathBuf,
    /// The folders that files have to be in. With `None`, they may be anywhere.
    pub allowed: Option<Vec<PathBuf>>,
    /// Whether logins and certificates are checked now. If not, their errors are shown at the targets that need them.
    pub checks_logins: bool,
    /// Looks up the variables that external labels may name. With `None`, they may name none.
    pub environment: Option<fn(&str) -> Option<String>>,
}

impl Reading {
    /// Resolves a path that the configuration names at `node`, and reports it if it is forbidden.
    pub(crate) fn file(&self, node: &Node, name: &str, diagnostics: &Diagnostics) -> Option<PathBuf> {
        self.locate(name)
            .map_err(|why| diagnostics.at(node, format!("{name} {why}")))
            .ok()
    }

    /// Resolves a path. If folders are restricted, fails for a path that is outside of them or contains `..`. Symbolic
    /// links are not resolved, because only somebody who controls the machine can create one.
    pub(crate) fn locate(&self, name: &str) -> Result<PathBuf, ForbiddenPath> {
        let path = self.folder.join(name);
        let Some(allowed) = &self.allowed else {
            return Ok(path);
        };
        let climbs = Path::new(name)
            .components()
            .any(|part| part == Component::ParentDir);
        if !climbs && allowed.iter().any(|folder| path.starts_with(folder)) {
            return Ok(path);
        }
        Err(ForbiddenPath {
            allowed: allowed.clone(),
        })
    }
}

/// Reads the text of a small file that a key names. This blocks on the disk.
pub(crate) fn read_file(path: &Path) -> Result<String, FileError> {
    read_file_within(path, MAX_FILE_BYTES, "")
}

/// Reads the text of a file, which may be in UTF-8 or UTF-16. `limit` names the setting that `max_bytes` comes from, as
/// in `scrape.max_body_bytes=`, or is empty. The error for a file that is too large shows `limit` followed by the
/// number.
pub(crate) fn read_file_within(
    path: &Path,
    max_bytes: usize,
    limit: &'static str,
) -> Result<String, FileError> {
    // Check the type of the file first, because opening a pipe would block for ever.
    let about = path.metadata()?;
    if !about.is_file() || about.len() > max_bytes as u64 {
        return Err(FileError::Unsuitable { limit, max_bytes });
    }
    Ok(read_text(std::fs::File::open(path)?, max_bytes as u64)?)
}

/// Parses a boolean, also in the spellings of YAML 1.1, which Prometheus accepts.
pub(crate) fn parse_flag(text: &str) -> Result<bool, ValueError> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "y" => Ok(true),
        "false" | "no" | "off" | "n" => Ok(false),
        _ => Err(ValueError::expected("true or false", text)),
    }
}

fn is_off(text: &str) -> bool {
    text.is_empty() || text.parse() == Ok(0.0) || parse_flag(text) == Ok(false)
}

/// Parses a number. Returns `None` if the text is empty, 0 or false, all of which turn a setting off.
pub(crate) fn parse_unless_off<T: std::str::FromStr>(
    text: &str,
    expected: &'static str,
) -> Result<Option<T>, ValueError> {
    let number = (!is_off(text)).then(|| text.replace('_', "").parse::<T>());
    number
        .transpose()
        .map_err(|_| ValueError::expected(expected, text))
}

/// Parses a size such as `10MB`. As in Prometheus, KB is 1,024 bytes too.
pub(crate) fn parse_bytes(text: &str) -> Result<usize, ValueError> {
    let wrong = || ValueError::expected("a size like 10MB", text);
    if text == "0" {
        return Ok(0);
    }
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).ok_or_else(wrong)?);
    let unit = unit.replace("iB", "B");
    let power = ["B", "KB", "MB", "GB", "TB"]
        .iter()
        .position(|known| *known == unit)
        .ok_or_else(wrong)?;
    let number = number
        .parse::<f64>()
        .ok()
        .filter(|number| *number >= 0.0)
        .ok_or_else(wrong)?;
    Ok((number * 1024_f64.powi(power as i32)) as usize)
}

/// Returns the entry of a table whose name is `text`, ignoring case.
pub(crate) fn named<T: Copy>(
    table: &[(&'static str, T)],
    text: &str,
) -> Result<(&'static str, T), ValueError> {
    let found = table.iter().find(|(name, _)| name.eq_ignore_ascii_case(text));
    found.copied().ok_or_else(|| ValueError::UnknownName {
        names: table.iter().map(|(name, _)| *name).collect(),
        found: text.to_owned(),
    })
}

/// Further methods of `Fields`, which read the kinds of values that Prometheus uses.
pub(crate) trait Keys {
    fn switch(&mut self, name: &str) -> Option<bool>;
    /// Reads a duration in milliseconds. 0 counts as absent.
    fn duration_ms(&mut self, name: &str) -> Option<i64>;
    fn refresh_interval(&mut self, default_seconds: u64) -> Duration;
    fn one_of(&mut self, name: &str, words: &[&'static str]) -> Option<&'static str>;
    /// Reports an error for a key of Prometheus that Quorate doesn't support, unless the key is absent, empty, 0 or
    /// false.
    fn unsupported(&mut self, name: &str, advice: &str);
}

impl Keys for Fields<'_> {
    fn switch(&mut self, name: &str) -> Option<bool> {
        self.read(name, parse_flag)
    }

    fn duration_ms(&mut self, name: &str) -> Option<i64> {
        self.read(name, quorate_promql::parse_duration)
            .filter(|ms| *ms > 0)
    }

    fn refresh_interval(&mut self, default_seconds: u64) -> Duration {
        self.duration_ms("refresh_interval")
            .map_or(Duration::from_secs(default_seconds), duration)
    }

    fn one_of(&mut self, name: &str, words: &[&'static str]) -> Option<&'static str> {
        let table: Vec<_> = words.iter().map(|word| (*word, ())).collect();
        self.read(name, |text| named(&table, text)).map(|(word, ())| word)
    }

    fn unsupported(&mut self, name: &str, advice: &str) {
        if let Some((node, text)) = self.scalar(name)
            && !is_off(text)
        {
            self.diagnostics()
                .at(node, format!("`{name}` is not supported; {advice}"));
        }
    }
}

/// Converts milliseconds to a `Duration`. A negative number becomes zero.
#[inline]
pub fn duration(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

/// Changes every scalar of a document. `change` also gets the keys that lead to the scalar.
pub(crate) fn rewrite(
    node: &mut Node,
    keys: &mut Vec<String>,
    change: &mut dyn FnMut(&[String], &Node, &str) -> String,
) {
    if let Some(text) = node.text() {
        node.value = Value::Scalar(change(keys, node, text));
    }
    match &mut node.value {
        Value::Sequence(items) => items.iter_mut().for_each(|item| rewrite(item, keys, change)),
        Value::Mapping(entries) => {
            for (key, value) in entries {
                keys.push(key.name.clone());
                rewrite(value, keys, change);
                keys.pop();
            }
        }
        Value::Null | Value::Scalar(_) => {}
    }
}

/// Returns a part of a document as normalised YAML, without comments and anchors. Two parts with equal texts are
/// equivalent.
pub(crate) fn plain_text(node: &Node) -> String {
    let mut node = node.clone();
    // Scalars keep their written form, so that 1.10 doesn't become 1.1.
    rewrite(&mut node, &mut Vec::new(), &mut |_, _, text| text.to_owned());
    quorate_yaml::write(&node, &|_| None)
}
