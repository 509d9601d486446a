//! The warning and confirmation before a retention is shortened.

use std::time::Duration;

use anyhow::ensure;
use quorate_api::RETENTION;
use quorate_client::{Client, LabelOptions, LimitValue};
use quorate_config::duration;
use quorate_proto::DEFAULT_TENANT;
use quorate_series::show_time_ms;

use crate::time::now_ms;
use crate::{print, prompt};

/// From this format level on, a shorter retention can be undone.
const UNDO_LEVEL: u32 = 6;
/// Counting series is limited in number and time, so that the prompt appears quickly.
const MAX_COUNTED: usize = 10_000;
const COUNT_TIMEOUT: Duration = Duration::from_secs(3);

/// Explains what is deleted if `wanted_ms` is shorter than the retention `before`. In a terminal it also asks for
/// confirmation, unless `yes` is set.
///
/// Fails if the user declines, or if a request fails.
pub(super) async fn confirm(
    client: &Client,
    tenant: Option<&str>,
    before: &LimitValue,
    wanted_ms: u64,
    yes: bool,
) -> anyhow::Result<()> {
    // The cluster rejects a retention below the minimum with its own message.
    if !(RETENTION.min..before.value).contains(&wanted_ms) {
        return Ok(());
    }
    let show = duration::format_ms;
    let now_ms = now_ms() / 1_000 * 1_000;
    let [start_ms, end_ms] = [before.value, wanted_ms].map(|ms| now_ms.saturating_sub_unsigned(ms));
    print::note(format_args!(
        "This shortens the retention of {} from {} to {}.\nIt deletes {} of samples: those from {} to {}.",
        tenant.map_or_else(|| "all tenants".to_owned(), |tenant| format!("tenant {tenant}")),
        show(before.value),
        show(wanted_ms),
        show(before.value - wanted_ms),
        show_time_ms(start_ms),
        show_time_ms(end_ms),
    ));
    let counted_of = tenant.unwrap_or(DEFAULT_TENANT);
    if let Some(series) = count_series(client, counted_of, start_ms, end_ms).await {
        let others = if tenant.is_some() {
            ""
        } else {
            "; other tenants were not counted"
        };
        print::note(format_args!(
            "Tenant {counted_of} has {series} series in that time{others}."
        ));
    }
    let undo = match tenant {
        None => show(before.value),
        Some(tenant) if before.own => format!("{} --tenant {tenant}", show(before.value)),
        Some(tenant) => format!("default --tenant {tenant}"),
    };
    match client.status().await?.format_level {
        UNDO_LEVEL.. => print::note(format_args!(
            "They are hidden at once. To undo it within an hour: quorate cluster limits set retention={undo}"
        )),
        _ => print::note(
            "It can't be undone, because an upgrade isn't finished; see `quorate cluster finalize`.",
        ),
    }
    if yes || !prompt::can_ask() {
        return Ok(());
    }
    ensure!(prompt::agrees("Shorten it?")?, "no limit was changed");
    Ok(())
}

/// Returns the number of a tenant's series in a time range as text, or `None` if counting is slow or not permitted.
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
