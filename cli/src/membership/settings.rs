//! The `KEY=VALUE` arguments of `quorate cluster set`.

use anyhow::{bail, ensure};
use quorate_api::limits::LIMITS;
use quorate_api::settings::{
    GROUP_SWITCH_MINUTES, LINE_GROUP_COUNT, SETTINGS, SPAN_GROUP_COUNT, Setting, SettingKind,
};
use quorate_client::{MembershipStatus, SetNodeRequest, SetSettingsRequest};
use quorate_config::{ByteSize, duration};

use crate::print::counted;
use crate::prompt;

/// A key with its new value. The cluster checks the ranges.
#[derive(Debug, Clone)]
pub(crate) enum Assignment {
    Cluster(&'static Setting, u64),
    Zone(String),
    Weight(f64),
}

/// The long help of the command.
pub(super) fn help() -> String {
    let keys = SETTINGS
        .iter()
        .map(|setting| format!("{} ({})", setting.name, setting.help));
    let mut keys: Vec<String> = keys.collect();
    let last = keys.pop().unwrap_or_default();
    format!(
        "Change the replication factor, healing, balancing and the number of record groups, or the zone and weight of a node.\n\n\
         The cluster's keys are {} and {last}. With --node, the keys are zone and weight.",
        keys.join(", ")
    )
}

/// For clap: parses `KEY=VALUE`.
pub(super) fn parse(text: &str) -> Result<Assignment, String> {
    let (key, value) = text
        .split_once('=')
        .ok_or("expected KEY=VALUE, such as replication_factor=3")?;
    let parsed = match (key, SETTINGS.iter().find(|setting| setting.name == key)) {
        (_, Some(setting)) => parse_value(setting, value).map(|value| Assignment::Cluster(setting, value)),
        ("zone", _) => Ok(Assignment::Zone(value.to_owned())),
        ("weight", _) => value
            .parse()
            .map(Assignment::Weight)
            .or(Err("a number".to_owned())),
        _ if LIMITS.iter().any(|limit| limit.name == key) => {
            return Err(format!(
                "`{key}` is a limit; give it to the command `cluster limits set`"
            ));
        }
        _ => {
            let keys: Vec<&str> = SETTINGS.iter().map(|setting| setting.name).collect();
            let keys = keys.join(", ");
            return Err(format!(
                "there is no key `{key}`; the keys are {keys}, and with --node, zone and weight"
            ));
        }
    };
    parsed.map_err(|expected| format!("expected {expected} for {key}"))
}

/// Parses the value of a setting. The error describes what is expected.
fn parse_value(setting: &Setting, text: &str) -> Result<u64, String> {
    match setting.kind {
        SettingKind::Count(_) | SettingKind::Groups(_) => text
            .parse::<u32>()
            .map(u64::from)
            .or(Err("a whole number".into())),
        SettingKind::Switch => text
            .parse::<bool>()
            .map(u64::from)
            .or(Err("true or false".into())),
        SettingKind::Duration(_) => duration::parse(text)
            .and_then(|time| u64::try_from(time.as_millis()).ok())
            .ok_or(format!(
                "a duration like {}, or 0",
                duration::format_ms(setting.default)
            )),
        SettingKind::Rate(_) => ByteSize::parse(text)
            .map(|size| size.0)
            .ok_or("a size like 50MB, or 0".into()),
    }
}

/// The request that a command line asks for.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Changes {
    Cluster(SetSettingsRequest),
    Node(SetNodeRequest),
}

impl Changes {
    /// Builds the request. Fails if a key is repeated, if a node's key is given without `--node`, or if a cluster's key
    /// is given with it.
    pub(super) fn new(values: Vec<Assignment>, node: Option<u64>) -> anyhow::Result<Changes> {
        let mut changes = match node {
            Some(node) => Changes::Node(SetNodeRequest {
                node,
                ..SetNodeRequest::default()
            }),
            None => Changes::Cluster(SetSettingsRequest::default()),
        };
        for value in values {
            let is_repeated = match (&mut changes, value) {
                (Changes::Cluster(all), Assignment::Cluster(setting, to)) => {
                    let before = (setting.requested)(all);
                    (setting.request)(all, to);
                    before.is_some()
                }
                (Changes::Node(node), Assignment::Zone(to)) => node.zone.replace(to).is_some(),
                (Changes::Node(node), Assignment::Weight(to)) => node.weight.replace(to).is_some(),
                (Changes::Cluster(_), _) => bail!("zone and weight belong to a node; name it with --node"),
                (Changes::Node(_), _) => bail!("with --node, only zone and weight can be set"),
            };
            ensure!(!is_repeated, "a key is given twice; give each key once");
        }
        Ok(changes)
    }

    /// Whether the changes may move replicas, so that the command has moves to wait for.
    pub(super) fn may_move_replicas(&self) -> bool {
        match self {
            Changes::Cluster(all) => all.replication_factor.is_some() || all.rebalance == Some(true),
            Changes::Node(_) => true,
        }
    }
}

/// Sentences about the record groups that a change adds.
pub(super) fn added_groups(before: &MembershipStatus, change: &SetSettingsRequest) -> Vec<String> {
    let straddling = "A trace that runs across that moment may be in two groups. Its id finds all of it. But a search \
                      misses it if only spans from both sides match together, and the service graph misses a call \
                      whose two spans start on different sides.";
    let mut notes = Vec::new();
    for (setting, record, caveat) in [
        (SPAN_GROUP_COUNT, "span", Some(straddling)),
        (LINE_GROUP_COUNT, "line", None),
    ] {
        let from = (setting.get)(&before.settings.unwrap_or_default());
        let mut kinds = before.groups.iter().map(|held| SettingKind::Groups(held.group));
        let has_groups = kinds.any(|kind| kind == setting.kind);
        match (setting.requested)(change).filter(|to| *to > from) {
            Some(to) if !has_groups => {
                notes.push(format!(
                    "The first {record} will create {}.",
                    counted(to, &format!("{record} group"))
                ));
            }
            Some(to) => {
                notes.push(format!(
                    "Adding {} to the {from} that there are. In about {GROUP_SWITCH_MINUTES} minutes, new {record}s are \
                     spread over all {to}; each node logs the exact time. No stored {record} moves.",
                    counted(to - from, &format!("{record} group"))
                ));
                notes.extend(caveat.map(str::to_owned));
            }
            None => {}
        }
    }
    notes
}

/// Asks whether to lower the replication factor. Fails if there is no terminal to ask on.
pub(super) fn confirm_lowering(from: u32, to: u32) -> anyhow::Result<bool> {
    let effect = format!(
        "lowering the replication factor from {from} to {to} deletes replicas, and a shard then tolerates {}",
        counted(u64::from(to.saturating_sub(1) / 2), "failed node")
    );
    ensure!(prompt::can_ask(), "{effect}; confirm it with --yes");
    prompt::agrees(format_args!("warning: {effect}.\nLower it?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(line: &str, node: Option<u64>) -> Result<Changes, String> {
        let values = line.split(' ').map(parse).collect::<Result<_, _>>()?;
        Changes::new(values, node).map_err(|error| error.to_string())
    }

    #[test]
    fn values_become_one_request() {
        let expected = SetSettingsRequest {
            replace_after_ms: Some(90_000),
            rebalance: Some(false),
            transfer_bytes_per_second: Some(20_000_000),
            scrub_interval_ms: Some(0),
            ..SetSettingsRequest::default()
        };
        let line = "replace_after=1m30s rebalance=false transfer_bytes_per_second=20MB scrub_interval=0";
        let found = changes(line, None).unwrap();
        assert_eq!(found, Changes::Cluster(expected));
        assert!(!found.may_move_replicas());
        let expected = SetNodeRequest {
            node: 2,
            zone: Some(String::new()),
            weight: Some(0.5),
        };
        assert_eq!(changes("zone= weight=0.5", Some(2)), Ok(Changes::Node(expected)));
    }

    #[test]
    fn a_mistake_says_what_is_expected() {
        for (line, node, expected) in [
            ("rebalance", None, "KEY=VALUE"),
            ("copies=3", None, "no key `copies`"),
            ("replace_after=10", None, "a duration"),
            ("transfer_bytes_per_second=fast", None, "a size"),
            ("weight=2", None, "name it with --node"),
            ("rebalance=true", Some(1), "only zone and weight"),
            ("weight=1 weight=2", Some(1), "twice"),
        ] {
            let error = changes(line, node).unwrap_err();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }
}
