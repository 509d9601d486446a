//! Converts an AlertmanagerConfig into a fragment of the notification configuration.

mod receivers;

use std::cell::RefCell;

use quorate_alerting::notify::file_key;
use quorate_config::OperatorConfig;
use serde_json::{Value, json};

use crate::entries::Parsed;
use crate::object::{Name, to_yaml};
use crate::report::Findings;
use crate::secrets::Secrets;
use crate::spec::{Fields, Keys, References, put};

const OF_ROUTE: [(&str, &str); 4] = [
    ("groupWait", "group_wait"),
    ("groupInterval", "group_interval"),
    ("repeatInterval", "repeat_interval"),
    ("continue", "continue"),
];

struct Reader<'a> {
    name: &'a Name,
    /// The matcher that confines the object's route and inhibition rules to its namespace.
    confinement: Option<String>,
}

/// Returns the text of the fragment. It is validated later by the ruler, because it may depend on the section `global`
/// of the tenant's configuration.
pub(crate) fn read(name: &Name, spec: Value, config: &OperatorConfig, secrets: &Secrets) -> Parsed<String> {
    let findings = RefCell::new(Findings::default());
    let mut spec = Fields::new("spec".into(), spec, &findings);
    let mut references = References::new(&name.namespace, false, Some(secrets));
    let reader = Reader {
        name,
        confinement: (!config.has_global_routes(&name.namespace))
            .then(|| matcher("namespace", "=", &name.namespace)),
    };
    let mut fragment = Keys::new();
    let rules = spec.sections("inhibitRules").into_iter();
    let rules = Value::from_iter(rules.map(|rule| reader.inhibit_rule(rule)));
    fragment.insert("inhibit_rules".into(), rules);
    let receivers = spec.sections("receivers");
    let intervals = spec.sections("muteTimeIntervals");
    if let Some(route) = spec.section("route") {
        fragment.insert("route".into(), reader.route(route, true));
        let receivers = receivers.into_iter().map(|mut receiver| {
            let name = reader.required_name(&mut receiver, "name");
            receivers::read(name, receiver, &mut references)
        });
        fragment.insert("receivers".into(), receivers.collect());
        let intervals = intervals
            .into_iter()
            .map(|interval| reader.time_interval(interval));
        fragment.insert("time_intervals".into(), intervals.collect());
    } else if !receivers.is_empty() {
        spec.warn("receivers", "they have no effect without a `route`");
    }
    spec.finish();
    references.finish(findings.into_inner(), |Findings { errors, .. }| {
        let text = to_yaml(&fragment.into());
        match file_key(&text) {
            Ok(None) => {}
            Ok(Some(key)) => errors.push(format!("`{key}` would name a file of the nodes; use a Secret")),
            Err(error) => errors.push(error.what),
        }
        text
    })
}

/// Formats a matcher. `show_matcher` isn't used, because it would also escape tabs and the like, which `parse_matchers`
/// doesn't read back.
fn matcher(name: &str, operator: &str, value: &str) -> String {
    let value = value
        .replace('\\', r"\\")
        .replace('\n', r"\n")
        .replace('"', "\\\"");
    format!("{name}{operator}\"{value}\"")
}

impl Reader<'_> {
    /// Prefixes a name with the object's name, because receivers and time intervals of different objects may have equal
    /// names.
    fn qualified(&self, name: String) -> String {
        format!("{}/{name}", self.name)
    }

    fn required_name(&self, fields: &mut Fields<'_>, key: &str) -> String {
        if !fields.has(key) {
            fields.error(key, "expected a name");
        }
        self.qualified(fields.text(key).unwrap_or_default())
    }

    fn matchers(&self, fields: &mut Fields<'_>, key: &str, is_confined: bool) -> Vec<String> {
        let own = fields.sections(key).into_iter().map(|mut one| {
            let usual = if one.flag("regex") == Some(true) {
                "=~"
            } else {
                "="
            };
            let operator = one.text("matchType").unwrap_or_else(|| usual.into());
            if !["=", "!=", "=~", "!~"].contains(&operator.as_str()) {
                one.error(
                    "matchType",
                    &format!("expected =, !=, =~ or !~, found {operator:?}"),
                );
            }
            let name = one.text("name");
            let value = one.text("value");
            one.finish_strictly();
            matcher(&name.unwrap_or_default(), &operator, &value.unwrap_or_default())
        });
        own.chain(self.confinement.clone().filter(|_| is_confined))
            .collect()
    }

    fn route(&self, mut fields: Fields<'_>, is_top: bool) -> Value {
        let mut route = Keys::new();
        fields.rename(&OF_ROUTE, &mut route);
        if is_top {
            // One object's route must not stop alerts from reaching the routes of other objects or of the main
            // configuration.
            route.insert("continue".into(), true.into());
        }
        // A child route whose receiver is missing or empty inherits its parent's.
        let receiver = if is_top {
            Some(self.required_name(&mut fields, "receiver"))
        } else {
            fields.text("receiver").map(|name| self.qualified(name))
        };
        put(&mut route, "receiver", receiver);
        route.insert(
            "matchers".into(),
            self.matchers(&mut fields, "matchers", is_top).into(),
        );
        // Leave an empty list out, as the Prometheus operator does, so that the route inherits its parent's `group_by`.
        let group_by = Some(fields.texts("groupBy")).filter(|names| !names.is_empty());
        put(&mut route, "group_by", group_by);
        for (field, key) in [
            ("muteTimeIntervals", "mute_time_intervals"),
            ("activeTimeIntervals", "active_time_intervals"),
        ] {
            let names = fields.texts(field).into_iter().map(|name| self.qualified(name));
            route.insert(key.into(), names.collect());
        }
        let children = fields.sections("routes").into_iter();
        route.insert(
            "routes".into(),
            children.map(|child| self.route(child, false)).collect(),
        );
        if is_top {
            fields.finish();
        } else {
            fields.finish_strictly();
        }
        route.into()
    }

    fn inhibit_rule(&self, mut fields: Fields<'_>) -> Value {
        let rule = json!({
            "source_matchers": self.matchers(&mut fields, "sourceMatch", true),
            "target_matchers": self.matchers(&mut fields, "targetMatch", true),
            "equal": fields.texts("equal"),
        });
        fields.finish();
        rule
    }

    fn time_interval(&self, mut fields: Fields<'_>) -> Value {
        let parts = fields.sections("timeIntervals").into_iter().map(|mut part| {
            let days = part.sections("daysOfMonth").into_iter().map(|mut days| {
                let [start, end] = ["start", "end"].map(|key| days.take(key).unwrap_or(0.into()));
                days.finish();
                format!("{start}:{end}")
            });
            let days = Some(Vec::from_iter(days)).filter(|days| !days.is_empty());
            let mut keys = Keys::new();
            put(&mut keys, "days_of_month", days);
            part.finish_into(&mut keys);
            keys
        });
        let interval =
            json!({"time_intervals": Vec::from_iter(parts), "name": self.required_name(&mut fields, "name")});
        fields.finish();
        interval
    }
}
