//! The lists of planted bugs and crash points, and the functions that the macros call.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Once, OnceLock};

/// All planted bugs.
pub const MUTANTS: &[&str] = &[
    "absent_member_not_woken",
    "ack_before_fsync",
    "ack_before_quorum",
    "acknowledged_before_commit",
    "added_groups_evict_records",
    "added_groups_open_at_once",
    "agent_resend_doubled",
    "agent_sends_uncommitted",
    "agent_trusts_size",
    "all_nodes_count_as_voters",
    "annotation_added_twice",
    "any_ca_opens_data",
    "any_caller",
    "any_node_certificate",
    "any_role",
    "apply_local_clock",
    "archive_skips_entries",
    "archived_block_skipped_on_error",
    "archived_day_skipped_on_error",
    "archived_records_shown_twice",
    "backfill_passes_close",
    "backups_end_silently",
    "bootstrap_not_forbidden",
    "broken_link_taken_for_dead_node",
    "busy_cpu_counts_as_slow_link",
    "campaigns_collide",
    "canonical_nan",
    "claim_ends_before_move",
    "claim_ignored_with_peers",
    "cleaning_stays_ahead",
    "cluster_id_of_raw_subject",
    "collector_trusts_old_backup",
    "companion_in_other_child",
    "contradiction_ignored",
    "cut_follows_log_time",
    "damage_ends_copy",
    "dashboard_acked_before_commit",
    "dashboard_version_dropped",
    "dead_node_shown_as_links",
    "dead_nodes_count_for_clock",
    "deletion_forgets_archived_records",
    "deletion_forgets_record_draft",
    "deletion_lost_during_rewrite",
    "deletion_not_durable",
    "deletion_skips_ended_series",
    "deletion_spares_expired_samples",
    "delta_added_twice",
    "delta_reads_closed_day",
    "disk_limit_cuts_all_tenants",
    "disk_limit_expires_archive",
    "document_decides_archive",
    "drop_400_for_retryable",
    "dropped_before_manifest",
    "eio_ignored",
    "empty_node_admitted_at_once",
    "empty_pod_ignores_former_id",
    "ended_samples_not_compared",
    "ended_series_in_both_children",
    "ended_series_not_flushed",
    "ends_forgotten_at_restart",
    "equal_deltas_count_once",
    "equal_kafka_messages_merged",
    "escalation_wait_forgotten",
    "failed_renewal_only_logged",
    "fallback_not_held",
    "first_come_first_served",
    "first_delta_without_zero",
    "flush_claims_no_space",
    "former_kafka_leader_kept",
    "founds_over_data",
    "fragment_forgotten",
    "full_disk_refuses_stamps",
    "full_store_frees_nothing",
    "full_voter_refuses_deletions",
    "future_series_stay_open",
    "gives_up_before_relay",
    "google_credential_type_ignored",
    "grant_undoes_return",
    "group_deleted_outside_leader",
    "healed_nodes_block_healing",
    "heartbeats_without_quorum",
    "histogram_sum_rounded",
    "histories_thinned_as_one",
    "history_displaces_newer_records",
    "hold_ignored",
    "ids_from_hash_order",
    "immutability_unrecognized",
    "index_misses_two_matchers",
    "joining_replica_answers",
    "judged_dead_by_one_node",
    "kafka_divergence_ignored",
    "kafka_lines_doubled",
    "key_changed_before_claim",
    "key_changed_for_some_nodes",
    "lagging_quorum_admits",
    "last_sample_of_chunk",
    "late_heartbeat_ignored",
    "late_sample_unmarked",
    "leader_stays_in_black_hole",
    "leadership_swings_back",
    "learner_confirms_read",
    "leaving_sender_not_asked",
    "left_before_commit",
    "line_cursor_skips_ties",
    "line_follow_skips_entry",
    "line_index_lacks_ids",
    "line_index_lacks_strings",
    "line_resend_doubled",
    "line_salt_ignored",
    "line_search_skips_strings",
    "line_strings_before_level",
    "list_after_every_watch_error",
    "listed_before_all_have_read",
    "live_object_collected",
    "log_overtakes_itself",
    "log_time_stays_ahead",
    "logql_rules_share_slots",
    "logs_never_trimmed",
    "malformed_type_accepted",
    "manifest_before_objects",
    "match_searched_over_network",
    "merge_drops_inputs_early",
    "merged_before_deletion_durable",
    "meta_before_slab",
    "misdated_backups_compete",
    "missed_removal_never_fetched",
    "new_connections_decide",
    "no_relay",
    "no_vote_guard",
    "no_wait_for_old_leader",
    "objects_collected_without_grace",
    "offset_before_samples",
    "offsets_read_last",
    "old_answer_confirms",
    "old_directory_inherits_store",
    "old_disk_refused",
    "old_tombstone_masks_archive",
    "old_view_undoes_removal",
    "only_candidate_knows_voters",
    "origin_ignored",
    "origin_kept",
    "outage_blamed_on_replica",
    "override_forgotten",
    "oversized_change_retried",
    "pair_overlap_unchecked",
    "pair_standby_not_held",
    "pair_takeover_unfenced",
    "partial_acked_whole",
    "placement_lease_never_ends",
    "pods_bootstrap_again",
    "precondition_ignored",
    "purge_beyond_snapshot",
    "push_overwrites_push",
    "pushed_group_stays_ahead",
    "quiescent_after_offer",
    "quiescent_follower_misses_commit",
    "quiescent_follower_sleeps_on",
    "quiescent_voter_ignores_lease",
    "quiescent_while_stuck",
    "quota_copied_to_children",
    "quota_given_twice",
    "quota_ignored",
    "read_index_of_applied",
    "read_round_ends_with_caller",
    "read_without_read_index",
    "ready_without_leaders",
    "ready_without_room",
    "ready_without_vote",
    "records_placed_by_arrival",
    "refusal_ends_stream_silently",
    "removal_by_wall_clock",
    "removal_held_for_ever",
    "repair_from_rotten_copy",
    "repeated_removal_refused",
    "reply_before_apply",
    "resolved_sent_too_long",
    "resolved_sent_while_pending",
    "restore_evicts_spans",
    "restore_mismatch_ignored",
    "restore_overwrites",
    "restored_copies_dropped",
    "restored_lines_doubled",
    "restored_spans_counted",
    "restored_spans_duplicated",
    "retention_by_local_clock",
    "returning_series_not_counted",
    "rollback_unnoticed",
    "rule_language_forgotten",
    "ruler_stays_ahead",
    "sample_dropped_at_merge",
    "second_cluster_serves",
    "secret_keeps_revision",
    "secret_sent_unverified",
    "segment_removed_with_entries",
    "session_conflict_ignored",
    "shortened_log_unnoticed",
    "shorter_retention_drops_at_once",
    "single_copy_unmentioned",
    "slab_lost",
    "slow_leader_stays",
    "slow_relay_kept",
    "slow_ticks_never_skipped",
    "snapshot_drops_range",
    "snapshot_not_atomic",
    "span_block_not_synced",
    "span_checkpoint_extension_lost",
    "span_checkpoint_goes_back",
    "span_damage_forgotten",
    "span_deletion_lost_in_compaction",
    "span_deletion_lost_in_snapshot",
    "span_deletion_negation_lost",
    "span_deletion_not_durable",
    "span_fingerprints_not_loaded",
    "span_flush_drops_last_entry",
    "span_index_misses_events",
    "span_log_purged_before_manifest",
    "span_metrics_follow_latest_settings",
    "span_metrics_repeated_at_new_time",
    "span_part_stored_twice",
    "span_time_stays_ahead",
    "span_watermark_dropped_early",
    "spans_acked_after_first_part",
    "spans_read_without_read_index",
    "stale_kafka_metadata_counts",
    "stale_markers_at_handover",
    "stale_record_draft_listed",
    "stalled_leader_counts_as_working",
    "stop_check_counts_lagging_voter",
    "stop_check_ignores_moves",
    "stop_check_trusts_stale_view",
    "store_retries_end_early",
    "table_takes_old_changes",
    "tenants_share_no_total",
    "term_ahead_not_stored",
    "thinned_removed_at_once",
    "tick_waits_for_alerts",
    "timeouts_ignore_round_trip",
    "told_before_commit",
    "tombstone_dropped_before_its_block",
    "tombstone_dropped_unread",
    "tombstone_forgotten_at_merge",
    "tombstones_left_out",
    "truncate_committed",
    "truncated_log_read_from_start",
    "two_scrapers_of_one_slot",
    "unreachable_address_unmentioned",
    "unreachable_kafka_not_reported",
    "unreachable_leader_stays",
    "unread_discovery_weighs_nothing",
    "verb_taken_for_alert_name",
    "vote_not_fsynced",
    "wal_checksum_skipped",
    "watermark_forgets_archived_records",
    "window_closed_before_stored",
    "window_missed_but_acked",
    "wiped_keeps_id",
    "wrong_generation_skipped",
];

/// All crash points.
pub const CRASH_POINTS: &[&str] = &[
    "apply_after",
    "apply_before",
    "archive_after_listing",
    "archive_after_opening",
    "archive_before_directory",
    "archive_before_listing",
    "archive_before_manifest",
    "archive_half_uploaded",
    "collector_half_done",
    "erase_after_meta",
    "erase_before_log",
    "erase_before_rows",
    "flush_after_ingest",
    "flush_after_meta",
    "flush_before_ingest",
    "flush_before_slab",
    "flush_between_ingests",
    "install_after_switch",
    "install_before_switch",
    "log_after_sync",
    "log_before_purge",
    "log_before_sync",
    "log_before_write",
    "merge_after_ingest",
    "merge_before_ingest",
    "merge_before_meta",
    "purge_before",
    "snapshot_half_read",
    "span_metrics_before_mark",
];

/// Returns whether `name` is in `names`. This function can be evaluated at compile time.
pub const fn lists(names: &[&str], name: &str) -> bool {
    let mut at = 0;
    while at < names.len() {
        if same(names[at].as_bytes(), name.as_bytes()) {
            return true;
        }
        at += 1;
    }
    false
}

const fn same(left: &[u8], right: &[u8]) -> bool {
    if left.len() != right.len() {
        return false;
    }
    let mut at = 0;
    while at < left.len() {
        if left[at] != right[at] {
            return false;
        }
        at += 1;
    }
    true
}

/// Whether `QUORATE_MUTANT` is `name`. If so, prints a line once for each call site, to show that it was reached.
pub fn is_on(name: &str, reached: &Once) -> bool {
    static ON: OnceLock<String> = OnceLock::new();
    let on = ON.get_or_init(|| std::env::var("QUORATE_MUTANT").unwrap_or_default()) == name;
    if on {
        reached.call_once(|| eprintln!("mutant {name} reached"));
    }
    on
}

/// Whether the process must crash at the point `name`. `passed` counts how often the point was reached.
///
/// A crash is due at the first pass if `QUORATE_CRASH_AT` is `name`, and at the nth pass if it is `name:nth`. It is
/// also due if the file that `QUORATE_CRASH_FILE` names contains `name`. Only the process that removes the file
/// crashes, so just one of several processes does, and only once.
pub fn is_due(name: &str, passed: &AtomicU64) -> bool {
    static AT: OnceLock<(String, u64)> = OnceLock::new();
    static FILE: OnceLock<Option<String>> = OnceLock::new();
    let (at, nth) = AT.get_or_init(|| {
        let text = std::env::var("QUORATE_CRASH_AT").unwrap_or_default();
        match text.split_once(':') {
            Some((name, nth)) => (name.to_owned(), nth.parse().unwrap_or(1)),
            None => (text, 1),
        }
    });
    if at == name && passed.fetch_add(1, Ordering::Relaxed) + 1 == *nth {
        return true;
    }
    let file = FILE.get_or_init(|| std::env::var("QUORATE_CRASH_FILE").ok());
    let Some(file) = file.as_ref().map(Path::new) else {
        return false;
    };
    let armed = std::fs::read_to_string(file).is_ok_and(|text| text.trim() == name);
    armed && std::fs::remove_file(file).is_ok()
}

/// Ends the process as a crash would, without writing, closing or sending anything.
pub fn crash(name: &str) -> ! {
    eprintln!("crash point {name} reached");
    std::process::abort()
}

/// Exits the process if the environment names a planted bug or a crash point that doesn't exist.
pub fn check() {
    for (variable, known) in [("QUORATE_MUTANT", MUTANTS), ("QUORATE_CRASH_AT", CRASH_POINTS)] {
        let asked = std::env::var(variable).unwrap_or_default();
        let name = asked.split(':').next().unwrap_or_default();
        if !name.is_empty() && !known.contains(&name) {
            eprintln!("{variable}={asked}: there are only {}", known.join(", "));
            std::process::exit(2);
        }
    }
}
