//! The format level: which formats the nodes of a cluster may write to disk, to logs and to each other.
//!
//! Each release reads what earlier ones wrote, but not the reverse, and during a rolling upgrade old and new nodes
//! share logs. So a release that changes a format also adds a level, and keeps writing the old format until the meta
//! state has reached that level. The level is raised once every node supports it, by `quorate cluster finalize` or
//! after a day. From then on, nodes that don't support it are cut off.
//!
//! | level | adds |
//! |---|---|
//! | 1 | the formats of 0.1.0 |
//! | 2 | version 3 of the meta state, which holds the level |
//! | 3 | the rules group, which holds rules and alerts |
//! | 4 | parts with deltas; meta commands with their audit record; version 4 of the meta state, which holds what is scraped |
//! | 5 | version 5 of the meta state, which holds documents; the journal |
//! | 6 | changes of the rules group that take several entries; its intents without texts; an origin for a cluster that is bootstrapped at it; returns of quota, and version 6 of the meta state, which holds them; learners, moves and the states of nodes, also in that version; the documents of backups, and the command that recovers; dashboards; span groups, their document and their limits; the series and the file of usage |
//! | 7 | the limits `max_concurrent_queries` and `max_query_range`; the nonce of a notification configuration; restored spans; the catalog of a store, and the documents `schedule` and `held` of backups; the removal time, with its document, the entries of time in shards and span groups, and version 11 of a shard's meta row; parts whose deltas have start times; deletions of spans with a negation; the settings of span metrics, and their checkpoints; requests for TraceQL metrics and for pages of traces; line groups, their document and their limits; the settings `span_groups` and `line_groups`, and version 2 of a signal's placement; the archive, with its document, its limits, its entries, and version 12 of a shard's meta row; versions of dashboards; annotations; schedules, overrides and calendar links; acknowledgements that expire; the documents of sessions |
//! | 8 | a shard's entry that gives up archived days, and forgets the newest samples that were in them; checkpoints of span metrics that count final states; row groups of lines with strings |

/// The formats of the first release.
pub const FIRST: u32 = 1;
/// From here on, a meta command can carry an audit record, which says who asked for it.
pub const RECORDED: u32 = 4;
/// The oldest level at which this version can take part in a cluster.
pub const LOWEST: u32 = FIRST;
/// The newest formats that this version knows.
pub const HIGHEST: u32 = 8;
/// From here on, every node can hold a replica of [`RULES_GROUP`](crate::meta::RULES_GROUP).
pub const RULES: u32 = 3;
/// From here on, parts may hold deltas.
pub const DELTAS: u32 = 4;
/// From here on, the meta state holds what is scraped.
pub const SCRAPES: u32 = 4;
/// From here on, the meta state holds [`Documents`](crate::meta::Documents).
pub const DOCUMENTS: u32 = 5;
/// From here on, nodes write their logs to a journal.
pub const JOURNAL: u32 = 5;
/// From here on, a change of the rules group may take several entries.
pub const STAGED_CHANGES: u32 = 6;
/// A new cluster gets an origin if all its initial nodes support this level.
pub const ORIGIN: u32 = 6;
/// From here on, stored files may have keys, and forms of YAML, that earlier releases refuse.
pub const NEWER_FILES: u32 = 6;
/// From here on, alerts can be acknowledged and escalated.
pub const ACKNOWLEDGEMENTS: u32 = 6;
/// From here on, shards count active series, move ended series to disk, and accept older samples after the retention is
/// raised.
pub const ACTIVE_SERIES: u32 = 6;
/// From here on, a part may be a backfill.
pub const BACKFILL: u32 = 6;
/// From here on, nodes join and leave, and replicas move.
pub const MEMBERS: u32 = 6;
/// A node that supports this level gives new replicas to a member that rejoins only if that member's groups have a
/// quorum without it.
pub const CHECKED_REPLACEMENT: u32 = 7;
/// From here on, a cluster can be backed up, and recovered after a lost majority.
pub const BACKUPS: u32 = 6;
/// From here on, every node that may delete old backups keeps those that are on hold.
pub const BACKUP_HOLDS: u32 = 7;
/// From here on, every node can hold replicas of span groups.
pub const SPANS: u32 = 6;
/// From here on, nodes store which metrics are read.
pub const USAGE: u32 = 6;
/// From here on, the rules group holds dashboards.
pub const DASHBOARDS: u32 = 6;
/// From here on, rules may call Quorate's own functions.
pub const OWN_FUNCTIONS: u32 = 6;
/// From here on, changes of rules, silences and notification configurations can require a revision.
pub const REVISIONS: u32 = 7;
/// From here on, a stored span may be marked as restored.
pub const RESTORED_SPANS: u32 = 7;
/// From here on, data is removed by elapsed time, and the time of a log can go back.
pub const REMOVAL_TIME: u32 = 7;
/// From here on, deltas have start times, and their sums begin with a zero.
pub const DELTA_STARTS: u32 = 7;
/// From here on, the filter of a deletion of spans may have a negation.
pub const NEGATED_DELETIONS: u32 = 7;
/// From here on, tenants have settings for span metrics, and span metrics count unanswered calls.
pub const SPAN_METRIC_SETTINGS: u32 = 7;
/// From here on, every node can evaluate TraceQL metrics queries.
pub const TRACEQL_METRICS: u32 = 7;
/// From here on, every node returns pages of traces and of searches.
pub const TRACE_PAGES: u32 = 7;
/// From here on, every node can hold replicas of line groups.
pub const LINES: u32 = 7;
/// From here on, old data can move to the archive.
pub const ARCHIVE: u32 = 7;
/// From here on, the rules group holds earlier versions of dashboards.
pub const DASHBOARD_VERSIONS: u32 = 7;
/// From here on, the rules group holds annotations.
pub const ANNOTATIONS: u32 = 7;
/// From here on, receivers can have schedules, and acknowledgements can expire.
pub const ON_CALL: u32 = 7;
/// From here on, the rules group holds fragments of notification configurations.
pub const FRAGMENTS: u32 = 7;
/// From here on, the meta state holds the sessions of people who have signed in.
pub const SESSIONS: u32 = 7;
/// From here on, nodes answer the pings that check their links.
pub const PINGS: u32 = 7;
/// From here on, when a shard discards archived days, it also forgets a series' newest sample if that sample was in
/// those days.
pub const FORGETTING_DISCARDS: u32 = 8;
/// From here on, span metrics wait for a span's final state, and the service graph recognizes a peer by more attributes
/// than `peer.service`.
pub const FINAL_SPAN_STATES: u32 = 8;
/// From here on, row groups of lines may use dictionaries to store the values of varying fields.
pub const LINE_STRINGS: u32 = 8;

/// Fails if this version can't take part in a cluster at `level`.
pub fn check(level: u32) -> Result<(), String> {
    if level > HIGHEST {
        return Err(format!(
            "the cluster is at format level {level}, and this version knows the levels up to {HIGHEST}; start this \
             node with the version of the others"
        ));
    }
    if level < LOWEST {
        return Err(format!(
            "the cluster is at format level {level}, and this version needs {LOWEST}; go back to the version before, \
             on all nodes, and run `quorate cluster finalize` first"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_levels_are_followed() {
        assert!(check(FIRST).is_ok() && check(HIGHEST).is_ok());
        assert!(check(HIGHEST + 1).unwrap_err().contains("version of the others"));
        assert!(check(LOWEST - 1).unwrap_err().contains("finalize"));
    }
}
