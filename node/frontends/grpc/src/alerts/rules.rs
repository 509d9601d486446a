//! Applying rules and listing them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_alerting::rules::{
    AlertState, Language, MAX_RULE_BYTES, Reading, RuleGroup, RuleKind, difference, read_rule_group,
    read_rules, write_rule_group,
};
use quorate_api::ApiError;
use quorate_proto::v1::rule_group_change::Kind;
use quorate_proto::v1::{
    self, ApplyRuleFilesRequest, ApplyRuleFilesResponse, RuleGroupChange, RuleGroupStatus, RuleStatus,
    SearchRulesRequest,
};
use quorate_ruler_api::{
    LoadedGroup, Precondition, RuleChange, RuleEdit, RulerRequest, RulerResponse, group_revision,
    namespace_revision,
};
use quorate_runtime::off_worker;
use tonic::Request;

use super::{AlertsService, MAX_DIAGNOSTICS, bad, count, unexpected};

/// How long a change waits to read the current rules. They are only needed to report what the change replaces, so the
/// change goes ahead after a timeout.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(1);

type Namespaces = BTreeMap<String, Vec<RuleGroup>>;

impl AlertsService {
    pub(super) async fn groups<T>(
        &self,
        request: &Request<T>,
        call: RulerRequest,
    ) -> Result<Vec<LoadedGroup>, ApiError> {
        match self.ask(request, call).await? {
            RulerResponse::Rules(groups) => Ok(groups),
            _ => Err(unexpected()),
        }
    }

    /// Reads a rule file. Each line of the error begins with `prefix`.
    pub(super) fn read(&self, prefix: &str, yaml: &str) -> Result<Vec<RuleGroup>, ApiError> {
        off_worker(true, || read_rules(yaml, self.reading()))
            .map_err(|diagnostics| invalid(prefix, &diagnostics))
    }

    fn reading(&self) -> Reading {
        Reading {
            features: self.0.features,
            ignores_unknown_keys: false,
            language: None,
        }
    }

    fn read_change(&self, change: &v1::RuleChange) -> Result<RuleChange, ApiError> {
        let v1::RuleChange {
            namespace,
            group: name,
            yaml,
            revision,
        } = change;
        let edit = if namespace.is_empty() {
            return Err(bad("a change of rules needs a namespace"));
        } else if name.is_empty() {
            RuleEdit::Replace(self.read(&format!("{namespace}:"), yaml)?)
        } else if yaml.is_empty() {
            RuleEdit::Delete(name.clone())
        } else {
            let group = read_rule_group(yaml, self.reading())
                .map_err(|diagnostics| invalid(&format!("{namespace}/{name}:"), &diagnostics))?;
            if group.name != *name {
                return Err(bad(format!(
                    "the YAML of group {name:?} has the name {:?}",
                    group.name
                )));
            }
            RuleEdit::Put(group)
        };
        Ok(RuleChange {
            namespace: namespace.clone(),
            edit,
            precondition: revision.map(Precondition::revision).unwrap_or_default(),
        })
    }

    pub(super) async fn apply_changes(
        &self,
        request: &Request<v1::ChangeRulesRequest>,
    ) -> Result<(), ApiError> {
        let wanted = &request.get_ref().changes;
        check_size(wanted.iter().map(|change| change.yaml.len()).sum())?;
        let changes: Result<Vec<_>, _> = off_worker(true, || {
            wanted.iter().map(|change| self.read_change(change)).collect()
        });
        let changes = changes?;
        let what = match changes.as_slice() {
            [] => return Ok(()),
            [only] => only.words(),
            [first, rest @ ..] => format!(
                "{}, and make {} more changes to the rules",
                first.words(),
                rest.len()
            ),
        };
        // Change the groups of both query languages, because the clients of this call see the groups of both, and the
        // revisions that they send cover both.
        let change = RulerRequest::ChangeRules(changes).in_languages(&Language::ALL);
        self.change(request, what, change).await.map(drop)
    }

    pub(super) async fn apply_files(
        &self,
        request: &Request<ApplyRuleFilesRequest>,
    ) -> Result<ApplyRuleFilesResponse, ApiError> {
        let ApplyRuleFilesRequest {
            files,
            prune,
            dry_run,
            languages,
        } = request.get_ref();
        check_size(files.iter().map(|file| file.yaml.len()).sum())?;
        let mut namespaces = Namespaces::new();
        for file in files {
            if file.namespace.is_empty() {
                return Err(bad("a rule file needs a namespace"));
            }
            let groups = self.read(&format!("{}:", file.namespace), &file.yaml)?;
            if namespaces.insert(file.namespace.clone(), groups).is_some() {
                return Err(bad(format!("two files have the namespace {:?}", file.namespace)));
            }
        }
        let languages = replaced_languages(languages, namespaces.values().flatten())?;
        let in_force = if *dry_run {
            Some(self.groups(request, RulerRequest::RuleGroups).await?)
        } else {
            let listed =
                tokio::time::timeout(COMPARE_TIMEOUT, self.groups(request, RulerRequest::RuleGroups)).await;
            listed.ok().and_then(Result::ok)
        };
        let mut response = ApplyRuleFilesResponse::default();
        // This block consumes the stored rules, so that they are freed before the change waits for its commit.
        if let Some(in_force) = in_force {
            let is_pruned = |namespace: &str| *prune && quorate_ruler_api::is_prunable(namespace);
            let (replaced, kept): (Vec<_>, Vec<_>) = in_force
                .iter()
                .filter(|old| is_pruned(&old.namespace) || namespaces.contains_key(&old.namespace))
                .partition(|old| languages.contains(&old.group.language));
            response = ApplyRuleFilesResponse {
                is_compared: true,
                changes: off_worker(true, || changes(&replaced, &namespaces, *dry_run)),
                kept_groups: count(kept.len()),
            };
        }
        if !dry_run {
            let what = describe(&namespaces, *prune);
            self.change(request, what, change(namespaces, *prune).in_languages(&languages))
                .await?;
        }
        Ok(response)
    }
}

/// Returns the query languages whose stored groups are replaced by `groups`. These are the languages in `named` or, if
/// that is empty, the languages of `groups`. If both are empty, the result is PromQL.
pub(super) fn replaced_languages<'a>(
    named: &[String],
    groups: impl IntoIterator<Item = &'a RuleGroup>,
) -> Result<Vec<Language>, ApiError> {
    let found: BTreeSet<Language> = groups.into_iter().map(|group| group.language).collect();
    let named = named.iter().map(|name| name.parse::<Language>());
    let named: Result<BTreeSet<_>, _> = named.collect();
    let mut languages = named.map_err(|error| bad(format!("languages: {error}")))?;
    if languages.is_empty() {
        languages = found;
    } else if let Some(other) = found.difference(&languages).next() {
        return Err(bad(format!(
            "a group is read as {other}, which `languages` doesn't name; give the group the key `language`"
        )));
    }
    if languages.is_empty() {
        languages.insert(Language::PromQl);
    }
    Ok(languages.into_iter().collect())
}

/// Returns the error for a file's diagnostics. Each of its lines begins with `prefix`.
fn invalid(prefix: &str, diagnostics: &[impl std::fmt::Display]) -> ApiError {
    let lines = diagnostics.iter().take(MAX_DIAGNOSTICS);
    let lines: Vec<String> = lines.map(|diagnostic| format!("{prefix}{diagnostic}")).collect();
    bad(lines.join("\n"))
}

fn check_size(bytes: usize) -> Result<(), ApiError> {
    if bytes > MAX_RULE_BYTES {
        return Err(bad(format!(
            "the rule files have {bytes} bytes, more than {MAX_RULE_BYTES}"
        )));
    }
    Ok(())
}

/// Describes the change for the audit log.
fn describe(namespaces: &Namespaces, prune: bool) -> String {
    const NAMED: usize = 5;
    let mut names: Vec<String> = namespaces
        .keys()
        .take(NAMED)
        .map(|name| format!("{name:?}"))
        .collect();
    if namespaces.len() > NAMED {
        names.push(format!("and {} more", namespaces.len() - NAMED));
    }
    let groups: usize = namespaces.values().map(Vec::len).sum();
    let pruning = if prune { "delete all other rules and " } else { "" };
    format!(
        "{pruning}replace the rules of namespace {} by {groups} groups",
        names.join(", ")
    )
}

fn change(mut namespaces: Namespaces, prune: bool) -> RulerRequest {
    // Send a single namespace in the form that a leader of the previous release accepts too, so that this works during
    // an upgrade.
    if !prune
        && namespaces.len() == 1
        && let Some((namespace, groups)) = namespaces.pop_first()
    {
        return RulerRequest::ReplaceRules { namespace, groups };
    }
    RulerRequest::ApplyRules { namespaces, prune }
}

/// Returns the groups that differ between `replaced` and `wanted`, sorted by namespace and name. If `with_lines` is
/// set, each comes with a diff, until the diffs reach a size limit.
fn changes(replaced: &[&LoadedGroup], wanted: &Namespaces, with_lines: bool) -> Vec<RuleGroupChange> {
    let mut versions: BTreeMap<(&str, &str), [Option<&RuleGroup>; 2]> = BTreeMap::new();
    for old in replaced {
        versions.entry((&old.namespace, &old.group.name)).or_default()[0] = Some(&old.group);
    }
    for (namespace, groups) in wanted {
        for new in groups {
            versions.entry((namespace, &new.name)).or_default()[1] = Some(new);
        }
    }
    let mut room = if with_lines { 2 * MAX_RULE_BYTES } else { 0 };
    let changed = versions.into_iter().filter(|(_, [old, new])| old != new);
    changed
        .map(|((namespace, group), [old, new])| {
            let kind = match (old, new) {
                (None, _) => Kind::Added,
                (_, None) => Kind::Removed,
                _ => Kind::Changed,
            };
            let lines = if room > 0 {
                difference(old, new)
            } else {
                String::new()
            };
            room = room.saturating_sub(lines.len());
            RuleGroupChange {
                namespace: namespace.to_owned(),
                group: group.to_owned(),
                kind: kind.into(),
                rules: count(new.or(old).map_or(0, |group| group.rules.len())),
                difference: if room > 0 { lines } else { String::new() },
            }
        })
        .collect()
}

/// The groups that a search asks for.
pub(super) fn search(groups: Vec<LoadedGroup>, wanted: &SearchRulesRequest) -> Vec<RuleGroupStatus> {
    let has_failed = |group: &LoadedGroup| group.rules.iter().any(|rule| !rule.last_error.is_empty());
    let revisions: BTreeMap<String, u64> = groups
        .chunk_by(|one, next| one.namespace == next.namespace)
        .filter_map(|groups| {
            let revision = namespace_revision(groups.iter().map(|loaded| &loaded.group))?;
            Some((groups.first()?.namespace.clone(), revision))
        })
        .collect();
    groups
        .into_iter()
        .filter(|group| wanted.namespace.is_empty() || group.namespace == wanted.namespace)
        .filter(|group| !wanted.only_failed || has_failed(group))
        .map(|group| group_status(revisions[&group.namespace], group, wanted.with_yaml))
        .collect()
}

fn group_status(namespace_revision: u64, group: LoadedGroup, with_yaml: bool) -> RuleGroupStatus {
    let rules = group.group.rules.iter().zip(&group.rules).map(|(rule, state)| {
        let in_state = |wanted| state.alerts.iter().filter(|alert| alert.state == wanted).count();
        RuleStatus {
            name: rule.name.clone(),
            is_alert: rule.kind == RuleKind::Alerting,
            last_error: state.last_error.clone(),
            evaluation_us: state.evaluation_us,
            pending: count(in_state(AlertState::Pending)),
            firing: count(in_state(AlertState::Firing)),
        }
    });
    RuleGroupStatus {
        yaml: if with_yaml {
            write_rule_group(&group.group, 0)
        } else {
            String::new()
        },
        rules: rules.collect(),
        revision: group_revision(&group.group),
        namespace_revision,
        language: group.group.language.as_str().to_owned(),
        namespace: group.namespace,
        name: group.group.name,
        interval_ms: group.interval_ms,
        last_evaluation_ms: group.last_tick_ms,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_does_not_widen_the_languages_that_a_request_names() {
        let file = "groups: [{name: a, language: logql, rules: [{record: r, expr: 'rate({a=\"b\"}[1m])'}]}]";
        let reading = Reading {
            features: quorate_promql::Features::NONE,
            ignores_unknown_keys: false,
            language: None,
        };
        let groups = read_rules(file, reading).unwrap();
        assert_eq!(replaced_languages(&[], &groups).unwrap(), [Language::LogQl]);
        assert_eq!(replaced_languages(&[], []).unwrap(), [Language::PromQl]);
        let refused = replaced_languages(&["promql".into()], &groups).unwrap_err();
        assert!(refused.message.contains("`languages` doesn't name"), "{refused}");
    }
}
