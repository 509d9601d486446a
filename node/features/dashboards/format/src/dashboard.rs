//! Parses a dashboard file, and finds what identifies it.

use serde_json::Value;
use xxhash_rust::xxh3::xxh3_64;

use crate::json::{list, shortened, text};
use crate::panels::{MAX_PANELS, panels_of};
use crate::queries::Queries;
use crate::report::Report;
use crate::{v2, warnings};

/// The size limit of a file. The Node Exporter Full dashboard is about a quarter of this size.
pub const MAX_BYTES: usize = 2 << 20;
/// The maximum length of a uid. Grafana allows at most 40 characters, but published files have longer uids.
const MAX_UID_CHARS: usize = 128;
const MAX_TITLE_CHARS: usize = 255;
const MAX_TAGS: usize = 50;
const MAX_TAG_CHARS: usize = 100;
/// The maximum number of characters of the title in a derived uid. Together with the appended hash, the uid stays
/// within Grafana's limit.
const SLUG_CHARS: usize = 31;

/// Why a file is not a dashboard that Quorate can store.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file is larger than [`MAX_BYTES`].
    #[error("the dashboard has {0} bytes, and the limit is {MAX_BYTES}; remove its indentation, or split it")]
    TooLarge(usize),
    /// The file has a syntax error, or is nested too deeply.
    #[error("the dashboard is not valid JSON: {0}")]
    Json(#[from] serde_json::Error),
    /// The file is JSON, but not a dashboard.
    #[error(
        "the file is not a Grafana dashboard: it has no `panels`, `rows` or `elements`; in Grafana, choose Export and then Export as JSON"
    )]
    NotADashboard,
    /// The title is missing or too long.
    #[error("the dashboard needs a `title` of 1 to {MAX_TITLE_CHARS} characters")]
    Title,
    /// The uid can't be part of a URL.
    #[error(
        "the `uid` {0} must be a string of at most {MAX_UID_CHARS} letters, digits, `-`, `_` and `.`; change or remove it"
    )]
    Uid(String),
    /// The dashboard has too many tags, or one that is too long.
    #[error("the dashboard may have at most {MAX_TAGS} `tags` of {MAX_TAG_CHARS} characters each")]
    Tags,
    /// The dashboard has more panels than [`MAX_PANELS`].
    #[error("the dashboard has {0} panels and rows, and the limit is {MAX_PANELS}; split it")]
    TooManyPanels(usize),
}

/// A parsed dashboard file.
#[derive(Debug)]
pub struct Dashboard {
    /// The dashboard in Grafana's Classic schema. A file in the V2 schema is converted to it.
    json: Value,
    is_converted: bool,
    /// The warnings that can't be derived from the Classic form.
    warnings: Vec<String>,
    uid: String,
    title: String,
    tags: Vec<String>,
}

impl Dashboard {
    /// Parses a dashboard, which may be wrapped in an object as one of Grafana's APIs returns it. A byte order mark is
    /// skipped.
    pub fn parse(file: &str) -> Result<Dashboard, Error> {
        if file.len() > MAX_BYTES {
            return Err(Error::TooLarge(file.len()));
        }
        let mut json: Value = serde_json::from_str(file.trim_start_matches('\u{feff}'))?;
        let mut resource_name = Value::Null;
        let is_v2 = |json: &Value| json["elements"].is_object() && !json["panels"].is_array();
        let is_wrapped = json["dashboard"].is_object();
        if is_wrapped {
            json = json["dashboard"].take();
        }
        if is_v2(&json["spec"]) || (!is_wrapped && json["kind"] == "Dashboard" && json["spec"].is_object()) {
            resource_name = json["metadata"]["name"].clone();
            json = json["spec"].take();
        }
        let is_converted = is_v2(&json);
        let mut warnings = Vec::from_iter(warnings::of_variables(file));
        if is_converted {
            json = v2::classic(&json, &mut warnings);
        }
        if !json["panels"].is_array() && !json["rows"].is_array() {
            return Err(Error::NotADashboard);
        }
        let panels = panels_of(&json).len();
        if panels > MAX_PANELS {
            return Err(Error::TooManyPanels(panels));
        }
        let title = text(&json["title"]).trim().to_owned();
        if title.is_empty() || title.chars().count() > MAX_TITLE_CHARS {
            return Err(Error::Title);
        }
        let tags = list(&json["tags"]).iter().filter_map(Value::as_str);
        let tags: Vec<String> = tags.map(str::to_owned).collect();
        if tags.len() > MAX_TAGS || tags.iter().any(|tag| tag.chars().count() > MAX_TAG_CHARS) {
            return Err(Error::Tags);
        }
        // Fall back to the name of the resource, because Grafana moves the uid there when it exports a resource.
        let has_uid = !json["uid"].is_null() && json["uid"] != "";
        let uid = uid_of(if has_uid { &json["uid"] } else { &resource_name }, &title)?;
        if is_converted {
            json["uid"] = uid.as_str().into();
        }
        Ok(Dashboard {
            json,
            is_converted,
            warnings,
            uid,
            title,
            tags,
        })
    }

    /// The file's `uid`, the name of its resource, or a uid that is derived from its title.
    pub fn uid(&self) -> &str {
        &self.uid
    }

    /// Returns the title. It is untrusted text, and may have control characters.
    pub fn title(&self) -> &str {
        &self.title
    }

    /// Returns the dashboard's tags.
    pub fn tags(&self) -> &[String] {
        &self.tags
    }

    /// Returns the dashboard's queries and variables.
    pub fn queries(&self) -> Queries<'_> {
        Queries::of(&self.json)
    }

    /// Reports which of the dashboard's panels the web UI shows.
    pub fn report(&self) -> Report {
        let mut report = Report::of(&self.uid, &self.title, &self.json);
        report.warnings.extend(self.warnings.iter().cloned());
        report.classic = self.is_converted.then(|| self.json.to_string());
        report
    }
}

fn uid_of(given: &Value, title: &str) -> Result<String, Error> {
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    match given {
        Value::Null => Ok(derived_uid(title)),
        Value::String(uid) if uid.is_empty() => Ok(derived_uid(title)),
        // `.` and `..` are refused, because browsers would resolve them as path segments in a URL.
        Value::String(uid)
            if uid.len() <= MAX_UID_CHARS && uid.chars().all(is_allowed) && uid != "." && uid != ".." =>
        {
            Ok(uid.clone())
        }
        other => Err(Error::Uid(shortened(&other.to_string()))),
    }
}

/// Derives a uid from a title. Stored dashboards are found by this uid, so the derivation must never change. The hash
/// distinguishes titles that have the same ASCII words.
fn derived_uid(title: &str) -> String {
    let words = title.split(|character: char| !character.is_ascii_alphanumeric());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    let mut slug = words.join("-").to_ascii_lowercase();
    slug.truncate(SLUG_CHARS);
    let uid = format!(
        "{}-{:08x}",
        slug.trim_end_matches('-'),
        xxh3_64(title.as_bytes()) >> 32
    );
    uid.trim_start_matches('-').to_owned()
}
