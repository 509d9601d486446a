//! A rule that hides secrets in the text, the metadata and the labels of a line.

use quorate_series::regex::Search;
use quorate_yaml::Fields;

use super::selection::Selection;

const REDACTED: &str = "[redacted]";
const MAX_REPLACEMENT_BYTES: usize = 256;
/// The limit on the product of a value's length and its number of matches. It bounds the work, because the search for
/// each match may read the whole rest of the value.
const MAX_SEARCHED_BYTES: usize = 256 << 20;
/// Matches a string in quotes. The closing quote is optional, because a truncated line may end within the string.
const STRING: &str = r#""(?:[^"\\]|\\.)*"?"#;

#[derive(Debug)]
pub(super) struct Redaction {
    pub(super) condition: Option<Selection>,
    /// The names whose whole values are hidden, in lower case and with `_` between their words.
    names: Vec<String>,
    replacements: Vec<Replacement>,
}

#[derive(Debug)]
struct Replacement {
    regex: Search,
    template: String,
    is_for_json: bool,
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
            rule.replacements.extend(regex.map(|regex| Replacement {
                regex,
                template,
                is_for_json: true,
            }));
        } else if replacement.is_some() {
            fields.error("`replacement` belongs to `regex`; the values of `fields` become [redacted]");
        } else if rule.names.iter().any(String::is_empty) {
            fields.error("`fields` has a name without letters or digits");
        } else {
            for (pattern, template, is_for_json) in patterns_of(&rule.names) {
                match Search::new(&pattern) {
                    Ok(regex) => rule.replacements.push(Replacement {
                        regex,
                        template,
                        is_for_json,
                    }),
                    Err(_) => fields.error("`fields` has too many names for one rule; split it"),
                }
            }
        }
        fields.finish();
        rule
    }

    /// Redacts a line's text, or the value of the field `name`. Returns `None` if there is nothing to hide. A value
    /// with more matches than `MAX_SEARCHED_BYTES` allows is truncated, and `has_truncated` is then set.
    pub(super) fn apply(&self, name: Option<&str>, value: &str, has_truncated: &mut bool) -> Option<String> {
        let is_hidden = |name: &str| self.names.iter().any(|hidden| has_word(name, hidden));
        // These two fields hold a JSON object with the fields that exceeded the limits. The whole object is hidden if
        // it contains a hidden name.
        let is_joined = matches!(name, Some("other_fields" | "other_shared_fields"));
        if name.is_some_and(is_hidden) || is_joined && value.split('"').any(is_hidden) {
            return Some(REDACTED.to_owned());
        }
        let is_json = || serde_json::from_str::<serde_json::Value>(value).is_ok();
        let mut changed = None::<String>;
        for Replacement {
            regex,
            template,
            is_for_json,
        } in &self.replacements
        {
            let text = changed.as_deref().unwrap_or(value);
            if regex.is_match(text) && (*is_for_json || !is_json()) {
                let end = start_of_surplus(regex, text).unwrap_or(text.len());
                *has_truncated |= end < text.len();
                changed = Some(regex.replace_all(&text[..end], template));
            }
        }
        changed
    }
}

/// Returns the offset of the first match in `text` beyond the number of matches that [`MAX_SEARCHED_BYTES`] allows, if
/// there is such a match.
fn start_of_surplus(regex: &Search, text: &str) -> Option<usize> {
    let max_matches = MAX_SEARCHED_BYTES / text.len().max(1);
    let surplus = (max_matches < text.len()).then(|| regex.automaton().find_iter(text).nth(max_matches));
    Some(surplus??.start())
}

fn normalized(name: &str) -> String {
    let words = name.split(|letter: char| !letter.is_alphanumeric());
    Vec::from_iter(words.filter(|word| !word.is_empty()))
        .join("_")
        .to_ascii_lowercase()
}

/// Whether `name` contains `word` as a whole word. Decoders join the keys of nested objects with `_`, so `login` has to
/// find `user_login`, `login_password` and `userLogin`.
fn has_word(name: &str, word: &str) -> bool {
    let name = name.as_bytes();
    let is_boundary = |at: usize| match (name[..at].last(), name.get(at)) {
        (None | Some(b'_'), _) | (_, None | Some(b'_')) => true,
        (Some(before), Some(after)) => !before.is_ascii_uppercase() && after.is_ascii_uppercase(),
    };
    (0..name.len()).filter(|at| is_boundary(*at)).any(|mut at| {
        let has_all = word.bytes().all(|wanted| {
            let is_there = name
                .get(at)
                .is_some_and(|found| found.eq_ignore_ascii_case(&wanted));
            at += usize::from(is_there);
            is_there || wanted == b'_'
        });
        has_all && is_boundary(at)
    })
}

/// Returns the expressions that find the values of these names within a text. Each comes with a replacement template
/// that keeps the text's syntax, and a flag that says whether it applies to JSON.
fn patterns_of(names: &[String]) -> [(String, String, bool); 5] {
    let capitalized = names.iter().map(|name| {
        let (first, rest) = name.split_at(name.ceil_char_boundary(1));
        format!("{}(?i:{rest})", first.to_uppercase())
    });
    let [any_case, capitalized] =
        [names, &Vec::from_iter(capitalized)].map(|names| names.join("|").replace('_', "[_.-]?"));
    // A name may follow a JSON escape sequence, such as the one for `&` or for a newline.
    let name = format!(r"(?:(?i:(?:\b|_|\\[nrt]|\\u[0-9a-f]{{4}})(?:{any_case}))|[a-z0-9](?:{capitalized}))");
    let flat = format!(r#"(?:{STRING}|[^"\]}}])*"#);
    // Matches a name and its separator, as they appear in logfmt, URLs, settings, Ruby's hashes, headers and Python's
    // dictionaries.
    let assigned = format!(r"({name}(?:'? *=> *| += *|=|'?: *))");
    // Matches a value without quotes. An `&` ends the value only if a further parameter follows.
    let word = r#"(?i:(?:Bearer|Basic|Token|Negotiate) )?(?:[^\s&"\\]|\\[^"])+(?:&(?:[^\s&="\\]|\\[^"])*)*([\s&"\\]|$)"#;
    [
        // JSON, and Ruby's hashes with strings as keys.
        (
            format!(r#"({name}"\s*(?::|=>)\s*)(?:{STRING}|\[{flat}\]?|\{{{flat}\}}?|[^\s,\]}}]+)"#),
            format!(r#"${{1}}"{REDACTED}""#),
            true,
        ),
        // JSON that is embedded in a JSON string, with a string as the value.
        (
            format!(r#"({name}\\"\s*(?::|=>)\s*\\")(?:[^"\\]|\\\\\\.|\\[^"])*"#),
            format!("${{1}}{REDACTED}"),
            true,
        ),
        // JSON that is embedded in a JSON string, with a value that is not a string.
        (
            format!(r#"({name}\\"\s*:\s*)(?:\[[^\]]*\]?|\{{[^}}]*\}}?|[^\s,\]}}\\"]+)"#),
            format!(r#"${{1}}\"{REDACTED}\""#),
            true,
        ),
        // This pattern doesn't apply to JSON, where the quote after the separator would be the end of the string that
        // contains the name.
        (format!("{assigned}{STRING}"), format!("${{1}}{REDACTED}"), false),
        (
            format!(
                r#"{assigned}(?:\\"(?:[^"\\]|\\[^"])*(?:\\")?|b?'[^']*'?|\['[^\]]*\]|\[redacted\](?:([,}})])|$)|{word})"#
            ),
            format!("${{1}}{REDACTED}${{2}}${{3}}"),
            true,
        ),
    ]
}
