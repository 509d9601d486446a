//! The faults and clients of a run with records.

use std::time::Duration;

use super::files::Work;
use super::lines::SimulatedLines;
use super::spans::SimulatedSpans;
use crate::plan::{Client, Duty, Fault, Plan, SyncCrash, crash, millis};
use crate::random::Random;

impl Plan {
    /// The plan of a seed for a group of spans or of lines. It has the faults of [`Plan::new`], and more that hit the store's files.
    pub fn of_records(seed: u64) -> Self {
        let mut plan = Plan::new(seed);
        let r = &mut Random::new(seed).fork("records", 0);
        let last_ms = plan.lasts.as_millis() as u64;
        // Keep a node down until the entries that it needs are purged. Then crash it while it receives its first
        // snapshot.
        let behind = Fault::CrashInSnapshot {
            node: r.between(1, plan.nodes),
            down: millis(r, 1_000, 3_000),
            frame: r.between(1, 5),
            polls: r.below(30),
        };
        plan.faults.push((millis(r, 1_000, last_ms / 2), behind));
        for work in Work::ALL {
            let crash = SyncCrash {
                work,
                after_syncs: match work {
                    Work::Flush | Work::Compaction => r.below(6),
                    Work::Receipt => r.between(1, 3),
                    Work::Install | Work::Erasure => r.below(3),
                },
                crash: crash(r),
                down: millis(r, 0, 800),
            };
            if r.permille(700) {
                plan.faults
                    .push((millis(r, 800, last_ms / 2), Fault::CrashBeforeSync(crash)));
            }
        }
        plan.faults.sort_by_key(|(at, _)| *at);
        let duties = [
            (Duty::Write, 80),
            (Duty::Write, 200),
            (Duty::Operate, 600),
            (Duty::Count, 500),
            (Duty::Count, 500),
        ];
        let clients = duties
            .into_iter()
            .zip(0..)
            .map(|((duty, pause_ms), number)| Client {
                duty,
                number,
                pause: Duration::from_millis(pause_ms),
            });
        Self {
            flush_every: Duration::from_millis(*r.pick(&[300, 700, 1_500])),
            keep_entries: *r.pick(&[0, 0, 5, 50]),
            clients: clients.collect(),
            has_records: true,
            signal: if r.permille(500) {
                &SimulatedSpans
            } else {
                &SimulatedLines
            },
            ..plan
        }
    }
}
