//! The SLO plugins that are built into Sloth. Each plugin is a step that creates or changes the rules of an SLO.

use quorate_promql::parse_duration;
use quorate_sorting::Order as _;
use quorate_yaml::{Diagnostics, Fields, Node};

use super::{Indicator, Objective, section};
use crate::rules::group::{Rule, RuleGroup, RuleKind};
use crate::rules::slo::series::{self, matchers};
use crate::rules::slo::{MINUTE_MS, SloReader, Texts, merged};

/// The maximum number of plugins of an SLO. It needs a limit because each plugin may generate the SLO's rules again.
const MAX_PLUGINS: usize = 32;

/// A plugin with its configuration.
#[derive(Clone)]
enum Step {
    /// A plugin that has no effect here, because it only logs or only checks something that Quorate checks anyway.
    Nothing,
    Ratios {
        averages_window: bool,
    },
    CorrectedRatios {
        averages_window: bool,
    },
    Metadata,
    Alerts,
    /// Sets the intervals of the three groups, in milliseconds.
    Intervals([i64; 3]),
    AddLabels {
        metric: String,
        labels: Texts,
    },
    RemoveLabels {
        kept: Vec<String>,
        skipped: Vec<String>,
    },
    /// Adds an alert for an exhausted budget. `rule` has no expression yet.
    ExhaustedAlert {
        rule: Rule,
        threshold: f64,
        selected: Texts,
    },
}

#[derive(Clone)]
struct Plugin<'a> {
    node: &'a Node,
    /// Plugins with a lower priority run first, and those with a negative one run before the default steps.
    priority: i64,
    step: Step,
}

/// The plugins of a service or of an SLO.
#[derive(Clone, Default)]
pub(super) struct Chain<'a> {
    plugins: Vec<Plugin<'a>>,
    replaces_defaults: bool,
}

impl<'a> Chain<'a> {
    /// Returns this chain with the plugins in `fields` appended. With `overridePrevious`, they replace this chain's
    /// plugins and the default steps instead.
    pub(super) fn extended(&self, mut fields: Fields<'a>, reader: &mut SloReader<'_>) -> Chain<'a> {
        let mut chain = self.clone();
        let items = fields.list("chain");
        if fields.flag("overridePrevious").unwrap_or_default() {
            if items.is_empty() {
                fields.error("`overridePrevious` needs a `chain`, or there would be no rules");
            }
            chain.plugins.clear();
            chain.replaces_defaults = true;
        }
        if chain.plugins.len() + items.len() > MAX_PLUGINS {
            fields.error(format!("an SLO can have at most {MAX_PLUGINS} plugins"));
            return chain;
        }
        for node in items {
            let mut plugin = Fields::of(node, fields.diagnostics());
            let id = plugin.text("id");
            let mut config = section(&mut plugin, "config");
            let priority = plugin.read("priority", str::parse).unwrap_or_default();
            match read_step(&id, &mut config) {
                Some(Step::Nothing) => {}
                Some(step) => {
                    reader.warn_of_rest(config);
                    chain.plugins.push(Plugin { node, priority, step });
                }
                None => plugin.error(format!(
                    "the plugin {id:?} is not built in, and Quorate runs no Go code; remove it, or apply the rules \
                     that Sloth generates from this file"
                )),
            }
            reader.warn_of_rest(plugin);
        }
        reader.warn_of_rest(fields);
        chain
    }

    /// Generates the groups of an SLO. Some may be empty.
    pub(super) fn run(mut self, slo: &Objective, diagnostics: &Diagnostics) -> Vec<RuleGroup> {
        let mut groups = ["sli-recordings", "meta-recordings", "alerts"].map(|part| RuleGroup {
            name: format!("sloth-slo-{part}-{}", slo.id()),
            ..RuleGroup::default()
        });
        self.plugins.order_by_key(|plugin| plugin.priority);
        for plugin in &self.plugins {
            if let (Step::CorrectedRatios { .. }, Indicator::Ratio(_)) = (&plugin.step, &slo.indicator) {
                let what = format!("this plugin needs `events`, which the SLO {:?} lacks", slo.id());
                diagnostics.at(plugin.node, what);
            }
        }
        let early = self.plugins.partition_point(|plugin| plugin.priority < 0);
        let mut steps: Vec<Step> = self.plugins.into_iter().map(|plugin| plugin.step).collect();
        if !self.replaces_defaults {
            let ratios = Step::Ratios {
                averages_window: true,
            };
            steps.splice(early..early, [ratios, Step::Metadata, Step::Alerts]);
        }
        for step in steps {
            step.run(slo, &mut groups);
        }
        groups.into()
    }
}

/// Reads the configuration of the plugin `id`, or returns `None` if there is no such plugin.
fn read_step(id: &str, config: &mut Fields<'_>) -> Option<Step> {
    let averages_window = |config: &mut Fields<'_>| !config.flag("disableOptimized").unwrap_or_default();
    let or = |text: String, default: &str| if text.is_empty() { default.to_owned() } else { text };
    Some(match id.strip_prefix("sloth.dev/")?.strip_suffix("/v1")? {
        "core/noop" | "core/debug" | "core/validate" | "contrib/validate_victoria_metrics" => Step::Nothing,
        "core/sli_rules" => Step::Ratios {
            averages_window: averages_window(config),
        },
        "contrib/denominator_corrected_rules" => Step::CorrectedRatios {
            averages_window: averages_window(config),
        },
        "core/metadata_rules" => Step::Metadata,
        "core/alert_rules" => Step::Alerts,
        "contrib/rule_intervals" => {
            let mut intervals = section(config, "interval");
            let default_ms = intervals.read("default", parse_duration).unwrap_or_default();
            if default_ms == 0 {
                intervals.error("this plugin needs `interval.default`");
            }
            let keys = ["sliError", "metadata", "alert"];
            Step::Intervals(keys.map(|key| intervals.read(key, parse_duration).unwrap_or(default_ms)))
        }
        "contrib/info_labels" => Step::AddLabels {
            metric: or(config.text("metricName"), series::INFO),
            labels: config.map("labels"),
        },
        "contrib/remove_labels" => Step::RemoveLabels {
            kept: config.strings("preserveLabels"),
            skipped: config.strings("skipMetrics"),
        },
        "contrib/error_budget_exhausted_alert" => {
            let for_ms = config.read("for", parse_duration).filter(|for_ms| *for_ms != 0);
            Step::ExhaustedAlert {
                rule: Rule {
                    kind: RuleKind::Alerting,
                    name: or(config.text("alert_name"), "ErrorBudgetExhausted"),
                    for_ms: for_ms.unwrap_or(5 * MINUTE_MS),
                    labels: config.map("alert_labels"),
                    annotations: config.map("annotations"),
                    ..Rule::default()
                },
                threshold: config.read("threshold", str::parse).unwrap_or_default(),
                selected: config.map("selector_labels"),
            }
        }
        _ => return None,
    })
}

impl Step {
    fn run(self, slo: &Objective, [ratios, metadata, alerts]: &mut [RuleGroup; 3]) {
        match self {
            Step::Nothing => {}
            Step::Ratios { averages_window } => ratios.rules = slo.ratio_rules(averages_window, false),
            Step::CorrectedRatios { averages_window } => {
                if let Indicator::Events { total, .. } = &slo.indicator {
                    ratios.rules = slo.ratio_rules(averages_window, true);
                    metadata.rules.extend(slo.correction_rules(total));
                }
            }
            Step::Metadata => metadata.rules = slo.metadata_rules(),
            Step::Alerts => alerts.rules = slo.alert_rules(),
            Step::Intervals(intervals) => {
                [ratios.interval_ms, metadata.interval_ms, alerts.interval_ms] = intervals;
            }
            Step::AddLabels { metric, labels } => {
                if let Some(rule) = metadata.rules.iter_mut().find(|rule| rule.name == metric) {
                    rule.labels.extend(labels);
                }
            }
            Step::RemoveLabels { kept, skipped } => {
                let ids = slo.id_labels();
                let is_kept =
                    |name: &String| name == series::WINDOW || ids.contains_key(name) || kept.contains(name);
                let rules = ratios.rules.iter_mut().chain(&mut metadata.rules);
                for rule in rules.filter(|rule| rule.name != series::INFO && !skipped.contains(&rule.name)) {
                    rule.labels.retain(|name, _| is_kept(name));
                }
            }
            Step::ExhaustedAlert {
                rule,
                threshold,
                selected,
            } => {
                let selected = matchers(&merged([&slo.series_labels(), &selected]));
                let expr = format!("{}{selected} <= {threshold}", series::REMAINING_BUDGET);
                alerts.rules.push(Rule { expr, ..rule });
            }
        }
    }
}
