//! Rule files in Prometheus's format, which is also Loki's.

use std::collections::{BTreeMap, BTreeSet};

use quorate_go_template::{Template, TemplateError};
use quorate_promql::Features;
use quorate_promql::parse::parse_duration;
use quorate_sorting::Order as _;
use quorate_yaml::{Diagnostic, Diagnostics, Fields, Node, check_aliases};

use super::functions::RuleFunctions;
use super::group::{Rule, RuleGroup, RuleKind};
use super::language::{Language, Validity};

/// Variables that templates of rules may use.
pub(super) const VARIABLES: [&str; 4] = ["$labels", "$externalLabels", "$externalURL", "$value"];

/// The size limit for a rule file, and for all files that are applied together. 10,000 rules with long annotations have
/// about 10 MB.
pub const MAX_RULE_BYTES: usize = 16 << 20;

/// The group keys of other rulers, such as Thanos and Mimir, that Quorate ignores. Each key has a description of what
/// Quorate does instead.
const KEYS_OF_OTHER_RULERS: [(&str, &str); 4] = [
    (
        "partial_response_strategy",
        "a rule is never evaluated over a part of the data",
    ),
    ("source_tenants", "a rule reads only the series of its own tenant"),
    (
        "align_evaluation_time_on_interval",
        "groups are spread over their interval",
    ),
    ("remote_write", "a rule writes only to this cluster"),
];

/// How strictly a file is read.
#[derive(Clone, Copy, Debug)]
pub struct Reading {
    /// Which experimental PromQL features are enabled.
    pub features: Features,
    /// Whether unknown keys are accepted.
    pub ignores_unknown_keys: bool,
    /// The language that all groups must have. With `None`, a group's language comes from its key `language`, or from
    /// its expressions.
    pub language: Option<Language>,
}

/// Parses a Prometheus rule file, and reports all of its errors.
pub fn read_rules(text: &str, reading: Reading) -> Result<Vec<RuleGroup>, Vec<Diagnostic>> {
    gather(text, |roots, diagnostics| {
        if let Some(second) = roots.get(1) {
            diagnostics.at(
                second,
                "a second YAML document begins here; `quorate rules apply` takes such files",
            );
        }
        let mut reader = Reader::strict(diagnostics, reading);
        let groups = roots.first().map(|root| {
            let mut fields = Fields::of(root, diagnostics);
            if let Some(slos) = fields.section("slos") {
                diagnostics.at(slos, "these are SLOs; `quorate rules apply` takes such files");
            }
            reader.groups(fields)
        });
        groups.unwrap_or_default()
    })
}

/// Reads one group that stands alone, as in the ruler's HTTP API.
pub fn read_rule_group(text: &str, reading: Reading) -> Result<RuleGroup, Vec<Diagnostic>> {
    check_aliases(text).map_err(|error| vec![error.into()])?;
    Diagnostics::gather(text, |root, diagnostics| {
        let mut reader = Reader::strict(diagnostics, reading);
        let draft = reader.group(root);
        reader.finish(draft, Language::PromQl)
    })
}

/// Parses a rule file and passes its documents to `read`. Fails with all diagnostics, sorted by position.
pub(super) fn gather<T>(
    text: &str,
    read: impl FnOnce(&[Node], &Diagnostics) -> T,
) -> Result<T, Vec<Diagnostic>> {
    let roots = check_aliases(text).and_then(|()| Node::parse_all_within(text, MAX_RULE_BYTES));
    let roots = roots.map_err(|error| vec![error.into()])?;
    // `Diagnostics::gather` gets an empty text, because the documents are parsed already. The call only collects the
    // diagnostics.
    Diagnostics::gather("", |_, diagnostics| read(&roots, diagnostics))
}

/// A group whose language is not decided yet, so its expressions and templates haven't been checked.
struct GroupDraft<'n> {
    node: &'n Node,
    /// The group without its rules.
    group: RuleGroup,
    rules: Vec<RuleDraft<'n>>,
    /// The language that the key `language` or the caller gives the group.
    stated: Option<Language>,
}

struct RuleDraft<'n> {
    rule: Rule,
    /// The node of the rule's name.
    location: &'n Node,
    expr: Option<(&'n Node, Validity)>,
}

impl GroupDraft<'_> {
    /// Returns the language of the first rule that is valid in only one language.
    fn detected(&self) -> Option<Language> {
        self.rules.iter().find_map(|draft| {
            let of_expr = draft.expr.as_ref().and_then(|(_, validity)| validity.language());
            of_expr.or_else(|| shows_lines(&draft.rule).then_some(Language::LogQl))
        })
    }
}

/// Reads groups, and reports what is wrong in them.
pub(super) struct Reader<'a> {
    pub(super) diagnostics: &'a Diagnostics,
    reading: Reading,
    /// The warnings so far. `None` if the caller can't show warnings, in which case keys without effect are reported as
    /// errors.
    warnings: Option<Vec<Diagnostic>>,
}

impl<'a> Reader<'a> {
    fn strict(diagnostics: &'a Diagnostics, reading: Reading) -> Reader<'a> {
        Reader {
            diagnostics,
            reading,
            warnings: None,
        }
    }

    /// Creates a reader that reports the keys of other rulers as warnings instead of errors.
    pub(super) fn lenient(diagnostics: &'a Diagnostics, reading: Reading) -> Reader<'a> {
        Reader {
            diagnostics,
            reading,
            warnings: Some(Vec::new()),
        }
    }

    pub(super) fn into_warnings(self) -> Vec<Diagnostic> {
        let mut warnings = self.warnings.unwrap_or_default();
        warnings.order();
        warnings
    }

    pub(super) fn end(&self, fields: Fields<'_>) {
        if !self.reading.ignores_unknown_keys {
            fields.finish();
        }
    }

    /// Reads the key `groups`. The caller must have read all other keys of `file`, because the remaining ones are
    /// treated as unknown.
    pub(super) fn groups(&mut self, mut file: Fields<'_>) -> Vec<RuleGroup> {
        let mut drafts = Vec::new();
        let mut names = BTreeSet::new();
        for node in file.list("groups") {
            let draft = self.group(node);
            if !names.insert(draft.group.name.clone()) {
                let what = format!("groupname: {:?} is repeated in the same file", draft.group.name);
                self.diagnostics.at(node, what);
            }
            drafts.push(draft);
        }
        self.end(file);
        // Choose the language for groups that are valid in both languages. Only groups without a stated language
        // influence the choice. The choice is LogQL if at least one of these groups is clearly LogQL and none is
        // clearly PromQL. So a file that is valid PromQL throughout stays PromQL. An exported PromQL group also stays
        // PromQL if it is next to groups that state LogQL.
        let unstated = drafts.iter().filter(|draft| draft.stated.is_none());
        let usual = unstated
            .filter_map(GroupDraft::detected)
            .min()
            .unwrap_or_default();
        drafts
            .into_iter()
            .map(|draft| self.finish(draft, usual))
            .collect()
    }

    /// Decides the language of a group, and checks the parts of the group that depend on the language. A group that is
    /// valid in both languages gets the language `usual`.
    fn finish(&mut self, draft: GroupDraft<'_>, usual: Language) -> RuleGroup {
        let known = draft.stated.or_else(|| draft.detected());
        let language = known.unwrap_or(usual);
        let mut expressions = draft.rules.iter().filter_map(|rule| rule.expr.as_ref());
        if (known, language) == (None, Language::PromQl)
            && expressions.any(|(_, validity)| validity.is_likely_logql())
            && let Some(warnings) = &mut self.warnings
        {
            warnings.push(Diagnostic {
                line: draft.node.line,
                column: draft.node.column,
                what: format!(
                    "the group {:?} is valid in both languages, and is read as PromQL; if it is about logs, give it \
                     `language: logql`, or use --language logql",
                    draft.group.name
                ),
            });
        }
        let mut group = RuleGroup {
            language,
            ..draft.group
        };
        for (at, RuleDraft { rule, location, expr }) in draft.rules.into_iter().enumerate() {
            let of_expr = expr.and_then(|(node, validity)| Some((node, validity.error(language)?)));
            let others = errors_of(&rule, language)
                .into_iter()
                .map(|what| (location, what));
            for (node, what) in of_expr.into_iter().chain(others) {
                self.diagnostics.at(node, of_rule(at + 1, &rule.name, &what));
            }
            group.rules.push(rule);
        }
        group
    }

    /// The language that the key `language` or the caller gives a group.
    fn stated_language(&self, node: &Node, fields: &mut Fields<'_>) -> Option<Language> {
        let of_key = fields.read("language", str::parse::<Language>);
        if let Some((own, wanted)) = of_key.zip(self.reading.language)
            && own != wanted
        {
            let what = format!(
                "the group is in {own}, but only {wanted} is taken here; `quorate rules apply` without --language takes both"
            );
            self.diagnostics.at(node, what);
        }
        of_key.or(self.reading.language)
    }

    fn group<'n>(&mut self, node: &'n Node) -> GroupDraft<'n>
    where
        'a: 'n,
    {
        let diagnostics = self.diagnostics;
        let mut fields = Fields::of(node, diagnostics);
        let query_offset_ms = fields.read("query_offset", parse_duration);
        // This is Mimir's earlier name for the query offset.
        let delay_ms = fields.read("evaluation_delay", parse_duration);
        if query_offset_ms
            .zip(delay_ms)
            .is_some_and(|(offset_ms, delay_ms)| offset_ms != delay_ms)
        {
            diagnostics.at(
                node,
                "`evaluation_delay` is an older name of `query_offset`; keep one of them",
            );
        }
        let group = RuleGroup {
            name: fields.text("name"),
            interval_ms: fields.read("interval", parse_duration).unwrap_or_default(),
            query_offset_ms: query_offset_ms.or(delay_ms),
            limit: fields.read("limit", str::parse).unwrap_or_default(),
            labels: fields.map("labels"),
            ..RuleGroup::default()
        };
        let stated = self.stated_language(node, &mut fields);
        let rules = fields.list("rules").iter().enumerate();
        let rules = rules.map(|(at, rule)| read_rule(rule, at + 1, self)).collect();
        if group.name.is_empty() {
            diagnostics.at(node, "Groupname must not be empty");
        }
        for name in group.labels.keys() {
            if !is_label_name(name) {
                diagnostics.at(node, format!("invalid label name: {name}"));
            }
        }
        if let Some(warnings) = &mut self.warnings {
            for (key, instead) in KEYS_OF_OTHER_RULERS {
                warnings.extend(fields.section(key).map(|value| Diagnostic {
                    line: value.line,
                    column: value.column,
                    what: format!("`{key}` has no effect: {instead}"),
                }));
            }
        }
        self.end(fields);
        GroupDraft {
            node,
            group,
            rules,
            stated,
        }
    }
}

fn of_rule(number: usize, name: &str, what: &str) -> String {
    format!("rule {number}, {name:?}: {what}")
}

fn read_rule<'n>(node: &'n Node, number: usize, reader: &Reader<'n>) -> RuleDraft<'n> {
    let diagnostics = reader.diagnostics;
    let mut fields = Fields::of(node, diagnostics);
    let record = fields.scalar("record").filter(|(_, name)| !name.is_empty());
    let alert = fields.scalar("alert").filter(|(_, name)| !name.is_empty());
    let expr = fields.scalar("expr").filter(|(_, expr)| !expr.is_empty());
    let (location, name) = alert.or(record).unwrap_or((node, ""));
    let rule = Rule {
        kind: match alert {
            Some(_) => RuleKind::Alerting,
            None => RuleKind::Recording,
        },
        name: name.to_owned(),
        expr: expr.map(|(_, expr)| expr.to_owned()).unwrap_or_default(),
        for_ms: fields.read("for", parse_duration).unwrap_or_default(),
        keep_firing_for_ms: fields.read("keep_firing_for", parse_duration).unwrap_or_default(),
        labels: fields.map("labels"),
        annotations: fields.map("annotations"),
    };
    reader.end(fields);
    let wrong = |at: &Node, what: String| diagnostics.at(at, of_rule(number, name, &what));
    match (record, alert) {
        (Some(_), Some(_)) => wrong(
            location,
            "only one of 'record' and 'alert' must be set".to_owned(),
        ),
        (None, None) => wrong(location, "one of 'record' or 'alert' must be set".to_owned()),
        _ => {}
    }
    if expr.is_none() {
        wrong(location, "field 'expr' must be set in rule".to_owned());
    }
    RuleDraft {
        rule,
        location,
        expr: expr.map(|(at, expr)| (at, Validity::of(expr, reader.reading.features))),
    }
}

/// Checks a rule's fields, label names and templates, but not its expression. Returns a message for each error.
pub(super) fn errors_of(rule: &Rule, language: Language) -> Vec<String> {
    let mut wrong = Vec::new();
    if rule.kind == RuleKind::Recording && !rule.name.is_empty() {
        for (field, is_set) in [
            ("annotations", !rule.annotations.is_empty()),
            ("for", rule.for_ms != 0),
            ("keep_firing_for", rule.keep_firing_for_ms != 0),
        ] {
            if is_set {
                wrong.push(format!("invalid field '{field}' in recording rule"));
            }
        }
        if rule.name.contains(['{', '}']) {
            wrong.push(format!(
                "braces present in the recording rule name; should it be in expr?: {}",
                rule.name
            ));
        }
    }
    for name in rule.labels.keys().filter(|name| !is_label_name(name)) {
        wrong.push(format!("invalid label name: {name}"));
    }
    for name in rule.annotations.keys().filter(|name| name.is_empty()) {
        wrong.push(format!("invalid annotation name: {name}"));
    }
    if rule.kind == RuleKind::Alerting {
        for (what, texts) in [("label", &rule.labels), ("annotation", &rule.annotations)] {
            for (name, text) in texts {
                let has_lines = language == Language::LogQl && what == "annotation";
                match template(&rule.name, text, has_lines) {
                    Ok(_) => {}
                    Err(_) if calls_lines(text) => wrong.push(format!(
                        "{what} {name:?}: only the annotations of a LogQL rule can call `lines`"
                    )),
                    Err(error) => wrong.push(format!("{what} {name:?}: {error}")),
                }
            }
        }
    }
    wrong
}

/// Parses the template of an alert's label or annotation. The template may call `lines` only if `has_lines` is true.
pub(super) fn template(alert: &str, text: &str, has_lines: bool) -> Result<Template, TemplateError> {
    let functions = RuleFunctions {
        lines: has_lines.then_some(&[][..]),
        ..RuleFunctions::for_reading()
    };
    Template::parse(&format!("__alert_{alert}"), text, &VARIABLES, &functions)
}

fn calls_lines(text: &str) -> bool {
    text.contains("lines") && template("", text, false).is_err() && template("", text, true).is_ok()
}

/// Whether an annotation of the rule calls `lines`.
pub(super) fn shows_lines(rule: &Rule) -> bool {
    rule.annotations.values().any(|text| calls_lines(text))
}

fn is_label_name(name: &str) -> bool {
    !name.is_empty() && name != "__name__"
}

/// Finds rules with the same name and the same labels, as `promtool` does.
pub fn duplicates(groups: &[RuleGroup]) -> Vec<(&str, &BTreeMap<String, String>)> {
    let mut seen = BTreeSet::new();
    let mut named = BTreeSet::new();
    let mut found = Vec::new();
    for rule in groups.iter().flat_map(|group| &group.rules) {
        if !seen.insert((&rule.name, &rule.labels)) && named.insert((&rule.name, &rule.labels)) {
            found.push((rule.name.as_str(), &rule.labels));
        }
    }
    found
}
