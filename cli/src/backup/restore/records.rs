//! Restores spans or log lines in batches. The cluster skips the records that it already has.

use anyhow::ensure;
use quorate_client::Client;
use quorate_config::duration::format_ms;

use super::report::{Report, summary};
use super::source::{OmittedRecords, TenantReader, TenantSelection};
use crate::batches::{Record, store, store_missing};
use crate::line_batches::{divide, message};
use crate::print::{self, counted};
use crate::span_batches::warn_of_truncation;
use crate::time::now_ms;

pub(super) async fn spans(
    client: &Client,
    target: &str,
    selection: TenantSelection,
    reader: TenantReader,
    report: &mut Report,
) -> anyhow::Result<()> {
    restore(client, target, report, move |from_ms, store| {
        (reader.spans)(&selection, from_ms, store)
    })
    .await
}

pub(super) async fn lines(
    client: &Client,
    target: &str,
    selection: TenantSelection,
    reader: TenantReader,
    report: &mut Report,
) -> anyhow::Result<()> {
    restore(client, target, report, move |from_ms, store| {
        (reader.lines)(&selection, from_ms, &mut |run| {
            divide(run.into_iter().map(message).collect(), store)
        })
    })
    .await
}

/// Restores the records that are within the tenant's retention. `read` visits the records that arrived at or after a
/// given time.
async fn restore<R: Record>(
    client: &Client,
    target: &str,
    report: &mut Report,
    read: impl FnOnce(i64, &mut dyn FnMut(R) -> bool) -> anyhow::Result<OmittedRecords> + Send + 'static,
) -> anyhow::Result<()> {
    let dry_run = report.is_dry_run;
    let noun = R::NOUN;
    let retention_ms = store::<R>(client, Vec::new(), dry_run).await?.retention_ms;
    let from_ms = now_ms().saturating_sub_unsigned(retention_ms);
    let (total, omitted) = store_missing(client, dry_run, move |store| read(from_ms, store)).await?;
    let OmittedRecords { deleted, too_old } = omitted?;
    let counts = [
        (total.added, report.verbs().0),
        (total.existing, "unchanged"),
        (too_old, "beyond the retention"),
        (deleted, "deleted or expired before the backup"),
        (total.rejected, "rejected"),
    ];
    report.found += counts.iter().map(|(count, _)| count).sum::<u64>();
    print::line(summary(noun, &counts))?;
    warn_of_truncation(total.truncated, target);
    let advice = format!(
        "tenant {target} keeps {noun}s for {}, which leaves out {}; to restore them too, run \
         `quorate cluster limits set {noun}_retention=DURATION --tenant {target}` and this command again",
        format_ms(retention_ms),
        counted(too_old, noun)
    );
    if dry_run {
        print::warnings(Option::as_slice(&(too_old > 0).then_some(advice)));
        return Ok(());
    }
    ensure!(too_old == 0, advice);
    ensure!(
        total.rejected == 0,
        "the cluster has rejected {}",
        counted(total.rejected, noun)
    );
    Ok(())
}
