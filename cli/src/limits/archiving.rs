//! The confirmation before a local retention is turned on, and the warnings after it has changed. A local retention is
//! the age at which data moves from the nodes' disks to the store of backups.

use anyhow::ensure;
use quorate_api::Limit;
use quorate_client::{Client, LimitsResponse};
use quorate_config::duration::format_ms;
use quorate_config::local_retention::{self, LocalRetention};

use crate::{print, prompt};

/// Returns the value of a limit, or `None` if the cluster's release lacks it.
pub(super) fn value_of(limits: &LimitsResponse, limit: &Limit) -> Option<u64> {
    let found = limits.limits.iter().find(|known| known.name == limit.name);
    found.map(|known| known.value)
}

/// If the changes turn a local retention on, explains the consequences. In a terminal it also asks for confirmation,
/// unless `yes` is set.
pub(super) async fn confirm(
    client: &Client,
    changes: &[(String, Option<u64>)],
    yes: bool,
) -> anyhow::Result<()> {
    let wanted = |local: LocalRetention| {
        let (_, value_ms) = changes.iter().rfind(|(name, _)| name == local.limit.name)?;
        Some((local, value_ms.filter(|ms| *ms > 0)?))
    };
    let mut wanted = Vec::from_iter(local_retention::ALL.into_iter().filter_map(wanted));
    if wanted.is_empty() {
        return Ok(());
    }
    let before = client.limits(None).await?;
    wanted.retain(|(local, _)| value_of(&before, local.limit) == Some(0));
    if wanted.is_empty() {
        return Ok(());
    }
    let backups = client.backup_status(0).await?;
    let store = &backups.store;
    let has_schedule = backups.interval_ms > 0;
    // Don't ask about a change that the cluster will refuse with its own message.
    let is_refused =
        |(local, ms): &(LocalRetention, u64)| local.refusal(*ms, !store.is_empty(), has_schedule).is_some();
    if wanted.iter().any(is_refused) {
        return Ok(());
    }
    for (local, ms) in wanted {
        print::note(format_args!(
            "Backups will move {} that are older than {} to {store}, and the nodes will drop them.",
            local.signal,
            format_ms(ms)
        ));
    }
    print::note(
        "The store will then have the only copy: if it or its key is lost, so is that data.\n\
         Turning the limit off later brings nothing back to the nodes.",
    );
    if yes || !prompt::can_ask() {
        return Ok(());
    }
    ensure!(
        prompt::agrees("Move older data to the store?")?,
        "no limit was changed"
    );
    Ok(())
}

/// Returns warnings about the local retentions that the changes affect. `limits` are the limits after the changes.
pub(super) fn warnings(changes: &[(String, Option<u64>)], limits: &LimitsResponse) -> Vec<String> {
    let is_concerned = |local: &LocalRetention| changes.iter().any(|(name, _)| local.depends_on(name));
    let of = |local: LocalRetention| {
        let warnings = local.warnings(|limit| value_of(limits, limit).unwrap_or(limit.default));
        warnings
            .into_iter()
            .map(move |warning| format!("{}: {warning}", local.limit.name))
    };
    local_retention::ALL
        .into_iter()
        .filter(is_concerned)
        .flat_map(of)
        .collect()
}
