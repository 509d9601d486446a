//! Reports how much is archived, and discards lost items.

use std::collections::{BTreeMap, HashSet};

use futures_util::future::join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_api::{ApiError, Change, Limit};
use quorate_archive::ArchiveUsage;
use quorate_backup_store::StoreError;
use quorate_cluster::groups::KindSpec;
use quorate_config::local_retention::LocalRetention;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;

use super::calls::{Calls, STATUS_TIMEOUT};
use super::document::{ArchiveState, Lost};
use super::message::{Entry, Reply, Step};
use crate::background;
use crate::documents::{Document as _, update};
use crate::node::Node;
use crate::stores::find_store;

const CONCURRENT_CHECKS: usize = 8;

/// Where the data of one signal is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignalUsage {
    /// `samples`, `spans` or `lines`.
    pub signal: &'static str,
    /// The limit that sets the signal's local retention.
    pub limit: &'static Limit,
    /// The value of that limit, in milliseconds.
    pub local_retention_ms: u64,
    /// The usage, summed over the signal's groups. The time for which data is overdue isn't a sum, but the maximum over
    /// the groups.
    pub usage: ArchiveUsage,
    /// The groups that are not counted, because none of their replicas has responded.
    pub missing_groups: Vec<GroupId>,
}

fn by_signal(node: &Node, groups: &[(GroupId, Option<ArchiveUsage>)]) -> Vec<SignalUsage> {
    let view = node.services.view.get();
    let of_kind = |spec: &KindSpec| {
        let limit = spec.local_retention?;
        let mut signal = SignalUsage {
            signal: LocalRetention::named(limit.name)?.signal,
            limit,
            local_retention_ms: view
                .as_ref()
                .map_or(0, |view| view.tenants.limit(limit, None, &view.limits)),
            usage: ArchiveUsage::default(),
            missing_groups: Vec::new(),
        };
        for (group, usage) in groups.iter().filter(|(group, _)| spec.ids.contains(group)) {
            let (Some(usage), sum) = (usage, &mut signal.usage) else {
                signal.missing_groups.push(*group);
                continue;
            };
            sum.local_bytes += usage.local_bytes;
            sum.archived_bytes += usage.archived_bytes;
            sum.items += usage.items;
            sum.overdue_ms = sum.overdue_ms.max(usage.overdue_ms);
            sum.pending_deletions += usage.pending_deletions;
        }
        Some(signal)
    };
    node.services
        .replicas
        .kinds()
        .iter()
        .filter_map(|kind| of_kind(kind.spec()))
        .collect()
}

/// Returns the usage of each signal, summed over one replica of each group.
pub(crate) async fn cluster_usage(calls: Calls<'_>) -> Result<Vec<SignalUsage>, ApiError> {
    let ask = |group| async move {
        match calls.ask(group, Step::Usage, STATUS_TIMEOUT).await {
            Ok(Reply::Usage(usage, shares_items)) => ((group, Some(usage)), shares_items),
            _ => ((group, None), false),
        }
    };
    let replies = join_all(calls.node.archivable_groups()?.into_iter().map(ask)).await;
    let (mut usages, shares_items): (Vec<_>, Vec<bool>) = replies.into_iter().unzip();
    // The children of a split shard share their parent's items, so count each item only once.
    if shares_items.contains(&true) {
        let listed = join_all(usages.iter().map(|(group, _)| calls.items(*group))).await;
        let mut counted = HashSet::new();
        for ((_, usage), items) in usages.iter_mut().zip(listed) {
            *usage = usage.zip(items).map(|(usage, mut items)| {
                items.retain(|(item, _)| counted.insert(*item));
                ArchiveUsage {
                    archived_bytes: items.iter().map(|(item, _)| item.bytes).sum(),
                    items: items.len() as u64,
                    ..usage
                }
            });
        }
    }
    Ok(by_signal(calls.node, &usages))
}

/// Discards the `suspects`, which a backup has found to be lost, unless the store has them again. Returns the items
/// that it discarded.
pub(crate) async fn discard_lost(
    calls: Calls<'_>,
    suspects: Vec<Lost>,
    record: Change,
) -> Result<Vec<Lost>, ApiError> {
    let node = calls.node;
    let state = ArchiveState::read(&*node.context.documents.latest().await?)?;
    let Some(state) = state.filter(|state| !state.lost.is_empty()) else {
        return Ok(Vec::new());
    };
    // Discard nothing if this node's store isn't the archive's store. An empty or different store lacks every object,
    // which says nothing about the archive.
    if node.own_store().as_ref() != Some(&state.store) {
        let what = format!(
            "nothing was given up, because the archive is in {}, which is not this node's store.url",
            state.store
        );
        return Err(ApiError::new(ErrorCode::Disabled, what));
    }
    let config = node.context.config.clone();
    let url = state.store.clone();
    let store_id = state.store_id;
    let lost = background::run(async move {
        let found = find_store(&config, &url.parse().map_err(StoreError::Config)?, store_id).await?;
        let other = || {
            format!("{url} is not the store that the last backup has checked; run `quorate backup create`")
        };
        let store = &found.ok_or_else(|| StoreError::Config(other()))?;
        let check = |one: Lost| async move {
            store
                .is_lost(one.item)
                .await
                .map(|is_lost| is_lost.then_some(one))
        };
        let checks = stream::iter(suspects).map(check).buffered(CONCURRENT_CHECKS);
        let lost: Vec<Option<Lost>> = checks.try_collect().await?;
        Ok::<Vec<Lost>, StoreError>(lost.into_iter().flatten().collect())
    });
    let lost = lost
        .await
        .map_err(|why| ApiError::new(ErrorCode::Disabled, format!("nothing was given up: {why}")))?;
    let mut by_group: BTreeMap<GroupId, Vec<_>> = BTreeMap::new();
    lost.iter()
        .for_each(|one| by_group.entry(one.group).or_default().push(one.item));
    for (group, items) in by_group {
        calls.commit(group, Entry::Discarding(items)).await?;
    }
    let forget = |state: &mut Option<ArchiveState>| {
        let is_gone = |one: &Lost| {
            lost.iter()
                .any(|gone| (gone.group, gone.item) == (one.group, one.item))
        };
        state
            .iter_mut()
            .for_each(|state| state.lost.retain(|one| !is_gone(one)));
        Ok(())
    };
    update(&node.context.documents, Some(record), forget).await?;
    Ok(lost)
}
