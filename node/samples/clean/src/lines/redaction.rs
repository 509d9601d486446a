//! A rule that hides secrets in the text, the metadata and the labels of a line.

use quorate_series::regex::Search;
use quorate_yaml::Fields;

use super::selection::Selection;

const REDACTED: &str = "[redacted]";
const MAX_REPLACEMENT_BYTES: usize = 256;
/// A string in quotes. A line that was truncated may end within it.
const STRING: &str = r#""(?:[^"\\]|\\.)*"?"#;

#[derive(Debug)]
pub(super) struct Redaction {
    pub(super) condition: Option<Selection>,
    /// The names whose whole values are hidden, in lower case and with `_` between their words.
    names: Vec<String>,
    /// What is looked for, and the template of its replacement.
    replacements: Vec<(Search, String)>,
}

impl Redaction {
    pub(super) fn read(mut fields: Fields<'_>) -> Redaction {
        let mut rule = Redaction {
            condition: fields.read("if", Selection::parse),
            names: fields
                .one_or_more("fields")
                .into_iter()
                .map(|(_, name)| normalized(name))
                .collect(),
            replacements: Vec::new(),
        };
        let mut has_regex = false;
        let regex = fields.read("regex", |text| {
            has_regex = true;
            match Search::new(text) {
                Ok(regex) if regex.is_match("") => {
                    Err("it matches the empty text, and so everywhere".to_owned())
                }
                compiled => compiled.map_err(|error| error.to_string()),
            }
        });
        let replacement = fields.read("replacement", |text| match text.len() {
            0..=MAX_REPLACEMENT_BYTES => Ok(text.to_owned()),
            _ => Err(format!("it may have up to {MAX_REPLACEMENT_BYTES} bytes")),
        });
        if has_regex != rule.names.is_empty() {
            fields.error("a rule under `redact` needs either `regex` or `fields`");
        } else if has_regex {
            let template = replacement.unwrap_or_else(|| REDACTED.to_owned());
            rule.replacements.extend(regex.map(|regex| (regex, template)));
        } else if replacement.is_some() {
            fields.error("`replacement` belongs to `regex`; the values of `fields` become [redacted]");
        } else if rule.names.iter().any(String::is_empty) {
            fields.error("`fields` has a name without letters or digits");
        } else {
            for (pattern, template) in patterns_of(&rule.names) {
                match Search::new(&pattern) {
                    Ok(regex) => rule.replacements.push((regex, template)),
                    Err(_) => fields.error("`fields` has too many names for one rule; split it"),
                }
            }
        }
        fields.finish();
        rule
    }

    /// What becomes of a text, or of the value of a name. `None` if nothing in it is hidden.
    pub(super) fn apply(&self, name: Option<&str>, value: &str) -> Option<String> {
        let is_hidden = |name: &str| self.names.iter().any(|hidden| has_word(name, hidden));
        // These two hold the fields beyond the limits, as a JSON object.
        let is_joined = matches!(name, Some("other_fields" | "other_shared_fields"));
        if name.is_some_and(is_hidden) || is_joined && value.split('"').any(is_hidden) {
            return Some(REDACTED.to_owned());
        }
        self.replacements
            .iter()
            .fold(None, |changed: Option<String>, (regex, template)| {
                let text = changed.as_deref().unwrap_or(value);
                let replaced = regex.is_match(text).then(|| regex.replace_all(text, template));
                replaced.or(changed)
            })
    }
}

fn normalized(name: &str) -> String {
    let words = name.split(|letter: char| !letter.is_alphanumeric());
    Vec::from_iter(words.filter(|word| !word.is_empty()))
        .join("_")
        .to_ascii_lowercase()
}

/// Decoders join the keys of nested objects with `_`, so `login` has to find `user_login` and `login_password`.
fn has_word(name: &str, word: &str) -> bool {
    let starts = std::iter::once(0).chain(name.match_indices('_').map(|(at, _)| at + 1));
    let mut parts = starts.filter_map(|at| name[at..].split_at_checked(word.len()));
    parts.any(|(found, rest)| found.eq_ignore_ascii_case(word) && (rest.is_empty() || rest.starts_with('_')))
}

/// The expressions that find the values of these names within a text, with templates that keep the text's syntax.
fn patterns_of(names: &[String]) -> [(String, String); 4] {
    // A name may follow an escape of JSON, such as that of `&` or of a newline.
    let name = format!(
        r"(?i:(?:\b|_|\\[nrt]|\\u[0-9a-f]{{4}})(?:{}))",
        names.join("|").replace('_', "[_.-]")
    );
    let flat = format!(r#"(?:{STRING}|[^"\]}}])*"#);
    [
        // JSON.
        (
            format!(r#"({name}"\s*:\s*)(?:{STRING}|\[{flat}\]?|\{{{flat}\}}?|[^\s,\]}}]+)"#),
            format!(r#"${{1}}"{REDACTED}""#),
        ),
        // JSON within a string of JSON.
        (
            format!(r#"({name}\\"\s*:\s*\\")(?:[^"\\]|\\\\\\.|\\[^"])*"#),
            format!("${{1}}{REDACTED}"),
        ),
        // The same with a value that is no string.
        (
            format!(r#"({name}\\"\s*:\s*)(?:\[[^\]]*\]?|\{{[^}}]*\}}?|[^\s,\]}}\\"]+)"#),
            format!(r#"${{1}}\"{REDACTED}\""#),
        ),
        // logfmt, and the parameters of a URL.
        (
            format!(r#"({name}=)(?:{STRING}|\\"(?:[^"\\]|\\[^"])*(?:\\")?|'[^']*'?|(?:[^\s&"\\]|\\[^"])+)"#),
            format!("${{1}}{REDACTED}"),
        ),
    ]
}
