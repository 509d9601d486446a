//! The problems of full disks and memory. The nodes decide what is full, and this module only phrases the messages
//! (FUL-4).

use quorate_api::{NodeReport, PoolReport, Shortage, is_disk_low};
use quorate_cluster::meta::is_record_group;
use quorate_proto::v1::Problem;
use quorate_proto::v1::problem::{Kind, Severity};

use super::facts::Facts;
use super::nodes::of_node;
use super::problem::{self, listed};

/// The percentage of a pool that has to be in use before the pool is shown. A pool is the memory that tenants share for
/// one kind of data.
const NOTABLE_PERCENT: u64 = 10;
/// The usage at or above which a pool counts as full, in percent. It is well below 100, because tenants share only
/// three quarters of a pool, and the rest is a reserve for small tenants. Above this usage, little of the shared space
/// is left for a new tenant.
const FULL_PERCENT: u64 = 70;
/// The maximum number of tenants that are named in the problem of a pool.
const MAX_HOLDERS: usize = 5;

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let reports = facts.overview.reports.iter();
    let reports: Vec<_> = reports
        .filter_map(|(node, report)| Some((*node, report.as_ref().ok()?)))
        .collect();
    let are_writes_refused = reports.iter().any(|(_, report)| report.says_writes_are_refused());
    let has_records = facts.voters.keys().any(|group| is_record_group(*group));
    let mut found = Vec::new();
    for (node, report) in reports {
        let shortage = report.shortage;
        let shortage = shortage.filter(|shortage| has_records || *shortage != Shortage::MemoryForRecords);
        found.extend(shortage.map(|shortage| short_node(node, report, shortage, are_writes_refused)));
        found.extend(low_disk(node, report));
        found.extend(report.pools.iter().filter_map(notable_pool));
    }
    found
}

fn short_node(node: u64, report: &NodeReport, shortage: Shortage, are_writes_refused: bool) -> Problem {
    let (kind, figures) = match shortage {
        Shortage::Disk => {
            let figures = format!(
                "{} MiB are free, and the reserve is {} MiB.",
                report.free_disk_bytes >> 20,
                report.disk_reserve_bytes >> 20
            );
            (Kind::DiskFull, figures)
        }
        Shortage::Memory | Shortage::MemoryForRecords => {
            let figures = format!(
                "It uses {} MiB with its queries, and the budget is {} MiB.",
                report.resident_bytes >> 20,
                report.memory_budget_bytes >> 20
            );
            (Kind::MemoryFull, figures)
        }
    };
    let (severity, effect, scope) = match shortage {
        Shortage::MemoryForRecords => (
            Severity::Warning,
            "has no room for spans and log lines",
            "They are refused if most replicas of a group have no room.",
        ),
        _ if are_writes_refused => (
            Severity::Critical,
            "rejects writes",
            "Most replicas of a shard have no room or are down, so writes fail through every node.",
        ),
        Shortage::Disk => (
            Severity::Critical,
            "has no room for writes",
            "Writes go on without it, so its replicas may fall behind.",
        ),
        Shortage::Memory => (
            Severity::Warning,
            "has no room for writes",
            "Writes go on while most replicas of each shard have room.",
        ),
    };
    let predicate = format!("{effect}: it {}", shortage.predicate());
    let advice = format!("{}.", shortage.remedy());
    Problem {
        detail: format!("{figures} {scope}"),
        ..of_node(node, kind, severity, &predicate, &advice)
    }
}

fn low_disk(node: u64, report: &NodeReport) -> Option<Problem> {
    // The size of the disk is 0 if the node can't read it.
    let is_known = report.disk_bytes > 0;
    let is_low = is_disk_low(report.free_disk_bytes, report.disk_reserve_bytes);
    if !is_known || !is_low || report.shortage == Some(Shortage::Disk) {
        return None;
    }
    let predicate = format!("has only {} MiB of disk left", report.free_disk_bytes >> 20);
    let advice = "Free up disk space. Below disk_reserve_bytes, the node has no room for writes.";
    Some(of_node(
        node,
        Kind::DiskLow,
        Severity::Warning,
        &predicate,
        advice,
    ))
}

fn notable_pool(pool: &PoolReport) -> Option<Problem> {
    let percent = pool.used_bytes.saturating_mul(100) / pool.total_bytes.max(1);
    // The history pool is never reported, because it frees space by itself.
    if percent < NOTABLE_PERCENT || pool.kind == "history" {
        return None;
    }
    let severity = if percent >= FULL_PERCENT {
        Severity::Warning
    } else {
        Severity::Info
    };
    let summary = format!(
        "Tenants hold {} of the {} for {}.",
        mebibytes(pool.used_bytes),
        mebibytes(pool.total_bytes),
        pool.kind
    );
    let holders = pool.holders.iter().take(MAX_HOLDERS).map(|holder| {
        let held = mebibytes(holder.bytes);
        format!(
            "{} ({held}, may hold {})",
            holder.tenant,
            mebibytes(holder.limit_bytes)
        )
    });
    let advice =
        "A tenant at its limit can't add any. To make room, delete some, or raise memory.budget_bytes.";
    Some(Problem {
        detail: format!("The most is held by {}.", listed(holders)),
        ..problem::new(Kind::TenantMemory, severity, summary, advice)
    })
}

fn mebibytes(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}
