//! `quorate backup restore`: brings parts of one tenant back from a backup into the running cluster.

mod objects;
mod records;
mod report;
pub(crate) mod source;

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use clap::{Args, ValueEnum};
use quorate_api::check_tenant;
use quorate_backup_store::Choice;
use quorate_proto::with_causes;
use xxhash_rust::xxh3::xxh3_64;

use self::report::Report;
use self::source::{TenantReader, TenantRows, TenantSelection};
use super::store::{StoreArgs, parse_choice};
use crate::connect::{ConnectArgs, needs_newer_node};
use crate::print::{self, counted};

/// A kind of data to restore. The variants are in the order in which they are restored, so that silences are in force
/// before the alerts that they mute can be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
enum Kind {
    Silences,
    Receivers,
    Rules,
    Dashboards,
    Spans,
    #[value(alias = "logs")]
    Lines,
}

/// Flags of `quorate backup restore`.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// The kinds of data to restore for --tenant, separated by commas. `receivers` is the whole notification
    /// configuration, with its templates and secrets.
    #[arg(long = "kind", required = true, value_delimiter = ',', value_name = "KIND")]
    kinds: Vec<Kind>,
    /// Restore only the objects with this name: a namespace of rules, NAMESPACE/GROUP, the id of a silence, or the uid of a
    /// dashboard. Can be repeated.
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Restore into this tenant. Default: --tenant.
    #[arg(long, value_name = "TENANT")]
    to_tenant: Option<String>,
    /// Overwrite the objects that differ from the backup. Their current content is lost.
    #[arg(long)]
    replace: bool,
    /// List what would be added or replaced, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// The backup with this name, or the last one that was finished by this time. Default: the newest.
    #[arg(long, value_parser = parse_choice, allow_hyphen_values = true, value_name = "TIME")]
    at: Option<Choice>,
    /// The directory in which a group of spans or lines is unpacked. Default: the system's temporary directory.
    #[arg(long, value_name = "DIR")]
    scratch_dir: Option<PathBuf>,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: RestoreArgs, reader: TenantReader) -> anyhow::Result<()> {
    let kinds = BTreeSet::from_iter(args.kinds.iter().copied());
    ensure!(
        args.only.is_empty() || kinds.is_disjoint(&[Kind::Receivers, Kind::Spans, Kind::Lines].into()),
        "--only selects rules, silences and dashboards; restore receivers, spans and lines without it"
    );
    let tenant = args.connect.tenant();
    let target = args.to_tenant.as_deref().unwrap_or(tenant);
    check_tenant(tenant)?;
    let client = args.connect.client().await?.with_tenant(target)?;
    let (store, _) = args.store.open().await?;
    let manifest = store.find(args.at.unwrap_or_default()).await?;
    let backup = manifest.id;
    // This request changes nothing. It makes the command fail early if the caller lacks the role `admin`, or if the
    // cluster doesn't support revisions yet.
    let probe = client.compare_notify_files("", Vec::new()).await;
    probe.map_err(|error| needs_newer_node(error, "restore a tenant"))?;
    print::note(format_args!(
        "reading tenant {tenant} of backup {backup}, for tenant {target}"
    ));
    // The name of the scratch directory is deterministic, so that a later run of the same command removes the files
    // that an interrupted run has left.
    let name = xxh3_64(format!("{} {backup} {tenant} {target}", store.url()).as_bytes());
    let scratch_dir = args.scratch_dir.clone().unwrap_or_else(std::env::temp_dir);
    let selection = TenantSelection {
        store,
        manifest,
        tenant: tenant.to_owned(),
        scratch_dir: scratch_dir.join(format!("quorate-restore-{name:016x}")),
    };
    let mut rows = TenantRows::default();
    if kinds
        .iter()
        .any(|kind| !matches!(kind, Kind::Spans | Kind::Lines))
    {
        let selection = selection.clone();
        rows = tokio::task::spawn_blocking(move || (reader.rows)(&selection))
            .await?
            .with_context(|| format!("can't read the rules group of backup {backup}"))?;
    }
    let definitions = &rows.definitions;
    let mut report = Report::new(args.dry_run, args.replace, args.only.clone());
    let mut failures = Vec::new();
    for kind in kinds {
        let restored = match kind {
            Kind::Silences => objects::silences(&client, &definitions.silences, &mut report).await,
            Kind::Receivers => objects::receivers(&client, definitions.config.as_ref(), &mut report).await,
            Kind::Rules => objects::rules(&client, &definitions.groups, &mut report).await,
            Kind::Dashboards => objects::dashboards(&client, &rows.dashboards, &mut report).await,
            Kind::Spans => records::spans(&client, target, selection.clone(), reader, &mut report).await,
            Kind::Lines => records::lines(&client, target, selection.clone(), reader, &mut report).await,
        };
        if let Err(error) = restored {
            failures.push(format!(
                "the restore is incomplete, and can be repeated: {}",
                with_causes(error.as_ref())
            ));
            break;
        }
    }
    if let Some(name) = report.unused_name().filter(|_| failures.is_empty()) {
        failures.push(format!(
            "backup {backup} has no such object named {name:?}; --dry-run without --only lists the names"
        ));
    } else if report.found == 0 && failures.is_empty() {
        bail!(
            "backup {backup} has nothing of these kinds for tenant {tenant}; check --tenant, and choose an earlier one with --at"
        );
    }
    if report.kept > 0 {
        let advice = format!(
            "the cluster has another version of {}; --replace overwrites it with the backup's, and --to-tenant restores beside it",
            counted(report.kept, "object")
        );
        if args.dry_run {
            print::note(advice);
        } else {
            failures.push(advice);
        }
    }
    ensure!(failures.is_empty(), failures.join("\n"));
    if args.dry_run {
        print::line("This was a dry run, so nothing has changed.")?;
    }
    Ok(())
}
