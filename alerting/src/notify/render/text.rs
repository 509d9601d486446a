//! A text of the configuration that may be a template.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_go_template::{ExecError, Functions, Template, TemplateError, Value};

use crate::function_error::FunctionError;
use crate::notify::acknowledge_link::{Attention, acknowledge_url, request_line};
use crate::notify::functions::NotifyFunctions;
use crate::notify::notification::Notification;

/// The value of a key, parsed when the configuration is read.
#[derive(Clone, Debug, Default)]
pub(in crate::notify) struct Text {
    key: &'static str,
    source: Arc<str>,
    /// The parsed template. `None` if the source has no `{{`, and so is a literal text.
    template: Option<Arc<Template>>,
    /// The source of the key's default template, which `Renderer::value` falls back to if this template is broken.
    default: &'static str,
}

impl Text {
    pub(in crate::notify) fn parse(key: &'static str, source: &str) -> Result<Text, TemplateError> {
        let parse = || Template::parse(key, source, &[], &RouteFunctions::new(0, &BTreeMap::new()));
        Ok(Text {
            key,
            source: source.into(),
            template: source.contains("{{").then(parse).transpose()?.map(Arc::new),
            default: "",
        })
    }

    /// Returns a template that is built into this program.
    pub(in crate::notify) fn built_in(key: &'static str, source: &'static str) -> Text {
        Text::parse(key, source).expect("tests read every built-in template")
    }

    pub(in crate::notify) fn with_default(self, default: &'static str) -> Text {
        Text { default, ..self }
    }

    pub(in crate::notify) fn key(&self) -> &'static str {
        self.key
    }

    pub(in crate::notify) fn is_empty(&self) -> bool {
        self.source.is_empty()
    }

    /// Returns the text if it is a literal, or `None` if it is a template.
    pub(in crate::notify) fn literal(&self) -> Option<&str> {
        self.template.is_none().then_some(&self.source)
    }

    pub(super) fn source(&self) -> &str {
        &self.source
    }

    pub(super) fn template(&self) -> Option<&Template> {
        self.template.as_deref()
    }

    pub(super) fn default_text(&self) -> Text {
        Text::built_in(self.key, self.default)
    }
}

/// The template functions that add the number of omitted firing or resolved alerts to a count. With them, the built-in
/// headings show the true counts even if a text lists only some alerts.
const COUNTS: [&str; 2] = ["__allFiring", "__allResolved"];

/// The two template functions for acknowledgements. The first returns the link. The second returns the line with which
/// the built-in texts ask for an acknowledgement.
pub(in crate::notify) const ACKNOWLEDGE: [&str; 2] = ["acknowledgeURL", "__askToAcknowledge"];

/// The functions of notification templates, including those that depend on the route or the notification, such as
/// `routeLabels`.
pub(in crate::notify) struct RouteFunctions<'a> {
    others: NotifyFunctions,
    /// The route's labels. A value is `None` if the label isn't rendered yet.
    labels: &'a BTreeMap<String, Option<String>>,
    /// The label that a template has asked for, but that isn't rendered yet.
    pub(super) awaited: RefCell<Option<String>>,
    /// How many firing and how many resolved alerts a shortened text leaves out.
    pub(super) left_out: [usize; 2],
    /// The notification that is being rendered. `None` while templates are only parsed.
    pub(super) notification: Option<(&'a Notification, Attention)>,
}

impl<'a> RouteFunctions<'a> {
    pub(in crate::notify) fn new(now_ms: i64, labels: &'a BTreeMap<String, Option<String>>) -> Self {
        RouteFunctions {
            others: NotifyFunctions { now_ms },
            labels,
            awaited: RefCell::new(None),
            left_out: [0; 2],
            notification: None,
        }
    }
}

impl Functions for RouteFunctions<'_> {
    fn knows(&self, name: &str) -> bool {
        name == "routeLabels"
            || COUNTS.contains(&name)
            || ACKNOWLEDGE.contains(&name)
            || self.others.knows(name)
    }

    fn call(&self, name: &str, arguments: &[Value]) -> Result<Value, ExecError> {
        if let Some(at) = COUNTS.iter().position(|count| *count == name) {
            let [Value::Int(shown)] = arguments else {
                return Err(FunctionError::CountArgument(COUNTS[at]).into());
            };
            return Ok(Value::Int(
                shown.saturating_add_unsigned(self.left_out[at] as u64),
            ));
        }
        if let Some(at) = ACKNOWLEDGE.iter().position(|known| *known == name) {
            if !arguments.is_empty() {
                return Err(FunctionError::NoArguments(ACKNOWLEDGE[at]).into());
            }
            let text = self.notification.and_then(|(notification, attention)| match at {
                0 => acknowledge_url(notification),
                _ => Some(request_line(notification, attention)),
            });
            return Ok(text.unwrap_or_default().into());
        }
        if name != "routeLabels" {
            return self.others.call(name, arguments);
        }
        let [Value::Text(label)] = arguments else {
            return Err(FunctionError::RouteLabelArgument.into());
        };
        match self.labels.get(&**label) {
            None => Ok("".into()),
            Some(Some(value)) => Ok(value.as_str().into()),
            Some(None) => {
                self.awaited.replace(Some(label.to_string()));
                Err(FunctionError::RouteLabelCycle(label.clone()).into())
            }
        }
    }
}
