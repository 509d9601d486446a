//! `quorate cluster limits`: shows and changes the limits of tenants at runtime.

mod archiving;
mod shorter;

use anyhow::{Context as _, bail};
use clap::Subcommand;
use quorate_api::{LIMITS, RETENTION};
use quorate_client::{LimitValue, LimitsResponse};
use quorate_config::duration;
use quorate_config::local_retention::LocalRetention;
use serde_json::{Value, json};

use super::connect::{NodesArgs, after_backup};
use super::table;
use crate::print;

/// `quorate cluster limits …`
#[derive(Debug, Subcommand)]
pub(super) enum LimitsCommand {
    /// Show the default limits, or those of one tenant.
    #[command(aliases = ["get", "list"])]
    Show {
        /// The tenant. Without it, show the defaults for all tenants.
        #[arg(long, alias = "for", value_name = "TENANT")]
        tenant: Option<String>,
        /// Print JSON.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        nodes: NodesArgs,
    },
    /// Change limits for the whole cluster, effective immediately. In a terminal, shortening a retention or turning
    /// on a local retention asks for confirmation.
    Set {
        /// The limits to set, such as max_series=500000 or retention=30d. NAME=default removes a tenant's override.
        /// max_series and max_series_per_shard count active series. For max_series and max_samples_per_second, 0 or none
        /// means unlimited.
        #[arg(required = true, value_name = "NAME=VALUE")]
        changes: Vec<String>,
        /// The tenant. Without it, change the defaults for all tenants.
        #[arg(long, alias = "for", value_name = "TENANT")]
        tenant: Option<String>,
        /// Don't ask for confirmation before shortening a retention or turning on a local retention.
        #[arg(long, short)]
        yes: bool,
        /// Shorten a retention without making a backup first.
        #[arg(long)]
        no_backup: bool,
        #[command(flatten)]
        nodes: NodesArgs,
    },
}

/// Runs `quorate cluster limits`.
pub(super) async fn run(command: LimitsCommand) -> anyhow::Result<()> {
    match command {
        LimitsCommand::Show { tenant, json, nodes } => {
            let limits = nodes.client().await?.limits(tenant.as_deref()).await?;
            if json {
                print::line(as_json(&limits))
            } else {
                print::text(describe(&limits))
            }
        }
        LimitsCommand::Set {
            changes,
            tenant,
            yes,
            no_backup,
            nodes,
        } => {
            let changes = changes
                .iter()
                .map(|change| parse(change))
                .collect::<anyhow::Result<Vec<_>>>()?;
            if tenant.is_none() && std::env::var_os("QUORATE_TENANT").is_some_and(|tenant| !tenant.is_empty())
            {
                print::warnings(&[
                    "this changes the limits of all tenants in spite of QUORATE_TENANT; use --tenant to change only one"
                        .to_owned(),
                ]);
            }
            let client = nodes.client().await?;
            let change = changes.iter().rfind(|(name, _)| name == RETENTION.name);
            let retention_ms = change.and_then(|(_, ms)| *ms);
            let shortened = shorter::Shortened::find(&client, tenant.as_deref(), &changes).await?;
            if let Some(shortened) = &shortened {
                shortened.confirm(&client, yes, no_backup).await?;
            }
            if tenant.is_none() {
                archiving::confirm(&client, &changes, yes).await?;
            }
            let client = if no_backup {
                client.without_backup()
            } else {
                client
            };
            let limits = client.set_limits(tenant.as_deref(), &changes).await;
            // This program has already validated the names of the limits, so a node that rejects one must run an older
            // release.
            if let Err(error) = &limits
                && error.to_string().contains("there is no limit")
            {
                bail!(
                    "the cluster runs a release without this limit; upgrade all nodes, then run `quorate cluster finalize`: {error}"
                );
            }
            let limits = limits.map_err(|error| after_backup(error, shortened.is_some() && !no_backup))?;
            if let (Some(tenant), Some(wanted_ms)) = (&tenant, retention_ms) {
                print::warnings(capped(tenant, wanted_ms, &limits).as_slice());
            }
            if tenant.is_none() {
                print::warnings(&archiving::warnings(&changes, &limits));
            }
            print::text(describe(&limits))
        }
    }
}

/// The warning for a tenant whose retention exceeds the cluster's.
fn capped(tenant: &str, wanted_ms: u64, limits: &LimitsResponse) -> Option<String> {
    let in_force_ms = retention(limits)?.value;
    (in_force_ms < wanted_ms).then(|| {
        let wanted = duration::format_ms(wanted_ms);
        let in_force = duration::format_ms(in_force_ms);
        format!(
            "tenant {tenant} keeps samples for {in_force}, not {wanted}: a tenant's retention can't exceed the cluster's. To raise that: quorate cluster limits set retention={wanted}"
        )
    })
}

fn retention(limits: &LimitsResponse) -> Option<&LimitValue> {
    limits.limits.iter().find(|limit| limit.name == RETENTION.name)
}

fn parse(change: &str) -> anyhow::Result<(String, Option<u64>)> {
    let (name, value) = change
        .split_once('=')
        .with_context(|| format!("expected NAME=VALUE, found {change:?}"))?;
    let Some(limit) = LIMITS.iter().find(|limit| limit.name == name) else {
        let names: Vec<&str> = LIMITS.iter().map(|limit| limit.name).collect();
        bail!("there is no limit {name}, expected one of {}", names.join(", "));
    };
    let value = match (value, limit.is_time) {
        ("default", _) => None,
        // Accept "none" for 0, because `show` prints 0 that way.
        ("none", false) => Some(0),
        ("none", true) if is_off_at_zero(name) => Some(0),
        ("off", true) if LocalRetention::named(name).is_some() => Some(0),
        (text, true) => {
            let time = duration::parse(text).with_context(|| {
                format!("expected a duration such as 30m or 15d for {name}, found {text:?}")
            })?;
            Some(u64::try_from(time.as_millis())?)
        }
        (text, false) => Some(
            text.parse()
                .with_context(|| format!("expected a whole number for {name}, found {text:?}"))?,
        ),
    };
    Ok((name.to_owned(), value))
}

/// Returns whether a duration of 0 turns off the limit with this name. For the other limits, 0 is the strictest value.
fn is_off_at_zero(name: &str) -> bool {
    name == quorate_api::limits::MAX_QUERY_RANGE.name
}

fn show(limit: &LimitValue) -> String {
    quorate_config::show_limit_to_people(&limit.name, limit.time, limit.value)
}

fn describe(limits: &LimitsResponse) -> String {
    let mut rows = table::table(["limit", "value", "set for"], &[1]);
    for limit in &limits.limits {
        let scope = match (limit.own, limit.by_tenant) {
            (true, _) => "the tenant",
            (false, true) => "all tenants",
            (false, false) => "the cluster",
        };
        rows.add_row([limit.name.clone(), show(limit), scope.to_owned()]);
    }
    let mut text = format!("{rows}\n");
    if !limits.tenants.is_empty() {
        text.push_str(&format!(
            "tenants with limits of their own: {}\n",
            limits.tenants.join(", ")
        ));
    }
    text
}

fn as_json(limits: &LimitsResponse) -> Value {
    let value = |limit: &LimitValue| json!({"name": limit.name, "value": limit.value, "own": limit.own, "milliseconds": limit.time});
    json!({"limits": limits.limits.iter().map(value).collect::<Value>(), "tenants": limits.tenants})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_read_by_the_kind_of_limit() {
        assert_eq!(parse("max_series=5").unwrap(), ("max_series".into(), Some(5)));
        assert_eq!(
            parse("retention=1d").unwrap(),
            ("retention".into(), Some(86_400_000))
        );
        assert_eq!(parse("max_labels=default").unwrap(), ("max_labels".into(), None));
        assert_eq!(parse("max_series=none").unwrap(), ("max_series".into(), Some(0)));
        assert_eq!(parse("local_retention=off").unwrap().1, Some(0));
        for bad in [
            "retention=off",
            "max_series",
            "max_series=-1",
            "max_series=1d",
            "retention=5",
            "colour=1",
        ] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn overrides_are_distinguished_from_defaults() {
        let limit = |name: &str, value, own, time, by_tenant| LimitValue {
            name: name.into(),
            value,
            own,
            time,
            by_tenant,
        };
        let limits = LimitsResponse {
            limits: vec![
                limit("max_series", 0, false, false, true),
                limit("max_labels", 9, true, false, true),
                limit("retention", 86_400_000, false, true, false),
            ],
            tenants: vec!["acme".into()],
        };
        assert_listing!("show", describe(&limits), as_json(&limits));
    }
}
