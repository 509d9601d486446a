//! Reads rule files in the forms that repositories use: several YAML documents, Kubernetes manifests, SLOs, and files
//! with the keys of other rulers.

use quorate_sorting::Order as _;
use quorate_yaml::{Diagnostic, Diagnostics, Fields, Node, Value};

use super::file::{Reader, Reading, gather};
use super::group::RuleGroup;
use super::language::Language;
use super::slo::{Slo, SloReader, read_open_slo, read_service_level, read_slos, read_sloth_file};

/// What a file holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleFile {
    /// The file's documents that have rules, in order.
    pub documents: Vec<RuleDocument>,
    /// The SLOs that some of the groups were generated from.
    pub slos: Vec<Slo>,
    /// Warnings, for example about keys that have no effect.
    pub warnings: Vec<Diagnostic>,
    /// A note for each document that was skipped because it holds no rules that can be read, such as another kind of
    /// manifest or rule tests.
    pub skipped: Vec<Diagnostic>,
    /// Whether this is a plain Prometheus rule file, which [`read_rules`](super::read_rules) reads in the same way.
    pub is_plain: bool,
}

/// One YAML document of a rule file, with its rule groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleDocument {
    /// The namespace that the document names: the value of mimirtool's key `namespace`, or `NAMESPACE/NAME` of a
    /// manifest.
    pub namespace: Option<String>,
    /// The document's rule groups.
    pub groups: Vec<RuleGroup>,
}

/// Parses a rule file of Prometheus, Loki, Thanos or mimirtool, `PrometheusRule` manifests, or SLOs, and reports all of
/// its errors.
pub fn read_rule_file(text: &str, reading: Reading) -> Result<RuleFile, Vec<Diagnostic>> {
    gather(text, |roots, diagnostics| {
        let mut reader = Reader::lenient(diagnostics, reading);
        let mut slos = SloReader::new(diagnostics, reading);
        let mut file = RuleFile {
            is_plain: true,
            ..RuleFile::default()
        };
        for root in roots {
            file.add(root, &mut reader, &mut slos, None);
        }
        if file.documents.is_empty() && roots.is_empty() {
            file.documents.push(RuleDocument {
                namespace: None,
                groups: Vec::new(),
            });
        }
        file.warnings = reader.into_warnings();
        file.warnings.extend(slos.warnings);
        file.warnings.order();
        file.slos = slos.slos;
        file.is_plain &= roots.len() <= 1 && file.warnings.is_empty();
        // A file with LogQL groups doesn't count as plain. The caller may have chosen LogQL without the text recording
        // that, so another reader of the text might parse the groups as PromQL.
        let mut groups = file.documents.iter().flat_map(|document| &document.groups);
        file.is_plain &= groups.all(|group| group.language == Language::PromQl);
        file
    })
}

impl RuleFile {
    /// Adds a document. Items of a `PrometheusRuleList` may leave their kind out, so they have an `implied_kind`.
    fn add(
        &mut self,
        node: &Node,
        reader: &mut Reader<'_>,
        slos: &mut SloReader<'_>,
        implied_kind: Option<&str>,
    ) {
        let diagnostics = reader.diagnostics;
        let entry = |name| node.get(name);
        let kind = entry("kind").and_then(Node::text).or(implied_kind);
        // A document with `groups` is never skipped. A rule file with a typo must cause an error, because if it were
        // skipped, `--prune` would delete its rules.
        let has_groups = entry("groups").is_some();
        self.is_plain &= kind.is_none() && entry("namespace").is_none() && entry("slos").is_none();
        let spec_has = |key| entry("spec").and_then(|spec| spec.get(key)).is_some();
        match kind.filter(|_| !has_groups) {
            Some(kind @ "PrometheusRule") => {
                let read =
                    |spec: &Node, reader: &mut Reader<'_>| reader.groups(Fields::of(spec, diagnostics));
                self.documents.push(manifest(node, kind, reader, read));
            }
            Some(kind @ "PrometheusServiceLevel") => {
                let read = |spec: &Node, _: &mut Reader<'_>| read_service_level(spec, slos);
                self.documents.push(manifest(node, kind, reader, read));
            }
            Some("SLO") if entry("apiVersion").and_then(Node::text) == Some("openslo/v1alpha") => {
                if is_for_prometheus(node) {
                    self.add_groups(read_open_slo(node, slos));
                } else {
                    self.skip(
                        node,
                        "of OpenSLO, only `ratioMetrics` from Prometheus are read".to_owned(),
                    );
                }
            }
            Some("SLO") => self.skip(node, "of the kind SLO, only openslo/v1alpha is read".to_owned()),
            Some("AlertWindows") => {
                let what = "Sloth's AlertWindows are not read, so SLOs have the standard burn rates";
                self.skip(node, what.to_owned());
            }
            Some(list @ ("List" | "PrometheusRuleList" | "PrometheusServiceLevelList")) => {
                let implied_kind = list.strip_suffix("List").filter(|kind| !kind.is_empty());
                for item in Fields::of(node, diagnostics).list("items") {
                    self.add(item, reader, slos, implied_kind);
                }
            }
            // Other tools have manifests with `slos` too. So an unknown kind is reported as a typo only if it begins
            // with `Prometheus`.
            Some(kind) if spec_has("slos") && kind.starts_with("Prometheus") => {
                diagnostics.at(
                    node,
                    format!("a manifest with `slos` has the kind PrometheusServiceLevel, not {kind:?}"),
                );
            }
            Some(kind) if spec_has("groups") => {
                diagnostics.at(
                    node,
                    format!("a manifest with rule groups has the kind PrometheusRule, not {kind:?}"),
                );
            }
            Some(kind) => self.skip(node, format!("a {kind} is no PrometheusRule")),
            None if !has_groups && entry("tests").is_some() => {
                self.skip(node, "these are tests, for `quorate rules test`".to_owned());
            }
            None if !has_groups && entry("version").is_some() && entry("slos").is_some() => {
                self.add_groups(read_sloth_file(node, slos));
            }
            None => {
                let mut fields = Fields::of(node, diagnostics);
                let namespace = Some(fields.text("namespace")).filter(|name| !name.is_empty());
                let generated = read_slos(fields.list("slos"), slos);
                let mut groups = reader.groups(fields);
                // The groups of SLOs come last, because an SLO may query series that the other groups of its document
                // record.
                groups.extend(generated);
                self.documents.push(RuleDocument { namespace, groups });
            }
        }
    }

    /// Adds a document that names no namespace.
    fn add_groups(&mut self, groups: Vec<RuleGroup>) {
        self.documents.push(RuleDocument {
            namespace: None,
            groups,
        });
    }

    fn skip(&mut self, node: &Node, what: String) {
        self.is_plain = false;
        self.skipped.push(Diagnostic {
            line: node.line,
            column: node.column,
            what,
        });
    }
}

/// Whether an OpenSLO document has an objective whose source is Prometheus or Sloth. A document without objectives
/// counts too, so that it is reported as an error and not skipped.
fn is_for_prometheus(node: &Node) -> bool {
    let objectives = node.get("spec").and_then(|spec| spec.get("objectives"));
    let Some(Value::Sequence(objectives)) = objectives.map(|list| &list.value) else {
        return true;
    };
    objectives.is_empty()
        || objectives.iter().any(|objective| {
            let source = ["ratioMetrics", "total", "source"]
                .into_iter()
                .try_fold(objective, Node::get);
            matches!(source.and_then(Node::text), Some("prometheus" | "sloth"))
        })
}

fn manifest(
    node: &Node,
    kind: &str,
    reader: &mut Reader<'_>,
    read_spec: impl FnOnce(&Node, &mut Reader<'_>) -> Vec<RuleGroup>,
) -> RuleDocument {
    let diagnostics = reader.diagnostics;
    let mut fields = Fields::of(node, diagnostics);
    let namespace = manifest_name(fields.take("metadata"), diagnostics);
    if namespace.is_none() {
        diagnostics.at(node, format!("a {kind} needs `metadata.name`"));
    }
    let groups = match fields.take("spec") {
        Some(spec) => read_spec(spec, reader),
        None => {
            diagnostics.at(node, format!("a {kind} needs `spec`"));
            Vec::new()
        }
    };
    for of_kubernetes in ["apiVersion", "kind", "status"] {
        fields.take(of_kubernetes);
    }
    reader.end(fields);
    RuleDocument { namespace, groups }
}

fn manifest_name(metadata: Option<&Node>, diagnostics: &Diagnostics) -> Option<String> {
    let mut metadata = Fields::of(metadata?, diagnostics);
    match (metadata.text("namespace"), metadata.text("name")) {
        (_, name) if name.is_empty() => None,
        (namespace, name) if namespace.is_empty() => Some(name),
        (namespace, name) => Some(format!("{namespace}/{name}")),
    }
}

#[cfg(test)]
mod tests {
    use quorate_promql::Features;

    use super::*;
    use crate::rules::read_rules;

    const READING: Reading = Reading {
        features: Features::ALL,
        ignores_unknown_keys: false,
        language: None,
    };
    const GROUPS: &str = "groups: [{name: g, rules: [{alert: A, expr: 1}]}]";

    fn namespaces(text: &str) -> Vec<Option<String>> {
        let file = read_rule_file(text, READING).unwrap();
        assert!(
            file.documents
                .iter()
                .all(|read| read.groups[0].rules[0].name == "A")
        );
        file.documents.into_iter().map(|read| read.namespace).collect()
    }

    #[test]
    fn manifests_are_named_as_in_kubernetes() {
        let rule = |metadata: &str| {
            format!("{{kind: PrometheusRule, metadata: {{{metadata}}}, spec: {{{GROUPS}}}}}")
        };
        let text = format!(
            "---\n{}\n---\nkind: Secret\n---\nkind: List\nitems: [{}]\n---\n\
             kind: PrometheusRuleList\nitems: [{{metadata: {{name: c}}, spec: {{{GROUPS}}}}}]\n---\n",
            rule("name: a, namespace: db, labels: {team: x}"),
            rule("name: b"),
        );
        assert_eq!(
            namespaces(&text),
            ["db/a", "b", "c"].map(|name| Some(name.to_owned()))
        );
        let skipped = read_rule_file(&text, READING).unwrap().skipped;
        assert_eq!(skipped[0].to_string(), "4:1: a Secret is no PrometheusRule");
    }

    #[test]
    fn what_may_be_a_misspelt_rule_file_is_never_skipped() {
        for (text, expected) in [
            ("group: []".to_owned(), "unknown key `group`"),
            (format!("kind: x\n{GROUPS}"), "unknown key `kind`"),
            (
                format!("kind: PrometheusRules\nspec: {{{GROUPS}}}"),
                "not \"PrometheusRules\"",
            ),
            (
                format!("kind: PrometheusRule\nspec: {{{GROUPS}}}"),
                "needs `metadata.name`",
            ),
            (
                "kind: PrometheusRule\nmetadata: {name: a}".to_owned(),
                "needs `spec`",
            ),
        ] {
            let diagnostics = read_rule_file(&text, READING).unwrap_err();
            assert!(diagnostics[0].what.contains(expected), "{text}: {diagnostics:?}");
        }
    }

    #[test]
    fn keys_of_other_rulers_are_used_or_named() {
        let text = "namespace: team\ngroups:\n- name: g\n  evaluation_delay: 1m\n  partial_response_strategy: warn\n  \
                    source_tenants: [a]\n  rules: [{alert: A, expr: 1}]\n";
        assert_eq!(namespaces(text), [Some("team".to_owned())]);
        let file = read_rule_file(text, READING).unwrap();
        assert_eq!(file.documents[0].groups[0].query_offset_ms, Some(60_000));
        let lines: Vec<u64> = file.warnings.iter().map(|warning| warning.line).collect();
        assert_eq!((lines, file.is_plain), (vec![5, 6], false));
        // `read_rules` can't return warnings, so it refuses these keys.
        assert_eq!(read_rules(text, READING).unwrap_err().len(), 3);
    }

    #[test]
    fn a_closing_separator_is_no_document() {
        let text = format!("{GROUPS}\n---\n");
        assert!(read_rule_file(&text, READING).unwrap().is_plain);
        assert_eq!(read_rules(&text, READING).unwrap().len(), 1);
        assert_eq!(
            read_rule_file("# none\n", READING).unwrap().documents[0].groups,
            []
        );
    }
}
