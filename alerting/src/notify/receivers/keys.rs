//! Reads the keys of an integration into typed values.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_http_config::{HttpConfig, TlsConfig};
use quorate_promql::parse::parse_duration;
use quorate_yaml::{Diagnostic, Diagnostics, Fields, Node};

use super::json::JsonTemplate;
use crate::notify::render::Text;

/// The text that replaces a secret in a configuration that is read back from the cluster.
pub(in crate::notify) const MASK: &str = "<secret>";

/// The diagnostics of a configuration, by severity.
#[derive(Default)]
pub(in crate::notify) struct Report {
    /// Errors that keep an integration from working. In a stored configuration, that integration fails at each attempt.
    pub(in crate::notify) diagnostics: Diagnostics,
    /// Errors for which a new configuration is refused. A stored configuration works in spite of them.
    pub(in crate::notify) rejections: Diagnostics,
    /// Warnings about settings that are accepted, but have no effect or probably not the intended effect.
    pub(in crate::notify) warnings: Diagnostics,
    /// The first error in `global` that an integration inherits. The error keeps the integration from working, but is
    /// reported only once, for `global`.
    inherited: OnceCell<Diagnostic>,
}

impl Report {
    /// Adds the report of a part of the file to this report. Returns the first error that keeps the part from working,
    /// which may be inherited from `global`.
    pub(super) fn add(&self, part: Report) -> Option<Diagnostic> {
        let diagnostics = part.diagnostics.into_sorted();
        let first = diagnostics.first().cloned().or(part.inherited.into_inner());
        self.diagnostics.extend(diagnostics);
        self.rejections.extend(part.rejections.into_sorted());
        self.warnings.extend(part.warnings.into_sorted());
        first
    }
}

/// A value that is given in the configuration as `NAME`, or in the file `NAME_file`, which is read at each attempt.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Secret {
    /// The name of the key, for errors.
    pub(super) key: &'static str,
    pub(super) source: Source,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Source {
    Inline(Arc<str>),
    File(Arc<str>),
}

impl Default for Secret {
    fn default() -> Secret {
        Secret {
            key: "",
            source: Source::Inline("".into()),
        }
    }
}

impl Secret {
    /// Returns the value, or `None` if it is in a file.
    pub(super) fn inline(&self) -> Option<&str> {
        match &self.source {
            Source::Inline(text) => Some(text),
            Source::File(_) => None,
        }
    }
}

/// Rewrites a whole number that has an exponent as plain digits, or returns `None` for any other text and for numbers
/// of more than 15 digits. This is needed because Grafana converts numbers to floats, and writes large floats with an
/// exponent.
pub(in crate::notify) fn without_exponent(text: &str) -> Option<String> {
    let number = text.parse::<f64>().ok().filter(|_| text.contains("e+"))?;
    (number.fract() == 0.0 && number.abs() < 1e15).then(|| number.to_string())
}

/// The keys of an integration, of a mapping in it, or of `global`.
pub(super) struct Keys<'a> {
    /// The underlying mapping, for keys that need no method here.
    pub(super) fields: Fields<'a>,
    /// The name of the section, such as `slack_configs`.
    section: &'a str,
    report: &'a Report,
}

impl<'a> Keys<'a> {
    pub(super) fn of(node: &'a Node, section: &'a str, report: &'a Report) -> Keys<'a> {
        Keys {
            fields: Fields::of(node, &report.diagnostics),
            section,
            report,
        }
    }

    /// Reports an error that keeps the integration from working.
    pub(super) fn error(&self, what: impl std::fmt::Display) {
        self.note(&self.report.diagnostics, what);
    }

    /// Reports an error for which a new configuration is refused. A stored configuration keeps working in spite of it.
    pub(super) fn reject(&self, what: impl std::fmt::Display) {
        self.note(&self.report.rejections, what);
    }

    /// Warns of a setting that is accepted, but has no effect or probably not the intended effect.
    pub(super) fn warn(&self, what: impl std::fmt::Display) {
        self.note(&self.report.warnings, what);
    }

    fn note(&self, list: &Diagnostics, what: impl std::fmt::Display) {
        list.at(self.fields.node, format!("{}: {what}", self.section));
    }

    /// Consumes a key that has no effect, and warns with the reason `why` if the key is present.
    pub(super) fn unused(&mut self, name: &str, why: &str) {
        if let Some(node) = self.fields.take(name) {
            let what = format!("{}: `{name}` has no effect: {why}", self.section);
            self.report.warnings.at(node, what);
        }
    }

    /// Returns a required value, or reports it as missing and returns the default. The argument `global` names the key
    /// in the global section that could supply the value. It is empty if there is no such key.
    pub(super) fn require<T: Default>(&self, value: Option<T>, name: &str, global: &str) -> T {
        value.unwrap_or_else(|| {
            match global {
                "" => self.error(format!("missing {name}")),
                _ => self.error(format!("missing {name}, and no {global} in `global`")),
            }
            T::default()
        })
    }

    /// Reads a string that isn't a template. An empty string counts as absent.
    pub(super) fn string(&mut self, name: &str) -> Option<String> {
        Some(self.fields.text(name)).filter(|text| !text.is_empty())
    }

    pub(super) fn required_string(&mut self, name: &str) -> String {
        let text = self.string(name);
        self.require(text, name, "")
    }

    pub(super) fn flag(&mut self, name: &str) -> Option<bool> {
        self.fields.flag(name)
    }

    /// Reads a whole number. 0 counts as absent.
    pub(super) fn count(&mut self, name: &str) -> Option<usize> {
        self.fields.count(name)
    }

    /// Reads a duration as Go or as Prometheus writes it, such as `1.5s` or `1d`. 0 counts as absent.
    pub(super) fn duration(&mut self, name: &str) -> Option<Duration> {
        let read = |text: &str| {
            let as_prometheus = parse_duration(text).map(|ms| Duration::from_millis(ms.unsigned_abs()));
            as_prometheus.or_else(|error| {
                let as_go = text.parse::<jiff::SignedDuration>().ok();
                as_go.and_then(|signed| signed.try_into().ok()).ok_or(error)
            })
        };
        self.fields
            .read(name, read)
            .filter(|duration| !duration.is_zero())
    }

    /// Reads a template, or returns `default` if the key is absent. An empty text counts as present, and so overrides
    /// the default.
    pub(super) fn template(&mut self, name: &'static str, default: &'static str) -> Text {
        let own = self.optional_template(name);
        own.unwrap_or_else(|| Text::built_in(name, default))
            .with_default(default)
    }

    pub(super) fn optional_template(&mut self, name: &'static str) -> Option<Text> {
        let (node, text) = self.fields.scalar(name)?;
        Some(self.parse(node, name, text))
    }

    /// Reads a template that must be present and not empty.
    pub(super) fn required_template(&mut self, name: &'static str) -> Text {
        let text = self.optional_template(name).filter(|text| !text.is_empty());
        self.require(text, name, "")
    }

    /// Reads a list of templates.
    pub(super) fn templates(&mut self, name: &'static str) -> Vec<Text> {
        let texts = self.fields.one_or_more(name).into_iter();
        texts.map(|(node, text)| self.parse(node, name, text)).collect()
    }

    /// Reads a mapping from names to templates.
    pub(super) fn template_map(&mut self, name: &'static str) -> BTreeMap<String, Text> {
        let Some(node) = self.fields.take(name) else {
            return BTreeMap::new();
        };
        let mut map = BTreeMap::new();
        for (key, value) in Fields::of(node, &self.report.rejections).rest() {
            match (value.text(), &value.value) {
                (Some(text), _) => drop(map.insert(key.name.clone(), self.parse(value, name, text))),
                (None, quorate_yaml::Value::Null) => drop(map.insert(key.name.clone(), Text::default())),
                (None, _) => {
                    let what = format!("`{}` takes a single value, found {}", key.name, value.kind());
                    self.report.rejections.at(value, what);
                }
            }
        }
        map
    }

    /// Reads a YAML value of any structure. Each text in it is parsed as a template.
    pub(super) fn json(&mut self, name: &'static str) -> Option<JsonTemplate> {
        let node = self.fields.take(name)?;
        Some(JsonTemplate::read(node, &|node, text| {
            self.parse(node, name, text)
        }))
    }

    fn parse(&self, node: &Node, name: &'static str, text: &str) -> Text {
        Text::parse(name, text).unwrap_or_else(|error| {
            self.report.diagnostics.at(node, error.to_string());
            Text::built_in(name, "?")
        })
    }

    /// Reads an HTTP URL.
    pub(super) fn url(&mut self, name: &str) -> Option<String> {
        let (node, text) = self.fields.scalar(name)?;
        self.check_url(node, name, text);
        Some(text.to_owned())
    }

    fn check_url(&self, node: &Node, name: &str, text: &str) {
        // The messages don't quote the URL, because it may hold a secret.
        if text.contains(MASK) {
            let what = format!("`{name}` reads {MASK}: this works only where the real one is stored already");
            self.report.warnings.at(node, what);
        } else if !is_http_url(text) {
            let what = format!("`{name}` takes an address that begins with http:// or https://");
            self.report.diagnostics.at(node, what);
        } else if text.contains("{{") {
            let what = format!("`{name}` is no template: its braces are sent as they are");
            self.report.warnings.at(node, what);
        }
    }

    /// Reads a secret from the key `name` or `name_file`.
    pub(super) fn secret(&mut self, name: &'static str) -> Option<Secret> {
        self.secret_checked(name, |keys, node, text| {
            if text == MASK {
                keys.check_url(node, name, text);
            }
        })
    }

    /// Reads a secret that is a URL.
    pub(super) fn secret_url(&mut self, name: &'static str) -> Option<Secret> {
        self.secret_checked(name, |keys, node, text| keys.check_url(node, name, text))
    }

    /// Reads a secret that may be a template, for [`super::Sending::templated_secret`].
    pub(super) fn templated_secret(&mut self, name: &'static str) -> Option<Secret> {
        self.secret_checked(name, |keys, node, text| {
            keys.check_secret_template(node, name, text)
        })
    }

    /// Reads a secret URL that may be a template, for [`super::Sending::templated_url`].
    pub(super) fn templated_url(&mut self, name: &'static str) -> Option<Secret> {
        self.secret_checked(name, |keys, node, text| {
            keys.check_secret_template(node, name, text);
            match text.split_once("{{") {
                None if text != MASK => keys.check_url(node, name, text),
                None => {}
                // Only the scheme is checked here. The rest of the URL can be checked only after rendering.
                Some((start, _)) => {
                    if let Some((scheme, _)) = start.split_once("://") {
                        keys.check_url(node, name, &format!("{scheme}://host"));
                    }
                }
            }
        })
    }

    fn check_secret_template(&self, node: &Node, name: &'static str, text: &str) {
        if text == MASK {
            self.check_url(node, name, text);
        } else if Text::parse(name, text).is_err() {
            // The parser's message isn't shown, because it quotes the secret.
            let what = format!("`{name}` has `{{{{` in it, but is no valid template");
            self.report.diagnostics.at(node, what);
        }
    }

    fn secret_checked(&mut self, key: &'static str, check: impl Fn(&Self, &Node, &str)) -> Option<Secret> {
        let inline = self.fields.scalar(key).filter(|(_, text)| !text.is_empty());
        let file = self.string(&format!("{key}_file"));
        let source = match (inline, file) {
            (None, None) => return None,
            (None, Some(file)) => Source::File(file.into()),
            (Some((node, text)), file) => {
                if file.is_some() {
                    self.error(format!("at most one of {key} & {key}_file must be configured"));
                }
                check(self, node, text);
                Source::Inline(text.into())
            }
        };
        Some(Secret { key, source })
    }

    /// Reads `on_doubt`. This key exists for services that charge for each message and can't detect duplicates. Returns
    /// whether a notification that may have arrived is dropped instead of being sent again. The default is `drop`.
    pub(super) fn drops_on_doubt(&mut self) -> bool {
        let choice = self.string("on_doubt");
        if !matches!(choice.as_deref(), None | Some("drop" | "repeat")) {
            self.error("on_doubt is drop or repeat");
        }
        choice.as_deref() != Some("repeat")
    }

    /// Reads the required key `webhook_url`.
    pub(super) fn webhook_url(&mut self) -> Secret {
        let url = self.secret_url("webhook_url");
        self.require(url, "webhook_url", "")
    }

    pub(super) fn own_http_config(&mut self) -> Option<HttpConfig> {
        let node = self.fields.take("http_config")?;
        Some(HttpConfig::read(node, &self.report.diagnostics))
    }

    pub(super) fn tls_config(&mut self, name: &str) -> Option<TlsConfig> {
        let node = self.fields.take(name)?;
        Some(TlsConfig::read(node, &self.report.diagnostics))
    }

    /// Returns a section of `global`. If the section has an error, the integration inherits that error.
    pub(super) fn inherit<T: Clone + Default>(&self, name: &str, section: &Result<T, Diagnostic>) -> T {
        section.clone().unwrap_or_else(|diagnostic| {
            let what = format!("in `{name}` of `global`: {}", diagnostic.what);
            self.report
                .inherited
                .get_or_init(|| Diagnostic { what, ..diagnostic });
            T::default()
        })
    }

    /// Reads the mapping below a key.
    pub(super) fn section<T>(&mut self, name: &str, read: impl FnOnce(&mut Keys<'_>) -> T) -> Option<T> {
        let node = self.fields.take(name)?;
        Some(self.below(node, name, read))
    }

    /// Reads a list of mappings.
    pub(super) fn list<T>(&mut self, name: &str, read: impl Fn(&mut Keys<'_>) -> T) -> Vec<T> {
        let items = self.fields.list(name).iter();
        items.map(|node| self.below(node, name, &read)).collect()
    }

    fn below<T>(&self, node: &Node, name: &str, read: impl FnOnce(&mut Keys<'_>) -> T) -> T {
        let section = format!("{}.{name}", self.section);
        let mut keys = Keys::of(node, &section, self.report);
        let value = read(&mut keys);
        keys.finish();
        value
    }

    /// Rejects all keys that were not read.
    pub(super) fn finish(self) {
        for (key, _) in self.fields.rest() {
            let what = format!("unknown key `{}` in {}", key.name, self.section);
            self.report.rejections.at_key(key, what);
        }
    }
}

/// Whether a text has an HTTP scheme and a host, and its port, if it has one, is a number.
pub(super) fn is_http_url(text: &str) -> bool {
    text.split_once("://").is_some_and(|(scheme, rest)| {
        let host = rest.split(['/', '?', '#']).next().unwrap_or_default();
        let host = host.rsplit('@').next().unwrap_or_default();
        let (name, port) = host
            .rsplit_once(':')
            .filter(|_| !host.ends_with(']'))
            .unwrap_or((host, ""));
        let has_host = !name.is_empty() && !name.contains(char::is_whitespace);
        matches!(scheme, "http" | "https") && has_host && (port.is_empty() || port.parse::<u16>().is_ok())
    })
}
