//! `quorate rules apply` and `delete`. Either all files are applied, or none. Only an older node applies them one by
//! one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use quorate_alerting::rules::{Language, MAX_RULE_BYTES, Reading, RuleGroup, write_rules};
use quorate_client::{ApplyRuleFilesRequest, Client, RuleFile, RuleGroupChange};
use quorate_proto::v1::ApplyRuleFilesResponse;
use quorate_proto::v1::rule_group_change::Kind;
use quorate_proto::{ErrorCode, with_causes};
use quorate_query::Features;
use quorate_ruler_files::{Naming, RuleSet};

use crate::connect::{ConnectArgs, needs_newer_node};
use crate::print::counted;
use crate::print::{self, one_line};

/// Flags of `quorate rules apply`.
#[derive(Debug, Args)]
pub(super) struct ApplyArgs {
    /// Rule files, PrometheusRule manifests, SLOs, directories, or quoted glob patterns. A file's namespace is its name,
    /// or its relative path if it was found in a directory. A manifest's namespace is NAMESPACE/NAME.
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Use this namespace instead. Only for a single file.
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    /// Derive namespaces from the files' paths relative to this directory.
    #[arg(long, value_name = "DIR", conflicts_with = "namespace")]
    root: Option<PathBuf>,
    /// Delete all other namespaces of the tenant. Groups in a query language that the files don't use are kept.
    #[arg(long)]
    prune: bool,
    /// Show the differences without applying them.
    #[arg(long)]
    dry_run: bool,
    /// If the rules need an upgrade that isn't finalized yet, apply nothing and warn, instead of failing.
    #[arg(long)]
    if_finalized: bool,
    #[command(flatten)]
    languages: LanguageArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Flags that choose the languages of a change.
#[derive(Debug, Args)]
pub(super) struct LanguageArgs {
    /// Work only with groups in this language: promql or logql.
    #[arg(long, value_name = "LANGUAGE")]
    language: Option<Language>,
    /// Replace or delete the stored groups of both languages.
    #[arg(long, conflicts_with = "language")]
    all_languages: bool,
}

impl LanguageArgs {
    /// Returns the names of the chosen languages. The list is empty if neither flag is given.
    fn names(&self) -> Vec<String> {
        let chosen = Language::ALL.into_iter();
        let chosen = chosen.filter(|language| self.all_languages || self.language == Some(*language));
        chosen.map(|language| language.as_str().to_owned()).collect()
    }
}

/// Returns the suffix for a count of rules that says how many are in LogQL. It is empty if none is.
pub(super) fn logql_share(groups: &[RuleGroup]) -> String {
    let in_logql = groups.iter().filter(|group| group.language == Language::LogQl);
    match in_logql.clone().count() {
        0 => String::new(),
        all if all == groups.len() => " (LogQL)".to_owned(),
        _ => {
            let rules: usize = in_logql.map(|group| group.rules.len()).sum();
            format!(" ({} in LogQL)", counted(rules as u64, "rule"))
        }
    }
}

fn awaits_finalization(error: &anyhow::Error) -> bool {
    let mut causes = error
        .chain()
        .filter_map(|cause| cause.downcast_ref::<quorate_client::ClientError>());
    causes.any(|cause| cause.code() == Some(ErrorCode::Disabled))
}

pub(super) async fn run(args: ApplyArgs) -> anyhow::Result<()> {
    let set = read(&args).context("nothing is applied")?;
    // `--prune` deletes rules in every language that the files use. If one of several Loki rule files is also valid
    // PromQL, it is read as PromQL, and the tenant's PromQL rules would be pruned too. So a mix of languages needs
    // `--all-languages`.
    let groups = set.namespaces.values().flat_map(|namespace| &namespace.groups);
    let languages: BTreeSet<Language> = groups.map(|group| group.language).collect();
    ensure!(
        !args.prune || languages.len() <= 1 || args.languages.all_languages,
        "nothing is applied: some groups are read as PromQL and some as LogQL, so --prune would delete rules of both; \
         give --language if all are in one language, or else --all-languages"
    );
    let files = set.namespaces.iter().map(|(name, namespace)| RuleFile {
        namespace: name.clone(),
        yaml: namespace
            .text
            .clone()
            .unwrap_or_else(|| write_rules(&namespace.groups)),
    });
    let request = ApplyRuleFilesRequest {
        files: files.collect(),
        prune: args.prune,
        dry_run: args.dry_run,
        languages: args.languages.names(),
    };
    let bytes: usize = request.files.iter().map(|file| file.yaml.len()).sum();
    ensure!(
        bytes <= MAX_RULE_BYTES,
        "nothing is applied: the rule files have {bytes} bytes, and the limit is {MAX_RULE_BYTES}"
    );
    let client = args.connect.client().await?;
    // Check the node's version only if the files have no LogQL group, because an older node refuses such files anyway.
    // The check is avoided where possible, because it needs the role `read`, which the caller may lack.
    if !languages.contains(&Language::LogQl) {
        refuse_logql_at_older_node(&client, &request.languages).await?;
    }
    let response = match send(&client, request).await {
        Err(error) if args.if_finalized && awaits_finalization(&error) => {
            print::warnings(&[format!("nothing is applied: {}", with_causes(error.as_ref()))]);
            return Ok(());
        }
        response => response?,
    };
    if response.kept_groups > 0 {
        print::note(format_args!(
            "keeping {} in the other language; --all-languages removes such groups too",
            counted(response.kept_groups.into(), "group")
        ));
    }
    crate::slos::warn_after_apply(&client, &args.connect, &set, args.prune).await;
    let changes = response.is_compared.then_some(response.changes);
    if args.dry_run {
        return print::text(describe_dry_run(&changes.unwrap_or_default()));
    }
    for (name, namespace) in &set.namespaces {
        let rules: usize = namespace.groups.iter().map(|group| group.rules.len()).sum();
        print::line(format!(
            "{}: {} in {}{}",
            one_line(name),
            counted(rules as u64, "rule"),
            counted(namespace.groups.len() as u64, "group"),
            logql_share(&namespace.groups)
        ))?;
    }
    match changes {
        Some(changes) => replaced(&set, &changes).iter().for_each(print::note),
        None => print::note("the cluster didn't say which rules these replace"),
    }
    Ok(())
}

fn read(args: &ApplyArgs) -> anyhow::Result<RuleSet> {
    ensure!(args.namespace.as_deref() != Some(""), "--namespace needs a name");
    let naming = Naming {
        namespace: args.namespace.clone(),
        root: args.root.clone(),
    };
    // Accept all PromQL features here. The cluster checks which ones it has enabled.
    let reading = Reading {
        features: Features::ALL,
        ignores_unknown_keys: false,
        language: args.languages.language,
    };
    let set = RuleSet::read(&args.files, &naming, reading);
    print::warnings(&set.warnings);
    ensure!(
        args.namespace.is_none() || set.files.len() <= 1,
        "--namespace is for a single file"
    );
    let set = set.checked()?;
    // Refuse a path in which no rule file was found. It may be mistyped, and `--prune` would then delete the rules that
    // the user meant to update.
    ensure!(set.empty.is_empty(), set.empty.join("\n"));
    Ok(set)
}

/// Applies the files.
async fn send(client: &Client, request: ApplyRuleFilesRequest) -> anyhow::Result<ApplyRuleFilesResponse> {
    match client.set_rule_files(&request).await {
        Ok(response) => Ok(response),
        Err(error) if error.is_unknown_method() && !request.prune && !request.dry_run => {
            if request.files.len() > 1 {
                print::note("warning: the node runs an older version, so the files are applied one by one");
            }
            for RuleFile { namespace, yaml } in &request.files {
                let applied = client.set_rules(namespace, yaml).await;
                applied
                    .with_context(|| format!("{namespace} and the namespaces after it are not applied"))?;
            }
            Ok(ApplyRuleFilesResponse::default())
        }
        Err(error) => Err(needs_newer_node(error, "handle --prune or --dry-run")),
    }
}

/// Fails if only LogQL is chosen and the node is too old for it. Such a node ignores `languages`, and would delete
/// PromQL groups instead of LogQL groups.
async fn refuse_logql_at_older_node(client: &Client, languages: &[String]) -> anyhow::Result<()> {
    if languages == [Language::LogQl.as_str()] {
        ensure!(
            client
                .rules()
                .await?
                .iter()
                .all(|group| !group.language.is_empty()),
            "the node runs an older version, which has no rules in LogQL"
        );
    }
    Ok(())
}

/// Returns the language of a namespace. Fails if the namespace has groups in both languages, because the PromQL groups
/// and the LogQL groups may come from different sources.
async fn only_language(client: &Client, namespace: &str) -> anyhow::Result<Vec<String>> {
    let groups = match client.rules().await {
        // The role `rules` may delete groups without being allowed to read them. Then no language is sent, and the
        // deletion applies to the PromQL groups.
        Err(error) if error.code() == Some(quorate_proto::ErrorCode::Forbidden) => return Ok(Vec::new()),
        listed => listed?.into_iter(),
    };
    let of_namespace = groups.filter(|group| group.namespace == namespace && !group.language.is_empty());
    let languages: BTreeSet<String> = of_namespace.map(|group| group.language).collect();
    ensure!(
        languages.len() <= 1,
        "namespace {namespace} has groups in PromQL and in LogQL; choose with --language, or give --all-languages"
    );
    Ok(languages.into_iter().collect())
}

pub(super) async fn delete(
    namespace: &str,
    languages: &LanguageArgs,
    connect: &ConnectArgs,
) -> anyhow::Result<()> {
    let client = connect.client().await?;
    let chosen = languages
        .language
        .map(|language| format!(" in {language}"))
        .unwrap_or_default();
    let mut languages = languages.names();
    refuse_logql_at_older_node(&client, &languages).await?;
    if languages.is_empty() {
        languages = only_language(&client, namespace).await?;
    }
    let request = ApplyRuleFilesRequest {
        files: vec![RuleFile {
            namespace: namespace.to_owned(),
            yaml: String::new(),
        }],
        languages,
        ..ApplyRuleFilesRequest::default()
    };
    let existed = match client.set_rule_files(&request).await {
        Err(error) if error.is_unknown_method() => {
            let existed = client
                .rules()
                .await?
                .iter()
                .any(|group| group.namespace == namespace);
            client.set_rules(namespace, "").await?;
            existed
        }
        response => response.map(|response| !response.is_compared || !response.changes.is_empty())?,
    };
    if !existed {
        bail!("there are no rules{chosen} in namespace {namespace}; `quorate rules list` shows all");
    }
    print::line(format!("deleted the rules{chosen} of {}", one_line(namespace)))
}

/// A line for each group that was changed or removed.
fn replaced(set: &RuleSet, changes: &[RuleGroupChange]) -> Vec<String> {
    let mut by_namespace: BTreeMap<&str, Vec<&RuleGroupChange>> = BTreeMap::new();
    for change in changes {
        by_namespace.entry(&change.namespace).or_default().push(change);
    }
    let mut lines = Vec::new();
    for (name, changes) in by_namespace {
        let count = |kind| changes.iter().filter(|change| change.kind() == kind).count();
        let shown = one_line(name);
        for change in changes.iter().filter(|change| change.kind() != Kind::Added) {
            let what = if change.kind() == Kind::Removed {
                "removed"
            } else {
                "changed"
            };
            let rules = counted(change.rules.into(), "rule");
            lines.push(format!(
                "{shown}: {what} group {} ({rules})",
                one_line(&change.group)
            ));
        }
        let groups = set
            .namespaces
            .get(name)
            .map_or(0, |namespace| namespace.groups.len());
        if groups > 0 && count(Kind::Added) == groups && count(Kind::Removed) > 0 {
            lines.push(format!(
                "warning: {shown} kept none of its groups. If they came from another file of this name, \
                 apply both with --root"
            ));
        }
    }
    lines
}

fn describe_dry_run(changes: &[RuleGroupChange]) -> String {
    if changes.is_empty() {
        return "nothing would change\n".to_owned();
    }
    let mut out = String::new();
    for change in changes {
        let verb = match change.kind() {
            Kind::Added => "add",
            Kind::Removed => "remove",
            Kind::Changed | Kind::Unspecified => "change",
        };
        out.push_str(&format!(
            "{}: {verb} group {}\n",
            one_line(&change.namespace),
            one_line(&change.group)
        ));
        out.push_str(match change.difference.as_str() {
            "" => "  # the difference is too long to show\n",
            lines => lines,
        });
        out.push('\n');
    }
    let count = |kind| changes.iter().filter(|change| change.kind() == kind).count() as u64;
    out + &format!(
        "would add {}, change {} and remove {}; nothing is applied\n",
        counted(count(Kind::Added), "group"),
        count(Kind::Changed),
        count(Kind::Removed)
    )
}
