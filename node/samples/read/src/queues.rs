//! The queues of the read path.
//!
//! If one kind of work waits for another kind, the two have separate queues. With shared permits, nodes that wait for
//! each other's parts would deadlock, and a tenant's dashboards would delay its rules and scrapes. Reads of the archive
//! have their own queues too, because they keep their permits for as long as the object store hangs.

use quorate_runtime::{Bound, FairQueue, QueueOptions, Reserve};

use crate::tier::Tier;

/// The fraction `1 / SLOTS_PER_RESERVED_SLOT` of the permits is reserved for tenants that have no running request.
const SLOTS_PER_RESERVED_SLOT: usize = 8;

#[derive(Debug)]
pub(crate) struct Queues {
    /// The queries of clients, sent directly or through an analysis.
    pub(crate) queries: FairQueue,
    /// The reads of scraping and aggregation.
    pub(crate) internal_queries: FairQueue,
    /// The parts of queries that this node's replicas evaluate.
    pub(crate) query_parts: FairQueue,
    /// The parts of rules that this node's replicas evaluate.
    pub(crate) rule_parts: FairQueue,
    /// All queries that may read the archive, apart from those of rules.
    pub(crate) archive_queries: FairQueue,
    /// The parts of queries that may read the archive, and reads of archived samples from this node's replicas by other
    /// nodes.
    pub(crate) archive_query_parts: FairQueue,
    /// The parts of rules that may read the archive.
    pub(crate) archive_rule_parts: FairQueue,
}

impl Queues {
    /// Creates the queues. Only the queues for clients need a limit on waiting requests. The length of the other queues
    /// is bounded by the number of queries, rules and targets that cause their requests.
    pub(crate) fn new(max_concurrent: usize, max_waiting_per_tenant: Bound) -> Queues {
        let options = |name, requests| QueueOptions {
            max_running: Bound::set_by("read.max_concurrent", max_concurrent),
            reserve: Reserve::Permits(max_concurrent / SLOTS_PER_RESERVED_SLOT),
            ..QueueOptions::new(name, requests)
        };
        Queues {
            queries: FairQueue::new(QueueOptions {
                max_waiting_per_tenant,
                ..options("queries", "queries")
            }),
            internal_queries: FairQueue::new(options("internal_queries", "internal queries")),
            query_parts: FairQueue::new(options("query_parts", "parts of queries")),
            rule_parts: FairQueue::new(options("rule_parts", "parts of rules")),
            archive_queries: FairQueue::new(QueueOptions {
                max_waiting_per_tenant,
                ..options("archive_queries", "queries of the archive")
            }),
            archive_query_parts: FairQueue::new(options("archive_query_parts", "reads of the archive")),
            archive_rule_parts: FairQueue::new(options(
                "archive_rule_parts",
                "reads of the archive for rules",
            )),
        }
    }

    pub(crate) fn of_parts(&self, is_rule: bool, tier: Tier) -> &FairQueue {
        match (is_rule, tier) {
            (false, Tier::Local) => &self.query_parts,
            (true, Tier::Local) => &self.rule_parts,
            (false, Tier::Archive) => &self.archive_query_parts,
            (true, Tier::Archive) => &self.archive_rule_parts,
        }
    }

    pub(crate) fn all(&self) -> [&FairQueue; 7] {
        [
            &self.queries,
            &self.internal_queries,
            &self.query_parts,
            &self.rule_parts,
            &self.archive_queries,
            &self.archive_query_parts,
            &self.archive_rule_parts,
        ]
    }
}
