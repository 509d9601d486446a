//! Alertmanager's configuration file.

mod fragment;

use std::collections::BTreeMap;

use quorate_go_template::{TemplateError, Templates};
use quorate_sorting::Order as _;
use quorate_yaml::{Diagnostic, Diagnostics, Fields, Node, Value, check_aliases};

pub use self::fragment::{Fragment, FragmentProblems};
use super::Notification;
use super::acknowledge_link::Attention;
use super::exchange::{Outcome, Transport};
use super::inhibit::InhibitRule;
use super::intervals::Interval;
use super::on_call::{OnCall, Overrides};
use super::receivers::{Globals, Integration, Report};
use super::render::{RenderError, Renderer, RouteFunctions, RouteTemplates, Text};
use super::route::{Names, Route, Routes};

/// The templates that every configuration has.
const DEFAULT_TEMPLATES: &str = include_str!("../default.tmpl");
/// The configuration that is used for a tenant that hasn't stored one. Nobody is notified, but the tenant's alerts are
/// still visible.
const NOBODY: &str = "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n";

/// The bytes of memory that a configuration takes for each byte of its parsed YAML. This is an estimate, which assumes
/// that a configuration keeps three copies of each string.
const MEMORY_PER_PARSED_BYTE: usize = 3;
/// The approximate memory of an integration with its default templates.
const INTEGRATION_BYTES: usize = 4 << 10;

/// A parsed Alertmanager configuration.
#[derive(Clone, Debug)]
pub struct NotifyConfig {
    /// The tree of routes.
    pub routes: Routes,
    /// The integrations of each receiver. A receiver with a schedule has none of its own.
    pub receivers: BTreeMap<String, Vec<Integration>>,
    /// The people and the schedules.
    pub on_call: OnCall,
    /// The inhibition rules.
    pub inhibit_rules: Vec<InhibitRule>,
    /// The time intervals, by name.
    pub intervals: BTreeMap<String, Vec<Interval>>,
    /// Templates by name.
    pub templates: Templates,
    /// Patterns of template files, as written.
    pub template_patterns: Vec<String>,
    /// `resolve_timeout`: after how long an alert without updates counts as resolved, in milliseconds.
    pub resolve_timeout_ms: i64,
    /// Warnings in the order of the file, for example about keys that have no effect. For a stored configuration, the
    /// list also includes the errors.
    pub warnings: Vec<Diagnostic>,
    /// The problems of each [`Fragment`] that has any.
    pub fragment_problems: BTreeMap<String, FragmentProblems>,
    /// The names of receivers and time intervals that a fragment defines a second time.
    pub shared_names: Vec<String>,
    /// The approximate memory of the parsed YAML, with its aliases expanded.
    parsed_bytes: usize,
}

/// A template file that comes with a configuration.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct TemplateFile {
    /// The name of the file, for messages.
    pub name: String,
    /// The content of the file.
    pub text: String,
}

impl NotifyConfig {
    /// Parses a new configuration and the template files that it names, and reports all of their errors.
    pub fn read(text: &str, files: &[TemplateFile]) -> Result<NotifyConfig, Vec<Diagnostic>> {
        check_aliases(text).map_err(|error| vec![error.into()])?;
        let (config, diagnostics) = NotifyConfig::read_with_diagnostics(text, files, &[])?;
        if diagnostics.is_empty() {
            Ok(config)
        } else {
            Err(diagnostics)
        }
    }

    /// Parses a stored configuration, which was accepted earlier, perhaps by an older version. Errors that
    /// [`NotifyConfig::read`] would fail on are reported as warnings. An invalid integration fails at each delivery
    /// attempt, while the other integrations work. Parsing fails only if the text is not valid YAML or the root route
    /// has no defined receiver.
    pub fn read_stored(text: &str, files: &[TemplateFile]) -> Result<NotifyConfig, Vec<Diagnostic>> {
        NotifyConfig::read_with_fragments(Some(text), files, &[])
    }

    /// Like [`NotifyConfig::read_stored`], but also adds fragments. If `text` is `None`, only the fragments notify
    /// anybody.
    pub fn read_with_fragments(
        text: Option<&str>,
        files: &[TemplateFile],
        fragments: &[Fragment],
    ) -> Result<NotifyConfig, Vec<Diagnostic>> {
        let (mut config, diagnostics) =
            NotifyConfig::read_with_diagnostics(text.unwrap_or(NOBODY), files, fragments)?;
        let root = config.routes.get(0);
        if !root.is_some_and(|root| config.receivers.contains_key(&root.receiver)) {
            return Err(diagnostics);
        }
        config.warnings.extend(diagnostics);
        config.warnings.order();
        Ok(config)
    }

    /// Parses a configuration and returns it with its diagnostics. Fails only if the text is not valid YAML.
    fn read_with_diagnostics(
        text: &str,
        files: &[TemplateFile],
        fragments: &[Fragment],
    ) -> Result<(NotifyConfig, Vec<Diagnostic>), Vec<Diagnostic>> {
        let report = Report::default();
        let mut config = Diagnostics::gather(text, |root, _| {
            NotifyConfig::read_root(root, files, fragments, &report)
        })?;
        config.warnings = report.warnings.into_sorted();
        report.diagnostics.extend(report.rejections.into_sorted());
        Ok((config, report.diagnostics.into_sorted()))
    }

    fn read_root(
        root: &Node,
        files: &[TemplateFile],
        fragments: &[Fragment],
        report: &Report,
    ) -> NotifyConfig {
        let diagnostics = &report.diagnostics;
        let mut fields = Fields::of(root, diagnostics);
        let mut absent = root.clone();
        absent.value = Value::Null;
        let globals = Globals::read(fields.take("global").unwrap_or(&absent), report);
        let mut schedules = BTreeMap::new();
        let receivers = read_receivers(&mut fields, &globals, &mut schedules, report);
        let on_call = OnCall::read(fields.list("people"), &schedules, &receivers, report);
        let intervals = read_intervals(&mut fields);
        let names = Names {
            receivers: receivers.keys().map(String::as_str).collect(),
            intervals: intervals.keys().map(String::as_str).collect(),
        };
        let routes = match fields.take("route") {
            Some(route) => Routes::read(route, &names, diagnostics),
            None => {
                diagnostics.at(root, "no route provided in config");
                Routes::read(&absent, &names, &Diagnostics::default())
            }
        };
        for (name, why) in [
            ("tracing", "Quorate sends no traces"),
            ("event_recorder", "`quorate alerts history` shows the events"),
        ] {
            if let Some(node) = fields.take(name) {
                report.warnings.at(node, format!("`{name}` has no effect: {why}"));
            }
        }
        let rules = fields.list("inhibit_rules").iter();
        let mut config = NotifyConfig {
            inhibit_rules: rules.map(|rule| InhibitRule::read(rule, diagnostics)).collect(),
            template_patterns: fields.strings("templates"),
            templates: read_templates(root, files, diagnostics),
            resolve_timeout_ms: globals.resolve_timeout_ms,
            warnings: Vec::new(),
            fragment_problems: BTreeMap::new(),
            shared_names: Vec::new(),
            parsed_bytes: root.memory_bytes() + files.iter().map(|file| file.text.len()).sum::<usize>(),
            routes,
            receivers,
            on_call,
            intervals,
        };
        fields.finish();
        config.add_fragments(fragments, &globals);
        config
    }

    /// Returns the approximate memory of the configuration, including its fragments and its compiled regular
    /// expressions.
    pub fn memory_bytes(&self) -> usize {
        let inhibit_rules = self.inhibit_rules.iter().map(InhibitRule::regex_bytes);
        let routes = self.routes.iter().map(Route::memory_bytes);
        let integrations = self.receivers.values().flatten().count();
        let structure_bytes: usize = inhibit_rules.chain(routes).sum();
        MEMORY_PER_PARSED_BYTE * self.parsed_bytes + structure_bytes + integrations * INTEGRATION_BYTES
    }

    /// Returns all warnings for somebody who applies the configuration at `now_ms`, in the order of the file.
    pub fn warnings_at(&self, now_ms: i64) -> Vec<Diagnostic> {
        let mut all = self.warnings.clone();
        all.extend(self.on_call.gaps(now_ms));
        all.extend(self.on_call.people_without_shifts(now_ms));
        all.order();
        all
    }

    /// Whether the notifications of each alert are independent of all other alerts. That is the case if each alert has
    /// a group of its own and there are no inhibition rules.
    pub fn notifies_each_alert_alone(&self) -> bool {
        self.inhibit_rules.is_empty() && self.routes.iter().all(|route| route.group_by.is_none())
    }

    /// Returns all integrations of a receiver. The stored delivery state identifies an integration by its position in
    /// this list. For a receiver with a schedule, the list has the integrations of all people and fallbacks.
    pub fn integrations(&self, receiver: &str) -> &[Integration] {
        if self.on_call.schedules.contains_key(receiver) {
            return &self.on_call.integrations;
        }
        self.receivers.get(receiver).map_or(&[], Vec::as_slice)
    }

    /// Returns the integrations through which a receiver is notified at `time_ms`. For a receiver with a schedule, they
    /// depend on who is on call then.
    pub fn integrations_at(&self, receiver: &str, overrides: &Overrides, time_ms: i64) -> &[Integration] {
        match self.on_call.timeline(receiver, overrides) {
            Some(timeline) => self.integrations(timeline.at(time_ms).receiver),
            None => self.integrations(receiver),
        }
    }

    /// Renders a notification and makes one attempt to deliver it through one of this configuration's integrations.
    /// `now_ms` is Unix milliseconds, for signatures.
    pub async fn send(
        &self,
        integration: &Integration,
        notification: &Notification,
        now_ms: i64,
        transport: &dyn Transport,
    ) -> Outcome {
        integration
            .send(self.templates_of(notification), notification, now_ms, transport)
            .await
    }

    fn templates_of(&self, notification: &Notification) -> RouteTemplates<'_> {
        let route = self.routes.get(notification.route);
        let has_schedule = self.on_call.schedules.contains_key(&notification.receiver);
        RouteTemplates {
            defined: &self.templates,
            labels: route.map(|route| &*route.labels),
            attention: match route {
                Some(route) if route.is_escalation => Attention::Escalated,
                Some(route) if has_schedule || !route.escalations.is_empty() => Attention::Wanted,
                _ => Attention::NotWanted,
            },
        }
    }

    /// Renders a template for a notification, as plain text or as HTML, in the same way as a template in a receiver's
    /// configuration.
    pub fn render(
        &self,
        text: &str,
        is_html: bool,
        notification: &Notification,
    ) -> Result<String, TemplateError> {
        let text = Text::parse("text", text)?;
        let rendered =
            Renderer::new(self.templates_of(notification), notification, None).whole(&text, is_html);
        rendered.map_err(|error| match error {
            RenderError::Template(error) => error,
            other => TemplateError::at("text", 1, other),
        })
    }
}

/// Reads the receivers and returns their integrations. The `on_call` section of each receiver that has one is added to
/// `schedules`.
fn read_receivers<'a>(
    fields: &mut Fields<'a>,
    globals: &Globals,
    schedules: &mut BTreeMap<String, &'a Node>,
    report: &Report,
) -> BTreeMap<String, Vec<Integration>> {
    let diagnostics = fields.diagnostics();
    let mut receivers = BTreeMap::new();
    for node in fields.list("receivers") {
        let mut receiver = Fields::of(node, diagnostics);
        let name = receiver.text("name");
        let labels = receiver.map("labels");
        if labels.get("name").is_some_and(|label| *label != name) {
            report.rejections.at(
                node,
                format!("the label `name` of receiver {name:?} has to be its name"),
            );
        }
        let integrations = Integration::read_all(&mut receiver, globals, report);
        if let Some(schedule) = receiver.take("on_call") {
            if !integrations.is_empty() {
                let what = format!(
                    "receiver {name:?} has both `on_call` and integrations; to notify both, add a route with `continue: true`"
                );
                diagnostics.at(schedule, what);
            }
            schedules.insert(name.clone(), schedule);
        }
        receiver.finish();
        if name.is_empty() {
            diagnostics.at(node, "missing name in receiver");
        }
        if receivers.insert(name.clone(), integrations).is_some() {
            diagnostics.at(node, format!("notification config name {name:?} is not unique"));
        }
    }
    receivers
}

fn read_intervals(fields: &mut Fields<'_>) -> BTreeMap<String, Vec<Interval>> {
    let diagnostics = fields.diagnostics();
    let mut named = BTreeMap::new();
    for key in ["mute_time_intervals", "time_intervals"] {
        for node in fields.list(key) {
            let mut interval = Fields::of(node, diagnostics);
            let name = interval.text("name");
            let parts = interval.list("time_intervals").iter();
            let parts = parts.map(|part| Interval::read(part, diagnostics)).collect();
            interval.finish();
            if name.is_empty() {
                diagnostics.at(node, "missing name in time interval");
            }
            if named.insert(name.clone(), parts).is_some() {
                diagnostics.at(node, format!("time interval {name:?} is not unique"));
            }
        }
    }
    named
}

fn read_templates(root: &Node, files: &[TemplateFile], diagnostics: &Diagnostics) -> Templates {
    let mut templates = Templates::default();
    let no_labels = BTreeMap::new();
    let functions = RouteFunctions::new(0, &no_labels);
    let own = [("default.tmpl", DEFAULT_TEMPLATES)].into_iter();
    let all = own.chain(files.iter().map(|file| (file.name.as_str(), file.text.as_str())));
    for (name, text) in all {
        if let Err(error) = templates.define(name, text, &functions) {
            diagnostics.at(root, error.to_string());
        }
    }
    templates
}
