//! Gathers each node's report of its own state, for the overview of the cluster.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use quorate_api::{BackupApi, HolderReport, NoReport, NodeReport, PoolReport, ReplicaReport, Shortage};
use quorate_cluster::groups::Replicas;
use quorate_cluster::memory::MemoryBudget;
use quorate_cluster::room::{shortage_from_proto, shortage_to_proto};
use quorate_cluster::{CurrentView, Gate, Peers, Purpose};
use quorate_proto::internal::{self, ReportRequest, ReportResponse};
use quorate_proto::v1::ArchiveReads;
use quorate_replica::{Group, Shards};
use rustix::time::{ClockId, clock_gettime};
use tokio::sync::Mutex;
use tonic::{Code, Status};

/// How long the other nodes may take to respond.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the gathered reports are cached, because many clients may ask at once.
const FRESH: Duration = Duration::from_secs(1);

/// The report of each node, or the reason why there is none.
type ByNode = BTreeMap<u64, Result<NodeReport, NoReport>>;

/// Builds this node's report, and asks the peers for theirs.
pub struct Reports {
    /// The other nodes.
    pub peers: Arc<Peers>,
    /// The local view of the meta group's state.
    pub view: Arc<CurrentView>,
    /// The shard replicas on this node.
    pub shards: Arc<Shards>,
    /// The replicas of all groups on this node.
    pub replicas: Arc<Replicas>,
    /// The source of the clock skew and of shortages.
    pub gate: Arc<Gate>,
    /// The memory budget, and how much of it is used.
    pub memory: Arc<MemoryBudget>,
    /// The directory whose disk is reported.
    pub data_dir: PathBuf,
    /// Free space below which writes are refused.
    pub disk_reserve_bytes: u64,
    /// What this node waits for before it is ready.
    pub pending: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
    /// Provides the statistics on this node's reads from the archive.
    pub backups: Arc<dyn BackupApi>,
    /// Returns how much memory the tenants hold in each pool of the rules group.
    pub pools: Arc<dyn Fn() -> Vec<PoolReport> + Send + Sync>,
    /// The cached reports, and when they arrived.
    pub last: Mutex<Option<(Instant, ByNode)>>,
}

impl Reports {
    /// The report of this node.
    pub fn own(&self) -> NodeReport {
        let (free_disk_bytes, disk_bytes) = match rustix::fs::statvfs(&self.data_dir) {
            Ok(stat) => (
                stat.f_bavail.saturating_mul(stat.f_frsize),
                stat.f_blocks.saturating_mul(stat.f_frsize),
            ),
            // The error is ignored here, because the disk monitor logs it.
            Err(_) => (0, 0),
        };
        let cpu = clock_gettime(ClockId::ProcessCPUTime);
        let replicas = self.replicas.with_successors();
        NodeReport {
            waits_for: (self.pending)(),
            cpu_seconds: cpu.tv_sec as f64 + cpu.tv_nsec as f64 / 1e9,
            resident_bytes: self.memory.resident(),
            memory_budget_bytes: self.memory.bytes(),
            free_disk_bytes,
            disk_bytes,
            disk_reserve_bytes: self.disk_reserve_bytes,
            clock_skew_ms: self.gate.skew_ms(),
            replicas: replicas
                .iter()
                .map(|replica| self.replica(replica.group()))
                .collect(),
            archive_reads: self.backups.archive_reads(),
            shortage: self.gate.room().own_shortage(),
            pools: (self.pools)(),
        }
    }

    fn replica(&self, group: &Group) -> ReplicaReport {
        let id = group.group();
        let status = group.status();
        let node_of = |replica| self.view.get()?.node_of(id, replica);
        let mut report = ReplicaReport {
            group: id,
            state: format!("{:?}", status.role).to_lowercase(),
            has_quorum: status.leader.is_some() && group.quorum_lost().is_none(),
            lacks_vote: !group.has_vote(),
            term: status.term,
            leader_node: status.leader.and_then(node_of),
            last_log_index: status.last_log.unwrap_or(0),
            committed_index: status.committed.map_or(0, |p| p.index),
            applied_index: status.applied.map_or(0, |p| p.index),
            flushed_index: status.snapshot.map_or(0, |p| p.index),
            series: 0,
        };
        if let Some(replica) = self.shards.get(id) {
            report.series = replica.storage().stats().series;
            report.flushed_index = replica.storage().durable().position.map_or(0, |p| p.index);
        }
        report
    }

    /// The reports of all nodes, at most [`FRESH`] old.
    pub(crate) async fn all(&self) -> ByNode {
        // The lock is held while the peers are asked, so that callers that arrive meanwhile wait for the same
        // responses.
        let mut last = self.last.lock().await;
        if let Some((_, known)) = last.as_ref().filter(|(at, _)| at.elapsed() < FRESH) {
            return known.clone();
        }
        let reports = self.gather().await;
        *last = Some((Instant::now(), reports.clone()));
        reports
    }

    /// Asks all nodes now.
    pub(crate) async fn gather(&self) -> ByNode {
        let requests = self
            .peers
            .others()
            .into_iter()
            .map(async |node| (node, self.fetch(node).await));
        let mut reports: ByNode = join_all(requests).await.into_iter().collect();
        reports.insert(self.peers.own(), Ok(self.own()));
        reports
    }

    async fn fetch(&self, node: u64) -> Result<NodeReport, NoReport> {
        let response = self.peers.call(
            node,
            Purpose::Read,
            ReportRequest {},
            REPORT_TIMEOUT,
            |mut peer, request| async move { peer.report(request).await },
        );
        response
            .await
            .map(report_from_proto)
            .map_err(|status| describe_failure(&status))
    }
}

fn describe_failure(status: &Status) -> NoReport {
    NoReport::Failed(match status.code() {
        Code::Unimplemented => return NoReport::OlderVersion,
        Code::DeadlineExceeded | Code::Cancelled => format!("no response within {REPORT_TIMEOUT:?}"),
        // Only a failed connection has a source error, so a source means that the node is unreachable.
        _ => match std::error::Error::source(status) {
            Some(_) => "it can't be reached".into(),
            None => status.message().to_owned(),
        },
    })
}

/// Converts a report to its protobuf message.
pub fn report_to_proto(report: NodeReport) -> ReportResponse {
    let replicas = report.replicas.into_iter().map(|r| internal::ReplicaReport {
        group: r.group,
        state: r.state,
        has_quorum: r.has_quorum,
        lacks_vote: r.lacks_vote,
        term: r.term,
        leader_node: r.leader_node,
        last_log_index: r.last_log_index,
        committed_index: r.committed_index,
        applied_index: r.applied_index,
        flushed_index: r.flushed_index,
        series: r.series,
    });
    ReportResponse {
        shortage: shortage_to_proto(report.shortage),
        pools: report.pools.into_iter().map(pool_to_proto).collect(),
        waits_for: report.waits_for,
        cpu_seconds: report.cpu_seconds,
        resident_bytes: report.resident_bytes,
        memory_budget_bytes: report.memory_budget_bytes,
        free_disk_bytes: report.free_disk_bytes,
        disk_bytes: report.disk_bytes,
        disk_reserve_bytes: report.disk_reserve_bytes,
        clock_skew_ms: report.clock_skew_ms,
        replicas: replicas.collect(),
        archive_reads: report.archive_reads.map(|r| internal::ArchiveReadsReport {
            node: r.node,
            requests: r.requests,
            failed_requests: r.failed_requests,
            read_bytes: r.read_bytes,
            cache_hits: r.cache_hits,
            cache_misses: r.cache_misses,
            cache_bytes: r.cache_bytes,
            lost_reads: r.lost_reads,
            cache_capacity_bytes: r.cache_capacity_bytes,
        }),
    }
}

fn pool_to_proto(pool: PoolReport) -> internal::PoolReport {
    let holders = pool.holders.into_iter().map(|holder| internal::HolderReport {
        tenant: holder.tenant,
        bytes: holder.bytes,
        limit_bytes: holder.limit_bytes,
    });
    internal::PoolReport {
        kind: pool.kind,
        total_bytes: pool.total_bytes,
        used_bytes: pool.used_bytes,
        holders: holders.collect(),
    }
}

fn pool_from_proto(pool: internal::PoolReport) -> PoolReport {
    let holders = pool.holders.into_iter().map(|holder| HolderReport {
        tenant: holder.tenant,
        bytes: holder.bytes,
        limit_bytes: holder.limit_bytes,
    });
    PoolReport {
        kind: pool.kind,
        total_bytes: pool.total_bytes,
        used_bytes: pool.used_bytes,
        holders: holders.collect(),
    }
}

/// Returns the shortage that a node reports. Releases up to 0.7.0 don't report one, so it is estimated from their
/// figures.
fn shortage_of(report: &ReportResponse) -> Option<Shortage> {
    if report.shortage() != internal::Shortage::Unspecified {
        return shortage_from_proto(report.shortage());
    }
    // The size of the disk is 0 if the node can't read it.
    if report.disk_bytes > 0 && report.free_disk_bytes < report.disk_reserve_bytes {
        return Some(Shortage::Disk);
    }
    (report.resident_bytes > report.memory_budget_bytes).then_some(Shortage::Memory)
}

fn report_from_proto(report: ReportResponse) -> NodeReport {
    let shortage = shortage_of(&report);
    let replicas = report.replicas.into_iter().map(|r| ReplicaReport {
        group: r.group,
        state: r.state,
        has_quorum: r.has_quorum,
        lacks_vote: r.lacks_vote,
        term: r.term,
        leader_node: r.leader_node,
        last_log_index: r.last_log_index,
        committed_index: r.committed_index,
        applied_index: r.applied_index,
        flushed_index: r.flushed_index,
        series: r.series,
    });
    NodeReport {
        shortage,
        pools: report.pools.into_iter().map(pool_from_proto).collect(),
        waits_for: report.waits_for,
        cpu_seconds: report.cpu_seconds,
        resident_bytes: report.resident_bytes,
        memory_budget_bytes: report.memory_budget_bytes,
        free_disk_bytes: report.free_disk_bytes,
        disk_bytes: report.disk_bytes,
        disk_reserve_bytes: report.disk_reserve_bytes,
        clock_skew_ms: report.clock_skew_ms,
        replicas: replicas.collect(),
        archive_reads: report.archive_reads.map(|r| ArchiveReads {
            node: r.node,
            requests: r.requests,
            failed_requests: r.failed_requests,
            read_bytes: r.read_bytes,
            cache_hits: r.cache_hits,
            cache_misses: r.cache_misses,
            cache_bytes: r.cache_bytes,
            lost_reads: r.lost_reads,
            cache_capacity_bytes: r.cache_capacity_bytes,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_arrives_as_it_was_sent() {
        let report = NodeReport {
            waits_for: vec!["cluster: node 2".into()],
            cpu_seconds: 1.5,
            resident_bytes: 1,
            memory_budget_bytes: 2,
            free_disk_bytes: 3,
            disk_bytes: 4,
            disk_reserve_bytes: 5,
            clock_skew_ms: -6,
            replicas: vec![ReplicaReport {
                group: 7,
                state: "leader".into(),
                has_quorum: true,
                lacks_vote: true,
                term: 8,
                leader_node: Some(9),
                last_log_index: 10,
                committed_index: 11,
                applied_index: 12,
                flushed_index: 13,
                series: 14,
            }],
            archive_reads: Some(ArchiveReads {
                node: 15,
                requests: 16,
                failed_requests: 17,
                read_bytes: 18,
                cache_hits: 19,
                cache_misses: 20,
                cache_bytes: 21,
                lost_reads: 22,
                cache_capacity_bytes: 23,
            }),
            shortage: Some(Shortage::MemoryForRecords),
            pools: vec![PoolReport {
                kind: "rules".into(),
                total_bytes: 24,
                used_bytes: 25,
                holders: vec![HolderReport {
                    tenant: "a".into(),
                    bytes: 26,
                    limit_bytes: 27,
                }],
            }],
        };
        assert_eq!(report_from_proto(report_to_proto(report.clone())), report);
    }

    #[test]
    fn only_the_shortage_of_an_earlier_release_is_estimated() {
        let over_budget = ReportResponse {
            resident_bytes: 2,
            memory_budget_bytes: 1,
            ..ReportResponse::default()
        };
        assert_eq!(shortage_of(&over_budget), Some(Shortage::Memory));
        let with_a_large_query_cache = ReportResponse {
            shortage: shortage_to_proto(None),
            ..over_budget
        };
        assert_eq!(shortage_of(&with_a_large_query_cache), None);
    }
}
