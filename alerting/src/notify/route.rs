//! The routing tree, and the routes that match an alert.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_promql::parse::parse_duration;
use quorate_series::{Labels, Matcher};
use quorate_yaml::{Diagnostics, Fields, Node};

use super::matchers::{all_match, read_matchers, show_matcher};
use super::render::Text;

/// How deep routes may nest.
const MAX_DEPTH: usize = 50;
/// The maximum number of labels of a route, including inherited ones. It is limited because each label is rendered for
/// each notification.
const MAX_LABELS: usize = 100;
/// How many steps the escalation of a route may have.
const MAX_ESCALATIONS: usize = 10;

/// The memory limit for all routes together. It is needed because each route copies the settings that it inherits, so a
/// small file could take a lot of memory.
const MAX_TREE_BYTES: usize = 128 << 20;

/// The receivers and time intervals that the file defines, and that routes may refer to.
pub(super) struct Names<'a> {
    pub(super) receivers: BTreeSet<&'a str>,
    pub(super) intervals: BTreeSet<&'a str>,
}

/// A step of a route's `escalations`.
#[derive(Clone, Debug)]
pub struct Escalation {
    /// How long an alert waits for an acknowledgement before this step, in milliseconds.
    pub after_ms: i64,
    /// The name of the receiver.
    pub receiver: String,
    /// The index of the route that notifies for this step.
    pub(super) route: usize,
}

/// A node of the routing tree, including the settings that it inherits.
#[derive(Clone, Debug)]
pub struct Route {
    /// The name of the receiver.
    pub receiver: String,
    /// The labels by which alerts are grouped. `None` means all labels.
    pub group_by: Option<BTreeSet<String>>,
    /// How long the first notification of a group waits for more alerts, in milliseconds.
    pub group_wait_ms: i64,
    /// `group_interval`: how long a group waits before it notifies of changes, in milliseconds.
    pub group_interval_ms: i64,
    /// `repeat_interval`: after how long a notification is repeated, in milliseconds.
    pub repeat_interval_ms: i64,
    /// The time intervals during which the route is muted.
    pub mute_time_intervals: Vec<String>,
    /// The time intervals outside of which the route is muted.
    pub active_time_intervals: Vec<String>,
    /// The matchers of this route and of its ancestors. They form the route's part of a group key.
    pub key: String,
    /// Who else is notified of alerts that nobody acknowledges, in order.
    pub escalations: Vec<Escalation>,
    /// After how long an acknowledgement expires, in milliseconds. 0 means that it never expires.
    pub acknowledgement_timeout_ms: i64,
    /// Whether the route represents a step of another route's escalation. Such a route is not in the tree.
    pub is_escalation: bool,
    /// What notifications see as `.RouteLabels`.
    pub(super) labels: Arc<BTreeMap<String, Text>>,
    /// The route's own matchers, without those of its ancestors.
    pub matchers: Vec<Matcher>,
    goes_on: bool,
    /// The indexes of the route's children.
    pub routes: Vec<usize>,
}

/// All routes; the first is the root.
#[derive(Clone, Debug)]
pub struct Routes(Vec<Route>);

impl Routes {
    /// Returns the route at this index.
    pub fn get(&self, at: usize) -> Option<&Route> {
        self.0.get(at)
    }

    /// Iterates over all routes, including the routes of escalation steps.
    pub fn iter(&self) -> impl Iterator<Item = &Route> {
        self.0.iter()
    }

    /// Returns the indexes of the routes that handle an alert, which are the deepest matching routes. Among siblings,
    /// the first matching route ends the search, unless that route has `continue`.
    pub fn of(&self, labels: &Labels) -> Vec<usize> {
        let mut found = Vec::new();
        self.find(0, labels, &mut found);
        found
    }

    /// Adds the routes at or below `at` that handle an alert to `found`. Returns whether the route at `at` matches.
    fn find(&self, at: usize, labels: &Labels, found: &mut Vec<usize>) -> bool {
        let Some(route) = self.0.get(at) else { return false };
        if !all_match(&route.matchers, labels) {
            return false;
        }
        let before = found.len();
        for child in &route.routes {
            if self.find(*child, labels, found) && !self.0.get(*child).is_some_and(|child| child.goes_on) {
                break;
            }
        }
        if found.len() == before {
            found.push(at);
        }
        true
    }

    /// Reads the routing tree of a configuration.
    pub(super) fn read(node: &Node, names: &Names<'_>, diagnostics: &Diagnostics) -> Routes {
        let mut routes = Routes(Vec::new());
        let top = Route {
            receiver: String::new(),
            group_by: Some(BTreeSet::new()),
            group_wait_ms: 30_000,
            group_interval_ms: 300_000,
            repeat_interval_ms: 4 * 3_600_000,
            mute_time_intervals: Vec::new(),
            active_time_intervals: Vec::new(),
            key: String::new(),
            escalations: Vec::new(),
            acknowledgement_timeout_ms: 0,
            is_escalation: false,
            labels: Arc::default(),
            matchers: Vec::new(),
            goes_on: false,
            routes: Vec::new(),
        };
        routes.add(node, &top, names, diagnostics, 0, &mut 0);
        if let Some(root) = routes.0.first() {
            for (what, is_wrong) in [
                (
                    "root route must specify a default receiver",
                    root.receiver.is_empty(),
                ),
                ("root route must not have any matchers", !root.matchers.is_empty()),
                (
                    "root route must not have any mute time intervals",
                    !root.mute_time_intervals.is_empty(),
                ),
                (
                    "root route must not have any active time intervals",
                    !root.active_time_intervals.is_empty(),
                ),
                ("cannot have continue in root route", root.goes_on),
            ] {
                if is_wrong {
                    diagnostics.at(node, what);
                }
            }
        }
        routes
    }

    /// Reads a route that inherits from the root, and returns its index. The new route gets no alerts until its index
    /// is passed to [`Routes::try_first`].
    pub(super) fn read_child(
        &mut self,
        node: &Node,
        names: &Names<'_>,
        diagnostics: &Diagnostics,
        tree_bytes: &mut usize,
    ) -> Option<usize> {
        let root = Route {
            routes: Vec::new(),
            ..self.0.first()?.clone()
        };
        Some(self.add(node, &root, names, diagnostics, 1, tree_bytes))
    }

    /// Inserts routes as the first children of the root.
    pub(super) fn try_first(&mut self, routes: Vec<usize>) {
        if let Some(root) = self.0.first_mut() {
            root.routes.splice(..0, routes);
        }
    }

    /// Adds a route, followed by an extra route for each step of its escalation. Returns the index of the route itself.
    fn push(&mut self, mut route: Route) -> usize {
        let at = self.0.len();
        for (number, step) in (at + 1..).zip(&mut route.escalations) {
            step.route = number;
        }
        let steps = route.escalations.iter().map(|step| Route {
            receiver: step.receiver.clone(),
            group_wait_ms: 0,
            // This suffix keeps an escalation from sharing a group with a route in the tree, because the keys of those
            // routes all end in a brace.
            key: format!("{}/escalation", route.key),
            escalations: Vec::new(),
            is_escalation: true,
            matchers: Vec::new(),
            ..route.clone()
        });
        let steps: Vec<Route> = steps.collect();
        self.0.push(route);
        self.0.extend(steps);
        at
    }

    /// Adds a route and its descendants, and returns its index.
    fn add(
        &mut self,
        node: &Node,
        above: &Route,
        names: &Names<'_>,
        diagnostics: &Diagnostics,
        depth: usize,
        tree_bytes: &mut usize,
    ) -> usize {
        let mut fields = Fields::of(node, diagnostics);
        let interval = |fields: &mut Fields<'_>, name: &str| fields.read(name, parse_duration);
        let defined = |(at, name): (&Node, &str), what: &str, known: &BTreeSet<&str>| {
            if !known.contains(name) {
                diagnostics.at(at, format!("undefined {what} {name:?} used in route"));
            }
            name.to_owned()
        };
        let intervals = |texts: Vec<(&Node, &str)>| {
            let texts = texts.into_iter();
            texts
                .map(|text| defined(text, "time interval", &names.intervals))
                .collect()
        };
        let receiver = fields.scalar("receiver").filter(|(_, name)| !name.is_empty());
        let matchers = read_matchers(&mut fields, "");
        let shown: Vec<String> = matchers.iter().map(show_matcher).collect();
        let own_key = format!("{{{}}}", shown.join(","));
        let receiver = receiver
            .map(|text| defined(text, "receiver", &names.receivers))
            .unwrap_or_else(|| above.receiver.clone());
        let route = Route {
            escalations: read_escalations(&mut fields, &receiver, above, names),
            acknowledgement_timeout_ms: interval(&mut fields, "acknowledgement_timeout")
                .unwrap_or(above.acknowledgement_timeout_ms),
            is_escalation: false,
            receiver,
            group_by: read_group_by(&mut fields).unwrap_or_else(|| above.group_by.clone()),
            group_wait_ms: interval(&mut fields, "group_wait").unwrap_or(above.group_wait_ms),
            group_interval_ms: interval(&mut fields, "group_interval").unwrap_or(above.group_interval_ms),
            repeat_interval_ms: interval(&mut fields, "repeat_interval").unwrap_or(above.repeat_interval_ms),
            mute_time_intervals: intervals(fields.texts("mute_time_intervals")),
            active_time_intervals: intervals(fields.texts("active_time_intervals")),
            key: match above.key.as_str() {
                "" => own_key,
                above => format!("{above}/{own_key}"),
            },
            labels: read_labels(&mut fields, &above.labels),
            matchers,
            goes_on: fields.flag("continue").unwrap_or_default(),
            routes: Vec::new(),
        };
        for (name, interval_ms) in [
            ("group_interval", route.group_interval_ms),
            ("repeat_interval", route.repeat_interval_ms),
        ] {
            if interval_ms == 0 {
                diagnostics.at(node, format!("{name} cannot be zero"));
            }
        }
        let at = self.push(route.clone());
        *tree_bytes += route.inherited_bytes();
        if *tree_bytes > MAX_TREE_BYTES {
            diagnostics.at(
                node,
                format!("with all that they inherit, the routes have more than {MAX_TREE_BYTES} bytes"),
            );
        }
        let children = fields.list("routes");
        if depth == MAX_DEPTH && !children.is_empty() {
            diagnostics.at(node, format!("routes nest more than {MAX_DEPTH} deep"));
        } else {
            let children = children.iter().map_while(|child| {
                (*tree_bytes <= MAX_TREE_BYTES)
                    .then(|| self.add(child, &route, names, diagnostics, depth + 1, tree_bytes))
            });
            let children: Vec<usize> = children.collect();
            if let Some(route) = self.0.get_mut(at) {
                route.routes = children;
            }
        }
        fields.finish();
        at
    }
}

/// Reads a route's escalation steps. A route without steps of its own inherits its parent's steps only if both have the
/// same receiver. Otherwise, alerts that a child route sends to a chat or to nobody would page the people to whom the
/// parent escalates.
fn read_escalations(fields: &mut Fields<'_>, own: &str, above: &Route, names: &Names<'_>) -> Vec<Escalation> {
    let diagnostics = fields.diagnostics();
    let is_given = fields.has_list("escalations");
    let nodes = fields.list("escalations");
    if !is_given && own == above.receiver {
        return above.escalations.clone();
    }
    if let Some(node) = nodes.get(MAX_ESCALATIONS) {
        diagnostics.at(node, format!("a route has at most {MAX_ESCALATIONS} escalations"));
    }
    let mut steps: Vec<Escalation> = Vec::new();
    for node in nodes.iter().take(MAX_ESCALATIONS) {
        let mut step = Fields::of(node, diagnostics);
        let after_ms = step.read("after", parse_duration);
        let receiver = step.text("receiver");
        step.finish();
        let after_ms = after_ms.unwrap_or_default();
        let wrong = if after_ms <= 0 || receiver.is_empty() {
            "an escalation needs `after`, above zero, and `receiver`, such as {after: 15m, receiver: NAME}"
                .to_owned()
        } else if !names.receivers.contains(receiver.as_str()) {
            format!("undefined receiver {receiver:?} used in escalation")
        } else if receiver == own || steps.iter().any(|earlier| earlier.receiver == receiver) {
            format!("this route notifies receiver {receiver:?} already; `repeat_interval` notifies it again")
        } else if steps.last().is_some_and(|last| last.after_ms > after_ms) {
            "`after` counts from the first notification, so it can't be less than that of the step before"
                .to_owned()
        } else {
            steps.push(Escalation {
                after_ms,
                receiver,
                route: 0,
            });
            continue;
        };
        diagnostics.at(node, wrong);
    }
    steps
}

fn read_labels(fields: &mut Fields<'_>, above: &Arc<BTreeMap<String, Text>>) -> Arc<BTreeMap<String, Text>> {
    let mut labels = above.clone();
    for (name, source) in fields.map("labels") {
        match Text::parse("labels", &source) {
            Ok(_) if name.is_empty() => fields.error("invalid label name \"\" in route labels"),
            Ok(text) => drop(Arc::make_mut(&mut labels).insert(name, text)),
            Err(error) => fields.error(format!("route label {name:?}: {error}")),
        }
    }
    if labels.len() > MAX_LABELS {
        fields.error(format!(
            "a route has at most {MAX_LABELS} labels, with those that it inherits"
        ));
        return above.clone();
    }
    labels
}

/// Reads `group_by`. Returns `None` if the route inherits it, and `Some(None)` for `...`, which groups by all labels.
/// An empty list puts all alerts into one group.
fn read_group_by(fields: &mut Fields<'_>) -> Option<Option<BTreeSet<String>>> {
    let diagnostics = fields.diagnostics();
    let is_given = fields.has_list("group_by");
    let texts = fields.texts("group_by");
    let mut names = BTreeSet::new();
    for (at, name) in &texts {
        if name.is_empty() {
            diagnostics.at(at, "invalid label name \"\" in group_by list");
        }
        if !names.insert((*name).to_owned()) {
            diagnostics.at(at, format!("duplicated label {name:?} in group_by"));
        }
    }
    if !names.contains("...") {
        return is_given.then_some(Some(names));
    }
    if let [(first, _), _, ..] = texts[..] {
        diagnostics.at(
            first,
            "cannot have wildcard group_by (`...`) and other labels at the same time",
        );
    }
    Some(None)
}

impl Route {
    /// Returns the approximate memory of the route, including what it inherits and its compiled regular expressions.
    pub(super) fn memory_bytes(&self) -> usize {
        let regex_bytes: usize = self.matchers.iter().map(Matcher::regex_bytes).sum();
        size_of::<Route>() + self.inherited_bytes() + regex_bytes
    }

    fn inherited_bytes(&self) -> usize {
        let names = self.group_by.iter().flatten().chain(self.labels.keys());
        let names: usize = names.map(|name| name.len() + size_of::<(String, Text)>()).sum();
        let own = self.key.len() + self.receiver.len() + names;
        let intervals = self.mute_time_intervals.iter().chain(&self.active_time_intervals);
        let copy = size_of::<Route>()
            + own
            + intervals
                .map(|name| name.len() + size_of::<String>())
                .sum::<usize>();
        let steps = self.escalations.iter().map(|step| copy + 2 * step.receiver.len());
        own + steps.sum::<usize>()
    }

    /// Returns the labels of an alert's group under this route.
    pub fn group_labels(&self, labels: &Labels) -> Labels {
        match &self.group_by {
            Some(names) => labels.filter(|name| names.iter().any(|kept| kept.as_bytes() == name)),
            None => labels.clone(),
        }
    }
}
