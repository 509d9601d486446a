//! Kinds of values that keys have all over Prometheus's file.

use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use quorate_config::text_input::read_text;
use quorate_yaml::{Diagnostics, Fields, MAX_FILE_BYTES, Node, Value};

/// How a configuration is read.
#[derive(Debug, Clone, Default)]
pub struct Reading {
    /// Where relative paths begin.
    pub folder: PathBuf,
    /// The folders that files have to be in. `None`: anywhere.
    pub allowed: Option<Vec<PathBuf>>,
    /// Whether logins and certificates are checked now. Else their errors show at the targets that need them.
    pub checks_logins: bool,
    /// The variables that external labels may name. `None`: they may name none.
    pub environment: Option<fn(&str) -> Option<String>>,
}

impl Reading {
    /// Where a file is that the configuration names at `node`.
    pub(crate) fn file(&self, node: &Node, name: &str, diagnostics: &Diagnostics) -> Option<PathBuf> {
        self.locate(name)
            .map_err(|why| diagnostics.at(node, format!("{name} {why}")))
            .ok()
    }

    /// Where a file is, or the end of a sentence on why it may not be read. Links count as what they are called: only
    /// who controls the machine can make one.
    pub(crate) fn locate(&self, name: &str) -> Result<PathBuf, String> {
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
        Err(format!(
            "is outside of the folders that nodes read for scraping, {allowed:?}; move it, or add its folder to `scrape.folders` on every node"
        ))
    }
}

/// The text of a small file that a key names. It waits for the disk.
pub(crate) fn read_file(path: &Path) -> Result<String, String> {
    read_file_within(path, MAX_FILE_BYTES, "")
}

/// The text of a file, in any form that people's programs save it in. `limit` stands before `max_bytes` in the error.
pub(crate) fn read_file_within(path: &Path, max_bytes: usize, limit: &str) -> Result<String, String> {
    // To open a pipe would wait for ever.
    let about = path.metadata().map_err(|error| error.to_string())?;
    if !about.is_file() || about.len() > max_bytes as u64 {
        return Err(format!("expected a file of at most {limit}{max_bytes} bytes"));
    }
    std::fs::File::open(path)
        .and_then(|file| read_text(file, max_bytes as u64))
        .map_err(|error| error.to_string())
}

/// Also as YAML 1.1 spells it, which Prometheus reads.
pub(crate) fn parse_flag(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "y" => Ok(true),
        "false" | "no" | "off" | "n" => Ok(false),
        _ => Err(format!("expected true or false, found {text:?}")),
    }
}

fn is_off(text: &str) -> bool {
    text.is_empty() || text.parse() == Ok(0.0) || parse_flag(text) == Ok(false)
}

/// `None` if the text turns its key off.
pub(crate) fn parse_unless_off<T: std::str::FromStr>(
    text: &str,
    expected: &str,
) -> Result<Option<T>, String> {
    let number = (!is_off(text)).then(|| text.replace('_', "").parse::<T>());
    number
        .transpose()
        .map_err(|_| format!("expected {expected}, found {text:?}"))
}

/// Like `10MB`. As in Prometheus, KB is 1,024 bytes too.
pub(crate) fn parse_bytes(text: &str) -> Result<usize, String> {
    let wrong = || format!("expected a size like 10MB, found {text:?}");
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

/// The entry of a table that has this name.
pub(crate) fn named<T: Copy>(table: &[(&'static str, T)], text: &str) -> Result<(&'static str, T), String> {
    let found = table.iter().find(|(name, _)| name.eq_ignore_ascii_case(text));
    found.copied().ok_or_else(|| {
        let names: Vec<&str> = table.iter().map(|(name, _)| *name).collect();
        format!("expected one of {}, found {text:?}", names.join(", "))
    })
}

/// More ways to read a key.
pub(crate) trait Keys {
    fn switch(&mut self, name: &str) -> Option<bool>;
    /// 0 counts as absent.
    fn duration_ms(&mut self, name: &str) -> Option<i64>;
    fn refresh_interval(&mut self, default_seconds: u64) -> Duration;
    fn one_of(&mut self, name: &str, words: &[&'static str]) -> Option<&'static str>;
    /// A key of Prometheus that is an error here unless it is off.
    fn unsupported(&mut self, name: &str, advice: &str);
}

impl Keys for Fields<'_> {
    fn switch(&mut self, name: &str) -> Option<bool> {
        self.read(name, parse_flag)
    }

    fn duration_ms(&mut self, name: &str) -> Option<i64> {
        self.read(name, quorate_query::parse_duration)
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

/// None if it is negative.
pub(crate) fn duration(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

/// Changes every single value of a document. `change` gets the keys that lead to it too.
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

/// A part of a document without comments and anchors. Equal texts mean the same.
pub(crate) fn plain_text(node: &Node) -> String {
    let mut node = node.clone();
    // As they were written: 1.10 is no 1.1.
    rewrite(&mut node, &mut Vec::new(), &mut |_, _, text| text.to_owned());
    quorate_yaml::write(&node, &|_| None)
}
