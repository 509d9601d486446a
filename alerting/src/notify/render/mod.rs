//! Renders the texts of a notification. The notification can be sent even if a template is broken or the group is very
//! large.

mod limit;
mod text;

use std::collections::BTreeMap;

pub(super) use limit::Limit;
pub(super) use text::{ACKNOWLEDGE, RouteFunctions, Text};

use quorate_go_template::{Bounds, MapKind, TemplateError, Templates, Value};

use super::acknowledge_link::{Attention, acknowledge_url};
use super::message::{MAX_TEMPLATE_ALERTS, Message, OMITTED, TemplateData};
use super::{Notification, Transport};

/// How many execution steps a template may take for each alert, in addition to the default budget.
const STEPS_PER_ALERT: u32 = 500;
/// The size limit for all texts of an attempt together.
const MAX_TOTAL_BYTES: usize = 64 << 20;
/// The size limit for a value that isn't prose, such as a colour, a key or an address.
const MAX_VALUE_BYTES: usize = 64 << 10;
/// The size limit for the list of labels that replaces a broken template.
const MAX_FALLBACK_BYTES: usize = 4_000;
const MAX_FALLBACK_LABELS: usize = 50;
const MAX_WARNINGS: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    Plain,
    /// Values are escaped according to their context in HTML.
    Html,
    /// Values are escaped according to their context in a URL.
    Url,
    /// The result is parsed by a program, so no note such as "and N more" may be added to it.
    Data,
}

/// Why a template gave no text.
#[derive(Debug, thiserror::Error)]
pub(super) enum RenderError {
    #[error(transparent)]
    Template(#[from] TemplateError),
    #[error("templates see the details of at most {MAX_TEMPLATE_ALERTS} alerts")]
    TooManyAlerts,
    #[error("the templates of this notification have used up their time, or their {MAX_TOTAL_BYTES} bytes")]
    Exhausted,
}

/// The plain text that is sent in place of a broken template.
pub(super) struct Fallback(pub(super) String);

/// The parts of the configuration that the texts of a notification can refer to.
#[derive(Clone, Copy)]
pub(super) struct RouteTemplates<'a> {
    /// The defined templates.
    pub(super) defined: &'a Templates,
    /// The `labels` of the notification's route; `None` if the route no longer exists.
    pub(super) labels: Option<&'a BTreeMap<String, Text>>,
    pub(super) attention: Attention,
}

/// Renders the texts for one attempt, and collects warnings about them.
pub(super) struct Renderer<'a> {
    templates: RouteTemplates<'a>,
    message: Message<'a>,
    /// The transport, which limits the rendering time of an attempt.
    transport: Option<&'a dyn Transport>,
    /// The values that templates see. They are built when the first template runs, since a webhook usually has none.
    data: Option<TemplateData>,
    /// The route's labels. A value is `None` until it is rendered.
    route_labels: BTreeMap<String, Option<String>>,
    /// The value that templates see as `.RouteLabels`. It is `None` until the route's labels are rendered.
    route_labels_value: Option<Value>,
    total_bytes: usize,
    warnings: Vec<String>,
}

impl<'a> Renderer<'a> {
    pub(super) fn new(
        templates: RouteTemplates<'a>,
        notification: &'a Notification,
        transport: Option<&'a dyn Transport>,
    ) -> Renderer<'a> {
        Renderer {
            templates,
            message: Message::of(notification),
            transport,
            data: None,
            route_labels: BTreeMap::new(),
            route_labels_value: None,
            total_bytes: 0,
            warnings: Vec::new(),
        }
    }

    pub(super) fn message(&self) -> Message<'a> {
        self.message
    }

    /// Returns the link that acknowledges the alerts, if the notification asks for an acknowledgement.
    pub(super) fn wanted_acknowledge_url(&self) -> Option<String> {
        (self.templates.attention != Attention::NotWanted)
            .then(|| acknowledge_url(self.message.notification))?
    }

    /// Restricts the message to its first `count` alerts, as `max_alerts` asks.
    pub(super) fn keep_first(&mut self, count: usize) {
        if let Some(alerts) = self.message.notification.alerts.get(..count) {
            // The route's labels are rendered first, because they must see the whole group.
            self.render_route_labels();
            self.message.alerts = alerts;
            self.data = None;
        }
    }

    pub(super) fn warn(&mut self, what: String) {
        let what = crate::text::cut(&what, 300);
        if self.warnings.len() < MAX_WARNINGS && !self.warnings.contains(&what) {
            self.warnings.push(what);
        }
    }

    /// Counts the memory of a value that is built from a rendered text against the attempt's limit. Returns `false`,
    /// and counts nothing, if the limit would be exceeded.
    pub(super) fn reserve(&mut self, bytes: usize) -> bool {
        let has_room = self.total_bytes + bytes <= MAX_TOTAL_BYTES;
        self.total_bytes += if has_room { bytes } else { 0 };
        has_room
    }

    /// Calls `render`, and discards the warnings that it added if it returns `None`.
    pub(super) fn tentatively<T>(&mut self, render: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let before = self.warnings.len();
        let rendered = render(self);
        if rendered.is_none() {
            self.warnings.truncate(before);
        }
        rendered
    }

    pub(super) fn into_warning(self) -> Option<String> {
        (!self.warnings.is_empty()).then(|| self.warnings.join("; "))
    }

    /// Like `fit`, but with the default limit, for a service that specifies no length limit.
    pub(super) fn text(&mut self, text: &Text) -> String {
        self.fit(text, Limit::DEFAULT)
    }

    /// Renders prose. If it is too long, it is rendered with fewer alerts and ends with "and N more".
    pub(super) fn fit(&mut self, text: &Text, limit: Limit) -> String {
        self.prose(text, Format::Plain, limit)
    }

    /// Like `fit`, but renders HTML.
    pub(super) fn fit_html(&mut self, text: &Text, limit: Limit) -> String {
        self.prose(text, Format::Html, limit)
    }

    /// Renders prose. If it is too long, it is truncated as in Alertmanager, and ends with "…". If the template exceeds
    /// its execution budget, it is rendered with fewer alerts instead.
    pub(super) fn cut(&mut self, text: &Text, limit: Limit) -> String {
        let whole = self.run(text, Format::Plain, None, limit.max_size());
        match whole {
            Ok(whole) if limit.holds(&whole) => whole,
            Ok(whole) => {
                self.warn(format!("`{}` was cut to {limit}", text.key()));
                limit.cut(&whole, "…")
            }
            Err(_) => self
                .shorten(text, Format::Plain, limit, whole)
                .unwrap_or_else(|error| self.fallback(text, Format::Plain, limit, &error)),
        }
    }

    /// Renders a text that a program parses. If it is too long, it is rendered with fewer alerts.
    pub(super) fn data(&mut self, text: &Text, limit: Limit) -> Result<String, Fallback> {
        let whole = self.run(text, Format::Data, None, limit.max_size());
        self.shorten(text, Format::Data, limit, whole)
            .map_err(|error| Fallback(self.fallback(text, Format::Plain, limit, &error)))
    }

    /// Renders a value that the service interprets, such as a colour or a priority. If the template is broken, the
    /// key's default is used instead of the usual list of labels, which the service would refuse.
    pub(super) fn value(&mut self, text: &Text) -> String {
        self.short_value(text, Format::Data).unwrap_or_else(|error| {
            self.warn(format!(
                "`{}` has its default, since its template is broken: {error}",
                text.key()
            ));
            self.short_value(&text.default_text(), Format::Data)
                .unwrap_or_default()
        })
    }

    /// Renders a short value. Unlike `value`, it fails if the template is broken, instead of using the key's default.
    pub(super) fn exactly(&mut self, text: &Text) -> Result<String, RenderError> {
        self.short_value(text, Format::Data)
    }

    /// Renders a URL, in which inserted values can't add to the path or the query.
    pub(super) fn url(&mut self, text: &Text) -> Result<String, RenderError> {
        self.short_value(text, Format::Url)
    }

    /// Renders a text with all alerts, or returns the error of its template.
    pub(super) fn whole(&mut self, text: &Text, is_html: bool) -> Result<String, RenderError> {
        let format = if is_html { Format::Html } else { Format::Plain };
        self.run(text, format, None, MAX_TOTAL_BYTES / 4)
    }

    /// The rendered `labels` of the route.
    pub(super) fn route_labels(&mut self) -> BTreeMap<String, String> {
        self.render_route_labels();
        let all = self.route_labels.iter();
        all.filter_map(|(name, value)| Some((name.clone(), value.clone()?)))
            .collect()
    }

    fn short_value(&mut self, text: &Text, format: Format) -> Result<String, RenderError> {
        let whole = self.run(text, format, None, MAX_VALUE_BYTES);
        self.shorten(text, format, Limit::Bytes(MAX_VALUE_BYTES), whole)
    }

    fn prose(&mut self, text: &Text, format: Format, limit: Limit) -> String {
        let whole = self.run(text, format, None, limit.max_size());
        self.shorten(text, format, limit, whole)
            .unwrap_or_else(|error| self.fallback(text, format, limit, &error))
    }

    /// Returns `whole`, the text rendered with all alerts, if it is within the limit. Otherwise renders the text with
    /// about as many alerts as fit. If not even one alert fits, the text is truncated. Fails if the template is broken.
    fn shorten(
        &mut self,
        text: &Text,
        format: Format,
        limit: Limit,
        whole: Result<String, RenderError>,
    ) -> Result<String, RenderError> {
        let all = self.message.alerts.len();
        let whole = match whole {
            Ok(whole) if limit.holds(&whole) => return Ok(whole),
            Ok(whole) => Some(whole),
            Err(RenderError::Template(error)) if !error.is_over_budget() && all <= MAX_TEMPLATE_ALERTS => {
                return Err(error.into());
            }
            Err(_) => None,
        };
        let key = text.key();
        let max = limit.max_size();
        // The number of alerts doubles until the text is too long, and is then narrowed down by bisection. So the work
        // depends on the limit and not on the size of the group.
        let mut best = None;
        let mut fitting = 0;
        let mut too_many = all.min(MAX_TEMPLATE_ALERTS + 1);
        while too_many.saturating_sub(fitting) > 1 + fitting / 32 {
            let count = (fitting * 2).clamp(1, fitting.midpoint(too_many));
            let some = self.run(text, format, Some(count), max);
            match some.map(|some| and_more(some, all - count, format)) {
                Ok(some) if limit.holds(&some) => (best, fitting) = (Some(some), count),
                _ => too_many = count,
            }
        }
        if let Some(best) = best {
            self.total_bytes += best.len();
            self.warn(format!("`{key}` has only {fitting} of {all} alerts, to stay within {limit} and the budget of a template"));
            return Ok(best);
        }
        let first = self.run(text, format, Some(1), max);
        let (long, left_out) = match (first, whole) {
            (Ok(first), whole) if whole.as_ref() != Some(&first) => (first, all.saturating_sub(1)),
            (_, Some(whole)) => (whole, 0),
            (first, None) => (first?, 0),
        };
        self.total_bytes += long.len();
        self.warn(format!("`{key}` was cut to {limit}"));
        let ending = and_more("…".to_owned(), left_out, format);
        Ok(match format {
            Format::Html => limit.cut_html(&long, &ending),
            _ => limit.cut(&long, &ending),
        })
    }

    /// Returns the plain text that replaces a broken template, so that a typo doesn't suppress an alert.
    fn fallback(&mut self, text: &Text, format: Format, limit: Limit, error: &RenderError) -> String {
        self.warn(format!(
            "`{}` is a plain text, since its template is broken: {error}",
            text.key()
        ));
        let alerts = self.message.alerts;
        let mut plain = format!("[{}:{}]", self.message.status().to_uppercase(), alerts.len());
        for (at, alert) in alerts.iter().enumerate() {
            if plain.len() > MAX_FALLBACK_BYTES || self.total_bytes > MAX_TOTAL_BYTES {
                plain += &format!("; and {} more", alerts.len() - at);
                break;
            }
            plain += if at == 0 { "" } else { ";" };
            for (name, value) in alert.labels.iter().take(MAX_FALLBACK_LABELS) {
                plain += &format!(" {name}={}", crate::text::cut(value, 200));
            }
        }
        let why = crate::text::cut(&error.to_string(), 300);
        plain += &format!(" (the template of this text is broken: {why})");
        if format == Format::Html {
            plain = plain
                .replace('&', "&amp;")
                .replace('<', "&lt;")
                .replace('>', "&gt;");
        }
        self.total_bytes += plain.len();
        let ending = "… (the template of this text is broken)";
        match format {
            _ if limit.holds(&plain) => plain,
            Format::Html => limit.cut_html(&plain, ending),
            _ => limit.cut(&plain, ending),
        }
    }

    /// Runs a template with all alerts or, if `only` is given, with at most that number of alerts.
    fn run(
        &mut self,
        text: &Text,
        format: Format,
        only: Option<usize>,
        bytes: usize,
    ) -> Result<String, RenderError> {
        if let Some(literal) = text.literal() {
            return Ok(literal.to_owned());
        }
        let route_labels = self.render_route_labels();
        let reason = self.message.notification.reason.as_str();
        let dot = self.dot(only, reason, &route_labels);
        let rendered = self.execute(text, format, &dot, only, bytes).0?;
        if only.is_none() {
            self.total_bytes += rendered.len();
        }
        Ok(rendered)
    }

    fn dot(&mut self, only: Option<usize>, reason: &str, route_labels: &Value) -> Value {
        let data = self.data.get_or_insert_with(|| TemplateData::new(self.message));
        data.value(only, reason, route_labels)
    }

    /// Executes a template. If the template failed because it needs a route label that isn't rendered yet, the second
    /// result is the name of that label.
    fn execute(
        &self,
        text: &Text,
        format: Format,
        dot: &Value,
        only: Option<usize>,
        bytes: usize,
    ) -> (Result<String, RenderError>, Option<String>) {
        let Some(template) = text.template() else {
            return (Ok(text.source().to_owned()), None);
        };
        if self.total_bytes > MAX_TOTAL_BYTES
            || self.transport.is_some_and(|transport| !transport.may_render())
        {
            return (Err(RenderError::Exhausted), None);
        }
        let usual = Bounds::default();
        let alerts = self.message.alerts.len();
        let bounds = Bounds {
            steps: usual.steps + STEPS_PER_ALERT * alerts.min(MAX_TEMPLATE_ALERTS) as u32,
            output_bytes: usual.output_bytes.max(bytes),
            ..Bounds::default()
        };
        let templates = self.templates.defined;
        let mut functions = RouteFunctions::new(self.message.notification.decided_at_ms, &self.route_labels);
        functions.notification = Some((self.message.notification, self.templates.attention));
        if let Some(shown) = only {
            let resolved = self
                .message
                .alerts
                .iter()
                .filter(|alert| self.message.is_resolved(alert))
                .count();
            // Resolved alerts are left out first, and firing alerts only after them.
            let left_out = alerts.saturating_sub(shown);
            functions.left_out = [left_out.saturating_sub(resolved), left_out.min(resolved)];
        }
        let mut rendered = Err(RenderError::Exhausted);
        let mut work = || {
            let written = match format {
                Format::Plain | Format::Data => template.text(templates, dot, &[], &functions, bounds),
                Format::Html => template.html(templates, dot, &functions, bounds),
                Format::Url => template.url(templates, dot, &functions, bounds),
            };
            rendered = match written {
                Ok(text) if alerts > MAX_TEMPLATE_ALERTS && text.contains(OMITTED) => {
                    Err(RenderError::TooManyAlerts)
                }
                other => other.map_err(RenderError::from),
            };
        };
        match self.transport {
            Some(transport) => transport.compute(&mut work),
            None => work(),
        }
        (rendered, functions.awaited.into_inner())
    }

    /// Renders the route's labels once, and returns them as `.RouteLabels`. A label whose template refers to other
    /// labels is rendered after them.
    fn render_route_labels(&mut self) -> Value {
        if let Some(value) = &self.route_labels_value {
            return value.clone();
        }
        let no_labels = BTreeMap::new();
        let texts = self.templates.labels.unwrap_or(&no_labels);
        self.route_labels = texts.keys().map(|name| (name.clone(), None)).collect();
        let sources = Value::texts(
            MapKind::Labels,
            texts.iter().map(|(name, text)| (name, text.source())),
        );
        for name in texts.keys() {
            // This uses an explicit stack instead of recursion, because the template of each label may itself nest up
            // to the maximum depth.
            let mut waiting = vec![name.clone()];
            while let Some(name) = waiting.pop() {
                let (Some(text), Some(None)) = (texts.get(&name), self.route_labels.get(&name)) else {
                    continue;
                };
                let dot = text
                    .template()
                    .map_or(Value::Nil, |_| self.dot(None, "unknown", &sources));
                match self.execute(text, Format::Plain, &dot, None, 0) {
                    (Ok(value), _) => {
                        self.total_bytes += value.len();
                        self.route_labels.insert(name, Some(value));
                    }
                    (Err(_), Some(first)) if first != name && !waiting.contains(&first) => {
                        waiting.extend([name, first]);
                    }
                    (Err(error), _) => {
                        self.warn(format!("the route label {name:?} is left out: {error}"));
                        self.route_labels.remove(&name);
                    }
                }
            }
        }
        let rendered = self.route_labels.iter();
        let value = Value::texts(
            MapKind::Labels,
            rendered.filter_map(|(name, value)| Some((name, value.as_ref()?))),
        );
        self.route_labels_value.insert(value).clone()
    }
}

/// Appends a note that says how many alerts were left out. Nothing is appended if none were, or if the text is data or
/// a URL.
fn and_more(mut text: String, left_out: usize, format: Format) -> String {
    let note = match (left_out, format) {
        (0, _) | (_, Format::Data | Format::Url) => return text,
        (1, _) => "and 1 more alert".to_owned(),
        _ => format!("and {left_out} more alerts"),
    };
    match text.rfind("</body>").filter(|_| format == Format::Html) {
        Some(end) => text.insert_str(end, &format!("<p style=\"text-align:center\">{note}</p>")),
        None => text = format!("{}\n\n{note}", text.trim_end()),
    }
    text
}
