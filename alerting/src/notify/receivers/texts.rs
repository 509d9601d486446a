//! Writes the texts of a notification.

use std::collections::BTreeMap;

use serde_json::{Map, Value as Json, json};

use super::Integration;
use super::mail::SUBJECT;
use super::spec::Form;
use crate::notify::Message;
use crate::notify::functions::NotifyFunctions;
use crate::template::{Bounds, Template, Templates, Value};
use crate::text::cut;

/// How long the longest text of one notification may be.
const MAX_TEXT_BYTES: usize = 64 << 10;

/// Writes texts for one message.
pub struct TextWriter<'a> {
    message: &'a Message<'a>,
    templates: &'a Templates,
    data: Value,
    functions: NotifyFunctions,
    /// What went wrong with templates.
    broken: Option<String>,
}

impl<'a> TextWriter<'a> {
    /// Prepares what templates see.
    pub fn new(message: &'a Message<'a>, templates: &'a Templates) -> TextWriter<'a> {
        TextWriter {
            data: message.data(),
            functions: NotifyFunctions {
                now_ms: message.now_ms,
            },
            message,
            templates,
            broken: None,
        }
    }

    /// The texts for an integration, by key, and what is wrong with its templates. They hold no secret.
    pub fn write(mut self, integration: &Integration) -> (Json, Option<String>) {
        let mut texts = Map::new();
        for key in integration.spec.keys {
            match key.form {
                Form::Template(_) => {
                    let template = integration.text(key.name);
                    let is_html = integration.kind() == "email" && key.name == "html";
                    texts.insert(key.name.to_owned(), self.fill(template, is_html).into());
                }
                Form::Nested if !matches!(key.name, "tls_config" | "sigv4") => {
                    if let Some(value) = integration.settings.get(key.name) {
                        texts.insert(key.name.to_owned(), self.fill_all(value));
                    }
                }
                _ => {}
            }
        }
        if integration.kind() == "pagerduty" {
            texts.insert("details".to_owned(), self.details(texts.get("details")));
        }
        if integration.kind() == "email" {
            texts.insert("subject".to_owned(), self.fill(SUBJECT, false).into());
        }
        texts.insert("status".to_owned(), self.message.status().into());
        texts.insert("group_key".to_owned(), self.message.group_key.into());
        if matches!(integration.kind(), "webhook" | "alertmanager") {
            let max_alerts = usize::try_from(integration.number("max_alerts")).unwrap_or_default();
            texts.insert("message".to_owned(), self.message.webhook(max_alerts));
        }
        (Json::Object(texts), self.broken)
    }

    /// Alertmanager's details, where the file gives no others of the same name.
    fn details(&mut self, own: Option<&Json>) -> Json {
        let defaults = [
            (
                "firing",
                r#"{{ template "pagerduty.default.instances" .Alerts.Firing }}"#,
            ),
            (
                "resolved",
                r#"{{ template "pagerduty.default.instances" .Alerts.Resolved }}"#,
            ),
            ("num_firing", "{{ .Alerts.Firing | len }}"),
            ("num_resolved", "{{ .Alerts.Resolved | len }}"),
        ];
        let mut details: BTreeMap<String, Json> = BTreeMap::new();
        for (name, template) in defaults {
            details.insert(name.to_owned(), self.fill(template, false).into());
        }
        let own = own.and_then(Json::as_object).into_iter().flatten();
        details.extend(own.map(|(name, text)| (name.clone(), text.clone())));
        json!(details)
    }

    fn fill_all(&mut self, value: &Json) -> Json {
        match value {
            Json::String(text) => self.fill(text, false).into(),
            Json::Array(items) => items.iter().map(|item| self.fill_all(item)).collect(),
            Json::Object(entries) => {
                let entries = entries.iter();
                Json::Object(
                    entries
                        .map(|(name, value)| (name.clone(), self.fill_all(value)))
                        .collect(),
                )
            }
            other => other.clone(),
        }
    }

    fn fill(&mut self, text: &str, is_html: bool) -> String {
        if !text.contains("{{") {
            return text.to_owned();
        }
        let bounds = Bounds {
            output_bytes: MAX_TEXT_BYTES,
            ..Bounds::default()
        };
        let written =
            Template::parse("notification", text, &[], &self.functions).and_then(|template| match is_html {
                true => template.html(self.templates, &self.data, &self.functions, bounds),
                false => template.text(self.templates, &self.data, &[], &self.functions, bounds),
            });
        match written {
            Ok(written) => written,
            Err(error) => {
                let plain = self.plain(&error.to_string());
                self.broken = Some(error.to_string());
                plain
            }
        }
    }

    /// What people get instead of a broken template: nobody sleeps through an alert because of a typing mistake.
    fn plain(&self, error: &str) -> String {
        let alerts: Vec<String> = self
            .message
            .alerts
            .iter()
            .map(|alert| {
                let labels: Vec<String> = alert
                    .labels
                    .iter()
                    .map(|(name, value)| format!("{name}={value}"))
                    .collect();
                labels.join(" ")
            })
            .collect();
        let text = format!(
            "[{}:{}] {} (the template of this text is broken: {error})",
            self.message.status().to_uppercase(),
            alerts.len(),
            alerts.join("; ")
        );
        cut(&text, 4_000)
    }
}
