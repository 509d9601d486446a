//! Prometheus's `relabel_config`.

use quorate_series::regex::Replacement;
use quorate_series::{GoRegex, LabelsBuilder};
use quorate_yaml::Fields;

use crate::selectors::Selectors;

const ACTIONS: [&str; 13] = [
    "replace",
    "keep",
    "drop",
    "keepequal",
    "dropequal",
    "hashmod",
    "labelmap",
    "labeldrop",
    "labelkeep",
    "lowercase",
    "uppercase",
    "keep_metrics",
    "drop_metrics",
];

/// Rules, in their order.
#[derive(Debug, Default)]
pub struct Relabelling(Vec<Rule>);

#[derive(Debug)]
struct Rule {
    condition: Selectors,
    sources: Vec<String>,
    separator: String,
    regex: GoRegex,
    target: String,
    action: Action,
}

#[derive(Debug)]
enum Action {
    Replace {
        name: Replacement,
        value: Replacement,
    },
    /// If the `bool` is true, keeps only the series that match. If it is false, drops them.
    KeepIfMatch(bool),
    KeepIfEqual(bool),
    KeepLabelsIfMatch(bool),
    HashMod(u64),
    LabelMap(Replacement),
    Lowercase,
    Uppercase,
}

impl Relabelling {
    /// Reads the rules under a key.
    pub fn read(fields: &mut Fields<'_>, key: &str) -> Relabelling {
        let diagnostics = fields.diagnostics();
        let rules = fields.list(key).iter().filter_map(|node| {
            Rule::read(Fields::of(node, diagnostics))
                .map_err(|error| diagnostics.at(node, error.to_string()))
                .ok()
        });
        Relabelling(rules.collect())
    }

    /// Whether there is no rule.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Applies the rules to the labels. Returns `false` if the series or target is dropped.
    pub fn apply(&self, labels: &mut LabelsBuilder) -> bool {
        self.0.iter().all(|rule| rule.apply(labels))
    }
}

/// Why a rule is invalid.
#[derive(Debug, thiserror::Error)]
enum RuleError {
    #[error("`regex`: {0}")]
    Regex(quorate_series::GoRegexError),
    #[error("`action`: expected one of {}, found {:?}", ACTIONS.join(", "), .0)]
    UnknownAction(String),
    #[error("action hashmod needs a `modulus` above 0")]
    NoModulus,
    /// The rule lacks a key that its action needs, or has one that it doesn't take.
    #[error("action {action} {requirement}")]
    Keys {
        action: String,
        requirement: &'static str,
    },
}

impl Rule {
    fn read(mut fields: Fields<'_>) -> Result<Rule, RuleError> {
        let name = fields.text_or("action", "replace").to_ascii_lowercase();
        let condition = Selectors::read(&mut fields, "if");
        let mut sources = fields.strings("source_labels");
        let separator = fields.text_or("separator", ";");
        let pattern = if fields.has_list("regex") {
            fields.strings("regex").join("|")
        } else {
            fields.text_or("regex", "(.*)")
        };
        let target = fields.text("target_label");
        let replacement = fields.text_or("replacement", "$1");
        let modulus = fields.count("modulus");
        fields.finish();

        let regex = GoRegex::new_anchored(&pattern).map_err(RuleError::Regex)?;
        let template = |text: &str| regex.replacement(text).map_err(RuleError::Regex);
        let action = match name.as_str() {
            "replace" => Action::Replace {
                name: template(&target)?,
                value: template(&replacement)?,
            },
            "keep" | "drop" => Action::KeepIfMatch(name == "keep"),
            "keep_metrics" | "drop_metrics" => {
                if !sources.is_empty() || (pattern == "(.*)" && condition.sets().is_empty()) {
                    return Err(RuleError::Keys {
                        action: name,
                        requirement: "needs `regex` or `if`, and takes no `source_labels`",
                    });
                }
                sources.push("__name__".into());
                Action::KeepIfMatch(name == "keep_metrics")
            }
            "keepequal" | "dropequal" => Action::KeepIfEqual(name == "keepequal"),
            "labelkeep" | "labeldrop" => Action::KeepLabelsIfMatch(name == "labelkeep"),
            "hashmod" => Action::HashMod(modulus.ok_or(RuleError::NoModulus)? as u64),
            "labelmap" => Action::LabelMap(template(&replacement)?),
            "lowercase" => Action::Lowercase,
            "uppercase" => Action::Uppercase,
            _ => return Err(RuleError::UnknownAction(name)),
        };
        let has_more = separator != ";" || replacement != "$1" || modulus.is_some();
        let unmet = match action {
            Action::KeepLabelsIfMatch(_) if has_more || !sources.is_empty() || !target.is_empty() => {
                Some("takes only `regex`")
            }
            Action::LabelMap(_) if replacement.is_empty() => Some("needs a `replacement`"),
            Action::KeepIfMatch(_) | Action::KeepLabelsIfMatch(_) | Action::LabelMap(_) => None,
            _ if target.is_empty() => Some("needs a `target_label`"),
            Action::KeepIfEqual(_) if has_more || pattern != "(.*)" => {
                Some("takes only `source_labels` and `target_label`")
            }
            Action::Lowercase | Action::Uppercase if replacement != "$1" => Some("takes no `replacement`"),
            _ => None,
        };
        match unmet {
            Some(requirement) => Err(RuleError::Keys {
                action: name,
                requirement,
            }),
            None => Ok(Rule {
                condition,
                sources,
                separator,
                regex,
                target,
                action,
            }),
        }
    }

    fn apply(&self, labels: &mut LabelsBuilder) -> bool {
        if !self.condition.select(labels) {
            // The rule doesn't apply to a series that doesn't meet its condition. The exceptions are `keep` and
            // `keep_metrics`, which drop such a series.
            return !matches!(self.action, Action::KeepIfMatch(true));
        }
        let values: Vec<&str> = self
            .sources
            .iter()
            .map(|name| labels.get(name).unwrap_or_default())
            .collect();
        let text = values.join(&self.separator);
        match &self.action {
            Action::KeepIfMatch(wanted) => return self.regex.is_match(&text) == *wanted,
            Action::KeepIfEqual(wanted) => {
                return (labels.get(&self.target).unwrap_or_default() == text) == *wanted;
            }
            Action::Replace { name, value } => {
                if let Some(name) = name.of(&text) {
                    labels.set(&name, &value.of(&text).unwrap_or_default());
                }
            }
            Action::Lowercase => {
                // Convert each letter on its own, as Go does. So a final Σ becomes σ and not ς, and İ becomes i.
                let lower = text.chars().filter_map(|letter| letter.to_lowercase().next());
                labels.set(&self.target, &lower.collect::<String>());
            }
            Action::Uppercase => {
                // Convert each letter to a single letter, as Go does. So ß is unchanged.
                let upper = |letter: char| {
                    Some(letter.to_uppercase())
                        .filter(|upper| upper.len() == 1)
                        .and_then(Iterator::last)
                        .unwrap_or(letter)
                };
                labels.set(&self.target, &text.chars().map(upper).collect::<String>());
            }
            Action::HashMod(modulus) => {
                let last_eight_bytes = u128::from_be_bytes(md5::compute(&text).0) as u64;
                labels.set(&self.target, &(last_eight_bytes % modulus).to_string());
            }
            Action::LabelMap(renamed) => {
                for (name, value) in &labels.build() {
                    if let Some(name) = renamed.of(name) {
                        labels.set(&name, value);
                    }
                }
            }
            Action::KeepLabelsIfMatch(wanted) => {
                for (name, _) in &labels.build() {
                    if self.regex.is_match(name) != *wanted {
                        labels.del(name);
                    }
                }
            }
        }
        true
    }
}
