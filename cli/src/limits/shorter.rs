//! The warning and confirmation before a retention is shortened.

use std::time::Duration;

use anyhow::ensure;
use quorate_api::limits::{LINE_RETENTION, RETENTION};
use quorate_client::{Client, LabelOptions, LimitsResponse};
use quorate_config::duration::format_ms;
use quorate_config::shortening::{Shortening, is_retention, shortenings};
use quorate_proto::DEFAULT_TENANT;
use quorate_series::show_time_ms;

use super::archiving::value_of;
use crate::time::now_ms;
use crate::{print, prompt};

/// From this format level on, a shorter retention of samples can be undone.
const UNDO_LEVEL: u32 = 6;
/// From this format level on, every node makes a backup first if the retention of lines is shortened or a tenant's
/// override of a retention is removed. Older nodes make no backup in these two cases.
const ALL_BACKUPS_LEVEL: u32 = 8;
/// The maximum number of affected series that are counted for the prompt. Counting also has a timeout, so that the
/// prompt appears quickly.
const MAX_COUNTED: usize = 10_000;
const COUNT_TIMEOUT: Duration = Duration::from_secs(3);

/// The retentions that one command shortens.
pub(super) struct Shortened<'a> {
    tenant: Option<&'a str>,
    /// The limits of the tenant before the change.
    before: LimitsResponse,
    retentions: Vec<Shortening>,
}

impl<'a> Shortened<'a> {
    /// Compares `changes` with the limits in force. Returns `None` if they shorten no retention.
    pub(super) async fn find(
        client: &Client,
        tenant: Option<&'a str>,
        changes: &[(String, Option<u64>)],
    ) -> anyhow::Result<Option<Shortened<'a>>> {
        if !changes.iter().any(|(name, _)| is_retention(name)) {
            return Ok(None);
        }
        let before = client.limits(tenant).await?;
        let defaults = client.limits(None).await?;
        let retentions = shortenings(
            changes,
            |limit| value_of(&before, limit),
            |limit| value_of(&defaults, limit),
        );
        if retentions.is_empty() {
            return Ok(None);
        }
        Ok(Some(Shortened {
            tenant,
            before,
            retentions,
        }))
    }

    /// Explains what is deleted. In a terminal it also asks for confirmation, unless `yes` is set.
    ///
    /// Fails if the user declines, or if a request fails.
    pub(super) async fn confirm(&self, client: &Client, yes: bool, no_backup: bool) -> anyhow::Result<()> {
        let format_level = client.status().await?.format_level;
        for retention in &self.retentions {
            self.explain(client, retention, format_level).await;
        }
        if !no_backup {
            print::note(backup_note(&self.retentions, format_level));
        }
        if yes || !prompt::can_ask() {
            return Ok(());
        }
        ensure!(prompt::agrees("Shorten it?")?, "no limit was changed");
        Ok(())
    }

    async fn explain(&self, client: &Client, retention: &Shortening, format_level: u32) {
        let whose = match self.tenant {
            Some(tenant) => format!("tenant {tenant}"),
            None => "all tenants".to_owned(),
        };
        print::note(format_args!(
            "This shortens the {} of {whose} from {} to {}.",
            retention.limit.name,
            format_ms(retention.before_ms),
            format_ms(retention.after_ms),
        ));
        let now_ms = now_ms() / 1_000 * 1_000;
        let start_ms = now_ms.saturating_sub_unsigned(retention.before_ms);
        let end_ms = now_ms.saturating_sub_unsigned(retention.after_ms);
        let length = format_ms(retention.before_ms - retention.after_ms);
        let range = format!("from {} to {}", show_time_ms(start_ms), show_time_ms(end_ms));
        if retention.limit.name != RETENTION.name {
            print::note(format_args!(
                "It deletes {length} of {}: those that arrived {range}.\nIt can't be undone.",
                retention.signal
            ));
            return;
        }
        print::note(format_args!("It deletes {length} of samples: those {range}."));
        let counted_of = self.tenant.unwrap_or(DEFAULT_TENANT);
        if let Some(series) = count_series(client, counted_of, start_ms, end_ms).await {
            let others = if self.tenant.is_some() {
                ""
            } else {
                "; other tenants were not counted"
            };
            print::note(format_args!(
                "Tenant {counted_of} has {series} series in that time{others}."
            ));
        }
        print::note(self.undo_note(retention.before_ms, format_level));
    }

    /// Returns advice on how to set the retention of samples back to `before_ms`.
    fn undo_note(&self, before_ms: u64, format_level: u32) -> String {
        if format_level < UNDO_LEVEL {
            return "It can't be undone, because an upgrade isn't finished; see `quorate cluster finalize`."
                .to_owned();
        }
        let limits = &self.before.limits;
        let has_override = limits
            .iter()
            .any(|limit| limit.name == RETENTION.name && limit.own);
        let undo = match self.tenant {
            None => format_ms(before_ms),
            Some(tenant) if has_override => format!("{} --tenant {tenant}", format_ms(before_ms)),
            Some(tenant) => format!("default --tenant {tenant}"),
        };
        format!(
            "They are hidden at once. To undo it within an hour: quorate cluster limits set retention={undo}"
        )
    }
}

/// Returns a note that says whether the cluster makes a backup before it shortens `retentions`.
fn backup_note(retentions: &[Shortening], format_level: u32) -> &'static str {
    let older_nodes_back_up =
        |retention: &Shortening| retention.limit.name != LINE_RETENTION.name && !retention.removes_override;
    if format_level >= ALL_BACKUPS_LEVEL || retentions.iter().any(older_nodes_back_up) {
        "If the cluster has a backup store, it makes a backup first. --no-backup skips that."
    } else {
        "Nodes of 0.7.0 make no backup before this change. If the cluster has any, run `quorate backup create` first."
    }
}

/// Returns the number of a tenant's series in a time range as text, or `None` if counting fails, for example because it
/// is too slow or not permitted.
async fn count_series(client: &Client, tenant: &str, start_ms: i64, end_ms: i64) -> Option<String> {
    let options = LabelOptions {
        matches: vec!["{__name__!=\"\"}".into()],
        start_ms,
        end_ms,
        limit: MAX_COUNTED as u64 + 1,
        ..LabelOptions::default()
    };
    let client = client.with_tenant(tenant).ok()?.with_timeout(COUNT_TIMEOUT);
    let (series, _) = client.series(&options).await.ok()?;
    Some(match series.len() {
        count @ ..=MAX_COUNTED => count.to_string(),
        _ => format!("more than {MAX_COUNTED}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_backup_is_promised_that_an_older_node_would_not_make() {
        let promises = |name: &str, value_ms: Option<u64>, format_level: u32| {
            let changes = [(name.to_owned(), value_ms)];
            let retentions = shortenings(&changes, |limit| Some(limit.max), |limit| Some(limit.default));
            backup_note(&retentions, format_level).contains("it makes a backup first")
        };
        let day_ms = Some(86_400_000);

        assert!(promises("span_retention", day_ms, 7));
        assert!(!promises("span_retention", None, 7));
        assert!(!promises("line_retention", day_ms, 7));
        assert!(promises("line_retention", None, 8));
    }
}
