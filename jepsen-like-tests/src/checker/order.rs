//! Checks that linearizable reads never go back in time. Each must reflect all writes that were visible to any read
//! that ended before it began, on any node and at any read level (RDS-6).
//!
//! All times come from the monotonic clock of the process that sends the reads.

use super::Violation;
use super::marks::Marks;
use crate::history::{Action, Level, Operation};

/// Checks linearizable reads against all responses before them: by log indexes, and by the newest probes.
pub fn check_order(history: &[Operation]) -> Vec<Violation> {
    // `applied` is keyed by shard, and `probes` by the writer of a probe.
    let mut applied = Marks::default();
    let mut probes = Marks::default();
    for operation in history {
        match &operation.action {
            Action::Read(read) => {
                for shard in &read.shards {
                    applied.raise(shard.shard, operation.time_us, shard.after);
                }
            }
            Action::Query { newest, .. } => {
                for (writer, number) in newest {
                    probes.raise(*writer, operation.time_us, *number);
                }
            }
            _ => {}
        }
    }
    let mut violations = Vec::new();
    for operation in history {
        match &operation.action {
            Action::Read(read) if read.level == Level::Linearizable => {
                for shard in &read.shards {
                    let shown = applied.before(shard.shard, read.began_us).unwrap_or(0);
                    if shard.before < shown {
                        violations.push(Violation::WentBack {
                            node: read.node,
                            shard: shard.shard,
                            applied: shard.before,
                            shown,
                        });
                    }
                }
            }
            Action::Query {
                node,
                level: Level::Linearizable,
                began_us,
                newest,
                error: None,
            } => {
                for (writer, shown) in probes.all_before(*began_us) {
                    let found = newest.iter().find(|(seen, _)| *seen == writer);
                    let seen = found.map(|(_, number)| *number);
                    if seen < Some(shown) {
                        violations.push(Violation::ProbeWentBack {
                            node: *node,
                            writer,
                            seen,
                            shown,
                        });
                    }
                }
            }
            _ => {}
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::testing::{Script, read_of, shard};
    use crate::history::{Form, Stage};

    fn read_at(script: &mut Script, level: Level, before: u64, after: u64) {
        let mut read = read_of(1, level, Form::Raw);
        read.shards = vec![shard(3, before, after)];
        script.read(read);
    }

    fn query(script: &mut Script, node: u64, level: Level, began_us: u64, newest: &[(u32, u64)]) {
        let query = Action::Query {
            node,
            level,
            began_us,
            newest: newest.to_vec(),
            error: None,
        };
        script.add(Stage::Ok, query);
    }

    #[test]
    fn accepts_reads_that_go_on() {
        let mut script = Script::default();
        read_at(&mut script, Level::Local, 7, 9);
        read_at(&mut script, Level::Linearizable, 9, 9);
        // Local and bounded reads may see less than an earlier read.
        read_at(&mut script, Level::Local, 3, 4);
        read_at(&mut script, Level::Bounded, 3, 4);
        read_at(&mut script, Level::Linearizable, 10, 12);
        query(&mut script, 1, Level::Linearizable, 4_500, &[(1, 5)]);
        let began_us = script.now_us + 1;
        query(&mut script, 1, Level::Linearizable, began_us, &[(1, 6), (2, 1)]);
        // This query began before the previous one ended.
        query(&mut script, 2, Level::Linearizable, began_us, &[(1, 5)]);
        let began_us = script.now_us + 1;
        query(&mut script, 2, Level::Bounded, began_us, &[(1, 4)]);
        query(&mut script, 3, Level::Linearizable, began_us, &[(1, 6), (2, 1)]);
        assert_eq!(check_order(&script.operations), []);
    }

    #[test]
    fn rejects_a_linearizable_read_behind_any_answer() {
        for level in [Level::Linearizable, Level::Bounded, Level::Local] {
            let mut script = Script::default();
            read_at(&mut script, level, 7, 9);
            read_at(&mut script, Level::Linearizable, 8, 9);
            let back = Violation::WentBack {
                node: 1,
                shard: 3,
                applied: 8,
                shown: 9,
            };
            assert_eq!(check_order(&script.operations), [back]);
        }
    }

    #[test]
    fn rejects_a_probe_that_another_node_had_shown() {
        for (newest, seen) in [(vec![(1, 4)], Some(4)), (vec![], None)] {
            let mut script = Script::default();
            query(&mut script, 1, Level::Bounded, 1, &[(1, 5)]);
            let began_us = script.now_us + 1;
            query(&mut script, 2, Level::Linearizable, began_us, &newest);
            let back = Violation::ProbeWentBack {
                node: 2,
                writer: 1,
                seen,
                shown: 5,
            };
            assert_eq!(check_order(&script.operations), [back]);
        }
    }
}
