//! What the agent reads, from flags and from its YAML file (`docs/reference/agent-logs.md`).

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use glob::{MatchOptions, Pattern};
use jiff::tz::TimeZone;
use quorate_series::go_duration;
use quorate_series::regex::Search;
use quorate_yaml::{Diagnostic, Diagnostics, Fields, Node};

/// Glob options under which `*` doesn't match `/`, as in a shell.
pub(super) const AS_A_SHELL: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: false,
};
/// The limit on configured labels. A node accepts 64 labels, and both the agent and the node add some of their own.
const MAX_LABELS: usize = 50;

/// The files and the journal that an agent reads.
#[derive(Debug, Default)]
pub struct LogsConfig {
    pub(super) files: Vec<Source>,
    pub(super) journal: Option<JournalSource>,
}

/// A glob that can't be used.
#[derive(Debug, thiserror::Error)]
#[error("{glob:?} is no valid glob: {why}")]
pub struct GlobError {
    glob: String,
    why: String,
}

/// Files that are read in the same way.
#[derive(Debug, Default)]
pub(super) struct Source {
    /// Absolute globs.
    pub paths: Vec<Pattern>,
    pub exclude: Vec<Pattern>,
    pub labels: BTreeMap<String, String>,
    pub start: Start,
    pub reading: Reading,
}

/// How the bytes of a file become lines.
#[derive(Debug)]
pub(super) struct Reading {
    pub format: Format,
    /// The encoding of the files, or `None` to detect it.
    pub encoding: Option<Encoding>,
    pub multiline: Multiline,
    pub max_lines: usize,
    /// How long the last line is held back in case a continuation line follows.
    pub multiline_timeout: Duration,
    /// How long an unterminated line is held back in case its line ending follows.
    pub line_end_timeout: Duration,
    pub time_format: TimeFormat,
    pub time_zone: TimeZone,
}

#[derive(Debug, Default)]
pub(super) struct JournalSource {
    pub directory: Option<PathBuf>,
    pub matches: Vec<String>,
    pub labels: BTreeMap<String, String>,
    pub start: Start,
}

/// Where to begin reading the content that already exists when a source is used for the first time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Start {
    #[default]
    Beginning,
    End,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Auto,
    Plain,
    Docker,
    Cri,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Encoding {
    Utf8,
    Utf16Le,
    Utf16Be,
    Windows1252,
}

#[derive(Debug)]
pub(super) enum Multiline {
    StackTraces,
    FirstLine(Box<Search>),
    Off,
}

#[derive(Debug)]
pub(super) enum TimeFormat {
    Auto,
    Strftime(String),
    Off,
}

impl Default for Reading {
    fn default() -> Reading {
        Reading {
            format: Format::Auto,
            encoding: None,
            multiline: Multiline::StackTraces,
            max_lines: 1_000,
            multiline_timeout: Duration::from_secs(1),
            line_end_timeout: Duration::from_secs(10),
            time_format: TimeFormat::Auto,
            time_zone: TimeZone::system(),
        }
    }
}

impl LogsConfig {
    /// Parses the text of a YAML file. Relative paths are resolved against `folder`. Fails with all the errors in the
    /// text.
    pub fn read(text: &str, folder: &Path) -> Result<LogsConfig, Vec<Diagnostic>> {
        Diagnostics::gather(text, |root, diagnostics| {
            let mut fields = Fields::of(root, diagnostics);
            let files = fields.list("files").iter();
            let config = LogsConfig {
                files: files.map(|node| source(node, diagnostics, folder)).collect(),
                journal: fields
                    .section("journal")
                    .map(|node| journal(node, diagnostics, folder)),
            };
            if config.is_empty() {
                fields.error("expected `files` or `journal`");
            }
            fields.finish();
            config
        })
    }

    /// Adds the files of a glob, with the default settings.
    pub fn add_files(&mut self, text: &str) -> Result<(), GlobError> {
        self.files.push(Source {
            paths: vec![glob(text, Path::new("."))?],
            ..Source::default()
        });
        Ok(())
    }

    /// Adds the journal with the default settings, unless it has settings already.
    pub fn add_journal(&mut self) {
        self.journal.get_or_insert_default();
    }

    /// Whether there is nothing to read.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.journal.is_none()
    }
}

impl Source {
    pub(super) fn matches(&self, path: &Path) -> bool {
        let matches = |glob: &Pattern| glob.matches_with(&path.to_string_lossy(), AS_A_SHELL);
        self.paths.iter().any(matches) && !self.excludes(path)
    }

    pub(super) fn excludes(&self, path: &Path) -> bool {
        let matches = |glob: &Pattern| glob.matches_with(&path.to_string_lossy(), AS_A_SHELL);
        self.exclude.iter().any(matches)
    }
}

fn glob(text: &str, folder: &Path) -> Result<Pattern, GlobError> {
    let error = |why: &dyn std::fmt::Display| GlobError {
        glob: text.to_owned(),
        why: why.to_string(),
    };
    if text.is_empty() || text.ends_with('/') {
        return Err(error(&"it must end with the names of files, such as `*.log`"));
    }
    if text.contains('{') && text.contains(',') {
        return Err(error(&"`{a,b}` is not supported; write one glob for each"));
    }
    let folder = std::path::absolute(Path::new(".").join(folder)).map_err(|why| error(&why))?;
    let whole = Path::new(&Pattern::escape(&folder.to_string_lossy())).join(text);
    let parts = whole.components().filter(|part| *part != Component::CurDir);
    Pattern::new(&PathBuf::from_iter(parts).to_string_lossy()).map_err(|why| error(&why.msg))
}

fn source(node: &Node, diagnostics: &Diagnostics, folder: &Path) -> Source {
    let mut fields = Fields::of(node, diagnostics);
    let paths = fields.one_or_more("paths");
    let exclude = fields.one_or_more("exclude");
    if paths.is_empty() {
        fields.error("`paths` is missing");
    }
    let read = |node, text: &str, folder| {
        glob(text, folder)
            .inspect_err(|error| diagnostics.at(node, error.to_string()))
            .ok()
    };
    let exclude = exclude.into_iter().filter_map(|(node, text)| {
        if text.contains('/') {
            read(node, text, folder)
        } else {
            read(node, &format!("/**/{text}"), folder)
        }
    });
    let source = Source {
        paths: Vec::from_iter(paths.iter().filter_map(|(node, text)| read(node, text, folder))),
        exclude: exclude.collect(),
        labels: labels(&mut fields),
        start: start(&mut fields),
        reading: reading(&mut fields),
    };
    fields.finish();
    source
}

fn reading(fields: &mut Fields<'_>) -> Reading {
    let formats = [
        ("auto", Format::Auto),
        ("plain", Format::Plain),
        ("docker", Format::Docker),
        ("cri", Format::Cri),
    ];
    let encodings = [
        ("auto", None),
        ("utf-8", Some(Encoding::Utf8)),
        ("utf-16le", Some(Encoding::Utf16Le)),
        ("utf-16be", Some(Encoding::Utf16Be)),
        ("windows-1252", Some(Encoding::Windows1252)),
        ("latin-1", Some(Encoding::Windows1252)),
    ];
    let default = Reading::default();
    let zone = |name: &str| {
        TimeZone::get(name)
            .map_err(|_| format!("expected a zone such as UTC or Europe/Berlin, found {name:?}"))
    };
    let mut reading = Reading {
        format: choice(fields, "format", &formats).unwrap_or(default.format),
        encoding: choice(fields, "encoding", &encodings).flatten(),
        line_end_timeout: fields
            .read("line_end_timeout", duration)
            .unwrap_or(default.line_end_timeout),
        time_format: fields
            .read("time_format", time_format)
            .unwrap_or(default.time_format),
        time_zone: fields.read("time_zone", zone).unwrap_or(default.time_zone),
        ..default
    };
    match fields.take("multiline") {
        None => {}
        Some(node) if node.text() == Some("auto") => {}
        Some(node) if node.text() == Some("none") => reading.multiline = Multiline::Off,
        Some(node) if node.text().is_some() => {
            let what =
                "`multiline` takes auto, none, or a mapping with `first_line`, `max_lines` and `timeout`";
            fields.diagnostics().at(node, what);
        }
        Some(node) => {
            let mut fields = Fields::of(node, fields.diagnostics());
            if let Some(search) = fields.read("first_line", Search::new) {
                reading.multiline = Multiline::FirstLine(Box::new(search));
            }
            reading.max_lines = fields.count("max_lines").unwrap_or(reading.max_lines);
            reading.multiline_timeout = fields
                .read("timeout", duration)
                .unwrap_or(reading.multiline_timeout);
            fields.finish();
        }
    }
    reading
}

fn journal(node: &Node, diagnostics: &Diagnostics, folder: &Path) -> JournalSource {
    let mut fields = Fields::of(node, diagnostics);
    let matches = fields.one_or_more("matches");
    for (node, text) in &matches {
        let is_name = |byte: u8| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_';
        let name = text.split_once('=').map_or("", |(name, _)| name);
        if *text != "+" && (name.is_empty() || !name.bytes().all(is_name)) {
            diagnostics.at(node, "expected a match such as _SYSTEMD_UNIT=ssh.service, or +");
        }
    }
    let journal = JournalSource {
        directory: fields.scalar("directory").map(|(_, path)| folder.join(path)),
        matches: matches.iter().map(|(_, text)| (*text).to_owned()).collect(),
        labels: labels(&mut fields),
        start: start(&mut fields),
    };
    fields.finish();
    journal
}

fn labels(fields: &mut Fields<'_>) -> BTreeMap<String, String> {
    let labels = fields.map("labels");
    for name in labels.keys() {
        let is_valid = name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
            && name.starts_with(|first: char| !first.is_ascii_digit());
        if !is_valid {
            fields.error(format!(
                "the label {name:?} must consist of letters, digits and `_`, and not begin with a digit"
            ));
        }
    }
    if labels.len() > MAX_LABELS {
        fields.error(format!("there are more than {MAX_LABELS} labels"));
    }
    labels
}

fn start(fields: &mut Fields<'_>) -> Start {
    let choices = [("beginning", Start::Beginning), ("end", Start::End)];
    choice(fields, "start", &choices).unwrap_or_default()
}

fn choice<T: Copy>(fields: &mut Fields<'_>, key: &str, choices: &[(&str, T)]) -> Option<T> {
    fields.read(key, |text| {
        let found = choices.iter().find(|(name, _)| name.eq_ignore_ascii_case(text));
        found.map(|(_, value)| *value).ok_or_else(|| {
            let names = Vec::from_iter(choices.iter().map(|(name, _)| *name));
            format!("expected one of {}, found {text:?}", names.join(", "))
        })
    })
}

fn duration(text: &str) -> Result<Duration, String> {
    match go_duration::parse_ns(text, true) {
        Ok(ns @ 1..) => Ok(Duration::from_nanos(ns.cast_unsigned())),
        _ => Err(format!("expected a duration such as 500ms or 5s, found {text:?}")),
    }
}

/// Parses the `time_format` setting. A strftime format is valid if it can parse its own output, and the result has a
/// day and a time of day.
fn time_format(text: &str) -> Result<TimeFormat, String> {
    match text {
        "auto" => return Ok(TimeFormat::Auto),
        "none" => return Ok(TimeFormat::Off),
        _ => {}
    }
    let example = jiff::Timestamp::constant(1_700_000_000, 123_000_000).to_zoned_datetime(TimeZone::UTC);
    let read =
        jiff::fmt::strtime::format(text, &example).and_then(|time| jiff::fmt::strtime::parse(text, time));
    match read {
        Ok(time) if time.timestamp().is_some() || time.hour().is_some() && time.day().is_some() => {
            Ok(TimeFormat::Strftime(text.to_owned()))
        }
        _ => Err(format!(
            "expected auto, none, or a format of strftime with day and time such as \"%d/%m/%Y %H:%M:%S\", found {text:?}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn globs_begin_in_the_folder_of_the_file_and_names_exclude_anywhere() {
        let text = "files: [{paths: ['./**/*.log'], exclude: ['debug*', 'old/*']}]\njournal:";
        let config = LogsConfig::read(text, Path::new("/srv/a[1]")).unwrap();
        let matches = |path: &str| config.files[0].matches(&Path::new("/srv/a[1]").join(path));
        let paths = ["a.log", "x/y/a.log", "x/debug.log", "old/a.log", "a.txt"];
        assert_eq!(paths.map(matches), [true, true, false, false, false]);
        assert!(config.journal.is_some());
    }

    #[test]
    fn every_error_is_reported_with_its_line() {
        let text = "files:
- paths: ['/a/***', '/a/{b,c}']
  encoding: ebcdic
  time_format: '2006-01-02 15:04:05'
  time_zone: Mars
  multiline: {first_line: '(', timeout: 0s}
  labels: {a-b: c}
  colour: red
journal: {matches: [--flush]}";
        let errors = LogsConfig::read(text, Path::new("/")).unwrap_err();
        let lines = Vec::from_iter(errors.iter().map(|error| error.line));
        assert_eq!(lines, [2, 2, 2, 3, 4, 5, 6, 6, 8, 9], "{errors:#?}");
    }
}
