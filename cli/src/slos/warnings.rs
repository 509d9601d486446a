//! Warnings about SLOs that need information from the cluster.

use std::collections::BTreeMap;

use quorate_alerting::rules::slo::{retention_warning, show_days};
use quorate_api::RETENTION;
use quorate_client::{Client, SearchRulesRequest};
use quorate_ruler_files::RuleSet;

use crate::connect::ConnectArgs;
use crate::print::{self, one_line};

/// The tenant's retention in milliseconds. `None` if it can't be read, as with credentials for a single tenant.
pub(super) async fn retention_ms(client: &Client, connect: &ConnectArgs) -> Option<i64> {
    let limits = client.limits(Some(connect.tenant())).await.ok()?.limits;
    let retention = limits.iter().find(|limit| limit.name == RETENTION.name)?;
    i64::try_from(retention.value).ok()
}

/// Warns about windows that exceed the retention, and about SLOs that also exist in another namespace. The second
/// warning is skipped if `is_pruned` says that the other namespaces were pruned.
pub(crate) async fn warn_after_apply(client: &Client, connect: &ConnectArgs, set: &RuleSet, is_pruned: bool) {
    let slos = set.slos.iter().map(|(_, slo)| (slo.id.as_str(), slo.window_ms));
    let Some(longest_ms) = slos.clone().map(|(_, window_ms)| window_ms).max() else {
        return;
    };
    match retention_ms(client, connect).await {
        Some(retention_ms) => print::warnings(retention_warning(slos, retention_ms).as_slice()),
        None => print::note(format_args!(
            "the retention can't be read with these credentials. The error budgets need {}; `quorate slos list` shows \
             how much they cover",
            show_days(longest_ms)
        )),
    }
    if is_pruned {
        return;
    }
    // A failure is ignored, because a caller with the role `rules` can apply rules but may not be allowed to read them.
    let Ok(stored) = client.search_rules(&SearchRulesRequest::default()).await else {
        return;
    };
    let ids: BTreeMap<&String, &String> = set
        .slos
        .iter()
        .flat_map(|(_, slo)| slo.groups.iter().map(|group| (group, &slo.id)))
        .collect();
    let others = stored
        .iter()
        .filter(|group| !set.namespaces.contains_key(&group.namespace));
    let repeated: BTreeMap<&String, &String> = others
        .filter_map(|group| Some((&group.namespace, *ids.get(&group.name)?)))
        .collect();
    for (namespace, id) in repeated {
        print::note(format_args!(
            "warning: namespace {} has the rules of the SLO {id} too, so they run twice; remove them there",
            one_line(namespace)
        ));
    }
}
